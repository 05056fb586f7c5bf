/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * The driver for Nomad. Its API cannot list the service registrations of one node. So this reads the node's
 * allocations, and then the registrations and check results of each. No query uses Nomad's `stale` mode, in which a
 * restarting server would answer with old states.
 *
 * Nomad reports a check under the service's name without filling in the task's variables. vipd fills in
 * ${NOMAD_TASK_NAME}, and lets any other variable stand for any text. A check without a result of its own takes the
 * results of the checks with the same name.
 *
 * With more allocations than vipd can watch by blocking queries, a changed tag can take 2 s to be noticed.
 */
#include <fnmatch.h>
#include <inttypes.h>
#include <sys/param.h>

#include "agent/base/arena.h"
#include "agent/sources/local/holds.h"
#include "agent/sources/local/tags.h"

/* The metrics are the only place where Nomad tells the node's id without a token. With a long `collection_interval`,
 * some answers lack the id. */
#define METRICS "/v1/metrics"
#define METRICS_EVERY (10 * NSEC_PER_SEC)
/* How often check results are polled. Nomad has no blocking query for them, but its agent answers cheaply from
 * memory. */
#define CHECKS_EVERY (500 * NSEC_PER_MSEC)
/* How often allocations and services are polled if no connection is left for a blocking query. */
#define SERVICES_EVERY (2 * NSEC_PER_SEC)
#define TASK_NAME "${NOMAD_TASK_NAME}"
/* The most ${variables} that are replaced in a service's name. That is plenty, since the expanded name has at most 63
 * bytes. */
#define VARIABLES_MAX 16

/* Returns this node's id in Nomad, or NULL. Only the client's gauges count, because a server's can have the ids of
 * other nodes. */
static const char *find_node(json_object *metrics)
{
	FOR_ITEMS (gauge, member(metrics, "Gauges")) {
		const char *id = text_at(member(gauge, "Labels"), "node_id");

		if (*id && strstr(text_at(gauge, "Name"), ".client."))
			return id;
	}
	return NULL;
}

static enum trouble doubt(const struct response *response)
{
	static const char *const leaderless[] = {
		"No cluster leader", "no servers", "rpc error", "No path to region"};

	if (response->status == 200 && response->json && strcmp(response->path, METRICS) == 0)
		return find_node(response->json) ? TROUBLE_NONE : TROUBLE_STARTING;
	/* An agent that is stopping says that it knows no leader. It ends its open queries with an empty list or with
	 * 404, which vipd must not believe. */
	if (strcmp(response->known_leader, "false") == 0)
		return TROUBLE_STOPPING;
	for (size_t i = 0; response->status == 500 && i < ARRAY_SIZE(leaderless); i++)
		if (strstr(response->text, leaderless[i]))
			return TROUBLE_NO_LEADER;
	return TROUBLE_NONE;
}

static json_object *ask_services(struct reading *r, const char *id, const char *namespace)
{
	return r->ask(r->userdata,
		&(struct question){
			.path = arena_printf(r->arena, "/v1/allocation/%s/services?namespace=%s",
				id, tags_escape(r, namespace)),
			.type = json_type_array,
			.every = SERVICES_EVERY,
			.blocking = true,
			.may_be_gone = true});
}

/* ---- an allocation ---- */

struct declared {
	/* An array of the job's services that have the provider "nomad". */
	json_object *services;
	bool checks;
};

static void note_services(json_object *services, struct declared *d)
{
	FOR_ITEMS (service, services) {
		if (!text_is(service, "Provider", "nomad"))
			continue;
		json_object_array_add(d->services, json_object_get(service));
		d->checks |= length_of(member(service, "Checks")) > 0;
	}
}

/* Returns the services that the job defines for the allocation's group and tasks. Their tags are of no use, since
 * variables are not filled in yet. The caller releases `services` with json_object_put(). */
static struct declared find_declared(json_object *allocation)
{
	struct declared d = {json_object_new_array()};

	FOR_ITEMS (group, member(member(allocation, "Job"), "TaskGroups")) {
		if (!text_is(group, "Name", text_at(allocation, "TaskGroup")))
			continue;
		note_services(member(group, "Services"), &d);
		FOR_ITEMS (task, member(group, "Tasks"))
			note_services(member(task, "Services"), &d);
	}
	return d;
}

static bool is_static(json_object *shared, const char *label)
{
	FOR_ITEMS (network, member(shared, "Networks"))
		FOR_ITEMS (port, member(network, "ReservedPorts"))
			if (text_is(port, "Label", label))
				return true;
	return false;
}

/* Finds the allocation's port that best matches a registered service, and returns false if none does. A job can
 * register any address and port, so only ports that Nomad has given to the allocation count. With some address modes,
 * the registration has the container's port. */
static bool find_port(json_object *allocation, json_object *service, struct instance_port *ret)
{
	json_object *shared = member(member(allocation, "AllocatedResources"), "Shared");
	uint16_t number = port_at(service, "Port");
	int best = 0;

	FOR_ITEMS (port, member(shared, "Ports")) {
		uint16_t outer = port_at(port, "Value"), to = port_at(port, "To");
		bool on_host = text_is(port, "HostIP", text_at(service, "Address"));
		bool is_dynamic = !is_static(shared, text_at(port, "Label"));
		int fit = outer == number ? 1 + 2 * on_host : 2 * (to == number);

		if (!number || fit <= best)
			continue;
		best = fit;
		*ret = (struct instance_port){.address = text_at(port, "HostIP"),
			.outer = outer,
			.inner = to ? to : outer,
			.fixed = (to && to != outer) || !is_dynamic,
			.term = is_dynamic ? LEASE_TASK : LEASE_NONE};
	}
	return best > 0;
}

/* Returns a Nomad allocation's own addresses in bridge mode, and zeros otherwise. In other modes, such as a CNI
 * network, the node may not reach these addresses. */
static struct container_port find_container(json_object *allocation)
{
	json_object *shared = member(member(allocation, "AllocatedResources"), "Shared");
	json_object *status = member(allocation, "NetworkStatus");

	FOR_ITEMS (network, member(shared, "Networks"))
		if (text_is(network, "Mode", "bridge"))
			return (struct container_port){address_at(status, "Address", AF_INET),
				address_at(status, "AddressIPv6", AF_INET6)};
	return (struct container_port){0};
}

/* Turns a name with ${variables} into a pattern for fnmatch(). ${NOMAD_TASK_NAME} becomes `task`, and any other
 * variable matches any text. */
static const char *pattern_of(struct reading *r, const char *name, const char *task)
{
	const char *pattern = "", *begin, *end;

	for (int n = 0;
		n < VARIABLES_MAX && (begin = strstr(name, "${")) && (end = strchr(begin, '}'));
		n++) {
		bool is_task = strncmp(begin, TASK_NAME, strlen(TASK_NAME)) == 0;

		pattern = arena_printf(r->arena, "%s%.*s%s", pattern, (int)(begin - name), name,
			is_task ? task : "*");
		name = end + 1;
	}
	return arena_printf(r->arena, "%s%s", pattern, strstr(name, "}") ? "*" : name);
}

/* Returns whether a check's result belongs to a registered service. In the result, the service's name may still contain
 * variables. The task must then match too, which a registration names only inside its id. */
static bool is_check_of(struct reading *r, json_object *check, json_object *service)
{
	const char *written = text_at(check, "Service"), *task = text_at(check, "Task");
	const char *name = text_at(service, "ServiceName"), *id;

	if (!strstr(written, "${"))
		return strcmp(written, name) == 0;
	id = arena_printf(
		r->arena, "_nomad-task-%s-%s-%s-", text_at(service, "AllocID"), task, name);
	return strncmp(text_at(service, "ID"), id, strlen(id)) == 0 &&
	       fnmatch(pattern_of(r, written, task), name, 0) == 0;
}

/* Returns whether `written`, a name from the job that may contain ${variables}, can expand to `name`. */
static bool fits(struct reading *r, const char *written, const char *name)
{
	return strstr(written, "${") ? fnmatch(pattern_of(r, written, "*"), name, 0) == 0
				     : strcmp(written, name) == 0;
}

/* Returns the service definition in the job from which a registration comes, or NULL unless exactly one fits. A
 * registration's id ends with the label of its port. */
static json_object *find_definition(struct reading *r, json_object *declared, json_object *service)
{
	json_object *found = NULL;

	FOR_ITEMS (one, declared) {
		if (!fits(r, text_at(one, "Name"), text_at(service, "ServiceName")) ||
			!fits(r, arena_printf(r->arena, "${}-%s", text_at(one, "PortLabel")),
				text_at(service, "ID")))
			continue;
		if (found)
			return NULL;
		found = one;
	}
	return found;
}

/* What the checks of a service have said. */
struct results {
	const char *failed; /* The name of the first check that has failed, or NULL. */
	bool said_no;       /* A check has failed, and not by a time-out. */
	bool pending;       /* A check has no result yet. */
};

/* Adds the result of one check to the summary `to`. `check` is NULL if there is no result yet. */
static void take_result(json_object *check, struct results *to)
{
	const char *output = text_at(check, "Output");

	if (!text_is(check, "Status", "failure")) {
		to->pending |= !text_is(check, "Status", "success");
		return;
	}
	to->failed = to->failed ?: text_at(check, "Check");
	if (json_object_get_int(member(check, "StatusCode")) || !holds_is_timeout(output))
		to->said_no = true;
}

/* If `service` has no result for its check `name`, this adds the results of other services' checks with that name.
 * Nomad runs equal checks of an allocation only once, and reports the result for the first service. */
static void take_shared(struct reading *r, const char *name, json_object *service,
	json_object *checks, struct results *to)
{
	struct results shared = *to;
	bool found = false;

	FOR_ENTRIES (entry, checks) {
		json_object *check = lh_entry_v(entry);

		if (!text_is(check, "Check", name))
			continue;
		if (is_check_of(r, check, service))
			return;
		take_result(check, &shared);
		found = true;
	}
	if (!found)
		take_result(NULL, &shared);
	*to = shared;
}

/* Returns a duration from a check's definition, where it is in nanoseconds. Returns `otherwise` if it is missing or too
 * long. */
static nsec_t duration_or(json_object *check, const char *key, nsec_t otherwise)
{
	nsec_t time = json_object_get_uint64(member(check, key));

	return time && time <= HOLDS_DURATION_MAX ? time : otherwise;
}

/* Returns the longest time until all checks of a service have run again. If `definition` is NULL, defaults apply. */
static nsec_t time_to_run(json_object *definition)
{
	nsec_t longest = 0;

	FOR_ITEMS (check, member(definition, "Checks"))
		longest = MAX(longest, duration_or(check, "Interval", HOLDS_INTERVAL) +
					       duration_or(check, "Timeout", HOLDS_TIMEOUT));
	return longest ?: HOLDS_INTERVAL + HOLDS_TIMEOUT;
}

/* Sets the instance's state from the results of its checks. The registration alone says nothing about health: Nomad
 * keeps it while a check fails. */
static void take_checks(struct reading *r, json_object *declared, json_object *service,
	json_object *checks, struct tagged *i)
{
	json_object *definition = find_definition(r, declared, service);
	struct results all = {.pending = !first_entry(checks)};

	FOR_ENTRIES (entry, checks)
		if (is_check_of(r, lh_entry_v(entry), service))
			take_result(lh_entry_v(entry), &all);
	FOR_ITEMS (check, member(definition, "Checks"))
		if (!strstr(text_at(check, "Name"), "${"))
			take_shared(r, text_at(check, "Name"), service, checks, &all);
	if (all.failed) {
		i->state = OFFERED_NEVER_PASSED;
		i->problem = arena_printf(r->arena, "its check fails: %s", all.failed);
		if (!all.said_no)
			i->hold = holds_after_timeout(r, i->origin, time_to_run(definition));
	} else if (all.pending) {
		/* Keep the last result until the check has run. Editing a check resets it in all allocations at once,
		 * which would leave the service without backends. */
		i->state = OFFERED_UNTRIED;
		i->hold = HOLD_FULL;
	}
}

static bool is_to_stop(json_object *allocation)
{
	return !text_is(allocation, "DesiredStatus", "run") ||
	       json_object_get_boolean(member(member(allocation, "DesiredTransition"), "Migrate"));
}

static void read_service(struct reading *r, json_object *allocation, json_object *declared,
	json_object *service, json_object *checks)
{
	const char *id = tags_escape(r, text_at(allocation, "ID"));
	const char *name = text_at(service, "ServiceName");
	struct instance_port port;
	struct tagged i = {.owner = arena_printf(r->arena, "nomad/%s",
				   tags_escape(r, text_at(allocation, "Namespace"))),
		.origin = origin_describe_allocation(r->arena, id, text_at(allocation, "JobID")),
		.name = arena_printf(r->arena, "%.54s.%.8s", name, id),
		.service = name,
		.n_ports = find_port(allocation, service, &port),
		.ports = &port,
		.container = find_container(allocation),
		.no_port = "its port is none of those in the group's network block",
		.no_port_fix =
			"give the service the label of such a port, and name no other in its tags",
		.provider = "nomad",
		.state = OFFERED_PASSES};

	tags_from_list(r, member(service, "Tags"), &i);
	if (is_to_stop(allocation))
		i.state = OFFERED_STOPPING;
	else if (checks)
		take_checks(r, declared, service, checks, &i);
	tags_offer(r, &i);
}

static void read_allocation(struct reading *r, json_object *allocation, struct declared declared)
{
	const char *id = tags_escape(r, text_at(allocation, "ID"));
	json_object *services, *checks = NULL;

	/* An allocation with the status "unknown" may still run: Nomad's servers had only lost contact with this
	 * node. */
	if (!length_of(declared.services) ||
		(!text_is(allocation, "ClientStatus", "running") &&
			!text_is(allocation, "ClientStatus", "unknown")))
		return;
	services = ask_services(r, id, text_at(allocation, "Namespace"));
	declared.checks &= !is_to_stop(allocation);
	if (declared.checks)
		checks = r->ask(r->userdata,
			&(struct question){.path = arena_printf(
						   r->arena, "/v1/client/allocation/%s/checks", id),
				.type = json_type_object,
				.every = CHECKS_EVERY});
	if (!services || (declared.checks && !checks)) {
		tags_keep(r, id);
		return;
	}
	FOR_ITEMS (service, services)
		read_service(r, allocation, declared.services, service, checks);
}

/* ---- the node ---- */

/* Keeps the earlier services of each allocation that the list lacks, until Nomad confirms that they are gone. The list
 * silently omits what the ACL token may not read, whereas a request for the single allocation is then refused. */
static void keep_hidden(struct reading *r, json_object *allocations)
{
	for (size_t i = 0; i < r->before->n; i++) {
		struct offered o = r->before->list[i];
		const char *id = tags_id(r, &o);
		json_object *services;
		bool listed = false;

		FOR_ITEMS (allocation, allocations)
			listed |= text_is(allocation, "ID", id);
		if (listed)
			continue;
		services = ask_services(r, id, strchrnul(o.owner, '/') + !!strchr(o.owner, '/'));
		o.lease.unheard = true;
		if (!services || length_of(services))
			r->n_left_out += !offered_add_copy(r->to, &o);
	}
}

static bool read_nomad(struct reading *r)
{
	const char *node = find_node(r->ask(r->userdata,
		&(struct question){
			.path = METRICS, .type = json_type_object, .every = METRICS_EVERY}));
	json_object *allocations;

	if (!node)
		return false;
	allocations = r->ask(r->userdata,
		&(struct question){.path = arena_printf(r->arena, "/v1/node/%s/allocations",
					   tags_escape(r, node)),
			.type = json_type_array,
			.every = SERVICES_EVERY,
			.blocking = true,
			.lists = true});
	if (!allocations)
		return false;
	FOR_ITEMS (allocation, allocations) {
		struct declared declared = find_declared(allocation);

		read_allocation(r, allocation, declared);
		json_object_put(declared.services);
	}
	keep_hidden(r, allocations);
	return true;
}

/* Returns the URL parameters of a blocking query. Nomad may wait up to a sixteenth longer than `seconds`. Caller
 * frees. */
static char *wait_query(uint64_t index, int seconds)
{
	return xasprintf("index=%" PRIu64 "&wait=%ds", index, seconds);
}

const struct driver driver_nomad = {.name = "nomad",
	.title = "Nomad",
	.config = offsetof(struct config, nomad),
	.token_header = "X-Nomad-Token",
	.index_header = "X-Nomad-Index",
	.leader_header = "X-Nomad-KnownLeader",
	.wait_query = wait_query,
	.read = read_nomad,
	.doubt = doubt};
