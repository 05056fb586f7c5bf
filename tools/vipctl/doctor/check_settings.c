/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * vipctl doctor warns if quotes or a trailing comment have become part of a value in vipd.conf. vipd usually strips
 * them, but not from the cluster's name or from a path that exists with them, since that would break a working node.
 */
#include "agent/base/ini.h"
#include "tools/vipctl/doctor/facts.h"

static bool is_plain(const char *value)
{
	AUTO_FREE char *plain = ini_value(xstrdup(value));

	return strcmp(plain, value) == 0;
}

static void check_path(const char *key, const char *value, struct findings *out)
{
	if (*value == '/' && !is_plain(value))
		findings_add(out, SEVERITY_WARNING, "a file or directory with this name exists",
			"if a comment is meant, rename it and restart vipd",
			"%s is %s, with the text after #", key, value);
}

void check_settings(const struct facts *f, struct findings *out)
{
	const char *cluster = facts_config(f, "cluster", "vipd");
	size_t n_before = json_object_array_length(out->list);

	if (!is_plain(cluster))
		findings_add(out, SEVERITY_WARNING,
			"the name goes into the encryption, so nodes that write it otherwise are "
			"ignored",
			"write the line alike on all nodes; to change it, restart vipd on all "
			"nodes at "
			"the same time",
			"the cluster's name is %s, with its quotes, comment or invisible "
			"characters",
			cluster);
	if (!json_object_is_type(f->config, json_type_object))
		return;
	json_object_object_foreach(f->config, key, value)
		check_path(key, str_or(json_object_get_string(value), ""), out);
	if (json_object_array_length(out->list) == n_before)
		findings_add(
			out, SEVERITY_OK, NULL, NULL, "no quote or comment is a part of a value");
}
