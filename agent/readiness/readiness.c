/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * Each VIP has a row, with a place for the answer of each backend. When vipd learns something about a node,
 * judge_host() updates only the backends of its addresses. So the cost does not depend on the size of the table, and
 * reading an answer is an array access.
 *
 * With a new table, only the rows of VIPs that have changed are made anew. There, backends with the same task keep their
 * places, and the others are judged.
 */
#include "agent/readiness/readiness.h"

#include <errno.h>
#include <sys/param.h>

#include "agent/base/array.h"
#include "agent/base/strset.h"
#include "agent/readiness/outlier/outlier.h"
#include "agent/readiness/ports/listeners.h"
#include "agent/readiness/roles.h"
#include "agent/table/destination.h"

#define HASH_FUNCTION STRSET_UTHASH
#include <uthash.h>
#include <utlist.h>

/* A report "stuck" that lasts so long was renewed at the end of a pause. */
#define STUCK_RENEWED (OUTLIER_PAUSE_LONGEST + OUTLIER_PAUSE_FIRST)
/* The places of a row lie all over the memory, so a walk asks for them early. */
#define PLACES_AHEAD 16

/* All backends of one agent address. */
struct host {
	UT_hash_handle hh;
	struct ip_addr agent;
	struct place *places;
	nsec_t deadline; /* when to judge it again; UINT64_MAX: never */
	bool dirty;      /* it waits for judge_dirty() */
	uint64_t dead;   /* the node that had the address, if it has not been up since it was down; else 0 */
	nsec_t new_until; /* another node has followed that one: its report is awaited so long */
	bool untold;     /* another node's, without a valid report */
	struct host *prev, *next; /* among those */
	bool has_drained, has_unreachable;
};

/* A backend of the table, and the answer. */
struct place {
	struct host *host;
	struct place *prev, *next; /* of that host */
	struct row *row;
	uint32_t at;        /* in the row */
	uint32_t task;      /* listener_task() */
	uint8_t state;      /* enum port_state */
	uint8_t conduct, loopback, queue;    /* as in struct port_word */
	bool unreachable, halted, strangers, split, unclear; /* as in struct evidence */
	bool unproven;                       /* foreseen or brief, as in struct unreachable */
	bool lost;                           /* unreachable, and not unsure */
	bool told_full;                      /* PORT_FULL, by its node's word */
	bool told;          /* its node has reported it */
	bool forced, cut; /* of its drain */
	bool leaving, in_kernel, unheard; /* as in struct evidence */
	bool mapped;        /* as in struct evidence */
	bool paused;        /* as in struct evidence */
	bool open;          /* as in struct evidence */
	bool restarted;     /* a probe has found its port closed since its node last ran its check */
	bool doubted;       /* it comes from a memory, and nothing has shown yet that it is there */
	uint64_t drained; /* since when; 0: it is not */
	uint64_t since;
	nsec_t until;     /* without a report the answer stays until then */
	nsec_t ready_until; /* it is awaited since then, and took connections before; else 0 */
	nsec_t waited; /* the speech.wait that a probe has ended */
	/* If its state goes on until then, it is halted, or lost. 0: it is not in that state. */
	nsec_t full_due, stuck_due, lost_due;
	nsec_t trial_until; /* after CONDUCT_UNANSWERED, its doubt counts as that so long */
	nsec_t unheard_until; /* at the latest; 0: that is over */
};

struct row {
	uint32_t vip; /* its index in the table */
	bool of_pool;
	struct place **places;
};

/* The rows of the VIPs, or of the services of pools. */
struct rows {
	size_t n;
	struct row **list;
};

/* Another node of the overlay, and its report. */
struct speaker {
	UT_hash_handle hh;
	uint64_t id;
	struct ports ports;
	bool speaks; /* it has a report */
	enum gossip_status status;
	nsec_t since;         /* of the status */
	nsec_t renewed;       /* when it was restarted after this report; 0: it was not */
};

struct readiness {
	const struct liveness *liveness;
	const struct node *node;
	const struct maintenance *maintenance;
	struct role_finder roles;
	const struct vip_table *table;
	struct rows vips, pools;
	struct host *hosts, *untold;
	size_t n_dirty, n_timed;
	struct host **dirty;
	struct host **timed; /* those with a deadline, the next one last */
	struct speaker *speakers;
	bool own_known;
	struct ports own, probed;
	size_t n_unreachable;
	struct unreachable *unreachable; /* sorted */
	bool untold_changed, pools_changed;
	size_t n_changed;
	struct service_key *changed;
};

struct readiness *readiness_new(const struct liveness *liveness, const struct node *node)
{
	struct readiness *r = xcalloc(1, sizeof(*r));

	r->liveness = liveness;
	r->node = node;
	return r;
}

static void speaker_free(struct readiness *r, struct speaker *s)
{
	HASH_DEL(r->speakers, s);
	ports_done(&s->ports);
	free(s);
}

static int cmp_timed(const void *element, const void *host)
{
	const struct host *a = *(struct host *const *)element, *b = host;

	return COMPARE(b->deadline, a->deadline) ?: ip_addr_cmp(&b->agent, &a->agent);
}

static size_t find_timed(const struct readiness *r, const struct host *h)
{
	return array_lower_bound(r->timed, r->n_timed, sizeof(h), h, cmp_timed);
}

static void clear_deadline(struct readiness *r, struct host *h)
{
	size_t at;

	if (h->deadline == UINT64_MAX)
		return;
	at = find_timed(r, h);
	ARRAY_REMOVE(r->timed, r->n_timed, at);
	h->deadline = UINT64_MAX;
}

static void set_untold(struct readiness *r, struct host *h, bool untold)
{
	if (h->untold == untold)
		return;
	if (untold)
		DL_APPEND(r->untold, h);
	else
		DL_DELETE(r->untold, h);
	r->untold_changed = true;
	h->untold = untold;
}

static void host_free(struct readiness *r, struct host *h)
{
	struct place *p, *next;

	DL_FOREACH_SAFE (h->places, p, next)
		free(p);
	clear_deadline(r, h);
	set_untold(r, h, false);
	HASH_DEL(r->hosts, h);
	free(h);
}

static void rows_done(struct rows *rows)
{
	for (size_t i = 0; i < rows->n; i++) {
		free(rows->list[i]->places);
		free(rows->list[i]);
	}
	free(rows->list);
}

struct readiness *readiness_free(struct readiness *r)
{
	struct speaker *s, *next_s;
	struct host *h, *next_h;

	if (!r)
		return NULL;
	HASH_ITER (hh, r->speakers, s, next_s)
		speaker_free(r, s);
	HASH_ITER (hh, r->hosts, h, next_h)
		host_free(r, h);
	ports_done(&r->own);
	ports_done(&r->probed);
	free(r->unreachable);
	rows_done(&r->vips);
	rows_done(&r->pools);
	free(r->dirty);
	free(r->timed);
	free(r->changed);
	free(r);
	return NULL;
}

/* --- the answers ----------------------------------------------------------- */

/* No node sees its port. All that is known about it is the result of its check, and the table has that. */
static bool is_elsewhere(const struct vip_backend *b)
{
	return b->options && b->options->elsewhere;
}

static const struct vip *vip_of(const struct readiness *r, const struct place *p)
{
	return &(p->row->of_pool ? r->table->pools : r->table)->vips[p->row->vip];
}

static struct place *const *places_of(const struct readiness *r, const struct vip *vip)
{
	const struct vip_table *pools = r->table->pools;
	uintptr_t at = (uintptr_t)vip;

	if (pools && at >= (uintptr_t)pools->vips && at < (uintptr_t)(pools->vips + pools->n_vips))
		return r->pools.list[vip - pools->vips]->places;
	return r->vips.list[vip - r->table->vips]->places;
}

static void note_row(struct readiness *r, const struct row *row, const struct service_key *key)
{
	if (row->of_pool)
		r->pools_changed = true;
	else if (!r->n_changed || !service_key_equal(&r->changed[r->n_changed - 1], key))
		*ARRAY_ADD(r->changed, r->n_changed) = *key;
}

static void note_changed(struct readiness *r, const struct place *p)
{
	note_row(r, p->row, &vip_of(r, p)->key);
}

/* Some states have the rank of a refusal and are none. Only refusals make a VIP silent (desired.h). */
static void answer(struct readiness *r, struct place *p, enum port_state state, uint64_t since)
{
	if (port_state_rank(p->state) != port_state_rank(state) ||
		port_state_refuses(p->state) != port_state_refuses(state) ||
		(p->state == PORT_AWAITED) != (state == PORT_AWAITED))
		note_changed(r, p);
	p->paused &= state == PORT_AWAITED;
	p->state = state;
	p->since = since;
}

/* A drained one that refuses connections is shown as such. */
static struct backend_readiness answer_of(const struct place *p)
{
	bool refuses = port_state_rank(p->state) == 0;

	if (!p->drained || refuses)
		return (struct backend_readiness){(enum port_state)p->state, p->since, p->loopback};
	return (struct backend_readiness){PORT_DRAINED, p->drained};
}

const struct drained *readiness_drained(const struct readiness *r, const struct vip_backend *b)
{
	return r ? maintenance_find(r->maintenance, &b->agent, &b->address, b->port, b->task)
		 : NULL;
}

static void judge_drained(struct readiness *r, struct place *p, const struct vip_backend *b)
{
	const struct drained *d = r->maintenance ? readiness_drained(r, b) : NULL;
	const struct overlay_node *n = d ? liveness_find(r->liveness, &b->agent) : NULL;
	uint64_t since = d ? d->since : 0;
	bool forced = d && d->forced;
	bool cut = d && maintenance_cuts(r->maintenance, &b->agent, &b->address, b->port, b->task);
	bool leaving = n && n->leaving;

	if (p->drained != since || p->forced != forced || p->cut != cut || p->leaving != leaving)
		note_changed(r, p);
	p->drained = since;
	p->forced = forced;
	p->cut = cut;
	p->leaving = leaving;
}

/* What is known about all backends of a host. */
struct speech {
	const struct ports *ports; /* NULL: no valid report */
	nsec_t until;              /* how long it is valid */
	nsec_t wait;               /* how long to wait for the next report; 0: do not wait */
	enum health silence;       /* what its host had reached before that wait; HEALTH_UP: no such cause */
	const struct ports *last;  /* the last report, valid or not; NULL: none */
	bool down;                 /* its host is, so the report only waits for it */
};

/* Whether its node would say so if something changed. */
static bool is_current(const struct speech *s)
{
	return s->ports && s->until == UINT64_MAX;
}

static struct speaker *find_speaker(const struct readiness *r, uint64_t id)
{
	struct speaker *s;

	HASH_FIND(hh, r->speakers, &id, sizeof(id), s);
	return s;
}

static struct speech speech_of(
	const struct speaker *s, const struct overlay_node *n, struct silence silence)
{
	bool linked = n->status == GOSSIP_STATUS_UP;

	/* It may have rebooted. Then its tasks are gone, and the report is wrong. */
	if (silence.life && s->ports.life <= silence.life)
		return (struct speech){
			.wait = silence.ended + READINESS_LAST_WORD, .silence = silence.reached};
	if (!s->speaks || n->status == GOSSIP_STATUS_UNKNOWN)
		return (struct speech){0};
	if (n->status == GOSSIP_STATUS_DOWN || (linked && !s->renewed))
		return (struct speech){.ports = &s->ports, .until = UINT64_MAX, .down = !linked};
	return (struct speech){.ports = &s->ports,
		.until = (linked ? s->renewed : s->since) + READINESS_LAST_WORD};
}

static struct speech listen_to(const struct readiness *r, const struct host *h)
{
	const struct overlay_node *n;
	const struct speaker *s;
	struct speech speech;

	if (node_owns(r->node, &h->agent))
		return (struct speech){.ports = r->own_known ? &r->own : NULL, .until = UINT64_MAX};
	n = liveness_find(r->liveness, &h->agent);
	s = n ? find_speaker(r, n->id) : NULL;
	if (!s)
		return (struct speech){0};
	speech = speech_of(s, n, liveness_last_silence(r->liveness, n->id));
	speech.last = &s->ports;
	return speech;
}

static const struct vip_backend *backend_of(const struct readiness *r, const struct place *p)
{
	return &vip_of(r, p)->backends[p->at];
}

/* A primary keeps its clients for as long as its host is not dead. */
static bool is_pause(enum health silence, const struct vip_backend *b)
{
	return silence == HEALTH_SILENT ||
	       (silence == HEALTH_DOWN && options_or_none(b->options)->primary);
}

/* It does not make a backend better that is out already. */
static void await(struct readiness *r, struct place *p, bool paused)
{
	paused &= p->paused || port_state_rank(p->state) > 0;
	if (p->paused != paused)
		note_changed(r, p);
	answer(r, p, PORT_AWAITED, 0);
	p->paused = paused;
}

/* No open port stands for a check. A primary keeps its clients, unless its port has been closed: it may be a replica now. */
static void judge_unconfirmed(struct readiness *r, struct place *p, const struct port_word *word)
{
	p->until = 0;
	if (word && port_state_rank(word->state) == 0)
		answer(r, p, word->state, word->since);
	else if (!options_or_none(backend_of(r, p)->options)->primary)
		await(r, p, false);
	else if (!port_state_refuses(p->state))
		answer(r, p, PORT_UNKNOWN, 0);
}

static bool waits(const struct place *p, const struct speech *speech, nsec_t now)
{
	return speech->wait > now && speech->wait != p->waited;
}

/* There is no valid report about this backend: the answer stays for a while, and then is PORT_UNKNOWN. */
static void judge_untold(
	struct readiness *r, struct place *p, const struct speech *speech, nsec_t now)
{
	/* A node that no longer reports a task has learned of its end before this node. */
	if (p->told)
		p->until = speech->ports ? now + READINESS_LAST_WORD : 0;
	p->told = false;
	if (waits(p, speech, now)) {
		p->until = speech->wait;
		await(r, p, is_pause(speech->silence, backend_of(r, p)));
	}
	if (p->until > now)
		return;
	p->until = 0;
	answer(r, p, p->doubted ? PORT_AWAITED : PORT_UNKNOWN, 0);
}

static const struct unreachable *find_unreachable(
	const struct readiness *r, const struct vip *vip, const struct vip_backend *b)
{
	struct service_key destination;

	if (!r->n_unreachable)
		return NULL;
	destination = destination_at(r->node, b);
	destination.protocol = vip->key.protocol;
	return array_find(r->unreachable, r->n_unreachable, sizeof(*r->unreachable), &destination,
		array_cmp_service);
}

static void note_reach(struct readiness *r, struct place *p, const struct vip_backend *b)
{
	const struct unreachable *u = find_unreachable(r, vip_of(r, p), b);

	if (p->unreachable != (u != NULL))
		note_changed(r, p);
	p->unreachable = u;
	p->unproven = u && (u->foreseen || u->brief);
}

/* `word` is its node's valid report, or NULL. */
static void note_failures(
	struct readiness *r, struct place *p, const struct port_word *word, nsec_t now)
{
	uint8_t conduct = word ? word->conduct : CONDUCT_UNKNOWN;
	bool strangers = word && word->strangers, unclear = word && word->unclear;

	if (p->conduct != conduct || p->strangers != strangers || p->unclear != unclear)
		note_changed(r, p);
	if (p->conduct == CONDUCT_UNANSWERED)
		p->trial_until = now + OUTLIER_HALT;
	p->conduct = conduct;
	p->strangers = strangers;
	p->unclear = unclear;
	p->queue = word ? word->queue : QUEUE_UNTIMED;
	p->told_full = word && word->state == PORT_FULL;
	p->loopback = word ? word->loopback : 0;
}

/* Whether a state has lasted for so long. If it has not yet, the host is judged again then. */
static bool lasts(const struct place *p, nsec_t *due, bool state, nsec_t time, nsec_t now)
{
	*due = state ? *due ?: now + time : 0;
	if (*due > now)
		p->host->deadline = MIN(p->host->deadline, *due);
	return state && *due <= now;
}

/* In a minority no host counts as down. A node that is cut off trusts only its own. */
static bool may_be_up(const struct readiness *r, const struct vip_backend *b)
{
	const struct node_health *h = liveness_health(r->liveness, &b->agent);

	return node_owns(r->node, &b->agent) ||
	       (liveness_get_self(r->liveness) != GOSSIP_SELF_CUT_OFF && (!h || h->reported_up));
}

/* Whether this node may reach another backend of the VIP. Otherwise the fault is rather its own. */
static bool has_other_way(const struct readiness *r, const struct place *p)
{
	const struct vip *vip = vip_of(r, p);
	/* Then reach.h tries them all. One that has taken over may stall, though. */
	bool tried = !readiness_knows_hosts(r) && !p->lost;

	for (const struct vip_backend *b = vip->backends; b < vip->backends + vip->n_backends; b++)
		if (b != backend_of(r, p) && !(tried && find_unreachable(r, vip, b)) &&
			may_be_up(r, b))
			return true;
	return false;
}

/* Weak evidence becomes strong with time (judge.h). */
static void judge_times(struct readiness *r, struct place *p, nsec_t now)
{
	bool full = p->state == PORT_FULL, stuck = p->conduct == CONDUCT_STUCK;
	bool untimed = p->queue == QUEUE_UNTIMED, halted = p->queue == QUEUE_HALTED, lost, split;
	bool avoidable = p->unreachable && !p->told_full && has_other_way(r, p);

	halted |= lasts(p, &p->full_due, full && untimed, OUTLIER_HALT, now);
	halted |= lasts(p, &p->stuck_due, stuck && untimed, STUCK_RENEWED, now);
	lost = lasts(p, &p->lost_due, avoidable, READINESS_LOST, now) && !p->unproven;
	split = avoidable && !readiness_knows_hosts(r);
	if (p->halted != halted || p->lost != lost || p->split != split)
		note_changed(r, p);
	p->halted = halted;
	p->lost = lost;
	p->split = split;
}

/* A host that the overlay does not know has been gone for longer than a pause. */
static void judge_unheard(struct readiness *r, struct place *p, nsec_t now)
{
	const struct vip_backend *b = backend_of(r, p);
	bool unheard;

	if (now >= p->unheard_until || !(p->state == PORT_AWAITED || b->remembered))
		p->unheard_until = 0;
	unheard = p->unheard_until &&
		  (node_owns(r->node, &b->agent) || liveness_find(r->liveness, &b->agent));
	if (unheard)
		p->host->deadline = MIN(p->host->deadline, p->unheard_until);
	if (p->unheard != unheard)
		note_changed(r, p);
	p->unheard = unheard;
}

/* Whether this result of a probe may stand for a report. */
static bool is_proof(const struct port_word *probed, const struct place *p, bool is_awaited)
{
	if (probed->state == PORT_UNKNOWN)
		return !is_awaited && !p->doubted;
	return probed->state != PORT_FULL || !is_awaited; /* no answer looks the same */
}

/* What checks_follow_ports() does on a backend's own node, while no vipd runs there. `word`: of a report or a probe, or NULL. */
static void note_restart(struct place *p, const struct vip_backend *b, const struct port_word *word,
	const struct speech *speech)
{
	if (!b->checked || options_or_none(b->options)->primary ||
		(word && is_current(speech) && !speech->down))
		p->restarted = false;
	else if (word && port_state_refuses(word->state))
		p->restarted = true;
}

static void judge(struct readiness *r, struct place *p, const struct speech *speech, nsec_t now)
{
	const struct vip_backend *b = backend_of(r, p);
	const struct port_word key = {
		.address = b->address,
		.port = b->port,
		.protocol = vip_of(r, p)->key.protocol,
		.task = p->task,
	};
	const struct port_word *word = speech->ports ? ports_find(speech->ports, &key) : NULL;
	const struct port_word *last =
		speech->last && !word ? ports_find(speech->last, &key) : NULL;
	struct port_word unseen = {0};
	bool open;
	bool mapped =
		word && word->mapped && !p->row->of_pool; /* HAProxy passes the rule */

	if (p->mapped != mapped)
		note_changed(r, p);
	p->mapped = mapped;
	judge_drained(r, p, b);
	/* A vipd that has just started leaves out what it has not checked yet. The failures stay with the answer. */
	if (word || !speech->ports || !(p->told || p->until > now))
		note_failures(r, p, word, now);
	note_reach(r, p, b);
	p->doubted &= b->remembered || p->until > now;
	if (is_elsewhere(b)) {
		p->until = 0;
		unseen.state = b->failing ? PORT_UNHEALTHY : PORT_UNKNOWN;
		word = &unseen;
	} else if (word) {
		const struct port_word *probed =
			is_current(speech) ? NULL : ports_find(&r->probed, &key);

		if (probed && port_state_refuses(probed->state) && !port_state_refuses(word->state))
			word = probed;
		p->told = true;
		p->until = 0;
	} else if (b->failing || (last && last->state == PORT_UNHEALTHY)) {
		p->open = false;
		answer(r, p, PORT_UNHEALTHY, last ? last->since : 0);
		return;
	} else if (!speech->ports) {
		word = ports_find(&r->probed, &key);
		if (word && !is_proof(word, p, waits(p, speech, now)))
			word = NULL;
		if (word)
			p->waited = speech->wait;
	}
	p->doubted &= !word;
	note_restart(p, b, word, speech);
	open = (b->unconfirmed || p->restarted) && word && word->state == PORT_LISTENING;
	if (p->open != open)
		note_changed(r, p);
	p->open = open;
	if (b->unconfirmed || p->restarted)
		judge_unconfirmed(r, p, word);
	else if (word)
		answer(r, p, word->state, word->since);
	else
		judge_untold(r, p, speech, now);
}

/* A new machine at a dead one's address has none of its backends. The table takes a moment to follow. Until its vipd
 * runs, it looks like the dead one without a vipd. */
static void note_successor(const struct readiness *r, struct host *h, nsec_t now)
{
	const struct overlay_node *n = liveness_find(r->liveness, &h->agent);

	if (n && h->dead && n->id != h->dead)
		h->new_until = now + READINESS_FIRST_WORD;
	if (n && n->status == GOSSIP_STATUS_DOWN)
		h->dead = n->id;
	else if (!n || n->id != h->dead || n->status == GOSSIP_STATUS_UP)
		h->dead = 0;
}

static void judge_host(struct readiness *r, struct host *h, nsec_t now)
{
	struct speech speech = listen_to(r, h);

	note_successor(r, h, now);
	speech.wait = MAX(speech.wait, h->new_until);
	h->dirty = h->has_drained = h->has_unreachable = false;
	clear_deadline(r, h);
	if (speech.ports && speech.until <= now)
		speech.ports = NULL;
	else if (speech.ports)
		h->deadline = speech.until;
	set_untold(r, h, !is_current(&speech) && !node_owns(r->node, &h->agent));
	for (struct place *p = h->places; p; p = p->next) {
		nsec_t ready = port_state_rank(p->state) > 0 ? now : p->ready_until;

		judge(r, p, &speech, now);
		p->ready_until = p->state == PORT_AWAITED ? ready : 0;
		judge_times(r, p, now);
		judge_unheard(r, p, now);
		if (p->until > now && p->until < h->deadline)
			h->deadline = p->until;
		h->has_drained |= p->drained != 0;
		h->has_unreachable |= p->unreachable;
	}
	if (h->deadline != UINT64_MAX)
		*ARRAY_INSERT(r->timed, r->n_timed, find_timed(r, h)) = h;
}

static void mark_dirty(struct readiness *r, struct host *h)
{
	if (!h->dirty)
		*ARRAY_ADD(r->dirty, r->n_dirty) = h;
	h->dirty = true;
}

static void judge_dirty(struct readiness *r, nsec_t now)
{
	for (size_t i = 0; i < r->n_dirty; i++)
		if (r->dirty[i]->places)
			judge_host(r, r->dirty[i], now);
		else
			host_free(r, r->dirty[i]);
	r->n_dirty = 0;
}

static struct host *find_host(const struct readiness *r, const struct ip_addr *agent)
{
	struct host *h;

	HASH_FIND(hh, r->hosts, agent, sizeof(*agent), h);
	return h;
}

static void judge_addresses(
	struct readiness *r, const struct ip_addr *addresses, size_t n, nsec_t now)
{
	for (size_t i = 0; i < n; i++) {
		struct host *h = find_host(r, &addresses[i]);

		if (h)
			judge_host(r, h, now);
	}
}

/* --- the table ------------------------------------------------------------- */

static struct host *get_host(struct readiness *r, const struct ip_addr *agent)
{
	struct host *h = find_host(r, agent);

	if (h)
		return h;
	h = xcalloc(1, sizeof(*h));
	h->agent = *agent;
	h->deadline = UINT64_MAX;
	HASH_ADD(hh, r->hosts, agent, sizeof(h->agent), h);
	return h;
}

/* How long a new backend waits for a report. */
static nsec_t patience(const struct readiness *r, const struct host *h, nsec_t lag)
{
	bool lags = lag > READINESS_FIRST_WORD && !node_owns(r->node, &h->agent);

	return lags && listen_to(r, h).ports ? lag : READINESS_FIRST_WORD;
}

/* Sets up the place of a new backend or task. */
static void begin_place(struct readiness *r, const struct readiness_table *t, const struct vip *vip,
	bool vip_is_new, const struct vip_backend *b, struct place *p, nsec_t now)
{
	bool starting = !r->table || r->table->incomplete;
	const struct service *svc = t->have && (starting || b->remembered)
					    ? kernel_state_find(t->have, &vip->key)
					    : NULL;
	const struct destination *d = destination_in(svc, r->node, b);
	bool in_use = d && d->weight > 0;

	p->task = listener_task(b->task);
	p->host = get_host(r, &b->agent);
	DL_PREPEND(p->host->places, p);
	mark_dirty(r, p->host);
	p->doubted = b->remembered && !in_use;
	p->in_kernel = in_use;
	/* An earlier vipd may have left it without new connections, although it should get some. */
	if (starting && svc && b->weight > 0 && !in_use)
		p->until = now + READINESS_LAST_WORD;
	else if (r->table && !(starting && in_use))
		p->until = now + patience(r, p->host, t->lag);
	if (p->until)
		p->state = PORT_AWAITED;
	if (vip_is_new && !svc)
		p->unheard_until = now + HEALTH_PAUSE;
}

static bool same_task(const struct vip_backend *a, const struct vip_backend *b)
{
	return (a->task == b->task || strcmp(a->task, b->task) == 0) &&
	       ip_addr_equal(&a->agent, &b->agent);
}

static void end_place(struct readiness *r, struct place *p)
{
	r->untold_changed |= p->host->untold;
	DL_DELETE(p->host->places, p);
	if (!p->host->places)
		mark_dirty(r, p->host);
	free(p);
}

struct renewal {
	struct readiness *r;
	const struct readiness_table *table;
	nsec_t now;
	struct row *row;
	const struct vip *vip; /* in the new table */
	bool is_new;           /* the old one did not have it */
};

/* A vipd that starts tells its services before it has looked at their ports. */
static bool owes_report(const struct readiness *r, const struct host *h)
{
	const struct overlay_node *n = liveness_find(r->liveness, &h->agent);

	return n && n->status == GOSSIP_STATUS_UP && !listen_to(r, h).ports;
}

static struct place *keep_place(const struct renewal *w, struct place *p,
	const struct vip_backend *old, const struct vip_backend *b)
{
	if (p->doubted && old->remembered && !b->remembered && owes_report(w->r, p->host))
		p->until = w->now + READINESS_LAST_WORD;
	if (old->failing != b->failing || old->unconfirmed != b->unconfirmed ||
		is_elsewhere(old) != is_elsewhere(b) ||
		(p->doubted && !b->remembered))
		mark_dirty(w->r, p->host);
	/* The judge asks the table, too, whether a primary passes. */
	if (old->failing != b->failing && options_or_none(b->options)->primary)
		note_row(w->r, w->row, &w->vip->key);
	return p;
}

/* `before` had the same address and port, and another task; it may be NULL. */
static struct place *new_place(
	const struct renewal *w, struct place *before, const struct vip_backend *b)
{
	struct place *p = xcalloc(1, sizeof(*p));

	p->row = w->row;
	begin_place(w->r, w->table, w->vip, w->is_new, b, p, w->now);
	if (!before)
		return p;
	if (port_state_rank(before->state) != port_state_rank(p->state) || before->drained ||
		before->conduct || before->unreachable || before->mapped || before->ready_until ||
		before->open || before->unclear)
		note_row(w->r, w->row, &w->vip->key);
	end_place(w->r, before);
	return p;
}

static void renew_row(const struct renewal *w, const struct vip *old)
{
	AUTO_FREE struct place **had = w->row->places;
	size_t n_old = old ? old->n_backends : 0, n = w->vip ? w->vip->n_backends : 0, k = 0;
	struct place **places = w->row->places = n ? xrealloc(NULL, n, sizeof(*places)) : NULL;

	for (uint32_t i = 0; i < n; i++) {
		const struct vip_backend *b = &w->vip->backends[i];
		int c = 1;

		while (k < n_old && (c = vip_backend_cmp(&old->backends[k], b)) < 0)
			end_place(w->r, had[k++]);
		if (c == 0 && same_task(&old->backends[k], b))
			places[i] = keep_place(w, had[k], &old->backends[k], b);
		else
			places[i] = new_place(w, c == 0 ? had[k] : NULL, b);
		places[i]->at = i;
		if (w->r->untold && places[i]->host->untold)
			w->r->untold_changed = true;
		k += c == 0;
	}
	while (k < n_old)
		end_place(w->r, had[k++]);
}

/* Gives the VIPs that have come their rows, and takes away those of the VIPs that have gone. */
static void move_rows(struct rows *rows, const struct vip_table *old, const struct vip_table *fresh,
	const struct vip_change *changes, size_t n)
{
	struct row **list = xcalloc(fresh->n_vips, sizeof(*list));
	size_t from = 0;

	for (size_t i = 0; i < n; i++)
		if (!changes[i].old)
			list[changes[i].fresh - fresh->vips] = xcalloc(1, sizeof(**list));
		else if (!changes[i].fresh)
			free(STEAL(rows->list[changes[i].old - old->vips]));
	for (uint32_t i = 0; i < fresh->n_vips; i++) {
		while (!list[i])
			list[i] = rows->list[from++];
		list[i]->vip = i;
	}
	free(rows->list);
	*rows = (struct rows){fresh->n_vips, list};
}

/* Both tables may be NULL. */
static void renew_rows(struct renewal *w, struct rows *rows, const struct vip_table *old,
	const struct vip_table *fresh)
{
	static const struct vip_table empty;
	size_t n;
	AUTO_FREE struct vip_change *changes = vip_table_changes(old, fresh ?: &empty, &n);
	bool moves = false;

	for (size_t i = 0; i < n; i++) {
		moves |= !changes[i].old || !changes[i].fresh;
		if (changes[i].fresh)
			continue;
		w->vip = NULL;
		w->row = rows->list[changes[i].old - old->vips];
		renew_row(w, changes[i].old);
	}
	if (moves)
		move_rows(rows, old, fresh ?: &empty, changes, n);
	for (size_t i = 0; i < n; i++) {
		if (!changes[i].fresh)
			continue;
		w->vip = changes[i].fresh;
		w->row = rows->list[w->vip - fresh->vips];
		w->row->of_pool = rows == &w->r->pools;
		w->is_new = !changes[i].old;
		renew_row(w, changes[i].old);
	}
}

void readiness_set_table(struct readiness *r, const struct readiness_table *t, nsec_t now)
{
	const struct vip_table *pools = r->table ? r->table->pools : NULL;
	struct renewal w = {r, t, now};

	renew_rows(&w, &r->vips, r->table, t->table);
	if (pools != t->table->pools)
		renew_rows(&w, &r->pools, pools, t->table->pools);
	r->table = t->table;
	judge_dirty(r, now);
}

/* --- what is learned ------------------------------------------------------- */

static void copy_words(struct ports *to, const struct port_word *words, size_t n)
{
	to->words = xrealloc(to->words, n, sizeof(*words));
	if (n)
		memcpy(to->words, words, n * sizeof(*words));
	to->n = n;
}

void readiness_set_own(struct readiness *r, const struct port_word *words, size_t n, nsec_t now)
{
	copy_words(&r->own, words, n);
	r->own_known = true;
	judge_addresses(r, r->node->own, r->node->n_own, now);
}

void readiness_set_own_peers(struct readiness *r, const struct failed_peer *peers, size_t n)
{
	r->own.peers = xrealloc(r->own.peers, n + 1, sizeof(*peers));
	if (n)
		memcpy(r->own.peers, peers, n * sizeof(*peers));
	r->own.n_peers = n;
}

void readiness_set_probed(struct readiness *r, const struct port_word *words, size_t n, nsec_t now)
{
	copy_words(&r->probed, words, n);
	for (struct host *h = r->untold; h; h = h->next)
		mark_dirty(r, h);
	judge_dirty(r, now);
}

void readiness_refresh(struct readiness *r, nsec_t now)
{
	for (struct host *h = r->hosts; h; h = h->hh.next)
		judge_host(r, h, now);
}

void readiness_set_maintenance(struct readiness *r, const struct maintenance *m, nsec_t now)
{
	r->maintenance = m;
	for (struct host *h = r->hosts; h; h = h->hh.next)
		if (h->has_drained || maintenance_concerns(m, &h->agent))
			judge_host(r, h, now);
}

void readiness_set_roles(struct readiness *r, const struct role_finder *finder)
{
	r->roles = *finder;
}

void readiness_roles_changed(struct readiness *r)
{
	for (size_t i = 0; r->table && i < r->table->n_vips; i++)
		if (vip_options_of(&r->table->vips[i]).primary)
			note_row(r, r->vips.list[i], &r->table->vips[i].key);
}

static struct speaker *get_speaker(struct readiness *r, uint64_t id, nsec_t now)
{
	struct speaker *s = find_speaker(r, id);

	if (s)
		return s;
	s = xcalloc(1, sizeof(*s));
	s->id = id;
	s->since = now;
	HASH_ADD(hh, r->speakers, id, sizeof(s->id), s);
	return s;
}

void readiness_set_unreachable(
	struct readiness *r, const struct unreachable *list, size_t n, nsec_t now)
{
	r->unreachable = xrealloc(r->unreachable, n + 1, sizeof(*list));
	if (n)
		memcpy(r->unreachable, list, n * sizeof(*list));
	r->n_unreachable = n;
	for (struct host *h = r->hosts; h; h = h->hh.next)
		if (h->has_unreachable)
			mark_dirty(r, h);
	for (const struct vip_table *t = r->table; n && t; t = t->pools)
		for (size_t i = 0; i < t->n_vips; i++)
			for (size_t k = 0; k < t->vips[i].n_backends; k++)
				if (find_unreachable(r, &t->vips[i], &t->vips[i].backends[k]))
					mark_dirty(r, places_of(r, &t->vips[i])[k]->host);
	judge_dirty(r, now);
}

int readiness_set_document(
	struct readiness *r, uint64_t node, const uint8_t *bytes, size_t n, nsec_t now)
{
	const struct overlay_node *known = liveness_get(r->liveness, node);
	struct ports ports = {0};
	struct speaker *s;

	if (n > 0 && ports_decode(bytes, n, &ports) < 0)
		return -EINVAL;
	s = get_speaker(r, node, now);
	ports_done(&s->ports);
	s->ports = ports;
	s->speaks = n > 0;
	if (!known || ports.life >= known->incarnation)
		s->renewed = 0;
	else if (!s->renewed)
		s->renewed = now;
	if (known)
		judge_addresses(r, known->addresses, known->n_addresses, now);
	return 0;
}

void readiness_node_changed(struct readiness *r, const struct overlay_node *node, nsec_t now)
{
	struct speaker *s = get_speaker(r, node->id, now);

	if (s->status != node->status)
		s->since = now;
	s->status = node->status;
	if (s->speaks && !s->renewed && node->incarnation > s->ports.life)
		s->renewed = now;
	judge_addresses(r, node->addresses, node->n_addresses, now);
}

/* --- time ------------------------------------------------------------------ */

void readiness_tick(struct readiness *r, nsec_t now)
{
	for (size_t i = r->n_timed; i-- > 0 && r->timed[i]->deadline <= now;)
		mark_dirty(r, r->timed[i]);
	judge_dirty(r, now);
}

nsec_t readiness_deadline(const struct readiness *r)
{
	return r->n_timed ? r->timed[r->n_timed - 1]->deadline : UINT64_MAX;
}

/* --- asked ----------------------------------------------------------------- */

bool readiness_has_changed(const struct readiness *r)
{
	return r->n_changed > 0 || r->pools_changed;
}

bool readiness_take_pools_changed(struct readiness *r)
{
	bool changed = r->pools_changed;

	r->pools_changed = false;
	return changed;
}

struct service_key *readiness_take_changed(struct readiness *r, size_t *ret_n)
{
	struct service_key *keys = STEAL(r->changed);

	*ret_n = array_sort_unique(keys, r->n_changed, sizeof(*keys), array_cmp_service);
	r->n_changed = 0;
	return keys;
}

struct backend_readiness readiness_get(
	const struct readiness *r, const struct vip *vip, const struct vip_backend *backend)
{
	const struct place *p;

	if (!r || !r->table)
		return (struct backend_readiness){0};
	p = places_of(r, vip)[backend - vip->backends];
	return answer_of(p);
}

bool readiness_may_fail(
	const struct readiness *r, const struct vip *vip, const struct vip_backend *backend)
{
	const struct place *p = r->table ? places_of(r, vip)[backend - vip->backends] : NULL;

	return p && (p->unreachable || p->halted || p->unclear ||
			    (p->conduct != CONDUCT_UNKNOWN && p->conduct != CONDUCT_ANSWERS));
}

bool readiness_is_unanswered(const struct readiness *r, const struct vip *vip,
	const struct vip_backend *backend, nsec_t now)
{
	const struct place *p = r && r->table ? places_of(r, vip)[backend - vip->backends] : NULL;

	return p && (p->conduct == CONDUCT_UNANSWERED ||
			    (p->conduct == CONDUCT_DOUBTFUL && now < p->trial_until));
}

struct backend_readiness readiness_find(
	const struct readiness *r, const struct vip *vip, const struct vip_backend *backend)
{
	for (const struct vip_table *t = r->table; t; t = t->pools) {
		const struct vip *v = vip_table_find(t, &vip->key);
		const struct vip_backend *b =
			v ? vip_find_backend(v, &backend->address, backend->port) : NULL;

		if (b && same_task(b, backend))
			return readiness_get(r, v, b);
	}
	return (struct backend_readiness){0};
}

const struct vip *readiness_find_vip(const struct readiness *r, const struct service_key *key)
{
	return r->table ? vip_table_find(r->table, key) : NULL;
}

bool readiness_is_closed(
	const struct readiness *r, const struct service_key *vip, const struct ip_addr *address, uint16_t port)
{
	const struct vip *v = readiness_find_vip(r, vip);
	const struct vip_backend *b = v ? vip_find_backend(v, address, port) : NULL;

	/* A container of this host has another address here. */
	for (size_t i = 0; v && !b && i < v->n_backends; i++) {
		const struct service_key to = destination_at(r->node, &v->backends[i]);

		if (to.port == port && ip_addr_equal(&to.address, address))
			b = &v->backends[i];
	}
	return b && port_state_refuses(readiness_get(r, v, b).state);
}

bool readiness_knows_hosts(const struct readiness *r)
{
	return liveness_get_self(r->liveness) == GOSSIP_SELF_WELL;
}

/* A minority gives no verdict, so all nodes still count as up. By default it has less than a third of them. */
size_t readiness_count_side(const struct readiness *r)
{
	bool alone = liveness_get_self(r->liveness) == GOSSIP_SELF_CUT_OFF;

	return 1 + (alone ? 0 : liveness_count(r->liveness, GOSSIP_STATUS_UP) / 3);
}

bool readiness_has_choice(const struct readiness *r, const struct service_key *vip)
{
	const struct vip *v = readiness_find_vip(r, vip);

	for (size_t i = 0; v && v->n_backends > 1 && i < v->n_backends; i++)
		if (may_be_up(r, &v->backends[i]))
			return true;
	return false;
}

static enum prefer nearness_of(const struct readiness *r, const struct vip_backend *b)
{
	const char *zone = zones_find(&r->table->zones, &b->agent);
	const char *own = zones_find_own(&r->table->zones, r->node);

	if (node_owns(r->node, &b->agent))
		return PREFER_HOST;
	return zone && own && strcmp(zone, own) == 0 ? PREFER_ZONE : PREFER_NONE;
}

struct evidence *readiness_evidence(const struct readiness *r, const struct vip *vip,
	const struct node_health *healths, size_t n_healths)
{
	struct place *const *places = r && r->table ? places_of(r, vip) : NULL;
	struct evidence *evidence = xcalloc(vip->n_backends + 1, sizeof(*evidence));

	for (size_t i = 0; i < vip->n_backends; i++) {
		const struct node_health *h = array_find(healths, n_healths, sizeof(*healths),
			&vip->backends[i].agent, array_cmp_address);

		if (places && i + PLACES_AHEAD < vip->n_backends)
			__builtin_prefetch(&places[i + PLACES_AHEAD]->state);
		if (places)
			evidence[i] = (struct evidence){.port = (enum port_state)places[i]->state,
				.mapped = places[i]->mapped,
				.drained = places[i]->drained,
				.forced = places[i]->forced,
				.cut = places[i]->cut,
				.leaving = places[i]->leaving,
				.in_kernel = places[i]->in_kernel,
				.unheard = places[i]->unheard,
				.paused = places[i]->paused,
				.open = places[i]->open,
				.conduct = (enum conduct)places[i]->conduct,
				.strangers = places[i]->strangers,
				.unclear = places[i]->unclear,
				.halted = places[i]->halted,
				.unreachable = places[i]->unreachable,
				.split = places[i]->split,
				.unsure = places[i]->unreachable && !places[i]->lost};
		evidence[i].health = h ? h->health : HEALTH_UP;
		evidence[i].pause_ends = h ? h->pause_ends : 0;
		evidence[i].flapping = h ? h->flapping : 0;
		if (h && places && places[i]->ready_until)
			evidence[i].was_ready =
				places[i]->ready_until + HEALTH_PAUSE >= h->pause_ends - h->flapping;
		if (places && options_or_none(vip->backends[i].options)->prefer)
			evidence[i].nearness = nearness_of(r, &vip->backends[i]);
	}
	return evidence;
}

struct judgement *readiness_judge(const struct readiness *r, const struct vip *vip,
	const struct node_health *healths, size_t n_healths, const struct judge_options *options)
{
	AUTO_FREE struct evidence *evidence = readiness_evidence(r, vip, healths, n_healths);

	if (r && r->roles.assign && vip_options_of(vip).primary)
		r->roles.assign(r->roles.userdata, vip, evidence);
	return judge_vip(vip, evidence, options);
}

struct failed_peers readiness_peers(
	const struct readiness *r, const struct vip *vip, const struct vip_backend *backend)
{
	struct failed_peers peers = {0};
	const struct ports *ports;
	const struct place *p;

	if (!r || !r->table)
		return peers;
	p = places_of(r, vip)[backend - vip->backends];
	ports = p->told && vip->key.protocol == IPPROTO_TCP ? listen_to(r, p->host).ports : NULL;
	peers.excused = p->conduct != CONDUCT_UNANSWERED && p->conduct != CONDUCT_MUTE &&
			p->conduct != CONDUCT_RESETS;
	for (size_t i = 0; ports && i < ports->n_peers && peers.n < CLIENTS_MAX; i++)
		if (ports->peers[i].task == p->task && ports->peers[i].port == backend->port)
			peers.list[peers.n++] = ports->peers[i].address;
	peers.n = addresses_sort(peers.list, peers.n);
	return peers;
}

bool readiness_take_untold_changed(struct readiness *r)
{
	bool changed = r->untold_changed;

	r->untold_changed = false;
	return changed;
}

void readiness_each_untold(
	const struct readiness *r, size_t max, untold_visitor *visit, void *userdata)
{
	for (const struct host *h = r->untold; h && max; h = h->next)
		for (const struct place *p = h->places; p && max; p = p->next)
			if (!is_elsewhere(backend_of(r, p))) {
				visit(userdata, vip_of(r, p), backend_of(r, p));
				max--;
			}
}

void readiness_each_untold_of(const struct readiness *r, const struct service_key *keys, size_t n,
	untold_visitor *visit, void *userdata)
{
	for (const struct vip_table *t = r->table; t; t = t->pools)
		for (size_t i = 0; i < t->n_vips; i++) {
			const struct vip *vip = &t->vips[i];
			bool asked = array_find(keys, n, sizeof(*keys), &vip->key, array_cmp_service);

			for (size_t k = 0; (asked || t->n_kept[KEPT_UNREACHABLE]) && k < vip->n_backends; k++) {
				const struct vip_backend *b = &vip->backends[k];

				if ((asked || b->kept >= KEPT_UNREACHABLE) && !is_elsewhere(b) &&
					places_of(r, vip)[k]->host->untold)
					visit(userdata, vip, b);
			}
		}
}

void readiness_count(const struct readiness *r, size_t ret_counts[_PORT_STATE_N])
{
	memset(ret_counts, 0, _PORT_STATE_N * sizeof(*ret_counts));
	for (size_t i = 0; i < r->vips.n; i++)
		for (size_t k = 0; k < r->table->vips[i].n_backends; k++)
			ret_counts[answer_of(r->vips.list[i]->places[k]).state]++;
}

void readiness_each_backend(const struct readiness *r, const struct ip_addr *agent,
	void (*visit)(void *userdata, uint8_t protocol, const struct vip_backend *b),
	void *userdata)
{
	const struct host *h = find_host(r, agent);

	for (const struct place *p = h ? h->places : NULL; p; p = p->next)
		visit(userdata, vip_of(r, p)->key.protocol, backend_of(r, p));
}

void readiness_add_vips_of(const struct readiness *r, const struct ip_addr *agent,
	struct service_key **list, size_t *n)
{
	const struct host *h = find_host(r, agent);

	for (const struct place *p = h ? h->places : NULL; p; p = p->next)
		if (!p->row->of_pool)
			*ARRAY_ADD(*list, *n) = vip_of(r, p)->key;
}

static int cmp_place(const void *pa, const void *pb)
{
	const struct place *a = *(struct place *const *)pa, *b = *(struct place *const *)pb;

	return COMPARE(a->row->vip, b->row->vip) ?: COMPARE(a->at, b->at);
}

void readiness_each_drained(const struct readiness *r,
	void (*visit)(void *userdata, const struct vip *vip, const struct vip_backend *b),
	void *userdata)
{
	AUTO_FREE const struct place **list = NULL;
	uint64_t node;
	size_t n = 0;

	if (!r->maintenance || !maintenance_node(r->maintenance, 0, &node))
		return;
	for (const struct host *h = r->hosts; h; h = h->hh.next)
		for (const struct place *p = h->places; h->has_drained && p; p = p->next)
			if (p->drained && !p->row->of_pool)
				*ARRAY_ADD(list, n) = p;
	array_sort_unique(list, n, sizeof(*list), cmp_place);
	for (size_t i = 0; i < n; i++)
		visit(userdata, vip_of(r, list[i]), backend_of(r, list[i]));
}
