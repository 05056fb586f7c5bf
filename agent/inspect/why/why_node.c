/* SPDX-License-Identifier: GPL-2.0-or-later */
/* What this node makes of the table: VIPs that are refused, its own addresses, weights, dead nodes. */
#include "agent/inspect/why/why_steps.h"

void why_check_admission(struct trace *t)
{
	const struct object *o = t->object;
	const struct refused *r = desired_refusal(
		t->in->desired, o->vip, o->backend ? o->backend->framework_id : NULL);

	if (!r) {
		why_step(t, SEVERITY_OK, NULL, "not refused");
		return;
	}
	why_step(t, SEVERITY_ERROR, why_refusal_fix(t->in, r->reason), "refused: %s",
		why_refusal_text(t->in, r->reason));
	t->stopped = true;
}

/* Routes to VIPs name the node's own address as their source; the kernel refuses any other. */
void why_check_own_address(struct trace *t)
{
	bool is6 = t->object->vip->key.address.family == AF_INET6;
	const struct ip_addr *a = is6 ? &t->in->node->address6 : &t->in->node->address;
	char text[IP_ADDR_STRLEN];
	AUTO_FREE char *fix = NULL;

	ip_addr_format(a, text);
	fix = xasprintf("ip address show to %s; then give the link that address, or say another "
			"one in vipd.conf (node_address%s)",
		text, is6 ? "6" : "");
	if (!a->family) {
		why_step(t, SEVERITY_NOTE, "give this node such an address",
			"this node has no %s address, so connections from it have the VIP's own as "
			"their source, and backends elsewhere cannot answer",
			is6 ? "IPv6" : "IPv4");
		return;
	}
	switch (is6 ? t->in->source_state6 : t->in->source_state) {
	case SOURCE_USABLE:
		break;
	case SOURCE_DEPRECATED:
		why_step(t, SEVERITY_NOTE, fix, "%s, this node's address, is deprecated", text);
		break;
	case SOURCE_ABSENT:
		why_step(t, SEVERITY_ERROR, fix,
			"%s, the source of connections to VIPs, is not an address of this node: "
			"the kernel refuses the routes to VIPs",
			text);
		break;
	case SOURCE_TENTATIVE:
		why_step(t, SEVERITY_ERROR, "wait a few seconds: vipd tries again",
			"%s, this node's address, is tentative: the kernel asks whether another "
			"machine has it, and refuses the routes to VIPs until then",
			text);
		break;
	case SOURCE_DUPLICATE:
		why_step(t, SEVERITY_ERROR, fix,
			"%s, this node's address, was found on another machine (dadfailed): the "
			"kernel refuses the routes to VIPs",
			text);
		break;
	}
}

/* A backend that stays, and of whose node the overlay has something to say. True if it had. */
static bool check_member(struct trace *t, const struct overlay_node *n)
{
	const struct vip_backend *b = t->object->backend;
	bool gone = n && n->status == GOSSIP_STATUS_AGENTLESS;

	if (!t->in->liveness || node_owns(t->in->node, &b->agent))
		return false;
	if (liveness_get_self(t->in->liveness) != GOSSIP_SELF_WELL)
		why_step(t, SEVERITY_NOTE, "vipctl doctor",
			"this node reaches too few other nodes, so it does not know whether that "
			"node is down");
	else if (!n)
		why_step(t, SEVERITY_NOTE, "run vipctl doctor on both nodes",
			"its node is not in the overlay: %s would detect its failure",
			t->in->without_mesos ? "nobody" : "only Mesos");
	else if (gone || n->status == GOSSIP_STATUS_STALLED)
		why_step(t, SEVERITY_NOTE, "run vipctl doctor on both nodes",
			"vipd on its node %s for %.0f s, but the host answers, so the backend "
			"stays",
			gone ? "has not run" : "has not answered",
			n->silent ? why_seconds_since(t, n->silent) : 0.0);
	else
		return false;
	return true;
}

void why_check_health(struct trace *t)
{
	const struct vip_backend *b = t->object->backend;
	const struct overlay_node *n =
		t->in->liveness ? liveness_find(t->in->liveness, &b->agent) : NULL;
	struct ruling r = why_ruling(t->in, t->object->vip, b);
	const char *fix, *why = why_reason_words(t->in, b, r.reasons & REASONS_HOST, &fix);

	if (why && n && n->status == GOSSIP_STATUS_DOWN && n->silent)
		why_step(t, SEVERITY_ERROR, fix, "%s; it has been silent for %.0f s", why,
			why_seconds_since(t, n->silent));
	else if (why)
		why_step(t, SEVERITY_ERROR, fix, "%s", why);
	else if (check_member(t, n))
		return;
	else if (why_reason_words(t->in, b, r.waived & REASONS_HOST, &fix))
		why_step(t, SEVERITY_NOTE, fix,
			"its node is down, but no other backend takes its place: its connections "
			"stay, and new ones wait");
	else
		why_step(t, SEVERITY_OK, NULL, "its node is not known to be down");
	t->stopped = r.reasons & REASON_HOST_DEAD;
}

void why_check_weight(struct trace *t)
{
	const struct vip_backend *b = t->object->backend;
	struct drain_key k = why_kernel_form(t, b);
	struct ruling r = why_ruling(t->in, t->object->vip, b);
	const char *fix, *why = why_reason_words(t->in, b, r.reasons & REASON_TASK, &fix);
	AUTO_FREE char *check = why && vip_backend_is_service(b, t->in->zone)
					? services_problem(t->in->services, b)
					: NULL;
	char buf[ENDPOINT_STRLEN];

	if (why)
		why_step(t, SEVERITY_ERROR, fix, "weight 0, so it gets no new connections: %s%s%s",
			why, check ? ": " : "", str_or(check, ""));
	else if (r.task == WEIGHT_HEALTHY)
		why_step(t, SEVERITY_OK, NULL,
			"weight %u: it runs, and is not known to be unhealthy",
			r.weight ?: 1);
	if (r.task != b->weight_reason)
		why_step(t, SEVERITY_NOTE, "if that lasts, check that its framework and a master run",
			"its Mesos agent has a newer result of its health check than the master");
	if (ip_addr_cmp(&k.address, &b->address) || k.port != b->port)
		why_step(t, SEVERITY_OK, NULL,
			"it runs on this node, so vipd uses its own address instead of the port "
			"mapping: %s",
			endpoint_format(&k.address, k.port, buf));
}

/* "for 12.3 s"; "" if it is not known. Caller frees. */
static char *since_text(uint64_t since)
{
	return since ? xasprintf(", for %.1f s", (double)wall_age_us(since) / 1e6) : xstrdup("");
}

/* ": HTTP/1.1 503 Service Unavailable", if that is known; else "". Caller frees. */
static char *check_text(const struct trace *t, const struct vip_backend *b, enum port_state state)
{
	AUTO_FREE char *problem =
		state == PORT_UNHEALTHY ? services_problem(t->in->services, b) : NULL;

	return problem ? xasprintf(": %s", problem) : xstrdup("");
}

/* Who has drained it, if somebody has; and whether it gets connections all the same. */
static bool check_drained(struct trace *t, const struct backend_readiness *r)
{
	const struct vip_backend *b = t->object->backend;
	const struct drained *d = readiness_drained(t->in->readiness, b);
	const struct ruling ruling = why_ruling(t->in, t->object->vip, b);
	bool used = ruling.weight > 0;
	uint64_t now = wall_us();

	if (!d)
		return false;
	why_step(t, used ? SEVERITY_NOTE : SEVERITY_ERROR,
		d->address.family ? "vipctl undrain BACKEND, when it should get connections again"
				  : "vipctl undrain NODE, when it should get connections again",
		"%s drained by %s %.0f s ago%s", d->address.family ? "it was" : "its node was",
		d->by, (double)wall_age_us(d->since) / 1e6,
		used ? "; the VIP has no other backend that takes connections, so it still gets "
		       "them"
		     : "");
	if (ruling.reasons & REASON_FORCED_OUT)
		why_step(t, SEVERITY_NOTE, NULL, "the drain has cut its open connections");
	else if (d->cut > now)
		why_step(t, SEVERITY_NOTE, NULL, "the drain cuts its open connections in %.0f s",
			(double)(d->cut - now) / 1e6);
	return r->state == PORT_DRAINED;
}

/* What its node has seen of a backend that listens. */
static void check_conduct(struct trace *t, const struct ruling *r)
{
	const struct vip_backend *b = t->object->backend;
	uint32_t problems = why_problems(r) & REASONS_FAILING;
	const char *fix, *why = why_reason_words(t->in, b, problems, &fix);
	AUTO_FREE char *details = why_details(t->in, t->object->vip, b, problems);
	AUTO_FREE char *excused = NULL;
	bool may_work = why_may_work(r) || problems == REASON_CHECK_UNCLEAR;

	if (why)
		why_step(t, may_work ? SEVERITY_WARNING : SEVERITY_ERROR, fix, "%s%s%s", why,
			details, r->weight ? "; it gets connections all the same" : "");
	excused = why_excused(t->in, t->object->vip, b, &fix);
	if (excused)
		why_step(t, SEVERITY_NOTE, fix, "it %s", excused);
}

void why_check_port(struct trace *t)
{
	const struct vip *vip = t->object->vip;
	const struct vip_backend *b = t->object->backend;
	struct backend_readiness r = readiness_get(t->in->readiness, vip, b);
	AUTO_FREE char *since = since_text(r.since);
	const char *at = why_loopback(t->in, vip, b);
	AUTO_FREE char *loopback = at ? xasprintf("; it is open at %s only", at) : NULL;
	AUTO_FREE char *check = check_text(t, b, r.state);
	struct ruling ruling = why_ruling(t->in, vip, b);
	const char *fix,
		*why = why_reason_words(t->in, b, why_problems(&ruling) & REASONS_PORT, &fix);

	if (check_drained(t, &r))
		return;
	if (why)
		why_step(t, SEVERITY_ERROR, at ? WHY_LOOPBACK_FIX : fix, "%s%s (%s %u)%s%s", why, check,
			vip->key.protocol == IPPROTO_UDP ? "UDP" : "TCP", b->port, since, str_or(loopback, ""));
	else if (r.state == PORT_UNHEALTHY)
		why_step(t, SEVERITY_OK, NULL, "its check says that it is no primary%s", check);
	else if (r.state == PORT_LISTENING)
		why_step(t, SEVERITY_OK, NULL, "it listens%s", since);
	else
		why_step(t, SEVERITY_OK, NULL,
			"no node can check whether it listens; assuming that it does");
	if (!why || why_problems(&ruling) & REASON_QUEUE_HALTED)
		check_conduct(t, &ruling);
}
