/* SPDX-License-Identifier: GPL-2.0-or-later */
/* vipctl doctor checks whether vipd keeps dcos-net, the name server of DC/OS, from starting. */
#include <arpa/inet.h>

#include "tools/vipctl/doctor/facts.h"

/*
 * Returns whether a TCP socket listens at port 53 of `address`. /proc/net/tcp prints an address as a hex number in the
 * host's byte order, and the state LISTEN as 0A.
 */
static bool has_name_server_at(const struct facts *f, const char *address)
{
	AUTO_FREE char *columns = xasprintf(" %08X:0035 00000000:0000 0A ", inet_addr(address));

	return strstr(str_or(f->texts[FACT_TCP], ""), columns) != NULL;
}

/*
 * Returns whether dcos-net's name server binds every address of the host. Its configuration file is preferred to its
 * sockets, because the file is also there while dcos-net fails to start.
 */
static bool listens_everywhere(const struct facts *f)
{
	const char *settings = f->texts[FACT_DCOS_DNS];

	if (settings)
		return !strstr(settings, "\"bind_interface\"") && !strstr(settings, "\"bind_ips\"");
	return has_name_server_at(f, "198.51.100.1") && has_name_server_at(f, "127.0.0.1");
}

void check_dcos_names(const struct facts *f, struct findings *out)
{
	if (f->is_dcos && f->texts[FACT_RESOLVED] && listens_everywhere(f) &&
		str_equal(facts_config(f, "resolved", "yes"), "yes"))
		findings_add(out, SEVERITY_ERROR,
			"dcos-net listens at every address, and systemd-resolved runs",
			"set resolved = no in vipd.conf, and restart vipd",
			"dcos-net cannot start while %s has the address that vipd adds for "
			"systemd-resolved",
			facts_config(f, "device", "vipd0"));
}
