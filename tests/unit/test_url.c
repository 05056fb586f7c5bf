/* SPDX-License-Identifier: GPL-2.0-or-later */
/* What vipd needs of libcurl's parser of URLs, whose rules differ between its releases. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "agent/base/url.h"
#include "agent/base/util.h"

static void test_parts(void **state)
{
	static const char *const cases[][2] = {
		{"http://10.0.0.1:5050", "http 10.0.0.1 5050 /"},
		{"HTTPS://Shop.example.com.", "https Shop.example.com. 443 / default"},
		{"http://my_vip.internal:/a?b#c", "http my_vip.internal 80 /a default"},
		{"http://a:443?b", "http a 443 /"},
		{"https://[fd00::3]:5050/mesos/", "https [fd00::3] 5050 /mesos/"},
		{"https://*.example.com/*", "https *.example.com 443 /* default"},
		{"http://a//x/../%2E%2e%2f%zz", "http a 80 //x/../%2E%2e%2f%zz default"},
		{"http://shop@other:1/a@b", "http other 1 /a@b login"},
		{"http://:secret@a:1", "http a 1 / login"},
		{"http://*:secret@a:1", "http a 1 / login"},
	};

	for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
		CLEANUP(url_done) struct url u;
		AUTO_FREE char *parts = NULL;

		assert_true(url_parse(cases[i][0], &u));
		parts = xasprintf("http%s %s %d %s%s%s", u.tls ? "s" : "", u.host, u.port, u.path,
			u.has_default_port ? " default" : "", u.has_login ? " login" : "");
		assert_string_equal(parts, cases[i][1]);
	}
}

static void test_malformed(void **state)
{
	static const char *const cases[] = {"", "a:80", "ftp://a", "http:/a", "http://",
		"http://:80/", "http://a:0", "http://a:65536", "http://a:x", "http://[::1/"};

	for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
		AUTO_FREE char *host = url_host(cases[i]);

		assert_string_equal(host, "");
		assert_false(url_same_origin(cases[i], cases[i]));
	}
}

static void test_origin(void **state)
{
	AUTO_FREE char *host = url_host("http://[fd00::1]:5050/");

	assert_string_equal(host, "fd00::1");
	assert_true(url_same_origin("https://Master/a", "https://master:443/b"));
	assert_false(url_same_origin("https://master:5050", "http://master:5050"));
	assert_false(url_same_origin("https://master:5050", "https://master:5051"));
	assert_false(url_same_origin("https://master/", "https://master@other/"));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_parts),
		cmocka_unit_test(test_malformed),
		cmocka_unit_test(test_origin),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
