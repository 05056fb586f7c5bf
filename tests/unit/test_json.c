/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * The grammar; what of a document is read, handed over and skipped; and random documents, in every spelling
 * that JSON has, against json-c. All of it in pieces of any size.
 *
 * VIPD_RUNS says how many random documents (2,000); VIPD_SEED repeats a run, whose seed is printed.
 */
#include "agent/sources/mesos/json.h"

#include <errno.h>
#include <json-c/json.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "tests/lib/seed.h"

static const char *const element_keys[] = {"tasks", "task", NULL};
static const char *const read_keys[] = {"list", "a", "b", NULL};

/* ---- values as text ---- */

static void write_text(FILE *f, const char *text, size_t n)
{
	fputc('"', f);
	for (size_t i = 0; i < n; i++)
		fprintf(f, text[i] > ' ' && text[i] < 0x7f ? "%c" : "<%02x>",
			(unsigned char)text[i]);
	fputc('"', f);
}

static void write_number(FILE *f, double d)
{
	d = d > 1e18 ? 1e18 : d == 0 ? 0 : d; /* json-c has whole numbers of 64 bits */
	fprintf(f, "%.17g", d);
}

static void write_value(FILE *f, const struct json_value *v);

static bool has_same_key(const struct json_value *a, const struct json_value *b)
{
	return a->n_key == b->n_key && memcmp(a->key, b->key, a->n_key) == 0;
}

/* The member that counts where m stands, as json-c has it: the last of its key in the place of the first. */
static const struct json_value *counting(
	const struct json_value *object, const struct json_value *m)
{
	const struct json_value *last = m;

	for (const struct json_value *o = object + 1; o < m; o = json_next(o))
		if (has_same_key(o, m))
			return NULL;
	for (const struct json_value *o = m; o < json_next(object); o = json_next(o))
		if (has_same_key(o, m))
			last = o;
	return last;
}

static void write_inside(FILE *f, const struct json_value *v)
{
	const char *separator = "";

	for (const struct json_value *m = v + 1; m < json_next(v); m = json_next(m)) {
		const struct json_value *value = v->kind == JSON_OBJECT ? counting(v, m) : m;

		if (!value)
			continue;
		fputs(separator, f);
		separator = ",";
		if (v->kind == JSON_OBJECT) {
			write_text(f, m->key, m->n_key);
			fputc(':', f);
		}
		write_value(f, value);
	}
}

static void write_value(FILE *f, const struct json_value *v)
{
	static const char *const words[] = {
		[JSON_TRUE] = "true", [JSON_FALSE] = "false", [JSON_NULL] = "null"};

	if (v->kind <= JSON_ARRAY) {
		fputc(v->kind == JSON_OBJECT ? '{' : '[', f);
		write_inside(f, v);
		fputc(v->kind == JSON_OBJECT ? '}' : ']', f);
		if (v->kind == JSON_ARRAY && v->elements.end > v->elements.begin)
			fprintf(f, "with %u-%u", v->elements.begin, v->elements.end);
	} else if (v->kind <= JSON_BINARY) {
		write_text(f, v->text, v->n);
	} else if (v->kind == JSON_NUMBER) {
		write_number(f, json_number(v, 0));
	} else {
		fputs(words[v->kind], f);
	}
}

/* ---- a document in pieces ---- */

static int write_element(void *userdata, const struct json_element *e)
{
	FILE *f = *(FILE **)userdata;

	fprintf(f, "%s %u at %d: %.*s\n", e->key, e->number, (int)e->begin, (int)e->n_bytes,
		e->bytes);
	if (e->too_large)
		fputs("too large\n", f);
	return 0;
}

/* The elements of a document, what is read of it, and its error. */
static char *read_pieces(const char *doc, size_t n, size_t piece, size_t depth, size_t element)
{
	char *text = NULL;
	size_t size;
	FILE *f = open_memstream(&text, &size);
	struct json *j = json_new(&(struct json_options){.element_keys = element_keys,
		.read_keys = read_keys,
		.element_ready = write_element,
		.userdata = &f,
		.depth = depth,
		.element = element});
	const struct json_value *v;
	int r = 0;

	for (size_t at = 0; r == 0 && at < n; at += piece) {
		size_t m = piece < n - at ? piece : n - at;
		char *copy = malloc(m); /* so that a sanitizer sees reads beyond it */

		memcpy(copy, doc + at, m);
		r = json_feed(j, copy, m);
		free(copy);
	}
	if (r == 0)
		r = json_finish(j, &v);
	if (r == 0) {
		write_value(f, v);
		assert_int_equal(json_position(j), n);
	} else {
		assert_int_equal(r, -EBADMSG);
		assert_int_equal(json_feed(j, " ", 1), -EBADMSG);
		assert_int_equal(json_finish(j, &v), -EBADMSG);
		fputs(json_error(j), f);
	}
	json_free(j);
	fclose(f);
	return text;
}

/* ' stands for " in documents. */
static char *quoted(const char *text)
{
	char *doc = strdup(text);

	for (char *p = doc; *p; p++)
		*p = *p == '\'' ? '"' : *p;
	return doc;
}

static void check(const char *text, const char *expected)
{
	char *doc = quoted(text);
	size_t n = strlen(doc);

	for (size_t piece = 1; piece <= n + 1; piece++) {
		char *have = read_pieces(doc, n, piece, 8, 1000);

		if (strcmp(have, expected) != 0)
			fail_msg("%s in pieces of %zu:\n  have %s\n  want %s", doc, piece, have,
				expected);
		free(have);
	}
	free(doc);
}

static void test_valid(void **state)
{
	static const char *const rows[][2] = {{"null", "null"}, {" true\t", "true"},
		{"false", "false"}, {"0", "0"}, {"-0", "0"}, {"12", "12"}, {"-1.5", "-1.5"},
		{"1e5", "100000"}, {"1E+05", "100000"}, {"1.25e-7", "1.2499999999999999e-07"},
		{"''", "\"\""}, {"[]", "[]"}, {"{}", "{}"}, {" [ ] ", "[]"}, {"\t{\n}\r", "{}"},
		{"[1,2]", "[1,2]"}, {"[[],{},'']", "[[],{},\"\"]"}, {"[0.5 ,1e1 ]", "[0.5,10]"},
		{"[[[[[[[[]]]]]]]]", "[[[[[[[[]]]]]]]]"},
		{"{'a':1,'c':[{}],'b':{'a':[null]}}", "{\"a\":1,\"b\":{\"a\":[null]}}"},
		{"{'':{'':''}}", "{}"}, {"{'\\u0061':1,'a':2}", "{\"a\":2}"}};

	for (size_t i = 0; i < sizeof rows / sizeof *rows; i++)
		check(rows[i][0], rows[i][1]);
}

static void test_invalid(void **state)
{
	static const char *const rows[][2] = {
		{"", "byte 0: the document is not complete"},
		{" ", "byte 1: the document is not complete"},
		{"[", "byte 1: the document is not complete"},
		{"-", "byte 0: a value expected, not \"-\""},
		{"1.", "byte 0: a value expected, not \"1.\""},
		{"1e", "byte 0: a value expected, not \"1e\""},
		{"tru", "byte 0: a value expected, not \"tru\""},
		{"'abc", "byte 4: the document is not complete"},
		{"'\\", "byte 2: the document is not complete"},
		{"{'a':1", "byte 6: the document is not complete"},
		{"nul!", "byte 0: a value expected, not \"nul\""},
		{"nan", "byte 0: a value expected, not \"nan\""},
		{"Infinity", "byte 0: a value expected, not \"Infinity\""},
		{"01", "byte 0: a value expected, not \"01\""},
		{"+1", "byte 0: a value expected, not '+'"},
		{".5", "byte 0: a value expected, not '.'"},
		{"-a", "byte 0: a value expected, not \"-a\""},
		{"[1.]", "byte 1: a value expected, not \"1.\""},
		{"[1e+]", "byte 1: a value expected, not \"1e+\""},
		{"[1 2]", "byte 3: ',' or ']' expected, not '2'"},
		{"[1,]", "byte 3: a value expected, not ']'"},
		{"[,1]", "byte 1: a value expected, not ','"},
		{"[1}", "byte 2: ',' or ']' expected, not '}'"},
		{"{'a':1]", "byte 6: ',' or '}' expected, not ']'"},
		{"{'a':1,}", "byte 7: a key expected, not '}'"},
		{"{a:1}", "byte 1: a key or '}' expected, not 'a'"},
		{"{'a' 1}", "byte 5: ':' expected, not '1'"},
		{"{'a':}", "byte 5: a value expected, not '}'"},
		{"{1:2}", "byte 1: a key or '}' expected, not '1'"},
		{"'\\x'", "byte 1: an escape expected"},
		{"'\\u12g4'", "byte 1: an escape expected"},
		{"'a\nb'", "byte 2: no control character in a string expected, not byte 0x0a"},
		{"'a string that is longer than sixteen\x01'",
			"byte 37: no control character in a string expected, not byte 0x01"},
		{"{} {}", "byte 3: the end expected, not '{'"},
		{"]", "byte 0: a value expected, not ']'"},
		{"/* */ 1", "byte 0: a value expected, not '/'"},
		{"\xef\xbb\xbf{}", "byte 0: a value expected, not byte 0xef"},
		{"[[[[[[[[[]]]]]]]]]", "byte 8: nested deeper than 8"},
	};

	for (size_t i = 0; i < sizeof rows / sizeof *rows; i++)
		check(rows[i][0], rows[i][1]);
}

static void test_strings(void **state)
{
	static const char *const rows[][2] = {
		{"", "\"\""},
		{"\\u0041\\n\\/\\\\\\u00e4\\u20ac", "\"A<0a>/\\<c3><a4><e2><82><ac>\""},
		{"\\uD83D\\uDE00", "\"<f0><9f><98><80>\""},
		{"\\uD83D", "\"<ef><bf><bd>\""},
		{"\\uD83Dx", "\"<ef><bf><bd>x\""},
		{"\\uD83D\\n", "\"<ef><bf><bd><0a>\""},
		{"\\uD83D\\uD83D\\uDE00", "\"<ef><bf><bd><f0><9f><98><80>\""},
		{"\\uDE00\\uD83D", "\"<ef><bf><bd><ef><bf><bd>\""},
		{"ab\\u0000cd", "\"ab<00>cd\""},
		{"\xff\xc0", "\"<ff><c0>\""},
		{"\\\"a string that is longer than sixteen bytes\\\\",
			"\"\"a<20>string<20>that<20>is<20>longer<20>than<20>sixteen<20>bytes\\\""},
	};

	for (size_t i = 0; i < sizeof(rows) / sizeof(*rows); i++) {
		char doc[200];

		snprintf(doc, sizeof(doc), "'%s'", rows[i][0]);
		check(doc, rows[i][1]);
	}
}

/* What is skipped may hold all that looks like the end, or like an element. */
static void test_elements(void **state)
{
#define LONG                                                                             \
	"{'x':'a string of more than 64 bytes, with ]}\\\\ and \\\"]} in it, and {[ as " \
	"well','y':[{},[1,{'z':2}]]}"
	static const char want_long[] = "{\"x\":\"a string of more than 64 bytes, with ]}\\\\ and "
					"\\\"]} in it, and {[ as well\",\"y\":[{},[1,{\"z\":2}]]}";
	char want[1000];

	check("{'tasks':[{'x':1},{}, [2] ],'a':1}",
		"tasks 0 at 10: {\"x\":1}\ntasks 1 at 18: {}\ntasks 2 at 22: [2]\n"
		"{\"tasks\":[]with 0-3,\"a\":1}");
	check("{'tasks':['VIP',1,null]}",
		"tasks 0 at 10: \ntasks 1 at 16: \ntasks 2 at 18: \n{\"tasks\":[]with 0-3}");
	check("{'tasks':{'a':1},'task':null}", "tasks 0 at 9: {\"a\":1}\n{}");
	check("{'list':[{'tasks':[{}]},{'tasks':[{},{}]}],'tasks':[{}]}",
		"tasks 0 at 19: {}\ntasks 1 at 34: {}\ntasks 2 at 37: {}\ntasks 3 at 52: {}\n"
		"{\"list\":[{\"tasks\":[]with 0-1},{\"tasks\":[]with 1-3}]with "
		"0-3,\"tasks\":[]with 3-4}");
	check("{'x':" LONG ",'y':[" LONG "," LONG "],'a':2}", "{\"a\":2}");
	snprintf(want, sizeof want, "tasks 0 at 10: %s\ntasks 1 at %zu: %s\n{\"tasks\":[]with 0-2}",
		want_long, 11 + strlen(want_long), want_long);
	check("{'tasks':[" LONG "," LONG "]}", want);
}

static void test_too_large(void **state)
{
	static const char doc[] = "{\"tasks\":[{\"a\":123},{\"a\":1234},{}]}";

	for (size_t piece = 1; piece <= sizeof doc; piece++) {
		char *have = read_pieces(doc, strlen(doc), piece, 8, 9);

		assert_string_equal(have, "tasks 0 at 10: {\"a\":123}\ntasks 1 at 20: \ntoo "
					  "large\ntasks 2 at 31: {}\n"
					  "{\"tasks\":[]with 0-3}");
		free(have);
		have = read_pieces("{\"a\":\"0123456789\"}", 18, piece, 8, 9);
		assert_string_equal(have, "{\"a\":\"\"}");
		free(have);
	}
}

static void test_look(void **state)
{
	static const struct {
		const char *text, *found; /* what is found is followed by this; NULL: nothing is */
	} rows[] = {
		{"{'key':'VIP_0','x':'vip'}", "'VIP_0','x':'vip'}"},
		{"{'x':[{'vIp':1}]}", "'vIp':1}]}"},
		{"{'x':'xVIP','y':'VI','z':1,'vi':'p'}", NULL},
		{"{'k':'x\\u0056IP'}", "\\u0056IP'}"},
		{"{'k':'\\/VIP\\\\'}", NULL},
		{"{'vi", NULL},
		{"", NULL},
	};

	for (size_t i = 0; i < sizeof rows / sizeof *rows; i++)
		for (int space = 0; space < 40; space++) {
			char text[200], *doc, *want = quoted(rows[i].found ? rows[i].found : "");
			const char *found;

			snprintf(text, sizeof text, "%*s%s", space, "", rows[i].text);
			doc = quoted(text);
			found = json_look(doc, strlen(doc), "vip");
			if (!found != !rows[i].found || (found && strcmp(found, want) != 0))
				fail_msg("%s: finds %s", doc, found ? found : "nothing");
			free(doc);
			free(want);
		}
}

static int refuse(void *userdata, const struct json_element *e)
{
	return json_fail_at(*(struct json **)userdata, e->begin, "%d too many", 1);
}

static void test_callback_stops(void **state)
{
	struct json *j;

	j = json_new(&(struct json_options){.element_keys = element_keys,
		.read_keys = read_keys,
		.element_ready = refuse,
		.userdata = &j});
	assert_int_equal(json_feed(j, "{\"task\":{}}", 11), -EBADMSG);
	assert_string_equal(json_error(j), "byte 8: 1 too many");
	json_free(j);
}

/* More values than are allowed, however small. */
static void test_many_values(void **state)
{
	struct json *j = json_new(&(struct json_options){.values = 3});
	const struct json_value *v;

	assert_int_equal(json_read(j, "[1,2]", 5, &v), 0);
	assert_int_equal(json_read(j, "[1,2,3]", 7, &v), -EBADMSG);
	assert_string_equal(json_error(j), "byte 5: more than 3 values");
	json_free(j);
}

/* ---- random documents ---- */

static const char *const names[] = {"tasks", "task", "list", "a", "b", "state", "statuses",
	"labels", "key", "value", "", "a key that is longer than sixteen bytes"};

static unsigned int pick(unsigned int n)
{
	return (unsigned int)random() % n;
}

static void write_space(FILE *f)
{
	static const char *const spaces[] = {" ", "\n", "\t", "\r\n  ", "                    "};

	if (pick(12) == 0)
		fputs(spaces[pick(5)], f);
}

/* Now and then a character as an escape. */
static void write_string(FILE *f, const char *text)
{
	fputc('"', f);
	for (; *text; text++)
		if (pick(60) == 0)
			fprintf(f, pick(2) ? "\\u%04x" : "\\u%04X", (unsigned int)*text);
		else
			fputc(*text, f);
	fputc('"', f);
}

static void write_scalar(FILE *f)
{
	static const char *const scalars[] = {"true", "false", "null", "0", "-0", "80", "80.0",
		"8e1", "-1.5E-3", "65536", "12345678901234567890123", "1e400", "\"\"",
		"\"\\u0000VIP\"", "\"V\\u0049P\"", "\"\\ud83d\\ude00\\ud83d \\ude00\"",
		"\"\xff\xc3\"", "\"\\\"\\\\\\/\\b\\f\\n\\r\\t\"",
		"\"a string that is longer than sixteen bytes\""};

	fputs(scalars[pick(sizeof(scalars) / sizeof(*scalars))], f);
}

static void write_any(FILE *f, unsigned int depth);

static void write_members(FILE *f, unsigned int depth)
{
	for (unsigned int i = 0, n = pick(4); i < n; i++) {
		fputs(i ? "," : "", f);
		write_space(f);
		write_string(f, pick(3) ? names[pick(sizeof(names) / sizeof(*names))] : "other");
		write_space(f);
		fputc(':', f);
		write_any(f, depth);
	}
}

static void write_any(FILE *f, unsigned int depth)
{
	unsigned int what = depth < 6 ? pick(5) : 4;

	write_space(f);
	if (what == 0) {
		fputc('{', f);
		write_members(f, depth + 1);
		fputc('}', f);
	} else if (what == 1) {
		fputc('[', f);
		for (unsigned int i = 0, n = pick(4); i < n; i++) {
			fputs(i ? "," : "", f);
			write_any(f, depth + 1);
		}
		fputc(']', f);
	} else {
		write_scalar(f);
	}
	write_space(f);
}

/* A template's text; "%" becomes something that differs from task to task, and anything may
 * become anything. */
static void write_template(FILE *f, const char *t, unsigned int oddity)
{
	for (bool in_string = false; *t; t++) {
		if (*t == '%')
			fprintf(f, "%u", 1 + pick(1000));
		else
			fputc(*t == '\'' ? '"' : *t, f);
		in_string ^= *t == '\'';
		if (in_string || !oddity || !strchr("{}[]:,", *t))
			continue;
		write_space(f);
		if (*t == ':' && pick(oddity) == 0) { /* another value, and a member for this one */
			write_any(f, 3);
			fputc(',', f);
			write_string(f, names[pick(sizeof(names) / sizeof(*names))]);
			fputc(':', f);
		} else if (*t == '{' && pick(oddity) == 0) { /* more members, some twice */
			fputs("\"more\":", f);
			write_any(f, 3);
			fputs(t[1] == '}' ? "" : ",", f);
		}
	}
}

static const char *const tasks[] = {
	"{'id':'app.%','name':'app','framework_id':'F','slave_id':'S%','state':'TASK_RUNNING',"
	"'resources':{'cpus':0.1,'ports':'[31000-31001, 310%-310%]'},'statuses':[{'state':"
	"'TASK_RUNNING','timestamp':154277.%,'healthy':true,'container_status':{'network_infos':[{"
	"'ip_addresses':[{'protocol':'IPv4','ip_address':'9.0.0.%'}]}]}}],'discovery':{'ports':{"
	"'ports':[{'number':%,'protocol':'tcp','labels':{'labels':[{'key':'VIP_0','value':'/"
	"app%:80'},"
	"{'key':'network-scope','value':'host'}]}}]}},'container':{'type':'MESOS','network_infos':["
	"{"
	"'port_mappings':[{'host_port':%,'container_port':80,'protocol':'tcp'}]}]}}",
	"{'task_id':{'value':'t%'},'framework_id':{'value':'F'},'agent_id':{'value':'S%'},'state':"
	"'TASK_STAGING','resources':[{'name':'ports','type':'RANGES','ranges':{'range':[{'begin':%,"
	"'end':%}]}},{'name':'cpus','scalar':{'value':0.%}}],'health_check':{'http':{'port':%}},"
	"'labels':{'labels':[{'key':'vip_port0','value':'tcp://a%:1'}]}}",
	"{'id':'%','state':'TASK_RUNNING','labels':[{'key':'k','value':'v%'},{'key':'l','value':"
	"null}],"
	"'statuses':[],'container':{'type':'DOCKER','docker':{'port_mappings':[{'host_port':1%,"
	"'container_port':%}]}}}",
};

static char *make_document(size_t *ret_n)
{
	unsigned int oddity = pick(4) ? 100 + pick(400) : 0, n = 1 + pick(12);
	char *text = NULL;
	FILE *f = open_memstream(&text, ret_n);

	fputs("{\"tasks\":[", f);
	for (unsigned int i = 0; i < n; i++) {
		fputs(i ? "," : "", f);
		if (pick(20) == 0)
			write_any(f, 1);
		else
			write_template(f, tasks[pick(4) ? 0 : pick(3)], oddity);
	}
	fputs("],\"other\":", f);
	write_any(f, 0);
	fputs(",\"completed\":[", f);
	for (unsigned int i = 0; i < 3; i++) {
		write_template(f, tasks[0], oddity);
		fputc(',', f);
	}
	fputs("0],\"agents\":[{\"id\":\"S\",\"pid\":\"slave(1)@10.0.0.1:5051\"}]}", f);
	fclose(f);
	return text;
}

/* ---- the comparison ---- */

/* As write_value(), of json-c's tree; of a key that is there twice that has only the last. */
static void write_oracle(FILE *f, json_object *o)
{
	const char *separator = "";

	switch (json_object_get_type(o)) {
	case json_type_object: {
		fputc('{', f);
		json_object_object_foreach(o, key, member)
		{
			fputs(separator, f);
			write_text(f, key, strlen(key));
			fputc(':', f);
			write_oracle(f, member);
			separator = ",";
		}
		fputc('}', f);
		break;
	}
	case json_type_array:
		fputc('[', f);
		for (size_t i = 0; i < json_object_array_length(o); i++) {
			fputs(i ? "," : "", f);
			write_oracle(f, json_object_array_get_idx(o, i));
		}
		fputc(']', f);
		break;
	case json_type_string:
		write_text(f, json_object_get_string(o), (size_t)json_object_get_string_len(o));
		break;
	case json_type_int:
	case json_type_double:
		write_number(f, json_object_get_double(o));
		break;
	case json_type_boolean:
		fputs(json_object_get_boolean(o) ? "true" : "false", f);
		break;
	case json_type_null:
		fputs("null", f);
		break;
	}
}

static char *text_of(const struct json_value *v, json_object *o)
{
	char *text = NULL;
	size_t size;
	FILE *f = open_memstream(&text, &size);

	if (v)
		write_value(f, v);
	else
		write_oracle(f, o);
	fclose(f);
	return text;
}

static void check_against_json_c(struct json *j, const char *doc, size_t n)
{
	json_object *o = json_tokener_parse(doc);
	const struct json_value *v = nullptr;
	char *have, *want;

	if (!o || json_read(j, doc, n, &v) < 0)
		fail_msg("%s: %s: %s", o ? "refused" : "json-c refuses", json_error(j), doc);
	have = text_of(v, NULL);
	want = text_of(NULL, o);
	if (strcmp(have, want) != 0) {
		fprintf(stderr, "%s:\n  have %s\n  want %s\n", doc, have, want);
		fail();
	}
	json_object_put(o);
	free(have);
	free(want);
}

/* What is read, skipped and handed over does not depend on where the document is cut. */
static void check_in_pieces(const char *doc, size_t n)
{
	char *whole = read_pieces(doc, n, n, 64, n),
	     *pieces = read_pieces(doc, n, 1 + pick(200), 64, n);

	assert_string_equal(whole, pieces);
	assert_null(strstr(whole, "byte "));
	free(whole);
	free(pieces);
}

static size_t setting(const char *name, size_t usual)
{
	const char *text = getenv(name);

	return text ? strtoul(text, NULL, 10) : usual;
}

static void test_random(void **state)
{
	struct json *j = json_new(&(struct json_options){0});

	srandom(test_seed(1));
	for (size_t i = 0; i < setting("VIPD_RUNS", 2000); i++) {
		size_t n;
		char *doc = make_document(&n);

		check_against_json_c(j, doc, n);
		check_in_pieces(doc, n);
		free(doc);
	}
	json_free(j);
}

int main(void)
{
	const struct CMUnitTest tests_[] = {
		cmocka_unit_test(test_valid),
		cmocka_unit_test(test_invalid),
		cmocka_unit_test(test_strings),
		cmocka_unit_test(test_elements),
		cmocka_unit_test(test_too_large),
		cmocka_unit_test(test_look),
		cmocka_unit_test(test_callback_stops),
		cmocka_unit_test(test_many_values),
		cmocka_unit_test(test_random),
	};

	return cmocka_run_group_tests(tests_, NULL, NULL);
}
