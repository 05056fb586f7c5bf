/* SPDX-License-Identifier: GPL-2.0-or-later */
/* What the running vipd says about itself, from the source of the tasks to the kernel; its problems come from its list
 * (listed.h). Where it does not run there is only that to say, and why. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "tools/vipctl/answer.h"
#include "tools/vipctl/doctor/facts.h"
#include "tools/vipctl/doctor/listed.h"

/* --- whether it runs -------------------------------------------------------- */

static const char *how_to_start(const struct facts *f)
{
	if (f->socket_error == EACCES)
		return "run vipctl as root: sudo vipctl doctor";
	if (f->config_missing)
		return "run vipctl init on the first host, and vipctl join on the others";
	if (f->config_error)
		return "fix the configuration (vipd --check-config lists all errors), then: "
		       "systemctl restart vipd";
	return f->service ? "systemctl restart vipd; journalctl -u vipd -e says why it ended"
			  : "start vipd: systemctl start vipd, or by hand: vipd";
}

static void add_silence(const struct facts *f, struct findings *out)
{
	AUTO_FREE char *evidence = xasprintf("connecting to %s: %s%s%s%s%s%s%s", f->socket,
		strerror(f->socket_error), f->service ? "; systemd: " : "",
		f->service ? f->service : "", f->last_words ? "; its last words: " : "",
		f->last_words ? f->last_words : "", f->config_error ? "; its configuration: " : "",
		f->config_error ? f->config_error : "");

	findings_add(out, SEVERITY_ERROR, evidence, how_to_start(f),
		"vipd does not answer %s. Its VIPs, rules, names and pools are not checked",
		f->socket_error == EACCES ? "this user"
					  : "on this node, so its VIPs miss all changes (the kernel "
					    "keeps forwarding)");
}

void check_vipd(const struct facts *f, struct findings *out)
{
	char uptime[32];

	if (!f->status) {
		add_silence(f, out);
		return;
	}
	findings_add(out, SEVERITY_OK, NULL, NULL, "vipd %s runs, pid %" PRId64 ", up %s",
		get_text(f->status, "version", "?"), get_int(f->status, "pid"),
		time_text(get_seconds(f->status, "uptime"), uptime));
}

/* --- where the tasks come from ---------------------------------------------- */

static void add_dead_masters(const struct facts *f, struct findings *out)
{
	for (size_t i = 0; i < f->n_masters; i++)
		if (f->masters[i].problem)
			findings_add(out, f->status ? SEVERITY_WARNING : SEVERITY_ERROR,
				f->masters[i].problem,
				"check that master and the network to it, or remove it from "
				"`masters`",
				"the master %s does not answer this node", f->masters[i].url);
}

/* An agent that hears a master's vipd publish the table polls nobody. */
static bool is_follower(const struct facts *f)
{
	return strcmp(get_text(get(f->status, "publisher"), "mode", ""), "following") == 0;
}

static void judge_followed(json_object *publisher, struct findings *out)
{
	char age[32];

	findings_add(out, SEVERITY_OK, NULL, NULL, "the table comes from %s, confirmed %s ago",
		get_text(publisher, "address", "a master"),
		time_text(get_seconds(publisher, "confirmed"), age));
}

static void judge_mesos_agent(json_object *agent, struct findings *out)
{
	if (get_text(agent, "error", NULL))
		findings_add(out, SEVERITY_NOTE, get_text(agent, "error", NULL),
			"start the agent; if it wants a login, set mesos_agent in vipd.conf to its URL, "
			"and give vipd a login that the masters accept, too",
			"the Mesos agent at %s does not list its tasks, so vipd misses changes of their "
			"health while a framework is away",
			get_text(agent, "url", "?"));
}

void check_source(const struct facts *f, struct findings *out)
{
	json_object *source = get(f->status, "source");
	char age[32];

	add_dead_masters(f, out);
	judge_mesos_agent(get(f->status, "mesos_agent"), out);
	if (f->service_mistake)
		findings_add(out, SEVERITY_WARNING, NULL,
			"correct the file; vipd --check-config lists all mistakes", "%s",
			f->service_mistake);
	for (size_t i = 0; i < f->n_misnamed; i++)
		findings_add(out, SEVERITY_NOTE, NULL, "if it is a service file, rename it",
			"vipd skips %s/%s, because its name %s", facts_config(f, "services_dir", ""),
			f->misnamed[i],
			*f->misnamed[i] == '.' ? "begins with a dot" : "does not end with .conf");
	if (!listed_is_well(f, out))
		return;
	if (is_follower(f))
		judge_followed(get(f->status, "publisher"), out);
	else if (strcmp(get_text(source, "kind", ""), "services") == 0)
		findings_add(
			out, SEVERITY_OK, NULL, NULL, "nodes offer their own services");
	else if (get_bool(source, "ok"))
		findings_add(out, SEVERITY_OK, NULL, NULL, "%s %s %s ago",
			get_text(source, "url", "the source"),
			strcmp(get_text(source, "kind", ""), "file") == 0 ? "was read" : "answered",
			time_text(get_seconds(source, "age"), age));
}

void check_marathon(const struct facts *f, struct findings *out)
{
	json_object *marathon = get(f->status, "marathon");

	if (listed_is_well(f, out) && get_bool(marathon, "ok"))
		findings_add(out, SEVERITY_OK, NULL, NULL, "%s tells the service ports",
			get_text(marathon, "url", "Marathon"));
}

void check_labels(const struct facts *f, struct findings *out)
{
	json_object *table = get(f->status, "table");

	if (get_bool(table, "left_out_known") && !get_int(table, "rejected"))
		findings_add(out, SEVERITY_OK, NULL, NULL, "no %s is left out",
			is_without_mesos(f->status) ? "service" : "label or task");
}

/* --- the kernel -------------------------------------------------------------- */

void check_kernel(const struct facts *f, struct findings *out)
{
	json_object *kernel = get(f->status, "kernel");

	if (get_bool(kernel, "observe_only"))
		findings_add(out, SEVERITY_NOTE, NULL,
			"set kernel = ipvs in vipd.conf, and restart vipd",
			"kernel = none: vipd does not change the kernel, and only logs what it "
			"would do");
	if (listed_is_well(f, out) && get_bool(kernel, "in_sync"))
		findings_add(out, SEVERITY_OK, NULL, NULL,
			"in step with the table: %" PRId64 " service%s, %" PRId64 " destination%s",
			get_int(kernel, "services"), plural(get_int(kernel, "services")),
			get_int(kernel, "destinations"), plural(get_int(kernel, "destinations")));
	if (get_int(kernel, "foreign_services"))
		findings_add(out, SEVERITY_NOTE, NULL, NULL,
			"other programs use IPVS, too: %" PRId64
			" service%s that vipd leaves alone",
			get_int(kernel, "foreign_services"),
			plural(get_int(kernel, "foreign_services")));
}

static bool knows_table(const struct facts *f)
{
	return get_bool(get(f->status, "table"), "known");
}

void check_vips(const struct facts *f, struct findings *out)
{
	int64_t n = get_int(get(f->status, "problems"), "vips");

	if (listed_is_well(f, out) && knows_table(f) && !get_int(get(f->status, "problems"), "down"))
		findings_add(
			out, SEVERITY_OK, NULL, NULL, "%" PRId64 " VIP%s, none is down", n, plural(n));
}

void check_backends(const struct facts *f, struct findings *out)
{
	if (listed_is_well(f, out) && knows_table(f))
		findings_add(out, SEVERITY_OK, NULL, NULL, "all backends on this node listen");
}

void check_rules(const struct facts *f, struct findings *out)
{
	if (listed_is_well(f, out) && get_bool(get(f->status, "firewall"), "ok"))
		findings_add(out, SEVERITY_OK, NULL, NULL, "vipd's rules are in place");
}

void check_sysctls(const struct facts *f, struct findings *out)
{
	if (f->texts[FACT_CONN_REUSE] && strtol(f->texts[FACT_CONN_REUSE], NULL, 10) == 0)
		findings_add(out, SEVERITY_WARNING, "net.ipv4.vs.conn_reuse_mode = 0",
			"sysctl -w net.ipv4.vs.conn_reuse_mode=1",
			"a client that reuses a port is sent to the backend of its old connection, "
			"even if that has ended");
	else if (listed_is_well(f, out))
		findings_add(out, SEVERITY_OK, NULL, NULL, "as they should be");
}

void check_idle_timeout(const struct facts *f, struct findings *out)
{
	if (listed_is_well(f, out) && f->idle_timeout)
		findings_add(out, SEVERITY_OK, NULL, NULL,
			"IPVS keeps idle TCP connections for %" PRId64 " s",
			get_int(f->idle_timeout, "value"));
}

void check_namespaces(const struct facts *f, struct findings *out)
{
	json_object *n = get(f->status, "namespaces");

	if (listed_is_well(f, out) && get_int(n, "registered"))
		findings_add(out, SEVERITY_OK, NULL, NULL,
			"%" PRId64 " namespace%s of containers, programmed",
			get_int(n, "programmed"), plural(get_int(n, "programmed")));
}

void check_state(const struct facts *f, struct findings *out)
{
	if (listed_is_well(f, out))
		findings_add(out, SEVERITY_OK, NULL, NULL, "vipd can read and write its files in %s",
			facts_config(f, "state_dir", "its state_dir"));
}

void check_http(const struct facts *f, struct findings *out)
{
	const char *listen = get_text(get(f->status, "http"), "listen", NULL);

	if (listed_is_well(f, out) && listen)
		findings_add(out, SEVERITY_OK, NULL, NULL, "vipd answers on http://%s/", listen);
}

void check_pools(const struct facts *f, struct findings *out)
{
	if (listed_is_well(f, out) && get_length(get(f->status, "pools")))
		findings_add(out, SEVERITY_OK, NULL, NULL, "enough nodes run each pool");
	check_haproxy(f, out);
}
