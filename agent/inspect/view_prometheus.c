/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * GET /v1/prometheus: the backends as targets, in the format of Prometheus' HTTP service discovery. Each backend of each
 * VIP is a group of its own, because it has its own labels. Their values have to be strings.
 */
#include "agent/inspect/put.h"
#include "agent/inspect/view.h"

#define LABEL(name) "__meta_vipd_" name

/* Users' rules compare with these words, so they stay as they are. */
static const char *state_of(const struct vip_backend *b, enum reason reason)
{
	switch (reason) {
	case REASON_TASK:
		if (b->weight_reason == WEIGHT_KILLING)
			return "stopping";
		return b->weight_reason == WEIGHT_NO_RESULT ? "starting" : "unhealthy";
	case REASON_HOST_DOWN:
	case REASON_HOST_DEAD:
		return "host-down";
	case REASON_NOT_YET:
	case REASON_AWAITED:
		return "starting";
	case REASON_REFUSED: /* is not listed */
	case REASON_STOPPED:
	case REASON_CHECK_FAILS:
	case REASON_QUEUE_HALTED:
	case REASON_QUEUE_FULL:
	case REASON_QUEUE_STUCK:
	case REASON_UNANSWERED:
	case REASON_RESETS:
	case REASON_UNREACHABLE:
		return "unhealthy";
	case REASON_DRAINED:
	case REASON_FORCED_OUT:
		return "drained";
	case REASON_UNMARKED:
	case REASON_NO_PRIMARY:
	case REASON_TIED:
	case REASON_RIVAL:
		return "unhealthy";
	case REASON_STANDBY:
	case REASON_BACKUP:
	case REASON_FAR:
		return "standby";
	case REASON_MAPPED: /* Prometheus passes the rule */
		break;
	}
	return "active";
}

static void put_digits(json_object *labels, const char *key, unsigned int value)
{
	char text[sizeof("4294967295")];

	snprintf(text, sizeof(text), "%u", value);
	put_string(labels, key, text);
}

static json_object *labels_of(
	const struct vip *vip, const struct vip_backend *b, const struct ruling *r)
{
	AUTO_FREE char *text = view_vip_text(vip);
	json_object *o = json_object_new_object();
	uint32_t problems = why_resting(r) ? r->reasons : why_problems(r);

	if (why_may_work(r))
		problems = 0;
	put_string(o, LABEL("vip"), text);
	put_string(o, LABEL("name"), vip->name ?: "");
	put_digits(o, LABEL("port"), vip->key.port);
	put_protocol(o, LABEL("protocol"), vip->key.protocol);
	put_string(o, LABEL("task"), b->task ?: "");
	put_string(o, LABEL("framework"), b->framework ?: "");
	if (b->agent.family)
		put_address(o, LABEL("node"), &b->agent);
	put_string(o, LABEL("state"), state_of(b, (enum reason)(problems & -problems)));
	put_digits(o, LABEL("weight"), r->weight);
	return o;
}

static json_object *group_of(
	const struct vip *vip, const struct vip_backend *b, const struct ruling *r)
{
	json_object *o = json_object_new_object(), *targets = json_object_new_array();
	char text[ENDPOINT_STRLEN];

	json_object_array_add(
		targets, json_object_new_string(endpoint_format(&b->address, b->port, text)));
	json_object_object_add(o, "targets", targets);
	json_object_object_add(o, "labels", labels_of(vip, b, r));
	return o;
}

/* A refused backend is left out: its figures would count as those of another owner's VIP. */
static json_object *groups_of(const struct daemon *d, const struct vip *vip)
{
	const struct why_input in = view_node(d, NULL);
	AUTO_FREE struct judgement *j = why_judge(&in, vip);
	json_object *groups = json_object_new_array();

	for (size_t i = 0; i < vip->n_backends; i++)
		if (!vip->backends[i].refused)
			json_object_array_add(
				groups, group_of(vip, &vip->backends[i], &j->backends[i]));
	return groups;
}

/* After an error Prometheus keeps its targets. After a list it drops those that are missing. */
void view_prometheus(
	struct daemon *d, const struct control_request *request, struct control_reply *reply)
{
	if (!d->intake.table || d->intake.table->lacks) {
		reply->status = 503;
		reply->body = put_error("not all backends are known yet; vipctl status says why");
		return;
	}
	reply->stream = view_list_parts(d, control_argument(request, "vip"), groups_of);
}
