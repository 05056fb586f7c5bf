/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * IPVS can mix up connections if this host has a second way to a VIP's backend: another VIP, or a connection that
 * bypasses the VIP. This file protects such VIPs. Protection begins with the first VIP table that shows a second way,
 * before the new VIP has a route. It ends only at a periodic check, and not while the table may lack VIPs.
 *
 * Local clients of a protected VIP connect from the VIP's address, and source NAT gives them the node's. A socket keeps
 * its address, so the NAT is installed before the first route changes, and stays until a check finds no socket with a
 * VIP's address. Likewise, the rules that put the right VIP into replies stay while any connection has a source port
 * that NAT has changed.
 */
#include "agent/kernel/collisions/protection.h"

#include <errno.h>

#include "agent/base/array.h"
#include "agent/base/log.h"
#include "agent/base/state_file.h"
#include "agent/kernel/sysctl.h"

/*
 * The input and the results of one search for backends that this host reaches through two VIPs, or both with and
 * without a VIP. The search runs in a background thread.
 */
struct survey {
	struct audit audit;
	struct vip_table *table; /* A counted reference; NULL while no survey is under way. */
	struct node node;        /* A copy of this node in which only the addresses are set. */
	struct outgoing servers; /* A copy of the list of servers to which HAProxy connects. */
	bool reads_sockets, reads_flows;
	nsec_t sockets_pause; /* The least time to wait before the sockets are listed again. */
	struct ways found, used;
	struct flows flows;
	struct port_use ports;
	bool from_vip;
};

struct protection {
	const struct config *config;
	const struct node *node;
	const struct reconcile *reconcile;
	struct ruleset *ruleset;
	struct auditor *auditor;
	void (*changed)(void *userdata);
	void *userdata;
	struct protection_state state;
	struct state_file *file;
	struct way_filter filter;
	/* The servers to which this node's HAProxy connects without a VIP. */
	struct outgoing servers;
	size_t n_addresses;
	/*
	 * The sorted IPv4 VIP addresses whose backends are also reached through another VIP address, or without a VIP.
	 */
	struct ip_addr *addresses;
	/*
	 * How many VIP routes the last protection_apply() has left without a preferred source, so that local clients
	 * connect from the VIP's address.
	 */
	size_t n_protected;
	/* The address families (NETCONF_* bits) in which two VIPs share a backend. */
	unsigned int shared;
	/* The address families in which nftables must correct replies that IPVS has attributed to the wrong VIP. */
	unsigned int correct;
	/*
	 * The address families in which this host bypasses an IPv6 or a sticky VIP, and connects straight to a backend.
	 */
	unsigned int direct;
	/*
	 * The address families in which nftables must hide backends' replies from IPVS if their connection bypasses the
	 * VIP.
	 */
	unsigned int hide;
	bool tracks; /* The sysctl net.ipv4.vs.conntrack is on. */
	/* Source NAT must stay, because some socket may have a VIP as its local address. */
	bool needs_nat;
	/* Since `survey` began, no route has made clients connect from a VIP's address. */
	bool unused;
	/* Since `survey` began, a newer VIP table has shown VIPs that share a backend, which the result may lack. */
	bool outdated;
	bool is_applied;   /* The last protection_apply() has worked, and need not be repeated. */
	nsec_t sockets_at; /* Surveys before this time do not list the host's sockets. */
	struct survey survey;
};

const struct protection_state *protection_state(const struct protection *p)
{
	return p ? &p->state : NULL;
}

/* --- the list of second ways to backends ----------------------------------- */

static void put_ways(FILE *f, const void *ways)
{
	ways_save(ways, f);
}

static void drop_ways(void *ways)
{
	ways_done(ways);
	free(ways);
}

static const struct state_format ways_format = {.head = WAYS_FORMAT,
	.put = put_ways,
	.drop = drop_ways,
	.loss = "after a restart, VIPs are not protected until vipd sees their second ways again"};

static void save_ways(struct protection *p, uint64_t now)
{
	struct ways *copy = xcalloc(1, sizeof(*copy));

	ways_merge(copy, &p->state.ways, false, now);
	state_file_save(p->file, copy);
}

static void load_ways(struct protection *p)
{
	AUTO_CONTENT struct state_content c = {0};

	if (state_file_read(p->file, &c) && ways_load(&p->state.ways, c.stream) > 0) {
		state_file_set_aside(p->file);
		save_ways(p, wall_us() / 1000000);
	}
}

static void list_addresses(struct protection *p)
{
	const struct ways *w = &p->state.ways;
	size_t n = 0;

	free(p->addresses);
	p->shared = 0;
	for (size_t i = 0; i < w->n; i++)
		if (w->list[i].kind != WAY_DIRECT)
			p->shared |= netconf_bit(w->list[i].vip.address.family);
	p->addresses = xcalloc(w->n + 1, sizeof(*p->addresses));
	for (size_t i = 0; i < w->n; i++)
		if (w->list[i].kind != WAY_PORT && w->list[i].vip.address.family == AF_INET)
			p->addresses[n++] = w->list[i].vip.address;
	p->n_addresses = addresses_sort(p->addresses, n);
}

/*
 * Merges `found` into the list of VIPs whose backends are also reached through another VIP, or without one. If that
 * changes the list, saves it and returns true. `is_whole` means that `found` covers the whole VIP table, so VIPs that
 * it lacks no longer share a backend.
 */
static bool learn(struct protection *p, const struct ways *found, bool is_whole)
{
	uint64_t now = wall_us() / 1000000;

	if (!ways_merge(&p->state.ways, found, is_whole, now))
		return false;
	save_ways(p, now);
	p->is_applied = false;
	list_addresses(p);
	return true;
}

void protection_take(struct protection *p, const struct table_change *change)
{
	struct ways found = {0};

	if (way_filter_take(&p->filter, change))
		ways_find_new(&found, change, p->node);
	p->outdated |= found.n > 0;
	if (found.n > 0)
		(void)learn(p, &found, false);
	ways_done(&found);
}

void protection_set_servers(
	struct protection *p, const struct vip_table *table, struct service_key *servers, size_t n)
{
	bool same = n == p->servers.n_peers;
	struct ways found = {0};

	for (size_t i = 0; same && i < n; i++)
		same = service_key_equal(&servers[i], &p->servers.peers[i]);
	outgoing_done(&p->servers);
	p->servers = (struct outgoing){.n_peers = n, .peers = servers};
	if (same)
		return;
	ways_find_direct(&found, table, &p->servers, wall_us() / 1000000);
	if (learn(p, &found, false))
		p->changed(p->userdata);
	ways_done(&found);
}

/* --- the routes ------------------------------------------------------------ */

static enum hindrance find_hindrance(const struct protection *p)
{
	if (p->config->masquerade == MASQUERADE_NO)
		return HINDRANCE_MASQUERADE;
	if (!p->ruleset)
		return HINDRANCE_NO_RULES;
	if (!ruleset_uses_nftables(p->ruleset))
		return HINDRANCE_IPTABLES;
	if (ruleset_stats(p->ruleset)->error)
		return HINDRANCE_FAILED;
	if (ruleset_has_old_rules(p->ruleset))
		return HINDRANCE_OLD_RULES;
	if (ruleset_stats(p->ruleset)->notrack && !p->state.protects_all)
		return HINDRANCE_NOTRACK;
	return p->tracks ? HINDRANCE_NONE : HINDRANCE_SYSCTL;
}

static unsigned int families_to_correct(const struct protection *p)
{
	return find_hindrance(p) == HINDRANCE_NONE ? p->shared : 0;
}

static unsigned int families_corrected(const struct protection *p)
{
	return p->ruleset ? ruleset_stats(p->ruleset)->corrected : 0;
}

/*
 * Returns the sorted addresses of the sticky VIPs; the caller frees them. A sticky VIP keeps each client on one
 * backend, and IPVS recognises the client by its source address. So these VIPs' routes must keep their preferred
 * source.
 */
static struct ip_addr *sticky_addresses(const struct kernel_state *want, size_t *ret_n)
{
	struct ip_addr *list = NULL;
	size_t n = 0;

	for (size_t i = 0; i < want->n_services; i++)
		if (want->services[i]->flags == SERVICE_STICKY)
			*ARRAY_ADD(list, n) = want->services[i]->key.address;
	*ret_n = n ? addresses_sort(list, n) : 0;
	return list;
}

static unsigned int families_to_hide(const struct protection *p, const struct kernel_state *want)
{
	const struct ways *w = &p->state.ways;
	size_t n_sticky = 0;
	AUTO_FREE struct ip_addr *sticky = w->n ? sticky_addresses(want, &n_sticky) : NULL;
	unsigned int found = 0;

	for (size_t i = 0; i < w->n; i++) {
		const struct ip_addr *a = &w->list[i].vip.address;

		if (w->list[i].kind == WAY_DIRECT &&
			(a->family == AF_INET6 || addresses_have(sticky, n_sticky, a)))
			found |= netconf_bit(a->family);
	}
	return find_hindrance(p) == HINDRANCE_NONE ? found : 0;
}

/*
 * Counts the routes of IPv4 VIPs whose connections IPVS could mix up with others to the same backend. With `change`,
 * also clears their preferred source, so that local clients connect from the VIP's address and can be told apart.
 */
static size_t choose_routes(const struct protection *p, struct kernel_state *want, bool change)
{
	size_t n_sticky, n = 0, k = 0;
	AUTO_FREE struct ip_addr *sticky = sticky_addresses(want, &n_sticky);

	for (size_t i = 0; i < want->n_routes && want->routes[i].address.family == AF_INET; i++) {
		struct vip_route *route = &want->routes[i];

		while (k < p->n_addresses && ip_addr_cmp(&p->addresses[k], &route->address) < 0)
			k++;
		if ((!p->state.protects_all &&
			    (k == p->n_addresses ||
				    !ip_addr_equal(&p->addresses[k], &route->address))) ||
			addresses_have(sticky, n_sticky, &route->address))
			continue;
		n++;
		if (change)
			route->source = (struct ip_addr){0};
	}
	return n;
}

void protection_apply(struct protection *p, struct kernel_state *want)
{
	size_t n = 0;

	if (find_hindrance(p) == HINDRANCE_NONE && p->node->address.family &&
		(p->state.protects_all || p->n_addresses))
		n = choose_routes(p, want, false);
	p->needs_nat |= n > 0;
	p->unused &= n == 0;
	p->correct |= families_to_correct(p);
	p->direct = families_to_hide(p, want);
	p->hide |= p->direct;
	if (p->ruleset)
		ruleset_set_protect(p->ruleset, p->needs_nat, p->correct, p->hide);
	p->is_applied = n == 0 || ruleset_protects(p->ruleset);
	n = n > 0 && ruleset_protects(p->ruleset) ? choose_routes(p, want, true) : 0;
	p->state.hindrance = find_hindrance(p);
	if (n != p->n_protected)
		log_info("protecting %zu VIP address%s against second ways to their backends", n,
			n == 1 ? "" : "es");
	p->n_protected = n;
}

bool protection_is_applied(const struct protection *p)
{
	return !p || (p->is_applied && find_hindrance(p) == p->state.hindrance &&
			     (!p->ruleset || ruleset_protects(p->ruleset) == p->needs_nat));
}

void protection_review(struct protection *p)
{
	p->tracks = sysctl_tracks_connections();
	if (find_hindrance(p) == p->state.hindrance)
		return;
	p->state.hindrance = find_hindrance(p);
	p->is_applied = false;
	p->changed(p->userdata);
}

static bool has_protected_route(const struct protection *p)
{
	const struct kernel_state *have = reconcile_have(p->reconcile);

	for (size_t i = 0; i < have->n_routes; i++)
		if (route_is_protected(&have->routes[i]))
			return true;
	return false;
}

/* --- audits ---------------------------------------------------------------- */

/*
 * Searches for backends that this host reaches through two VIPs, or both with and without a VIP. Runs in a background
 * thread. If the sockets are not read, or reading fails, `from_vip` assumes that some socket has a VIP as its local
 * address.
 */
static int look(struct audit *audit, struct kernel *kernel)
{
	struct survey *s = &((struct protection *)audit->userdata)->survey;
	struct outgoing outgoing = {0};

	s->from_vip =
		!s->reads_sockets || outgoing_read(&outgoing, &s->node) < 0 || outgoing.from_vip;
	s->sockets_pause = outgoing_pause(&outgoing);
	ways_find_direct(&s->found, s->table, &outgoing, wall_us() / 1000000);
	ways_find_shared(&s->found, s->table, &s->node);
	ways_find_used(&s->used, &s->found, &outgoing);
	s->ports = outgoing.ports;
	outgoing_done(&outgoing);
	ways_find_direct(&s->found, s->table, &s->servers, wall_us() / 1000000);
	if (s->reads_flows)
		s->flows = flows_read(&s->node);
	return 0;
}

/*
 * Stores the connections whose source port NAT has changed, and returns the address families that may have any. IPVS
 * can mistake the replies of such connections for those of others. A family counts only if nftables now corrects the
 * VIP in its replies, or is about to stop hiding its replies from IPVS.
 */
static unsigned int take_moved(struct protection *p, struct flows *flows)
{
	unsigned int corrected = families_corrected(p) | (p->hide & ~p->direct), found = 0;
	struct protection_state *s = &p->state;

	free(s->moved);
	s->moved = STEAL(flows->moved);
	s->n_moved = 0;
	for (size_t i = 0; i < flows->n_moved; i++) {
		unsigned int family = corrected & netconf_bit(s->moved[i].vip.address.family);

		found |= family;
		if (family)
			s->moved[s->n_moved++] = s->moved[i];
	}
	return flows->is_whole ? found : corrected;
}

static void on_surveyed(struct audit *audit)
{
	struct protection *p = audit->userdata;
	struct survey *s = &p->survey;
	bool ok = audit->error == 0, changed;
	unsigned int correct;

	changed = ok && learn(p, &s->found, !s->table->incomplete && !p->outdated);
	if (ok && p->needs_nat && p->unused && !s->from_vip) {
		p->needs_nat = p->is_applied = false;
		changed = true;
	}
	correct = families_to_correct(p) | take_moved(p, &s->flows);
	if (ok && (correct != p->correct || p->hide != p->direct)) {
		p->correct = correct;
		p->hide = p->direct;
		p->is_applied = false;
		changed = true;
	}
	ways_done(&s->found);
	if (s->reads_sockets) {
		ways_done(&p->state.used);
		p->state.used = s->used;
		p->state.ports = s->ports;
		p->sockets_at = now_ns() + s->sockets_pause;
	}
	free(s->node.own);
	outgoing_done(&s->servers);
	s->table = vip_table_free(s->table);
	if (changed)
		p->changed(p->userdata);
}

void protection_audit(struct protection *p, const struct vip_table *table)
{
	const struct node *n = p->node;
	struct survey *s = &p->survey;

	if (!table || s->table)
		return;
	*s = (struct survey){
		.audit = {.open.dry = true, .look = look, .done = on_surveyed, .userdata = p},
		.table = vip_table_share((struct vip_table *)table),
		.node = {.address = n->address, .address6 = n->address6, .n_own = n->n_own},
		.reads_sockets = now_ns() >= p->sockets_at,
		.reads_flows = p->correct || p->hide != p->direct,
	};
	s->node.own = xcalloc(n->n_own + 1, sizeof(*n->own));
	for (size_t i = 0; i < n->n_own; i++)
		s->node.own[i] = n->own[i];
	s->servers.n_peers = p->servers.n_peers;
	s->servers.peers =
		array_assign(NULL, p->servers.peers, p->servers.n_peers, sizeof(*p->servers.peers));
	p->unused = p->n_protected == 0 && !has_protected_route(p);
	p->outdated = false;
	auditor_submit(p->auditor, &s->audit);
}

/* --- creating and freeing -------------------------------------------------- */

struct protection *protection_new(const struct config *config, const struct node *node,
	const struct reconcile *reconcile, struct ruleset *ruleset, struct auditor *auditor,
	void (*changed)(void *userdata), void *userdata)
{
	AUTO_FREE char *path = xasprintf("%s/ways", config->state_dir);
	struct protection *p = xcalloc(1, sizeof(*p));

	*p = (struct protection){.config = config,
		.node = node,
		.reconcile = reconcile,
		.ruleset = ruleset,
		.auditor = auditor,
		.changed = changed,
		.userdata = userdata,
		.state.protects_all = config->masquerade == MASQUERADE_YES,
		.file = state_file_new(&ways_format, path),
		.tracks = sysctl_tracks_connections()};
	load_ways(p);
	list_addresses(p);
	p->state.hindrance = find_hindrance(p);
	p->needs_nat = ruleset && (ruleset_protects(ruleset) || has_protected_route(p));
	p->correct = families_corrected(p);
	p->hide = p->direct = ruleset ? ruleset_stats(ruleset)->hidden_own : 0;
	if (ruleset)
		ruleset_set_protect(ruleset, p->needs_nat, p->correct, p->hide);
	return p;
}

struct protection *protection_free(struct protection *p)
{
	if (!p)
		return NULL;
	state_file_free(p->file);
	ways_done(&p->state.ways);
	ways_done(&p->state.used);
	free(p->state.moved);
	free(p->filter.counters);
	outgoing_done(&p->servers);
	free(p->addresses);
	free(p);
	return NULL;
}
