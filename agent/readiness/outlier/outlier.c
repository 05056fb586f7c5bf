/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/readiness/outlier/outlier.h"

#include <sys/param.h>

/*
 * An unanswered request that has waited longer than SLOW may be a long poll that its client gave up. It scores half as
 * many points against the backend as a quick failure.
 */
#define SLOW NSEC_PER_SEC
#define POINTS_QUICK 2
#define POINTS_SLOW 1
/*
 * The least time from a backend's first failed request to the decision that it fails. The wait lets other nodes report
 * whether their backends fail alike, in which case this one is not ejected.
 */
#define SETTLE (100 * NSEC_PER_MSEC)
/*
 * Before a backend is declared failing, its open connections are searched for a recent answer. If there is one, the
 * next search waits this long, because each walks all sockets of the host.
 */
#define ACQUITTAL (2 * NSEC_PER_SEC)
/*
 * A backend becomes doubtful (it keeps its clients, but no longer counts as clearly healthy) if a request fails after
 * fewer than DOUBT_BELOW answers in a row. The doubt ends after DOUBT_ANSWERS answers in a row once DOUBT_SHORTEST has
 * passed, and in any case after DOUBT_LONGEST.
 */
#define DOUBT_BELOW 8
#define DOUBT_ANSWERS 20
#define DOUBT_SHORTEST (5 * NSEC_PER_SEC)
#define DOUBT_LONGEST (60 * NSEC_PER_SEC)
/*
 * A backend whose accept queue has not shrunk for QUEUE_DOUBT no longer counts as clearly healthy. After QUEUE_STUCK it
 * counts as failing.
 */
#define QUEUE_DOUBT (200 * NSEC_PER_MSEC)
#define QUEUE_STUCK NSEC_PER_SEC
/*
 * A longer gap between two readings of an accept queue means that vipd or the whole host was suspended. It does not
 * count as time in which the queue was stuck.
 */
#define QUEUE_GAP (2 * NSEC_PER_SEC)
/* This long after a backend is reported as failing, all nodes know it, and their last requests have reached it. */
#define OUT_EVERYWHERE (1500 * NSEC_PER_MSEC)

/*
 * Marks the backend as failing for a time, the pause. Each pause is twice as long as the last, up to a limit. The
 * backoff starts over once the backend has worked for OUTLIER_PAUSE_LONGEST.
 */
static void fail(struct outlier_record *r, enum conduct failure, nsec_t now)
{
	bool again = r->pause && now < r->pause_end + OUTLIER_PAUSE_LONGEST;

	r->failure = failure;
	r->pause = again ? MIN(2 * r->pause, OUTLIER_PAUSE_LONGEST) : OUTLIER_PAUSE_FIRST;
	r->pause_end = now + r->pause;
	r->doubted = now;
	r->failing_since = now;
	r->points = r->n_answers = 0;
	r->decide_at = 0;
}

static void begin_trial(struct outlier_record *r, nsec_t now)
{
	r->failure = CONDUCT_UNKNOWN;
	r->pause_end = r->doubted = now;
	r->on_trial = true;
}

static void take_answer(struct outlier_record *r, nsec_t ago, nsec_t now)
{
	r->has_answered = true;
	if ((r->points || r->failure) && ago > now - r->failing_since)
		return; /* The answer is older than the failures, so it shows no recovery. */
	if (r->failure)
		begin_trial(r, now);
	r->points = 0;
	r->decide_at = 0;
	if (r->queue && ago < now - r->queue_since)
		r->queue_since = now - ago;
	r->n_answers = MIN(r->n_answers + 1, DOUBT_ANSWERS);
	r->on_trial &= r->n_answers < OUTLIER_FAILURES;
	if (r->n_answers == DOUBT_ANSWERS && now >= r->doubted + DOUBT_SHORTEST)
		r->doubted = 0;
}

static void take_failure(struct outlier_record *r, const struct socket_close *e, nsec_t now)
{
	nsec_t window = r->failure ? r->failing_since + OUT_EVERYWHERE : 0;
	enum blame blame;

	r->on_trial &= now < r->pause_end + OUTLIER_TRIAL;
	if (r->on_trial && !r->failure && e->ago > now - r->pause_end)
		return; /* The request is from before the backend got another chance. */
	blame = clients_failed(&r->clients, &e->peer, now >= window + e->ago ? window : 0, now);
	if (r->failure || blame == BLAME_NONE)
		return;
	r->strangers = blame == BLAME_STRANGER && (r->strangers || !r->points);
	if (r->n_answers < DOUBT_BELOW || e->ago > SLOW)
		r->doubted = now;
	if (!r->points)
		r->failing_since = now;
	r->n_answers = 0;
	r->points += e->ago > SLOW ? POINTS_SLOW : POINTS_QUICK;
	r->reset = e->kind == CLOSE_RESET;
	if (r->decide_at || (!r->on_trial && r->points < OUTLIER_FAILURES * POINTS_QUICK))
		return;
	r->decide_at = r->on_trial ? now : r->failing_since + SETTLE;
	if (r->acquitted)
		r->decide_at = MAX(r->decide_at, r->acquitted + ACQUITTAL);
}

void outlier_ended(struct outlier_record *r, const struct socket_close *e, nsec_t now)
{
	if (e->kind != CLOSE_ANSWERED) {
		take_failure(r, e, now);
		return;
	}
	clients_answered(&r->clients, &e->peer, now - MIN(e->ago, now));
	take_answer(r, e->ago, now);
}

static bool stands_still(const struct outlier_record *r, nsec_t time, nsec_t now)
{
	return r->queue > 0 && now - r->queue_since >= time;
}

void outlier_queue(struct outlier_record *r, uint32_t length, nsec_t now)
{
	if (length < r->queue || r->queue == 0)
		r->queue_since = now;
	else if (now - r->queue_seen > QUEUE_GAP)
		r->queue_since = MIN(r->queue_since + (now - r->queue_seen), now);
	r->queue = length;
	r->queue_seen = now;
	if (!r->failure && stands_still(r, QUEUE_STUCK, now))
		fail(r, CONDUCT_STUCK, now);
}

nsec_t outlier_asks_since(const struct outlier_record *r, nsec_t now)
{
	if (!r->decide_at || now < r->decide_at)
		return 0;
	return r->on_trial ? r->pause_end : r->failing_since;
}

void outlier_tick(struct outlier_record *r, nsec_t now,
	bool (*answers)(void *userdata, nsec_t within), void *userdata)
{
	if (r->failure && now >= r->pause_end) {
		begin_trial(r, now);
		/* The accept queue is still stuck, so mark the backend as failing again before it gets any client. */
		if (stands_still(r, QUEUE_STUCK, now))
			fail(r, CONDUCT_STUCK, now);
	}
	if (!outlier_asks_since(r, now))
		return;
	if (answers(userdata, now - outlier_asks_since(r, now))) {
		r->acquitted = now;
		r->on_trial = false;
		take_answer(r, 0, now);
	} else if (r->reset) {
		fail(r, CONDUCT_RESETS, now);
	} else {
		fail(r, r->has_answered ? CONDUCT_UNANSWERED : CONDUCT_MUTE, now);
	}
}

nsec_t outlier_deadline(const struct outlier_record *r)
{
	if (r->failure)
		return r->pause_end;
	return r->decide_at ? r->decide_at : UINT64_MAX;
}

enum conduct outlier_get(const struct outlier_record *r, nsec_t now)
{
	if (r->failure)
		return r->failure;
	if ((r->doubted && now < r->doubted + DOUBT_LONGEST) || stands_still(r, QUEUE_DOUBT, now))
		return CONDUCT_DOUBTFUL;
	return r->has_answered ? CONDUCT_ANSWERS : CONDUCT_UNKNOWN;
}

enum queue_time outlier_queue_time(const struct outlier_record *r)
{
	if (r->queue && r->queue_seen >= r->queue_since + OUTLIER_HALT)
		return QUEUE_HALTED;
	return r->queue || r->failure == CONDUCT_STUCK ? QUEUE_TIMED : QUEUE_UNTIMED;
}

static bool fails_requests(const struct outlier_record *r)
{
	return r->failure && r->failure != CONDUCT_STUCK;
}

bool outlier_has_strangers(const struct outlier_record *r, nsec_t now)
{
	return fails_requests(r) ? r->strangers : clients_have_strangers(&r->clients, now);
}

size_t outlier_peers(const struct outlier_record *r, nsec_t now, struct ip_addr ret[CLIENTS_MAX])
{
	return clients_list(&r->clients, !fails_requests(r), now, ret);
}
