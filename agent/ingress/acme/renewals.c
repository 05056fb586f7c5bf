/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/ingress/acme/renewals.h"

#include <inttypes.h>
#include <stdio.h>

#include "agent/ingress/acme/certificate.h"

void renewals_each(const struct facts *f,
	void (*each)(void *userdata, const char *host, uint32_t number, size_t rank),
	void *userdata)
{
	size_t n, rank = 0;
	const uint8_t *bytes = facts_get(f, DOCUMENT_OF_CLUSTER, RENEWALS_REQUESTS, &n);
	AUTO_FREE char *text = bytes ? xstrndup((const char *)bytes, n) : NULL;
	char *rest = text, *line;

	while (rank < RENEWALS_MAX && (line = strsep(&rest, "\n"))) {
		const char *host = strsep(&line, " ");
		unsigned long long number = strtoull(str_or(line, ""), NULL, 10);

		if (certificate_is_host(host) && number > 0 && number < UINT32_MAX)
			each(userdata, host, (uint32_t)number, rank++);
	}
}

struct search {
	const char *host;
	/* `number` belongs to the renewal request for `host`, and `greatest` is the highest number of any request. */
	uint32_t number, greatest;
	/* Unless this is NULL, the requests for all other hosts are written to it. */
	FILE *others;
};

static void look_at_request(void *userdata, const char *host, uint32_t number, size_t rank)
{
	struct search *s = userdata;

	if (number > s->greatest)
		s->greatest = number;
	if (strcmp(host, s->host) == 0)
		s->number = number;
	else if (s->others && rank + 1 < RENEWALS_MAX)
		fprintf(s->others, "%s %" PRIu32 "\n", host, number);
}

/* Asks all nodes to renew the certificate for `host`, and returns the request's number or a negative errno. The number
 * is at least the time in seconds. So numbers keep growing even if all nodes lose the list of requests. */
int64_t renewals_ask(struct facts *f, const char *host)
{
	AUTO_FREE char *others = NULL, *text = NULL;
	uint32_t number = (uint32_t)(wall_us() / 1000000);
	size_t n;
	struct search s = {.host = host, .others = xopen_memstream(&others, &n)};
	int r;

	renewals_each(f, look_at_request, &s);
	fclose(s.others);
	if (number <= s.greatest)
		number = s.greatest + 1;
	text = xasprintf("%s %" PRIu32 "\n%s", host, number, others);
	r = facts_write(f, RENEWALS_REQUESTS, facts_version(f, RENEWALS_REQUESTS),
		(const uint8_t *)text, strlen(text));
	return r < 0 ? (int64_t)r : (int64_t)number;
}

void renewals_answer(
	json_object *answers, const char *host, uint32_t number, bool done, const char *error)
{
	json_object *o = json_object_new_object();

	json_object_object_add(o, "number", json_object_new_int64(number));
	json_object_object_add(o, "done", json_object_new_boolean(done));
	if (error)
		json_object_object_add(o, "error", json_object_new_string(error));
	json_object_object_add(answers, host, o);
}

/* Counts one node as done or as waiting, by its answer to the request to renew the certificate for `host`. A node that
 * answers an earlier request has not heard of the latest one yet, and so is waiting. `answers` can be any JSON, or
 * NULL. */
static void count(struct renewal_state *state, json_object *answers, const char *host)
{
	json_object *o = json_object_object_get(answers, host);
	bool heard = json_object_get_int64(json_object_object_get(o, "number")) >= state->number;
	const char *error = json_object_get_string(json_object_object_get(o, "error"));

	if (!o)
		return;
	if (heard && json_object_get_boolean(json_object_object_get(o, "done"))) {
		state->n_done++;
		return;
	}
	state->n_waiting++;
	if (heard && error && !state->error)
		state->error = xstrdup(error);
}

struct renewal_state renewals_state(
	const struct facts *f, struct cluster *cluster, json_object *own, const char *host)
{
	const struct liveness *nodes = cluster_liveness(cluster);
	struct search s = {.host = host};
	struct renewal_state state = {0};

	renewals_each(f, look_at_request, &s);
	state.number = s.number;
	count(&state, own, host);
	for (const struct overlay_node *node = NULL; (node = liveness_next(nodes, node));) {
		size_t n;
		const uint8_t *bytes = facts_get(f, node->id, RENEWALS_ANSWERS, &n);
		AUTO_FREE char *text = bytes ? xstrndup((const char *)bytes, n) : NULL;
		json_object *answers = text ? json_tokener_parse(text) : NULL;

		if (node->id != cluster_id(cluster) && node->status == GOSSIP_STATUS_UP)
			count(&state, answers, host);
		json_object_put(answers);
	}
	return state;
}
