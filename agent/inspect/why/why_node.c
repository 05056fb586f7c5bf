/* SPDX-License-Identifier: GPL-2.0-or-later */
/* What this node makes of the table: VIPs that are refused, its own addresses, the backends. */
#include "agent/inspect/why/why_steps.h"
#include "agent/table/task_id.h"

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

/* What the overlay has to say of a backend's node, apart from that it is down. */
static void check_member(struct trace *t)
{
	const struct vip_backend *b = t->object->backend;
	const struct overlay_node *n = liveness_find(t->in->liveness, &b->agent);
	bool gone = n && n->status == GOSSIP_STATUS_AGENTLESS;

	if (liveness_get_self(t->in->liveness) != GOSSIP_SELF_WELL)
		why_step(t, SEVERITY_NOTE, "vipctl doctor",
			"this node reaches too few other nodes, so it does not know whether that "
			"node is down");
	else if (!n)
		why_step(t, SEVERITY_NOTE, "run vipctl doctor on both nodes",
			"its node is not in the overlay: %s would detect its failure",
			t->in->without_mesos ? "nobody" : "only Mesos");
	else if (n->left)
		why_step(t, SEVERITY_NOTE, "start vipd there, or run vipctl forget NODE",
			"its node has left, so only its own vipd brings the backend back");
	else if (gone || n->status == GOSSIP_STATUS_STALLED)
		why_step(t, SEVERITY_NOTE,
			n->lapsed ? "start vipd there, or run vipctl forget --force NODE"
				  : "run vipctl doctor on both nodes",
			"vipd on its node %s for %.0f s, %s",
			gone ? "has not run" : "has not answered",
			n->silent ? why_seconds_since(t, n->silent) : 0.0, liveness_host_text(n));
}

static void check_drain(struct trace *t, const struct drained *d)
{
	uint64_t now = wall_us();

	why_step(t, SEVERITY_NOTE,
		d->address.family ? "vipctl undrain BACKEND, when it should get connections again"
				  : "vipctl undrain NODE, when it should get connections again",
		"%s drained by %s", d->address.family ? "it was" : "its node was", d->by);
	if (d->cut > now)
		why_step(t, SEVERITY_NOTE, NULL, "the drain cuts its open connections in %.0f s",
			(double)(d->cut - now) / 1e6);
	else if (d->cut && !t->standing->backends[t->backend].weight)
		why_step(t, SEVERITY_NOTE, NULL, "the drain has cut its open connections");
}

/* ", for 12 s"; "" if it is not known. Caller frees. */
static char *age_text(double age)
{
	char text[32];

	return age < 0 ? xstrdup("") : xasprintf(", for %s", time_text(age, text));
}

void why_check_backend(struct trace *t)
{
	const struct vip_backend *b = t->object->backend;
	const struct backend_words w = standing_backend_words(t->standing, t->backend);
	const struct drained *drain = readiness_drained(t->in->readiness, b);
	const char *excuse = standing_excuse(t->standing, t->backend);
	struct drain_key k = why_kernel_form(t, b);
	AUTO_FREE char *age = age_text(w.age);
	char buf[ENDPOINT_STRLEN];

	if (w.problem)
		why_step(t, w.has_certain_fault ? SEVERITY_ERROR : SEVERITY_WARNING, w.fix, "%s (%s %u)%s",
			w.text, k.service.protocol == IPPROTO_UDP ? "UDP" : "TCP", b->port, age);
	else if (w.text)
		why_step(t, SEVERITY_NOTE, NULL, "%s", w.text);
	else if (readiness_get(t->in->readiness, t->object->vip, b).state == PORT_LISTENING)
		why_step(t, SEVERITY_OK, NULL, "it listens%s", age);
	else
		why_step(t, SEVERITY_OK, NULL,
			"no node can check whether it listens; assuming that it does");
	if (excuse)
		why_step(t, SEVERITY_NOTE, STANDING_EXCUSE_FIX, "it %s", excuse);
	if (drain)
		check_drain(t, drain);
	if (t->standing->backends[t->backend].task_health != b->weight_reason)
		why_step(t, SEVERITY_NOTE, "if that lasts, check that its framework and a master run",
			"its Mesos agent has a newer result of its health check than the master");
	if (ip_addr_cmp(&k.address, &b->address) || k.port != b->port)
		why_step(t, SEVERITY_OK, NULL,
			"it runs on this node, so vipd uses its own address instead of the port "
			"mapping: %s",
			endpoint_format(&k.address, k.port, buf));
	if (t->in->liveness && !node_owns(t->in->node, &b->agent))
		check_member(t);
}

/* True if there is something to say of it. */
static bool add_backend(struct trace *t, size_t i)
{
	const struct vip_backend *b = &t->object->vip->backends[i];
	const struct backend_standing *s = &t->standing->backends[i];
	const char *excuse = standing_excuse(t->standing, i);
	char buf[ENDPOINT_STRLEN];

	endpoint_format(&b->address, b->port, buf);
	if (s->faults) {
		const struct backend_words w = standing_backend_words(t->standing, i);

		why_step(t, s->usable ? SEVERITY_WARNING : SEVERITY_NOTE, w.fix,
			"backend %s (%s %s) is %s: %s", buf, task_id_noun(b->task), b->task, w.state, w.text);
		why_mark_detail(&t->steps);
	}
	if (excuse)
		why_step(t, SEVERITY_NOTE, STANDING_EXCUSE_FIX, "backend %s %s", buf, excuse);
	return s->faults || excuse;
}

void why_check_backends(struct trace *t)
{
	const struct vip_words w = standing_words(t->standing);
	AUTO_FREE char *age = age_text(w.age);

	t->steps.title = "backends";
	for (size_t i = 0, n_shown = 0; i < t->object->vip->n_backends && n_shown < BACKENDS_SHOWN; i++)
		n_shown += add_backend(t, i);
	why_step(t, t->standing->n_blamed ? SEVERITY_NOTE : SEVERITY_OK, NULL, "%s%s", w.count, age);
	/* A later step has the fix for an obstacle. */
	if (t->standing->coarse == VERDICT_DOWN && !t->standing->obstacle)
		why_step(t, SEVERITY_ERROR, w.fix, "%s", w.text);
}
