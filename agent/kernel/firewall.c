/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * A check has these steps for IPv4, and then for IPv6: save, and if something is wrong, restore. Each step is a
 * process.
 */
#include "agent/kernel/firewall.h"

#include <errno.h>
#include <stdio.h>
#include <sys/socket.h>

#include "agent/base/log.h"
#include "agent/base/process.h"
#include "ipvs/rules.h"

/* iptables waits for its lock for 5 s at most (its -w option). */
#define TIME_LIMIT (15 * NSEC_PER_SEC)

struct firewall {
	sd_event *loop;
	struct firewall_options options;
	struct firewall_stats stats;
	void (*checked)(void *userdata);
	void *userdata;
	struct process *process; /* under way */
	uint8_t family;          /* of the check under way; AF_UNSPEC: none */
	bool removing;
	unsigned int masquerade, masquerade_next; /* families: of the last check; of the next */
	bool reroute, reroute_next;
	bool has_docker, has_new_links;
	/* What the rules of IPv4 and IPv6 were last written for, or found with. */
	struct extras {
		bool reroute;
		struct bridges internal;
	} in_place[2], wanted; /* `wanted` is of the family under way */
	bool was_there; /* the rules were in place once: if they are wrong now, others have changed them */
	/* What the check under way has found. It goes to `stats` when the check ends. */
	unsigned int n_read;
	char *error;
	char *last_error; /* of the last check that ended; it was logged */
};

const struct firewall_stats *firewall_stats(const struct firewall *f)
{
	return &f->stats;
}

static void check_family(struct firewall *f, uint8_t family);

static void finished(struct firewall *f)
{
	f->family = AF_UNSPEC;
	f->was_there |= !f->error;
	if (f->last_error && !f->error)
		log_notice("firewall: the rules are complete again");
	free(f->last_error);
	f->stats.error = f->last_error = STEAL(f->error);
	f->stats.n_checks += f->n_read;
	f->n_read = 0;
	f->checked(f->userdata);
}

static void next_family(struct firewall *f)
{
	f->process = process_free(f->process);
	if (f->family == AF_INET && f->options.ipv6)
		check_family(f, AF_INET6);
	else
		finished(f);
}

static const char *tool(const struct firewall *f, const char *v4, const char *v6)
{
	return f->family == AF_INET6 ? v6 : v4;
}

/* Keeps the error as one line, and logs it if it is new. */
static void failed(struct firewall *f, const char *program, const char *why)
{
	char *text = xasprintf("%s: %.300s", program, *why ? why : "failed");
	size_t n = strlen(text);

	while (n && text[n - 1] == '\n')
		text[--n] = '\0';
	for (char *p = text; *p; p++)
		if (*p == '\n')
			*p = ' ';

	if (!f->error && !f->last_error)
		log_error("firewall: %s; connections from containers or to mapped ports may fail",
			text);
	free(f->error);
	f->error = text;
}

static int run(struct firewall *f, const char *const *argv, const char *input,
	void (*done)(void *userdata, const struct process_result *result))
{
	const struct process_options options = {
		.argv = argv, .input = input, .time_limit = TIME_LIMIT};

	log_debug("kernel command: run %s", argv[0]);
	return process_new(f->loop, &options, done, f, &f->process);
}

static bool masquerades(const struct firewall *f, unsigned int families)
{
	return families & netconf_bit(f->family);
}

/* Whether rules that are wrong were changed by others, rather than wanted differently. */
static bool is_repair(const struct firewall *f)
{
	const struct extras *was = &f->in_place[f->family == AF_INET6];

	return f->was_there && !masquerades(f, f->masquerade ^ f->stats.masqueraded) &&
	       was->reroute == f->wanted.reroute &&
	       bridges_equal(&was->internal, &f->wanted.internal);
}

/* The rules of this family are as the check wants them. */
static void in_place(struct firewall *f)
{
	f->in_place[f->family == AF_INET6] = f->wanted;
	if (!masquerades(f, f->masquerade ^ f->stats.masqueraded))
		return;
	f->stats.masqueraded ^= netconf_bit(f->family);
	if (f->was_there)
		log_notice("firewall: %s forwarding is %s", family_name(f->family),
			masquerades(f, f->masquerade)
				? "on: masquerading connections from containers to VIPs"
				: "off: no longer masquerading");
}

static void on_restored(void *userdata, const struct process_result *result)
{
	struct firewall *f = userdata;

	if (result->status != 0) {
		failed(f, tool(f, "iptables-restore", "ip6tables-restore"), result->errors);
	} else {
		f->stats.n_writes++;
		f->stats.n_repairs += is_repair(f);
		in_place(f);
	}
	next_family(f);
}

static void restore(struct firewall *f, const char *script)
{
	const char *const argv[] = {
		tool(f, "iptables-restore", "ip6tables-restore"), "--noflush", "-w", "5", NULL};
	int r;

	f->process = process_free(f->process);
	r = run(f, argv, script, on_restored);
	if (r < 0) {
		failed(f, argv[0], strerror(-r));
		next_family(f);
	}
}

static struct bridges list_internal(const struct firewall *f)
{
	struct bridges all = f->stats.internal;

	bridges_add_podman(&all);
	return all;
}

static void on_saved(void *userdata, const struct process_result *result)
{
	struct firewall *f = userdata;
	struct rules_options options = {f->family, masquerades(f, f->masquerade), f->options.mark,
		f->reroute, &f->wanted.internal};
	AUTO_FREE char *script = NULL;
	int r;

	if (result->status != 0) {
		failed(f, tool(f, "iptables-save", "ip6tables-save"), result->errors);
		next_family(f);
		return;
	}
	f->n_read++;
	f->stats.foreign_dnat &= ~netconf_bit(f->family);
	if (rules_have_foreign_dnat(result->output))
		f->stats.foreign_dnat |= netconf_bit(f->family);
	if (f->family == AF_INET)
		f->stats.notrack = rules_have_notrack(result->output);
	bridges_update(&f->stats.internal, NULL);
	f->has_docker = rules_find_internal(result->output, &f->stats.internal) ||
			(f->has_docker && f->family == AF_INET6);
	f->wanted = (struct extras){f->reroute, list_internal(f)};
	if (!f->removing && rules_unreadable_table(result->output, f->reroute))
		failed(f, tool(f, "iptables-save", "ip6tables-save"),
			"cannot print a table that nft has changed, so vipd leaves it alone");
	r = f->removing ? rules_removal(f->family, result->output, &script)
			: rules_script(&options, result->output, &script);
	if (r < 0)
		abort(); /* out of memory, as everywhere in agent/ */
	if (!script) {
		in_place(f);
		next_family(f);
		return;
	}
	if (!f->removing && is_repair(f) && !f->last_error)
		log_warning("firewall: another program changed rules of %s; restoring them",
			family_name(f->family));
	restore(f, script);
}

static void check_family(struct firewall *f, uint8_t family)
{
	const char *argv[2] = {NULL};
	int r;

	f->family = family;
	argv[0] = tool(f, "iptables-save", "ip6tables-save");
	r = run(f, argv, NULL, on_saved);
	if (r < 0) {
		failed(f, argv[0], strerror(-r));
		next_family(f);
	}
}

void firewall_check(struct firewall *f)
{
	if (f->family != AF_UNSPEC)
		return;
	f->masquerade = f->removing ? 0 : f->masquerade_next;
	f->reroute = f->reroute_next;
	f->has_new_links = false;
	check_family(f, AF_INET);
}

void firewall_set_masquerade(struct firewall *f, unsigned int families)
{
	f->masquerade_next = families;
}

void firewall_set_reroute(struct firewall *f, bool on)
{
	f->reroute_next = on;
}

/* Nothing reports Docker's rules in legacy iptables. But they are there before a container gets its interface. */
void firewall_note_links(struct firewall *f)
{
	const struct bridges now = list_internal(f);

	f->has_new_links |=
		f->has_docker || (!f->removing && !bridges_equal(&now, &f->wanted.internal));
}

void firewall_set_removing(struct firewall *f, bool removing)
{
	f->removing = removing;
}

bool firewall_is_behind(const struct firewall *f)
{
	return f->has_new_links || (!f->removing && (f->masquerade != f->masquerade_next ||
							    f->reroute != f->reroute_next));
}

struct firewall *firewall_new(sd_event *loop, const struct firewall_options *options,
	void (*checked)(void *userdata), void *userdata)
{
	struct firewall *f = xcalloc(1, sizeof(*f));

	f->loop = sd_event_ref(loop);
	f->options = *options;
	f->checked = checked;
	f->userdata = userdata;
	return f;
}

struct firewall *firewall_free(struct firewall *f)
{
	if (!f)
		return NULL;
	process_free(f->process);
	sd_event_unref(f->loop);
	free(f->error);
	free(f->last_error);
	free(f);
	return NULL;
}

static void on_removed(void *userdata)
{
	sd_event_exit(userdata, 0);
}

/* Runs in an event loop of its own. */
int firewall_remove(void)
{
	struct firewall_options options = {.ipv6 = true};
	struct firewall *f;
	sd_event *loop;
	int r = sd_event_new(&loop);

	if (r < 0)
		return r;
	f = firewall_new(loop, &options, on_removed, loop);
	f->removing = true;
	firewall_check(f);
	r = sd_event_loop(loop);
	if (r >= 0 && f->last_error)
		r = -EIO;
	firewall_free(f);
	sd_event_unref(loop);
	return r;
}
