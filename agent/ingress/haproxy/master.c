/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/ingress/haproxy/master.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>

#include "agent/base/shortage.h"
#include "agent/base/util.h"
#include "agent/ingress/haproxy/folder.h"
#include "agent/ingress/haproxy/reloads.h"
#include "agent/ingress/haproxy/runtime.h"

/* A new HAProxy answers after some 50 ms, with thousands of certificates after seconds. */
#define RELOAD_PATIENCE (8 * NSEC_PER_SEC)
#define RELOAD_POLL_US 5000
/* In a reload nobody answers for some milliseconds. After a crash systemd starts HAProxy again within this time, too. */
#define SILENCE_MAX (2 * NSEC_PER_SEC)

bool master_runs_structure(const struct haproxy_settings *settings, const char *structure)
{
	AUTO_FREE char *answer = runtime_ask(settings->socket, "show env " HAPROXY_STRUCTURE);
	AUTO_FREE char *expected = xasprintf(HAPROXY_STRUCTURE "=%s\n", structure);

	return answer && strncmp(answer, expected, strlen(expected)) == 0;
}

static bool answers(const struct haproxy_settings *settings)
{
	AUTO_FREE char *answer = runtime_ask(settings->socket, "show env " HAPROXY_STRUCTURE);

	return answer != NULL;
}

bool master_wait(const struct haproxy_settings *settings)
{
	nsec_t deadline = now_ns() + SILENCE_MAX;

	while (!answers(settings)) {
		if (now_ns() >= deadline)
			return false;
		usleep(RELOAD_POLL_US);
	}
	return true;
}

struct reload_counts {
	int all;
	int failed;   /* So many have failed since the last one that succeeded. */
	size_t n_old; /* So many old processes still run. */
};

/* Parses the master's answer to "show proc", and frees it. `all` is negative if there is no answer. */
static struct reload_counts count_reloads(char *answer)
{
	const char *master = answer ? strstr(answer, " master ") : NULL;
	struct reload_counts r = {-1, 0, reloads_count_old(str_or(answer, ""))};

	if (master)
		(void)sscanf(master, " master %d [failed: %d]", &r.all, &r.failed);
	free(answer);
	return r;
}

/* Returns the master's counts, in which `all` is -1 if it does not answer. For a moment after the last reload, the
 * master refuses connections. */
static struct reload_counts wait_for_master(const struct haproxy_settings *settings)
{
	nsec_t deadline = now_ns() + RELOAD_PATIENCE;
	struct reload_counts n;

	while ((n = count_reloads(runtime_ask(settings->master, "show proc"))).all < 0 &&
		now_ns() < deadline)
		usleep(RELOAD_POLL_US);
	return n;
}

/* Reloads HAProxy, which has reloaded `n_before` times so far, and waits a while for it to run `structure`. The master
 * of HAProxy 2.6 only counts failures, so one that cannot fork seems to refuse the configuration. */
static enum attempt reload(
	const struct haproxy_settings *settings, const char *structure, int n_before)
{
	nsec_t deadline = now_ns() + RELOAD_PATIENCE;
	struct reload_counts now;

	free(runtime_ask(settings->master, "reload"));
	while (now_ns() < deadline) {
		if (master_runs_structure(settings, structure))
			return ATTEMPT_SUCCEEDED;
		now = count_reloads(runtime_ask(settings->master, "show proc"));
		if (now.all > n_before && now.failed)
			return ATTEMPT_REFUSED;
		usleep(RELOAD_POLL_US);
	}
	return ATTEMPT_LATE;
}

/* Both folders exist from then on, or `config` alone. */
static int exchange(const char *fresh, const char *config)
{
	if (renameat2(AT_FDCWD, fresh, AT_FDCWD, config, RENAME_EXCHANGE) == 0 ||
		(errno == ENOENT && rename(fresh, config) == 0))
		return 0;
	return -errno;
}

int master_prepare(const struct haproxy_settings *settings, const char *fresh)
{
	AUTO_FREE char *config = xasprintf("%s/config", settings->folder);

	return exchange(fresh, config);
}

/* Removes or restores FOLDER/old if the reload has a result. */
static void settle_files(const struct haproxy_settings *settings, enum attempt attempt)
{
	AUTO_FREE char *config = xasprintf("%s/config", settings->folder);
	AUTO_FREE char *old = xasprintf("%s/old", settings->folder);

	if (attempt == ATTEMPT_SUCCEEDED ||
		(attempt == ATTEMPT_REFUSED && exchange(old, config) == 0))
		folder_remove(old);
}

struct reload_result master_reload(const struct haproxy_settings *settings, const char *fresh,
	const char *structure, struct cuts_hung *hung)
{
	AUTO_FREE char *config = xasprintf("%s/config", settings->folder);
	AUTO_FREE char *old = xasprintf("%s/old", settings->folder);
	const struct reload_counts before = wait_for_master(settings);
	struct reload_result result = {ATTEMPT_NONE};
	int r;

	if (before.all < 0)
		return (struct reload_result){.error = xstrdup("HAProxy does not reload")};
	result.n_old = before.n_old;
	if (hung && before.n_old >= RELOADS_OLD_MAX)
		cuts_make_room(settings->master, hung);
	/* In this order, the files that run are never in `fresh`, which the next vipd removes. */
	/* NOLINTNEXTLINE(readability-suspicious-call-argument): the folder is to be called `old` */
	r = rename(fresh, old) < 0 ? -errno : exchange(old, config);
	if (r < 0) {
		result.error = xasprintf("%s: %s", old, strerror(-r));
		return result;
	}
	result.attempt = reload(settings, structure, before.all);
	settle_files(settings, result.attempt);
	return result;
}

struct late_reload master_resume(const struct haproxy_settings *settings, bool silent)
{
	AUTO_FREE char *old = xasprintf("%s/old", settings->folder);
	AUTO_FREE char *path = xasprintf("%s/config/global.cfg", settings->folder), *global = NULL;
	struct late_reload late = {ATTEMPT_LATE};
	struct reload_counts counts;
	const char *line;

	if (silent || access(old, F_OK) < 0)
		return (struct late_reload){ATTEMPT_NONE};
	global = file_content(path);
	if (!global && shortage_is_error(errno))
		return late;
	line = strstr(str_or(global, ""), HAPROXY_STRUCTURE " ");
	if (line)
		(void)sscanf(line, HAPROXY_STRUCTURE " %32s", late.structure);
	counts = count_reloads(runtime_glance(settings->master, "show proc"));
	if (master_runs_structure(settings, late.structure))
		late.attempt = ATTEMPT_SUCCEEDED;
	else if (counts.failed || !line)
		late.attempt = ATTEMPT_REFUSED;
	else if (counts.all >=
		 0) /* The master is not busy, so it may never have got the command. */
		late.attempt = reload(settings, late.structure, counts.all);
	settle_files(settings, late.attempt);
	return late;
}
