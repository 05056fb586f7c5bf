/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * Brings a HAProxy to what pools and tasks want, as vipd does, but told by lines:
 *
 *   pool FILE                 adds a pool, or replaces that of its name
 *   task ID ADDRESS PORT NAME [drains]    Marathon's, with a port of this name
 *   publish SERVICE ADDRESS PORT WISH     a task that publishes itself (agent/ingress/labels/wish.h)
 *   apply [now | some]        all tasks since the last apply; "now": a reload is allowed; "some": only what has changed is
 *                             compared
 *   apply proven              as "now", but HAProxy does not check the configuration first
 *   check FILE                what HAProxy says against a pool
 *
 * The last two answer by a line. FOLDER/haproxy.sock and FOLDER/master.sock are HAProxy's sockets.
 *
 *   apply-pools FOLDER
 */
#include "agent/base/util.h"
#include "agent/ingress/haproxy/folder.h"
#include "agent/ingress/haproxy/haproxy.h"
#include "agent/ingress/pool/select.h"

#include <stdio.h>

#define POOLS_MAX 8
#define TASKS_MAX 1000

static struct pool *pools[POOLS_MAX];
static size_t n_pools, n_tasks;
static struct running_task tasks[TASKS_MAX];
static struct running_port ports[TASKS_MAX];
static bool draining[TASKS_MAX];

/* Of tasks that publish themselves. */
static struct slots *published;

static void publish(const char *service, const char *address, unsigned int port, const char *wish)
{
	struct slot_group *g = slots_add_group(published, service);
	struct slot slot = {.port = (uint16_t)port, .state = SLOT_READY};

	if (ip_addr_parse(address, &slot.address) < 0)
		abort();
	free(g->wish);
	g->wish = xstrdup(wish);
	slot_group_add(g, &slot);
}

static struct pool *read_pool(const char *path)
{
	AUTO_FREE char *text = xcalloc(POOL_BYTES_MAX + 1, 1), *error = NULL;
	FILE *in = fopen(path, "re");
	struct pool *p = in ? pool_parse(text, fread(text, 1, POOL_BYTES_MAX, in), &error) : NULL;

	if (!p) {
		fprintf(stderr, "%s: %s\n", path, str_or(error, "no such file"));
		exit(1);
	}
	fclose(in);
	return p;
}

static void set_pool(struct pool *p)
{
	for (size_t i = 0; i < n_pools; i++)
		if (strcmp(pools[i]->name, p->name) == 0) {
			pool_free(pools[i]);
			pools[i] = p;
			return;
		}
	if (n_pools == POOLS_MAX)
		abort();
	pools[n_pools++] = p;
}

static void add_task(
	const char *id, const char *address, unsigned int port, const char *port_name, bool drains)
{
	struct running_task *t = &tasks[n_tasks];

	if (n_tasks == TASKS_MAX)
		abort();
	ports[n_tasks] =
		(struct running_port){.name = xstrdup(port_name), .host_port = (uint16_t)port};
	*t = (struct running_task){.id = xstrdup(id),
		.name = "",
		.framework = "marathon",
		.framework_id = "",

		.n_ports = 1,
		.ports = &ports[n_tasks++]};
	if (ip_addr_parse(address, &t->agent) < 0)
		abort();
}

struct finding {
	struct slots *slots;
	bool drains;
};

static void found(void *userdata, const char *service, const struct ip_addr *address, uint16_t port)
{
	const struct finding *f = userdata;

	slot_group_add(slots_add_group(f->slots, service),
		&(struct slot){.address = *address,
			.port = port,
			.state = f->drains ? SLOT_DRAINS : SLOT_READY});
}

static void apply(const struct haproxy_settings *settings, const char *how)
{
	static struct haproxy_memory *memory;
	static const char *const outcomes[] = {[HAPROXY_DONE] = "done",
		[HAPROXY_WAITS] = "waits",
		[HAPROXY_ABSENT] = "absent",
		[HAPROXY_FAILED] = "failed",
		[HAPROXY_SILENT] = "silent"};
	struct haproxy_wish wish = {.n_pools = n_pools, .pools = (const struct pool *const *)pools};
	struct slots *wanted = STEAL(published);
	struct haproxy_report r;
	nsec_t since;

	for (size_t i = 0; i < n_pools; i++)
		for (size_t k = 0; k < n_tasks; k++)
			pool_select(
				pools[i], &tasks[k], found, &(struct finding){wanted, draining[k]});
	wish.tasks = wanted;
	wish.memory = memory = memory ? memory : haproxy_memory_new();
	wish.thorough = strcmp(how, "some") != 0;
	wish.proven = strcmp(how, "proven") == 0;
	since = now_ns();
	r = haproxy_apply(settings, &wish, wish.proven || strcmp(how, "now") == 0);
	printf("%s reloaded=%d commands=%zu us=%llu %s\n", outcomes[r.outcome], r.reloaded,
		r.n_commands, (unsigned long long)((now_ns() - since) / NSEC_PER_USEC),
		str_or(r.error, ""));
	published = slots_new();
	haproxy_report_done(&r);
	slots_free(wanted);
	while (n_tasks-- > 0) {
		free((char *)tasks[n_tasks].id);
		free((char *)ports[n_tasks].name);
	}
	n_tasks = 0;
}

static void check(const struct haproxy_settings *settings, const char *path)
{
	struct pool *p = read_pool(path);
	AUTO_FREE char *error = folder_check_pool(settings, p);

	puts(str_or(error, "valid"));
	pool_free(p);
}

int main(int argc, char **argv)
{
	AUTO_FREE char *socket = xasprintf("%s/haproxy.sock", argv[1]);
	AUTO_FREE char *master = xasprintf("%s/master.sock", argv[1]);
	AUTO_FREE char *certificate = xasprintf("%s/autocert.pem", argv[1]);
	struct haproxy_settings settings = haproxy_settings_default;
	char line[1000], word[10], first[500], address[100], name[500], state[10];
	unsigned int port;

	settings.folder = settings.secrets = argv[1];
	settings.hop = folder_make_hops(argv[1]) < 0 ? HOP_ABSTRACT : HOP_FILE;
	settings.socket = socket;
	settings.master = master;
	settings.certificate = certificate;
	published = slots_new();
	setvbuf(stdout, NULL, _IOLBF, 0);
	while (fgets(line, sizeof(line), stdin)) {
		int n = sscanf(line, "%9s %499s %99s %u %499s %9s", word, first, address, &port,
			name, state);

		if (strcmp(word, "pool") == 0)
			set_pool(read_pool(first));
		else if (strcmp(word, "task") == 0)
			add_task(first, address, port, name, n == 6);
		else if (strcmp(word, "publish") == 0)
			publish(first, address, port, name);
		else if (strcmp(word, "apply") == 0)
			apply(&settings, n == 2 ? first : "");
		else
			check(&settings, first);
	}
	return 0;
}
