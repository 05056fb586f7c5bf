/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * GET /v1/top: the VIPs with the most traffic. A table may be large and is looked at every other
 * second, so only what is shown is sorted and made into JSON: the rest costs a search in two sorted lists.
 */
#include <stdio.h>
#include <sys/param.h>

#include "agent/base/array.h"
#include "agent/inspect/put.h"
#include "agent/inspect/twins.h"
#include "agent/inspect/views/top_filter.h"
#include "agent/inspect/views/view.h"
#include "agent/table/destination.h"

#define SHOWN_DEFAULT 100
#define SHOWN_MAX 500
/* Backends of all VIPs in one answer: more would hold the loop. */
#define BACKENDS_MAX 500
/* Backends that are marked: as many as a line has room for. */
#define MARKS_MAX 64

/* A VIP with the last two readings of its counters. */
struct vip_counters {
	const struct vip *vip;
	const struct service_traffic *now, *before; /* NULL: not known */
};

struct row {
	const struct vip *vip;
	/* The first is of `vip`. With ?once=1 the second is of its IPv6 twin, if it has one. */
	struct vip_counters families[2];
	size_t n_families;
	uint64_t n_active;
	double rate, bytes_rate; /* connections and bytes a second; -1: not known */
	enum verdict verdict;    /* only where the order or the filter asks for it */
};

typedef int (*row_order_t)(const void *a, const void *b);

struct top_request {
	struct daemon *daemon;
	uint64_t offset, limit, n_backends;
	bool once, needs_verdicts;
	struct top_filter filter;
	row_order_t order;
	uint64_t backends_left; /* of all VIPs together */
};

/* --- choosing -------------------------------------------------------------- */

static int cmp_vip(const struct row *a, const struct row *b)
{
	/* Named ones first, then by address; the table's order otherwise. */
	if (a->vip->name && b->vip->name) {
		int c = strcmp(a->vip->name, b->vip->name);

		if (c)
			return c;
	} else if (!a->vip->name != !b->vip->name) {
		return a->vip->name ? -1 : 1;
	}
	return service_key_cmp(&a->vip->key, &b->vip->key);
}

static int larger_first(double a, double b)
{
	return (a < b) - (a > b);
}

static int by_name(const void *a, const void *b)
{
	return cmp_vip(a, b);
}

static int by_active(const void *pa, const void *pb)
{
	const struct row *a = pa, *b = pb;
	int c = larger_first((double)a->n_active, (double)b->n_active);

	return c ? c : cmp_vip(a, b);
}

static int by_rate(const void *pa, const void *pb)
{
	const struct row *a = pa, *b = pb;
	int c = larger_first(a->rate, b->rate);

	return c ? c : by_active(a, b);
}

static int by_bytes(const void *pa, const void *pb)
{
	const struct row *a = pa, *b = pb;
	int c = larger_first(a->bytes_rate, b->bytes_rate);

	return c ? c : by_active(a, b);
}

/* Problems first. */
static int by_verdict(const void *pa, const void *pb)
{
	const struct row *a = pa, *b = pb;

	return a->verdict != b->verdict ? (int)b->verdict - (int)a->verdict : by_rate(a, b);
}

static const struct {
	const char *name;
	row_order_t order;
} orders[] = {{"verdict", by_verdict}, {"rate", by_rate}, {"active", by_active},
	{"bytes", by_bytes}, {"name", by_name}};

/* What some services or destinations have counted together. */
struct flow {
	bool is_counted, has_rates;
	uint64_t n_active, n_inactive;
	struct traffic total;
	double rate, in_rate, out_rate;
};

/* `before` NULL: rates are not known. */
static void add_traffic(
	struct flow *f, const struct traffic *now, const struct traffic *before, nsec_t interval)
{
	f->is_counted = true;
	f->total.connections += now->connections;
	f->total.packets_in += now->packets_in;
	f->total.packets_out += now->packets_out;
	f->total.bytes_in += now->bytes_in;
	f->total.bytes_out += now->bytes_out;
	if (!before)
		return;
	f->has_rates = true;
	f->rate += meter_rate(before->connections, now->connections, interval);
	f->in_rate += meter_rate(before->bytes_in, now->bytes_in, interval);
	f->out_rate += meter_rate(before->bytes_out, now->bytes_out, interval);
}

static void add_row(struct flow *f, const struct row *row, nsec_t interval)
{
	for (const struct vip_counters *c = row->families; c < row->families + row->n_families; c++) {
		if (!c->now)
			continue;
		for (size_t i = 0; i < c->now->n_destinations; i++) {
			f->n_active += c->now->destinations[i].n_active;
			f->n_inactive += c->now->destinations[i].n_inactive;
		}
		add_traffic(f, &c->now->total, c->before ? &c->before->total : NULL, interval);
	}
}

static const struct service_traffic *find_service(const struct traffic_table *t, const struct vip *vip)
{
	return t ? array_find(t->services, t->n_services, sizeof(*t->services), &vip->key, array_cmp_service) : NULL;
}

/* `six` may be NULL. */
static struct row make_row(const struct vip *vip, const struct vip *six, const struct meter_view *m)
{
	struct row row = {.vip = vip, .families = {{vip}, {six}}, .n_families = six ? 2 : 1};
	struct flow f = {0};

	for (struct vip_counters *c = row.families; c < row.families + row.n_families; c++) {
		c->now = find_service(m->now, c->vip);
		c->before = find_service(m->before, c->vip);
	}
	add_row(&f, &row, m->interval);
	row.n_active = f.n_active;
	row.rate = f.has_rates ? f.rate : -1;
	row.bytes_rate = f.has_rates ? f.in_rate + f.out_rate : -1;
	return row;
}

/* The first rows in some order, of any number: a heap with the last of them at its root. */
struct chosen {
	row_order_t order;
	size_t n, max;
	struct row *rows;
};

static void swap_rows(struct row *a, struct row *b)
{
	struct row t = *a;

	*a = *b;
	*b = t;
}

static void sift_up(struct chosen *c, size_t i)
{
	for (; i > 0 && c->order(&c->rows[i], &c->rows[(i - 1) / 2]) > 0; i = (i - 1) / 2)
		swap_rows(&c->rows[i], &c->rows[(i - 1) / 2]);
}

static void sift_down(struct chosen *c)
{
	for (size_t i = 0;;) {
		size_t last = i, left = 2 * i + 1;

		for (size_t k = left; k < left + 2 && k < c->n; k++)
			if (c->order(&c->rows[k], &c->rows[last]) > 0)
				last = k;
		if (last == i)
			return;
		swap_rows(&c->rows[i], &c->rows[last]);
		i = last;
	}
}

static void choose(struct chosen *c, const struct row *row)
{
	if (c->n < c->max) {
		c->rows[c->n] = *row;
		sift_up(c, c->n++);
	} else if (c->max && c->order(row, &c->rows[0]) < 0) {
		c->rows[0] = *row;
		sift_down(c);
	}
}

struct sums {
	size_t n_all, n_meant;
	struct flow all, meant; /* `meant` is of the rows that the filter lets through, shown or not. */
};

/* Fills in `c`, in order, and the sums. */
static void choose_rows(const struct top_request *r, const struct meter_view *m, struct chosen *c,
	struct sums *sums)
{
	const struct vip_table *t = r->daemon->intake.table;
	const struct families *families = r->once ? &r->daemon->forwarding.families : NULL;
	const struct survey *survey = r->daemon->survey;

	for (size_t i = 0; t && i < t->n_vips; i++) {
		const struct vip *vip = &t->vips[i], *twin = families_twin(families, vip);
		struct row row;

		if (twin && twin->key.address.family == AF_INET)
			continue;
		row = make_row(vip, twin, m);
		sums->n_all++;
		add_row(&sums->all, &row, m->interval);
		if (r->needs_verdicts)
			row.verdict = MAX(survey_verdict(survey, vip), survey_verdict(survey, twin ?: vip));
		if (row.verdict != r->filter.verdict && !top_filter_has(&r->filter, vip) &&
			!(twin && top_filter_has(&r->filter, twin)))
			continue;
		sums->n_meant++;
		add_row(&sums->meant, &row, m->interval);
		choose(c, &row);
	}
	if (c->n)
		qsort(c->rows, c->n, sizeof(*c->rows), c->order);
}

/* --- showing --------------------------------------------------------------- */

static void put_rate(json_object *o, const char *key, double rate)
{
	if (rate < 0)
		put_string(o, key, NULL);
	else
		put_seconds(o, key, rate);
}

static void put_rates(json_object *o, const struct flow *f, bool are_known)
{
	put_rate(o, "connection_rate", are_known ? f->rate : -1);
	put_rate(o, "bytes_in_rate", are_known ? f->in_rate : -1);
	put_rate(o, "bytes_out_rate", are_known ? f->out_rate : -1);
}

static void put_flow(json_object *o, const struct flow *f)
{
	if (!f->is_counted)
		return;
	put_int(o, "active", f->n_active);
	put_int(o, "inactive", f->n_inactive);
	put_int(o, "connections", f->total.connections);
	put_int(o, "packets_in", f->total.packets_in);
	put_int(o, "packets_out", f->total.packets_out);
	put_int(o, "bytes_in", f->total.bytes_in);
	put_int(o, "bytes_out", f->total.bytes_out);
	put_rates(o, f, f->has_rates);
}

static void add_backend(struct flow *f, const struct node *node, const struct vip_counters *c, size_t i, nsec_t interval)
{
	const struct service_key to = destination_at(node, &c->vip->backends[i]);
	const struct destination_traffic *now = service_traffic_find(c->now, &to.address, to.port);
	const struct destination_traffic *before =
		service_traffic_find(c->before, &to.address, to.port);

	if (!now)
		return;
	f->n_active += now->n_active;
	f->n_inactive += now->n_inactive;
	add_traffic(f, &now->total, before ? &before->total : NULL, interval);
}

/* The backends of the VIP of `s`, each with its traffic in all of the row's families. */
static json_object *backend_rows(
	struct top_request *r, const struct row *row, struct standing *s, const struct meter_view *m)
{
	const struct service *svc =
		kernel_state_find(reconcile_have(r->daemon->forwarding.reconcile), &s->vip->key);
	const bool is_second = s->vip != row->vip;
	const struct vip_counters *own = &row->families[is_second], *twin = &row->families[!is_second];
	AUTO_FREE size_t *match = twin->vip ? twins_match(s->vip, twin->vip) : NULL;
	json_object *list = json_object_new_array();

	for (size_t i = 0; i < s->vip->n_backends && i < r->n_backends && r->backends_left;
		i++, r->backends_left--) {
		json_object *o = view_backend(s, i, svc, false);
		struct flow f = {0};

		add_backend(&f, s->in->node, own, i, m->interval);
		if (match && match[i] != TWINS_NONE)
			add_backend(&f, s->in->node, twin, match[i], m->interval);
		put_flow(o, &f);
		json_object_array_add(list, o);
	}
	return list;
}

/* A character per backend: + takes connections, 0 has weight 0, - is not in the kernel. */
static void put_marks(json_object *o, const struct top_request *r, const struct vip *vip)
{
	const struct service *svc =
		kernel_state_find(reconcile_have(r->daemon->forwarding.reconcile), &vip->key);
	size_t n = vip->n_backends < MARKS_MAX ? vip->n_backends : MARKS_MAX;
	char marks[MARKS_MAX + 1] = "";

	for (size_t i = 0; i < n; i++) {
		const struct destination *dest =
			destination_in(svc, &r->daemon->node, &vip->backends[i]);

		marks[i] = !dest ? '-' : dest->weight ? '+' : '0';
	}
	put_string(o, "marks", marks);
}

/* Of twins it shows the one whose verdict the status counts, with the traffic of both. */
static json_object *vip_row(
	struct top_request *r, const struct row *row, const struct meter_view *m)
{
	json_object *o = json_object_new_object();
	AUTO_FREE char *text = view_vip_text(row->vip);
	const struct why_input in = view_node(r->daemon, NULL);
	const struct vip *six = row->families[1].vip;
	AUTO_STANDING struct standing *first = standing_new(&in, row->vip);
	AUTO_STANDING struct standing *second = six ? standing_new(&in, six) : NULL;
	struct standing *s = second && standing_is_worse(second, first) ? second : first;
	const struct vip *vip = s->vip;
	struct flow f = {0};

	put_string(o, "vip", text);
	put_string(o, "name", vip->name);
	put_protocol(o, "protocol", vip->key.protocol);
	put_address(o, "address", &vip->key.address);
	if (six)
		put_address(o, "other_address", &(s == first ? six : row->vip)->key.address);
	put_int(o, "port", vip->key.port);
	view_put_verdict(o, s);
	put_int(o, "n_backends", vip->n_backends);
	put_marks(o, r, vip);
	add_row(&f, row, m->interval);
	put_flow(o, &f);
	if (r->n_backends)
		json_object_object_add(o, "backends", backend_rows(r, row, s, m));
	return o;
}

static json_object *totals(const struct flow *f, const struct meter_view *m)
{
	json_object *o = json_object_new_object();

	put_int(o, "active", f->n_active);
	put_rates(o, f, m->before);
	return o;
}

/* Why there are no counters; NULL: there are. */
static const char *why_not(const struct daemon *d, const struct meter_view *m)
{
	if (m->now)
		return NULL;
	return d->config->observe ? "kernel = none: nothing is forwarded" : strerror(-m->error);
}

static char *top_text(struct top_request *r, const struct meter_view *m)
{
	json_object *o = json_object_new_object(), *list = json_object_new_array();
	const struct vip_table *t = r->daemon->intake.table;
	uint64_t n_vips = t ? t->n_vips : 0, offset = MIN(r->offset, n_vips);
	size_t n_rows = MIN(offset + r->limit, n_vips);
	AUTO_FREE struct row *rows = xcalloc(n_rows, sizeof(*rows));
	struct chosen c = {.order = r->order, .max = n_rows, .rows = rows};
	struct sums sums = {0};

	choose_rows(r, m, &c, &sums);
	put_string(o, "error", why_not(r->daemon, m));
	put_age(o, "age", m->now ? m->at : 0);
	if (m->before)
		put_duration(o, "interval", m->interval);
	else
		put_seconds(o, "interval", -1);
	put_int(o, "vips_all", sums.n_all);
	put_int(o, "vips_meant", sums.n_meant);
	if (m->now) {
		json_object_object_add(o, "totals", totals(&sums.meant, m));
		json_object_object_add(o, "totals_all", totals(&sums.all, m));
	}
	for (size_t i = offset; i < c.n; i++)
		json_object_array_add(list, vip_row(r, &c.rows[i], m));
	json_object_object_add(o, "vips", list);
	return put_to_text(o);
}

/* NULL: there is none of this name. */
static row_order_t find_order(const char *name)
{
	for (size_t i = 0; i < ARRAY_SIZE(orders); i++)
		if (strcmp(name, orders[i].name) == 0)
			return orders[i].order;
	return NULL;
}

void view_top(struct daemon *d, const struct control_request *request, struct control_reply *reply)
{
	struct top_request r = {
		.daemon = d,
		.once = !str_equal(str_or(control_argument(request, "once"), "0"), "0"),
		.order = find_order(str_or(control_argument(request, "sort"), "rate")),
		.backends_left = BACKENDS_MAX,
	};
	const char *filter = str_or(control_argument(request, "filter"), "");
	struct meter_view m;

	if (!r.order || !control_number(request, "offset", 0, &r.offset) ||
		!control_number(request, "limit", SHOWN_DEFAULT, &r.limit) ||
		!control_number(request, "backends", 0, &r.n_backends)) {
		reply->status = 400;
		reply->body =
			put_error("sort is verdict, rate, active, bytes or name; offset, limit and "
				  "backends are numbers");
		return;
	}
	if (r.limit > SHOWN_MAX)
		r.limit = SHOWN_MAX;
	r.needs_verdicts = r.order == by_verdict || top_filter_verdict(filter) != _VERDICT_N;
	if (!meter_look(d->meter, &m)) {
		view_wait_for_meter(d, request, reply);
	} else if (!r.needs_verdicts || survey_get(d->survey, request, reply)) {
		top_filter_init(&r.filter, filter, d);
		reply->body = top_text(&r, &m);
		top_filter_done(&r.filter);
	}
}
