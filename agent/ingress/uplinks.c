/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/ingress/uplinks.h"

#include <errno.h>
#include <net/if.h>
#include <sys/ioctl.h>

#include "agent/base/array.h"
#include "agent/base/loop.h"
#include "agent/ingress/pool/report.h"
#include "ipvs/gateway.h"
#include "ipvs/route.h"

/* The interval at which this host's addresses and routes are read again. */
#define REFRESH (10 * NSEC_PER_SEC)
/* If a gateway is silent or a carrier is missing for this time, the routes are read at once, because the gateway may
 * have been replaced. */
#define SUSPECT_AFTER (4 * UPLINK_EVERY)

struct watched_address {
	struct ip_addr address;
	int interface; /* The index of the address' interface, or 0 if it is not known. */
	bool is_wanted;
};

/* A network interface by which visitors come. All pool addresses on the interface share this struct, so that the
 * gateway is probed only once. */
struct uplink {
	int interface;
	char name[IF_NAMESIZE];
	struct gateway *gateway; /* This is NULL if the interface has no default gateway. */
	bool has_answered;       /* The current gateway has answered at least once. */
	struct uplink_record record;
};

struct uplinks {
	struct addresses *addresses;
	void (*changed)(void *userdata);
	void *userdata;
	sd_event_source *timer;
	nsec_t refresh_at;
	size_t n_watched, n;
	struct watched_address *watched;
	struct uplink *list;
};

static struct uplink *find_uplink(const struct uplinks *u, int interface)
{
	for (size_t i = 0; i < u->n; i++)
		if (u->list[i].interface == interface)
			return &u->list[i];
	return NULL;
}

static struct watched_address *find_watched(const struct uplinks *u, const struct ip_addr *address)
{
	for (size_t i = 0; i < u->n_watched; i++)
		if (ip_addr_equal(&u->watched[i].address, address))
			return &u->watched[i];
	return NULL;
}

static const struct uplink *uplink_of(const struct uplinks *u, const struct ip_addr *address)
{
	const struct watched_address *w = find_watched(u, address);

	return w ? find_uplink(u, w->interface) : NULL;
}

/* ---- finding the interfaces ---- */

static bool is_used(const struct uplinks *u, int interface)
{
	for (size_t i = 0; i < u->n_watched; i++)
		if (u->watched[i].interface == interface)
			return true;
	return false;
}

/* Finds the interface of each watched address, and returns whether any has changed. If none is found, the previous one
 * stays, because an interface without a carrier can lose its addresses and routes. */
static bool find_interfaces(struct uplinks *u)
{
	bool changed = false;

	for (size_t i = 0; i < u->n_watched; i++) {
		struct watched_address *w = &u->watched[i];
		int interface = addresses_find_uplink(u->addresses, &w->address);

		if (!interface || interface == w->interface)
			continue;
		changed = true;
		w->interface = interface;
		if (!find_uplink(u, interface))
			*ARRAY_ADD(u->list, u->n) = (struct uplink){.interface = interface};
	}
	return changed;
}

static void refresh_gateway(struct uplink *l)
{
	if (l->gateway && gateway_is_current(l->gateway))
		return;
	gateway_free(l->gateway);
	l->gateway = gateway_new(l->interface, GATEWAY_OF_DEFAULT_ROUTE);
	l->has_answered = false;
	l->record.silent_for = 0;
}

static void refresh_uplinks(struct uplinks *u)
{
	size_t n = 0;

	for (size_t i = 0; i < u->n; i++) {
		if (is_used(u, u->list[i].interface)) {
			refresh_gateway(&u->list[i]);
			u->list[n++] = u->list[i];
		} else {
			gateway_free(u->list[i].gateway);
		}
	}
	u->n = n;
}

/* ---- checking carriers and gateways ---- */

/* Returns 1 if the interface has a carrier, 0 if it has none or is gone, or a negative errno. Also stores the
 * interface's name in `l`. */
static int read_carrier(struct uplink *l)
{
	CLEANUP(cleanup_close) int fd = socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0);
	struct ifreq request = {.ifr_ifindex = l->interface};

	if (fd < 0 || ioctl(fd, SIOCGIFNAME, &request) < 0 || ioctl(fd, SIOCGIFFLAGS, &request) < 0)
		return errno == ENODEV ? 0 : -errno;
	memcpy(l->name, request.ifr_name, sizeof(l->name));
	return (request.ifr_flags & IFF_RUNNING) != 0;
}

static enum uplink_news ask_gateway(struct uplink *l)
{
	if (!l->gateway)
		return UPLINK_NEWS_CARRIER;
	return gateway_answers(l->gateway) ? UPLINK_NEWS_ANSWER : UPLINK_NEWS_SILENCE;
}

/* Checks the uplink's carrier and gateway, and returns whether its state has changed. If vipd cannot check, for example
 * without a free file descriptor, the state stays. */
static bool look_at(struct uplinks *u, struct uplink *l)
{
	enum uplink_state before = l->record.state;
	int carrier = read_carrier(l);

	if (carrier < 0)
		return false;
	pool_rules_take_uplink(&l->record, carrier ? ask_gateway(l) : UPLINK_NEWS_NO_CARRIER);
	l->has_answered |= l->record.answered_for > 0;
	if (l->record.silent_for == SUSPECT_AFTER || l->record.down_for == SUSPECT_AFTER)
		u->refresh_at = 0;
	return l->record.state != before;
}

static int on_time(sd_event_source *s, uint64_t usec, void *userdata)
{
	struct uplinks *u = userdata;
	bool changed = false;

	if (now_ns() >= u->refresh_at || !u->n_watched) {
		u->refresh_at = now_ns() + REFRESH;
		changed = find_interfaces(u);
		refresh_uplinks(u);
	}
	for (size_t i = 0; i < u->n; i++)
		changed |= look_at(u, &u->list[i]);
	timer_at(u->timer, u->n_watched ? now_ns() + UPLINK_EVERY : UINT64_MAX);
	if (changed)
		u->changed(u->userdata);
	return 0;
}

/* ---- for the balancer ---- */

void uplinks_want(struct uplinks *u, const struct ip_addr *address)
{
	struct watched_address *w = find_watched(u, address);

	if (!w) {
		w = ARRAY_ADD(u->watched, u->n_watched);
		*w = (struct watched_address){.address = *address};
		u->refresh_at = 0;
	}
	w->is_wanted = true;
	if (!timer_is_on(u->timer))
		timer_at(u->timer, now_ns());
}

void uplinks_sweep(struct uplinks *u)
{
	size_t n = 0;

	for (size_t i = 0; i < u->n_watched; i++)
		if (u->watched[i].is_wanted) {
			u->watched[i].is_wanted = false;
			u->watched[n++] = u->watched[i];
		}
	u->n_watched = n;
}

enum uplink_state uplinks_state(const struct uplinks *u, const struct ip_addr *address)
{
	const struct uplink *l = uplink_of(u, address);

	return l ? l->record.state : UPLINK_UNPROVEN;
}

bool uplinks_has_lost_gateway(const struct uplinks *u, const struct ip_addr *address)
{
	const struct uplink *l = uplink_of(u, address);

	return l && l->has_answered && l->record.state == UPLINK_SILENT;
}

bool uplinks_lacks_carrier(const char *interface)
{
	struct uplink l = {.interface = (int)route_link_index(interface)};

	return l.interface && read_carrier(&l) == 0;
}

const char *uplinks_name(const struct uplinks *u, const struct ip_addr *address)
{
	const struct uplink *l = uplink_of(u, address);

	return l ? l->name : "";
}

json_object *uplinks_report(const struct uplinks *u)
{
	json_object *states = u->n_watched ? json_object_new_object() : NULL;

	for (size_t i = 0; i < u->n_watched; i++)
		report_put_uplink(
			states, &u->watched[i].address, uplinks_state(u, &u->watched[i].address));
	return states;
}

struct uplinks *uplinks_new(sd_event *loop, struct addresses *addresses,
	void (*changed)(void *userdata), void *userdata)
{
	struct uplinks *u = xcalloc(1, sizeof(*u));

	*u = (struct uplinks){addresses, changed, userdata};
	u->timer = loop_timer(loop, on_time, u);
	return u;
}

struct uplinks *uplinks_free(struct uplinks *u)
{
	if (!u)
		return NULL;
	sd_event_source_disable_unref(u->timer);
	for (size_t i = 0; i < u->n; i++)
		gateway_free(u->list[i].gateway);
	free(u->list);
	free(u->watched);
	free(u);
	return NULL;
}
