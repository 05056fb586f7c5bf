/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/cluster/contacts.h"

#include "agent/base/array.h"
#include "agent/base/log.h"
#include "agent/base/url.h"

void contacts_init(
	struct contacts *c, sd_event *loop, void (*ready)(void *userdata), void *userdata)
{
	int r;

	*c = (struct contacts){0};
	r = resolver_new(loop, ready, userdata, &c->resolver);
	if (r < 0)
		log_error("contacts: cannot look up host names: %s", strerror(-r));
}

static void clear(struct contacts *c)
{
	free(c->masters);
	free(c->list);
	free(c->unresolved);
}

void contacts_done(struct contacts *c)
{
	resolver_free(c->resolver);
	clear(c);
}

/* Returns the address of `host`, a literal address or a name. The family is AF_UNSPEC if the name has not resolved. */
static struct ip_addr look_up(const struct contacts *c, const char *host)
{
	struct ip_addr a = {0};

	if (ip_addr_parse(host, &a) < 0 && c->resolver)
		(void)resolver_ask(c->resolver, host, &a);
	return a;
}

static void add_contact(struct contacts *c, const struct contact *given, uint16_t default_port)
{
	struct ip_addr addresses[RESOLVER_ADDRESSES_MAX] = {given->at.address};
	size_t n = 1;

	if (*given->name)
		n = c->resolver ? resolver_ask_all(c->resolver, given->name, addresses) : 0;
	if (n == 0 && !c->unresolved)
		c->unresolved = xstrdup(given->name);
	for (size_t i = 0; i < n; i++)
		if (!*given->name || node_is_usable(&addresses[i]))
			*ARRAY_ADD(c->list, c->n) = (struct endpoint){
				.address = addresses[i], .port = given->at.port ?: default_port};
}

bool contacts_update(struct contacts *c, const struct config *config)
{
	struct contacts fresh = {.resolver = c->resolver};
	bool changed;

	for (char **m = config->masters; m && *m; m++) {
		AUTO_FREE char *host = url_host(*m);
		struct ip_addr a = look_up(c, host);

		if (a.family)
			*ARRAY_ADD(fresh.masters, fresh.n_masters) = a;
	}
	for (size_t i = 0; i < config->contacts.n; i++)
		add_contact(&fresh, &config->contacts.list[i], (uint16_t)config->overlay_port);
	changed = fresh.n != c->n;
	for (size_t i = 0; !changed && i < c->n; i++)
		changed = c->list[i].port != fresh.list[i].port ||
			  !ip_addr_equal(&c->list[i].address, &fresh.list[i].address);
	clear(c);
	*c = fresh;
	return changed;
}
