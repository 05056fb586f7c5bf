/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "tools/vipctl/echo.h"

#include <signal.h>
#include <termios.h>
#include <unistd.h>

/* The terminal's settings and the handler of SIGINT, from before echo_turn_off(). */
static struct termios with_echo;
static sighandler_t earlier_handler;

static void on_interrupt(int number)
{
	(void)tcsetattr(STDIN_FILENO, TCSAFLUSH, &with_echo);
	(void)signal(number, SIG_DFL);
	(void)raise(number);
}

bool echo_turn_off(void)
{
	struct termios silent;

	if (tcgetattr(STDIN_FILENO, &with_echo) < 0)
		return false;
	silent = with_echo;
	silent.c_lflag = (silent.c_lflag & ~(tcflag_t)ECHO) | ECHONL;
	earlier_handler = signal(SIGINT, on_interrupt);
	(void)tcsetattr(STDIN_FILENO, TCSAFLUSH, &silent);
	return true;
}

void echo_turn_on(void)
{
	(void)tcsetattr(STDIN_FILENO, TCSAFLUSH, &with_echo);
	(void)signal(SIGINT, earlier_handler);
}
