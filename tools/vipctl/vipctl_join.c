/* SPDX-License-Identifier: GPL-2.0-or-later */
/* The commands vipctl init, join and token. They carry out the plan of setup/setup.h, and print the result. */
#include <errno.h>
#include <fcntl.h>
#include <sys/file.h>
#include <sys/stat.h>

#include "agent/base/state_file.h"
#include "answer.h"
#include "client.h"
#include "pool_state.h"
#include "show.h"
#include "tools/vipctl/setup/setup.h"
#include "tools/vipctl/setup/unit.h"

#define CONFIG_FOLDER "/etc/vipd"

/* --- writing the files and starting vipd --- */

static bool is_newer_than_vipd(const struct setup *s, const char *path)
{
	struct stat st;
	uint64_t modified_us;

	if (stat(path, &st) < 0)
		return false;
	modified_us = (uint64_t)st.st_mtim.tv_sec * 1000000 + (uint64_t)st.st_mtim.tv_nsec / 1000;
	return (double)wall_age_us(modified_us) / 1e6 < get_seconds(s->status, "uptime");
}

static bool write_files(struct setup *s)
{
	if (s->leaves_cluster &&
		!(s->old_cluster_folder = membership_leave(s->before, s->socket, s->status)))
		return false;
	return settings_write(&s->settings) &&
	       (!s->gets_key || membership_write_key(
					&s->membership, s->before, &s->token.keys, !s->has_token));
}

/*
 * Enables vipd, and restarts it if it does not run with the current files; a restart loses no connection. A vipd that
 * has failed to join is restarted too, so that it tries again at once and reports a current reason.
 */
static bool start(struct setup *s)
{
	s->restarted = !s->status || s->settings.changed || s->gets_key ||
		       (s->has_token && setup_has_failed_to_join(s) && unit_has_systemd()) ||
		       is_newer_than_vipd(s, CONFIG_DEFAULT_PATH) ||
		       is_newer_than_vipd(s, s->before->key_file);
	if (!unit_has_systemd())
		return !s->restarted ||
		       setup_refuse(s,
			       "the files are written, but systemd does not run here: %s vipd "
			       "yourself, then run this command again",
			       s->status ? "restart" : "start");
	if (!unit_do("enable"))
		return false;
	if (s->restarted)
		(void)unit_do("restart"); /* If this fails, outcome_find() reports why. */
	return true;
}

/* --- the token ---------------------------------------------------------------- */

/*
 * Returns the addresses through which a join token lets a new host join, with commas: this node and the first others
 * that are up. The caller frees them. On failure, prints why and returns NULL.
 */
static char *find_contacts(const char *socket, uint64_t port)
{
	AUTO_JSON json_object *nodes = NULL;
	char *list = NULL;
	size_t n = 0;

	if (client_ask(socket, "GET", "/v1/nodes", &nodes) != 0)
		return NULL;
	for (int self = 1; self >= 0; self--)
		for (size_t i = 0; i < get_length(nodes) && n < TOKEN_CONTACTS; i++) {
			json_object *node = json_object_array_get_idx(nodes, i);
			const char *address = get_text(node, "address", NULL);
			AUTO_FREE char *before = NULL;

			if (get_bool(node, "self") != self || !address ||
				strcmp(get_text(node, "status", ""), "up") != 0 ||
				get_int(node, "port") != (int64_t)port)
				continue;
			before = list;
			list = xasprintf("%s%s%s", str_or(before, ""), n++ ? "," : "", address);
		}
	if (!list)
		fputs("vipctl: this node's overlay is off; vipctl doctor says why\n", stderr);
	return list;
}

static char *make_token(const struct setup *s, const struct keys *keys)
{
	const struct config *config = s->settings.config;
	CLEANUP(token_done)
	struct token t = {
		.keys = *keys, .contacts = find_contacts(s->socket, config->overlay_port)};
	struct config *defaults = config_new();

	for (size_t i = 0; i < TOKEN_SETTINGS; i++) {
		AUTO_FREE char *usual = config_get(defaults, token_settings[i]);

		t.values[i] = config_get(config, token_settings[i]);
		if (strcmp(t.values[i], usual) == 0)
			free(STEAL(t.values[i]));
	}
	config_free(defaults);
	return t.contacts ? token_format(&t) : NULL;
}

int run_token(const struct options *o, int argc, char **argv)
{
	CLEANUP(setup_done) struct setup s = {.command = "token"};
	AUTO_FREE char *token = NULL;

	if (!setup_is_for_host(&s, o))
		return 2;
	if (!setup_read_host(&s))
		return 1;
	if (!s.membership.keys.n)
		return !setup_refuse(&s, "%s",
			str_or(s.membership.key_error,
				"this host is in no cluster; `vipctl init` begins one"));
	if (!s.status)
		return client_tell_absent(s.socket);
	token = make_token(&s, &s.membership.keys);
	if (token)
		printf(o->json ? "{\"token\":\"%s\"}\n" : "%s\n", token);
	return !token;
}

/* --- printing the result --- */

static bool has_changed(const struct setup *s)
{
	return s->settings.changed || s->gets_key || s->restarted;
}

static void show_changes(const struct setup *s)
{
	const char *key = s->gets_key ? s->before->key_file : "";
	const char *conf = s->settings.changed ? CONFIG_DEFAULT_PATH : "";

	if (s->old_cluster_folder)
		printf("Left the old cluster. Its key, pools and certificates are now in %s.\n"
		       "On one of its other hosts, run vipctl forget with this host's address.\n",
			s->old_cluster_folder);
	if (*key || *conf)
		printf("Wrote %s%s%s, and ", key, *key && *conf ? " and " : "", conf);
	if (!s->restarted)
		puts("Nothing to change.");
	else if (*key || *conf)
		puts(s->status ? "restarted vipd." : "started vipd.");
	else
		puts(s->status ? "Restarted vipd." : "Started vipd.");
	fflush(stdout);
}

static void show_json(const struct setup *s, bool works, const char *token, json_object *findings)
{
	AUTO_JSON json_object *o = json_object_new_object();

	json_object_object_add(o, "ok", json_object_new_boolean(works));
	json_object_object_add(o, "changed", json_object_new_boolean(has_changed(s)));
	json_object_object_add(o, "left",
		s->old_cluster_folder ? json_object_new_string(s->old_cluster_folder) : NULL);
	json_object_object_add(o, "token", token ? json_object_new_string(token) : NULL);
	json_object_object_add(o, "findings", json_object_get(findings));
	print_json(o);
}

static bool finish(const struct setup *s, bool json)
{
	bool is_init = strcmp(s->command, "init") == 0, works;
	AUTO_FREE char *token = NULL;
	struct findings findings;

	if (!json)
		show_changes(s);
	findings_init(&findings);
	works = outcome_find(s->socket, s->settings.config, s->company, &findings);
	if (is_init)
		setup_mention_range(s, &findings);
	if (is_init && works)
		token = make_token(s, s->gets_key ? &s->token.keys : &s->membership.keys);
	disarm_answer(findings.list);
	for (size_t i = 0; !json && i < get_length(findings.list); i++)
		show_finding(json_object_array_get_idx(findings.list, i));
	if (json)
		show_json(s, works, token, findings.list);
	else if (token)
		printf("On every other host, run vipctl join and paste this token. It has the "
		       "cluster's\nkey, so keep it secret:\n  %s\n",
			token);
	findings_done(&findings);
	return works && (token || !is_init);
}

/*
 * Locks the configuration folder, because two commands at once would each write their own key. Returns the descriptor
 * that holds the lock, or prints an error and returns -1.
 */
static int lock_host(const struct setup *s)
{
	int r = geteuid() == 0 ? state_make_folder(CONFIG_FOLDER, 0755) : -EPERM;
	int fd = r < 0 ? -1 : open(CONFIG_FOLDER, O_RDONLY | O_DIRECTORY | O_CLOEXEC);

	if (fd >= 0)
		(void)flock(fd, LOCK_EX);
	else if (r == -EPERM)
		setup_refuse(s, "run it as root");
	else
		setup_refuse(s, CONFIG_FOLDER ": %s", strerror(r < 0 ? -r : errno));
	return fd;
}

static int set_up(const char *command, const struct options *o, int argc, char **argv)
{
	CLEANUP(setup_done) struct setup s = {.command = command};
	AUTO_CLOSE int lock = -1;

	for (int i = 0; i < argc; i++)
		s.force |= strcmp(argv[i], "--force") == 0;
	if (!setup_is_for_host(&s, o) || !setup_take_token(&s, argc, argv))
		return 2;
	/* The question comes before the lock, because it may stay unanswered. */
	if (!setup_ask_token(&s))
		return 2;
	lock = lock_host(&s);
	if (lock < 0 || !setup_read_host(&s) || !setup_plan(&s))
		return 1;
	if (!setup_take_options(&s, argc, argv))
		return 2;
	if (s.before->ingress_public && !s.settings.config->ingress_public)
		tell_closing(s.socket, "", true);
	return !(write_files(&s) && start(&s) && finish(&s, o->json));
}

int run_init(const struct options *o, int argc, char **argv)
{
	return set_up("init", o, argc, argv);
}

int run_join(const struct options *o, int argc, char **argv)
{
	return set_up("join", o, argc, argv);
}
