/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/primary/keeper.h"

#include <inttypes.h>
#include <net/if.h>
#include <sys/param.h>
#include <time.h>

#include "agent/base/array.h"
#include "agent/base/checksum.h"
#include "agent/base/log.h"
#include "agent/base/loop.h"
#include "agent/primary/minority.h"
#include "agent/readiness/roles.h"
#include "agent/table/names.h"
#include "agent/table/vip_label.h"
#include "ipvs/gateway.h"

#define KEY "primary/"
/*
 * How often this module looks for a change of a database's primary. That is more often than a health check runs, so no
 * result is missed.
 */
#define INTERVAL (250 * NSEC_PER_MSEC)
/* The period of this module's timer while no server of this node has the option `primary`, so nothing is urgent. */
#define IDLE_INTERVAL NSEC_PER_SEC
/*
 * The primary's health check is reported as slow if it stays between passing and failing for this long. The three
 * failures that decide it come sooner, unless they are timeouts.
 */
#define SLOW_AFTER (8 * NSEC_PER_SEC)
/* The record of which server is a VIP's primary is deleted when the VIP has not existed for this long. */
#define RECORD_LIFE (86400 * NSEC_PER_SEC)
/*
 * Many nodes may want to publish the same update of the record of a database's primary. Each waits a random time of up
 * to this value times the number of nodes, so that usually only one writes.
 */
#define SPREAD_PER_NODE (50 * NSEC_PER_MSEC)
/* Within this time a standby tells that its primary has stopped, and a vipd that is back tells its first check. */
#define NEWS_WITHIN (3 * NSEC_PER_SEC)

struct name {
	uint64_t id; /* A checksum of `text`. */
	/* The DNS name or address that leads to the primary, as "tcp db.vip.internal:5432"; NULL until known. */
	char *text;
	struct primary_record record;
	/* The name's VIPs in the table, one for each address family. Unused elements are NULL. */
	const struct vip *vips[2];
	nsec_t offered_at;
	/* Since when the primary's health check has been failing or slow, but not yet enough to count; or 0. */
	nsec_t shaky_since;
	/* When the holder, without its vipd, last had a closed port or waited for a standby. It is 0 once the restart
	 * is accepted. */
	nsec_t unchecked_at;
	uint64_t unchecked_run; /* The last run that the holder's vipd had told by then. */
	bool is_doubted; /* The server of record.progress waits for a standby, or lacks data. */
	struct minority_name minority;
	bool is_cut_off;  /* This node reports its own holder as cut off. */
	bool in_minority; /* As in struct primary_view. */
	/* When to send the record to the other nodes; 0 if their shared copy lacks nothing. */
	nsec_t write_at;
	/* The last term that was logged. Each new primary begins a new, numbered term. */
	uint32_t logged;
	/* This node has changed the record itself, so it sends the record without delay. */
	bool is_author;
	size_t n_own;
	struct own_server
		*own;    /* The servers of this name that this node checks, or has checked. */
	bool was_served; /* This vipd has seen the name's primary pass its health check. */
};

struct keeper {
	const struct config *config;
	const struct node *node;
	struct cluster *cluster;
	struct facts *facts;
	struct checker *checker;
	struct services *services;
	const struct vip_table *table;
	size_t n_keys, n_names;
	struct service_key *keys; /* The keys of all VIPs with the option `primary`, sorted. */
	struct name *names;       /* The names, sorted by id. */
	nsec_t started;
	/* Tests after a start whether the gateway answers; NULL when that is not needed. */
	struct gateway *gateway;
	/* When this node's network was first seen to work; 0 until then. */
	nsec_t connected;
	bool heard;
	struct minority *minority;
	/* The servers' roles may have changed, and checker_roles_changed() has not been called yet. */
	bool changed;
	sd_event_source *timer;
};

/* ---- names ---- */

static char *format_name(uint8_t protocol, const char *name, const struct ip_addr *a, uint16_t port)
{
	char address[IP_ADDR_STRLEN];

	return xasprintf("%s %s:%u", protocol == IPPROTO_UDP ? "udp" : "tcp",
		name ? name : ip_addr_format(a, address), port);
}

static char *name_of_vip(const struct vip *vip)
{
	return format_name(vip->key.protocol, vip->name, &vip->key.address, vip->key.port);
}

static uint64_t id_of(const char *text)
{
	return checksum_add(CHECKSUM_START, text, strlen(text));
}

static int cmp_id(const void *name, const void *id)
{
	return COMPARE(((const struct name *)name)->id, *(const uint64_t *)id);
}

static struct name *find_name(const struct keeper *k, const char *text)
{
	uint64_t id = id_of(text);

	return array_find(k->names, k->n_names, sizeof(*k->names), &id, cmp_id);
}

static struct name *get_name(struct keeper *k, uint64_t id)
{
	size_t at = array_lower_bound(k->names, k->n_names, sizeof(*k->names), &id, cmp_id);

	if (at == k->n_names || k->names[at].id != id)
		*ARRAY_INSERT(k->names, k->n_names, at) =
			(struct name){.id = id, .offered_at = now_ns()};
	return &k->names[at];
}

static void name_done(struct name *n)
{
	primary_record_done(&n->record);
	free(n->text);
	free(n->own);
}

/* ---- the input of the rules that choose the primary ---- */

static struct service_key server_of(const struct vip_backend *b)
{
	return (struct service_key){b->options->elsewhere ? b->address : b->agent, b->port};
}

static bool is_server(const struct vip_backend *b)
{
	return options_or_none(b->options)->primary && !b->refused;
}

static struct primary_server describe(
	const struct keeper *k, const struct vip_backend *b, const struct evidence *e)
{
	const struct backend_notes *notes = notes_or_none(b->notes);
	const struct overlay_node *n = liveness_find(cluster_liveness(k->cluster), &b->agent);
	bool closed = e->findings & REASONS_CLOSED && k->config->check_listening;

	return (struct primary_server){.id = server_of(b),
		.passes =
			b->weight && !b->failing && !(e->findings & REASON_CHECK_FAILS) && !closed,
		.closed = e->findings & REASONS_CLOSED,
		.streams = notes->primary.standby && !notes->primary.detached && !closed,
		.adrift = k->config->check_listening && !closed && !notes->primary.old &&
			  (!notes->primary.standby || notes->primary.behind),
		.shaky = notes->primary.shaky,
		.down = health_is_down(e->health),
		.unknown = b->remembered,
		.unwatched =
			!node_owns(k->node, &b->agent) && !(n && n->status == GOSSIP_STATUS_UP),
		.stale = notes->stale,
		.drained = e->drained,
		.forced = e->forced,
		.deposed = notes->primary.deposed,
		.history = notes->primary.history,
		.in_kernel = e->in_kernel,
		.system_id = notes->primary.system_id,
		.start = notes->primary.start,
		.copied = notes->primary.copied};
}

static struct primary_report report_new(const struct keeper *k, const struct name *n)
{
	static const struct primary_record none;

	return (struct primary_report){.vip = n ? n->vips[0] : NULL,
		.record = n ? &n->record : &none,
		.slow = n && n->shaky_since && now_ns() > n->shaky_since + SLOW_AFTER,
		.view = {.any = true,
			.heard = k->heard,
			.restarted_unchecked = n && n->unchecked_at,
			.in_minority = n && n->in_minority,
			.waited = now_ns() >= k->started + PRIMARY_WAIT,
			.cut_off = liveness_get_self(cluster_liveness(k->cluster)) !=
				   GOSSIP_SELF_WELL}};
}

/*
 * Adds the servers of one VIP to the report. A database may have an IPv4 and an IPv6 VIP. If the other one has already
 * added a server, the better entry stays: one that passes its health check, or else one that listens.
 */
static void report_add(const struct keeper *k, struct primary_report *r, const struct vip *vip,
	const struct evidence *evidence)
{
	struct primary_view *v = &r->view;

	for (size_t i = 0; i < vip->n_backends; i++) {
		const struct vip_backend *b = &vip->backends[i];
		struct primary_server s;
		size_t at, n = v->n;

		if (!is_server(b))
			continue;
		s = describe(k, b, &evidence[i]);
		v->any &= b->options->primary == PRIMARY_ANY;
		at = array_lower_bound(v->servers, v->n, sizeof(s), &s.id, array_cmp_service);
		if (!v->servers || at == v->n || !service_key_equal(&v->servers[at].id, &s.id)) {
			*ARRAY_INSERT(v->servers, v->n, at) = s;
			*ARRAY_INSERT(r->backends, n, at) = b;
		} else if ((s.passes && !v->servers[at].passes) ||
			   (v->servers[at].closed && !s.closed && !v->servers[at].passes)) {
			v->servers[at] = s;
			r->backends[at] = b;
		}
	}
}

static struct primary_report report_of(const struct keeper *k, const struct name *n)
{
	struct primary_report r = report_new(k, n);

	for (size_t i = 0; i < ARRAY_SIZE(n->vips) && n->vips[i]; i++)
		report_add(k, &r, n->vips[i],
			readiness_evidence(checker_readiness(k->checker), n->vips[i]));
	r.outcome = primary_decide(r.record, &r.view);
	return r;
}

void primary_report_done(struct primary_report *r)
{
	free(r->view.servers);
	free(r->backends);
}

static const struct primary_server *find_server(
	const struct primary_view *v, const struct service_key *id)
{
	return array_find(v->servers, v->n, sizeof(*v->servers), id, array_cmp_service);
}

/*
 * Sets the role, such as primary or standby, in the evidence of each of the VIP's servers. A database's IPv4 and IPv6
 * VIPs share the record of who is the primary, but each goes by the state of its own ports.
 */
static void assign_roles(void *userdata, const struct vip *vip, struct evidence *evidence)
{
	const struct keeper *k = userdata;
	AUTO_FREE char *text = name_of_vip(vip);
	CLEANUP(primary_report_done) struct primary_report r = report_new(k, find_name(k, text));

	report_add(k, &r, vip, evidence);
	r.outcome = primary_decide(r.record, &r.view);
	for (size_t i = 0; i < vip->n_backends; i++)
		if (is_server(&vip->backends[i])) {
			struct service_key id = server_of(&vip->backends[i]);

			evidence[i].role = primary_role(
				r.record, &r.view, &r.outcome, find_server(&r.view, &id));
		}
}

/* A holder that may lack data gets no reads either. Its own vipd says so, too, but later or not at all. */
static void withhold_reads(void *userdata, const struct vip *vip, struct evidence *evidence)
{
	const struct keeper *k = userdata;

	for (const struct name *n = k->names; n && n < k->names + k->n_names; n++)
		for (size_t i = 0; n->is_doubted && n->vips[0] && i < vip->n_backends; i++) {
			const struct vip_backend *b = &vip->backends[i];
			const struct service_key id = options_or_none(b->options)->backup
							      ? server_of(b)
							      : (struct service_key){0};

			if (service_key_equal(&id, &n->record.progress.server))
				evidence[i].findings |= REASON_NO_PRIMARY;
		}
}

/* ---- sharing the records with other nodes ---- */

static int write_document(struct keeper *k, struct name *n, const char *text)
{
	AUTO_FREE char *key = xasprintf(KEY "%016" PRIx64, n->id);
	int r;

	n->write_at = 0;
	r = facts_write(
		k->facts, key, facts_version(k->facts, key), (const uint8_t *)text, strlen(text));
	if (r < 0)
		log_error("%s: cannot tell the other nodes who is the primary: %s",
			str_or(n->text, key), facts_error_text(r));
	return r;
}

static int write_record(struct keeper *k, struct name *n)
{
	AUTO_FREE char *text = primary_record_format(&n->record, str_or(n->text, "?"));

	return write_document(k, n, text);
}

static void write_soon(struct keeper *k, struct name *n)
{
	nsec_t spread = SPREAD_PER_NODE * liveness_count_all(cluster_liveness(k->cluster));
	uint64_t luck = checksum_add(cluster_id(k->cluster), &n->id, sizeof(n->id));

	if (!n->write_at)
		n->write_at = now_ns() + (n->is_author ? 0 : luck % (spread + 1));
}

static void take_document(void *userdata, const struct document *d)
{
	struct keeper *k = userdata;
	CLEANUP(primary_record_done) struct primary_record told = {0};
	struct name *n;

	if (d->head.node != DOCUMENT_OF_CLUSTER || strncmp(d->head.key, KEY, strlen(KEY)) != 0)
		return;
	n = get_name(k, strtoull(d->head.key + strlen(KEY), NULL, 16));
	told = primary_record_parse(d->bytes, d->n);
	/* An empty document deletes the record, unless this node still has a VIP of that name. */
	if (!d->n && !n->vips[0])
		primary_record_done(&n->record);
	k->changed |= primary_record_merge(&n->record, &told);
	if (primary_record_merge(&told, &n->record))
		write_soon(k, n);
	else
		n->write_at = 0;
	timer_at(k->timer, 0);
}

static void on_fact(void *userdata, uint64_t node, const char *key)
{
	struct keeper *k = userdata;
	const struct document *d =
		node == DOCUMENT_OF_CLUSTER ? facts_find(k->facts, node, key) : NULL;

	if (d)
		take_document(k, d);
}

/* ---- this node's servers ---- */

static struct name *name_of_offer(const struct keeper *k, const struct offered *o)
{
	AUTO_FREE char *text = NULL;
	char name[NAMES_MAX + 1];
	struct vip_label label;
	const char *error;

	if (vip_label_parse(o->vip, &label, &error) < 0 ||
		(!label.address.family &&
			vip_label_name(o->vip, label.n_name, k->config->services_zone, name,
				sizeof(name), &error) < 0))
		return NULL;
	text = format_name(
		o->protocol, label.address.family ? NULL : name, &label.address, label.port);
	return find_name(k, text);
}

static struct own_server *server_of_instance(
	struct name *n, const struct service_key *id, const struct instance *in)
{
	for (size_t i = 0; i < n->n_own; i++)
		if (service_key_equal(&n->own[i].id, id))
			return &n->own[i];
	*ARRAY_ADD(n->own, n->n_own) = own_server_new(in, id, n->was_served);
	return &n->own[n->n_own - 1];
}

/*
 * After an upgrade, copies into the record what the earlier release has stored about this node's server: that it was
 * replaced as the primary and may not become it again, or that it has since been a standby. Returns whether the record
 * has changed.
 */
static bool import_old_state(
	struct name *n, const struct service_key *id, const struct instance *in)
{
	bool lost = primary_record_standing(&n->record, id) == STANDING_LOST;

	if (!in->verdict.old || !(in->verdict.replaced || (lost && in->standby_socket)))
		return false;
	primary_record_state(&n->record, id, in->verdict.replaced);
	return true;
}

/*
 * Applies the last health check of this node's server to the record of who is the primary, and tells the
 * other nodes the server's state. A server on a machine without vipd may be checked by several nodes. Only the one that
 * the table of VIPs lists for it (b->agent) runs primary_step().
 */
static void step_own(struct keeper *k, struct name *n, struct instance *in)
{
	const struct offered *o = &in->wanted;
	const struct service_key id = {
		o->address.family ? o->address : *node_main_address(k->node), o->port};
	CLEANUP(primary_report_done) struct primary_report r = report_of(k, n);
	const struct primary_server *s = find_server(&r.view, &id);
	const uint64_t wall = (uint64_t)time(NULL);
	struct own_server *own = server_of_instance(n, &id, in);
	bool wrote;

	if (!s || !r.backends)
		return;
	own->is_cut_off = n->is_cut_off && s == r.outcome.holder;
	own_server_watch(own, in, &n->record, &r.view, s, now_ns());
	wrote = k->heard && import_old_state(n, &id, in);
	if (node_owns(k->node, &r.backends[s - r.view.servers]->agent))
		wrote |= primary_step(&own->watch, &n->record, &r.view, s, wall);
	if (wrote || n->write_at) {
		k->changed = n->is_author = true;
		(void)write_record(k, n);
	}
	if (k->heard)
		services_deliver(k->services, in,
			own_server_verdict(own, in, &n->record, &r.view, &r.outcome, s, wall));
}

/* ---- periodic work ---- */

static void log_holder(struct name *n)
{
	uint32_t term = primary_record_term(&n->record);
	char server[ENDPOINT_STRLEN];

	for (const struct primary_entry *e = n->record.entries;
		n->logged != term && e && e < n->record.entries + n->record.n; e++)
		if (e->held == term)
			log_notice("%s: the primary is %s, in term %" PRIu32 "%s%s", n->text,
				endpoint_format(&e->server.address, e->server.port, server), term,
				*e->by ? ", by order of " : "", e->by);
	n->logged = term;
}

/*
 * Follows a restart of the holder that no vipd has checked, until a standby has accepted it or its vipd has recorded the
 * new run. The check's result is not enough: it can arrive before the position that this vipd has noted at its stop.
 */
static void follow_restart(struct keeper *k, struct name *n, const struct primary_report *r)
{
	const struct primary_server *holder = k->config->check_listening ? r->outcome.holder : NULL;
	bool awaits = primary_awaits_standby(r->record, &r->view), is_doubted;

	if (holder && holder->unwatched && (holder->closed || awaits)) {
		n->unchecked_at = now_ns();
		n->unchecked_run = holder->start.run;
	} else if (!holder ||
		   (holder->start.run != n->unchecked_run &&
			   holder->start.run == r->record->progress.run) ||
		   now_ns() >= n->unchecked_at + NEWS_WITHIN) {
		n->unchecked_at = 0;
	}
	is_doubted = (awaits && n->unchecked_at) ||
		     primary_standing(r->record, &r->view, &r->record->progress.server) ==
			     STANDING_LACKS_DATA;
	k->changed |= is_doubted != n->is_doubted;
	n->is_doubted = is_doubted;
}

/* Returns whether the holder is this node's, and some other server does not answer. */
static bool misses_server(struct keeper *k, const struct primary_report *r)
{
	const struct primary_server *holder = r->outcome.holder;
	bool misses = false;

	if (!holder || r->view.any ||
		!node_owns(k->node, &r->backends[holder - r->view.servers]->agent))
		return false;
	for (const struct primary_server *s = r->view.servers; s < r->view.servers + r->view.n;
		s++) {
		const struct overlay_node *host =
			liveness_find(cluster_liveness(k->cluster), &s->id.address);

		if (s != holder && !node_owns(k->node, &s->id.address) && !(host && host->leaving))
			misses |= minority_misses(k->minority, &s->id);
	}
	return misses;
}

static void follow_minority(
	struct keeper *k, struct name *n, const struct primary_report *r, nsec_t since)
{
	const struct primary_server *holder = r->outcome.holder;
	const struct minority_news news = {since,
		r->view.waited && liveness_count(cluster_liveness(k->cluster), GOSSIP_STATUS_UP),
		holder && notes_or_none(r->backends[holder - r->view.servers]->notes)
				  ->primary.cut_off,
		primary_holder(r->record, &r->view)};
	const bool refuses = minority_refuses(&n->minority, &news, now_ns());

	n->is_cut_off =
		minority_is_cut_off(&n->minority, since, since && misses_server(k, r), now_ns());
	if (refuses && !n->in_minority)
		log_warning("%s: refusing connections, since its primary is cut off from another "
			    "server",
			n->text);
	k->changed |= refuses != n->in_minority;
	n->in_minority = refuses;
}

static void step_name(struct keeper *k, struct name *n, nsec_t in_minority_since)
{
	CLEANUP(primary_report_done) struct primary_report r = report_of(k, n);
	const struct primary_server *holder = r.outcome.holder;

	n->offered_at = now_ns();
	n->was_served |= k->heard && holder && holder->passes && !holder->unwatched;
	follow_restart(k, n, &r);
	follow_minority(k, n, &r, in_minority_since);
	if (!holder || !holder->shaky || holder->unwatched)
		n->shaky_since = 0;
	else if (!n->shaky_since)
		n->shaky_since = now_ns();
	log_holder(n);
}

/*
 * Returns whether, since vipd's start, the nodes that had announced their shutdown have had time to answer, in case
 * they are back. A network switch may forward nothing for long after this host boots, so the time counts from the first
 * answer of another node or of the gateway.
 */
static bool has_waited_for_departed(struct keeper *k, size_t n_up)
{
	if (!k->n_names || cluster_off(k->cluster) || !cluster_count_departed(k->cluster, true))
		return false;
	if (!k->connected && !k->gateway)
		k->gateway = gateway_new((int)if_nametoindex(k->node->link), GATEWAY_OF_ANY_ROUTE);
	if (!k->connected && (n_up || (k->gateway && gateway_answers(k->gateway))))
		k->connected = now_ns();
	return k->connected && now_ns() >= k->connected + HEALTH_PAUSE;
}

static void update_heard(struct keeper *k)
{
	size_t n_missed, n_members = cluster_count_remembered(k->cluster, &n_missed);
	size_t n_up = liveness_count(cluster_liveness(k->cluster), GOSSIP_STATUS_UP);
	size_t n_departed = cluster_count_departed(k->cluster, has_waited_for_departed(k, n_up));
	bool is_last = n_departed && n_departed == n_members && !n_up;

	k->heard = primary_has_heard(is_last || !(k->table->incomplete & TABLE_SERVICES), n_up,
		cluster_off(k->cluster) ? 0 : n_members - n_departed,
		now_ns() >= k->started + PRIMARY_WAIT);
	k->changed |= k->heard;
}

static void step_names(struct keeper *k)
{
	const nsec_t in_minority_since = minority_begin(k->minority);

	if (!k->heard)
		update_heard(k);
	if (k->heard)
		k->gateway = gateway_free(k->gateway);
	for (size_t i = 0; i < k->n_names; i++)
		if (k->names[i].vips[0])
			step_name(k, &k->names[i], in_minority_since);
	minority_end(k->minority);
}

static void tell_judge(struct keeper *k)
{
	if (k->changed)
		checker_roles_changed(k->checker);
	k->changed = false;
}

/* Runs step_own() for this node's services with the option `primary`. Returns whether there are any. */
static bool step_offers(struct keeper *k)
{
	bool offers = false;

	EACH_INSTANCE (in, services_instances(k->services)) {
		struct name *n = instance_check(in) && in->wanted.options.primary
					 ? name_of_offer(k, &in->wanted)
					 : NULL;

		offers |= n != NULL;
		if (n && n->vips[0])
			step_own(k, n, in);
	}
	return offers;
}

static int on_timer(sd_event_source *source, uint64_t usec, void *userdata)
{
	struct keeper *k = userdata;
	bool offers;

	if (!k->table)
		return 0;
	step_names(k);
	offers = step_offers(k);
	for (size_t i = k->n_names; i-- > 0;) {
		struct name *n = &k->names[i];

		if (n->record.n && now_ns() > n->offered_at + RECORD_LIFE && !k->table->incomplete)
			(void)write_document(k, n, "");
		else if (n->write_at && n->write_at <= now_ns())
			(void)write_record(k, n);
		if (!n->record.n && !n->vips[0]) {
			name_done(n);
			ARRAY_REMOVE(k->names, k->n_names, i);
		}
	}
	if ((k->n_names || !k->heard) && !timer_is_on(k->timer))
		timer_at(k->timer, now_ns() + (offers || !k->heard ? INTERVAL : IDLE_INTERVAL));
	tell_judge(k);
	return 0;
}

static void note_change(struct keeper *k, const struct vip_change *c)
{
	const struct service_key *key = vip_change_key(c);
	size_t at = array_lower_bound(k->keys, k->n_keys, sizeof(*key), key, array_cmp_service);
	bool had = at < k->n_keys && service_key_equal(&k->keys[at], key);
	bool has = c->fresh && vip_options_of(c->fresh).primary;

	if (has && !had)
		*ARRAY_INSERT(k->keys, k->n_keys, at) = *key;
	else if (had && !has)
		ARRAY_REMOVE(k->keys, k->n_keys, at);
}

void keeper_set_table(
	struct keeper *k, const struct vip_table *table, const struct vip_table_diff *diff)
{
	k->table = table;
	for (size_t i = 0; i < diff->n_changes; i++)
		note_change(k, &diff->changes[i]);
	for (size_t i = 0; i < k->n_names; i++)
		memset(k->names[i].vips, 0, sizeof(k->names[i].vips));
	for (size_t i = 0; i < k->n_keys; i++) {
		const struct vip *vip = vip_table_find(table, &k->keys[i]);
		char *text = name_of_vip(vip);
		struct name *n = get_name(k, id_of(text));

		free(n->text);
		n->text = text;
		n->vips[n->vips[0] != NULL] = vip;
	}
	/* The judge must know of a holder's unchecked restart before the kernel gets the table. */
	step_names(k);
	tell_judge(k);
	timer_at(k->timer, 0);
}

bool keeper_awaits_members(const struct keeper *k)
{
	return !k->heard && k->n_names && k->table && !(k->table->incomplete & TABLE_SERVICES);
}

/* ---- reports and orders for operators ---- */

bool keeper_report(const struct keeper *k, const struct vip *vip, struct primary_report *ret)
{
	AUTO_FREE char *text = name_of_vip(vip);
	const struct name *n = k ? find_name(k, text) : NULL;

	if (!n || !n->vips[0])
		return false;
	*ret = report_of(k, n);
	return true;
}

const struct vip *keeper_next(const struct keeper *k, size_t *at)
{
	while (*at < k->n_names)
		if (k->names[(*at)++].vips[0])
			return k->names[*at - 1].vips[0];
	return NULL;
}

/*
 * Makes `server` the primary by order of the operator `by`. The order overrules what other nodes have recorded, so a
 * node that has just started stops waiting to hear from them (`heard`).
 */
int keeper_give(
	struct keeper *k, const struct vip *vip, const struct service_key *server, const char *by)
{
	AUTO_FREE char *text = name_of_vip(vip);
	struct name *n = find_name(k, text);

	primary_record_give(&n->record, server, (uint64_t)time(NULL), by);
	k->heard = k->changed = n->is_author = true;
	n->in_minority = false;
	timer_at(k->timer, 0);
	return write_record(k, n);
}

/* ---- creation and destruction ---- */

struct keeper *keeper_new(sd_event *loop, const struct config *config, const struct node *node,
	struct cluster *cluster, struct facts *facts, struct checker *checker,
	struct services *services)
{
	struct keeper *k = xcalloc(1, sizeof(*k));

	*k = (struct keeper){config, node, cluster, facts, checker, services, .started = now_ns()};
	k->minority = minority_new(loop, cluster);
	k->timer = loop_timer(loop, on_timer, k);
	facts_each(facts, take_document, k);
	facts_listen(facts, on_fact, k);
	readiness_set_roles(
		checker_readiness(checker), &(struct role_finder){assign_roles, withhold_reads, k});
	return k;
}

void keeper_stop(struct keeper *k)
{
	for (size_t i = 0; k && i < k->n_names; i++) {
		struct name *n = &k->names[i];

		for (size_t j = 0; j < n->n_own; j++)
			if (primary_note_last(&n->own[j].watch, &n->record, &n->own[j].id))
				(void)write_record(k, n);
	}
}

struct keeper *keeper_free(struct keeper *k)
{
	if (!k)
		return NULL;
	readiness_set_roles(checker_readiness(k->checker), &(struct role_finder){0});
	for (size_t i = 0; i < k->n_names; i++)
		name_done(&k->names[i]);
	gateway_free(k->gateway);
	minority_free(k->minority);
	free(k->keys);
	free(k->names);
	sd_event_source_disable_unref(k->timer);
	free(k);
	return NULL;
}
