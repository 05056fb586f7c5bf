/* SPDX-License-Identifier: GPL-2.0-or-later */
/* What a line of the log looks like, by who reads it. */
#include <fcntl.h>
#include <inttypes.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cmocka.h>

#include "agent/base/log.h"

/* What log_warning(text) writes if systemd named the file of `inode` + `offset` as the journal's; valid
 * until the next call. */
static const char *logged(const char *text, bool journal, uintmax_t offset)
{
	static char line[256];
	char stream[64];
	FILE *file = tmpfile();
	int saved = dup(STDERR_FILENO);
	struct stat st;
	ssize_t n;

	assert_non_null(file);
	assert_int_equal(fstat(fileno(file), &st), 0);
	snprintf(stream, sizeof(stream), "%ju:%ju", (uintmax_t)st.st_dev,
		(uintmax_t)st.st_ino + offset);
	if (journal)
		setenv("JOURNAL_STREAM", stream, 1);
	else
		unsetenv("JOURNAL_STREAM");
	dup2(fileno(file), STDERR_FILENO);
	log_warning("%s", text);
	dup2(saved, STDERR_FILENO);
	close(saved);
	unsetenv("JOURNAL_STREAM");
	n = pread(fileno(file), line, sizeof(line) - 1, 0);
	assert_true(n >= 0);
	line[n] = '\0';
	fclose(file);
	return line;
}

static void test_the_journal_is_told_the_priority(void **state)
{
	assert_string_equal(logged("a master is silent", true, 0), "<4>a master is silent\n");
}

/* Not a file, nor a pipe to `less`, nor what a child of the service writes elsewhere. */
static void test_people_are_not(void **state)
{
	assert_string_equal(logged("a master is silent", false, 0), "a master is silent\n");
	assert_string_equal(logged("a master is silent", true, 1), "a master is silent\n");
}

static void test_no_text_forges_a_line(void **state)
{
	assert_string_equal(logged("name\n<0>forged", true, 0), "<4>name?<0>forged\n");
	assert_string_equal(logged("caf\u00e9 \xc2\x9bm \xe2\x80\xa8 \x9b", false, 0), "caf\u00e9 ?m ? ?\n");
}

/* The journal is a socket, and other supervisors give a pipe. */
static void test_a_stalled_reader_costs_only_lines(void **state)
{
	for (int is_pipe = 0; is_pipe < 2; is_pipe++) {
		int ends[2], saved = dup(STDERR_FILENO), n_lost = 50000;
		char got[100] = "", wanted[100];

		assert_int_equal(is_pipe ? pipe(ends) : socketpair(AF_UNIX, SOCK_STREAM, 0, ends), 0);
		fcntl(ends[0], F_SETFL, O_NONBLOCK);
		dup2(ends[1], STDERR_FILENO);
		for (int i = 0; i < n_lost; i++)
			log_warning("%29d", i);
		while (read(ends[0], wanted, 30) == 30)
			n_lost--;
		log_warning("next");
		dup2(saved, STDERR_FILENO);
		assert_true(read(ends[0], got, sizeof(got) - 1) > 0);
		snprintf(wanted, sizeof(wanted), "the log has stalled; lines lost: %d\nnext\n", n_lost);
		assert_string_equal(got, wanted);
		close(saved);
		close(ends[0]);
		close(ends[1]);
	}
}

static void test_debug_costs_nothing_while_it_is_off(void **state)
{
	int n = 0;

	log_debug("line %d", ++n);
	assert_int_equal(n, 0);
	log_set_level(LOG_DEBUG);
	log_debug("line %d", ++n);
	log_set_level(LOG_INFO);
	assert_int_equal(n, 1);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_the_journal_is_told_the_priority),
		cmocka_unit_test(test_people_are_not),
		cmocka_unit_test(test_no_text_forges_a_line),
		cmocka_unit_test(test_a_stalled_reader_costs_only_lines),
		cmocka_unit_test(test_debug_costs_nothing_while_it_is_off),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
