/* SPDX-License-Identifier: GPL-2.0-or-later */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "agent/base/arena.h"
#include "agent/base/util.h"
#include "agent/ingress/pool/pattern.h"
#include "agent/traefik/expression.h"
#include "tests/lib/seed.h"

static void test_costs(void **state)
{
	enum cost { LINEAR, QUADRATIC, REFUSED };
	static const struct {
		const char *text;
		enum cost cost;
	} examples[] = {
		{"^https?://(?:www\\.)?(.+)", LINEAR},
		{"^https?://([^/]+)/([^/]+)/([^/]+)/(.*)$", LINEAR},
		{"^(https?:\\/\\/[^\\/]+\\/[a-z0-9_]+)$", LINEAR},
		{"(.*)/old/(.*)", LINEAR},
		{"/login", LINEAR},
		{"https://(.*)/.well-known/(card|cal)dav", QUADRATIC},
		{"^(.*)://(.*)/old/(.*)", QUADRATIC},
		{"[a-z]+!", QUADRATIC},
		{"^[^/]+/?[^/]+!", QUADRATIC},
		{"^(?i)a", REFUSED},
		{"^.*a.*a.*!", REFUSED},
		{"a.*a.*!", REFUSED},
		{"(?i)^[A-Z]+a[A-Z]+a[A-Z]+!", REFUSED},
		{"^a{0,900}a{0,900}a{0,900}!", REFUSED},
		{"^(a+)+$", REFUSED},
		{"^(a|a)*$", REFUSED},
		{"^a?a?a?a?a?a?a?a?a?a?a?a?a?a?a?a?a?!", REFUSED},
		{"(a)\\1", REFUSED},
		{"(*ACCEPT)", REFUSED},
		{"a{1001}", REFUSED},
		{"a++", REFUSED},
		{"(a", REFUSED},
		{"a)", REFUSED},
		{"[a", REFUSED},
		{"()()()()()()()()()()", REFUSED},
	};
	struct arena *arena = arena_new();

	for (size_t i = 0; i < ARRAY_SIZE(examples); i++) {
		struct expression e = expression_read(arena, examples[i].text);

		if ((e.pcre ? (enum cost)e.is_quadratic : REFUSED) != examples[i].cost)
			fail_msg("%s: %s", examples[i].text, str_or(e.pcre, e.flaw));
	}
	arena_free(arena);
}

static void test_replacements(void **state)
{
	struct arena *arena = arena_new();
	struct expression e = expression_read(arena, "(a)(?P<rest>b)");

	assert_string_equal(expression_replacement(arena, &e, "${1}x$2 $rest$1x$3$$1'${"),
		"\\1x\\2\\x20\\2\\x241\\x27\\x24\\x7b");
	arena_free(arena);
}

static void draw(char *text, const char *const *parts, size_t n_parts, uint64_t *random)
{
	*text = '\0';
	for (uint64_t n = random_next(random) % 8; n > 0; n--)
		text = stpcpy(text, parts[random_next(random) % n_parts]);
}

/* For these parts, Go's syntax means the same as PCRE2's. */
static void test_a_translation_matches_the_same_texts(void **state)
{
	static const char *const parts[] = {"a", "B", "/", ".", "\\.", "\\d", "\\W", "[^a]",
		"[a-c1]", "[]/-]", "(", ")", "(?:", "|", "*", "+", "?", "{2}", "{1,}", "^", "$",
		"\\b", "'", ",", " ", "#", "\\", "["};
	static const char *const letters[] = {
		"a", "A", "b", "B", "/", ".", "1", "'", " ", "\xc3\xa4"};
	uint64_t random = test_seed(1);
	struct arena *arena = arena_new();
	size_t n_matches = 0, n_misses = 0;

	for (int run = 0; run < 20000; run++) {
		char text[64] = "(?i)", subject[32];
		AUTO_FREE char *error = nullptr;
		struct pattern *original, *translated;
		struct expression e;

		draw(text + (run % 4 ? 0 : 4), parts, ARRAY_SIZE(parts), &random);
		e = expression_read(arena, text);
		translated = e.pcre ? pattern_new(e.pcre, &error) : nullptr;
		if (error || (e.pcre && strpbrk(e.pcre, "'\" #")))
			fail_msg("%s gives %s: %s", text, e.pcre, str_or(error, "it is no word"));
		original = translated ? pattern_new(text, &error) : nullptr;
		for (int i = 0; original && i < 8; i++) {
			draw(subject, letters, ARRAY_SIZE(letters), &random);
			if (pattern_matches(original, subject) !=
				pattern_matches(translated, subject))
				fail_msg("%s and %s differ for \"%s\"", text, e.pcre, subject);
			++*(pattern_matches(original, subject) ? &n_matches : &n_misses);
		}
		pattern_free(original);
		pattern_free(translated);
		arena_reset(arena);
	}
	assert_true(n_matches > 5000 && n_misses > 5000);
	arena_free(arena);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_costs),
		cmocka_unit_test(test_replacements),
		cmocka_unit_test(test_a_translation_matches_the_same_texts),
	};

	cmocka_set_message_output(CM_OUTPUT_TAP);
	return cmocka_run_group_tests(tests, nullptr, nullptr);
}
