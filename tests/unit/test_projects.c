/* SPDX-License-Identifier: GPL-2.0-or-later */
/* The rule that keeps projects of Compose apart, and the holds of a rollout. */
#include "agent/sources/services/projects.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

#include "agent/base/arena.h"
#include "agent/cluster/facts/documents.h"
#include "agent/sources/services/withheld.h"

#define DB(id, result, more)                                                               \
	"tagged tcp 31000 db:80 " id " 0 " result "\nby docker container " id " (started " \
	"1)\n" more
#define NEW(id, project) DB(id, "new", "project " project "\nadmission undecided\n")

static void each(const void *document, const char *claim,
	bool (*look)(void *search, const struct offered_list *l), void *search)
{
	CLEANUP(offered_done) struct offered_list l;

	assert_string_equal(claim, "db");
	offered_from_text(&l, document, strlen(document));
	(void)look(search, &l);
}

static void decide(struct projects *p, const char *own, const char *other)
{
	CLEANUP(offered_done) struct offered_list reading;

	offered_from_state(&reading, own);
	(void)projects_decide(p, &reading, &(struct project_others){each, other});
}

/* Returns the rival, "" for a container that is offered, or "?". */
static const char *ruling_of(const struct projects *p, const char *id)
{
	struct arena *arena = arena_new();
	const char *rival = "?";

	(void)projects_find(p, arena_printf(arena, "container %s (started 2)", id),
		projects_name_vip("db:80", IPPROTO_TCP, arena), &rival);
	arena_free(arena);
	return str_or(rival, "");
}

static void test_who_refuses_a_new_container(void **state)
{
	static const struct {
		const char *other, *rival;
	} rows[] = {
		{"", ""},
		{DB("b", "ok", "project prod\n"), "prod"},
		{DB("b", "never", "project prod\n"), "prod"},
		{DB("b", "new", "project prod\nadmission held\n"), "prod"},
		{DB("b", "ok", "project canary prod\n"), "canary"},
		{DB("b", "ok", "project canary staging\n"), ""},
		{DB("b", "ok", "project prod\n") DB("c", "ok", "project staging\n"), ""},
		{DB("b", "ok", ""), ""},
		{DB("b", "ok", "with backup=yes\nproject sorry\n"), ""},
		{DB("b", "stop", "project prod\n"), ""},
		{DB("b", "wrong", "project prod\nadmission refused\n"), ""},
		{NEW("b", "prod"), ""},
		{"crashed tcp 1 db:80 b 0 stays\nby docker container b (started 1)\nproject prod\n",
			""},
		{"tagged udp 1 db:80 b 0 ok\nby docker container b (started 1)\nproject prod\n",
			""},
		{"tagged tcp 1 db:81 b 0 ok\nby docker container b (started 1)\nproject prod\n",
			""},
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		CLEANUP(projects_done) struct projects p = {};

		decide(&p, NEW("a", "staging"), rows[i].other);
		if (strcmp(ruling_of(&p, "a"), rows[i].rival) != 0)
			fail_msg("row %zu has the rival \"%s\"", i, ruling_of(&p, "a"));
	}
}

static void test_the_older_of_two_new_ones_wins_for_good(void **state)
{
	CLEANUP(projects_done) struct projects p = {}, loaded = {};
	AUTO_FREE char *text = nullptr;
	size_t n;
	FILE *f = xopen_memstream(&text, &n);

	decide(&p, NEW("a", "prod") NEW("b", "staging") NEW("c", "prod"), "");
	fputs("boot\n", f);
	projects_to_state(&p, f);
	fclose(f);
	projects_from_state(&loaded, text, 1);
	decide(&loaded, NEW("b", "staging"), "");
	assert_string_equal(ruling_of(&loaded, "a"), "");
	assert_string_equal(ruling_of(&loaded, "b"), "prod");
	assert_string_equal(ruling_of(&loaded, "c"), "");
}

static void test_the_time_of_the_upgrade_is_kept(void **state)
{
	CLEANUP(projects_done) struct projects p = {};

	projects_from_state(&p, "boot 1\n", 5);
	assert_int_equal(p.since, 5);
	projects_from_state(&p, "boot 1\nprojects 0\n", 7);
	assert_int_equal(p.since, 0);
}

static void test_many_releases_push_out_no_refusal_and_no_running_container(void **state)
{
	CLEANUP(projects_done) struct projects p = {};

	decide(&p, NEW("a", "prod") NEW("b", "staging"), "");
	for (int i = 0; i < 600; i++) {
		AUTO_FREE char *own =
			xasprintf(DB("a", "ok", "project prod\n") NEW("%d", "prod"), i, i);

		decide(&p, own, "");
	}
	assert_string_equal(ruling_of(&p, "a"), "");
	assert_string_equal(ruling_of(&p, "b"), "prod");
	assert_string_equal(ruling_of(&p, "98"), "?");
	assert_string_equal(ruling_of(&p, "99"), "");
}

static void test_a_full_document_loses_images_before_projects(void **state)
{
	CLEANUP(offered_done) struct offered_list l = {}, read;
	char image[SERVICE_IMAGE_MAX + 1] = {};
	const struct offered o = {"web", "web:80", 80, .owner = (char *)"docker",
		.origin = (char *)"container a", .project = (char *)"shop",
		.image = memset(image, 'x', SERVICE_IMAGE_MAX)};
	AUTO_FREE char *text = nullptr;

	while (offered_add_copy(&l, &o))
		;
	text = offered_to_text(&l);
	assert_true(strlen(text) <= DOCUMENT_BYTES_MAX);
	offered_from_text(&read, text, strlen(text));
	assert_int_equal(read.n, l.n);
	assert_string_equal(read.list[0].image, image);
	assert_null(read.list[l.n - 1].image);
	assert_string_equal(read.list[l.n - 1].project, "shop");
}

static void test_a_hold_ends_also_if_the_clock_goes_back(void **state)
{
	CLEANUP(withheld_done) struct withheld w = {};
	const uint64_t now = 10 * WITHHELD_MAX;

	withheld_set(&w, "a", now + 5, now);
	withheld_set(&w, "b", now + 5, now);
	withheld_set(&w, "b", now, now);
	assert_int_equal(withheld_left(&w, "a", now + 1), 4);
	assert_int_equal(withheld_left(&w, "a", now + 5), 0);
	assert_int_equal(withheld_left(&w, "a", now - WITHHELD_MAX), 0);
	assert_int_equal(withheld_left(&w, "b", now), 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_who_refuses_a_new_container),
		cmocka_unit_test(test_the_older_of_two_new_ones_wins_for_good),
		cmocka_unit_test(test_the_time_of_the_upgrade_is_kept),
		cmocka_unit_test(test_many_releases_push_out_no_refusal_and_no_running_container),
		cmocka_unit_test(test_a_full_document_loses_images_before_projects),
		cmocka_unit_test(test_a_hold_ends_also_if_the_clock_goes_back),
	};

	return cmocka_run_group_tests(tests, nullptr, nullptr);
}
