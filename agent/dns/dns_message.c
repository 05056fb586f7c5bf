/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * A query goes three steps: parse_query() takes the bytes apart (libresolv's ns_* functions check
 * every length and pointer), find_target() says what there is under the name that was asked
 * for, put_*() write the answer. What is refused, and how, is as in RFC 1035, 2308 (negative
 * answers), 3597 (unknown types), 6891 (EDNS), 8020 (names between others exist), 8482 (ANY), 8914
 * (the reason in words), 9619 (one question).
 *
 * The question is copied into the answer byte by byte, so that a client that mixes upper and lower
 * case at random, to make answers harder to forge, gets its own case back; every other name of the
 * answer points into the question, except the target of an SRV record (RFC 2782).
 */
#include "agent/dns/dns_message.h"

#include <arpa/nameser.h>

#include "agent/base/prefix.h"
#include "agent/base/util.h"
#include "agent/dns/dns_all.h"
#include "agent/dns/dns_srv.h"
#include "agent/table/names.h"

/* What every client takes by UDP (RFC 1035). */
#define UDP_DEFAULT 512
/* A name in DNS' form is at most this long, root included. */
#define NAME_SIZE 255
/* An answer's names that may be pointed to, beside the first entry and the end. */
#define POINTERS 8

/* A pointer to a name: these bits, and an offset up to POINTER_MAX. */
#define POINTER 0xc000U
#define POINTER_MAX 0x3fff
/* An SRV record without its target. */
#define SRV_HEAD (2 + NS_RRFIXEDSZ + 6)

#define EDNS_DO 0x8000
#define EDNS_OPTION_COOKIE 10
#define EDNS_OPTION_ERROR 15
/* The bytes of an option's code and length. */
#define OPTION_HEAD 4
/* RFC 7873: the bytes of a cookie's client part, and the least and the most with a server's part. */
#define COOKIE_CLIENT 8
#define COOKIE_MIN 16
#define COOKIE_MAX 40
/* RFC 8914. */
#define ERROR_NOT_READY 14
#define ERROR_NOT_AUTHORITATIVE 20
#define ERROR_NONE UINT16_MAX

#define FLAG_QR 0x8000
#define FLAG_AA 0x0400
#define FLAG_TC 0x0200
#define FLAG_RD 0x0100
#define FLAG_RA 0x0080
#define OPCODE(flags) ((flags) >> 11 & 0xf)
#define OPCODE_MASK 0x7800

/* SOA: nobody transfers the zone, so these mean little. */
#define SOA_REFRESH 60U
#define SOA_RETRY 60U
#define SOA_EXPIRE 86400U

/* In DNS' form, with the root's empty label (the final NUL). */
#define ZONE(text)                                    \
	{                                             \
		(const uint8_t *)(text), sizeof(text) \
	}
const struct dns_task_zone dns_task_zones[DNS_N_TASK_ZONES] = {
	ZONE("\4l4lb\10thisdcos\11directory"),
	ZONE("\4dclb\10thisdcos\11directory"),
	ZONE("\4l4lb\10thisdcos\6global"),
	ZONE("\4dclb\10thisdcos\6global"),
};

static const uint8_t server_label[] = {2, 'n', 's'};

/* A VIP's name has as many bytes in DNS' form as it has characters, and two. */
_Static_assert(NAMES_MAX + 2 == NAME_SIZE, "names fit");

struct query {
	uint16_t id, flags;
	bool edns, dnssec_ok, has_question;
	uint8_t version;
	size_t payload; /* bytes that the client takes by UDP */
	uint8_t name[NAME_SIZE], lower[NAME_SIZE];
	size_t n_name; /* with the root's label */
	uint16_t type, class;
	size_t list_limit; /* bytes of an answer that lists backends */
	uint8_t cookie[COOKIE_MAX];
	size_t n_cookie; /* 0: none */
};

/* What the question is about. */
struct target {
	size_t n_relative; /* bytes of the name before the zone's own */
	size_t n_key;      /* and of what stands for it in the dns_zone */
	bool exists, is_apex;
	bool is_all; /* It is the name for all instances of the VIPs in `srv`. */
	struct ip_addr v4, v6; /* AF_UNSPEC: none */
	struct dns_srv_search srv; /* without addresses: it is not the name of a VIP */
};

struct writer {
	uint8_t *start, *at, *end;
	const uint8_t
		*pointers[POINTERS + 2]; /* of ns_name_pack(); the first is the message's start */
	bool full;
};

const char *dns_rcode_text(unsigned int rcode)
{
	switch (rcode) {
	case ns_r_noerror:
		return "noerror";
	case ns_r_formerr:
		return "formerr";
	case ns_r_servfail:
		return "servfail";
	case ns_r_nxdomain:
		return "nxdomain";
	case ns_r_notimpl:
		return "notimp";
	case ns_r_refused:
		return "refused";
	case ns_r_badvers:
		return "badvers";
	default:
		return NULL;
	}
}

/* --- reading --------------------------------------------------------------- */

static int parse_question(const ns_msg *msg, struct query *q)
{
	const uint8_t *base = ns_msg_base(*msg), *end = ns_msg_end(*msg), *at = base + NS_HFIXEDSZ;
	int n = ns_name_unpack(base, end, at, q->name, sizeof(q->name));
	const uint8_t *skipped = at;

	if (n < 0 || ns_name_skip(&skipped, end) < 0)
		return ns_r_formerr;
	/* A first name has nothing before it that it could point to. */
	q->n_name = (size_t)(skipped - at);
	for (size_t i = 0; i < q->n_name; i += 1U + q->name[i])
		if (at[i] != q->name[i])
			return ns_r_formerr;
	for (size_t i = 0; i < q->n_name; i++) /* lengths are below 'A' */
		q->lower[i] =
			q->name[i] >= 'A' && q->name[i] <= 'Z' ? q->name[i] | 0x20 : q->name[i];
	q->type = (uint16_t)ns_get16(skipped);
	q->class = (uint16_t)ns_get16(skipped + 2);
	q->has_question = true;
	return ns_r_noerror;
}

/* Returns the length of the first cookie among the options of EDNS, or 0 if there is none or it is malformed. */
static size_t find_cookie(const uint8_t *at, size_t n, uint8_t ret[static COOKIE_MAX])
{
	while (n >= OPTION_HEAD) {
		const size_t size = ns_get16(at + 2);

		if (size > n - OPTION_HEAD)
			break;
		if (ns_get16(at) == EDNS_OPTION_COOKIE) {
			if (size != COOKIE_CLIENT && (size < COOKIE_MIN || size > COOKIE_MAX))
				break;
			memcpy(ret, at + OPTION_HEAD, size);
			return size;
		}
		at += OPTION_HEAD + size;
		n -= OPTION_HEAD + size;
	}
	return 0;
}

bool dns_has_server_cookie(const uint8_t *options, size_t n)
{
	uint8_t cookie[COOKIE_MAX];

	return find_cookie(options, n, cookie) > COOKIE_CLIENT;
}

static int take_opt(struct query *q, const ns_rr *rr)
{
	uint32_t ttl = ns_rr_ttl(*rr);

	if (q->edns || ns_rr_name(*rr)[strspn(ns_rr_name(*rr), ".")])
		return ns_r_formerr;
	q->edns = true;
	q->payload = ns_rr_class(*rr);
	q->version = ttl >> 16 & 0xff;
	q->dnssec_ok = ttl & EDNS_DO;
	q->n_cookie = find_cookie(ns_rr_rdata(*rr), ns_rr_rdlen(*rr), q->cookie);
	return ns_r_noerror;
}

static int parse_additional(ns_msg *msg, struct query *q)
{
	for (int i = 0; i < ns_msg_count(*msg, ns_s_ar); i++) {
		int r = ns_r_noerror;
		ns_rr rr;

		if (ns_parserr(msg, ns_s_ar, i, &rr) < 0)
			return ns_r_formerr;
		if (ns_rr_type(rr) == ns_t_opt)
			r = take_opt(q, &rr);
		if (r != ns_r_noerror) {
			q->edns = false;
			return r;
		}
	}
	return q->version > 0 ? ns_r_badvers : ns_r_noerror;
}

/* The RCODE, or -1 if there is to be no answer. */
static int parse_query(struct query *q, const uint8_t *bytes, size_t n)
{
	ns_msg msg;
	int r;

	if (n < NS_HFIXEDSZ)
		return -1;
	q->id = (uint16_t)ns_get16(bytes);
	q->flags = (uint16_t)ns_get16(bytes + 2);
	if (q->flags & FLAG_QR)
		return -1; /* two servers would answer each other for ever */
	if (OPCODE(q->flags) != ns_o_query)
		return ns_r_notimpl;
	if (n > DNS_QUERY_MAX || ns_initparse(bytes, (int)n, &msg) < 0 ||
		ns_msg_count(msg, ns_s_qd) != 1 || ns_msg_count(msg, ns_s_an) != 0)
		return ns_r_formerr;
	r = parse_question(&msg, q);
	return r != ns_r_noerror ? r : parse_additional(&msg, q);
}

/* --- what there is --------------------------------------------------------- */

static bool is_at(const struct query *q, size_t at, const uint8_t *zone, size_t n)
{
	return q->n_name - at == n && memcmp(q->lower + at, zone, n) == 0;
}

/* Finds the zone that the name is in. False: it is in none. */
static bool find_zone(const struct dns_source *source, const struct query *q, struct target *t)
{
	for (size_t at = 0; at < q->n_name; at += 1U + q->lower[at]) {
		t->n_relative = t->n_key = at;
		for (size_t i = 0; i < DNS_N_TASK_ZONES; i++)
			if (is_at(q, at, dns_task_zones[i].name, dns_task_zones[i].n))
				return true;
		t->n_key = q->n_name - 1;
		if (source->own_zone && is_at(q, at, source->own_zone, source->n_own_zone))
			return true;
	}
	return false;
}

static void take_address(
	const struct dns_source *source, const struct ip_addr *address, struct ip_addr *ret)
{
	if (address->family && source->is_reachable(source->userdata, address))
		*ret = *address;
}

/* `name` may be NULL. */
static void take_name(const struct dns_source *source, const struct dns_name *name, struct target *t)
{
	struct ip_addr *addresses = t->srv.addresses;

	if (!name)
		return;
	take_address(source, &name->v4, &addresses[0]);
	take_address(source, &name->v6, &addresses[1]);
	t->exists |= name->has_below || addresses[0].family || addresses[1].family;
}

/* The VIP "db.my_shop" has the name "db.my-shop", and both spellings find it. An underscore that begins a label is for SRV
 * records. No label is as long as the code of an underscore. */
static const uint8_t *with_dashes(const uint8_t *key, size_t n, uint8_t buf[static NAME_SIZE])
{
	if (!memchr(key, '_', n))
		return key;
	memcpy(buf, key, n);
	for (size_t at = 0; at < n; at += 1U + key[at])
		for (size_t i = at + 2; i <= at + key[at]; i++)
			buf[i] = key[i] == '_' ? '-' : key[i];
	return buf;
}

/* A service may be called "web.all". It then has that name, even while it does not resolve. */
static void find_vip(
	const struct dns_source *source, const uint8_t *asked, size_t n_key, struct target *t)
{
	uint8_t plain[NAME_SIZE], dashed[NAME_SIZE];
	const uint8_t *key = with_dashes(asked, n_key, dashed);
	const struct dns_name *name = dns_zone_find(source->zone, key, n_key);
	size_t n_zone = t->n_key - t->n_relative, n;

	if (source->looked_up)
		source->looked_up(source->userdata, key, n_key);
	take_name(source, name, t);
	t->v4 = t->srv.addresses[0];
	t->v6 = t->srv.addresses[1];
	if ((name && (name->v4.family || name->v6.family)) || !source->table ||
		!dns_all_parse(key, n_key, n_zone, plain, &n))
		return;
	if (source->looked_up)
		source->looked_up(source->userdata, plain, n);
	t->is_all = true;
	t->exists |= n == n_zone; /* "all" itself has names below it */
	take_name(source, dns_zone_find(source->zone, plain, n), t);
}

/* A name that begins with an underscore, as none of a VIP does. It has no address. */
static void find_service(const struct dns_source *source, const struct query *q, struct target *t)
{
	size_t n_first = 1U + q->lower[0], n;
	struct target vip = {.n_relative = t->n_relative, .n_key = t->n_key};
	uint8_t key[NAME_SIZE];

	if (dns_srv_protocol(q->lower)) { /* it may have names below it */
		find_vip(source, q->lower + n_first, t->n_key - n_first, &vip);
		t->exists = vip.exists || t->n_relative == n_first;
		return;
	}
	n = dns_srv_parse(q->lower, t->n_key, key, &vip.srv.filter);
	if (!n)
		return;
	find_vip(source, key, n, &vip);
	t->srv = vip.srv;
	t->is_all = vip.is_all && q->type == ns_t_srv;
	t->exists = source->backends ? dns_srv_exists(source->backends, &t->srv) : vip.exists;
}

static void set_address(struct target *t, const struct ip_addr *a)
{
	*(a->family == AF_INET ? &t->v4 : &t->v6) = *a;
	t->exists = true;
}

static bool is_called(const struct query *q, const struct target *t, const void *name, size_t n)
{
	return t->n_relative == n && memcmp(q->lower, name, n) == 0;
}

static void find_target(const struct dns_source *source, const struct query *q, struct target *t)
{
	struct ip_addr address;

	t->is_apex = t->n_relative == 0;
	t->exists = t->is_apex;
	if (t->is_apex)
		return;
	/* Targets come before VIPs, or the owner of such a name would get the clients of others. */
	if (is_called(q, t, server_label, sizeof(server_label)))
		set_address(t, &source->self);
	else if (dns_srv_target_address(q->lower, t->n_relative, &address))
		set_address(t, &address);
	else if (q->lower[1] == '_')
		find_service(source, q, t);
	else
		find_vip(source, q->lower, t->n_key, t);
	t->exists |= is_called(q, t, DNS_SRV_PARENT, strlen(DNS_SRV_PARENT));
}

/* --- writing --------------------------------------------------------------- */

static void put16(struct writer *w, unsigned int value)
{
	if (w->full || w->end - w->at < 2) {
		w->full = true;
		return;
	}
	ns_put16(value, w->at);
	w->at += 2;
}

static void put32(struct writer *w, uint32_t value)
{
	put16(w, value >> 16);
	put16(w, value & 0xffff);
}

static void put_bytes(struct writer *w, const void *bytes, size_t n)
{
	if (w->full || (size_t)(w->end - w->at) < n) {
		w->full = true;
		return;
	}
	memcpy(w->at, bytes, n);
	w->at += n;
}

/* A name in DNS' form; as much of it as the message has already is a pointer. */
static void put_name(struct writer *w, const uint8_t *name)
{
	int n = w->full ? -1
			: ns_name_pack(name, w->at, (int)(w->end - w->at), w->pointers,
				  w->pointers + ARRAY_SIZE(w->pointers));

	if (n < 0)
		w->full = true;
	else
		w->at += n;
}

/* `prefix` (one or more labels) before the zone's name. */
static void put_name_in_zone(struct writer *w, const struct query *q, const struct target *t,
	const void *prefix, size_t n)
{
	put_bytes(w, prefix, n);
	put_name(w, q->name + t->n_relative);
}

/* A record from its type on; returns where the length of its data goes, for end_data(). */
static uint8_t *begin_data(struct writer *w, uint16_t type)
{
	put16(w, type);
	put16(w, ns_c_in);
	put32(w, DNS_TTL);
	put16(w, 0);
	return w->at - 2;
}

static void end_data(struct writer *w, uint8_t *length)
{
	if (!w->full)
		ns_put16((unsigned int)(w->at - length - 2), length);
}

/* The data of an A or AAAA record, from its type on. */
static void put_address(struct writer *w, const struct ip_addr *a)
{
	uint8_t *length = begin_data(w, a->family == AF_INET ? ns_t_a : ns_t_aaaa);

	put_bytes(w, a->bytes, ip_addr_len(a->family));
	end_data(w, length);
}

static void put_soa(
	struct writer *w, const struct query *q, const struct target *t, uint32_t serial)
{
	static const char mailbox[] = {'\12', 'h', 'o', 's', 't', 'm', 'a', 's', 't', 'e', 'r'};
	uint8_t *length;

	put_name(w, q->name + t->n_relative);
	length = begin_data(w, ns_t_soa);
	put_name_in_zone(w, q, t, server_label, sizeof(server_label));
	put_name_in_zone(w, q, t, mailbox, sizeof(mailbox));
	put32(w, serial);
	put32(w, SOA_REFRESH);
	put32(w, SOA_RETRY);
	put32(w, SOA_EXPIRE);
	put32(w, DNS_TTL);
	end_data(w, length);
}

static void put_ns(struct writer *w, const struct query *q, const struct target *t)
{
	uint8_t *length;

	put_name(w, q->name + t->n_relative);
	length = begin_data(w, ns_t_ns);
	put_name_in_zone(w, q, t, server_label, sizeof(server_label));
	end_data(w, length);
}

static size_t options_size(const struct query *q, uint16_t error)
{
	return (q->n_cookie ? OPTION_HEAD + q->n_cookie : 0) +
	       (error == ERROR_NONE ? 0 : OPTION_HEAD + sizeof(error));
}

/* EDNS' record, and its count. Room for it was kept. */
static void put_opt(struct writer *w, const struct query *q, int rcode, uint16_t error)
{
	put_bytes(w, "", 1);
	put16(w, ns_t_opt);
	put16(w, DNS_ANSWER_MAX);
	put16(w, (unsigned int)rcode >> 4 << 8); /* and version 0 */
	put16(w, q->dnssec_ok ? EDNS_DO : 0);
	put16(w, (unsigned int)options_size(q, error));
	ns_put16(ns_get16(w->start + 10) + 1, w->start + 10);
	if (q->n_cookie) {
		put16(w, EDNS_OPTION_COOKIE);
		put16(w, (unsigned int)q->n_cookie);
		put_bytes(w, q->cookie, q->n_cookie);
	}
	if (error == ERROR_NONE)
		return;
	put16(w, EDNS_OPTION_ERROR);
	put16(w, 2);
	put16(w, error);
}

static size_t opt_size(const struct query *q, uint16_t error)
{
	return q->edns ? 1 + NS_RRFIXEDSZ + options_size(q, error) : 0;
}

/* --- answering ------------------------------------------------------------- */

/* Types that are no data: 128 to 255, and OPT. The RCODE for them; ns_r_noerror for data and ANY.
 */
static int judge_type(uint16_t type)
{
	switch (type) {
	case ns_t_any:
		return ns_r_noerror;
	case ns_t_axfr:
	case ns_t_ixfr:
		return ns_r_refused;
	case ns_t_maila:
	case ns_t_mailb:
		return ns_r_notimpl;
	case ns_t_opt:
		return ns_r_formerr;
	default:
		return type >= 128 && type <= 255 ? ns_r_formerr : ns_r_noerror;
	}
}

/* "I do not know yet" must not be cached as "there is no such name", nor some backends be taken for all. */
static bool is_unknown(const struct dns_source *source, const struct query *q, struct target t)
{
	enum table_part part = t.n_key == t.n_relative ? TABLE_TASKS : TABLE_SERVICES;

	if (!source->zone || (q->type == ns_t_srv && !source->backends))
		return true;
	if (!dns_zone_is_incomplete(source->zone, part))
		return false;
	find_target(source, q, &t);
	return !t.exists || ((q->type == ns_t_srv || t.is_all) && dns_zone_lacks(source->zone, part));
}

/* What is to be said before any name is looked up. The RCODE; ns_r_noerror: go on. */
static int judge_question(
	const struct dns_source *source, const struct query *q, struct target *t, uint16_t *error)
{
	int r = judge_type(q->type);

	if (!find_zone(source, q, t) || q->class != ns_c_in) {
		*error = ERROR_NOT_AUTHORITATIVE;
		return ns_r_refused;
	}
	if (r == ns_r_noerror && is_unknown(source, q, *t)) {
		*error = ERROR_NOT_READY;
		r = ns_r_servfail;
	}
	return r;
}

/* The one record of an answer that was asked for; false if there is none of the type. ANY gets the
 * first there is (RFC 8482). */
static bool put_answer(struct writer *w, const struct dns_source *source, const struct query *q,
	const struct target *t)
{
	bool any = q->type == ns_t_any;
	const struct ip_addr *a = NULL;

	if (t->is_apex && (any || q->type == ns_t_soa)) {
		put_soa(w, q, t, dns_zone_serial(source->zone));
		return true;
	}
	if (t->is_apex && q->type == ns_t_ns) {
		put_ns(w, q, t);
		return true;
	}
	if (t->v4.family && (any || q->type == ns_t_a))
		a = &t->v4;
	else if (t->v6.family && (any || q->type == ns_t_aaaa))
		a = &t->v6;
	if (!a)
		return false;
	put_name(w, q->name);
	put_address(w, a);
	return true;
}

static void set_counts(struct writer *w, unsigned int n_questions, unsigned int n_answers,
	unsigned int n_authorities, unsigned int n_additional)
{
	ns_put16(n_questions, w->start + 4);
	ns_put16(n_answers, w->start + 6);
	ns_put16(n_authorities, w->start + 8);
	ns_put16(n_additional, w->start + 10);
}

static void set_flags(struct writer *w, const struct query *q, unsigned int more, int rcode)
{
	ns_put16(
		FLAG_QR | (q->flags & (OPCODE_MASK | FLAG_RD)) | more | ((unsigned int)rcode & 0xf),
		w->start + 2);
}

/* Takes back what was written since `mark`, because not all of it fitted. */
static void roll_back(struct writer *w, uint8_t *mark)
{
	ns_name_rollback(mark, w->pointers, w->pointers + ARRAY_SIZE(w->pointers));
	w->at = mark;
	w->full = false;
}

/* The address of the zone's server, where it was asked for: without it the client would have to ask
 * once more. Left out if there is no room: that is no reason to come by TCP. */
static bool put_additional(struct writer *w, const struct dns_source *source, const struct query *q,
	const struct target *t)
{
	uint8_t *mark = w->at;

	if (!t->is_apex || q->type != ns_t_ns)
		return false;
	put_name_in_zone(w, q, t, server_label, sizeof(server_label));
	put_address(w, &source->self);
	if (!w->full)
		return true;
	roll_back(w, mark);
	return false;
}

/* Returns where its target begins. */
static const uint8_t *put_srv(struct writer *w, const struct query *q, const struct target *t,
	const struct destination *d)
{
	uint8_t target[DNS_SRV_TARGET_MAX], *length, *at;

	put16(w, POINTER | NS_HFIXEDSZ);
	length = begin_data(w, ns_t_srv);
	put16(w, 0); /* priority: the judge has chosen already */
	put16(w, dns_srv_weight(d));
	put16(w, d->port);
	at = w->at;
	put_bytes(w, target, dns_srv_target(&d->address, target));
	put_bytes(w, q->name + t->n_relative, q->n_name - t->n_relative);
	end_data(w, length);
	return at;
}

/* The addresses of the targets, as far as they fit; `targets` says where each one stands. Returns how many. */
static unsigned int put_target_addresses(
	struct writer *w, const struct dns_srv_set *set, const uint16_t *targets)
{
	const struct ip_addr *last = NULL;
	unsigned int n = 0;

	for (size_t i = 0; i < set->n; i++) {
		const struct ip_addr *a = &set->list[i]->address;
		uint8_t *mark = w->at;

		if (targets[i] > POINTER_MAX || (last && ip_addr_equal(last, a)))
			continue;
		put16(w, POINTER | targets[i]);
		put_address(w, a);
		if (w->full) {
			roll_back(w, mark);
			break;
		}
		last = a;
		n++;
	}
	return n;
}

/* The family of the address records that are asked for; AF_UNSPEC for other types. */
static uint8_t asked_family(const struct query *q)
{
	return q->type == ns_t_a ? AF_INET : q->type == ns_t_aaaa ? AF_INET6 : AF_UNSPEC;
}

static bool lists_backends(const struct query *q, const struct target *t)
{
	return q->type == ns_t_srv || (t->is_all && (asked_family(q) || q->type == ns_t_any));
}

/* How many records fit, if each SRV record has the longest target that the name can have. ANY gets one. */
static size_t count_room(const struct writer *w, const struct query *q, const struct target *t)
{
	uint8_t target[DNS_SRV_TARGET_MAX];
	const struct ip_addr longest = {.family = t->srv.addresses[1].family ? AF_INET6 : AF_INET};
	size_t size = SRV_HEAD + dns_srv_target(&longest, target) + q->n_name - t->n_relative, n;

	if (q->type == ns_t_any)
		return 1;
	if (asked_family(q))
		size = 2 + NS_RRFIXEDSZ + ip_addr_len(asked_family(q));
	n = (size_t)(w->end - w->at) / size;
	return n < DNS_SRV_MAX ? n : DNS_SRV_MAX;
}

/* False if the name has no backends to list. The query's number chooses which comes first, for clients that use only
 * that one. */
static bool put_backends(struct writer *w, const struct dns_source *source, const struct query *q,
	struct target *t, bool *ret_truncated)
{
	uint8_t *end = w->end, *mark = w->at;
	uint16_t targets[DNS_SRV_MAX];
	AUTO_FREE struct destination *instances = NULL;
	bool is_srv = q->type == ns_t_srv;
	struct dns_srv_set set;

	if (q->list_limit - opt_size(q, ERROR_NONE) < (size_t)(w->end - w->start))
		w->end = w->start + q->list_limit - opt_size(q, ERROR_NONE);
	t->srv.max = count_room(w, q, t);
	t->srv.seed = source->seed;
	if (t->is_all)
		instances = dns_all_find(source->table, &t->srv, asked_family(q), &set);
	else
		dns_srv_find(source->backends, &t->srv, &set);
	for (size_t i = 0; i < set.n; i++) {
		size_t k = (i + q->id) % set.n;

		if (is_srv) {
			targets[k] = (uint16_t)(put_srv(w, q, t, set.list[k]) - w->start);
		} else {
			put16(w, POINTER | NS_HFIXEDSZ);
			put_address(w, &set.list[k]->address);
		}
	}
	*ret_truncated = (set.cut && q->type != ns_t_any) || w->full;
	if (w->full)
		roll_back(w, mark);
	else
		set_counts(w, 1, (unsigned int)set.n, 0,
			is_srv ? put_target_addresses(w, &set, targets) : 0);
	w->end = end;
	return set.n > 0 || set.cut;
}

/* The sections of an answer from a zone. Returns the RCODE. */
static int put_sections(struct writer *w, const struct dns_source *source, const struct query *q,
	struct target *t, bool *ret_truncated)
{
	uint8_t *mark = w->at;
	bool answered;

	find_target(source, q, t);
	if (lists_backends(q, t) && put_backends(w, source, q, t, ret_truncated))
		return ns_r_noerror;
	answered = put_answer(w, source, q, t);
	if (!answered)
		put_soa(w, q, t, dns_zone_serial(source->zone));
	*ret_truncated = w->full;
	if (w->full)
		roll_back(w, mark);
	else
		set_counts(w, 1, answered, !answered, put_additional(w, source, q, t));
	return t->exists ? ns_r_noerror : ns_r_nxdomain;
}

static void put_question(struct writer *w, const struct query *q)
{
	put_name(w, q->name);
	put16(w, q->type);
	put16(w, q->class);
	set_counts(w, 1, 0, 0, 0);
}

/* Writes all but the number. `rcode` is what the parser said; returns the one of the answer. */
static int put_message(struct writer *w, const struct dns_source *source, const struct query *q,
	int rcode, bool *ret_truncated)
{
	uint16_t error = ERROR_NONE;
	struct target t = {0};
	unsigned int flags = 0;

	if (q->has_question)
		put_question(w, q);
	if (rcode == ns_r_noerror)
		rcode = judge_question(source, q, &t, &error);
	if (rcode == ns_r_noerror) {
		flags = FLAG_AA;
		w->end -= opt_size(q, error);
		rcode = put_sections(w, source, q, &t, ret_truncated);
		w->end += opt_size(q, error);
	}
	if (source->is_caught) /* some clients pass over a server that does not recurse */
		flags |= FLAG_RA;
	set_flags(w, q, flags | (*ret_truncated && !source->lacks_tcp ? FLAG_TC : 0), rcode);
	if (q->edns)
		put_opt(w, q, rcode, error);
	return rcode;
}

static size_t answer_limit(const struct query *q, bool stream, size_t n_answer)
{
	size_t limit = stream                                 ? n_answer
		       : !q->edns || q->payload < UDP_DEFAULT ? UDP_DEFAULT
							      : q->payload;

	if (!stream && limit > DNS_ANSWER_MAX)
		limit = DNS_ANSWER_MAX;
	return limit < n_answer ? limit : n_answer;
}

/* Loopback, RFC 1918, RFC 6598, link-local, unique local: the Internet does not route these. */
static bool is_private(const struct ip_addr *a)
{
	static const struct prefix ranges[] = {
		{{AF_INET, {127}}, 8},
		{{AF_INET, {10}}, 8},
		{{AF_INET, {172, 16}}, 12},
		{{AF_INET, {192, 168}}, 16},
		{{AF_INET, {100, 64}}, 10},
		{{AF_INET, {169, 254}}, 16},
		{{AF_INET6, {[15] = 1}}, 128},
		{{AF_INET6, {0xfc}}, 7},
		{{AF_INET6, {0xfe, 0x80}}, 10},
	};

	return prefixes_cover(ranges, ARRAY_SIZE(ranges), a);
}

/* Turns the query's cookie into that of the answer. A server's part that vipd makes up is all zeros. The real server
 * treats it like one that has expired, and gives the client a new one. */
static void choose_cookie(const struct dns_source *source, struct query *q)
{
	if (!q->n_cookie || !source->gives_cookies ||
		!source->gives_cookies(source->userdata, &source->self, q->n_cookie > COOKIE_CLIENT))
		q->n_cookie = 0;
	else if (q->n_cookie == COOKIE_CLIENT)
		q->n_cookie = COOKIE_MIN;
}

size_t dns_answer(const struct dns_source *source, const uint8_t *query, size_t n_query,
	bool stream, uint8_t *answer, size_t n_answer, struct dns_counts *counts)
{
	struct writer w = {.start = answer, .at = answer + NS_HFIXEDSZ, .pointers = {answer}};
	struct query q = {0};
	bool truncated = false;
	int rcode = parse_query(&q, query, n_query);

	if (rcode < 0) {
		counts->n_queries++;
		counts->n_ignored++;
		return 0;
	}
	choose_cookie(source, &q);
	w.end = answer + answer_limit(&q, stream, n_answer);
	q.list_limit = stream || source->is_caught || is_private(&source->client)
			       ? DNS_STREAM_ANSWER_MAX
			       : n_query + DNS_GROWTH_MAX;
	memset(answer, 0, NS_HFIXEDSZ);
	ns_put16(q.id, answer);
	rcode = put_message(&w, source, &q, rcode, &truncated);
	if (source->defers_denials && (rcode == ns_r_servfail || rcode == ns_r_nxdomain))
		return DNS_LATER;
	counts->n_queries++;
	counts->n_answers[rcode]++;
	*(source->lacks_tcp ? &counts->n_subsets : &counts->n_truncated) += truncated;
	counts->n_srv += q.type == ns_t_srv && ns_get16(answer + 6) > 0;
	return (size_t)(w.at - w.start);
}
