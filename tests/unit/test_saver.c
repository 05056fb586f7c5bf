/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/base/saver.h"

#include <semaphore.h>
#include <setjmp.h>
#include <stdarg.h>

#include "agent/base/util.h"

#include <cmocka.h>

static sem_t begun, may_end;
static char written[8];

static int save_slowly(void *content, const char *path)
{
	sem_post(&begun);
	sem_wait(&may_end);
	strcat(written, content);
	return 0;
}

static void test_a_slow_disk_holds_nobody_and_gets_the_last_content(void **state)
{
	static const struct saver_type type = {save_slowly, free, ""};
	struct saver *s = saver_new(&type, "unused");

	sem_init(&begun, 0, 0);
	sem_init(&may_end, 0, 0);
	saver_put(s, xstrdup("a"));
	sem_wait(&begun);
	saver_put(s, xstrdup("b"));
	saver_put(s, xstrdup("c"));
	for (int i = 0; i < 3; i++)
		sem_post(&may_end);
	saver_free(s);
	assert_string_equal(written, "ac");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_a_slow_disk_holds_nobody_and_gets_the_last_content),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
