/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/kernel/fallback.h"

#include "agent/base/array.h"
#include "agent/base/log.h"
#include "ipvs/fib.h"

#define HEAD "vipd networks 1"
/*
 * Once this many networks have routing rules that keep their packets off the default route, only networks that contain
 * this node's address are added. The limit exists because the kernel tries routing rules one by one.
 */
#define NETWORKS_MAX 32

static const struct state_format format = {.head = HEAD,
	.loss = "after a boot, packets take the public link until the cluster's link is up"};

struct search {
	const struct node *node;
	const struct vip_table *table;
	struct networks found;
};

static bool has_other_hosts(const struct search *s, const struct prefix *p)
{
	for (size_t i = 0; s->table && s->found.n < NETWORKS_MAX && i < s->table->n_agents; i++)
		if (prefix_covers(p, &s->table->agents[i]) &&
			!node_owns(s->node, &s->table->agents[i]))
			return true;
	return false;
}

static bool has_network(const struct networks *all, const struct prefix *p)
{
	for (size_t i = 0; i < all->n; i++)
		if (all->list[i].length == p->length &&
			ip_addr_equal(&all->list[i].address, &p->address))
			return true;
	return false;
}

static void add_network(struct networks *all, const struct prefix *p)
{
	if (!has_network(all, p))
		*ARRAY_ADD(all->list, all->n) = *p;
}

/*
 * Collects a route's network if it belongs to the cluster: it is private, and is either on-link or contains a node.
 * Packets to these networks will be kept off the default route. Other networks behind a gateway are left out, because
 * the default route may be a valid path to them.
 */
static void take_route(void *userdata, const struct fib_route *route)
{
	struct search *s = userdata;
	const struct prefix p = {route->network, route->length};

	if (node_is_private(&p.address) &&
		((route->direct && s->found.n < NETWORKS_MAX) ||
			prefix_covers(&p, &s->node->address) ||
			prefix_covers(&p, &s->node->address6) || has_other_hosts(s, &p)))
		add_network(&s->found, &p);
}

/* Collects the cluster's networks from the routes of the node's interface. */
static void find_cluster_networks(struct search *s)
{
	int link = (int)if_nametoindex(s->node->link);

	if (!link)
		return;
	(void)fib_each_network_of(link, AF_INET, take_route, s);
	(void)fib_each_network_of(link, AF_INET6, take_route, s);
}

static void take_rule(void *networks, const struct fib_route *rule)
{
	add_network(networks, &(struct prefix){rule->network, rule->length});
}

/* Returns the networks that vipd's routing rules keep off the default route now. The caller frees the list. */
static struct networks read_installed(void)
{
	struct networks all = {0};

	(void)fib_each_fallback(AF_INET, take_rule, &all);
	(void)fib_each_fallback(AF_INET6, take_rule, &all);
	return all;
}

/*
 * Installs routing rules that keep packets to the networks in `wanted` off the default route, and removes the rules of
 * all other networks.
 */
static int set_all(const struct networks *wanted)
{
	const struct networks old = read_installed();
	int r = 0;

	for (size_t i = 0; i < wanted->n && r == 0; i++)
		r = fib_set_fallback(&wanted->list[i].address, wanted->list[i].length, true);
	for (size_t i = 0; i < old.n; i++) {
		const struct prefix *p = &old.list[i];

		if (!has_network(wanted, p))
			r = fib_set_fallback(&p->address, p->length, false) ?: r;
	}
	free(old.list);
	return r;
}

int fallbacks_flush(void)
{
	return set_all(&(struct networks){0});
}

/* Returns the content of the state file for these networks. The caller frees it. */
static char *file_text(const struct networks *all)
{
	char *text, line[PREFIX_STRLEN];
	size_t n;
	FILE *out = xopen_memstream(&text, &n);

	fputs(HEAD "\n", out);
	for (size_t i = 0; i < all->n; i++)
		fprintf(out, "%s\n", prefix_format(&all->list[i], line));
	fclose(out);
	return text;
}

/* Replaces f->networks with `now`, and saves the state file if they differ. Takes ownership of now.list. */
static void replace(struct fallbacks *f, struct networks now)
{
	AUTO_FREE char *before = file_text(&f->networks), *text = file_text(&now);

	if (strcmp(text, before) != 0)
		state_file_save(f->file, STEAL(text));
	free(f->networks.list);
	f->networks = now;
}

static void apply(struct fallbacks *f)
{
	int r = set_all(&f->networks);

	if (r < 0 && r != f->error)
		log_warning("kernel: cannot keep the cluster's networks off the public link: %s",
			strerror(-r));
	f->error = r;
}

/*
 * A host with two private interfaces may send each address' answers out by its own interface. A fallback would override
 * that for the cluster's network, so such a host does without.
 */
static bool is_wanted(const struct node *node)
{
	bool overrides = false;

	if (node->nat_source.family)
		(void)fib_fallback_hides_source_rule(node->nat_source.family, &overrides);
	return *node->public_link && !overrides;
}

void fallbacks_follow(struct fallbacks *f, const struct node *node, const struct vip_table *table)
{
	bool has_moved = !node_is_private(node_main_address(node)) && *node->link;
	struct search s = {node, table};

	if (!f->file)
		return;
	find_cluster_networks(&s);
	/* Keep known networks that contain other nodes, because an interface can come up again without their routes. */
	for (size_t i = 0; s.found.n && i < f->networks.n; i++)
		if (!table || has_other_hosts(&s, &f->networks.list[i]))
			add_network(&s.found, &f->networks.list[i]);
	if (s.found.n || has_moved)
		replace(f, (struct networks){is_wanted(node) ? s.found.n : 0, s.found.list});
	apply(f);
}

void fallbacks_open(struct fallbacks *f, const char *state_dir, bool are_wanted)
{
	AUTO_FREE char *path = xasprintf("%s/networks", state_dir);
	AUTO_CONTENT struct state_content c = {0};
	struct networks known = {0};
	struct prefix p;
	char *rest;

	if (!are_wanted) {
		(void)fallbacks_flush();
		return;
	}
	f->file = state_file_new(&format, path);
	rest = state_file_read(f->file, &c) ? strchr(c.bytes, '\n') : NULL;
	if (!rest)
		known = read_installed();
	while (rest)
		if (prefix_parse(strsep(&rest, "\n"), &p) == 0)
			add_network(&known, &p);
	f->networks = known;
	apply(f);
}

void fallbacks_done(struct fallbacks *f)
{
	state_file_free(f->file);
	free(f->networks.list);
}
