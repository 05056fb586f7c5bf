/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/ingress/haproxy/middlewares.h"

#include "agent/base/arena.h"
#include "agent/base/items.h"
#include "agent/base/util.h"
#include "agent/ingress/haproxy/dispatch.h"
#include "agent/ingress/haproxy/syntax.h"
#include "agent/ingress/labels/wish.h"
#include "agent/traefik/middleware.h"

#define REQUEST "\thttp-request "
/* Unlike http-response, these rules also see the answers that HAProxy makes itself, such as redirects. */
#define ANSWER "\thttp-after-response "
#define URL "var(txn.vipd_url)"
#define TARGET "var(txn.vipd_target)"
/* A prefix was the whole path. Traefik's path is then empty, while HAProxy's is "/". */
#define BARE "{ var(txn.vipd_bare) -m found }"
#define PREFLIGHT                                          \
	" { method OPTIONS } { req.hdr(origin) -m found }" \
	" { req.hdr(access-control-request-method) -m found }"

struct writer {
	FILE *out;
	struct arena *arena;
	const char *when; /* The end of each rule: " if CONDITION". */
	size_t step; /* The place of the middleware in its router, which names its variables. */
};

/* Returns the text as one word of a format, in which "%" would begin a field. */
static const char *as_format(const struct writer *w, const char *text)
{
	char *doubled = arena_alloc(w->arena, 2 * strlen(text) + 1), *end = doubled;
	AUTO_FREE char *word = nullptr;

	for (const char *c = text; *c; c++)
		end = *c == '%' ? stpcpy(end, "%%") : mempcpy(end, c, 1);
	word = syntax_quote("%s", doubled);
	return arena_strdup(w->arena, word);
}

/* Returns a condition that the middleware's variable with this name is set. */
static const char *is_set(const struct writer *w, const char *name)
{
	return arena_printf(w->arena, " { var(txn.vipd_%s%zu) -m found }", name, w->step);
}

static void put_note(const struct writer *w, const char *name, const char *value, const char *also)
{
	fprintf(w->out, REQUEST "set-var(txn.vipd_%s%zu) %s%s%s\n", name, w->step, value, w->when,
		also);
}

/* ---- headers ---- */

static void put_headers(
	const struct writer *w, const char *rule, struct middleware_headers all, const char *also)
{
	for (const struct middleware_header *h = all.list; h < all.list + all.n; h++) {
		fprintf(w->out, "%s%s-header", rule, *h->value ? "set" : "del");
		syntax_put_word(w->out, " ", "%s", h->name);
		fprintf(w->out, " %s%s%s%s\n", *h->value ? as_format(w, h->value) : "", w->when,
			also, h->needs_tls ? is_set(w, "tls") : "");
	}
}

/* Notes what Access-Control-Allow-Origin is to say. The first entry that fits counts, so it comes last. */
static void put_origins(const struct writer *w, const struct middleware *m)
{
	if (m->origin_pcre) {
		AUTO_FREE char *word = syntax_quote("%s", m->origin_pcre);

		put_note(w, "origin", "req.fhdr(origin)",
			arena_printf(w->arena,
				" { req.fhdr(origin),length lt 300 } { req.fhdr(origin) -m reg %s "
				"}",
				word));
	}
	for (size_t i = m->words.n; i-- > 0;) {
		AUTO_FREE char *word = syntax_quote("%s", m->words.list[i]);

		if (strcmp(m->words.list[i], "*") == 0)
			put_note(w, "origin", "str(*)", "");
		else if (*m->words.list[i])
			put_note(w, "origin", "req.fhdr(origin)",
				arena_printf(w->arena, " { req.fhdr(origin) -m str -- %s }", word));
	}
}

static void put_request_headers(const struct writer *w, const struct middleware *m)
{
	put_origins(w, m);
	if (m->answers_preflights) {
		put_note(w, "preflight", "bool(true)", PREFLIGHT);
		fprintf(w->out, REQUEST "return status 200%s%s\n", w->when, is_set(w, "preflight"));
	}
	put_headers(w, REQUEST, m->request, "");
	put_note(w, "passed", "bool(true)", "");
	put_note(w, "tls", "bool(true)", " vipd_secure");
	if (m->believes_proto)
		put_note(w, "tls", "bool(true)", " { req.hdr(x-forwarded-proto) -m str https }");
}

static void put_answer_headers(const struct writer *w, const struct middleware *m)
{
	const char *passed = is_set(w, "passed");

	put_headers(w, ANSWER, m->answer, passed);
	put_headers(w, ANSWER, m->preflight, is_set(w, "preflight"));
	if (m->words.n || m->origin_pcre)
		fprintf(w->out,
			ANSWER
			"set-header access-control-allow-origin %%[var(txn.vipd_origin%zu)]%s%s\n",
			w->step, w->when, is_set(w, "origin"));
	if (m->varies_by_origin)
		fprintf(w->out,
			ANSWER "add-header vary Origin%s%s !{ res.hdr(vary) -m str Origin }\n",
			w->when, passed);
}

/* ---- URLs ---- */

/* Returns an expression for the path in any spelling: a request may have "%61" for "a", and "//" for "/". */
static const char *spell_path(const struct writer *w, const char *path)
{
	char *text = arena_alloc(w->arena, 20 * strlen(path) + 1), *end = text;

	for (const unsigned char *c = (const unsigned char *)path; *c; c++)
		end += *c == '/' ? sprintf(end, "(?:/|%%2[Ff])/*+")
				 : sprintf(end, "(?:\\x%02x|%%(?i:%02x))", *c, *c);
	return text;
}

/* Without its prefix, "/api../a" would lead out of the application's root. */
static void put_strip(const struct writer *w, const struct middleware *m)
{
	const char *stripped = is_set(w, "prefix");

	for (size_t i = 0; i < m->words.n; i++) {
		const char *prefix = m->words.list[i], *pcre = spell_path(w, prefix);

		fprintf(w->out,
			REQUEST
			"set-var(txn.vipd_prefix%zu) int(%zu)%s !%s { path -m reg '^%s' }\n",
			w->step, i, w->when, stripped + 1, pcre);
		fprintf(w->out,
			REQUEST "set-var(txn.vipd_bare) bool(true)%s { var(txn.vipd_prefix%zu) -m "
				"int %zu } "
				"{ path -m reg '^%s$' }\n",
			w->when, w->step, i, pcre);
		fprintf(w->out,
			REQUEST "replace-path '^%s/*(.*)' '/\\1'%s { var(txn.vipd_prefix%zu) -m "
				"int %zu }\n",
			pcre, w->when, w->step, i);
		fprintf(w->out,
			REQUEST "add-header X-Forwarded-Prefix %s%s { var(txn.vipd_prefix%zu) -m "
				"int %zu }\n",
			as_format(w, prefix), w->when, w->step, i);
	}
	fprintf(w->out, REQUEST "deny deny_status 400%s%s" DISPATCH_HAS_DOTS "\n", w->when,
		stripped);
}

static void put_add(const struct writer *w, const struct middleware *m)
{
	const char *prefix = m->words.list[0];

	syntax_put_word(
		w->out, REQUEST "set-path ", "%s%s%%[path]", *prefix == '/' ? "" : "/", prefix);
	fprintf(w->out, "%s !" BARE "\n", w->when);
	syntax_put_word(w->out, REQUEST "set-path ", "%s%s", *prefix == '/' ? "" : "/", prefix);
	fprintf(w->out, "%s " BARE "\n" REQUEST "unset-var(txn.vipd_bare)%s\n", w->when, w->when);
}

/* An expression that gives up matches nothing. With "|" at its end it matches all else, so such a request is refused. */
static void put_redirect(const struct writer *w, const struct middleware *m)
{
	static const char differs[] = " !{ " TARGET ",strcmp(txn.vipd_url) eq 0 }";

	fprintf(w->out,
		REQUEST
		"set-var-fmt(txn.vipd_url) http://%%[req.fhdr(host)]%%[pathq]%s !vipd_secure\n",
		w->when);
	fprintf(w->out,
		REQUEST
		"set-var-fmt(txn.vipd_url) https://%%[req.fhdr(host)]%%[pathq]%s vipd_secure\n",
		w->when);
	if (m->expression.is_quadratic)
		fprintf(w->out,
			REQUEST "return status 414%s { " URL ",length gt " EXPRESSION_TEXT_MAX
				" }\n",
			w->when);
	fprintf(w->out, REQUEST "return status 414%s", w->when);
	syntax_put_word(w->out, " !{ " URL " -m reg ", "%s|", m->expression.pcre);
	syntax_put_word(w->out, " }\n" REQUEST "set-var(txn.vipd_target) ",
		URL ",regsub('%s','%s')", m->expression.pcre, m->replacement);
	fprintf(w->out, "%s\n", w->when);
	fprintf(w->out, REQUEST "redirect code %d location %%[" TARGET "]%s%s { method GET }\n",
		m->is_permanent ? 301 : 302, w->when, differs);
	fprintf(w->out, REQUEST "redirect code %d location %%[" TARGET "]%s%s\n",
		m->is_permanent ? 308 : 307, w->when, differs);
}

/* ---- routers ---- */

static void put_request(const struct writer *w, const struct middleware *m)
{
	enum middleware_kind kind = m->flaw.fault ? MIDDLEWARE_UNKNOWN : m->kind;

	switch (kind) {
	case MIDDLEWARE_HEADERS:
		put_request_headers(w, m);
		break;
	case MIDDLEWARE_REDIRECT:
		put_redirect(w, m);
		break;
	case MIDDLEWARE_STRIP:
		put_strip(w, m);
		break;
	case MIDDLEWARE_ADD:
		put_add(w, m);
		break;
	case MIDDLEWARE_TO_HTTPS:
		fprintf(w->out, REQUEST "redirect code 307 location %s%s !vipd_secure\n",
			DISPATCH_HTTPS_URL, w->when);
		break;
	case MIDDLEWARE_END:
		fprintf(w->out, REQUEST "return status 418%s\n", w->when);
		break;
	case MIDDLEWARE_IDLE:
	case MIDDLEWARE_CHAIN:
	case MIDDLEWARE_UNKNOWN:
		fprintf(w->out, REQUEST "return status 503%s\n", w->when);
		break;
	}
}

/* An answer passes the middlewares backwards. */
static void put_router(struct writer *w, json_object *steps)
{
	size_t n = length_of(steps);
	struct middleware *all = arena_array(w->arena, n, sizeof(*all));

	for (w->step = 0; w->step < n; w->step++) {
		all[w->step] = middleware_read(w->arena, json_object_array_get_idx(steps, w->step));
		put_request(w, &all[w->step]);
	}
	while (w->step-- > 0)
		if (all[w->step].kind == MIDDLEWARE_HEADERS && !all[w->step].flaw.fault)
			put_answer_headers(w, &all[w->step]);
}

void middlewares_put(FILE *out, json_object *routers)
{
	json_object *routes = json_object_object_get(routers, "routes");
	json_object *lists = json_object_object_get(routers, "steps");
	struct writer w = {out, arena_new_small()};

	fputs("\tacl vipd_secure ssl_fc\n"
	      "\tacl vipd_secure var(txn.vipd_tls) -m found\n"
	      "\tacl vipd_secure var(txn.vipd_proxied) -m found\n",
		out);
	if (json_object_is_type(routes, json_type_object)) {
		json_object_object_foreach(routes, route, number)
		{
			if (wish_check_route(route))
				continue;
			fprintf(out, REQUEST "set-var(txn.vipd_router) int(%d) if",
				json_object_get_int(number));
			syntax_put_condition(out, "var(txn.route)", "beg", route);
			fputc('\n', out);
		}
	}
	for (size_t i = 0; i < length_of(lists); i++) {
		w.when = arena_printf(w.arena, " if { var(txn.vipd_router) -m int %zu }", i);
		put_router(&w, json_object_array_get_idx(lists, i));
	}
	arena_free(w.arena);
}
