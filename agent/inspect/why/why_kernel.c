/* SPDX-License-Identifier: GPL-2.0-or-later */
/* What the kernel holds of it: service, destinations, route, sets, and what surrounds them. */
#include "agent/base/dcos.h"
#include "agent/inspect/why/why_steps.h"
#include "agent/kernel/sysctl.h"

void why_check_programming(struct trace *t)
{
	const struct why_input *in = t->in;

	if (in->paused)
		why_step(t, SEVERITY_ERROR, "vipctl resume",
			"somebody ran vipctl flush: this node has no VIPs");
	else if (!in->surrounded)
		why_step(t, SEVERITY_ERROR, "ask again in a moment",
			"vipd is starting: it writes its rules before the VIPs");
	else if (!in->have)
		why_step(t, SEVERITY_ERROR,
			"check that the module ip_vs is loaded and that vipd runs as root",
			"the kernel cannot be read: %s", strerror(-in->error));
	t->stopped = in->paused || !in->surrounded || !in->have;
	if (in->kernel->busy && in->kernel->n_pending)
		why_step(t, SEVERITY_NOTE, NULL, "being changed: %zu commands are left",
			in->kernel->n_pending);
	if (in->kernel->n_failing)
		why_step(t, SEVERITY_NOTE, "vipd's log says why each was refused",
			"%zu commands fail, and are tried again: %s", in->kernel->n_failing,
			in->kernel->failing);
}

void why_check_service(struct trace *t)
{
	const struct service *svc = kernel_state_find(t->in->have, why_key_of(t->object));
	char key[SERVICE_KEY_STRLEN];
	AUTO_FREE char *text = NULL;

	service_key_format(why_key_of(t->object), key);
	if (!svc) {
		text = xasprintf("IPVS has no service %s", key);
		why_absent(t, text);
		t->stopped = true;
	} else if (dcos_routes_have(t->in->dcos_routes, &svc->key.address)) {
		why_step(t, SEVERITY_WARNING, DCOS_ACTIVE_FIX,
			"dcos-l4lb is active on this node, and has the route to %s", key);
		if (t->object->kind == OBJECT_VIP)
			why_check_backends(t);
		t->stopped = true;
	} else if (why_in_conflict(t->in, &svc->key)) {
		why_step(t, SEVERITY_ERROR,
			"remove that service (ipvsadm -D), or give the VIP another address",
			"conflict: another program has made the IPVS service %s, so vipd leaves it "
			"alone",
			key);
		t->stopped = true;
	} else {
		why_step(t, SEVERITY_OK, NULL, "service %s, %s, %zu destination%s", key,
			svc->scheduler, svc->n_destinations, svc->n_destinations == 1 ? "" : "s");
	}
}

static void add_destination(struct trace *t, const struct drain_key *k, const struct destination *dest)
{
	char buf[ENDPOINT_STRLEN];
	AUTO_FREE char *text = NULL;

	endpoint_format(&k->address, k->port, buf);
	if (!dest) {
		text = xasprintf("destination %s is missing", buf);
		why_absent(t, text);
	} else if (t->in->desired && sticky_rests(&t->in->desired->resting, k)) {
		why_step(t, SEVERITY_NOTE, NULL,
			"destination %s rests on this node, so that sticky clients do not return to "
			"it, until IPVS has forgotten its %u active connections and %u inactive",
			buf, dest->n_active, dest->n_inactive);
	} else if (dest->weight == 0) {
		text = xasprintf("destination %s has weight 0 in the kernel, and 1 in the table", buf);
		why_absent(t, text);
	} else {
		why_step(t, SEVERITY_OK, NULL,
			"destination %s, weight %u; %u active connections, %u inactive", buf,
			dest->weight, dest->n_active, dest->n_inactive);
	}
}

void why_check_destination(struct trace *t)
{
	struct drain_key k = why_kernel_form(t, t->object->backend);
	const struct destination *dest = why_find_destination(t->in->have, &k);
	char buf[ENDPOINT_STRLEN];

	if (t->standing->backends[t->backend].weight || (dest && dest->weight))
		add_destination(t, &k, dest);
	else
		why_step(t, SEVERITY_NOTE, NULL, "destination %s %s; %u active connections",
			endpoint_format(&k.address, k.port, buf),
			dest ? "has weight 0" : "is left out", dest ? dest->n_active : 0);
}

/* Names the backends that should get connections, and do not. */
void why_check_destinations(struct trace *t)
{
	const struct vip *vip = t->object->vip;
	unsigned long long n_active = 0, n_inactive = 0;

	for (size_t i = 0, n_shown = 0; i < vip->n_backends; i++) {
		struct drain_key k = why_kernel_form(t, &vip->backends[i]);
		const struct destination *dest = why_find_destination(t->in->have, &k);

		n_active += dest ? dest->n_active : 0;
		n_inactive += dest ? dest->n_inactive : 0;
		if (t->standing->backends[i].use == USE_CHOSEN && !(dest && dest->weight) &&
			n_shown++ < BACKENDS_SHOWN)
			add_destination(t, &k, dest);
	}
	why_step(t, SEVERITY_OK, NULL, "%llu active connections, %llu inactive", n_active, n_inactive);
}

static void add_drain(struct trace *t, enum severity s, const struct drain *drain)
{
	const struct destination *dest = why_find_destination(t->in->have, &drain->key);
	nsec_t now = t->in->now;
	char buf[ENDPOINT_STRLEN];

	if (drain->bypassed) {
		why_step(t, s, NULL,
			"%s keeps its %u active connections; new ones go straight to the container",
			endpoint_format(&drain->key.address, drain->key.port, buf),
			dest ? dest->n_active : 0);
		return;
	}
	why_step(t, s, NULL,
		"%s drains: %u active connections continue; it gets no new ones, and is removed "
		"within %.1f s",
		endpoint_format(&drain->key.address, drain->key.port, buf),
		dest ? dest->n_active : 0,
		drain->deadline > now ? (double)(drain->deadline - now) / 1e9 : 0);
}

void why_check_drains(struct trace *t)
{
	const struct service *svc = kernel_state_find(t->in->have, why_key_of(t->object));

	for (size_t i = 0; svc && i < svc->n_destinations; i++) {
		struct drain_key key = {
			svc->key, svc->destinations[i].address, svc->destinations[i].port};
		const struct drain *drain = drains_find(t->in->drains, &key);

		if (drain)
			add_drain(t, SEVERITY_NOTE, drain);
	}
}

void why_check_drain(struct trace *t)
{
	add_drain(t, SEVERITY_NOTE, t->object->drain);
}

void why_check_route(struct trace *t)
{
	const struct ip_addr *a = &why_key_of(t->object)->address;
	const struct vip_route *route = kernel_state_find_route(t->in->have, a);
	const char *lost = why_lost_address(t->in->node, a->family);
	char address[IP_ADDR_STRLEN], source[IP_ADDR_STRLEN];
	AUTO_FREE char *text = NULL;

	ip_addr_format(a, address);
	if (lost) {
		why_step(t, SEVERITY_ERROR, NODE_LINK_FIX, "%s", lost);
	} else if (!t->in->have->has_link) {
		why_absent(t, "vipd's link is missing, and all routes with it");
	} else if (!route) {
		text = xasprintf(
			"there is no route to %s on vipd's link, so nothing reaches IPVS", address);
		why_absent(t, text);
	} else {
		why_step(t, SEVERITY_OK, NULL, "local route to %s%s%s", address,
			route->source.family ? ", connections come from " : "",
			route->source.family ? ip_addr_format(&route->source, source) : "");
	}
}

void why_check_sets(struct trace *t)
{
	const struct service_key *key = why_key_of(t->object);
	const struct kernel_state *have = t->in->have;

	if (!have->has_sets)
		why_absent(t, "vipd's sets are missing");
	else if (!kernel_state_has_port(have, key) ||
		 !kernel_state_has_address(have, &key->address))
		why_absent(t, "it is not in vipd's sets, so vipd's rules do not know it");
	else
		why_step(t, SEVERITY_OK, NULL, "in vipd's sets");
}

void why_check_rules(struct trace *t)
{
	const struct firewall_stats *f = t->in->firewall;

	if (!f)
		why_step(t, SEVERITY_OK, NULL,
			"vipd does not manage them (rules = no, or kernel = none)");
	else if (f->error)
		why_step(t, SEVERITY_NOTE, "make sure that nftables or iptables works on this node",
			"not in place, so connections from containers or to mapped ports may fail: "
			"%s",
			f->error);
	else if (f->masqueraded & netconf_bit(why_key_of(t->object)->address.family))
		why_step(t, SEVERITY_OK, NULL, "in place, with masquerading for containers");
	else
		why_step(t, SEVERITY_OK, NULL, "in place, without masquerading for containers (%s)",
			t->in->masquerade ? "IP forwarding is off" : "masquerade = no");
}

/* What the node's containers cannot do with a backend that is one of them. True if it has said something. */
static bool check_container(struct trace *t, const struct vip_backend *b)
{
	const struct firewall_stats *f = t->in->firewall;
	bool direct = !ip_addr_equal(&b->address, &b->local_address);
	char buf[ENDPOINT_STRLEN];

	if (!node_owns(t->in->node, &b->agent))
		return false;
	endpoint_format(&b->address, b->port, buf);
	if (direct && !(f && f->answered & netconf_bit(b->address.family)))
		why_step(t, SEVERITY_NOTE,
			"use rules = yes and masquerade = auto, on a kernel whose nftables has dup "
			"and fib",
			"%s is a container of this node, and vipd's rules do not carry its answers "
			"to other containers or to itself",
			buf);
	else if (!direct && t->object->vip->key.protocol == IPPROTO_UDP &&
		 notes_or_none(b->notes)->container.port)
		why_step(t, SEVERITY_NOTE, "give the container's network IPv6, or connect by IPv4",
			"%s is a proxy for a container without IPv6; before Docker 28, containers "
			"of this node get no answers from it by UDP",
			buf);
	else
		return false;
	return true;
}

void why_check_containers(struct trace *t)
{
	const struct vip *vip = t->object->vip;

	if (t->object->kind == OBJECT_BACKEND)
		(void)check_container(t, t->object->backend);
	for (size_t i = 0; t->object->kind == OBJECT_VIP && i < vip->n_backends; i++)
		if (check_container(t, &vip->backends[i]))
			return;
}

void why_check_sysctls(struct trace *t)
{
	size_t n_wrong = 0;

	if (!t->in->sysctl_values) {
		why_step(t, SEVERITY_OK, NULL,
			"vipd does not manage them (sysctls = no, or kernel = none)");
		return;
	}
	for (size_t i = 0; i < n_sysctls; i++) {
		const struct sysctl *s = &sysctls[i];
		int value = t->in->sysctl_values[i];
		AUTO_FREE char *fix = xasprintf("sysctl -w %s=%d", s->name, s->value);

		if (value == s->value || (s->if_masquerade && !t->in->masquerade))
			continue;
		n_wrong++;
		if (value < 0)
			why_step(t, SEVERITY_NOTE, NULL, "%s cannot be read (%s); it is for: %s",
				s->name, strerror(-value), s->reason);
		else
			why_step(t, SEVERITY_NOTE, fix, "%s is %d, should be %d: %s", s->name,
				value, s->value, s->reason);
	}
	if (!n_wrong)
		why_step(t, SEVERITY_OK, NULL, "as they should be");
}

/* This many SRV records fit into 512 bytes, unless a name is very long. */
#define SRV_ALWAYS_FIT 4

/* The VIP answers by its address whether its name does or not, so nothing here is in its way. Whether
 * the resolvers of this node ask vipd at all is for vipctl doctor to see. */
void why_check_name(struct trace *t)
{
	char buf[IP_ADDR_STRLEN];

	if (!t->object->vip->name)
		return;
	if (t->in->n_listeners == 0)
		why_step(t, SEVERITY_NOTE, NULL,
			"vipd answers no DNS queries here (dns_listen is empty), so another server "
			"has to know this name");
	for (size_t i = 0; i < t->in->n_listeners; i++) {
		const struct dns_listener_view *l = &t->in->listeners[i];
		const char *address = ip_addr_format(&l->endpoint.address, buf);

		if (l->error)
			why_step(t, SEVERITY_NOTE,
				"run vipctl doctor to find the program that has the port",
				"vipd does not resolve its name on %s: %s", address, l->error);
		else
			why_step(t, SEVERITY_OK, NULL, "answered on %s", address);
	}
	if (t->in->gave_subsets && t->object->vip->n_backends > SRV_ALWAYS_FIT)
		why_step(t, SEVERITY_NOTE,
			"let a resolver on this host forward to vipd, or let such clients ask vipd's "
			"own address (docs/reference/srv.md)",
			"a client of SRV records may get only some of the backends: no more fit into "
			"an answer by UDP, and its name server does not know them");
}
