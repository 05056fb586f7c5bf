/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/ingress/askers.h"

#include "agent/base/loop.h"
#include "ipvs/lease.h"

/* This many questions in vipd's rhythm are no accident. They take little more than a second. */
#define QUESTIONS 6

struct asker {
	struct ip_addr address;
	nsec_t asked_at;
	unsigned int n_questions;
};

struct askers {
	struct ip_addr address;
	sd_event_source *watch; /* This is NULL once a vipd has asked. */
	void (*seen)(void *userdata);
	void *userdata;
	struct asker list[ASKERS_MAX];
};

/* Returns the sender's entry. A new sender takes the place of the one that has been quiet for the longest time. */
static struct asker *entry_for(struct askers *a, const struct ip_addr *sender)
{
	struct asker *oldest = a->list;

	for (struct asker *e = a->list; e < a->list + ASKERS_MAX; e++) {
		if (ip_addr_equal(&e->address, sender))
			return e;
		if (e->asked_at < oldest->asked_at)
			oldest = e;
	}
	*oldest = (struct asker){.address = *sender};
	return oldest;
}

/* Returns whether the sender has now shown vipd's rhythm. A burst of questions counts as one. */
static bool count_question(struct asker *e, nsec_t now)
{
	const nsec_t gap = now - e->asked_at;

	if (gap < ASKERS_GAP / 2)
		return false;
	e->n_questions = gap < 2 * ASKERS_GAP ? e->n_questions + 1 : 1;
	e->asked_at = now;
	return e->n_questions >= QUESTIONS;
}

static int on_packet(sd_event_source *s, int fd, uint32_t events, void *userdata)
{
	struct askers *a = userdata;
	struct ip_addr sender;

	if (lease_read_question(fd, &a->address, &sender) <= 0 ||
		!count_question(entry_for(a, &sender), now_ns()))
		return 0;
	a->watch = sd_event_source_disable_unref(a->watch);
	a->seen(a->userdata);
	return 0;
}

struct askers *askers_new(sd_event *loop, int link, const struct ip_addr *address,
	void (*seen)(void *userdata), void *userdata)
{
	const int fd = lease_open_questions(link, address);
	struct askers *a;

	if (fd < 0)
		return NULL;
	a = xcalloc(1, sizeof(*a));
	*a = (struct askers){*address, loop_watch(loop, fd, on_packet, a), seen, userdata};
	sd_event_source_set_io_fd_own(a->watch, true);
	return a;
}

bool askers_include_vipd(const struct askers *a)
{
	return !a->watch;
}

struct askers *askers_free(struct askers *a)
{
	if (a)
		sd_event_source_disable_unref(a->watch);
	free(a);
	return NULL;
}
