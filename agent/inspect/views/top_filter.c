/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/inspect/views/top_filter.h"

#include <strings.h>

#include "agent/base/array.h"
#include "agent/inspect/sites/sites.h"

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

enum verdict top_filter_verdict(const char *text)
{
	enum verdict v = 0;

	while (v < _VERDICT_N && strcasecmp(text, verdict_text(v)) != 0)
		v++;
	return v;
}

void top_filter_init(struct top_filter *f, const char *text, const struct daemon *d)
{
	const struct liveness *l = cluster_liveness(d->cluster);
	const struct vip_table *table = d->intake.table;
	const struct node *self = &d->node;
	const struct site_standing *site;
	char own[HOST_STRLEN];
	bool may_be_part;

	*f = (struct top_filter){.port = port_in(text), .verdict = top_filter_verdict(text)};
	query_parse(text, &f->query);
	if (!*text)
		return;
	site = sites_find(d->sites, NULL, text);
	f->site = site ? site->site : NULL;
	f->is_part_of_address =
		!f->port && f->query.address.family == AF_UNSPEC && strpbrk(text, ".:");
	may_be_part = !f->port && f->query.address.family == AF_UNSPEC;
	for (size_t i = 0; may_be_part && table && i < table->n_vips; i++)
		may_be_part = !query_is_vip(&f->query, &table->vips[i]);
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

static bool has_backend(const struct top_filter *f, const struct vip_backend *b)
{
	const char *project = notes_or_none(b->notes)->origin.project;
	char endpoint[ENDPOINT_STRLEN];

	if (f->port)
		return f->port == b->port || addresses_have(f->hosts, f->n_hosts, &b->agent);
	return addresses_have(f->hosts, f->n_hosts, &b->agent) ||
	       (project && strcasestr(project, f->query.text)) ||
	       (f->is_part_of_address &&
		       strcasestr(endpoint_format(&b->address, b->port, endpoint), f->query.text));
}

bool top_filter_has(const struct top_filter *f, const struct vip *vip)
{
	if (!*f->query.text || (f->port && f->port == vip->key.port))
		return true;
	for (size_t i = 0; i < vip->n_backends; i++)
		if (has_backend(f, &vip->backends[i]))
			return true;
	for (const struct site_target *t = f->site ? f->site->targets : NULL; t; t = t->next)
		if (service_key_cmp(&t->service, &vip->key) == 0)
			return true;
	return fits(&f->query, vip);
}
