/* SPDX-License-Identifier: GPL-2.0-or-later */
/* The table of checks: from the daemon outward. One more is one more line. */
#include "tools/vipctl/answer.h"
#include "tools/vipctl/doctor/facts.h"
#include "tools/vipctl/doctor/listed.h"

const struct check checks[] = {
	{"vipd", check_vipd},
	{"settings", check_settings},
	{"source", check_source},
	{"marathon", check_marathon},
	{"labels", check_labels},
	{"vips", check_vips},
	{"backends", check_backends},
	{"kernel", check_kernel},
	{"modules", check_modules},
	{"rules", check_rules},
	{"sysctls", check_sysctls},
	{"idle", check_idle_timeout},
	{"containers", check_namespaces},
	{"privileges", check_capabilities},
	{"files", check_files},
	{"state", check_state},
	{"addresses", check_addresses},
	{"link", check_link},
	{"mtu", check_mtu},
	{"firewall", check_firewall},
	{"ways", check_ways},
	{"overlap", check_overlap},
	{"key", check_key},
	{"overlay", check_overlay},
	{"peers", check_peers},
	{"names", check_dns},
	{"http", check_http},
	{"pools", check_pools},
	{"conntrack", check_conntrack},
	{"ports", check_ports},
	{"tuning", check_tuning},
	{"clock", check_clock},
};
const size_t n_checks = sizeof(checks) / sizeof(*checks);

void checks_run(const struct facts *f, struct findings *out)
{
	for (size_t i = 0; i < n_checks; i++) {
		out->check = checks[i].name;
		out->title = checks[i].run == check_labels && is_without_mesos(f->status) ? "services"
											  : NULL;
		listed_add(f, out);
		checks[i].run(f, out);
	}
	listed_add_rest(f, out);
}
