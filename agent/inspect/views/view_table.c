/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * GET /v1/table: the VIPs, and what became of each on this node; GET /v1/vips: the same table in
 * the shape that dcos-net has.
 */
#include <errno.h>

#include "agent/inspect/put.h"
#include "agent/inspect/views/view.h"
#include "agent/inspect/standing/collisions.h"
#include "agent/inspect/why/query.h"
#include "agent/table/destination.h"
#include "agent/table/names.h"

void view_put_verdict(json_object *o, struct standing *s)
{
	put_string(o, "state", s->kernel);
	put_string(o, "verdict", verdict_text(s->coarse));
	put_string(o, "reason", standing_put(o, s).reason);
	put_int(o, "usable", s->n_usable);
	put_int(o, "resting", s->n_resting);
}

static const char *weight_text(enum weight_reason reason)
{
	static const char *const texts[] = {
		[WEIGHT_HEALTHY] = "healthy",
		[WEIGHT_UNHEALTHY] = "unhealthy",
		[WEIGHT_NO_RESULT] = "no result of its health check yet",
		[WEIGHT_KILLING] = "being killed",
	};

	return texts[reason];
}

/* Whether it listens, as its node says. */
static void put_listening(
	json_object *o, const struct why_input *in, const struct vip *vip, const struct vip_backend *b)
{
	struct backend_readiness r = readiness_get(in->readiness, vip, b);

	put_bool(o, "ready", port_state_rank(r.state) == PORT_RANK_READY);
	put_string(o, "listening", port_state_text(r.state));
	put_wall_age(o, "listening_since", liveness_own_time(in->liveness, &b->agent, r.since));
	view_put_drained(o, readiness_drained(in->readiness, b), in->liveness, &b->agent);
}

json_object *view_backend(struct standing *s, size_t backend, const struct service *svc, bool fresh)
{
	const struct why_input *in = s->in;
	const struct vip *vip = s->vip;
	const struct vip_backend *b = &vip->backends[backend];
	const struct backend_standing *r = &s->backends[backend];
	const struct backend_words w = standing_backend_words(s, backend);
	const struct refused *refused = desired_refusal(in->desired, vip, b->framework_id);
	json_object *o = json_object_new_object();
	const struct service_key to = destination_at(in->node, b);
	AUTO_FREE char *options = why_options_text(b);
	const struct destination *dest = destination_in(svc, in->node, b);
	AUTO_FREE char *origin = origin_format(&notes_or_none(b->notes)->origin);

	put_string(o, "host", w.host);
	put_string(o, "state", w.state);
	put_string(o, "use", w.use);
	put_seconds(o, "since", w.age);
	put_string(o, "text", w.text);
	put_address(o, "address", &b->address);
	put_int(o, "port", b->port);
	put_int(o, "weight", r->task_health == WEIGHT_HEALTHY);
	put_string(o, "health",
		notes_or_none(b->notes)->crashed ? "crashed" : weight_text(r->task_health));
	put_listening(o, in, vip, b);
	put_address(o, "agent", &b->agent);
	put_string(o, "task", b->task);
	put_string(o, "framework", b->framework);
	put_bool(o, "local", node_owns(in->node, &b->agent));
	put_string(o, "refused", refused ? why_refusal_text(in, refused->reason) : NULL);
	put_bool(o, "usable", r->usable);
	put_string(o, "resting", w.resting);
	put_string(o, "options", options);
	put_string(o, "origin", origin);
	put_string(o, "project", notes_or_none(b->notes)->origin.project);
	put_string(o, "image", notes_or_none(b->notes)->origin.image);
	put_string(o, "problem", w.problem);
	put_bool(o, "in_kernel", dest != NULL);
	if (dest) {
		put_address(o, "kernel_address", &to.address);
		put_int(o, "kernel_port", to.port);
		put_int(o, "kernel_weight", dest->weight);
	}
	if (dest && fresh) {
		put_int(o, "active", dest->n_active);
		put_int(o, "inactive", dest->n_inactive);
	}
	return o;
}

static json_object *drain_view(const struct daemon *d, const struct service *svc,
	const struct destination *dest, const struct drain *drain)
{
	const struct gone_item *item =
		gone_find(watch_gone(d->watch), &svc->key, &dest->address, dest->port);
	nsec_t now = now_ns();
	json_object *o = json_object_new_object();

	put_address(o, "address", &dest->address);
	put_int(o, "port", dest->port);
	put_string(o, "task", item ? item->task : NULL);
	put_int(o, "active", dest->n_active);
	put_int(o, "inactive", dest->n_inactive);
	put_bool(o, "bypassed", drain->bypassed);
	put_duration(o, "since", now - drain->since);
	put_duration(o, "left", drain->deadline > now ? drain->deadline - now : 0);
	return o;
}

/* The destinations of a service that drain. */
static json_object *drains_view(const struct daemon *d, const struct service *svc)
{
	json_object *list = json_object_new_array();

	for (size_t i = 0; svc && i < svc->n_destinations; i++) {
		const struct destination *dest = &svc->destinations[i];
		struct drain_key key = {svc->key, dest->address, dest->port};
		const struct drain *drain = drains_find(d->forwarding.drains, &key);

		if (drain)
			json_object_array_add(list, drain_view(d, svc, dest, drain));
	}
	return list;
}

static void put_key(json_object *o, const struct service_key *key)
{
	put_protocol(o, "protocol", key->protocol);
	put_address(o, "address", &key->address);
	put_int(o, "port", key->port);
}

static json_object *vip_view(
	const struct daemon *d, const struct why_input *in, const struct vip *vip, bool fresh)
{
	const struct service *svc = kernel_state_find(in->have, &vip->key);
	json_object *o = json_object_new_object(), *backends = json_object_new_array();
	AUTO_FREE char *text = view_vip_text(vip);
	AUTO_STANDING struct standing *s = standing_new(in, vip);

	put_string(o, "vip", text);
	put_string(o, "name", vip->name);
	put_key(o, &vip->key);
	view_put_verdict(o, s);
	why_put_ways(o, in, vip);
	for (size_t i = 0; i < vip->n_backends; i++)
		json_object_array_add(backends, view_backend(s, i, svc, fresh));
	json_object_object_add(o, "backends", backends);
	if (fresh)
		json_object_object_add(o, "draining", drains_view(d, svc));
	return o;
}

static const char *name_of_gone(const struct daemon *d, const struct service_key *key)
{
	const struct gone_item *item =
		gone_find(watch_gone(d->watch), key, &(struct ip_addr){0}, 0);

	return item ? item->name : NULL;
}

/* A VIP that has left the table and is in the kernel for what drains behind it. */
static json_object *gone_vip_view(const struct daemon *d, const struct service *svc)
{
	struct vip vip = {.key = svc->key, .name = name_of_gone(d, &svc->key)};
	json_object *o = json_object_new_object();
	AUTO_FREE char *text = view_vip_text(&vip);

	put_string(o, "vip", text);
	put_string(o, "name", vip.name);
	put_key(o, &vip.key);
	put_string(o, "state", "draining");
	put_string(o, "verdict", NULL);
	put_string(o, "reason", "its backends are gone; open connections may finish");
	json_object_object_add(o, "backends", json_object_new_array());
	json_object_object_add(o, "draining", drains_view(d, svc));
	return o;
}

/* --- listings -------------------------------------------------------------- */

/*
 * A table may be too large to be written in one turn of the loop, so a listing writes a few VIPs at
 * a time, as the client takes them. If the table changes meanwhile it goes on behind the last key:
 * every VIP that stayed is in it once.
 */
struct listing {
	const struct daemon *daemon;
	json_object *(*element)(const struct listing *l, const struct vip *vip);
	view_parts_t parts; /* instead of `element` */
	view_brief_t brief; /* NULL: all keys */
	bool fresh; /* with connection counts, and with VIPs that have gone and drain */
	bool trusted; /* as in struct why_input */
	char *text; /* of the query; NULL: all VIPs */
	struct query query;
	enum query_fit fit;        /* of the VIPs that are meant */
	struct kernel_state *have; /* read for this; NULL: what the reconcile has */
	bool begun, over;
	enum { LISTING_VIPS, LISTING_GONE } part;
	bool any; /* of this part: then `last` was the last */
	struct service_key last;
};

/* Bytes in one piece, or one VIP if that has more: a few milliseconds' work. */
#define LISTING_PIECE 16384

static const struct kernel_state *have_of(const struct listing *l)
{
	return l->have ? l->have : reconcile_have(l->daemon->forwarding.reconcile);
}

/* The first VIP behind the last one that was written. */
static size_t next_vip(const struct listing *l)
{
	const struct vip_table *t = l->daemon->intake.table;
	size_t low = 0, high = t->n_vips;

	while (l->any && low < high) {
		size_t middle = (low + high) / 2;

		if (service_key_cmp(&t->vips[middle].key, &l->last) <= 0)
			low = middle + 1;
		else
			high = middle;
	}
	return low;
}

static void write_element(struct listing *l, FILE *f, json_object *o, const struct service_key *key)
{
	fputs(l->begun ? "," : "[", f);
	fputs(json_object_to_json_string_ext(
		      o, JSON_C_TO_STRING_PLAIN | JSON_C_TO_STRING_NOSLASHESCAPE),
		f);
	json_object_put(o);
	l->begun = l->any = true;
	l->last = *key;
}

static void write_vip(struct listing *l, FILE *f, const struct vip *vip)
{
	json_object *parts;

	if (!l->parts) {
		write_element(l, f, l->element(l, vip), &vip->key);
		return;
	}
	parts = l->parts(l->daemon, vip);
	for (size_t i = 0; i < json_object_array_length(parts); i++)
		write_element(
			l, f, json_object_get(json_object_array_get_idx(parts, i)), &vip->key);
	json_object_put(parts);
}

static void write_vips(struct listing *l, FILE *f)
{
	const struct vip_table *t = l->daemon->intake.table;
	size_t i = t ? next_vip(l) : 0, n = t ? t->n_vips : 0;

	for (; i < n && ftell(f) < LISTING_PIECE; i++)
		if (!l->text || (l->fit && query_fit(&l->query, &t->vips[i]) == l->fit))
			write_vip(l, f, &t->vips[i]);
	if (i < n)
		return;
	l->part = LISTING_GONE;
	l->any = false;
}

/* Services that are looked at for one piece: a fraction of a microsecond each. */
#define LISTING_SERVICES 10000

/* What is in the kernel only for what drains behind it. */
static void write_gone(struct listing *l, FILE *f)
{
	const struct kernel_state *have = have_of(l);
	size_t i = 0, n_seen = 0;

	while (l->any && i < have->n_services &&
		service_key_cmp(&have->services[i]->key, &l->last) <= 0)
		i++;
	for (; l->fresh && l->daemon->intake.table && i < have->n_services; i++) {
		const struct service *svc = have->services[i];

		if (ftell(f) >= LISTING_PIECE || n_seen++ == LISTING_SERVICES)
			return;
		l->last = svc->key;
		l->any = true;
		if (kernel_state_owns(have, svc) &&
			!vip_table_find(l->daemon->intake.table, &svc->key) &&
			(!l->text || query_is_service(&l->query, &svc->key,
					     name_of_gone(l->daemon, &svc->key))))
			write_element(l, f, gone_vip_view(l->daemon, svc), &svc->key);
	}
	l->over = true;
}

static char *listing_next(void *userdata, bool *ret_end)
{
	struct listing *l = userdata;
	char *text = NULL;
	size_t n = 0;
	FILE *f;

	if (l->over) {
		*ret_end = true;
		return NULL;
	}
	f = xopen_memstream(&text, &n);
	if (l->part == LISTING_VIPS)
		write_vips(l, f);
	else
		write_gone(l, f);
	if (l->over)
		fputs(l->begun ? "]\n" : "[]\n", f);
	else if (ftell(f) == 0)
		fputc('\n', f); /* nothing means the end */
	fclose(f);
	return text;
}

static void listing_done(void *userdata)
{
	struct listing *l = userdata;

	kernel_state_free(l->have);
	free(l->text);
	free(l);
}

/* Of the VIPs that `text` means; NULL: all. */
static struct control_stream listing_stream(const struct listing *like, const char *text)
{
	struct listing *l = xcalloc(1, sizeof(*l));

	*l = *like;
	if (text && *text) {
		l->text = xstrdup(text);
		query_parse(l->text, &l->query);
		l->fit = like->fit ?: query_best_fit(&l->query, l->daemon->intake.table);
	}
	return (struct control_stream){listing_next, listing_done, l, false};
}

struct control_stream view_list_parts(
	const struct daemon *d, const char *vip_text, view_parts_t parts)
{
	const struct listing l = {.daemon = d, .parts = parts, .fit = QUERY_VIP};

	return listing_stream(&l, vip_text);
}

static json_object *brief_view(const struct listing *l, const struct why_input *in, const struct vip *vip)
{
	json_object *o = json_object_new_object();
	AUTO_FREE char *text = view_vip_text(vip);
	AUTO_STANDING struct standing *s = standing_new(in, vip);

	put_string(o, "vip", text);
	put_protocol(o, "protocol", vip->key.protocol);
	l->brief(o, s, l->text ? &l->query : NULL);
	if (l->fresh)
		json_object_object_add(
			o, "draining", drains_view(l->daemon, kernel_state_find(in->have, &vip->key)));
	return o;
}

static json_object *table_element(const struct listing *l, const struct vip *vip)
{
	struct why_input in = view_node(l->daemon, have_of(l));

	in.trusted = l->trusted;
	return l->brief ? brief_view(l, &in, vip) : vip_view(l->daemon, &in, vip, l->fresh);
}

/* With what the kernel held just now, drains included. */
static struct control_stream fresh_stream(
	struct daemon *d, struct kernel_state *have, const char *query)
{
	const struct listing l = {
		.daemon = d, .element = table_element, .fresh = true, .trusted = true, .have = have};

	return listing_stream(&l, query);
}

/* The same for `vipctl backends`, the only brief form that needs the kernel. */
static struct control_stream fresh_brief_stream(
	struct daemon *d, struct kernel_state *have, const char *query)
{
	struct control_stream stream = fresh_stream(d, have, query);

	((struct listing *)stream.userdata)->brief = view_brief_form("backends");
	return stream;
}

static char *answer_unread(struct daemon *d, const struct kernel_state *have, int error,
	const char *query, unsigned int *status)
{
	AUTO_FREE char *reason = xasprintf("the kernel cannot be read: %s", strerror(-error));

	*status = 503;
	return put_error(reason);
}

void view_table(
	struct daemon *d, const struct control_request *request, struct control_reply *reply)
{
	const char *query = control_argument(request, "q");
	bool fresh = control_argument(request, "fresh");
	view_brief_t brief = view_brief_form(control_argument(request, "brief"));

	if (fresh && request->looking) {
		reply->status = 403;
		reply->body = put_error("fresh=1 works only on the control socket");
	} else if (fresh) {
		view_stream_kernel(
			d, request, reply, query ? query : "", answer_unread,
			brief ? fresh_brief_stream : fresh_stream);
	} else {
		const struct listing l = {
			.daemon = d, .element = table_element, .brief = brief, .trusted = !request->looking};

		reply->stream = listing_stream(&l, query);
	}
}

static json_object *vips_element(const struct listing *l, const struct vip *vip)
{
	json_object *o = json_object_new_object(), *backends = json_object_new_array();
	AUTO_FREE char *text = view_vip_text(vip);

	put_string(o, "vip", text);
	put_protocol(o, "protocol", vip->key.protocol);
	for (size_t k = 0; k < vip->n_backends; k++) {
		json_object *b = json_object_new_object();

		put_address(b, "ip", &vip->backends[k].address);
		put_int(b, "port", vip->backends[k].port);
		json_object_array_add(backends, b);
	}
	json_object_object_add(o, "backend", backends);
	return o;
}

/* dcos-net's own shape, for what reads it today. Without a table nothing is known, which is something
 * else than no VIPs: a client that took the one for the other would withdraw them all. */
void view_vips(struct daemon *d, const struct control_request *request, struct control_reply *reply)
{
	const struct listing l = {.daemon = d, .element = vips_element};

	if (!d->intake.table || d->intake.table->lacks & TABLE_TASKS) {
		reply->status = 503;
		reply->body = put_error("there is no table yet");
		return;
	}
	reply->etag = xasprintf(
		"\"%s-%llu\"", watch_instance(d->watch), (unsigned long long)d->intake.n_changes);
	reply->stream = listing_stream(&l, NULL);
}
