/* SPDX-License-Identifier: GPL-2.0-or-later */
/* vipctl doctor looks for sysctls that harm VIPs. Most of them come from tuning the kernel for speed. */
#include <stdlib.h>

#include "tools/vipctl/answer.h"
#include "tools/vipctl/doctor/facts.h"

/*
 * Linux's default range of ephemeral ports begins here. vipctl doctor warns that a client may take a backend's port
 * only for lower ports, because higher ones are usually assigned at random, as by Docker.
 */
#define USUAL_LOWEST_PORT 32768
/*
 * vipctl doctor mentions a net.ipv4.tcp_challenge_ack_limit below this, because vipd needs those ACKs to reset
 * connections. The default was 1,000 before Linux 6.0, and is now unlimited.
 */
#define FEW_CHALLENGE_ACKS 10000

/* Returns whether `port` is in a list such as "8080,9000-9100". The list may be NULL. */
static bool is_reserved(const char *list, long port)
{
	for (char *end; list && *list >= '0' && *list <= '9'; list = end + (*end == ',')) {
		long first = strtol(list, &end, 10);
		long last = *end == '-' ? strtol(end + 1, &end, 10) : first;

		if (first <= port && port <= last)
			return true;
	}
	return false;
}

/*
 * Returns the port of a backend on this node that a client could get as its source port, because the ephemeral range
 * was extended down to `lowest`. Returns 0 if there is none.
 */
static long find_covered_port(const struct facts *f, long lowest)
{
	const char *own = get_main_address(get(f->status, "node"), "?");

	for (size_t i = 0; i < get_length(f->table); i++) {
		json_object *list = get(json_object_array_get_idx(f->table, i), "backends");

		FOR_ITEMS (b, list) {
			long port = (long)get_int(b, "port");

			if (port >= lowest && port < USUAL_LOWEST_PORT &&
				strcmp(get_text(b, "address", ""), own) == 0 &&
				!is_reserved(f->texts[FACT_RESERVED_PORTS], port))
				return port;
		}
	}
	return 0;
}

static long number_of(const struct facts *f, enum fact fact, long fallback)
{
	return f->texts[fact] ? strtol(f->texts[fact], NULL, 10) : fallback;
}

void check_tuning(const struct facts *f, struct findings *out)
{
	long port = find_covered_port(f, number_of(f, FACT_PORT_RANGE, USUAL_LOWEST_PORT));
	long n_acks = number_of(f, FACT_CHALLENGE_ACKS, FEW_CHALLENGE_ACKS);
	size_t before = get_length(out->list);

	if (number_of(f, FACT_ESTIMATION, 1) == 0)
		findings_add(out, SEVERITY_WARNING, "net.ipv4.vs.run_estimation is 0",
			"sysctl -w net.ipv4.vs.run_estimation=1, and remove it from /etc/sysctl.d/",
			"IPVS counts no traffic, so vipd shows no rates and does not notice "
			"unreachable backends");
	if (port)
		findings_add(out, SEVERITY_WARNING, "net.ipv4.ip_local_port_range covers it",
			"sysctl -w net.ipv4.ip_local_port_range=\"32768 60999\", or add the port "
			"to "
			"net.ipv4.ip_local_reserved_ports",
			"a client of this node can get the port %ld, and keep its backend from "
			"starting again",
			port);
	if (n_acks < FEW_CHALLENGE_ACKS)
		findings_add(out, SEVERITY_NOTE, NULL,
			"sysctl -w net.ipv4.tcp_challenge_ack_limit=2147483647, as since Linux 6.0",
			"if vipd cuts more than about %ld connections to this node at once, its "
			"servers "
			"are not told of all",
			n_acks);
	/* This is only a note, because most hosts have their addresses before Docker starts. */
	if (*facts_config(f, "docker", "") && number_of(f, FACT_NONLOCAL_BIND, 1) == 0)
		findings_add(out, SEVERITY_NOTE, "net.ipv4.ip_nonlocal_bind is 0",
			"sysctl -w net.ipv4.ip_nonlocal_bind=1, and add it to /etc/sysctl.d/ "
			"(docs/sources/docker.md)",
			"a container with -p ADDRESS::80 stays down after a boot if that address "
			"comes late, as with WireGuard or Tailscale");
	if (get_length(out->list) == before)
		findings_add(out, SEVERITY_OK, NULL, NULL,
			"no setting of the kernel is known to harm VIPs");
}
