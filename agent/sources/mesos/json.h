/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Reads JSON that arrives in pieces. With lists of keys it splits a document: values under some keys are
 * read, the elements under others (tasks) are handed over as text, one at a time, and all else is skipped.
 * Without lists it reads everything, and takes only whole texts (json_read()): that is how one element is read.
 *
 * What is read must be RFC 8259 JSON. Skipped objects and arrays only need brackets and quotes that end.
 * (UTF-8 is not verified; half a surrogate pair becomes U+FFFD.)
 */
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

/* ---- values ---- */

enum json_kind : uint8_t {
	JSON_OBJECT,
	JSON_ARRAY,
	JSON_STRING,
	JSON_BINARY, /* a string with a NUL in it, which is no text to C */
	JSON_NUMBER, /* its text is as it was spelled */
	JSON_TRUE,
	JSON_FALSE,
	JSON_NULL,
};

/* Values are a list: what is in an object or array follows it. */
struct json_value {
	const char *key; /* of a member; n_key bytes */
	union {
		const char *text; /* n bytes; behind a string is a NUL */
		struct {
			uint32_t begin, end; /* the numbers of the elements that an array had */
		} elements;
	};
	uint32_t n;    /* bytes of the text, or values in an object or array */
	enum json_kind kind;
	uint8_t n_key; /* 255: that, or more */
};

static inline const struct json_value *json_next(const struct json_value *v)
{
	return v + 1 + (v->kind <= JSON_ARRAY ? v->n : 0);
}

static inline const struct json_value *json_find(
	const struct json_value *v, const char *key, size_t n_key)
{
	const struct json_value *found = NULL;

	if (!v || v->kind != JSON_OBJECT)
		return NULL;
	for (const struct json_value *m = v + 1, *end = json_next(v); m < end; m = json_next(m))
		if (m->n_key == n_key && memcmp(m->key, key, n_key) == 0)
			found = m;
	return found && found->kind != JSON_NULL ? found : NULL;
}
/* The member of an object; the last one if the key is there twice. NULL if `v` is no object, has
 * none, or it is null. `key` is a literal. */
#define json_member(v, key) json_find(v, "" key, sizeof(key) - 1)

/* The text of a string, else NULL. */
static inline const char *json_text(const struct json_value *v)
{
	return v && v->kind == JSON_STRING ? v->text : NULL;
}
/* The number, or `otherwise` if it is none. */
double json_number(const struct json_value *v, double otherwise);
/* The number if it is a whole one of 0 to `max`, however it is spelled (protobuf's JSON writes
 * some as 80.0); -1. */
int64_t json_count(const struct json_value *v, int64_t max);

/* All that is in an array; nothing if it is NULL or none. */
#define JSON_EACH(v, array)                                                                      \
	for (const struct json_value *                                                           \
			v = (array) ? (array) + 1 : NULL,                                        \
		       *v##_end = (array) && (array)->kind == JSON_ARRAY ? json_next(array) : v; \
		v != v##_end; v = json_next(v))

/* ---- reading ---- */

struct json_element {
	const char *key;   /* in the list */
	const char *bytes; /* an object or array as it stands in the document */
	size_t n_bytes;    /* 0: another value, or one that is too large */
	bool too_large;
	uint32_t number; /* 0, 1, 2, ... */
	uint64_t begin;  /* where in the document it began: bytes before it */
};

struct json_options {
	/* Members with these keys are read, wherever they stand. Both lists end with NULL and must outlive the
	 * reader. Without them (NULL) all members are read. */
	const char *const *read_keys;
	const char *const *element_keys; /* these members are elements, or arrays of elements */
	/* Returns a negative number to stop the reader, after json_fail_at(). */
	int (*element_ready)(void *userdata, const struct json_element *e);
	void *userdata;
	size_t depth; /* the most open brackets; 0: 64 */
	size_t element; /* the most bytes of an element, or of a string, which is empty if it has more; 0: 4 MiB */
	size_t values; /* the most values that are read; 0: 1,000,000 */
};

struct json;

struct json *json_new(const struct json_options *options);
struct json *json_free(struct json *j); /* takes NULL; returns NULL */
/* Another document begins. Values of the one before are gone. */
void json_restart(struct json *j);
/* 0, or -EBADMSG: json_error() says what and where, and every later call fails alike. */
int json_feed(struct json *j, const char *bytes, size_t n_bytes);
/* The document ends here. 0 and its value, or -EBADMSG. */
int json_finish(struct json *j, const struct json_value **ret);
/* All three for a document at hand. */
int json_read(struct json *j, const char *bytes, size_t n_bytes, const struct json_value **ret);

/* Makes the reader fail; returns -EBADMSG. */
__attribute__((format(printf, 3, 4))) int json_fail_at(
	struct json *j, uint64_t position, const char *format, ...);
/* The same for what `element`, with which that element was read, complains about. */
int json_fail_inside(struct json *j, const struct json_element *e, const struct json *element);
/* It failed at more than `values`: the document may be sound. */
bool json_has_too_many(const struct json *j);
const char *json_error(const struct json *j); /* "byte 1234: ..."; "" if there is none */
uint64_t json_position(const struct json *j); /* bytes taken so far */

/* The first string in a text that begins with `begin` (two characters or more, in any case), or the first
 * escape like "\u0056": that is a "V", so a string may be spelled with it. NULL: there is neither. */
const char *json_look(const char *bytes, size_t n_bytes, const char *begin);
