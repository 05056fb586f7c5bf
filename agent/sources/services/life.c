/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/sources/services/life.h"

/*
 * The sign whose change ends each kind of result. The others leave it alone: a unit offers again at each reload, a
 * pooler gets a new socket while its database runs on, and Docker closes the ports of running containers when it
 * restarts with live-restore.
 */
static const enum sign ended_by[] = {
	[RESULT_ANSWER] = SIGN_SOCKET,
	[RESULT_START] = SIGN_RUN,
	[RESULT_LEASE] = SIGN_PROCESS,
	[RESULT_UNIT] = SIGN_OFFER,
};

void life_note(struct instance_life *l, enum sign sign, uint64_t value)
{
	if (l->signs[sign] == value)
		return;
	l->signs[sign] = value;
	l->changed_in[sign] = ++l->now;
}

bool life_counts(const struct instance_life *l, enum result_kind result, life_stamp stamp)
{
	return stamp && stamp >= l->changed_in[ended_by[result]];
}
