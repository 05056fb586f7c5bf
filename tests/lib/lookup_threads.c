/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * Stands in for glibc's getaddrinfo_a() in a build with a sanitizer, which does not learn of the threads that glibc
 * starts. ThreadSanitizer crashes in them, and LeakSanitizer takes their memory for lost. This has only what vipd uses:
 * GAI_NOWAIT without a notification.
 */
#include <assert.h>
#include <netdb.h>
#include <pthread.h>

static void *look_up(void *userdata)
{
	struct gaicb *r = userdata;
	int result = getaddrinfo(r->ar_name, r->ar_service, r->ar_request, &r->ar_result);

	__atomic_store_n(&r->__return, result, __ATOMIC_RELEASE);
	return NULL;
}

int getaddrinfo_a(int mode, struct gaicb *list[], int ent, struct sigevent *sig)
{
	pthread_t thread;

	assert(mode == GAI_NOWAIT && ent == 1 && !sig);
	list[0]->__return = EAI_INPROGRESS;
	if (pthread_create(&thread, NULL, look_up, list[0]) != 0)
		return list[0]->__return = EAI_AGAIN;
	pthread_detach(thread);
	return 0;
}

int gai_error(struct gaicb *req)
{
	return __atomic_load_n(&req->__return, __ATOMIC_ACQUIRE);
}

int gai_cancel(struct gaicb *gaicbp)
{
	return gai_error(gaicbp) == EAI_INPROGRESS ? EAI_NOTCANCELED : EAI_ALLDONE;
}
