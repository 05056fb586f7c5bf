/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * Fuzzes the parser of Traefik's rules, in both syntaxes. Each route must be one word, and an exact rule must have
 * only plain host names. The input is also read as another node's list of routers, and vipd's messages about those
 * must be safe to print on a terminal. fuzz_tags.c and fuzz_labels.c cover Traefik's other labels.
 */
#include "agent/table/options.h"
#include "agent/traefik/router.h"
#include "agent/traefik/traefik_rule.h"
#include "tests/fuzz/fuzz.h"

static void check_rule(struct traefik_rule rule)
{
	REQUIRE(rule.n <= TRAEFIK_ROUTES_MAX);
	REQUIRE(rule.inexact || (rule.n > 0 && !rule.is_vague));
	for (size_t i = 0; i < rule.n; i++) {
		const struct traefik_route *r = &rule.routes[i];

		REQUIRE(fuzz_is_word(r->host) && !strchr(r->host, '/'));
		REQUIRE(fuzz_is_word(r->path) && *r->path == '/');
		REQUIRE(rule.inexact || options_is_host(r->host));
	}
}

static void check_router(
	struct arena *arena, const struct router *r, const struct router_policy *policy)
{
	struct rejection why = router_explain(arena, r, policy, "10.0.0.1");

	REQUIRE(!r->fault || router_judge(r, policy).fault);
	REQUIRE(fuzz_is_printable(why.key) && fuzz_is_printable(why.detail));
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	static const struct router_policy behind_tls = {"lan", "gzip@docker", false, true};
	struct arena *arena = arena_new();
	const char *text = arena_strndup(arena, (const char *)data, size);

	check_rule(traefik_rule_read(arena, text));
	check_rule(traefik_rule_read_old(arena, text));
	for (struct router r; router_next(arena, &text, &r);) {
		check_router(arena, &r, &ROUTER_POLICY_DEFAULT);
		check_router(arena, &r, &behind_tls);
	}
	arena_free(arena);
	return 0;
}
