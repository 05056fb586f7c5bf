/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * What vipd knows of its node's backends, without the rest of vipd:
 *
 *     watch-listeners tcp/10.0.0.5:31000/172.17.0.2:80 udp/10.0.0.5:53...
 *
 * Each has the address that others use, and, where it differs, the node's own. Prints a line for each state
 * when it begins: "tcp/10.0.0.5:31000 yes"; "... no, but 127.0.0.1" if its port is open there. Where a rule leads is
 * in lines like "tcp/10.0.0.5:31000/target 172.17.0.2:80"; "none" without a rule.
 */
#include <arpa/inet.h>
#include <stdio.h>

#include "agent/base/util.h"
#include "agent/readiness/ports/listeners.h"

static struct listener *last;
static size_t n_last;

static const char *const states[] = {
	[LISTENING_UNKNOWN] = "unknown",
	[LISTENING_YES] = "yes",
	[LISTENING_NO] = "no",
	[LISTENING_FULL] = "full",
};

static bool was_told(const struct listener *l)
{
	for (size_t i = 0; i < n_last; i++)
		if (listener_cmp(&last[i], l) == 0 && last[i].state == l->state)
			return true;
	return false;
}

static void tell(void *userdata)
{
	size_t n;
	const struct listener *list = listeners_list(*(struct listeners **)userdata, &n);
	char endpoint[ENDPOINT_STRLEN], address[IP_ADDR_STRLEN];

	for (size_t i = 0; i < n; i++) {
		const struct listener *l = &list[i];
		struct ip_addr a = listeners_find_loopback(
			*(struct listeners **)userdata, l->protocol, &l->address, l->port);

		printf("%s/%s/target ", l->protocol == IPPROTO_TCP ? "tcp" : "udp",
			endpoint_format(&l->address, l->port, endpoint));
		puts(l->target.port ? endpoint_format(&l->target.address, l->target.port, endpoint) : "none");
		if (!was_told(l))
			printf("%s/%s %s%s%s\n", l->protocol == IPPROTO_TCP ? "tcp" : "udp",
				endpoint_format(&l->address, l->port, endpoint), states[l->state],
				a.family ? ", but " : "",
				a.family ? ip_addr_format(&a, address) : "");
	}
	fflush(stdout);
	last = xrealloc(last, n + 1, sizeof(*last));
	memcpy(last, list, n * sizeof(*last));
	n_last = n;
}

/* "10.0.0.5:80" or "[fd00::5]:80", up to a "/" or the end, which is returned. */
static char *read_endpoint(char *text, struct ip_addr *ret, uint16_t *ret_port)
{
	char *end = text + strcspn(text, "/"), *next = *end ? end + 1 : end, *colon;

	*end = '\0';
	colon = strrchr(text, ':');
	if (!colon)
		exit(2);
	*colon = '\0';
	if (*text == '[') {
		text++;
		colon[-1] = '\0';
	}
	if (ip_addr_parse(text, ret) < 0)
		exit(2);
	*ret_port = (uint16_t)atoi(colon + 1);
	return next;
}

static struct own_backend read_backend(char *text)
{
	struct own_backend b = {.task = "task"};

	b.protocol = strncmp(text, "tcp/", 4) == 0 ? IPPROTO_TCP : IPPROTO_UDP;
	text = read_endpoint(text + 4, &b.address, &b.port);
	b.local_address = b.address;
	b.local_port = b.port;
	if (*text)
		text = read_endpoint(text, &b.local_address, &b.local_port);
	if (*text) /* what a runtime has told */
		read_endpoint(text, &b.container, &b.container_port);
	return b;
}

int main(int argc, char **argv)
{
	struct own_backend *list = xcalloc((size_t)argc, sizeof(*list));
	struct listeners *listeners;
	sd_event *loop;

	for (int i = 1; i < argc; i++)
		list[i - 1] = read_backend(argv[i]);
	if (sd_event_new(&loop) < 0)
		return 1;
	listeners = listeners_new(loop, NULL, tell, &listeners);
	listeners_watch(listeners, list, (size_t)argc - 1);
	tell(&listeners);
	return sd_event_loop(loop);
}
