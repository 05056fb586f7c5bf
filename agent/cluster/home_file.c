/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/cluster/home_file.h"

#define HEAD "vipd link 1"

static const struct state_format format = {.head = HEAD,
	.loss = "if vipd starts while the cluster's link is down, it may use another link"};

struct state_file *home_file_new(const char *state_dir)
{
	AUTO_FREE char *path = xasprintf("%s/link", state_dir);

	return state_file_new(&format, path);
}

struct node_home home_file_read(struct state_file *f)
{
	AUTO_CONTENT struct state_content c = {0};
	char address[IP_ADDR_STRLEN], toward[IP_ADDR_STRLEN];
	struct node_home home = {0};

	if (!state_file_read(f, &c))
		return home;
	if (sscanf(c.bytes, HEAD " %45s %45s %15s", address, toward, home.link) >= 2 &&
		ip_addr_parse(address, &home.address) == 0 &&
		(strcmp(toward, "-") == 0 || ip_addr_parse(toward, &home.toward) == 0))
		return home;
	state_file_set_aside(f);
	return (struct node_home){0};
}

static char *to_text(const struct node_home *home)
{
	char address[IP_ADDR_STRLEN], toward[IP_ADDR_STRLEN];

	if (!home->address.family)
		return xstrdup("");
	return xasprintf(HEAD "\n%s %s %s\n", ip_addr_format(&home->address, address),
		home->toward.family ? ip_addr_format(&home->toward, toward) : "-", home->link);
}

void home_file_update(
	struct state_file *f, const struct node_home *before, const struct node_home *now)
{
	AUTO_FREE char *old = to_text(before), *text = to_text(now);

	if (strcmp(old, text) != 0)
		state_file_save(f, STEAL(text));
}
