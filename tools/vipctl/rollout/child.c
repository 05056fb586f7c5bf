/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "tools/vipctl/rollout/child.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <spawn.h>
#include <stdarg.h>
#include <sys/mman.h>
#include <sys/wait.h>

#include "tools/vipctl/rollout/traffic.h"

constexpr useconds_t LOOK_EVERY_US = 5000;

void words_add(json_object *words, const char *word)
{
	json_object_array_add(words, json_object_new_string(word));
}

void words_add_all(json_object *words, json_object *more)
{
	FOR_ITEMS (word, more)
		json_object_array_add(words, json_object_get(word));
}

json_object *words_new(json_object *first, ...)
{
	json_object *words = json_object_new_array();
	va_list args;

	words_add_all(words, first);
	va_start(args, first);
	for (const char *word; (word = va_arg(args, const char *));)
		words_add(words, word);
	va_end(args);
	return words;
}

static int spawn(json_object *words, int out, int errors, pid_t *ret)
{
	AUTO_FREE const char **argv = xcalloc(length_of(words) + 1, sizeof(*argv));
	posix_spawn_file_actions_t actions;
	posix_spawnattr_t attributes;
	int r;

	for (size_t i = 0; i < length_of(words); i++)
		argv[i] = json_object_get_string(json_object_array_get_idx(words, i));
	posix_spawnattr_init(&attributes);
	posix_spawnattr_setflags(&attributes, POSIX_SPAWN_SETSID);
	posix_spawn_file_actions_init(&actions);
	posix_spawn_file_actions_addopen(&actions, STDIN_FILENO, "/dev/null", O_RDONLY, 0);
	posix_spawn_file_actions_adddup2(&actions, out, STDOUT_FILENO);
	posix_spawn_file_actions_adddup2(&actions, errors, STDERR_FILENO);
	r = posix_spawnp(
		ret, str_or(argv[0], ""), &actions, &attributes, (char *const *)argv, environ);
	posix_spawn_file_actions_destroy(&actions);
	posix_spawnattr_destroy(&attributes);
	return r;
}

static bool await(struct rollout *r, pid_t pid, enum child_mode mode)
{
	bool is_told = false;
	int status = -1;

	while (waitpid(pid, &status, WNOHANG) == 0) {
		if (mode == CHILD_SHOWN && !is_told && !rollout_goes_on(r))
			is_told = kill(-pid, SIGTERM) == 0;
		traffic_renew_holds(r);
		usleep(LOOK_EVERY_US);
	}
	return status == 0;
}

static const char *content_of(int fd, struct arena *arena)
{
	const off_t size = lseek(fd, 0, SEEK_END);
	char *text = size > 0 ? arena_alloc(arena, (size_t)size + 1) : nullptr;

	return text && pread(fd, text, (size_t)size, 0) >= 0 ? text : "";
}

struct child_result child_run(struct rollout *r, json_object *words, enum child_mode mode)
{
	AUTO_CLOSE int out = memfd_create("output", MFD_CLOEXEC);
	AUTO_CLOSE int errors = memfd_create("errors", MFD_CLOEXEC);
	const bool is_shown = mode == CHILD_SHOWN;
	struct child_result result = {};
	pid_t pid;
	const int error = spawn(
		words, is_shown ? STDERR_FILENO : out, is_shown ? STDERR_FILENO : errors, &pid);

	json_object_put(words);
	if (error)
		return (struct child_result){false, "",
			arena_printf(r->arena, "cannot run docker: %s", strerror(error))};
	result.is_ok = await(r, pid, mode);
	result.output = content_of(out, r->arena);
	result.errors = content_of(errors, r->arena);
	return result;
}
