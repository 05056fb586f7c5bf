/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/primary/minority.h"

#include <sys/param.h>

#include "agent/base/array.h"
#include "agent/primary/rules.h"
#include "agent/readiness/ports/probe.h"

/* A port counts as silent after two handshakes, which take a second. This is the rest of a pause. */
#define MISSED_FOR (HEALTH_PAUSE / 2)
/* When a cut ends, the ports answer before the record of a new holder arrives. */
#define REFUSAL_HOLDS (HEALTH_RELINK + NSEC_PER_SEC)

struct minority {
	struct cluster *cluster;
	nsec_t since;
	struct probes *probes;
	size_t n_asked;
	struct listener *asked; /* The ports of this round. */
};

/* Only a node with less than a third of the cluster knows itself cut off. A larger minority declares the others down. */
static bool is_in_minority(const struct minority *m)
{
	struct cluster *c = m->cluster;
	/* After a start, hosts that have long been gone are down without a majority, too. */
	const bool counts_left = m->since && now_ns() > m->since + PRIMARY_WAIT;
	const struct liveness *l = cluster_liveness(c);
	const bool is_cut_off = liveness_get_self(l) != GOSSIP_SELF_WELL;
	size_t n_others = 0, n_lost = 0, n_here = 1, n_unheard;

	if (!is_cut_off &&
		liveness_count(l, GOSSIP_STATUS_DOWN) <= liveness_count(l, GOSSIP_STATUS_UP) + 1)
		return false;
	for (const struct overlay_node *n = nullptr; (n = liveness_next(l, n));) {
		if (n->leaving || !liveness_stands_for_host(l, n))
			continue;
		n_others += !n->left;
		n_lost += n->status == GOSSIP_STATUS_DOWN && !n->by_majority &&
			  (!n->left || counts_left);
		n_here += n->status != GOSSIP_STATUS_DOWN;
	}
	if (!is_cut_off)
		return n_lost > n_here;
	/* After a start, only its memory has the others. */
	return n_others >= 2 ||
	       cluster_count_remembered(c, &n_unheard) >= 2 + cluster_count_departed(c, true);
}

nsec_t minority_begin(struct minority *m)
{
	m->since = is_in_minority(m) ? m->since ?: now_ns() : 0;
	m->n_asked = 0;
	return m->since;
}

bool minority_misses(struct minority *m, const struct service_key *server)
{
	const struct listener port = {IPPROTO_TCP, server->address, server->port};
	size_t n;
	const struct listener *found = probes_list(m->probes, &n);

	*ARRAY_ADD(m->asked, m->n_asked) = port;
	for (size_t i = 0; i < n; i++)
		if (listener_cmp(&found[i], &port) == 0)
			return found[i].silent;
	return false;
}

void minority_end(struct minority *m)
{
	probes_watch(m->probes, m->asked, m->n_asked, 1);
	free(STEAL(m->asked));
}

/* The next round reads the results. */
static void on_probed(void *userdata)
{
}

struct minority *minority_new(sd_event *loop, struct cluster *cluster)
{
	struct minority *m = xcalloc(1, sizeof(*m));

	*m = (struct minority){cluster, .probes = probes_new(loop, on_probed, m)};
	return m;
}

struct minority *minority_free(struct minority *m)
{
	if (m)
		probes_free(m->probes);
	free(m);
	return nullptr;
}

/* ---- one name ---- */

bool minority_is_cut_off(struct minority_name *n, nsec_t since, bool misses, nsec_t now)
{
	n->missed_since = since && misses ? n->missed_since ?: now : 0;
	return n->missed_since && now >= MAX(since + HEALTH_PAUSE, n->missed_since + MISSED_FOR);
}

/* An order overrules the refusal if it was given in the minority. A vipd that starts there takes any order for such a
 * one, so that its restart does not undo the order. */
bool minority_refuses(struct minority_name *n, const struct minority_news *news, nsec_t now)
{
	const uint32_t term = news->holder ? news->holder->held : 0;

	if (term != n->term)
		n->refuses_until = 0;
	n->term = term;
	if (!news->in_minority && news->has_company)
		n->joint_term = term;
	if (news->in_minority && news->is_cut_off && news->holder &&
		!(*news->holder->by && term > n->joint_term))
		n->refuses_until = now + REFUSAL_HOLDS;
	return now < n->refuses_until;
}
