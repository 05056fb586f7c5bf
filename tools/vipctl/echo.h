/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/* Hides what a person types on the terminal of standard input, while vipctl asks for a secret. */
#include <stdbool.h>

/* Returns false, and changes nothing, if standard input is no terminal. Ctrl-C turns the echo on again. */
bool echo_turn_off(void);
/* Call this if echo_turn_off() has returned true. It discards unread input, so that the shell does not get it. */
void echo_turn_on(void);
