/* SPDX-License-Identifier: GPL-2.0-or-later */
/* Tests the token of `vipctl join`, and the editing of vipd.conf. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <inttypes.h>
#include <sys/stat.h>

#include "agent/base/checksum.h"
#include "tools/vipctl/setup/settings.h"
#include "tools/vipctl/setup/token.h"

/* This is base64 for 32 bytes of the value 1. */
#define KEY "AQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQE"

static char *example_token(void)
{
	CLEANUP(token_done) struct token t = {.keys.n = 2, .contacts = xstrdup("10.0.0.1,fd00::2")};

	memset(t.keys.list[0].bytes, 1, KEY_BYTES);
	memset(t.keys.list[1].bytes, 0xfb, KEY_BYTES);
	t.values[0] = xstrdup("our $(\"cl\u00fcster\") / 100%");
	return token_format(&t);
}

static void test_a_token_is_one_word_and_comes_back_whole(void **state)
{
	AUTO_FREE char *word = example_token();
	AUTO_FREE char *text = xasprintf("Started vipd.\r\n  vipctl join '%s'\r\n", word);
	CLEANUP(token_done) struct token t;

	assert_null(strpbrk(word, " \"'$()[]*?;&|<>\\`~#!"));
	assert_null(token_parse(text, &t));
	assert_int_equal(t.keys.n, 2);
	assert_int_equal(t.keys.list[0].bytes[KEY_BYTES - 1], 1);
	assert_int_equal(t.keys.list[1].bytes[0], 0xfb);
	assert_string_equal(t.contacts, "10.0.0.1,fd00::2");
	assert_string_equal(t.values[0], "our $(\"cl\u00fcster\") / 100%");
	assert_null(t.values[1]);
}

static void test_a_token_that_is_cut_or_changed_is_refused(void **state)
{
	AUTO_FREE char *word = example_token();
	struct token t;

	for (size_t i = 0; word[i]; i++) {
		AUTO_FREE char *cut = xstrndup(word, i), *changed = xstrdup(word);

		changed[i] = changed[i] == 'a' ? 'b' : 'a';
		assert_non_null(token_parse(cut, &t));
		assert_non_null(token_parse(changed, &t));
	}
}

static const char *parse_with_checksum(const char *text)
{
	AUTO_FREE char *word = xasprintf(
		"%s/%08" PRIx32, text, (uint32_t)checksum_add(CHECKSUM_START, text, strlen(text)));
	CLEANUP(token_done) struct token t;

	return str_or(token_parse(word, &t), "taken");
}

static void test_a_token_that_is_understood_in_part_is_refused(void **state)
{
	static const char *const cases[][2] = {
		{"vipd1/" KEY "/10.0.0.1/overlay_port=7", "taken"},
		{"vipd1/" KEY "/10.0.0.1/services_dir=%2Ftmp", "later version"},
		{"vipd2/" KEY "/10.0.0.1", "later version"},
		{"vipd1/" KEY "/10.0.0.1/cluster=a%0Ainsecure%3Dyes", "not whole"},
		{"vipd1/" KEY "/10.0.0.1/cluster=a%4", "not whole"},
		{"vipd1/" KEY "/10.0.0.1/cluster", "not whole"},
		{"vipd1/" KEY "." KEY "." KEY "." KEY "/10.0.0.1", "not whole"},
		{"vipd1/AQEB/10.0.0.1", "not whole"},
		{"vipd1/" KEY, "not whole"},
		{"vipd1", "not whole"},
		{"10.0.0.1", "no token"},
	};

	for (size_t i = 0; i < ARRAY_SIZE(cases); i++)
		if (!strstr(parse_with_checksum(cases[i][0]), cases[i][1]))
			fail_msg("%s: %s", cases[i][0], parse_with_checksum(cases[i][0]));
}

/* Sets `key` in a file with this text, and returns the new text or the error message. A `value` that begins with "+"
 * is added to the key's list. The caller frees the result. */
static char *changed(const char *text, const char *key, const char *value)
{
	char path[] = "/tmp/vipd-settings-XXXXXX", *errors;
	AUTO_CLOSE int fd = mkstemp(path);
	struct settings s;
	struct stat st;
	size_t n;
	FILE *out = open_memstream(&errors, &n);
	bool ok;

	assert_int_equal(write(fd, text, strlen(text)), strlen(text));
	assert_int_equal(fchmod(fd, 0640), 0);
	ok = settings_read(&s, path, out) &&
	     (*value == '+' ? settings_add(&s, key, value + 1) : settings_set(&s, key, value)) &&
	     settings_write(&s);
	fclose(out);
	settings_done(&s);
	assert_int_equal(stat(path, &st), 0);
	assert_int_equal(st.st_mode & 0777, 0640);
	if (ok) {
		free(errors);
		errors = file_content(path);
	}
	unlink(path);
	return errors;
}

static void test_a_change_keeps_every_line(void **state)
{
	static const char *const cases[][4] = {
		{"# ours\n[vipd]\n#docker =\nmtu = 1400 ; why", "docker", "/d.sock",
			"# ours\n[vipd]\n#docker =\nmtu = 1400 ; why\ndocker = /d.sock\n"},
		{"[vipd]\n  MTU: 1400 # why\nipv6 = no\n", "mtu", "1300",
			"[vipd]\n#  MTU: 1400 # why\nmtu = 1300\nipv6 = no\n"},
		{"\xef\xbb\xbf[vipd]\r\nmtu = 1400\r\n", "node-zone", "a",
			"\xef\xbb\xbf[vipd]\r\nmtu = 1400\r\nnode_zone = a\r\n"},
		{"[vipd]\rmtu = 1400\r", "mtu", "1300", "[vipd]\r#mtu = 1400\rmtu = 1300\r"},
		{"# nothing yet\n", "ipv6", "no", "# nothing yet\nipv6 = no\n"},
		{"[vipd]\n[later]\n", "ipv6", "no", "[vipd]\n[later]\n[vipd]\nipv6 = no\n"},
		{"[vipd]\ncontacts = a,\n # b is gone\n [fd00::1]:7\nipv6 = no\n", "contacts", "",
			"[vipd]\n#contacts = a,\n # b is gone\n# [fd00::1]:7\ncontacts =\nipv6 = "
			"no\n"},
		{"[vipd]\ncontacts = 10.0.0.1\n  b\nipv6 = no\n", "contacts", "+10.0.0.1,10.0.0.11",
			"[vipd]\ncontacts = 10.0.0.1\n  b\ncontacts = 10.0.0.11\nipv6 = no\n"},
		{"[vipd]\ncontacts = 10.0.0.1", "contacts", "+10.0.0.1",
			"[vipd]\ncontacts = 10.0.0.1"},
		{"[vipd]\nslow_start = 60", "slow_start", "1m", "[vipd]\nslow_start = 60"},
	};

	for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
		AUTO_FREE char *text = changed(cases[i][0], cases[i][1], cases[i][2]);

		assert_string_equal(text, cases[i][3]);
	}
}

static void test_what_vipd_would_misread_is_not_written(void **state)
{
	static const char *const cases[][4] = {
		{"[vipd]\nmtu = big\n", "ipv6", "no", ":2: mtu"},
		{"[vipd]\n", "mtu", "big", "mtu: \"big\""},
		{"[vipd]\n", "docker", "/a #b", "write it yourself"},
		{"[vipd]\n", "docker", "/a\ninsecure = yes", "write it yourself"},
	};

	for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
		AUTO_FREE char *text = changed(cases[i][0], cases[i][1], cases[i][2]);

		if (!strstr(text, cases[i][3]))
			fail_msg("%s = %s: %s", cases[i][1], cases[i][2], text);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_a_token_is_one_word_and_comes_back_whole),
		cmocka_unit_test(test_a_token_that_is_cut_or_changed_is_refused),
		cmocka_unit_test(test_a_token_that_is_understood_in_part_is_refused),
		cmocka_unit_test(test_a_change_keeps_every_line),
		cmocka_unit_test(test_what_vipd_would_misread_is_not_written),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
