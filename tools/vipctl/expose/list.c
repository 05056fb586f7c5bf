/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "tools/vipctl/expose/list.h"

#include <time.h>

#include "agent/base/util.h"
#include "agent/ingress/acme/certificate.h"
#include "agent/ingress/pool/pool.h"
#include "agent/ingress/pool/report.h"
#include "tools/vipctl/answer.h"
#include "tools/vipctl/expose/exposure_options.h"
#include "tools/vipctl/pool_state.h"

/*
 * Returns the options with which `vipctl expose` would create this site or port again, including those that are stored
 * for its whole pool. The caller frees the text.
 */
static char *all_options(const struct exposure *x, const struct entrance *e)
{
	AUTO_FREE char *own = entrance_options_text(&e->options), *text = NULL;
	bool is_site = e->kind == ENTRANCE_NAME;
	size_t n;
	FILE *out = xopen_memstream(&text, &n);

	if (!is_site && x->address)
		fprintf(out, " --address=%s", x->address);
	for (size_t i = 0; i < ARRAY_SIZE(e->options.at) && e->options.at[i]; i++)
		fprintf(out, " --address=%s",
			str_or(exposure_address(x, e->options.at[i]), e->options.at[i]));
	if (is_site && x->proxies)
		fprintf(out, " --trusted-proxies=%s", x->proxies);
	fprintf(out, "%s%s", *own ? " " : "", own);
	fclose(out);
	return xstrdup(text + (n > 0));
}

static void add_pool(json_object *list, json_object *pool)
{
	CLEANUP(exposure_done) struct exposure x = {0};
	bool is_own = exposure_read(get(pool, "document"), &x);

	for (size_t i = 0; pool_is_name_of_vipctl(x.name) && i < x.n; i++) {
		AUTO_FREE char *name = entrance_text(&x.list[i]);
		AUTO_FREE char *options = all_options(&x, &x.list[i]);
		json_object *o = json_object_new_object();

		put_string(o, "name", name);
		put_string(o, "vip", x.list[i].vip);
		put_string(o, "redirect", x.list[i].redirect);
		put_string(o, "options", options);
		put_string(o, "pool", x.name);
		json_object_object_add(o, "edited", json_object_new_boolean(!is_own));
		json_object_array_add(list, o);
	}
}

static void show(json_object *list)
{
	static const char *const headings[] = {"NAME", "LEADS TO", "OPTIONS"};
	struct columns *c = columns_new(ARRAY_SIZE(headings), headings);

	FOR_ITEMS (o, list) {
		const char *redirect = get_text(o, "redirect", NULL);

		columns_add(c, "%s", get_text(o, "name", "?"));
		columns_add(c, "%s%s", redirect ? "https://" : "", get_text(o, "vip", redirect));
		if (get_bool(o, "edited"))
			columns_add(c, "edited: vipctl pool show %s", get_text(o, "pool", "?"));
		else
			columns_add(c, "%s", get_text(o, "options", ""));
	}
	columns_print(c, stdout, 0);
}

/*
 * Adds one row for all nodes that serve the site with this certificate. The site is deleted from those nodes' entries
 * in `pool`, so that it is not listed again.
 */
static void add_site(
	struct columns *c, json_object *pool, const char *site, json_object *certificate)
{
	const struct site_certificate served = site_certificate_read(certificate);
	AUTO_FREE char *date =
		certificate_say_date(served.expires < time(NULL) ? "expired " : "", served.expires);
	AUTO_FREE char *hosts = NULL;
	size_t n;
	FILE *out = xopen_memstream(&hosts, &n);

	FOR_ITEMS (instance, get(pool, "instances")) {
		json_object *sites = pool_report_read(instance).sites, *own;

		if (json_object_object_get_ex(sites, site, &own) &&
			json_object_equal(own, certificate)) {
			fprintf(out, "%s%s", ftell(out) ? ", " : "",
				get_text(instance, "host", "?"));
			json_object_object_del(sites, site);
		}
	}
	fclose(out);
	columns_add(c, "%s", site);
	columns_add(c, "%s", str_or(served.issuer, "?"));
	columns_add(c, "%s", certificate ? date : "?");
	columns_add(c, "%s", hosts);
}

/* Returns a table of the sites and certificates of all pools, including hand-written ones; NULL if there are none. */
static struct columns *list_sites(json_object *pools)
{
	static const char *const headings[] = {"SITE", "ISSUER", "EXPIRES", "ON"};
	struct columns *c = NULL;

	FOR_ITEMS (pool, pools)
		FOR_ITEMS (instance, get(pool, "instances")) {
			json_object *reported = pool_report_read(instance).sites;
			AUTO_JSON json_object *sites = NULL;

			if (!reported || json_object_deep_copy(reported, &sites, NULL) < 0)
				continue;
			if (json_object_object_length(sites) == REPORT_SITES_MAX)
				tell_lines("only the first %d sites of pool %s are listed",
					REPORT_SITES_MAX, get_text(pool, "name", "?"));
			json_object_object_foreach(sites, site, certificate)
			{
				c = c ?: columns_new(ARRAY_SIZE(headings), headings);
				add_site(c, pool, site, certificate);
			}
		}
	return c;
}

int expose_list(const struct options *o)
{
	AUTO_JSON json_object *pools = NULL, *list = json_object_new_array();
	int status = ask_pools(o, !o->json, &pools);
	struct columns *sites;

	if (status)
		return status;
	FOR_ITEMS (pool, pools)
		add_pool(list, pool);
	sites = o->json ? NULL : list_sites(pools);
	if (o->json)
		print_json(list);
	else if (get_length(list))
		show(list);
	else if (!sites)
		puts("Nothing is exposed. vipctl expose --help says how.");
	if (sites) {
		fputs(get_length(list) ? "\n" : "", stdout);
		columns_print(sites, stdout, 0);
	}
	return 0;
}
