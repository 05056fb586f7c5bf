/* SPDX-License-Identifier: GPL-2.0-or-later */
/* vipctl pool: the pools of the cluster, and documents for them. */
#include "agent/base/disarm.h"
#include "agent/base/node.h"
#include "agent/base/text.h"
#include "agent/base/util.h"
#include "agent/ingress/haproxy/folder.h"
#include "agent/ingress/haproxy/named_files.h"
#include "agent/ingress/pool/packed.h"
#include "agent/ingress/pool/report.h"
#include "answer.h"
#include "client.h"
#include "distance.h"
#include "columns.h"
#include "host_names.h"
#include "pool_state.h"
#include "vipctl.h"

#include <errno.h>
#include <fcntl.h>
#include <json-c/json.h>
#include <stdio.h>
#include <sys/param.h>

/* How long a change waits for the nodes that should run it. HAProxy may have to wait for 3 s between two reloads. */
#define PATIENCE (5 * NSEC_PER_SEC)
#define INTERVAL_US 50000
/* Stands for the ports that a node chooses; the first one that needs no privilege. */
#define FIRST_FREE_PORT 1024

/* ---- documents ---- */

/* The file's text; NULL: told. Caller frees. */
static char *read_file(const char *path, size_t *ret_n)
{
	AUTO_CLOSE int fd =
		strcmp(path, "-") == 0 ? dup(STDIN_FILENO) : open(path, O_RDONLY | O_CLOEXEC);
	AUTO_FREE char *error = NULL;
	char *text = fd < 0 ? NULL : text_read(fd, POOL_BYTES_MAX, &error);

	if (text)
		*ret_n = strlen(text);
	else
		fprintf(stderr, "vipctl: %s: %s\n", path, str_or(error, strerror(errno)));
	return text;
}

static void tell(const char *path, const char *what)
{
	fprintf(stderr, "vipctl: %s: ", path);
	print_disarmed(what, stderr);
	fputc('\n', stderr);
}

/* NULL: told. `path` is for errors. */
static struct pool *parse_pool(const char *path, const char *text, size_t n)
{
	AUTO_FREE char *error = NULL;
	struct pool *p = pool_parse_new(text, n, &error);

	if (p)
		error = packed_check(text);
	if (!error)
		return p;
	tell(path, error);
	return pool_free(p);
}

/* NULL: told. */
static struct pool *read_pool(const char *path)
{
	size_t n;
	AUTO_FREE char *text = read_file(path, &n);

	return text ? parse_pool(path, text, n) : NULL;
}

static bool has_port(const struct pool_haproxy *h, int port)
{
	bool found = h->stats->port == port;

	for (size_t i = 0; i < h->n_frontends; i++)
		found |= h->frontends[i].port == port;
	return found;
}

/* Gives those without a port the next one that the pool does not use. */
static void choose_ports(struct pool_haproxy *h)
{
	int next = FIRST_FREE_PORT;

	for (size_t i = 0; i <= h->n_frontends; i++) {
		int *port = i < h->n_frontends ? &h->frontends[i].port : &h->stats->port;

		while (!*port && has_port(h, next))
			next++;
		if (!*port)
			*port = next;
	}
}

static char *config_of(const struct pool *p)
{
	AUTO_FREE char *stats = haproxy_config_shared(&haproxy_settings_default, &p, 1);
	AUTO_FREE char *own = haproxy_config_pool(&haproxy_settings_default, p, NULL);

	return xasprintf("%s%s", stats, own);
}

/* ---- check ---- */

/* What HAProxy says against the pool; NULL: nothing, or it is not installed. Caller frees. */
static char *ask_haproxy(const struct pool *p)
{
	struct haproxy_settings settings = haproxy_settings_default;
	AUTO_FREE char *folders = xasprintf("%s:/usr/sbin", str_or(getenv("PATH"), ""));
	char *rest = folders, *folder;

	settings.offline = true;
	while ((folder = strsep(&rest, ":"))) {
		AUTO_FREE char *program = xasprintf("%s/haproxy", folder);

		settings.program = program;
		if (*folder == '/' && access(program, X_OK) == 0)
			return folder_check_pool(&settings, p);
	}
	return NULL;
}

static int run_check(const struct options *o, const char *path)
{
	AUTO_FREE char *global = NULL, *own = NULL, *refusal = NULL, *error = NULL;
	struct pool *p = read_pool(path);

	if (!p)
		return STATUS_FAILED;
	for (size_t i = 0; i < p->n_warnings; i++)
		tell(path, p->warnings[i]);
	choose_ports(p->haproxy);
	error = named_files_check(&haproxy_settings_default, p);
	if (!error && (refusal = ask_haproxy(p)))
		error = xasprintf("HAProxy refuses it: %s", refusal);
	if (error) {
		tell(path, error);
	} else if (o->json) {
		print_disarmed_json(pool_to_json(p), stdout);
		putchar('\n');
	} else {
		global = haproxy_config_global(&haproxy_settings_default, NULL);
		own = config_of(p);
		fputs(global, stdout);
		fputs(own, stdout);
	}
	pool_free(p);
	return error ? STATUS_FAILED : 0;
}

/* ---- diff ---- */

static bool print_difference(const char *path, json_object *old, json_object *new);

static void print_value(json_object *value)
{
	print_disarmed_json(
		json_object_to_json_string_ext(value, JSON_C_TO_STRING_NOSLASHESCAPE), stdout);
}

static bool print_change(const char *path, json_object *old, json_object *new)
{
	printf("%s: ", path);
	if (old)
		print_value(old);
	fputs(!old ? "added " : new ? " becomes " : " removed", stdout);
	if (new)
		print_value(new);
	putchar('\n');
	return true;
}

static bool print_member(const char *path, const char *key, json_object *old, json_object *new)
{
	AUTO_FREE char *member = xasprintf("%s%s%s", path, *path ? "." : "", key);

	return print_difference(member, old, new);
}

static bool print_object_difference(const char *path, json_object *old, json_object *new)
{
	bool differs = false;

	json_object_object_foreach(old, key, value) differs |=
		print_member(path, key, value, json_object_object_get(new, key));
	json_object_object_foreach(
		new, new_key, new_value) if (!json_object_object_get(old, new_key)) differs |=
		print_member(path, new_key, NULL, new_value);
	return differs;
}

static bool print_list_difference(const char *path, json_object *old, json_object *new)
{
	size_t n_old = json_object_array_length(old), n_new = json_object_array_length(new);
	bool differs = false;

	for (size_t i = 0; i < n_old || i < n_new; i++) {
		AUTO_FREE char *item = xasprintf("%s[%zu]", path, i);

		differs |= print_difference(
			item, json_object_array_get_idx(old, i), json_object_array_get_idx(new, i));
	}
	return differs;
}

/* One line for each value that is not the same; false: there is none. */
static bool print_difference(const char *path, json_object *old, json_object *new)
{
	if (json_object_equal(old, new))
		return false;
	if (json_object_is_type(old, json_type_object) &&
		json_object_is_type(new, json_type_object))
		return print_object_difference(path, old, new);
	if (json_object_is_type(old, json_type_array) && json_object_is_type(new, json_type_array))
		return print_list_difference(path, old, new);
	return print_change(path, old, new);
}

/* Another choice of tasks changes only what is in the slots. */
static bool needs_reload(struct pool *old, struct pool *new)
{
	AUTO_FREE char *old_config = NULL, *new_config = NULL;

	choose_ports(old->haproxy);
	choose_ports(new->haproxy);
	old_config = config_of(old);
	new_config = config_of(new);
	return strcmp(old_config, new_config) != 0;
}

static int compare(struct pool *old, struct pool *new)
{
	json_object *old_json = json_tokener_parse(pool_to_json(old));
	json_object *new_json = json_tokener_parse(pool_to_json(new));
	bool differs;

	/* Otherwise "diff || update" would publish the routers that wait, although nobody has changed the file. */
	json_object_object_del(old_json, POOL_LABEL_KEY);
	json_object_object_del(new_json, POOL_LABEL_KEY);
	differs = print_difference("", old_json, new_json);
	if (differs)
		puts(needs_reload(old, new) ? "HAProxy has to reload."
					    : "HAProxy does not have to reload.");
	json_object_put(old_json);
	json_object_put(new_json);
	return differs;
}

static int run_diff_files(const char *old_path, const char *new_path)
{
	struct pool *old = read_pool(old_path), *new = read_pool(new_path);
	int status = old && new ? compare(old, new) : STATUS_FAILED;

	pool_free(old);
	pool_free(new);
	return status;
}

/* ---- the pools of the cluster ---- */

/* With Mesos the tables have the words of Edge-LB. */
static bool has_mesos(const struct options *o)
{
	AUTO_JSON json_object *status = client_get(o->socket, "/v1/status", "");

	return !is_without_mesos(status);
}

static int run_list(const struct options *o)
{
	static const char *const headings[] = {"NAME", "APIVERSION", "COUNT", "ROLE", "PORTS"};
	json_object *pools = NULL;
	int status = ask_pools(o, !o->json, &pools);
	struct columns *c;
	bool mesos;

	if (status)
		return status;
	if (o->json) {
		print_json(pools);
		json_object_put(pools);
		return 0;
	}
	mesos = has_mesos(o);
	c = columns_new(5, headings);
	for (size_t i = 0; i < get_length(pools); i++) {
		json_object *pool = json_object_array_get_idx(pools, i), *d = get(pool, "document");
		const char *role = get_text(d, "role", "?");
		AUTO_FREE char *ports =
			xasprintf("%" PRId64, get_int(get(get(d, "haproxy"), "stats"), "bindPort"));

		FOR_ITEMS (f, get(get(d, "haproxy"), "frontends")) {
			char *longer = xasprintf("%s, %" PRId64, ports, get_int(f, "bindPort"));

			free(ports);
			ports = longer;
		}
		columns_add(c, "%s", get_text(pool, "name", "?"));
		columns_add(c, "%s", get_text(d, "apiVersion", "?"));
		columns_add(c, "%" PRId64, get_int(d, "count"));
		columns_add(c, "%s", !mesos && strcmp(role, POOL_PUBLIC) == 0 ? "(public)" : role);
		columns_add(c, "%s", ports);
	}
	columns_print(c, stdout, 0);
	json_object_put(pools);
	return 0;
}

/* Which node has an address of the pool. False: none has it, or its provider refuses. */
static bool show_address(json_object *pool, size_t which)
{
	AUTO_FREE char *address = xstrdup(get_text(get(pool, "document"), pool_address_names[which], ""));
	json_object *instances = get(pool, "instances");
	bool found = false, refused = false, is_beyond = false;

	address[strcspn(address, "/")] = '\0';
	if (!*address)
		return true;
	putchar('\n');
	FOR_ITEMS (instance, instances) {
		const struct pool_report report = pool_report_read(instance);
		const struct address_report a = report.addresses[which];
		const char *error = a.error;
		const char *host = get_text(instance, "host", "?");

		is_beyond |= report.holder_beyond != NULL;
		if (!a.holds.family)
			continue;
		if (get_bool(instance, "silent"))
			printf("%s had the address %s before it fell silent.\n", host, address);
		else
			printf("%s has the address %s%s%s\n", host, address, error ? ", but " : ".",
				str_or(error, ""));
		refused |= error != NULL;
		found = true;
	}
	if (!found)
		printf("No node %shas the address %s.\n", is_beyond ? "that is reached " : "", address);
	FOR_ITEMS (instance, instances) {
		const struct address_report a = pool_report_read(instance).addresses[which];

		if (a.error && !a.holds.family)
			printf("%s cannot take it: %s\n", get_text(instance, "host", "?"), a.error);
	}
	return found && !refused;
}

static bool show_addresses(json_object *pool)
{
	bool well = true;

	for (size_t i = 0; i < POOL_N_ADDRESSES; i++)
		well &= show_address(pool, i);
	return well;
}

/* Applications that wait for their port on this node. */
static void show_closed(json_object *instance)
{
	json_object *closed = pool_report_read(instance).faults.closed;

	if (!closed)
		return;
	putchar('\n');
	json_object_object_foreach(closed, application, text)
	{
		(void)application;
		printf("%s cannot open %s.\n", get_text(instance, "host", "?"),
			json_object_get_string(text));
	}
}

/* Backends and applications with this kind of fault on a node. Returns how many. */
static int show_faults(json_object *instance, json_object *faults)
{
	if (!does_run(instance) || !faults)
		return 0;
	putchar('\n');
	json_object_object_foreach(faults, name, why)
	{
		printf("%s on %s: %s.\n", name, get_text(instance, "host", "?"),
			json_object_get_string(why));
	}
	return json_object_object_length(faults);
}

static void show_old_processes(json_object *instance)
{
	int64_t n = (int64_t)pool_report_read(instance).old_processes;

	if (n > 0)
		printf("\nHAProxy on %s has %" PRId64 " old process%s, for connections from before a reload.\n",
			get_text(instance, "host", "?"), n, n == 1 ? "" : "es");
}

static void show_server_errors(json_object *instance)
{
	FOR_ITEMS (item, pool_report_read(instance).server_errors) {
		const struct server_errors e = server_errors_read(item);
		AUTO_FREE char *text = server_errors_say(&e, get_text(instance, "host", "?"));

		printf("%s%s.\n", item_i ? "" : "\n", text);
	}
}

static int show_status(const struct options *o, json_object *pool)
{
	const char *const headings[] = {"NAME", has_mesos(o) ? "TASK ID" : "INSTANCE", "STATE"};
	AUTO_FREE char *needs = pool_role_needs(get_text(get(pool, "document"), "role", "?"));
	int64_t wanted = count_wanted(pool), running = 0;
	json_object *instances = get(pool, "instances"), *lost = get(pool, "lost");
	struct columns *c = columns_new(3, headings);
	bool fails = false;

	FOR_ITEMS (instance, instances) {
		const struct pool_report report = pool_report_read(instance);
		const char *error = str_or(report.error, "");
		const char *certificates = str_or(report.certificates, "");

		columns_add(c, "%s", get_text(pool, "name", "?"));
		columns_add(c, "%s.%s", get_text(pool, "name", "?"),
			get_text(instance, "host", "?"));
		columns_add(c, "%s%s%s%s%s", get_bool(instance, "silent") ? "silent; last report: " : "",
			*error ? "problem: " : str_or(report.state_name, "?"), error,
			*certificates ? "; no new certificate for " : "", certificates);
	}
	columns_print(c, stdout, 0);
	FOR_ITEMS (instance, instances) {
		const struct pool_report report = pool_report_read(instance);

		running += does_run(instance);
		if (does_run(instance) && report.error && report.version &&
			!get_bool(instance, "silent"))
			printf("\n%s still serves version %" PRId64 ".\n", get_text(instance, "host", "?"),
				(int64_t)report.version);
		if (report.taken_stats_port)
			printf("\n%s " POOL_STATS_TAKEN ".\n", get_text(instance, "host", "?"),
				report.taken_stats_port);
		show_old_processes(instance);
		show_server_errors(instance);
		show_closed(instance);
		fails |= show_faults(instance, report.faults.down) || report.faults.closed ||
			 report.faults.incomplete;
		show_faults(instance, report.faults.unchecked);
		if (report.faults.incomplete)
			printf("\n%s has more faults than it can report.\n",
				get_text(instance, "host", "?"));
	}
	if (running < wanted)
		printf("\n%" PRId64 " of %" PRId64 " instances run.\n", running, wanted);
	if (running < wanted && get_int(pool, "nodes") < wanted)
		printf("A node needs %s.\n", needs);
	FOR_ITEMS (node, lost)
		printf("\nAn update that was made on %s is lost: somebody else changed the pool "
		       "at the same time, and version %" PRId64 " is theirs. Make it again if "
		       "you still want it.\n",
			host_name_of(o, json_object_get_string(node)), get_int(pool, "version"));
	return !show_addresses(pool) || count_running(pool, 0) < wanted || fails;
}

/* Returns the document of a listed pool, or NULL if this release cannot read it. Caller frees. */
static struct pool *parse_document(json_object *pool)
{
	const char *text = json_object_to_json_string(get(pool, "document"));
	AUTO_FREE char *error = NULL;

	return pool_parse(text, strlen(text), &error);
}

/* `p` may be NULL. */
static const struct pool_frontend *find_frontend(const struct pool *p, const char *name)
{
	for (size_t i = 0; p && i < p->haproxy->n_frontends; i++) {
		AUTO_FREE char *own = pool_frontend_name(&p->haproxy->frontends[i]);

		if (str_equal(own, name))
			return &p->haproxy->frontends[i];
	}
	return NULL;
}

/* Only the first row of a frontend has its name and port. */
struct endpoint_rows {
	struct columns *columns;
	const char *name, *port;
};

static void add_row(struct endpoint_rows *rows, const char *internal, const char *external)
{
	const char *const cells[] = {rows->name, rows->port, internal, external};

	for (size_t i = 0; i < ARRAY_SIZE(cells); i++)
		columns_add(rows->columns, "%s", cells[i]);
	rows->name = rows->port = "";
}

static void add_address(struct endpoint_rows *rows, const struct ip_addr *address)
{
	bool is_public = node_is_usable(address) && !node_is_private(address);
	char text[IP_ADDR_STRLEN];

	ip_addr_format(address, text);
	add_row(rows, is_public ? "-" : text, is_public ? text : "-");
}

/* Adds the pool's own addresses at which a frontend listens that is bound to `bound`. */
static void add_own_addresses(
	struct endpoint_rows *rows, const struct pool *p, const struct ip_addr *bound)
{
	if (p->address.family == bound->family)
		add_address(rows, &p->address);
	if (p->address6.family == bound->family)
		add_address(rows, &p->address6);
}

/* Adds the addresses at which a frontend listens. The list of pools lacks the nodes' other addresses, so a frontend at
 * :: is shown with their main ones, also if these are of IPv4. `p` may be NULL. */
static void add_endpoint_rows(
	struct endpoint_rows rows, json_object *instances, const struct pool *p)
{
	const char *name = rows.name;
	const struct pool_frontend *f = find_frontend(p, name);
	bool is_stats = p && !f && str_equal(name, "stats");
	bool is_internal = f ? pool_is_internal(p, f) : is_stats && pool_has_internal_stats(p);
	const char *bound_text = f ? f->address : is_stats ? p->haproxy->stats->address : "";
	struct ip_addr bound;

	if (p && ip_addr_parse(bound_text, &bound) == 0) {
		if (!pool_address_is_any(bound_text)) {
			add_address(&rows, &bound);
			return;
		}
		if (f)
			add_own_addresses(&rows, p, &bound);
	}
	FOR_ITEMS (instance, instances) {
		const struct pool_report report = pool_report_read(instance);
		bool is_closed = is_internal && report.refuses_others;

		if (get(report.ports, name))
			add_row(&rows, get_text(instance, "address", "?"),
				is_closed ? "-" : get_text(instance, "external", "-"));
	}
}

/* The names are the same on all nodes, but for ports that nodes choose. */
static int show_endpoints(const struct options *o, json_object *pool)
{
	static const char *const headings[] = {"NAME", "PORT", "INTERNAL IPS", "EXTERNAL IPS"};
	json_object *instances = get(pool, "instances"), *seen = json_object_new_object();
	struct columns *c = columns_new(4, headings);
	struct pool *p = parse_document(pool);

	for (size_t i = 0; i < get_length(instances); i++) {
		json_object *ports = pool_report_read(json_object_array_get_idx(instances, i)).ports;

		if (!ports)
			continue;
		json_object_object_foreach(ports, name, port)
		{
			if (json_object_object_get_ex(seen, name, NULL))
				continue;
			json_object_object_add(seen, name, NULL);
			add_endpoint_rows((struct endpoint_rows){c, name, json_object_get_string(port)},
				instances, p);
		}
	}
	columns_print(c, stdout, 0);
	json_object_put(seen);
	pool_free(p);
	(void)show_addresses(pool);
	return 0;
}

static int show_document(const struct options *o, json_object *pool)
{
	print_json(get(pool, "document"));
	return 0;
}

static int run_on_pool(const struct options *o, const char *name,
	int (*show)(const struct options *o, json_object *pool))
{
	AUTO_JSON json_object *pools = NULL;
	json_object *pool;
	int status = ask_pools(o, !o->json, &pools);

	if (status)
		return status;
	pool = find_pool(pools, name);
	if (!pool)
		fprintf(stderr, "vipctl: there is no pool %s; vipctl pool list shows all\n", name);
	else if (o->json && show != show_document)
		print_json(pool);
	else
		return show(o, pool);
	return pool ? 0 : STATUS_FAILED;
}

/* ---- changing them ---- */

static void answer(const struct options *o, json_object *answer, const char *what)
{
	if (o->json)
		print_json(answer);
	else
		printf("%s %s, version %" PRId64 "\n", what, get_text(answer, "name", "?"),
			get_int(answer, "version"));
	fflush(stdout);
	FOR_ITEMS (router, get(answer, "published"))
		tell_lines("this publishes a router that was left out so far: %s of %s, for %s",
			get_text(router, "label", "?"), get_text(router, "task", "?"),
			get_text(router, "routes", "?"));
}

static int tell_lost(const char *name)
{
	fprintf(stderr,
		"vipctl: somebody else has changed pool %s at the same time, and your change is "
		"lost; "
		"look at vipctl pool show %s, and make it again if you still want it\n",
		name, name);
	return STATUS_FAILED;
}

/* Whether all nodes have chosen the document of somebody else, who changed the pool at the same time. `written` is vipd's answer
 * to the change. */
static bool is_lost(json_object *pool, json_object *written)
{
	json_object *lost = get(pool, "lost");

	for (size_t i = 0; i < get_length(lost); i++)
		if (json_object_equal(json_object_array_get_idx(lost, i), get(written, "address")))
			return true;
	return get_int(pool, "version") != get_int(written, "version");
}

int confirm_pool(const struct options *o, json_object *written)
{
	const char *name = get_text(written, "name", "?");
	int64_t version = get_int(written, "version");
	nsec_t deadline = now_ns() + PATIENCE;
	bool done = false;
	int status = 0;

	while (!done) {
		json_object *pools = NULL, *pool;

		status = ask_pools(o, true, &pools);
		if (status)
			return status;
		pool = find_pool(pools, name);
		done = is_lost(pool, written) || is_refused(pool, version) ||
		       count_running(pool, version) >=
			       MIN(count_wanted(pool), get_int(pool, "nodes")) ||
		       distance_is_overdue(o->socket, deadline);
		if (!done)
			usleep(INTERVAL_US);
		else if (is_lost(pool, written))
			status = tell_lost(name);
		else
			status = tell_missing(pool, version);
		json_object_put(pools);
	}
	return status;
}

/* A file may be older than the sites that `vipctl expose` has added. */
static void tell_removed(const char *path, json_object *old, const struct pool *new)
{
	FOR_ITEMS(backend, get(get(old, "haproxy"), "backends")) {
		const char *name = get_text(backend, "name", "?");
		bool stays = false;

		for (size_t k = 0; k < new->haproxy->n_backends; k++)
			stays |= strcmp(new->haproxy->backends[k].name, name) == 0;
		if (!stays)
			tell_lines("warning: %s removes the backend %s", path, name);
	}
	if (get(old, "address") && !new->address_text)
		tell_lines("warning: %s removes the address %s", path, get_text(old, "address", ""));
}

/* `path` is for errors. */
static int write_pool(
	const struct options *o, const char *path, const char *text, size_t n, bool update)
{
	AUTO_FREE char *url = NULL;
	json_object *pools = NULL, *written = NULL, *before;
	struct pool *p;
	int status;

	p = parse_pool(path, text, n);
	if (!p)
		return STATUS_FAILED;
	for (size_t i = 0; i < p->n_warnings; i++)
		tell(path, p->warnings[i]);
	status = update ? ask_pools(o, !o->json, &pools) : 0;
	before = pools ? find_pool(pools, p->name) : NULL;
	if (pools && !before)
		fprintf(stderr, "vipctl: there is no pool %s; vipctl pool create makes it\n",
			p->name);
	tell_removed(path, get(before, "document"), p);
	url = xasprintf("/v1/pool?replaces=%" PRId64, before ? get_int(before, "version") : 0);
	json_object_put(pools);
	if (update && !before)
		status = status ? status : STATUS_FAILED;
	if (!status)
		status = client_send(o->socket, "PUT", url, text, &written);
	if (!status) {
		answer(o, written, update ? "updated" : "created");
		status = confirm_pool(o, written);
	}
	json_object_put(written);
	pool_free(p);
	return status;
}

static int write_file(const struct options *o, const char *path, bool update)
{
	size_t n;
	AUTO_FREE char *text = read_file(path, &n);

	return text ? write_pool(o, path, text, n, update) : STATUS_FAILED;
}

static int run_create(const struct options *o, const char *path)
{
	return write_file(o, path, false);
}

static int run_update(const struct options *o, const char *path)
{
	return write_file(o, path, true);
}

static int run_delete(const struct options *o, const char *name)
{
	AUTO_FREE char *escaped = client_escape(name);
	AUTO_FREE char *url = xasprintf("/v1/pool?name=%s", escaped);
	json_object *written = NULL;

	int status = client_ask(o->socket, "DELETE", url, &written);

	if (!status)
		answer(o, written, "deleted");
	json_object_put(written);
	return status;
}

static int run_show(const struct options *o, const char *name)
{
	return run_on_pool(o, name, show_document);
}

static int run_pool_status(const struct options *o, const char *name)
{
	return run_on_pool(o, name, show_status);
}

static int run_endpoints(const struct options *o, const char *name)
{
	return run_on_pool(o, name, show_endpoints);
}

/* The file against the pool that the cluster has. */
static int run_diff_cluster(const struct options *o, const char *path)
{
	struct pool *new = read_pool(path), *old = NULL;
	json_object *pools = NULL, *before;
	int status = new ? ask_pools(o, !o->json, &pools) : STATUS_FAILED;

	before = pools ? find_pool(pools, new->name) : NULL;
	if (before)
		old = parse_document(before);
	else if (pools)
		fprintf(stderr, "vipctl: there is no pool %s\n", new->name);
	if (pools)
		status = old ? compare(old, new) : STATUS_FAILED;
	pool_free(old);
	pool_free(new);
	json_object_put(pools);
	return status;
}

static const struct {
	const char *name, *argument;
	int (*run)(const struct options *o, const char *argument);
} actions[] = {
	{"create", "FILE|--labels [--ports=LIST] [--shared-hosts]", run_create},
	{"update", "FILE", run_update},
	{"delete", "NAME", run_delete},
	{"show", "NAME", run_show},
	{"status", "NAME", run_pool_status},
	{"endpoints", "NAME", run_endpoints},
	{"renew", "HOST", run_renew},
	{"check", "FILE", run_check},
	{"diff", "FILE", run_diff_cluster},
};

int run_pool(const struct options *o, int argc, char **argv)
{
	int status =
		argc > 1 && strcmp(argv[0], "create") == 0 ? run_labels(o, argc - 1, argv + 1) : -1;

	if (status >= 0)
		return status;
	if (argc == 1 && strcmp(argv[0], "list") == 0)
		return run_list(o);
	if (argc == 3 && strcmp(argv[0], "diff") == 0)
		return run_diff_files(argv[1], argv[2]);
	for (size_t i = 0; i < ARRAY_SIZE(actions); i++)
		if (argc == 2 && strcmp(argv[0], actions[i].name) == 0)
			return actions[i].run(o, argv[1]);
	fputs("Usage: vipctl pool list\n", stderr);
	for (size_t i = 0; i < ARRAY_SIZE(actions); i++)
		fprintf(stderr, "       vipctl pool %s %s\n", actions[i].name, actions[i].argument);
	fputs("       vipctl pool diff OLD NEW\n", stderr);
	return STATUS_USAGE;
}
