/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/readiness/outlier/reach.h"

#include "agent/base/array.h"
#include "agent/readiness/ports/probe.h"
#include "agent/readiness/readiness.h"

/* Each gets a handshake every 2 s then. */
#define SUSPECTS_MAX 100

struct reach {
	void (*changed)(void *userdata);
	void *userdata;
	struct probes *probes;
	size_t n_suspects, n_lost;
	struct listener suspects[SUSPECTS_MAX];
	struct service_key lost[SUSPECTS_MAX];
};

static bool is_among(const struct listener *list, size_t n, const struct listener *l)
{
	for (size_t i = 0; i < n; i++)
		if (listener_cmp(&list[i], l) == 0)
			return true;
	return false;
}

static void on_probes(void *userdata)
{
	struct reach *r = userdata;
	size_t n, n_lost = 0;
	const struct listener *list = probes_list(r->probes, &n);
	bool same = true;

	for (size_t i = 0; i < n; i++) {
		const struct service_key key = {list[i].address, list[i].port, IPPROTO_TCP};

		if (list[i].state != LISTENING_NO && !list[i].silent)
			continue;
		same &= n_lost < r->n_lost && service_key_equal(&r->lost[n_lost], &key);
		r->lost[n_lost++] = key;
	}
	same &= n_lost == r->n_lost;
	r->n_lost = n_lost;
	if (!same)
		r->changed(r->userdata);
}

static int cmp_listener(const void *a, const void *b)
{
	return listener_cmp(a, b);
}

/* A suspect stays one until it answers a handshake. */
static bool is_still_suspect(const struct reach *r, const struct listener *l)
{
	size_t n;
	const struct listener *list = probes_list(r->probes, &n);
	const struct listener *found = array_find(list, n, sizeof(*l), l, cmp_listener);

	return found ? found->state != LISTENING_YES : is_among(r->suspects, r->n_suspects, l);
}

static bool sends_nothing_back(
	const struct service_traffic *before, const struct destination_traffic *d)
{
	const struct destination_traffic *then = service_traffic_find(before, &d->address, d->port);
	const struct traffic old = then ? then->total : (struct traffic){0};

	/* A handshake that hangs keeps new connections away, but repeats its SYN. */
	return (d->total.connections > old.connections ||
		       (d->n_active && d->total.packets_in > old.packets_in)) &&
	       d->total.packets_out == old.packets_out;
}

static struct listener listener_of(const struct destination_traffic *d)
{
	return (struct listener){.protocol = IPPROTO_TCP, .address = d->address, .port = d->port};
}

static bool is_suspect(const struct reach *r, const struct service_traffic *before,
	const struct destination_traffic *d)
{
	const struct listener l = listener_of(d);

	return sends_nothing_back(before, d) || is_still_suspect(r, &l);
}

void reach_counted(struct reach *r, const struct traffic_table *before,
	const struct traffic_table *now, const struct kernel_state *ours,
	const struct readiness *readiness)
{
	struct listener list[SUSPECTS_MAX];
	size_t n = 0;

	for (size_t i = 0; now && i < now->n_services; i++) {
		const struct service_traffic *s = &now->services[i], *then;
		bool all = false;

		if (s->key.protocol != IPPROTO_TCP || (!s->total.connections && !r->n_suspects) ||
			!kernel_state_has_port(ours, &s->key))
			continue;
		then = traffic_table_find(before, &s->key);
		for (size_t k = 0; k < s->n_destinations && !readiness_knows_hosts(readiness); k++)
			all = all || is_suspect(r, then, &s->destinations[k]);
		for (size_t k = 0; k < s->n_destinations && n < SUSPECTS_MAX; k++) {
			const struct destination_traffic *d = &s->destinations[k];
			const struct listener l = listener_of(d);

			if ((all || is_suspect(r, then, d)) && !is_among(list, n, &l) &&
				!readiness_is_closed(readiness, &s->key, &d->address, d->port))
				list[n++] = l;
		}
	}
	if (n == 0 && r->n_suspects == 0)
		return;
	memcpy(r->suspects, list, n * sizeof(*list));
	r->n_suspects = n;
	probes_watch(r->probes, list, n, 1);
	on_probes(r);
}

void reach_forget(struct reach *r, const struct ip_addr *address)
{
	size_t n = 0;

	for (size_t i = 0; i < r->n_suspects; i++)
		if (!ip_addr_equal(&r->suspects[i].address, address))
			r->suspects[n++] = r->suspects[i];
	if (n == r->n_suspects)
		return;
	r->n_suspects = n;
	probes_watch(r->probes, r->suspects, n, 1);
	on_probes(r);
}

const struct service_key *reach_list(const struct reach *r, size_t *ret_n)
{
	*ret_n = r->n_lost;
	return r->lost;
}

struct reach *reach_new(sd_event *loop, void (*changed)(void *userdata), void *userdata)
{
	struct reach *r = xcalloc(1, sizeof(*r));

	r->changed = changed;
	r->userdata = userdata;
	r->probes = probes_new(loop, on_probes, r);
	return r;
}

struct reach *reach_free(struct reach *r)
{
	if (r)
		probes_free(r->probes);
	free(r);
	return NULL;
}
