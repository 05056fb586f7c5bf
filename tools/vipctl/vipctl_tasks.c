/* SPDX-License-Identifier: GPL-2.0-or-later */
/* vipctl tasks: the tasks and labels that are not in the table, and why. */
#include <stdlib.h>
#include <string.h>

#include "answer.h"
#include "show.h"
#include "vipctl.h"

static void show_reasons(json_object *reasons)
{
	const char *lead = ": ";

	json_object_object_foreach(reasons, reason, count)
	{
		printf("%s%" PRId64 " %s", lead, json_object_get_int64(count), reason);
		lead = ", ";
	}
	putchar('\n');
}

static void show_rejections(json_object *list, int64_t n_all)
{
	static const char *const headings[] = {"TASK", "FRAMEWORK", "LABEL", "WHY"};
	struct columns *c = columns_new(4, headings);

	columns_may_cut(c, 0);
	columns_may_cut(c, 1);
	columns_may_cut(c, 2);
	columns_may_cut(c, 3);
	FOR_ITEMS (r, list) {
		const char *key = get_text(r, "key", ""), *value = get_text(r, "value", "");

		columns_add(c, "%s", get_text(r, "task", ""));
		columns_add(c, "%s", get_text(r, "framework", ""));
		columns_add(c, "%s%s%s", key, *key && *value ? "=" : "", value);
		columns_add(c, "%s", get_text(r, "detail", get_text(r, "reason", "?")));
	}
	putchar('\n');
	columns_print(c, stdout, 0);
	if ((int64_t)get_length(list) < n_all)
		printf("... and %" PRId64 " more\n", n_all - (int64_t)get_length(list));
}

static int judge(json_object *table)
{
	return !get_bool(table, "left_out_known") || get_int(table, "rejected");
}

static int show(json_object *table)
{
	int64_t n = get_int(table, "tasks"), n_left_out = get_int(table, "rejected");

	if (!get_bool(table, "left_out_known")) {
		puts("Not known yet: this node has got no tasks from Mesos or from a publisher.");
		return 1;
	}
	printf("%" PRId64 " running task%s, %" PRId64 " with VIP labels\n", n, plural(n),
		get_int(table, "tasks_with_vips"));
	if (n_left_out) {
		printf("%" PRId64 " task%s or label%s left out", n_left_out, plural(n_left_out),
			plural(n_left_out));
		show_reasons(get(table, "rejected_by_reason"));
		show_rejections(get(table, "rejections"), n_left_out);
	}
	return judge(table);
}

int run_tasks(const struct options *o, int argc, char **argv)
{
	return show_answer(o, "/v1/tasks", show, judge);
}
