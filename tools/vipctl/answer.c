/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "answer.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "agent/base/disarm.h"

#define SUFFIX ".l4lb.thisdcos.directory"

json_object *get(json_object *o, const char *key)
{
	json_object *v = NULL;

	if (json_object_is_type(o, json_type_object))
		json_object_object_get_ex(o, key, &v);
	return v;
}

const char *get_endpoint(json_object *backend, char buf[static ENDPOINT_STRLEN])
{
	struct ip_addr address = {0};

	(void)ip_addr_parse(get_text(backend, "address", ""), &address);
	return endpoint_format(&address, (uint16_t)get_int(backend, "port"), buf);
}

const char *get_main_address(json_object *node, const char *fallback)
{
	return get_text(node, "address", get_text(node, "address6", fallback));
}

int64_t get_int(json_object *o, const char *key)
{
	return json_object_get_int64(get(o, key));
}

double get_seconds(json_object *o, const char *key)
{
	return json_object_get_double(get(o, key));
}

bool get_bool(json_object *o, const char *key)
{
	return json_object_get_boolean(get(o, key));
}

static void disarm_text(json_object *o)
{
	char *copy = strdup(json_object_get_string(o));

	if (!copy)
		abort();
	if (strcmp(disarm(copy), json_object_get_string(o)) != 0)
		json_object_set_string(o, copy);
	free(copy);
}

void disarm_answer(json_object *o)
{
	struct json_object_iter i;

	if (json_object_is_type(o, json_type_string))
		disarm_text(o);
	for (size_t k = 0; k < get_length(o); k++)
		disarm_answer(json_object_array_get_idx(o, k));
	if (json_object_is_type(o, json_type_object)) {
		json_object_object_foreachC (o, i)
			disarm_answer(i.val);
	}
}

void print_json(json_object *o)
{
	print_disarmed_json(json_object_to_json_string_ext(
				    o, JSON_C_TO_STRING_PRETTY | JSON_C_TO_STRING_SPACED |
					       JSON_C_TO_STRING_NOSLASHESCAPE),
		stdout);
	fputc('\n', stdout);
}

const char *count_of(json_object *o, const char *key, const char *word, char buf[static 48])
{
	snprintf(buf, 48, "%" PRId64 " %s%s", get_int(o, key), word, plural(get_int(o, key)));
	return buf;
}

void add_endpoint(struct columns *c, const char *address, int64_t port)
{
	if (strchr(address, ':'))
		columns_add(c, "[%s]:%" PRId64, address, port);
	else
		columns_add(c, "%s:%" PRId64, address, port);
}

size_t get_length(json_object *list)
{
	return json_object_is_type(list, json_type_array) ? json_object_array_length(list) : 0;
}

int short_name(const char *vip)
{
	const char *suffix = strstr(vip, SUFFIX);

	return (int)(suffix ? (size_t)(suffix - vip) : strlen(vip));
}

const char *after_suffix(const char *vip)
{
	const char *suffix = strstr(vip, SUFFIX);

	return suffix ? suffix + strlen(SUFFIX) : "";
}

const char *source_way(json_object *source)
{
	if (strcmp(get_text(source, "kind", ""), "mesos") != 0 || !get(source, "url"))
		return "";
	return get_bool(source, "subscribed") ? ", subscribed to its events" : ", polled";
}

bool is_without_mesos(json_object *answer)
{
	return strcmp(get_text(get(answer, "source"), "kind", ""), "services") == 0;
}

const char *get_standing(json_object *vip)
{
	return get_text(vip, "standing", get_text(vip, "verdict", get_text(vip, "state", "?")));
}

int standing_rank(json_object *vip)
{
	static const char *const order[] = {"degraded", "unsure", "failing", "down"};

	for (size_t i = 0; i < ARRAY_SIZE(order); i++)
		if (strcmp(get_standing(vip), order[i]) == 0)
			return (int)i + 1;
	return 0;
}

enum style standing_style(json_object *vip)
{
	return standing_rank(vip) > 2 ? STYLE_BAD : standing_rank(vip) ? STYLE_WARNING : STYLE_PLAIN;
}
