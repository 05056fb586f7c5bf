/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "tools/vipctl/why/visitor.h"

#include <unistd.h>

#include "agent/base/sockaddr.h"
#include "agent/base/util.h"

#define LOOK_UP_SECONDS 2

char *visitor_host(const char *site)
{
	return *site == '*' ? xasprintf("vipctl%s", site + 1) : xstrdup(site);
}

/* The request is static, because the look-up may still run when vipctl ends. */
int visitor_look_up(const char *host, const struct addrinfo **ret)
{
	static const struct addrinfo hints = {.ai_socktype = SOCK_STREAM};
	static struct gaicb request = {.ar_request = &hints};
	static int refusal;
	int error;

	if (!request.ar_name) {
		request.ar_name = xstrdup(host);
		refusal = getaddrinfo_a(GAI_NOWAIT, (struct gaicb *[]){&request}, 1, NULL);
		if (!refusal)
			(void)gai_suspend((const struct gaicb *[]){&request}, 1,
				&(struct timespec){LOOK_UP_SECONDS});
	}
	error = refusal ?: gai_error(&request);
	*ret = error ? NULL : request.ar_result;
	return error;
}

int visitor_connect(const char *text, int64_t port, int seconds)
{
	const struct timeval patience = {seconds};
	struct sockaddr_storage peer;
	struct ip_addr address;
	socklen_t length;
	int fd;

	if (ip_addr_parse(text, &address) < 0)
		return -1;
	length = sockaddr_make(&address, (uint16_t)port, &peer);
	fd = socket(address.family, SOCK_STREAM | SOCK_CLOEXEC, 0);
	if (fd >= 0 && (setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &patience, sizeof(patience)) < 0 ||
			       connect(fd, (struct sockaddr *)&peer, length) < 0)) {
		close(fd);
		return -1;
	}
	return fd;
}

static bool shake_hands(gnutls_session_t session, struct shown_certificate *ret)
{
	unsigned int n = 0;
	const gnutls_datum_t *chain =
		gnutls_handshake(session) == 0 ? gnutls_certificate_get_peers(session, &n) : NULL;
	gnutls_x509_crt_t c;

	gnutls_x509_crt_init(&c);
	if (n == 0 || gnutls_x509_crt_import(c, chain, GNUTLS_X509_FMT_DER) != 0) {
		gnutls_x509_crt_deinit(c);
		return false;
	}
	ret->certificate = c;
	certificate_fingerprint(chain->data, chain->size, ret->fingerprint);
	return true;
}

bool visitor_get_certificate(
	int fd, const char *site, int seconds, struct shown_certificate *ret, bool *ret_is_trusted)
{
	const char *authorities = getenv("SSL_CERT_FILE");
	AUTO_FREE char *host = visitor_host(site);
	gnutls_certificate_credentials_t trust;
	gnutls_session_t session;
	unsigned int flaws = 0;
	bool is_shown;

	if (fd < 0)
		return false;
	if (gnutls_certificate_allocate_credentials(&trust) < 0 ||
		gnutls_init(&session, GNUTLS_CLIENT | GNUTLS_NO_SIGNAL) < 0)
		abort(); /* out of memory */
	if (ret_is_trusted && authorities)
		gnutls_certificate_set_x509_trust_file(trust, authorities, GNUTLS_X509_FMT_PEM);
	else if (ret_is_trusted)
		gnutls_certificate_set_x509_system_trust(trust);
	gnutls_set_default_priority(session);
	gnutls_credentials_set(session, GNUTLS_CRD_CERTIFICATE, trust);
	gnutls_server_name_set(session, GNUTLS_NAME_DNS, host, strlen(host));
	gnutls_handshake_set_timeout(session, (unsigned int)seconds * 1000);
	gnutls_transport_set_int(session, fd);
	is_shown = shake_hands(session, ret);
	if (is_shown && ret_is_trusted)
		*ret_is_trusted = gnutls_certificate_verify_peers2(session, &flaws) == 0 && !flaws;
	gnutls_deinit(session);
	gnutls_certificate_free_credentials(trust);
	return is_shown;
}
