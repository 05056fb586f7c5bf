/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/readiness/rules.h"

#include <sys/param.h>

enum backend_state rules_first_state(struct arrival a)
{
	if (a.failed)
		return BACKEND_UNHEALTHY;
	if (a.in_use)
		return BACKEND_WORKING;
	if (a.has_flows)
		return BACKEND_DOUBTED;
	return a.vip_is_new && !a.long_gone ? BACKEND_DOUBTED : BACKEND_ABSENT;
}

/* ---- 1. A backend's state changes only when there is news about the backend. ---- */

void rules_take_news(struct backend_record *b, enum backend_news news, bool has_check)
{
	b->silent = news == NEWS_SILENT;
	switch (news) {
	case NEWS_NONE:
		break;
	case NEWS_WORKS:
		b->state = BACKEND_WORKING;
		break;
	case NEWS_OPEN:
		/*
		 * An open port does not bring back a backend that has a health check: a program may open its port
		 * before it is ready, or come back as a standby.
		 */
		if (!has_check || b->state <= BACKEND_DOUBTED)
			b->state = BACKEND_WORKING;
		else if (b->state != BACKEND_UNHEALTHY)
			b->state = BACKEND_UNCHECKED;
		break;
	case NEWS_CHECK_FAILS:
		b->state = BACKEND_UNHEALTHY;
		break;
	case NEWS_CLOSED:
		b->state = BACKEND_CLOSED;
		break;
	case NEWS_SILENT:
		b->state = MAX(b->state, BACKEND_DOUBTED);
		break;
	}
}

/* ---- 2. A backend that does not answer is given up only if clients have another one to go to. ---- */

bool rules_could_serve(const struct backend_record *b)
{
	return !b->silent && b->state < BACKEND_ABSENT;
}

nsec_t rules_count_silence(struct backend_record *b, struct silence_facts facts, nsec_t now)
{
	nsec_t absent_at = UINT64_MAX, cut_at = UINT64_MAX;

	if (b->silent && facts.elsewhere) {
		b->missed_since = b->missed_since ?: now;
		absent_at = b->missed_since + MIN(HEALTH_PAUSE, facts.dead_confirm);
		cut_at = b->missed_since + facts.dead_confirm;
	} else {
		b->missed_since = 0;
	}
	if (facts.host_off)
		absent_at = cut_at = now;

	/*
	 * A backend whose health check has failed stays BACKEND_UNHEALTHY when it stops answering. As BACKEND_ABSENT,
	 * it would later get a better state from a mere open port.
	 */
	if (now >= absent_at && b->state != BACKEND_UNHEALTHY)
		b->state = MAX(b->state, BACKEND_ABSENT);
	b->cut = facts.host_dead && (b->cut || now >= cut_at);

	if (now < absent_at)
		return absent_at;
	return now < cut_at ? cut_at : UINT64_MAX;
}

nsec_t rules_count_sickness(struct backend_record *b, bool counts, nsec_t timeout, nsec_t now)
{
	counts &= b->state == BACKEND_UNHEALTHY;
	b->sick_since = counts ? b->sick_since ?: now : 0;
	b->cut_as_sick = counts && now >= b->sick_since + timeout;
	return counts && !b->cut_as_sick ? b->sick_since + timeout : UINT64_MAX;
}

/* ---- 3. New connections go to the backends with the best rank. ---- */

struct rank rules_rank(const struct backend_record *b, struct traits traits)
{
	struct rank r = {.backup = traits.backup, .far = traits.far};

	if (b->state > BACKEND_DOUBTED || traits.drained)
		r.out = MAX(b->state, BACKEND_DRAINED);
	/*
	 * Among drained backends the one that was drained last ranks best, so maintenance of one host after the other
	 * always leaves a backend. A host that is shutting down ranks worst: its port may close when no vipd is left to
	 * report that.
	 */
	if (traits.drained)
		r.drain = traits.leaving ? UINT64_MAX : UINT64_MAX - traits.drained;
	/*
	 * With client affinity, mild trouble does not lower the rank, because IPVS cannot keep new clients from a
	 * backend without also moving those that are bound to it.
	 */
	if (!traits.sticky) {
		r.silent = b->silent;
		r.doubted = b->state == BACKEND_DOUBTED;
		r.weak = traits.weak;
	}
	return r;
}

int rank_cmp(const struct rank *a, const struct rank *b)
{
	int c = COMPARE(a->out, b->out);

	c = c ?: COMPARE(a->drain, b->drain);
	c = c ?: COMPARE(a->backup, b->backup);
	c = c ?: COMPARE(a->silent, b->silent);
	c = c ?: COMPARE(a->doubted, b->doubted);
	c = c ?: COMPARE(a->weak, b->weak);
	return c ?: COMPARE(a->far, b->far);
}
