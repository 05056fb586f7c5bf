/* SPDX-License-Identifier: GPL-2.0-or-later */
/* Tests how backend options and zones get from service files and labels into the table, and from node to node. */
#include "mesos_help.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

#include "agent/sources/mesos/stream.h"
#include "agent/sources/services/offering.h"
#include "agent/table/store.h"
#include "tests/lib/tables.h"

/* Returns what a node with this service file publishes, without the address line; or the file's error messages. The
 * caller frees the text. */
static char *document_of(const char *text)
{
	const struct offered_file file = {.text = text, .path = "f", .trusted = true, .since = 9};
	struct offered_list l = {.address = {AF_INET, {10, 0, 0, 5}}};
	char *result = NULL;
	size_t n;
	FILE *errors = open_memstream(&result, &n);

	if (offered_read(&l, &file, errors) == 0) {
		AUTO_FREE char *document = offered_to_text(&l);

		fputs(document + strlen("address 10.0.0.5\n"), errors);
	}
	fclose(errors);
	offered_done(&l);
	return result;
}

static void test_lines_of_a_file(void **state)
{
	static const char *const rows[][2] = {
		{"weight = 1\nbackup = no\nprefer = none\n", "service tcp 1 a:1 a 9\n"},
		{"weight = 100\nBackup: YES\naffinity = Client\nprefer = zone\n",
			"service tcp 1 a:1 a 9\nwith backup=yes weight=100 affinity=client "
			"prefer=zone\n"},
		{"primary = true\ncheck = /bin/true\n",
			"service tcp 1 a:1 a 9 new\nwith primary=yes says=ok\n"},
		{"primary = Any\n", "service tcp 1 a:1 a 9 new\nwith primary=any says=ok\n"},
		{"primary = any\nprotocol = udp\n",
			"f:1: [a]: primary = any needs a check for UDP\n"},
		{"primary = all\n", "f:3: primary: \"all\" is neither yes nor no nor any\n"},
		{"address = 10.0.0.50\n", "service tcp 1 a:1 a 9 new\nat 10.0.0.50\n"},
		{"address = 10.0.0.50\nprotocol = udp\n", "service udp 1 a:1 a 9\nat 10.0.0.50\n"},
		{"address = 10.0.0.5\n", "service tcp 1 a:1 a 9\n"},
		{"weight = 0\n", "f:3: weight: \"0\" is not between 1 and 100\n"},
		{"weight = 101\n", "f:3: weight: \"101\" is not between 1 and 100\n"},
		{"weight = 2x\n", "f:3: weight: \"2x\" is not between 1 and 100\n"},
		{"weight = 2\nweight = 3\n", "f:4: [a] has two lines \"weight\"\n"},
		{"backup = maybe\n",
			"f:3: backup: \"maybe\" is neither yes nor no nor \"if primary\"\n"},
		{"address = db1\n", "f:3: address: \"db1\" is no IP address\n"},
		{"address = 127.0.0.1\n",
			"f:3: address: other nodes cannot connect to 127.0.0.1\n"},
		{"primary = yes\n",
			"f:1: [a]: primary needs a check that only the primary passes\n"},
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		AUTO_FREE char *text = xasprintf("[a]\nvip = a:1\n%s", rows[i][0]);
		AUTO_FREE char *got = document_of(text);

		assert_string_equal(got, rows[i][1]);
	}
}

static void test_a_document_keeps_its_meaning(void **state)
{
	static const char text[] = "address 10.0.0.5\nzone r1\n"
				   "service tcp 1 a:1 a 9 ok\nat 10.0.0.50\n"
				   "with primary=yes weight=3 holds=yes says=shaky\n"
				   "service tcp 2 b:2 b 9\n";
	/* The reader must skip lines and options that a later version may add. */
	AUTO_FREE char *later = xasprintf("%swith future=1\nthing tcp 3\nwith weight=9\n", text);
	AUTO_FREE char *again = NULL;
	struct offered_list l;

	offered_from_text(&l, later, strlen(later));
	again = offered_to_text(&l);
	assert_string_equal(again, text);
	offered_done(&l);
}

static void test_stored_words_of_primaries_keep_their_meaning(void **state)
{
	static const char *const rows[][2] = {
		{"primary=yes reign=2000,1,0 says=ok", "primary=yes holds=yes says=ok"},
		{"primary=yes primary=any shaky=yes says=standby", "primary=any says=standby"},
		{"primary=yes shaky=yes replaced=yes says=ok", "primary=yes replaced=yes says=ok"},
		{"primary=yes shaky=yes reign=2,1,0", "primary=yes holds=yes shaky=yes"},
		{"primary=yes shaky=yes reign=0,0,0,1 replaced=yes",
			"primary=yes replaced=yes shaky=yes"},
	};
	static const char head[] = "address 10.0.0.5\nservice tcp 1 a:1 a 9 ok\nwith";

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		AUTO_FREE char *stored = xasprintf("%s %s\n", head, rows[i][0]);
		AUTO_FREE char *wanted = xasprintf("%s %s\n", head, rows[i][1]);
		AUTO_FREE char *again = nullptr;
		struct offered_list l;

		offered_from_text(&l, stored, strlen(stored));
		again = offered_to_text(&l);
		assert_string_equal(again, wanted);
		offered_done(&l);
	}
}

/* Returns the table for nodes that publish one of these documents each. The nodes with a bit in `down` are down. */
static struct vip_table *table_of_nodes(const char *const *documents, unsigned int down)
{
	struct offering *g = offering_new("vip.internal", false);

	for (size_t i = 0; documents[i]; i++)
		offering_set(g, &(struct offering_node){1 + i, documents[i], strlen(documents[i]),
					.down = down & 1U << i});
	return only_table(g, NULL, 0);
}

static void check_offerer(const char *one, const char *two, unsigned int down, const char *task)
{
	AUTO_FREE char *a =
		xasprintf("address 10.0.0.1\noffer tcp 1 a:1 a 9 %s\nat 10.0.0.50\n", one);
	AUTO_FREE char *b =
		xasprintf("address 10.0.0.2\noffer tcp 1 a:1 a 9 %s\nat 10.0.0.50\n", two);
	struct vip_table *t = table_of_nodes((const char *[]){a, b, NULL}, down);

	assert_int_equal(t->vips[0].n_backends, 1);
	assert_int_equal(t->vips[0].backends[0].address.bytes[3], 50);
	assert_string_equal(t->vips[0].backends[0].task, task);
	assert_int_equal(notes_or_none(t->vips[0].backends[0].notes)->orphaned, down == 3);
	vip_table_free(t);
}

static void test_a_living_node_that_finds_it_healthy_speaks_for_a_machine(void **state)
{
	check_offerer("ok", "ok", 0, "a@10.0.0.1");
	check_offerer("ok", "ok", 1, "a@10.0.0.2");
	check_offerer("bad", "ok", 0, "a@10.0.0.2");
	check_offerer("never", "ok", 0, "a@10.0.0.2");
	check_offerer("ok", "bad", 1, "a@10.0.0.2");
	check_offerer("ok", "ok", 3, "a@10.0.0.1");
}

/* Returns the table as other nodes decode it after it has been published. */
static struct vip_table *published(const struct vip_table *t)
{
	struct store *s = store_new();
	const struct record *const *records;
	struct vip_table *copy;
	size_t n;
	AUTO_FREE uint8_t *changes = store_diff(s, t, &n);

	assert_int_equal(store_apply(s, changes, n), 0);
	records = store_sorted(s, &n);
	copy = records_to_table(records, n, false);
	store_free(s);
	return copy;
}

#define DOMAIN "'domain': {'fault_domain': {'region': {'name': 'eu'}, 'zone': {'name': 'eu-1'}}}"
#define LABELS                                                                                    \
	"[{'key': 'vipd.weight', 'value': '3'}, {'key': 'vipd.prefer', 'value': 'zone'}, "        \
	"{'key': 'vipd.primary', 'value': 'yes'}, {'key': 'vipd.address', 'value': '10.0.0.9'}, " \
	"{'key': 'vipd.backup', 'value': 'perhaps'}]"
#define RUNS                                                                                   \
	"'state': 'TASK_RUNNING', 'discovery': {'ports': {'ports': [{'number': 80, 'labels': " \
	"{'labels': [{'key': 'VIP_0', 'value': '1.2.3.4:5000'}]}}]}}"

static void check_task(struct mesos_state *s)
{
	struct vip_table *t = mesos_table(s, NULL), *copy = published(t);
	char text[OPTIONS_TEXT_MAX];

	mesos_state_free(s);
	assert_int_equal(t->n_rejected[REJECT_LABEL], 3);
	assert_true(vip_table_equal(t, copy));
	assert_string_equal(
		options_format(copy->vips[0].backends[0].options, text), "weight=3 prefer=zone");
	assert_string_equal(zones_find(&copy->zones, &copy->vips[0].backends[0].agent), "eu-1");
	vip_table_free(t);
	vip_table_free(copy);
}

static void test_labels_and_fault_domains_of_a_document(void **state)
{
	char error[200];

	check_task(read_doc("{'frameworks': [{'id': 'F', 'name': 'marathon', 'tasks': [{'id': 't', "
			    "'slave_id': 'S', 'labels': " LABELS ", " RUNS "}]}], "
			    "'slaves': [{'id': 'S', 'hostname': '10.0.0.5', " DOMAIN "}]}",
		error));
}

static void test_labels_and_fault_domains_of_a_stream(void **state)
{
	AUTO_FREE char *record = quoted(
		"{'type': 'SUBSCRIBED', 'subscribed': {'get_state': {'get_tasks': {'tasks': [{"
		"'task_id': {'value': 't'}, 'framework_id': {'value': 'F'}, 'agent_id': {'value': "
		"'S'}, 'labels': {'labels': " LABELS "}, " RUNS "}]}, 'get_frameworks': "
		"{'frameworks': [{'framework_info': {'id': {'value': 'F'}, 'name': 'marathon'}}]}, "
		"'get_agents': {'agents': [{'agent_info': {'id': {'value': 'S'}, 'hostname': "
		"'10.0.0.5', " DOMAIN "}}]}}}}");
	AUTO_FREE char *framed = xasprintf("%zu\n%s", strlen(record), record);
	struct mesos_stream *s = mesos_stream_new(NULL);

	assert_true(mesos_stream_feed(s, framed, strlen(framed)) >= 0);
	check_task(mesos_stream_state(s));
	mesos_stream_free(s);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_lines_of_a_file),
		cmocka_unit_test(test_a_document_keeps_its_meaning),
		cmocka_unit_test(test_stored_words_of_primaries_keep_their_meaning),
		cmocka_unit_test(test_a_living_node_that_finds_it_healthy_speaks_for_a_machine),
		cmocka_unit_test(test_labels_and_fault_domains_of_a_document),
		cmocka_unit_test(test_labels_and_fault_domains_of_a_stream),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
