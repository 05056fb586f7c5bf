/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * GET /v1/primaries?q=NAME lists the VIPs with the option `primary`, each with its current primary and all its
 * servers. Without q, it lists all such VIPs.
 *
 * POST /v1/primary?q=NAME&server=ADDRESS[:PORT]&by=WHO points the VIP to that server. The answer is the VIP's entry
 * of that list.
 */
#include "agent/inspect/put.h"
#include "agent/inspect/views/view.h"
#include "agent/inspect/why/query.h"

#define AUTO_REPORT CLEANUP(primary_report_done) struct primary_report

static const char *check_word(const struct primary_report *r, size_t i)
{
	const struct primary_server *s = &r->view.servers[i];
	const struct vip_backend *b = r->backends[i];

	if (s->down)
		return "host down";
	if (s == r->outcome.holder && s->shaky && r->slow)
		return "out of time";
	if (s->passes && !s->shaky && notes_or_none(b->notes)->primary.unclear)
		return "cannot tell";
	if (s->passes)
		return s->shaky ? "failed once" : "passes";
	if (notes_or_none(b->notes)->primary.data == DATA_LACKING && !s->closed)
		return "lacks data";
	if (notes_or_none(b->notes)->primary.standby)
		return b->notes->primary.behind ? "does not follow" : "standby";
	if (s->closed)
		return "port closed";
	return b->weight_reason == WEIGHT_NO_RESULT ? "no result" : "fails";
}

static json_object *server_view(const struct daemon *d, const struct primary_report *r, size_t i)
{
	const struct primary_server *s = &r->view.servers[i];
	enum primary_standing standing = primary_standing(r->record, &r->view, &s->id);
	AUTO_FREE char *said = services_problem(d->intake.services, r->backends[i]);
	json_object *o = json_object_new_object();
	char host[HOST_STRLEN];

	put_string(o, "host", liveness_name(cluster_liveness(d->cluster), &s->id.address, 0, host));
	put_address(o, "address", &s->id.address);
	put_int(o, "port", s->id.port);
	put_bool(o, "holds", standing == STANDING_HOLDS);
	put_string(o, "barred", why_primary_bar(standing));
	put_string(o, "check", check_word(r, i));
	put_string(o, "output", said);
	put_bool(o, "drained", s->drained);
	put_bool(o, "vipd_answers", !s->unwatched);
	return o;
}

static void put_holder(json_object *o, const struct liveness *l, const struct primary_report *r)
{
	const struct primary_entry *holder = primary_holder(r->record, &r->view);
	char text[ENDPOINT_STRLEN];

	put_int(o, "term", primary_record_term(r->record));
	put_string(o, "holder",
		holder ? endpoint_format(&holder->server.address, holder->server.port, text)
		       : NULL);
	put_wall_age(o, "since",
		holder ? liveness_own_time(l, &holder->server.address, holder->since * 1000000)
		       : 0);
	put_string(o, "by", holder && *holder->by ? holder->by : NULL);
}

static json_object *name_view(const struct daemon *d, const struct vip *vip)
{
	AUTO_REPORT r = {0};
	CLEANUP(primary_trouble_done) struct primary_trouble trouble = {0};
	AUTO_FREE char *name = view_vip_text(vip);
	json_object *o = json_object_new_object(), *servers = json_object_new_array();
	struct why_input in = view_node(d, NULL);

	in.trusted = true;
	keeper_report(d->primaries, vip, &r);
	trouble = why_primary_trouble(&in, &r);
	put_string(o, "vip", name);
	put_protocol(o, "protocol", vip->key.protocol);
	put_string(o, "primary", r.view.any ? "any" : "yes");
	put_holder(o, in.liveness, &r);
	put_bool(o, "served", primary_is_served(r.outcome.state));
	put_string(o, "problem", trouble.id);
	put_string(o, "text", trouble.text);
	put_string(o, "fix", trouble.fix);
	for (size_t i = 0; i < r.view.n; i++)
		json_object_array_add(servers, server_view(d, &r, i));
	json_object_object_add(o, "servers", servers);
	return o;
}

/* Returns whether the query names the VIP. The DNS zone may be omitted, as in "db:5432". */
static bool is_meant(const struct query *q, const struct daemon *d, const struct vip *vip)
{
	AUTO_FREE char *whole = xasprintf("%s.%s", q->host, d->config->services_zone);

	return query_is_vip(q, vip) || (vip->name && strcasecmp(whole, vip->name) == 0 &&
					       (!q->port || q->port == vip->key.port));
}

void view_primaries(
	struct daemon *d, const struct control_request *request, struct control_reply *reply)
{
	const char *text = str_or(control_argument(request, "q"), "");
	json_object *list = json_object_new_array();
	const struct vip *vip;
	struct query q;

	query_parse(text, &q);
	for (size_t at = 0; (vip = keeper_next(d->primaries, &at));)
		if (!*text || is_meant(&q, d, vip))
			json_object_array_add(list, name_view(d, vip));
	reply->body = put_to_text(list);
}

/* ---- an operator's order ---- */

/* Returns the VIP with the option `primary` that `text` names. If none or several match, returns NULL and sets
 * *ret_error, which the caller frees. */
static const struct vip *find_name(const struct daemon *d, const char *text, char **ret_error)
{
	const struct vip *vip, *found = NULL;
	struct query q;
	size_t n = 0;

	query_parse(text, &q);
	for (size_t at = 0; (vip = keeper_next(d->primaries, &at));)
		if (is_meant(&q, d, vip)) {
			found = vip;
			n++;
		}
	if (n == 1)
		return found;
	*ret_error =
		xasprintf(n ? "%s means several VIPs; add the port"
			    : "%s is no VIP with the option primary; vipctl primary lists them",
			text);
	return NULL;
}

/* Returns whether the query names the server. Any address of the server's host matches, and the port is optional. */
static bool is_server(const struct daemon *d, const struct query *q, const struct primary_server *s)
{
	return (!q->port || q->port == s->id.port) &&
	       liveness_is_one_host(
		       cluster_liveness(d->cluster), &d->node, &q->address, &s->id.address);
}

/* Returns the VIP's server that `text` names as ADDRESS[:PORT]. If none or several match, returns NULL and sets
 * *ret_error, which the caller frees. */
static const struct primary_server *find_server(
	const struct daemon *d, const struct primary_report *r, const char *text, char **ret_error)
{
	const struct primary_server *found = NULL;
	struct query q;
	size_t n = 0;

	query_parse(text, &q);
	for (size_t i = 0; q.address.family && i < r->view.n; i++)
		if (is_server(d, &q, &r->view.servers[i])) {
			found = &r->view.servers[i];
			n++;
		}
	if (n == 1)
		return found;
	*ret_error = xasprintf(n ? "%s has several servers of this name; add the port"
				 : "%s is no server of this name; vipctl primary NAME lists them",
		text);
	return NULL;
}

static const char *advice_for_failed_check(
	const struct primary_report *r, const struct primary_server *s)
{
	if (s->unwatched)
		return "start its host and its vipd first";
	if (notes_or_none(r->backends[s - r->view.servers]->notes)->primary.data == DATA_LACKING)
		return "it also lacks data that the name has had, so promote it only if you accept "
		       "that loss";
	return r->view.any ? "start it first" : "promote it first: vipd only moves the name";
}

/* Returns why an operator may not point the VIP to the server `s`, or NULL if that is allowed. The switch ends the
 * connections to the current primary, so it is refused if the VIP would soon leave `s` again, as when the health check
 * of `s` fails. The caller frees the text. */
static char *find_objection(
	const struct daemon *d, const struct primary_report *r, const struct primary_server *s)
{
	size_t i = (size_t)(s - r->view.servers);
	AUTO_FREE char *said = services_problem(d->intake.services, r->backends[i]);
	char text[ENDPOINT_STRLEN];

	endpoint_format(&s->id.address, s->id.port, text);
	if (!s->passes || s->shaky || s->down)
		return xasprintf("%s does not pass its check (%s%s%s); %s", text, check_word(r, i),
			said ? ": " : "", str_or(said, ""), advice_for_failed_check(r, s));
	if (s->drained)
		return xasprintf("%s is drained; undrain it first", text);
	return NULL;
}

void view_give_primary(
	struct daemon *d, const struct control_request *request, struct control_reply *reply)
{
	AUTO_REPORT r = {0};
	AUTO_FREE char *error = NULL;
	const struct vip *vip = find_name(d, str_or(control_argument(request, "q"), ""), &error);
	const struct primary_server *s = NULL;
	int result = 0;

	reply->status = 404;
	if (vip && keeper_report(d->primaries, vip, &r))
		s = find_server(d, &r, str_or(control_argument(request, "server"), ""), &error);
	if (s && (error = find_objection(d, &r, s)))
		reply->status = 409;
	if (!error &&
		!(s == r.outcome.holder && r.view.heard && primary_is_served(r.outcome.state)))
		result = keeper_give(
			d->primaries, vip, &s->id, str_or(control_argument(request, "by"), "?"));
	if (result < 0) {
		reply->status = 503;
		error = xasprintf("cannot tell the other nodes: %s", facts_error_text(result));
	}
	reply->promised = !error;
	if (error)
		reply->body = put_error(error);
	else
		view_answer_when_saved(
			d, control_promise(request), name_view(d, vip), facts_file(d->facts), NULL);
}
