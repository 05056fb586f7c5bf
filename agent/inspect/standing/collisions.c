/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/inspect/standing/collisions.h"

#include "agent/base/array.h"
#include "agent/inspect/put.h"

#define ONE_WAY "reach that backend in one way only, or give it a port for each way"

void collision_words_done(struct collision_words *w)
{
	free(w->protected_because);
	free(w->corrected_because);
	free(w->collisions);
}

static bool is_protected(const struct why_input *in, const struct service_key *key)
{
	return in->have && route_is_protected(kernel_state_find_route(in->have, &key->address));
}

static bool is_corrected(const struct why_input *in, const struct service_key *key)
{
	return in->protection->hindrance == HINDRANCE_NONE && in->firewall &&
	       (in->firewall->corrected & netconf_bit(key->address.family));
}

static bool is_hidden(const struct why_input *in, const struct service_key *key)
{
	return in->protection->hindrance == HINDRANCE_NONE && in->firewall &&
	       (in->firewall->hidden_own & netconf_bit(key->address.family));
}

static const struct way *shared_way(const struct ways *ways, const struct service_key *vip)
{
	return ways_get(ways, vip, WAY_VIP) ?: ways_get(ways, vip, WAY_PORT);
}

/* A way is a second path from this host to a backend of the VIP: another VIP, or the backend's own address. IPVS can
 * mix up connections on the two paths that have the same source port. Returns the first way against which vipd has no
 * protection in place, or NULL if there is none. */
static const struct way *open_way(
	const struct why_input *in, const struct ways *ways, const struct service_key *vip)
{
	const struct way *direct = ways_get(ways, vip, WAY_DIRECT);

	if (direct && !is_protected(in, vip) && !is_hidden(in, vip))
		return direct;
	return in->protection->hindrance == HINDRANCE_NONE ? NULL : shared_way(ways, vip);
}

/* Returns a phrase that says how else this host reaches a VIP's backend: at the backend's own address, or through
 * another VIP. The caller frees it. */
static char *way_text(const struct why_input *in, const struct way *way)
{
	const struct vip *other = vip_table_find(in->table, &way->other);
	char backend[ENDPOINT_STRLEN], address[ENDPOINT_STRLEN];

	endpoint_format(&way->backend.address, way->backend.port, backend);
	if (way->kind == WAY_DIRECT)
		return xasprintf("this host has connected to the backend %s directly", backend);
	if (other && other->name)
		return xasprintf(
			"%s:%u has the backend %s too", other->name, way->other.port, backend);
	return xasprintf("%s has the backend %s too",
		endpoint_format(&way->other.address, way->other.port, address), backend);
}

/* If this host also reaches a VIP's backend by a second path, IPVS can mix up the connections. vipd prevents that by
 * changing the route to the VIP's address. Returns the path that has caused this change, or NULL. All ports of the
 * address share the route, so the path may belong to any port. */
static const struct way *protecting_way(const struct ways *ways, const struct service_key *vip)
{
	const uint8_t protocols[] = {IPPROTO_TCP, IPPROTO_UDP};

	for (size_t p = 0; p < ARRAY_SIZE(protocols); p++) {
		const struct service_key first = {vip->address, 0, protocols[p]};
		size_t i = array_lower_bound(
			ways->list, ways->n, sizeof(*ways->list), &first, array_cmp_service);

		for (; i < ways->n && ip_addr_equal(&ways->list[i].vip.address, &vip->address); i++)
			if (ways->list[i].kind != WAY_PORT)
				return &ways->list[i];
	}
	return NULL;
}

/* Returns why vipd cannot keep IPVS on this host from mixing up connections that reach one backend by two paths, and
 * sets *ret_fix to the advice. */
static const char *obstacle(const struct why_input *in, const char **ret_fix)
{
	static const struct {
		const char *text, *fix;
	} hindrances[] = {
		[HINDRANCE_NONE] = {"vipd's rules are not in place yet", "ask again in a moment"},
		[HINDRANCE_MASQUERADE] = {"masquerade = no", "set masquerade = auto, or " ONE_WAY},
		[HINDRANCE_NO_RULES] = {"rules = no", "set rules = yes, or " ONE_WAY},
		[HINDRANCE_IPTABLES] = {"this kernel has no nftables", ONE_WAY},
		[HINDRANCE_FAILED] = {"vipd's rules are missing", "see vipctl status"},
		[HINDRANCE_OLD_RULES] =
			{"vipd cannot remove its earlier chains VIPD-* from iptables",
				"see vipd's log"},
		[HINDRANCE_SYSCTL] = {"net.ipv4.vs.conntrack is 0",
			"sysctl -w net.ipv4.vs.conntrack=1"},
		[HINDRANCE_NOTRACK] = {"this host has NOTRACK rules",
			"set masquerade = yes if they spare connections to VIPs and backends, "
			"or " ONE_WAY},
	};

	*ret_fix = hindrances[in->protection->hindrance].fix;
	return hindrances[in->protection->hindrance].text;
}

static struct collision_words find_words(const struct why_input *in, const struct vip *vip)
{
	const struct ways *ways = &in->protection->ways;
	const struct way *own =
		ways_get(ways, &vip->key, WAY_VIP) ?: ways_get(ways, &vip->key, WAY_DIRECT);
	const struct way *cause = own ?: protecting_way(ways, &vip->key);
	const struct way *open = open_way(in, ways, &vip->key);
	struct collision_words w = {.is_protected = is_protected(in, &vip->key)};

	if (w.is_protected && cause)
		w.protected_because = way_text(in, cause);
	else if (w.is_protected)
		w.protected_because =
			xstrdup(in->protection->protects_all ? "masquerade = yes"
							     : "it was before vipd started");
	if (shared_way(ways, &vip->key) && is_corrected(in, &vip->key))
		w.corrected_because = way_text(in, shared_way(ways, &vip->key));
	else if (!w.is_protected && ways_get(ways, &vip->key, WAY_DIRECT) &&
		 is_hidden(in, &vip->key))
		w.corrected_because = way_text(in, ways_get(ways, &vip->key, WAY_DIRECT));
	if (open && in->have && kernel_state_find_route(in->have, &vip->key.address)) {
		AUTO_FREE char *text = way_text(in, open);

		w.collisions =
			xasprintf("connections can collide and hang, because %s; not protected: %s",
				text, obstacle(in, &w.fix));
	}
	return w;
}

struct collision_words collision_words_find(const struct why_input *in, const struct vip *vip)
{
	return in->protection ? find_words(in, vip) : (struct collision_words){0};
}

/* Returns whether both VIPs of `way` currently send connections to a common backend. Having the same backends is not
 * enough: a database's VIPs for writes and for reads do, but usually give weight to different ones. */
static bool use_one_backend(const struct kernel_state *have, const struct way *way)
{
	const struct service *one = kernel_state_find(have, &way->vip),
			     *other = kernel_state_find(have, &way->other);

	for (size_t i = 0; one && other && i < one->n_destinations; i++) {
		const struct destination *d = &one->destinations[i];
		const struct destination *same =
			service_find_destination(other, &d->address, d->port);

		if (d->weight && same && same->weight)
			return true;
	}
	return false;
}

bool why_ways_collide(const struct why_input *in, const struct service_key *vip)
{
	const struct way *own;

	if (!in->protection || !in->have)
		return false;
	own = open_way(in, &in->protection->used, vip);
	return own && (own->kind == WAY_DIRECT || use_one_backend(in->have, own));
}

void why_put_ways(json_object *o, const struct why_input *in, const struct vip *vip)
{
	CLEANUP(collision_words_done)
	struct collision_words w = collision_words_find(in, vip);

	put_bool(o, "protected", w.is_protected);
	put_string(o, "protected_because", w.protected_because);
	put_string(o, "corrected_because", w.corrected_because);
	put_string(o, "collisions", w.collisions);
	put_string(o, "collisions_fix", w.collisions ? w.fix : NULL);
}
