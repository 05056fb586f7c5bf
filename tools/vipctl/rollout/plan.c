/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "tools/vipctl/rollout/plan.h"

#include <sys/param.h>

#include "tools/vipctl/answer.h"

struct planner {
	json_object *config, *images;
	struct containers *all;
	struct arena *arena;
	struct plan plan;
};

static bool is_of(const struct container *c, const struct service_plan *s)
{
	return strcmp(c->service, s->name) == 0;
}

struct service_plan *plan_find(const struct plan *p, const char *name)
{
	EACH_PLANNED (s, p)
		if (strcmp(s->name, name) == 0)
			return s;
	return nullptr;
}

const char *plan_image(json_object *config, const char *service, struct arena *arena)
{
	return get_text(get(get(config, "services"), service), "image",
		arena_printf(arena, "%s-%s", text_at(config, "name"), service));
}

/* ---- who needs whom ---- */

const char *plan_condition(const struct service_plan *s, const struct service_plan *need)
{
	json_object *entry = get(get(s->spec, "depends_on"), need->name);

	return entry ? text_at(entry, "condition") : nullptr;
}

static bool names_service(const char *mode, const char *name)
{
	return str_starts_with(mode, "service:") && strcmp(mode + strlen("service:"), name) == 0;
}

static const char *const namespace_keys[] = {"network_mode", "pid", "ipc"};

bool plan_borrows(const struct service_plan *s, const struct service_plan *lender)
{
	const size_t n = strlen(lender->name);

	for (size_t i = 0; i < ARRAY_SIZE(namespace_keys); i++)
		if (names_service(text_at(s->spec, namespace_keys[i]), lender->name))
			return true;
	FOR_ITEMS (from, get(s->spec, "volumes_from")) {
		const char *text = str_or(json_object_get_string(from), "");

		if (strcspn(text, ":") == n && strncmp(text, lender->name, n) == 0)
			return true;
	}
	return false;
}

/* Adds a service after all that it needs. Compose refuses a cycle; `depth` only keeps this function from relying on that. */
static void add_in_order(struct planner *p, const char *name, size_t depth)
{
	json_object *services = get(p->config, "services"), *spec = get(services, name);
	json_object *needs = get(spec, "depends_on");
	struct json_object_iter i;

	if (!spec || plan_find(&p->plan, name))
		return;
	if (depth && json_object_is_type(needs, json_type_object))
		json_object_object_foreachC (needs, i)
			add_in_order(p, i.key, depth - 1);
	if (!plan_find(&p->plan, name))
		p->plan.list[p->plan.n++] = (struct service_plan){name, spec};
}

/* ---- which containers go ---- */

/* The largest release keeps a count from --scale, also after a run that was killed. But the count doubles if that run was
 * replacing the service only because of a dependency, since old and new are one release then. Compose asks for that with
 * `restart: true`, and in 2.26 for every dependent of a changed service. */
static size_t find_count(const struct planner *p, const struct service_plan *s)
{
	json_object *stated = get(s->spec, "scale") ?: get(get(s->spec, "deploy"), "replicas");
	size_t largest = 1;

	if (get(s->spec, "provider")) /* Such a service has no containers. */
		return 0;
	if (stated)
		return (size_t)MAX(0, json_object_get_int(stated));
	EACH_CONTAINER (c, p->all) {
		const char *release = is_of(c, s) ? container_release(c, p->arena) : nullptr;
		size_t n = 0;

		EACH_CONTAINER (other, p->all)
			n += release && is_of(other, s) &&
			     strcmp(container_release(other, p->arena), release) == 0;
		largest = MAX(largest, n);
	}
	return largest;
}

static bool is_stale(const struct container *c)
{
	return c->fate >= FATE_RESTARTS;
}

/* `up` would start those that do not run. A held one is from a run that was killed, and has never had a client. */
bool plan_discards(const struct containers *all, const struct container *c)
{
	if (!container_runs(c) && c->state != CONTAINER_PAUSED)
		return true;
	EACH_CONTAINER (other, all)
		if (c->is_held && strcmp(other->service, c->service) == 0 &&
			container_serves(other))
			return true;
	return false;
}

static bool is_well(const struct service_plan *s, const struct container *c)
{
	return s->is_job ? c->state == CONTAINER_ENDED && !c->status
			 : container_runs(c) && !c->is_held;
}

/* Marks the old containers, and returns whether the service has to change. Of too many, those that do not run go first. */
static bool find_old(const struct planner *p, struct service_plan *s)
{
	size_t n_kept = 0;

	for (int pass = 0; pass < 2; pass++)
		EACH_CONTAINER (c, p->all) {
			if (!is_of(c, s) || container_runs(c) == pass)
				continue;
			c->is_old = is_stale(c) || n_kept == s->count;
			s->n_old += c->is_old;
			n_kept += !c->is_old;
			s->n_well += !c->is_old && is_well(s, c);
		}
	s->only_shrinks = s->n_well == s->count;
	return s->n_old || s->n_well < s->count || get(s->spec, "provider");
}

static void describe_past(const struct planner *p, struct service_plan *s)
{
	EACH_CONTAINER (c, p->all) {
		const bool is_replaced = is_stale(c) && !plan_discards(p->all, c);

		if (!is_of(c, s))
			continue;
		s->was_running |= container_runs(c);
		s->holds |= is_replaced && container_serves(c);
		s->only_shrinks &= !is_replaced || !s->count;
		if (c->is_backend && !s->was_backend) {
			s->was_backend = true;
			s->old_request = c->request;
		}
		if (is_stale(c) && !s->old_release)
			s->old_release = container_release(c, p->arena);
	}
	s->has_vip = s->was_backend || labels_request(get(s->spec, "labels")) == REQUEST_NAME;
}

/* ---- why a service stops first ---- */

static bool has_fixed_port(json_object *spec)
{
	FOR_ITEMS (port, get(spec, "ports"))
		if (strtol(get_text(port, "published", "0"), nullptr, 10) != 0)
			return true;
	return false;
}

static bool has_fixed_address(json_object *spec)
{
	json_object *networks = get(spec, "networks");
	struct json_object_iter i;

	if (json_object_is_type(networks, json_type_object))
		json_object_object_foreachC (networks, i)
			if (get(i.val, "ipv4_address") || get(i.val, "ipv6_address") ||
				get(i.val, "mac_address"))
				return true;
	return get(spec, "mac_address");
}

static bool shares_namespace(const struct planner *p, const struct service_plan *s)
{
	const char *mode = text_at(s->spec, "network_mode");

	EACH_PLANNED (other, &p->plan)
		if (plan_borrows(other, s) || plan_borrows(s, other))
			return true;
	return strcmp(mode, "host") == 0 || str_starts_with(mode, "container:") ||
	       str_starts_with(mode, "service:");
}

/* Such a link names a container, and a new one has another name. */
static bool has_alias_link(const struct planner *p, const struct service_plan *s)
{
	const char *start = arena_printf(p->arena, "%s:", s->name);

	EACH_PLANNED (other, &p->plan)
		FOR_ITEMS (link, get(other->spec, "links")) {
			const char *text = str_or(json_object_get_string(link), "");

			if (str_starts_with(text, start) &&
				strcmp(text + strlen(start), s->name) != 0)
				return true;
		}
	return false;
}

struct writes {
	bool anywhere, to_declared, to_anonymous;
};

static bool is_named(json_object *spec, const char *path)
{
	FOR_ITEMS (volume, get(spec, "volumes"))
		if (*text_at(volume, "source") && strcmp(text_at(volume, "target"), path) == 0)
			return true;
	return false;
}

static struct writes find_writes(const struct planner *p, const struct service_plan *s)
{
	json_object *image = get(p->images, plan_image(p->config, s->name, p->arena));
	struct writes w = {};

	FOR_ITEMS (volume, get(s->spec, "volumes"))
		w.anywhere |= strcmp(text_at(volume, "type"), "tmpfs") != 0 &&
			      !get_bool(volume, "read_only");
	EACH_CONTAINER (c, p->all)
		FOR_ITEMS (mount, is_of(c, s) ? get(c->details, "Mounts") : nullptr) {
			const char *path = text_at(mount, "Destination"),
				   *type = text_at(mount, "Type");

			if (!get_bool(mount, "RW") || strcmp(type, "tmpfs") == 0)
				continue;
			w.anywhere = true;
			w.to_anonymous |= strcmp(type, "volume") == 0 && !is_named(s->spec, path);
			w.to_declared |= get(get(get(image, "Config"), "Volumes"), path) ||
					 get(get(get(c->details, "Config"), "Volumes"), path);
		}
	return w;
}

static const char *why_stop_first(const struct planner *p, const struct service_plan *s)
{
	const char *order = text_at(get(get(s->spec, "deploy"), "update_config"), "order");
	const bool may_overlap = strcmp(order, "start-first") == 0;
	const struct writes w = find_writes(p, s);
	const struct {
		bool applies;
		const char *reason;
	} rules[] = {
		{s->is_job, "it is a job"},
		{!s->was_running, "none of its containers runs"},
		{strcmp(order, "stop-first") == 0, "its file says so"},
		{*text_at(s->spec, "container_name"), "it has a container_name"},
		{has_fixed_port(s->spec), "it has a fixed port"},
		{has_fixed_address(s->spec), "it has a fixed address"},
		{shares_namespace(p, s), "it shares a namespace, or has volumes_from"},
		{has_alias_link(p, s), "another service has a link to it with an alias"},
		{w.to_declared, "its image declares a volume, as databases do"},
		{w.to_anonymous, "a second container would not get its anonymous volume"},
		{w.anywhere && !may_overlap,
			"it writes to a volume; if two containers may share that, set "
			"deploy.update_config.order: start-first"},
		{!s->has_vip && !may_overlap, "it has no VIP"},
	};

	for (size_t i = 0; i < ARRAY_SIZE(rules); i++)
		if (rules[i].applies)
			return rules[i].reason;
	return nullptr;
}

static void change(const struct planner *p, struct service_plan *s)
{
	s->reason = why_stop_first(p, s);
	s->way = s->reason ? WAY_STOP_FIRST : WAY_BESIDE;
	s->holds &= s->way == WAY_BESIDE;
	s->only_shrinks &= s->way == WAY_BESIDE;
}

/* ---- the order ---- */

/* As `up` does, this runs a job again if anything changes that needs it, also through other services. */
static void repeat_jobs(struct planner *p)
{
	bool *is_needed = arena_array(p->arena, p->plan.n, sizeof(bool));

	for (size_t i = p->plan.n; i-- > 0;) {
		struct service_plan *s = &p->plan.list[i];

		if (s->is_job && is_needed[i])
			change(p, s);
		for (size_t k = 0; k < i && (s->way || is_needed[i]); k++)
			is_needed[k] |= plan_condition(s, &p->plan.list[k]) != nullptr;
	}
}

/* A service that borrows from one that stops first is broken until it is replaced, too. */
static void mark_early(const struct plan *plan, struct service_plan *s)
{
	if (s->is_early)
		return;
	s->is_early = true;
	EACH_PLANNED (other, plan)
		if (plan_condition(s, other) || (s->way && plan_borrows(other, s)))
			mark_early(plan, other);
}

static void number_waves(struct plan *plan)
{
	EACH_PLANNED (s, plan) {
		for (const struct service_plan *need = plan->list; need < s; need++)
			if (plan_condition(s, need))
				s->wave = MAX(s->wave, need->wave + (need->way != WAY_KEEP));
		if (s->way)
			plan->n_waves = MAX(plan->n_waves, s->wave + 1);
	}
}

/* ---- the two steps ---- */

static void choose(const struct plan *plan, struct service_plan *s)
{
	if (s->is_chosen)
		return;
	s->is_chosen = true;
	EACH_PLANNED (other, plan)
		if (plan_condition(s, other) || plan_borrows(other, s))
			choose(plan, other);
}

static bool has_word(json_object *words, const char *wanted)
{
	FOR_ITEMS (word, words)
		if (str_equal(json_object_get_string(word), wanted))
			return true;
	return false;
}

struct plan plan_begin(json_object *config, json_object *named, struct arena *arena)
{
	json_object *services = get(config, "services");
	const size_t n = (size_t)json_object_object_length(services);
	struct planner p = {config, .plan.list = arena_array(arena, n + 1, sizeof(*p.plan.list))};
	struct json_object_iter i;

	json_object_object_foreachC (services, i)
		add_in_order(&p, i.key, n);
	EACH_PLANNED (s, &p.plan) {
		EACH_PLANNED (other, &p.plan)
			s->is_job |= str_equal(
				plan_condition(other, s), "service_completed_successfully");
		if (!length_of(named) || has_word(named, s->name))
			choose(&p.plan, s);
	}
	return p.plan;
}

void plan_decide(struct plan *plan, json_object *config, json_object *images,
	struct containers *all, struct arena *arena)
{
	struct planner p = {config, images, all, arena, *plan};

	EACH_PLANNED (s, plan) {
		bool has_changed;

		if (!s->is_chosen)
			continue;
		s->count = find_count(&p, s);
		has_changed = find_old(&p, s);
		describe_past(&p, s);
		if (has_changed)
			change(&p, s);
	}
	repeat_jobs(&p);
	EACH_PLANNED (s, plan)
		if (s->way == WAY_BESIDE)
			mark_early(plan, s);
	number_waves(plan);
}
