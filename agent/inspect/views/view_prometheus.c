/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * GET /v1/prometheus: the backends as targets, in the format of Prometheus' HTTP service discovery. Each backend of each
 * VIP is a group of its own, because it has its own labels. Their values have to be strings.
 */
#include "agent/inspect/put.h"
#include "agent/inspect/twins.h"
#include "agent/inspect/views/view.h"

#define LABEL(name) "__meta_vipd_" name

static void put_digits(json_object *labels, const char *key, unsigned int value)
{
	char text[sizeof("4294967295")];

	snprintf(text, sizeof(text), "%u", value);
	put_string(labels, key, text);
}

static json_object *labels_of(struct standing *s, size_t i)
{
	const struct vip *vip = s->vip;
	const struct vip_backend *b = &vip->backends[i];
	AUTO_FREE char *text = view_vip_text(vip);
	json_object *o = json_object_new_object();

	put_string(o, LABEL("vip"), text);
	put_string(o, LABEL("name"), vip->name ?: "");
	put_digits(o, LABEL("port"), vip->key.port);
	put_protocol(o, LABEL("protocol"), vip->key.protocol);
	put_string(o, LABEL("task"), b->task ?: "");
	put_string(o, LABEL("framework"), b->framework ?: "");
	if (b->agent.family)
		put_address(o, LABEL("node"), &b->agent);
	put_string(o, LABEL("state"), standing_backend_words(s, i).prometheus_state);
	put_digits(o, LABEL("weight"), s->backends[i].weight);
	return o;
}

static json_object *group_of(struct standing *s, size_t i)
{
	const struct vip_backend *b = &s->vip->backends[i];
	json_object *o = json_object_new_object(), *targets = json_object_new_array();
	char text[ENDPOINT_STRLEN];

	json_object_array_add(
		targets, json_object_new_string(endpoint_format(&b->address, b->port, text)));
	json_object_object_add(o, "targets", targets);
	json_object_object_add(o, "labels", labels_of(s, i));
	return o;
}

/* Returns a Prometheus target group for each backend of the VIP. A backend that vipd has not allowed to join the VIP is
 * skipped, because its metrics would be attributed to another owner's VIP. */
static json_object *groups_of(const struct daemon *d, const struct vip *vip)
{
	const struct why_input in = view_node(d, NULL);
	AUTO_STANDING struct standing *s = standing_new(&in, vip);
	json_object *groups = json_object_new_array();

	for (size_t i = 0; i < vip->n_backends; i++)
		if (!vip->backends[i].refused)
			json_object_array_add(groups, group_of(s, i));
	return groups;
}

/* Returns whether a backend that has both address families should be listed by its IPv6 address. IPv4 is preferred,
 * unless only IPv6 works. */
static bool prefers_six(const struct vip_backend *four, const struct backend_standing *r4,
	const struct vip_backend *six, const struct backend_standing *r6)
{
	return !six->refused && (four->refused || (r6->weight && !r4->weight));
}

/* Returns the VIP's target groups so that a dual-stack backend appears only once. If a name has an IPv4 and an IPv6
 * VIP, the IPv4 VIP lists the backends of both, and the IPv6 VIP none. */
static json_object *groups_once(const struct daemon *d, const struct vip *four)
{
	const struct families *families = &d->forwarding.families;
	const struct vip *six = families_twin(families, four);
	const struct why_input in = view_node(d, NULL);
	AUTO_STANDING struct standing *s4 = NULL, *s6 = NULL;
	AUTO_FREE size_t *match = NULL;
	/* This marks the backends of `four` that are listed by their IPv6 address. */
	AUTO_FREE bool *is_listed = NULL;
	json_object *groups;
	bool no_four, no_six;

	if (!six)
		return groups_of(d, four);
	groups = json_object_new_array();
	if (four->key.address.family == AF_INET6)
		return groups;
	s4 = standing_new(&in, four);
	s6 = standing_new(&in, six);
	no_four = families_unused(families, &d->node, d->forwarding.desired, four);
	no_six = families_unused(families, &d->node, d->forwarding.desired, six);
	match = twins_match(six, four);
	is_listed = xcalloc(four->n_backends + 1, sizeof(*is_listed));
	for (size_t i = 0; i < six->n_backends; i++) {
		const struct vip_backend *b = &six->backends[i];
		size_t k = match[i];

		if (b->refused)
			continue;
		if (k != TWINS_NONE) {
			if (!no_four && (no_six || !prefers_six(&four->backends[k],
							   &s4->backends[k], b, &s6->backends[i])))
				continue;
			is_listed[k] = true;
		}
		json_object_array_add(groups, group_of(s6, i));
	}
	for (size_t k = 0; k < four->n_backends; k++)
		if (!four->backends[k].refused && !is_listed[k])
			json_object_array_add(groups, group_of(s4, k));
	return groups;
}

/* Returns whether the text is an IP address, with or without a port, and not a name. An address selects only one of
 * a name's IPv4 and IPv6 VIPs. */
static bool is_address(const char *vip)
{
	return *vip && (*vip == '[' || !vip[strspn(vip, "0123456789.:")] ||
			       strchr(vip, ':') != strrchr(vip, ':'));
}

/* Answers Prometheus' service discovery. While not all backends are known, the answer is an error: Prometheus then
 * keeps its targets, whereas it would drop those that an incomplete list lacks. */
void view_prometheus(
	struct daemon *d, const struct control_request *request, struct control_reply *reply)
{
	const char *vip = control_argument(request, "vip");
	bool once = strcmp(str_or(control_argument(request, "once"), "0"), "0") != 0 &&
		    !is_address(str_or(vip, ""));

	if (!d->intake.table || d->intake.table->lacks) {
		reply->status = 503;
		reply->body = put_error("not all backends are known yet; vipctl status says why");
		return;
	}
	reply->stream = view_list_parts(d, vip, once ? groups_once : groups_of);
}
