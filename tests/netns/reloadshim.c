/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * A library for LD_PRELOAD under HAProxy, which makes a reload slow or lets it fail. It acts when HAProxy opens
 * stats.cfg, the last file of its configuration.
 *
 *   RELOADSHIM_HOLD=FILE  HAProxy waits while this file exists.
 *   RELOADSHIM_SLOW=FILE  HAProxy waits for longer than vipd does if this file exists.
 *   RELOADSHIM_FAIL=FILE  HAProxy then gets an error if this file exists.
 */
#include <dlfcn.h>
#include <errno.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

/* vipd waits for 8 s. */
#define SLOW_S 10

/* <stdio.h> is left out, because it would rename this function to fopen64(). */
void *slow_fopen(const char *path, const char *mode) __asm__("fopen");

static bool is_set(const char *variable)
{
	const char *path = getenv(variable);

	return path && access(path, F_OK) == 0;
}

void *slow_fopen(const char *path, const char *mode)
{
	bool is_last = strstr(path, "/stats.cfg");

	while (is_last && is_set("RELOADSHIM_HOLD"))
		usleep(10000);
	if (is_last && is_set("RELOADSHIM_SLOW"))
		sleep(SLOW_S);
	if (is_last && is_set("RELOADSHIM_FAIL")) {
		errno = EIO;
		return NULL;
	}
	return ((__typeof__(&slow_fopen))dlsym(RTLD_NEXT, "fopen"))(path, mode);
}
