/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/kernel/fallback.h"

#include "agent/base/array.h"
#include "agent/base/log.h"
#include "ipvs/fib.h"

#define HEAD "vipd networks 1"
/* Networks without this node count up to this number: the kernel tries the rules one by one. */
#define NETWORKS_MAX 32

static const struct state_format format = {.head = HEAD,
	.loss = "after a boot, packets take the public link until the cluster's link is up"};

struct search {
	const struct node *node; /* NULL: all routes count */
	const struct vip_table *table;
	size_t n;
	struct prefix *list;
};

static bool has_other_hosts(const struct search *s, const struct prefix *p)
{
	for (size_t i = 0; s->table && s->n < NETWORKS_MAX && i < s->table->n_agents; i++)
		if (prefix_covers(p, &s->table->agents[i]) &&
			!node_owns(s->node, &s->table->agents[i]))
			return true;
	return false;
}

static void add_network(struct search *s, const struct prefix *p)
{
	for (size_t i = 0; i < s->n; i++)
		if (s->list[i].length == p->length &&
			ip_addr_equal(&s->list[i].address, &p->address))
			return;
	*ARRAY_ADD(s->list, s->n) = *p;
}

/* Other networks behind a gateway are not the cluster's, and may have a second way. */
static void take_route(void *userdata, const struct fib_route *route)
{
	struct search *s = userdata;
	const struct prefix p = {route->network, route->length};

	if (!s->node ||
		(node_is_private(&p.address) &&
			((route->direct && s->n < NETWORKS_MAX) ||
				prefix_covers(&p, &s->node->address) ||
				prefix_covers(&p, &s->node->address6) || has_other_hosts(s, &p))))
		add_network(s, &p);
}

/* A link can come back without its routes to other hosts. */
static void keep_networks(struct search *s, const char *before)
{
	AUTO_FREE char *copy = xstrdup(before);
	struct prefix p;

	for (char *rest = copy; rest;)
		if (prefix_parse(strsep(&rest, "\n"), &p) == 0 &&
			(!s->table || has_other_hosts(s, &p)))
			add_network(s, &p);
}

/* A line for each network of the node's link; without a node, for each fallback in the kernel. Caller frees. */
static char *read_networks(struct search s, const char *before)
{
	static const uint8_t families[] = {AF_INET, AF_INET6};
	int link = s.node ? (int)if_nametoindex(s.node->link) : 0;
	char *text, line[PREFIX_STRLEN];
	size_t n;
	FILE *out = open_memstream(&text, &n);

	for (size_t i = 0; i < ARRAY_SIZE(families); i++)
		if (!s.node)
			(void)fib_each_fallback(families[i], take_route, &s);
		else if (link)
			(void)fib_each_network_of(link, families[i], take_route, &s);
	if (s.n)
		keep_networks(&s, before);
	for (size_t i = 0; i < s.n; i++)
		fprintf(out, "%s\n", prefix_format(&s.list[i], line));
	fclose(out);
	free(s.list);
	return text;
}

/* Skips lines that are no network. */
static int set_all(const char *networks, bool are_there)
{
	AUTO_FREE char *copy = xstrdup(networks);
	struct prefix p;
	int r = 0;

	for (char *rest = copy; rest && r == 0;)
		if (prefix_parse(strsep(&rest, "\n"), &p) == 0)
			r = fib_set_fallback(&p.address, p.length, are_there);
	return r;
}

int fallbacks_flush(void)
{
	AUTO_FREE char *networks = read_networks((struct search){0}, "");

	return set_all(networks, false);
}

static void apply(struct fallbacks *f)
{
	int r = set_all(f->networks, true);

	if (r < 0 && r != f->error)
		log_warning("kernel: cannot keep the cluster's networks off the public link: %s",
			strerror(-r));
	f->error = r;
}

void fallbacks_follow(struct fallbacks *f, const struct node *node, const struct vip_table *table)
{
	AUTO_FREE char *now =
		f->file ? read_networks((struct search){node, table}, f->networks) : NULL;
	bool has_moved = !node_is_private(node_main_address(node)) && *node->link;

	if (!now)
		return;
	if (*now || has_moved) {
		const char *wanted = *node->public_link ? now : "";

		if (strcmp(wanted, f->networks) != 0) {
			(void)fallbacks_flush();
			free(f->networks);
			f->networks = xstrdup(wanted);
			state_file_save(f->file, xasprintf(HEAD "\n%s", wanted));
		}
	}
	apply(f);
}

void fallbacks_open(struct fallbacks *f, const char *state_dir, bool are_wanted)
{
	AUTO_FREE char *path = xasprintf("%s/networks", state_dir);
	AUTO_CONTENT struct state_content c = {0};
	const char *end_of_head;

	if (!are_wanted) {
		(void)fallbacks_flush();
		return;
	}
	f->file = state_file_new(&format, path);
	end_of_head = state_file_read(f->file, &c) ? strchr(c.bytes, '\n') : NULL;
	f->networks =
		end_of_head ? xstrdup(end_of_head + 1) : read_networks((struct search){0}, "");
	apply(f);
}

void fallbacks_done(struct fallbacks *f)
{
	state_file_free(f->file);
	free(f->networks);
}
