/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Reads a JSON object into a struct, as a table of its keys says. Values of other types are errors that
 * name their place, and so are keys that the table does not have, unless the document is lenient. Keys that are not there get their defaults, in the
 * struct and in the JSON object. null counts as not there. In a lenient document an empty string does so, too, unless the
 * key is required or `restricts`.
 */
#include <json-c/json.h>
#include <stdbool.h>
#include <stddef.h>

struct arena;

/* What a value must be, and what it becomes in the struct. */
enum field_kind {
	FIELD_TEXT,    /* const char * */
	FIELD_PATTERN, /* a regular expression: struct pattern * */
	FIELD_NUMBER,  /* int, from `min` to `max` */
	FIELD_FLAG,    /* bool */
	FIELD_WORD,    /* one of `words`: int, its place there */
	FIELD_OBJECT,  /* pointer to a struct of `shape` */
	FIELD_LIST, /* pointer to an array of them, or of texts without a shape; size_t at `count` */
	FIELD_IGNORED, /* nothing: anything is taken and kept in the JSON object */
	FIELD_REFUSED, /* the key is an error */
};

struct field {
	const char *key; /* NULL ends a table */
	enum field_kind kind;
	size_t offset, count;
	const char *fallback; /* JSON; NULL: none, and the struct has NULL, 0 or false */
	bool required;
	int min, max;
	const char *const *words; /* ended by NULL */
	const struct shape *shape;
	/* What is wrong with a text; NULL: nothing. */
	const char *(*check)(const char *text);
	/* The same for what a stored document may have: the result is only an objection. */
	const char *(*check_new)(const char *text);
	/* Of FIELD_IGNORED: why it has no effect, for a warning; NULL: no warning. Of FIELD_REFUSED: the error. */
	const char *why;
	/* What the key narrows down, such as "host". Without the key more is allowed, so an empty string counts as not there only
	 * if another key of the object narrows down the same. Otherwise it is read as a value, with an objection. */
	const char *restricts;
	/* Of FIELD_LIST with a shape; may be NULL: changes each element before it is read. */
	void (*prepare)(json_object *element);
};

struct shape {
	size_t size; /* of the struct */
	const struct field *fields;
};

struct json_document {
	/* Not NULL: it is lenient. Keys may be in any case, and unknown ones are only warnings, but for those that are like
	 * one of these, which NULL ends. */
	const char *const *guarded;
	struct arena *arena; /* holds what the struct points to */
	json_object *json;
	size_t n_patterns;
	struct pattern **patterns;
	size_t n_warnings;
	const char **warnings;
	char *objection; /* the first one: an error for a new document, but not for a stored one */
	char *error; /* the first one; NULL: none. Caller frees */
};

/* Adds a sentence to the warnings, and frees it. */
void document_warn(struct json_document *d, char *text);
/* The struct, which lives as long as the document; NULL: d->error says why. */
void *document_read(struct json_document *d, const struct shape *shape, const char *text, size_t n);
void document_done(struct json_document *d);
