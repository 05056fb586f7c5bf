/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/ingress/acme/hosts.h"

#include "agent/base/util.h"
#include "agent/ingress/haproxy/spares.h"

char *hosts_of_pool(const struct pool *p, const struct slots *tasks)
{
	char *text;
	size_t n;
	FILE *out = xopen_memstream(&text, &n);
	bool https = false, has_own = pool_has_site_certificates(p);

	for (size_t i = 0; i < p->haproxy->n_frontends; i++) {
		const struct pool_frontend *f = &p->haproxy->frontends[i];

		if (!pool_has_own_certificate(f))
			continue;
		https |= f->protocol == POOL_HTTPS;
		for (size_t k = 0; k < f->link->n_routes; k++)
			if (f->link->routes[k].host_eq &&
				!(has_own && pool_site_certificate(p, f->link->routes[k].host_eq)))
				fprintf(out, "%s\n", f->link->routes[k].host_eq);
	}
	if (https)
		spares_write_hosts(p, tasks, out);
	fclose(out);
	return text;
}
