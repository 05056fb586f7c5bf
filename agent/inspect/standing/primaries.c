/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/inspect/standing/reasons.h"
#include "agent/inspect/standing/why_input.h"
#include "agent/sources/services/hosts.h"

#define SEVERAL "several-primaries"
#define PROMOTE "Promote a standby only when the old primary has stopped"
/* No advice names a server to promote, because vipd does not know which has the newest data. */
#define RECOVER                                                                                 \
	"start it with its latest data, as by mounting its volume; or stop it and promote the " \
	"standby that has the most"

_Static_assert(HOSTS_STALE_AFTER / NSEC_PER_SEC == 30, "the words name this time");
_Static_assert(PRIMARY_WAIT / NSEC_PER_SEC == 30, "and this one");
_Static_assert(PRIMARY_FULL_AFTER / NSEC_PER_SEC == 30, "and this one");

struct trouble_context {
	const struct why_input *in;
	const struct primary_report *r;
	char holder[HOST_STRLEN], other[HOST_STRLEN];
	char *name;
	/* This vipctl command points the VIP to the server `other`, or to the last primary, `holder`, if there is no
	 * other. */
	char *command;
};

void primary_trouble_done(struct primary_trouble *t)
{
	free(t->text);
	free(t->fix);
	free(t->quote);
}

const char *why_primary_bar(enum primary_standing standing)
{
	if (standing == STANDING_LOST)
		return "has lost the name, and has not been a standby since";
	if (standing == STANDING_RESTARTED)
		return "became a primary by a restart or while its check failed, or was one beside "
		       "the holder for a minute";
	if (standing == STANDING_LACKS_DATA)
		return "came back with older data or another database, which may be empty";
	return NULL;
}

static const struct vip_backend *backend_of(
	const struct primary_report *r, const struct primary_server *s)
{
	return r->backends[s - r->view.servers];
}

static const struct primary_words *words_of(
	const struct primary_report *r, const struct primary_server *s)
{
	return &notes_or_none(backend_of(r, s)->notes)->primary;
}

static bool lacks_data(const struct primary_report *r, const struct primary_server *s)
{
	return s && words_of(r, s)->data == DATA_LACKING;
}

/* Returns whether an operator could go on with the server `other` in place of the holder. */
static bool has_fallback(const struct primary_report *r)
{
	return r->outcome.other && !lacks_data(r, r->outcome.other);
}

/* Returns a sentence that quotes the output of the server's health check, or NULL if there is no output. The caller
 * frees it. */
static char *quote_check(const struct trouble_context *t, const struct primary_server *s)
{
	AUTO_FREE char *said = services_problem(t->in->services, backend_of(t->r, s));
	char server[HOST_STRLEN];

	liveness_name(t->in->liveness, &s->id.address, s->id.port, server);
	return said ? xasprintf("the check of %s says: %s", server, said) : NULL;
}

/* Returns `trouble` with the output of the server's health check as its quote. The output is also appended to the
 * text, but only for a trusted reader, who asks at the control socket. */
static struct primary_trouble with_quote(const struct trouble_context *t,
	const struct primary_server *s, struct primary_trouble trouble)
{
	trouble.quote = quote_check(t, s);
	if (trouble.quote && t->in->trusted) {
		AUTO_FREE char *plain = trouble.text;

		trouble.text = xasprintf("%s; %s", plain, trouble.quote);
	}
	return trouble;
}

/* Returns the vipctl command that points the VIP to the server `s`. It names the port only if another server has the
 * same address, and has a placeholder if `s` is NULL. The caller frees it. */
static char *format_command(const struct trouble_context *t, const struct primary_server *s)
{
	const struct primary_view *v = &t->r->view;
	char text[ENDPOINT_STRLEN] = "ADDRESS";

	if (s)
		ip_addr_format(&s->id.address, text);
	for (size_t i = 0; s && i < v->n; i++)
		if (&v->servers[i] != s && ip_addr_equal(&v->servers[i].id.address, &s->id.address))
			endpoint_format(&s->id.address, s->id.port, text);
	return xasprintf("vipctl primary %s %s", t->name, text);
}

static enum primary_standing standing_of_other(const struct trouble_context *t)
{
	return primary_standing(t->r->record, &t->r->view, &t->r->outcome.other->id);
}

static struct primary_trouble describe_doubled(const struct trouble_context *t)
{
	const struct primary_server *holder = t->r->outcome.holder;
	bool is_here = holder && node_owns(t->in->node, &backend_of(t->r, holder)->agent);
	const char *bar = why_primary_bar(standing_of_other(t));

	if (lacks_data(t->r, t->r->outcome.other))
		return (struct primary_trouble){SEVERAL,
			xasprintf("has several primaries: %s keeps the name, and %s passes its "
				  "check, too. That one %s",
				t->holder, t->other, why_primary_bar(STANDING_LACKS_DATA)),
			xasprintf("rebuild %s as a standby", t->other)};
	if (!bar && holder && (holder->unwatched || (t->r->view.cut_off && !is_here)))
		return (struct primary_trouble){SEVERAL,
			xasprintf("may have several primaries: %s passes its check, and %s keeps "
				  "the name, because this node cannot tell whether it still runs",
				t->other, t->holder),
			xasprintf("if %s has stopped or is a standby, run %s", t->holder,
				t->command)};
	return (struct primary_trouble){SEVERAL,
		xasprintf("has several primaries: %s keeps the name, and %s passes its check, "
			  "too%s%s",
			t->holder, t->other, bar ? ". That one " : "", str_or(bar, "")),
		xasprintf("%s %s a standby. If it is the right one, run %s",
			bar ? "make"
			    : "it takes the name as soon as the holder fails a check. If that is "
			      "wrong, make",
			t->other, t->command)};
}

static const char *untaken_reason(const struct primary_report *r)
{
	if (r->outcome.other && r->outcome.other->unwatched)
		return ", because its vipd does not answer";
	if (r->view.cut_off)
		return ", because too few nodes reach each other";
	return " yet. After a boot that can take 30 s";
}

static struct primary_trouble describe_untaken(const struct trouble_context *t)
{
	const struct primary_report *r = t->r;
	char rival[HOST_STRLEN];

	for (const struct primary_server *s = r->view.servers; s < r->view.servers + r->view.n; s++)
		if (!r->view.any && s != r->outcome.other && s->passes && !s->down &&
			primary_standing(r->record, &r->view, &s->id) == STANDING_FREE)
			return (struct primary_trouble){SEVERAL,
				xasprintf("has several primaries: %s and %s pass their checks, and "
					  "neither has the name, so connections are refused",
					t->other,
					liveness_name(t->in->liveness, &s->id.address, s->id.port,
						rival)),
				xasprintf("make one a standby; or name the right one, as in %s",
					t->command)};
	return (struct primary_trouble){"primary-unknown",
		xasprintf("refuses connections: %s passes its check, but has not taken the name%s",
			t->other, untaken_reason(r)),
		xasprintf("if no other server is a primary, run %s", t->command)};
}

static const char *how_to_revive(const struct trouble_context *t)
{
	return *t->holder && !t->r->outcome.holder ? "start and offer the primary"
						   : "start the primary";
}

#define OPEN_PORT "open the overlay's port (by default 61420) in its firewall"

static bool is_on_host_that_left(const struct trouble_context *t, const struct vip_backend *b)
{
	const struct overlay_node *n =
		t->in->liveness ? liveness_find(t->in->liveness, &b->agent) : NULL;

	return n && n->left && !options_or_none(b->options)->elsewhere;
}

/* Returns whether the server's host answers without its vipd, and its last passed check no longer counts. */
static bool awaits_its_vipd(const struct primary_report *r, const struct primary_server *s)
{
	return s && s->unwatched && !s->unknown && !s->down && !s->closed &&
	       backend_of(r, s)->weight_reason == WEIGHT_NO_RESULT;
}

static struct primary_trouble describe_unchecked_host(const struct trouble_context *t)
{
	char host[HOST_STRLEN];

	liveness_name(t->in->liveness, &backend_of(t->r, t->r->outcome.holder)->agent, 0, host);
	return (struct primary_trouble){"primary-missing",
		xasprintf("refuses new connections: nobody checks its primary %s. %s answers "
			  "without its vipd, and may have rebooted or be another machine",
			t->holder, host),
		xasprintf("start vipd on %s. " PROMOTE, host)};
}

static struct primary_trouble describe_unchecked_restart(const struct trouble_context *t)
{
	char host[HOST_STRLEN];

	liveness_name(t->in->liveness, &backend_of(t->r, t->r->outcome.holder)->agent, 0, host);
	return (struct primary_trouble){"primary-missing",
		xasprintf("refuses new connections: its primary %s has restarted without its vipd, "
			  "and may lack data. No standby streams from it yet",
			t->holder),
		xasprintf("start vipd on %s, which checks the data. If you know that the server "
			  "has all of it, run %s",
			host, t->command)};
}

/* If `b` is a server's backend of IPv6, returns a remark on a port of IPv4 that is open only on loopback, or else NULL.
 * It is no more than a remark, because the server may well listen at its IPv6 address. The caller frees it. */
static char *remark_on_ipv4(const struct trouble_context *t, const struct vip_backend *b)
{
	const struct vip *four = t->r->vip;

	for (size_t i = 0; b->address.family == AF_INET6 && i < four->n_backends; i++) {
		const struct vip_backend *twin = &four->backends[i];
		const char *loopback = twin->port == b->port && strcmp(twin->task, b->task) == 0
					       ? why_loopback(t->in, four, twin)
					       : NULL;

		if (loopback)
			return xasprintf(
				". It listens on %s, but not at its IPv4 address", loopback);
	}
	return NULL;
}

/* Explains why a VIP has no usable primary, and what to do. If the last primary still listens and has passed its
 * check before, no promotion is suggested: the primary may be healthy, and there would then be two. */
static struct primary_trouble describe_missing(const struct trouble_context *t)
{
	const struct primary_server *holder = t->r->outcome.holder;
	const struct vip_backend *b = holder ? backend_of(t->r, holder) : NULL;
	AUTO_FREE char *said = b ? services_answer(t->in->services, b, t->in->trusted) : NULL;
	const char *loopback = b ? why_loopback(t->in, t->r->vip, b) : NULL;
	struct primary_trouble trouble = {"primary-missing"};

	if (holder && holder->forced) {
		const struct drained *drain = readiness_drained(t->in->readiness, b);
		char node[IP_ADDR_STRLEN];

		trouble.text =
			xasprintf("refuses connections: its primary %s is drained", t->holder);
		trouble.fix = xasprintf("vipctl undrain %s; or stop it, and promote a standby%s%s",
			drain && !drain->address.family ? ip_addr_format(&b->agent, node)
							: t->holder,
			has_fallback(t->r) ? "; or go on with a barred server's data: " : "",
			has_fallback(t->r) ? t->command : "");
	} else if (b && is_on_host_that_left(t, b)) {
		trouble.text = xasprintf("refuses new connections: the host of its primary %s has "
					 "left, so another machine may have that address",
			t->holder);
		trouble.fix =
			xstrdup("bring that host back with its vipd, or " OPEN_PORT ". " PROMOTE);
	} else if (awaits_its_vipd(t->r, holder)) {
		trouble = describe_unchecked_host(t);
	} else if (holder && holder->passes && primary_awaits_standby(t->r->record, &t->r->view)) {
		trouble = describe_unchecked_restart(t);
	} else if (lacks_data(t->r, holder)) {
		trouble.text =
			xasprintf("has no primary, so connections are refused: the primary %s %s",
				t->holder, why_primary_bar(STANDING_LACKS_DATA));
		trouble.fix =
			xstrdup(RECOVER ". If you have restored it on purpose, make it writable; "
					"vipctl status then says how to give it the name");
	} else if (loopback) {
		trouble.text = xasprintf("refuses connections: its primary %s listens on %s only",
			t->holder, loopback);
		trouble.fix = why_loopback_fix(&b->address, false);
	} else if (b && b->failing && !b->notes->primary.standby && !holder->down &&
		   !holder->unwatched && !holder->closed) {
		AUTO_FREE char *remark = remark_on_ipv4(t, b);

		trouble.text =
			xasprintf("has no primary, so new connections are refused: %s listens and "
				  "has passed its check before, but fails it now%s%s%s",
				t->holder, said ? ": " : "", str_or(said, ""), str_or(remark, ""));
		trouble.fix =
			xstrdup("remove the cause of that failure, which vipctl primary shows. The "
				"server may be well, and keeps its open connections");
		trouble.quote = quote_check(t, holder);
	} else if (holder && holder->closed) {
		trouble.text = xasprintf(
			"has no primary, so connections are refused: the primary %s has stopped",
			t->holder);
		trouble.fix = xasprintf("start the primary %s. " PROMOTE, t->holder);
	} else if (holder && words_of(t->r, holder)->standby) {
		trouble.text = xasprintf("has no primary, so connections are refused: the primary "
					 "%s is a standby now",
			t->holder);
		trouble.fix =
			xasprintf("promote the server with the newest data. Compare the servers "
				  "first: if %s has restarted, it may be empty or have older data. "
				  "vipctl primary %s shows what each check says",
				t->holder, t->name);
	} else {
		trouble.text = xstrdup("has no primary, so connections are refused: no server "
				       "listens on a living host and passes its check");
		trouble.fix = xasprintf("%s%s%s, or correct its check; vipctl "
					"primary %s shows what each check says. " PROMOTE,
			how_to_revive(t), *t->holder ? " " : "", t->holder, t->name);
	}
	return trouble;
}

/* Returns the fix for a primary that has come back without its data. The caller frees it. */
static char *fix_missing_data(const struct trouble_context *t)
{
	const struct primary_server *barred = t->r->outcome.other;
	const struct primary_server *copy = primary_find_database(t->r->record, &t->r->view);

	if (primary_has_data(t->r->record, &t->r->view, barred))
		return xasprintf("its former data is back. If no other server was promoted, run %s",
			t->command);
	if (!copy || copy->system_id == barred->system_id)
		return xasprintf(RECOVER ". If you have restored it or made it anew on purpose, "
					 "run %s, and rebuild the standbys",
			t->command);
	return xasprintf(RECOVER
		". If you have made the database anew on purpose, also by pg_upgrade, run %s",
		t->command);
}

static struct primary_trouble describe_barred(const struct trouble_context *t)
{
	const struct primary_server *holder = t->r->outcome.holder;
	struct primary_trouble trouble = {"primary-replaced",
		xasprintf("refuses connections: only %s passes its check, and that server %s",
			t->other, why_primary_bar(standing_of_other(t)))};

	if (standing_of_other(t) == STANDING_LACKS_DATA)
		trouble.fix = fix_missing_data(t);
	else if (lacks_data(t->r, t->r->outcome.other))
		trouble.fix = xasprintf("bring the primary%s%s back, or stop it and promote the "
					"standby that has the most; then rebuild %s as a standby",
			*t->holder ? " " : "", t->holder, t->other);
	else if (holder && words_of(t->r, holder)->standby)
		trouble.fix = xasprintf(
			"%s had the name last, and is a standby now. If %s has all "
			"its writes, run %s; otherwise promote the server with the newest data",
			t->holder, t->other, t->command);
	else if (!holder && *t->holder)
		trouble.fix =
			xasprintf("%s had the name last, and is not offered now: bring it back. "
				  "If you have moved its data to %s, run %s",
				t->holder, t->other, t->command);
	else
		trouble.fix =
			xasprintf("bring the primary%s%s back, or stop it and promote a standby; "
				  "then make %s a standby. If you have promoted it, or to go on "
				  "with its own data, run %s",
				holder ? " " : "", t->holder, t->other, t->command);
	return trouble;
}

static struct primary_trouble describe_behind(const struct trouble_context *t, const char *server)
{
	return (struct primary_trouble){"primary-not-followed",
		xasprintf("has a standby that does not follow its primary: %s misses the writes of "
			  "%s, and gets no reads",
			server, t->holder),
		xasprintf("let it replicate from %s; its log says why it does not. If it only "
			  "lags, end what holds it up, such as a backup's lock. A former primary "
			  "needs a rewind or a new copy first. But if the primary was restored, "
			  "the standby may have the newer data",
			t->holder),
		.is_warning = true};
}

static struct primary_trouble describe_full_standby(const char *server)
{
	return (struct primary_trouble){"primary-unclear",
		xasprintf(
			"could miss a failover, and reads may fail: %s has had no free connection "
			"slot for 30 s or more, apart from pauses of under 10 s",
			server),
		xstrdup("find the clients that hold the connections, or raise the server's limit"),
		.is_warning = true};
}

static struct primary_trouble describe_unclear(const struct trouble_context *t, const char *server)
{
	return (struct primary_trouble){"primary-unclear",
		xasprintf("could miss a failover: %s listens, but its check does not tell its role",
			server),
		xasprintf("vipctl primary %s shows what the check says; correct that before you "
			  "change a role",
			t->name),
		.is_warning = true};
}

/* Returns a warning for a VIP whose primary works: about the first server that is full, has an unclear role, or does
 * not replicate from the primary. Returns an empty struct if there is none. */
static struct primary_trouble describe_warning(const struct trouble_context *t)
{
	const struct primary_view *v = &t->r->view;
	char server[HOST_STRLEN];

	for (const struct primary_server *s = v->servers; s < v->servers + v->n; s++) {
		if (s->down || s->closed || s->drained)
			continue;
		liveness_name(t->in->liveness, &s->id.address, s->id.port, server);
		if (words_of(t->r, s)->full && !s->unwatched)
			return with_quote(t, s, describe_full_standby(server));
		if (words_of(t->r, s)->unclear)
			return with_quote(t, s, describe_unclear(t, server));
		if (words_of(t->r, s)->behind || (s != t->r->outcome.holder && lacks_data(t->r, s)))
			return describe_behind(t, server);
	}
	return (struct primary_trouble){0};
}

static struct primary_trouble describe_slow(const struct trouble_context *t)
{
	return (struct primary_trouble){"primary-slow",
		xasprintf("has a primary that hangs, or whose host is overloaded: the check of %s "
			  "gives no answer within 2 s. It keeps the name until another server is "
			  "promoted",
			t->holder),
		xstrdup("look at that server and at the load of its host. " PROMOTE)};
}

static struct primary_trouble describe_full(const struct trouble_context *t)
{
	return (struct primary_trouble){"primary-full",
		xasprintf("refuses new clients: its primary %s has had no free connection slot for "
			  "30 s or more, apart from pauses of under 10 s",
			t->holder),
		xstrdup("find the clients that hold the connections, or raise the server's limit. "
			"The server keeps the name, and open connections go on")};
}

static struct primary_trouble describe(const struct trouble_context *t)
{
	const struct primary_outcome *o = &t->r->outcome;
	char agent[IP_ADDR_STRLEN];

	if (primary_is_served(o->state) && o->holder && o->holder->down)
		return (struct primary_trouble){"primary-missing",
			xasprintf("has no primary on a living host, so connections wait for %s",
				t->holder),
			has_fallback(t->r)
				? xasprintf("bring its host back. To go on with %s without its "
					    "writes, run %s",
					  t->other, t->command)
				: xstrdup("bring its host back. If that runs, " OPEN_PORT
					  ": within ten minutes the name refuses new "
					  "connections. " PROMOTE)};
	switch (o->state) {
	case PRIMARY_SERVED:
		if (o->holder && !o->holder->unwatched && words_of(t->r, o->holder)->full)
			return with_quote(t, o->holder, describe_full(t));
		return t->r->slow ? describe_slow(t) : describe_warning(t);
	case PRIMARY_DOUBLED:
		return describe_doubled(t);
	case PRIMARY_STARTING:
		return (struct primary_trouble){"primary-unknown",
			xstrdup("refuses connections until this node has heard most others: its "
				"primary may have changed meanwhile"),
			xasprintf("wait, at most 30 s after the start of vipd; or run %s",
				t->command)};
	case PRIMARY_MISSING:
		return describe_missing(t);
	case PRIMARY_BARRED:
		return o->holder && o->holder->forced ? describe_missing(t) : describe_barred(t);
	case PRIMARY_UNTAKEN:
		return describe_untaken(t);
	case PRIMARY_UNCHECKED:
		return (struct primary_trouble){SEVERAL,
			xasprintf("may have several primaries, so connections are refused: %s "
				  "passes its check, and nobody has checked %s for more than 30 s",
				t->other, t->holder),
			xasprintf("start vipd on %s; or, if its server is not the primary any "
				  "more, run %s",
				ip_addr_format(&backend_of(t->r, o->holder)->agent, agent),
				t->command)};
	case PRIMARY_CUT_OFF:
		return (struct primary_trouble){"primary-unknown",
			xasprintf("refuses connections: its primary %s is cut off from most hosts "
				  "and from another server, which may have been promoted",
				t->holder),
			xasprintf("fix the network, or bring the other hosts back. If no other "
				  "server can have been promoted, run %s",
				t->command)};
	case PRIMARY_CONFLICT:
		return (struct primary_trouble){SEVERAL,
			xstrdup("has several primaries: two servers took the name at the same "
				"time, and each may have writes that the other lacks, so "
				"connections are refused"),
			xasprintf("vipctl primary %s lists them. Make one a standby; or name the "
				  "right one, as in %s",
				t->name, t->command)};
	}
	return (struct primary_trouble){0};
}

/* While the name has no working primary, adds to the fix each standby that is known to lack writes. */
static void warn_of_standbys(const struct trouble_context *t, struct primary_trouble *trouble)
{
	const struct primary_view *v = &t->r->view;
	char server[HOST_STRLEN];

	for (const struct primary_server *s = v->servers; s < v->servers + v->n; s++)
		if (s != t->r->outcome.holder && !s->passes &&
			(words_of(t->r, s)->behind || lacks_data(t->r, s))) {
			AUTO_FREE char *plain = trouble->fix;

			trouble->fix = xasprintf("%s. %s lacks writes, perhaps of many minutes: "
						 "promoting it loses them",
				plain,
				liveness_name(t->in->liveness, &s->id.address, s->id.port, server));
		}
}

struct primary_trouble why_primary_trouble(
	const struct why_input *in, const struct primary_report *r)
{
	const struct primary_server *holder = r->outcome.holder, *other = r->outcome.other;
	const struct primary_entry *last = primary_holder(r->record, &r->view);
	AUTO_FREE char *name = view_vip_short_text(r->vip), *command = NULL;
	struct trouble_context t = {.in = in, .r = r, .name = name};
	struct primary_trouble trouble;

	if (last)
		liveness_name(in->liveness, &last->server.address, last->server.port, t.holder);
	if (other)
		liveness_name(in->liveness, &other->id.address, other->id.port, t.other);
	command = format_command(&t, other ? other : holder);
	t.command = command;
	trouble = describe(&t);
	if (str_equal(trouble.id, "primary-missing") || str_equal(trouble.id, "primary-replaced"))
		warn_of_standbys(&t, &trouble);
	return trouble;
}

/* ---- VIPs for reading from a database ---- */

const char *why_primary_withholds(const struct why_input *in, const struct vip_backend *b)
{
	const struct vip *vip;

	if (options_or_none(b->options)->primary)
		return NULL;
	for (size_t at = 0; in->primaries && (vip = keeper_next(in->primaries, &at));)
		for (const struct vip_backend *s = vip->backends;
			s < vip->backends + vip->n_backends; s++) {
			const struct primary_words *w = &notes_or_none(s->notes)->primary;

			if (s->port != b->port || !ip_addr_equal(&s->agent, &b->agent) ||
				options_or_none(s->options)->elsewhere !=
					options_or_none(b->options)->elsewhere)
				continue;
			if (w->behind)
				return "it is a standby that does not follow the primary";
			if (w->astray)
				return "it is a standby that may still follow a former primary";
			if (w->replaced && s->weight)
				return "it is a barred primary";
			if (w->data == DATA_LACKING)
				return "it lacks data that the primary has had";
			if (w->data == DATA_UNCHECKED)
				return "no check has seen its data since it has stopped";
		}
	return NULL;
}
