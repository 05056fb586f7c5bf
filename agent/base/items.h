/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/* Helpers for json-c: members as text, a loop over an array, and automatic release. NULL, or a value of another type,
 * counts as an empty object or array. */
#include <json-c/json.h>
#include <stdbool.h>

/* Returns the member `key` of `o` as text that `o` owns, or `fallback` if the member is missing or null. A value that
 * is not a string is returned in JSON notation, such as "80" or "true". */
static inline const char *get_text(json_object *o, const char *key, const char *fallback)
{
	json_object *value = json_object_object_get(o, key);

	return value ? json_object_get_string(value) : fallback;
}

/* The strict form of get_text(): returns "" if the member is missing or is anything but a string. */
static inline const char *text_at(json_object *o, const char *key)
{
	json_object *value = json_object_object_get(o, key);

	return json_object_is_type(value, json_type_string) ? json_object_get_string(value) : "";
}

static inline size_t length_of(json_object *array)
{
	return json_object_is_type(array, json_type_array) ? json_object_array_length(array) : 0;
}

/* NOLINTBEGIN(bugprone-macro-parentheses): the first argument is declared */
#define FOR_ITEMS(item, array)                                                          \
	for (json_object * item, *item##_all = (array); item##_all; item##_all = NULL)  \
		for (size_t item##_i = 0;                                               \
			item##_i < length_of(item##_all) &&                             \
			(item = json_object_array_get_idx(item##_all, item##_i), true); \
			item##_i++)
/* NOLINTEND(bugprone-macro-parentheses) */

static inline void cleanup_json(json_object **o)
{
	json_object_put(*o);
}
#define AUTO_JSON __attribute__((cleanup(cleanup_json)))
