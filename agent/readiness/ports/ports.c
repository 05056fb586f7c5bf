/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/readiness/ports/ports.h"

#include <errno.h>

#include "agent/base/array.h"
#include "agent/base/bytes.h"

enum {
	FORMAT = 1,
	HEAD_BYTES = 8 + 1,            /* without the peers */
	ENTRY_LEAST = 2 + 1 + 4 + 8, /* without `more` */
	ENTRY_BYTES = ENTRY_LEAST + 1,
	FLAG_UDP = 1,
	STATE_SHIFT = 1,
	STATE_MASK = 7,
	CONDUCT_SHIFT = 4,
	CONDUCT_MASK = 7,
	FLAG_LOOPBACK = 0x80,
	QUEUE_MASK = 3,
	MORE_STRANGERS = 4,
	MORE_UNCLEAR = 8,
	AGENT_SHIFT = 4,
	AGENT_MASK = 3,
	GROUP_MAX = UINT16_MAX,
};

const char *port_state_text(enum port_state state)
{
	static const char *const texts[_PORT_STATE_N] = {
		[PORT_UNKNOWN] = "not known",
		[PORT_LISTENING] = "listening",
		[PORT_FULL] = "accept queue full",
		[PORT_NOT_YET] = "not listening yet",
		[PORT_STOPPED] = "stopped listening",
		[PORT_UNHEALTHY] = "unhealthy",
		[PORT_AWAITED] = "new, not checked yet",
		[PORT_DRAINED] = "drained",
	};

	return texts[state];
}

bool port_state_refuses(enum port_state state)
{
	return state == PORT_NOT_YET || state == PORT_STOPPED;
}

unsigned int port_state_rank(enum port_state state)
{
	switch (state) {
	case PORT_UNKNOWN:
	case PORT_LISTENING:
		return PORT_RANK_READY;
	case PORT_FULL:
		return 1;
	case PORT_NOT_YET:
	case PORT_STOPPED:
	case PORT_UNHEALTHY:
	case PORT_AWAITED:
	case PORT_DRAINED:
	case _PORT_STATE_N:
		break;
	}
	return 0;
}

int port_word_cmp(const struct port_word *a, const struct port_word *b)
{
	int c = ip_addr_cmp(&a->address, &b->address);

	if (c == 0)
		c = COMPARE(a->port, b->port);
	if (c == 0)
		c = COMPARE(a->protocol, b->protocol);
	return c ? c : COMPARE(a->task, b->task);
}

void ports_done(struct ports *p)
{
	free(p->words);
	free(p->peers);
	*p = (struct ports){0};
}

static int cmp_word(const void *element, const void *key)
{
	return port_word_cmp(element, key);
}

const struct port_word *ports_find(const struct ports *p, const struct port_word *key)
{
	return array_find(p->words, p->n, sizeof(*p->words), key, cmp_word);
}

/* --- writing --------------------------------------------------------------- */

static void put_entry(struct writer *w, const struct port_word *word)
{
	unsigned int more = word->loopback ? word->loopback == AF_INET6 : word->conduct;

	put_u16(w, word->port);
	put_u8(w, (uint8_t)((word->protocol == IPPROTO_UDP ? FLAG_UDP : 0) |
			    word->state << STATE_SHIFT | more << CONDUCT_SHIFT |
			    (word->loopback ? FLAG_LOOPBACK : 0)));
	put_u32(w, word->task);
	put_u64(w, word->since);
	put_u8(w, (uint8_t)(word->queue | (word->strangers ? MORE_STRANGERS : 0) |
			    (word->unclear ? MORE_UNCLEAR : 0) | word->agent << AGENT_SHIFT));
}

static void put_address(struct writer *w, const struct ip_addr *a)
{
	put_u8(w, a->family == AF_INET6 ? 6 : 4);
	put_bytes(w, a->bytes, ip_addr_len(a->family));
}

static void put_head(struct writer *w, const struct ports *p)
{
	size_t n = 0, n_head = HEAD_BYTES;

	for (; n < p->n_peers; n++) {
		size_t n_peer = 4 + 2 + 1 + ip_addr_len(p->peers[n].address.family);

		if (n_head + n_peer > UINT8_MAX)
			break;
		n_head += n_peer;
	}
	put_u8(w, FORMAT);
	put_u8(w, (uint8_t)n_head);
	put_u8(w, ENTRY_BYTES);
	put_u64(w, p->life);
	put_u8(w, (uint8_t)n);
	for (size_t i = 0; i < n; i++) {
		put_u32(w, p->peers[i].task);
		put_u16(w, p->peers[i].port);
		put_address(w, &p->peers[i].address);
	}
}

/* How many from `i` on have one address and fit into so many bytes. */
static size_t group_size(const struct ports *p, size_t i, size_t n_bytes)
{
	size_t n = 0, max = n_bytes / ENTRY_BYTES;

	while (i + n < p->n && n < max && n < GROUP_MAX &&
		ip_addr_equal(&p->words[i + n].address, &p->words[i].address))
		n++;
	return n;
}

size_t ports_encode(const struct ports *p, uint8_t *bytes, size_t max)
{
	struct writer w = writer_init(bytes, max);

	put_head(&w, p);
	for (size_t i = 0, n; i < p->n; i += n) {
		const struct ip_addr *a = &p->words[i].address;
		size_t n_head = 1 + ip_addr_len(a->family) + 2, left = w.max - w.n;

		n = left > n_head ? group_size(p, i, left - n_head) : 0;
		if (n == 0)
			break;
		put_address(&w, a);
		put_u16(&w, (uint16_t)n);
		for (size_t k = 0; k < n; k++)
			put_entry(&w, &p->words[i + k]);
	}
	return w.n;
}

/* --- reading --------------------------------------------------------------- */

/* Reads a part whose length a newer writer may have made greater than what is known here. */
static struct reader get_part(struct reader *r, size_t n)
{
	const uint8_t *bytes = get_bytes(r, n);

	return reader_init(bytes, bytes ? n : 0);
}

static struct port_word get_entry(struct reader *r, size_t n_entry, const struct ip_addr *address)
{
	struct reader entry = get_part(r, n_entry);
	struct port_word word = {.address = *address, .port = get_u16(&entry)};
	uint8_t flags = get_u8(&entry), more = flags >> CONDUCT_SHIFT & CONDUCT_MASK;

	word.protocol = flags & FLAG_UDP ? IPPROTO_UDP : IPPROTO_TCP;
	word.state = flags >> STATE_SHIFT & STATE_MASK;
	if (word.state >= PORT_AWAITED)
		word.state = PORT_UNKNOWN; /* of a later version */
	if (flags & FLAG_LOOPBACK)
		word.loopback = more ? AF_INET6 : AF_INET;
	else if (more < _CONDUCT_N)
		word.conduct = more;
	word.task = get_u32(&entry);
	word.since = get_u64(&entry);
	more = get_u8(&entry);
	word.queue = (more & QUEUE_MASK) <= QUEUE_HALTED ? more & QUEUE_MASK : QUEUE_UNTIMED;
	word.strangers = more & MORE_STRANGERS;
	word.unclear = more & MORE_UNCLEAR;
	word.agent = more >> AGENT_SHIFT & AGENT_MASK;
	return word;
}

static struct ip_addr get_address(struct reader *r)
{
	uint8_t family = get_u8(r);
	struct ip_addr address = {.family = family == 6 ? AF_INET6 : AF_INET};
	const uint8_t *bytes = get_bytes(r, ip_addr_len(address.family));

	r->bad |= family != 4 && family != 6;
	if (!r->bad)
		memcpy(address.bytes, bytes, ip_addr_len(address.family));
	return address;
}

/* A peer that cannot be read ends the list, and leaves the document valid. */
static void get_peers(struct reader head, struct ports *p)
{
	for (size_t n = get_u8(&head); p->n_peers < n;) {
		struct failed_peer peer = {.task = get_u32(&head)};

		peer.port = get_u16(&head);
		peer.address = get_address(&head);
		if (head.bad)
			return;
		*ARRAY_ADD(p->peers, p->n_peers) = peer;
	}
}

static void get_group(struct reader *r, size_t n_entry, struct ports *p)
{
	const struct ip_addr address = get_address(r);
	size_t n = get_u16(r);

	r->bad |= n == 0 || n * n_entry > reader_left(r);
	if (r->bad)
		return;
	p->words = xrealloc(p->words, p->n + n, sizeof(*p->words));
	for (size_t i = 0; i < n; i++) {
		struct port_word *word = &p->words[p->n];

		*word = get_entry(r, n_entry, &address);
		r->bad |= p->n > 0 && port_word_cmp(word - 1, word) >= 0;
		p->n++;
	}
}

int ports_decode(const uint8_t *bytes, size_t n, struct ports *ret)
{
	struct reader r = reader_init(bytes, n), head;
	struct ports p = {0};
	uint8_t format = get_u8(&r), n_head = get_u8(&r), n_entry = get_u8(&r);

	head = get_part(&r, n_head);
	p.life = get_u64(&head);
	r.bad |= format != FORMAT || head.bad || n_entry < ENTRY_LEAST;
	get_peers(head, &p);
	while (reader_left(&r) > 0)
		get_group(&r, n_entry, &p);
	if (!reader_is_done(&r)) {
		ports_done(&p);
		return -EINVAL;
	}
	*ret = p;
	return 0;
}
