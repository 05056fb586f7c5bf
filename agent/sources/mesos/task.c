/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * The two spellings differ little: ids are strings in /state and {"value": ...} in the v1 API;
 * labels are a list in the one and {"labels": [...]} in the other, each in some places;
 * resources are an object or a list. Each is taken wherever either may stand.
 *
 * Mistakes cost no more than they touch: a label, a port, or, where the task itself is not
 * what it should be, the task.
 */
#include "agent/sources/mesos/task.h"

#include "agent/base/arena.h"
#include "agent/base/util.h"
#include "agent/sources/mesos/element.h"

#include <errno.h>
#include <math.h>
#include <netinet/in.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>

/* ---- JSON ---- */

#define text_member(v, key) json_text(json_member(v, key))

/* A list of labels, as a list or as {"labels": list}. */
static const struct json_value *label_list(const struct json_value *v)
{
	return v && v->kind == JSON_OBJECT ? json_member(v, "labels") : v;
}

/* 0 to 65535, or -1. */
static int as_port(const struct json_value *v)
{
	return (int)json_count(v, 65535);
}

/* IPPROTO_TCP, IPPROTO_UDP, or -1. */
static int as_protocol(const struct json_value *v)
{
	const char *s = json_text(v);

	if (!v || (s && strcasecmp(s, "tcp") == 0))
		return IPPROTO_TCP;
	return s && strcasecmp(s, "udp") == 0 ? IPPROTO_UDP : -1;
}

/* ---- rejections and labels ---- */

#define reject(r, why, k, v, ...)                       \
	reject_add(&(r)->rejects,                       \
		&(struct rejection){.reason = (why),    \
			.task = (r)->id,                \
			.framework = (r)->framework_id, \
			.key = (k),                     \
			.value = (v)},                  \
		__VA_ARGS__)

/* A VIP label in the arena; NULL if the task has too many. */
static struct port_label *label_new(struct task_reader *r, const char *key, const char *value)
{
	struct port_label *l;

	if (++r->n_labels > r->limits.labels) {
		r->too_large = true;
		return NULL;
	}
	l = arena_alloc(r->arena, sizeof *l);
	l->key = key;
	l->value = value;
	return l;
}

/* ---- discovery ports ---- */

static bool is_vip_key(const char *key)
{
	return strncmp(key, "VIP", 3) == 0 || strncmp(key, "vip", 3) == 0;
}

static struct port_label *vip_labels(struct task_reader *r, const struct json_value *labels)
{
	struct port_label *first = NULL, **end = &first;

	JSON_EACH (l, labels) {
		const char *key = text_member(l, "key"), *value = text_member(l, "value");

		if (!key || !is_vip_key(key))
			continue;
		if (!value) {
			reject(r, REJECT_LABEL, key, "", "the label has no text as value");
			continue;
		}
		*end = label_new(r, key, value);
		if (*end)
			end = &(*end)->next;
	}
	return first;
}

static bool has_host_scope(const struct json_value *labels)
{
	JSON_EACH (l, labels) {
		const char *key = text_member(l, "key"), *value = text_member(l, "value");

		if (key && value && strcmp(key, "network-scope") == 0)
			return strcmp(value, "host") == 0;
	}
	return false;
}

/* For people: a value as it may have stood in the document. */
static const char *shown(const struct json_value *v, char *buf, size_t size)
{
	const char *quote = v->kind == JSON_STRING || v->kind == JSON_BINARY ? "\"" : "";

	if (v->kind <= JSON_ARRAY)
		return v->kind == JSON_OBJECT ? "{...}" : "[...]";
	snprintf(buf, size, "%s%.*s%s", quote, (int)v->n, v->text, quote);
	return buf;
}

static void reject_port(struct task_reader *r, const struct port_label *l,
	const struct json_value *port, int protocol)
{
	const struct json_value *number = json_member(port, "number");
	char text[REJECT_TEXT_MAX];

	for (; l; l = l->next) {
		if (protocol < 0)
			reject(r, REJECT_PORT, l->key, l->value,
				"protocol %s of the port is neither tcp nor udp",
				shown(json_member(port, "protocol"), text, sizeof(text)));
		else if (!number)
			reject(r, REJECT_PORT, l->key, l->value, "the port has no number");
		else
			reject(r, REJECT_PORT, l->key, l->value,
				"port number %s is not one of 1 to 65535",
				shown(number, text, sizeof(text)));
	}
}

/* A port without VIP labels has only one number, so it can add nothing to another but its name. */
static void add_discovery_port(struct task_reader *r, const struct json_value *port, uint16_t place)
{
	const struct json_value *labels = label_list(json_member(port, "labels"));
	int number = as_port(json_member(port, "number"));
	int protocol = as_protocol(json_member(port, "protocol"));
	struct port_entry entry = {.labels = vip_labels(r, labels), .place = place};

	if (!entry.labels && (!r->limits.all || r->ports->n >= PORTS_MAX))
		return;
	entry.name = text_member(port, "name");
	if (number <= 0 || protocol < 0) {
		reject_port(r, entry.labels, port, protocol);
		return;
	}
	entry.protocol = (uint8_t)protocol;
	if (has_host_scope(labels))
		entry.host = (uint16_t)number;
	else
		entry.container = (uint16_t)number;
	port_set_add(r->ports, &entry);
}

static const char *network_of(const struct json_value *port)
{
	JSON_EACH (l, label_list(json_member(port, "labels")))
		if (strcmp(str_or(text_member(l, "key"), ""), "network-name") == 0)
			return str_or(text_member(l, "value"), "");
	return "";
}

/* Marathon lists one port of an application once for each of its protocols and networks (PortDiscovery.scala). Only names are
 * unique, and they are optional. But it spells both protocols "udp,tcp", so UDP after TCP is another port. */
static bool continues(const struct json_value *port, const struct json_value *before)
{
	int number = as_port(json_member(port, "number"));
	int protocol = as_protocol(json_member(port, "protocol"));
	const char *name = str_or(text_member(port, "name"), "");

	if (!before || number <= 0 || number != as_port(json_member(before, "number")) ||
		strcmp(name, str_or(text_member(before, "name"), "")) != 0)
		return false;
	if (protocol == as_protocol(json_member(before, "protocol")))
		return strcmp(network_of(port), network_of(before)) != 0;
	return protocol == IPPROTO_TCP || (*name && strcmp(name, "default") != 0);
}

/* Ports that share a number have become one, as VIPs want it. Pools and labels tell them apart by their names and places. */
static void restore_port(struct task_reader *r, const struct json_value *port, uint16_t place)
{
	int number = as_port(json_member(port, "number"));
	struct port_entry entry = {
		.protocol = IPPROTO_TCP, .place = place, .name = text_member(port, "name")};

	if (number <= 0 || as_protocol(json_member(port, "protocol")) != IPPROTO_TCP)
		return;
	if (has_host_scope(label_list(json_member(port, "labels"))))
		entry.host = (uint16_t)number;
	else
		entry.container = (uint16_t)number;
	port_set_restore(r->ports, &entry);
}

static void each_discovery_port(struct task_reader *r, const struct json_value *task,
	void (*take)(struct task_reader *r, const struct json_value *port, uint16_t place))
{
	const struct json_value *discovery = json_member(task, "discovery"), *before = NULL;
	uint16_t place = 0;

	JSON_EACH (port, json_member(json_member(discovery, "ports"), "ports")) {
		place = (uint16_t)(place + !continues(port, before));
		before = port;
		take(r, port, place);
	}
}

/* ---- port mappings ---- */

/* How many there are, with those that are not usable. */
static size_t add_mappings(struct task_reader *r, const struct json_value *mappings)
{
	JSON_EACH (m, mappings) {
		int container = as_port(json_member(m, "container_port"));
		int host = as_port(json_member(m, "host_port"));
		int protocol = as_protocol(json_member(m, "protocol"));

		if (container <= 0 || host <= 0 || protocol < 0)
			continue;
		if (r->ports->n >= PORTS_MAX) {
			r->too_large = true;
			break;
		}
		port_set_add(r->ports, &(struct port_entry){.protocol = (uint8_t)protocol,
					       .container = (uint16_t)container,
					       .host = (uint16_t)host});
	}
	return mappings && mappings->kind == JSON_ARRAY ? mappings->n : 0;
}

static size_t add_network_mappings(struct task_reader *r, const struct json_value *of)
{
	size_t n = 0;

	JSON_EACH (info, json_member(of, "network_infos"))
		n += add_mappings(r, json_member(info, "port_mappings"));
	return n;
}

/* The container's own mappings; those of a pod's task, which has none itself, are in its status. */
static void add_port_mappings(
	struct task_reader *r, const struct json_value *container, const struct json_value *status)
{
	if (!add_mappings(r, json_member(json_member(container, "docker"), "port_mappings")) &&
		!add_network_mappings(r, container))
		add_network_mappings(r, json_member(status, "container_status"));
}

/* ---- legacy labels: vip_portN on the task ---- */

/* The ports that a task has of its agent, in its own order. */
struct held_ports {
	uint64_t held[65536 / 64]; /* a bit for each that is not in the list yet */
	int64_t n_held;
	size_t n;
	uint16_t list[PORTS_MAX];
};

/* False if it is none, or if there would be more ports than there are. */
static bool hold_range(struct held_ports *h, int64_t begin, int64_t end)
{
	if (begin < 0 || end < begin || end > 65535 || end - begin >= 65536 - h->n_held)
		return false;
	for (; begin <= end; begin++, h->n_held++)
		h->held[begin / 64] |= (uint64_t)1 << begin % 64;
	return true;
}

static void list_port(struct held_ports *h, int port)
{
	if (port <= 0 || !(h->held[port / 64] >> port % 64 & 1) || h->n == PORTS_MAX)
		return;
	h->held[port / 64] &= ~((uint64_t)1 << port % 64);
	h->list[h->n++] = (uint16_t)port;
}

/* "[31000-31001, 31005-31005]" */
static void hold_text(struct held_ports *h, const char *s)
{
	char *rest;

	for (s += strspn(s, "[ "); *s >= '0' && *s <= '9'; s = rest + strspn(rest, ", ")) {
		int64_t begin = strtoll(s, &rest, 10);

		hold_range(h, begin, *rest == '-' ? strtoll(rest + 1, &rest, 10) : begin);
	}
}

/* One entry of the v1 API's list, which keeps the order. */
static void list_resource(struct held_ports *h, const struct json_value *resource)
{
	const char *name = text_member(resource, "name");

	if (!name || strcmp(name, "ports") != 0)
		return;
	JSON_EACH (range, json_member(json_member(resource, "ranges"), "range")) {
		int begin = as_port(json_member(range, "begin"));
		int end = as_port(json_member(range, "end"));

		if (hold_range(h, begin, end))
			for (; begin <= end; begin++)
				list_port(h, begin);
	}
}

/* In /state the resource is sorted, so the order is that of the discovery ports; what is not among them
 * follows. */
static void list_ports(struct held_ports *h, const struct json_value *task)
{
	const struct json_value *resources = json_member(task, "resources");
	const char *text = text_member(resources, "ports");

	memset(h, 0, sizeof *h);
	JSON_EACH (resource, resources)
		list_resource(h, resource);
	if (!text)
		return;
	hold_text(h, text);
	JSON_EACH (port, json_member(json_member(json_member(task, "discovery"), "ports"), "ports"))
		list_port(h, as_port(json_member(port, "number")));
	for (int port = 1; port <= 65535; port++)
		list_port(h, port);
}

static void add_legacy_label(
	struct task_reader *r, const struct held_ports *ports, const char *key, const char *value)
{
	struct port_entry entry = {0};
	const char *digits = key + strlen("vip_port");
	size_t n = strspn(digits, "0123456789"), index = strtoul(digits, NULL, 10);

	if (n == 0 || n > 9 || digits[n]) {
		reject(r, REJECT_LABEL, key, value, "no number follows vip_port");
		return;
	}
	if (value && strncasecmp(value, "tcp://", 6) == 0) {
		entry.protocol = IPPROTO_TCP;
	} else if (value && strncasecmp(value, "udp://", 6) == 0) {
		entry.protocol = IPPROTO_UDP;
	} else {
		reject(r, REJECT_LABEL, key, value,
			"the value is not tcp://HOST:PORT or udp://HOST:PORT");
		return;
	}
	entry.labels = label_new(r, key, value + 6);
	if (!entry.labels)
		return;
	if (index >= ports->n) {
		reject(r, REJECT_PORT, key, value, "the task has no port with number %zu", index);
		return;
	}
	entry.host = ports->list[index];
	port_set_add(r->ports, &entry);
}

static void add_legacy_labels(struct task_reader *r, const struct json_value *task)
{
	struct held_ports ports;
	bool are_listed = false;

	JSON_EACH (l, label_list(json_member(task, "labels"))) {
		const char *key = text_member(l, "key");

		if (!key || strncasecmp(key, "vip_port", 8) != 0)
			continue;
		if (!are_listed)
			list_ports(&ports, task);
		are_listed = true;
		add_legacy_label(r, &ports, key, text_member(l, "value"));
	}
}

/* ---- status ---- */

/* The one with the greatest timestamp; of equals the later one. */
struct newest {
	const struct json_value *status;
	double time; /* NAN: not looked at yet, since there was no other */
};

/* Its addresses are those of the newest status of TASK_RUNNING: for a container on a network of Docker's the one of
 * TASK_KILLING has the agent's. */
struct statuses {
	struct newest any, running;
};

static double time_of(const struct json_value *status)
{
	return json_number(json_member(status, "timestamp"), -INFINITY);
}

static void take_newest(struct newest *newest, const struct json_value *status)
{
	double time = newest->status ? time_of(status) : NAN;

	if (newest->status && isnan(newest->time))
		newest->time = time_of(newest->status);
	if (!newest->status || time >= newest->time)
		*newest = (struct newest){status, time};
}

static void take_status(struct statuses *statuses, const struct json_value *status)
{
	const char *state = text_member(status, "state");

	if (status->kind == JSON_OBJECT)
		take_newest(&statuses->any, status);
	if (state && strcmp(state, "TASK_RUNNING") == 0)
		take_newest(&statuses->running, status);
}

const struct json_value *task_newest_status(const struct json_value *task)
{
	struct statuses statuses = {0};

	JSON_EACH (status, json_member(task, "statuses"))
		take_status(&statuses, status);
	return statuses.any.status;
}

static enum weight_reason weight_reason(
	const struct json_value *health_check, const struct json_value *status, bool killing)
{
	const struct json_value *healthy = json_member(status, "healthy");

	if (killing)
		return WEIGHT_KILLING;
	if (healthy && healthy->kind == JSON_TRUE)
		return WEIGHT_HEALTHY;
	if (healthy && healthy->kind == JSON_FALSE)
		return WEIGHT_UNHEALTHY;
	return health_check ? WEIGHT_NO_RESULT : WEIGHT_HEALTHY;
}

/* CNI adds the length of the prefix to an address: "fd01:b::3:7/80". */
static int parse_task_address(const char *text, struct ip_addr *ret)
{
	char address[IP_ADDR_STRLEN];
	size_t n = strcspn(text, "/");

	if (n >= sizeof address)
		return -EINVAL;
	memcpy(address, text, n);
	address[n] = '\0';
	return ip_addr_parse(address, ret);
}

static void add_address(struct mesos_task *task, const char *text)
{
	struct ip_addr a;

	if (!text || parse_task_address(text, &a) < 0)
		return;
	for (size_t i = 0; i < task->n_addresses; i++)
		if (ip_addr_cmp(&task->addresses[i], &a) == 0)
			return;
	task->addresses[task->n_addresses++] = a;
}

/* Addresses of one task: a container has a few; what is more is left out. Fits n_addresses. */
#define ADDRESSES_MAX 64

static void read_addresses(
	struct task_reader *r, const struct json_value *status, struct mesos_task *task)
{
	struct ip_addr found[ADDRESSES_MAX];

	task->addresses = found;
	JSON_EACH (info, json_member(json_member(status, "container_status"), "network_infos")) {
		const struct json_value *list = json_member(info, "ip_addresses");

		JSON_EACH (address, list)
			if (task->n_addresses < ADDRESSES_MAX)
				add_address(task, text_member(address, "ip_address"));
		if (!(list && list->n) && task->n_addresses < ADDRESSES_MAX)
			add_address(task, text_member(info, "ip_address"));
	}
	task->addresses = arena_copy(r->arena, found, task->n_addresses * sizeof *found);
}

/* ---- labels that publish a task ---- */

/* More than there are such labels for some ports. A task with more is not published, so that nobody fills the memory. */
#define LABELS_MAX 200
#define LABELS_BYTES_MAX 16000

static bool publishes(const char *key)
{
	return strncmp(key, "HAPROXY_", 8) == 0 || strncasecmp(key, "traefik.", 8) == 0 ||
	       strcmp(key, "vipd.host") == 0;
}

static void read_labels(
	struct task_reader *r, const struct json_value *labels, struct mesos_task *task)
{
	struct task_label found[LABELS_MAX];
	size_t n = 0, n_bytes = 0;

	JSON_EACH (l, labels) {
		const char *key = text_member(l, "key"), *value = text_member(l, "value");

		if (!key || !publishes(key))
			continue;
		value = value ? value : "";
		n_bytes += strlen(key) + strlen(value);
		if (n == LABELS_MAX || n_bytes > LABELS_BYTES_MAX) {
			reject(r, REJECT_TOO_LARGE, key, value, "the task has too many labels");
			n = 0; /* one that restricts access can be among the rest */
			break;
		}
		found[n++] = (struct task_label){key, value};
	}
	task->labels = arena_copy(r->arena, found, n * sizeof(*found));
	task->n_labels = (uint8_t)n;
}

/* ---- options ---- */

#define OPTION_PREFIX "vipd."

/* A label with a mistake is rejected, and the task does without it. */
static void read_option(
	struct task_reader *r, const char *key, const char *value, struct backend_options *to)
{
	const struct backend_option *option = options_find(key + strlen(OPTION_PREFIX));
	AUTO_FREE char *keys = option ? NULL : options_keys(false, OPTION_PREFIX);
	struct backend_options unused = {0};
	const char *error;

	if (!option)
		reject(r, REJECT_LABEL, key, value, "there is no such option; a task can have %s",
			keys);
	else if ((error = options_set(option->files_only ? &unused : to, option, value)))
		reject(r, REJECT_LABEL, key, value, "the value %s", error);
	else if (options_used(&unused))
		reject(r, REJECT_LABEL, key, value,
			"a %s needs a check of vipd's own, so only a service file can have it",
			option->key);
}

static const struct backend_options *read_options(
	struct task_reader *r, const struct json_value *labels)
{
	struct backend_options options = {0};

	JSON_EACH (l, labels) {
		const char *key = text_member(l, "key");

		if (key && strncmp(key, OPTION_PREFIX, strlen(OPTION_PREFIX)) == 0 &&
			!publishes(key))
			read_option(r, key, str_or(text_member(l, "value"), ""), &options);
	}
	return options_keep(r->arena, &options);
}

/* ---- the task ---- */

bool task_state_is_final(const char *state)
{
	static const char *const final[] = {"TASK_FINISHED", "TASK_FAILED", "TASK_KILLED",
		"TASK_ERROR", "TASK_LOST", "TASK_DROPPED", "TASK_GONE", "TASK_GONE_BY_OPERATOR"};

	for (size_t i = 0; i < sizeof final / sizeof *final; i++)
		if (strcmp(state, final[i]) == 0)
			return true;
	return false;
}

static int read_ports(struct task_reader *r, const struct json_value *task,
	const struct json_value *status, struct mesos_task *ret)
{
	size_t n;

	r->ports->n = 0;
	each_discovery_port(r, task, add_discovery_port);
	add_legacy_labels(r, task);
	if (!r->n_labels && !r->limits.all)
		return 0;
	add_port_mappings(r, json_member(task, "container"), status);
	if (r->too_large) {
		reject(r, REJECT_TOO_LARGE, "", "",
			"the task has too many VIP labels or port mappings");
		return 0;
	}
	if (r->limits.all)
		each_discovery_port(r, task, restore_port);
	ret->ports = port_set_keep(r->ports, r->limits.all, r->arena, &n);
	ret->n_ports = (uint16_t)n;
	return n > 0 || r->limits.all;
}

static int read_object(struct task_reader *r, const struct json_value *v, const char *state,
	const struct statuses *statuses, struct mesos_task *ret)
{
	const struct json_value *status = statuses->any.status, *running = statuses->running.status;
	bool killing = strcmp(state, "TASK_KILLING") == 0;
	const char *type;

	ret->waiting = !killing && strcmp(state, "TASK_RUNNING") != 0;
	if (ret->waiting && (!r->keep_waiting || task_state_is_final(state)))
		return TASK_READ_SKIP;
	r->id = element_id(json_member(v, "id")) ?: element_id(json_member(v, "task_id"));
	r->framework_id = element_id(json_member(v, "framework_id"));
	ret->framework = strset_number(&r->pool->frameworks, r->framework_id);
	ret->agent = strset_number(&r->pool->agents,
		element_id(json_member(v, "slave_id")) ?: element_id(json_member(v, "agent_id")));
	if (!r->id) {
		reject(r, REJECT_MALFORMED, "", "", "the task has no id");
		return TASK_READ_COUNT;
	}
	ret->id = r->id;
	running = running ? running : status;
	if (!read_ports(r, v, running, ret))
		return TASK_READ_COUNT;
	ret->name = r->limits.all ? text_member(v, "name") : NULL;
	if (r->limits.all)
		read_labels(r, label_list(json_member(v, "labels")), ret);
	ret->options = read_options(r, label_list(json_member(v, "labels")));
	type = text_member(json_member(v, "container"), "type");
	ret->docker = type && strcmp(type, "DOCKER") == 0;
	ret->weight_reason = weight_reason(json_member(v, "health_check"), status, killing);
	read_addresses(r, running, ret);
	return TASK_READ_KEEP;
}

int task_read(struct task_reader *r, const char *text, size_t n, const char *state,
	struct mesos_task *ret)
{
	const struct json_value *v, *task;
	struct statuses statuses = {0};

	*ret = (struct mesos_task){.framework = MESOS_NO_ID, .agent = MESOS_NO_ID};
	r->id = r->framework_id = NULL;
	r->n_labels = 0;
	r->too_large = false;
	arena_reset(r->arena);
	r->rejects = (struct reject_list){.arena = r->arena};
	if (json_read(r->element, text, n, &v) < 0)
		return -EBADMSG;
	task = v->kind == JSON_ARRAY ? v + 1 : v;
	state = state ?: text_member(task, "state");
	if (!state)
		return TASK_READ_SKIP;
	JSON_EACH (status, json_member(task, "statuses"))
		take_status(&statuses, status);
	JSON_EACH (update, v)
		if (update != task)
			take_status(&statuses, update);
	return read_object(r, task, state, &statuses, ret);
}

/* ---- which tasks are read ---- */

static bool is_text_at(const char *p, const char *end, const char *text)
{
	return (size_t)(end - p) >= strlen(text) && memcmp(p, text, strlen(text)) == 0;
}

int task_look(const char *bytes, size_t n_bytes, bool all)
{
	static const char key[] = "\"state\"";
	const char *end = bytes + n_bytes, *state;

	if (all || json_look(bytes, n_bytes, "vip"))
		return TASK_READ_KEEP;
	/* The task's own comes before those of its statuses. */
	state = json_look(bytes, n_bytes, key + 1);
	for (state = state ? state + strlen(key) : end; state < end && strchr(": ", *state);
		state++)
		;
	return is_text_at(state, end, "\"TASK_RUNNING\"") ||
			       is_text_at(state, end, "\"TASK_KILLING\"")
		       ? TASK_READ_COUNT
		       : TASK_READ_SKIP;
}

/* ---- the reader ---- */

void task_reader_init(struct task_reader *r, struct json_options split,
	const struct mesos_limits *limits, struct task_pool *pool)
{
	struct mesos_limits l = limits ? *limits : (struct mesos_limits){0};

	l.document = l.document ?: (size_t)1 << 30;
	l.tasks = l.tasks ?: 1000000;
	l.agents = l.agents ?: 100000;
	l.frameworks = l.frameworks ?: 100000;
	l.labels = l.labels && l.labels < VIP_LABELS_MAX ? l.labels : VIP_LABELS_MAX;
	split.depth = l.depth;
	split.element = l.element;
	/* Each has up to 12: itself, and its ids and names in objects. The rest is for what is around them. */
	split.values = 12 * (l.agents + l.frameworks) + 1000;
	*r = (struct task_reader){.limits = l,
		.document = json_new(&split),
		.element = json_new(&(struct json_options){.depth = l.depth}),
		.pool = pool ? task_pool_ref(pool) : task_pool_new(),
		.arena = arena_new(),
		.ports = xrealloc(NULL, 1, sizeof *r->ports)};
}

void task_reader_done(struct task_reader *r)
{
	json_free(r->document);
	json_free(r->element);
	task_pool_unref(r->pool);
	arena_free(r->arena);
	free(r->ports);
}
