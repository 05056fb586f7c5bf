/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "tools/vipctl/doctor/listed.h"

#include <time.h>

#include "tools/vipctl/answer.h"

/* Returns vipd's list of problems, or NULL if vipd does not run. */
static json_object *list_of(const struct facts *f)
{
	return get(get(f->status, "problems"), "list");
}

static bool has(json_object *problem, const char *key, const char *value)
{
	return strcmp(get_text(problem, key, ""), value) == 0;
}

static enum severity severity_of(json_object *problem)
{
	for (enum severity s = SEVERITY_NOTE; s < _SEVERITY_N; s++)
		if (has(problem, "severity", severity_name(s)))
			return s;
	return SEVERITY_WARNING;
}

static void add(struct findings *out, json_object *problem, const char *evidence, const char *fix)
{
	static const char *const keys[] = {"id", "objects", "nodes", "connections_fail"};
	json_object *finding;

	findings_add(out, severity_of(problem), evidence, get_text(problem, "fix", fix), "%s",
		get_text(problem, "text", "?"));
	finding = json_object_array_get_idx(out->list, get_length(out->list) - 1);
	for (size_t i = 0; i < ARRAY_SIZE(keys); i++)
		if (get(problem, keys[i]))
			json_object_object_add(
				finding, keys[i], json_object_get(get(problem, keys[i])));
}

void listed_add(const struct facts *f, struct findings *out)
{
	FOR_ITEMS (p, list_of(f))
		if (has(p, "check", out->check))
			add(out, p, get_text(p, "evidence", NULL), NULL);
}

void listed_add_rest(const struct facts *f, struct findings *out)
{
	out->check = "vipd";
	out->title = NULL;
	FOR_ITEMS (p, list_of(f)) {
		size_t k = 0;

		while (k < n_checks && !has(p, "check", checks[k].name))
			k++;
		if (k == n_checks)
			add(out, p, get_text(p, "evidence", NULL), NULL);
	}
}

void listed_add_cluster(const struct facts *f, struct findings *out)
{
	json_object *cluster = get(f->status, "cluster");
	json_object *problems = get(cluster, "problems"), *unknown = get(cluster, "unknown");
	char age[32];

	out->check = "cluster";
	if (!get_bool(cluster, "known"))
		findings_add(out, SEVERITY_WARNING, NULL,
			"fix this node first, or run vipctl doctor --all on another one",
			"the problems of the other nodes are not known");
	else if (get_int(cluster, "ok") == get_int(cluster, "nodes"))
		findings_add(out, SEVERITY_OK, NULL, NULL, "%s", get_text(cluster, "summary", "?"));
	FOR_ITEMS (p, problems) {
		double s = (double)(time(NULL) - get_int(p, "since"));
		AUTO_FREE char *since = xasprintf("for %s", time_text(s > 0 ? s : 0, age));

		add(out, p, get_int(p, "since") ? since : NULL, NULL);
	}
	if (get_int(cluster, "more_problems"))
		findings_add(out, SEVERITY_WARNING, NULL,
			"vipctl members shows which nodes have any",
			"there are %" PRId64 " more problems", get_int(cluster, "more_problems"));
	for (size_t i = 0; i < get_length(unknown); i++)
		add(out, json_object_array_get_idx(unknown, i), NULL, "run vipctl doctor there");
}

bool listed_is_well(const struct facts *f, const struct findings *out)
{
	FOR_ITEMS (p, list_of(f))
		if (has(p, "check", out->check) && severity_of(p) >= SEVERITY_WARNING)
			return false;
	return list_of(f) != NULL;
}

bool listed_has(const struct facts *f, const char *id)
{
	for (size_t i = 0; i < get_length(list_of(f)); i++)
		if (has(json_object_array_get_idx(list_of(f), i), "id", id))
			return true;
	return false;
}
