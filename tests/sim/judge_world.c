/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "judge_world.h"

#include "agent/readiness/ports/listeners.h"

#define PORT 8080 /* VIP number v and its backends use PORT + v. */
#define TASK "web"
#define EACH_SIDE(s, w) for (struct side * (s) = &(w)->touched; (s) <= &(w)->all; (s)++)

unsigned int world_pick(struct world *w, unsigned int n)
{
	w->random = w->random * 6364136223846793005ULL + 1442695040888963407ULL;
	return (unsigned int)(w->random >> 33) % n;
}

/* Returns a host's address. The observing node has address_of(N_HOSTS). */
static struct ip_addr address_of(size_t host)
{
	return (struct ip_addr){AF_INET, {10, 0, 0, (uint8_t)(host + 1)}};
}

static bool is_deaf(const struct world *w)
{
	return w->gossip_blocked || w->now < w->deaf_until;
}

bool world_links(const struct world *w, const struct host *h)
{
	return host_answers(h) && h->has_vipd && !is_deaf(w);
}

bool world_has_report(const struct world *w, const struct host *h)
{
	return world_links(w, h) && h->report_id == h->id && h->report_life == h->incarnation;
}

bool world_is_held(const struct world *w, size_t host)
{
	const struct ip_addr address = address_of(host);
	const struct node_health *h = liveness_health(w->liveness, &address);

	return h && h->health == HEALTH_HELD;
}

static const struct vip *vip_of(const struct world *w, size_t vip)
{
	return &w->tables[w->n_tables % 2].vips[vip];
}

const struct ruling *world_ruling(
	const struct world *w, const struct side *side, size_t vip, size_t host)
{
	const struct ip_addr address = address_of(host);
	const struct vip_backend *b = vip_find_backend(vip_of(w, vip), &address, PORT + vip);

	return b ? &side->judgements[vip]->backends[b - vip_of(w, vip)->backends] : NULL;
}

static void judge(const struct world *w, struct side *s, size_t vip)
{
	free(s->judgements[vip]);
	s->judgements[vip] = readiness_judge(s->readiness, vip_of(w, vip));
}

/* ---- tables ---- */

static struct vip_backend backend_of(const struct world *w, size_t vip, size_t host)
{
	return (struct vip_backend){.address = address_of(host),
		.agent = address_of(host),
		.port = PORT + vip,
		.weight = 1,
		.checked = w->checked[vip],
		.failing = !w->hosts[host].tabled[vip].passes,
		.remembered = !w->hosts[host].member.id,
		.task = TASK,
		.options = &w->options[vip][host]};
}

/* Builds the next table of VIPs, and gives it to both instances of the module that chooses backends (readiness). `have`
 * is the kernel's state for the first table, and otherwise NULL. */
static void give_table(struct world *w, const struct kernel_state *have)
{
	const struct table *old = &w->tables[w->n_tables % 2];
	struct table *t = &w->tables[++w->n_tables % 2];

	t->table = (struct vip_table){.n_vips = N_VIPS, .vips = t->vips, .zones = {2, w->zones}};
	for (size_t v = 0; v < N_VIPS; v++) {
		struct vip *vip = &t->vips[v];

		*vip = (struct vip){.key = {{AF_INET, {11, 0, 0, 1}}, PORT + v, IPPROTO_TCP},
			.backends = t->backends[v]};
		for (size_t i = 0; i < N_HOSTS; i++)
			if (w->hosts[i].tabled[v].offered)
				vip->backends[vip->n_backends++] = backend_of(w, v, i);
	}
	EACH_SIDE (s, w)
		readiness_set_table(s->readiness,
			&(struct readiness_table){&t->table, have, .has_overlay = true}, w->now);
	/* As vipd does, choose backends anew only for VIPs that have gained or lost one. The first table needs that for
	 * all VIPs. */
	for (size_t v = 0; v < N_VIPS; v++)
		if (have || t->vips[v].n_backends != old->vips[v].n_backends)
			judge(w, &w->touched, v);
}

/* Returns whether a host's update (there is one if `differs`) reaches the observing node in this tick. Half of the
 * changes are delayed by one tick, which *is_late remembers. */
static bool arrives(struct world *w, bool differs, bool *is_late)
{
	*is_late = differs && !*is_late && world_pick(w, 2);
	return differs && !*is_late;
}

static void send_services(struct world *w, struct host *h)
{
	bool differs = memcmp(h->tabled, h->programs, sizeof(h->tabled)) != 0;

	if (!arrives(w, differs, &h->table_is_late))
		return;
	memcpy(h->tabled, h->programs, sizeof(h->tabled));
	give_table(w, NULL);
}

/* ---- reports and drains ---- */

static struct port_word word_of(size_t vip, size_t host, enum port_state state)
{
	return (struct port_word){
		address_of(host), PORT + vip, IPPROTO_TCP, state, listener_task(TASK)};
}

static void send_report(struct world *w, struct host *h)
{
	struct port_word words[N_VIPS];
	struct ports ports = {.life = h->incarnation, .words = words};
	bool differs = !world_has_report(w, h) ||
		       memcmp(h->reported, h->programs, sizeof(h->reported)) != 0;
	uint8_t bytes[200];
	size_t n;

	if (!arrives(w, differs, &h->report_is_late))
		return;
	memcpy(h->reported, h->programs, sizeof(h->reported));
	h->report_id = h->id;
	h->report_life = h->incarnation;
	for (size_t v = 0; v < N_VIPS; v++) {
		const struct server *p = &h->programs[v];
		enum port_state open = p->full ? PORT_FULL : PORT_LISTENING;

		if (!p->offered)
			continue;
		words[ports.n] = word_of(v, (size_t)(h - w->hosts),
			!p->listens ? PORT_STOPPED : (p->passes ? open : PORT_UNHEALTHY));
		words[ports.n].queue = QUEUE_TIMED;
		words[ports.n++].conduct = p->failing ? CONDUCT_UNANSWERED : CONDUCT_ANSWERS;
	}
	n = ports_encode(&ports, bytes, sizeof(bytes));
	EACH_SIDE (s, w)
		if (readiness_set_document(s->readiness, h->id, bytes, n, w->now) < 0)
			abort();
}

static void give_drain(struct world *w, const struct host *h)
{
	struct drained_list list = {h->drained_there != 0, xcalloc(1, sizeof(struct drained))};

	list.list[0].since = h->drained_there;
	maintenance_set(w->maintenance, h->member.id, list);
	EACH_SIDE (s, w)
		readiness_set_maintenance(s->readiness, w->maintenance, w->now);
}

/* ---- the overlay ---- */

static void give_healths(struct world *w)
{
	size_t n;
	const struct node_health *list = liveness_healths(w->liveness, &n);

	EACH_SIDE (s, w)
		readiness_set_healths(s->readiness, list, n, w->now);
}

static void give_member(struct world *w, const struct overlay_node *n)
{
	bool changed = liveness_node(w->liveness, n, w->now);

	EACH_SIDE (s, w)
		readiness_node_changed(s->readiness, n, w->now);
	if (changed)
		give_healths(w);
}

/* Tells the observing node of a change in a host's gossip status. A replacement machine looks like the old one
 * without a vipd, until its own vipd runs. */
static void send_status(struct world *w, struct host *h)
{
	struct overlay_node n = h->member;
	bool is_new = !n.id;

	if (is_new || world_links(w, h))
		n = (struct overlay_node){h->id, h->incarnation, .n_addresses = 1,
			.addresses = {address_of((size_t)(h - w->hosts))},
			.leaving = h->said_goodbye};
	n.status = h->has_vipd ? GOSSIP_STATUS_UP : GOSSIP_STATUS_AGENTLESS;
	n.status = host_answers(h) ? n.status : GOSSIP_STATUS_DOWN;
	n.by_majority = true;
	n.silent = n.status == GOSSIP_STATUS_AGENTLESS ? w->now : h->silent_since;
	if (n.id == h->member.id && n.status == h->member.status &&
		n.incarnation == h->member.incarnation && n.leaving == h->member.leaving)
		return;
	if (!is_new && n.id != h->member.id) {
		h->member.status = GOSSIP_STATUS_AGENTLESS;
		give_member(w, &h->member);
	}
	h->member = n;
	give_member(w, &n);
	give_drain(w, h);
	if (is_new)
		give_table(w, NULL);
}

static void send_self(struct world *w)
{
	enum gossip_self self = is_deaf(w) ? GOSSIP_SELF_CUT_OFF : GOSSIP_SELF_WELL;

	if (self == liveness_get_self(w->liveness))
		return;
	liveness_self(w->liveness, self);
	give_healths(w);
	EACH_SIDE (s, w)
		readiness_refresh(s->readiness, w->now);
	liveness_postpone(w->liveness, w->now);
}

static void send_documents(struct world *w, struct host *h)
{
	bool table_first = world_pick(w, 2);

	if (table_first)
		send_services(w, h);
	send_report(w, h);
	if (!table_first)
		send_services(w, h);
	if (h->drained_there != h->drained) {
		h->drained_there = h->drained;
		give_drain(w, h);
	}
}

/* ---- handshakes, and clients without an answer ---- */

static void note_untold(void *userdata, const struct vip *vip, const struct vip_backend *b)
{
	bool (*untold)[N_VIPS] = userdata;

	untold[b->agent.bytes[3] - 1][b->port - PORT] = true;
}

static enum port_state shake_hands(const struct host *h, size_t vip)
{
	enum port_state last = h->handshakes[vip];

	if (host_answers(h) && !h->programs[vip].listens)
		return PORT_STOPPED;
	if (host_answers(h) && !h->programs[vip].full)
		return PORT_LISTENING;
	return last == PORT_AWAITED || last == PORT_UNKNOWN ? PORT_UNKNOWN : PORT_FULL;
}

static void send_handshakes(struct world *w)
{
	bool untold[N_HOSTS][N_VIPS] = {0}, changed = false;
	bool is_due = w->now >= w->deaf_until && w->now / TICK % w->handshake_every == 0;
	struct port_word words[N_HOSTS * N_VIPS];
	size_t n = 0;

	readiness_each_untold(w->touched.readiness, SIZE_MAX, note_untold, untold);
	for (size_t i = 0; i < N_HOSTS; i++)
		for (size_t v = 0; v < N_VIPS; v++) {
			enum port_state *result = &w->hosts[i].handshakes[v], last = *result;

			if (!untold[i][v])
				*result = PORT_AWAITED;
			else if (is_due)
				*result = shake_hands(&w->hosts[i], v);
			changed |= *result != last;
			if (*result != PORT_AWAITED)
				words[n++] = word_of(v, i, *result);
		}
	EACH_SIDE (s, w)
		if (changed)
			readiness_set_probed(s->readiness, words, n, w->now);
}

/* Reports the backends from which the node's clients get no answer. The model does so only while gossip is blocked,
 * because gossip otherwise finds a silent host first. */
static void send_unreachable(struct world *w)
{
	struct unreachable list[N_HOSTS * N_VIPS] = {0};
	size_t n = 0;

	for (size_t i = 0; i < N_HOSTS && w->gossip_blocked && w->now >= w->deaf_until; i++)
		for (size_t v = 0; v < N_VIPS && !host_answers(&w->hosts[i]); v++)
			list[n++].to = (struct service_key){address_of(i), PORT + v, IPPROTO_TCP};
	for (size_t i = 0; n == w->n_unreachable && i <= n; i++) {
		if (i == n)
			return;
		if (!service_key_equal(&list[i].to, &w->unreachable[i].to))
			break;
	}
	memcpy(w->unreachable, list, sizeof(list));
	w->n_unreachable = n;
	EACH_SIDE (s, w)
		readiness_set_unreachable(s->readiness, list, n, w->now);
}

/* ---- setting up and running the world ---- */

static void judge_changed(struct world *w)
{
	size_t n;
	AUTO_FREE struct service_key *keys = readiness_take_changed(w->touched.readiness, &n);

	for (size_t i = 0; i < n; i++)
		judge(w, &w->touched, keys[i].port - PORT);
	readiness_refresh(w->all.readiness, w->now);
	for (size_t v = 0; v < N_VIPS; v++)
		judge(w, &w->all, v);
}

void world_tick(struct world *w)
{
	w->now += TICK;
	for (struct host *h = w->hosts; h < w->hosts + N_HOSTS; h++) {
		h->silent_since = host_answers(h) ? 0 : h->silent_since ?: w->now;
		if (!is_deaf(w))
			send_status(w, h);
	}
	send_self(w);
	for (struct host *h = w->hosts; h < w->hosts + N_HOSTS; h++)
		if (world_links(w, h))
			send_documents(w, h);
	send_unreachable(w);
	send_handshakes(w);
	if (liveness_deadline(w->liveness) <= w->now && liveness_tick(w->liveness, w->now))
		give_healths(w);
	EACH_SIDE (s, w)
		if (readiness_deadline(s->readiness) <= w->now)
			readiness_tick(s->readiness, w->now);
	judge_changed(w);
}

static void start_node(struct world *w, struct kernel_state *have)
{
	static const struct health_options options = {
		DEAD_CONFIRM, .hold = 5 * NSEC_PER_SEC, .hold_max = 60 * NSEC_PER_SEC};

	w->liveness = liveness_new(&options);
	liveness_self(w->liveness, GOSSIP_SELF_CUT_OFF);
	w->maintenance = maintenance_new(w->liveness, &w->node);
	w->n_unreachable = 0;
	for (struct host *h = w->hosts; h < w->hosts + N_HOSTS; h++) {
		h->member = (struct overlay_node){0};
		h->report_id = 0;
		for (size_t v = 0; v < N_VIPS; v++)
			h->handshakes[v] = PORT_AWAITED;
	}
	EACH_SIDE (s, w)
		*s = (struct side){readiness_new(w->liveness, &w->node)};
	give_table(w, have);
	judge_changed(w);
	kernel_state_free(have);
}

void world_done(struct world *w)
{
	EACH_SIDE (s, w) {
		readiness_free(s->readiness);
		for (size_t v = 0; v < N_VIPS; v++)
			free(s->judgements[v]);
	}
	maintenance_free(w->maintenance);
	liveness_free(w->liveness);
}

void world_restart_node(struct world *w)
{
	struct kernel_state *have = kernel_state_new();

	for (size_t v = 0; v < N_VIPS; v++)
		for (size_t i = 0; i < N_HOSTS; i++) {
			const struct ruling *r = world_ruling(w, &w->touched, v, i);
			struct service *svc = kernel_state_service(have, &vip_of(w, v)->key);

			if (r && !r->cut)
				service_set_destination(svc,
					&(struct destination){address_of(i), PORT + v, r->weight});
		}
	world_done(w);
	start_node(w, have);
	w->deaf_until = w->now + 2 * TICK;
}

void world_init(struct world *w)
{
	w->now = 100 * NSEC_PER_SEC;
	w->node =
		(struct node){.address = address_of(N_HOSTS), .n_own = 1, .own = &w->node.address};
	w->zones[0] = (struct node_zone){address_of(0), "here"};
	w->zones[1] = (struct node_zone){w->node.address, "here"};
	for (size_t i = 0; i < N_HOSTS; i++) {
		struct host *h = &w->hosts[i];

		*h = (struct host){.id = i + 1, .incarnation = 1, .on = true, .has_vipd = true};
		for (size_t v = 0; v < N_VIPS; v++) {
			const struct kind *k = w->kinds[v];

			h->programs[v] = h->tabled[v] = (struct server){
				.offered = i < k->n_backends, .listens = true, .passes = true};
			w->options[v][i] = (struct backend_options){
				.backup = k->has_backup && i + 1 == k->n_backends,
				.affinity = k->sticky,
				.prefer = k->prefers ? PREFER_ZONE : PREFER_NONE};
		}
	}
	start_node(w, kernel_state_new());
	world_tick(w);
	world_tick(w);
}
