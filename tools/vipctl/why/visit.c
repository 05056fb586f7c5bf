/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * vipctl why repeats what a browser does before its request: it resolves the site's name, and verifies the certificate.
 */
#include <errno.h>
#include <gnutls/x509.h>
#include <time.h>
#include <unistd.h>

#include "agent/base/sockaddr.h"
#include "agent/ingress/acme/certificate.h"
#include "tools/vipctl/answer.h"
#include "tools/vipctl/expose/exposure.h"
#include "tools/vipctl/trial_request.h"
#include "tools/vipctl/why/trials.h"
#include "tools/vipctl/why/visitor.h"

/* A router with NAT often drops what a host inside sends to its public address, so the wait for that is short. */
#define FRONT_SECONDS 1
#define FIX_CERTIFICATE \
	"vipctl expose lists the certificates; vipctl doctor --all names their faults"

/* ---- the name ---- */

static bool is_among(json_object *texts, const char *wanted)
{
	FOR_ITEMS (text, texts)
		if (str_equal(json_object_get_string(text), wanted))
			return true;
	return false;
}

/*
 * Tests whether an address that DNS gives for the site accepts connections, unless the HTTP test `request` already goes
 * there. That request usually goes to a node's private address, while visitors come by another interface.
 */
static void try_address(
	const char *host, const char *address, json_object *request, struct findings *found)
{
	bool is_tried = str_equal(address, get_text(request, "address", ""));
	AUTO_CLOSE int fd =
		is_tried ? -1 : visitor_connect(address, get_int(request, "port"), CONNECT_SECONDS);

	if (is_tried || fd >= 0)
		findings_add(found, SEVERITY_OK, NULL, NULL, "%s resolves to %s", host, address);
	else
		findings_add(found, errno == ENETUNREACH ? SEVERITY_NOTE : SEVERITY_WARNING, NULL,
			"try it from outside; if that fails too, check that node's firewall and "
			"public interface",
			"%s resolves to %s, to which this host gets no connection", host, address);
}

/*
 * Sends a visitor's request to the address in DNS, where a load balancer may stand in front of the pool. If that one
 * ends TLS and is not trusted, HAProxy redirects each request to HTTPS again. Other results say nothing about the pool.
 */
static void try_front(const char *address, json_object *request, struct findings *found)
{
	AUTO_FREE char *endpoint = join_endpoint(address, (int)get_int(request, "port")),
		       *text = NULL;
	const struct trial_request visit = {
		get_text(request, "url", ""), endpoint, .as_browser = true};
	int fd = visitor_connect(address, get_int(request, "port"), FRONT_SECONDS);

	if (fd < 0)
		return;
	close(fd);
	if (trial_request_send(&visit, &text) == TRIAL_CIRCLE)
		findings_add(found, SEVERITY_ERROR, NULL,
			"if that is a load balancer that ends TLS, let it set X-Forwarded-Proto, "
			"and " FIX_PROXIES,
			"by %s, the site redirects in a circle (%s)", address, text);
}

/*
 * Checks that DNS leads the host name to the load balancers that serve it. A wrong address is at most a warning,
 * because visitors may use another resolver.
 */
static void check_name(const char *host, json_object *request, struct findings *found)
{
	json_object *of_pool = get(request, "addresses");
	const char *first =
		str_or(json_object_get_string(json_object_array_get_idx(of_pool, 0)), "the pool");
	AUTO_FREE char *fix =
		xasprintf("let its DNS record point to %s, unless a CDN, a load balancer "
			  "or NAT stands in front",
			first);
	const struct addrinfo *list;
	int error = visitor_look_up(host, &list);
	char front[IP_ADDR_STRLEN] = "";

	found->check = "dns";
	if (error == EAI_NONAME || error == EAI_NODATA)
		findings_add(found, SEVERITY_WARNING, NULL, fix, "%s has no address in DNS", host);
	else if (error)
		findings_add(found, SEVERITY_NOTE, NULL, NULL,
			"this host's resolver does not say where %s leads", host);
	for (; list; list = list->ai_next) {
		const struct ip_addr address = sockaddr_address(list->ai_addr);
		char text[IP_ADDR_STRLEN];

		if (is_among(of_pool, ip_addr_format(&address, text)))
			try_address(host, text, request, found);
		else
			findings_add(found, SEVERITY_WARNING, NULL, fix,
				"%s resolves to %s, which is no address of its pool or of a node "
				"that is up and runs it",
				host, text);
		if (!*front && !str_equal(text, get_text(request, "address", "")))
			ip_addr_format(&address, front);
	}
	if (*front)
		try_front(front, request, found);
}

/* ---- the certificate ---- */

/*
 * Adds a finding on whether browsers accept the certificate. The names and dates of an untrusted self-signed one are
 * not checked: it is either vipd's placeholder or the operator's choice.
 */
static void judge_certificate(
	gnutls_x509_crt_t c, bool is_trusted, const char *host, struct findings *found)
{
	time_t from = gnutls_x509_crt_get_activation_time(c),
	       until = gnutls_x509_crt_get_expiration_time(c);
	AUTO_FREE char *begin = certificate_say_date("", from),
		       *end = certificate_say_date("", until);

	if (!is_trusted && gnutls_x509_crt_check_issuer(c, c))
		findings_add(found, SEVERITY_WARNING, NULL, FIX_CERTIFICATE,
			"the certificate is self-signed, so browsers refuse it");
	else if (until < time(NULL) || from > time(NULL))
		findings_add(found, SEVERITY_ERROR, NULL, FIX_CERTIFICATE,
			"the certificate is valid only from %s to %s", begin, end);
	else if (!gnutls_x509_crt_check_hostname(c, host))
		findings_add(found, SEVERITY_ERROR, NULL, FIX_CERTIFICATE,
			"the certificate that visitors get is not for %s", host);
	else if (!is_trusted)
		findings_add(found, SEVERITY_WARNING, NULL,
			"none needed for a private authority; otherwise add the issuer's chain to "
			"the file",
			"this host does not trust the certificate's issuer");
	else
		findings_add(
			found, SEVERITY_OK, NULL, NULL, "the certificate is trusted until %s", end);
}

static void check_certificate(json_object *request, const char *site, struct findings *found)
{
	AUTO_FREE char *host = visitor_host(site);
	AUTO_CLOSE int fd = visitor_connect(
		get_text(request, "address", ""), get_int(request, "port"), HANDSHAKE_SECONDS);
	struct shown_certificate shown;
	bool is_trusted = false;

	found->check = "https";
	if (!visitor_get_certificate(fd, site, HANDSHAKE_SECONDS, &shown, &is_trusted)) {
		findings_add(found, SEVERITY_NOTE, NULL, NULL,
			"this host gets no certificate to verify");
		return;
	}
	judge_certificate(shown.certificate, is_trusted, host, found);
	gnutls_x509_crt_deinit(shown.certificate);
}

void why_try_visit(json_object *o, struct findings *found)
{
	json_object *request = get(o, "request");
	const char *site = get_text(request, "host", NULL);

	if (!site || !get_bool(o, "ok") || found->worst == SEVERITY_ERROR)
		return;
	if (*site != '*' && get_length(get(request, "addresses")))
		check_name(site, request, found);
	if (str_starts_with(get_text(request, "url", ""), "https:"))
		check_certificate(request, site, found);
}
