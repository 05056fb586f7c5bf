/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "bridges.h"

#include <errno.h>
#include <fnmatch.h>
#include <glob.h>
#include <net/if.h>
#include <stdio.h>
#include <string.h>

#define SETTINGS "/proc/sys/net/ipv4/conf/"

const char bridges_of_guests[][BRIDGE_NAME_SIZE] = {"docker*", "br-????????????", "podman*", "cni*",
	"nomad", "virbr*", "lxcbr*", "lxdbr*", "incusbr*", ""};

bool bridges_is_of_guests(const char *name)
{
	/* Docker names a bridge by its network's id. */
	if (strncmp(name, "br-", 3) == 0 && name[3 + strspn(name + 3, "0123456789abcdef")])
		return false;
	for (size_t i = 0; *bridges_of_guests[i]; i++)
		if (fnmatch(bridges_of_guests[i], name, 0) == 0)
			return true;
	return false;
}

static void insert(struct bridges *b, const struct bridge *bridge)
{
	size_t at = 0;

	while (at < b->n && strcmp(b->list[at].name, bridge->name) < 0)
		at++;
	if (at == b->n || strcmp(b->list[at].name, bridge->name) != 0) {
		if (b->n == BRIDGES_MAX)
			return;
		memmove(&b->list[at + 1], &b->list[at], (b->n++ - at) * sizeof(*b->list));
	}
	b->list[at] = *bridge;
}

void bridges_add(struct bridges *b, const char *name, size_t length)
{
	struct bridge bridge = {0};

	length = strnlen(name, length);
	if (length >= sizeof(bridge.name))
		return;
	memcpy(bridge.name, name, length);
	bridge.index = if_nametoindex(bridge.name);
	if (bridge.index)
		insert(b, &bridge);
}

static bool is_off(const char *path)
{
	FILE *f = fopen(path, "re");
	bool off = f && fgetc(f) == '0';

	if (f)
		fclose(f);
	return off;
}

/*
 * Only the name shows that a bridge is Podman's, so one that was given another name is missed. Other interfaces that do
 * not forward may well have clients of VIPs, such as a laptop's tunnel. podman0 is of the default network.
 */
void bridges_add_podman(struct bridges *b)
{
	glob_t found = {0};

	(void)glob(SETTINGS "podman[1-9]*/forwarding", GLOB_NOSORT, NULL, &found);
	for (size_t i = 0; i < found.gl_pathc; i++) {
		const char *name = found.gl_pathv[i] + strlen(SETTINGS);

		if (is_off(found.gl_pathv[i]))
			bridges_add(b, name, strcspn(name, "/"));
	}
	globfree(&found);
}

bool bridges_find_guests(struct bridges *lookalikes)
{
	glob_t found = {0};
	bool any = glob(SETTINGS "*", GLOB_NOSORT, NULL, &found) != 0;

	for (size_t i = 0; i < found.gl_pathc; i++) {
		const char *name = found.gl_pathv[i] + strlen(SETTINGS);

		if (bridges_is_of_guests(name))
			any = true;
		else if (fnmatch("br-*", name, 0) == 0)
			bridges_add(lookalikes, name, strlen(name));
	}
	globfree(&found);
	return any;
}

/* A look-up that fails for lack of descriptors or memory must not open a network, so only ENODEV counts. */
static bool exists(const struct bridge *bridge)
{
	unsigned int index = if_nametoindex(bridge->name);

	return index ? index == bridge->index : errno != ENODEV;
}

void bridges_update(struct bridges *b, const struct bridges *more)
{
	size_t n = 0;

	for (size_t i = 0; i < b->n; i++)
		if (exists(&b->list[i]))
			b->list[n++] = b->list[i];
	b->n = n;
	for (size_t i = 0; more && i < more->n; i++)
		if (exists(&more->list[i]))
			insert(b, &more->list[i]);
}

bool bridges_equal(const struct bridges *a, const struct bridges *b)
{
	return a->n == b->n && memcmp(a->list, b->list, a->n * sizeof(*a->list)) == 0;
}

/* Docker 28 and earlier have the first name. */
bool bridges_is_docker_chain(const char *chain)
{
	return strcmp(chain, "DOCKER-ISOLATION-STAGE-1") == 0 ||
	       strcmp(chain, "DOCKER-INTERNAL") == 0;
}
