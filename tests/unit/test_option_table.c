/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * Checks that each row of option_table works in service files, tags, labels and `vipctl offer`, and shows in the
 * views and the docs.
 */
#include "mesos_help.h"

#include <fcntl.h>
#include <setjmp.h>
#include <stdarg.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cmocka.h>

#include "agent/base/arena.h"
#include "agent/base/text.h"
#include "agent/inspect/standing/standing.h"
#include "agent/inspect/why/why.h"
#include "agent/sources/local/tags.h"
#include "agent/sources/services/claims.h"
#include "agent/sources/services/offering.h"
#include "tests/lib/tables.h"

#define END (option_table + n_option_table)
#define NODE {AF_INET, {10, 0, 0, 5}}

/* The paths of the program vipctl and of the documentation. */
static char *vipctl, *docs;

/* Returns a valid value for the option that is not its default. For numbers and words it is the longest one. */
static const char *sample(const struct backend_option *k)
{
	static char number[4];
	const char *word = k->words[1];

	snprintf(number, sizeof(number), "%u", k->max);
	for (size_t i = 1; k->words[i]; i++)
		word = strlen(k->words[i]) > strlen(word) ? k->words[i] : word;
	return (const char *[]){[OPTION_SWITCH] = "yes",
		[OPTION_NUMBER] = number,
		[OPTION_WORD] = word,
		[OPTION_ADDRESS] = "10.0.0.50",
		[OPTION_HOST] = "shop.example.com"}[k->type];
}

static void expect_part(const char *text, const char *before, const char *part, const char *after)
{
	AUTO_FREE char *whole = xasprintf("%s%s%s", before, part, after);

	if (!text || !strstr(text, whole))
		fail_msg("\"%s\" is missing in:\n%s", whole, str_or(text, ""));
}

/* Checks that the table's only backend has the option `k` and no other, and that the views show it. Frees the table. */
static void expect_option(struct vip_table *t, const struct backend_option *k)
{
	AUTO_FREE char *shown = NULL, *wanted = xasprintf("%s=%s", k->key, sample(k));
	const struct vip_backend *b;
	char address[IP_ADDR_STRLEN];

	assert_int_equal(vip_table_count_backends(t), 1);
	b = &t->vips[0].backends[0];
	assert_int_equal(options_used(b->options), 1U << (k - option_table));
	shown = why_options_text(b);
	if (k->type == OPTION_ADDRESS)
		assert_string_equal(ip_addr_format(&b->address, address), sample(k));
	else
		assert_string_equal(shown, wanted);
	vip_table_free(t);
}

/* Returns the table that another node would build from this list of services. Frees the list. */
static struct vip_table *table_of_list(struct offered_list *l)
{
	AUTO_FREE char *document = offered_to_text(l);
	struct offering *g = offering_new("vip.internal", false);

	offering_set(g, &(struct offering_node){1, document, strlen(document)});
	offered_done(l);
	return only_table(g, NULL, 0);
}

static void expect_in_file(const char *text, const struct backend_option *k)
{
	const struct offered_file file = {.text = text, .path = "f", .trusted = true};
	struct offered_list l = {.address = NODE};

	assert_int_equal(offered_read(&l, &file, stderr), 0);
	l.list[0].state = OFFERED_PASSES;
	expect_option(table_of_list(&l), k);
}

static void test_files(void **state)
{
	for (const struct backend_option *k = option_table; k < END; k++) {
		AUTO_FREE char *text = xasprintf(
			"[a]\nvip = 1.2.3.4:80\ncheck = tcp\n%s = %s\n", k->key, sample(k));

		expect_in_file(text, k);
	}
}

static struct offered_list list_of_tag(const char *key, const char *value)
{
	AUTO_FREE char *name = xasprintf("vipd.%s", key);
	const struct task_label tags[] = {{"vipd.vip", "1.2.3.4:80"}, {name, value}};
	const struct instance_port port = {.address = "", .outer = 80, .inner = 80};
	struct offered_list l = {.address = NODE};
	struct reading r = {.arena = arena_new(), .zone = "vip.internal", .before = &l, .to = &l};

	tags_offer(&r, &(struct tagged){.name = "a",
			       .service = "a",
			       .owner = "consul",
			       .origin = "service a",
			       .tags = tags,
			       .n_tags = 2,
			       .ports = &port,
			       .n_ports = 1});
	(void)claims_update(&l, &(struct offered_list){0}, &(struct claims_others){0}, 1);
	arena_free(r.arena);
	return l;
}

static void test_tags(void **state)
{
	struct offered_list unknown = list_of_tag("colour", "red");

	for (const struct backend_option *k = option_table; k < END; k++) {
		struct offered_list l = list_of_tag(k->key, sample(k));

		assert_int_equal(l.n_mistaken, k->files_only);
		assert_int_equal(!strstr(unknown.list[0].problem, k->key), k->files_only);
		if (k->files_only)
			expect_part(l.list[0].problem, "", k->key, " is only for service files");
		else if (k->type == OPTION_HOST)
			expect_part(l.list[0].routes, " ", sample(k), "/");
		else
			expect_option(table_of_list(&l), k);
		offered_done(&l);
	}
	offered_done(&unknown);
}

static void test_labels(void **state)
{
	for (const struct backend_option *k = option_table; k < END; k++) {
		char error[200];
		AUTO_FREE char *document = xasprintf(
			"{'frameworks': [{'id': 'F', 'name': 'marathon', 'tasks': [{'id': 't', "
			"'slave_id': 'S', 'labels': [{'key': 'vipd.%s', 'value': '%s'}], "
			"'state': 'TASK_RUNNING', 'discovery': {'ports': {'ports': [{'number': 80, "
			"'labels': {'labels': [{'key': 'VIP_0', 'value': '1.2.3.4:80'}]}}]}}}]}], "
			"'slaves': [{'id': 'S', 'hostname': '10.0.0.5'}]}",
			k->key, sample(k));
		struct mesos_state *s = read_doc(document, error);
		struct vip_table *t = mesos_table(s, NULL);

		mesos_state_free(s);
		assert_int_equal(t->n_rejected[REJECT_LABEL], k->files_only);
		/* The label for a host name sets no backend option, because the code for HAProxy pools reads that label
		 * directly. */
		if (k->files_only || k->type == OPTION_HOST)
			assert_null(t->vips[0].backends[0].options);
		else
			expect_option(STEAL(t), k);
		vip_table_free(t);
	}
}

/* Reads `fd` to its end, and closes it. The caller frees the text. */
static char *read_all(int fd)
{
	AUTO_FREE char *error = NULL;
	char *text = text_read(fd, TEXT_FILE_MAX, &error);

	assert_non_null(text);
	close(fd);
	return text;
}

/* Runs a program, which must succeed, and returns its stdout. The caller frees the text. */
static char *run(const char *const *argv)
{
	int ends[2], status;
	char *text;
	pid_t pid;

	assert_int_equal(pipe2(ends, O_CLOEXEC), 0);
	pid = fork();
	if (pid == 0) {
		dup2(ends[1], STDOUT_FILENO);
		execv(argv[0], (char *const *)argv);
		_exit(127);
	}
	close(ends[1]);
	text = read_all(ends[0]);
	assert_int_equal(waitpid(pid, &status, 0), pid);
	assert_int_equal(status, 0);
	return text;
}

static void test_vipctl_offer(void **state)
{
	AUTO_FREE char *help = run((const char *[]){vipctl, "offer", "--help", NULL});
	char dir[] = "/tmp/vipd-offer-XXXXXX";

	assert_non_null(mkdtemp(dir));
	expect_part(help, "  ", "--dir", "=");
	for (const struct backend_option *k = option_table; k < END; k++) {
		AUTO_FREE char *name = xasprintf("--%s", k->key), *text = NULL;
		AUTO_FREE char *in_dir = xasprintf("--dir=%s", dir);
		AUTO_FREE char *word = k->type == OPTION_SWITCH
					       ? xstrdup(name)
					       : xasprintf("%s=%s", name, sample(k));
		AUTO_FREE char *path = xasprintf("%s/1.2.3.4-80-tcp%s.conf", dir,
			k->type == OPTION_ADDRESS ? "-10.0.0.50" : "");

		expect_part(help, "  ", name, k->type == OPTION_SWITCH ? " " : "=");
		expect_part(help, " ", k->help, "\n");
		free(run((const char *[]){
			vipctl, "offer", "1.2.3.4:80", "--check=tcp", in_dir, word, NULL}));
		text = read_all(open(path, O_RDONLY | O_CLOEXEC));
		assert_int_equal(unlink(path), 0);
		expect_in_file(text, k);
	}
	assert_int_equal(rmdir(dir), 0);
}

static void test_docs(void **state)
{
	AUTO_FREE char *text = read_all(open(docs, O_RDONLY | O_CLOEXEC));

	for (const struct backend_option *k = option_table; k < END; k++) {
		AUTO_FREE char *start = xasprintf("\n| `%s = ", k->key), *row = NULL;
		const char *at = strstr(text, start);

		expect_part(text, "", start, "");
		row = xstrndup(at + 1, strcspn(at + 1, "\n") + 1);
		expect_part(row, "| ", k->files_only ? "no" : "yes", " |\n");
	}
}

static void test_texts_name_the_limits(void **state)
{
	for (const struct backend_option *k = option_table; k < END; k++) {
		AUTO_FREE char *more = xasprintf("%d", k->max + 1);
		struct backend_options o = {0};

		if (k->type != OPTION_NUMBER && k->type != OPTION_WORD)
			continue;
		if (k->type == OPTION_NUMBER)
			expect_part(options_set(&o, k, more), "1 and ", sample(k), "");
		for (size_t i = 0; k->words[i]; i++)
			expect_part(options_set(&o, k, more), " ", k->words[i], "");
		assert_false(options_are_set(&o));
	}
}

static void test_all_fit_into_one_text(void **state)
{
	struct backend_options all = {0};
	struct backend_options read;
	char text[OPTIONS_TEXT_MAX];

	for (const struct backend_option *k = option_table; k < END; k++) {
		const struct backend_options before = all;

		if (!options_find(k->key))
			continue;
		assert_null(options_set(&all, k, sample(k)));
		assert_false(options_equal(&before, &all));
	}
	options_format(&all, text);
	read = options_parse(text, strlen(text));
	assert_true(options_equal(&read, &all));
}

int main(int argc, char **argv)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_files),
		cmocka_unit_test(test_tags),
		cmocka_unit_test(test_labels),
		cmocka_unit_test(test_vipctl_offer),
		cmocka_unit_test(test_docs),
		cmocka_unit_test(test_texts_name_the_limits),
		cmocka_unit_test(test_all_fit_into_one_text),
	};

	if (argc != 3) {
		fputs("Usage: test-option_table VIPCTL docs/reference/options.md\n", stderr);
		return 2;
	}
	vipctl = argv[1];
	docs = argv[2];
	return cmocka_run_group_tests(tests, NULL, NULL);
}
