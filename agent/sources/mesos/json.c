/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * The reader appends each piece to a buffer and goes through it in steps. A step is a closing bracket, or a comma, a
 * key and the beginning of a value. If the buffer ends within a step, the step begins again with the next piece.
 *
 * Most of a document is elements and values that nobody wants. The reader passes over these: it looks only at their
 * quotes and brackets, 64 bytes at a time.
 */
#include "agent/sources/mesos/json.h"

#include "agent/base/arena.h"
#include "agent/base/util.h"

#include <endian.h>
#include <errno.h>
#include <math.h>
#include <stdarg.h>
#include <stdio.h>

/* JSON_PORTABLE is for testing what other processors use. */
#if defined(__SSE2__) && !defined(JSON_PORTABLE)
#define HAVE_MOVEMASK
#include <emmintrin.h>
#endif

/* Zeros behind the buffer's content. They end every search, and a whole block can be loaded anywhere. */
#define PADDING 64
/* Bytes of an incomplete step that may wait for the next piece. */
#define STEP_MAX 65536

enum want {
	WANT_NOTHING,
	WANT_VALUE,
	WANT_ELEMENT,
	WANT_ELEMENTS, /* an array of them, or one */
};

struct token {
	enum json_kind kind;
	const char *text;
	uint32_t n;
};

/* An object or array that is open. */
struct level {
	uint32_t value;      /* its place in the list */
	uint32_t n_elements; /* before it */
	enum want inside;    /* of an array's values */
	char close;          /* '}' or ']' */
	bool has_values;
};

/* The string, object or array that the reader passes over. */
struct passing {
	size_t open; /* brackets, or 1 for a string; 0: there is none */
	uint64_t begin;
	bool is_string;
	bool in_string, escaped; /* the next byte is in a string, and behind a backslash */
};

struct json {
	struct json_options options;
	struct arena *texts;
	size_t n_values, values_allocated;
	struct json_value *values;
	size_t depth;
	struct level *levels;
	uint32_t n_elements;

	char *buffer, *next, *end;
	size_t allocated;
	uint64_t offset; /* of the buffer in the document */
	bool is_last;    /* no more bytes come, so values can point into the buffer */

	/* The value at hand. */
	enum want want;
	const char *key;
	uint32_t n_key;
	struct passing passing;

	bool failed;
	uint64_t failed_at;
	char reason[200], error[240];
};

/* ---- bytes, 16 at a time ---- */

typedef uint8_t bytes16 __attribute__((vector_size(16)));

static inline bytes16 load(const char *p)
{
	bytes16 x;

	memcpy(&x, p, sizeof x);
	return x;
}

/* 0xff for each byte that is `c`. */
static inline bytes16 equal(bytes16 x, char c)
{
	return (bytes16)(x == (bytes16){0} + (uint8_t)c);
}

/* Turns upper case into lower case, '[' into '{' and ']' into '}'. */
static inline bytes16 fold(bytes16 x)
{
	return x | 0x20;
}

/* A bit for each byte that is 0xff and not 0. */
static inline uint64_t bits(bytes16 x)
{
#ifdef HAVE_MOVEMASK
	return (uint64_t)(unsigned int)_mm_movemask_epi8((__m128i)x);
#else
	uint64_t half[2];

	memcpy(half, &x, sizeof half);
	for (int i = 0; i < 2; i++) /* gathers the lowest bits of 8 bytes in one */
		half[i] = (le64toh(half[i]) & 0x0101010101010101u) * 0x0102040810204080u >> 56;
	return half[0] | half[1] << 8;
#endif
}

/* The next quote, backslash or control character. */
static inline char *find_special(char *p)
{
	for (;; p += 16) {
		bytes16 x = load(p), control = (bytes16)(x < (bytes16){0} + (uint8_t)0x20);
		uint64_t hits = bits(equal(x, '"') | equal(x, '\\') | control);

		if (hits)
			return p + __builtin_ctzll(hits);
	}
}

/* A bit for each byte behind a backslash. `*escaped` carries over from one block to the next. */
static uint64_t escaped_bits(uint64_t backslashes, size_t n, bool *escaped)
{
	uint64_t bits = *escaped;
	uint64_t last = (uint64_t)1 << (n - 1);

	backslashes &= ~bits;
	*escaped = false;
	while (backslashes) {
		uint64_t backslash = backslashes & -backslashes;

		*escaped = backslash == last;
		bits |= backslash << 1;
		backslashes &= ~(backslash | backslash << 1);
	}
	return bits;
}

/* Bits from each quote to the one before the next. */
static inline uint64_t between(uint64_t quotes)
{
	quotes ^= quotes << 1;
	quotes ^= quotes << 2;
	quotes ^= quotes << 4;
	quotes ^= quotes << 8;
	quotes ^= quotes << 16;
	return quotes ^ quotes << 32;
}

/* Passes over n of 64 bytes, or fewer if the value ends in them. Returns how many. */
static size_t pass_block(struct passing *over, const char *p, size_t n)
{
	uint64_t backslashes = 0, quotes = 0, brackets = 0, strings, marks;

#pragma GCC unroll 4
	for (int i = 0; i < 64; i += 16) {
		bytes16 x = load(p + i), folded = fold(x);

		backslashes |= bits(equal(x, '\\')) << i;
		quotes |= bits(equal(x, '"')) << i;
		brackets |= bits(equal(folded, '{') | equal(folded, '}')) << i;
	}
	if (backslashes | (uint64_t)over->escaped)
		quotes &= ~escaped_bits(backslashes, n, &over->escaped);
	strings = between(quotes) ^ -(uint64_t)over->in_string;
	over->in_string = strings >> 63;
	for (marks = over->is_string ? quotes : brackets & ~strings; marks; marks &= marks - 1) {
		int i = __builtin_ctzll(marks);

		over->open += (p[i] | 0x20) == '{' ? 1 : (size_t)-1;
		if (!over->open)
			return (size_t)i + 1;
	}
	return n;
}

/* ---- errors ---- */

int json_fail_at(struct json *j, uint64_t position, const char *format, ...)
{
	va_list args;

	va_start(args, format);
	vsnprintf(j->reason, sizeof j->reason, format, args);
	va_end(args);
	snprintf(j->error, sizeof j->error, "byte %llu: %s", (unsigned long long)position,
		j->reason);
	j->failed_at = position;
	j->failed = true;
	return -EBADMSG;
}

int json_fail_inside(struct json *j, const struct json_element *e, const struct json *element)
{
	return json_fail_at(j, e->begin + element->failed_at, "%s", element->reason);
}

static uint64_t position_of(const struct json *j, const char *p)
{
	return j->offset + (uint64_t)(p - j->buffer);
}

/* The functions below return where to go on. NULL: the reader has failed, or it needs more bytes. */
#define fail(j, p, ...) (json_fail_at(j, position_of(j, p), __VA_ARGS__), (char *)NULL)

static char *unexpected(struct json *j, const char *p, const char *expected)
{
	if (p >= j->end)
		return NULL;
	return fail(j, p,
		*p > ' ' && *p < 0x7f ? "%s expected, not '%c'" : "%s expected, not byte 0x%02x",
		expected, (unsigned char)*p);
}

/* ---- strings ---- */

static char *put_utf8(char *to, uint32_t c)
{
	static const uint8_t first[] = {0, 0xc0, 0xe0, 0xf0};
	int more = (c >= 0x80) + (c >= 0x800) + (c >= 0x10000);

	*to++ = (char)(first[more] | c >> 6 * more);
	while (more--)
		*to++ = (char)(0x80 | (c >> 6 * more & 0x3f));
	return to;
}

/* The number in "\u0056"; -1 if that is not what stands here. */
static long hex_escape(const char *p)
{
	const char digits[] = {p[2], p[3], p[4], p[5], '\0'};

	if (p[0] != '\\' || p[1] != 'u' || strspn(digits, "0123456789abcdefABCDEF") != 4)
		return -1;
	return strtol(digits, NULL, 16);
}

/* Appends the character that an escape stands for. */
static char *read_escape(struct json *j, char *p, char **to)
{
	static const char names[] = "\"\\/bfnrt", meanings[] = "\"\\/\b\f\n\r\t";
	const char *name = memchr(names, p[1], strlen(names));
	long c, low;

	if (name) {
		*(*to)++ = meanings[name - names];
		return p + 2;
	}
	c = hex_escape(p);
	if (c < 0)
		return fail(j, p, "an escape expected");
	low = hex_escape(p + 6);
	if (c >= 0xd800 && c < 0xdc00 && low >= 0xdc00 && low < 0xe000) {
		*to = put_utf8(*to, 0x10000 + ((c - 0xd800) << 10) + (low - 0xdc00));
		return p + 12;
	}
	*to = put_utf8(*to, c >= 0xd800 && c < 0xe000 ? 0xfffd : c);
	return p + 6;
}

/* The text is in the buffer and has no NUL behind it, unless it had escapes. */
static char *read_string(struct json *j, char *p, struct token *ret)
{
	char *end = find_special(++p), *to;

	*ret = (struct token){.kind = JSON_STRING, .text = p, .n = end - p};
	if (*end == '"')
		return end + 1;
	while (*end == '\\')
		end = find_special(end + 2);
	if (*end != '"')
		return unexpected(j, end, "no control character in a string");
	ret->text = to = arena_alloc(j->texts, end - p); /* it gets shorter */
	while (p && p < end)
		if (*p == '\\')
			p = read_escape(j, p, &to);
		else
			*to++ = *p++;
	ret->n = to - ret->text;
	ret->kind = strlen(ret->text) < ret->n ? JSON_BINARY : JSON_STRING;
	return p ? end + 1 : NULL;
}

/* ---- numbers, true, false and null ---- */

/* NULL if there is none. */
static const char *skip_digits(const char *begin)
{
	const char *p = begin;

	while (*p >= '0' && *p <= '9')
		p++;
	return p > begin ? p : NULL;
}

static const char *skip_number(const char *p)
{
	p += *p == '-';
	p = *p == '0' ? p + 1 : skip_digits(p);
	if (p && *p == '.')
		p = skip_digits(p + 1);
	if (p && (*p == 'e' || *p == 'E'))
		p = skip_digits(p + 1 + (p[1] == '+' || p[1] == '-'));
	return p;
}

static bool is_in_word(char c)
{
	return (c >= '0' && c <= '9') || ((c | 0x20) >= 'a' && (c | 0x20) <= 'z') || c == '-' ||
	       c == '+' || c == '.';
}

static char *read_word(struct json *j, char *p, struct token *ret)
{
	static const char *const words[] = {
		[JSON_TRUE] = "true", [JSON_FALSE] = "false", [JSON_NULL] = "null"};
	char *end = p;

	while (is_in_word(*end))
		end++;
	if (end == p || *p == '+' || *p == '.')
		return unexpected(j, p, "a value");
	if (end == j->end && (!j->is_last || j->depth))
		return NULL;
	*ret = (struct token){.kind = JSON_NUMBER, .text = p, .n = end - p};
	if (skip_number(p) == end)
		return end;
	for (ret->kind = JSON_TRUE; ret->kind <= JSON_NULL; ret->kind++)
		if (ret->n == strlen(words[ret->kind]) && memcmp(p, words[ret->kind], ret->n) == 0)
			return end;
	return fail(j, p, "a value expected, not \"%.*s\"", ret->n < 40 ? (int)ret->n : 40, p);
}

/* ---- values ---- */

/* Adds a value to the list, or hands an element over, or does nothing: as it is wanted. */
static void take_value(struct json *j, uint64_t begin, struct token v, bool too_large)
{
	if (j->want == WANT_ELEMENT) {
		const struct json_element e = {.key = j->key,
			.bytes = v.text,
			.n_bytes = v.kind <= JSON_ARRAY ? v.n : 0,
			.too_large = too_large,
			.number = j->n_elements++,
			.begin = begin};

		j->failed |= j->options.element_ready(j->options.userdata, &e) < 0;
	}
	if (j->want != WANT_VALUE)
		return;
	if (j->n_values == j->options.values) {
		json_fail_at(j, begin, "more than %zu values", j->n_values);
		return;
	}
	if (j->n_values == j->values_allocated) {
		j->values_allocated = 2 * j->values_allocated + 256;
		j->values = xrealloc(j->values, j->values_allocated, sizeof *j->values);
	}
	if (v.kind > JSON_ARRAY && !j->is_last)
		v.text = arena_strndup(j->texts, v.text, v.n);
	j->values[j->n_values++] = (struct json_value){.key = j->key,
		.text = v.text,
		.n = v.n,
		.kind = v.kind,
		.n_key = j->n_key < UINT8_MAX ? j->n_key : UINT8_MAX};
}

static char *open_value(struct json *j, char *p)
{
	const struct token v = {.kind = *p == '{' ? JSON_OBJECT : JSON_ARRAY};

	if (j->depth == j->options.depth)
		return fail(j, p, "nested deeper than %zu", j->depth);
	j->levels[j->depth++] = (struct level){.value = j->n_values,
		.n_elements = j->n_elements,
		.inside = j->want == WANT_ELEMENTS ? WANT_ELEMENT : WANT_VALUE,
		.close = *p == '{' ? '}' : ']'};
	j->want = WANT_VALUE;
	take_value(j, position_of(j, p), v, false);
	return p + 1;
}

static char *close_value(struct json *j, char *p)
{
	uint32_t i = j->levels[--j->depth].value;

	j->values[i].n = j->n_values - 1 - i;
	j->values[i].elements.begin = j->levels[j->depth].n_elements;
	j->values[i].elements.end = j->n_elements;
	return p + 1;
}

/* Where the value begins that the reader has passed over up to `p`. NULL if it is skipped, or too large. */
static char *passed_bytes(const struct json *j, const char *p)
{
	bool is_skipped = j->want == WANT_NOTHING && !j->passing.is_string;

	if (is_skipped || position_of(j, p) - j->passing.begin > j->options.element)
		return NULL;
	return j->buffer + (j->passing.begin - j->offset);
}

static char *pass(struct json *j, char *p)
{
	struct passing over = j->passing; /* a copy stays in registers */
	struct token v = {.kind = JSON_STRING, .text = ""};
	char *begin;

	while (over.open && p < j->end)
		p += pass_block(&over, p, j->end - p < 64 ? j->end - p : 64);
	j->passing = over;
	if (over.open)
		return p;
	begin = passed_bytes(j, p);
	if (begin && !over.is_string)
		v = (struct token){.kind = JSON_OBJECT, .text = begin, .n = p - begin};
	else if (begin && !read_string(j, begin, &v))
		return NULL;
	take_value(j, over.begin, v, !begin);
	return p;
}

static char *read_value(struct json *j, char *p)
{
	bool is_nested = *p == '{' || *p == '[';
	struct token v = {0};
	char *end;

	if (j->want == WANT_ELEMENTS && *p != '[')
		j->want = is_nested ? WANT_ELEMENT : WANT_NOTHING;
	if (is_nested && (j->want == WANT_VALUE || j->want == WANT_ELEMENTS))
		return open_value(j, p);
	if (is_nested || (*p == '"' && !j->is_last)) {
		j->passing = (struct passing){
			.open = 1, .begin = position_of(j, p), .is_string = !is_nested};
		return p + 1;
	}
	end = *p == '"' ? read_string(j, p, &v) : read_word(j, p, &v);
	if (end && *p == '"')
		end[-1] = '\0';
	if (end)
		take_value(j, position_of(j, p), v, false);
	return end;
}

/* ---- steps ---- */

static char *skip_space(char *p)
{
	while (*p <= ' ' && (*p == ' ' || *p == '\n' || *p == '\t' || *p == '\r'))
		p++;
	return p;
}

static const char *find_key(const char *const *list, const char *key, uint32_t n)
{
	for (; *list; list++)
		if (**list == *key && strlen(*list) == n && memcmp(*list, key, n) == 0)
			return *list;
	return NULL;
}

/* Reads a key and its colon, and notes what is wanted of the value. */
static char *read_key(struct json *j, char *p, const char *expected)
{
	const struct json_options *o = &j->options;
	struct token key = {0};

	p = *p == '"' ? read_string(j, p, &key) : unexpected(j, p, expected);
	if (!p)
		return NULL;
	j->n_key = key.n;
	j->key = o->read_keys ? find_key(o->read_keys, key.text, key.n) : key.text;
	if (!j->key) {
		j->key = find_key(o->element_keys, key.text, key.n);
		j->want = j->key ? WANT_ELEMENTS : WANT_NOTHING;
	}
	p = skip_space(p);
	return *p == ':' ? skip_space(p + 1) : unexpected(j, p, "':'");
}

static char *step(struct json *j, char *p)
{
	struct level *in = j->depth ? &j->levels[j->depth - 1] : NULL;

	p = skip_space(p);
	if (p == j->end)
		return p;
	if (!in)
		return j->n_values ? unexpected(j, p, "the end") : read_value(j, p);
	if (*p == in->close)
		return close_value(j, p);
	if (in->has_values && *p != ',')
		return unexpected(j, p, in->close == '}' ? "',' or '}'" : "',' or ']'");
	p = skip_space(p + in->has_values);
	j->want = in->inside;
	j->n_key = 0;
	if (in->close == '}')
		p = read_key(j, p, in->has_values ? "a key" : "a key or '}'");
	else
		j->key = j->values[in->value].key;
	p = p ? read_value(j, p) : NULL;
	in->has_values |= p != NULL;
	return p;
}

/* Drops the bytes that the reader is through with, and adds new ones. */
static void refill(struct json *j, const char *bytes, size_t n_bytes)
{
	char *keep = (j->passing.open ? passed_bytes(j, j->next) : NULL) ?: j->next;
	size_t n = j->end - keep, next = j->next - keep;

	j->offset = position_of(j, keep);
	if (keep > j->buffer)
		memmove(j->buffer, keep, n);
	if (n + n_bytes + PADDING > j->allocated) {
		j->allocated = 2 * n + n_bytes + PADDING;
		j->buffer = xrealloc(j->buffer, j->allocated, 1);
	}
	j->next = j->buffer + next;
	j->end = mempcpy(j->buffer + n, bytes, n_bytes);
	memset(j->end, 0, PADDING);
}

/* Steps are short, so calls between the functions above would take much of the time. */
__attribute__((flatten)) static void read_buffer(struct json *j)
{
	char *p = j->next;

	while (p && p < j->end && !j->failed) {
		p = j->passing.open ? pass(j, p) : step(j, p);
		j->next = p ?: j->next;
	}
}

int json_feed(struct json *j, const char *bytes, size_t n_bytes)
{
	if (j->failed)
		return -EBADMSG;
	if (j->end - j->next > STEP_MAX)
		return json_fail_at(j, position_of(j, j->next), "a key or number is too long");
	refill(j, bytes, n_bytes);
	read_buffer(j);
	return j->failed ? -EBADMSG : 0;
}

int json_finish(struct json *j, const struct json_value **ret)
{
	j->is_last = true;
	read_buffer(j);
	if (j->failed)
		return -EBADMSG;
	if (j->depth || !j->n_values)
		return json_fail_at(j, json_position(j), "the document is not complete");
	*ret = j->values;
	return 0;
}

int json_read(struct json *j, const char *bytes, size_t n_bytes, const struct json_value **ret)
{
	json_restart(j);
	refill(j, bytes, n_bytes);
	return json_finish(j, ret);
}

void json_restart(struct json *j)
{
	arena_reset(j->texts);
	j->offset = j->n_values = j->depth = j->passing.open = j->n_elements = j->n_key = 0;
	j->next = j->end = j->buffer;
	j->want = WANT_VALUE;
	j->key = "";
	j->is_last = j->failed = false;
	j->error[0] = '\0';
}

struct json *json_new(const struct json_options *options)
{
	struct json *j = xcalloc(1, sizeof *j);

	j->options = *options;
	j->options.depth = options->depth ?: 64;
	j->options.element = options->element ?: (size_t)4 << 20;
	j->options.values = options->values ?: 1000000;
	j->texts = arena_new();
	j->levels = xcalloc(j->options.depth, sizeof *j->levels);
	j->buffer = xcalloc(PADDING, 1);
	json_restart(j);
	return j;
}

struct json *json_free(struct json *j)
{
	if (!j)
		return NULL;
	arena_free(j->texts);
	free(j->values);
	free(j->levels);
	free(j->buffer);
	free(j);
	return NULL;
}

bool json_has_too_many(const struct json *j)
{
	return j->failed && j->n_values == j->options.values;
}

const char *json_error(const struct json *j)
{
	return j->error;
}

uint64_t json_position(const struct json *j)
{
	return position_of(j, j->end);
}

double json_number(const struct json_value *v, double otherwise)
{
	char *end;
	long whole;

	if (!v || v->kind != JSON_NUMBER)
		return otherwise;
	whole = strtol(v->text, &end, 10); /* much faster */
	return v->n < 10 && end == v->text + v->n ? whole : strtod(v->text, NULL);
}

int64_t json_count(const struct json_value *v, int64_t max)
{
	double d = json_number(v, -1);

	return d >= 0 && d <= (double)max && d == floor(d) ? (int64_t)d : -1;
}

/* ---- a look at an element's text ---- */

/* A string that begins so, in any case, or a character by number. */
static bool begins_at(const char *p, const char *end, const char *begin)
{
	if (*p == '\\')
		return end - p > 1 && p[1] == 'u';
	if (*p != '"')
		return false;
	while (*begin && ++p < end && (*p | 0x20) == (*begin | 0x20))
		begin++;
	return !*begin;
}

const char *json_look(const char *bytes, size_t n_bytes, const char *begin)
{
	const char *p = bytes, *end = bytes + n_bytes;

	for (; end - p > 18; p += 16) {
		bytes16 x = load(p), next = load(p + 1);
		bytes16 begins = equal(x, '"') & equal(fold(next), begin[0]) &
				 equal(fold(load(p + 2)), begin[1]);
		uint64_t hits = bits(begins | (equal(x, '\\') & equal(next, 'u')));

		for (; hits; hits &= hits - 1)
			if (begins_at(p + __builtin_ctzll(hits), end, begin))
				return p + __builtin_ctzll(hits);
	}
	for (; p < end; p++)
		if (begins_at(p, end, begin))
			return p;
	return NULL;
}
