/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * vipctl why checks that it is really HAProxy that answers at a site's port. A NAT rule can divert the port to another
 * program while HAProxy still listens there. The certificate tells the two apart.
 */
#include <unistd.h>

#include "agent/base/sockaddr.h"
#include "tools/vipctl/answer.h"
#include "tools/vipctl/client.h"
#include "tools/vipctl/distance.h"
#include "tools/vipctl/why/trials.h"
#include "tools/vipctl/why/visitor.h"

/*
 * An unexpected certificate is blamed on another program at HAProxy's port only if it stays for this long. During a
 * renewal, HAProxy's certificate differs from the one that its node reports: the reload can wait for 3 s, and so can
 * the next report.
 */
#define RENEWAL_TIME (8 * NSEC_PER_SEC)

static json_object *expected_at(json_object *o, const char *address)
{
	return get(get(get(o, "request"), "certificates"), address);
}

static bool shows_another(json_object *o, const char *address)
{
	json_object *expected = expected_at(o, address);
	AUTO_CLOSE int fd = expected ? visitor_connect(address, get_int(get(o, "request"), "port"),
					       CONNECT_SECONDS)
				     : -1;
	struct shown_certificate shown;

	if (!visitor_get_certificate(
		    fd, get_text(expected, "site", ""), HANDSHAKE_SECONDS, &shown, NULL))
		return false;
	gnutls_x509_crt_deinit(shown.certificate);
	return !str_equal(shown.fingerprint, get_text(expected, "sha256", ""));
}

static bool still_shows_another(const char *socket, json_object *o, const char *address)
{
	AUTO_JSON json_object *list =
		client_get(socket, "/v1/why?q=", get_text(get(o, "request"), "url", ""));

	FOR_ITEMS (fresh, list)
		if (expected_at(fresh, address))
			return shows_another(fresh, address);
	return false;
}

static void check_address(
	const char *socket, json_object *o, const char *address, struct findings *found)
{
	nsec_t deadline;

	if (found->worst == SEVERITY_ERROR || !shows_another(o, address))
		return;
	deadline = now_ns() + RENEWAL_TIME;
	while (!distance_is_overdue(socket, deadline)) {
		sleep(1);
		if (!still_shows_another(socket, o, address))
			return;
	}
	found->check = "https";
	findings_add(found, SEVERITY_ERROR, NULL,
		"on that node, look for a NAT rule for this port, as k3s and Docker make them: nft "
		"list ruleset; iptables-save -t nat",
		"another program answers at port %" PRId64
		" of %s: its certificate is not that of HAProxy on %s",
		get_int(get(o, "request"), "port"), address,
		get_text(expected_at(o, address), "node", "?"));
}

void why_try_identity(const char *socket, json_object *o, struct findings *found)
{
	json_object *request = get(o, "request");
	const char *first = get_text(request, "address", ""), *host = get_text(request, "host", "");
	const struct addrinfo *list = NULL;

	if (!get(request, "certificates") || !get_bool(o, "ok"))
		return;
	check_address(socket, o, first, found);
	/* Also test the addresses that DNS gives to visitors, because a NAT rule may divert only those. */
	if (*host != '*')
		(void)visitor_look_up(host, &list);
	for (; list; list = list->ai_next) {
		const struct ip_addr address = sockaddr_address(list->ai_addr);
		char text[IP_ADDR_STRLEN];

		if (!str_equal(ip_addr_format(&address, text), first))
			check_address(socket, o, text, found);
	}
}
