/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/ingress/pool/document.h"

#include <ctype.h>
#include <stdarg.h>
#include <stdio.h>
#include <strings.h>

#include "agent/base/arena.h"
#include "agent/base/util.h"
#include "agent/ingress/pool/pattern.h"

#define DEPTH_MAX 16

/* Where a value stands: a key, or an element of a list, in what `up` is. */
struct place {
	const struct place *up;
	const char *key; /* NULL: element `index` */
	size_t index;
};

/* ---- what people read ---- */

static void print_place(FILE *out, const struct place *at)
{
	if (!at)
		return;
	print_place(out, at->up);
	if (at->key)
		fprintf(out, "%s%s", at->up ? "." : "", at->key);
	else
		fprintf(out, "[%zu]", at->index);
}

/* "haproxy.frontends[0].bindPort: what is wrong" */
__attribute__((format(printf, 2, 0))) static char *sentence(
	const struct place *at, const char *format, va_list ap)
{
	char *text;
	size_t n;
	FILE *out = xopen_memstream(&text, &n);

	print_place(out, at);
	if (at)
		fputs(": ", out);
	vfprintf(out, format, ap);
	fclose(out);
	return text;
}

__attribute__((format(printf, 3, 4))) static bool fail(
	struct json_document *d, const struct place *at, const char *format, ...)
{
	va_list ap;

	va_start(ap, format);
	if (!d->error)
		d->error = sentence(at, format, ap);
	va_end(ap);
	return false;
}

__attribute__((format(printf, 3, 4))) static void object_to(
	struct json_document *d, const struct place *at, const char *format, ...)
{
	va_list ap;

	va_start(ap, format);
	if (!d->objection)
		d->objection = sentence(at, format, ap);
	va_end(ap);
}

void document_warn(struct json_document *d, char *text)
{
	d->warnings = xrealloc(d->warnings, d->n_warnings + 1, sizeof(*d->warnings));
	d->warnings[d->n_warnings++] = arena_strdup(d->arena, text);
	free(text);
}

__attribute__((format(printf, 3, 4))) static void warn(
	struct json_document *d, const struct place *at, const char *format, ...)
{
	va_list ap;

	va_start(ap, format);
	document_warn(d, sentence(at, format, ap));
	va_end(ap);
}

/* ---- single values ---- */

static bool read_object(struct json_document *d, const struct place *at, const struct shape *shape,
	json_object *o, void *into);

static bool read_text(struct json_document *d, const struct place *at, const struct field *f,
	json_object *value, const char **ret)
{
	const char *text = json_object_get_string(value), *wrong;

	if (!json_object_is_type(value, json_type_string))
		return fail(d, at, "must be a string");
	if (strlen(text) != (size_t)json_object_get_string_len(value))
		return fail(d, at, "has a character 0");
	wrong = f->check ? f->check(text) : NULL;
	if (wrong)
		return fail(d, at, "\"%s\" %s", text, wrong);
	wrong = f->check_new ? f->check_new(text) : NULL;
	if (wrong)
		object_to(d, at, "\"%s\" %s", text, wrong);
	*ret = text;
	return true;
}

static bool read_pattern(struct json_document *d, const struct place *at, const struct field *f,
	json_object *value, struct pattern **ret)
{
	AUTO_FREE char *error = NULL;
	const char *text;

	if (!read_text(d, at, f, value, &text))
		return false;
	*ret = pattern_new(text, &error);
	if (!*ret)
		return fail(d, at, "\"%s\" is no regular expression: %s", text, error);
	d->patterns = xrealloc(d->patterns, d->n_patterns + 1, sizeof(struct pattern *));
	d->patterns[d->n_patterns++] = *ret;
	return true;
}

static bool read_number(struct json_document *d, const struct place *at, const struct field *f,
	json_object *value, int *ret)
{
	int64_t n = json_object_get_int64(value);

	if (!json_object_is_type(value, json_type_int))
		return fail(d, at, "must be a whole number");
	if (n < f->min || n > f->max)
		return fail(d, at, "%s is not between %d and %d", json_object_to_json_string(value),
			f->min, f->max);
	*ret = (int)n;
	return true;
}

static bool read_flag(
	struct json_document *d, const struct place *at, json_object *value, bool *ret)
{
	if (!json_object_is_type(value, json_type_boolean))
		return fail(d, at, "must be true or false");
	*ret = json_object_get_boolean(value);
	return true;
}

static bool read_word(struct json_document *d, const struct place *at, const struct field *f,
	json_object *value, int *ret)
{
	AUTO_FREE char *known = NULL;
	const char *text;

	if (!read_text(d, at, f, value, &text))
		return false;
	for (int i = 0; f->words[i]; i++) {
		char *longer;

		if (strcmp(f->words[i], text) == 0) {
			*ret = i;
			return true;
		}
		longer = xasprintf("%s%s%s", str_or(known, ""), known ? ", " : "", f->words[i]);
		free(known);
		known = longer;
	}
	return fail(d, at, "\"%s\" is none of %s", text, known);
}

static bool read_list(struct json_document *d, const struct place *at, const struct field *f,
	json_object *value, void *into)
{
	size_t n =
		json_object_is_type(value, json_type_array) ? json_object_array_length(value) : 0;
	size_t size = f->shape ? f->shape->size : sizeof(char *);
	char *items = arena_array(d->arena, n, size);

	if (!json_object_is_type(value, json_type_array))
		return fail(d, at, "must be a list");
	for (size_t i = 0; i < n; i++) {
		const struct place here = {.up = at, .index = i};
		json_object *item = json_object_array_get_idx(value, i);
		void *target = items + i * size;

		if (f->prepare)
			f->prepare(item);
		if (!(f->shape ? read_object(d, &here, f->shape, item, target)
			       : read_text(d, &here, f, item, target)))
			return false;
	}
	*(char **)((char *)into + f->offset) = items;
	*(size_t *)((char *)into + f->count) = n;
	return true;
}

/* ---- objects ---- */

static bool read_value(struct json_document *d, const struct place *at, const struct field *f,
	json_object *value, void *into)
{
	void *target = (char *)into + f->offset;

	switch (f->kind) {
	case FIELD_TEXT:
		return read_text(d, at, f, value, target);
	case FIELD_PATTERN:
		return read_pattern(d, at, f, value, target);
	case FIELD_NUMBER:
		return read_number(d, at, f, value, target);
	case FIELD_FLAG:
		return read_flag(d, at, value, target);
	case FIELD_WORD:
		return read_word(d, at, f, value, target);
	case FIELD_OBJECT:
		*(void **)target = arena_alloc(d->arena, f->shape->size);
		return read_object(d, at, f->shape, value, *(void **)target);
	case FIELD_LIST:
		return read_list(d, at, f, value, into);
	case FIELD_IGNORED:
		if (f->why)
			warn(d, at, "has no effect: %s", f->why);
		return true;
	case FIELD_REFUSED:
		return fail(d, at, "%s", f->why);
	}
	return false;
}

static bool is_empty_text(const struct field *f, json_object *value)
{
	return (f->kind == FIELD_TEXT || f->kind == FIELD_PATTERN || f->kind == FIELD_WORD) &&
	       json_object_is_type(value, json_type_string) && !json_object_get_string_len(value);
}

/* Whether a key of the object has a text that narrows this down. */
static bool is_restricted(const struct shape *shape, json_object *o, const char *what)
{
	for (const struct field *f = shape->fields; f->key; f++)
		if (f->restricts && strcmp(f->restricts, what) == 0 &&
			json_object_get_string_len(json_object_object_get(o, f->key)))
			return true;
	return false;
}

/* Edge-LB cannot tell an empty string from a missing key. But a variable that a template has left empty must open nothing. */
static void drop_empty_texts(
	struct json_document *d, const struct place *at, const struct shape *shape, json_object *o)
{
	for (const struct field *f = shape->fields; f->key; f++) {
		if (!is_empty_text(f, json_object_object_get(o, f->key)))
			continue;
		if (f->restricts && !is_restricted(shape, o, f->restricts))
			object_to(d, &(struct place){.up = at, .key = f->key},
				"is empty, so it does not restrict the %s; give it a value%s",
				f->restricts, f->required ? "" : ", or remove the key");
		else if (!f->required)
			json_object_object_del(o, f->key);
	}
}

static bool read_field(struct json_document *d, const struct place *at, const struct field *f,
	json_object *o, void *into)
{
	const struct place here = {.up = at, .key = f->key};
	json_object *value = json_object_object_get(o, f->key);

	if (!value) {
		json_object_object_del(o, f->key); /* null */
		if (f->required)
			return fail(d, &here, "is missing");
		if (!f->fallback)
			return true;
		value = json_tokener_parse(f->fallback);
		json_object_object_add(o, f->key, value);
	}
	return read_value(d, &here, f, value, into);
}

static bool has_field(const struct shape *shape, const char *key)
{
	for (const struct field *f = shape->fields; f->key; f++)
		if (strcmp(f->key, key) == 0)
			return true;
	return false;
}

static bool fail_unknown(struct json_document *d, const struct place *at, const struct shape *shape)
{
	AUTO_FREE char *known = NULL;
	size_t n;
	FILE *out = xopen_memstream(&known, &n);

	for (const struct field *f = shape->fields; f->key; f++)
		if (f->kind != FIELD_REFUSED)
			fprintf(out, "%s%s", ftell(out) ? ", " : "", f->key);
	fclose(out);
	return fail(d, at, "no such key; there are %s", known);
}

/* Whether at most so many characters are wrong, missing, too many or swapped. */
static bool is_near(const char *a, const char *b, int mistakes)
{
	while (*a && tolower((unsigned char)*a) == tolower((unsigned char)*b)) {
		a++;
		b++;
	}
	if (!*a || !*b)
		return strlen(a) + strlen(b) <= (size_t)mistakes;
	return mistakes-- > 0 &&
	       (is_near(a + 1, b + 1, mistakes) || is_near(a + 1, b, mistakes) ||
		       is_near(a, b + 1, mistakes) ||
		       (a[0] == b[1] && a[1] == b[0] && is_near(a + 2, b + 2, mistakes)));
}

/* Short keys differ little from each other. */
static bool is_like(const char *key, const char *known)
{
	return is_near(key, known, strlen(known) > 4 ? 2 : 1);
}

/* Edge-LB reads keys in any case, as Go's JSON does. The object gets the right spelling. */
static void correct_case(const struct shape *shape, json_object *o)
{
	for (const struct field *f = shape->fields; f->key; f++) {
		if (json_object_object_get_ex(o, f->key, NULL))
			continue;
		json_object_object_foreach(o, key, value)
		{
			if (strcasecmp(key, f->key) != 0)
				continue;
			json_object_object_add(o, f->key, json_object_get(value));
			json_object_object_del(o, key);
			break;
		}
	}
}

/* False: the key is an error. */
static bool take_unknown(struct json_document *d, const struct place *at, const struct shape *shape)
{
	const char *meant = NULL;

	if (!d->guarded)
		return fail_unknown(d, at, shape);
	for (const struct field *f = shape->fields; f->key && !meant; f++)
		if (f->kind != FIELD_REFUSED && is_like(at->key, f->key))
			meant = f->key;
	for (const char *const *key = d->guarded; *key; key++)
		if (is_like(at->key, *key))
			return meant ? fail(d, at, "no such key; did you mean %s?", meant)
				     : fail_unknown(d, at, shape);
	if (meant)
		warn(d, at, "has no effect: no such key; did you mean %s?", meant);
	else
		warn(d, at, "has no effect: no such key");
	return true;
}

static bool read_object(struct json_document *d, const struct place *at, const struct shape *shape,
	json_object *o, void *into)
{
	if (!json_object_is_type(o, json_type_object))
		return fail(d, at, "must be an object");
	if (d->guarded) {
		correct_case(shape, o);
		drop_empty_texts(d, at, shape, o);
	}
	json_object_object_foreach(o, key, value)
	{
		const struct place here = {.up = at, .key = key};

		(void)value;
		if (!has_field(shape, key) && !take_unknown(d, &here, shape))
			return false;
	}
	for (const struct field *f = shape->fields; f->key; f++)
		if (!read_field(d, at, f, o, into))
			return false;
	return true;
}

/* ---- documents ---- */

static unsigned int line_of(const char *text, size_t offset)
{
	unsigned int line = 1;

	for (size_t i = 0; i < offset; i++)
		line += text[i] == '\n';
	return line;
}

static bool parse_json(struct json_document *d, const char *text, size_t n)
{
	json_tokener *tokener = json_tokener_new_ex(DEPTH_MAX);
	size_t end;

	if (!tokener)
		abort();
	json_tokener_set_flags(tokener, JSON_TOKENER_STRICT | JSON_TOKENER_VALIDATE_UTF8);
	d->json = json_tokener_parse_ex(tokener, text, (int)n);
	end = json_tokener_get_parse_end(tokener);
	if (json_tokener_get_error(tokener) == json_tokener_continue)
		fail(d, NULL, "the JSON document ends too early");
	else if (json_tokener_get_error(tokener) != json_tokener_success)
		fail(d, NULL, "line %u: no JSON: %s", line_of(text, end),
			json_tokener_error_desc(json_tokener_get_error(tokener)));
	json_tokener_free(tokener);
	return !d->error;
}

void *document_read(struct json_document *d, const struct shape *shape, const char *text, size_t n)
{
	void *into;

	d->arena = arena_new();
	into = arena_alloc(d->arena, shape->size);
	if (!parse_json(d, text, n) || !read_object(d, NULL, shape, d->json, into))
		return NULL;
	return into;
}

void document_done(struct json_document *d)
{
	for (size_t i = 0; i < d->n_patterns; i++)
		pattern_free(d->patterns[i]);
	free(d->patterns);
	free(d->warnings);
	free(d->objection);
	json_object_put(d->json);
	arena_free(d->arena);
}
