/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/* Tables of services, as the builder makes them. */
#include "agent/sources/services/offering.h"

/* Takes `basis` over. It and `tasks` may be NULL. */
static inline struct vip_table *next_table(struct offering *g, struct catalog *catalog,
	struct vip_table *tasks, struct owners_basis *basis, uint64_t now)
{
	const struct source_content content = offering_content(g);
	struct vip_table *t;

	basis = basis ?: owners_basis_new(NULL, NULL, 0);
	content.add(content.offers, catalog, basis, now);
	content.drop(content.offers);
	t = catalog_build(catalog, tasks, basis, now);
	owners_basis_unref(basis);
	return t;
}

/* Takes `g` over, too, whose zone is vip.internal. */
static inline struct vip_table *only_table(
	struct offering *g, struct owners_basis *basis, uint64_t now)
{
	struct catalog *catalog = catalog_new(&(struct vip_table_options){.zone = "vip.internal"});
	struct vip_table *t = next_table(g, catalog, NULL, basis, now);

	catalog_free(catalog);
	offering_free(g);
	return t;
}
