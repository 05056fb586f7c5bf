/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * For LD_PRELOAD under vipd: says on stderr, for each new thread, whether libsodium had been initialised by then.
 */
#include <dlfcn.h>
#include <pthread.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>

__attribute__((constructor)) static void spare_child_processes(void)
{
	unsetenv("LD_PRELOAD");
}

int pthread_create(
	pthread_t *thread, const pthread_attr_t *attributes, void *(*run)(void *), void *argument)
{
	__typeof__(&pthread_create) next = dlsym(RTLD_NEXT, "pthread_create");

	/* sodium_init() returns 1 from its second call on. */
	fprintf(stderr, "a thread starts %s sodium_init\n",
		sodium_init() == 1 ? "after" : "before");
	return next(thread, attributes, run, argument);
}
