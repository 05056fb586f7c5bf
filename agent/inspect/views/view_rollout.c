/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * What `vipctl rollout` needs of vipd. These forms change with vipctl, and are no promise to other programs.
 *
 * GET /v1/rollout?project=NAME has Docker's socket, and what has become of each offer of the project's containers on this node.
 * PUT /v1/rollout/hold?for=SECONDS holds out the containers whose ids are in the body, a line each; for=0 lets them go.
 * PUT /v1/rollout/event?subject=TEXT&detail=TEXT adds the body to the events.
 */
#include "agent/base/arena.h"
#include "agent/base/array.h"
#include "agent/inspect/history/watch.h"
#include "agent/inspect/put.h"
#include "agent/inspect/views/view.h"
#include "agent/table/names.h"
#include "agent/table/vip_label.h"

/* The most bytes of each text of an event. */
constexpr size_t EVENT_TEXT_MAX = 1000;

struct place {
	const struct vip *vip;
	size_t backend;
};

struct lookup {
	const struct daemon *d;
	struct why_input in;
	const struct offered_list *own;
	size_t n;
	struct place *places; /* These are the project's backends on this node. */
};

static void find_places(struct lookup *l, const char *project)
{
	const struct vip_table *t = l->d->intake.table;

	for (size_t i = 0; t && i < t->n_vips; i++)
		for (size_t k = 0; k < t->vips[i].n_backends; k++) {
			const struct vip_backend *b = &t->vips[i].backends[k];

			if (str_equal(notes_or_none(b->notes)->origin.project, project) &&
				node_owns(&l->d->node, &b->agent))
				*ARRAY_ADD(l->places, l->n) = (struct place){&t->vips[i], k};
		}
}

static bool is_vip_of(const struct lookup *l, const struct offered *o, const struct vip *vip)
{
	char name[NAMES_MAX + 1];
	struct vip_label label;
	const char *error;

	if (vip_label_parse(o->vip, &label, &error) < 0 || label.port != vip->key.port ||
		o->protocol != vip->key.protocol)
		return false;
	if (label.address.family)
		return ip_addr_equal(&label.address, &vip->key.address);
	return vip_label_name(o->vip, label.n_name, l->d->config->services_zone, name, sizeof(name),
		       &error) == 0 &&
	       str_equal(vip->name, name);
}

static void put_backend(json_object *row, struct standing *s, size_t i)
{
	const struct vip_backend *b = &s->vip->backends[i];
	const struct drained *drain = readiness_drained(s->in->readiness, b);
	const struct backend_words w = standing_backend_words(s, i);
	const char *problem = standing_unfit(s, i);
	char text[ENDPOINT_STRLEN];

	put_string(row, "backend", endpoint_format(&b->address, b->port, text));
	put_string(row, "problem", problem);
	put_string(row, "fix", problem && !s->obstacle ? w.fix : nullptr);
	put_bool(row, "is_starting", !s->obstacle && w.is_starting);
	if (s->projects[1])
		put_string(row, "rival",
			s->projects[str_equal(s->projects[0], b->notes->origin.project)]);
	put_string(row, "drained_by", drain ? drain->by : nullptr);
}

/* A name has a VIP for each address family, and one in which the backend works is enough. */
static bool describe_backend(const struct lookup *l, const struct offered *o, json_object *row)
{
	bool is_found = false;

	for (const struct place *p = l->places; p && p < l->places + l->n; p++) {
		const struct vip_backend *b = &p->vip->backends[p->backend];
		AUTO_STANDING struct standing *s = nullptr;

		if (b->port != o->port || !str_equal(b->notes->origin.instance, o->origin) ||
			!is_vip_of(l, o, p->vip))
			continue;
		s = standing_new(&l->in, p->vip);
		if (!is_found ||
			(json_object_object_get(row, "problem") && !standing_unfit(s, p->backend)))
			put_backend(row, s, p->backend);
		is_found = true;
	}
	return is_found;
}

static void describe_absence(const struct lookup *l, const struct offered *o, json_object *row)
{
	const struct vip_table *t = l->d->intake.table;
	AUTO_FREE char *task = offered_task(l->own, o->name);

	put_string(row, "problem", "vipd has not put it into the table yet");
	for (size_t i = 0; t && i < t->n_rejections; i++)
		if (str_equal(t->rejections[i].task, task) &&
			str_equal(t->rejections[i].value, o->vip)) {
			put_string(row, "problem", t->rejections[i].detail);
			put_string(row, "fix", t->rejections[i].fix);
		}
}

/* Other mistakes are about a label that vipd ignores, or a router that needs no backend. */
static bool loses_name(const struct lookup *l, const struct offered *mistake)
{
	for (const struct offered *o = l->own->list; o < l->own->list + l->own->n; o++)
		if (o->state != OFFERED_MISTAKEN && str_equal(o->origin, mistake->origin) &&
			strcmp(o->vip, mistake->vip) == 0)
			return false;
	return mistake->admission == ADMISSION_REFUSED ||
	       (!mistake->routers && strchr(mistake->vip, ':'));
}

static json_object *describe(const struct lookup *l, const struct offered *o)
{
	const struct origin_parts container = origin_split(o->origin);
	AUTO_FREE char *id = xstrndup(container.id, container.n_id);
	json_object *row = json_object_new_object();

	put_string(row, "container", id);
	put_string(row, "vip", o->vip);
	put_bool(row, "held",
		withheld_left(services_withheld(l->d->intake.services), id, wall_us()));
	if (o->state == OFFERED_MISTAKEN) {
		put_string(row, loses_name(l, o) ? "problem" : "remark", o->problem);
		put_string(row, "fix", o->fix);
		put_bool(row, "is_mistake", true);
	} else if (!describe_backend(l, o, row)) {
		describe_absence(l, o, row);
	}
	return row;
}

void view_rollout(
	struct daemon *d, const struct control_request *request, struct control_reply *reply)
{
	const char *project = str_or(control_argument(request, "project"), "");
	AUTO_FREE char *told = xstrndup(project, strnlen(project, SERVICE_NAME_MAX));
	struct lookup l = {d, view_node(d, nullptr), services_own(d->intake.services)};
	json_object *answer = json_object_new_object(), *rows = json_object_new_array();

	find_places(&l, told);
	for (size_t i = 0; i < l.own->n; i++)
		if (str_equal(l.own->list[i].project, told))
			json_object_array_add(rows, describe(&l, &l.own->list[i]));
	free(l.places);
	put_string(answer, "docker", d->config->docker.at);
	json_object_object_add(answer, "offers", rows);
	reply->body = put_to_text(answer);
}

void view_rollout_hold(
	struct daemon *d, const struct control_request *request, struct control_reply *reply)
{
	AUTO_FREE char *ids = xstrdup(request->body);
	uint64_t seconds;

	if (!control_number(request, "for", 0, &seconds) || seconds > WITHHELD_MAX / 1'000'000) {
		reply->status = 400;
		reply->body = put_error("for is a number of seconds, at most 600");
		return;
	}
	for (char *rest = ids, *id; (id = strsep(&rest, "\n"));)
		if (*id && !id[strspn(id, "0123456789abcdef")])
			services_hold(d->intake.services, id, seconds * 1'000'000);
	locals_update(d->intake.locals);
	reply->body = put_to_text(json_object_new_object());
}

static char *limit(const char *text)
{
	return xstrndup(str_or(text, ""), strnlen(str_or(text, ""), EVENT_TEXT_MAX));
}

void view_rollout_event(
	struct daemon *d, const struct control_request *request, struct control_reply *reply)
{
	AUTO_FREE char *subject = limit(control_argument(request, "subject"));
	AUTO_FREE char *detail = limit(control_argument(request, "detail"));
	AUTO_FREE char *text = limit(request->body);

	watch_tell(d->watch, &(struct event){.kind = EVENT_ROLLOUT,
				     .cause = CAUSE_OPERATOR,
				     .detail = detail,
				     .subject = subject,
				     .text = text});
	reply->body = put_to_text(json_object_new_object());
}
