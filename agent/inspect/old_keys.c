/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/inspect/old_keys.h"

#include <json-c/json_pointer.h>

#include "agent/inspect/findings.h"
#include "agent/inspect/put.h"
#include "agent/table/reject.h"

/* Converts the severity of a step of `vipctl why` to the value of the legacy key "mark": "ok", "note" or "bad". Only an
 * error becomes "bad", because old clients take a bad step for the reason of a failure. */
static json_object *mark(json_object *severity)
{
	const char *name = json_object_get_string(severity);

	if (strcmp(name, severity_name(SEVERITY_ERROR)) == 0)
		return json_object_new_string("bad");
	return json_object_new_string(
		strcmp(name, severity_name(SEVERITY_OK)) == 0 ? "ok" : "note");
}

static bool is_about_label(enum reject_reason reason)
{
	return reason == REJECT_LABEL || reason == REJECT_PORT || reason == REJECT_BUDGET ||
	       reason == REJECT_UNPUBLISHED || reason == REJECT_ROUTER;
}

/* Converts the counts of rejections to the legacy format {"count": 3, "by_reason": {"no such agent": 3}}. With
 * `labels` it counts rejected labels, and otherwise rejected tasks. */
static json_object *left_out(json_object *counts, bool labels)
{
	json_object *o = json_object_new_object(), *by_reason = json_object_new_object();
	uint64_t sum = 0;

	for (enum reject_reason reason = 0; reason < _REJECT_N; reason++) {
		const char *text = reject_text(reason);
		uint64_t n = json_object_get_uint64(json_object_object_get(counts, text));

		if (n > 0 && is_about_label(reason) == labels) {
			put_int(by_reason, text, n);
			sum += n;
		}
	}
	put_int(o, "count", sum);
	json_object_object_add(o, "by_reason", by_reason);
	return o;
}

static json_object *tasks_left_out(json_object *counts)
{
	return left_out(counts, false);
}

static json_object *labels_left_out(json_object *counts)
{
	return left_out(counts, true);
}

/* These JSON keys of earlier releases are still added to answers, for old clients. `key` and `from` are JSON
 * pointers (RFC 6901). */
static const struct old_key {
	enum old_keys_object kind;
	const char *key;
	/* The value is copied from this place in the source object. With NULL, `otherwise` is always used. */
	const char *from;
	/* This JSON text is the value if `from` is missing or null. NULL stands for JSON's null. */
	const char *otherwise;
	/* This function converts the value to the old format. With NULL, the value is copied unchanged. */
	json_object *(*convert)(json_object *value);
} old_keys[] = {
	/* These defaults apply if this node manages no firewall rules, or no network namespaces. */
	{OLD_KEYS_STATUS, "/firewall/ok", NULL, "false"},
	{OLD_KEYS_STATUS, "/firewall/checks", NULL, "0"},
	{OLD_KEYS_STATUS, "/firewall/writes", NULL, "0"},
	{OLD_KEYS_STATUS, "/firewall/repairs", NULL, "0"},
	{OLD_KEYS_STATUS, "/namespaces/registered", NULL, "0"},
	{OLD_KEYS_STATUS, "/namespaces/visits", NULL, "0"},
	{OLD_KEYS_STATUS, "/namespaces/audits", NULL, "0"},
	{OLD_KEYS_STATUS, "/namespaces/steps", NULL, "0"},
	{OLD_KEYS_STATUS, "/namespaces/repairs", NULL, "0"},
	{OLD_KEYS_STATUS, "/namespaces/removed", NULL, "0"},
	{OLD_KEYS_STATUS, "/namespaces/busy", NULL, "0"},
	{OLD_KEYS_STATUS, "/namespaces/busy_for", NULL, "-1"},
	{OLD_KEYS_STATUS, "/namespaces/oldest_visit", NULL, "-1"},

	{OLD_KEYS_TASKS, "/source", "/source"},
	{OLD_KEYS_TASKS, "/publisher", "/publisher"},
	{OLD_KEYS_TASKS, "/version", "/table/changes"},
	{OLD_KEYS_TASKS, "/seen", "/table/tasks"},
	{OLD_KEYS_TASKS, "/with_vips", "/table/tasks_with_vips"},
	{OLD_KEYS_TASKS, "/tasks_skipped", "/table/rejected_by_reason", NULL, tasks_left_out},
	{OLD_KEYS_TASKS, "/labels_rejected", "/table/rejected_by_reason", NULL, labels_left_out},

	/* vipd no longer has this counter, so its value is always null. */
	{OLD_KEYS_LINKS, "/gossip/severed_by_peer"},

	{OLD_KEYS_WHY, "/verdict", "/problem", "\"nothing stands in its way\""},
	{OLD_KEYS_WHY, "/mend", "/fix"},
	{OLD_KEYS_WHY_STEP, "/stage", "/check"},
	{OLD_KEYS_WHY_STEP, "/mark", "/severity", NULL, mark},
	{OLD_KEYS_WHY_STEP, "/mend", "/fix"},
	{OLD_KEYS_FINDING, "/mend", "/fix"},
};

/* Returns a new reference to the value of the legacy key `k`, taken from `source` or from the key's default. NULL
 * stands for JSON's null. */
static json_object *value_of(const struct old_key *k, json_object *source)
{
	json_object *value = NULL;

	if (k->from && json_pointer_get(source, k->from, &value) == 0 && value)
		return k->convert ? k->convert(value) : json_object_get(value);
	return k->otherwise ? json_tokener_parse(k->otherwise) : NULL;
}

void old_keys_add(json_object *o, enum old_keys_object kind, json_object *source)
{
	for (size_t i = 0; i < ARRAY_SIZE(old_keys); i++) {
		const struct old_key *k = &old_keys[i];
		json_object *value;

		if (k->kind != kind || json_pointer_get(o, k->key, NULL) == 0)
			continue;
		value = value_of(k, source);
		if (json_pointer_set(&o, k->key, value) < 0)
			json_object_put(value);
	}
}
