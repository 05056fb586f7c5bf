/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/readiness/outlier/ejection.h"

#define REASONS_REQUESTS (REASON_UNANSWERED | REASON_RESETS)

/* Returns the kinds of failure, as REASON_ bits, that this backend clearly does not have. */
static uint32_t free_from(const struct equal_backend *b)
{
	if (b->weak || b->failures & ~REASON_CHECK_UNCLEAR || b->conduct == CONDUCT_DOUBTFUL)
		return 0;
	return REASON_QUEUE_STUCK | (b->failures ? 0 : REASON_CHECK_UNCLEAR) |
	       (b->conduct == CONDUCT_ANSWERS ? REASONS_REQUESTS : 0);
}

void ejection_pick(struct equal_backend *equals, size_t n)
{
	/*
	 * At most half of the backends are ejected. Those that fail clients go first. Those whose health check has no
	 * clear result go second, because most of them work.
	 */
	static const uint32_t rounds[] = {
		REASON_QUEUE_STUCK | REASONS_REQUESTS, REASON_CHECK_UNCLEAR};
	uint32_t counting = 0;
	bool serves_strangers = false;
	size_t n_left = n / 2;

	for (const struct equal_backend *b = equals; b && b < equals + n; b++) {
		counting |= free_from(b);
		serves_strangers |= free_from(b) & REASONS_REQUESTS && !b->strangers;
	}
	for (size_t i = 0; i < ARRAY_SIZE(rounds); i++)
		for (struct equal_backend *b = equals; b && b < equals + n && n_left; b++) {
			/*
			 * Failures with clients that the backend has never answered ("strangers") count only if another
			 * backend has no such clients. A client that sends garbage gets no answer from any backend.
			 */
			uint32_t excused = b->strangers && !serves_strangers ? REASONS_REQUESTS : 0;

			if (b->is_outlier || !(b->failures & rounds[i] & counting & ~excused))
				continue;
			b->is_outlier = true;
			n_left--;
		}
}
