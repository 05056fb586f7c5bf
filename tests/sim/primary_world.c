/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "primary_world.h"

#include <sys/param.h>

#include "agent/base/array.h"
#include "primary_promises.h"

#define RESTART_TAKES 2
#define RECOVERY_TAKES (8 * SECOND)
#define BOOT_TAKES (2 * SECOND)
/* The kernel writes a log that the database does not sync to the disk after this time. */
#define SYNC_EVERY (30 * SECOND)
/* The positions of the first database, of its backup, and of one that was made anew and filled. */
#define FIRST_POSITION 1000
#define BACKUP_POSITION 990
#define FILLED_POSITION 2000

static struct service_key id_of(int server)
{
	return (struct service_key){{AF_INET, {10, 0, 0, (uint8_t)(server + 1)}}, 5432};
}

static int draw(struct world *w, int n)
{
	return rand_r(&w->random) % n;
}

static bool reaches(const struct world *w, int from, int to)
{
	/* NOLINTNEXTLINE(clang-analyzer-core.BitwiseShift): no node has a negative number */
	return host_is_alive(&w->hosts[to]) && (w->side >> from & 1) == (w->side >> to & 1);
}

/* ---- the document and the results ---- */

static void send_to(struct world *w, int from, int to)
{
	struct message *m;

	if (from == to || !reaches(w, from, to) || (w->rough && draw(w, 3) == 0))
		return;
	m = ARRAY_ADD(w->messages, w->n_messages);
	*m = (struct message){
		w->now + 1 + (w->rough ? draw(w, LATE_MAX) : 0), from, to, w->hosts[from].document};
	EACH_SERVER (s)
		m->results[s] = w->hosts[from].peers[s].result;
}

static void send_to_all(struct world *w, int from)
{
	EACH_NODE (to)
		send_to(w, from, to);
}

static void set_document(struct world *w, struct host *h, int document)
{
	h->document = document;
	h->store_at = MIN(h->store_at, w->now + STORED_AFTER);
	h->write_at = NEVER;
	h->changed = true;
}

static void write_record(struct world *w, int node)
{
	struct host *h = &w->hosts[node];
	struct version v = {w->versions[h->document].number + 1, node, h->record.n,
		.database = h->record.database, .progress = h->record.progress, .news = h->news};

	for (size_t i = 0; i < v.n; i++)
		v.entries[i] = h->record.entries[i];
	*ARRAY_ADD(w->versions, w->n_versions) = v;
	set_document(w, h, (int)w->n_versions - 1);
	send_to_all(w, node);
}

static void take_document(struct world *w, struct host *h, int document)
{
	struct version *v = &w->versions[document];
	struct primary_record told = {0};

	set_document(w, h, document);
	primary_record_merge(&told, &(struct primary_record){v->n, v->entries,
					    .database = v->database, .progress = v->progress});
	primary_record_merge(&h->record, &told);
	if (primary_record_merge(&told, &h->record))
		h->write_at = w->now + draw(w, 2);
	primary_record_done(&told);
	news_add(&h->news, &v->news);
}

/* Returns whether version `a` of the shared document replaces version `b`: the last writer wins. */
static bool is_newer(const struct world *w, int a, int b)
{
	const struct version *x = &w->versions[a], *y = &w->versions[b];

	return (COMPARE(x->number, y->number) ?: COMPARE(x->author, y->author) ?: COMPARE(a, b)) > 0;
}

static void receive(struct world *w, const struct message *m)
{
	struct host *h = &w->hosts[m->to];

	if (!host_runs_vipd(h) || !reaches(w, m->from, m->to))
		return;
	h->compared = true;
	if (is_newer(w, m->document, h->document))
		take_document(w, h, m->document);
	EACH_SERVER (s)
		if (s != m->to && m->results[s].serial > h->peers[s].result.serial)
			h->peers[s].result = m->results[s];
}

static void deliver(struct world *w)
{
	size_t n_kept = 0;

	for (size_t i = 0; i < w->n_messages; i++)
		if (w->messages[i].due <= w->now)
			receive(w, &w->messages[i]);
		else
			w->messages[n_kept++] = w->messages[i];
	w->n_messages = n_kept;
}

/* Models anti-entropy: node `from` sends its state to each running node that may lack a part of it. */
static void repair(struct world *w, int from)
{
	const struct host *h = &w->hosts[from];

	EACH_NODE (to) {
		const struct host *other = &w->hosts[to];
		bool lacks = !other->compared || other->document != h->document;

		EACH_SERVER (s)
			lacks |= h->peers[s].result.serial > other->peers[s].result.serial;
		if (lacks && host_runs_vipd(other))
			send_to(w, from, to);
	}
}

/* ---- what a node sees ---- */

static void watch_peer(struct world *w, int node, int server)
{
	struct peer *p = &w->hosts[node].peers[server];
	const struct host *other = &w->hosts[server];
	bool answers = reaches(w, node, server), up = answers && !other->stopped;

	/* A node that is cut off has not seen the host die, but knows for how long it was silent. */
	p->died |= answers && !up && p->n_silent >= DEAD_AFTER;
	promises_watched(w, node, server, answers);
	p->n_silent = answers ? 0 : p->n_silent + 1;
	p->n_unwatched = up ? 0 : p->n_unwatched + 1;
	p->known |= up;
	if (answers && (!w->rough || node == server || draw(w, SECOND) == 0))
		p->closed = !other->db.socket;
	if (up && p->result.run == other->run)
		p->fell = p->died = p->lapsed = false;
}

static struct primary_server describe(struct host *h, int server, bool cut_off)
{
	struct peer *p = &h->peers[server];
	bool down = p->n_silent >= DOWN_AFTER && !cut_off;

	p->fell |= down;
	p->died |= down && p->n_silent >= DEAD_AFTER;
	/* Discard the last passed check of a returning host that has probably rebooted: it was silent for DEAD_AFTER,
	 * or it was down and its port is now closed. */
	p->lapsed |= !p->n_silent && (p->died || (p->fell && p->closed));
	p->lapsed |= down && p->n_silent >= LEFT_AFTER;
	return (struct primary_server){.id = h->servers[server].id,
		.passes = p->result.passes && !p->closed && !p->lapsed,
		.closed = p->closed,
		.shaky = p->result.shaky,
		.down = down,
		.unknown = !p->known && !p->result.withdrawn,
		.unwatched = !p->known || p->n_unwatched >= SECOND,
		.stale = p->n_unwatched >= STALE_AFTER,
		.in_kernel = !h->heard && h->uses == server,
		.system_id = p->result.system_id,
		.start = p->result.start};
}

static bool is_same(const struct primary_server *a, const struct primary_server *b)
{
	return a->passes == b->passes && a->shaky == b->shaky && a->down == b->down &&
	       a->unknown == b->unknown && a->unwatched == b->unwatched && a->stale == b->stale &&
	       a->in_kernel == b->in_kernel && a->system_id == b->system_id &&
	       a->start.run == b->start.run;
}

/* Returns what host `h` knows of a server, or NULL if `h` has heard that the server's service is withdrawn. */
static const struct primary_server *in_view(const struct host *h, int server)
{
	for (size_t i = 0; i < h->view.n; i++)
		if (service_key_equal(&h->offered[i].id, &h->servers[server].id))
			return &h->offered[i];
	return NULL;
}

static void look(struct world *w, int node)
{
	struct host *h = &w->hosts[node];
	bool waited = w->now >= h->started_at + START_WAIT, cut_off;
	size_t n_hosts = 0, n_up = 0, n_offered = h->view.n;

	EACH_NODE (i)
		if (i != node && reaches(w, node, i)) {
			n_hosts++;
			n_up += !w->hosts[i].stopped;
		}
	/* A node counts as cut off if its partition has less than a third of the cluster, which is the default of the
	 * setting `minority`. */
	cut_off = 3 * (n_hosts + 1) < N_NODES;
	h->heard = h->heard || primary_has_heard(h->compared, n_up, N_NODES - 1, waited);
	h->changed |=
		h->view.heard != h->heard || h->view.waited != waited || h->view.cut_off != cut_off;
	h->view = (struct primary_view){
		0, h->offered, w->mode == MODE_ANY, h->heard, waited, cut_off};
	EACH_SERVER (s) {
		struct primary_server seen;

		watch_peer(w, node, s);
		seen = describe(h, s, cut_off);
		h->changed |= !is_same(&seen, &h->servers[s]);
		h->servers[s] = seen;
		if (!h->peers[s].result.withdrawn)
			h->offered[h->view.n++] = seen;
	}
	h->changed |= h->view.n != n_offered;
	promises_looked(w, node, n_up);
}

/* ---- what a node does ---- */

static enum answer ask_database(const struct world *w, int server)
{
	const struct database *db = &w->hosts[server].db;

	if (!world_answers(w, server) || db->fails_once)
		return ANSWER_BROKEN;
	if (db->full)
		return ANSWER_UNSURE;
	if (db->primary || w->mode == MODE_PLAIN)
		return db->primary ? ANSWER_PASSES : ANSWER_BROKEN;
	EACH_SERVER (s)
		if (world_is_primary(w, s) && reaches(w, server, s) &&
			w->hosts[s].data.system_id == w->hosts[server].data.system_id)
			return ANSWER_STANDBY;
	return w->mode == MODE_BUILT_IN ? ANSWER_DETACHED : ANSWER_STANDBY;
}

static nsec_t time_of(const struct world *w)
{
	return 3600 * NSEC_PER_SEC + (nsec_t)w->now * NSEC_PER_SEC / SECOND;
}

/* `ago` is for the beginning of an attempt that runs out of time. */
static void deliver_at(struct world *w, int node, struct instance_event e, nsec_t ago)
{
	struct host *h = &w->hosts[node];
	const unsigned int effects =
		instance_take(h->instance, &e, (struct event_time){time_of(w) - ago});

	h->must_tell |= effects & EFFECT_TELL;
	if (effects & EFFECT_ASK)
		h->check_at = w->now;
}

static void tell_instance(struct world *w, int node, struct instance_event e)
{
	deliver_at(w, node, e, 0);
}

static void read_files(struct world *w, int node, bool at_start)
{
	static const char *const checks[N_MODES] = {
		"/built-in/postgres", "/built-in/patroni", "/bin/check", "/built-in/galera"};
	struct host *h = &w->hosts[node];
	const struct offered o = {"db", "db:5432", 5432, IPPROTO_TCP, .state = OFFERED_UNTRIED,
		.options.primary = w->mode == MODE_ANY ? PRIMARY_ANY : PRIMARY_YES,
		.check = (char *)checks[w->mode]};

	h->must_tell = true;
	h->check_at = w->now;
	h->is_offered = !h->withdrawn;
	if (h->withdrawn) { /* The next offer is a new service. */
		h->passed_before = false;
		instance_free(h->instance);
		h->instance = instance_new();
		return;
	}
	tell_instance(w, node, (struct instance_event){ON_READ, .offer = &o});
	tell_instance(w, node, (struct instance_event){ON_SOCKET, .socket = h->db.socket});
	tell_instance(w, node, (struct instance_event){ON_CHECK_SET, .at_start = at_start});
}

/* Returns the answer as the database has given it. */
static enum answer run_check(struct world *w, int server)
{
	struct host *h = &w->hosts[server];
	const enum answer answer = ask_database(w, server);
	const bool hangs = answer == ANSWER_UNSURE && h->db.slow;
	struct attempt_result result = {
		hangs ? ANSWER_BROKEN : answer, answer == ANSWER_PASSES ? nullptr : "no"};

	if (w->mode == MODE_BUILT_IN && (answer == ANSWER_PASSES || answer_is_standby(answer))) {
		result.run = h->db.socket;
		result.system_id = h->data.system_id;
	}
	if (answer == ANSWER_PASSES)
		result.position = h->data.position;
	h->check_at = w->now + SECOND;
	h->db.fails_once = false;
	h->passed_before |= answer == ANSWER_PASSES;
	if (h->withdrawn)
		return answer;
	tell_instance(w, server, (struct instance_event){ON_SOCKET, .socket = h->db.socket});
	deliver_at(w, server, (struct instance_event){ON_ASKED}, hangs ? ATTEMPT_LIMIT : 0);
	tell_instance(w, server, (struct instance_event){ON_ANSWER, .answer = &result});
	return answer;
}

static void tell_result(struct world *w, int server)
{
	struct host *h = &w->hosts[server];
	struct offered o;

	if (!h->must_tell)
		return;
	h->must_tell = false;
	o = h->withdrawn ? (struct offered){} : instance_tell(h->instance);
	h->result = (struct result){h->result.serial + 1, h->run, o.state == OFFERED_PASSES,
		o.words.shaky, h->withdrawn, o.words.system_id, o.words.start};
	h->peers[server].result = h->result;
	send_to_all(w, server);
}

static void look_after_server(struct world *w, int server)
{
	struct host *h = &w->hosts[server];
	const struct ports_seen ports = {
		{h->db.socket ? SEEN_OPEN : SEEN_CLOSED}, .count_for_checks = true};
	enum answer answer = ANSWER_UNASKED;

	if (h->withdrawn == h->is_offered)
		read_files(w, server, false);
	tell_instance(w, server, (struct instance_event){ON_PORTS, .ports = ports});
	if (w->now >= h->check_at)
		answer = run_check(w, server);
	tell_result(w, server);
	look(w, server);
	if (answer != ANSWER_UNASKED)
		promises_checked(w, server, answer);
	if (in_view(h, server))
		own_server_watch(&h->server, h->instance, &h->record, &h->view, in_view(h, server),
			time_of(w));
}

static void step_own(struct world *w, int server)
{
	struct host *h = &w->hosts[server];
	uint32_t term = primary_record_term(&h->record);
	const struct service_key id = id_of(server);
	const struct primary_server *own = in_view(h, server);
	const uint64_t wall = (uint64_t)w->now / SECOND;
	bool held = primary_record_standing(&h->record, &id) == STANDING_HOLDS, wrote;

	promises_before_step(w, server);
	wrote = primary_step(&h->server.watch, &h->record, &h->view, own, wall);
	if (h->heard)
		tell_instance(w, server,
			own_server_verdict(&h->server, h->instance, &h->record, &h->view,
				&(struct primary_outcome){PRIMARY_MISSING}, own, wall));
	if (!wrote)
		return;
	if (primary_record_term(&h->record) != term)
		promises_taken(w, server);
	else if (held && primary_record_standing(&h->record, &id) != STANDING_HOLDS)
		promises_resigned(w, server);
	write_record(w, server);
}

static void decide(struct world *w, int node)
{
	struct host *h = &w->hosts[node];
	const struct primary_outcome outcome = primary_decide(&h->record, &h->view);
	enum role roles[N_SERVERS];

	EACH_SERVER (s)
		roles[s] = primary_role(
			&h->record, &h->view, &outcome, in_view(h, s) ?: &h->servers[s]);
	promises_decided(w, node, roles);
	h->changed = false;
	h->state = outcome.state;
	h->uses = NOBODY;
	EACH_SERVER (s)
		if (roles[s] == ROLE_PRIMARY)
			h->uses = s;
}

static void run_vipd(struct world *w, int node)
{
	struct host *h = &w->hosts[node];

	if (node < N_SERVERS)
		look_after_server(w, node);
	else
		look(w, node);
	if (node < N_SERVERS && in_view(h, node))
		step_own(w, node);
	if (w->now >= h->write_at)
		write_record(w, node);
	if (w->now >= h->store_at) {
		h->stored = h->document;
		h->store_at = NEVER;
	}
	if ((w->now + node) % SECOND == 0)
		repair(w, node);
	if (h->changed)
		decide(w, node);
}

/* ---- events ---- */

/* The new instance gets what the last one has told, as from the state file. */
static void renew_instance(struct world *w, int node)
{
	struct host *h = &w->hosts[node];
	struct instance *last = h->instance;
	const struct service_key id = id_of(node);

	h->instance = instance_new();
	if (h->is_offered) {
		const struct offered stored = instance_tell(last);

		tell_instance(w, node, (struct instance_event){ON_STORED, .offer = &stored});
		if (h->has_booted)
			tell_instance(w, node, (struct instance_event){ON_BOOT});
	}
	if (last)
		instance_free(last);
	h->has_booted = false;
	read_files(w, node, true);
	h->server = own_server_new(h->instance, &id, false);
}

static void start_vipd(struct world *w, int node)
{
	struct host *h = &w->hosts[node];

	h->stopped = h->compared = h->heard = false;
	h->started_at = w->now;
	h->run++;
	renew_instance(w, node);
	h->news = (struct news){0};
	primary_record_done(&h->record);
	take_document(w, h, h->stored);
	EACH_SERVER (s) {
		h->peers[s].known = h->peers[s].closed = false;
		h->peers[s].n_silent = 0;
	}
	promises_started(w, node);
}

static void restart_database(struct world *w, int server, int recovery)
{
	struct database *db = &w->hosts[server].db;

	*db = (struct database){db->primary, .listens_at = w->now + RESTART_TAKES,
		.answers_at = w->now + RESTART_TAKES + recovery};
}

static void cut_power(struct world *w, int node, int boots_at)
{
	struct host *h = &w->hosts[node];

	promises_power_cut(w, node);
	h->off = h->has_booted = true;
	h->boots_at = boots_at;
	h->paused = h->passed_before = h->result.passes = h->result.shaky = false;
	h->db.socket = h->result.system_id = 0;
	h->result.start = (struct primary_start){0};
	h->data.position.applied -= h->data.n_unsynced;
	h->data.n_unsynced = 0;
	h->uses = NOBODY;
	EACH_SERVER (s)
		h->peers[s].lapsed = true;
}

static void boot(struct world *w, int node)
{
	w->hosts[node].off = false;
	restart_database(w, node, draw(w, 2) ? draw(w, RECOVERY_TAKES) : 0);
	start_vipd(w, node);
}

static bool command(struct world *w, int server, int node)
{
	struct host *h = &w->hosts[node];
	const struct service_key id = id_of(server);

	if (!host_runs_vipd(h))
		return false;
	primary_record_give(&h->record, &id, (uint64_t)w->now / SECOND, "operator");
	h->heard = true;
	promises_named(w, server, node);
	write_record(w, node);
	return true;
}

static bool toggle_vipd(struct world *w, int node)
{
	struct host *h = &w->hosts[node];

	if (!host_is_alive(h))
		return false;
	if (h->stopped) {
		start_vipd(w, node);
	} else {
		const struct service_key id = id_of(node);

		if (primary_note_last(&h->server.watch, &h->record, &id))
			write_record(w, node);
		h->stopped = true;
		h->stored = h->document;
	}
	return true;
}

static struct volume make_volume(uint64_t system_id, uint64_t position)
{
	return (struct volume){system_id, {position, position}};
}

/* Mounts the server's former volume if it has one, and otherwise `fresh`. */
static bool swap_volume(struct world *w, int server, struct volume fresh)
{
	struct host *h = &w->hosts[server];
	const struct volume former = h->unmounted;

	if (w->mode != MODE_BUILT_IN)
		return false;
	h->unmounted = former.system_id ? (struct volume){0} : h->data;
	h->unmounted.n_unsynced = 0;
	h->data = former.system_id ? former : fresh;
	h->db.primary = true;
	restart_database(w, server, 0);
	return true;
}

static bool apply(struct world *w, const struct event *e)
{
	struct host *h = &w->hosts[e->who];

	if (e->kind <= EVENT_FULL && !host_is_alive(h))
		return false;
	switch (e->kind) {
	case EVENT_PROMOTE:
	case EVENT_DEMOTE:
		if (h->db.primary == (e->kind == EVENT_PROMOTE))
			return false;
		h->db.primary = !h->db.primary;
		break;
	case EVENT_STOP:
	case EVENT_WITHDRAW:
		h->withdrawn |= e->kind == EVENT_WITHDRAW;
		h->db = (struct database){h->db.primary, .listens_at = NEVER};
		break;
	case EVENT_RESTART_EMPTY:
		h->db.primary = true;
		restart_database(w, e->who, 0);
		break;
	case EVENT_SWAP_VOLUME:
		return swap_volume(w, e->who, make_volume(++w->n_sockets, FILLED_POSITION));
	case EVENT_RESTORE:
		return swap_volume(w, e->who, make_volume(h->data.system_id, BACKUP_POSITION));
	case EVENT_RESTART:
	case EVENT_RECOVER:
		restart_database(w, e->who, e->kind == EVENT_RECOVER ? RECOVERY_TAKES : 0);
		break;
	case EVENT_FAIL:
		h->db.fails_once = true;
		break;
	case EVENT_FULL:
		h->db.full = !h->db.full;
		h->db.slow = e->arg;
		break;
	case EVENT_COMMAND:
		return command(w, e->who, e->arg);
	case EVENT_POWER:
		if (h->off)
			boot(w, e->who);
		else
			cut_power(w, e->who, NEVER);
		break;
	case EVENT_PAUSE:
		h->paused = !h->paused && !h->off;
		return !h->off;
	case EVENT_VIPD:
		return toggle_vipd(w, e->who);
	case EVENT_POWER_ALL:
		EACH_NODE (i)
			cut_power(w, i,
				w->now + BOOT_TAKES + (i == e->who ? 0 : draw(w, 10 * SECOND)));
		break;
	case EVENT_SPLIT:
		if (w->side == (unsigned int)e->arg)
			return false;
		w->side = (unsigned int)e->arg;
		break;
	case EVENT_ROUGH:
		w->rough = !w->rough;
		break;
	case N_EVENT_KINDS:
		abort();
	}
	return true;
}

bool world_apply(struct world *w, const struct event *e)
{
	if (!apply(w, e))
		return false;
	promises_event(w, e);
	return true;
}

/* ---- setting up and running the world ---- */

/* A client on the server's own node writes once a second. */
static void write_data(struct world *w, int server)
{
	struct host *h = &w->hosts[server];

	if (w->now % SYNC_EVERY == 0)
		h->data.n_unsynced = 0;
	if (w->mode != MODE_BUILT_IN || w->now % SECOND || h->uses != server ||
		!world_is_primary(w, server))
		return;
	h->data.position.stored += PRIMARY_RESTART_BYTES;
	h->data.position.applied++;
	h->data.n_unsynced++;
}

void world_tick(struct world *w)
{
	w->now++;
	EACH_NODE (i) {
		struct host *h = &w->hosts[i];

		if (h->off && w->now >= h->boots_at)
			boot(w, i);
		if (host_is_alive(h) && !h->db.socket && w->now >= h->db.listens_at)
			h->db.socket = ++w->n_sockets;
		h->withdrawn &= !h->db.socket;
	}
	EACH_SERVER (s)
		write_data(w, s);
	deliver(w);
	EACH_NODE (i)
		if (host_runs_vipd(&w->hosts[i]))
			run_vipd(w, i);
	promises_ticked(w);
}

/* Sets up nodes that have run for a long time, and a database for which vipd has chosen no primary yet. Server 0 runs
 * as a primary; in MODE_ANY all servers do. */
void world_init(struct world *w, enum mode mode, unsigned int seed, struct promises *promises)
{
	*w = (struct world){mode, seed, .n_sockets = 1, .promises = promises};
	*promises = (struct promises){0};
	*ARRAY_ADD(w->versions, w->n_versions) = (struct version){0};
	EACH_NODE (i) {
		struct host *h = &w->hosts[i];

		*h = (struct host){.db.primary = i == 0 || mode == MODE_ANY, .uses = NOBODY};
		if (mode == MODE_BUILT_IN)
			h->data = make_volume(1, FIRST_POSITION);
		EACH_SERVER (s)
			h->servers[s].id = id_of(s);
		start_vipd(w, i);
		h->started_at = -START_WAIT;
		h->check_at = draw(w, SECOND);
	}
}

void world_done(struct world *w)
{
	EACH_NODE (i) {
		primary_record_done(&w->hosts[i].record);
		instance_free(w->hosts[i].instance);
	}
	free(w->versions);
	free(w->messages);
}
