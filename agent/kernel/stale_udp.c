/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/kernel/stale_udp.h"

#include "agent/base/log.h"
#include "agent/base/loop.h"
#include "agent/kernel/sysctl.h"
#include "agent/kernel/wanted.h"
#include "ipvs/connections.h"
#include "ipvs/netconf.h"

/*
 * The delay before a search for conntrack entries of UDP VIPs that lead to no current backend. A search reads all UDP
 * entries of the host, so one search should cover many changes of IPVS.
 */
#define DELAY (250 * NSEC_PER_MSEC)

struct stale_udp {
	struct auditor *auditor;
	const struct reconcile *reconcile;
	sd_event_source *timer;
	struct audit audit;
	/* The wanted IPVS state that the search uses; NULL between searches. */
	struct wanted *want;
	/* Another program owns some of the wanted IPVS services, so backends that vipd does not know may be valid. */
	bool has_conflicts;
	int error; /* The result of the last search: 0 or a negative errno. */
};

static bool is_stale(void *userdata, const struct vip_connection *c)
{
	const struct stale_udp *s = userdata;
	const struct service *svc = kernel_state_find(
		s->want->state, &(struct service_key){c->vip.address, c->vip.port, IPPROTO_UDP});

	return svc && !service_find_destination(svc, &c->backend.address, c->backend.port) &&
	       (!s->has_conflicts || tcp_end_cmp(&c->vip, &c->backend) == 0);
}

/* Deletes the conntrack entries of UDP VIPs that lead to no current backend. Runs in a background thread. */
static int look(struct audit *a, struct kernel *kernel)
{
	const struct kernel_state *want = ((struct stale_udp *)a->userdata)->want->state;
	unsigned int done = 0;
	int r = 0;

	if (sysctl_read(&sysctl_n_tracked) <= 0)
		return 0;
	for (size_t i = 0; i < want->n_services && r == 0; i++) {
		const struct service_key *key = &want->services[i]->key;

		if (key->protocol != IPPROTO_UDP || (done & netconf_bit(key->address.family)))
			continue;
		done |= netconf_bit(key->address.family);
		r = connections_forget_udp(key->address.family, is_stale, a->userdata);
	}
	return r;
}

static void on_looked(struct audit *a)
{
	struct stale_udp *s = a->userdata;

	if (a->error < 0 && a->error != s->error && s->reconcile)
		log_warning("conntrack: cannot be read: %s; a UDP client that sent to a VIP "
			    "without a backend may get no answers until it opens a new socket",
			strerror(-a->error));
	s->error = a->error;
	s->want = wanted_unref(s->want);
}

static int on_time(sd_event_source *source, uint64_t usec, void *userdata)
{
	struct stale_udp *s = userdata;

	if (s->want || !reconcile_wanted(s->reconcile)) {
		timer_at(s->timer, now_ns() + DELAY);
		return 0;
	}
	s->want = wanted_ref(reconcile_wanted(s->reconcile));
	s->has_conflicts = reconcile_stats(s->reconcile)->n_conflicts > 0;
	s->audit = (struct audit){.open.dry = true, .look = look, .done = on_looked, .userdata = s};
	auditor_submit(s->auditor, &s->audit);
	return 0;
}

static bool gives_first_backend(const struct kernel_state *have, const struct step *step)
{
	const struct service *svc;

	if ((step->kind != STEP_DESTINATION_ADD && step->kind != STEP_DESTINATION_EDIT) ||
		step->key.protocol != IPPROTO_UDP)
		return false;
	svc = kernel_state_find(have, &step->key);
	for (size_t i = 0; svc && i < svc->n_destinations; i++)
		if (svc->destinations[i].weight)
			return false;
	return true;
}

void stale_udp_note(struct stale_udp *s, const struct step *step)
{
	if (s && s->reconcile && !timer_is_on(s->timer) &&
		(step->kind == STEP_ROUTE_ADD ||
			gives_first_backend(reconcile_have(s->reconcile), step)))
		timer_at(s->timer, now_ns() + DELAY);
}

struct stale_udp *stale_udp_new(
	sd_event *loop, struct auditor *auditor, const struct reconcile *reconcile)
{
	struct stale_udp *s = xcalloc(1, sizeof(*s));

	*s = (struct stale_udp){auditor, reconcile, loop_timer(loop, on_time, s)};
	timer_at(s->timer, now_ns() + DELAY);
	return s;
}

void stale_udp_stop(struct stale_udp *s)
{
	if (s)
		s->reconcile = NULL;
}

struct stale_udp *stale_udp_free(struct stale_udp *s)
{
	if (s)
		sd_event_source_disable_unref(s->timer);
	free(s);
	return NULL;
}
