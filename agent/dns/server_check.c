/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/dns/server_check.h"

#include <errno.h>
#include <resolv.h>

#include "agent/base/text.h"
#include "ipvs/look_ups.h"

/* A round ends after this time, also if a server has not replied. Each update repeats the open queries. */
#define ROUND_MAX (3 * NSEC_PER_SEC)
/* This many rounds with a culprit, RETRY_AFTER apart, take longer than a resolver caches a denial (DNS_TTL). */
#define DENIALS_MIN 3
#define RETRY_AFTER (3 * NSEC_PER_SEC)
#define REPEAT_AFTER (20 * NSEC_PER_SEC)

void server_check_done(struct server_check *c)
{
	for (size_t i = 0; c->is_asking && i < c->round.n; i++)
		cleanup_close(&c->sockets[i]);
	c->is_asking = false;
}

void server_check_soon(struct server_check *c)
{
	server_check_done(c);
	c->next_round = 0;
}

void server_check_again(struct server_check *c)
{
	if (c->next_round == UINT64_MAX)
		c->next_round = now_ns() + RETRY_AFTER;
}

bool server_check_is_sure(const struct server_check *c)
{
	return c->has_led_here && c->n_denials >= DENIALS_MIN;
}

static bool is_loopback(const struct ip_addr *a)
{
	return a->family == AF_INET && a->bytes[0] == IN_LOOPBACKNET;
}

static void begin_round(struct server_check *c)
{
	c->round = name_servers_read(_PATH_RESCONF);
	/* Without `rotate`, the other servers are only a reserve. */
	if ((!c->round.rotate || c->catcher) && c->round.n)
		c->round.n = 1;
	if (c->catcher && !node_owns(c->catcher, c->round.addresses) &&
		!is_loopback(c->round.addresses))
		c->round.n = 0;
	for (size_t i = 0; i < c->round.n; i++)
		c->sockets[i] = name_server_connect(&c->round.addresses[i]);
	if (c->catcher && c->round.n)
		(void)setsockopt(c->sockets[0], SOL_SOCKET, SO_MARK,
			&(uint32_t){LOOK_UPS_MARK_PASS}, sizeof(uint32_t));
	c->is_asking = true;
	c->round_led_here = false;
	c->round_ends = now_ns() + ROUND_MAX;
}

static enum name_reply receive(struct server_check *c, int fd, const struct endpoints *listen)
{
	uint8_t message[NS_PACKETSZ];
	ssize_t n = recv(fd, message, sizeof(message), 0);
	struct ip_addr got = {0};
	enum name_reply reply;

	if (n < 0)
		return errno == EAGAIN ? REPLY_NONE : REPLY_FAILURE;
	reply = name_reply_parse(message, (size_t)n, listen->list[0].address.family, &got);
	for (size_t i = 0; i < listen->n; i++)
		c->round_led_here |= ip_addr_equal(&got, &listen->list[i].address);
	c->has_led_here |= c->round_led_here;
	return reply;
}

static void send_query(int fd, const char *name, uint8_t family)
{
	uint8_t query[NS_PACKETSZ];
	int n = res_mkquery(ns_o_query, name, ns_c_in, family == AF_INET ? ns_t_a : ns_t_aaaa, NULL,
		0, NULL, query, sizeof(query));

	if (n > 0)
		(void)send(fd, query, (size_t)n, 0);
}

static void end_round(struct server_check *c)
{
	server_check_done(c);
	c->last = c->round;
	c->forwards = c->round_led_here;
	c->n_denials = !c->catcher && name_servers_culprit(&c->last) ? c->n_denials + 1 : 0;
	if (!c->has_led_here)
		c->next_round = UINT64_MAX;
	else if (c->n_denials && c->n_denials < DENIALS_MIN)
		c->next_round = now_ns() + RETRY_AFTER;
	else
		c->next_round = now_ns() + REPEAT_AFTER;
}

void server_check_update(struct server_check *c, const char *name, const struct endpoints *listen)
{
	bool waits = false;

	if (!c->is_asking && now_ns() < c->next_round)
		return;
	if (!c->is_asking)
		begin_round(c);
	for (size_t i = 0; i < c->round.n; i++) {
		enum name_reply *reply = &c->round.replies[i];

		if (c->sockets[i] < 0 || *reply != REPLY_NONE)
			continue;
		*reply = receive(c, c->sockets[i], listen);
		if (*reply == REPLY_NONE && now_ns() < c->round_ends) {
			send_query(c->sockets[i], name, listen->list[0].address.family);
			waits = true;
		}
	}
	if (!waits)
		end_round(c);
}
