/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/readiness/drains/pending_drains.h"

#include <inttypes.h>
#include <stdio.h>

#include "agent/base/array.h"

/*
 * The prefix of the key under which the cluster stores an order to drain. A digest of what is drained follows, so that
 * orders for different nodes or backends do not overwrite each other.
 */
#define KEY "drain/"

bool pending_drains_is_key(const char *key)
{
	return strncmp(key, KEY, strlen(KEY)) == 0;
}

static char *key_of(const struct drained *order)
{
	char agent[IP_ADDR_STRLEN], backend[ENDPOINT_STRLEN] = "*";
	AUTO_FREE char *what = NULL;
	uint8_t digest[DOCUMENT_DIGEST];
	uint64_t number = 0;

	if (order->address.family)
		endpoint_format(&order->address, order->port, backend);
	what = xasprintf("%s %s", ip_addr_format(&order->proxy.agent, agent), backend);
	document_digest((const uint8_t *)what, strlen(what), digest);
	for (size_t i = 0; i < sizeof(digest); i++)
		number = number << 8 | digest[i];
	return xasprintf(KEY "%016" PRIx64, number);
}

static int put(struct facts *f, const struct drained *order, const char *text)
{
	AUTO_FREE char *key = key_of(order);

	return facts_write(f, key, facts_version(f, key), (const uint8_t *)text, strlen(text));
}

int pending_drains_give(struct facts *f, const struct drained *order)
{
	char agent[IP_ADDR_STRLEN];
	AUTO_FREE char *line = drained_format(order);
	AUTO_FREE char *text = xasprintf("%016" PRIx64 " %s %s", order->proxy.node,
		ip_addr_format(&order->proxy.agent, agent), line);

	return put(f, order, text);
}

void pending_drains_withdraw(struct facts *f, const struct drained *order)
{
	struct drained_list all = pending_drains_list(f, 0);

	for (const struct drained *d = all.list; d && d < all.list + all.n; d++)
		if (drained_is_same(d, order) &&
			(ip_addr_equal(&d->proxy.agent, &order->proxy.agent) ||
				(d->proxy.node && d->proxy.node == order->proxy.node)))
			(void)put(f, d, "");
	drained_list_done(&all);
}

static bool parse(const struct document *d, struct drained *ret)
{
	AUTO_FREE char *text = xstrndup((const char *)d->bytes, d->n);
	char agent[IP_ADDR_STRLEN], *end;
	uint64_t node = strtoull(text, &end, 16);
	int at = 0;

	_Static_assert(IP_ADDR_STRLEN == 46, "the field width below");
	if (end == text || sscanf(end, "%45s %n", agent, &at) != 1 ||
		!drained_parse(end + at, ret) || ip_addr_parse(agent, &ret->proxy.agent) < 0)
		return false;
	ret->proxy.node = node;
	return true;
}

struct reading {
	struct drained_list found;
	uint64_t now;
};

static void take(void *userdata, const struct document *d)
{
	struct reading *r = userdata;
	struct drained order;

	if (d->head.node == DOCUMENT_OF_CLUSTER && pending_drains_is_key(d->head.key) &&
		parse(d, &order) && (!order.until || order.until > r->now))
		*ARRAY_ADD(r->found.list, r->found.n) = order;
}

struct drained_list pending_drains_list(const struct facts *f, uint64_t now)
{
	struct reading r = {.now = now};

	facts_each(f, take, &r);
	return r.found;
}
