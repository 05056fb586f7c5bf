/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/cluster/publish/wire.h"

#include <errno.h>

int version_cmp_epoch(const struct version *a, const struct version *b)
{
	int r = COMPARE(a->term, b->term);

	return r ? r : COMPARE(a->node, b->node);
}

int version_cmp(const struct version *a, const struct version *b)
{
	int r = version_cmp_epoch(a, b);

	return r ? r : COMPARE(a->seq, b->seq);
}

enum peer_kind publish_peer_kind(enum publish_kind kind)
{
	if (kind <= PUBLISH_DELTA)
		return PEER_MULTICAST;
	return kind <= PUBLISH_FETCH ? PEER_REQUEST : PEER_RESPONSE;
}

/* Reads fields from `in`, or writes them to `out`: one function describes a message for both. */
struct codec {
	struct reader *in;
	struct writer *out;
};

static void code_u8(struct codec *c, uint8_t *v)
{
	if (c->in)
		*v = get_u8(c->in);
	else
		put_u8(c->out, *v);
}

static void code_u32(struct codec *c, uint32_t *v)
{
	if (c->in)
		*v = get_u32(c->in);
	else
		put_u32(c->out, *v);
}

static void code_u64(struct codec *c, uint64_t *v)
{
	if (c->in)
		*v = get_u64(c->in);
	else
		put_u64(c->out, *v);
}

static void code_bytes(struct codec *c, const uint8_t **bytes, size_t n)
{
	if (c->in)
		*bytes = get_bytes(c->in, n);
	else
		put_bytes(c->out, *bytes, n);
}

static void code_digest(struct codec *c, uint8_t digest[static STORE_DIGEST])
{
	const uint8_t *bytes = digest;

	code_bytes(c, &bytes, STORE_DIGEST);
	if (bytes && bytes != digest)
		memcpy(digest, bytes, STORE_DIGEST);
}

static void code_version(struct codec *c, struct version *v)
{
	code_u64(c, &v->term);
	code_u64(c, &v->node);
	code_u64(c, &v->seq);
}

static void code_rest(struct codec *c, struct message *m)
{
	if (c->in)
		m->n_rest = reader_left(c->in);
	code_bytes(c, &m->rest, m->n_rest);
}

/* As wire.h shows it. */
static void code_message(struct codec *c, struct message *m)
{
	switch (m->kind) {
	case PUBLISH_ANNOUNCE:
		code_version(c, &m->version);
		code_digest(c, m->root);
		code_u32(c, &m->beat);
		code_u8(c, &m->flags);
		if (c->in ? reader_left(c->in) >= sizeof(m->slowness_ms) : m->slowness_ms > 0)
			code_u32(c, &m->slowness_ms);
		break;
	case PUBLISH_DELTA:
		code_version(c, &m->version);
		code_digest(c, m->root);
		code_digest(c, m->before);
		code_u32(c, &m->beat);
		code_u8(c, &m->part);
		code_u8(c, &m->n_parts);
		code_rest(c, m);
		break;
	case PUBLISH_HAVE:
		code_version(c, &m->version);
		code_digest(c, m->root);
		break;
	case PUBLISH_ASK:
		code_u32(c, &m->nonce);
		code_digest(c, m->root);
		break;
	case PUBLISH_FETCH:
		code_u32(c, &m->nonce);
		code_version(c, &m->version);
		code_u32(c, &m->skip);
		code_bytes(c, &m->buckets, WIRE_BITMAP);
		break;
	case PUBLISH_SUMMARY:
		code_u32(c, &m->nonce);
		code_version(c, &m->version);
		code_digest(c, m->root);
		code_u32(c, &m->silence_ms);
		code_u8(c, &m->same);
		if (!m->same)
			code_bytes(c, &m->digests, WIRE_DIGESTS);
		break;
	case PUBLISH_BODY:
		code_u32(c, &m->nonce);
		code_version(c, &m->version);
		code_rest(c, m);
		break;
	}
}

int message_read(const uint8_t *bytes, size_t n, struct message *ret)
{
	struct reader r = reader_init(bytes, n);
	uint8_t format = get_u8(&r), kind = get_u8(&r);

	*ret = (struct message){.kind = (enum publish_kind)kind};
	if (n > PEER_MESSAGE_MAX || format != WIRE_FORMAT || kind < PUBLISH_ANNOUNCE ||
		kind > PUBLISH_BODY)
		return -EBADMSG;
	code_message(&(struct codec){.in = &r}, ret);
	if (kind == PUBLISH_DELTA &&
		(ret->n_parts < 1 || ret->n_parts > WIRE_PARTS_MAX || ret->part >= ret->n_parts ||
			ret->n_rest > WIRE_PART_MAX))
		return -EBADMSG;
	return r.bad ? -EBADMSG : 0;
}

size_t message_write(const struct message *m, uint8_t out[static PEER_MESSAGE_MAX])
{
	struct writer w = writer_init(out, PEER_MESSAGE_MAX);
	struct message copy = *m;

	put_u8(&w, WIRE_FORMAT);
	put_u8(&w, (uint8_t)m->kind);
	code_message(&(struct codec){.out = &w}, &copy);
	if (w.full)
		abort();
	return w.n;
}
