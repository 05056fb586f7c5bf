/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * A vipd that is nothing but its part in the overlay and its documents, for tests of facts/ with real
 * sockets. Takes vipd's options. Commands, a line each:
 *
 *	set KEY TEXT		its own document; without TEXT: none
 *	fill KEY N		the same, of N random bytes
 *	status			answered by a line "status" with counters
 *
 * and for each document of another node that changes it writes:
 *
 *	changed TIME NODE KEY N TEXT
 *
 * with the monotonic clock's seconds, the node's id and up to 40 bytes of text. It begins with
 * "node ID", and ends with its input.
 */
#include <ctype.h>
#include <inttypes.h>
#include <signal.h>
#include <stdio.h>

#include <sodium.h>

#include "agent/base/log.h"
#include "agent/cluster/facts/facts.h"

struct facts_node {
	struct config *config;
	struct node node;
	struct cluster *cluster;
	struct facts *facts;
};

static double seconds(void)
{
	return (double)now_ns() / (double)NSEC_PER_SEC;
}

/* ---- the documents ---- */

static void on_changed(void *userdata, uint64_t id, const char *key)
{
	struct facts_node *f = userdata;
	size_t n;
	const uint8_t *bytes = facts_get(f->facts, id, key, &n);

	printf("changed %.6f %016" PRIx64 " %s %zu ", seconds(), id, key, n);
	for (size_t i = 0; i < n && i < 40; i++)
		putchar(isgraph(bytes[i]) ? bytes[i] : '.');
	putchar('\n');
}

static void fill(struct facts_node *f, const char *key, size_t n)
{
	AUTO_FREE uint8_t *bytes = xcalloc(1, n);

	randombytes_buf(bytes, n);
	if (facts_set(f->facts, key, bytes, n) < 0)
		printf("refused\n");
}

static void tell_status(struct facts_node *f)
{
	struct exchange_status s = {0};

	facts_status(f->facts, &s);
	printf("status documents %zu bytes %zu changes_out %" PRIu64 " changes_in %" PRIu64
	       " missed %" PRIu64 " pulls %" PRIu64 " pages %" PRIu64 " bytes_out %" PRIu64 "\n",
		s.n_documents, s.n_bytes, s.changes_out, s.changes_in, s.missed, s.pulls, s.pages,
		s.bytes_out);
}

static int on_command(sd_event_source *s, int fd, uint32_t events, void *userdata)
{
	struct facts_node *f = userdata;
	char line[4096], key[DOCUMENT_KEY_MAX + 1], text[4096] = "";
	size_t n;

	if (!fgets(line, sizeof(line), stdin))
		return sd_event_exit(sd_event_source_get_event(s), 0);
	if (sscanf(line, "set %32s %4095s", key, text) >= 1)
		(void)facts_set(f->facts, key, (const uint8_t *)text, strlen(text));
	else if (sscanf(line, "fill %32s %zu", key, &n) == 2)
		fill(f, key, n);
	else
		tell_status(f);
	return 0;
}

/* ---- life ---- */

static int open_all(struct facts_node *f, sd_event *loop)
{
	f->cluster = cluster_new(loop, f->config, &f->node);
	cluster_start(f->cluster, &f->node);
	f->facts = facts_new(loop, f->cluster);
	facts_listen(f->facts, on_changed, f);
	return sd_event_add_io(loop, NULL, fileno(stdin), EPOLLIN, on_command, f);
}

int main(int argc, char **argv)
{
	struct facts_node f = {.config = config_new()};
	sd_event *loop = NULL;
	int r = sd_event_default(&loop);

	setvbuf(stdout, NULL, _IOLBF, 0);
	setvbuf(stdin, NULL, _IONBF, 0); /* or what it has read already wakes nobody */
	for (int i = 1; i < argc; i++) {
		char *equals = strchr(argv[i], '=');

		if (!equals)
			return 2;
		*equals = '\0';
		if (config_set(f.config, argv[i] + 2, equals + 1, stderr) < 0)
			return 2;
	}
	if (r >= 0)
		r = open_all(&f, loop);
	if (r >= 0) {
		printf("node %016" PRIx64 "\n", cluster_id(f.cluster));
		r = sd_event_loop(loop);
	}
	if (r < 0)
		log_error("%s", strerror(-r));
	cluster_free(f.cluster);
	facts_free(f.facts);
	node_done(&f.node);
	config_free(f.config);
	sd_event_unref(loop);
	return r < 0;
}
