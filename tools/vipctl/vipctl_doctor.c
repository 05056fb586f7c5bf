/* SPDX-License-Identifier: GPL-2.0-or-later */
/* vipctl doctor: looks at all that VIPs need on this node, whether vipd runs or not (doctor/). */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "answer.h"
#include "show.h"
#include "tools/vipctl/doctor/facts.h"
#include "tools/vipctl/doctor/listed.h"
#include "vipctl.h"

static void show_verdict(const struct findings *f, bool of_cluster)
{
	size_t n_errors = findings_count(f, SEVERITY_ERROR, NULL);
	size_t n_warnings = findings_count(f, SEVERITY_WARNING, NULL);

	if (n_errors + n_warnings == 0)
		puts(of_cluster ? "\nNo problems on this node, and no other node has told of any."
				: "\nNo problems on this node.");
	else
		printf("\n%zu error%s, %zu warning%s. vipctl why VIP explains one VIP.\n", n_errors,
			n_errors == 1 ? "" : "s", n_warnings, n_warnings == 1 ? "" : "s");
}

static void show(const struct findings *f, bool all, bool of_cluster)
{
	FOR_ITEMS (o, f->list)
		if (all || strcmp(get_text(o, "severity", ""), "ok") != 0)
			show_finding(o);
	show_verdict(f, of_cluster);
}

static void show_json(const struct findings *f)
{
	json_object *o = json_object_new_object();

	json_object_object_add(o, "ok", json_object_new_boolean(f->worst < SEVERITY_WARNING));
	json_object_object_add(o, "worst", json_object_new_string(severity_name(f->worst)));
	json_object_object_add(o, "findings", json_object_get(f->list));
	print_json(o);
	json_object_put(o);
}

int run_doctor(const struct options *o, int argc, char **argv)
{
	bool quiet = false, of_cluster = false;
	struct findings findings;
	struct facts facts;
	int status;

	for (int i = 0; i < argc; i++)
		if (strcmp(argv[i], "--quiet") == 0) {
			quiet = true;
		} else if (strcmp(argv[i], "--all") == 0) {
			of_cluster = true;
		} else {
			fprintf(stderr, "vipctl doctor: unknown argument %s\n", argv[i]);
			return 2;
		}
	facts_gather(&facts, o->socket);
	findings_init(&findings);
	checks_run(&facts, &findings);
	if (of_cluster)
		listed_add_cluster(&facts, &findings);
	if (o->json) {
		show_json(&findings);
	} else {
		disarm_answer(findings.list);
		show(&findings, !quiet, of_cluster);
	}
	status = findings.worst >= SEVERITY_WARNING;
	findings_done(&findings);
	facts_done(&facts);
	return status;
}
