/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "primary_promises.h"

#include <sys/param.h>

#define FOLLOWS_WITHIN (2 * SECOND)
/* This long after a disturbance, the last delayed message has arrived and the nodes agree again. */
#define CALM_AFTER (LATE_MAX + 2 * SECOND)
/* If a database's health check cannot answer "standby", this many failures in a row mark the server as a standby. The
 * numbers are copied from the manual, not from the code under test. */
#define FAILURES 3
#define FAILURES_AFTER_BOOT 60
/* If a second primary passes this many health checks while the current one still works, vipd may refuse to fail over to
 * it without an operator's command. */
#define PASSES_BESIDE 60
/* A position is safe when the holder has passed for this long since: a minute, and the time of a check. */
#define SAFE_AFTER (62 * SECOND)

const char *const promises_limits[N_LIMITS] = {
	[LIMIT_NOT_HEARD] = "a node that has not heard of a move acts on the record that it has",
	[LIMIT_EARLY_COMMAND] =
		"a command on a node that has not heard of the last move may have no effect",
	[LIMIT_NOT_STORED] = "a power cut undoes what a node has neither stored nor told",
	[LIMIT_BETWEEN_CHECKS] =
		"a node learns of a restart, a promotion or a demotion only at its next check",
	[LIMIT_NOT_SEEN_BESIDE] =
		"with an arbiter or no word, a restart is barred only beside the holder",
	[LIMIT_LOOKS_LIKE_STANDBY] =
		"without the word, a server that listens and fails looks like a standby",
	[LIMIT_NOT_SEEN_AS_STANDBY] =
		"a server that its node has not seen as a standby may need the operator",
	[LIMIT_LONG_BESIDE] =
		"a server that has passed beside the holder for a minute needs the operator",
	[LIMIT_NO_VIPD] =
		"a server without vipd takes no name, and its last result holds while it listens",
	[LIMIT_LAPSED] = "a pass without vipd ends when either host has been down",
	[LIMIT_FULL] = "a server whose check cannot tell takes no name, and its last pass holds",
	[LIMIT_TWO_PRIMARIES] = "vipd does not choose between two primaries that are not barred",
	[LIMIT_TIE] =
		"two servers that got the name in the same term need a demotion or the operator",
	[LIMIT_JUST_STARTED] =
		"a node that has started waits up to 30 s for the others and the holder",
	[LIMIT_CUT_OFF] = "a node that is cut off takes no name",
	[LIMIT_OTHER_DATABASE] =
		"a holder with another database than a second server may need the operator",
	[LIMIT_NO_COPY] = "a holder's new database counts if no server shows the former one",
	[LIMIT_OLDER_DATA] = "a holder that was given older data may need the operator",
	[LIMIT_ALONE] = "a holder's older data counts if the name has no other server",
};

void promises_break(struct world *w, int node, const char *promise)
{
	if (w->promises->broken)
		return;
	w->promises->broken = promise;
	w->promises->broken_by = node;
}

static bool excuse(const struct world *w, enum limit limit, bool applies)
{
	w->promises->limits |= (unsigned int)applies << limit;
	return applies;
}

bool promises_is_calm(const struct world *w)
{
	return w->now >= w->promises->disturbed_at + CALM_AFTER;
}

static int last_turn(const struct news *news)
{
	return MAX(news->turn[0], MAX(news->turn[1], news->turn[2]));
}

static bool holds(const struct news *news, int server)
{
	return news->turn[server] > news->barred_in[server] &&
	       news->turn[server] == last_turn(news);
}

/* Returns the server that vipd has last chosen as the database's primary according to `news`, or NOBODY if there is
 * none or a tie. */
static int only_holder(const struct news *news)
{
	int found = NOBODY, n = 0;

	EACH_SERVER (s)
		if (holds(news, s)) {
			found = s;
			n++;
		}
	return n == 1 ? found : NOBODY;
}

/* Returns whether a node sees an offered server with this database. */
static bool sees_database(const struct host *h, uint64_t system_id)
{
	for (size_t i = 0; i < h->view.n; i++)
		if (system_id && h->offered[i].system_id == system_id)
			return true;
	return false;
}

/* Returns whether a node has a reason to bar a holder: that has had two volumes, and has less than before or differs from
 * another server. A node may also have heard of the holder's progress before it hears of its restart. */
static bool may_bar(const struct world *w, int node, int holder)
{
	const struct host *h = &w->hosts[node];
	const struct history *own = &w->promises->servers[holder];
	const struct primary_start *start = &h->servers[holder].start;
	uint64_t shown = h->servers[holder].system_id;

	if (start->run && h->view.n > 1 &&
		(excuse(w, LIMIT_OLDER_DATA, own->swapped && start->stored < own->most) ||
			excuse(w, LIMIT_NOT_HEARD, start->run < own->last_run)))
		return true;
	for (size_t i = 0; shown && own->swapped && i < h->view.n; i++)
		if (h->offered[i].system_id && h->offered[i].system_id != shown)
			return excuse(w, LIMIT_OTHER_DATABASE, true);
	return false;
}

static bool looks_well(const struct primary_server *s)
{
	return s->passes && !s->shaky && !s->down;
}

/* Returns whether a server's node believes that another server is the chosen primary, and is healthy. With `the_only`,
 * no further server may be tied with that one. */
static bool sees_a_holder(const struct world *w, int server, bool the_only)
{
	const struct host *h = &w->hosts[server];

	EACH_SERVER (s)
		if (s != server && looks_well(&h->servers[s]) &&
			(the_only ? only_holder(&h->news) == s : holds(&h->news, s)))
			return true;
	return false;
}

/* Returns whether a server's node believes that another server is the chosen primary, and still counts it as healthy.
 * That stays so during its first few failed checks. */
static bool sees_a_pass(const struct world *w, int server)
{
	const struct host *h = &w->hosts[server];

	EACH_SERVER (s)
		if (s != server && holds(&h->news, s) && h->servers[s].passes &&
			!h->servers[s].down)
			return true;
	return false;
}

/* Returns whether a server's node sees another server that runs as a primary, although vipd has not chosen it. As a
 * standby, `server` might replicate from that rival. */
static bool sees_a_rival(const struct world *w, int server)
{
	const struct host *h = &w->hosts[server];

	EACH_SERVER (s)
		if (w->mode == MODE_BUILT_IN && s != server && !holds(&h->news, s) &&
			h->servers[s].passes)
			return true;
	return false;
}

/* ---- what has happened ---- */

void promises_event(struct world *w, const struct event *e)
{
	const struct host *h = &w->hosts[e->who];
	bool returns = e->kind == EVENT_PAUSE && !h->paused;

	w->promises->changed_at = w->now;
	if (e->kind == EVENT_SWAP_VOLUME || e->kind == EVENT_RESTORE)
		w->promises->servers[e->who].swapped = true;
	if (e->who < N_SERVERS && (!world_is_primary(w, e->who) || h->db.fails_once))
		w->promises->servers[e->who].unwell_at = w->now;
	if (returns || e->kind >= EVENT_POWER_ALL)
		w->promises->disturbed_at = w->now;
}

/* Removes from the expected history each change of primary that no node remembers, in memory or on disk. */
static void drop_forgotten_moves(struct world *w)
{
	struct promises *p = w->promises;
	struct news left = {0};

	EACH_NODE (i)
		news_add(&left, w->hosts[i].off ? &w->versions[w->hosts[i].stored].news
						: &w->hosts[i].news);
	if (!excuse(w, LIMIT_NOT_STORED, memcmp(&left, &p->all, sizeof(left)) != 0))
		return;
	p->all = left;
	EACH_SERVER (s) {
		p->servers[s].doubted = true;
		if (p->servers[s].lost_to > last_turn(&left))
			p->servers[s].lost_to = 0;
	}
}

void promises_started(struct world *w, int node)
{
	struct promises *p = w->promises;

	p->disturbed_at = w->now;
	p->nodes[node].informed = false;
	if (node >= N_SERVERS)
		return;
	p->servers[node].n_standby = p->servers[node].n_counted = 0;
	p->servers[node].met_holder = false;
	p->servers[node].seen = p->servers[node].sampled = 0;
}

void promises_power_cut(struct world *w, int node)
{
	struct promises *p = w->promises;
	const struct host *h = &w->hosts[node];
	struct history *own = node < N_SERVERS ? &p->servers[node] : NULL;

	p->nodes[node].connected = 0;
	if (!own || !excuse(w, LIMIT_NOT_STORED, h->stored != h->document))
		return;
	if (w->now <= own->noticed_at + STORED_AFTER || h->paused)
		own->noticed_at = 0;
	own->served_id = own->had = 0;
	own->doubted = true;
}

void promises_looked(struct world *w, int node, size_t n_up)
{
	const struct host *h = &w->hosts[node];

	w->promises->nodes[node].informed |=
		(h->compared && n_up >= N_NODES / 2) || w->now >= h->started_at + START_WAIT;
}

void promises_watched(struct world *w, int node, int server, bool answers)
{
	bool *stranger = &w->promises->nodes[node].may_be_stranger[server];

	if (answers)
		*stranger = w->hosts[server].stopped &&
			    (*stranger || w->hosts[node].peers[server].n_silent >= DEAD_AFTER);
}

static void note_standby(struct promises *p, int server)
{
	struct history *own = &p->servers[server];

	own->stood_by_in = MAX(own->stood_by_in, p->all.turn[server]);
	own->yielded |= holds(&p->all, server) && only_holder(&p->all) == NOBODY;
	own->lost_to = own->noticed_at = 0;
	own->beside = false;
}

/* Counts the failed checks in a row of a server that listens. In MODE_PLAIN the check cannot answer "standby", so
 * enough failures count as that answer. */
static void count_failures(struct world *w, int server, enum answer answer)
{
	struct history *own = &w->promises->servers[server];
	const struct host *h = &w->hosts[server];

	own->n_failed = answer == ANSWER_BROKEN && h->db.socket ? own->n_failed + 1 : 0;
	if (w->mode != MODE_PLAIN || own->n_failed < FAILURES)
		return;
	own->standby_socket = h->db.socket;
	if (!own->noticed_at)
		own->beside = false;
	if (own->n_failed >= (h->passed_before ? FAILURES : FAILURES_AFTER_BOOT) &&
		sees_a_holder(w, server, false)) {
		excuse(w, LIMIT_LOOKS_LIKE_STANDBY, !world_is_standby(w, server) && own->lost_to);
		own->checked_standby = true;
	}
}

/* Counts the checks in a row that show a server as a standby. After enough of them its node must have noticed, and
 * has no more reason to keep the server from taking over. */
static void count_standby(struct world *w, int server, enum answer answer)
{
	struct history *own = &w->promises->servers[server];
	const struct host *h = &w->hosts[server];
	bool plain = w->mode == MODE_PLAIN;
	bool shows =
		world_is_standby(w, server) && answer == (plain ? ANSWER_BROKEN : ANSWER_STANDBY);
	bool counts = shows && promises_is_calm(w) && w->promises->nodes[server].informed &&
		      (plain ? sees_a_holder(w, server, true) : !sees_a_rival(w, server));

	own->n_standby = shows ? own->n_standby + 1 : 0;
	own->n_counted = counts ? own->n_counted + 1 : 0;
	if (own->n_standby >= (plain ? FAILURES : 1) || answer == ANSWER_DETACHED)
		own->seen_socket = h->db.socket;
	if (own->n_counted > (!plain ? 1 : h->passed_before ? FAILURES : FAILURES_AFTER_BOOT))
		own->doubted = false;
}

void promises_checked(struct world *w, int server, enum answer answer)
{
	struct history *own = &w->promises->servers[server];

	if (own->socket != w->hosts[server].db.socket)
		own->n_failed = own->n_standby = own->n_counted = 0;
	own->socket = w->hosts[server].db.socket;
	own->checked_standby = world_is_standby(w, server);
	own->last_run = MAX(own->last_run, w->hosts[server].result.start.run);
	own->most = MAX(own->most, w->hosts[server].data.position.stored);
	count_failures(w, server, answer);
	count_standby(w, server, answer);
}

/* Notes which database a server that passes serves as the holder. */
static void note_served(struct world *w, int server)
{
	struct history *own = &w->promises->servers[server];
	const struct host *h = &w->hosts[server];
	uint64_t shown = h->servers[server].system_id;

	if (!shown || only_holder(&h->news) != server || !w->promises->nodes[server].informed)
		return;
	if (primary_standing(&h->record, &h->view, &h->servers[server].id) == STANDING_LACKS_DATA)
		return; /* It serves nobody. */
	if (own->served_in == h->news.turn[server] &&
		!excuse(w, LIMIT_NO_COPY,
			own->served_id && h->view.waited && !sees_database(h, own->served_id)))
		return;
	own->served_id = shown;
	own->served_in = h->news.turn[server];
}

/* Returns whether a server has restarted with less than it has had as the holder in the last turn that `h` knows. */
static bool shows_older_data(const struct world *w, const struct host *h, int server)
{
	const struct history *own = &w->promises->servers[server];
	const struct primary_start *start = &h->servers[server].start;

	return own->had_in == last_turn(&h->news) && start->run > own->had_run &&
	       start->stored < own->had;
}

/* Notes how far a holder has come for sure: to its position at the first pass of a run, at its last pass before it has
 * stopped, and a minute ago. */
static void note_position(struct world *w, int server)
{
	struct history *own = &w->promises->servers[server];
	const struct host *h = &w->hosts[server];
	uint64_t position = h->server.watch.last.position.stored;

	if (only_holder(&h->news) != server || !w->promises->nodes[server].informed)
		return;
	if (own->had_in != h->news.turn[server] || excuse(w, LIMIT_ALONE, h->view.n == 1))
		own->had = own->had_run = own->seen = own->sampled = 0;
	own->had_in = h->news.turn[server];
	if (h->view.n == 1 || may_bar(w, server, server))
		return;
	if (!position || !h->servers[server].passes) {
		own->had = MAX(own->had, own->seen);
		return;
	}
	own->seen = position;
	if (own->had_run != h->server.watch.last.run) {
		own->had_run = h->server.watch.last.run;
		own->had = position;
	} else if (own->sampled && w->now < own->sampled_at + SAFE_AFTER) {
		return;
	}
	own->had = MAX(own->had, own->sampled);
	own->sampled = position;
	own->sampled_at = w->now;
}

/* Returns whether a server's node has barred it for a lack of data, and knows of no later holder. */
static bool awaits_database(const struct world *w, int server)
{
	const struct news *news = &w->hosts[server].news;

	return news->barred_in[server] && news->barred_in[server] == last_turn(news);
}

void promises_resigned(struct world *w, int server)
{
	struct host *h = &w->hosts[server];

	if (only_holder(&h->news) != server && h->server.watch.last.answer != ANSWER_PASSES)
		return; /* A standby has given way in a tie. */
	if (!may_bar(w, server, server))
		promises_break(w, server, "4: a holder is barred although it has all its data");
	/* Any other server of that turn has given way before. */
	EACH_SERVER (s)
		if (holds(&h->news, s))
			h->news.barred_in[s] = h->news.turn[s];
	news_add(&w->promises->all, &h->news);
	w->promises->servers[server].doubted = true;
}

void promises_before_step(struct world *w, int server)
{
	struct history *own = &w->promises->servers[server];
	const struct host *h = &w->hosts[server];

	own->met_holder |= sees_a_holder(w, server, false);
	if (own->checked_standby)
		note_standby(w->promises, server);
	note_position(w, server);
	if (w->mode == MODE_ANY || h->server.watch.last.answer != ANSWER_PASSES)
		return;
	note_served(w, server);
	/* A node that has missed a move takes its own server for the holder, and so has nobody to wait for. */
	own->met_holder |=
		excuse(w, LIMIT_NOT_HEARD, h->uses == server && !holds(&w->promises->all, server));
	if (own->seen_socket != own->socket &&
		(sees_a_holder(w, server, false) ||
			(w->mode == MODE_BUILT_IN && last_turn(&h->news) &&
				!holds(&h->news, server))))
		own->doubted = true;
	if (w->mode != MODE_ELECTED && h->server.watch.n_doubled >= PASSES_BESIDE)
		own->doubted = excuse(w, LIMIT_LONG_BESIDE, true);
	if (own->seen_socket != own->socket && sees_a_pass(w, server))
		/* Postpone this server's deadline for taking over. The current primary counts as healthy until its
		 * third failed check. */
		own->due_at = w->now + FOLLOWS_WITHIN;
	if (own->beside && !own->noticed_at && own->socket == h->db.socket &&
		w->promises->nodes[server].informed && sees_a_holder(w, server, true))
		own->noticed_at = w->now;
}

static void follow_database(struct world *w, int server)
{
	struct promises *p = w->promises;
	struct history *own = &p->servers[server];
	const struct database *db = &w->hosts[server].db;
	int holder = only_holder(&p->all);

	if (!world_is_primary(w, server) || db->full || db->fails_once)
		own->unwell_at = w->now;
	if (w->now == db->answers_at || w->now == db->listens_at ||
		(db->fails_once && host_runs_vipd(&w->hosts[server])))
		p->changed_at = w->now;
	if (w->now == w->hosts[server].started_at + START_WAIT)
		own->due_at = w->now + FOLLOWS_WITHIN;
	if (world_is_standby(w, server)) {
		own->standby_socket = db->socket;
		note_standby(p, server);
	} else if (world_is_primary(w, server) && own->standby_socket != db->socket &&
		   holder != NOBODY && holder != server && world_is_primary(w, holder) &&
		   !own->lost_to) {
		own->beside = true;
	}
}

static void move_name(struct world *w, int server, int node)
{
	struct promises *p = w->promises;
	struct news *news = &w->hosts[node].news;
	const struct news before = p->all;
	int turn = last_turn(news) + 1;

	news->turn[server] = turn;
	p->all.turn[server] = MAX(p->all.turn[server], turn);
	p->servers[server].lost_to = p->servers[server].noticed_at = 0;
	p->servers[server].beside = p->servers[server].yielded = false;
	p->servers[server].doubted = turn <= last_turn(&before);
	EACH_SERVER (s) {
		p->servers[s].n_counted = 0;
		if (s == server || !holds(&before, s))
			continue;
		p->servers[s].doubted = true;
		if (!holds(&p->all, s) && !p->servers[s].yielded)
			p->servers[s].lost_to = turn;
	}
}

void promises_named(struct world *w, int server, int node)
{
	struct history *own = &w->promises->servers[server];

	w->promises->nodes[node].informed = true;
	move_name(w, server, node);
	own->named_in = MAX(own->named_in, w->hosts[node].news.turn[server]);
}

/* ---- which server may become the primary ---- */

static bool has_lapsed(const struct world *w, int node, int holder)
{
	return excuse(
		w, LIMIT_LAPSED, w->hosts[holder].stopped && w->hosts[node].peers[holder].lapsed);
}

/* Returns whether a server whose vipd has just started must wait for the last chosen primary instead of taking over.
 * After a power cut of all hosts, that primary may only be slower to boot. */
static bool must_wait(const struct world *w, int server)
{
	const struct history *own = &w->promises->servers[server];
	const struct host *h = &w->hosts[server];
	int holder = only_holder(&h->news);

	return holder != NOBODY && holder != server && w->now < h->started_at + START_WAIT &&
	       (h->servers[holder].unknown ||
		       (own->standby_socket != own->socket && !own->met_holder));
}

static void check_never_back(struct world *w, int server)
{
	const struct history *own = &w->promises->servers[server];
	const struct news *news = &w->hosts[server].news;

	if (own->lost_to && !excuse(w, LIMIT_NOT_HEARD,
				    last_turn(news) < own->lost_to ||
					    news->turn[server] < w->promises->all.turn[server]))
		promises_break(w, server, "1: a server that has lost the name takes it back");
	if (w->mode == MODE_BUILT_IN && own->seen_socket != own->socket && last_turn(news) &&
		!news->turn[server])
		promises_break(w, server, "1: a server takes the name although nobody promoted it");
	if (awaits_database(w, server) && own->served_id && own->served_in == last_turn(news) &&
		own->stood_by_in < own->served_in &&
		w->hosts[server].result.system_id != own->served_id)
		promises_break(w, server, "1: a server takes the name back with another database");
	if (awaits_database(w, server) && own->stood_by_in < own->had_in &&
		shows_older_data(w, &w->hosts[server], server))
		promises_break(w, server, "1: a server takes the name back with older data");
	if (must_wait(w, server))
		promises_break(
			w, server, "1: a node that has started does not wait for the holder");
	if (own->beside &&
		!excuse(w, LIMIT_BETWEEN_CHECKS,
			!own->noticed_at && own->socket != w->hosts[server].db.socket) &&
		!excuse(w, LIMIT_NOT_SEEN_BESIDE,
			!own->noticed_at &&
				!(only_holder(news) != NOBODY && sees_a_pass(w, server))))
		promises_break(w, server,
			"1: a server that restarted as a primary beside the holder takes the name");
}

/* Returns whether `holder` is a healthy primary, and has been for so long that the node of `server` must know it. */
static bool knows_holder_is_well(const struct world *w, int server, int holder)
{
	const struct host *own = &w->hosts[server], *h = &w->hosts[holder];
	const struct result *told = &own->peers[holder].result;

	/* Nothing checks `holder` while its vipd is stopped. So if a failover tool (MODE_ELECTED) elects `server`, that
	 * overrides the last result of `holder`. */
	if (w->mode == MODE_ELECTED && h->stopped)
		return false;
	return promises_is_calm(w) && holds(&own->news, holder) &&
	       w->now > w->promises->servers[holder].unwell_at + CALM_AFTER &&
	       !has_lapsed(w, server, holder) && !may_bar(w, server, holder) &&
	       !excuse(w, LIMIT_NO_VIPD, h->stopped && (!told->passes || told->shaky));
}

void promises_taken(struct world *w, int server)
{
	const struct promises *p = w->promises;
	int holder = only_holder(&p->all);

	if (w->mode != MODE_ANY)
		check_never_back(w, server);
	if (!p->nodes[server].informed)
		promises_break(
			w, server, "1: a node takes the name before it has heard the others");
	if (w->side == 1U << server || (w->side ^ 1U << server) == (1U << N_NODES) - 1)
		promises_break(w, server, "4: a node that is cut off takes the name");
	if (holder != NOBODY && holder != server && knows_holder_is_well(w, server, holder))
		promises_break(w, server, "4: a server takes the name from a holder that is well");
	move_name(w, server, server);
}

/* ---- which server a node may use ---- */

static void check_use(struct world *w, int node, int server)
{
	const struct promises *p = w->promises;
	const struct host *h = &w->hosts[node];

	if (!h->servers[server].passes)
		promises_break(w, node, "2: a node uses a server that does not pass");
	if (!p->nodes[node].informed) {
		if (server != h->uses)
			promises_break(w, node,
				"1: a node trusts its stored record before it has heard the "
				"others");
		return;
	}
	if (!holds(&h->news, server))
		promises_break(w, node,
			"1: a node uses a server that has not got the name, or has lost it");
	excuse(w, LIMIT_NOT_HEARD, !holds(&p->all, server) && !promises_is_calm(w));
	EACH_SERVER (s) {
		if (s == server || w->mode == MODE_ANY)
			continue;
		if (holds(&h->news, s) && p->servers[s].stood_by_in < h->news.turn[s] &&
			!excuse(w, LIMIT_EARLY_COMMAND, p->servers[s].named_in >= h->news.turn[s]))
			promises_break(w, node,
				"2: a node chooses between two servers with the same term");
		if (h->servers[server].stale && !h->servers[server].down &&
			looks_well(&h->servers[s]) && !h->servers[s].stale && promises_is_calm(w) &&
			!p->servers[s].doubted && !holds(&h->news, s))
			promises_break(w, node,
				"5: a node uses a holder without vipd beside a promoted server");
	}
}

static bool sees_another(const struct host *h, int server)
{
	EACH_SERVER (s)
		if (s != server && h->servers[s].passes)
			return true;
	return false;
}

void promises_decided(struct world *w, int node, const enum role *roles)
{
	struct promises *p = w->promises;
	const struct host *h = &w->hosts[node];
	int holder = only_holder(&h->news), n_used = 0;
	int connected = p->nodes[node].connected - 1;

	if (holder != NOBODY && holder == connected && roles[holder] > ROLE_PRIMARY &&
		!may_bar(w, node, holder))
		promises_break(w, node, "4: the holder's connections are cut");
	if (holder != NOBODY && p->nodes[node].informed && h->servers[holder].passes &&
		roles[holder] != ROLE_PRIMARY && !may_bar(w, node, holder) &&
		!(h->servers[holder].stale && sees_another(h, holder)))
		promises_break(w, node, "4: a holder that still passes is not used");
	if (connected != NOBODY && p->nodes[node].informed && !holds(&h->news, connected) &&
		last_turn(&h->news) && roles[connected] <= ROLE_PRIMARY)
		promises_break(w, node, "2: the connections to a former holder stay open");
	if (connected != NOBODY && roles[connected] > ROLE_PRIMARY)
		p->nodes[node].connected = 0;
	EACH_SERVER (s)
		if (roles[s] == ROLE_PRIMARY) {
			check_use(w, node, s);
			p->nodes[node].connected = s + 1;
			n_used++;
		}
	if (n_used > 1)
		promises_break(w, node, "2: a node uses two servers");
}

static bool is_serving(const struct world *w, int node)
{
	return host_runs_vipd(&w->hosts[node]) && w->promises->nodes[node].informed &&
	       w->hosts[node].uses != NOBODY;
}

static void check_one_server(struct world *w)
{
	EACH_NODE (a)
		for (int b = 0; b < a; b++) {
			const struct host *x = &w->hosts[a], *y = &w->hosts[b];

			if (x->uses != y->uses && is_serving(w, a) && is_serving(w, b) &&
				x->document == y->document && x->write_at == NEVER &&
				y->write_at == NEVER)
				promises_break(
					w, a, "2: nodes that have heard the same use two servers");
		}
}

/* Checks that no node uses a server whose host has left the cluster, or is back from a long silence without its vipd.
 * Another machine may have its address. */
static void check_no_stranger(struct world *w)
{
	EACH_NODE (i) {
		const struct host *h = &w->hosts[i];

		if (is_serving(w, i) && !h->view.cut_off &&
			h->peers[h->uses].n_silent >= LEFT_AFTER)
			promises_break(w, i, "4: a node uses a server whose host has left");
		if (is_serving(w, i) && w->promises->nodes[i].may_be_stranger[h->uses])
			promises_break(w, i,
				"4: a node uses a server whose host is back without its vipd");
	}
}

/* Checks that no node uses a holder that shows older data than it has served, or another database while some server shows
 * the former one. */
static void check_same_data(struct world *w, int node)
{
	const struct host *h = &w->hosts[node];
	const struct history *used = &w->promises->servers[h->uses];
	uint64_t shown = h->servers[h->uses].system_id;

	if (shown && shown != used->served_id && used->served_in == last_turn(&h->news) &&
		sees_database(h, used->served_id) &&
		!excuse(w, LIMIT_NOT_HEARD, h->document != w->hosts[h->uses].document))
		promises_break(w, node,
			"1: a node uses a holder that has come back with another database");
	if (shows_older_data(w, h, h->uses) && !excuse(w, LIMIT_ALONE, h->view.n == 1) &&
		!excuse(w, LIMIT_NOT_HEARD, h->document != w->hosts[h->uses].document))
		promises_break(
			w, node, "1: a node uses a holder that has come back with older data");
}

/* ---- when clients must reach a primary ---- */

static bool is_surely_barred(const struct world *w, int server)
{
	const struct history *own = &w->promises->servers[server];
	const struct news *news = &w->hosts[server].news;

	return w->mode != MODE_ANY && host_runs_vipd(&w->hosts[server]) &&
	       ((own->lost_to && news->turn[server] == w->promises->all.turn[server] &&
			!holds(news, server)) ||
		       own->noticed_at);
}

/* Returns whether a server's node has seen it as a standby with the same listening socket. Then a promotion has made it
 * a primary, not a restart. Always true in MODE_ANY, where each server may serve as the primary without a promotion. */
static bool was_promoted(const struct world *w, int server)
{
	return w->mode == MODE_ANY ||
	       w->promises->servers[server].seen_socket == w->hosts[server].db.socket;
}

static bool still_waits(const struct world *w, int server)
{
	const struct host *h = &w->hosts[server];
	bool waits = !w->promises->nodes[server].informed;

	if (w->now >= h->started_at + START_WAIT)
		return false;
	EACH_SERVER (s)
		waits |= s != server && holds(&h->news, s) && h->servers[s].unknown;
	return waits || !was_promoted(w, server);
}

/* Returns whether `other` is a valid reason why vipd does not choose `server` as the database's primary. */
static bool is_in_the_way(const struct world *w, int other, int server)
{
	const struct host *h = &w->hosts[other], *own = &w->hosts[server];
	bool tied = w->mode != MODE_ANY && holds(&own->news, other) &&
		    only_holder(&own->news) == NOBODY;

	if (excuse(w, LIMIT_TIE, tied && w->promises->servers[other].doubted))
		return true;
	if (!host_is_alive(h) || !h->db.socket || is_surely_barred(w, other))
		return false;
	/* In MODE_ANY, the first healthy server takes over, so `server` waits for those with lower numbers. One of them
	 * may do nothing, because it still sees `other` pass its check. */
	if (w->mode == MODE_ANY && holds(&own->news, other) && has_lapsed(w, server, other))
		EACH_SERVER (s)
			if (s < server && s != other && w->hosts[s].servers[other].passes)
				return true;
	return excuse(w, LIMIT_NO_VIPD,
		       h->stopped && own->servers[other].passes &&
			       (w->mode != MODE_ANY || holds(&own->news, other))) ||
	       excuse(w, LIMIT_FULL, h->db.full && h->result.passes) ||
	       (w->mode == MODE_ANY ? excuse(w, LIMIT_JUST_STARTED,
					      other < server && h->result.passes &&
						      still_waits(w, other))
				    : excuse(w, LIMIT_TWO_PRIMARIES, world_is_primary(w, other)));
}

/* Returns whether a server was barred for a lack of data, and has all of it again. */
static bool has_database_back(const struct world *w, int server)
{
	const struct history *own = &w->promises->servers[server];
	const struct host *h = &w->hosts[server];

	EACH_SERVER (s)
		if (s != server && h->news.turn[s] == h->news.turn[server])
			return false;
	return awaits_database(w, server) && own->served_in == h->news.turn[server] &&
	       h->data.system_id == own->served_id && h->result.start.stored >= own->most;
}

/* Returns whether vipd must send the database's clients to `server`: it runs as a primary, and no known limit of vipd
 * applies. In MODE_ANY, another primary will do as well. */
static bool is_due(const struct world *w, int server)
{
	const struct host *h = &w->hosts[server];
	bool has_it = only_holder(&h->news) == server;

	if (!world_is_primary(w, server) || is_surely_barred(w, server) ||
		excuse(w, LIMIT_NO_VIPD, h->stopped) || excuse(w, LIMIT_FULL, h->db.full) ||
		excuse(w, LIMIT_CUT_OFF, h->view.cut_off))
		return false;
	if (has_it)
		return !excuse(w, LIMIT_JUST_STARTED, !w->promises->nodes[server].informed);
	EACH_SERVER (s)
		if (s != server && is_in_the_way(w, s, server))
			return false;
	if (has_database_back(w, server))
		return !excuse(w, LIMIT_JUST_STARTED, !w->promises->nodes[server].informed);
	return !excuse(w, LIMIT_JUST_STARTED, still_waits(w, server)) &&
	       !excuse(w, LIMIT_NOT_SEEN_AS_STANDBY,
		       w->mode != MODE_ANY && w->promises->servers[server].doubted);
}

static int time_allowed(const struct world *w)
{
	int more = 0;

	EACH_SERVER (s)
		if (!host_is_alive(&w->hosts[s]))
			more = MAX(more, DOWN_AFTER);
		else if (w->mode == MODE_ANY && (!world_answers(w, s) || w->hosts[s].db.full))
			/* Allow time for more checks, because vipd gives up a server only at its third failed one. */
			more = MAX(more, (FAILURES - 1) * SECOND);
	return FOLLOWS_WITHIN + more;
}

static bool has_followed(const struct world *w, int node, int server)
{
	const struct host *h = &w->hosts[node];

	if (h->uses == server ||
		(w->mode == MODE_ANY && h->uses != NOBODY && world_is_primary(w, h->uses)))
		return true;
	EACH_SERVER (s)
		if (holds(&h->news, s) && w->mode == MODE_ANY && has_lapsed(w, node, s))
			return true;
	return excuse(w, LIMIT_JUST_STARTED, !w->promises->nodes[node].informed);
}

static void check_followed(struct world *w)
{
	struct promises *p = w->promises;

	if (!promises_is_calm(w) || w->now < p->changed_at + time_allowed(w))
		return;
	EACH_SERVER (s) {
		if (!is_due(w, s))
			p->servers[s].due_at = w->now + FOLLOWS_WITHIN;
		if (w->now < p->servers[s].due_at)
			continue;
		EACH_NODE (i)
			if (host_runs_vipd(&w->hosts[i]) && !has_followed(w, i, s))
				promises_break(
					w, i, "3: a node has not followed the primary in time");
	}
}

void promises_ticked(struct world *w)
{
	drop_forgotten_moves(w);
	if (w->rough || w->side)
		w->promises->disturbed_at = w->now;
	EACH_SERVER (s)
		follow_database(w, s);
	check_one_server(w);
	check_no_stranger(w);
	EACH_NODE (i)
		if (is_serving(w, i))
			check_same_data(w, i);
	check_followed(w);
}
