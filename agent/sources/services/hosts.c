/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/sources/services/hosts.h"

#include <inttypes.h>
#include <sys/param.h>

#include "agent/base/array.h"

/* A node is expected to announce its services within this many seconds of its start. */
#define TELLS_WITHIN 5
/* The shortest silence that counts as a death without a verdict. With a small `dead_confirm`, the time that the overlay
 * needs to notice a stopped vipd would otherwise count as one. */
#define UNJUDGED_SILENCE_MIN (15 * NSEC_PER_SEC)
/* The typical length in bytes of a node's line in the state file, to estimate the file's size. */
#define LINE_TYPICAL 64

/* What the state file stores about a node besides its list of services. `lives` says that the node was alive; the other
 * fields are copies of those in struct host. */
struct saved_state {
	uint64_t seen, fell;
	unsigned int unsure, stale, lives, doubt;
};

/* Whether health checks that passed before a host was down still count after its return: fully, less than a fresh
 * result (after a short outage), or not at all (the host may have rebooted). */
enum doubt { DOUBT_NONE, DOUBT_UNCONFIRMED, DOUBT_LAPSED };

struct host {
	uint64_t id;
	/* A reference to the document in which the node lists its services. */
	const struct document *document;
	struct offered_list *told; /* The parsed document, without its services. */
	uint16_t n_services;
	/* Whether any of the node's services has a check, a backend on another machine (the option `address`), or a VIP
	 * that leads only to a database's primary (the option `primary`). */
	bool has_checks, has_addresses, has_primaries;
	bool has_leases; /* Docker has chosen the port of a service, and would choose anew after a reboot. */
	/* The flags that affect the node's backends, as update_offer_flags() last computed them. */
	uint8_t offer_flags;
	bool trusted;
	/* Only a neighbour's copy of the document tells of this node; neither gossip nor the state file has known
	 * it. */
	bool is_hearsay;
	/* The host has been away for so long that another machine may have its address. */
	bool left;
	bool unheard_since_left; /* The host has left, and its vipd has not reported since. */
	bool replaced;           /* A node with another id now has this node's address. */
	/* The status is GOSSIP_STATUS_UNKNOWN if gossip does not know the node. */
	enum gossip_status status;
	/* When the node was last known to be alive, in seconds since 1970. */
	uint64_t seen;
	/* The incarnation (start number) of the node's vipd when the node was found down; 0 if it was not. */
	uint64_t fell;
	/* How far check results from before the node was down still count (enum doubt). It is set when the node
	 * returns. */
	uint8_t doubt;
	/* The local host has rebooted, and has not heard of this node since. */
	bool unsure;
	/* The node's vipd is up and has written the document itself, so the check results are current. */
	bool renews;
	bool stale;
	/* Since when `renews` is false. The time is 0 while that is true, or until hosts_age() notices. */
	nsec_t silent;
	bool in_memory;
	bool unsaved; /* The node's document is newer than the one in the state file. */
	struct saved_state saved;
};

struct hosts {
	const struct liveness *liveness;
	size_t n;
	struct host *list; /* The other nodes, sorted by id. */
	size_t n_news;
	/* The ids of the nodes whose services have changed since hosts_offer() last passed them on. An id may occur
	 * twice. */
	uint64_t *news;
	size_t n_gone;
	uint64_t *gone; /* The ids of removed nodes that the state file still has. */
};

static int cmp_id(const void *host, const void *id)
{
	return COMPARE(((const struct host *)host)->id, *(const uint64_t *)id);
}

static struct host *find(const struct hosts *h, uint64_t id)
{
	return array_find(h->list, h->n, sizeof(*h->list), &id, cmp_id);
}

static void host_done(struct host *host)
{
	document_free(host->document);
	if (host->told)
		offered_done(host->told);
	free(host->told);
}

static bool has_address(const struct overlay_node *node, const struct ip_addr *a)
{
	return !a->family || addresses_include(node->addresses, node->n_addresses, a);
}

static const struct ip_addr *address_of(const struct host *host)
{
	return host->told->address.family ? &host->told->address : &host->told->address6;
}

static bool lives(enum gossip_status status)
{
	return status != GOSSIP_STATUS_UNKNOWN && status != GOSSIP_STATUS_DOWN;
}

static bool predates_fall(const struct host *host)
{
	return host->fell && host->document->head.incarnation <= host->fell;
}

/* Returns whether a host's successful health checks no longer count, because it may have rebooted since. That is
 * decided when the host returns; while it is down, its backends are treated like those of any dead node. */
static bool has_lapsed(const struct host *host)
{
	return host->unsure || (predates_fall(host) && host->doubt == DOUBT_LAPSED) ||
	       (predates_fall(host) && !host->doubt && host->status == GOSSIP_STATUS_UNKNOWN);
}

static bool is_unconfirmed(const struct host *host)
{
	return predates_fall(host) && host->doubt == DOUBT_UNCONFIRMED;
}

static bool counts(const struct host *host)
{
	return host->trusted && !host->replaced;
}

static struct offering_node offer_of(const struct host *host)
{
	bool doubts = host->has_primaries || host->has_addresses || host->has_leases;

	if (!counts(host))
		return (struct offering_node){host->id};
	return (struct offering_node){host->id, (const char *)host->document->bytes,
		host->document->n, .remembered = host->status == GOSSIP_STATUS_UNKNOWN,
		.down = host->has_addresses && host->status == GOSSIP_STATUS_DOWN,
		.stale = host->has_primaries && host->stale, .lapsed = doubts && has_lapsed(host),
		.left = (host->has_primaries || host->has_leases) && host->unheard_since_left,
		.unwatched = host->has_leases && !host->renews,
		.unconfirmed = doubts && is_unconfirmed(host), .document = host->document};
}

/* Call this after each change of a host. If a flag that affects the host's backends has changed, it queues the host for
 * the next build of the VIP table, and returns true. */
static bool update_offer_flags(struct hosts *h, struct host *host)
{
	const struct offering_node n = offer_of(host);
	uint8_t before = host->offer_flags;

	host->offer_flags =
		(uint8_t)(counts(host) | n.remembered << 1 | n.down << 2 | n.stale << 3 |
			  n.lapsed << 4 | n.unconfirmed << 5 | n.left << 6 | n.unwatched << 7);
	if (host->offer_flags != before)
		*ARRAY_ADD(h->news, h->n_news) = host->id;
	return host->offer_flags != before;
}

/* Decides how far a host's old check results count when it is alive again, by how long it was silent. `before` is its
 * previous status. If this vipd has not watched the silence, it assumes the whole time since `host->seen`. */
static void note_return(
	const struct hosts *h, struct host *host, enum gossip_status before, uint64_t wall)
{
	enum health reached = before == GOSSIP_STATUS_DOWN
				      ? liveness_last_silence(h->liveness, host->id).reached
				      : liveness_health_after(h->liveness, wall - host->seen);

	if (reached == HEALTH_CONFIRMED && (before == GOSSIP_STATUS_DOWN || !host->doubt))
		host->doubt = DOUBT_LAPSED;
	else if (reached == HEALTH_DOWN && !host->doubt)
		host->doubt = DOUBT_UNCONFIRMED;
	if (!host->doubt)
		host->fell = 0;
}

/* Returns whether a host that was listed as up answers without its vipd, after a silence as long as a death. A node that
 * is cut off reaches no verdicts, so that is all that it sees of a reboot, or of another machine at the address. */
static bool returns_unjudged(const struct hosts *h, const struct overlay_node *node)
{
	nsec_t enough = MAX(liveness_dead_confirm(h->liveness), UNJUDGED_SILENCE_MIN);

	return node->status == GOSSIP_STATUS_AGENTLESS && node->silent &&
	       node->told >= node->silent + enough;
}

/* Updates a host from what the gossip overlay now knows about its node. */
static void look_at(const struct hosts *h, struct host *host, uint64_t wall)
{
	const struct overlay_node *node = liveness_get(h->liveness, host->id);
	const struct offered_list *l = host->told;
	enum gossip_status before = host->status;

	host->status = node ? node->status : GOSSIP_STATUS_UNKNOWN;
	host->left = node && node->left;
	host->renews = node && node->status == GOSSIP_STATUS_UP &&
		       host->document->head.incarnation >= node->incarnation;
	host->unheard_since_left |= host->left;
	if (host->renews) {
		host->silent = 0;
		host->stale = host->unheard_since_left = false;
	} else if (node && !host->silent) {
		host->silent = node->silent;
	}
	if (!lives(before) && lives(host->status) && predates_fall(host))
		note_return(h, host, before, wall);
	if (node && before == GOSSIP_STATUS_UP && returns_unjudged(h, node)) {
		host->fell = node->incarnation;
		host->doubt = DOUBT_LAPSED;
	}
	if (lives(before) || lives(host->status))
		host->seen = wall;
	if (node && node->n_addresses)
		host->trusted = has_address(node, &l->address) && has_address(node, &l->address6);
	if (host->status == GOSSIP_STATUS_UNKNOWN)
		return;
	host->unsure = host->is_hearsay = false;
	if (host->status == GOSSIP_STATUS_DOWN)
		host->fell = node->incarnation;
	else if (host->status == GOSSIP_STATUS_UP && node->incarnation == host->fell)
		host->fell = 0; /* The same vipd process is back, so the host has not rebooted. */
	/* Drop the doubt about old check results if the node has listed its services since its outage. Drop it also if
	 * a host from the state file is still down, so that its return decides: files of earlier releases give
	 * DOUBT_LAPSED for every outage, however short. */
	if (!predates_fall(host) || (before == GOSSIP_STATUS_UNKNOWN && !lives(host->status) &&
					    host->doubt == DOUBT_LAPSED))
		host->doubt = DOUBT_NONE;
}

static struct host *insert(struct hosts *h, uint64_t id, uint64_t wall)
{
	size_t at = array_lower_bound(h->list, h->n, sizeof(*h->list), &id, cmp_id);
	struct host *host = ARRAY_INSERT(h->list, h->n, at);

	*host = (struct host){.id = id, .seen = wall, .is_hearsay = true};
	return host;
}

static void remove_host(struct hosts *h, struct host *host)
{
	size_t at = (size_t)(host - h->list);

	*ARRAY_ADD(h->news, h->n_news) = host->id;
	if (host->in_memory)
		*ARRAY_ADD(h->gone, h->n_gone) = host->id;
	host_done(host);
	ARRAY_REMOVE(h->list, h->n, at);
}

static bool same_addresses(const struct offered_list *a, const struct offered_list *b)
{
	return ip_addr_equal(&a->address, &b->address) && ip_addr_equal(&a->address6, &b->address6);
}

static void read_document(struct host *host, const struct document *d)
{
	struct offered_list *l = xcalloc(1, sizeof(*l));

	offered_from_text(l, d->bytes, d->n);
	host->n_services = (uint16_t)(l->n - l->n_mistaken);
	host->has_checks = offered_has_checks(l);
	host->has_addresses = offered_has_addresses(l);
	host->has_primaries = host->has_leases = false;
	for (size_t i = 0; i < l->n; i++) {
		host->has_primaries |= l->list[i].options.primary != PRIMARY_NO;
		host->has_leases |= l->list[i].lease.term >= LEASE_BOOT;
	}
	offered_drop_services(l);
	if (host->told && !same_addresses(host->told, l))
		host->trusted = false;
	if (host->told)
		offered_done(host->told);
	free(host->told);
	host->told = l;
}

bool hosts_set_document(struct hosts *h, uint64_t node, const struct document *d, uint64_t wall)
{
	struct host *host = find(h, node);

	if (!d) {
		if (host)
			remove_host(h, host);
		return host != NULL;
	}
	if (!host)
		host = insert(h, node, wall);
	if (!host->document || host->document->n != d->n ||
		memcmp(host->document->bytes, d->bytes, d->n) != 0) {
		read_document(host, d);
		*ARRAY_ADD(h->news, h->n_news) = node;
	}
	document_free(host->document);
	host->document = document_share(d);
	host->unsaved = true;
	look_at(h, host, wall);
	update_offer_flags(h, host);
	return true;
}

bool hosts_node_changed(struct hosts *h, uint64_t node, uint64_t wall)
{
	struct host *host = find(h, node), before;

	if (!host)
		return false;
	before = *host;
	look_at(h, host, wall);
	return update_offer_flags(h, host) ||
	       (host->has_primaries && host->renews != before.renews) ||
	       (host->has_checks && host->fell != before.fell) || host->left != before.left;
}

bool hosts_age(struct hosts *h, nsec_t now, nsec_t *ret_next)
{
	bool changed = false;

	*ret_next = UINT64_MAX;
	for (struct host *host = h->list; host && host < h->list + h->n; host++) {
		if (host->renews || host->stale || !host->has_primaries)
			continue;
		if (!host->silent)
			host->silent = now;
		host->stale = host->silent + HOSTS_STALE_AFTER <= now;
		changed |= host->stale;
		update_offer_flags(h, host);
		if (!host->stale)
			*ret_next = MIN(*ret_next, host->silent + HOSTS_STALE_AFTER);
	}
	return changed;
}

/* Returns whether a node has just started and has not announced its services yet. If its machine has only got a new id,
 * the old id's services must stay until then. */
static bool is_about_to_tell(const struct hosts *h, const struct overlay_node *n, uint64_t wall)
{
	uint64_t started = identity_started(n->incarnation);

	return !find(h, n->id) && MAX(wall, started) - MIN(wall, started) < TELLS_WITHIN;
}

bool hosts_find_replaced(struct hosts *h, const struct ip_addr *own, uint64_t wall, bool *ret_again)
{
	bool changed = false;

	*ret_again = false;
	for (struct host *host = h->list; host && host < h->list + h->n; host++) {
		const struct overlay_node *next;
		const struct ip_addr *address;
		bool waits;

		if (host->status == GOSSIP_STATUS_UP && host->replaced) {
			host->replaced = false;
			changed |= update_offer_flags(h, host);
		}
		if (host->status == GOSSIP_STATUS_UP || host->replaced)
			continue;
		address = address_of(host);
		next = liveness_successor(
			h->liveness, host->id, host->document->head.incarnation, address);
		waits = next && !host->fell && is_about_to_tell(h, next, wall);
		host->replaced = (next && !waits) || (own && ip_addr_equal(own, address));
		changed |= update_offer_flags(h, host);
		*ret_again |= waits;
	}
	return changed;
}

static bool is_recent(uint64_t when, uint64_t wall, uint64_t max_age)
{
	return when > wall || wall - when <= max_age;
}

/* Returns the latest time at which a host may have been alive. Getting its list of services from a neighbour is no sign
 * of life, or each new node would keep a dead host's services for longer. */
static uint64_t last_seen(const struct hosts *h, const struct host *host)
{
	return host->is_hearsay ? liveness_first_start(h->liveness, host->seen) : host->seen;
}

void hosts_adopt(struct hosts *h, uint64_t wall, uint64_t max_age)
{
	for (struct host *host = h->list; host && host < h->list + h->n; host++)
		if (host->status == GOSSIP_STATUS_UNKNOWN && !host->trusted &&
			is_recent(last_seen(h, host), wall, max_age)) {
			host->trusted = host->unsure = true;
			update_offer_flags(h, host);
		}
}

/* ---- queries ---- */

bool hosts_have_news(const struct hosts *h)
{
	return h->n_news > 0;
}

static int cmp_number(const void *a, const void *b)
{
	return COMPARE(*(const uint64_t *)a, *(const uint64_t *)b);
}

void hosts_offer(struct hosts *h, struct offering *to)
{
	size_t n = array_sort_unique(h->news, h->n_news, sizeof(*h->news), cmp_number);

	for (size_t i = 0; i < n; i++) {
		const struct host *host = find(h, h->news[i]);
		const struct offering_node node =
			host ? offer_of(host) : (struct offering_node){h->news[i]};

		offering_set(to, &node);
	}
	h->n_news = 0;
}

const struct offered_list **hosts_lists(const struct hosts *h, size_t *ret_n)
{
	const struct offered_list **lists = xcalloc(h->n + 1, sizeof(void *));

	*ret_n = 0;
	for (size_t i = 0; i < h->n; i++)
		if (counts(&h->list[i]))
			lists[(*ret_n)++] = h->list[i].told;
	return lists;
}

static bool has_claim(const struct offered_list *l, const char *what)
{
	for (size_t i = 0; i < l->n_claims; i++)
		if (!l->claims[i].ended && strcmp(l->claims[i].what, what) == 0)
			return true;
	return false;
}

void hosts_each_claiming(const void *hosts, const char *claim,
	bool (*look)(void *search, const struct offered_list *l), void *search)
{
	const struct hosts *h = hosts;

	for (const struct host *host = h->list; host && host < h->list + h->n; host++) {
		CLEANUP(offered_done) struct offered_list l = {0};

		if (!counts(host) || host->status == GOSSIP_STATUS_DOWN ||
			!has_claim(host->told, claim))
			continue;
		offered_from_text(&l, host->document->bytes, host->document->n);
		if (!look(search, &l))
			return;
	}
}

size_t hosts_count_services(const struct hosts *h)
{
	size_t n = 0;

	for (size_t i = 0; i < h->n; i++)
		if (counts(&h->list[i]))
			n += h->list[i].n_services;
	return n;
}

bool hosts_are_all_known(const struct hosts *h)
{
	for (size_t i = 0; i < h->n; i++)
		if (h->list[i].document->n && !h->list[i].trusted)
			return false;
	return true;
}

/* Returns whether a host belongs in the state file. A host that has left is kept only for backends on other machines
 * (the option `address`). An empty list of services (`document`) is always kept, so that an older list cannot replace
 * it. */
static bool is_worth_keeping(const struct host *host)
{
	return (counts(host) && (!host->left || host->has_addresses)) || host->document->n == 0;
}

bool hosts_is_recent(const struct hosts *h, uint64_t node, uint64_t wall, uint64_t max_age)
{
	const struct host *host = find(h, node);

	return host && is_worth_keeping(host) && is_recent(last_seen(h, host), wall, max_age);
}

struct ip_addr *hosts_list_remembered(const struct hosts *h, size_t *ret_n)
{
	struct ip_addr *list = NULL;

	*ret_n = 0;
	for (const struct host *host = h->list; host && host < h->list + h->n; host++)
		if (host->status == GOSSIP_STATUS_UNKNOWN && counts(host) && host->n_services)
			*ARRAY_ADD(list, *ret_n) = *address_of(host);
	return list;
}

const struct document_head *hosts_find_remembered(
	const struct hosts *h, const struct ip_addr *address)
{
	for (size_t i = 0; i < h->n; i++) {
		const struct host *host = &h->list[i];
		const struct offered_list *l = host->told;

		if (host->trusted && host->status == GOSSIP_STATUS_UNKNOWN &&
			(ip_addr_equal(&l->address, address) ||
				ip_addr_equal(&l->address6, address)))
			return &host->document->head;
	}
	return NULL;
}

/* ---- the state file ---- */

/* One record of the state file: a line "node" with that node's list of services (its document), or a line "gone" for a
 * removed node. */
struct entry {
	uint64_t id, incarnation, counter;
	struct saved_state saved_state;
	bool is_gone;
	unsigned int n;
	const char *bytes; /* The `n` bytes of the document, which follow the line. */
	/* A reference that keeps `bytes` alive; NULL if they point into a text that is being loaded. */
	const struct document *document;
};

struct hosts_memory {
	char boot[40];
	uint64_t confirmed;
	size_t n;
	struct entry *entries;
};

static bool is_saved(const struct host *host, const struct saved_state *now)
{
	const struct saved_state *r = &host->saved;

	return host->in_memory && !host->unsaved && r->lives == now->lives &&
	       (r->lives || r->seen == now->seen) && r->fell == now->fell &&
	       r->unsure == now->unsure && r->stale == now->stale && r->doubt == now->doubt;
}

static void save_gone(struct hosts_memory *m, uint64_t id)
{
	m->entries[m->n++] = (struct entry){id, .is_gone = true};
}

static void save_host(struct host *host, struct hosts_memory *m)
{
	const struct saved_state r = {host->seen, host->fell, host->unsure, host->stale,
		lives(host->status), host->doubt};
	const struct document *d = host->document;
	bool keeps = is_worth_keeping(host);

	if (keeps && !is_saved(host, &r)) {
		m->entries[m->n++] =
			(struct entry){host->id, d->head.incarnation, d->head.counter, r, .n = d->n,
				.bytes = (const char *)d->bytes, .document = document_share(d)};
	} else if (!keeps && host->in_memory) {
		save_gone(m, host->id);
	}
	host->in_memory = keeps;
	host->unsaved = false;
	host->saved = r;
}

struct hosts_memory *hosts_save(
	struct hosts *h, const char *boot, uint64_t confirmed, bool only_changes)
{
	struct hosts_memory *m = xcalloc(1, sizeof(*m));

	(void)snprintf(m->boot, sizeof(m->boot), "%s", boot);
	m->confirmed = confirmed;
	m->entries = xrealloc(NULL, h->n_gone + h->n + 1, sizeof(*m->entries));
	for (size_t i = 0; only_changes && i < h->n_gone; i++)
		save_gone(m, h->gone[i]);
	h->n_gone = 0;
	for (size_t i = 0; i < h->n; i++) {
		struct host *host = &h->list[i];

		host->seen = lives(host->status) ? confirmed : last_seen(h, host);
		host->in_memory &= only_changes;
		save_host(host, m);
	}
	return m;
}

size_t hosts_memory_size(const struct hosts_memory *m)
{
	size_t n = 0;

	for (size_t i = 0; i < m->n; i++)
		n += LINE_TYPICAL + m->entries[i].n;
	return n;
}

void hosts_memory_put(FILE *f, const void *memory)
{
	const struct hosts_memory *m = memory;

	fprintf(f, "boot %s %" PRIu64 "\n", m->boot, m->confirmed);
	for (const struct entry *e = m->entries; e && e < m->entries + m->n; e++) {
		const struct saved_state *r = &e->saved_state;

		if (e->is_gone) {
			fprintf(f, "gone %016" PRIx64 "\n", e->id);
			continue;
		}
		fprintf(f,
			"node %016" PRIx64 " %" PRIu64 " %" PRIu64 " %" PRIu64 " %" PRIu64
			" %u %u %u %u %u\n",
			e->id, e->incarnation, e->counter, r->seen, r->fell, r->unsure, e->n,
			r->stale, r->lives, r->doubt);
		fwrite(e->bytes, 1, e->n, f);
	}
}

void hosts_memory_free(void *memory)
{
	struct hosts_memory *m = memory;

	for (size_t i = 0; i < m->n; i++)
		document_free(m->entries[i].document);
	free(m->entries);
	free(m);
}

struct cursor {
	const char *at, *end;
};

/* Copies the next line into `line`, and advances the cursor. Returns false if no complete line is left, or if it does
 * not fit. */
static bool next_line(struct cursor *c, char *line, size_t size)
{
	const char *end = memchr(c->at, '\n', (size_t)(c->end - c->at));

	if (!end || (size_t)(end - c->at) >= size)
		return false;
	memcpy(line, c->at, (size_t)(end - c->at));
	line[end - c->at] = '\0';
	c->at = end + 1;
	return true;
}

static bool parse_node(const char *line, struct entry *e)
{
	struct saved_state *r = &e->saved_state;

	return sscanf(line,
		       "node %" SCNx64 " %" SCNu64 " %" SCNu64 " %" SCNu64 " %" SCNu64
		       " %u %u %u %u %u",
		       &e->id, &e->incarnation, &e->counter, &r->seen, &r->fell, &r->unsure, &e->n,
		       &r->stale, &r->lives, &r->doubt) >= 7 &&
	       e->n <= DOCUMENT_BYTES_MAX && e->id != DOCUMENT_OF_CLUSTER &&
	       document_is_version(e->incarnation, e->counter);
}

static bool read_line(struct hosts_memory *m, struct cursor *c)
{
	struct entry e = {.saved_state.doubt = DOUBT_LAPSED};
	char line[160];

	if (!next_line(c, line, sizeof(line)))
		return false;
	if (sscanf(line, "boot %39s %" SCNu64, m->boot, &m->confirmed) == 2)
		return true;
	e.is_gone = sscanf(line, "gone %" SCNx64, &e.id) == 1;
	if (!*m->boot || !(e.is_gone || parse_node(line, &e)) || e.n > (size_t)(c->end - c->at))
		return false;
	e.bytes = c->at;
	c->at += e.n;
	*ARRAY_ADD(m->entries, m->n) = e;
	return true;
}

static int cmp_entry(const void *pa, const void *pb)
{
	const struct entry *a = pa, *b = pb;

	return COMPARE(a->id, b->id) ?: COMPARE(a->bytes, b->bytes);
}

static void load_host(struct hosts *h, const struct hosts_memory *m, const struct entry *e,
	const struct hosts_loader *loader)
{
	const struct document_head head = {
		e->id, e->incarnation, e->counter, .key = SERVICES_DOCUMENT};
	uint64_t seen = e->saved_state.lives ? m->confirmed : e->saved_state.seen;
	struct document *d;
	struct host *host;

	if (e->is_gone || !is_recent(seen, loader->wall, loader->max_age))
		return;
	d = document_new(&head, e->n);
	memcpy(d->bytes, e->bytes, e->n);
	document_digest(d->bytes, e->n, d->head.digest);
	loader->restore(loader->userdata, d);
	host = find(h, e->id);
	if (host) {
		host->trusted = true;
		host->is_hearsay = false;
		host->seen = seen;
		host->fell = e->saved_state.fell;
		host->stale = e->saved_state.stale;
		host->doubt = predates_fall(host) ? (uint8_t)MIN(e->saved_state.doubt, DOUBT_LAPSED)
						  : DOUBT_NONE;
		host->unsure = e->saved_state.unsure || strcmp(m->boot, loader->boot) != 0;
		update_offer_flags(h, host);
	}
}

uint64_t hosts_load(struct hosts *h, const char *text, size_t n, const struct hosts_loader *loader)
{
	struct cursor c = {text, text + n};
	struct hosts_memory m = {0};

	while (read_line(&m, &c))
		;
	if (!is_recent(m.confirmed, loader->wall, loader->max_age))
		m.confirmed = m.n = 0;
	if (m.n)
		qsort(m.entries, m.n, sizeof(*m.entries), cmp_entry);
	for (size_t i = 0; i < m.n; i++)
		if (i + 1 == m.n || m.entries[i + 1].id != m.entries[i].id)
			load_host(h, &m, &m.entries[i], loader);
	free(m.entries);
	return m.confirmed;
}

/* ---- creating and freeing ---- */

struct hosts *hosts_new(const struct liveness *liveness)
{
	struct hosts *h = xcalloc(1, sizeof(*h));

	h->liveness = liveness;
	return h;
}

struct hosts *hosts_free(struct hosts *h)
{
	if (!h)
		return NULL;
	for (size_t i = 0; i < h->n; i++)
		host_done(&h->list[i]);
	free(h->gone);
	free(h->list);
	free(h->news);
	free(h);
	return NULL;
}
