/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/kernel/source_ports.h"

#include <sys/param.h>

#include "agent/base/array.h"
#include "agent/kernel/sysctl.h"
#include "ipvs/fib.h"
#include "ipvs/netconf.h"

/* Linux keeps a port in TIME_WAIT for so many seconds (TCP_TIMEWAIT_LEN). */
#define TIME_WAIT_S 60
/* A VIP with fewer connections in IPVS has no client that is short of ports, unless that has an absurdly small range. */
#define CONNECTIONS_MIN 500
/* So many entries are read at most. Older kernels walk the table from its start for each 45 of them. */
#define SAMPLE_MAX 2048
/* A client is judged only if the sample has so many of its ports. The estimate then errs by about a tenth. */
#define SAMPLED_MIN 100
/* A listed client stays listed down to this share of its ports, so that the estimate's errors do not end the problem. */
#define STILL_SHORT_PERCENT 70
/* The smallest default range of ports: that of Windows and macOS. */
#define USUAL_PORTS 16384
/* The pause between two readings is at least PAUSE, and IDLE times the processor time of one: 0.1 % of a core. */
#define PAUSE (10 * NSEC_PER_SEC)
#define IDLE 1000
/* A host counts as busy from BUSY_FROM connections in IPVS on, until it has fewer than QUIET_BELOW. By default the kernel
 * first resizes its table at 16. */
#define BUSY_FROM 32
#define QUIET_BELOW 8

/* --- judging a sample ------------------------------------------------------ */

/* The lowest and the highest of some ports; all zeros if there are none. */
struct span {
	uint16_t low, high;
};

static void span_add(struct span *s, uint16_t port)
{
	s->low = s->low ? MIN(s->low, port) : port;
	s->high = MAX(s->high, port);
}

static size_t span_size(const struct span *s)
{
	return s->low ? (size_t)(s->high - s->low) + 1 : 0;
}

/* Orders by the client's address, and then by the VIP. */
static int cmp_entries(const void *x, const void *y)
{
	const struct port_entry *a = x, *b = y;
	int c = ip_addr_cmp(&a->client.address, &b->client.address);

	return c ? c : tcp_end_cmp(&a->vip, &b->vip);
}

/*
 * Returns whether the older and the newer connections each cover most of `n_ports`, so that these are the client's whole
 * range. Systems that count their ports up leave no gaps either, but their newer connections have the higher ports.
 */
static bool has_gone_round(const struct port_entry *list, size_t n, size_t n_ports)
{
	struct span older = {0}, newer = {0};
	size_t sum = 0;

	for (size_t i = 0; i < n; i++)
		sum += list[i].closed_s;
	for (size_t i = 0; i < n; i++)
		span_add(list[i].closed_s * n > sum ? &older : &newer, list[i].client.port);
	return MIN(span_size(&older), span_size(&newer)) * 4 >= n_ports * 3;
}

/* `list` has the sample's entries of one client and one VIP. */
static struct short_client estimate(
	const struct port_sample *s, const struct port_entry *list, size_t n)
{
	struct short_client c = {
		list->client.address, {list->vip.address, list->vip.port, IPPROTO_TCP}};
	struct span all = {0};
	size_t n_closed = 0;

	for (size_t i = 0; i < n; i++) {
		span_add(&all, list[i].client.port);
		n_closed += list[i].is_closed;
	}
	c.n_ports = span_size(&all);
	c.n_taken = MIN(n * s->n_all / s->n_read, c.n_ports);
	c.n_closed = c.n_taken * n_closed / n;
	return c;
}

struct short_clients short_clients_find(struct port_sample *sample, unsigned int percent)
{
	struct port_entry *list = sample->entries;
	struct short_clients found = {0};
	size_t n = 0, end;

	for (size_t i = 0; i < sample->n; i++)
		if (list[i].closed_s < TIME_WAIT_S)
			list[n++] = list[i];
	sample->n = n;
	if (n)
		qsort(list, n, sizeof(*list), cmp_entries);
	for (size_t i = 0; i < n; i = end) {
		struct short_client c;

		for (end = i + 1; end < n && cmp_entries(&list[i], &list[end]) == 0;)
			end++;
		c = estimate(sample, &list[i], end - i);
		if (end - i < SAMPLED_MIN || c.n_taken * 100 < c.n_ports * percent ||
			(found.n && ip_addr_equal(&found.list[found.n - 1].address, &c.address)))
			continue;
		if (c.n_ports >= USUAL_PORTS || has_gone_round(&list[i], end - i, c.n_ports))
			*ARRAY_ADD(found.list, found.n) = c;
	}
	return found;
}

/* --- reading the kernel ---------------------------------------------------- */

struct source_ports {
	struct auditor *auditor;
	const struct node *node;
	bool sets_sysctls;
	enum { LOAD_UNKNOWN, LOAD_QUIET, LOAD_BUSY } load;
	struct short_clients listed;
	nsec_t next_at;
	bool is_reading;
	/* While `is_reading`, the remaining fields belong to the auditor's thread. */
	struct audit audit;
	size_t n_all;
	unsigned int percent;
	struct short_clients found;
	nsec_t cost, last_cost;
};

static bool on_entry(void *userdata, const struct port_entry *e)
{
	struct port_sample *s = userdata;

	if (e)
		*ARRAY_ADD(s->entries, s->n) = *e;
	return ++s->n_read < SAMPLE_MAX;
}

static bool is_behind_guest_bridge(const struct ip_addr *a)
{
	char link[IF_NAMESIZE];

	return if_indextoname((unsigned int)fib_next_hop(a).link, link) &&
	       node_is_guest_bridge(link);
}

static int look(struct audit *audit, struct kernel *kernel)
{
	struct source_ports *p = audit->userdata;
	struct port_sample s = {0};
	nsec_t begun = thread_time_ns();
	int r = netconf_forwarding() != 0 ? connections_read_ports(on_entry, &s) : 0;

	s.n_all = s.n_read < SAMPLE_MAX ? s.n_read : MAX(p->n_all, s.n_read);
	if (r == 0)
		p->found = short_clients_find(&s, p->percent);
	for (size_t i = 0; i < p->found.n; i++)
		p->found.list[i].is_container = is_behind_guest_bridge(&p->found.list[i].address);
	free(s.entries);
	p->cost = usual_cost(&p->last_cost, thread_time_ns() - begun);
	return r;
}

/* The host's own programs connect from one of its addresses, or from that of a protected VIP. */
static bool is_own(const struct source_ports *p, const struct short_client *c)
{
	return node_owns(p->node, &c->address) || ip_addr_equal(&c->address, &c->vip.address);
}

/* A reading that has failed keeps the last result. */
static void on_looked(struct audit *audit)
{
	struct source_ports *p = audit->userdata;

	p->is_reading = false;
	p->next_at = now_ns() + MAX(PAUSE, IDLE * p->cost);
	if (audit->error < 0)
		return;
	free(p->listed.list);
	p->listed = (struct short_clients){.list = STEAL(p->found.list)};
	for (size_t i = 0; i < p->found.n; i++)
		if (!is_own(p, &p->listed.list[i]))
			p->listed.list[p->listed.n++] = p->listed.list[i];
	p->found.n = 0;
}

static void note_load(struct source_ports *p, size_t n_all)
{
	bool is_busy = n_all >= BUSY_FROM;

	if (is_busy ? p->load == LOAD_BUSY : n_all >= QUIET_BELOW || p->load == LOAD_QUIET)
		return;
	p->load = is_busy ? LOAD_BUSY : LOAD_QUIET;
	sysctls_size_connections(is_busy);
}

void source_ports_counted(struct source_ports *p, const struct traffic_table *counted)
{
	size_t n_all = 0, most = 0;

	for (size_t i = 0; i < counted->n_services; i++) {
		const struct service_traffic *s = &counted->services[i];
		size_t n = 0;

		for (size_t k = 0; k < s->n_destinations; k++)
			n += (size_t)s->destinations[k].n_active + s->destinations[k].n_inactive;
		n_all += n;
		if (s->key.protocol == IPPROTO_TCP)
			most = MAX(most, n);
	}
	if (p->sets_sysctls)
		note_load(p, n_all);
	if (most < CONNECTIONS_MIN) {
		p->listed.n = 0;
	} else if (!p->is_reading && now_ns() >= p->next_at) {
		p->is_reading = true;
		p->n_all = n_all;
		p->percent = p->listed.n ? STILL_SHORT_PERCENT : SOURCE_PORTS_SHORT_PERCENT;
		auditor_submit(p->auditor, &p->audit);
	}
}

struct short_clients source_ports_short(const struct source_ports *p)
{
	return p ? p->listed : (struct short_clients){0};
}

struct source_ports *source_ports_new(
	struct auditor *auditor, const struct node *node, bool sets_sysctls)
{
	struct source_ports *p = xcalloc(1, sizeof(*p));

	*p = (struct source_ports){.auditor = auditor,
		.node = node,
		.sets_sysctls = sets_sysctls,
		.audit = {.open.dry = true, .look = look, .done = on_looked, .userdata = p}};
	return p;
}

struct source_ports *source_ports_free(struct source_ports *p)
{
	if (p)
		free(p->listed.list);
	free(p);
	return NULL;
}
