/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * Fuzzes the readers of the state that each source saves (its "memory"), and of neighbours' messages about that
 * state.
 */
#include "agent/sources/mesos/memory_sync.h"
#include "agent/sources/services/hosts.h"
#include "tests/lib/tables.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void restore(void *hosts, struct document *d)
{
	hosts_set_document(hosts, d->head.node, d, 0);
	document_free(d);
}

static void as_services(const char *text, size_t size)
{
	struct liveness *liveness = liveness_new(&(struct health_options){0});
	struct hosts *hosts = hosts_new(liveness);
	struct offering *g = offering_new("vip.internal", true);
	struct offered_list own;

	hosts_load(hosts, text, size, &(struct hosts_loader){"boot", 0, 0, restore, hosts});
	hosts_offer(hosts, g);
	vip_table_free(only_table(g, NULL, 0));
	hosts_free(hosts);
	liveness_free(liveness);
	offered_from_state(&own, text);
	offered_done(&own);
}

static void on_send(void *userdata, const struct peer_message *message)
{
	if (message->n > PEER_MESSAGE_MAX)
		abort();
}

static bool wants(void *userdata)
{
	return true;
}

static void on_synced(void *userdata, struct memory *newer)
{
	if (newer)
		vip_table_free(newer->table);
}

/* Feeds the input to memory_sync as a neighbour's response, and as its request. The neighbour first announces a newer
 * table of VIPs, so that this node asks for it and expects a response. */
static void as_message(const uint8_t *data, size_t size)
{
	const uint8_t stamps[2 + TABLE_LABEL + 1 + TABLE_LABEL] = {
		0xfa, 0x80, [2 + TABLE_LABEL] = 1, 1};
	struct vip_table table = {0};
	const struct memory own = {&table};
	struct memory_sync *r = memory_sync_new(
		&own, false, &(struct memory_sync_handler){on_send, wants, on_synced});

	memory_sync_take(
		r, 1, 0, &(struct peer_message){PEER_REQUEST, 1, 0, stamps, sizeof(stamps)});
	memory_sync_tick(r, NSEC_PER_SEC);
	memory_sync_take(
		r, NSEC_PER_SEC, 0, &(struct peer_message){PEER_RESPONSE, 1, 0, data, size});
	memory_sync_take(
		r, NSEC_PER_SEC, 0, &(struct peer_message){PEER_REQUEST, 1, 0, data, size});
	memory_sync_free(r);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	AUTO_FREE char *text = xcalloc(size + 1, 1);
	struct memory memory = {0};
	FILE *f;

	if (size == 0)
		return 0;
	memcpy(text, data, size);
	as_services(text, size);
	as_message(data, size);
	f = fmemopen(text, size, "r");
	if (memory_get(f, false, &memory) == 0)
		vip_table_free(memory.table);
	fclose(f);
	return 0;
}
