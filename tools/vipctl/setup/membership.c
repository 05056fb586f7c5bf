/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "tools/vipctl/setup/membership.h"

#include <errno.h>
#include <sodium.h>
#include <sys/stat.h>

#include "agent/base/program.h"
#include "agent/base/state_file.h"
#include "tools/vipctl/answer.h"
#include "tools/vipctl/client.h"
#include "tools/vipctl/setup/settings.h"
#include "tools/vipctl/setup/unit.h"

/* This file in state_dir marks the host on which `vipctl init` has created the cluster's key. */
#define FIRST_HOST "first-host"

/*
 * The files in state_dir that belong to the cluster, and are moved away when the host leaves it. "members" comes last:
 * if the command is interrupted, that file shows the next run that the host has not left yet.
 */
static const char *const cluster_files[] = {"documents", "acme", "known-services",
	"known-services.changes", "table", "table.changes", "names", "names.changes", "owners",
	"term", "maintenance", "drains", "node", "link", FIRST_HOST, "members"};

void membership_read(struct membership *m, const struct config *config)
{
	AUTO_FREE char *path = xasprintf("%s/members", config->state_dir);
	AUTO_FREE char *mark = xasprintf("%s/" FIRST_HOST, config->state_dir);
	int r;

	*m = (struct membership){
		.members = file_content(path), .is_first_host = access(mark, F_OK) == 0};
	if (!m->members)
		m->members = xstrdup("");
	r = keys_read(config->key_file, &m->keys, &m->key_error);
	if (r < 0)
		m->keys.n = 0;
	if (r == -ENOENT)
		free(STEAL(m->key_error));
}

void membership_done(struct membership *m)
{
	keys_wipe(&m->keys);
	free(STEAL(m->key_error));
	free(STEAL(m->members));
}

bool membership_remembers(const struct membership *m, const char *contacts)
{
	AUTO_FREE char *copy = xstrdup(contacts), *lines = xasprintf("\n%s", m->members);

	for (char *rest = copy, *contact; (contact = strsep(&rest, ","));) {
		AUTO_FREE char *start = xasprintf("\n%s ", contact);

		if (strstr(lines, start))
			return true;
	}
	return false;
}

bool membership_fits(const struct membership *m, const struct token *t)
{
	for (size_t i = 0; i < m->keys.n; i++)
		for (size_t k = 0; k < t->keys.n; k++)
			if (memcmp(m->keys.list[i].bytes, t->keys.list[k].bytes, KEY_BYTES) == 0)
				return true;
	return !m->keys.n && membership_remembers(m, t->contacts);
}

static bool tell_failure(const char *path, int r)
{
	if (r < 0)
		fprintf(stderr, "vipctl: %s: %s\n", path, strerror(-r));
	return r >= 0;
}

static bool write_secret(const char *path, const char *text)
{
	AUTO_FREE char *temporary = xasprintf("%s" SETUP_TEMPORARY, path);

	return tell_failure(path, state_write(path, temporary, text));
}

bool membership_write_key(const struct membership *m, const struct config *config,
	const struct keys *keys, bool begins)
{
	AUTO_FREE char *mark = xasprintf("%s/" FIRST_HOST, config->state_dir);
	const size_t line = 2 * KEY_BYTES + 1;
	char text[KEYS_MAX * (2 * KEY_BYTES + 1) + 1] = "";

	if (begins &&
		(!tell_failure(config->state_dir, state_make_folder(config->state_dir, 0700)) ||
			!write_secret(mark, "vipctl init has begun the cluster on this host.\n")))
		return false;
	if (m->key_error && access(config->key_file, F_OK) == 0 &&
		!tell_failure(
			config->key_file, state_set_aside(config->key_file, config->key_file)))
		return false;
	for (size_t i = 0; i < keys->n; i++) {
		sodium_bin2hex(text + i * line, line, keys->list[i].bytes, KEY_BYTES);
		text[(i + 1) * line - 1] = '\n';
	}
	return write_secret(config->key_file, text);
}

/* --- leaving a cluster --- */

/*
 * Drains this node before it leaves, and returns whether that has worked. Stopping vipd is not enough: other nodes keep
 * using a host's services for as long as its kernel answers.
 */
static bool drain(const char *socket)
{
	AUTO_JSON json_object *answer = NULL;

	if (client_ask(socket, "POST", "/v1/drain?q=&by=vipctl&for=0&force=1", &answer) != 0)
		return false;
	sleep(1); /* Let the other nodes hear of the drain, which takes some 0.1 s. */
	return true;
}

static char *make_folder(const char *state_dir)
{
	if (!tell_failure(state_dir, state_make_folder(state_dir, 0700)))
		return NULL;
	for (unsigned int n = 1;; n++) {
		AUTO_FREE char *path = xasprintf("%s/left-%u", state_dir, n);

		if (access(path, F_OK) < 0)
			return tell_failure(path, state_make_folder(path, 0700)) ? STEAL(path)
										 : NULL;
	}
}

/*
 * Copies the file `path`, if it exists, into `folder`, which may be on another file system. Returns false on an error.
 */
static bool copy_into(const char *folder, const char *name, const char *path)
{
	AUTO_FREE char *text = file_content(path);
	int error = errno;
	AUTO_FREE char *to = xasprintf("%s/%s", folder, name);

	if (text)
		return write_secret(to, text);
	return error == ENOENT || tell_failure(path, -error);
}

/* Moves parent/name, if it exists, into `folder`. It runs mv, which unlike rename() works across file systems. */
static bool move_into(const char *folder, const char *name, const char *parent)
{
	AUTO_FREE char *from = xasprintf("%s/%s", parent, name), *errors = NULL;
	const char *const argv[] = {"mv", "--", from, folder, NULL};

	if (access(from, F_OK) < 0 || program_run(argv[0], argv, NULL, &errors) == 0)
		return true;
	fprintf(stderr, "vipctl: cannot move %s to %s\n%s", from, folder, str_or(errors, ""));
	return false;
}

char *membership_leave(const struct config *config, const char *socket, json_object *status)
{
	const char *const flush[] = {"vipd", "--flush", NULL};
	char vipd[PROGRAM_PATH_MAX];
	AUTO_FREE char *folder = NULL;

	if (status && !unit_has_systemd()) {
		fputs("vipctl: stop vipd first: without systemd this command cannot\n", stderr);
		return NULL;
	}
	folder = make_folder(config->state_dir);
	if (!folder || !copy_into(folder, "key", config->key_file) ||
		!copy_into(folder, "vipd.conf", CONFIG_DEFAULT_PATH))
		return NULL;
	if (get_int(get(status, "overlay"), "up") && !drain(socket))
		return NULL;
	if (unit_has_systemd() && !unit_do("stop"))
		return NULL;
	/* Remove the VIPs from the kernel. A failure is harmless, because the next vipd removes what is left. */
	(void)program_run(program_find_vipd(vipd), flush, NULL, NULL);
	if (!move_into(folder, "certificates", config->ingress_dir))
		return NULL;
	for (size_t i = 0; i < ARRAY_SIZE(cluster_files); i++)
		if (!move_into(folder, cluster_files[i], config->state_dir))
			return NULL;
	(void)unlink(config->key_file);
	return STEAL(folder);
}
