/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/kernel/remaining.h"

#include <inttypes.h>
#include <stdio.h>

#include "agent/base/log.h"
#include "agent/base/loop.h"
#include "agent/table/destination.h"

#define LOOK_EVERY NSEC_PER_SEC
/* The kernel is asked about so many services at once, a few microseconds each, and about the next ones so much later. */
#define SERVICES_AT_ONCE 100
#define NEXT_SERVICES (10 * NSEC_PER_MSEC)

/* A backend of a VIP, and its connections. */
struct use {
	struct service_key vip;
	struct ip_addr address;
	uint16_t port;
	uint32_t n;
};

struct uses {
	size_t n;
	struct use *list;
};

/* What another node has told. */
struct report {
	uint64_t node;
	struct uses uses; /* not empty */
};

struct remaining {
	struct facts *facts;
	const struct forwarding *forwarding;
	struct direct_connections direct;
	sd_event_source *timer;
	struct uses own;
	size_t n_seen; /* services of this round that have been asked about */
	size_t n_reports;
	struct report *reports;
};

static void add_use(struct uses *u, const struct use *use)
{
	u->list = xrealloc(u->list, u->n + 1, sizeof(*u->list));
	u->list[u->n++] = *use;
}

/* --- this node ------------------------------------------------------------- */

/* The VIPs of drained backends, each once, as the table has them: side by side. */
struct vips {
	size_t n;
	struct service_key *list;
};

static void add_key(void *userdata, const struct vip *vip, const struct vip_backend *b)
{
	struct vips *k = userdata;

	if (k->n && service_key_equal(&k->list[k->n - 1], &vip->key))
		return;
	k->list = xrealloc(k->list, k->n + 1, sizeof(*k->list));
	k->list[k->n++] = vip->key;
}

static void count(void *userdata, const struct vip *vip, const struct vip_backend *b)
{
	struct remaining *r = userdata;
	const struct forwarding *f = r->forwarding;
	const struct service *svc = kernel_state_find(reconcile_have(f->reconcile), &vip->key);
	bool local = node_owns(f->node, &b->agent);
	const struct destination *d = destination_in(svc, f->node, b);
	/* Older connections may pass a proxy at its published port. */
	const struct destination *old =
		svc ? service_find_destination(svc, &b->address, b->port) : NULL;
	uint32_t n = (d ? d->n_active : 0) + (old && old != d ? old->n_active : 0);

	if (vip->key.protocol == IPPROTO_TCP)
		n += r->direct.take(r->direct.userdata, &b->address, b->port) +
		     (local ? r->direct.take(r->direct.userdata, &b->local_address, b->local_port) : 0);
	if (n > 0)
		add_use(&r->own, &(struct use){vip->key, b->address, b->port, n});
}

static void tell_others(const struct remaining *r)
{
	char *text = NULL, vip[IP_ADDR_STRLEN], backend[IP_ADDR_STRLEN];
	size_t n = 0;
	FILE *f = open_memstream(&text, &n);
	int error;

	if (!f)
		abort(); /* out of memory */
	for (size_t i = 0; i < r->own.n && ftell(f) < DOCUMENT_BYTES_MAX - 200; i++) {
		const struct use *u = &r->own.list[i];

		fprintf(f, "%u %s %u %s %u %" PRIu32 "\n", u->vip.protocol,
			ip_addr_format(&u->vip.address, vip), u->vip.port,
			ip_addr_format(&u->address, backend), u->port, u->n);
	}
	fclose(f);
	error = facts_set(r->facts, REMAINING_DOCUMENT, (const uint8_t *)text, n);
	if (error < 0)
		log_debug("cannot tell other nodes of connections to drained backends: %s",
			strerror(-error));
	free(text);
}

static int on_time(sd_event_source *s, uint64_t usec, void *userdata)
{
	struct remaining *r = userdata;
	const struct readiness *readiness = checker_readiness(r->forwarding->checker);
	struct vips keys = {0};
	size_t n;

	readiness_each_drained(readiness, add_key, &keys);
	r->n_seen = r->n_seen < keys.n ? r->n_seen : 0;
	n = keys.n - r->n_seen < SERVICES_AT_ONCE ? keys.n - r->n_seen : SERVICES_AT_ONCE;
	if (n > 0)
		(void)reconcile_observe(r->forwarding->reconcile, keys.list + r->n_seen, n);
	r->n_seen += n;
	if (r->n_seen < keys.n) {
		timer_at(r->timer, now_ns() + NEXT_SERVICES);
	} else {
		r->n_seen = r->own.n = 0;
		if (keys.n > 0)
			r->direct.renew(r->direct.userdata);
		readiness_each_drained(readiness, count, r);
		tell_others(r);
		if (keys.n > 0)
			timer_at(r->timer, now_ns() + LOOK_EVERY);
	}
	free(keys.list);
	return 0;
}

void remaining_look(struct remaining *r)
{
	if (r)
		timer_at(r->timer, 0);
}

/* --- other nodes ----------------------------------------------------------- */

static bool parse_line(const char *line, struct use *ret)
{
	char vip[IP_ADDR_STRLEN], backend[IP_ADDR_STRLEN];
	unsigned int protocol, vip_port, port;
	struct use u = {0};

	_Static_assert(IP_ADDR_STRLEN == 46, "the field widths below");
	if (sscanf(line, "%u %45s %u %45s %u %" SCNu32, &protocol, vip, &vip_port, backend, &port,
		    &u.n) != 6 ||
		ip_addr_parse(vip, &u.vip.address) < 0 || ip_addr_parse(backend, &u.address) < 0)
		return false;
	u.vip.protocol = (uint8_t)protocol;
	u.vip.port = (uint16_t)vip_port;
	u.port = (uint16_t)port;
	*ret = u;
	return true;
}

static struct uses parse(const uint8_t *bytes, size_t n)
{
	AUTO_FREE char *text = xstrndup(bytes ? (const char *)bytes : "", n);
	struct uses uses = {0};
	char *save = NULL;

	for (char *line = strtok_r(text, "\n", &save); line; line = strtok_r(NULL, "\n", &save)) {
		struct use u;

		if (parse_line(line, &u))
			add_use(&uses, &u);
	}
	return uses;
}

static void on_fact(void *userdata, uint64_t node, const char *key)
{
	struct remaining *r = userdata;
	size_t n, i = 0;
	const uint8_t *bytes;
	struct uses uses;

	if (strcmp(key, REMAINING_DOCUMENT) != 0)
		return;
	bytes = facts_get(r->facts, node, key, &n);
	uses = parse(bytes, n);
	while (i < r->n_reports && r->reports[i].node != node)
		i++;
	if (i < r->n_reports) {
		free(r->reports[i].uses.list);
		r->reports[i] = r->reports[--r->n_reports];
	}
	if (uses.n == 0)
		return;
	r->reports = xrealloc(r->reports, r->n_reports + 1, sizeof(*r->reports));
	r->reports[r->n_reports++] = (struct report){node, uses};
}

static uint64_t sum(
	const struct uses *uses, const struct service_key *vip, const struct vip_backend *b)
{
	uint64_t n = 0;

	for (size_t i = 0; i < uses->n; i++) {
		const struct use *u = &uses->list[i];

		if (u->port == b->port && ip_addr_equal(&u->address, &b->address) &&
			service_key_equal(&u->vip, vip))
			n += u->n;
	}
	return n;
}

uint64_t remaining_count(
	const struct remaining *r, const struct service_key *vip, const struct vip_backend *b)
{
	const struct liveness *l = cluster_liveness(r->forwarding->cluster);
	uint64_t n = sum(&r->own, vip, b);

	for (size_t i = 0; i < r->n_reports; i++) {
		uint64_t node = r->reports[i].node;

		if (!liveness_get(l, node) || liveness_word_holds(l, node, UINT64_MAX))
			n += sum(&r->reports[i].uses, vip, b);
	}
	return n;
}

/* --- life ------------------------------------------------------------------ */

struct remaining *remaining_new(sd_event *loop, struct facts *facts,
	const struct forwarding *forwarding, struct direct_connections direct)
{
	struct remaining *r = xcalloc(1, sizeof(*r));

	r->facts = facts;
	r->forwarding = forwarding;
	r->direct = direct;
	r->timer = loop_timer(loop, on_time, r);
	facts_listen(facts, on_fact, r);
	return r;
}

struct remaining *remaining_free(struct remaining *r)
{
	if (!r)
		return NULL;
	for (size_t i = 0; i < r->n_reports; i++)
		free(r->reports[i].uses.list);
	free(r->reports);
	free(r->own.list);
	sd_event_source_disable_unref(r->timer);
	free(r);
	return NULL;
}
