/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * Two speeds. Outside elements the document is read token by token: that is little. An element, and
 * whatever is skipped, is one long token; only its quotes and brackets are looked at, 64 bytes at a
 * time, as bits of a word. Any token may be cut by the end of a piece: what is wanted of it is
 * then collected until it is complete.
 */
#include "agent/sources/mesos/json.h"

#include "agent/base/arena.h"

#include <endian.h>
#include <errno.h>
#include <math.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <strings.h>

/* JSON_PORTABLE is for testing what other processors use. */
#if defined(__SSE2__) && !defined(JSON_PORTABLE)
#define HAVE_MOVEMASK
#include <emmintrin.h>
#endif

enum expect {
	EXPECT_DOCUMENT,
	EXPECT_VALUE,       /* in an array */
	EXPECT_FIRST_VALUE, /* or the end of the array */
	EXPECT_KEY,
	EXPECT_FIRST_KEY, /* or the end of the object */
	EXPECT_COLON,
	EXPECT_MEMBER, /* its value */
	EXPECT_COMMA,  /* or the end of the object or array */
	EXPECT_END,
};

enum token {
	TOKEN_NONE,
	TOKEN_STRING, /* from behind its first quote to the last */
	TOKEN_WORD,   /* a number, true, false or null */
	TOKEN_NESTED, /* an object or array that is no more than a text here */
};

enum want {
	WANT_NOTHING,
	WANT_VALUE,
	WANT_ELEMENT,
	WANT_ELEMENTS, /* or one */
};

/* Brackets and quotes up to here in an object or array. */
struct nesting {
	size_t open;
	bool in_string; /* the next byte is in a string */
	bool escaped;   /* it stands behind a backslash */
};

struct level {
	uint32_t value;   /* the place of the object or array in the list */
	enum want inside; /* an array: what is wanted of its values */
	bool in_object;
};

struct json {
	struct json_options options;
	struct arena *texts;
	size_t n_values, values_allocated;
	struct json_value *values;
	size_t depth;
	struct level *levels;
	enum expect expect;
	enum want want;  /* of the value to come */
	const char *key; /* and its key */
	uint8_t n_key;

	enum token token;  /* what is under way */
	uint64_t token_at; /* where it began */
	size_t n_token;    /* its bytes so far */
	char *partial;     /* the bytes themselves, if they are wanted and came in several pieces */
	size_t n_partial, partial_allocated;
	bool has_escapes; /* the string */
	char *whole;      /* json_read()'s copy of the document; its strings are decoded in place */
	struct nesting nesting;

	const char *piece;
	uint64_t position; /* of the piece's first byte */
	uint32_t n_elements;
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

/* Upper and lower case are one then, and so are '[' and '{', ']' and '}': the greater of the two. */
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

/* The next quote, backslash or control character, or `end`. */
static inline const char *find_special(const char *p, const char *end)
{
	for (; end - p >= 16; p += 16) {
		bytes16 x = load(p), control = (bytes16)(x < (bytes16){0} + (uint8_t)0x20);
		uint64_t hits = bits(equal(x, '"') | equal(x, '\\') | control);

		if (hits)
			return p + __builtin_ctzll(hits);
	}
	while (p < end && *p != '"' && *p != '\\' && (unsigned char)*p >= 0x20)
		p++;
	return p;
}

/* The bytes behind a backslash, of 64. `escaped`: the first one is, and later the one behind the last. */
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

/* Goes through n of 64 bytes. How many of them there are until the last bracket closes, or 0. */
static size_t nested_end_in(struct nesting *nesting, const char *p, size_t n)
{
	uint64_t backslashes = 0, quotes = 0, brackets = 0, strings;

	for (int i = 0; i < 64; i += 16) {
		bytes16 x = load(p + i), folded = fold(x);

		backslashes |= bits(equal(x, '\\')) << i;
		quotes |= bits(equal(x, '"')) << i;
		brackets |= bits(equal(folded, '{') | equal(folded, '}')) << i;
	}
	if (backslashes | (uint64_t)nesting->escaped)
		quotes &= ~escaped_bits(backslashes, n, &nesting->escaped);
	strings = between(quotes) ^ -(uint64_t)nesting->in_string;
	nesting->in_string = strings >> 63;
	for (brackets &= ~strings; brackets; brackets &= brackets - 1) {
		int i = __builtin_ctzll(brackets);

		nesting->open += (p[i] | 0x20) == '{' ? 1 : (size_t)-1;
		if (!nesting->open)
			return (size_t)i + 1;
	}
	return 0;
}

/* Where the object or array ends, or NULL. */
static const char *nested_end(struct nesting *nesting, const char *p, const char *end)
{
	char rest[64] = {0};
	size_t n;

	for (; end - p >= 64; p += 64) {
		n = nested_end_in(nesting, p, 64);
		if (n)
			return p + n;
	}
	if (p == end)
		return NULL;
	memcpy(rest, p, (size_t)(end - p));
	n = nested_end_in(nesting, rest, (size_t)(end - p));
	return n ? p + n : NULL;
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
	return j->position + (uint64_t)(p - j->piece);
}

/* Returns NULL, as where to go on. */
static const char *unexpected(struct json *j, const char *p, const char *expected)
{
	json_fail_at(j, position_of(j, p),
		*p > ' ' && *p < 0x7f ? "%s expected, not '%c'" : "%s expected, not byte 0x%02x",
		expected, (unsigned char)*p);
	return NULL;
}

/* ---- texts ---- */

/* UTF-8 of a character; returns what is behind it. */
static char *put_utf8(char *to, uint32_t c)
{
	if (c >= 0xd800 && c <= 0xdfff)
		c = 0xfffd;
	if (c < 0x80) {
		*to++ = (char)c;
		return to;
	}
	if (c < 0x800) {
		*to++ = (char)(0xc0 | c >> 6);
	} else {
		if (c < 0x10000) {
			*to++ = (char)(0xe0 | c >> 12);
		} else {
			*to++ = (char)(0xf0 | c >> 18);
			*to++ = (char)(0x80 | (c >> 12 & 0x3f));
		}
		*to++ = (char)(0x80 | (c >> 6 & 0x3f));
	}
	*to++ = (char)(0x80 | (c & 0x3f));
	return to;
}

static int hex_digit(char c)
{
	if (c >= '0' && c <= '9')
		return c - '0';
	c |= 0x20;
	return c >= 'a' && c <= 'f' ? c - 'a' + 10 : -1;
}

/* The number in "\u0056"; -1 if that is not what stands here. */
static int32_t hex_escape(const char *p)
{
	int32_t c = 0;

	if (p[0] != '\\' || p[1] != 'u')
		return -1;
	for (int i = 2; i < 6; i++) {
		int digit = hex_digit(p[i]);

		if (digit < 0)
			return -1;
		c = c << 4 | digit;
	}
	return c;
}

/* Decodes the escapes of a text, which only gets shorter. False if one is none. */
static bool decode(struct json *j, char *text, uint32_t *n)
{
	static const char names[] = "\"\\/bfnrt", meanings[] = "\"\\/\b\f\n\r\t";
	const char *p = text, *end = text + *n, *name;
	char *to = text;

	while (p < end) {
		int32_t c, second;

		if (*p != '\\') {
			*to++ = *p++;
			continue;
		}
		name = p[1] ? strchr(names, p[1]) : NULL;
		if (name) {
			*to++ = meanings[name - names];
			p += 2;
			continue;
		}
		c = hex_escape(p);
		if (c < 0)
			return json_fail_at(j, j->token_at + 1 + (uint64_t)(p - text),
				       "an escape expected") == 0;
		p += 6;
		second = c >= 0xd800 && c < 0xdc00 ? hex_escape(p) : -1;
		if (second >= 0xdc00 && second < 0xe000) {
			c = 0x10000 + ((c - 0xd800) << 10) + (second - 0xdc00);
			p += 6;
		}
		to = put_utf8(to, (uint32_t)c);
	}
	*to = '\0';
	*n = (uint32_t)(to - text);
	return true;
}

/* ---- values ---- */

static struct json_value *top(const struct json *j)
{
	return j->depth ? &j->values[j->levels[j->depth - 1].value] : NULL;
}

static void value_done(struct json *j)
{
	j->expect = j->depth ? EXPECT_COMMA : EXPECT_END;
}

/* Adds the value that was to come; false if there are too many. */
static bool add_value(struct json *j, enum json_kind kind, const char *text, uint32_t n)
{
	if (j->n_values == j->options.values)
		return json_fail_at(j, j->token_at, "more than %zu values", j->n_values) == 0;
	if (j->n_values == j->values_allocated) {
		j->values_allocated = j->values_allocated ? 2 * j->values_allocated : 256;
		j->values = reallocarray(j->values, j->values_allocated, sizeof *j->values);
		if (!j->values)
			abort();
	}
	j->values[j->n_values++] = (struct json_value){
		.key = j->key, .text = text, .n = n, .kind = (uint8_t)kind, .n_key = j->n_key};
	return true;
}

/* An object or array whose values are looked at one by one. */
static const char *open_value(struct json *j, const char *p)
{
	struct level *level;

	if (j->depth == j->options.depth) {
		json_fail_at(j, position_of(j, p), "nested deeper than %zu", j->depth);
		return NULL;
	}
	if (!add_value(j, *p == '{' ? JSON_OBJECT : JSON_ARRAY, NULL, 0))
		return NULL;
	level = &j->levels[j->depth++];
	level->value = (uint32_t)j->n_values - 1;
	level->inside = j->want == WANT_ELEMENTS ? WANT_ELEMENT : WANT_VALUE;
	level->in_object = *p == '{';
	top(j)->elements.begin = j->n_elements;
	j->expect = *p == '{' ? EXPECT_FIRST_KEY : EXPECT_FIRST_VALUE;
	return p + 1;
}

static const char *close_value(struct json *j, const char *p)
{
	struct json_value *v = top(j);

	v->n = (uint32_t)(j->n_values - 1 - (size_t)(v - j->values));
	v->elements.end = j->n_elements;
	j->depth--;
	value_done(j);
	return p + 1;
}

static bool give_element(struct json *j, const char *bytes, size_t n)
{
	struct json_element e = {.key = j->key,
		.bytes = bytes,
		.n_bytes = n,
		.too_large = j->n_token > j->options.element,
		.number = j->n_elements++,
		.begin = j->token_at};

	if (e.too_large)
		e.n_bytes = 0;
	return j->options.element_ready(j->options.userdata, &e) >= 0 && !j->failed;
}

/* ---- tokens ---- */

/* Where the digits end; NULL if there is none. */
static const char *digits_end(const char *p, const char *end)
{
	const char *q = p;

	while (q < end && *q >= '0' && *q <= '9')
		q++;
	return q == p ? NULL : q;
}

static bool is_number(const char *p, const char *end)
{
	const char *begin = p + (*p == '-');

	p = digits_end(begin, end);
	if (p && p > begin + 1 && *begin == '0')
		return false;
	if (p && p < end && *p == '.')
		p = digits_end(p + 1, end);
	if (p && p < end && (*p | 0x20) == 'e')
		p = digits_end(p + 1 + (p + 1 < end && (p[1] == '+' || p[1] == '-')), end);
	return p == end;
}

static bool is_word(const char *text, size_t n, const char *word)
{
	return n == strlen(word) && memcmp(text, word, n) == 0;
}

static bool finish_word(struct json *j, const char *text, size_t n)
{
	enum json_kind kind;

	if (is_number(text, text + n))
		kind = JSON_NUMBER;
	else if (is_word(text, n, "true"))
		kind = JSON_TRUE;
	else if (is_word(text, n, "false"))
		kind = JSON_FALSE;
	else if (is_word(text, n, "null"))
		kind = JSON_NULL;
	else
		return json_fail_at(j, j->token_at, "a value expected, not \"%.*s\"",
			       n < 40 ? (int)n : 40, text) == 0;
	value_done(j);
	if (j->want == WANT_ELEMENT)
		return give_element(j, NULL, 0);
	if (j->want != WANT_VALUE)
		return true;
	if (!j->whole)
		text = arena_strndup(j->texts, text, n);
	return add_value(j, kind, text, (uint32_t)n);
}

static const char *find_key(const char *const *list, const char *key, uint32_t n)
{
	for (; *list; list++)
		if (**list == *key && strlen(*list) == n && memcmp(*list, key, n) == 0)
			return *list;
	return NULL;
}

/* What is wanted of the member whose key this is. */
static void take_key(struct json *j, const char *key, uint32_t n)
{
	const struct json_options *o = &j->options;

	j->expect = EXPECT_COLON;
	j->key = key;
	j->n_key = n < UINT8_MAX ? (uint8_t)n : UINT8_MAX;
	j->want = WANT_VALUE;
	if (!o->read_keys || (j->key = find_key(o->read_keys, key, n)))
		return;
	j->key = find_key(o->element_keys, key, n);
	j->want = j->key ? WANT_ELEMENTS : WANT_NOTHING;
}

static bool finish_string(struct json *j, const char *text, size_t size)
{
	bool is_key = j->expect == EXPECT_KEY || j->expect == EXPECT_FIRST_KEY;
	uint32_t n = (uint32_t)size;

	if (j->whole || j->has_escapes || (!is_key && j->want == WANT_VALUE)) {
		char *copy =
			j->whole ? j->whole + (text - j->whole) : arena_strndup(j->texts, text, n);

		copy[n] = '\0';
		text = copy;
		if (j->has_escapes && !decode(j, copy, &n))
			return false;
	}
	if (is_key) {
		take_key(j, text, n);
		return true;
	}
	value_done(j);
	if (j->want == WANT_ELEMENT)
		return give_element(j, NULL, 0);
	if (j->want != WANT_VALUE)
		return true;
	return add_value(
		j, j->has_escapes && memchr(text, '\0', n) ? JSON_BINARY : JSON_STRING, text, n);
}

static bool finish_token(struct json *j, const char *text, size_t n)
{
	enum token token = j->token;

	j->token = TOKEN_NONE;
	j->n_partial = 0;
	if (token == TOKEN_WORD)
		return finish_word(j, text, n);
	if (token == TOKEN_STRING)
		return finish_string(j, text, n);
	value_done(j);
	return j->want != WANT_ELEMENT || give_element(j, text, n);
}

static const char *string_end(struct json *j, const char *p, const char *end)
{
	if (j->nesting.escaped && p < end) {
		j->nesting.escaped = false;
		p++;
	}
	for (;;) {
		p = find_special(p, end);
		if (p == end)
			return NULL;
		if (*p == '"')
			return p;
		if (*p != '\\')
			return unexpected(j, p, "no control character in a string");
		j->has_escapes = true;
		j->nesting.escaped = p + 1 == end;
		if (j->nesting.escaped)
			return NULL;
		p += 2;
	}
}

static bool is_in_word(char c)
{
	return (c >= '0' && c <= '9') || ((c | 0x20) >= 'a' && (c | 0x20) <= 'z') || c == '-' ||
	       c == '+' || c == '.';
}

static const char *word_end(const char *p, const char *end)
{
	while (p < end && is_in_word(*p))
		p++;
	return p < end ? p : NULL;
}

static void collect(struct json *j, const char *bytes, size_t n)
{
	if (j->n_token > j->options.element) {
		j->n_partial = 0;
		return;
	}
	if (n >= j->partial_allocated - j->n_partial) {
		j->partial_allocated = 2 * (j->n_partial + n) + 64;
		j->partial = realloc(j->partial, j->partial_allocated);
		if (!j->partial)
			abort();
	}
	memcpy(j->partial + j->n_partial, bytes, n);
	j->n_partial += n;
}

/* What mostly stands behind a token. */
static const char *take_separator(struct json *j, const char *p, const char *end)
{
	if (p < end && *p == ':' && j->expect == EXPECT_COLON) {
		j->expect = EXPECT_MEMBER;
		return p + 1;
	}
	if (p < end && *p == ',' && j->expect == EXPECT_COMMA) {
		j->expect = j->levels[j->depth - 1].in_object ? EXPECT_KEY : EXPECT_VALUE;
		return p + 1;
	}
	return p;
}

/* The token under way goes on, and maybe ends. */
static const char *take_token(struct json *j, const char *p, const char *end)
{
	bool wanted = j->token != TOKEN_NESTED || j->want == WANT_ELEMENT;
	const char *token_end = j->token == TOKEN_NESTED   ? nested_end(&j->nesting, p, end)
				: j->token == TOKEN_STRING ? string_end(j, p, end)
							   : word_end(p, end);
	size_t n = (size_t)((token_end ? token_end : end) - p), skip = j->token == TOKEN_STRING;
	bool in_pieces = j->n_token > 0 || !token_end, too_long;

	if (j->failed)
		return NULL;
	j->n_token += n;
	if (wanted && in_pieces)
		collect(j, p, n);
	too_long = j->n_token > j->options.element && j->token != TOKEN_NESTED;
	if (too_long && j->token == TOKEN_WORD) {
		json_fail_at(
			j, j->token_at, "a number has more than %zu bytes", j->options.element);
		return NULL;
	}
	if (!token_end)
		return end;
	if (too_long && !j->whole) {
		if (!finish_token(j, "", 0))
			return NULL;
	} else if (!finish_token(j, in_pieces ? j->partial : p, in_pieces ? j->n_partial : n)) {
		return NULL;
	}
	return take_separator(j, token_end + skip, end);
}

static const char *begin_token(struct json *j, const char *p, const char *end, enum token token)
{
	j->token_at = position_of(j, p);
	j->n_token = 0;
	j->has_escapes = false;
	if (token == TOKEN_STRING) { /* most are plain, short and whole */
		const char *quote = find_special(p + 1, end);

		if (quote < end && *quote == '"' && (size_t)(quote - p) <= j->options.element)
			return finish_string(j, p + 1, (size_t)(quote - p) - 1)
				       ? take_separator(j, quote + 1, end)
				       : NULL;
	}
	j->token = token;
	j->nesting = (struct nesting){0};
	return take_token(j, p + (token == TOKEN_STRING), end);
}

/* ---- the document ---- */

static const char *begin_value(struct json *j, const char *p, const char *end)
{
	if (*p == '"')
		return begin_token(j, p, end, TOKEN_STRING);
	if (j->want == WANT_ELEMENTS && *p == '{')
		j->want = WANT_ELEMENT;
	if (*p == '{' || *p == '[')
		return j->want == WANT_VALUE || j->want == WANT_ELEMENTS
			       ? open_value(j, p)
			       : begin_token(j, p, end, TOKEN_NESTED);
	if (*p != '+' && *p != '.' && is_in_word(*p))
		return begin_token(j, p, end, TOKEN_WORD);
	return unexpected(j, p, "a value");
}

/* What stands between tokens, and the beginning of the next. */
static const char *take_byte(struct json *j, const char *p, const char *end)
{
	if (*p <= ' ' && (*p == ' ' || *p == '\n' || *p == '\t' || *p == '\r'))
		return p + 1;
	switch (j->expect) {
	case EXPECT_FIRST_KEY:
	case EXPECT_KEY:
		if (*p == '}' && j->expect == EXPECT_FIRST_KEY)
			return close_value(j, p);
		if (*p == '"')
			return begin_token(j, p, end, TOKEN_STRING);
		return unexpected(j, p, j->expect == EXPECT_KEY ? "a key" : "a key or '}'");
	case EXPECT_COLON:
		if (*p == ':')
			return take_separator(j, p, end);
		return unexpected(j, p, "':'");
	case EXPECT_COMMA:
		if (*p == ',')
			return take_separator(j, p, end);
		if (*p == (j->levels[j->depth - 1].in_object ? '}' : ']'))
			return close_value(j, p);
		return unexpected(
			j, p, j->levels[j->depth - 1].in_object ? "',' or '}'" : "',' or ']'");
	case EXPECT_FIRST_VALUE:
	case EXPECT_VALUE:
		if (*p == ']' && j->expect == EXPECT_FIRST_VALUE)
			return close_value(j, p);
		j->want = j->levels[j->depth - 1].inside;
		j->n_key = 0;
		return begin_value(j, p, end);
	case EXPECT_DOCUMENT:
	case EXPECT_MEMBER:
		return begin_value(j, p, end);
	case EXPECT_END:
		break;
	}
	return unexpected(j, p, "the end");
}

/* Tokens are short, so calls between the functions above would take much of the time. */
__attribute__((flatten)) int json_feed(struct json *j, const char *bytes, size_t n_bytes)
{
	const char *p = bytes, *end = bytes + n_bytes;

	j->piece = bytes;
	while (p < end && !j->failed)
		p = j->token ? take_token(j, p, end) : take_byte(j, p, end);
	j->position += n_bytes;
	return j->failed ? -EBADMSG : 0;
}

int json_finish(struct json *j, const struct json_value **ret)
{
	if (j->token == TOKEN_WORD && !j->depth && json_feed(j, " ", 1) == 0)
		j->position--;
	if (j->failed)
		return -EBADMSG;
	if (j->expect != EXPECT_END)
		return json_fail_at(j, j->position, "the document is not complete");
	*ret = j->values;
	return 0;
}

int json_read(struct json *j, const char *bytes, size_t n_bytes, const struct json_value **ret)
{
	json_restart(j);
	j->whole = arena_strndup(j->texts, bytes, n_bytes);
	return json_feed(j, j->whole, n_bytes) < 0 ? -EBADMSG : json_finish(j, ret);
}

void json_restart(struct json *j)
{
	arena_reset(j->texts);
	j->n_values = j->depth = j->n_partial = 0;
	j->expect = EXPECT_DOCUMENT;
	j->want = WANT_VALUE;
	j->key = "";
	j->n_key = 0;
	j->token = TOKEN_NONE;
	j->whole = NULL;
	j->position = 0;
	j->n_elements = 0;
	j->failed = false;
	j->error[0] = '\0';
}

struct json *json_new(const struct json_options *options)
{
	struct json *j = calloc(1, sizeof *j);

	if (!j)
		abort();
	j->options = *options;
	j->options.depth = options->depth ? options->depth : 64;
	j->options.element = options->element ? options->element : (size_t)4 << 20;
	j->options.values = options->values ? options->values : 1000000;
	j->texts = arena_new();
	j->levels = calloc(j->options.depth, sizeof *j->levels);
	if (!j->levels)
		abort();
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
	free(j->partial);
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
	return j->position;
}

double json_number(const struct json_value *v, double otherwise)
{
	return v && v->kind == JSON_NUMBER ? strtod(v->text, NULL) : otherwise;
}

int64_t json_count(const struct json_value *v, int64_t max)
{
	int64_t n = 0;
	double d;

	if (!v || v->kind != JSON_NUMBER)
		return -1;
	for (size_t i = 0; v->n < 18 && v->text[i] >= '0' && v->text[i] <= '9'; i++) {
		n = n * 10 + (v->text[i] - '0');
		if (i + 1 == v->n)
			return n <= max ? n : -1;
	}
	d = strtod(v->text, NULL);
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
