/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/traefik/middleware.h"

#include <ctype.h>
#include <fnmatch.h>
#include <strings.h>

#include "agent/base/arena.h"
#include "agent/base/items.h"
#include "agent/base/util.h"
#include "agent/traefik/traefik_rule.h"

#define WORDS_MAX 32
/* HAProxy refuses a much longer replacement, or list of expressions, and with it the whole pool. */
#define SHORT_MAX 500
#define REQUEST_HEADERS "headers.customrequestheaders."
#define ANSWER_HEADERS "headers.customresponseheaders."
/* vipd sets at most so many headers of an answer for other keys than those above. */
#define NAMED_HEADERS_MAX 12

static const struct {
	const char *name;
	enum middleware_kind kind;
} kinds[] = {
	{"compress", MIDDLEWARE_IDLE},
	{"retry", MIDDLEWARE_IDLE},
	{"redirectscheme", MIDDLEWARE_TO_HTTPS},
	{"headers", MIDDLEWARE_HEADERS},
	{"chain", MIDDLEWARE_CHAIN},
	{"redirectregex", MIDDLEWARE_REDIRECT},
	{"stripprefix", MIDDLEWARE_STRIP},
	{"addprefix", MIDDLEWARE_ADD},
};

enum type { TEXT, TRUTH, NUMBER, ONLY };

/* All keys of these kinds, as patterns for fnmatch(). */
static const struct key {
	const char *pattern;
	enum type type;
	const char *only; /* With ONLY, vipd supports no other value. */
} keys[] = {
	{"compress", ONLY, "true"},
	{"compress.??cludedcontenttypes"},
	{"compress.minresponsebodybytes"},
	{"compress.encodings"},
	{"compress.defaultencoding"},
	{"retry.attempts"},
	{"retry.initialinterval"},
	{"redirectscheme.scheme", ONLY, "https"},
	{"redirectscheme.port", ONLY, "443"},
	{"redirectscheme.permanent"},
	{"chain.middlewares"},
	{"redirectregex.regex"},
	{"redirectregex.replacement"},
	{"redirectregex.permanent", TRUTH},
	{"stripprefix.prefixes"},
	{"stripprefix.forceslash", TRUTH},
	{"addprefix.prefix"},

	{REQUEST_HEADERS "?*"},
	{ANSWER_HEADERS "?*"},
	{"headers.accesscontrolallowcredentials", TRUTH},
	{"headers.accesscontrolallowheaders"},
	{"headers.accesscontrolallowmethods"},
	{"headers.accesscontrolalloworiginlist"},
	{"headers.accesscontrolalloworiginlistregex"},
	{"headers.accesscontrolexposeheaders"},
	{"headers.accesscontrolmaxage", NUMBER},
	{"headers.addvaryheader", TRUTH},
	{"headers.allowedhosts", ONLY, ""},
	{"headers.browserxssfilter", TRUTH},
	{"headers.contentsecuritypolicy"},
	{"headers.contentsecuritypolicyreportonly"},
	{"headers.contenttypenosniff", TRUTH},
	{"headers.custombrowserxssvalue"},
	{"headers.customframeoptionsvalue"},
	{"headers.forcestsheader", TRUTH},
	{"headers.framedeny", TRUTH},
	{"headers.isdevelopment", TRUTH},
	{"headers.permissionspolicy"},
	{"headers.publickey"},
	{"headers.referrerpolicy"},
	{"headers.sslproxyheaders.?*"},
	{"headers.stsincludesubdomains", TRUTH},
	{"headers.stspreload", TRUTH},
	{"headers.stsseconds", NUMBER},
	/* In Traefik 3, the following keys have no effect without allowedHosts, or none at all. */
	{"headers.featurepolicy"},
	{"headers.hostsproxyheaders"},
	{"headers.sslforcehost", TRUTH},
	{"headers.sslhost"},
	{"headers.sslredirect", TRUTH},
	{"headers.ssltemporaryredirect", TRUTH},
};

struct reading {
	struct arena *arena;
	json_object *definition;
	struct middleware *to;
};

/* ---- single keys ---- */

enum middleware_kind middleware_kind_of(const char *key)
{
	size_t n = strcspn(key, ".");

	for (size_t i = 0; i < ARRAY_SIZE(kinds); i++)
		if (strlen(kinds[i].name) == n && memcmp(key, kinds[i].name, n) == 0)
			return kinds[i].kind;
	return MIDDLEWARE_UNKNOWN;
}

int middleware_truth(const char *value)
{
	static const char *const words[] = {
		"0", "1", "f", "t", "F", "T", "false", "true", "False", "True", "FALSE", "TRUE"};

	for (size_t i = 0; i < ARRAY_SIZE(words); i++)
		if (strcmp(value, words[i]) == 0)
			return (int)(i % 2);
	return -1;
}

static void refuse(
	const struct reading *g, enum router_fault fault, const char *key, const char *about)
{
	if (!g->to->flaw.fault)
		g->to->flaw = (struct router_flaw){fault, key, about};
}

static bool is_text(const char *value)
{
	for (const char *c = value; *c; c++)
		if ((*c < ' ' || *c > '~') && !strchr("\t\r\n", *c))
			return false;
	return true;
}

static void check_key(const struct reading *g, const char *key, const char *value)
{
	const struct key *k = keys;
	size_t n_digits = strspn(value, "0123456789");

	while (k < keys + ARRAY_SIZE(keys) && fnmatch(k->pattern, key, 0) != 0)
		k++;
	if (k == keys + ARRAY_SIZE(keys))
		refuse(g, ROUTER_UNKNOWN, key, "");
	else if (k->type == ONLY && strcasecmp(value, k->only) != 0)
		refuse(g, ROUTER_UNSUPPORTED, key, "");
	else if (k->type == TRUTH && middleware_truth(value) < 0)
		refuse(g, ROUTER_VALUE, key, "true or false");
	else if (k->type == NUMBER && (!n_digits || n_digits > 18 || value[n_digits]))
		refuse(g, ROUTER_VALUE, key, "a number");
	else if (!is_text(value))
		refuse(g, ROUTER_VALUE, key, "plain ASCII");
}

/* Returns the text as one line, without spaces at its ends. */
static char *trim(const struct reading *g, const char *text)
{
	char *line = arena_strdup(g->arena, text + strspn(text, " \t\r\n"));

	for (char *c = line; (c = strpbrk(c, "\t\r\n"));)
		*c = ' ';
	for (size_t n = strlen(line); n && line[n - 1] == ' ';)
		line[--n] = '\0';
	return line;
}

static char *text_of(const struct reading *g, const char *key)
{
	return trim(g, text_at(g->definition, key));
}

static bool is_on(const struct reading *g, const char *key)
{
	return middleware_truth(text_at(g->definition, key)) == 1;
}

static struct middleware_words words_of(const struct reading *g, const char *key)
{
	struct middleware_words w = {.list = arena_array(g->arena, WORDS_MAX, sizeof(char *))};
	char *rest = text_of(g, key);

	for (rest = *rest ? rest : nullptr; rest && w.n < WORDS_MAX;)
		w.list[w.n++] = trim(g, strsep(&rest, ","));
	if (rest)
		refuse(g, ROUTER_TOO_LARGE, key, "32 items");
	return w;
}

static const char *list_of(const struct reading *g, const char *key)
{
	struct middleware_words w = words_of(g, key);
	const char *text = "";

	for (size_t i = 0; i < w.n; i++)
		text = arena_printf(g->arena, "%s%s%s", text, i ? "," : "", w.list[i]);
	return text;
}

static void keep_short(const struct reading *g, const char *key)
{
	if (strlen(text_of(g, key)) > SHORT_MAX)
		refuse(g, ROUTER_TOO_LARGE, key, "500 bytes");
}

static struct expression expression_at(const struct reading *g, const char *key, const char *text)
{
	struct expression e = expression_read(g->arena, text);

	if (e.flaw)
		refuse(g, ROUTER_EXPRESSION, key, e.flaw);
	return e;
}

/* ---- headers ---- */

static void add_header(
	struct middleware_headers *to, const char *name, const char *value, bool needs_tls)
{
	if (*value)
		to->list[to->n++] = (struct middleware_header){name, value, needs_tls};
}

/* With the headers that frame a message, one site could mix up the answers of others on a shared connection. */
static void add_custom(const struct reading *g, struct middleware_headers *to, const char *key)
{
	static const char *const framing[] = {
		"connection", "content-length", "transfer-encoding", "upgrade"};
	const char *name = strchr(key + strlen("headers."), '.') + 1;

	if (name[strspn(name, "abcdefghijklmnopqrstuvwxyz0123456789-_")])
		refuse(g, ROUTER_UNKNOWN, key, "");
	for (size_t i = 0; i < ARRAY_SIZE(framing); i++)
		if (strcmp(name, framing[i]) == 0)
			refuse(g, ROUTER_UNSUPPORTED, key, "");
	to->list[to->n++] = (struct middleware_header){name, text_of(g, key)};
}

/* Returns the text of `key`, or else `usual` if the key `flag` is on. */
static const char *own_or_usual(
	const struct reading *g, const char *key, const char *flag, const char *usual)
{
	const char *own = text_of(g, key);

	return !*own && is_on(g, flag) ? usual : own;
}

static void add_policy(const struct reading *g, const char *name, const char *key)
{
	if (strstr(text_of(g, key), "$NONCE"))
		refuse(g, ROUTER_UNSUPPORTED, key, "");
	add_header(&g->to->answer, name, text_of(g, key), false);
}

static void read_protections(const struct reading *g)
{
	struct middleware_headers *to = &g->to->answer;
	long long seconds = strtoll(text_of(g, "headers.stsseconds"), nullptr, 10);
	bool is_live = !is_on(g, "headers.isdevelopment");

	if (seconds && is_live)
		add_header(to, "strict-transport-security",
			arena_printf(g->arena, "max-age=%lld%s%s", seconds,
				is_on(g, "headers.stsincludesubdomains") ? "; includeSubDomains"
									 : "",
				is_on(g, "headers.stspreload") ? "; preload" : ""),
			!is_on(g, "headers.forcestsheader"));
	if (is_live)
		add_header(to, "public-key-pins", text_of(g, "headers.publickey"), true);
	add_header(to, "x-frame-options",
		own_or_usual(g, "headers.customframeoptionsvalue", "headers.framedeny", "DENY"),
		false);
	add_header(to, "x-xss-protection",
		own_or_usual(g, "headers.custombrowserxssvalue", "headers.browserxssfilter",
			"1; mode=block"),
		false);
	if (is_on(g, "headers.contenttypenosniff"))
		add_header(to, "x-content-type-options", "nosniff", false);
	add_policy(g, "content-security-policy", "headers.contentsecuritypolicy");
	add_policy(g, "content-security-policy-report-only",
		"headers.contentsecuritypolicyreportonly");
	add_header(to, "referrer-policy", text_of(g, "headers.referrerpolicy"), false);
	add_header(to, "permissions-policy", text_of(g, "headers.permissionspolicy"), false);
	g->to->believes_proto =
		strcmp(text_of(g, "headers.sslproxyheaders.x-forwarded-proto"), "https") == 0;
}

static const char *read_origin_patterns(const struct reading *g)
{
	static const char key[] = "headers.accesscontrolalloworiginlistregex";
	struct middleware_words all = words_of(g, key);
	const char *pcre = nullptr;

	keep_short(g, key);
	for (size_t i = 0; i < all.n; i++) {
		struct expression e = expression_at(g, key, all.list[i]);

		/* The limit of steps can only stand at the beginning. */
		if (e.pcre)
			pcre = pcre ? arena_printf(g->arena, "%s|%s", pcre, strchr(e.pcre, ')') + 1)
				    : e.pcre;
	}
	return pcre;
}

static void read_origins(const struct reading *g)
{
	struct middleware *m = g->to;
	const char *credentials = is_on(g, "headers.accesscontrolallowcredentials") ? "true" : "";
	const char *exposed = list_of(g, "headers.accesscontrolexposeheaders");

	m->words = words_of(g, "headers.accesscontrolalloworiginlist");
	/* In spite of quotes, it would end HAProxy's condition. */
	if (strchr(text_of(g, "headers.accesscontrolalloworiginlist"), '}'))
		refuse(g, ROUTER_VALUE, "headers.accesscontrolalloworiginlist", "an origin");
	m->origin_pcre = read_origin_patterns(g);
	m->varies_by_origin = is_on(g, "headers.addvaryheader");
	add_header(&m->answer, "access-control-allow-credentials", credentials, false);
	add_header(&m->answer, "access-control-expose-headers", exposed, false);
	add_header(&m->preflight, "access-control-allow-credentials", credentials, false);
	add_header(&m->preflight, "access-control-allow-headers",
		list_of(g, "headers.accesscontrolallowheaders"), false);
	add_header(&m->preflight, "access-control-allow-methods",
		list_of(g, "headers.accesscontrolallowmethods"), false);
	add_header(&m->preflight, "access-control-max-age",
		text_of(g, "headers.accesscontrolmaxage"), false);
	m->answers_preflights =
		m->preflight.n || m->words.n || m->origin_pcre || *exposed || m->varies_by_origin;
}

static void read_headers(const struct reading *g)
{
	size_t n = (size_t)json_object_object_length(g->definition) + NAMED_HEADERS_MAX;
	struct middleware *m = g->to;

	m->request.list = arena_array(g->arena, n, sizeof(struct middleware_header));
	m->answer.list = arena_array(g->arena, n, sizeof(struct middleware_header));
	m->preflight.list = arena_array(g->arena, n, sizeof(struct middleware_header));
	read_protections(g);
	json_object_object_foreach(g->definition, key, value)
	{
		if (str_starts_with(key, REQUEST_HEADERS))
			add_custom(g, &m->request, key);
		else if (str_starts_with(key, ANSWER_HEADERS))
			add_custom(g, &m->answer, key);
	}
	read_origins(g);
}

/* ---- the other kinds ---- */

static void read_prefixes(const struct reading *g, const char *key)
{
	struct middleware_words *w = &g->to->words;

	*w = words_of(g, key);
	if (!w->n || (g->to->kind == MIDDLEWARE_ADD && w->n > 1))
		refuse(g, ROUTER_VALUE, key, "a plain path");
	for (size_t i = 0; i < w->n; i++)
		if (!*w->list[i] || w->list[i][traefik_plain_length(w->list[i])])
			refuse(g, ROUTER_VALUE, key, "a plain path");
}

static void read_redirect(const struct reading *g)
{
	struct middleware *m = g->to;

	m->expression = expression_at(g, "redirectregex.regex", text_of(g, "redirectregex.regex"));
	keep_short(g, "redirectregex.replacement");
	m->replacement = expression_replacement(
		g->arena, &m->expression, text_of(g, "redirectregex.replacement"));
	m->is_permanent = is_on(g, "redirectregex.permanent");
}

/* Returns false unless all keys are of one kind that vipd knows. */
static bool read_kind(const struct reading *g)
{
	const char *first = nullptr;

	if (!json_object_is_type(g->definition, json_type_object))
		return false;
	json_object_object_foreach(g->definition, key, value)
	{
		first = str_or(first, key);
		if (strncmp(key, first, strcspn(first, ".")) != 0 || !middleware_kind_of(key))
			return false;
		check_key(g, key, text_at(g->definition, key));
	}
	g->to->kind = middleware_kind_of(str_or(first, ""));
	return first;
}

struct middleware middleware_read(struct arena *arena, json_object *definition)
{
	struct middleware m = {};
	const struct reading g = {arena, definition, &m};

	if (json_object_is_type(definition, json_type_string) &&
		strcmp(json_object_get_string(definition), ROUTER_NO_SERVICE) == 0)
		return (struct middleware){MIDDLEWARE_END};
	if (!read_kind(&g))
		return (struct middleware){.flaw = {ROUTER_MIDDLEWARE, "", ""}};
	if (m.kind == MIDDLEWARE_HEADERS)
		read_headers(&g);
	else if (m.kind == MIDDLEWARE_CHAIN)
		m.words = words_of(&g, "chain.middlewares");
	else if (m.kind == MIDDLEWARE_REDIRECT)
		read_redirect(&g);
	else if (m.kind == MIDDLEWARE_STRIP)
		read_prefixes(&g, "stripprefix.prefixes");
	else if (m.kind == MIDDLEWARE_ADD)
		read_prefixes(&g, "addprefix.prefix");
	else if (m.kind == MIDDLEWARE_TO_HTTPS && !*text_of(&g, "redirectscheme.scheme"))
		refuse(&g, ROUTER_VALUE, "redirectscheme.scheme", "https");
	return m;
}
