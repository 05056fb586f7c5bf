/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/sources/marathon/apps.h"

#include <errno.h>
#include <stdio.h>

#include "agent/base/array.h"
#include "agent/base/strset.h"
#include "agent/base/util.h"
#include "agent/sources/marathon/checks.h"

#define HASH_FUNCTION STRSET_UTHASH
#include <uthash.h>

enum {
	/* Ids are part of the names of directories, which have at most 255 bytes. */
	ID_MAX = 255,
	PORTS_MAX = 250,
	/* Larger applications have no ports here: reading one must not take more than some tens of milliseconds. With its
	 * health check a task has about 700 bytes and 30 values. */
	APP_BYTES = 8 << 20,
	APP_VALUES = 400000,
	/* Lists within so many seconds count as one, and an application that so many of them lack is forgotten. */
	ROUND = 30,
	ROUNDS_KEPT = 120,
};

struct app {
	UT_hash_handle hh;
	uint32_t round; /* the last one that listed it */
	size_t n_ports;
	uint16_t *ports;
	char *checks; /* checks.h; NULL: none */
	char id[];
};

struct apps {
	struct app *buckets[APPS_BUCKETS];
	size_t n;
	uint64_t changed;
	uint32_t round;
	uint64_t round_ends;
	struct results *results;
	struct apps_left_out left_out, leaving_out; /* of the last whole document, and of the one that comes */
	/* the document */
	struct json *document, *element;
	uint64_t max_document;
	const char *error; /* beside that of `document` */
};

struct ports {
	size_t n;
	uint16_t list[PORTS_MAX];
};

/* ---- the table ---- */

/* The same on all nodes. */
static unsigned int bucket_of(const char *id)
{
	uint32_t h = 2166136261; /* FNV-1a */

	for (; *id; id++)
		h = (h ^ (uint8_t)*id) * 16777619;
	return (h ^ h >> 16) % APPS_BUCKETS;
}

static struct app *find(const struct apps *a, const char *id)
{
	struct app *app;

	HASH_FIND_STR(a->buckets[bucket_of(id)], id, app);
	return app;
}

static void forget(struct apps *a, unsigned int bucket, struct app *app)
{
	HASH_DEL(a->buckets[bucket], app);
	a->n--;
	free(app->ports);
	free(app->checks);
	free(app);
}

static struct app *add(struct apps *a, const char *id)
{
	unsigned int bucket = bucket_of(id);
	size_t n = strlen(id);
	struct app *app;

	if (a->n == APPS_MAX)
		return NULL;
	app = xcalloc(1, sizeof(*app) + n + 1);
	memcpy(app->id, id, n);
	HASH_ADD_KEYPTR(hh, a->buckets[bucket], app->id, n, app);
	a->n++;
	return app;
}

/* True if that is new. */
static bool set(struct apps *a, const char *id, const struct ports *ports, const char *checks)
{
	struct app *app = find(a, id);
	size_t size = ports->n * sizeof(*ports->list);

	if (!app && !(app = add(a, id)))
		return false;
	app->round = a->round;
	if (app->n_ports == ports->n && (size == 0 || memcmp(app->ports, ports->list, size) == 0) &&
		strcmp(str_or(app->checks, ""), str_or(checks, "")) == 0)
		return false;
	free(app->checks);
	app->checks = checks ? xstrdup(checks) : NULL;
	app->ports = xrealloc(app->ports, ports->n + 1, sizeof(*app->ports));
	memcpy(app->ports, ports->list, size);
	app->n_ports = ports->n;
	return true;
}

/* Without blanks, which separate the words of a line. */
static bool is_id(const char *id)
{
	size_t n = 0;

	while ((uint8_t)id[n] > ' ' && id[n] != 0x7f)
		n++;
	return *id == '/' && id[n] == '\0' && n <= ID_MAX;
}

uint16_t apps_port(const struct apps *a, const char *id, size_t index)
{
	const struct app *app = find(a, id);

	return app && index < app->n_ports ? app->ports[index] : 0;
}

struct port_check apps_check(const struct apps *a, const char *id, size_t index)
{
	const struct app *app = find(a, id);

	return checks_find(app ? app->checks : NULL, index);
}

struct results *apps_results(struct apps *a)
{
	return a->results;
}

size_t apps_count(const struct apps *a)
{
	return a->n;
}

struct apps_left_out apps_left_out(const struct apps *a)
{
	return a->left_out;
}

uint64_t apps_take_changed(struct apps *a)
{
	uint64_t changed = a->changed;

	a->changed = 0;
	return changed;
}

/* ---- one application of a document ---- */

static const struct json_value *mappings_of(const struct json_value *app)
{
	const struct json_value *container = json_member(app, "container");
	const struct json_value *old =
		json_member(json_member(container, "docker"), "portMappings");

	/* Marathon 1.5 has moved them. */
	return old && old->n ? old : json_member(container, "portMappings");
}

/* Whether containers have ports of their own. */
static bool is_mapped(const struct json_value *app)
{
	const struct json_value *ip = json_member(app, "ipAddress");
	const char *network = json_text(
		json_member(json_member(json_member(app, "container"), "docker"), "network"));
	bool mapped = (ip && ip->n) ||
		      (network && (strcmp(network, "USER") == 0 || strcmp(network, "BRIDGE") == 0));

	JSON_EACH (n, json_member(app, "networks")) {
		const char *mode = json_text(json_member(n, "mode"));

		mapped = !mode || strcmp(mode, "host") != 0;
	}
	return mapped;
}

static void add_port(struct ports *ports, const struct json_value *port)
{
	int64_t n = json_count(port, UINT16_MAX);

	if (ports->n < PORTS_MAX)
		ports->list[ports->n++] = n > 0 ? (uint16_t)n : 0;
}

/* As Marathon-LB takes them: of the port mappings, else of the port definitions, else the list of before Marathon 1.0. */
static void read_ports(const struct json_value *app, struct ports *ret)
{
	const struct json_value *definitions = json_member(app, "portDefinitions");
	bool any = false;

	ret->n = 0;
	if (is_mapped(app)) {
		JSON_EACH (m, mappings_of(app)) {
			add_port(ret, json_member(m, "servicePort"));
			any |= ret->list[ret->n - 1] != 0;
		}
	}
	if (any)
		return;
	ret->n = 0;
	JSON_EACH (d, definitions)
		add_port(ret, json_member(d, "port"));
	if (!definitions)
		JSON_EACH (p, json_member(app, "ports"))
			add_port(ret, p);
}

/* One that cannot be read is its owner's mistake, and keeps the ports that it had. */
static int take_app(void *userdata, const struct json_element *e)
{
	struct apps *a = userdata;
	const struct json_value *app;
	AUTO_FREE char *checks = NULL;
	struct ports ports;
	const char *id;

	if (e->n_bytes == 0 || json_read(a->element, e->bytes, e->n_bytes, &app) < 0) {
		a->leaving_out.n_unread++;
		return 0;
	}
	id = json_text(json_member(app, "id"));
	if (!id || !is_id(id))
		return 0;
	read_ports(app, &ports);
	results_take_app(a->results, id, app);
	checks = ports.n ? checks_write(app) : NULL;
	if (set(a, id, &ports, checks))
		a->changed |= UINT64_C(1) << bucket_of(id);
	else if (!find(a, id))
		a->leaving_out.n_beyond_max++;
	return 0;
}

/* ---- documents ---- */

static int fail(struct apps *a, const char *error)
{
	a->error = error;
	return -EBADMSG;
}

void apps_begin(struct apps *a, uint64_t max_document)
{
	json_restart(a->document);
	a->max_document = max_document;
	a->error = NULL;
	a->leaving_out = (struct apps_left_out){0};
}

int apps_feed(struct apps *a, const char *bytes, size_t n)
{
	if (a->error)
		return -EBADMSG;
	if (json_position(a->document) + n > a->max_document)
		return fail(a, "it is larger than max_document");
	return json_feed(a->document, bytes, n);
}

static void forget_old(struct apps *a, unsigned int bucket)
{
	struct app *app, *next;

	HASH_ITER (hh, a->buckets[bucket], app, next) {
		if (a->round - app->round <= ROUNDS_KEPT)
			continue;
		forget(a, bucket, app);
		a->changed |= UINT64_C(1) << bucket;
	}
}

int apps_finish(struct apps *a, uint64_t now)
{
	const struct json_value *document, *list;

	if (a->error || json_finish(a->document, &document) < 0)
		return -EBADMSG;
	list = json_member(document, "apps");
	if (!list || list->kind != JSON_ARRAY)
		return fail(a, "it has no list of applications");
	a->left_out = a->leaving_out;
	results_finish(a->results, now);
	if (now < a->round_ends && a->round_ends - now <= ROUND)
		return 0;
	a->round_ends = now + ROUND;
	a->round++;
	forget_old(a, a->round % APPS_BUCKETS); /* one at a time, since there can be many */
	return 0;
}

const char *apps_error(const struct apps *a)
{
	return a->error ? a->error : json_error(a->document);
}

/* ---- buckets as text ---- */

#define CHECK "check"

static int cmp_id(const void *a, const void *b)
{
	return strcmp((*(const struct app *const *)a)->id, (*(const struct app *const *)b)->id);
}

/* Sorted, so that nodes that know the same write the same. */
size_t apps_write(const struct apps *a, unsigned int bucket, char *text, size_t max, size_t *ret_n_left_out)
{
	const struct app **list = NULL;
	size_t n = 0, length = 0, n_left_out = 0;
	char *at = text;

	/* If there is no room for all, a flood of new ones replaces none of the others. */
	for (const struct app *app = a->buckets[bucket]; app; app = app->hh.next) {
		length += strlen(app->id) + 6 * app->n_ports + 2; /* and a NUL */
		length += app->checks ? strlen(CHECK) + strlen(app->checks) + 1 : 0;
		if (app->n_ports && length > max)
			n_left_out++;
		else if (app->n_ports)
			*ARRAY_ADD(list, n) = app;
	}
	if (ret_n_left_out)
		*ret_n_left_out = n_left_out;
	if (n)
		qsort(list, n, sizeof(*list), cmp_id);
	for (size_t i = 0; i < n; i++) {
		if (list[i]->checks)
			at += sprintf(at, CHECK "%s\n", list[i]->checks);
		at = stpcpy(at, list[i]->id);
		for (size_t k = 0; k < list[i]->n_ports; k++)
			at += sprintf(at, " %u", list[i]->ports[k]);
		*at++ = '\n';
	}
	free(list);
	return (size_t)(at - text);
}

/* "ID PORT PORT..." False: it is no such line. */
static bool read_line(char *line, const char **ret_id, struct ports *ret)
{
	char *save = NULL, *end;

	ret->n = 0;
	*ret_id = strtok_r(line, " ", &save);
	for (char *p = strtok_r(NULL, " ", &save); p; p = strtok_r(NULL, " ", &save)) {
		unsigned long port = strtoul(p, &end, 10);

		if (*end || port > UINT16_MAX || ret->n == PORTS_MAX)
			return false;
		ret->list[ret->n++] = (uint16_t)port;
	}
	return *ret_id && is_id(*ret_id);
}

bool apps_add(struct apps *a, unsigned int bucket, const char *text, size_t n, bool replace)
{
	AUTO_FREE char *copy = xstrndup(text, n);
	const char *checks = NULL; /* of the line before */
	char *save = NULL;
	bool changed = false;

	for (char *line = strtok_r(copy, "\n", &save); line; line = strtok_r(NULL, "\n", &save)) {
		struct ports ports;
		const char *id;

		if (strncmp(line, CHECK " ", strlen(CHECK " ")) == 0) {
			checks = line + strlen(CHECK);
			continue;
		}
		if (read_line(line, &id, &ports) && bucket_of(id) == bucket &&
			(replace || !find(a, id)))
			changed |= set(a, id, &ports, checks);
		checks = NULL;
	}
	return changed;
}

bool apps_read(struct apps *a, unsigned int bucket, const char *text, size_t n)
{
	struct app *app, *next;
	bool changed;

	for (app = a->buckets[bucket]; app; app = app->hh.next)
		app->round = a->round + 1; /* a mark: not in the text */
	changed = apps_add(a, bucket, text, n, true);
	HASH_ITER (hh, a->buckets[bucket], app, next) {
		if (app->round == a->round)
			continue;
		changed |= app->n_ports > 0;
		forget(a, bucket, app);
	}
	return changed;
}

/* ---- life ---- */

struct apps *apps_new(void)
{
	static const char *const element_keys[] = {"apps", NULL}, *const read_keys[] = {NULL};
	struct apps *a = xcalloc(1, sizeof(*a));

	a->document = json_new(&(struct json_options){.element_keys = element_keys,
		.read_keys = read_keys,
		.element_ready = take_app,
		.userdata = a,
		.element = APP_BYTES});
	a->results = results_new();
	a->element = json_new(&(struct json_options){.values = APP_VALUES});
	return a;
}

struct apps *apps_free(struct apps *a)
{
	for (unsigned int i = 0; a && i < APPS_BUCKETS; i++) {
		struct app *app, *next;

		HASH_ITER (hh, a->buckets[i], app, next)
			forget(a, i, app);
	}
	if (a) {
		json_free(a->document);
		json_free(a->element);
		results_free(a->results);
	}
	free(a);
	return NULL;
}
