/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/inspect/views/top_filter.h"

#include <strings.h>

#include "agent/base/array.h"

static uint16_t port_in(const char *text)
{
	const char *digits = text + (*text == ':');
	unsigned long port = digits[strspn(digits, "0123456789")] ? 0 : strtoul(digits, NULL, 10);

	return port <= UINT16_MAX ? (uint16_t)port : 0;
}

static bool names_host(const char *text, const char *name, bool may_be_part)
{
	return may_be_part ? strcasestr(name, text) != NULL : strcasecmp(name, text) == 0;
}

/* The address of a name is arbitrary, so "db" or "80" is a part of it only by chance. */
static bool fits(const struct query *q, const struct vip *vip)
{
	enum query_fit fit = query_fit(q, vip);

	if (fit == QUERY_PART && vip->name && !strpbrk(q->host, ".:"))
		return strcasestr(vip->name, q->host) != NULL;
	return fit != QUERY_NO;
}

void top_filter_init(struct top_filter *f, const char *text, const struct vip_table *table,
	const struct liveness *l, const struct node *self)
{
	char own[HOST_STRLEN];
	bool may_be_part;

	*f = (struct top_filter){.port = port_in(text)};
	query_parse(text, &f->query);
	if (!*text)
		return;
	may_be_part = !f->port && f->query.address.family == AF_UNSPEC;
	for (size_t i = 0; may_be_part && table && i < table->n_vips; i++)
		may_be_part = !fits(&f->query, &table->vips[i]);
	if (names_host(text, liveness_name(l, node_main_address(self), 0, own), may_be_part))
		*ARRAY_ADD(f->hosts, f->n_hosts) = *node_main_address(self);
	for (const struct overlay_node *n = NULL; (n = liveness_next(l, n));)
		for (size_t i = 0; i < n->n_addresses && names_host(text, n->name, may_be_part);
			i++)
			*ARRAY_ADD(f->hosts, f->n_hosts) = n->addresses[i];
	f->n_hosts = addresses_sort(f->hosts, f->n_hosts);
}

void top_filter_done(struct top_filter *f)
{
	free(f->hosts);
}

bool top_filter_has(const struct top_filter *f, const struct vip *vip)
{
	if (!*f->query.text || (f->port && f->port == vip->key.port))
		return true;
	for (size_t i = 0; i < vip->n_backends; i++)
		if ((f->port && f->port == vip->backends[i].port) ||
			addresses_have(f->hosts, f->n_hosts, &vip->backends[i].agent))
			return true;
	return fits(&f->query, vip);
}
