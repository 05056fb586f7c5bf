/* SPDX-License-Identifier: GPL-2.0-or-later */
/* To see whether a node has a certificate, vipctl makes a TLS handshake like a client. That works with all releases. */
#include "tools/vipctl/expose/wait.h"

#include <stdio.h>

#include "agent/base/prefix.h"
#include "agent/base/util.h"
#include "agent/ingress/pool/pool.h"
#include "agent/ingress/pool/report.h"
#include "gossip/gossip.h"
#include "tools/vipctl/answer.h"
#include "tools/vipctl/client.h"
#include "tools/vipctl/distance.h"
#include "tools/vipctl/expose/remarks.h"
#include "tools/vipctl/pool_state.h"
#include "tools/vipctl/trial_request.h"
#include "tools/vipctl/why/visitor.h"

/*
 * How long to wait for a node to take the pool's floating address. A node reports an address conflict after 1.3 s, but
 * a hosting provider may need some seconds to move the address.
 */
#define ADDRESS_PATIENCE (15 * NSEC_PER_SEC)
/* How long to wait for a certificate. An ACME order takes some seconds, and may have to wait for another one. */
#define CERTIFICATE_PATIENCE (90 * NSEC_PER_SEC)
/* The wait for a certificate ends early if a node answers no TLS handshake for this long. */
#define SILENCE (10 * NSEC_PER_SEC)
/* How long to retry a request to a new site. HAProxy checks a new backend within 2 s. */
#define ANSWER_PATIENCE (3 * NSEC_PER_SEC)
/* The timeout for connecting, and that for the TLS handshake. It allows three slow round trips. */
#define PROBE_SECONDS ((int)(3 * GOSSIP_ANSWER_TIME / NSEC_PER_SEC))
#define INTERVAL_US 200000

/*
 * Asks vipd for a pool, which the caller releases. If vipd does not answer or the pool is gone, prints that and returns
 * NULL.
 */
static json_object *ask_pool(const struct options *o, const char *name)
{
	AUTO_JSON json_object *pools = NULL;
	json_object *pool;

	if (ask_pools(o, true, &pools) != 0)
		return NULL;
	pool = json_object_get(find_pool(pools, name));
	if (!pool)
		tell_lines("somebody has just deleted pool %s", name);
	return pool;
}

/* ---- nodes ---- */

char *expose_nodes(json_object *pool, const char *key)
{
	char *text;
	size_t n;
	FILE *out = xopen_memstream(&text, &n);

	FOR_ITEMS (instance, get(pool, "instances")) {
		const char *address = get_text(instance, key, "-");

		if (!*address || strcmp(address, "-") == 0)
			address = get_text(instance, "address", "?");
		if (does_run(instance))
			fprintf(out, "%s%s", ftell(out) ? ", " : "", address);
	}
	fclose(out);
	return text;
}

/*
 * Returns the address at `key` in the pool's document, in canonical form without a prefix length; "" if there is none.
 */
static const char *address_at(json_object *pool, const char *key, char buf[static IP_ADDR_STRLEN])
{
	struct prefix p;

	if (prefix_parse(get_text(get(pool, "document"), key, ""), &p) < 0)
		return "";
	return ip_addr_format(&p.address, buf);
}

char *expose_destination(json_object *pool)
{
	char buf[IP_ADDR_STRLEN], buf6[IP_ADDR_STRLEN];
	const char *address = address_at(pool, "address", buf);
	const char *address6 = address_at(pool, "address6", buf6);

	if (*address6)
		return xasprintf("%s and %s", address, address6);
	return *address ? xstrdup(address) : expose_nodes(pool, "external");
}

/* ---- the address ---- */

static bool holds(const struct address_report *a, const char *address)
{
	char text[IP_ADDR_STRLEN];

	return a->holds.family && str_equal(ip_addr_format(&a->holds, text), address);
}

/*
 * Returns whether clients can use the pool's floating address number `which`, or no node should have that address.
 * Otherwise *ret_error is the reason that a node reports, or NULL.
 */
static bool has_address(json_object *pool, size_t which, const char **ret_error)
{
	char buf[IP_ADDR_STRLEN];
	const char *address = address_at(pool, pool_address_names[which], buf);

	*ret_error = NULL;
	FOR_ITEMS (instance, get(pool, "instances")) {
		const struct address_report a = pool_report_read(instance).addresses[which];

		if (holds(&a, address)) {
			*ret_error = a.error;
			return !a.error && a.since;
		}
		if (a.error)
			*ret_error = a.error;
	}
	return !*address || !count_running(pool, 0);
}

static void tell_address(json_object *pool, size_t which, const char *error)
{
	char buf[IP_ADDR_STRLEN];
	const char *address = address_at(pool, pool_address_names[which], buf);

	if (error)
		tell_lines(
			"warning: no public node has the address %s: %s\n"
			"Choose a free address, or remove that cause. A node takes this one when "
			"it can.",
			address, error);
	else
		tell_lines(
			"warning: no public node has the address %s yet; see vipctl pool status %s",
			address, get_text(pool, "name", "?"));
}

static bool wait_address(const struct options *o, const char *name, size_t which)
{
	nsec_t deadline = now_ns() + ADDRESS_PATIENCE;
	bool has = false, over = false;
	json_object *pool;

	while (!over && (pool = ask_pool(o, name))) {
		const char *error;

		has = has_address(pool, which, &error);
		over = has || error || distance_is_overdue(o->socket, deadline);
		if (!over)
			usleep(INTERVAL_US);
		else if (!has)
			tell_address(pool, which, error);
		json_object_put(pool);
	}
	return has;
}

bool expose_wait_address(const struct options *o, const char *name)
{
	return wait_address(o, name, 0) && wait_address(o, name, 1);
}

/* ---- the certificate ---- */

/* Whether a node serves a site's certificate, ordered from best to worst. */
enum certificate_state {
	CERTIFICATE_SERVED,
	CERTIFICATE_NO_ANSWER,
	CERTIFICATE_AWAITED,
	CERTIFICATE_REFUSED,
	CERTIFICATE_UNFIT,
	CERTIFICATE_NO_TERMS,
};

/*
 * Tests by a TLS handshake whether `node` serves a certificate for `host`. Only the name is verified, because this
 * machine need not trust the CA. A self-signed certificate counts only if the operator has supplied it (`is_own`): the
 * placeholder that a node serves at first has the node's name, which can also be the site's.
 */
static enum certificate_state shake_hands(const char *node, const char *host, bool is_own)
{
	AUTO_CLOSE int fd = visitor_connect(node, 443, PROBE_SECONDS);
	AUTO_FREE char *name = visitor_host(host);
	struct shown_certificate shown;
	bool is_served;

	if (!visitor_get_certificate(fd, host, PROBE_SECONDS, &shown, NULL))
		return CERTIFICATE_NO_ANSWER;
	is_served = gnutls_x509_crt_check_hostname(shown.certificate, name) &&
		    (is_own || !gnutls_x509_crt_check_issuer(shown.certificate, shown.certificate));
	gnutls_x509_crt_deinit(shown.certificate);
	return is_served ? CERTIFICATE_SERVED : CERTIFICATE_AWAITED;
}

/*
 * Returns why the node's last order of a certificate for `host` has failed, or NULL if it has not. The key
 * "certificates" has the first failure, as "HOST: reason".
 */
static const char *refusal_of(json_object *instance, const char *host)
{
	const struct pool_report report = pool_report_read(instance);
	const char *first = str_or(report.certificates, "");
	size_t n = strlen(host);

	if (strncmp(first, host, n) == 0 && strncmp(first + n, ": ", 2) == 0)
		return first + n + 2;
	return get_text(report.certificate_errors, host, NULL);
}

/*
 * Returns the certificate file that the operator has set for the host, as "$SECRETS/FILE", or NULL if vipd orders the
 * certificate from a CA. The caller frees the text.
 */
static char *own_certificate_of(json_object *pool, const char *host)
{
	const char *text = json_object_to_json_string(get(pool, "document"));
	AUTO_FREE char *error = NULL;
	struct pool *p = pool_parse(text, strlen(text), &error);
	const char *name = p ? pool_site_certificate(p, host) : NULL;
	char *copy = name ? xstrdup(name) : NULL;

	pool_free(p);
	return copy;
}

/* Returns "PATH: reason" if the node reports the certificate file `own` as unusable, or NULL. The caller frees it. */
static char *flaw_of(json_object *instance, const char *own)
{
	json_object *unfit = pool_report_read(instance).faults.unfit;

	if (!unfit)
		return NULL;
	json_object_object_foreach(unfit, path, why)
	{
		if (str_ends_with(path, strchr(own, '/')))
			return xasprintf("%s: %s", path, json_object_get_string(why));
	}
	return NULL;
}

/* Returns whether a node serves the certificate file `own` that the operator has supplied; it may be self-signed. */
static enum certificate_state state_of_own(json_object *instance, const char *host, const char *own)
{
	const struct pool_report report = pool_report_read(instance);
	AUTO_FREE char *flaw = flaw_of(instance, own);

	if (flaw && !pool_report_file_fits(&report, host))
		return CERTIFICATE_UNFIT;
	return shake_hands(get_text(instance, "address", "?"), host, true);
}

static enum certificate_state state_of(json_object *instance, const char *host, const char *own)
{
	enum certificate_state state;

	if (!does_run(instance))
		return CERTIFICATE_SERVED;
	if (own)
		return state_of_own(instance, host, own);
	if (pool_report_read(instance).no_authority)
		return CERTIFICATE_NO_TERMS;
	state = shake_hands(get_text(instance, "address", "?"), host, false);
	if (state != CERTIFICATE_SERVED && refusal_of(instance, host))
		return CERTIFICATE_REFUSED;
	return state;
}

static void tell_certificate(
	json_object *pool, json_object *instance, const char *host, enum certificate_state state)
{
	const char *node = get_text(instance, "host", "?");
	AUTO_FREE char *destination = expose_destination(pool),
		       *own = own_certificate_of(pool, host);
	AUTO_FREE char *flaw = own ? flaw_of(instance, own) : NULL;

	switch (state) {
	case CERTIFICATE_SERVED:
		break;
	case CERTIFICATE_NO_ANSWER:
		tell_lines("%s completes no TLS handshake with this node at port 443, so its "
			   "certificate is not known.\nIt may only be busy. vipctl why https://%s "
			   "tries the port again.",
			node, host);
		break;
	case CERTIFICATE_AWAITED:
		tell_lines("%s has no certificate for %s yet. vipd keeps trying; see vipctl "
			   "pool status %s",
			node, host, get_text(pool, "name", "?"));
		break;
	case CERTIFICATE_REFUSED:
		tell_lines(
			"%s got no certificate for %s: %s\nDNS must point the name to %s, "
			"and the authority must reach port 80 there.\nvipd keeps trying. To try at "
			"once: vipctl pool renew %s",
			node, host, refusal_of(instance, host), destination, host);
		break;
	case CERTIFICATE_UNFIT:
		tell_lines("on %s, %s\nPut a certificate for %s and its key there; vipd then loads "
			   "it. A certificate that the name had stays until then.",
			node, str_or(flaw, "?"), host);
		break;
	case CERTIFICATE_NO_TERMS:
		tell_lines("%s serves %s with a self-signed certificate, which browsers "
			   "refuse.\nAccept the terms of the certificate authority on that node: "
			   "vipctl join --accept-terms",
			node, host);
		break;
	}
}

/*
 * Returns the worst state of the host's certificate among the pool's nodes. If that is `hopeless` or worse, it also
 * prints a message for each node in that state.
 */
static enum certificate_state check_certificates(
	json_object *pool, const char *host, enum certificate_state hopeless)
{
	json_object *instances = get(pool, "instances");
	size_t n = get_length(instances);
	AUTO_FREE enum certificate_state *states = xcalloc(n + 1, sizeof(*states));
	AUTO_FREE char *own = own_certificate_of(pool, host);
	enum certificate_state worst = CERTIFICATE_SERVED;

	for (size_t i = 0; i < n; i++) {
		states[i] = state_of(json_object_array_get_idx(instances, i), host, own);
		worst = states[i] > worst ? states[i] : worst;
	}
	for (size_t i = 0; i < n && worst >= hopeless; i++)
		if (states[i] == worst)
			tell_certificate(
				pool, json_object_array_get_idx(instances, i), host, worst);
	return worst;
}

bool expose_wait_certificate(const struct options *o, const char *name, const char *host)
{
	nsec_t end = now_ns() + CERTIFICATE_PATIENCE, deadline = now_ns() + SILENCE;
	json_object *pool;

	while ((pool = ask_pool(o, name))) {
		enum certificate_state hopeless =
			now_ns() > deadline ? CERTIFICATE_NO_ANSWER : CERTIFICATE_REFUSED;
		enum certificate_state worst = check_certificates(pool, host, hopeless);

		json_object_put(pool);
		if (worst == CERTIFICATE_SERVED || worst >= hopeless)
			return worst == CERTIFICATE_SERVED;
		if (worst == CERTIFICATE_AWAITED)
			deadline = now_ns() + SILENCE < end ? now_ns() + SILENCE : end;
		usleep(INTERVAL_US);
	}
	return false;
}

/* ---- the backend ---- */

/*
 * Sends the test request directly to the VIP's backends until one answers. This is for a site that this node may not or
 * cannot reach through HAProxy.
 */
static enum trial_outcome ask_backends(
	const struct options *o, const struct entrance *e, char **ret_text)
{
	AUTO_JSON json_object *vip = ask_pool_vip(o, e->vip);
	AUTO_FREE char *url = xasprintf(
		"http%s://%s%s", e->options.backend_tls ? "s" : "", e->host, str_or(e->path, "/"));
	enum trial_outcome outcome = TRIAL_FAILED;
	json_object *list = get(vip, "backends");

	free(*ret_text);
	*ret_text = xstrdup("it has no usable backend");
	for (size_t i = 0; i < get_length(list) && outcome != TRIAL_ANSWERED; i++) {
		const char *backend = json_object_get_string(json_object_array_get_idx(list, i));

		free(*ret_text);
		outcome = trial_request_send(&(struct trial_request){url, backend, e->options.grpc,
						     .allowance = distance_allowance(o->socket)},
			ret_text);
	}
	return outcome;
}

/* Returns whether vipd finds no fault on the way to the URL's servers, which includes HAProxy's checks of them. */
static bool seems_to_work(const struct options *o, const char *url)
{
	AUTO_JSON json_object *list = client_get(o->socket, "/v1/why?q=", url);

	return get_length(list) > 0 && get_bool(json_object_array_get_idx(list, 0), "ok");
}

/*
 * Sends one test request to the site through HAProxy, or to its backends if this node is kept out. *ret_text says what
 * has happened; the caller frees it.
 */
static enum trial_outcome ask_site(const struct options *o, json_object *pool,
	const struct entrance *e, const char *url, char **ret_text)
{
	AUTO_FREE char *nodes = expose_nodes(pool, "address");
	AUTO_FREE char *node = xstrndup(nodes, strcspn(nodes, ",")),
		       *port = join_endpoint(str_or(e->options.at[0], node), 443);
	enum trial_outcome outcome = trial_request_send(
		&(struct trial_request){url, port, e->options.grpc,
			.allowance = distance_allowance(o->socket), .user = e->options.login.user,
			.password = e->options.login.password},
		ret_text);
	bool is_denied = outcome == TRIAL_REFUSED || outcome == TRIAL_LOGIN;

	/* Ask the backends instead if HAProxy denies this node, or the site's own address cannot be reached here. */
	if (is_denied || (outcome == TRIAL_UNREACHED && e->options.at[0]))
		outcome = ask_backends(o, e, ret_text);
	/* A firewall may admit only the public nodes. Undoing the change for that would open the site again. */
	if (is_denied && outcome == TRIAL_UNREACHED && seems_to_work(o, url))
		return TRIAL_ANSWERED;
	return outcome;
}

static void tell_authority(const struct options *o, const char *name, const char *file)
{
	AUTO_JSON json_object *pool = ask_pool(o, name);
	AUTO_FREE char *end = xasprintf("/%s", file);

	FOR_ITEMS (instance, get(pool, "instances")) {
		AUTO_FREE char *flaw = flaw_of(instance, end);

		if (flaw)
			tell_lines("on %s, %s", get_text(instance, "host", "?"), flaw);
	}
}

static const char *hint_of(const struct entrance_options *o)
{
	return o->backend_tls ? "Its certificate must have the name of --backend-tls, and a "
				"signature of --backend-ca or of the system's authorities."
			      : "A backend that speaks HTTPS needs --backend-tls=NAME, and one "
				"that speaks gRPC needs --grpc.";
}

/* Repeats ask_site() until the site answers or `patience` is over. Returns whether the site has answered. */
static bool answers_within(const struct options *o, json_object *pool, const struct entrance *e,
	const char *url, nsec_t patience, char **ret_text)
{
	nsec_t deadline = now_ns() + patience;

	while (ask_site(o, pool, e, url, ret_text) != TRIAL_ANSWERED) {
		if (!patience || distance_is_overdue(o->socket, deadline))
			return false;
		free(STEAL(*ret_text));
		usleep(INTERVAL_US);
	}
	return true;
}

bool expose_wait_answer(
	const struct options *o, json_object *pool, const struct entrance *e, const char *url)
{
	AUTO_FREE char *text = NULL;

	if (answers_within(o, pool, e, url, ANSWER_PATIENCE, &text))
		return true;
	tell_lines("%s is set up, but %s has not answered a request (%s).", url, e->vip, text);
	if (!remark_cause(o, e->vip))
		tell_lines("%s", hint_of(&e->options));
	tell_lines("vipctl why %s follows the request.", url);
	if (e->options.backend_ca)
		tell_authority(o, get_text(pool, "name", "?"), e->options.backend_ca);
	return false;
}

/* ---- what works before and after a change ---- */

unsigned int expose_find_working(const struct options *o, json_object *pool,
	const struct entrance *e, unsigned int wanted, bool patient)
{
	CLEANUP(exposure_done) struct exposure x = {0};
	AUTO_FREE char *url = xasprintf("https://%s%s", e->host, str_or(e->path, "")), *text = NULL;
	const struct entrance *found;
	struct entrance site;
	unsigned int working = 0;
	char buf[IP_ADDR_STRLEN];

	FOR_ITEMS (instance, get(pool, "instances")) {
		const struct address_report a = pool_report_read(instance).addresses[0];

		working |= does_run(instance) ? WORKING_POOL : 0;
		if (!a.error && holds(&a, address_at(pool, "address", buf)))
			working |= WORKING_ADDRESS;
	}
	(void)exposure_read(get(pool, "document"), &x);
	found = exposure_find(&x, e) ? exposure_find(&x, e) : exposure_find_above(&x, e);
	if (!found)
		return working & wanted;
	site = *found;
	site.options.login.password = e->options.login.password;
	/*
	 * Test a site that is bound to an address only while a node holds that address; else another machine might
	 * answer.
	 */
	if (wanted & WORKING_SITE && !site.port &&
		working & (site.options.at[0] ? WORKING_ADDRESS : WORKING_POOL) &&
		(site.redirect ||
			answers_within(o, pool, &site, url, patient ? ANSWER_PATIENCE : 0, &text)))
		working |= WORKING_SITE;
	return working & wanted;
}
