/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/base/dcos.h"
#include "agent/dns/name_check.h"
#include "agent/dns/resolved.h"
#include "tools/vipctl/answer.h"
#include "tools/vipctl/doctor/probe.h"
#include "tools/vipctl/why/trials.h"

/*
 * How long to wait for the system's resolver. The short time applies on a host where names of VIPs have never resolved;
 * a failure there is only a note, which is not worth a delay.
 */
#define WAIT_MS 2000
#define WAIT_FOR_NOTE_MS 200

/* Returns whether vipd's own name server knows the name, according to the steps in vipd's answer `o`. */
static bool is_answered(json_object *o)
{
	FOR_ITEMS (step, get(o, "steps"))
		if (str_equal(get_text(step, "check", ""), "name") &&
			str_equal(get_text(step, "severity", ""), "ok"))
			return true;
	return false;
}

static enum name_answer look_up_once(
	const char *name, const char *address, int wait_ms, struct name_facts *tried)
{
	if (!tried->name) {
		*tried = (struct name_facts){.name = xstrdup(name), .address = xstrdup(address)};
		tried->by_system = probe_as_program(tried, wait_ms);
	}
	return str_equal(tried->address, address) ? tried->by_system : NAME_NOT_ASKED;
}

void why_try_name(
	json_object *o, json_object *names, struct name_facts *tried, struct findings *found)
{
	const char *object = get_text(o, "object", "");
	AUTO_FREE char *name = xstrndup(object, strcspn(object, ":"));
	const char *line = get_text(get(names, "wrong_hosts"), name, NULL);
	json_object *partial = get(names, "partial");
	enum name_answer answer = NAME_NOT_ASKED;
	bool fails = get_bool(names, "fail"), have_resolved = get_bool(names, "have_resolved");
	enum severity severity = have_resolved ? SEVERITY_ERROR : SEVERITY_NOTE;

	if (!names || !get_bool(o, "ok") || !is_answered(o))
		return;
	if (!line && !probe_is_elsewhere(names))
		answer = look_up_once(name, get_text(o, "address", ""),
			have_resolved ? WAIT_MS : WAIT_FOR_NOTE_MS, tried);
	if (answer != NAME_NOT_ASKED && answer != NAME_SILENT)
		fails = answer != NAME_RIGHT;
	found->check = "name";
	if (line)
		findings_add(found, severity, NULL, HOSTS_ENTRY_FIX, "%s", line);
	else if (answer == NAME_WRONG)
		findings_add(found, severity, NULL,
			dcos_is_here() ? DCOS_ADDRESS_FIX : "check /etc/hosts and /etc/resolv.conf",
			"this node's resolver gives %s the wrong address %s", name, tried->got);
	else if (get_bool(names, "unregistered") && answer != NAME_RIGHT)
		findings_add(found, SEVERITY_ERROR, NULL, RESOLVED_FAILS_FIX, RESOLVED_FAILS);
	else if (partial)
		findings_add(found,
			get_bool(partial, "is_problem") ? SEVERITY_ERROR : SEVERITY_NOTE, NULL,
			get_text(partial, "fix", NULL), "%s", get_text(partial, "text", ""));
	else if (fails && have_resolved)
		findings_add(found, severity, NULL, NAMES_FAIL_FIX, NAMES_FAIL,
			get_text(names, "file", "?"));
	else if (fails)
		findings_add(found, severity, NULL, "vipctl doctor says why, and what to do",
			"programs on this node cannot resolve the name");
	else if (answer == NAME_SILENT)
		findings_add(found, have_resolved ? SEVERITY_WARNING : SEVERITY_NOTE, NULL,
			"check the servers in /etc/resolv.conf",
			"this node's resolver is slow, or does not answer");
}
