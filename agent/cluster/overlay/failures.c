/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/cluster/overlay/failures.h"

static bool may_log(
	struct logged_address list[static FAILURES_LOGGED], const struct ip_addr *a, nsec_t now)
{
	struct logged_address *unused = NULL;

	for (size_t i = 0; i < FAILURES_LOGGED; i++)
		if (list[i].until <= now)
			unused = &list[i];
		else if (ip_addr_equal(&list[i].address, a))
			return false;
	if (unused)
		*unused = (struct logged_address){*a, now + FAILURES_LOG_TIME};
	return unused;
}

static struct failed_call *find(struct failures *f, const struct ip_addr *a)
{
	for (size_t i = 0; i < FAILURES_MAX; i++)
		if (f->calls[i].failure && ip_addr_equal(&f->calls[i].address, a))
			return &f->calls[i];
	return NULL;
}

/* Returns the entry to reuse: the oldest one. Unused entries have the time 0, so they are taken first. */
static struct failed_call *oldest(struct failures *f)
{
	struct failed_call *found = &f->calls[0];

	for (size_t i = 1; i < FAILURES_MAX; i++)
		if (f->calls[i].at < found->at)
			found = &f->calls[i];
	return found;
}

bool failures_note_out(
	struct failures *f, const struct ip_addr *to, enum failure failure, nsec_t now)
{
	struct failed_call *call = find(f, to);
	/* A vipd that exits closes its connections, which looks like a rejection. So only a repeated one is logged. */
	bool again = failure == FAILURE_REJECTED && call && call->failure >= FAILURE_REJECTED;

	if (failure == FAILURE_NONE) {
		if (call)
			*call = (struct failed_call){0};
		return false;
	}
	if (!call)
		call = oldest(f);
	*call = (struct failed_call){*to, again ? call->failure : failure, now};
	return again && may_log(f->logged_out, to, now);
}

bool failures_note_in(
	struct failures *f, const struct ip_addr *from, enum failure failure, nsec_t now)
{
	struct failed_call *call = find(f, from);

	if (call)
		call->failure = failure;
	return may_log(f->logged_in, from, now);
}

enum failure failures_clearest(const struct failures *f)
{
	enum failure clearest = FAILURE_NONE;

	for (size_t i = 0; i < FAILURES_MAX; i++)
		if (f->calls[i].failure > clearest)
			clearest = f->calls[i].failure;
	return clearest;
}
