/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * One host whose programs restart at any moment, also between a question and its answer. It has a database, a container
 * with a chosen port, and a unit. Their instances and the state file are the real ones, and what they tell is compared
 * with what has really happened.
 */

/* Plays one random sequence. If a promise breaks, it prints the sequence and ends the program with 1. */
void instance_lives_try(unsigned int seed);
