/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * A round begins with a ping, whose answer says which process systemd-resolved is. If there is something new to tell,
 * the calls follow one by one. The server comes last, so that it never gets other names because a call has failed.
 */
#include "agent/dns/resolved.h"

#include <errno.h>
#include <net/if.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <systemd/sd-bus.h>
#include <systemd/sd-login.h>

#include "agent/base/log.h"
#include "agent/base/loop.h"
#include "agent/table/names.h"
#include "ipvs/lease.h"
#include "ipvs/route.h"

#define SERVICE "org.freedesktop.resolve1"
#define OBJECT "/org/freedesktop/resolve1"
/* Between two rounds. */
#define EVERY (3 * NSEC_PER_SEC)
/* The link's address goes after so many rounds without systemd-resolved. A restart of that takes fewer. */
#define IDLE_ROUNDS 4
/* After a first failure: systemd-resolved may not have heard of a new link yet. */
#define SOON (200 * NSEC_PER_MSEC)
/* At a boot systemd-resolved runs before the bus does, and joins it a moment later. It has this long. */
#define WAIT_FOR_BUS (5 * NSEC_PER_SEC)
/* It listens here from its start on (since version 247). */
#define OWN_SOCKET "/run/systemd/resolve/io.systemd.Resolve"

/* systemd-resolved ignores a link that has no address, or only one of the scope `link`. These are multicast, so they hide no host,
 * and programs do not take them for the host's own. Many take the first one of IPv4 unseen, so that is for hosts without IPv6. */
static const struct ip_addr link_address6 = {AF_INET6, {0xff, 0x15, [15] = 0x61}};
static const struct ip_addr link_address4 = {AF_INET, {239, 255, 61, 61}};
/* With AI_ADDRCONFIG, glibc returns only IPv6 on a host that has a link-local address and none of IPv4 but 127.0.0.1. So a host
 * without a network gets this one on loopback. It ends by itself, after so many seconds: some rounds, or a restart. */
static const struct ip_addr loopback_address = {AF_INET, {127, 61, 61, 61}};
#define LOOPBACK_LEASE 15

struct resolved {
	sd_event *loop;
	const struct config *config;
	const struct node *node;
	sd_event_source *timer;
	sd_bus *bus;
	sd_bus_slot *call; /* under way */
	size_t step;       /* the next one */
	int link;
	struct endpoint server;  /* AF_UNSPEC: vipd answers nowhere */
	char *sending, *applied; /* who gets which settings; NULL: nobody has them */
	char *error;
	nsec_t begun;
	unsigned int n_idle; /* rounds in a row with nobody to tell */
	bool pending;        /* see resolved_is_pending() */
};

/* ---- the calls ---- */

static int put_no(const struct resolved *r, sd_bus_message *m)
{
	return sd_bus_message_append(m, "s", "no");
}

static int put_false(const struct resolved *r, sd_bus_message *m)
{
	return sd_bus_message_append(m, "b", 0);
}

/* True: the zone only routes questions, and is no search domain. */
static int put_zones(const struct resolved *r, sd_bus_message *m)
{
	return sd_bus_message_append(m, "a(sb)", 5, r->config->services_zone, 1, NAMES_SUFFIX, 1,
		"dclb.thisdcos.directory", 1, "l4lb.thisdcos.global", 1, "dclb.thisdcos.global", 1);
}

static int put_server(const struct resolved *r, sd_bus_message *m)
{
	const struct ip_addr *a = &r->server.address;
	int x;

	if (!a->family)
		return sd_bus_message_append(m, "a(iayqs)", 0);
	if ((x = sd_bus_message_open_container(m, 'a', "(iayqs)")) < 0 ||
		(x = sd_bus_message_open_container(m, 'r', "iayqs")) < 0 ||
		(x = sd_bus_message_append(m, "i", a->family)) < 0 ||
		(x = sd_bus_message_append_array(m, 'y', a->bytes, ip_addr_len(a->family))) < 0 ||
		(x = sd_bus_message_append(m, "qs", r->server.port, "")) < 0 ||
		(x = sd_bus_message_close_container(m)) < 0)
		return x;
	return sd_bus_message_close_container(m);
}

static const struct {
	const char *method;
	int (*put)(const struct resolved *r, sd_bus_message *m);
} steps[] = {
	{"SetLinkDefaultRoute", put_false},
	{"SetLinkLLMNR", put_no},
	{"SetLinkDNSSEC", put_no},
	{"SetLinkDNSOverTLS", put_no},
	{"SetLinkDomains", put_zones},
	{"SetLinkDNSEx", put_server},
};

/* ---- a round ---- */

static void end_round(struct resolved *r)
{
	r->pending = false;
	free(STEAL(r->error));
	timer_at(r->timer, now_ns() + EVERY);
}

static void fail(struct resolved *r, const char *why)
{
	r->pending &= !r->error;
	timer_at(r->timer, now_ns() + (r->error ? EVERY : SOON));
	if (!r->error || strcmp(r->error, why) != 0)
		log_warning("dns: cannot tell systemd-resolved to ask vipd: %s; trying again", why);
	free(r->error);
	r->error = xstrdup(why);
}

/* Sends the message, unless `x` is an error, and frees it. It does not start a systemd-resolved that is off. */
static int send_call(struct resolved *r, sd_bus_message *m, int x, sd_bus_message_handler_t handler)
{
	r->call = sd_bus_slot_unref(r->call);
	if (x >= 0)
		x = sd_bus_message_set_auto_start(m, false);
	if (x >= 0)
		x = sd_bus_call_async(r->bus, &r->call, m, handler, r, 0);
	sd_bus_message_unref(m);
	return x;
}

static int on_answer(sd_bus_message *answer, void *userdata, sd_bus_error *unused)
{
	struct resolved *r = userdata;
	const sd_bus_error *e = sd_bus_message_get_error(answer);
	sd_bus_message *m = NULL;
	int x;

	if (e) {
		fail(r, str_or(e->message, e->name));
		return 0;
	}
	if (r->step == ARRAY_SIZE(steps)) {
		r->applied = STEAL(r->sending);
		log_notice("dns: systemd-resolved %s for the names of VIPs",
			r->server.address.family ? "asks vipd" : "does not ask vipd");
		end_round(r);
		return 0;
	}
	x = sd_bus_message_new_method_call(
		r->bus, &m, SERVICE, OBJECT, SERVICE ".Manager", steps[r->step].method);
	if (x >= 0)
		x = sd_bus_message_append(m, "i", r->link);
	if (x >= 0)
		x = steps[r->step].put(r, m);
	r->step++;
	x = send_call(r, m, x, on_answer);
	if (x < 0)
		fail(r, strerror(-x));
	return 0;
}

/* 1 if that is a change. The address of IPv4 is never removed, because the routes of VIPs would go with it.
 * Some versions, such as 247, send their questions through the link, where since Linux 6.0 only a route leads them back to vipd. As an
 * address of the link, vipd's own would show in `hostname -I`, and dnsmasq would take its port. */
static int set_link_address(const struct config *config, bool is_there)
{
	const struct ip_addr *server =
		config->dns_listen.n ? &config->dns_listen.list[0].address : NULL;
	struct route_socket *s;
	int x = route_socket_open(config->device, 1, &s);

	if (x < 0)
		return x;
	if (is_there && server && server->family == AF_INET && server->bytes[0] == 127)
		(void)route_link_add_loopback(s, server);
	x = route_link_set_address(s, &link_address6, is_there);
	if (x < 0 && is_there)
		x = route_link_set_address(s, &link_address4, true);
	route_socket_free(s);
	return x;
}

static int give_loopback_address(const struct node *node)
{
	struct lease_socket *s;
	int x;

	for (size_t i = 0; i < node->n_own; i++)
		if (ip_addr_is_usable(&node->own[i]))
			return 0;
	x = lease_socket_open(&s);
	if (x < 0)
		return x;
	x = lease_set(s, LEASE_LOOPBACK, &loopback_address, LOOPBACK_LEASE);
	lease_socket_free(s);
	return x;
}

static bool is_about_to_join_bus(const struct resolved *r)
{
	const struct sockaddr_un address = {AF_UNIX, OWN_SOCKET};
	AUTO_CLOSE int fd = -1;

	if (!r->pending || now_ns() - r->begun > WAIT_FOR_BUS)
		return false;
	fd = socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
	return connect(fd, (const struct sockaddr *)&address, sizeof(address)) == 0;
}

static int on_pong(sd_bus_message *answer, void *userdata, sd_bus_error *unused)
{
	struct resolved *r = userdata;
	const struct endpoints *listen = &r->config->dns_listen;
	char text[ENDPOINT_STRLEN];
	int x;

	if (sd_bus_message_get_error(answer) && is_about_to_join_bus(r)) {
		timer_at(r->timer, now_ns() + SOON);
		return 0;
	}
	r->link = (int)if_nametoindex(r->config->device);
	r->server = listen->n ? listen->list[0] : (struct endpoint){0};
	if (sd_bus_message_get_error(answer) || !r->link || (!listen->n && !r->applied)) {
		if (!sd_bus_message_is_method_error(answer, SD_BUS_ERROR_NO_REPLY) &&
			++r->n_idle == IDLE_ROUNDS)
			(void)set_link_address(r->config, false);
		end_round(r);
		return 0;
	}
	r->n_idle = 0;
	x = give_loopback_address(r->node);
	if (x >= 0)
		x = set_link_address(r->config, true);
	if (x < 0) {
		fail(r, strerror(-x));
		return 0;
	}
	free(r->sending);
	r->sending = xasprintf("%s %d %s", str_or(sd_bus_message_get_sender(answer), ""), r->link,
		listen->n ? endpoint_format(&r->server.address, r->server.port, text) : "");
	/* A link that has lacked the address may be a new one with the same index. */
	if (x == 0 && r->applied && strcmp(r->applied, r->sending) == 0) {
		end_round(r);
		return 0;
	}
	free(STEAL(r->applied));
	r->step = 0;
	return on_answer(answer, r, NULL);
}

static int connect_bus(struct resolved *r)
{
	int x;

	if (r->bus && sd_bus_is_open(r->bus) > 0)
		return 0;
	r->call = sd_bus_slot_unref(r->call);
	r->bus = sd_bus_close_unref(r->bus);
	free(STEAL(r->applied)); /* a new bus gives out the same names again */
	x = sd_bus_open_system(&r->bus);
	return x < 0 ? x : sd_bus_attach_event(r->bus, r->loop, SD_EVENT_PRIORITY_NORMAL);
}

static int on_timer(sd_event_source *s, uint64_t usec, void *userdata)
{
	struct resolved *r = userdata;
	sd_bus_message *m = NULL;
	int x = connect_bus(r);

	if (x >= 0)
		x = sd_bus_message_new_method_call(
			r->bus, &m, SERVICE, OBJECT, "org.freedesktop.DBus.Peer", "Ping");
	if (send_call(r, m, x, on_pong) < 0) /* many hosts have no bus */
		end_round(r);
	return 0;
}

/* ---- life ---- */

const char *resolved_error(const struct resolved *r)
{
	return r ? r->error : NULL;
}

bool resolved_is_pending(const struct resolved *r)
{
	return r && r->pending;
}

struct resolved *resolved_new(sd_event *loop, const struct config *config, const struct node *node)
{
	AUTO_FREE char *unit = NULL;
	struct resolved *r;

	if (config->observe || sd_pid_get_unit(0, &unit) < 0 || strcmp(unit, "vipd.service") != 0)
		return NULL;
	if (!config->resolved) {
		(void)set_link_address(config, false);
		return NULL;
	}
	r = xcalloc(1, sizeof(*r));
	r->loop = loop;
	r->config = config;
	r->node = node;
	r->begun = now_ns();
	r->pending = true;
	r->timer = loop_timer(loop, on_timer, r);
	timer_at(r->timer, 0);
	return r;
}

struct resolved *resolved_free(struct resolved *r)
{
	if (!r)
		return NULL;
	sd_bus_slot_unref(r->call);
	sd_bus_close_unref(r->bus);
	sd_event_source_disable_unref(r->timer);
	free(r->sending);
	free(r->applied);
	free(r->error);
	free(r);
	return NULL;
}
