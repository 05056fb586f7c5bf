/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/sources/local/locals.h"

#include "agent/base/arena.h"
#include "agent/base/log.h"
#include "agent/base/loop.h"
#include "agent/sources/local/poller.h"

/* How often vipd looks whether it knows enough of the other nodes to decide about a new container (projects.h). */
constexpr nsec_t DECIDE_EVERY = 200 * NSEC_PER_MSEC;

static const struct {
	const char *state, *words, *fix;
} troubles[] = {
	[TROUBLE_NONE] = {"ok", "has not answered yet", "none needed if vipd has just started"},
	[TROUBLE_AWAY] = {"away", "does not answer",
		"check that it runs, and its address and certificates in vipd.conf"},
	[TROUBLE_SOCKET_MISSING] = {"away", "is not there: no such socket",
		"start it (systemctl start docker.socket, or podman.socket), or correct the path "
		"in "
		"vipd.conf; vipd's unit hides /run/user, /home and /tmp"},
	[TROUBLE_SOCKET_WRONG] = {"away", "cannot be asked: that is not the path of a socket",
		"correct the path in vipd.conf: /var/run/docker.sock, or /run/podman/podman.sock"},
	[TROUBLE_SOCKET_CLOSED] = {"away", "does not run: nobody listens at the socket",
		"start it (systemctl restart docker, or podman.socket); its log says why it has "
		"ended"},
	[TROUBLE_SOCKET_DENIED] = {"away", "cannot be asked: vipd has no permission for the socket",
		"give the socket and its folders to root, or add their group to "
		"SupplementaryGroups= of vipd.service; there root has no special rights to files"},
	[TROUBLE_SOCKET_SILENT] = {"away", "does not answer",
		"check that it works (docker ps, or podman ps) and that the socket is its own; see "
		"its log"},
	[TROUBLE_STARTING] = {"starting", "is starting, or is no client",
		"none needed if it has just started; vipd must ask a client, not a server"},
	[TROUBLE_STOPPING] = {"stopping", "is stopping", "none needed if it starts again"},
	[TROUBLE_NO_LEADER] = {"no leader", "has no leader", "check its servers"},
	[TROUBLE_TOKEN] = {"refused", "refuses the token, or wants one",
		"check its address and the token file in vipd.conf, and the token's policy; "
		"a server that has just started refuses all tokens for a moment"},
	[TROUBLE_TOKEN_FILE] = {"no token", "is not asked, because vipd cannot use the token file",
		"put the token into a file in /etc/vipd that belongs to root and has mode 600"},
	[TROUBLE_OTHER] = {"failing", "gives no usable answer",
		"check its address in vipd.conf, and its log"},
};

struct local {
	struct locals *all;
	const struct driver *driver;
	const struct local_config *config;
	struct poller *poller;
	struct offered_list list;
	/* For each instance, until when its last check result counts without a new one (holds.h). */
	json_object *holds;
	sd_event_source *again;
	/* `has_answered`: Nomad, Consul or Docker has listed its services since vipd started. `was_tried`: each of the
	 * first requests to it has been answered or has failed. */
	bool has_answered, was_tried;
	enum trouble trouble;
	size_t n_left_out;
	char *problem;
};

struct locals {
	const struct config *config;
	struct services *services;
	struct host_ports ports;
	void (*ports_read)(void *userdata);
	void *userdata;
	size_t n;
	struct local list[LOCALS_MAX];
};

/* Passes on the services of Nomad, Consul and Docker, but only once each request to them has been tried. Until then a
 * list may be incomplete, if vipd has started without its state file. */
static void hand_over(struct locals *l)
{
	const struct offered_list *lists[LOCALS_MAX];

	for (size_t i = 0; i < l->n; i++) {
		if (!l->list[i].was_tried)
			return;
		lists[i] = &l->list[i].list;
	}
	services_set_tagged(l->services, lists, l->n);
}

static void note_trouble(struct local *l)
{
	const char *detail;
	enum trouble before = l->trouble;

	l->trouble = poller_trouble(l->poller, &detail);
	free(STEAL(l->problem));
	if (l->trouble || !l->has_answered)
		l->problem = xasprintf("%s at %s %s%s%s%s; its running services stay as they are",
			l->driver->title, l->config->at, troubles[l->trouble].words,
			*detail ? " (" : "", detail, *detail ? ")" : "");
	if (l->trouble && l->trouble != before)
		log_warning("%s", l->problem);
	else if (!l->trouble && before)
		log_notice("%s at %s answers again", l->driver->title, l->config->at);
}

static void take_host_ports(struct locals *l, struct host_ports ports)
{
	host_ports_done(&l->ports);
	l->ports = ports;
	l->ports_read(l->userdata);
}

const struct host_ports *locals_ports(const struct locals *l)
{
	return &l->ports;
}

static void set_unheard(struct offered_list *l, bool unheard)
{
	for (size_t i = 0; i < l->n; i++)
		l->list[i].lease.unheard = unheard;
}

static void take_reading(struct local *l)
{
	const struct offered_list *node = services_own(l->all->services);
	struct offered_list fresh = {.address = node->address, .address6 = node->address6};
	struct reading r = {.arena = arena_new(),
		.zone = l->all->config->services_zone,
		.offer_all = l->all->config->offer_all,
		.before = &l->list,
		.known = node,
		.to = &fresh,
		.now = now_ns(),
		.holds_before = l->holds,
		.projects = services_projects(l->all->services),
		.withheld = services_withheld(l->all->services),
		.wall = wall_us()};

	/* Read this node's addresses anew, because a container's network may have been created a moment ago. */
	if (l->driver->needs_node)
		(void)node_update(&r.node, &(struct node_hints){0});
	set_unheard(&l->list, false); /* The driver may copy these services. */
	if (poller_read(l->poller, &r)) {
		offered_done(&l->list);
		l->list = fresh;
		l->has_answered = true;
		l->n_left_out = r.n_left_out;
		json_object_put(l->holds);
		l->holds = STEAL(r.holds);
		timer_at(l->again, r.again ? r.again : UINT64_MAX);
		r.ports.is_partial |= poller_is_unheard(l->poller);
		if (l->driver == &driver_docker)
			take_host_ports(l->all, r.ports);
	} else {
		offered_done(&fresh);
	}
	if (poller_is_unheard(l->poller))
		set_unheard(&l->list, true);
	json_object_put(r.holds);
	node_done(&r.node);
	arena_free(r.arena);
}

static bool has_undecided(const struct offered_list *l)
{
	for (size_t i = 0; i < l->n; i++)
		if (l->list[i].admission == ADMISSION_UNDECIDED)
			return true;
	return false;
}

static void read_local(void *userdata)
{
	struct local *l = userdata;

	take_reading(l);
	note_trouble(l);
	l->was_tried |= (l->has_answered || l->trouble) && !poller_is_waiting(l->poller);
	while (l->was_tried && has_undecided(&l->list) &&
		services_decide_projects(l->all->services, &l->list))
		take_reading(l);
	if (has_undecided(&l->list))
		timer_at(l->again, now_ns() + DECIDE_EVERY);
	hand_over(l->all);
}

static int on_again(sd_event_source *s, uint64_t usec, void *userdata)
{
	read_local(userdata);
	return 0;
}

void locals_update(struct locals *l)
{
	for (size_t i = 0; l && i < l->n; i++)
		read_local(&l->list[i]);
}

static size_t count_offered(const struct local *l)
{
	const struct offered_list *own = services_own(l->all->services);
	size_t n = 0;

	for (size_t i = 0; i < own->n; i++)
		n += offered_is_from(&own->list[i], l->driver->name) &&
		     own->list[i].state != OFFERED_MISTAKEN;
	return n;
}

size_t locals_status(const struct locals *all, struct local_status ret[static LOCALS_MAX])
{
	for (size_t i = 0; i < all->n; i++) {
		const struct local *l = &all->list[i];
		bool is_starting = !l->trouble && !l->has_answered;

		ret[i] = (struct local_status){.name = l->driver->name,
			.state = troubles[is_starting ? TROUBLE_STARTING : l->trouble].state,
			.n_services = count_offered(l),
			.problem = l->problem,
			.fix = l->problem ? troubles[l->trouble].fix : NULL};
		if (l->problem ||
			(!l->n_left_out && ret[i].n_services + l->list.n_mistaken >= l->list.n))
			continue;
		ret[i].problem = "this node has no room for all services of its tags and labels";
		ret[i].fix = "run fewer services on this node, or turn offer_all off";
	}
	return all->n;
}

static const struct driver *const drivers[LOCALS_MAX] = {
	&driver_nomad, &driver_consul, &driver_docker};

static const struct local_config *config_of(const struct config *c, const struct driver *driver)
{
	return (const void *)((const char *)c + driver->config);
}

struct programs locals_programs(const struct config *config)
{
	struct programs p = {0};

	for (size_t i = 0; i < LOCALS_MAX; i++)
		if (*config_of(config, drivers[i])->at)
			p.list[p.n++] =
				(struct program){drivers[i]->name, drivers[i]->outlasts_reboot};
	return p;
}

static void open_local(struct locals *all, sd_event *loop, const struct driver *driver)
{
	const struct local_config *config = config_of(all->config, driver);
	const struct offered_list *own = services_own(all->services);
	struct local *l = &all->list[all->n];

	if (!*config->at)
		return;
	all->n++;
	*l = (struct local){.all = all, .driver = driver, .config = config};
	for (size_t i = 0; i < own->n; i++)
		if (offered_is_from(&own->list[i], driver->name))
			(void)offered_add_copy(&l->list, &own->list[i]);
	l->again = loop_timer(loop, on_again, l);
	l->poller = poller_new(loop, driver, config, read_local, l);
}

struct locals *locals_new(sd_event *loop, const struct config *config, struct services *services,
	void (*ports_read)(void *userdata), void *userdata)
{
	struct locals *l = xcalloc(1, sizeof(*l));

	*l = (struct locals){.config = config,
		.services = services,
		.ports.is_partial = *config->docker.at,
		.ports_read = ports_read,
		.userdata = userdata};
	for (size_t i = 0; i < LOCALS_MAX; i++)
		open_local(l, loop, drivers[i]);
	return l;
}

struct locals *locals_free(struct locals *l)
{
	for (size_t i = 0; l && i < l->n; i++) {
		poller_free(l->list[i].poller);
		sd_event_source_disable_unref(l->list[i].again);
		json_object_put(l->list[i].holds);
		offered_done(&l->list[i].list);
		free(l->list[i].problem);
	}
	if (l)
		host_ports_done(&l->ports);
	free(l);
	return NULL;
}
