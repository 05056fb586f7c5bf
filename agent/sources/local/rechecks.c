/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/sources/local/rechecks.h"

#include "agent/base/array.h"
#include "agent/base/loop.h"

#define EVERY NSEC_PER_SEC
/* So many in a row are a hang. The first may be due to another pause. */
#define TIME_OUTS 2
#define ATTEMPTS_MAX 40
/* Each takes a socket. */
#define RECHECKS_MAX 200

struct recheck {
	struct rechecks *all;
	char *error, *check;
	struct attempt_target target;
	struct attempt *attempt;
	sd_event_source *timer;
	nsec_t began;
	unsigned int n_attempts, n_time_outs;
	enum recheck_result result;
	bool wanted;
};

struct rechecks {
	sd_event *loop;
	void (*changed)(void *userdata);
	void *userdata;
	size_t n;
	struct recheck **list;
};

/* --- errors, in the words of Go's libraries ------------------------------------ */

static const char *after(const char *text, const char *prefix)
{
	return text && str_starts_with(text, prefix) ? text + strlen(prefix) : NULL;
}

/* "10.0.0.1:8080", "[::1]" or "localhost". */
static bool parse_target(const char *text, size_t n, struct attempt_target *ret)
{
	AUTO_FREE char *given = xstrndup(text, n);
	const char *port = after(given, "localhost");
	AUTO_FREE char *host = xasprintf("%s%s", port ? "[::1]" : "", port ?: given);
	AUTO_FREE char *with_port = xasprintf("%s:80", host);

	*ret = (struct attempt_target){.n_addresses = port ? 2 : 1};
	if (port)
		(void)ip_addr_parse("127.0.0.1", &ret->addresses[0]);
	return endpoint_parse(host, &ret->addresses[!!port], &ret->port) == 0 ||
	       endpoint_parse(with_port, &ret->addresses[!!port], &ret->port) == 0;
}

/* The length of a word that ends with a quote, or with a colon and a space; 0: it does not. */
static size_t word_length(const char *text)
{
	size_t n = 0;

	while (text[n] > ' ' && text[n] <= '~' && text[n] != '"')
		n++;
	if (text[n] == '"')
		return n;
	return n && text[n] == ' ' && text[n - 1] == ':' ? n - 1 : 0;
}

char *recheck_parse(const char *error, struct attempt_target *ret)
{
	const char *text = after(error, "nomad: ") ?: error;
	const char *tcp = after(text, "dial tcp ");
	const char *url = after(text, "Get ") ?: after(text, "Head ");
	const char *host = after(url, "http://") ?: after(url, "\"http://");
	size_t n, n_host;

	if (tcp)
		return parse_target(tcp, word_length(tcp), ret) ? xstrdup("tcp") : NULL;
	if (!host)
		return NULL;
	n = word_length(host);
	for (n_host = 0; n_host < n && !strchr("/?", host[n_host]);)
		n_host++;
	if (!parse_target(host, n_host, ret))
		return NULL;
	return xasprintf(
		"http:%s%.*s", host[n_host] == '/' ? "" : "/", (int)(n - n_host), host + n_host);
}

/* --- attempts -------------------------------------------------------------------- */

static void on_answer(void *userdata, enum answer answer, const char *problem, uint64_t run)
{
	struct recheck *c = userdata;
	bool passes = answer == ANSWER_PASSES;

	c->attempt = NULL;
	c->n_time_outs = !passes && now_ns() >= c->began + ATTEMPT_LIMIT ? c->n_time_outs + 1 : 0;
	if (c->n_time_outs == TIME_OUTS)
		c->result = RECHECK_HANGS;
	else if ((!passes && !c->n_time_outs) || ++c->n_attempts == ATTEMPTS_MAX)
		c->result = RECHECK_UNKNOWN;
	if (c->result == RECHECK_PASSES)
		timer_at(c->timer, c->began + EVERY);
	else
		c->all->changed(c->all->userdata); /* it may free `c` */
}

static int on_time(sd_event_source *s, uint64_t usec, void *userdata)
{
	struct recheck *c = userdata;

	c->began = now_ns();
	c->attempt = attempt_start(c->all->loop, c->check, &c->target, on_answer, c);
	return 0;
}

static struct recheck *add(struct rechecks *r, const char *error)
{
	struct attempt_target target;
	char *check = r->n < RECHECKS_MAX ? recheck_parse(error, &target) : NULL;
	struct recheck *c;

	if (!check)
		return NULL;
	c = *ARRAY_ADD(r->list, r->n) = xcalloc(1, sizeof(*c));
	*c = (struct recheck){.all = r,
		.error = xstrdup(error),
		.check = check,
		.target = target,
		.timer = loop_timer(r->loop, on_time, c)};
	timer_at(c->timer, 0);
	return c;
}

enum recheck_result rechecks_ask(struct rechecks *r, const char *error)
{
	struct recheck *c = NULL;

	for (size_t i = 0; i < r->n && !c; i++)
		if (strcmp(r->list[i]->error, error) == 0)
			c = r->list[i];
	c = c ?: add(r, error);
	if (c)
		c->wanted = true;
	return c ? c->result : RECHECK_UNKNOWN;
}

static void recheck_free(struct recheck *c)
{
	attempt_cancel(c->attempt);
	sd_event_source_disable_unref(c->timer);
	free(c->error);
	free(c->check);
	free(c);
}

void rechecks_drop_unwanted(struct rechecks *r)
{
	size_t n = 0;

	for (size_t i = 0; i < r->n; i++) {
		struct recheck *c = r->list[i];

		if (!c->wanted) {
			recheck_free(c);
			continue;
		}
		c->wanted = false;
		r->list[n++] = c;
	}
	r->n = n;
}

struct rechecks *rechecks_new(sd_event *loop, void (*changed)(void *userdata), void *userdata)
{
	struct rechecks *r = xcalloc(1, sizeof(*r));

	*r = (struct rechecks){.loop = loop, .changed = changed, .userdata = userdata};
	return r;
}

struct rechecks *rechecks_free(struct rechecks *r)
{
	if (!r)
		return NULL;
	for (size_t i = 0; i < r->n; i++)
		recheck_free(r->list[i]);
	free(r->list);
	free(r);
	return NULL;
}
