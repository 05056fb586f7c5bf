/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/inspect/standing/reasons.h"

#include "agent/base/array.h"
#include "agent/readiness/outlier/outlier.h"
#include "agent/table/task_id.h"

/* These facts about a backend select a more specific message for the reason why it gets no connections. */
enum circumstance {
	KILLING = 1 << 0,
	NO_RESULT = 1 << 1,
	BY_MARATHON = 1 << 2,
	REMEMBERED = 1 << 3,
	UNCONFIRMED = 1 << 4,
	CHECKED = 1 << 5,
	SERVICE = 1 << 6,
	/* This is set unless the backend's host is up again, and only has to wait because it has failed too often. */
	HOST_AWAY = 1 << 7,
	CUT_OFF = 1 << 8,
	LOOPBACK4 = 1 << 9,
	LOOPBACK6 = 1 << 10,
	RESTING = 1 << 11, /* The backend gets no connections, but is not at fault. */
	/* The primary's port is closed, so promoting a standby makes no second primary. */
	HOLDER_CLOSED = 1 << 12,
	LAPSED = 1 << 13, /* The host answers without its vipd, and may be another machine. */
	CRASHED = 1 << 14,
};

_Static_assert(OUTLIER_FAILURES == 5 && OUTLIER_HALT / NSEC_PER_SEC == 30, "the words name these");
#define QUEUE_FIX                                                                \
	"find out why it accepts no connections: it may hang or be overloaded. " \
	"With Podman, run podman network reload --all after a flush of the firewall"
#define FAILING_FIX "read the program's log; it gets another trial within a minute"
#define HOST_FIX "check the node; vipctl members shows its state"
#define VIPD_FIX "check that its host and the vipd there run"
#define MARATHON_FIX "look at the task's health and readiness checks in Marathon"
#define PRIMARY_FIX "vipctl primary shows what each server says, and what to do"
#define CHECK_FAILS "unhealthy", "its health check fails", "the health check fails on"
#define NO_RESULT_ON "the health check has no result yet on"
#define MAPPED                                                                                   \
	"active",                                                                                \
		"its port is only a DNAT rule, which connections to a VIP from its own node do " \
		"not pass",                                                                      \
		"the port is only a DNAT rule on"
#define UNREACHABLE \
	"unhealthy", "it cannot be reached from this node", "this node cannot reach the port on"

/* The table has the messages for each reason why a backend gets no connections. The first matching row is used, so a
 * cause stands before its effects: a closed port, for example, before the health check that it makes fail. */
static const struct reason_row rows[] = {
	{REASON_REFUSED, 0, "unhealthy", "it is refused", "the backend is refused on"},
	{REASON_NO_PRIMARY, RESTING | HOLDER_CLOSED, NULL, "it gets the name when you promote it"},
	{REASON_NO_PRIMARY, RESTING, NULL, "it is a standby, and the VIP has no primary"},
	{REASON_TASK, CRASHED, "unhealthy", "it has crashed", "an instance has crashed on"},
	{REASON_TASK, KILLING | SERVICE, NULL, "it is out of service",
		"an instance is out of service on", "none needed, unless it should serve"},
	{REASON_TASK, KILLING, "stopping", "it is being killed", "a task is being killed on",
		"none needed, unless it should not end"},
	{REASONS_HOST, LAPSED, "host-down",
		"its node was down, and the host that answers has no vipd: it may be another "
		"machine",
		"back without vipd", "start vipd there, or run vipctl forget --force NODE",
		.hosts_first = true},
	{REASON_HOST_DOWN, HOST_AWAY, "host-down", "its node is down", "down", HOST_FIX,
		.hosts_first = true},
	{REASON_HOST_DEAD, HOST_AWAY, "host-down",
		"its node has shut down, or has been down for longer than dead_confirm", "down",
		HOST_FIX, .hosts_first = true},
	{REASONS_CLOSED, LOOPBACK4, NULL, "it listens on 127.0.0.1 only",
		"the program listens only at 127.0.0.1 on", .is_loopback = true},
	{REASONS_CLOSED, LOOPBACK6, NULL, "it listens on ::1 only",
		"the program listens only at ::1 on", .is_loopback = true},
	{REASON_NOT_YET, 0, "starting", "it does not listen on its port yet",
		"nothing listens yet on",
		"wait until it has started; if it has, check at which address and port it listens"},
	{REASON_STOPPED, 0, "unhealthy", "it has stopped listening on its port",
		"the program has stopped listening on",
		"read the program's log: it may have crashed"},
	{REASON_TASK, BY_MARATHON | NO_RESULT, "starting",
		"it has not passed its checks in Marathon yet",
		"Marathon's checks have not passed yet on", MARATHON_FIX},
	{REASON_TASK, BY_MARATHON, CHECK_FAILS, MARATHON_FIX},
	{REASON_TASK, NO_RESULT | REMEMBERED, "starting",
		"it comes from memory, and its health check has no result", NO_RESULT_ON, VIPD_FIX},
	{REASON_TASK, NO_RESULT, "starting", "its health check has no result yet", NO_RESULT_ON,
		"wait for the first result of its health check"},
	{REASON_TASK | REASON_CHECK_FAILS, 0, CHECK_FAILS,
		"repair what the check asks for, or correct the check; the program's log may say "
		"more"},
	{REASONS_HOST, 0, "host-down",
		"its node is up again, but has failed too often: it has to wait before it gets "
		"connections",
		"held after too many failures",
		"none needed if the node stays up; vipctl members shows how long it has to wait",
		.hosts_first = true},
	{REASON_AWAITED, UNCONFIRMED, "starting",
		"its host was silent, and has not run its health check since", NO_RESULT_ON,
		VIPD_FIX},
	{REASON_AWAITED, REMEMBERED, "starting",
		"it comes from memory, and nothing shows yet that it listens",
		"known only from memory", VIPD_FIX, .hosts_first = true},
	{REASON_AWAITED, CHECKED, "starting",
		"it is new or may have restarted, and its node has not reported the result of its "
		"health check yet",
		NO_RESULT_ON, VIPD_FIX},
	{REASON_AWAITED, 0, "starting",
		"it is new or its host was silent, and its node has not reported yet whether it "
		"listens",
		"there is no report yet from", "ask again in a moment"},
	{REASON_DRAINED | REASON_FORCED_OUT, 0, "drained", "it is drained",
		"the backend is drained on",
		"none needed if it should be drained; else vipctl undrain with its node or "
		"ADDRESS:PORT"},
	{REASON_QUEUE_HALTED, 0, "unhealthy", "its accept queue has not moved for 30 s",
		"the program has accepted nothing for 30 s on", QUEUE_FIX},
	{REASON_QUEUE_FULL, 0, "unhealthy", "its accept queue is full",
		"the accept queue is full on", QUEUE_FIX},
	{REASON_QUEUE_STUCK, 0, "unhealthy", "its accept queue has not moved for a second",
		"the program accepts no connections on", QUEUE_FIX},
	{REASON_UNANSWERED, 0, "unhealthy", "it answered none of its last 5 requests",
		"requests go unanswered on", FAILING_FIX},
	{REASON_RESETS, 0, "unhealthy",
		"it answered none of its last 5 requests normally: it reset the connections",
		"the program resets connections on", FAILING_FIX},
	{REASON_UNREACHABLE, CUT_OFF, UNREACHABLE, WHY_CUT_OFF_FIX},
	{REASON_UNREACHABLE, 0, UNREACHABLE,
		"look for a firewall or a missing route between the two nodes"},
	{REASON_MAPPED, SERVICE, MAPPED,
		"other nodes use it; modprobe nf_conntrack_netlink, so that vipd can follow the "
		"rule"},
	{REASON_MAPPED, 0, MAPPED, "other nodes use it; turn on Docker's userland-proxy"},
	{REASON_CHECK_UNCLEAR, 0, "active",
		"its health check has no clear result, as after a restart or a pause",
		"the health check has no clear result on",
		"none needed if the check's next run passes"},
	{REASON_UNMARKED, 0, "unhealthy", "other backends have primary = yes, and it has not",
		"primary = yes is missing on", "add primary = yes and a check to its file"},
	{REASON_NO_PRIMARY, 0, "unhealthy", "the VIP has no primary", "there is no primary on",
		PRIMARY_FIX},
	{REASON_TIED, 0, "unhealthy", "it and another server have taken the name at the same time",
		"the name was taken at the same time on", PRIMARY_FIX},
	{REASON_CUT_OFF, 0, "unhealthy", "it is cut off, so another server may have been promoted",
		"the primary is cut off on", PRIMARY_FIX},
	{REASON_RIVAL, 0, "unhealthy", "its check passes, but it does not have the name",
		"a primary without the name runs on",
		"vipctl primary shows who has it, and who is barred"},
	{REASON_STANDBY, 0, "standby", "it is a standby: another backend is the primary"},
	{REASON_BACKUP, 0, "standby", "it is a backup, and another backend works"},
	{REASON_FAR, 0, "standby", "a nearer backend works"},
	{REASON_SPARE_ADDRESS, 0, "standby",
		"its IPv6 address is public, and its node has not set node_address6"},
};

const char *why_loopback(
	const struct why_input *in, const struct vip *vip, const struct vip_backend *b)
{
	uint8_t family;

	if ((uintptr_t)b - (uintptr_t)vip->backends >= vip->n_backends * sizeof(*b))
		return NULL;
	family = readiness_get(in->readiness, vip, b).loopback;
	if (in->own_ports && node_owns(in->node, &b->agent))
		family = listeners_find_loopback(
			in->own_ports, vip->key.protocol, &b->address, b->port)
				 .family;
	if (!family)
		return NULL;
	return family == AF_INET ? "127.0.0.1" : "::1";
}

char *why_loopback_fix(const struct ip_addr *address, bool several)
{
	static const char warning[] = " (that address is public, so first close the port to the "
				      "Internet with a firewall)";
	char text[IP_ADDR_STRLEN];

	return xasprintf("have %s listen on its host's address%s %s%s; or restart it, if it has "
			 "started before its link was up",
		several ? "each" : "it", several ? ", such as" : "", ip_addr_format(address, text),
		node_is_private(address) ? "" : warning);
}

static unsigned int circumstances_of(const struct standing *s, size_t i)
{
	const struct why_input *in = s->in;
	const struct vip_backend *b = &s->vip->backends[i];
	const char *loopback = why_loopback(in, s->vip, b);
	const struct node_health *host =
		array_find(in->healths, in->n_healths, sizeof(*host), &b->agent, array_cmp_address);
	const struct overlay_node *node =
		in->liveness ? liveness_find(in->liveness, &b->agent) : NULL;

	return (s->holder_closed ? HOLDER_CLOSED : 0) |
	       (s->backends[i].task_health == WEIGHT_KILLING ? KILLING : 0) |
	       (s->backends[i].task_health == WEIGHT_NO_RESULT ? NO_RESULT : 0) |
	       (notes_or_none(b->notes)->crashed ? CRASHED : 0) |
	       (s->backends[i].use == USE_RESTING ? RESTING : 0) |
	       (b->by_marathon ? BY_MARATHON : 0) | (b->remembered ? REMEMBERED : 0) |
	       (b->unconfirmed ? UNCONFIRMED : 0) | (b->checked ? CHECKED : 0) |
	       (task_id_is_service(b->task) ? SERVICE : 0) | (host && host->until ? 0 : HOST_AWAY) |
	       (standing_is_cut_off(s) ? CUT_OFF : 0) |
	       (node && node->lapsed && liveness_only_host_answers(node->status) ? LAPSED : 0) |
	       (str_equal(loopback, "127.0.0.1") ? LOOPBACK4 : 0) |
	       (str_equal(loopback, "::1") ? LOOPBACK6 : 0);
}

static const struct reason_row *find_row(uint32_t reasons, unsigned int circumstances)
{
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++)
		if (rows[i].reasons & reasons && !(rows[i].needs & ~circumstances))
			return &rows[i];
	/* This is not reached, because each reason has a row that needs no circumstances. */
	return NULL;
}

const struct reason_row *reasons_find(const struct standing *s, size_t backend, uint32_t reasons)
{
	return reasons ? find_row(reasons, circumstances_of(s, backend)) : NULL;
}

const char *reasons_target(const struct standing *s, size_t backend, uint32_t reasons)
{
	return find_row(
		reasons & -reasons, circumstances_of(s, backend) & (KILLING | NO_RESULT | CRASHED))
		->prometheus_state;
}

const char *why_refusal_text(const struct why_input *in, enum refusal reason)
{
	return in->without_mesos ? refusal_plain_text(reason) : refusal_text(reason);
}

const char *why_refusal_fix(const struct why_input *in, enum refusal reason)
{
	switch (reason) {
	case REFUSAL_UNUSABLE:
	case REFUSAL_OWN_ADDRESS:
		return "give the VIP an address that no host uses, or a name";
	case REFUSAL_NAME_SERVER:
		return "give the VIP another address, or list this one in allow_vips";
	case REFUSAL_SUBNET:
		return "give the VIP a name; for clients without vipd, then run vipctl expose "
		       "NAME:PORT --address=ADDRESS/LENGTH with this address";
	case REFUSAL_OTHER_FRAMEWORK:
		return in->without_mesos ? "give one of the services another address"
					 : "give one of the frameworks another address";
	case REFUSAL_RESERVED:
		return "give the VIP another address, or wait: it is free 15 minutes after the "
		       "last backend of its former owner has ended";
	case REFUSAL_NAMED_RANGE:
		return "give the VIP a name, or an address outside named_range";
	case REFUSAL_BACKEND:
		return "give the VIP an address that no backend has, or a name";
	case REFUSAL_NOT_ALLOWED:
		if (in->without_mesos)
			return "give the VIP another address, or change the allow rules in "
			       "vipd.conf";
		return "give the VIP another address, or change the allow rules in vipd.conf on "
		       "the masters";
	case REFUSAL_NONE:
	case _REFUSAL_N:
		break;
	}
	return NULL;
}
