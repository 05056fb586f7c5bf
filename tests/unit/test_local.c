/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * Tests the drivers for Nomad, Consul and Docker with canned API responses, from the tags to the table and the
 * routes of pools. The scenarios in tests/netns run the real programs. VIPD_SEED repeats a run.
 */
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cmocka.h>

#include "agent/base/arena.h"
#include "agent/cluster/facts/documents.h"
#include "agent/ingress/labels/wish.h"
#include "agent/ingress/vips.h"
#include "agent/inspect/why/why_routers.h"
#include "agent/sources/local/poller.h"
#include "agent/sources/services/claims.h"
#include "agent/sources/services/leases.h"
#include "agent/sources/services/offering.h"
#include "agent/table/owners.h"
#include "tests/lib/seed.h"
#include "tests/lib/tables.h"

#define ZONE "vip.internal"
#define NOW 1800000000

/* A node with a fake Nomad, Consul or Docker. */
struct host {
	/* The canned responses, by request path without the part from "#" on. */
	json_object *answers;
	struct offered_list list;
	struct instances instances; /* They keep the containers that have ended. */
	bool offer_all;
	size_t n_left_out;
	json_object *holds;
	nsec_t now, again, broke, paused;
	/* The services in Nomad's job, as JSON. NULL means one service with a check. */
	const char *declared;
	struct node node;
	/* How many published ports Docker has chosen for containers with labels of vipd, and how many others there
	 * are. */
	size_t n_chosen, n_others;
	/* Maps each path that the driver's last run has requested to its shortest polling interval. */
	json_object *asked;
	const char *failed; /* The path whose last request has failed, or NULL. */
};

static struct host host_new(uint8_t number)
{
	return (struct host){.answers = json_object_new_object(),
		.list = {.address = {AF_INET, {10, 0, 0, number}}}};
}

static void host_done(struct host *h)
{
	json_object_put(h->answers);
	json_object_put(h->asked);
	json_object_put(h->holds);
	offered_done(&h->list);
	instances_done(&h->instances);
}

__attribute__((format(printf, 3, 4))) static void answer(
	struct host *h, const char *path, const char *format, ...)
{
	AUTO_FREE char *text = NULL;
	va_list args;

	va_start(args, format);
	assert_true(vasprintf(&text, format, args) >= 0);
	va_end(args);
	json_object_object_add(h->answers, path, json_tokener_parse(text));
	assert_non_null(member(h->answers, path));
}

static json_object *ask(void *userdata, const struct question *q)
{
	struct host *h = userdata;
	AUTO_FREE char *path = xstrndup(q->path, strcspn(q->path, "#"));
	json_object *every = member(h->asked, q->path);

	if (q->stream)
		return member(h->answers, "events");
	if (!every || q->every < json_object_get_uint64(every))
		json_object_object_add(h->asked, q->path, json_object_new_uint64(q->every));
	/* Without a response for the filtered path, act as a Consul agent that ignores the filter. */
	if (!member(h->answers, path) && strstr(path, "?filter="))
		*strchr(path, '?') = '\0';
	return member(h->answers, path);
}

static bool has_failed(void *userdata, const char *path)
{
	return str_equal(((struct host *)userdata)->failed, path);
}

/* Returns how many requests per hour the driver's last run has scheduled for paths that contain `part`. */
static uint64_t count_requests(const struct host *h, const char *part)
{
	uint64_t n = 0;

	FOR_ENTRIES (entry, h->asked)
		if (strstr(lh_entry_k(entry), part))
			n += 3600 * NSEC_PER_SEC / json_object_get_uint64(lh_entry_v(entry));
	return n;
}

static bool read_at(struct host *h, const struct driver *d, const struct host *other, uint64_t now)
{
	const struct offered_list *others = other ? &other->list : NULL;
	struct offered_list fresh = {.address = h->list.address, .address6 = h->list.address6};
	struct reading r = {ask, h, arena_new(), ZONE, h->offer_all, &h->list, &h->list, &fresh,
		.now = h->now, .broke = h->broke, .paused = h->paused, .holds_before = h->holds,
		.node = h->node, .has_failed = has_failed};
	struct offered_list unused;
	bool complete;

	json_object_put(h->asked);
	h->asked = json_object_new_object();
	complete = d->read(&r);
	unused = complete ? h->list : fresh;
	if (complete) {
		struct instances gone = instances_read(&h->instances, &fresh, true);

		instances_done(&gone);
		EACH_INSTANCE (in, &h->instances)
			if (in->run.state >= RUN_ENDED) {
				const struct offered o = instance_tell(in);

				assert_true(offered_add_copy(&fresh, &o));
			}
		(void)claims_update(
			&fresh, &h->list, &(struct claims_others){other != NULL, &others}, now);
		h->list = fresh;
	}
	h->n_left_out = r.n_left_out;
	h->again = r.again;
	h->n_chosen = r.ports.n_chosen;
	h->n_others = r.ports.n_others;
	host_ports_done(&r.ports);
	json_object_put(h->holds);
	h->holds = r.holds;
	offered_done(&unused);
	arena_free(r.arena);
	return complete;
}

static void expect_in_document(const struct host *h, const char *part, bool wanted)
{
	AUTO_FREE char *text = offered_to_text(&h->list), *again = NULL;
	struct offered_list read;

	if ((strstr(text, part) != NULL) != wanted)
		fail_msg("\"%s\" is %s:\n%s", part, wanted ? "missing" : "there", text);
	assert_in_range(strlen(text), 0, DOCUMENT_BYTES_MAX);
	offered_from_text(&read, text, strlen(text));
	again = offered_to_text(&read);
	assert_string_equal(again, text);
	offered_done(&read);
}
#define HAS(h, part) expect_in_document(h, part, true)
#define LACKS(h, part) expect_in_document(h, part, false)

/* ---- Nomad ---- */

#define SERVICES "/v1/allocation/a1/services?namespace="
#define CHECKS "/v1/client/allocation/a1/checks"
#define DECLARED(name, port, checks)                                                            \
	"{'Provider': 'nomad', 'Name': '" name "', 'PortLabel': '" port "', 'Checks': [" checks \
	"]},"

static void set_allocation(struct host *h, const char *namespace, const char *more)
{
	answer(h, "/v1/metrics",
		"{'Gauges': [{'Name': 'nomad.nomad.plan', 'Labels': {'node_id': 'other'}},"
		"{'Name': 'nomad.client.uptime', 'Labels': {'node_id': 'n'}}]}");
	answer(h, "/v1/node/n/allocations",
		"[{'ID': 'a1', 'Namespace': '%s', 'JobID': 'shop', 'TaskGroup': 'g', "
		"'ClientStatus': 'running',"
		"'DesiredStatus': 'run', 'Job': {'TaskGroups': [{'Name': 'g', 'Tasks': "
		"[{'Services':"
		"[%s]}]}]}, 'AllocatedResources': {'Shared': {'Ports':"
		"[{'HostIP': '10.0.0.%d', 'Value': 31000, 'To': 8080}]}} %s}]",
		namespace, str_or(h->declared, DECLARED("", "", "{}")), h->list.address.bytes[3],
		more);
}

/* Lets the Nomad driver read a healthy service with these tags. NULL means no tags, which stands for a job that is
 * gone. */
static void run_job(struct host *h, const char *namespace, const char *tags,
	const struct host *other, uint64_t now)
{
	AUTO_FREE char *path = xasprintf(SERVICES "%s", namespace);

	set_allocation(h, namespace, "");
	answer(h, CHECKS, "{'c': {'Service': 'web', 'Status': 'success'}}");
	answer(h, path,
		"[{'ServiceName': 'web', 'Address': '8.8.8.8', 'Port': 8080, 'Tags': [%s]}]",
		str_or(tags, ""));
	assert_true(read_at(h, &driver_nomad, other, now));
}

static void test_nomad_follows_checks_and_stops(void **state)
{
	static const char *const steps[][3] = {
		{"{'c': {'Service': 'web', 'Status': 'failure'}}", "", "never"},
		{"{}", "", "new"},
		{"{'c': {'Service': 'web', 'Status': 'pending'}}", "", "new"},
		{"{'c': {'Service': 'other', 'Status': 'failure'}}", "", "ok"},
		{"{'c': {}}", ", 'ClientStatus': 'unknown'", "ok"},
		{"{'c': {}}", ", 'DesiredStatus': 'stop'", "stop"},
		{"{'c': {}}", ", 'DesiredTransition': {'Migrate': true}", "stop"},
	};
	struct host h = host_new(1);

	assert_false(read_at(&h, &driver_nomad, NULL, NOW));
	run_job(&h, "prod", "'vipd.vip=web:80'", NULL, NOW);
	HAS(&h, "by nomad/prod allocation a1 of job shop\n");
	LACKS(&h, "8.8.8.8");
	for (size_t i = 0; i < ARRAY_SIZE(steps); i++) {
		AUTO_FREE char *line =
			xasprintf("tagged tcp 31000 web:80 web.a1 0 %s\n", steps[i][2]);

		answer(&h, CHECKS, "%s", steps[i][0]);
		set_allocation(&h, "prod", steps[i][1]);
		assert_true(read_at(&h, &driver_nomad, NULL, NOW));
		HAS(&h, line);
	}
	set_allocation(&h, "prod", "");
	answer(&h, SERVICES "prod",
		"[{'ServiceName': 'ssh', 'Port': 22, 'Tags': ['vipd.vip=ssh:22']}]");
	assert_true(read_at(&h, &driver_nomad, NULL, NOW));
	HAS(&h, "why its port is none of those");
	LACKS(&h, "tcp 22 ");
	host_done(&h);
}

static void test_nomad_keeps_what_it_may_not_see(void **state)
{
	struct host h = host_new(1);

	run_job(&h, "prod", "'vipd.vip=web:80'", NULL, NOW);
	json_object_object_del(h.answers, SERVICES "prod");
	assert_true(read_at(&h, &driver_nomad, NULL, NOW));
	HAS(&h, "web.a1 0 ok");
	answer(&h, "/v1/node/n/allocations", "[]");
	assert_true(read_at(&h, &driver_nomad, NULL, NOW));
	HAS(&h, "web.a1 0 ok");
	answer(&h, SERVICES "prod", "false");
	assert_true(read_at(&h, &driver_nomad, NULL, NOW));
	LACKS(&h, "tagged");
	assert_int_equal(driver_nomad.doubt(&(struct response){SERVICES, 200, "[]", NULL, "false"}),
		TROUBLE_STOPPING);
	assert_int_equal(driver_nomad.doubt(&(struct response){SERVICES, 200, "[]", NULL, "true"}),
		TROUBLE_NONE);
	host_done(&h);
}

static void set_checks(struct host *h, const char *checks)
{
	answer(h, CHECKS, "{%s}", checks);
	assert_true(read_at(h, &driver_nomad, NULL, NOW));
}

static void test_nomad_holds_a_result_while_a_new_check_is_pending(void **state)
{
	struct host h = host_new(1);

	run_job(&h, "prod", "'vipd.vip=web:80'", NULL, NOW);
	set_checks(&h, "");
	HAS(&h, "web.a1 0 ok");
	set_checks(&h, "'d': {'Service': 'web', 'Status': 'pending'}");
	HAS(&h, "web.a1 0 ok");
	/* The service gets another name, and a sibling at the same port. */
	answer(&h, SERVICES "prod",
		"[{'ServiceName': 'www', 'Port': 8080, 'Tags': ['vipd.vip=web:80']},"
		"{'ServiceName': 'api', 'Port': 8080, 'Tags': ['vipd.vip=api:80']}]");
	set_checks(&h, "'e': {'Service': 'www', 'Status': 'pending'},"
		       "'f': {'Service': 'api', 'Status': 'pending'}");
	HAS(&h, "www.a1 0 ok");
	HAS(&h, "api.a1 0 new");
	set_checks(&h, "'e': {'Service': 'www', 'Status': 'pending'},"
		       "'g': {'Service': 'www', 'Status': 'failure'}");
	HAS(&h, "www.a1 0 never");
	host_done(&h);
}

static void test_nomad_finds_checks_whose_service_has_variables(void **state)
{
	static const char *const cases[][3] = {
		/* The columns are the failing check's service, its task, and the expected state of the service
		 * "app-web" in the task "app". */
		{"${NOMAD_TASK_NAME}-web", "app", "0 never"},
		{"${NOMAD_TASK_NAME}-${ROLE}", "app", "0 never"},
		{"${NAME}", "app", "0 never"},
		{"${NAME}", "other", "0 ok"},
		{"${NOMAD_TASK_NAME}", "app", "0 ok"},
		{"${NAME}-admin", "app", "0 ok"},
		{"${", "app", "0 ok"},
	};
	struct host h = host_new(1);

	set_allocation(&h, "prod", "");
	answer(&h, SERVICES "prod",
		"[{'ID': '_nomad-task-a1-app-app-web-http', 'AllocID': 'a1', 'ServiceName': "
		"'app-web',"
		"'Port': 8080, 'Tags': ['vipd.vip=web:80']}]");
	for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
		answer(&h, CHECKS, "{'c': {'Service': '%s', 'Task': '%s', 'Status': 'failure'}}",
			cases[i][0], cases[i][1]);
		assert_true(read_at(&h, &driver_nomad, NULL, NOW));
		HAS(&h, cases[i][2]);
	}
	host_done(&h);
}

static void test_nomad_reports_a_check_under_another_service(void **state)
{
#define ALIVE "{'Name': 'alive'}"
#define RESULT(service, check, status)                                                             \
	"'" service check "': {'Service': '" service "', 'Check': '" check "', 'Status': '" status \
	"'},"
	static const char *const cases[][3] = {
		/* The columns are the job's services, the check results, and the expected state of the service "web"
		 * at the port "http". */
		{DECLARED("web", "http", ALIVE), RESULT("old", "alive", "failure"), "0 never"},
		{DECLARED("web", "http", ALIVE), RESULT("old", "alive", "success"), "0 ok"},
		{DECLARED("web", "http", ALIVE), RESULT("api", "other", "success"), "0 new"},
		{DECLARED("web", "http", ALIVE),
			RESULT("api", "alive", "failure") RESULT("web", "alive", "success"),
			"0 ok"},
		{DECLARED("web", "http", ALIVE ", {'Name': 'own'}"),
			RESULT("api", "alive", "failure") RESULT("web", "own", "success"),
			"0 never"},
		{DECLARED("${A}", "${B}", ALIVE), RESULT("old", "alive", "failure"), "0 never"},
		{DECLARED("web", "http", "{'Name': '${A}'}"), RESULT("web", "a", "success"),
			"0 ok"},
		{DECLARED("${A}", "http", ALIVE) DECLARED("${A}b", "http", ""),
			RESULT("we", "alive", "failure"), "0 ok"},
		{DECLARED("web", "http", "") DECLARED("api", "http", ALIVE),
			RESULT("api", "alive", "failure"), "0 ok"},
		{DECLARED("${A}", "http", "") DECLARED("${B}", "admin", ALIVE),
			RESULT("api", "alive", "failure"), "0 ok"},
	};

	for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
		struct host h = host_new(1);

		h.declared = cases[i][0];
		set_allocation(&h, "prod", "");
		answer(&h, SERVICES "prod",
			"[{'ID': '_nomad-task-a1-app-web-http', 'ServiceName': 'web',"
			"'Port': 8080, 'Tags': ['vipd.vip=web:80']}]");
		set_checks(&h, cases[i][1]);
		HAS(&h, cases[i][2]);
		host_done(&h);
	}
}

/* ---- tags ---- */

static void test_what_tags_mean(void **state)
{
	static const char *const cases[][3] = {
		/* The columns are the tags, a text that the node's published list of services must contain, and a text
		 * that it must not contain. */
		{"'vipd.vip = Web.vip.internal:80, 10.200.0.1:81'", "31000 web:80 ", "wrong"},
		{"'vipd.vip=a:1', 'vipd.vip=b:2', 'vipd.protocol=UDP'", "udp 31000 b:2 ", "wrong"},
		{"'vipd.vip=a:1', 'vipd.weight=2', 'vipd.backup=yes'", "with backup=yes weight=2",
			"wrong"},
		{"'vipd.vip=a:1', 'vipd.weight=0'", "why vipd.weight is not between", "with"},
		{"'vipd.vip=a:1', 'vipd.address=10.0.0.9'", "31000 a:1", "\nat "},
		{"'vipd.vip=a:1', 'vipd.check=/bin/id'", "why vipd.check is only for", "/bin/id"},
		{"'vipd.vip=a:1', 'vipd.primary=yes'", "why vipd.primary", "31000"},
		{"'vipd.vip=a:1', 'vipd.protocol=sctp'", "neither tcp nor udp", "31000"},
		{"'vipd.vip=a'", "why vipd.vip: the value does not end", "31000"},
		{"'vipd.vip=a\\nservice tcp 22 db:5432 x:1'", "wrong", "\nservice"},
		{"'vipd.vip=a:1', 'vipd.x\\nservice tcp 22 db:5432 x=1'", "is not known",
			"\nservice"},
		{"'vipd.vip=a:1', 'vipd.host=Shop.example.com'",
			"routes external shop.example.com/\n", "wrong"},
		{"'vipd.host=a.com'", ".routes:80 ", "wrong"},
		{"'traefik.http.routers.r.rule=Host(`a.com`,`b.com`) && PathPrefix(`/api`)'",
			" a.com/api b.com/api\n", "wrong"},
		{"'traefik.http.routers.r.rule=Host(`a.com`) || Method(`PUT`)'", "fault=rule",
			"31000"},
		{"'traefik.http.routers.r.rule=Host(`a.com`)', 'traefik.enable=false'", "address",
			"tagged"},
		{"'traefik.http.routers.r.rule=Host(`a.com`)', "
		 "'traefik.http.middlewares.m.basicauth.users=secret'",
			"fault=unused", "31000"},
		{"'traefik.frontend.rule=Host:a.com;PathPrefix: '", "fault=rule", "31000"},
		{"'vipd.host=a.com,b/'", "has no host name", "routes "},
		{"'vipd.vip=a:1/udp', 'vipd.vip=a:1'", "udp 31000 a:1", "wrong"},
		{"'vipd.vip=a:1/TCP', 'vipd.protocol=udp'", "tcp 31000 a:1", "udp"},
		{"'vipd.vip=[fd00::1]:1:8080, fd00::1:2:3'", "31000 fd00::1:2:3 ", "wrong"},
		{"'vipd.vip=http://a:1/'", "31000 a:1 ", "wrong"},
		{"'vipd.vip=a:1:81'", "why its port is none of", "31000"},
		{"'vipd.vip=a:1:0'", "NAME:PORT:PORT", "31000"},
		{"'vipd.vip=a:1:2:8080'", "NAME:PORT:PORT", "31000"},
		{"'vipd.vip=a:1:8080,a:1:81'", "leads to another port", "none of"},
		{"'traefik.frontend.rule=Host:a.com', 'traefik.port=31000'", "tcp 31000", "wrong"},
		{"'traefik.frontend.rule=Host:a.com', 'traefik.port=9000'", "fault=no-port",
			"31000"},
		{"'traefik.http.routers.r.rule=Host(`a.com`)', "
		 "'traefik.http.routers.r.middlewares=x'",
			"with=x a.com/", "\nwhy "},
		{"'traefik.http.routers.r.rule=Host(`a.com`) && Path(`/`)', 'vipd.host=b.com'",
			"vipd.host has no effect", "b.com"},
		{"'urlprefix-/x'", "address", "tagged"},
	};

	for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
		struct host h = host_new(1);

		run_job(&h, "prod", cases[i][0], NULL, NOW);
		HAS(&h, cases[i][1]);
		LACKS(&h, cases[i][2]);
		LACKS(&h, "secret");
		host_done(&h);
	}
}

static void test_offer_all_ignores_a_wrong_tag(void **state)
{
	struct host h = host_new(1);

	h.offer_all = true;
	run_job(&h, "prod", "'vipd.weight=x'", NULL, NOW);
	HAS(&h, "tcp 31000 web:8080 ");
	HAS(&h, "why vipd.weight");
	run_job(&h, "prod", "'vipd.vip=no-port'", NULL, NOW);
	LACKS(&h, "tcp 31000");
	host_done(&h);
}

/* ---- Consul ---- */

static void test_consul_after_its_restart(void **state)
{
	struct host h = host_new(1);

	h.offer_all = true;
	answer(&h, "/v1/agent/services",
		"{'db': {'ID': 'db', 'Service': 'db', 'Port': 5432, 'Weights': {'Passing': 700}},"
		"'p': {'ID': 'p', 'Service': 'proxy', 'Port': 1, 'Kind': 'connect-proxy'}}");
	assert_false(read_at(&h, &driver_consul, NULL, NOW));
	for (int i = 0; i < 4; i++) {
		static const char *const checks[][2] = {{"'critical'", "db 0 new"},
			{"'passing'", "db 0 ok\nwith weight=100"}, {"'critical'", "db 0 ok"},
			{"'critical', 'Output': 'refused'", "db 0 never"}};

		answer(&h, "/v1/agent/checks",
			"{'c': {'ServiceID': 'db', 'Type': 'tcp', 'Status': %s}}", checks[i][0]);
		assert_true(read_at(&h, &driver_consul, NULL, NOW));
		HAS(&h, checks[i][1]);
		assert_int_equal(h.list.list[0].unclear, i == 2);
	}
	LACKS(&h, "proxy");
	host_done(&h);
}

static void test_consul_without_output_holds_a_result_for_a_while(void **state)
{
	static const struct {
		const char *times;
		nsec_t hold_ms;
	} cases[] = {{"", 40000}, {", 'Interval': '1m30s', 'Timeout': '500ms'", 90500},
		{", 'Interval': '2.5s', 'Timeout': '0s'", 12500},
		{", 'Interval': '1e99h', 'Timeout': 'nans'", 40000}};
	struct host h = host_new(1);

	answer(&h, "/v1/agent/services",
		"{'db': {'ID': 'db', 'Port': 5432, 'Tags': ['vipd.vip=db:1']}}");
	for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
		nsec_t end = h.now + cases[i].hold_ms * NSEC_PER_MSEC;

		answer(&h, "/v1/agent/checks", "{'c': {'Type': 'tcp', 'Status': 'passing'}}");
		assert_true(read_at(&h, &driver_consul, NULL, NOW));
		answer(&h, "/v1/agent/checks", "{'c': {'Type': 'tcp', 'Status': 'critical' %s}}",
			cases[i].times);
		assert_true(read_at(&h, &driver_consul, NULL, NOW));
		h.now = end - 1;
		assert_true(read_at(&h, &driver_consul, NULL, NOW));
		HAS(&h, "db 0 ok");
		assert_int_equal(h.again, end);
		h.now = end;
		assert_true(read_at(&h, &driver_consul, NULL, NOW));
		HAS(&h, "db 0 new");
		assert_int_equal(h.again, 0);
	}
	host_done(&h);
}

static void test_consul_holds_a_silent_ttl_only_after_a_restart(void **state)
{
	static const struct {
		const char *check;
		unsigned int later_s;
		bool restart;
		const char *offer;
	} steps[] = {{"'passing'", 1, false, "db 0 ok"}, {"'critical'", 1, false, "db 0 never"},
		{"'critical'", 1, true, "db 0 never"}, {"'passing'", 1, false, "db 0 ok"},
		{"'critical'", 1, true, "db 0 ok"}, {"'critical'", 39, false, "db 0 ok"},
		{"'critical'", 1, false, "db 0 never"}, {"'passing'", 1, false, "db 0 ok"},
		{"'critical', 'Output': 'TTL expired'", 1, true, "db 0 never"},
		{"'passing'", 1, false, "db 0 ok"}, {"'critical'", 2, false, "db 0 never"}};
	struct host h = host_new(1);

	answer(&h, "/v1/agent/services",
		"{'db': {'ID': 'db', 'Port': 5432, 'Tags': ['vipd.vip=db:1']}}");
	for (size_t i = 0; i < ARRAY_SIZE(steps); i++) {
		h.now += steps[i].later_s * NSEC_PER_SEC;
		h.broke = steps[i].restart ? h.now : h.broke;
		answer(&h, "/v1/agent/checks", "{'c': {'Type': 'ttl', 'Status': %s}}",
			steps[i].check);
		assert_true(read_at(&h, &driver_consul, NULL, NOW));
		HAS(&h, steps[i].offer);
		assert_int_equal(h.list.list[0].unclear,
			strstr(steps[i].check, "critical") && strstr(steps[i].offer, "ok"));
	}
	host_done(&h);
}

static void test_a_time_out_counts_unless_it_follows_a_pause(void **state)
{
#define PASSES NULL
#define SAYS_NO "HTTP GET /: 503 Output: no lease: context deadline exceeded"
#define LATE "dial tcp 10.0.0.1:1: i/o timeout"
#define BY_TLS "Get https://10.0.0.1/: context deadline exceeded"
	static const struct {
		const char *failure;
		unsigned int later_s;
		bool pause;
		const char *offer;
	} steps[] = {{LATE, 1, 0, " 0 never"}, {PASSES, 1, 0, " 0 ok"}, {LATE, 1, 0, " 0 bad"},
		{LATE, 1, 1, " 0 bad"}, {PASSES, 1, 0, " 0 ok"}, {LATE, 1, 1, " 0 ok"},
		{LATE, 6, 1, " 0 ok"}, {LATE, 1, 1, " 0 bad"}, {PASSES, 1, 0, " 0 ok"},
		{SAYS_NO, 1, 1, " 0 never"}, {PASSES, 1, 0, " 0 ok"}, {LATE, 1, 1, " 0 ok"},
		{SAYS_NO, 1, 0, " 0 never"}, {PASSES, 1, 0, " 0 ok"}, {LATE, 1, 0, " 0 bad"},
		{PASSES, 1, 0, " 0 ok"}, {BY_TLS, 1, 1, " 0 ok"}, {BY_TLS, 6, 0, " 0 ok"},
		{BY_TLS, 1, 0, " 0 bad"}, {SAYS_NO, 1, 0, " 0 never"}, {LATE, 1, 0, " 0 never"}};

	for (int nomad = 0; nomad < 2; nomad++) {
		struct host h = host_new(1);

		h.declared = DECLARED("web", "${x}",
			"{'Name': 'c', 'Interval': 5000000000, 'Timeout': 2000000000}");
		set_allocation(&h, "prod", "");
		answer(&h, SERVICES "prod",
			"[{'ServiceName': 'web', 'ID': 'a-http', 'Port': 8080, 'Tags': "
			"['vipd.vip=db:1']}]");
		answer(&h, "/v1/agent/services",
			"{'db': {'ID': 'db', 'Port': 5432, 'Tags': ['vipd.vip=db:1']}}");
		for (size_t i = 0; i < ARRAY_SIZE(steps); i++) {
			const char *failure = steps[i].failure;

			h.now += steps[i].later_s * NSEC_PER_SEC;
			h.paused = steps[i].pause ? h.now : h.paused;
			answer(&h, CHECKS,
				"{'c': {'Service': 'web', 'Check': 'c', 'Status': '%s', 'Output': "
				"'%s',"
				"'StatusCode': %d}}",
				failure ? "failure" : "success", str_or(failure, ""),
				failure && *failure == 'H' ? 503 : 0);
			answer(&h, "/v1/agent/checks",
				"{'c': {'Interval': '5s', 'Timeout': '2s', 'Status': '%s', "
				"'Output': '%s'}}",
				failure ? "critical" : "passing", str_or(failure, ""));
			assert_true(read_at(&h, nomad ? &driver_nomad : &driver_consul, NULL, NOW));
			HAS(&h, steps[i].offer);
			assert_int_equal(
				h.list.list[0].unclear, failure && strstr(steps[i].offer, "ok"));
		}
		host_done(&h);
	}
}

static void test_which_words_of_consul_are_a_time_out(void **state)
{
	static const struct {
		const char *type, *output, *offer;
	} cases[] = {{"http", "Get https://10.0.0.1/: net/http: TLS handshake timeout", " 0 bad"},
		{"http", "HTTP GET /: 502 Output: net/http: TLS handshake timeout", " 0 never"},
		{"grpc", "rpc error: code = DeadlineExceeded desc = Deadline Exceeded", " 0 bad"},
		{"ttl", "context deadline exceeded", " 0 bad"},
		{"ttl", "no lease: context deadline exceeded", " 0 never"},
		{"ttl", "TTL expired (last output: context deadline exceeded)", " 0 never"},
		{"script", "context deadline exceeded", " 0 never"}};
	struct host h = host_new(1);

	answer(&h, "/v1/agent/services",
		"{'db': {'ID': 'db', 'Port': 5432, 'Tags': ['vipd.vip=db:1']}}");
	for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
		answer(&h, "/v1/agent/checks", "{}");
		assert_true(read_at(&h, &driver_consul, NULL, NOW));
		answer(&h, "/v1/agent/checks",
			"{'c': {'Type': '%s', 'Status': 'critical', 'Output': '%s'}}",
			cases[i].type, cases[i].output);
		assert_true(read_at(&h, &driver_consul, NULL, NOW));
		HAS(&h, cases[i].offer);
	}
	host_done(&h);
}

/* Runs the driver again, and returns how many paths it requests that it did not request last time. The poller sends
 * such requests at once. */
static size_t count_new_questions(struct host *h, const struct driver *driver)
{
	json_object *before = STEAL(h->asked);
	size_t n = 0;

	assert_true(read_at(h, driver, NULL, NOW));
	FOR_ENTRIES (entry, h->asked)
		n += !member(before, lh_entry_k(entry));
	json_object_put(before);
	return n;
}

static void test_the_output_of_a_passing_check_causes_no_request(void **state)
{
	const char *not_passing = "/v1/agent/checks?filter=Status%21%3D%22passing%22";
	struct host h = host_new(1);

	answer(&h, "/v1/agent/services",
		"{'db': {'ID': 'db', 'Port': 5432, 'Tags': ['vipd.vip=db:1']}}");
	answer(&h, not_passing, "{}");
	for (int i = 0; i < 2; i++) {
		answer(&h, "/v1/agent/checks", "{'c': {'Status': 'passing', 'Output': '%d'}}", i);
		assert_int_equal(count_new_questions(&h, &driver_consul), i ? 0 : 3);
	}
	assert_in_range(count_requests(&h, "/services"), 7200, 8000);
	answer(&h, not_passing, "{'c': {'Status': 'critical', 'Output': 'no'}}");
	assert_true(read_at(&h, &driver_consul, NULL, NOW));
	HAS(&h, " 0 never");
	/* The failing check may have vanished because its service was removed. So the driver must fetch a list again
	 * before the service counts as healthy. */
	answer(&h, not_passing, "{}");
	assert_int_equal(count_new_questions(&h, &driver_consul), 1);
	host_done(&h);
}

static void test_consul_drops_a_service_with_a_very_long_id(void **state)
{
	struct host h = host_new(1);

	answer(&h, "/v1/agent/checks", "{}");
	answer(&h, "/v1/agent/services", "{'%0500d': {'ID': '%0500d', 'Port': 1, 'Tags': [%s]}}", 0,
		0, "'vipd.vip=db:1'");
	assert_true(read_at(&h, &driver_consul, NULL, NOW));
	HAS(&h, "db:1");
	answer(&h, "/v1/agent/services", "{}");
	assert_true(read_at(&h, &driver_consul, NULL, NOW));
	LACKS(&h, "db:1");
	host_done(&h);
}

static void test_a_full_node_still_has_a_document(void **state)
{
	struct host h = host_new(1);

	answer(&h, "/v1/agent/checks", "{}");
	for (int round = 0; round < 2; round++) {
		answer(&h, "/v1/agent/services", "{}");
		for (int i = 0; i < 1000; i++) {
			AUTO_FREE char *id = xasprintf("s%d", i);
			AUTO_FREE char *text =
				xasprintf("{'ID': '%s', 'Port': 80, 'Tags': ['vipd.vip=r%d%s:1', "
					  "'vipd.host=%s.r%d.com', 'vipd.weight=2']}",
					id, round, id, id, round);

			json_object_object_add(member(h.answers, "/v1/agent/services"), id,
				json_tokener_parse(text));
		}
		assert_true(read_at(&h, &driver_consul, NULL, NOW));
		assert_int_equal(h.list.n + h.n_left_out, 1000);
		assert_in_range(h.list.n, 100, SERVICES_MAX);
		HAS(&h, "s0:1 s0 0 ok");
	}
	host_done(&h);
}

/* Gives Consul 1,000 services with the ids that Nomad makes. The checks of the first `n_failing` fail. */
static void crowd_consul(struct host *h, int n_failing)
{
	answer(h, "/v1/agent/services", "{}");
	answer(h, "/v1/agent/checks", "{}");
	for (int i = 0; i < 1000; i++) {
		AUTO_FREE char *id =
			xasprintf("_nomad-task-%036d-group-shop-checkout%d-http", i, i);
		AUTO_FREE char *check_id = xasprintf("%0180d", i);
		AUTO_FREE char *service = xasprintf("{'ID': '%s', 'Service': 'checkout%d', 'Port': "
						    "80, 'Tags': ['vipd.vip=shop-checkout%d:80']}",
			id, i, i);
		AUTO_FREE char *check = xasprintf("{'CheckID': '%s', 'ServiceID': '%s', 'Status': "
						  "'%s', 'Type': 'http', 'Output': '500'}",
			check_id, id, i < n_failing ? "critical" : "passing");

		json_object_object_add(
			member(h->answers, "/v1/agent/services"), id, json_tokener_parse(service));
		json_object_object_add(member(h->answers, "/v1/agent/checks"), check_id,
			json_tokener_parse(check));
	}
	assert_true(read_at(h, &driver_consul, NULL, NOW));
}

static void test_failures_take_no_room_from_services(void **state)
{
	struct host h = host_new(1);
	size_t n_healthy;

	crowd_consul(&h, 0);
	n_healthy = h.list.n;
	assert_in_range(n_healthy, 160, 180); /* as limits.md says */
	crowd_consul(&h, 1000);
	assert_int_equal(h.list.n, n_healthy);
	/* The document has as many reasons as fit, and the node itself knows all. */
	HAS(&h, "\nwhy its check fails: 000");
	assert_non_null(h.list.list[n_healthy - 1].problem);
	host_done(&h);
}

/* ---- Docker ---- */

static void set_container(struct host *h, const char *api, const char *labels, const char *started)
{
	AUTO_FREE char *list = xasprintf("/v%s/containers/json", api);
	AUTO_FREE char *details = xasprintf("/v%s/containers/c1/json", api);

	answer(h, list,
		"[{'Id': 'c1', 'Labels': {%s}, 'Ports': [{'PrivatePort': 99, 'Type': 'tcp'},"
		"{'IP': '::', 'PrivatePort': 80, 'PublicPort': 4001, 'Type': 'tcp'},"
		"{'IP': '0.0.0.0', 'PrivatePort': 80, 'PublicPort': 4000, 'Type': 'tcp'},"
		"{'IP': '0.0.0.0', 'PrivatePort': 81, 'PublicPort': 4002, 'Type': 'tcp'}]}]",
		labels);
	answer(h, details,
		"{'Id': 'c1', 'Name': '/one', 'Config': {'StopSignal': 'SIGQUIT'},"
		"'State': {'Status': 'running', 'StartedAt': '%s'}}",
		started);
	assert_true(read_at(h, &driver_docker, NULL, NOW));
}

static void send_signal(struct host *h, int signal)
{
	answer(h, "event",
		"{'Action': 'kill', 'Actor': {'ID': 'c1', 'Attributes': {'signal': '%d'}}}",
		signal);
	assert_string_equal(
		driver_docker.fold(member(h->answers, "events"), member(h->answers, "event")),
		"c1");
	assert_true(read_at(h, &driver_docker, NULL, NOW));
}

static void test_docker_ports_versions_and_signals(void **state)
{
	struct host h = host_new(1);

	assert_int_equal(ip_addr_parse("fd00::1", &h.list.address6), 0);
	answer(&h, "events", "{}");
	answer(&h, "/version", "{'ApiVersion': '1.30', 'MinAPIVersion': '1.12'}");
	set_container(&h, "1.30", "'vipd.vip': 'web:8000'", "monday");
	HAS(&h, "why it has several ports");
	set_container(&h, "1.30", "'vipd.vip': 'web:1', 'vipd.port': '99'", "monday");
	HAS(&h, "why it does not publish that port");
	set_container(
		&h, "1.30", "'vipd.vip': 'web:80', 'com.docker.compose.oneoff': 'True'", "monday");
	LACKS(&h, "tagged");
	answer(&h, "/version", "{'ApiVersion': '1.52', 'MinAPIVersion': '1.44'}");
	set_container(&h, "1.44", "'vipd.vip': 'web:80'", "monday");
	HAS(&h, "tcp 4000 web:80 one 0 ok\nby docker container c1 (started monday)\nfamily 4\n");
	HAS(&h, "tcp 4001 web:80 one 0 ok\nby docker container c1 (started monday)\nfamily 6\n");
	send_signal(&h, SIGHUP);
	LACKS(&h, "0 stop");
	send_signal(&h, SIGQUIT);
	LACKS(&h, "0 ok");
	answer(&h, "events", "{}"); /* The events are lost, as after a restart of vipd. */
	set_container(&h, "1.44", "'vipd.vip': 'web:80'", "monday");
	LACKS(&h, "0 ok");
	set_container(&h, "1.44", "'vipd.vip': 'web:80'", "tuesday");
	LACKS(&h, "0 stop");
	host_done(&h);
}

static void test_only_some_exit_statuses_are_a_crash(void **state)
{
	static const struct {
		int status;
		bool is_crash;
	} cases[] = {{0, false}, {130, false}, {143, false}, {1, true}, {137, true}, {139, true}};

	for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
		struct host h = host_new(1);

		answer(&h, "/version", "{'ApiVersion': '1.41'}");
		set_container(&h, "1.41", "'vipd.vip': 'web:80'", "monday");
		answer(&h, "/v1.41/containers/json", "[]");
		answer(&h, "/v1.41/containers/c1/json",
			"{'State': {'Status': 'exited', 'ExitCode': %d}}", cases[i].status);
		assert_true(read_at(&h, &driver_docker, NULL, NOW));
		expect_in_document(&h, "web:80", cases[i].is_crash);
		host_done(&h);
	}
}

static void test_an_old_list_brings_no_stopped_container_back(void **state)
{
	struct host h = host_new(1);

	answer(&h, "/version", "{'ApiVersion': '1.41'}");
	set_container(&h, "1.41", "'vipd.vip': 'web:80'", "monday");
	answer(&h, "/v1.41/containers/c1/json", "{'State': {'Status': 'exited', 'ExitCode': 0}}");
	for (int i = 0; i < 2; i++) {
		assert_true(read_at(&h, &driver_docker, NULL, NOW));
		LACKS(&h, "web:80");
	}
	host_done(&h);
}

static void send_event(struct host *h, const char *action, const char *attributes)
{
	answer(h, "event",
		"{'Action': '%s', 'timeNano': 1800000000400000000, 'Actor': {'ID': 'c1', "
		"'Attributes': {%s}}}",
		action, attributes);
	(void)driver_docker.fold(member(h->answers, "events"), member(h->answers, "event"));
}

static void test_events_tell_a_crash_before_a_quick_restart(void **state)
{
	static const struct {
		const char *signal, *status, *started;
		bool is_crash;
	} cases[] = {{"'signal': '1'", "'exitCode': '3'", "2027-01-15T08:00:00.5Z", true},
		{"'signal': '3'", "'exitCode': '3'", "2027-01-15T08:00:00.5Z", false},
		{"", "'exitCode': '0'", "2027-01-15T08:00:00.5Z", false},
		{"", "'exitCode': '3'", "2027-01-15T08:00:00.2Z", false}};

	for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
		struct host h = host_new(1);

		answer(&h, "events", "{}");
		answer(&h, "/version", "{'ApiVersion': '1.41'}");
		send_event(&h, "kill", cases[i].signal);
		send_event(&h, "die", cases[i].status);
		send_event(&h, "start", "");
		set_container(&h, "1.41", "'vipd.vip': 'web:80'", cases[i].started);
		assert_int_equal(h.list.list[0].follows_crash, cases[i].is_crash);
		host_done(&h);
	}
}

#define STOPS_OF_C1                                                                      \
	"/v1.41/events?since=1800000000.25&filters=%7B%22event%22%3A%5B%22stop%22%5D%2C" \
	"%22container%22%3A%5B%22c1%22%5D%7D"

static void test_a_missed_end_is_no_crash_before_docker_has_answered(void **state)
{
	for (int was_stopped = 0; was_stopped < 2; was_stopped++) {
		struct host h = host_new(1);

		answer(&h, "/version", "{'ApiVersion': '1.41'}");
		set_container(&h, "1.41", "'vipd.vip': 'web:80'", "monday");
		answer(&h, "/v1.41/containers/json", "[]");
		answer(&h, "/v1.41/containers/c1/json",
			"{'State': {'Status': 'exited', 'ExitCode': 1,"
			"'StartedAt': '2027-01-15T09:00:00.25+01:00',"
			"'FinishedAt': '2027-01-15T10:00:00+01:00'}}");
		assert_true(read_at(&h, &driver_docker, NULL, NOW));
		HAS(&h, "web:80 one 0 stop");
		if (was_stopped)
			answer(&h, STOPS_OF_C1, "{'Action': 'stop'}");
		else
			h.failed = STOPS_OF_C1;
		assert_true(read_at(&h, &driver_docker, NULL, NOW));
		expect_in_document(&h, was_stopped ? "web:80" : "\ncrashed ", !was_stopped);
		host_done(&h);
	}
}

#define PUBLISHED(inner, more) \
	"{'PrivatePort': " #inner ", 'PublicPort': 1" #inner ", 'Type': 'tcp' " more "},"
#define UDP ", 'Type': 'udp'"
#define EXPOSED(inner) "{'PrivatePort': " #inner ", 'Type': 'tcp'},"
#define ROUTER(name) "'traefik.http.routers." name ".rule': 'Host(`" name "`)',"
#define TO_PORT(name, port)                                                                 \
	"'traefik.http.routers." name ".service': '" name "', 'traefik.http.services." name \
	".loadbalancer.server.port': '" #port "',"

static void test_who_chose_a_host_port(void **state)
{
	static const struct {
		const char *engine, *label, *address, *bindings;
		size_t n_chosen, n_others;
	} cases[] = {
		{"Engine", "vipd.vip", "0.0.0.0", "", 1, 0},
		{"Engine", "vipd.vip", "::", "'80/tcp': [{'HostPort': '0'}]", 1, 0},
		{"Engine", "vipd.vip", "::", "'80/tcp': [{'HostPort': '80'}, {}]", 1, 0},
		{"Engine", "vipd.vip", "::", "'80/tcp': [{}, {'HostPort': '180'}]", 0, 1},
		{"Engine", "vipd.vip", "::", "'80/tcp': [{'HostPort': '170-190'}]", 0, 1},
		{"Engine", "vipd.vip", "::", "'80/udp': [{'HostPort': '180'}]", 1, 0},
		{"Engine", "vipd.vip", "10.0.0.1", "", 1, 0},
		{"Engine", "vipd.vip", "203.0.113.1", "", 0, 0},
		{"Engine", "traefik.http.routers.a.rule", "::", "", 1, 0},
		{"Engine", "other", "::", "", 0, 1},
		{"Podman Engine", "vipd.vip", "", "", 0, 1},
	};

	for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
		struct host h = host_new(1);

		h.offer_all = true;
		answer(&h, "/version", "{'ApiVersion': '1.41', 'Components': [{'Name': '%s'}]}",
			cases[i].engine);
		answer(&h, "/v1.41/containers/json",
			"[{'Id': 'c1', 'Labels': {'%s': 'a:80'},"
			"'Ports': [" PUBLISHED(80, ", 'IP': '%s'") "]}]",
			cases[i].label, cases[i].address);
		answer(&h, "/v1.41/containers/c1/json",
			"{'Name': '/one', 'HostConfig': {'PortBindings': {%s}}}",
			cases[i].bindings);
		assert_true(read_at(&h, &driver_docker, NULL, NOW));
		if (h.n_chosen != cases[i].n_chosen || h.n_others != cases[i].n_others)
			fail_msg("case %zu: %zu chosen, %zu others", i, h.n_chosen, h.n_others);
		host_done(&h);
	}
}

static void test_how_long_a_container_keeps_its_port(void **state)
{
	static const struct {
		const char *engine, *info, *wish;
		enum lease_term term;
	} cases[] = {
		{"Engine", "{}", "", LEASE_DAEMON},
		{"Engine", "{}", "170-190", LEASE_DAEMON},
		{"Engine", "{}", "180", LEASE_NONE},
		{"Engine", "{'LiveRestoreEnabled': true}", "", LEASE_BOOT},
		{"Podman Engine", "{}", "", LEASE_NONE},
	};

	for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
		struct host h = host_new(1);

		answer(&h, "/version", "{'ApiVersion': '1.41', 'Components': [{'Name': '%s'}]}",
			cases[i].engine);
		answer(&h, "/v1.41/info", "%s", cases[i].info);
		answer(&h, "/v1.41/containers/json",
			"[{'Id': 'c1', 'Labels': {'vipd.vip': 'a:80'}, 'Ports': [%s]}]",
			PUBLISHED(80, ""));
		answer(&h, "/v1.41/containers/c1/json",
			"{'HostConfig': {'PortBindings': {'80/tcp': [{'HostPort': '%s'}]}}}",
			cases[i].wish);
		assert_true(read_at(&h, &driver_docker, NULL, NOW));
		assert_int_equal(h.list.list->lease.term, cases[i].term);
		expect_in_document(&h, "\nlease ", cases[i].term);
		host_done(&h);
	}
}

/* Restarts vipd with the state file of `all`, and reads this one service. Returns whether it gets connections. */
static bool keeps_lease(struct instances *all, const struct offered *o)
{
	CLEANUP(offered_done) struct offered_list l = {0}, stored = {0}, reading = {0};
	AUTO_FREE char *saved = NULL;

	instances_tell(all, &l);
	saved = offered_to_state(&l);
	offered_from_state(&stored, saved);
	instances_done(all);
	if (stored.n)
		(void)instances_add_stored(all, stored.list);
	assert_true(offered_add_copy(&reading, o));
	assert_int_equal(instances_read(all, &reading, true).n, 0);
	(void)leases_check(all);
	return instance_tell(all->list[0]).state == OFFERED_PASSES;
}

static void test_a_lease_lasts_as_long_as_the_process(void **state)
{
	/* Each line of /proc/PID/cgroup has a colon, so this id fits any process. */
	struct offered o = {"one", "web:80", 4000, IPPROTO_TCP, .state = OFFERED_PASSES,
		.owner = (char *)"docker", .origin = (char *)"first start",
		.lease = {LEASE_DAEMON, ":", fork()}};
	struct instances l = {0};

	if (o.lease.told_pid == 0)
		_exit(0); /* It stays in /proc until waitpid(). */
	assert_true(keeps_lease(&l, &o));
	assert_false(leases_are_watched(&l));
	o.lease.unheard = true;
	assert_true(keeps_lease(&l, &o));
	assert_false(leases_check(&l));
	assert_int_equal(waitpid(o.lease.told_pid, NULL, 0), o.lease.told_pid);
	assert_true(leases_check(&l));
	assert_false(keeps_lease(&l, &o));

	/* Docker has told of the container's new start, but its list still has the old port. */
	o.origin = (char *)"second start";
	o.lease.told_pid = getpid();
	assert_false(keeps_lease(&l, &o));
	o.lease.unheard = false;
	assert_true(keeps_lease(&l, &o));

	l.list[0]->lease.process.started--; /* Another process has got the same number. */
	o.lease.unheard = true;
	assert_false(keeps_lease(&l, &o));
	instances_done(&l);
}

static void test_which_port_of_a_container(void **state)
{
	static const struct {
		const char *labels, *ports, *has[4], *lacks;
	} cases[] = {
		{"'vipd.vip': 'app:80:8080, app:9090, app:53/udp, app:53/tcp'",
			PUBLISHED(8080, "") PUBLISHED(9090, "") PUBLISHED(53, "")
				PUBLISHED(53, UDP),
			{"tcp 18080 app:80 ", "tcp 19090 app:9090 ", "udp 153 app:53 ",
				"tcp 153 app:53 "},
			"wrong"},
		{"'vipd.vip': 'a:1, b:2:90', 'vipd.port': '80'",
			PUBLISHED(80, "") PUBLISHED(90, ""), {"180 a:1 ", "190 b:2 "}, "wrong"},
		{"'vipd.vip': 'a:80'", PUBLISHED(80, ", 'IP': '127.0.0.1'"),
			{"at 127.0.0.1", "fix publish it with -p 10.0.0.1::80,"}, "180"},
		{"'vipd.vip': 'a:53'", PUBLISHED(53, UDP),
			{"port 53 only by UDP", "fix write /udp"}, "153"},
		{"'vipd.vip': 'a:1'", PUBLISHED(80, "") PUBLISHED(90, ""),
			{"several ports", "fix name one"}, "180"},
		{ROUTER("a") TO_PORT("a", 9000) ROUTER("b") TO_PORT("b", 9001),
			PUBLISHED(9000, "") PUBLISHED(9001, ""),
			{"tcp 19000 ", "tcp 19001 ", " a/\n", " b/\n"}, "wrong"},
		{ROUTER("a"), PUBLISHED(3000, "") PUBLISHED(9090, ""), {"tcp 13000 "}, "19090"},
		{ROUTER("a"), EXPOSED(3000) PUBLISHED(9090, ""), {"fault=which-port"}, "19090"},
		{ROUTER("a") "'traefik.port': '81'", PUBLISHED(80, "") PUBLISHED(81, ""),
			{"tcp 180 ", " recent "}, "tcp 181"},
		{ROUTER("a"), EXPOSED(3000), {"fault=not-published"}, ".routes:"},
		{ROUTER("a") "'vipd.vip': 'a:9090'", PUBLISHED(3000, "") PUBLISHED(9090, ""),
			{"19090 a:9090", "\nrouters router=a "}, ".routes:"},
	};
	struct host h = host_new(1);

	answer(&h, "/version", "{'ApiVersion': '1.41'}");
	answer(&h, "/v1.41/containers/c1/json", "{'Name': '/one', 'State': {'Status': 'running'}}");
	for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
		answer(&h, "/v1.41/containers/json",
			"[{'Id': 'c1', 'Labels': {%s}, 'Ports': [%s]}]", cases[i].labels,
			cases[i].ports);
		offered_done(&h.list);
		h.list.address = (struct ip_addr){AF_INET, {10, 0, 0, 1}};
		assert_true(read_at(&h, &driver_docker, NULL, NOW));
		for (size_t k = 0; k < ARRAY_SIZE(cases[i].has) && cases[i].has[k]; k++)
			HAS(&h, cases[i].has[k]);
		LACKS(&h, cases[i].lacks);
	}
	host_done(&h);
}

static void test_podman_has_all_ports_only_in_the_details(void **state)
{
	struct host h = host_new(1);

	answer(&h, "/version", "{'ApiVersion': '1.41', 'Components': [{'Name': 'Podman Engine'}]}");
	answer(&h, "/v1.41/containers/json",
		"[{'Id': 'c1', 'Labels': {'vipd.vip': 'console:9001'}, 'Ports': [" PUBLISHED(
			9000, "") "]}]");
	answer(&h, "/v1.41/containers/c1/json",
		"{'NetworkSettings': {'Ports': {'9000/tcp': [{'HostIp': '', 'HostPort': '19000'}],"
		"'9001/tcp': [{'HostIp': '', 'HostPort': '19001'}], '22/tcp': null}}}");
	assert_true(read_at(&h, &driver_docker, NULL, NOW));
	HAS(&h, "tcp 19001 console:9001 ");
	host_done(&h);
}

static void test_podman_is_asked_often_only_about_containers_that_are_not_well(void **state)
{
	static const struct {
		const char *status, *health, *not_healthy;
		/* The expected requests per hour for the container's details, and for the list of unhealthy
		 * containers. */
		uint64_t n_details, n_health_lists;
	} cases[] = {{"running", "healthy", NULL, 1800, 1800}, {"running", "", "[]", 12, 0},
		{"paused", "", "[]", 1800, 0}, {"running", "healthy", "[{'Id': 'c2'}]", 12, 1800},
		{"running", "healthy", "[{'Id': 'c1'}]", 1800, 1800},
		{"running", "starting", "[]", 1800, 0}, {"running", "unhealthy", "[]", 1800, 0}};
	struct host h = host_new(1);

	answer(&h, "/version", "{'ApiVersion': '1.41', 'Components': [{'Name': 'Podman Engine'}]}");
	answer(&h, "/v1.41/containers/json", "[{'Id': 'c1', 'Labels': {'vipd.vip': 'web:80'}}]");
	for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
		answer(&h, "/v1.41/containers/c1/json",
			"{'Id': 'c1', 'State': {'Status': '%s', 'Health': {'Status': '%s'}}}",
			cases[i].status, cases[i].health);
		if (cases[i].not_healthy)
			answer(&h,
				"/v1.41/containers/json?filters="
				"%7B%22health%22%3A%5B%22starting%22%2C%22unhealthy%22%5D%7D",
				"%s", cases[i].not_healthy);
		assert_true(read_at(&h, &driver_docker, NULL, NOW));
		assert_int_equal(count_requests(&h, "/c1/"), cases[i].n_details);
		assert_int_equal(
			count_requests(&h, "/containers/json"), 9000 + cases[i].n_health_lists);
	}
	/* The list of unhealthy containers is polled even if the container's health check has no status yet. */
	answer(&h, "/v1.41/containers/c1/json",
		"{'State': {'Status': 'running'}, 'Config': {'Healthcheck': {}}}");
	assert_true(read_at(&h, &driver_docker, NULL, NOW));
	assert_int_equal(count_requests(&h, "unhealthy"), 1800);
	host_done(&h);
}

static void test_a_container_has_the_ports_of_the_one_whose_network_it_uses(void **state)
{
	static const char *const cases[][2] = {{"container:c2", "tcp 180 web:80 one"},
		{"container:vpn", "tcp 180 web:80 one"},
		{"container:gone", "it uses does not run"}};
	struct host h = host_new(1);

	answer(&h, "/version", "{'ApiVersion': '1.41'}");
	answer(&h, "/v1.41/containers/c2/json", "{}");
	answer(&h, "/v1.41/containers/json",
		"[{'Id': 'c1', 'Labels': {'vipd.vip': 'web:80'}},"
		"{'Id': 'c2', 'Names': ['/vpn'], 'Ports': [" PUBLISHED(80, "")
			PUBLISHED(90, "") "]}]");
	for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
		answer(&h, "/v1.41/containers/c1/json",
			"{'Name': '/one', 'HostConfig': {'NetworkMode': '%s'}}", cases[i][0]);
		assert_true(read_at(&h, &driver_docker, NULL, NOW));
		HAS(&h, cases[i][1]);
	}
	host_done(&h);
}

/* Checks that the node's saved state has the lines `wanted` about the container, and can be read back. The document
 * for other nodes must not describe the container. */
static void expect_container(const struct host *h, const char *wanted)
{
	AUTO_FREE char *state = offered_to_state(&h->list), *again = NULL;
	const char *after = strchr(strstr(state, "\nfrom ") + 1, '\n') + 1;
	const char *end = strstr(after, "lease ") ?: strstr(after, "claim ");
	AUTO_FREE char *found = xstrndup(after, (size_t)(end - after));
	struct offered_list read;

	assert_string_equal(found, wanted);
	LACKS(h, "\ncontainer ");
	offered_from_state(&read, state);
	again = offered_to_state(&read);
	assert_string_equal(again, state);
	offered_done(&read);
}

#define NETWORK(name, n, more) \
	"'" name "': {'IPAddress': '172." #n ".0.2', 'Gateway': '172." #n ".0.1'" more "},"
#define WITH_IPV6 ", 'GlobalIPv6Address': 'fd00:18::2', 'IPv6Gateway': 'fd00:18::1'"

static void test_docker_tells_the_address_that_its_node_reaches(void **state)
{
	static const struct {
		const char *networks, *sandbox, *wanted;
	} cases[] = {
		{NETWORK("bridge", 17, ""), "/var/run/docker/netns/1", "container 172.17.0.2 80\n"},
		{NETWORK("bridge", 17, ""), "/run/user/1000/docker/netns/1", ""},
		{NETWORK("macvlan", 30, ""), "", ""},
		{"'internal': {'IPAddress': '172.18.0.2', 'Gateway': ''}", "", ""},
		{"'odd': {'IPAddress': '127.0.0.1', 'Gateway': '172.17.0.1'}", "", ""},
		{NETWORK("a", 30, "") NETWORK("c", 17, "") NETWORK("b", 18, ""), "",
			"container 172.18.0.2 80\n"},
		{NETWORK("a", 17, "") NETWORK("b", 18, WITH_IPV6), "",
			"container 172.18.0.2 80\ncontainer fd00:18::2 80\n"},
		{NETWORK("a", 18, WITH_IPV6) NETWORK("b", 17, ", 'GwPriority': 1"), "",
			"container 172.17.0.2 80\n"},
	};
	struct ip_addr own[] = {{AF_INET, {172, 17, 0, 1}}, {AF_INET, {172, 18, 0, 1}},
		{AF_INET6, {0xfd, 0, 0, 0x18, [15] = 1}}};
	struct host h = host_new(1);

	h.node = (struct node){.n_own = ARRAY_SIZE(own), .own = own};
	answer(&h, "events", "{}");
	answer(&h, "/version", "{'ApiVersion': '1.41'}");
	for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
		answer(&h, "/v1.41/containers/json",
			"[{'Id': 'c1', 'Labels': {'vipd.vip': 'web:1'}, 'NetworkSettings': "
			"{'Networks': {%s}},"
			"'Ports': [{'IP': '10.0.0.1', 'PrivatePort': 80, 'PublicPort': 4000, "
			"'Type': 'tcp'}]}]",
			cases[i].networks);
		answer(&h, "/v1.41/containers/c1/json",
			"{'Id': 'c1', 'NetworkSettings': {'SandboxKey': '%s'}}", cases[i].sandbox);
		assert_true(read_at(&h, &driver_docker, NULL, NOW));
		expect_container(&h, cases[i].wanted);
	}
	host_done(&h);
}

static void test_nomad_tells_the_address_only_in_bridge_mode(void **state)
{
	static const char *const cases[][2] = {
		{"bridge", "container 172.26.64.2 8080\n"}, {"cni/macvlan", ""}, {"host", ""}};
	struct host h = host_new(1);

	run_job(&h, "default", "'vipd.vip=web:80'", NULL, NOW);
	for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
		AUTO_FREE char *more =
			xasprintf(", 'NetworkStatus': {'Address': '172.26.64.2'}, "
				  "'AllocatedResources': {'Shared': {"
				  "'Networks': [{'Mode': '%s'}], 'Ports': [{'HostIP': '10.0.0.1', "
				  "'Value': 31000, 'To': 8080}]}}",
				cases[i][0]);

		set_allocation(&h, "default", more);
		assert_true(read_at(&h, &driver_nomad, NULL, NOW));
		expect_container(&h, cases[i][1]);
	}
	host_done(&h);
}

static void test_docker_holds_health_over_its_restart(void **state)
{
	static const char *const steps[][3] = {{"monday", "starting", "one 0 ok"},
		{"monday", "unhealthy", "one 0 never"}, {"monday", "starting", "one 0 new"},
		{"monday", "healthy", "one 0 ok"}, {"tuesday", "starting", "one 0 new"}};
	struct host h = host_new(1);

	answer(&h, "/version", "{'ApiVersion': '1.41'}");
	set_container(&h, "1.41", "'vipd.vip': 'web:80'", "monday");
	for (size_t i = 0; i < ARRAY_SIZE(steps); i++) {
		answer(&h, "/v1.41/containers/c1/json",
			"{'Id': 'c1', 'Name': '/one', 'State': {'Status': 'running',"
			"'StartedAt': '%s', 'Health': {'Status': '%s'}}}",
			steps[i][0], steps[i][1]);
		assert_true(read_at(&h, &driver_docker, NULL, NOW));
		HAS(&h, steps[i][2]);
	}
	host_done(&h);
}

static void test_a_container_that_has_only_timed_out_is_the_last_resort(void **state)
{
	static const struct {
		int log[3];
		const char *offer;
	} cases[] = {{{1, 0, -1}, "one 0 bad"}, {{-1, -1, -1}, "one 0 bad"},
		{{0, 1, -1}, "one 0 never"}, {{0, -1, 1}, "one 0 never"}};
	struct host h = host_new(1);

	answer(&h, "/version", "{'ApiVersion': '1.41'}");
	for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
		set_container(&h, "1.41", "'vipd.vip': 'web:80'", "monday");
		answer(&h, "/v1.41/containers/c1/json",
			"{'Id': 'c1', 'Name': '/one', 'State': {'Status': 'running',"
			"'StartedAt': 'monday', 'Health': {'Status': 'unhealthy',"
			"'Log': [{'ExitCode': %d}, {'ExitCode': %d}, {'ExitCode': %d}]}}}",
			cases[i].log[0], cases[i].log[1], cases[i].log[2]);
		assert_true(read_at(&h, &driver_docker, NULL, NOW));
		HAS(&h, cases[i].offer);
	}
	host_done(&h);
}

/* ---- the poller ---- */

/* A poller, and the listening socket at which the test plays the polled agent. */
struct line {
	sd_event *loop;
	struct poller *poller;
	struct local_config config;
	char dir[32];
	int listener;
	bool complete; /* Whether the poller's last reading was complete. */
};

static void on_changed(void *userdata)
{
	struct line *l = userdata;
	struct offered_list none = {0};
	struct reading r = {.arena = arena_new(), .before = &none, .to = &none};

	l->complete = poller_read(l->poller, &r);
	arena_free(r.arena);
}

static void line_open(struct line *l, const struct driver *driver)
{
	struct sockaddr_un address = {.sun_family = AF_UNIX};

	*l = (struct line){.dir = "/tmp/vipd-test-XXXXXX",
		.listener = socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0)};
	assert_non_null(mkdtemp(l->dir));
	snprintf(address.sun_path, sizeof(address.sun_path), "%s/socket", l->dir);
	l->config.at = xstrdup(address.sun_path);
	assert_int_equal(bind(l->listener, (struct sockaddr *)&address, sizeof(address)), 0);
	assert_int_equal(listen(l->listener, 100), 0);
	assert_true(sd_event_new(&l->loop) >= 0);
	l->poller = poller_new(l->loop, driver, &l->config, on_changed, l);
}

static void line_close(struct line *l)
{
	poller_free(l->poller);
	sd_event_unref(l->loop);
	close(l->listener);
	unlink(l->config.at);
	rmdir(l->dir);
	free(l->config.at);
}

/* Runs the loop until `condition` holds. It fails before the poller's timeout, which would free stuck connections
 * and so hide a fault. */
#define RUN_UNTIL(l, condition)                                      \
	for (nsec_t end = now_ns() + 8 * NSEC_PER_SEC; !(condition); \
		sd_event_run((l)->loop, 1000))                       \
	assert_true(now_ns() < end)

/* Returns the connection of the next request. */
static int line_accept(struct line *l)
{
	char request[1000];
	int fd;

	RUN_UNTIL(l, (fd = accept4(l->listener, NULL, NULL, SOCK_NONBLOCK)) >= 0);
	RUN_UNTIL(l, read(fd, request, sizeof(request)) > 0);
	return fd;
}

#define N_BLOCKING 20

static bool ask_many(struct reading *r)
{
	for (int i = 0; i <= N_BLOCKING; i++)
		(void)r->ask(
			r->userdata, &(struct question){.path = arena_printf(r->arena, "/%d", i),
					     .blocking = i < N_BLOCKING});
	return true;
}

/* Blocking queries must not use up the poller's connections. Such long polls normally return at once the first time and
 * after an error, but a Nomad without a leader holds even those for 5 s. */
static void test_blocking_queries_leave_room_for_others(void **state)
{
	const struct driver driver = {.read = ask_many};
	int fds[N_BLOCKING + 1];
	struct line l;

	line_open(&l, &driver);
	for (size_t i = 0; i < ARRAY_SIZE(fds); i++)
		fds[i] = line_accept(&l);
	for (size_t i = 0; i < ARRAY_SIZE(fds); i++)
		close(fds[i]);
	line_close(&l);
}

static void line_reply(struct line *l, const char *text)
{
	AUTO_CLOSE int fd = line_accept(l);

	assert_true(dprintf(fd, "HTTP/1.0 200 OK\r\n\r\n%s", text) > 0);
}

static enum trouble line_trouble(const struct line *l)
{
	const char *detail;

	return poller_trouble(l->poller, &detail);
}

static bool ask_gauges(struct reading *r)
{
	return length_of(member(r->ask(r->userdata, &(struct question){.path = "/v1/metrics",
							    .type = json_type_object}),
		"Gauges"));
}

static void test_an_unusable_answer_is_explained(void **state)
{
	static const char *const cases[][3] = {
		{"200", "<html>It works!</html>",
			"the answer to /v1/metrics cannot be read as JSON: unexpected character"},
		{"200", "[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[",
			"the answer to /v1/metrics cannot be read as JSON: nesting too deep"},
		{"200", "", "the answer to /v1/metrics is empty"},
		{"200", "[]",
			"the answer to /v1/metrics is a JSON array, but must be a JSON object"},
		{"200", "null",
			"the answer to /v1/metrics is a JSON null, but must be a JSON object"},
		{"404", "<html>",
			"HTTP status 404: the server does not know this path; check the address "
			"and the port"},
		{"503", "", "HTTP status 503: the server is not ready, or overloaded"},
		{"500", "\nno disk\n", "HTTP status 500: no disk"},
	};
	const struct driver driver = {.read = ask_gauges};

	for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
		const char *detail;
		struct line l;
		int fd;

		line_open(&l, &driver);
		fd = line_accept(&l);
		assert_true(dprintf(fd, "HTTP/1.0 %s X\r\n\r\n%s", cases[i][0], cases[i][1]) > 0);
		close(fd);
		RUN_UNTIL(&l, poller_trouble(l.poller, &detail) == TROUBLE_OTHER);
		assert_string_equal(detail, cases[i][2]);
		line_close(&l);
	}
}

static void test_nomad_needs_to_tell_its_id_only_once(void **state)
{
	const struct driver driver = {.read = ask_gauges, .doubt = driver_nomad.doubt};
	struct line l;

	line_open(&l, &driver);
	line_reply(&l, "{}");
	RUN_UNTIL(&l, line_trouble(&l) == TROUBLE_STARTING);
	line_reply(&l, "{'Gauges': [{'Name': 'nomad.client.uptime', 'Labels': {'node_id': 'n'}}]}");
	line_reply(&l, "{}");
	int next = line_accept(&l);

	assert_int_equal(line_trouble(&l), TROUBLE_NONE);
	on_changed(&l);
	assert_true(l.complete);
	close(next);
	line_close(&l);
}

static bool ask_until_empty(struct reading *r)
{
	struct question q = {.path = "/", .type = json_type_array, .every = 3600 * NSEC_PER_SEC};
	json_object *list = r->ask(r->userdata, &q);

	q.every = 0;
	if (length_of(list))
		(void)r->ask(r->userdata, &q);
	return list && !length_of(list);
}

static void test_a_driver_can_ask_for_an_earlier_answer(void **state)
{
	const struct driver driver = {.read = ask_until_empty};
	struct line l;

	line_open(&l, &driver);
	line_reply(&l, "[1]");
	line_reply(&l, "[1]");
	line_reply(&l, "[]");
	RUN_UNTIL(&l, l.complete);
	line_close(&l);
}

static bool ask_past(struct reading *r)
{
	const struct question q = {"/past?a=b", json_type_object, 3600 * NSEC_PER_SEC,
		.until_now = true, .optional = true};

	(void)r->ask(r->userdata, &q);
	return r->has_failed(r->userdata, q.path);
}

static void test_a_driver_learns_that_there_are_no_events_until_now(void **state)
{
	const struct driver driver = {.read = ask_past};
	const double before = (double)wall_us() - 1;
	char request[1000] = "";
	struct line l;
	double until;
	int fd;

	line_open(&l, &driver);
	RUN_UNTIL(&l, (fd = accept4(l.listener, NULL, NULL, SOCK_NONBLOCK)) >= 0);
	RUN_UNTIL(&l, read(fd, request, sizeof(request) - 1) > 0);
	assert_true(str_starts_with(request, "GET /past?a=b&until="));
	until = strtod(strrchr(strtok(request, "\r"), '=') + 1, NULL) * 1e6;
	assert_true(before <= until && until <= (double)wall_us() + 1);
	assert_false(l.complete);
	assert_true(dprintf(fd, "HTTP/1.0 200 OK\r\n\r\n") > 0);
	close(fd);
	RUN_UNTIL(&l, l.complete);
	assert_int_equal(line_trouble(&l), TROUBLE_NONE);
	line_close(&l);
}

static void test_a_missing_token_is_no_refusal(void **state)
{
	struct line l;

	line_open(&l, &driver_consul);
	l.config.token_file = xasprintf("%s/token", l.dir);
	RUN_UNTIL(&l, line_trouble(&l));
	assert_int_equal(line_trouble(&l), TROUBLE_TOKEN_FILE);
	free(l.config.token_file);
	line_close(&l);
}

static void test_the_poller_tells_of_open_questions(void **state)
{
	struct line l;

	line_open(&l, &driver_nomad);
	line_reply(&l, "{'Gauges': [{'Name': 'nomad.client.uptime', 'Labels': {'node_id': 'n'}}]}");
	line_reply(&l, "[{'ID': 'a1', 'ClientStatus': 'running', 'Job': {'TaskGroups': "
		       "[{'Services': [{'Provider': 'nomad'}]}]}}]");
	RUN_UNTIL(&l, l.complete);
	assert_true(poller_is_waiting(l.poller));
	line_reply(&l, "a failure ends the wait, too");
	RUN_UNTIL(&l, !poller_is_waiting(l.poller));
	line_close(&l);
}

static bool ask_list(struct reading *r)
{
	struct question list = {"/list", json_type_array, 3600 * NSEC_PER_SEC, .lists = true};

	if (r->ask(r->userdata, &list))
		(void)r->ask(r->userdata, &(struct question){.path = "/events", .stream = true});
	return true;
}

/* A proxy may end an idle stream. The stream is opened again only after a second, which must not count. */
static void test_a_program_is_unheard_from_the_end_of_its_events_until_its_next_list(void **state)
{
	const struct driver driver = {.read = ask_list};
	struct line l;
	int events;

	line_open(&l, &driver);
	assert_true(poller_is_unheard(l.poller));
	line_reply(&l, "[]");
	events = line_accept(&l);
	assert_true(dprintf(events, "HTTP/1.0 200 OK\r\n\r\n") > 0);
	line_reply(&l, "[]");
	assert_false(poller_is_unheard(l.poller));
	close(events);
	RUN_UNTIL(&l, poller_is_unheard(l.poller));
	line_reply(&l, "[]");
	RUN_UNTIL(&l, !poller_is_unheard(l.poller));
	assert_int_equal(line_trouble(&l), TROUBLE_STOPPING);
	line_close(&l);
}

/* ---- owners ---- */

struct world {
	struct host a, b, c;
	const char *allow;
	uint64_t now, max_vips;
	struct vip_table *table;
};

static struct world world_new(void)
{
	return (struct world){host_new(1), host_new(2), host_new(3), .now = NOW};
}

static void world_done(struct world *w)
{
	host_done(&w->a);
	host_done(&w->b);
	host_done(&w->c);
	vip_table_free(w->table);
}

static void build(struct world *w)
{
	const struct host *hosts[] = {&w->c, &w->b, &w->a};
	struct offering *g = offering_new(ZONE, false);
	struct owners_basis *basis = owners_basis_new(NULL, NULL, 0);
	const char *error;

	basis->in_force = w->table;
	basis->budget.framework_vips = w->max_vips;
	basis->allow = allow_new();
	assert_int_equal(allow_parse(basis->allow, str_or(w->allow, ""), &error), 0);
	for (size_t i = 0; i < ARRAY_SIZE(hosts); i++) {
		AUTO_FREE char *text = offered_to_text(&hosts[i]->list);

		offering_set(g, &(struct offering_node){1 + i, text, strlen(text)});
	}
	w->table = only_table(g, basis, w->now);
}

/* Checks which hosts get a VIP's connections. `wanted` has the last digit of each host's address. */
static void expect_hosts(struct world *w, const char *vip, const char *wanted)
{
	const struct vip *v;
	char found[8] = "";

	build(w);
	v = vips_find(w->table, ZONE, vip);
	for (size_t i = 0; v && i < v->n_backends; i++)
		if (!v->backends[i].refused)
			found[strlen(found)] = (char)('0' + v->backends[i].address.bytes[3]);
	assert_string_equal(found, wanted);
}

static void write_file(struct host *h, const char *text)
{
	assert_int_equal(offered_read(&h->list,
				 &(struct offered_file){text, "f", .since = NOW + 99}, stderr),
		0);
}

static void test_a_name_stays_with_its_owner(void **state)
{
	static const char *const vips[] = {"web:80", "10.200.0.1:80"};

	for (size_t i = 0; i < ARRAY_SIZE(vips); i++) {
		AUTO_FREE char *tag = xasprintf("'vipd.vip=%s'", vips[i]);
		struct world w = world_new();

		run_job(&w.a, "shop", tag, NULL, NOW);
		/* Host b claims the VIP later, but its clock is behind. */
		run_job(&w.b, "guest", tag, &w.a, NOW - 500);
		expect_hosts(&w, vips[i], "1");
		/* The job stops, and starts on another host. */
		run_job(&w.a, "shop", NULL, NULL, NOW + 10);
		expect_hosts(&w, vips[i], "");
		run_job(&w.c, "shop", tag, &w.a, NOW + 20);
		w.now = NOW + 5000;
		run_job(&w.a, "shop", NULL, NULL, w.now);
		LACKS(&w.a, "claim");
		/* Forget the previous table, like a node that has just joined. */
		w.table = vip_table_free(w.table);
		expect_hosts(&w, vips[i], "3");
		run_job(&w.c, "shop", NULL, NULL, w.now);
		expect_hosts(&w, vips[i], "");
		w.now += OWNERS_KEPT + 1;
		expect_hosts(&w, vips[i], "2");
		world_done(&w);
	}
}

static void test_a_crashed_container_reserves_no_name(void **state)
{
	struct world w = world_new();

	answer(&w.a, "/version", "{'ApiVersion': '1.41'}");
	set_container(&w.a, "1.41", "'vipd.vip': 'web:80'", "monday");
	answer(&w.a, "/v1.41/containers/json", "[]");
	answer(&w.a, "/v1.41/containers/c1/json", "{'State': {'Status': 'exited', 'ExitCode': 2}}");
	assert_true(read_at(&w.a, &driver_docker, NULL, NOW));
	HAS(&w.a, "\ncrashed tcp 4000 web:80 one 0 stays\n");
	LACKS(&w.a, "tagged");
	w.now = NOW + OWNERS_KEPT + 1;
	expect_hosts(&w, "web:80", "1");
	assert_int_equal(w.table->vips->backends->weight, 0);
	run_job(&w.b, "guest", "'vipd.vip=web:81'", &w.a, w.now);
	expect_hosts(&w, "web:81", "2");
	expect_hosts(&w, "web:80", "");
	run_job(&w.b, "guest", NULL, &w.a, w.now);
	expect_hosts(&w, "web:80", "1");
	world_done(&w);
}

static void test_files_win_unless_a_rule_lets_others_in(void **state)
{
	struct world w = world_new();

	run_job(&w.a, "shop", "'vipd.vip=db:5432,10.200.0.1:80'", NULL, NOW);
	expect_hosts(&w, "10.200.0.1:80", "1");
	write_file(&w.b, "[db]\nvip = DB:5432\n[ip]\nvip = 10.200.0.1:80\n");
	expect_hosts(&w, "db:5432", "2");
	expect_hosts(&w, "10.200.0.1:80", "2");
	assert_non_null(strstr(w.table->rejections[0].detail, "belongs to a service file"));
	w.allow = "framework vip.internal: db.*, 10.200.0.0/24";
	expect_hosts(&w, "db:5432", "2");
	expect_hosts(&w, "10.200.0.1:80", "2");
	w.allow = "owner nomad/other: db.*";
	expect_hosts(&w, "db:5432", "2");
	w.allow = "owner nomad/shop: db.vip.internal, 10.200.0.0/24";
	expect_hosts(&w, "db:5432", "12");
	expect_hosts(&w, "10.200.0.1:80", "12");
	w.allow = "principal nobody: 10.200.0.0/24";
	expect_hosts(&w, "10.200.0.1:80", "");
	world_done(&w);
}

static void test_each_owner_has_a_budget(void **state)
{
	struct world w = world_new();

	w.max_vips = 2;
	run_job(&w.a, "greedy", "'vipd.vip=a:1,b:1,c:1,d:1'", NULL, NOW);
	run_job(&w.b, "modest", "'vipd.vip=web:80'", NULL, NOW);
	expect_hosts(&w, "web:80", "2");
	assert_int_equal(w.table->n_vips, 3);
	world_done(&w);
}

/* Checks where a request for `host` and `path` is routed. `wanted` is the last byte of the backend's address, or 0
 * if no VIP gets the request. */
static void expect_route(
	struct world *w, unsigned int kinds, const char *host, const char *path, int wanted)
{
	CLEANUP(vips_routes_done)
	struct host_routes r = (build(w), vips_routes(w->table, kinds, &ROUTER_POLICY_DEFAULT));
	const char *keys[] = {wish_key_for(r.arena, host, false, path),
		arena_printf(r.arena, "%s%s", host, path)};
	const struct vip *v = NULL;
	size_t best = 0;

	for (size_t k = 0; k < ARRAY_SIZE(keys) && !best; k++)
		for (size_t i = 0; i < r.n; i++) {
			const char *route = wish_key(r.list[i].route);

			if (strlen(route) > best && strncmp(keys[k], route, strlen(route)) == 0) {
				best = strlen(route);
				v = route == r.list[i].route ? r.list[i].vip : NULL;
			}
		}
	assert_int_equal(v ? v->backends[0].address.bytes[3] : 0, wanted);
}

static void expect_why(const struct world *w, const char *host, const char *words)
{
	const struct left_out l = {.n = w->table->n_rejections, .list = w->table->rejections};
	struct findings steps;

	findings_init(&steps);
	steps.check = "rule";
	assert_true(why_check_routers(&steps, &l, &(struct router_question){host, "/"}));
	assert_non_null(strstr(json_object_to_json_string(steps.list), words));
	findings_done(&steps);
}

static void test_a_host_name_has_one_owner(void **state)
{
	const unsigned int both = VIPS_OF_HOST | VIPS_OF_TRAEFIK;
	struct world w = world_new();

	run_job(&w.b, "guest", "'vipd.vip=old:80'", NULL, NOW - 100);
	run_job(&w.a, "shop", "'traefik.frontend.rule=Host:a.com'", NULL, NOW);
	run_job(&w.b, "guest",
		"'vipd.vip=old:80', 'traefik.frontend.rule=Host:a.com;PathPrefix:/api'", &w.a, NOW);
	expect_route(&w, both, "a.com", "/api/x", 1);
	expect_route(&w, VIPS_OF_HOST, "a.com", "/", 0);
	w.allow = "owner docker: *.com";
	expect_route(&w, both, "a.com", "/", 0);
	expect_why(&w, "a.com", "(owner docker: *.com)");
	w.allow = "owner nomad/shop: a.com | owner nomad/guest: a.com";
	expect_route(&w, both, "a.com", "/api/x", 2);
	expect_route(&w, both, "a.com", "/other", 1);
	write_file(&w.c, "[shop]\nvip = shop:80\nhost = a.com\n");
	expect_route(&w, both, "a.com", "/api/x", 3);
	world_done(&w);
}

static void test_only_its_owner_closes_a_path(void **state)
{
	static const char admin[] = "'traefik.http.routers.r.rule=Host(`a.com`) && Path(`/admin`)',"
				    "'traefik.http.routers.r.middlewares=staff@file'";
	struct world w = world_new();

	run_job(&w.a, "shop", "'traefik.http.routers.r.rule=Host(`a.com`)'", NULL, NOW);
	run_job(&w.b, "guest", admin, &w.a, NOW);
	expect_route(&w, VIPS_OF_TRAEFIK, "a.com", "/admin", 1);
	run_job(&w.c, "shop", admin, &w.a, NOW);
	expect_route(&w, VIPS_OF_TRAEFIK, "a.com", "/admin", 0);
	expect_route(&w, VIPS_OF_TRAEFIK, "a.com", "/", 1);
	world_done(&w);
}

static void test_a_fallback_shares_no_vip_with_what_it_stands_in_for(void **state)
{
	struct world w = world_new();

	run_job(&w.a, "shop", "'traefik.frontend.rule=Host:a.com', 'traefik.frontend.priority=1'",
		NULL, NOW);
	run_job(&w.b, "shop", "'traefik.frontend.rule=Host:a.com', 'traefik.frontend.priority=99'",
		&w.a, NOW);
	expect_route(&w, VIPS_OF_TRAEFIK, "a.com", "/", 2);
	world_done(&w);
}

static void test_a_password_closes_a_name_that_another_label_has(void **state)
{
	struct world w = world_new();

	run_job(&w.a, "shop", "'vipd.host=a.com'", NULL, NOW);
	run_job(&w.b, "shop",
		"'traefik.http.routers.r.rule=Host(`a.com`)', 'traefik.http.routers.r.tls=true',"
		"'traefik.http.routers.r.middlewares=x'",
		&w.a, NOW);
	expect_route(&w, VIPS_OF_HOST | VIPS_OF_TRAEFIK, "a.com", "/", 0);
	world_done(&w);
}

static void test_an_entry_point_for_the_lan_shares_no_vip_with_a_public_one(void **state)
{
	struct world w = world_new();

	run_job(&w.a, "shop",
		"'traefik.http.routers.r.rule=Host(`a.com`)', "
		"'traefik.http.routers.r.entrypoints=lan'",
		NULL, NOW);
	run_job(&w.b, "shop", "'traefik.http.routers.r.rule=Host(`a.com`)'", &w.a, NOW);
	expect_route(&w, VIPS_OF_TRAEFIK, "a.com", "/", 2);
	world_done(&w);
}

/* ---- malformed responses ---- */

/* Replaces some values, at any depth, by others of any type. */
static void garble(json_object *o, uint64_t *random)
{
	static const char *const values[] = {
		"null", "-1", "70000", "''", "' \\n/'", "[null, 1]", "{'a': 1}", "true"};

	for (size_t i = 0; i < length_of(o); i++)
		if (random_next(random) % 30 == 0)
			json_object_array_put_idx(o, i,
				json_tokener_parse(
					values[random_next(random) % ARRAY_SIZE(values)]));
		else
			garble(json_object_array_get_idx(o, i), random);
	FOR_ENTRIES (entry, o)
		if (random_next(random) % 30 == 0)
			json_object_object_add(o, lh_entry_k(entry),
				json_tokener_parse(
					values[random_next(random) % ARRAY_SIZE(values)]));
		else
			garble(lh_entry_v(entry), random);
}

static void test_odd_answers_make_a_readable_document(void **state)
{
	const struct driver *drivers[] = {&driver_nomad, &driver_consul, &driver_docker};
	uint64_t random = test_seed(1);

	for (int run = 0; run < 600; run++) {
		struct world w = world_new();

		w.a.offer_all = run % 2;
		answer(&w.a, "/version", "{'ApiVersion': '1.41'}");
		set_container(&w.a, "1.41", "'vipd.vip': 'web:80', 'vipd.host': 'a.com'", "monday");
		offered_done(&w.a.list);
		w.a.list.address = (struct ip_addr){AF_INET, {10, 0, 0, 1}};
		run_job(&w.a, "prod", "'vipd.vip=web:80'", NULL, NOW);
		answer(&w.a, "/v1/agent/services",
			"{'a': {'ID': 'a', 'Service': 'a', 'Port': 1, 'Address': '', 'Tags': "
			"['vipd.vip=a:1']}}");
		answer(&w.a, "/v1/agent/checks",
			"{'c': {'CheckID': 'c', 'Status': 'critical', 'Output': 'no'}}");
		garble(w.a.answers, &random);
		(void)read_at(&w.a, drivers[run % 3], NULL, NOW);
		LACKS(&w.a, "\n\n");
		build(&w);
		world_done(&w);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_nomad_follows_checks_and_stops),
		cmocka_unit_test(test_nomad_keeps_what_it_may_not_see),
		cmocka_unit_test(test_what_tags_mean),
		cmocka_unit_test(test_consul_after_its_restart),
		cmocka_unit_test(test_a_full_node_still_has_a_document),
		cmocka_unit_test(test_failures_take_no_room_from_services),
		cmocka_unit_test(test_docker_ports_versions_and_signals),
		cmocka_unit_test(test_nomad_holds_a_result_while_a_new_check_is_pending),
		cmocka_unit_test(test_consul_without_output_holds_a_result_for_a_while),
		cmocka_unit_test(test_consul_holds_a_silent_ttl_only_after_a_restart),
		cmocka_unit_test(test_docker_holds_health_over_its_restart),
		cmocka_unit_test(test_a_container_that_has_only_timed_out_is_the_last_resort),
		cmocka_unit_test(test_docker_tells_the_address_that_its_node_reaches),
		cmocka_unit_test(test_nomad_tells_the_address_only_in_bridge_mode),
		cmocka_unit_test(test_nomad_finds_checks_whose_service_has_variables),
		cmocka_unit_test(test_nomad_reports_a_check_under_another_service),
		cmocka_unit_test(test_a_time_out_counts_unless_it_follows_a_pause),
		cmocka_unit_test(test_consul_drops_a_service_with_a_very_long_id),
		cmocka_unit_test(test_blocking_queries_leave_room_for_others),
		cmocka_unit_test(test_nomad_needs_to_tell_its_id_only_once),
		cmocka_unit_test(test_an_unusable_answer_is_explained),
		cmocka_unit_test(test_offer_all_ignores_a_wrong_tag),
		cmocka_unit_test(test_which_words_of_consul_are_a_time_out),
		cmocka_unit_test(test_the_output_of_a_passing_check_causes_no_request),
		cmocka_unit_test(
			test_podman_is_asked_often_only_about_containers_that_are_not_well),
		cmocka_unit_test(test_a_driver_can_ask_for_an_earlier_answer),
		cmocka_unit_test(test_a_missing_token_is_no_refusal),
		cmocka_unit_test(test_the_poller_tells_of_open_questions),
		cmocka_unit_test(test_a_name_stays_with_its_owner),
		cmocka_unit_test(test_files_win_unless_a_rule_lets_others_in),
		cmocka_unit_test(test_only_some_exit_statuses_are_a_crash),
		cmocka_unit_test(test_an_old_list_brings_no_stopped_container_back),
		cmocka_unit_test(test_events_tell_a_crash_before_a_quick_restart),
		cmocka_unit_test(test_a_missed_end_is_no_crash_before_docker_has_answered),
		cmocka_unit_test(test_a_driver_learns_that_there_are_no_events_until_now),
		cmocka_unit_test(test_a_crashed_container_reserves_no_name),
		cmocka_unit_test(test_each_owner_has_a_budget),
		cmocka_unit_test(test_a_host_name_has_one_owner),
		cmocka_unit_test(test_only_its_owner_closes_a_path),
		cmocka_unit_test(test_a_fallback_shares_no_vip_with_what_it_stands_in_for),
		cmocka_unit_test(test_a_password_closes_a_name_that_another_label_has),
		cmocka_unit_test(test_an_entry_point_for_the_lan_shares_no_vip_with_a_public_one),
		cmocka_unit_test(test_which_port_of_a_container),
		cmocka_unit_test(test_who_chose_a_host_port),
		cmocka_unit_test(test_how_long_a_container_keeps_its_port),
		cmocka_unit_test(test_a_lease_lasts_as_long_as_the_process),
		cmocka_unit_test(
			test_a_program_is_unheard_from_the_end_of_its_events_until_its_next_list),
		cmocka_unit_test(test_podman_has_all_ports_only_in_the_details),
		cmocka_unit_test(test_a_container_has_the_ports_of_the_one_whose_network_it_uses),
		cmocka_unit_test(test_odd_answers_make_a_readable_document),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
