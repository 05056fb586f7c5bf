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
/* IPVS counts a connection only after its handshake, so one that began just before a drain shows this much later. */
#define HANDSHAKE (100 * NSEC_PER_MSEC)
/* A new drain is counted so often until this node can say that it has counted, but only for HURRY_FOR. */
#define HURRY_EVERY (35 * NSEC_PER_MSEC)
#define HURRY_FOR (2 * NSEC_PER_SEC)
/* Each node's word goes to all others, so the messages grow with the square. Larger clusters do without. */
#define COUNTED_NODES_MAX 50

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
	const struct maintenance *maintenance;
	struct direct_connections direct;
	/* The line "counted" for all drains that this node knows, and the one that it tells. Both are "" without drains. */
	char *known, *counted;
	nsec_t known_since;
	nsec_t applied_since; /* The kernel and the pools have obeyed `known` since then. */
	sd_event_source *timer;
	struct uses own;
	nsec_t round_began;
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

/* Caller frees. */
static char *list_drains(const struct remaining *r)
{
	char *line = NULL;
	uint64_t node;

	if (liveness_count_all(cluster_liveness(r->forwarding->cluster)) > COUNTED_NODES_MAX)
		return xstrdup("");
	for (size_t i = 0; maintenance_node(r->maintenance, i, &node); i++) {
		struct drained_list l = maintenance_get(r->maintenance, node);

		for (size_t k = 0; k < l.n && (!line || strlen(line) < DOCUMENT_BYTES_MAX / 8); k++) {
			AUTO_FREE char *before = line;

			line = xasprintf("%s%" PRIu64 " ", str_or(before, "counted "), l.list[k].since);
		}
	}
	return line ?: xstrdup("");
}

struct unseen {
	const struct kernel_state *have;
	const struct node *node;
	bool any;
};

static void find_inactive(void *userdata, const struct vip *vip, const struct vip_backend *b)
{
	struct unseen *u = userdata;
	const struct destination *d = destination_in(kernel_state_find(u->have, &vip->key), u->node, b);

	u->any |= vip->key.protocol == IPPROTO_TCP && d && d->n_inactive > 0;
}

/* Returns whether a request may be under way that no count shows: its connection is half-closed or still being opened, or it
 * comes from a container with VIPs in its own namespace. Only time protects these. */
static bool may_miss_requests(const struct forwarding *f)
{
	struct unseen u = {reconcile_have(f->reconcile), f->node};

	readiness_each_drained(checker_readiness(f->checker), find_inactive, &u);
	return u.any || (f->namespaces && namespaces_stats(f->namespaces).n_registered > 0);
}

/* Decides which drains a count from the time `taken` answers for. Returns whether that is all of them. */
static bool confirm(struct remaining *r, nsec_t taken)
{
	const struct forwarding *f = r->forwarding;
	AUTO_FREE char *before = r->known;

	r->known = list_drains(r);
	if (strcmp(before, r->known) != 0)
		r->known_since = r->applied_since = now_ns();
	if (readiness_has_changed(checker_readiness(f->checker)) ||
		reconcile_stats(f->reconcile)->busy || !r->direct.is_in_step(r->direct.userdata))
		r->applied_since = now_ns();
	if (!*r->known || (taken >= r->applied_since + HANDSHAKE && !may_miss_requests(f))) {
		free(r->counted);
		r->counted = xstrdup(r->known);
	}
	return strcmp(r->counted, r->known) == 0;
}

static bool is_node_drained(const struct remaining *r)
{
	struct drained_list l = maintenance_get(r->maintenance, MAINTENANCE_SELF);

	for (size_t i = 0; i < l.n; i++)
		if (!l.list[i].address.family)
			return true;
	return false;
}

static const char *own_pools(const struct remaining *r)
{
	return is_node_drained(r) ? r->direct.pools(r->direct.userdata) : "";
}

static void tell_others(const struct remaining *r)
{
	char *text = NULL, vip[IP_ADDR_STRLEN], backend[IP_ADDR_STRLEN];
	size_t n = 0;
	FILE *f = xopen_memstream(&text, &n);
	int error;

	if (*r->counted)
		fprintf(f, "%s\n", r->counted);
	if (*own_pools(r))
		fprintf(f, "pools%s\n", own_pools(r));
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
			facts_error_text(error));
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
	if (r->n_seen == 0)
		r->round_began = now_ns();
	n = keys.n - r->n_seen < SERVICES_AT_ONCE ? keys.n - r->n_seen : SERVICES_AT_ONCE;
	if (n > 0)
		(void)reconcile_observe(r->forwarding->reconcile, keys.list + r->n_seen, n);
	r->n_seen += n;
	if (r->n_seen < keys.n) {
		timer_at(r->timer, now_ns() + NEXT_SERVICES);
	} else {
		bool counts = keys.n > 0 || is_node_drained(r);
		nsec_t pools = counts ? r->direct.renew(r->direct.userdata) : r->round_began;
		bool done = confirm(r, pools < r->round_began ? pools : r->round_began);

		r->n_seen = r->own.n = 0;
		readiness_each_drained(readiness, count, r);
		tell_others(r);
		if (!done && now_ns() < r->known_since + HURRY_FOR)
			timer_at(r->timer, now_ns() + HURRY_EVERY);
		else if (counts)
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

char *remaining_pools(const struct remaining *r, uint64_t node)
{
	static const char start[] = "\npools";
	size_t n = 0;
	const uint8_t *bytes = NULL;
	AUTO_FREE char *text = NULL;
	const char *line;

	if (node == MAINTENANCE_SELF)
		return xstrdup(own_pools(r));
	if (liveness_word_holds(cluster_liveness(r->forwarding->cluster), node, UINT64_MAX))
		bytes = facts_get(r->facts, node, REMAINING_DOCUMENT, &n);
	text = xasprintf("\n%.*s", (int)n, bytes ? (const char *)bytes : "");
	line = strstr(text, start);
	if (!line)
		return xstrdup("");
	line += strlen(start);
	return xstrndup(line, strcspn(line, "\n"));
}

bool remaining_is_counted(const struct remaining *r, const struct drained *drain)
{
	const struct liveness *l = cluster_liveness(r->forwarding->cluster);
	AUTO_FREE char *word = xasprintf(" %" PRIu64 " ", drain->since);

	for (const struct overlay_node *n = NULL; (n = liveness_next(l, n));) {
		size_t size = 0;
		const uint8_t *bytes = facts_get(r->facts, n->id, REMAINING_DOCUMENT, &size);

		if (n->status != GOSSIP_STATUS_DOWN && !liveness_is_replaced(l, n) &&
			(!bytes || !memmem(bytes, size, word, strlen(word))))
			return false;
	}
	return strstr(r->counted, word);
}

/* --- life ------------------------------------------------------------------ */

struct remaining *remaining_new(sd_event *loop, struct facts *facts,
	const struct forwarding *forwarding, const struct maintenance *maintenance,
	struct direct_connections direct)
{
	struct remaining *r = xcalloc(1, sizeof(*r));

	r->facts = facts;
	r->forwarding = forwarding;
	r->maintenance = maintenance;
	r->direct = direct;
	r->known = xstrdup("");
	r->counted = xstrdup("");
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
	free(r->known);
	free(r->counted);
	sd_event_source_disable_unref(r->timer);
	free(r);
	return NULL;
}
