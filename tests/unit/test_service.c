/* SPDX-License-Identifier: GPL-2.0-or-later */
/* Files and documents of the services that nodes offer. */
#include "agent/sources/services/service.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "agent/base/util.h"

static bool is_trusted = true; /* files may have commands */

static bool is_host(void *userdata, const struct ip_addr *address)
{
	return address->bytes[3] == 6;
}

/* What a file offers, as its document, and what is wrong with it. */
static char *read_text(const char *text, char **ret_errors)
{
	struct offered_file file = {.text = text,
		.path = "f",
		.zone = "vip.internal",
		.trusted = is_trusted,
		.since = 9,
		.is_host = is_host};
	struct offered_list l = {0};
	FILE *errors;
	char *document;
	size_t n;

	errors = open_memstream(ret_errors, &n);
	ip_addr_parse("10.0.0.5", &l.address);
	file.remarks = errors;
	offered_read(&l, &file, errors);
	fclose(errors);
	document = offered_to_text(&l);
	offered_done(&l);
	return document;
}

static void check(const char *text, const char *services, const char *errors)
{
	char *told, *document = read_text(text, &told);
	char *wanted = xasprintf("address 10.0.0.5\n%s", services);

	assert_string_equal(document, wanted);
	assert_string_equal(told, errors);
	free(told);
	free(document);
	free(wanted);
}

static void test_files(void **state)
{
	check("[redis]\nvip = redis:6379\n", "service tcp 6379 redis:6379 redis 9\n", "");
	check("; a comment\n[dns]\nprotocol=udp\nvip=10.200.0.1:53 ; here, too\nport = 5353\n",
		"service udp 5353 10.200.0.1:53 dns 9\n", "");
	check("[a]\nvip = a:1\n[b]\nvip = [fd00::1]:2\n",
		"service tcp 1 a:1 a 9\nservice tcp 2 [fd00::1]:2 b 9\n", "");
}

static void test_a_mistake_costs_its_section(void **state)
{
	check("[a]\nvip = a:1\n\n[b]\nvip = b\n[c]\nvip = c:3\n",
		"service tcp 1 a:1 a 9\nservice tcp 3 c:3 c 9\n",
		"f:5: vip: \"b\": the value does not end with \":PORT\"\n");
	check("[a b]\nvip = a:1\n", "",
		"f:1: [a b]: a section's name has 1 to 63 letters, digits and \". _ -\"\n");
	check("[a]\nport = 1\n", "", "f:1: [a] has no line vip = NAME:PORT\n");
	check("[a]\nvip = a:1\nprotocol = sctp\n", "",
		"f:3: protocol: \"sctp\" is neither tcp nor udp\n");
}

static void test_an_address_of_a_host(void **state)
{
	check("[a]\nvip = 10.0.0.6:1\n[b]\nvip = 10.0.0.7:1\n", "service tcp 1 10.0.0.7:1 b 9\n",
		"f:2: vip: \"10.0.0.6:1\": this address belongs to a host\n");
}

static void test_mistakes_within_a_file(void **state)
{
	check("vip = x:1\n[a]\nvip = a:1\nnonsense\n[b]\nvip = b:2\n[c\nvip = c:3\n[d]\nvip = "
	      "d:4\nport = ",
		"service tcp 2 b:2 b 9\n",
		"f:1: neither [NAME] nor a line of the form key = value in a section\n"
		"f:4: neither [NAME] nor a line of the form key = value in a section\n"
		"f:7: a section begins with [NAME]\n"
		"f:11: port: \"\" is not between 1 and 65535\n");
}

static void test_checks(void **state)
{
	check("[a]\nvip = a:1\ncheck = tcp\n[b]\nvip = b:2\ncheck = http:/health?a=b\n"
	      "[c]\nvip = c:3\ncheck = /bin/x a=b | grep '#1;' ; says yes\n",
		"service tcp 1 a:1 a 9 new\nservice tcp 2 b:2 b 9 new\nservice tcp 3 c:3 c 9 new\n", "");
	check("[a]\nvip = a:1\ncheck = htpp:/health\n", "",
		"f:3: check: \"htpp:/health\" is neither tcp nor http:/PATH nor the path of a "
		"command; write a program with its full path, which \"which NAME\" shows, or one of "
		"grpc, postgres, patroni, redis, sentinel, mariadb, mysql, galera\n");
	check("[a]\nvip = a:1\ncheck = Postgres\n[b]\nvip = b:2\ncheck = redis  '/a b'\n"
	      "[c]\nvip = c:3\ncheck = mysql -psecret\n",
		"service tcp 1 a:1 a 9 new\nservice tcp 2 b:2 b 9 new\n",
		"f:9: check: only the full path of a file, with user and password, may follow "
		"mysql\n");
	is_trusted = false;
	check("[a]\nvip = a:1\ncheck = postgres\n", "",
		"f:3: check: the check of a database may only be in a file and a directory that "
		"belong to root and that nobody else can write\n");
	check("[a]\nvip = a:1\ncheck = /bin/x\n[b]\nvip = b:2\ncheck = http:/\n",
		"service tcp 2 b:2 b 9 new\n",
		"f:3: check: a command may only be in a file and a directory that belong to root "
		"and that nobody else can write\n");
	is_trusted = true;
}

static void test_as_people_type(void **state)
{
	static const char *const forms[] = {
		"[dns] # names\nvip = dns:53 # for all\nprotocol = udp\t#not tcp\n",
		"[dns]\nvip = \"dns:53\" ; quoted\nprotocol = 'udp'\nport = \"53\"\n",
		"[dns]\nvip = \u201cdns:53\u201d\nprotocol\u00a0=\u00a0udp\u00a0\n",
		"  [ dns ]\n  vip = dns:53\n\tprotocol = udp",
		"[dns]\nvip: dns:53\nprotocol:udp\n",
		"[dns]\nVIP = dns:53\nProtocol = UDP\n",
		"[dns]\nvip = dns.vip.internal:53\nprotocol = udp\n",
		"[dns]\nvip = dns.VIP.internal.:53\nprotocol = udp\n",
		"[dns]\nvip = http://dns:53\nprotocol = udp\n",
		"[dns]\nvip = https://dns.vip.internal:53/\nprotocol = udp\n",
	};

	for (size_t i = 0; i < ARRAY_SIZE(forms); i++)
		check(forms[i], "service udp 53 dns:53 dns 9\n", "");
	check("[a]\nvip = /my_vip.internal:1\n[b]\nvip = 1.2:2\n[c]\nvip = http://[fd00::1]:3\n",
		"service tcp 1 /my_vip.internal:1 a 9\nservice tcp 2 1.2:2 b 9\n"
		"service tcp 3 [fd00::1]:3 c 9\n",
		"");
}

/* What the line becomes in a service at port 8080 of 10.0.0.5 (NULL: it is left out), and a part of what is said. */
static void check_line(const char *line, const char *wanted, const char *said)
{
	AUTO_FREE char *text = xasprintf("[a]\n%s\n%sport = 8080\n", line,
			       strncmp(line, "vip", 3) == 0 ? "" : "vip = a:80\n"),
		       *told = NULL, *state = NULL, *again = NULL;
	char *asks;
	size_t n;
	FILE *errors = open_memstream(&told, &n);
	const struct offered_file file = {.text = text,
		.path = "f",
		.zone = "vip.internal",
		.trusted = true,
		.remarks = errors};
	struct offered_list l = {0};

	ip_addr_parse("10.0.0.5", &l.address);
	ip_addr_parse("fd00::5", &l.address6);
	offered_read(&l, &file, errors);
	fclose(errors);
	state = offered_to_state(&l);
	offered_done(&l);
	offered_from_state(&l, state);
	asks = strstr(state, "\nasks ");
	if (asks) {
		again = offered_to_state(&l);
		assert_string_equal(again, state);
		*strchr(++asks, '\n') = '\0';
	}
	assert_string_equal(
		str_or(asks, l.n ? l.list->check : "left out"), str_or(wanted, "left out"));
	if (*said ? strncmp(told, "f:2: ", 5) != 0 || !strstr(told, said) : *told)
		fail_msg("%s: %s", line, told);
	offered_done(&l);
}

static void test_checks_as_people_type(void **state)
{
	check_line("check = http://localhost:8080/health", "http:/health", "");
	check_line("check = HTTP://127.0.0.1:8080", "http:/", "");
	check_line("check = \"http://[::1]:8080?a=b\"", "http:/?a=b", "");
	check_line("check = http://10.0.0.5:8080/a/b # own address", "http:/a/b", "");
	check_line("check: TCP # enough", "tcp", "");
	check_line("check = '/bin/x \"y\"' # all of it in quotes", "/bin/x \"y\"", "");
	check_line("check = /bin/grep -q \"a #b\" 'c' #d ; e", "/bin/grep -q \"a #b\" 'c' #d", "");
	check_line("check: /bin/x a=b", "/bin/x a=b", "");
	check_line("check = gRPC", "grpc:", "");
	check_line("check = grpc:shop.Cart", "grpc:shop.Cart", "");
	check_line("check = grpc:/shop.Cart", "grpc:shop.Cart", "");
	check_line("check = grpc:9000", NULL, "it asks the service's own port");
	check_line("check = grpc://localhost:9000", NULL, "write grpc, or grpc:SERVICE");
	check_line("check = http://health", "http://health", "asks for a path that begins with //");
}

static void test_checks_of_another_port(void **state)
{
	check_line("check = http://localhost:8008/primary", "asks host 8008 http:/primary", "");
	check_line("check = http://localhost:8008  host=a.example:80", "asks host 8008 http:/ host=a.example:80", "");
	check_line("check = http:/a host=a.example", "http:/a host=a.example", "");
	check_line("check = http://[::1]:8008", "asks host 8008 http:/", "");
	check_line("check = http://localhost/health", "asks host 80 http:/health", "");
	check_line("check = http://10.0.0.5:8008/a", "asks backend 8008 http:/a", "");
	check_line("check = http://[fd00::5]:8008/a", "asks ipv6 8008 http:/a", "");
	check_line("check = tcp:8008", "asks host 8008 tcp", "");
	check_line("check = TCP://127.0.0.1:8008/", "asks host 8008 tcp", "");
	check_line("check = tcp:localhost:8008", "asks host 8008 tcp", "");
	check_line("check = tcp:8080", "tcp", "");
	/* This node's loopback says nothing of another machine. */
	check_line("check = http://localhost:8008/a\naddress = 10.0.0.7",
		"asks backend 8008 http:/a", "");
	check_line("check = tcp://10.0.0.7:8008\naddress = 10.0.0.7", "asks backend 8008 tcp", "");
}

static void test_check_interval(void **state)
{
	const struct offered_file file = {
		.path = "f", .text = "[a]\nvip = a:1\nCheck_Interval: 2min # rarely\ncheck = tcp\n"};
	AUTO_FREE char *stored = NULL;
	struct offered_list l = {0};

	assert_int_equal(offered_read(&l, &file, stderr), 0);
	stored = offered_to_state(&l);
	offered_done(&l);
	offered_from_state(&l, stored);
	assert_int_equal(l.list->check_interval, 120 * NSEC_PER_SEC);
	offered_done(&l);
	check_line("check_interval = 30\naddress = 10.0.0.7", "tcp", "");
	check_line("check_interval = 30s", NULL, "has no check");
	check_line("check_interval = 30s\ncheck = tcp\nprimary = yes", NULL, "a primary is checked each second");
	check_line("check_interval = 30s\nprimary = any", NULL, "a primary is checked each second");
	check_line("check_interval = 500ms\ncheck = tcp", NULL, "no time from 1s to 1h");
	check_line("check_interval = 2h\ncheck = tcp", NULL, "no time from 1s to 1h");
	check_line("check_interval = often\ncheck = tcp", NULL, "no time from 1s to 1h");
}

static void test_backup_if_primary(void **state)
{
	static const struct {
		enum offered_state state;
		bool shaky, backup;
	} rows[] = {{OFFERED_UNTRIED, false, true}, {OFFERED_NEVER_PASSED, false, false},
		{OFFERED_PASSES, false, true}, {OFFERED_PASSES, true, false},
		{OFFERED_FAILS, false, false}};
	const struct offered_file file = {.path = "f",
		.text = "[r]\nvip = r:1\nbackup = If Primary\n"
			"[w]\nvip = w:1\nprimary = yes\ncheck = tcp\n"
			"[port]\nvip = p:2\nprimary = yes\ncheck = tcp\n"
			"[far]\nvip = f:1\nprimary = yes\ncheck = tcp\naddress = 10.0.0.7\n"};
	struct offered_list l = {0};

	assert_int_equal(offered_read(&l, &file, stderr), 0);
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		AUTO_FREE char *stored = offered_to_state(&l), *document = NULL;

		offered_done(&l);
		offered_from_state(&l, stored);
		l.list[1].state = rows[i].state;
		l.list[1].words.shaky = rows[i].shaky;
		offered_set_backups(&l);
		document = offered_to_text(&l);
		assert_non_null(strstr(document,
			rows[i].backup ? "r:1 r 0\nwith backup=yes\n" : "r:1 r 0\nservice "));
		assert_null(strstr(document, "if primary"));
	}
	offered_done(&l);
	check("[a]\nvip = a:1\ncheck = tcp\nprimary = yes\nbackup = if primary\n", "",
		"f:1: [a]: primary and backup exclude each other; a standby has primary = yes, "
		"too\n");
}

static void test_the_state_of_an_earlier_release(void **state)
{
	static const char rest[] = "from 00000000000000ab http:/primary\ntarget 172.17.0.2 80\n"
				   "service tcp 1 b:1 b 9 bad\nwith backup=yes\n"
				   "from 00000000000000ab /bin/false\n";
	AUTO_FREE char *text = xasprintf(
		"address 10.0.0.5\noffer tcp 1 a:1 a 9 ok\nwith primary=yes reign=1,1,0\n%s", rest);
	AUTO_FREE char *wanted = xasprintf(
		"address 10.0.0.5\nservice tcp 1 a:1 a 9 ok\nwith primary=yes holds=yes\n%s", rest);
	AUTO_FREE char *again = NULL;
	struct offered_list l;

	offered_from_state(&l, text);
	again = offered_to_state(&l);
	assert_string_equal(again, wanted);
	offered_done(&l);
}

static void test_what_is_ambiguous_is_told(void **state)
{
	check_line("check = http://localhost:0/health", NULL, "port is not between");
	check_line("check = http://localhost:65536/health", NULL, "port is not between");
	check_line("check = tcp:", NULL, "port is not between");
	check_line("check = tcp://localhost", NULL, "port is not between");
	check_line("check = http:/a host=", NULL, "takes a name");
	check_line("check = http:/a host=a/b", NULL, "takes a name");
	check_line("check = http:/a host=a b", NULL, "only host=NAME");
	check_line("check = tcp:8008/primary", NULL, "no path");
	check_line("check = tcp://10.0.0.7:8008", NULL, "another host");
	check_line("check = tcp:db:8008", NULL, "another host");
	check_line("check = http://10.0.0.7:8008/", NULL, "another host");
	check_line("check = http://localhost:8008@10.0.0.7:8008/", NULL, "a file, with user and password");
	check_line("check = http://10.0.0.5:8008/\naddress = 10.0.0.7", NULL, "another host");
	check_line("check = http://[fd00::5]:8008/\naddress = 10.0.0.7", NULL, "another host");
	check_line("check = http://db.example.com:8080/", NULL, "another host");
	check_line("check = http://10.0.0.7:8080/", NULL, "another host");
	check_line("check = https://localhost:8080/", NULL, "HTTPS needs a command");
	check_line("vip = 10.200.0:82", NULL, "is no IPv4 address");
	check_line("vip = 10.200.0.256:82", NULL, "is no IPv4 address");
	check_line("vip = web:80:8080", NULL, "one name and one port");
	check_line("vip = http://web:80/shop", NULL, "no path");
	check_line("vip = udp://dns:53", NULL, "protocol = udp");
}

static void test_too_many(void **state)
{
	char *text = NULL, *told, *document;
	size_t n, n_lines = 0;
	FILE *f = open_memstream(&text, &n);

	for (int i = 0; i < 10000; i++)
		fprintf(f, "[s%d]\nvip = s%d:80\n", i, i);
	fclose(f);
	document = read_text(text, &told);
	for (const char *p = document; (p = strchr(p, '\n')); p++)
		n_lines++;
	assert_int_equal(n_lines, 1 + SERVICES_MAX);
	assert_string_equal(told,
		"f:1001: [s500] and all after it are left out: a node can offer 500 services\n");
	free(text);
	free(told);
	free(document);
}

/* The document must fit into what nodes tell each other. */
static void test_long_names(void **state)
{
	char *text = NULL, *told, *document;
	size_t n;
	FILE *f = open_memstream(&text, &n);

	for (int i = 0; i < SERVICES_MAX; i++)
		fprintf(f, "[s%062d]\nvip = s%062d:80\n", i, i);
	fclose(f);
	document = read_text(text, &told);
	assert_true(strlen(document) < 64000);
	assert_non_null(strstr(told, "services with such long names"));
	free(text);
	free(told);
	free(document);
}

static void test_any_document_is_survived(void **state)
{
	static const char *const texts[] = {"", "\n\n", "service", "service tcp 0 a:1 a\n",
		"service tcp 1 a:1 b/c\n",
		"address x\naddress 10.0.0.7\nservice tcp 99999999 a:1 a\n",
		"later version\nservice udp 7 a:1 a more words\n"};
	struct offered_list l;

	for (size_t i = 0; i < ARRAY_SIZE(texts); i++) {
		offered_from_text(&l, texts[i], strlen(texts[i]));
		assert_int_equal(l.n, i == ARRAY_SIZE(texts) - 1);
		offered_done(&l);
	}
	offered_from_text(&l, "service tcp 80 a:80 a\0\xff", 23);
	assert_int_equal(l.n, 1);
	assert_int_equal(l.list[0].port, 80);
	offered_done(&l);
}

/* The services after a file was changed from `good` to `text`, as a node keeps them on its disk. */
static void check_change(const char *good, const char *text, const char *names)
{
	struct offered_list lists[2] = {0};
	AUTO_FREE char *state = NULL, *got = xstrdup("");

	for (size_t i = 0; i < 2; i++) {
		const char *content = i ? text : good;
		struct offered_file file = {.text = content,
			.path = "f",
			.trusted = true,
			.before = i ? &lists[0] : NULL};
		FILE *errors = fopen("/dev/null", "we");

		offered_read(&lists[i], &file, errors);
		fclose(errors);
		if (i)
			break;
		state = offered_to_state(&lists[0]);
		offered_done(&lists[0]);
		offered_from_state(&lists[0], state);
	}
	for (size_t i = 0; i < lists[1].n; i++) {
		const struct offered *o = &lists[1].list[i];
		AUTO_FREE char *before = got;

		got = xasprintf(
			"%s%s%s%s ", before, o->vip, str_or(o->check, ""), o->kept ? "!" : "");
	}
	assert_string_equal(got, names);
	offered_done(&lists[0]);
	offered_done(&lists[1]);
}

static void test_a_mistake_keeps_what_worked(void **state)
{
	static const char good[] = "[a]\nvip = a:1\ncheck = /bin/x y\n[b]\nvip = b:1\n";

	check_change(good, "[a]\nvip = a:x\n[b]\nvip = b:2\n", "b:2 a:1/bin/x y! ");
	/* A section that is gone is withdrawn, unless a mistake may have hidden it. */
	check_change(good, "[b]\nvip = b:1\nprot = 1\n", "b:1! ");
	check_change(good, "[a]\nvip = a:1\n[b\nvip = b:1\n", "a:1 b:1! ");
	check_change(good, "[a]\nvip = a:1\nb]\nvip = b:1\n", "a:1/bin/x y! b:1! ");
	check_change(good, "[a]\nvip = a:1\n#[b]\nvip = b:1\n", "a:1/bin/x y! b:1! ");
	check_change(good, "vip = a:1\n[b]\nvip = b:1\n", "b:1 a:1/bin/x y! ");
	check_change(good, "[new]\nvip = c\n", "");
	check_change(
		"[a]\nvip = a:1\n[a]\nvip = a:2\n", "[a]\nvip = a:1\n[a]\nvip = a\n", "a:1 a:2! ");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_files),
		cmocka_unit_test(test_a_mistake_keeps_what_worked),
		cmocka_unit_test(test_a_mistake_costs_its_section),
		cmocka_unit_test(test_an_address_of_a_host),
		cmocka_unit_test(test_mistakes_within_a_file),
		cmocka_unit_test(test_checks),
		cmocka_unit_test(test_check_interval),
		cmocka_unit_test(test_backup_if_primary),
		cmocka_unit_test(test_checks_of_another_port),
		cmocka_unit_test(test_the_state_of_an_earlier_release),
		cmocka_unit_test(test_as_people_type),
		cmocka_unit_test(test_checks_as_people_type),
		cmocka_unit_test(test_what_is_ambiguous_is_told),
		cmocka_unit_test(test_too_many),
		cmocka_unit_test(test_long_names),
		cmocka_unit_test(test_any_document_is_survived),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
