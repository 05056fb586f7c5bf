/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "tools/vipctl/setup/outcome.h"

#include "agent/base/program.h"
#include "agent/ingress/acme/order.h"
#include "gossip/gossip.h"
#include "tools/vipctl/answer.h"
#include "tools/vipctl/client.h"
#include "tools/vipctl/doctor/facts.h"
#include "tools/vipctl/doctor/probe.h"
#include "tools/vipctl/setup/neighbours.h"

/* How long to wait for vipd to join: 20 s for its start, and eight slow round trips to connect to another node. */
#define PATIENCE (20 * NSEC_PER_SEC + 8 * GOSSIP_ANSWER_TIME)
#define PAUSE_US 100000
/*
 * After this many seconds of uptime, vipd has queried local programs such as Docker, and has heard of the other nodes,
 * so its status is worth reporting.
 */
#define SETTLED_S 1.0
/*
 * How often a failed DNS lookup is repeated. A vipd that is starting may not have told systemd-resolved its zones yet.
 */
#define NAME_TRIES 10

/*
 * The checks of vipctl doctor that concern only this host. A dead backend or another node's trouble fails none of them.
 */
static const char *const own_checks[] = {"vipd", "settings", "source", "kernel", "modules", "rules",
	"sysctls", "privileges", "state", "addresses", "firewall", "overlap", "key", "names"};

const char *outcome_join_state(json_object *status)
{
	return get_text(get(get(status, "overlay"), "join"), "state", "");
}

bool outcome_is_rejected(json_object *status)
{
	const char *cause = get_text(get(get(status, "overlay"), "join"), "cause", "");

	return strcmp(cause, "rejected") == 0 || strcmp(cause, "other-key") == 0;
}

static bool has_settled(json_object *status, enum company company)
{
	const char *state = outcome_join_state(status);

	if (company != COMPANY_NOT_YET && strcmp(state, "joining") == 0)
		return false;
	return strcmp(state, "not-joined") == 0 ||
	       (get_seconds(status, "uptime") >= SETTLED_S &&
		       get_bool(get(status, "kernel"), "in_sync"));
}

static void wait_until_settled(const char *socket, enum company company)
{
	for (nsec_t end = now_ns() + PATIENCE; now_ns() < end; usleep(PAUSE_US)) {
		AUTO_JSON json_object *status = client_get(socket, "/v1/status", "");

		if (!status || has_settled(status, company))
			return;
	}
}

/*
 * Looks a name up through this host's resolver, also in a cluster without any VIP. It retries while systemd-resolved may
 * still be learning of vipd's zones.
 */
static void ask_name(struct facts *f)
{
	struct name_facts *n = &f->name;

	if (!n->name && n->server) {
		facts_choose_fixed_name(f);
		if (n->name)
			probe_name(n);
	}
	if (!n->name)
		return;
	for (int i = 0; i < NAME_TRIES && f->texts[FACT_RESOLVED] && n->by_system != NAME_RIGHT &&
			n->by_system != NAME_SILENT;
		i++) {
		usleep(2 * PAUSE_US);
		free(STEAL(n->got));
		probe_name(n);
	}
}

static bool is_own(const char *check)
{
	for (size_t i = 0; i < ARRAY_SIZE(own_checks); i++)
		if (strcmp(check, own_checks[i]) == 0)
			return true;
	return false;
}

/*
 * Runs the checks of vipctl doctor, and adds the warnings and errors about this host. Returns whether any is an error.
 */
static bool add_troubles(const struct facts *f, bool is_member, struct findings *out)
{
	struct findings all;
	bool has_error = false;

	findings_init(&all);
	checks_run(f, &all);
	FOR_ITEMS (o, all.list) {
		const char *severity = get_text(o, "severity", ""),
			   *check = get_text(o, "check", "");
		bool is_error = strcmp(severity, "error") == 0;
		bool is_mine = is_own(check) || strcmp(get_text(o, "id", ""), "no-news") == 0;

		if (!is_mine || (!is_error && strcmp(severity, "warning") != 0))
			continue;
		/*
		 * Skip warnings about the sources of services if this host has failed to join: it cannot know the other
		 * nodes' services then.
		 */
		if (!is_member && !is_error && strcmp(check, "source") == 0)
			continue;
		json_object_array_add(out->list, json_object_get(o));
		has_error |= is_error;
	}
	findings_done(&all);
	return has_error;
}

#define TRY_AGAIN "vipd keeps trying. When you have removed the cause, run this command again"
#define OLD_TOKEN                                                                               \
	"If the token is old, the hosts that it names may have been replaced: print a new one " \
	"with `vipctl token`, or add --set=contacts=NAME with a member's address or DNS name"

/* Returns whether joining has failed because no vipd was found at the addresses to join through. */
static bool finds_no_contact(json_object *status)
{
	const char *cause = get_text(get(get(status, "overlay"), "join"), "cause", "");

	return strcmp(cause, "no-answer") == 0 || strcmp(cause, "unreachable") == 0 ||
	       strcmp(cause, "no-vipd") == 0;
}

/* Adds a finding that says whether this host has become a member of the cluster. Returns true if it has. */
static bool add_membership(const struct facts *f, enum company company, struct findings *out)
{
	json_object *overlay = get(f->status, "overlay");
	const char *address = get_main_address(get(f->status, "node"), "this host");
	bool is_alone = strcmp(outcome_join_state(f->status), "alone") == 0;
	const char *off = get_text(overlay, "off_because", NULL);
	int64_t n_up = get_int(overlay, "up");

	out->check = "cluster";
	if (n_up)
		findings_add(out, SEVERITY_OK, NULL, NULL,
			"%s is a member, with %" PRId64 " other host%s", address, n_up,
			plural(n_up));
	else if (!off && (company == COMPANY_NOT_YET || (is_alone && company == COMPANY_IF_KNOWN)))
		findings_add(out, SEVERITY_OK, NULL, NULL, "%s is its first host", address);
	else if (!off && is_alone)
		findings_add(out, SEVERITY_ERROR, NULL,
			"run `vipctl token` on another member, and paste it into `vipctl join -` "
			"here. If several hosts have this address, first give each a node_address "
			"that the others reach",
			"the token names only this host, %s", address);
	else if (outcome_is_rejected(f->status))
		findings_add(out, SEVERITY_ERROR, get_text(get(overlay, "join"), "text", NULL),
			"run `vipctl token` on a member, and paste it into `vipctl join -` here",
			"%s is not let in: the key is wrong, or has been replaced", address);
	else
		findings_add(out, SEVERITY_ERROR, NULL,
			finds_no_contact(f->status) ? TRY_AGAIN ". " OLD_TOKEN : TRY_AGAIN,
			"%s reaches no other host: %s", address,
			get_text(get(overlay, "join"), "text",
				str_or(off, "vipctl doctor says why")));
	return out->worst < SEVERITY_ERROR;
}

static bool has_acme_client(void)
{
	const char *const argv[] = {ORDER_PYTHON, "-I", "-c", "import acme.client", NULL};

	return program_run(argv[0], argv, NULL, NULL) == 0;
}

static void add_public(const struct config *config, struct findings *out)
{
	out->check = "pools";
	if (access(config->ingress_dir, F_OK) < 0)
		findings_add(out, SEVERITY_WARNING, NULL,
			"install the package vipd-ingress; with the archive, run /opt/vipd/install "
			"--ingress",
			"this public node cannot let clients outside in yet");
	else if (strcmp(config->ingress_role, "auto") != 0)
		findings_add(out, SEVERITY_NOTE, NULL, NULL,
			"ingress_role in vipd.conf decides which pools run here");
	else if (config->acme_accept_terms && !has_acme_client())
		findings_add(out, SEVERITY_WARNING, NULL,
			"install the packages python3-acme and ca-certificates",
			"this is a public node, but it cannot get certificates: the ACME client is "
			"missing");
	else
		findings_add(out, SEVERITY_OK, NULL, NULL, "this is a public node%s",
			config->acme_accept_terms ? ", which can get certificates"
						  : "; for certificates, add --accept-terms");
}

bool outcome_find(
	const char *socket, const struct config *config, enum company company, struct findings *out)
{
	struct facts f;
	bool works;

	wait_until_settled(socket, company);
	facts_gather(&f, socket);
	ask_name(&f);
	works = f.status && add_membership(&f, company, out);
	out->check = "link";
	check_link(&f, out);
	out->check = "names";
	if (name_works_for_all(&f.name))
		findings_add(out, SEVERITY_OK, NULL, NULL, "names that end with .%s resolve",
			config->services_zone);
	else if (works && !f.name.name && (f.name.server || f.name.is_caught))
		findings_add(out, SEVERITY_NOTE, NULL, "run vipctl doctor later",
			"no look-up was tested, because vipd does not know the services yet");
	if (config->ingress_public)
		add_public(config, out);
	works &= !add_troubles(&f, works, out);
	out->check = "source";
	neighbours_mention(config, out);
	facts_done(&f);
	return works;
}
