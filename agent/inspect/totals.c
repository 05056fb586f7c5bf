/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * The document is a line of text: connections, bytes from clients and bytes to clients, each per second. Later versions
 * may add to its end.
 */
#include "agent/inspect/totals.h"

#include <inttypes.h>
#include <math.h>
#include <stdio.h>
#include <string.h>

#include "agent/base/util.h"
#include "agent/inspect/meter.h"

static const char key[] = "traffic";

/* How often a node speaks at most: the more documents there are, the more seldom. All nodes together send fewer than 10
 * of these messages per second, however many they are. */
#define INTERVAL (10 * NSEC_PER_SEC)
#define INTERVAL_PER_DOCUMENT (100 * NSEC_PER_MSEC)
/* What is worth a message: half as much again, or half of it gone, and not the noise of an idle node. */
#define CHANGE 0.5
#define NOISE_CONNECTIONS 1.0
#define NOISE_BYTES 10000.0

struct counters {
	uint64_t connections, bytes_in, bytes_out;
};

struct totals_teller {
	struct facts *facts;
	sd_event_source *timer;
	struct counters before;
	nsec_t read; /* when; 0: never */
	struct totals told;
};

/* All of this network namespace's IPVS. The kernel writes hexadecimal numbers below two lines of headings. */
static bool read_counters(struct counters *ret)
{
	FILE *f = fopen("/proc/net/ip_vs_stats", "re");
	int n;

	if (!f)
		return false;
	n = fscanf(f, "%*[^\n] %*[^\n] %" SCNx64 " %*x %*x %" SCNx64 " %" SCNx64, &ret->connections,
		&ret->bytes_in, &ret->bytes_out);
	fclose(f);
	return n == 3;
}

static bool differs(double told, double now, double noise)
{
	double change = now > told ? now - told : told - now;

	return (change > noise || now == 0) && change > CHANGE * told;
}

static void tell(struct totals_teller *t, const struct totals *now)
{
	char text[128];
	int n = snprintf(text, sizeof(text), "%.1f %.0f %.0f\n", now->connections, now->bytes_in,
		now->bytes_out);

	if (facts_set(t->facts, key, (const uint8_t *)text, (size_t)n) >= 0)
		t->told = *now;
}

static nsec_t next_interval(const struct totals_teller *t)
{
	struct exchange_status s;

	return INTERVAL + meter_whole_steps(facts_status(t->facts, &s) ? s.n_documents * INTERVAL_PER_DOCUMENT : 0);
}

static int on_timer(sd_event_source *s, uint64_t usec, void *userdata)
{
	struct totals_teller *t = userdata;
	nsec_t at = now_ns(), interval = at - t->read;
	struct counters c;

	if (read_counters(&c)) {
		const struct totals now = {
			.connections = meter_rate(t->before.connections, c.connections, interval),
			.bytes_in = meter_rate(t->before.bytes_in, c.bytes_in, interval),
			.bytes_out = meter_rate(t->before.bytes_out, c.bytes_out, interval),
			.n_nodes = 1,
		};

		if (t->read &&
			(!t->told.n_nodes ||
				differs(t->told.connections, now.connections, NOISE_CONNECTIONS) ||
				differs(t->told.bytes_in, now.bytes_in, NOISE_BYTES) ||
				differs(t->told.bytes_out, now.bytes_out, NOISE_BYTES)))
			tell(t, &now);
		t->before = c;
		t->read = at;
	}
	sd_event_source_set_time_relative(s, next_interval(t) / NSEC_PER_USEC);
	return sd_event_source_set_enabled(s, SD_EVENT_ONESHOT);
}

int totals_teller_new(sd_event *loop, struct facts *facts, struct totals_teller **ret)
{
	struct totals_teller *t = xcalloc(1, sizeof(*t));
	int r;

	t->facts = facts;
	r = sd_event_add_time_relative(loop, &t->timer, CLOCK_MONOTONIC, 0, 0, on_timer, t);
	if (r < 0) {
		totals_teller_free(t);
		return r;
	}
	*ret = t;
	return 0;
}

struct totals_teller *totals_teller_free(struct totals_teller *t)
{
	if (t)
		sd_event_source_disable_unref(t->timer);
	free(t);
	return NULL;
}

void totals_add(struct totals *sum, const struct facts *facts, uint64_t node)
{
	size_t n;
	const uint8_t *bytes = facts_get(facts, node, key, &n);
	double connections, in, out;
	char text[128] = "";

	if (!bytes)
		return;
	memcpy(text, bytes, n < sizeof(text) ? n : sizeof(text) - 1);
	if (sscanf(text, "%lf %lf %lf", &connections, &in, &out) != 3 ||
		!isfinite(connections + in + out) || connections < 0 || in < 0 || out < 0)
		return;
	sum->connections += connections;
	sum->bytes_in += in;
	sum->bytes_out += out;
	sum->n_nodes++;
}
