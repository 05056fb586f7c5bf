/* SPDX-License-Identifier: GPL-2.0-or-later */
/* Writes the messages that explain the state of a VIP and its backends, from the table of phrases in reasons.c. */
#include "agent/base/arena.h"
#include "agent/inspect/put.h"
#include "agent/inspect/standing/reasons.h"
#include "agent/sources/services/leases.h"
#include "agent/table/destination.h"

/* A VIP's message examines at most BACKENDS_READ faulty backends. It names at most CAUSES_NAMED causes, each with at
 * most HOSTS_NAMED hosts. */
#define BACKENDS_READ 32
#define CAUSES_NAMED 3
#define HOSTS_NAMED 3

/* ---- a backend ---- */

/* Returns the clients whose requests backend `i` has left unanswered, such as "10.0.0.5, 10.0.0.6", or NULL if there
 * are none. `excused` selects failures that do not count against the backend, instead of those that do. */
static const char *peers_text(struct standing *s, size_t i, bool excused)
{
	const struct failed_peers peers =
		readiness_peers(s->in->readiness, s->vip, &s->vip->backends[i]);
	const char *text = NULL;
	char host[HOST_STRLEN];

	for (size_t k = 0; peers.excused == excused && k < peers.n; k++)
		text = standing_printf(s, "%s%s%s", str_or(text, ""), text ? ", " : "",
			liveness_name(s->in->liveness, &peers.list[k], 0, host));
	return text;
}

const char *standing_excuse(struct standing *s, size_t backend)
{
	const char *peers = peers_text(s, backend, true);

	return peers ? standing_printf(s,
			       "leaves requests from %s unanswered; that does not count against it",
			       peers)
		     : NULL;
}

/* A cause explains a backend's state: a row of generic messages from reasons.c, and details about this backend. */
struct cause {
	struct reason_row row;
	const char *details; /* The details are appended to row.text or row.phrase. */
	/* row.text contains the details already, so they are appended only to row.phrase. */
	bool text_has_details;
};

/* Adapts the advice and the message in `c` to a health check's answer. This has to compare strings, because the answer
 * is free text without a status field. It comes from the check's program, from Nomad, Consul or Docker, or from another
 * node. */
static void read_foreign_answer(struct cause *c, const char *answer)
{
	if (str_ends_with(answer, "timed out"))
		c->row.fix = "find out why it does not answer: it may hang or be overloaded";
	if (str_ends_with(answer, LEASES_DOUBT))
		c->row.fix =
			"run vipctl status on that host: vipd must run there, and reach Docker or "
			"Nomad";
	c->text_has_details = str_ends_with(answer, c->row.text);
}

static const char *loopback_fix(struct standing *s, const struct ip_addr *address, bool several)
{
	AUTO_FREE char *fix = why_loopback_fix(address, several);

	return standing_printf(s, "%s", fix);
}

/* Returns the command that removes a crashed backend. */
static const char *removal_of(struct standing *s, const struct vip_backend *b)
{
	const struct origin_parts container = origin_split(b->notes->origin.instance);
	const struct service_key *key = &s->vip->key;
	char vip[ENDPOINT_STRLEN], address[IP_ADDR_STRLEN];
	bool elsewhere = options_or_none(b->options)->elsewhere;

	if (container.n_id)
		return standing_printf(
			s, "docker rm -f %.*s (or podman rm)", (int)container.n_id, container.id);
	return standing_printf(s, "vipctl withdraw %s --port=%u%s%s%s",
		s->vip->name ? standing_printf(s, "%s:%u", s->vip->name, key->port)
			     : endpoint_format(&key->address, key->port, vip),
		b->port, key->protocol == IPPROTO_UDP ? " --protocol=udp" : "",
		elsewhere ? " --address=" : "",
		elsewhere ? ip_addr_format(&b->address, address) : "");
}

static struct cause cause_of(struct standing *s, size_t i, uint32_t reasons)
{
	const struct why_input *in = s->in;
	const struct vip_backend *b = &s->vip->backends[i];
	struct cause c = {*reasons_find(s, i, reasons), ""};
	const struct drained *drain = readiness_drained(in->readiness, b);
	const char *said = NULL;
	AUTO_FREE char *answer = NULL;

	reasons &= c.row.reasons;
	if (reasons & REASON_REFUSED) {
		said = c.row.text = why_refusal_text(in, b->refused);
		c.text_has_details = true;
		c.row.fix = why_refusal_fix(in, b->refused);
	} else if (reasons & REASON_TASK && notes_or_none(b->notes)->crashed) {
		said = b->notes->origin.objection;
		c.row.fix = standing_printf(s,
			"read its log, and start it again. If it is no longer needed, run on its "
			"host: %s",
			removal_of(s, b));
	} else if (reasons & REASON_TASK && (said = why_primary_withholds(in, b))) {
		c.row.text = said;
		c.text_has_details = true;
		c.row.phrase = "reads avoid";
		c.row.fix = "vipctl primary shows the servers of its database";
	} else if (reasons & (REASON_TASK | REASON_CHECK_FAILS)) {
		answer = services_answer(in->services, b, in->trusted);
		said = answer ?: notes_or_none(b->notes)->origin.objection;
		/* Nodes send "no result yet" for a check that has not run. The row's text says that already, so it
		 * is not repeated. */
		if (s->backends[i].task_health == WEIGHT_NO_RESULT &&
			str_equal(said, "no result yet"))
			said = NULL;
		if (said)
			read_foreign_answer(&c, said);
	} else if (reasons & REASON_DRAINED && drain) {
		c.details = standing_printf(s, " by %s", drain->by);
		if (!drain->address.family) {
			c.row.phrase = "drained";
			c.row.hosts_first = true;
		}
	}
	if (said)
		c.details = standing_printf(s, ": %s", said);
	else if (drain && reasons & (REASONS_CLOSED | REASONS_HOST))
		c.details = standing_printf(s, " (drained by %s)", drain->by);
	return c;
}

static const char *state_of(const struct standing *s, size_t i, enum backend_state state)
{
	static const char *const names[] = {
		"working", "doubted", "drained", "unchecked", "unhealthy", "absent", "closed"};
	const struct vip_backend *b = &s->vip->backends[i];
	enum weight_reason task = s->backends[i].task_health;
	/* `ordered` is the state that follows from the task's health, a drain or the backend's faults. `state` does
	 * not reflect these, so the worse of the two is shown. */
	enum backend_state ordered = BACKEND_WORKING;

	if (s->backends[i].use == USE_RESTING && options_or_none(b->options)->primary)
		return "standby";
	if (notes_or_none(b->notes)->is_held && !s->backends[i].faults)
		return "held";
	if (notes_or_none(b->notes)->crashed)
		ordered = BACKEND_CLOSED;
	else if (task == WEIGHT_UNHEALTHY)
		ordered = BACKEND_UNHEALTHY;
	else if (task == WEIGHT_NO_RESULT)
		ordered = BACKEND_UNCHECKED;
	else if (task == WEIGHT_KILLING || readiness_drained(s->in->readiness, b))
		ordered = BACKEND_DRAINED;
	else if (s->backends[i].faults & (REASONS_FAILING | REASON_QUEUE_FULL))
		ordered = BACKEND_DOUBTED;
	return names[state > ordered ? state : ordered];
}

/* Returns for how many seconds backend `i` has been in its state, or -1 if that is unknown. It uses this node's
 * clock if this node saw the change, and otherwise the time that the backend's node reports. */
static double age_of(const struct standing *s, size_t i)
{
	const struct vip_backend *b = &s->vip->backends[i];
	const struct backend_readiness r = readiness_get(s->in->readiness, s->vip, b);
	const struct node_health *host = s->in->liveness && s->backends[i].faults & REASONS_HOST
						 ? liveness_health(s->in->liveness, &b->agent)
						 : NULL;
	nsec_t changed = host ? host->silent_since : r.changed;

	if (changed)
		return changed < s->in->now ? (double)(s->in->now - changed) / 1e9 : 0;
	if (!r.since)
		return -1;
	return (double)wall_age_us(liveness_own_time(s->in->liveness, &b->agent, r.since)) / 1e6;
}

static const char *host_of(struct standing *s, size_t i)
{
	const struct vip_backend *b = &s->vip->backends[i];
	const struct ip_addr *address =
		options_or_none(b->options)->elsewhere ? &b->address : &b->agent;
	char host[HOST_STRLEN];

	return standing_printf(s, "%s", liveness_name(s->in->liveness, address, 0, host));
}

/* Returns the reason bits that explain the state of backend `i`: its faults, or else why it is idle or drained. A
 * backend that has stopped answering has no fault bit while it is tried again, so that reason is added here. */
static uint32_t reasons_of(const struct standing *s, size_t i)
{
	const struct ruling *r = &s->judgement->backends[i];

	if (s->backends[i].faults)
		return s->backends[i].faults;
	if (r->weight && s->none_answers)
		return REASON_UNANSWERED;
	return r->reasons | r->waived;
}

static const char *resting_word(uint32_t reasons)
{
	if (reasons & REASON_STANDBY)
		return "standby";
	return reasons & REASON_BACKUP ? "backup" : "far";
}

/* A standing for a pool has no `kernel`, and the weights of IPVS mean nothing to it. */
static bool is_slow(const struct standing *s, const struct service_key *backend)
{
	const struct destination d = {backend->address, backend->port};

	return s->kernel && s->in->ramps && ramps_is_slow(s->in->ramps, &s->vip->key, &d);
}

struct backend_words standing_backend_words(struct standing *s, size_t backend)
{
	static const char *const uses[] = {"chosen", "last resort", "resting", "out"};
	const struct backend_standing *b = &s->backends[backend];
	const struct vip_backend *of = &s->vip->backends[backend];
	const uint32_t check = options_or_none(of->options)->primary ? 0 : REASON_CHECK_FAILS;
	const struct backend_readiness r = readiness_get(s->in->readiness, s->vip, of);
	struct backend_words w = {host_of(s, backend), state_of(s, backend, r.record), uses[b->use],
		.prometheus_state = "active", .age = age_of(s, backend),
		.has_certain_fault = !b->may_work && b->faults & ~REASON_CHECK_UNCLEAR};
	const struct service_key to = destination_at(s->in->node, of);
	uint32_t reasons = reasons_of(s, backend);
	const char *peers;
	struct cause c;

	if (is_slow(s, &to))
		w.text = "gets less because it is slow";
	if (s->in->desired && sticky_rests(&s->in->desired->resting,
				      &(struct drain_key){s->vip->key, to.address, to.port})) {
		w.text = w.resting = "its sticky clients have moved";
		w.use = reasons ? w.use : uses[USE_RESTING];
	}
	if (notes_or_none(of->notes)->is_held && !b->faults) {
		w.text = ORIGIN_HELD;
		w.resting = "held";
		w.prometheus_state = "starting";
		return w;
	}
	if (!reasons)
		return w;
	c = cause_of(s, backend, reasons);
	peers = c.row.reasons & (REASON_UNANSWERED | REASON_RESETS) ? peers_text(s, backend, false)
								    : NULL;
	if (peers)
		c.details = standing_printf(s, "; the requests came from %s", peers);
	w.text = standing_printf(s, "%s%s%s", c.row.text, c.text_has_details ? "" : c.details,
		b->weight && !(reasons & REASONS_CLOSED) ? "; used all the same" : "");
	w.fix = c.row.is_loopback ? loopback_fix(s, &of->address, false) : c.row.fix;
	w.is_starting = c.row.reasons == REASON_NOT_YET;
	w.has_port_fault = b->faults & (REASONS_CLOSED | REASON_QUEUE_FULL | check) &&
			   !readiness_drained(s->in->readiness, of);
	if (!b->may_work)
		w.prometheus_state = reasons_target(s, backend, reasons);
	if (b->faults)
		w.problem = c.row.text;
	else if (!b->weight && !w.resting)
		w.resting = resting_word(reasons);
	return w;
}

const char *standing_unfit(struct standing *s, size_t backend)
{
	const struct vip_backend *b = &s->vip->backends[backend];
	const struct ruling *r = &s->judgement->backends[backend];
	const uint32_t of_standby = REASON_NO_PRIMARY | REASON_TASK | REASON_CHECK_FAILS;
	uint32_t faults = s->backends[backend].faults & ~(REASON_DRAINED | REASON_FORCED_OUT);

	if (s->obstacle)
		return s->obstacle;
	/* Beside a primary, the judge calls every other server a standby, even a broken one. */
	if (notes_or_none(b->notes)->primary.standby)
		faults &= ~of_standby;
	else if (!faults && r->reasons & REASON_STANDBY)
		return "its check says neither that it is the primary nor that it is a standby";
	if (!faults)
		return NULL;
	return faults == s->backends[backend].faults ? standing_backend_words(s, backend).text
						     : cause_of(s, backend, faults).row.text;
}

/* ---- a VIP ---- */

/* A group has the backends of a VIP whose faults have the same cause, so that one phrase can name all their hosts. */
struct group {
	struct cause cause;
	size_t first; /* This is the index of the group's first backend in the VIP. */
	/* A fix names this address of one of the backends. A public one is preferred, because it needs a warning. */
	const struct ip_addr *address;
	size_t n_hosts;
	const char *hosts[BACKENDS_READ];
};

struct groups {
	size_t n, n_read, n_unnamed;
	struct group list[CAUSES_NAMED];
	double age;
};

/* Adds backend `i` to the group for its cause. Returns false if that needs a new group, and there is no room for
 * one. */
static bool add_to_group(struct groups *all, struct standing *s, size_t i)
{
	const struct cause c = cause_of(s, i, reasons_of(s, i));
	const struct ip_addr *address = &s->vip->backends[i].address;
	const char *host = host_of(s, i);
	struct group *g = all->list;
	double age = age_of(s, i);

	while (g < all->list + all->n && !(str_equal(g->cause.row.phrase, c.row.phrase) &&
						 str_equal(g->cause.details, c.details)))
		g++;
	if (g == all->list + CAUSES_NAMED)
		return false;
	if (g == all->list + all->n)
		all->list[all->n++] = (struct group){c, i, address};
	if (node_is_private(g->address) && !node_is_private(address))
		g->address = address;
	if (age >= 0 && (all->age < 0 || age < all->age))
		all->age = age;
	for (size_t k = 0; k < g->n_hosts; k++)
		if (str_equal(g->hosts[k], host))
			return true;
	g->hosts[g->n_hosts++] = host;
	return true;
}

/* A VIP's message names its faulty backends in this order. Expected faults come last: a standby may fail its check
 * all the time, and a drain is intended. */
enum urgency { URGENCY_IN_USE, URGENCY_OUT, URGENCY_EXPECTED, URGENCY_NONE };

static enum urgency urgency_of(const struct standing *s, const struct backend_standing *b)
{
	if (b->weight && (b->blamed || s->none_answers))
		return URGENCY_IN_USE;
	if (!b->blamed)
		return b->use == USE_LAST_RESORT && !b->faults ? URGENCY_EXPECTED : URGENCY_NONE;
	return b->faults & ~(REASON_TASK | REASON_DRAINED | REASON_NO_PRIMARY) ? URGENCY_OUT
									       : URGENCY_EXPECTED;
}

/* Returns the phrase for backends with the same cause, such as "host1 and host2 are down" or "the health check fails
 * on host1: ...". */
static const char *group_text(struct standing *s, const struct group *g)
{
	const char *phrase = g->cause.row.phrase, *hosts = g->hosts[0];

	for (size_t i = 1; i < g->n_hosts && i < HOSTS_NAMED; i++)
		hosts = standing_printf(
			s, "%s%s%s", hosts, i + 1 < g->n_hosts ? ", " : " and ", g->hosts[i]);
	if (g->n_hosts > HOSTS_NAMED)
		hosts = standing_printf(s, "%s and %zu more", hosts, g->n_hosts - HOSTS_NAMED);
	if (g->cause.row.hosts_first)
		return standing_printf(s, "%s %s %s%s", hosts, g->n_hosts > 1 ? "are" : "is",
			phrase, g->cause.details);
	return standing_printf(s, "%s %s%s", phrase, hosts, g->cause.details);
}

static const char *group_fix(struct standing *s, const struct group *g)
{
	return g->cause.row.is_loopback ? loopback_fix(s, g->address, g->n_hosts > 1)
					: g->cause.row.fix;
}

/* Appends `text` to the VIP's message. Only the first fix that is given is kept. */
static void add_part(struct standing *s, struct vip_words *w, const char *text, const char *fix)
{
	w->text = w->text ? standing_printf(s, "%s; %s", w->text, text) : text;
	w->fix = w->fix ?: fix;
}

static const char *coarse_reason(struct standing *s, const struct group *g)
{
	const struct vip_backend *b = &s->vip->backends[g->first];
	size_t n_more = s->n_blamed - 1;
	char endpoint[ENDPOINT_STRLEN];

	return standing_printf(s, "%s (%s%s)", g->cause.row.text,
		endpoint_format(&b->address, b->port, endpoint),
		n_more ? standing_printf(
				 s, ", and %zu more backend%s", n_more, n_more == 1 ? "" : "s")
		       : "");
}

/* Adds to the VIP's message that a backup has taken over. That is said only if some backend is faulty: if a VIP has
 * only backups, they serve without having taken over. */
static void add_backup(struct standing *s, struct vip_words *w)
{
	for (size_t i = 0; s->n_blamed && i < s->vip->n_backends; i++)
		if (s->backends[i].may_work &&
			options_or_none(s->vip->backends[i].options)->backup) {
			add_part(s, w,
				standing_printf(
					s, "the backup on %s has taken over", host_of(s, i)),
				NULL);
			return;
		}
}

static void add_backends(struct standing *s, struct vip_words *w)
{
	struct groups all = {.age = -1};

	for (enum urgency u = 0; u < URGENCY_NONE; u++)
		for (size_t i = 0; i < s->vip->n_backends; i++)
			if (urgency_of(s, &s->backends[i]) == u)
				all.n_unnamed +=
					all.n_read++ >= BACKENDS_READ || !add_to_group(&all, s, i);
	w->age = all.age;
	if (s->n_blamed)
		w->reason = coarse_reason(s, &all.list[0]);
	if (s->trouble.id && !s->trouble.is_warning)
		/* The error about the VIP's primary explains more than a list of backends would. */
		return;
	for (const struct group *g = all.list; g < all.list + all.n; g++)
		add_part(s, w, group_text(s, g), group_fix(s, g));
	if (all.n_unnamed)
		add_part(s, w, standing_printf(s, "more backends have faults: %zu", all.n_unnamed),
			NULL);
	add_backup(s, w);
	if (s->verdict == VERDICT_FAILING)
		add_part(s, w, "vipd sends connections there all the same, so clients may be fine",
			NULL);
}

static void add_crash_loop(struct standing *s, struct vip_words *w)
{
	char host[HOST_STRLEN];

	w->reason = standing_printf(s, "a backend on %s crashes again and again",
		liveness_name(s->in->liveness, s->crashing_host, 0, host));
	add_part(s, w, w->reason, "read its log there, and drain it until it is repaired");
}

static const char *count_suffix(const struct standing *s)
{
	if (s->verdict == VERDICT_UNSURE || s->verdict == VERDICT_FAILING)
		return "without a known fault";
	return s->vip->n_backends == 1 || s->n_working == 1 ? "works" : "work";
}

struct vip_words standing_words(struct standing *s)
{
	struct vip_words w = {s->obstacle, .reason = s->obstacle, .age = -1};
	size_t n = s->vip->n_backends;

	w.count = standing_printf(
		s, "%zu of %zu backend%s %s", s->n_working, n, n == 1 ? "" : "s", count_suffix(s));
	if (s->obstacle)
		return w;
	if (s->trouble.id)
		add_part(s, &w, standing_printf(s, "it %s", s->trouble.text), s->trouble.fix);
	if (standing_is_cut_off(s))
		add_part(s, &w, "this node is cut off, and cannot tell which hosts live",
			WHY_CUT_OFF_FIX);
	if (s->crashing_host)
		add_crash_loop(s, &w);
	add_backends(s, &w);
	if (s->disputed_option)
		add_part(s, &w,
			standing_printf(
				s, "its backends disagree about the option %s", s->disputed_option),
			"give all of them the same");
	if (s->projects[1])
		add_part(s, &w,
			standing_printf(s, "the projects %s and %s share it", s->projects[0],
				s->projects[1]),
			STANDING_PROJECTS_FIX);
	if (s->coarse == VERDICT_DOWN && !w.text)
		w.text = "no backend takes new connections";
	if (s->coarse == VERDICT_DOWN && !w.reason)
		w.reason = w.text;
	return w;
}

struct vip_words standing_put(json_object *o, struct standing *s)
{
	const struct vip_words w = standing_words(s);

	put_string(o, "standing", verdict_text(s->verdict));
	put_string(o, "text", w.text);
	put_string(o, "advice", w.fix);
	put_int(o, "working", s->n_working);
	put_seconds(o, "since", w.age);
	return w;
}
