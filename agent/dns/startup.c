/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/dns/startup.h"

#include <systemd/sd-daemon.h>

#include "agent/base/log.h"
#include "agent/base/loop.h"

/* After its start, vipd waits this long for the sources of backends before it answers that a name does not exist.
 * That is longer than the 2 s after which vipd falls back to its saved backends, and shorter than the query timeout
 * of glibc and systemd-resolved (5 s). */
#define WAIT_FOR_SOURCES (4 * NSEC_PER_SEC)
/* vipd delays READY=1 at most this long while it programs the kernel and configures systemd-resolved. That is enough
 * for the largest table of VIPs. */
#define WAIT_FOR_HOST (10 * NSEC_PER_SEC)

struct startup {
	/* The pointer becomes NULL once the DNS server may answer that a name does not exist. */
	struct dns *dns;
	bool is_ready;
	nsec_t begun;
	sd_event_source *timer;
};

/* The timer only wakes the event loop at each deadline, so that startup_look() runs and stops waiting. */
static int on_timer(sd_event_source *source, uint64_t usec, void *userdata)
{
	struct startup *s = userdata;

	if (now_ns() < s->begun + WAIT_FOR_HOST)
		timer_at(s->timer, s->begun + WAIT_FOR_HOST);
	return 0;
}

struct startup *startup_new(sd_event *loop, struct dns *dns)
{
	struct startup *s = xcalloc(1, sizeof(*s));

	*s = (struct startup){
		.dns = dns, .begun = now_ns(), .timer = loop_timer(loop, on_timer, s)};
	timer_at(s->timer, s->begun + WAIT_FOR_SOURCES);
	return s;
}

struct startup *startup_free(struct startup *s)
{
	if (s)
		sd_event_source_disable_unref(s->timer);
	free(s);
	return NULL;
}

/* Returns what vipd still waits for before it reports readiness to systemd, or NULL if it waits for nothing. */
static const char *find_awaited(const struct startup_progress *p, nsec_t age)
{
	if ((p->table ? p->table->lacks : !p->names_resolve) && age < WAIT_FOR_SOURCES)
		return "a source";
	if (p->table && !p->programmed)
		return "the kernel";
	return p->resolver_waits ? "systemd-resolved" : NULL;
}

struct startup *startup_look(struct startup *s, const struct startup_progress *p)
{
	nsec_t age = now_ns() - s->begun;
	const char *awaited = find_awaited(p, age);

	if (s->dns &&
		(age >= WAIT_FOR_SOURCES || (p->table && !p->table->incomplete && p->programmed)))
		dns_set_started(STEAL(s->dns));
	if (!s->is_ready && (!awaited || age >= WAIT_FOR_HOST)) {
		if (awaited)
			log_warning(
				"dns: names may not resolve yet; the boot waits no longer for %s",
				awaited);
		sd_notify(0, "READY=1");
		s->is_ready = true;
	}
	return s->is_ready && !s->dns ? startup_free(s) : s;
}
