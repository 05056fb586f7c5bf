/* SPDX-License-Identifier: GPL-2.0-or-later */
/* Detects problems with vipd's own process, ports and files. */
#include <inttypes.h>

#include "agent/base/arena.h"
#include "agent/base/state_file.h"
#include "agent/inspect/problems/problems.h"

static void find_dns(const struct daemon *d, struct problems *to)
{
	size_t n;
	AUTO_FREE struct dns_listener_view *views = dns_listeners(d->dns, &n);
	char address[IP_ADDR_STRLEN], text[ENDPOINT_STRLEN];

	for (size_t i = 0; i < n; i++) {
		const struct endpoint *e = &views[i].endpoint;

		if (views[i].error)
			problem_add(to, endpoint_format(&e->address, e->port, text),
				"vipd cannot answer DNS queries on %s port %u",
				ip_addr_format(&e->address, address), e->port)
				->evidence = problem_copy(to, views[i].error);
	}
}

static void find_names(const struct daemon *d, struct problems *to)
{
	const struct name_state *s = name_check_update(d->name_check);

	if (dns_is_blocked(d->dns)) {
		problem_add(to, "firewall", ANSWERS_DROPPED)->fix = ANSWERS_DROPPED_FIX;
		return;
	}
	if (!s->have_resolved)
		return;
	if (s->fail)
		problem_add(to, s->file, NAMES_FAIL, s->file)->fix = NAMES_FAIL_FIX;
	if (s->partial.is_problem)
		problem_add(to, "/etc/resolv.conf", "%s", s->partial.text)->fix = s->partial.fix;
	for (size_t i = 0; i < s->n_entries; i++)
		if (s->entries[i].is_wrong) {
			problem_add(to, "/etc/hosts", "%s", s->entries[i].text)->fix =
				HOSTS_ENTRY_FIX;
			break;
		}
}

static void find_unregistered(const struct daemon *d, struct problems *to)
{
	if (name_check_update(d->name_check)->is_unregistered)
		problem_add(to, NULL, RESOLVED_FAILS)->evidence =
			problem_copy(to, resolved_error(d->resolved));
}

static void find_config(const struct daemon *d, struct problems *to)
{
	if (d->config_refused)
		problem_add(
			to, NULL, "the configuration has a mistake, so vipd would not start again");
}

static void find_http(const struct daemon *d, struct problems *to)
{
	const struct endpoint *e = &d->config->http_listen;
	char text[ENDPOINT_STRLEN];

	endpoint_format(&e->address, e->port, text);
	if (e->port && d->http_error)
		problem_add(to, text,
			"vipd cannot listen for HTTP on %s: no metrics and no dashboard", text)
			->evidence = problem_copy(to, strerror(-d->http_error));
}

static void add_state_files(struct problems *to, bool damaged)
{
	size_t n;
	struct state_trouble *list = state_troubles(&n);

	for (const struct state_trouble *t = list; t && t < list + n; t++) {
		struct problem *p;

		if ((t->kind == STATE_DAMAGED) != damaged)
			continue;
		p = problem_add(to, t->path,
			damaged ? "%s was damaged, and what it held may be lost"
				: "vipd cannot store %s",
			t->path);
		p->evidence = problem_copy(to, t->why);
		if (t->is_final)
			p->fix = "repair the file or the disk, or upgrade vipd if the file is from "
				 "a later version; then: systemctl restart vipd";
		if (t->aside)
			p->fix = arena_printf(to->arena,
				"check the disk, and that pools and drains are as they should be; "
				"then: rm %s",
				t->aside);
	}
	state_troubles_free(list, n);
}

static void find_damaged(const struct daemon *d, struct problems *to)
{
	add_state_files(to, true);
}

static void find_unwritable(const struct daemon *d, struct problems *to)
{
	add_state_files(to, false);
}

static void find_crashes(const struct daemon *d, struct problems *to)
{
	int64_t age = crashes_age(&d->crashes);
	const char *often;
	char text[32];

	if (age < 0)
		return;
	often = d->crashes.n > 1 ? arena_printf(to->arena, " %" PRIu64 " times", d->crashes.n) : "";
	problem_add(to, NULL, "vipd has crashed or was killed%s, and last came back %s ago", often,
		time_text((double)age, text));
}

const struct problem_kind kinds_of_node[] = {
	{"dns-port", "names", SEVERITY_ERROR, PROBLEM_TOLD, find_dns,
		"vipd cannot answer DNS queries",
		"find out who has the port (ss -lntup sport = :53), and let it listen on its own "
		"addresses only (dnsmasq: "
		"bind-dynamic), or give vipd another address (dns_listen in vipd.conf)"},
	{"name-fails", "names", SEVERITY_WARNING, PROBLEM_TOLD, find_names,
		"programs do not get the addresses of VIPs", "run vipctl doctor there"},
	{"resolved-fails", "names", SEVERITY_WARNING, PROBLEM_TOLD, find_unregistered,
		"vipd cannot register with systemd-resolved", RESOLVED_FAILS_FIX},
	{"config-refused", "settings", SEVERITY_WARNING, PROBLEM_TOLD, find_config,
		"the configuration has a mistake",
		"vipd --check-config names it; correct it, then: systemctl reload vipd"},
	{"http-port", "http", SEVERITY_WARNING, PROBLEM_TOLD, find_http,
		"vipd cannot listen for HTTP",
		"give vipd another port (http_listen in vipd.conf), or find out who has it (ss "
		"-ltnp) and stop it, unless it is dcos-net"},
	{"state-damaged", "state", SEVERITY_WARNING, PROBLEM_TOLD, find_damaged,
		"a state file was damaged",
		"check the disk, and that pools and drains are as they should be; then remove the "
		"copy that was set aside"},
	{"state-unwritable", "state", SEVERITY_WARNING, PROBLEM_TOLD, find_unwritable,
		"vipd cannot store a state file",
		"check that the disk has room and can be written (df, dmesg); vipd tries again by "
		"itself"},
	{"vipd-crashed", "vipd", SEVERITY_NOTE, PROBLEM_NO_EVENT, find_crashes,
		"vipd has crashed or was killed",
		"journalctl -u vipd says how it ended; unless somebody killed it or the host ran "
		"out of memory, report that as a bug"},
	{0},
};
