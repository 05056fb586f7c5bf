/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/inspect/put.h"

#include <stdio.h>

#include "agent/base/utf8.h"

/* Bytes that begin no UTF-8 character become U+FFFD. Caller frees. */
static char *repaired(const char *text)
{
	static const char replacement[] = "\xef\xbf\xbd";
	char *copy = xcalloc(strlen(text) + 1, sizeof(replacement) - 1), *to = copy;

	while (*text) {
		size_t n = utf8_length(text);

		memcpy(to, n ? text : replacement, n ? n : sizeof(replacement) - 1);
		to += n ? n : sizeof(replacement) - 1;
		text += n ? n : 1;
	}
	return copy;
}

static bool is_utf8(const char *text)
{
	for (size_t n; *text; text += n)
		if ((n = utf8_length(text)) == 0)
			return false;
	return true;
}

void put_string(json_object *o, const char *key, const char *value)
{
	AUTO_FREE char *copy = value && !is_utf8(value) ? repaired(value) : NULL;

	if (copy)
		value = copy;
	json_object_object_add(o, key, value ? json_object_new_string(value) : NULL);
}

void put_append(json_object *array, const char *value)
{
	json_object *o = json_object_new_object();

	put_string(o, "", value);
	json_object_array_add(array, json_object_get(json_object_object_get(o, "")));
	json_object_put(o);
}

void put_strings(json_object *o, const char *key, const char *const *values, size_t n)
{
	json_object *array = json_object_new_array();

	for (size_t i = 0; i < n; i++)
		put_append(array, values[i]);
	json_object_object_add(o, key, array);
}

void put_int(json_object *o, const char *key, uint64_t value)
{
	json_object_object_add(o, key, json_object_new_int64((int64_t)value));
}

void put_bool(json_object *o, const char *key, bool value)
{
	json_object_object_add(o, key, json_object_new_boolean(value));
}

/* Rounded to microseconds: what a person reads, and no noise of binary fractions. */
void put_seconds(json_object *o, const char *key, double seconds)
{
	char text[32];

	snprintf(text, sizeof(text), "%.6g", seconds);
	json_object_object_add(o, key, json_object_new_double_s(seconds, text));
}

void put_duration(json_object *o, const char *key, nsec_t d)
{
	put_seconds(o, key, (double)(d / NSEC_PER_USEC) / 1e6);
}

void put_age(json_object *o, const char *key, nsec_t when)
{
	put_seconds(o, key, when ? (double)((now_ns() - when) / NSEC_PER_USEC) / 1e6 : -1);
}

void put_address(json_object *o, const char *key, const struct ip_addr *a)
{
	char buf[IP_ADDR_STRLEN];

	put_string(o, key, a->family ? ip_addr_format(a, buf) : NULL);
}

char *put_to_text(json_object *o)
{
	size_t n;
	const char *json = json_object_to_json_string_length(
		o, JSON_C_TO_STRING_PLAIN | JSON_C_TO_STRING_NOSLASHESCAPE, &n);
	char *text = xrealloc(NULL, n + 2, 1);

	memcpy(mempcpy(text, json, n), "\n", 2);
	json_object_put(o);
	return text;
}

char *put_error(const char *text)
{
	json_object *o = json_object_new_object();

	put_string(o, "error", text);
	return put_to_text(o);
}

void put_wall_age(json_object *o, const char *key, uint64_t us)
{
	put_seconds(o, key, us ? (double)wall_age_us(us) / 1e6 : -1);
}

void put_seconds_us(json_object *o, const char *key, uint64_t us)
{
	char text[32];

	snprintf(text, sizeof(text), "%llu.%06u", (unsigned long long)(us / 1000000),
		(unsigned int)(us % 1000000));
	json_object_object_add(o, key, json_object_new_double_s((double)us / 1e6, text));
}

void put_protocol(json_object *o, const char *key, uint8_t protocol)
{
	put_string(o, key, protocol == IPPROTO_UDP ? "udp" : "tcp");
}
