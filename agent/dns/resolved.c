/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * vipd configures systemd-resolved over D-Bus in periodic rounds. A round begins with a ping, whose reply shows
 * whether systemd-resolved has restarted. If it lacks the current settings, the calls that set them follow one by
 * one. The DNS server is set last, so that vipd never gets queries for other domains because an earlier call has
 * failed.
 */
#include "agent/dns/resolved.h"

#include <errno.h>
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
/* At this interval vipd checks whether systemd-resolved needs its settings again. */
#define EVERY (3 * NSEC_PER_SEC)
/* vipd's interface has an address only for the sake of systemd-resolved. The address is removed when
 * systemd-resolved has been absent at this many checks in a row. A restart takes fewer. */
#define IDLE_ROUNDS 4
/* The first failure to configure systemd-resolved is retried after this short time, because systemd-resolved may not
 * know of a new interface yet. */
#define SOON (200 * NSEC_PER_MSEC)
/* At boot, systemd-resolved starts before D-Bus, and connects to it a moment later. vipd waits this long for that. */
#define WAIT_FOR_BUS (5 * NSEC_PER_SEC)
/* systemd-resolved listens on this socket from its start, even before it is on D-Bus (since version 247). */
#define OWN_SOCKET "/run/systemd/resolve/io.systemd.Resolve"

/* vipd gives its interface one of these dummy addresses, because systemd-resolved ignores an interface that has no
 * address, or only a link-local one. They are multicast addresses, so they hide no real host, and programs that check
 * do not take them for the host's own. Many programs use the first IPv4 address unchecked, so the IPv4 address is only
 * for hosts without IPv6. */
static const struct ip_addr link_address6 = ROUTE_LINK_ADDRESS6;
static const struct ip_addr link_address4 = {AF_INET, {239, 255, 61, 61}};
/* With AI_ADDRCONFIG, glibc returns only IPv6 addresses on a host that has a link-local IPv6 address, and no IPv4
 * address but 127.0.0.1. Names of IPv4 VIPs would not resolve there. So vipd adds this address to the loopback
 * interface of a host without a network. Unless vipd renews it, the address expires after LOOPBACK_LEASE seconds, which
 * is long enough for a restart of vipd. */
static const struct ip_addr loopback_address = {AF_INET, {127, 61, 61, 61}};
#define LOOPBACK_LEASE 15

struct resolved {
	sd_event *loop;
	const struct config *config;
	const struct node *node;
	sd_event_source *timer;
	sd_bus *bus;
	sd_bus_slot *call; /* This D-Bus call is waiting for its reply. */
	size_t step;       /* This is the index in steps[] of the next call. */
	int link;
	/* systemd-resolved should send its queries to this address. The family is AF_UNSPEC if vipd does not serve
	 * DNS. */
	struct endpoint server;
	/* Each string joins systemd-resolved's bus name, the interface's index and the server's address, so that a
	 * change of any shows. `sending` is for the calls in progress. `applied` is for the settings in force, or
	 * NULL if none are. */
	char *sending, *applied;
	char *error;
	nsec_t begun, error_since;
	/* This many checks in a row have found no systemd-resolved, or nothing to configure. */
	unsigned int n_idle;
	unsigned int n_registrations;
	bool was_off_bus; /* In the last round, systemd-resolved ran, but was not on D-Bus. */
	/* The first attempt to configure systemd-resolved has not ended yet. */
	bool pending;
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

/* Appends vipd's DNS zones to a SetLinkDomains call. The flag 1 makes a zone a routing domain only, and no search
 * domain. */
static int put_zones(const struct resolved *r, sd_bus_message *m)
{
	return sd_bus_message_append(m, "a(sb)", 5, r->config->services_zone, 1, NAMES_SUFFIX, 1,
		"dclb.thisdcos.directory", 1, "l4lb.thisdcos.global", 1, "dclb.thisdcos.global", 1);
}

static int put_no_server(const struct resolved *r, sd_bus_message *m)
{
	return sd_bus_message_append(m, "a(iayqs)", 0);
}

static int put_server(const struct resolved *r, sd_bus_message *m)
{
	const struct ip_addr *a = &r->server.address;
	int x;

	if (!a->family)
		return put_no_server(r, m);
	if ((x = sd_bus_message_open_container(m, 'a', "(iayqs)")) < 0 ||
		(x = sd_bus_message_open_container(m, 'r', "iayqs")) < 0 ||
		(x = sd_bus_message_append(m, "i", a->family)) < 0 ||
		(x = sd_bus_message_append_array(m, 'y', a->bytes, ip_addr_len(a->family))) < 0 ||
		(x = sd_bus_message_append(m, "qs", r->server.port, "")) < 0 ||
		(x = sd_bus_message_close_container(m)) < 0)
		return x;
	return sd_bus_message_close_container(m);
}

/* The first step is only for an interface that has got its address back. While it had none, systemd-resolved may have
 * listed vipd as a server for all names in its resolv.conf, and it may keep that file until a setting changes. */
static const struct {
	const char *method;
	int (*put)(const struct resolved *r, sd_bus_message *m);
} steps[] = {
	{"SetLinkDNSEx", put_no_server},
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
	if (!r->error)
		r->error_since = r->pending ? r->begun : now_ns();
	timer_at(r->timer, now_ns() + (r->error ? EVERY : SOON));
	if (!r->error || strcmp(r->error, why) != 0)
		log_warning("dns: cannot tell systemd-resolved to ask vipd: %s; trying again", why);
	free(r->error);
	r->error = xstrdup(why);
}

/* Sends the D-Bus call `m` and frees it. `x` is the result of building the message: if it is negative, nothing is
 * sent and `x` is returned. The call does not start systemd-resolved if that is stopped. */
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
		r->n_registrations++;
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

/* Adds or removes the dummy address without which systemd-resolved ignores vipd's interface. Returns 1 if that
 * changed anything, 0 if not, or a negative errno. The IPv4 address is never removed, because the kernel would
 * remove the routes of VIPs with it.
 *
 * The interface also gets a route to vipd's DNS address. Some versions of systemd-resolved, such as 247, send their
 * queries through the interface, and since Linux 6.0 only a route leads them back to vipd. Assigning the DNS address
 * to the interface instead would show it in `hostname -I`, and dnsmasq would take its port. */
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

static bool is_running(void)
{
	const struct sockaddr_un address = {AF_UNIX, OWN_SOCKET};
	AUTO_CLOSE int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);

	return connect(fd, (const struct sockaddr *)&address, sizeof(address)) == 0;
}

static bool is_about_to_join_bus(const struct resolved *r)
{
	return r->pending && now_ns() - r->begun <= WAIT_FOR_BUS && is_running();
}

/* Ends a round in which D-Bus did not lead to systemd-resolved. That is an error only if systemd-resolved runs. One that
 * has just restarted gets another round. */
static void miss(struct resolved *r, const char *why)
{
	bool is_off_bus = r->config->dns_listen.n && is_running();

	if (is_off_bus && (r->pending || r->was_off_bus))
		fail(r, why);
	else
		end_round(r);
	r->was_off_bus = is_off_bus;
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
	r->link = (int)route_link_index(r->config->device);
	r->server = listen->n ? listen->list[0] : (struct endpoint){0};
	if (sd_bus_message_get_error(answer) || !r->link || (!listen->n && !r->applied)) {
		bool is_slow = sd_bus_message_is_method_error(answer, SD_BUS_ERROR_NO_REPLY);

		if (!is_slow && ++r->n_idle == IDLE_ROUNDS)
			(void)set_link_address(r->config, false);
		if (!is_slow && r->link && sd_bus_message_get_error(answer))
			miss(r, "it is not on D-Bus");
		else
			end_round(r);
		return 0;
	}
	r->n_idle = 0;
	r->was_off_bus = false;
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
	/* Skip the calls if systemd-resolved has these settings already. If the interface's address had to be added
	 * (x > 0), the interface may be a new one with the same index, and needs them again. */
	if (x == 0 && r->applied && strcmp(r->applied, r->sending) == 0) {
		end_round(r);
		return 0;
	}
	free(STEAL(r->applied));
	r->step = x > 0 && r->n_registrations > 0 ? 0 : 1;
	return on_answer(answer, r, NULL);
}

static int connect_bus(struct resolved *r)
{
	int x;

	if (r->bus && sd_bus_is_open(r->bus) > 0)
		return 0;
	r->call = sd_bus_slot_unref(r->call);
	r->bus = sd_bus_close_unref(r->bus);
	/* Forget the applied settings. They identify systemd-resolved by its unique bus name, which a restarted bus may
	 * give to a new process. */
	free(STEAL(r->applied));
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
	if (send_call(r, m, x, on_pong) < 0)
		miss(r, "D-Bus does not run; start dbus.service first");
	return 0;
}

/* ---- life ---- */

const char *resolved_error(const struct resolved *r)
{
	return r ? r->error : NULL;
}

bool resolved_keeps_failing(const struct resolved *r)
{
	return r && r->error && now_ns() - r->error_since >= WAIT_FOR_BUS;
}

unsigned int resolved_n_registrations(const struct resolved *r)
{
	return r ? r->n_registrations : 0;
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
