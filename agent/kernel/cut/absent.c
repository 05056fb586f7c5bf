/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/kernel/cut/absent.h"

#include "agent/base/array.h"

void absent_done(struct absent *a)
{
	free(a->hosts);
	free(a->kept.list);
	*a = (struct absent){0};
}

static bool is_down(const struct absent *a, const struct vip_connection *c)
{
	return addresses_have(a->hosts, a->n_hosts, &c->backend.address);
}

void absent_keep(struct absent *a, const struct listing *cut)
{
	a->kept.tracked = cut->tracked;
	for (size_t i = 0; i < cut->n && a->kept.n < ABSENT_MAX; i++)
		if (is_down(a, &cut->list[i]))
			*ARRAY_ADD(a->kept.list, a->kept.n) = cut->list[i];
}

struct listing absent_set_hosts(struct absent *a, const struct node_health *healths, size_t n)
{
	struct listing back = {.tracked = a->kept.tracked};
	AUTO_FREE struct ip_addr *before = STEAL(a->hosts);
	size_t n_before = a->n_hosts, n_kept = 0;

	a->n_hosts = 0;
	for (size_t i = 0; i < n; i++)
		if (!healths[i].reported_up)
			*ARRAY_ADD(a->hosts, a->n_hosts) = healths[i].agent;
	if (a->n_hosts == n_before &&
		(!n_before || memcmp(a->hosts, before, n_before * sizeof(*before)) == 0))
		return back;
	for (size_t i = 0; i < a->kept.n; i++)
		if (is_down(a, &a->kept.list[i]))
			a->kept.list[n_kept++] = a->kept.list[i];
		else
			*ARRAY_ADD(back.list, back.n) = a->kept.list[i];
	a->kept.n = n_kept;
	return back;
}
