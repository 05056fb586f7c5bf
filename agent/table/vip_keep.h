/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Backends whose tasks run although the master does not list them as running.
 *
 * A master that has just taken over has its agents from the registry, but their tasks only from
 * themselves, one after the other, as they register again. Until then a document lists an agent as
 * recovered and none of its tasks.
 *
 * An agent whose process is gone for longer than the master's ping time-out leaves the document, and its
 * tasks become unreachable ones. Their containers run on, and are back when the agent is.
 *
 * Without the overlay, only those backends of an unreachable agent stay that answer a TCP handshake.
 */
#include "agent/table/vip_table.h"

struct vip_keep_judge {
	/* Whether this backend, one of `old`, does not answer any more, though its task is an unreachable one. */
	bool (*has_gone)(void *userdata, const struct vip *vip, const struct vip_backend *backend);
	void *userdata;
	bool new_master; /* `fresh` may be of another master than `old` */
};

/*
 * Backends of `old` (NULL: none) join `fresh` as they are, if their agents are recovered ones of `fresh`, or
 * their tasks unreachable ones. Where `fresh` has the same endpoint behind the same VIP, that counts. They stay
 * for as many tables as this is done with in turn, until that is over.
 *
 * Unreachable tasks are in no registry: a master that takes over knows neither them nor their agent. They stay
 * all the same, also if nobody had noticed yet that they are unreachable.
 *
 * An unreachable task does not stay if it has gone (`judge`; NULL: none has), or if an agent has registered at its
 * agent's address: another task may have its port now.
 *
 * Where a recovered agent's address is not known, it may be that of any agent of `old` that has not
 * registered, so the backends of all these stay.
 *
 * Names have the addresses that they have when they are all there, which may take some of `fresh`
 * elsewhere, and away where a range is full; `options` (may be NULL) has the ranges. With owners
 * (options->basis) they have theirs already.
 *
 * The agents of what stays are agents of `fresh`. Sets fresh->n_kept. To be used once, before `fresh` is
 * handed on.
 */
void vip_table_keep(struct vip_table *fresh, const struct vip_table *old,
	const struct vip_table_options *options, const struct vip_keep_judge *judge);
/* The same for a published table, which nobody may change. Returns a table that shares its memory; NULL: nothing stays. */
struct vip_table *vip_table_keep_beside(struct vip_table *published, const struct vip_table *old,
	const struct vip_table_options *options, const struct vip_keep_judge *judge);
