/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/inspect/views/view_sources.h"

#include "agent/inspect/metrics.h"
#include "agent/inspect/put.h"

static const char *state_of(const struct source *s)
{
	if (source_is_remembered(s))
		return "remembered";
	return s->knowledge == KNOWLEDGE_COMPLETE ? "complete" : "unknown";
}

static json_object *locals_view(const struct daemon *d)
{
	json_object *list = json_object_new_array();
	struct local_status locals[LOCALS_MAX];

	for (size_t i = 0, n = locals_status(d->intake.locals, locals); i < n; i++) {
		json_object *o = json_object_new_object();

		put_string(o, "name", locals[i].name);
		put_string(o, "state", locals[i].state);
		put_int(o, "services", locals[i].n_services);
		put_string(o, "problem", locals[i].problem);
		json_object_array_add(list, o);
	}
	return list;
}

/* Returns the services that count as healthy by an earlier result, although their latest health check did not confirm
 * it. Only a trusted reader, who asks at the control socket, gets the check's output. */
static json_object *doubts_view(const struct daemon *d, bool trusted)
{
	size_t n;
	AUTO_FREE struct check_result *list = services_checks(d->intake.services, &n);
	json_object *o = json_object_new_object();

	for (size_t i = 0; i < n; i++) {
		AUTO_FREE char *key = xasprintf("%s:%u", list[i].name, list[i].port);

		if (list[i].last == OFFERED_PASSES && list[i].latest)
			put_string(o, key,
				trusted ? list[i].latest : str_or(list[i].gist, "no new result"));
	}
	return o;
}

void view_put_sources(json_object *status, const struct daemon *d, bool trusted)
{
	const struct mistakes *m = services_mistakes(d->intake.services);
	json_object *sources = json_object_new_array(), *mistakes = json_object_new_array();
	json_object *files = json_object_new_object();

	for (size_t i = 0; i < d->intake.n_sources; i++) {
		const struct source *s = d->intake.sources[i];
		json_object *o = json_object_new_object();

		put_string(o, "name", s->name);
		put_string(o, "state", state_of(s));
		put_seconds(o, "memory_age", source_is_remembered(s) ? (double)source_age(s) : -1);
		json_object_array_add(sources, o);
	}
	for (size_t i = 0; i < m->n; i++) {
		json_object *o = json_object_new_object();

		put_string(o, "file", m->list[i].path);
		put_int(o, "line", m->list[i].line);
		put_string(o, "text", m->list[i].text);
		json_object_array_add(mistakes, o);
	}
	json_object_object_add(files, "mistakes", mistakes);
	json_object_object_add(files, "doubts", doubts_view(d, trusted));
	put_int(files, "kept", services_count_kept(d->intake.services));
	json_object_object_add(status, "sources", sources);
	json_object_object_add(status, "local_sources", locals_view(d));
	json_object_object_add(status, "service_files", files);
}

/* Returns whether an earlier mistake has the same file and line as mistake `at`. Both would give the same sample,
 * and Prometheus forbids duplicates. */
static bool is_repeated(const struct mistakes *m, size_t at)
{
	for (size_t i = 0; i < at; i++)
		if (m->list[i].line == m->list[at].line &&
			strcmp(m->list[i].path, m->list[at].path) == 0)
			return true;
	return false;
}

void view_source_metrics(FILE *f, const struct daemon *d)
{
	static const char complete[] = "vipd_source_complete";
	static const char age[] = "vipd_source_memory_age_seconds";
	static const char mistake[] = "vipd_service_file_mistake";
	static const char local[] = "vipd_local_source_ok";
	const struct intake *in = &d->intake;
	struct local_status locals[LOCALS_MAX];
	const struct mistakes *m = services_mistakes(in->services);

	metrics_head(f, complete, "gauge", "1 once the source has told all that it has.");
	for (size_t i = 0; i < in->n_sources; i++)
		metrics_sample(f, complete, in->sources[i]->knowledge == KNOWLEDGE_COMPLETE,
			"source", in->sources[i]->name, NULL);
	metrics_head(f, age, "gauge",
		"Time since the memory that stands in for the source was confirmed; -1: none "
		"does.");
	for (size_t i = 0; i < in->n_sources; i++)
		metrics_sample(f, age,
			source_is_remembered(in->sources[i]) ? (double)source_age(in->sources[i])
							     : -1,
			"source", in->sources[i]->name, NULL);
	metrics_head(f, local, "gauge",
		"1 while vipd follows all services of Nomad, Consul or Docker on this node.");
	for (size_t i = 0, n = locals_status(in->locals, locals); i < n; i++)
		metrics_sample(f, local, !locals[i].problem, "source", locals[i].name, NULL);
	metrics_head(f, mistake, "gauge", "1 for each line of a service file that has a mistake.");
	for (size_t i = 0; i < m->n; i++) {
		AUTO_FREE char *line = xasprintf("%u", m->list[i].line);

		if (!is_repeated(m, i))
			metrics_sample(f, mistake, 1, "file", m->list[i].path, "line", line, NULL);
	}
}
