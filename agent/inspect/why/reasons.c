/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/inspect/why/reasons.h"

#include "agent/base/array.h"
#include "agent/inspect/why/why_primary.h"
#include "agent/readiness/outlier/outlier.h"
#include "agent/table/task_id.h"

/* What to do depends on all of its backends. */
#define SEE_THE_VIP "see the step \"options\" in vipctl why of the VIP"

struct words {
	const char *problem, *fix;
};

_Static_assert(OUTLIER_FAILURES == 5 && OUTLIER_HALT / NSEC_PER_SEC == 30, "the words name these");
static const char queue_fix[] =
	"find out why it accepts no connections: it may hang or be overloaded. "
	"With Podman, run podman network reload --all after a flush of the firewall";
static const char failing_fix[] = "read its log; it gets another trial within a minute";

struct judgement *why_judge(const struct why_input *in, const struct vip *vip)
{
	return readiness_judge(in->readiness, vip);
}

struct ruling why_ruling(
	const struct why_input *in, const struct vip *vip, const struct vip_backend *b)
{
	AUTO_FREE struct judgement *j = why_judge(in, vip);

	return j->backends[b - vip->backends];
}

uint32_t why_problems(const struct ruling *r)
{
	return (r->reasons & ~REASONS_RESTING) | (r->waived & ~REASON_DRAINED);
}

bool why_is_usable(const struct ruling *r)
{
	return r->weight && !(r->waived & (REASONS_HOST | REASONS_CLOSED | REASON_AWAITED));
}

bool why_may_work(const struct ruling *r)
{
	return r->weight && !(why_problems(r) & ~(REASON_QUEUE_STUCK | REASON_UNANSWERED |
							REASON_RESETS | REASON_CHECK_UNCLEAR));
}

const char *why_resting(const struct ruling *r)
{
	if (why_problems(r) || !(r->reasons & REASONS_RESTING))
		return NULL;
	return r->reasons & REASON_STANDBY  ? "standby"
	       : r->reasons & REASON_BACKUP ? "backup"
					    : "far";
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

static struct words task_words(const struct why_input *in, const struct vip_backend *b)
{
	const char *stale =
		options_or_none(b->options)->primary ? NULL : why_primary_withholds(in, b);

	if (stale)
		return (struct words){stale, "vipctl primary shows the servers of its database"};
	if (b->by_marathon && b->weight_reason != WEIGHT_KILLING)
		return (struct words){b->weight_reason == WEIGHT_NO_RESULT
					      ? "it has not passed its checks in Marathon yet"
					      : "its health check fails",
			"look at the task's health and readiness checks in Marathon"};
	if (b->weight_reason == WEIGHT_NO_RESULT && b->remembered)
		return (struct words){"it comes from memory, and its health check has no result",
			"check that its host and the vipd there run"};
	if (b->weight_reason == WEIGHT_NO_RESULT)
		return (struct words){"its health check has no result yet",
			"wait for the first result of its health check"};
	if (b->weight_reason == WEIGHT_KILLING)
		return (struct words){
			"it is being killed", "none needed, unless it should not end"};
	return (struct words){"its health check fails", "find out why its health check fails"};
}

static bool node_is_held(const struct why_input *in, const struct vip_backend *b)
{
	const struct node_health *n = array_find(
		in->healths, in->n_healths, sizeof(*in->healths), &b->agent, array_cmp_address);

	return n && n->until;
}

static struct words host_words(const struct why_input *in, const struct vip_backend *b, bool dead)
{
	if (node_is_held(in, b))
		return (struct words){"its node is up again, but has failed too often: it has to "
				      "wait before it gets connections",
			"none needed if the node stays up; vipctl members shows how long it has to "
			"wait"};
	return (struct words){dead ? "its node has shut down, or has been down for longer than "
				     "dead_confirm"
				   : "its node is down",
		"check the node; vipctl members shows its state"};
}

static struct words words_of(
	const struct why_input *in, const struct vip_backend *b, enum reason reason)
{
	switch (reason) {
	case REASON_REFUSED:
		return (struct words){why_refusal_text(in, (enum refusal)b->refused),
			why_refusal_fix(in, (enum refusal)b->refused)};
	case REASON_TASK:
		return task_words(in, b);
	case REASON_HOST_DOWN:
	case REASON_HOST_DEAD:
		return host_words(in, b, reason == REASON_HOST_DEAD);
	case REASON_NOT_YET:
		return (struct words){"it does not listen on its port yet",
			"wait until it has started; if it has, check on which port it "
			"listens"};
	case REASON_STOPPED:
		return (struct words){"it has stopped listening on its port",
			"read its log: it may have crashed"};
	case REASON_CHECK_FAILS:
		return (struct words){"its health check fails",
			"find out on its node why the service's check fails"};
	case REASON_AWAITED:
		if (b->unconfirmed)
			return (struct words){
				"its host was silent, and has not run its health check since",
				"check that the vipd there runs"};
		if (b->remembered)
			return (struct words){
				"it comes from memory, and nothing shows yet that it listens",
				"check that its host and the vipd there run"};
		if (b->checked)
			return (struct words){
				"it is new or may have restarted, and its node has not "
				"reported the result of its health check yet",
				"check that the vipd there runs"};
		return (struct words){"it is new or its host was silent, and its node has not "
				      "reported yet whether it listens",
			"ask again in a moment"};
	case REASON_DRAINED:
	case REASON_FORCED_OUT:
		return (struct words){"it is drained",
			"none needed if it should be drained; else vipctl undrain "
			"with its node or ADDRESS:PORT"};
	case REASON_MAPPED:
		return (struct words){"its port is only a DNAT rule, which connections to a VIP "
				      "from its own node do not pass",
			task_id_is_service(b->task)
				? "other nodes use it; modprobe nf_conntrack_netlink, so that vipd "
				  "can follow the rule"
				: "other nodes use it; turn on Docker's userland-proxy"};
	case REASON_QUEUE_HALTED:
		return (struct words){"its accept queue has not moved for 30 s", queue_fix};
	case REASON_QUEUE_FULL:
		return (struct words){"its accept queue is full", queue_fix};
	case REASON_QUEUE_STUCK:
		return (struct words){"its accept queue has not moved for a second", queue_fix};
	case REASON_UNANSWERED:
		return (struct words){"it answered none of its last 5 requests", failing_fix};
	case REASON_RESETS:
		return (struct words){"it answered none of its last 5 requests normally: it reset "
				      "the connections",
			failing_fix};
	case REASON_UNREACHABLE:
		return (struct words){"it cannot be reached from this node",
			in->readiness && !readiness_knows_hosts(in->readiness)
				? "check this node's network: it reaches few other nodes, or none"
				: "look for a firewall or a missing route between the two nodes"};
	case REASON_CHECK_UNCLEAR:
		return (struct words){
			"its health check has no clear result, as after a restart or a pause",
			"none needed if the check's next run passes"};
	case REASON_UNMARKED:
		return (struct words){"other backends have primary = yes, and it has not",
			"add primary = yes and a check to its file"};
	case REASON_NO_PRIMARY:
		return (struct words){"the VIP has no primary", SEE_THE_VIP};
	case REASON_TIED:
		return (struct words){
			"it and another server have taken the name at the same time", SEE_THE_VIP};
	case REASON_RIVAL:
		return (struct words){"its check passes, but it does not have the name",
			"vipctl primary shows who has it, and who is barred"};
	case REASON_STANDBY:
		return (struct words){"it is a standby: another backend is the primary", NULL};
	case REASON_BACKUP:
		return (struct words){"it is a backup, and another backend works", NULL};
	case REASON_FAR:
		return (struct words){"a nearer backend works", NULL};
	}
	return (struct words){0};
}

/* "10.0.0.5, 10.0.0.6"; NULL: there are none of this kind. */
static char *peers_text(const struct why_input *in, const struct vip *vip,
	const struct vip_backend *b, bool excused)
{
	const struct failed_peers peers = readiness_peers(in->readiness, vip, b);
	char *text = NULL, address[IP_ADDR_STRLEN];

	for (size_t i = 0; peers.excused == excused && i < peers.n; i++) {
		AUTO_FREE char *before = text;

		text = xasprintf("%s%s%s", before ?: "", before ? ", " : "",
			ip_addr_format(&peers.list[i], address));
	}
	return text;
}

char *why_excused(const struct why_input *in, const struct vip *vip, const struct vip_backend *b,
	const char **ret_fix)
{
	AUTO_FREE char *peers = peers_text(in, vip, b, true);

	*ret_fix = "look on those hosts for a probe or a client that asks wrongly";
	if (!peers)
		return NULL;
	return xasprintf(
		"leaves requests from %s unanswered; that does not count against it", peers);
}

const char *why_loopback(
	const struct why_input *in, const struct vip *vip, const struct vip_backend *b)
{
	uint8_t family = readiness_get(in->readiness, vip, b).loopback;

	if (in->own_ports && node_owns(in->node, &b->agent))
		family = listeners_find_loopback(
			in->own_ports, vip->key.protocol, &b->address, b->port)
				 .family;
	return !family ? NULL : family == AF_INET ? "127.0.0.1" : "::1";
}

char *why_details(const struct why_input *in, const struct vip *vip, const struct vip_backend *b,
	uint32_t reasons)
{
	const char *loopback = reasons & REASONS_PORT ? why_loopback(in, vip, b) : NULL;
	AUTO_FREE char *check = reasons & (REASON_CHECK_FAILS | REASON_TASK)
					? services_problem(in->services, b)
					: NULL;
	AUTO_FREE char *peers = reasons & -reasons & (REASON_UNANSWERED | REASON_RESETS)
					? peers_text(in, vip, b, false)
					: NULL;

	if (loopback)
		return xasprintf("; it listens on %s only", loopback);
	if (check)
		return xasprintf(": %s", check);
	return peers ? xasprintf("; the requests came from %s", peers) : xstrdup("");
}

const char *why_reason_words(const struct why_input *in, const struct vip_backend *b,
	uint32_t reasons, const char **ret_fix)
{
	struct words w;

	/* A node that is held returns by itself, so name a closed port or a failed check first. */
	if (reasons & (REASONS_CLOSED | REASON_CHECK_FAILS) && node_is_held(in, b))
		reasons &= ~REASONS_HOST;
	w = words_of(in, b, (enum reason)(reasons & -reasons));
	*ret_fix = w.fix;
	return w.problem;
}
