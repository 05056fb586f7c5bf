/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "fib.h"

#include "batch.h"
#include "route.h"

#include <errno.h>
#include <libmnl/libmnl.h>
#include <linux/fib_rules.h>
#include <linux/rtnetlink.h>
#include <string.h>
#include <sys/socket.h>

/* The most netlink commands that are sent in one system call. */
#define BATCH 512

/* A class of routes or routing rules. It is the filter for reading them, and the template for changing them. */
struct kind {
	uint8_t table, type, protocol; /* A table or protocol of 0 matches any. */
	uint32_t metric_min, metric_max;
	uint8_t length_min;
};
static const struct kind networks = {RT_TABLE_MAIN, RTN_UNICAST, .metric_max = UINT32_MAX};
static const struct kind locals = {RT_TABLE_LOCAL, RTN_LOCAL, .metric_max = UINT32_MAX};
static const struct kind all_networks = {
	RT_TABLE_UNSPEC, RTN_UNICAST, .metric_max = UINT32_MAX, .length_min = 2};
/*
 * Barriers are the `unreachable` routes of former VIPs. They use RTPROT_KERNEL, because systemd-networkd removes
 * unreachable routes of every other protocol when it sets up a new interface. So vipd recognises its own by the metric.
 */
static const struct kind barriers = {
	RT_TABLE_LOCAL, RTN_UNREACHABLE, RTPROT_KERNEL, FIB_BARRIER_METRIC, 2 * FIB_BARRIER_METRIC};
/* struct kind also serves for routing rules: their netlink header has a route's layout, with the action as `type`. */
static const struct kind any_rule = {0}, lookup_rule = {RT_TABLE_MAIN, FR_ACT_TO_TBL},
			 fallback_rule = {.type = FR_ACT_UNREACHABLE};
/*
 * The priority of vipd's `unreachable` routing rules. vipd recognises them by this number and RTPROT_KERNEL. The
 * companion rule, which first looks for a route other than the default route, has this priority minus one.
 */
#define FALLBACK_PRIORITY 32761

static int open_batch(struct batch *b)
{
	int r = batch_open(b, NETLINK_ROUTE, BATCH), on = 1;

	/* With strict checking (Linux 4.20 and later), the kernel filters a dump by the fields of the request. */
	if (r == 0)
		(void)setsockopt(b->fd, SOL_NETLINK, NETLINK_GET_STRICT_CHK, &on, sizeof(on));
	return r;
}

static struct nlmsghdr *begin(void *buf, uint16_t type, const struct kind *kind, uint8_t family)
{
	struct nlmsghdr *h = mnl_nlmsg_put_header(memset(buf, 0, ROUTE_MESSAGE_SIZE));

	h->nlmsg_type = type;
	h->nlmsg_flags = NLM_F_REQUEST;
	*(struct rtmsg *)mnl_nlmsg_put_extra_header(h, sizeof(struct rtmsg)) =
		(struct rtmsg){.rtm_family = family,
			.rtm_table = kind->table,
			.rtm_type = kind->type,
			.rtm_protocol = kind->protocol};
	return h;
}

/* ---- reading ---- */

struct reader {
	const struct kind *kind;
	uint8_t family;
	fib_fn fn;
	void *userdata;
	int link; /* Only routes through the interface with this index count; 0 matches any. */
	uint32_t priority; /* Rules that come before this priority are skipped. */
};

static int on_attribute(const struct nlattr *a, void *userdata)
{
	struct fib_route *route = userdata;
	uint16_t type = mnl_attr_get_type(a), size = mnl_attr_get_payload_len(a);

	if (type == RTA_DST && size == ip_addr_len(route->network.family))
		memcpy(route->network.bytes, mnl_attr_get_payload(a), size);
	else if (type == RTA_OIF && size == sizeof(uint32_t))
		route->link = (int)mnl_attr_get_u32(a);
	else if (type == RTA_PRIORITY && size == sizeof(uint32_t))
		route->metric = mnl_attr_get_u32(a);
	else if (type == RTA_TABLE && size == sizeof(uint32_t))
		route->table = mnl_attr_get_u32(a);
	else if (type == RTA_GATEWAY || type == RTA_VIA || type == RTA_MULTIPATH)
		route->direct = false;
	if ((type == RTA_GATEWAY || type == RTA_PREFSRC) &&
		size == ip_addr_len(route->network.family)) {
		struct ip_addr *address = type == RTA_GATEWAY ? &route->gateway : &route->source;

		address->family = route->network.family;
		memcpy(address->bytes, mnl_attr_get_payload(a), size);
	}
	return MNL_CB_OK;
}

static int on_route(void *userdata, const struct nlmsghdr *message)
{
	const struct reader *r = userdata;
	const struct rtmsg *rt = mnl_nlmsg_get_payload(message);
	struct fib_route route = {.network.family = r->family, .direct = true};

	if (mnl_nlmsg_get_payload_len(message) < sizeof(*rt))
		return -EBADMSG;
	route.length = rt->rtm_dst_len;
	if (rt->rtm_family != r->family || (r->kind->table && rt->rtm_table != r->kind->table) ||
		rt->rtm_type != r->kind->type || !route.length || rt->rtm_flags & RTM_F_CLONED ||
		(r->kind->protocol && rt->rtm_protocol != r->kind->protocol))
		return 0;
	if (mnl_attr_parse(message, sizeof(*rt), on_attribute, &route) == MNL_CB_ERROR)
		return -EBADMSG;
	if (route.metric >= r->kind->metric_min && route.metric <= r->kind->metric_max &&
		route.length >= r->kind->length_min && (!r->link || route.link == r->link))
		r->fn(r->userdata, &route);
	return 0;
}

static int on_rule(void *userdata, const struct nlmsghdr *message)
{
	const struct reader *r = userdata;
	const struct fib_rule_hdr *rule = mnl_nlmsg_get_payload(message);
	struct fib_route route = {.network.family = r->family};
	const struct nlattr *a;
	uint8_t protocol = 0;

	if (mnl_nlmsg_get_payload_len(message) < sizeof(*rule))
		return -EBADMSG;
	route.length = rule->dst_len;
	mnl_attr_for_each(a, message, sizeof(*rule))
	{
		if (mnl_attr_get_type(a) == FRA_PROTOCOL)
			protocol = mnl_attr_get_u8(a);
		/* FRA_DST and FRA_PRIORITY equal RTA_DST and RTA_PRIORITY, so the parser for routes can read them. */
		else
			(void)on_attribute(a, &route);
	}
	if (rule->family == r->family && protocol == RTPROT_KERNEL &&
		route.metric == FALLBACK_PRIORITY)
		r->fn(r->userdata, &route);
	return 0;
}

static int on_priority(const struct nlattr *a, void *priority)
{
	if (mnl_attr_get_type(a) == FRA_PRIORITY)
		*(uint32_t *)priority = mnl_attr_get_u32(a);
	return MNL_CB_OK;
}

static int on_source_rule(void *userdata, const struct nlmsghdr *message)
{
	const struct reader *r = userdata;
	const struct fib_rule_hdr *rule = mnl_nlmsg_get_payload(message);
	uint32_t priority = 0;

	if (mnl_nlmsg_get_payload_len(message) < sizeof(*rule))
		return -EBADMSG;
	(void)mnl_attr_parse(message, sizeof(*rule), on_priority, &priority);
	*(bool *)r->userdata |=
		rule->family == r->family && rule->src_len && priority >= r->priority;
	return 0;
}

static int each(batch_answer_fn on_answer, struct reader reader)
{
	bool rules = reader.kind == &any_rule;
	char buf[ROUTE_MESSAGE_SIZE] __attribute__((aligned(NLMSG_ALIGNTO)));
	struct nlmsghdr *h =
		begin(buf, rules ? RTM_GETRULE : RTM_GETROUTE, reader.kind, reader.family);
	struct batch b;
	int r = open_batch(&b);

	if (r < 0)
		return r;
	h->nlmsg_flags |= NLM_F_DUMP;
	if (reader.link)
		mnl_attr_put_u32(h, RTA_OIF, (uint32_t)reader.link);
	r = batch_request(&b, h, on_answer, &reader);
	batch_done(&b);
	/* These errors mean an empty result: the kernel lacks this address family, or has no route in it. */
	return r == -EAFNOSUPPORT || r == -EOPNOTSUPP || r == -ENOENT ? 0 : r;
}

int fib_each_network(uint8_t family, fib_fn fn, void *userdata)
{
	return each(on_route, (struct reader){&networks, family, fn, userdata});
}

int fib_each_network_of(int link, uint8_t family, fib_fn fn, void *userdata)
{
	return each(on_route, (struct reader){&networks, family, fn, userdata, link});
}

int fib_each_local_of(int link, uint8_t family, fib_fn fn, void *userdata)
{
	return each(on_route, (struct reader){&locals, family, fn, userdata, link});
}

int fib_each_network_anywhere(uint8_t family, fib_fn fn, void *userdata)
{
	return each(on_route, (struct reader){&all_networks, family, fn, userdata});
}

int fib_each_fallback(uint8_t family, fib_fn fn, void *userdata)
{
	return each(on_rule, (struct reader){&any_rule, family, fn, userdata});
}

int fib_each_barrier(uint8_t family, fib_fn fn, void *userdata)
{
	return each(on_route, (struct reader){&barriers, family, fn, userdata});
}

static int find_source_rule(uint8_t family, uint32_t priority, bool *ret)
{
	bool has = false;
	int r = each(on_source_rule,
		(struct reader){&any_rule, family, .userdata = &has, .priority = priority});

	if (r == 0)
		*ret = has;
	return r;
}

int fib_has_source_rule(uint8_t family, bool *ret)
{
	return find_source_rule(family, 0, ret);
}

int fib_fallback_hides_source_rule(uint8_t family, bool *ret)
{
	return find_source_rule(family, FALLBACK_PRIORITY, ret);
}

static int on_match(void *userdata, const struct nlmsghdr *message)
{
	const struct rtmsg *rt = mnl_nlmsg_get_payload(message);
	struct fib_route *route = userdata;

	if (mnl_nlmsg_get_payload_len(message) < sizeof(*rt))
		return -EBADMSG;
	*route = (struct fib_route){{rt->rtm_family}, rt->rtm_dst_len, .direct = true};
	if (mnl_attr_parse(message, sizeof(*rt), on_attribute, route) == MNL_CB_ERROR)
		return -EBADMSG;
	return 0;
}

static int look_up(struct batch *b, const struct ip_addr *source, const struct ip_addr *to,
	bool whole, struct fib_route *route)
{
	char buf[ROUTE_MESSAGE_SIZE] __attribute__((aligned(NLMSG_ALIGNTO)));
	struct nlmsghdr *h = begin(buf, RTM_GETROUTE, &(struct kind){0}, to->family);
	struct rtmsg *rt = mnl_nlmsg_get_payload(h);
	const size_t size = ip_addr_len(to->family);
	int r;

	h->nlmsg_flags |= NLM_F_ACK;
	/*
	 * RTM_F_FIB_MATCH asks for the whole routing entry, not for one chosen next hop. Only IPv4 needs
	 * RTM_F_LOOKUP_TABLE to report which table the entry is in.
	 */
	if (whole)
		rt->rtm_flags = RTM_F_FIB_MATCH | (to->family == AF_INET ? RTM_F_LOOKUP_TABLE : 0);
	rt->rtm_dst_len = (uint8_t)(8 * size);
	mnl_attr_put(h, RTA_DST, size, to->bytes);
	if (source) {
		rt->rtm_src_len = rt->rtm_dst_len;
		mnl_attr_put(h, RTA_SRC, size, source->bytes);
	}
	*route = (struct fib_route){0};
	r = batch_request(b, h, on_match, route);
	/* These errors only mean that there is no route, or one of the types unreachable, prohibit and blackhole. */
	return r == -ENETUNREACH || r == -EHOSTUNREACH || r == -EACCES || r == -EINVAL ? 0 : r;
}

int fib_look_up(
	const struct ip_addr *source, const struct ip_addr *to, size_t n, struct fib_route *routes)
{
	struct batch b;
	int r = open_batch(&b);

	if (r < 0)
		return r;
	for (size_t i = 0; i < n && r == 0; i++)
		r = look_up(&b, source, &to[i], true, &routes[i]);
	batch_done(&b);
	return r;
}

struct fib_route fib_next_hop(const struct ip_addr *to)
{
	struct fib_route route = {0};
	struct batch b;

	if (batch_open(&b, NETLINK_ROUTE, 1) == 0) {
		(void)look_up(&b, NULL, to, false, &route);
		batch_done(&b);
	}
	return route;
}

/* ---- changing ---- */

static void on_error(void *userdata, size_t tag, int error)
{
	if (error != -EEXIST && error != -ESRCH)
		*(int *)userdata = error;
}

static int change(uint16_t type, const struct fib_route *routes, size_t n)
{
	char buf[ROUTE_MESSAGE_SIZE] __attribute__((aligned(NLMSG_ALIGNTO)));
	struct batch b;
	int refused = 0, r = n ? open_batch(&b) : 0;

	if (r < 0 || !n)
		return r;
	for (size_t i = 0; i < n && r == 0; i++) {
		const struct ip_addr *a = &routes[i].network;
		struct nlmsghdr *h = begin(buf, type, &barriers, a->family);
		struct rtmsg *rt = mnl_nlmsg_get_payload(h);

		h->nlmsg_flags |= type == RTM_NEWROUTE ? NLM_F_CREATE | NLM_F_EXCL : 0;
		rt->rtm_dst_len = (uint8_t)(8 * ip_addr_len(a->family));
		mnl_attr_put(h, RTA_DST, ip_addr_len(a->family), a->bytes);
		mnl_attr_put_u32(h, RTA_PRIORITY, routes[i].metric);
		r = batch_add(&b, h, i);
		if (r == 0 && (batch_full(&b) || i + 1 == n))
			r = batch_flush(&b, on_error, &refused);
	}
	batch_done(&b);
	return r ? r : refused;
}

int fib_add_barriers(const struct fib_route *routes, size_t n)
{
	return change(RTM_NEWROUTE, routes, n);
}

int fib_remove_barriers(const struct fib_route *routes, size_t n)
{
	return change(RTM_DELROUTE, routes, n);
}

static int change_rule(struct batch *b, bool add, const struct kind *kind,
	const struct ip_addr *network, uint8_t length)
{
	char buf[ROUTE_MESSAGE_SIZE] __attribute__((aligned(NLMSG_ALIGNTO)));
	struct nlmsghdr *h = begin(buf, add ? RTM_NEWRULE : RTM_DELRULE, kind, network->family);
	int refused = 0, r;

	h->nlmsg_flags |= add ? NLM_F_CREATE | NLM_F_EXCL : 0;
	((struct fib_rule_hdr *)mnl_nlmsg_get_payload(h))->dst_len = length;
	mnl_attr_put(h, FRA_DST, ip_addr_len(network->family), network->bytes);
	mnl_attr_put_u32(h, FRA_PRIORITY, FALLBACK_PRIORITY - (kind == &lookup_rule));
	mnl_attr_put_u8(h, FRA_PROTOCOL, RTPROT_KERNEL);
	if (kind == &lookup_rule)
		mnl_attr_put_u32(h, FRA_SUPPRESS_PREFIXLEN, 0);
	r = batch_add(b, h, 0) ?: batch_flush(b, on_error, &refused);
	if (r)
		return r;
	return !add && refused == -ENOENT ? 0 : refused;
}

/* The lookup rule is added first and removed last, because the `unreachable` rule alone would block the network. */
int fib_set_fallback(const struct ip_addr *network, uint8_t length, bool is_there)
{
	const struct kind *const order[] = {&lookup_rule, &fallback_rule};
	struct batch b;
	int r = open_batch(&b);

	if (r < 0)
		return r;
	r = change_rule(&b, is_there, order[!is_there], network, length);
	if (r == 0)
		r = change_rule(&b, is_there, order[is_there], network, length);
	batch_done(&b);
	return r;
}
