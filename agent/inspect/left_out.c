/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/inspect/left_out.h"

#include "agent/base/arena.h"
#include "agent/base/bytes.h"
#include "agent/base/log.h"
#include "agent/inspect/daemon.h"
#include "agent/inspect/left_out_routers.h"

/* Some hundred labels. One multicast takes that much. */
#define DOCUMENT_MAX 60000

#define N_TEXTS 5
#define FIX 255
#define CLOSES 254
#define WAITS 253

struct left_out left_out_of_table(const struct vip_table *t)
{
	struct left_out l = {.known = true,
		.n_tasks = t->n_tasks_seen,
		.n_with_vips = t->n_tasks,
		.n = t->n_rejections,
		.list = xcalloc(t->n_rejections + 1, sizeof(*l.list))};

	if (l.n)
		memcpy(l.list, t->rejections, l.n * sizeof(*l.list));
	for (size_t i = 0; i < _REJECT_N; i++) {
		l.n_by_reason[i] = t->n_rejected[i];
		l.n_all += t->n_rejected[i];
	}
	return l;
}

void left_out_done(struct left_out *l)
{
	free(l->list);
	arena_free(l->arena);
}

size_t left_out_encode(const struct left_out *l, uint8_t *bytes, size_t max)
{
	struct writer w = writer_init(bytes, max);
	size_t n = 0;

	put_u32(&w, (uint32_t)l->n_tasks);
	put_u32(&w, (uint32_t)l->n_with_vips);
	put_u8(&w, _REJECT_N);
	for (size_t i = 0; i < _REJECT_N; i++)
		put_u32(&w, (uint32_t)l->n_by_reason[i]);
	for (size_t i = 0; i < l->n && !w.full; i++) {
		const struct rejection *r = &l->list[i];
		const char *const texts[N_TEXTS] = {
			r->task, r->framework, r->key, r->value, r->detail};

		n = w.n;
		put_u8(&w, (uint8_t)r->reason);
		for (size_t k = 0; k < N_TEXTS; k++)
			put_bytes(&w, texts[k], strlen(texts[k]) + 1);
		if (r->fix) {
			put_bytes(&w, (const uint8_t[N_TEXTS]){FIX}, N_TEXTS);
			put_bytes(&w, r->fix, strlen(r->fix) + 1);
		}
		if (r->closes)
			put_bytes(&w, (const uint8_t[1 + N_TEXTS]){CLOSES}, 1 + N_TEXTS);
		if (r->waits)
			put_bytes(&w, (const uint8_t[1 + N_TEXTS]){WAITS}, 1 + N_TEXTS);
	}
	return w.full ? n : w.n;
}

/* "" if there is none. */
static const char *get_string(struct reader *r)
{
	const char *text = (const char *)r->bytes + r->at;
	size_t left = reader_left(r), n = strnlen(left ? text : "", left);

	return get_bytes(r, n + 1) ? text : "";
}

struct left_out left_out_decode(const uint8_t *bytes, size_t n)
{
	struct reader r = reader_init(bytes, n);
	struct left_out l = {0};
	size_t n_reasons;
	bool known = false; /* the entry before */

	l.n_tasks = get_u32(&r);
	l.n_with_vips = get_u32(&r);
	n_reasons = get_u8(&r);
	for (size_t i = 0; i < n_reasons; i++) {
		size_t count = get_u32(&r);

		l.n_all += count;
		if (i < _REJECT_N)
			l.n_by_reason[i] = count;
	}
	l.known = !r.bad;
	l.list = xcalloc(reader_left(&r) / (1 + N_TEXTS) + 1, sizeof(*l.list));
	while (reader_left(&r)) {
		uint8_t reason = get_u8(&r);
		struct rejection what = {.reason = (enum reject_reason)reason};

		what.task = get_string(&r);
		what.framework = get_string(&r);
		what.key = get_string(&r);
		what.value = get_string(&r);
		what.detail = get_string(&r);
		if (!r.bad && reason < _REJECT_N)
			l.list[l.n++] = what;
		else if (!r.bad && reason == FIX && known)
			l.list[l.n - 1].fix = what.detail;
		else if (!r.bad && reason == CLOSES && l.n)
			l.list[l.n - 1].closes = true;
		else if (!r.bad && reason == WAITS && l.n)
			l.list[l.n - 1].waits = true;
		known = !r.bad && reason < _REJECT_N;
	}
	return l;
}

static struct left_out get_of_table(const struct daemon *d)
{
	const struct vip_table *t = d->intake.table;
	struct publish_status s;
	const uint8_t *bytes;
	size_t n;

	/* Until its first poll succeeds, a former follower still has the publisher's table. */
	if (!publisher_status(d->intake.mesos.publisher, &s) ||
		(s.mode != PUBLISH_FOLLOWING && (d->intake.mesos.choice.master || !s.confirmed)))
		return t ? left_out_of_table(t) : (struct left_out){0};
	bytes = facts_get(d->facts, s.announced.node, LEFT_OUT_DOCUMENT, &n);
	return bytes ? left_out_decode(bytes, n) : (struct left_out){0};
}

struct left_out left_out_of_pool(const struct daemon *d, const struct pool *pool)
{
	struct left_out l = get_of_table(d);

	left_out_add_routers(d, pool, &l);
	return l;
}

struct left_out left_out_get(const struct daemon *d)
{
	return left_out_of_pool(d, NULL);
}

void left_out_tell(struct daemon *d)
{
	const struct vip_table *t = d->intake.table;
	static uint8_t bytes[DOCUMENT_MAX];
	struct publish_status s;
	size_t n = 0;
	int r;

	if (t && publisher_status(d->intake.mesos.publisher, &s) && s.mode == PUBLISH_LEADING) {
		struct left_out l = left_out_of_table(t);

		n = left_out_encode(&l, bytes, sizeof(bytes));
		left_out_done(&l);
	}
	r = facts_set(d->facts, LEFT_OUT_DOCUMENT, bytes, n);
	if (r < 0)
		log_debug("cannot tell the other nodes what was left out: %s", facts_error_text(r));
}
