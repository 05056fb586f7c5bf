/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/readiness/news.h"

#include <sys/param.h>

#include "agent/readiness/outlier/outlier.h"

/*
 * A node may go on reporting an accept queue as stuck for up to OUTLIER_PAUSE_LONGEST after the backend has resumed
 * accepting. If the report lasts for this longer time, the node has found the queue stuck again.
 */
#define STUCK_RENEWED (OUTLIER_PAUSE_LONGEST + OUTLIER_PAUSE_FIRST)

/* Where the current knowledge of a port comes from. */
enum origin {
	/* Nothing current is known. The port's last state is kept only for display. */
	FROM_NOWHERE,
	/* The state comes from a test handshake or the table of VIPs, or is assumed after a long time without news. */
	FROM_OUTSIDE,
	FROM_REPORT,
};

/*
 * Returns the health of the backend's host. A backend with the option `address` (`elsewhere`) runs on a machine without
 * vipd. It counts as up while any node that offers it is up, and never as confirmed dead, because no node can know
 * that.
 */
static enum health health_of(const struct detections *d)
{
	if (!options_or_none(d->backend->options)->elsewhere)
		return d->health;
	if (!notes_or_none(d->backend->notes)->orphaned)
		return HEALTH_UP;
	return health_is_down(d->health) ? HEALTH_DOWN : HEALTH_SILENT;
}

/*
 * Returns whether the backend has stopped answering test handshakes, which suggests a full accept queue. That does not
 * count while this node is cut off from the backend's node; reach.h handles that case.
 */
static bool handshakes_have_stopped(const struct detections *d)
{
	return d->handshake && d->handshake->state == PORT_FULL && !d->out_of_sight;
}

/*
 * Returns whether NEWS_WAIT has passed without news of a port. vipd cannot test every port, so it then assumes that the
 * port is open. The wait starts anew while the host may be gone, or if the port was last seen closed.
 */
static bool has_waited(struct port_memory *m, const struct detections *d, nsec_t now)
{
	bool host_answers = !health_is_silent(d->health) && !d->out_of_sight &&
			    !d->backend->remembered && !handshakes_have_stopped(d);

	if (!host_answers || port_state_refuses(m->word.state))
		m->open_at = 0;
	else if (!m->open_at)
		m->open_at = now + NEWS_WAIT;
	return m->open_at && now >= m->open_at;
}

/*
 * Of a container, `unconfirmed` says that Docker has chosen its port, and that its node's vipd is away. Only handshakes
 * show the loss. So vipd misses it for UDP, for a backend that it does not probe (checker.c), and over its own restart.
 */
static bool can_lose_port(const struct vip_backend *b)
{
	return b->unconfirmed && notes_or_none(b->notes)->origin.instance;
}

/*
 * Returns whether the bad state `last` stays in force although the port now seems open. An open port proves little: the
 * kernel also answers handshakes for a program that hangs, fails its check, or has come back as a replica.
 */
static bool outlasts_open_port(
	const struct port_word *last, const struct vip_backend *b, bool port_lost)
{
	if (port_state_refuses(last->state))
		return port_lost || (b->unconfirmed && options_or_none(b->options)->primary);
	return last->state == PORT_UNHEALTHY || last->queue == QUEUE_HALTED;
}

/*
 * Updates the state of a port about which the backend's own node reports nothing now, from test handshakes and the
 * health check's result in the table of VIPs. Returns FROM_NOWHERE if these tell nothing current.
 */
static enum origin look_from_outside(struct port_memory *m, const struct detections *d, nsec_t now)
{
	struct port_word *w = &m->word;
	const struct port_word *h = d->handshake, last = *w;
	bool answered = h && (h->state == PORT_LISTENING || port_state_refuses(h->state));
	bool is_new = answered || has_waited(m, d, now);

	if (answered)
		m->open_at = 0;
	if (is_new)
		*w = h ? *h : (struct port_word){.state = PORT_UNKNOWN};
	/* A port that was closed in the last report may belong to a container that is still starting. */
	if (port_state_refuses(w->state) && !port_state_refuses(last.state))
		m->lost = can_lose_port(d->backend);
	if (port_state_refuses(w->state))
		return is_new ? FROM_OUTSIDE : FROM_NOWHERE;

	if (outlasts_open_port(&last, d->backend, m->lost)) {
		*w = last;
		return FROM_OUTSIDE;
	}
	if (d->backend->failing) {
		*w = (struct port_word){.state = PORT_UNHEALTHY};
		return FROM_OUTSIDE;
	}
	if (handshakes_have_stopped(d) && port_state_rank(w->state) > 0) {
		w->state = h->state;
		w->since = h->since;
	}
	return is_new ? FROM_OUTSIDE : FROM_NOWHERE;
}

static enum origin update_port(struct port_memory *m, const struct detections *d, nsec_t now)
{
	m->lost &= can_lose_port(d->backend);
	if (options_or_none(d->backend->options)->elsewhere)
		m->word = (struct port_word){
			.state = d->backend->failing ? PORT_UNHEALTHY : PORT_UNKNOWN};
	else if (d->reported)
		m->word = *d->reported;
	else
		return look_from_outside(m, d, now);
	m->open_at = 0;
	return FROM_REPORT;
}

/*
 * Measures how long a backend has accepted no connections, where its own node does not: for unanswered test handshakes,
 * and for an accept queue in a container. Returns the time from which the backend counts as halted,
 * or UINT64_MAX if it is not stuck.
 */
static nsec_t time_stuck(struct port_memory *m, const struct detections *d, nsec_t now)
{
	const struct port_word *w = d->reported;
	bool untimed = w && w->queue == QUEUE_UNTIMED;
	bool full = handshakes_have_stopped(d) || (untimed && w->state == PORT_FULL);
	bool stuck = full || (untimed && w->conduct == CONDUCT_STUCK);

	if (!stuck) {
		m->stuck_since = 0;
		return UINT64_MAX;
	}
	if (!m->stuck_since)
		m->stuck_since = now;
	return m->stuck_since + (full ? OUTLIER_HALT : STUCK_RENEWED);
}

static uint32_t findings_of(const struct port_word *w, enum health health)
{
	static const uint32_t of_host[] = {
		[HEALTH_SILENT] = REASON_HOST_DOWN,
		[HEALTH_DOWN] = REASON_HOST_DOWN,
		[HEALTH_CONFIRMED] = REASON_HOST_DEAD,
		[HEALTH_HELD] = REASON_HOST_DOWN,
	};
	static const uint32_t of_port[_PORT_STATE_N] = {
		[PORT_FULL] = REASON_QUEUE_FULL,
		[PORT_NOT_YET] = REASON_NOT_YET,
		[PORT_STOPPED] = REASON_STOPPED,
		[PORT_UNHEALTHY] = REASON_CHECK_FAILS,
		[PORT_AWAITED] = REASON_AWAITED,
	};
	static const uint32_t of_conduct[_CONDUCT_N] = {
		[CONDUCT_UNANSWERED] = REASON_UNANSWERED,
		[CONDUCT_MUTE] = REASON_UNANSWERED,
		[CONDUCT_RESETS] = REASON_RESETS,
		[CONDUCT_STUCK] = REASON_QUEUE_STUCK,
	};

	return of_host[health] | of_port[w->state] | of_conduct[w->conduct] |
	       (w->queue == QUEUE_HALTED ? REASON_QUEUE_HALTED : 0) |
	       (w->unclear ? REASON_CHECK_UNCLEAR : 0) | (w->mapped ? REASON_MAPPED : 0);
}

/*
 * Sums up what is known about a backend in one value, by the table in news.h. `found` has the REASON_ bits of the
 * backend's troubles, without those that the settings turn off. `lost` says that clients on this node get no answer
 * from the backend, or would get none.
 */
static enum backend_news news_of(
	const struct detections *d, enum origin origin, uint32_t found, bool lost)
{
	uint32_t current = origin == FROM_NOWHERE ? 0 : found;
	bool explained = current & (REASONS_CLOSED | (d->reported ? REASON_QUEUE_FULL : 0));

	if (health_is_silent(health_of(d)))
		return NEWS_SILENT;
	if (found & REASON_UNREACHABLE && lost && !explained)
		return NEWS_SILENT;
	if (current & REASONS_CLOSED)
		return NEWS_CLOSED;
	if (current & (REASON_CHECK_FAILS | REASON_QUEUE_HALTED))
		return NEWS_CHECK_FAILS;
	if (origin == FROM_REPORT)
		return NEWS_WORKS;
	return origin == FROM_OUTSIDE ? NEWS_OPEN : NEWS_NONE;
}

/*
 * Updates e->may_be_slow. Test handshakes time out quickly, so a backend that has just fallen silent may only be behind
 * a congested link. While the flag is set, other backends are preferred, but the VIP's address stays in DNS. Returns
 * when the silence will be too long for that excuse, or UINT64_MAX if the excuse does not apply.
 */
static nsec_t time_slowness(
	struct port_memory *m, struct backend_record before, struct evidence *e, nsec_t now)
{
	if (e->record.silent && !before.silent) {
		e->may_be_slow |= before.state == BACKEND_WORKING;
		m->slow_until = now + HEALTH_PAUSE;
	}
	if (e->record.state != BACKEND_DOUBTED || health_is_silent(e->health) ||
		(e->record.silent && now >= m->slow_until))
		e->may_be_slow = false;
	return e->may_be_slow && e->record.silent ? m->slow_until : UINT64_MAX;
}

nsec_t news_update(struct port_memory *memory, const struct detections *d,
	const struct judge_options *options, struct evidence *e, nsec_t now)
{
	const uint32_t bad = REASONS_CLOSED | REASON_CHECK_FAILS | REASON_QUEUE_HALTED;
	const struct backend_record before = e->record;
	enum origin origin = update_port(memory, d, now);
	nsec_t halted_at = time_stuck(memory, d, now);
	/*
	 * Clients count as getting no answer (`lost`) also after a long run of unanswered test handshakes. The usual
	 * sign, the counters of IPVS, misses clients that come through HAProxy.
	 */
	bool lost =
		d->reachability == UNREACHABLE_FOR_CLIENTS || (now >= halted_at && !d->reported);
	uint32_t found;
	nsec_t again;

	if (now >= halted_at && d->reported)
		memory->word.queue = QUEUE_HALTED;
	e->health = health_of(d);
	e->agent = d->reported ? d->reported->agent : AGENT_UNASKED;
	e->port_lost = memory->lost && !options->ports_ignored;
	e->conduct = memory->word.conduct;
	e->strangers = memory->word.strangers;
	e->findings = findings_of(&memory->word, e->health) |
		      (lost || d->reachability != REACHABLE ? REASON_UNREACHABLE : 0);
	if (options->eject == EJECT_NO)
		e->findings &= ~REASONS_FAILING;
	found = e->findings & ~judge_options_waive(options);

	rules_take_news(&e->record,
		news_of(d, options->ports_ignored ? FROM_REPORT : origin, found, lost),
		d->backend->checked);
	if (e->record.state != BACKEND_WORKING && !e->record.silent && !(found & bad) &&
		!options_or_none(d->backend->options)->primary)
		e->findings |= REASON_AWAITED;
	again = time_slowness(memory, before, e, now);
	again = MIN(again, halted_at > now ? halted_at : UINT64_MAX);
	return MIN(again, memory->open_at > now ? memory->open_at : UINT64_MAX);
}
