/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "tools/vipctl/setup/neighbours.h"

#include <glob.h>

const char *neighbours_container_socket(void)
{
	static const char *const paths[] = {"/var/run/docker.sock", "/run/podman/podman.sock"};

	for (size_t i = 0; i < ARRAY_SIZE(paths); i++)
		if (access(paths[i], F_OK) == 0)
			return paths[i];
	return NULL;
}

/* Returns whether the name of some process begins with `name`. To match a whole name, end `name` with "\n". */
static bool runs(const char *name)
{
	glob_t names = {0};
	bool found = false;

	(void)glob("/proc/[0-9]*/comm", GLOB_NOSORT, NULL, &names);
	for (size_t i = 0; i < names.gl_pathc && !found; i++) {
		AUTO_FREE char *text = file_content(names.gl_pathv[i]);

		found = text && strncmp(text, name, strlen(name)) == 0;
	}
	globfree(&names);
	return found;
}

static void mention(struct findings *out, const char *program, const char *option)
{
	AUTO_FREE char *fix =
		xasprintf("if you want VIPs for its services: vipctl join %s", option);

	findings_add(out, SEVERITY_NOTE, NULL, fix,
		"%s runs on this host, and vipd does not ask it", program);
}

void neighbours_mention(const struct config *config, struct findings *out)
{
	const char *socket = neighbours_container_socket();

	if (socket && !*config->docker.at)
		mention(out, strstr(socket, "podman") ? "Podman" : "Docker", "--docker");
	if (!*config->nomad.at && runs("nomad\n"))
		mention(out, "Nomad", "--nomad");
	if (!*config->consul.at && runs("consul\n"))
		mention(out, "Consul", "--consul");
	if (config->source_kind == SOURCE_NONE && runs("mesos-"))
		mention(out, "Mesos", "--masters=http://MASTER:5050");
}
