/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/sources/services/service.h"

#include <ctype.h>
#include <inttypes.h>
#include <stdarg.h>
#include <strings.h>
#include <sys/param.h>

#include "agent/base/array.h"
#include "agent/base/checksum.h"
#include "agent/base/ini.h"
#include "agent/base/scaled.h"
#include "agent/base/util.h"
#include "agent/cluster/facts/documents.h"
#include "agent/sources/services/database.h"
#include "agent/sources/services/spelling.h"
#include "agent/sources/services/words.h"
#include "agent/table/names.h"
#include "agent/table/vip_label.h"

/* Bytes of a service's further lines in the document. */
#define AT_LINE_MAX (sizeof("at ") + IP_ADDR_STRLEN)
#define WITH_LINE_MAX (sizeof("with ") + OPTIONS_TEXT_MAX)
/* "claim", two times, and what separates them. */
#define CLAIM_LINE_BYTES 32
#define SICK_LINE "sick"
/* In the state. */
#define IF_PRIMARY_LINE "backup if primary"

void offered_free_texts(struct offered *o)
{
	free(o->check);
	free(o->owner);
	free(o->origin);
	free(o->routes);
	free(o->routers);
	free(o->middlewares);
	free(o->fix);
	free(o->problem);
	free(o->unit);
	free(o->project);
	free(o->joins);
	free(o->image);
}

void offered_drop_services(struct offered_list *l)
{
	for (size_t i = 0; i < l->n; i++)
		offered_free_texts(&l->list[i]);
	free(STEAL(l->list));
	l->n = l->n_mistaken = 0;
}

void offered_done(struct offered_list *l)
{
	offered_drop_services(l);
	for (size_t i = 0; i < l->n_claims; i++) {
		free(l->claims[i].owner);
		free(l->claims[i].what);
	}
	free(l->claims);
	free(l->endings);
	*l = (struct offered_list){0};
}

const char *offered_next_route(const struct offered *o, const char *at)
{
	at = options_next_route(at ? at : str_or(o->routers, o->routes));
	while (at && at[strcspn(at, "/ ")] != '/')
		at = options_next_route(at);
	return at;
}

static size_t count_line(const char *word, const char *text)
{
	return text ? strlen(word) + strlen(text) + 2 : 0;
}

/* Of the further lines of a tagged service, and of its claims. The line "lease" needs no count: it fits where the times
 * of such a service and of its claim are 0. */
static size_t count_tagged_bytes(const struct offered *o)
{
	size_t n_claim = CLAIM_LINE_BYTES + strlen(o->owner);
	size_t n = sizeof("by  \nfamily 4\n") + strlen(o->owner) + strlen(o->origin) +
		   n_claim + strlen(o->vip);

	for (const char *route = NULL;
		o->state != OFFERED_MISTAKEN && (route = offered_next_route(o, route));)
		n += n_claim + strcspn(route, "/") + 2;
	return n + count_line("routes", o->routes) + count_line("routers", o->routers);
}

/* The lines "why" and "fix" do not count, so a failure never takes the room of a service. */
static size_t count_bytes(const struct offered *o)
{
	return strlen(o->name) + strlen(o->vip) + (o->address.family ? AT_LINE_MAX : 0) +
		     (options_are_set(&o->options) ? WITH_LINE_MAX : 0) +
		     (*o->host ? sizeof("host ") + strlen(o->host) : 0) +
		     (str_starts_with(str_or(o->check, ""), SERVICE_GRPC) ? sizeof(SICK_LINE) : 0) +
		     (o->owner ? count_tagged_bytes(o) : 0);
}

bool offered_add(struct offered_list *l, const struct offered *o)
{
	l->n_text += count_bytes(o);
	if (l->n == SERVICES_MAX || l->n_text > SERVICES_TEXT_MAX)
		return false;
	*ARRAY_ADD(l->list, l->n) = *o;
	l->n_mistaken += o->state == OFFERED_MISTAKEN;
	return true;
}

static char *copy_text(const char *text)
{
	return text ? xstrdup(text) : NULL;
}

struct offered offered_copy(const struct offered *o)
{
	struct offered copy = *o;

	copy.check = copy_text(o->check);
	copy.owner = copy_text(o->owner);
	copy.origin = copy_text(o->origin);
	copy.routes = copy_text(o->routes);
	copy.routers = copy_text(o->routers);
	copy.middlewares = copy_text(o->middlewares);
	copy.fix = copy_text(o->fix);
	copy.problem = copy_text(o->problem);
	copy.unit = copy_text(o->unit);
	copy.project = copy_text(o->project);
	copy.joins = copy_text(o->joins);
	copy.image = copy_text(o->image);
	return copy;
}

bool offered_add_copy(struct offered_list *l, const struct offered *o)
{
	struct offered copy = offered_copy(o);

	if (offered_add(l, &copy))
		return true;
	offered_free_texts(&copy);
	return false;
}

bool offered_have_same_vip(const struct offered *a, const struct offered *b)
{
	char name_a[NAMES_MAX + 1], name_b[NAMES_MAX + 1];
	struct vip_label x, y;
	const char *error;

	if (a->protocol != b->protocol || vip_label_parse(a->vip, &x, &error) < 0 ||
		vip_label_parse(b->vip, &y, &error) < 0 || x.port != y.port)
		return false;
	if (x.address.family || y.address.family)
		return ip_addr_equal(&x.address, &y.address);
	return names_mangle(a->vip, x.n_name, name_a, sizeof(name_a)) > 0 &&
	       names_mangle(b->vip, y.n_name, name_b, sizeof(name_b)) > 0 &&
	       strcmp(name_a, name_b) == 0;
}

bool offered_add_claim(struct offered_list *l, const struct claim *c)
{
	l->n_text += c->ended ? CLAIM_LINE_BYTES + strlen(c->owner) + strlen(c->what) : 0;
	if (c->ended && l->n_text > SERVICES_TEXT_MAX)
		return false;
	*ARRAY_ADD(l->claims, l->n_claims) =
		(struct claim){xstrdup(c->owner), xstrdup(c->what), c->since, c->ended};
	return true;
}

bool offered_is_from(const struct offered *o, const char *program)
{
	return o->owner && strcspn(o->owner, "/") == strlen(program) &&
	       strncmp(o->owner, program, strlen(program)) == 0;
}

bool offered_needs_ipv6(const struct offered *o)
{
	return o->listens_only6 || o->family == AF_INET6 || *o->vip == '[';
}

bool offered_has_checks(const struct offered_list *l)
{
	for (size_t i = 0; i < l->n; i++)
		if (l->list[i].state != OFFERED_UNCHECKED)
			return true;
	return false;
}

bool offered_has_addresses(const struct offered_list *l)
{
	for (size_t i = 0; i < l->n; i++)
		if (l->list[i].address.family)
			return true;
	return false;
}

static bool is_primary_for(const struct offered *primary, const struct offered *o)
{
	return primary->options.primary && primary->port == o->port &&
	       primary->protocol == o->protocol && ip_addr_equal(&primary->address, &o->address);
}

bool offered_lacks_primary(const struct offered_list *l, const struct offered *o)
{
	for (size_t i = 0; o->backup_if_primary && i < l->n; i++)
		if (is_primary_for(&l->list[i], o))
			return false;
	return o->backup_if_primary;
}

/* One failure is enough: a read does no harm on a primary, and after a switchover it may be the only replica. */
static bool may_be_primary(const struct offered *o)
{
	if (o->options.primary == PRIMARY_ANY)
		return o->words.holds;
	return o->state == OFFERED_UNTRIED ||
	       (o->state == OFFERED_PASSES && (!o->words.shaky || o->slow));
}

void offered_set_backups(struct offered_list *l)
{
	for (size_t i = 0; i < l->n; i++) {
		struct offered *o = &l->list[i];

		if (!o->backup_if_primary)
			continue;
		o->options.backup = offered_lacks_primary(l, o);
		for (const struct offered *p = l->list; p && p < l->list + l->n; p++) {
			if (!is_primary_for(p, o))
				continue;
			o->options.backup |= may_be_primary(p);
			/* Its data may be old. This state has weight 0 in all releases. */
			if (p->words.behind || p->words.astray || p->words.data != DATA_PRESUMED ||
				(p->words.replaced && may_be_primary(p)))
				o->state = OFFERED_NEVER_PASSED;
		}
	}
}

char *offered_task(const struct offered_list *node, const char *name)
{
	char text[IP_ADDR_STRLEN];

	ip_addr_format(node->address.family ? &node->address : &node->address6, text);
	return xasprintf("%s@%s", name, text);
}

/* ---- what stays in spite of mistakes ---- */

static uint64_t file_of(const char *path)
{
	return checksum_add(CHECKSUM_START, path, strlen(path));
}

/* With `exactly`, the VIP must be the same too: several sections can have one name. */
static bool has_section(const struct offered_list *l, const struct offered *old, bool exactly)
{
	for (size_t i = 0; i < l->n; i++) {
		const struct offered *o = &l->list[i];

		if (o->file == old->file && strcmp(o->name, old->name) == 0 &&
			(!exactly ||
				(o->protocol == old->protocol && strcmp(o->vip, old->vip) == 0)))
			return true;
	}
	return false;
}

static void keep(struct offered_list *to, const struct offered *old)
{
	struct offered o = *old;

	o.kept = true;
	(void)offered_add_copy(to, &o);
}

void offered_keep(struct offered_list *to, const struct offered_list *before, const char *path)
{
	uint64_t file = path ? file_of(path) : 0;

	for (size_t i = 0; before && i < before->n; i++)
		if ((!path || before->list[i].file == file) &&
			!has_section(to, &before->list[i], false))
			keep(to, &before->list[i]);
}

/* ---- files ---- */

/* A bit for each key of a section, by its place in take_entry(). */
enum { SEEN_VIP = 1 };

struct reader {
	struct offered_list *to;
	const struct offered_file *file;
	FILE *errors;
	unsigned int line;
	size_t n_errors;
	struct offered o;  /* the section under way */
	bool open, broken; /* there is one; it has a mistake */
	bool full;         /* the list is full, and that was told */
	bool garbled;      /* a mistake may hide where a section begins */
	unsigned int seen;
	unsigned int check_line, interval_line, backup_line;
	bool *in_doubt; /* by service of file->before: a section of its name has a mistake */
};

__attribute__((format(printf, 3, 4))) static void complain(
	struct reader *r, unsigned int line, const char *format, ...)
{
	va_list args;

	fprintf(r->errors, "%s:%u: ", r->file->path, line);
	va_start(args, format);
	vfprintf(r->errors, format, args);
	va_end(args);
	fputc('\n', r->errors);
	r->n_errors++;
	r->broken = true;
}

/* Mistakes go to the log and to other nodes. So they quote a check only up to where a password could begin. Caller frees. */
static char *quote_check(const char *check)
{
	size_t n = strcspn(check, strchr(check, '@') ? " \t?=:@" : " \t?=");

	return xasprintf("%.*s%s", (int)n, check, check[n] ? "..." : "");
}

/* A URL can only be judged when the section's port is known. */
static void resolve_check_url(struct reader *r)
{
	AUTO_FREE char *url = STEAL(r->o.check), *quoted = quote_check(url);
	const char *why = NULL;

	r->o.check = spelling_check_url(url, &r->o, r->to, &r->o.check_port, &why);
	if (!r->o.check)
		complain(r, r->check_line, "check: \"%.80s\": %s", quoted, why);
	else if (why && r->file->remarks)
		fprintf(r->file->remarks, "%s:%u: check: \"%.80s\": %s\n", r->file->path,
			r->check_line, quoted, why);
}

/* What the lines of a section mean together. */
static void resolve_options(struct reader *r, const struct ip_addr *vip)
{
	struct offered *o = &r->o;

	if (o->options.primary == PRIMARY_YES && o->state == OFFERED_UNCHECKED)
		complain(r, o->line, "[%s]: primary needs a check that only the primary passes",
			o->name);
	else if (o->options.primary && o->options.backup)
		complain(r, o->line,
			"[%s]: primary and backup exclude each other; a standby has primary = yes, "
			"too",
			o->name);
	else if (r->file->all && offered_lacks_primary(r->file->all, o))
		complain(r, r->backup_line,
			"backup = if primary needs another section with primary = yes for port "
			"%u%s",
			o->port, o->address.family ? " of this address" : "");
	if (*o->host && o->protocol != IPPROTO_TCP)
		complain(
			r, o->line, "[%s]: host is for HTTP, so the protocol must be tcp", o->name);
	if (o->address.family && vip->family && o->address.family != vip->family)
		complain(r, o->line, "[%s]: vip and address must both be IPv4, or both IPv6",
			o->name);
	if (o->options.primary == PRIMARY_ANY && o->state == OFFERED_UNCHECKED &&
		o->protocol != IPPROTO_TCP)
		complain(r, o->line, "[%s]: primary = any needs a check for UDP", o->name);
	if ((o->address.family || o->options.primary == PRIMARY_ANY) &&
		o->state == OFFERED_UNCHECKED && o->protocol == IPPROTO_TCP) {
		o->check = xstrdup("tcp"); /* elsewhere, no node sees whether it listens */
		o->state = OFFERED_UNTRIED;
	}
	if (o->check_interval && o->options.primary)
		complain(r, r->interval_line,
			"check_interval: a primary is checked each second, or its name would follow a "
			"failover late; leave it out");
	else if (o->check_interval && !o->check)
		complain(r, r->interval_line, "check_interval: [%s] has no check", o->name);
}

static bool takes_reserved_room(const struct reader *r)
{
	const struct offered_room *all = &r->file->reserved, *read = &r->to->old;

	return all->n > read->n &&
	       (r->to->n + all->n >= SERVICES_MAX + read->n ||
		       r->to->n_text + count_bytes(&r->o) + all->n_text > SERVICES_TEXT_MAX + read->n_text);
}

static void offer(struct reader *r)
{
	bool is_old = r->file->before && has_section(r->file->before, &r->o, false);
	struct vip_label label = {0};
	const char *error;

	if (!(r->seen & SEEN_VIP)) {
		complain(r, r->o.line, "[%s] has no line vip = NAME:PORT", r->o.name);
		return;
	}
	if (vip_label_parse(r->o.vip, &label, &error) == 0 && !r->o.port)
		r->o.port = label.port;
	resolve_options(r, &label.address);
	if (r->o.check &&
		(strncmp(r->o.check, "http://", 7) == 0 || strncmp(r->o.check, "tcp:", 4) == 0))
		resolve_check_url(r);
	if (r->broken)
		return;
	if (is_old) {
		r->to->old.n++;
		r->to->old.n_text += count_bytes(&r->o);
	} else if (takes_reserved_room(r)) {
		complain(r, r->o.line,
			"[%s] is left out: a node can offer %d services, or fewer with long names",
			r->o.name, SERVICES_MAX);
		return;
	}
	if (offered_add(r->to, &r->o)) {
		r->o.check = NULL;
		return;
	}
	r->to->pushes_out |= is_old;
	if (!r->full)
		complain(r, r->o.line,
			"[%s] and all after it are left out: a node can offer %zu services%s",
			r->o.name, r->to->n,
			r->to->n < SERVICES_MAX ? " with such long names and options" : "");
	r->full = true;
}

static void end_section(struct reader *r)
{
	if (r->open && !r->broken)
		offer(r);
	for (size_t i = 0; r->open && r->broken && r->in_doubt && i < r->file->before->n; i++)
		r->in_doubt[i] |= r->file->before->list[i].file == r->o.file &&
				  strcmp(r->file->before->list[i].name, r->o.name) == 0;
	free(STEAL(r->o.check));
}

static bool is_name(const char *s)
{
	size_t n = strlen(s);

	for (const char *p = s; *p; p++)
		if (!isalnum((unsigned char)*p) && !strchr("._-", *p))
			return false;
	return n > 0 && n <= SERVICE_NAME_MAX;
}

/* `name`: NULL if the line is malformed. */
static void begin_section(struct reader *r, const char *name)
{
	end_section(r);
	r->o = (struct offered){.protocol = IPPROTO_TCP,
		.since = r->file->since,
		.file = file_of(r->file->path),
		.line = r->line};
	r->seen = 0;
	r->broken = false;
	r->open = true;
	r->garbled |= !name || !is_name(name);
	if (!name)
		complain(r, r->line, "a section begins with [NAME]");
	else if (is_name(name))
		strcpy(r->o.name, name);
	else
		complain(r, r->line,
			"[%.80s]: a section's name has 1 to %d letters, digits and \". _ -\"", name,
			SERVICE_NAME_MAX);
}

static void set_vip(struct reader *r, const char *value)
{
	struct vip_label label;
	const char *error = NULL;
	AUTO_FREE char *vip = spelling_vip(value, r->file->zone, &error);

	if (strlen(value) > SERVICE_VIP_MAX || strpbrk(value, " \t"))
		complain(r, r->line, "vip: \"%.80s\" is no NAME:PORT or ADDRESS:PORT", value);
	else if (!vip || vip_label_parse(vip, &label, &error) < 0)
		complain(r, r->line, "vip: \"%s\": %s", value, error);
	else if (label.address.family && r->file->is_host &&
		 r->file->is_host(r->file->userdata, &label.address))
		complain(r, r->line, "vip: \"%s\": this address belongs to a host", value);
	else
		strcpy(r->o.vip, vip);
}

static void set_port(struct reader *r, const char *value)
{
	char *end;
	unsigned long port = strtoul(value, &end, 10);

	if (!isdigit((unsigned char)*value) || *end || port < 1 || port > 65535)
		complain(r, r->line, "port: \"%.80s\" is not between 1 and 65535", value);
	else
		r->o.port = (uint16_t)port;
}

static void set_protocol(struct reader *r, const char *value)
{
	if (strcasecmp(value, "udp") == 0)
		r->o.protocol = IPPROTO_UDP;
	else if (strcasecmp(value, "tcp") != 0)
		complain(r, r->line, "protocol: \"%.80s\" is neither tcp nor udp", value);
}

#define NOT_TRUSTED \
	"check: %s may only be in a file and a directory that belong to root and that nobody else can write"

static void set_database_check(struct reader *r, const char *value)
{
	r->o.check = database_check(value);
	if (!r->o.check)
		complain(r, r->line,
			"check: only the full path of a file, with user and password, may follow %.*s",
			(int)strcspn(value, " \t"), value);
}

#define HOST_CHARACTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_.:[]"

/* "http:/PATH" or a URL; then perhaps "host=NAME", and perhaps a file. */
static void set_http_check(struct reader *r, const char *value)
{
	const char *url = strchrnul(value, ':');
	size_t n = strcspn(url, " \t");
	const char *host = url + n + strspn(url + n, " \t");
	size_t n_host = strncmp(host, "host=", 5) == 0 ? strcspn(host, " \t") : 0;
	const char *file = host + n_host + strspn(host + n_host, " \t");
	bool has_login = strncmp(url, "://", 3) == 0 && url[3 + strcspn(url + 3, "@/? ")] == '@';

	if (has_login || (*file && *file != '/'))
		complain(r, r->line,
			"check: write http:/PATH; only host=NAME and the full path of a file, with user "
			"and password, may follow");
	else if (n_host && (n_host == 5 || 5 + strspn(host + 5, HOST_CHARACTERS) < n_host))
		complain(r, r->line, "check: host= takes a name, such as host=shop.example.com");
	else if (*file && !r->file->trusted)
		complain(r, r->line, NOT_TRUSTED, "a check with a password");
	else
		r->o.check = xasprintf("http%.*s%s%.*s%s%s", (int)n, url, n_host ? " " : "",
			(int)n_host, host, *file ? " " : "", file);
}

/* `rest` follows "grpc": nothing, ":SERVICE" or ":/SERVICE". A number would be meant as a port, as in tcp:PORT. */
static void set_grpc_check(struct reader *r, const char *rest)
{
	const char *name = rest + (str_starts_with(rest, ":/") ? 2 : *rest == ':');
	size_t n = strlen(name);

	if (n > SERVICE_GRPC_NAME_MAX || strpbrk(name, ":/ \t") || (n && strspn(name, "0123456789") == n))
		complain(r, r->line,
			"check: write grpc, or grpc:SERVICE with a name of up to %d bytes, such as "
			"grpc:shop.Cart; it asks the service's own port",
			SERVICE_GRPC_NAME_MAX);
	else
		r->o.check = xasprintf(SERVICE_GRPC "%s", name);
}

static void set_check(struct reader *r, const char *value)
{
	bool http = strncasecmp(value, "http:/", 6) == 0;
	bool tcp = strcasecmp(value, "tcp") == 0 || strncasecmp(value, "tcp:", 4) == 0;
	bool grpc = strncasecmp(value, "grpc", 4) == 0 && (!value[4] || value[4] == ':');
	bool database = database_is_named(value);
	AUTO_FREE char *quoted = quote_check(value);

	if (strlen(value) > SERVICE_CHECK_MAX)
		complain(r, r->line, "check: longer than %d bytes", SERVICE_CHECK_MAX);
	else if (strncasecmp(value, "https:", 6) == 0)
		complain(
			r, r->line, "check: HTTPS needs a command, such as /usr/bin/curl -fsS URL");
	else if (grpc)
		set_grpc_check(r, value + 4);
	else if (*value != '/' && !tcp && !http && !database)
		complain(r, r->line,
			"check: \"%.80s\" is neither tcp nor http:/PATH nor the path of a command; "
			"write a program with its full path, which \"which NAME\" shows, or "
			"one of grpc, " DATABASE_NAMES,
			quoted);
	else if ((*value == '/' || database) && !r->file->trusted)
		complain(r, r->line, NOT_TRUSTED,
			database ? "the check of a database" : "a command");
	else if (database)
		set_database_check(r, value);
	else if (*value == '/')
		r->o.check = xstrdup(value);
	else if (http)
		set_http_check(r, value);
	else
		r->o.check = xasprintf("tcp%s", strchrnul(value, ':'));
	r->check_line = r->line;
	r->o.state = OFFERED_UNTRIED;
}

static void set_check_interval(struct reader *r, const char *value)
{
	nsec_t interval = 0;

	if (parse_scaled(value, time_suffixes, &interval) < 0 || interval < NSEC_PER_SEC ||
		interval > 3600 * NSEC_PER_SEC)
		complain(r, r->line, "check_interval: \"%.80s\" is no time from 1s to 1h, such as 30s or 5min", value);
	r->o.check_interval = interval;
	r->interval_line = r->line;
}

static void set_address(struct reader *r, const char *value)
{
	struct ip_addr a;

	if (ip_addr_parse(value, &a) < 0)
		complain(r, r->line, "address: \"%.80s\" is no IP address", value);
	else if (!ip_addr_is_usable(&a))
		complain(r, r->line, "address: other nodes cannot connect to %s", value);
	else if (!ip_addr_equal(&a, &r->to->address) && !ip_addr_equal(&a, &r->to->address6))
		r->o.address = a;
	r->o.options.elsewhere = r->o.address.family != AF_UNSPEC;
}

static void set_host(struct reader *r, const char *value)
{
	AUTO_FREE char *host = xstrdup(value);

	for (char *c = host; *c; c++)
		*c = (char)tolower((unsigned char)*c);
	if (options_is_host(host))
		strcpy(r->o.host, host);
	else
		complain(r, r->line, "host: \"%.80s\" is no host name such as shop.example.com",
			value);
}

static void set_backup(struct reader *r, const struct backend_option *option, const char *value)
{
	const char *error;

	r->backup_line = r->line;
	if (strcasecmp(value, "if primary") == 0 || strcasecmp(value, "if-primary") == 0)
		r->o.backup_if_primary = r->o.options.backup = true;
	else if ((error = options_set(&r->o.options, option, value)))
		complain(r, r->line, "backup: \"%.80s\" %s nor \"if primary\"", value, error);
}

static void set_option(struct reader *r, const struct backend_option *option, const char *value)
{
	const char *error;

	if (option->type == OPTION_ADDRESS)
		set_address(r, value);
	else if (option->type == OPTION_HOST)
		set_host(r, value);
	else if (strcmp(option->key, "backup") == 0)
		set_backup(r, option, value);
	else if ((error = options_set(&r->o.options, option, value)))
		complain(r, r->line, "%s: \"%.80s\" %s", option->key, value, error);
}

static void take_entry(struct reader *r, const char *name, const char *value)
{
	static const struct {
		const char *name;
		void (*set)(struct reader *r, const char *value);
	} keys[] = {{"vip", set_vip}, {"port", set_port}, {"protocol", set_protocol},
		{"check", set_check}, {"check_interval", set_check_interval}};
	const size_t n = ARRAY_SIZE(keys);
	AUTO_FREE char *options = NULL;

	for (size_t i = 0; i < n + n_option_table; i++) {
		unsigned int bit = 1U << i;

		if (strcmp(name, i < n ? keys[i].name : option_table[i - n].key) != 0)
			continue;
		r->garbled |= r->seen & bit & SEEN_VIP;
		if (r->seen & bit)
			complain(r, r->line, "[%s] has two lines \"%s\"", r->o.name, name);
		else if (i < n)
			keys[i].set(r, value);
		else
			set_option(r, &option_table[i - n], value);
		r->seen |= bit;
		return;
	}
	options = options_keys(true, "");
	complain(r, r->line, "unknown key \"%.80s\" (there are vip, port, protocol, check, check_interval, %s)",
		name, options);
}

static void take_line(struct reader *r, const struct ini *ini)
{
	r->line = ini->line;
	if (ini->kind == INI_SECTION) {
		begin_section(r, ini->name && !*ini->value ? ini->name : NULL);
	} else if (ini->kind == INI_ENTRY && r->open && !strchr(ini->name, ']')) {
		/* A command's quotes and "#" are for the shell. */
		bool command = strcmp(ini->name, "check") == 0 && *ini->verbatim == '/';

		take_entry(r, ini->name, command ? ini->verbatim : ini->value);
	} else {
		r->garbled |= !r->open || strchr(ini->whole, ']');
		complain(r, r->line,
			"neither [NAME] nor a line of the form key = value in a section");
	}
}

size_t offered_read(struct offered_list *to, const struct offered_file *file, FILE *errors)
{
	struct reader r = {.to = to, .file = file, .errors = errors};
	AUTO_FREE bool *in_doubt = file->before ? xcalloc(file->before->n + 1, sizeof(bool)) : NULL;

	r.in_doubt = in_doubt;
	for (struct ini ini = {.rest = file->text}; ini_next(&ini);)
		take_line(&r, &ini);
	end_section(&r);
	for (size_t i = 0; in_doubt && i < file->before->n; i++)
		if (in_doubt[i] && !has_section(to, &file->before->list[i], true))
			keep(to, &file->before->list[i]);
	if (r.garbled)
		offered_keep(to, file->before, file->path);
	return r.n_errors;
}

/* ---- the document ---- */

static void write_address(FILE *f, const struct ip_addr *a, bool is_spare)
{
	char text[IP_ADDR_STRLEN];

	if (a->family)
		fprintf(f, "address %s%s\n", ip_addr_format(a, text), is_spare ? " spare" : "");
}

static const char *const results[] = {
	[OFFERED_UNCHECKED] = "",
	[OFFERED_UNTRIED] = "new",
	[OFFERED_NEVER_PASSED] = "never",
	[OFFERED_PASSES] = "ok",
	[OFFERED_FAILS] = "bad",
	[OFFERED_STOPPING] = "stop",
	[OFFERED_MISTAKEN] = "wrong",
	[OFFERED_CRASHED] = "",
};

static const char *const lease_terms[] = {
	[LEASE_NONE] = "",
	[LEASE_TASK] = "task",
	[LEASE_BOOT] = "boot",
	[LEASE_DAEMON] = "daemon",
};

static const char *const crash_words[] = {[CRASH_LOOPS] = "loops", [CRASH_FINAL] = "final"};

static void write_lease(FILE *f, const struct lease *lease, bool own)
{
	fprintf(f, "lease %s\n", lease_terms[lease->term]);
	if (own)
		fprintf(f, "process %d %" PRIu64 " %d\n", lease->process.pid,
			lease->process.started, lease->ended);
}

static void write_tagged(FILE *f, const struct offered *o)
{
	fprintf(f, "by %s %s\n", o->owner, o->origin);
	if (o->family)
		fprintf(f, "family %d\n", o->family == AF_INET ? 4 : 6);
	if (o->routes)
		fprintf(f, "routes %s\n", o->routes);
}

static const char *first_word(const struct offered *o)
{
	if (o->state == OFFERED_CRASHED)
		return "crashed";
	return o->owner ? "tagged" : "service";
}

static void write_service(FILE *f, const struct offered *o)
{
	const char *result = o->outlasts_others ? "stays" : results[o->state];
	char address[IP_ADDR_STRLEN], options[OPTIONS_TEXT_MAX];

	fprintf(f, "%s %s %u %s %s %" PRIu64 "%s%s\n", first_word(o),
		o->protocol == IPPROTO_UDP ? "udp" : "tcp", o->port, o->vip, o->name, o->since,
		*result ? " " : "", result);
	if (o->address.family)
		fprintf(f, "at %s\n", ip_addr_format(&o->address, address));
	if (o->options.primary)
		words_write(f, &o->options, &o->words);
	else if (*options_format(&o->options, options))
		fprintf(f, "with %s\n", options);
	if (*o->host)
		fprintf(f, "host %s\n", o->host);
	if (o->owner)
		write_tagged(f, o);
}

/* Writes a line that only people read, if it fits into `room` bytes. */
static void write_remark(FILE *f, const char *word, const char *text, size_t *room)
{
	if (!text || count_line(word, text) > *room)
		return;
	*room -= count_line(word, text);
	fprintf(f, "%s %s\n", word, text);
}

static void write_endpoint(FILE *f, const char *word, const struct ip_addr *a, uint16_t port)
{
	char text[IP_ADDR_STRLEN];

	if (a->family)
		fprintf(f, "%s %s %u\n", word, ip_addr_format(a, text), port);
}

static const char *const check_hosts[] = {
	[CHECK_HOST_BACKEND] = "backend", [CHECK_HOST_IPV6] = "ipv6", [CHECK_HOST_ANY] = "host"};

/* A reader skips all that follows a line that it does not know, up to the next service. So new lines come last. */
static void write_own(FILE *f, const struct offered *o)
{
	fprintf(f, "from %016" PRIx64 " %s\n", o->file, str_or(o->check, ""));
	write_endpoint(f, "container", &o->container.address, o->container.port);
	write_endpoint(f, "container", &o->container.address6, o->container.port);
	for (size_t i = 0; i < ARRAY_SIZE(o->targets); i++)
		write_endpoint(f, "target", &o->targets[i].address, o->targets[i].port);
	if (o->check_port.number)
		fprintf(f, "asks %s %u %s\n", check_hosts[o->check_port.host], o->check_port.number,
			o->check);
	if (o->backup_if_primary)
		fputs(IF_PRIMARY_LINE "\n", f);
	if (o->listener)
		fprintf(f, "listener %" PRIu64 "\n", o->listener);
	if (o->standby_socket)
		fprintf(f, "standby %" PRIu64 "\n", o->standby_socket);
	if (o->check_interval)
		fprintf(f, "interval %" PRIu64 "\n", o->check_interval);
}

static const char *const admissions[] = {[ADMISSION_UNDECIDED] = "undecided",
	[ADMISSION_REFUSED] = "refused",
	[ADMISSION_HELD] = "held"};

/* The most bytes for each kind of remark. In a full document, the first kinds are served first. */
enum { ROOM_PROJECTS, ROOM_MIDDLEWARES, ROOM_CAUSES, ROOM_IMAGES, N_ROOMS };
struct rooms {
	size_t of[N_ROOMS];
};
static const struct rooms unlimited = {{SIZE_MAX, SIZE_MAX, SIZE_MAX, SIZE_MAX}};

static void write_container(FILE *f, const struct offered *o, struct rooms *room)
{
	AUTO_FREE char *both = o->project && o->joins ? xasprintf("%s %s", o->project, o->joins) : NULL;

	write_remark(f, "project", str_or(both, o->project), &room->of[ROOM_PROJECTS]);
	write_remark(f, "admission", admissions[o->admission], &room->of[ROOM_PROJECTS]);
	write_remark(f, "image", o->image, &room->of[ROOM_IMAGES]);
	write_remark(f, "middlewares", o->middlewares, &room->of[ROOM_MIDDLEWARES]);
}

static char *to_text(const struct offered_list *l, bool own, struct rooms rooms)
{
	size_t *room = &rooms.of[ROOM_CAUSES];
	char *text = NULL;
	size_t n;
	FILE *f = xopen_memstream(&text, &n);

	write_address(f, &l->address, false);
	write_address(f, &l->address6, l->is_address6_spare);
	if (*l->zone)
		fprintf(f, "zone %s\n", l->zone);
	for (size_t i = 0; i < l->n; i++) {
		const struct offered *o = &l->list[i];

		write_service(f, o);
		write_remark(f, "why", o->problem, room);
		if (own)
			write_own(f, o);
		write_remark(f, "fix", o->fix, room);
		if (o->routers)
			fprintf(f, "routers %s\n", o->routers);
		if (o->listens_only6)
			fputs("v6\n", f);
		if (o->lease.term)
			write_lease(f, &o->lease, own);
		if (o->sick)
			fputs(SICK_LINE "\n", f);
		write_remark(f, "crash", crash_words[o->crash], room);
		write_container(f, o, &rooms);
	}
	for (const struct claim *c = l->claims; c && c < l->claims + l->n_claims; c++)
		fprintf(f, "claim %s %s %" PRIu64 " %" PRIu64 "\n", c->owner, c->what, c->since,
			c->ended);
	fclose(f);
	return text;
}

char *offered_to_text(const struct offered_list *l)
{
	char *text = to_text(l, false, unlimited);
	struct rooms rooms = {};

	if (strlen(text) <= DOCUMENT_BYTES_MAX)
		return text;
	for (size_t kind = 0; kind <= N_ROOMS; kind++) {
		free(text);
		text = to_text(l, false, rooms);
		if (kind < N_ROOMS)
			rooms.of[kind] = DOCUMENT_BYTES_MAX - MIN(strlen(text), DOCUMENT_BYTES_MAX);
	}
	return text;
}

char *offered_to_state(const struct offered_list *l)
{
	return to_text(l, true, unlimited);
}

/* A word of a later version says nothing. */
static enum offered_state find_state(const char *word, bool hidden)
{
	for (size_t i = 0; i < ARRAY_SIZE(results); i++)
		if (strcmp(word, results[i]) == 0)
			return (enum offered_state)i;
	return hidden ? OFFERED_UNTRIED : OFFERED_UNCHECKED;
}

/* The service that the line adds; NULL: none. */
static struct offered *take_service(struct offered_list *l, const char *line)
{
	struct offered o = {0};
	char first[9], protocol[4], last[7] = "";
	unsigned int port;

	if (sscanf(line, "%8s %3s %u %259s %63s %" SCNu64 " %6s", first, protocol, &port, o.vip,
		    o.name, &o.since, last) < 5 ||
		(strcmp(first, "service") != 0 && strcmp(first, "offer") != 0 &&
			strcmp(first, "tagged") != 0 && strcmp(first, "crashed") != 0) ||
		port < 1 || port > 65535 || !is_name(o.name))
		return NULL;
	o.state = *first == 'c' ? OFFERED_CRASHED : find_state(last, *first != 's');
	o.outlasts_others = *first == 'c' && strcmp(last, "stays") == 0;
	if (*first == 't') { /* until its line "by" */
		o.owner = (char *)"?";
		o.origin = (char *)"?";
	}
	o.port = (uint16_t)port;
	o.protocol = strcmp(protocol, "udp") == 0 ? IPPROTO_UDP : IPPROTO_TCP;
	return offered_add_copy(l, &o) ? &l->list[l->n - 1] : NULL;
}

static void take_claim(struct offered_list *l, const char *line)
{
	char owner[SERVICE_OWNER_MAX + 1], what[SERVICE_VIP_MAX + 1];
	struct claim c = {owner, what};

	if (sscanf(line, "claim %140s %259s %11" SCNu64 " %11" SCNu64, owner, what, &c.since,
		    &c.ended) == 4)
		(void)offered_add_claim(l, &c);
}

/* False: the line is not about the node. */
static bool take_node(struct offered_list *l, const char *line)
{
	char word[ZONE_NAME_MAX + 1];
	struct ip_addr a;

	if (strncmp(line, "claim ", 6) == 0) {
		take_claim(l, line);
		return true;
	}
	if (sscanf(line, "address %45s", word) == 1) {
		if (ip_addr_parse(word, &a) == 0)
			*(a.family == AF_INET ? &l->address : &l->address6) = a;
		l->is_address6_spare |= strstr(line, " spare") != NULL;
		return true;
	}
	if (sscanf(line, "zone %63s", word) != 1)
		return false;
	if (zone_is_name(word))
		strcpy(l->zone, word);
	return true;
}

/* Another node wrote it, and a terminal shows it. */
static void set_text(char **to, const char *text, size_t n)
{
	free(*to);
	*to = xstrndup(text, n);
	for (char *c = *to; *c; c++)
		if (*c < ' ' || *c > '~')
			*c = '?';
}

static bool take_tagged(struct offered *o, const char *line)
{
	const char *value = strchrnul(line, ' '), *rest;

	value += *value == ' ';
	rest = strchr(value, ' ');
	if (strncmp(line, "by ", 3) == 0 && rest && rest > value) {
		set_text(&o->owner, value, MIN((size_t)(rest - value), SERVICE_OWNER_MAX));
		set_text(&o->origin, rest + 1, strnlen(rest + 1, SERVICE_ORIGIN_MAX));
	} else if (strncmp(line, "family ", 7) == 0) {
		o->family = *value == '6' ? AF_INET6 : AF_INET;
	} else if (strncmp(line, "routes ", 7) == 0) {
		set_text(&o->routes, value, strnlen(value, SERVICE_ROUTES_MAX + SERVICE_NAME_MAX));
	} else if (strncmp(line, "routers ", 8) == 0) {
		set_text(&o->routers, value, strlen(value)); /* a part would say something else */
	} else if (strncmp(line, "middlewares ", 12) == 0) {
		set_text(&o->middlewares, value, strlen(value));
	} else if (strncmp(line, "fix ", 4) == 0) {
		set_text(&o->fix, value, strnlen(value, SERVICE_PROBLEM_MAX));
	} else if (strncmp(line, "why ", 4) == 0) {
		set_text(&o->problem, value, strnlen(value, SERVICE_PROBLEM_MAX));
	} else if (strncmp(line, "project ", 8) == 0) {
		set_text(&o->project, value, MIN(strcspn(value, " "), SERVICE_NAME_MAX));
		if (rest)
			set_text(&o->joins, rest + 1, strnlen(rest + 1, SERVICE_NAME_MAX));
	} else if (strncmp(line, "image ", 6) == 0) {
		set_text(&o->image, value, strnlen(value, SERVICE_IMAGE_MAX));
	} else if (strncmp(line, "admission ", 10) == 0) {
		for (size_t i = 0; i < ARRAY_SIZE(admissions); i++)
			if (str_equal(value, admissions[i]))
				o->admission = (enum admission)i;
	} else if (strncmp(line, "lease ", 6) == 0) {
		for (size_t i = 0; i < ARRAY_SIZE(lease_terms); i++)
			if (strcmp(value, lease_terms[i]) == 0)
				o->lease.term = (enum lease_term)i;
	} else {
		return false;
	}
	return true;
}

static bool take_process(struct offered *o, const char *line)
{
	struct process p;
	int ended;

	if (sscanf(line, "process %9d %" SCNu64 " %1d", &p.pid, &p.started, &ended) != 3)
		return false;
	o->lease.process = p;
	o->lease.ended = ended;
	return true;
}

static bool take_endpoint(struct offered *o, const char *line)
{
	bool is_target = strncmp(line, "target ", 7) == 0;
	struct service_key key = {.protocol = o->protocol};
	char address[IP_ADDR_STRLEN];
	unsigned int port;

	if ((!is_target && strncmp(line, "container ", 10) != 0) ||
		sscanf(line, "%*s %45s %u", address, &port) != 2 || port < 1 || port > 65535 ||
		ip_addr_parse(address, &key.address) < 0)
		return false;
	key.port = (uint16_t)port;
	if (is_target) {
		o->targets[key.address.family == AF_INET6] = key;
		return true;
	}
	*(key.address.family == AF_INET ? &o->container.address : &o->container.address6) =
		key.address;
	o->container.port = key.port;
	return true;
}

static bool take_check_port(struct offered *o, const char *line)
{
	char host[8];
	unsigned int port;
	int at = 0;

	if (sscanf(line, "asks %7s %u %n", host, &port, &at) != 2 || port < 1 || port > 65535 ||
		!at || !line[at])
		return false;
	for (size_t i = 0; i < ARRAY_SIZE(check_hosts); i++)
		if (strcmp(host, check_hosts[i]) == 0) {
			o->check_port = (struct check_port){(uint16_t)port, (enum check_host)i};
			free(o->check);
			o->check = xstrdup(line + at);
		}
	return true;
}

static void take_options(struct offered *o, const char *line)
{
	o->options = options_parse(line + 5, strlen(line + 5));
	o->words = o->options.primary ? words_read(line) : (struct primary_words){0};
}

/* False: the line is not about the service before it. */
static bool take_detail(struct offered *o, const char *line, bool own)
{
	int at = 0;

	if (((o->owner || o->state == OFFERED_CRASHED) && take_tagged(o, line)) ||
		(own && (take_endpoint(o, line) || take_check_port(o, line) ||
				take_process(o, line))))
		return true;
	if (strncmp(line, "at ", 3) == 0)
		(void)ip_addr_parse(line + 3, &o->address);
	else if (strncmp(line, "with ", 5) == 0)
		take_options(o, line);
	else if (strncmp(line, "host ", 5) == 0)
		strcpy(o->host, options_is_host(line + 5) ? line + 5 : "");
	else if (strcmp(line, "v6") == 0)
		o->listens_only6 = true;
	else if (strcmp(line, SICK_LINE) == 0)
		o->sick = true;
	else if (strcmp(line, "crash loops") == 0)
		o->crash = CRASH_LOOPS;
	else if (strcmp(line, "crash final") == 0)
		o->crash = CRASH_FINAL;
	else if (own && strcmp(line, IF_PRIMARY_LINE) == 0)
		o->backup_if_primary = true;
	else if (own && strncmp(line, "listener ", 9) == 0)
		o->listener = strtoull(line + 9, NULL, 10);
	else if (own && strncmp(line, "standby ", 8) == 0)
		o->standby_socket = strtoull(line + 8, NULL, 10);
	else if (own && strncmp(line, "interval ", 9) == 0)
		o->check_interval = strtoull(line + 9, NULL, 10);
	else if (!own || sscanf(line, "from %" SCNx64 " %n", &o->file, &at) != 1)
		return false;
	if (at && line[at] && !o->check)
		o->check = xstrdup(line + at);
	o->options.elsewhere = o->address.family != AF_UNSPEC;
	return true;
}

static void from_text(struct offered_list *ret, const void *text, size_t n, bool own)
{
	AUTO_FREE char *copy = n ? xstrndup(text, n) : NULL;
	struct offered *last = NULL;
	char *save = NULL;

	*ret = (struct offered_list){0};
	for (char *line = copy ? strtok_r(copy, "\n", &save) : NULL; line;
		line = strtok_r(NULL, "\n", &save))
		if (!take_node(ret, line) && !(last && take_detail(last, line, own)))
			last = take_service(ret, line);
}

void offered_from_text(struct offered_list *ret, const void *text, size_t n)
{
	from_text(ret, text, n, false);
}

void offered_from_state(struct offered_list *ret, const char *text)
{
	from_text(ret, text, strlen(text), true);
}
