/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/inspect/sites/verdict.h"

#include "agent/base/arena.h"
#include "agent/base/items.h"
#include "agent/ingress/acme/certificate.h"
#include "agent/ingress/instance.h"
#include "agent/inspect/sites/answers.h"

#define TEXT(in, ...) arena_printf((in)->texts, __VA_ARGS__)
#define FIX_OWN_FILE "put a valid certificate with its key into /etc/vipd/secrets on that node"

/* A fault says how badly one cause affects a site's visitors, with a description and a suggested fix. */
struct fault {
	enum verdict verdict;
	const char *text, *fix;
	struct culprits *culprits; /* The set is in site_input.texts, or NULL if it is empty. */
};

static const struct fault no_fault = {VERDICT_OK};

static struct culprits *culprits_of(const struct site_input *in, struct fault *f)
{
	if (!f->culprits) {
		f->culprits = arena_alloc(in->texts, sizeof(*f->culprits));
		*f->culprits = (struct culprits){0};
	}
	return f->culprits;
}

/* Returns `f` with the pool's node `n` among its culprits, unless `f` is no fault. */
static struct fault blame_node(
	const struct site_input *in, const struct site_node *n, struct fault f)
{
	if (f.verdict == VERDICT_OK)
		return f;
	if (n->address)
		culprits_add(culprits_of(in, &f), in->vips->node, n->address);
	else
		culprits_of(in, &f)->has_this_node = true;
	return f;
}

/* Returns the more severe fault. "degraded" outranks "unsure", because a known failure for some visitors matters
 * more than a doubt. Of two equal faults it returns the first, with the culprits of both. */
static struct fault worse_of(struct fault a, struct fault b)
{
	static const int weight[_VERDICT_N] = {[VERDICT_UNSURE] = 1,
		[VERDICT_DEGRADED] = 2,
		[VERDICT_FAILING] = 3,
		[VERDICT_DOWN] = 4};

	if (a.verdict == b.verdict && a.culprits && b.culprits)
		culprits_merge(a.culprits, b.culprits);
	else if (a.verdict == b.verdict)
		a.culprits = a.culprits ?: b.culprits;
	return weight[b.verdict] > weight[a.verdict] ? b : a;
}

/* This sums up the faults of several nodes or backends, each of which serves a part of a site's visitors. */
struct parts {
	struct fault worst;
	bool any_works;
};

static void add_part(struct parts *s, struct fault f)
{
	s->worst = worse_of(s->worst, f);
	s->any_works |= f.verdict < VERDICT_FAILING;
}

static struct fault sum_of(struct parts s)
{
	if (s.any_works && s.worst.verdict >= VERDICT_FAILING)
		s.worst.verdict = VERDICT_DEGRADED;
	return s.worst;
}

/* ---- one node ---- */

static struct fault check_certificate(
	const struct site_input *in, const struct site_node *n, const struct site *site)
{
	const struct site_certificate served =
		site_certificate_read(json_object_object_get(n->report.sites, site->name));
	bool is_stand_in = str_equal(served.issuer, CERTIFICATE_SELF_SIGNED);
	const char *flaw =
		served.file_fits ? NULL : pool_faults_of_file(&n->report.faults, site->certificate);

	if (served.expires && served.expires < in->now && (!is_stand_in || site->certificate)) {
		AUTO_FREE char *date = certificate_say_date("", served.expires);

		return (struct fault){VERDICT_DOWN,
			TEXT(in, "the certificate on %s has expired at %s", n->host, date),
			site->certificate ? FIX_OWN_FILE
					  : "vipctl doctor --all says why it was not renewed"};
	}
	if (json_object_object_get(n->report.faults.unfit, site->name))
		return (struct fault){VERDICT_DOWN,
			TEXT(in, "%s has no certificate for this name", n->host), FIX_OWN_FILE};
	/* An operator's own self-signed certificate looks like the stand-in. If that one is kept from
	 * before, the site counts as down, although clients that trust it are served. */
	if (flaw && site->certificate)
		return (struct fault){is_stand_in ? VERDICT_DOWN : VERDICT_DEGRADED,
			TEXT(in, "%s cannot use %s%s: %s", n->host,
				strchr(site->certificate, '/') + 1,
				is_stand_in ? "" : ", and keeps the certificate from before", flaw),
			FIX_OWN_FILE};
	if (is_stand_in && !site->certificate)
		return (struct fault){VERDICT_UNSURE,
			TEXT(in, "%s has only a self-signed certificate so far", n->host)};
	if (site->ends_tls && !pool_report_covers_site(&n->report, site->name))
		return (struct fault){
			VERDICT_UNSURE, TEXT(in, "%s does not report its certificate", n->host)};
	return no_fault;
}

/* Returns whether the node's HAProxy cannot connect to a backend of `vip` that seems to work. `vip` may be NULL. */
static bool is_walled_off(const struct site_node *n, const struct vip *vip)
{
	char endpoint[ENDPOINT_STRLEN];

	for (size_t i = 0; vip && n->report.faults.unreached && i < vip->n_backends; i++) {
		const struct vip_backend *b = &vip->backends[i];

		endpoint_format(&b->address, b->port, endpoint);
		if (json_object_object_get(n->report.faults.unreached, endpoint))
			return true;
	}
	return n->report.offline;
}

static struct fault check_target(
	const struct site_input *in, const struct site_node *n, const struct site_target *t)
{
	const struct vip_table *table = in->vips->table;
	const struct vip *vip = table ? vip_table_find(table, &t->service) : NULL;
	AUTO_STANDING struct standing *s = vip ? standing_new_for_pool(in->vips, vip) : NULL;
	const char *down = get_text(n->report.faults.down, t->backend, NULL);
	const char *lack = pool_report_lack(&n->report, t->authority);
	struct fault f;

	if (s && s->verdict >= VERDICT_FAILING) {
		f = (struct fault){down ? VERDICT_DOWN : s->verdict,
			TEXT(in, "its service is %s: %s", verdict_text(s->verdict),
				standing_words(s).text)};
		/* The node would report the backend as down if the raw server did not work. */
		if (s->verdict == VERDICT_DOWN && t->has_raw_server && !down &&
			!n->report.faults.incomplete)
			f.verdict = VERDICT_DEGRADED;
		standing_blame(s, culprits_of(in, &f));
		return f;
	}
	if (down && lack) {
		f = (struct fault){VERDICT_DOWN,
			TEXT(in, "%s cannot verify the servers without /etc/vipd/secrets%s: %s",
				n->host, strchrnul(t->authority, '/'), lack),
			SITE_FIX_AUTHORITY};
		return blame_node(in, n, f);
	}
	if (down) {
		f = (struct fault){VERDICT_DOWN, TEXT(in, "on %s, %s", n->host, down)};
		return is_walled_off(n, vip) ? blame_node(in, n, f) : f;
	}
	/* The failed requests may all have been for one broken page, so the site is only degraded, and not down. */
	if (json_object_object_get(n->report.only_errors, t->backend)) {
		f = (struct fault){VERDICT_DEGRADED,
			TEXT(in, "on %s, all recent requests got a status of 500 or above",
				n->host)};
		if (s)
			standing_blame_used(s, culprits_of(in, &f));
		return f;
	}
	if (s && s->verdict == VERDICT_UNSURE)
		return (struct fault){VERDICT_UNSURE,
			TEXT(in, "its service is unsure: %s", standing_words(s).text)};
	if (n->report.faults.incomplete)
		return (struct fault){VERDICT_UNSURE,
			TEXT(in, "%s has more faults than it can report", n->host),
			TEXT(in, "vipctl pool status %s", in->pool->pool)};
	return no_fault;
}

/* Returns what keeps visitors from reaching the node. Only a lost carrier counts as down. With the other faults some
 * visitors may still arrive: from the local network, or at the node that had a floating address last. */
static struct fault check_way_in(const struct site_input *in, const struct site_node *n)
{
	const char *address_error = n->report.addresses[0].error;

	if (n->report.no_carrier)
		return (struct fault){VERDICT_DOWN,
			TEXT(in, "the public interface of %s has no carrier", n->host),
			"check the cable and the switch"};
	if (address_error)
		return (struct fault){VERDICT_DEGRADED,
			TEXT(in, "%s has its address, but %s", n->host, address_error)};
	if (n->report.no_gateway)
		return (struct fault){VERDICT_DEGRADED,
			TEXT(in, "the gateway of %s has stopped answering", n->host),
			"check the router"};
	if (n->is_unattended)
		return (struct fault){VERDICT_UNSURE, TEXT(in, "vipd does not run on %s", n->host)};
	return no_fault;
}

static struct fault check_node(
	const struct site_input *in, const struct site_node *n, const struct site *site)
{
	const struct fault own = worse_of(check_certificate(in, n, site), check_way_in(in, n));
	struct parts targets = {no_fault};

	for (const struct site_target *t = site->targets; t; t = t->next)
		add_part(&targets, check_target(in, n, t));
	return worse_of(sum_of(targets), blame_node(in, n, own));
}

/* ---- all nodes ---- */

static bool runs(const struct site_node *n)
{
	return (n->report.state == POOL_STATE_RUNS || n->report.state == POOL_STATE_LEAVES) &&
	       !str_equal(n->report.error, INSTANCE_ABSENT);
}

/* Returns whether visitors of one of the pool's addresses arrive at this node. `which` is 0 for the pool's `address`
 * and 1 for its `address6`. A pool without that address gets visitors at all nodes that run it. */
static bool gets_visitors(const struct site_input *in, const struct site_node *n, size_t which)
{
	return runs(n) && (!in->pool->addresses[which].family ||
				  (!n->is_unattended && n->report.addresses[which].holds.family));
}

static bool is_reached_at(const struct site_input *in, size_t which)
{
	for (size_t i = 0; i < in->n_nodes; i++)
		if (gets_visitors(in, &in->nodes[i], which))
			return true;
	return false;
}

bool site_has_entrance(const struct site_input *in)
{
	return is_reached_at(in, 0) && is_reached_at(in, 1);
}

static struct fault lack_of_entrance(
	const struct site_input *in, size_t which, enum verdict verdict)
{
	struct fault f = {in->may_be_moving ? VERDICT_UNSURE : verdict,
		TEXT(in, "no node runs pool %s", in->pool->pool),
		TEXT(in, "vipctl pool status %s", in->pool->pool)};
	char address[IP_ADDR_STRLEN];

	for (const struct site_node *n = in->nodes; n < in->nodes + in->n_nodes; n++)
		if (n->report.error || n->report.addresses[which].error)
			f = blame_node(in, n, f);
	for (const struct site_node *n = in->nodes; n < in->nodes + in->n_nodes; n++) {
		const char *why =
			n->is_unattended ? "vipd does not run" : n->report.addresses[which].error;

		if (!runs(n))
			continue;
		f.text = TEXT(in, "no node serves its address %s",
			ip_addr_format(&in->pool->addresses[which], address));
		if (why) {
			f.text = TEXT(in, "%s (on %s: %s)", f.text, n->host, why);
			break;
		}
	}
	return f;
}

static bool has_server_beyond(const struct site_input *in, const struct site_target *t)
{
	const struct vip_table *table = in->vips->table;
	const struct vip *vip = table ? vip_table_find(table, &t->service) : NULL;

	for (size_t i = 0; vip && i < vip->n_backends; i++) {
		const struct overlay_node *host =
			liveness_find(in->vips->liveness, &vip->backends[i].agent);

		if (host && host->status == GOSSIP_STATUS_DOWN)
			return true;
	}
	return false;
}

/* Returns the name of a node beyond a split that has the pool's address, and may serve the site; or NULL. */
static const char *find_server_beyond(const struct site_input *in, const struct site *site)
{
	const char *holder = NULL;

	for (size_t i = 0; i < in->n_nodes && !holder; i++)
		holder = in->nodes[i].report.holder_beyond;
	for (const struct site_target *t = site->targets; holder && t; t = t->next)
		if (has_server_beyond(in, t))
			return holder;
	return NULL;
}

static struct fault check_without_holder(const struct site_input *in, const struct site *site)
{
	const char *holder = find_server_beyond(in, site);

	if (!holder)
		return lack_of_entrance(in, 0, VERDICT_DOWN);
	return (struct fault){VERDICT_UNSURE,
		TEXT(in, "%s is cut off, but has its address and may serve it", holder),
		SITE_FIX_BEYOND};
}

/* Returns a fault if HAProxy is gone or hangs on a node, and no other node has replaced that one. This matters only
 * for a pool without an address of its own, because DNS may then still lead visitors to that node. */
static struct fault find_dead_end(const struct site_input *in)
{
	const struct site_node *dead = NULL;
	size_t n_running = 0;

	for (const struct site_node *n = in->nodes; n < in->nodes + in->n_nodes; n++) {
		n_running += runs(n);
		if (str_equal(n->report.error, INSTANCE_ABSENT) ||
			str_equal(n->report.error, INSTANCE_HANGS))
			dead = n;
	}
	if (!dead || in->pool->addresses[0].family || n_running >= in->pool->count)
		return no_fault;
	return blame_node(in, dead,
		(struct fault){VERDICT_DEGRADED,
			TEXT(in, "HAProxy does not answer on %s", dead->host),
			TEXT(in, "vipctl pool status %s", in->pool->pool)});
}

static struct fault check_site(const struct site_input *in, const struct site *site)
{
	struct parts nodes = {no_fault};

	if (in->why_unsure)
		return (struct fault){VERDICT_UNSURE, in->why_unsure};
	if (!is_reached_at(in, 0))
		return check_without_holder(in, site);
	for (size_t i = 0; i < in->n_nodes; i++)
		if (gets_visitors(in, &in->nodes[i], 0))
			add_part(&nodes, check_node(in, &in->nodes[i], site));
	if (!is_reached_at(in, 1))
		return worse_of(sum_of(nodes), lack_of_entrance(in, 1, VERDICT_DEGRADED));
	return worse_of(sum_of(nodes), find_dead_end(in));
}

static struct fault check_closure(const struct site_input *in, const struct site *site)
{
	if (!site->closure || in->why_unsure)
		return no_fault;
	return (struct fault){site->targets ? VERDICT_DEGRADED : VERDICT_DOWN,
		closure_say(in->texts, site->closure, in->now), site->closure->fix};
}

static struct fault check_errors(const struct site_input *in, struct site_errors errors)
{
	struct fault f = {
		VERDICT_DEGRADED, errors.text, "read that server's log; vipctl drain takes it out"};
	struct ip_addr address;
	uint16_t port;

	if (!errors.failing || in->why_unsure)
		return no_fault;
	if (endpoint_parse(errors.failing, &address, &port) == 0)
		culprits_add(culprits_of(in, &f), in->vips->node, &address);
	return f;
}

struct site_standing site_judge(const struct site_input *in, const struct site *site)
{
	const struct site_errors errors = site_find_errors(in, site);
	const struct fault f = worse_of(
		worse_of(check_closure(in, site), check_site(in, site)), check_errors(in, errors));

	return (struct site_standing){in->pool->pool, site, f.verdict, f.text, f.fix, f.culprits,
		errors.text, errors.is_lowered};
}
