/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/ingress/pool/password.h"

#include "agent/base/util.h"

#include <crypt.h>
#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

static void assert_flaw(const char *hash, const char *words)
{
	const char *flaw = password_find_flaw(hash);

	if (words ? !strstr(str_or(flaw, ""), words) : flaw != NULL)
		fail_msg("%s: %s", hash, str_or(flaw, "has no flaw"));
}

/* libcrypt makes the hashes. Each fits no password once it has lost or gained a character. */
static void test_real_hashes(void **state)
{
	static const struct {
		const char *settings;
		bool is_costly;
	} cases[] = {{"ab"}, {"$1$salt"}, {"$5$salt"}, {"$5$rounds=10000$salt"}, {"$6$salt"},
		{"$2y$05$saltsaltsaltsaltsaltsO"}, {"$2b$06$saltsaltsaltsaltsaltsO"},
		{"$2b$08$saltsaltsaltsaltsaltsO", true}, {"$6$rounds=10001$salt", true},
		{"$y$j9T$saltsalt", true}};
	static struct crypt_data data;

	for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
		AUTO_FREE char *hash =
			xstrdup(crypt_rn("secret", cases[i].settings, &data, sizeof(data)));
		AUTO_FREE char *longer = xasprintf("%s ", hash);

		assert_flaw(hash, cases[i].is_costly ? "long to compute" : NULL);
		assert_flaw(longer, "401");
		hash[strlen(hash) - 1] = '\0';
		assert_flaw(hash, "401");
	}
}

static void test_other_texts(void **state)
{
	static const char *const texts[] = {"$apr1$salt$Xxd1irWT9ycqoYxGFn4cb.",
		"{SHA}5en6G6MezRroT3XKqkdPOmY/BfQ=", "secret", "", "$5$", "$md5",
		"ann:$1$salt$ez2vlPGdaLYkJam5pWs/Y1"};

	for (size_t i = 0; i < ARRAY_SIZE(texts); i++)
		assert_flaw(texts[i], "401");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_real_hashes),
		cmocka_unit_test(test_other_texts),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
