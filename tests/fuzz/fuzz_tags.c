/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * Fuzzes the tags of a service instance, one on each line. The first line is the instance's name, and the low bits
 * of its first byte choose the kind of instance. Tags must offer only the instance's own ports, and the services
 * must reach other nodes unchanged.
 */
#include "agent/sources/local/tags.h"
#include "tests/fuzz/local.h"

enum { CONTAINER = 1, HOST_NETWORK = 2, OFFER_ALL = 4, SHARED = 8 };

static const struct instance_port ports[] = {
	{"", 31000, 80, IPPROTO_TCP, true},
	{"0.0.0.0", 31001, 53, IPPROTO_UDP, true},
	{"::", 31002, 53, IPPROTO_UDP, true},
	/* Other nodes cannot reach a port on loopback. */
	{"127.0.0.1", 32000, 8080, IPPROTO_TCP, true},
};

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct arena *arena = arena_new();
	const char *rest = arena_strndup(arena, (const char *)data, size);
	const char *name = fuzz_line(arena, &rest);
	AUTO_JSON json_object *tags = json_object_new_array();
	struct offered_list before = local_list(), list = local_list();
	struct reading r = {.arena = arena,
		.zone = "vip.internal",
		.offer_all = *name & OFFER_ALL,
		.before = &before,
		.to = &list};
	struct tagged i = {.owner = "docker",
		.origin = "container c1",
		.name = name,
		.service = name,
		.n_ports = *name & CONTAINER ? ARRAY_SIZE(ports) : 1,
		.ports = ports,
		.has_all_ports = *name & HOST_NETWORK,
		.no_port = "it has no such port",
		.no_port_fix = "publish it",
		.provider = "docker",
		.lowest_port = *name & CONTAINER ? 80 : 0,
		.shares_ports = *name & SHARED,
		.is_container = *name & CONTAINER,
		.state = OFFERED_PASSES};

	while (*rest)
		json_object_array_add(tags, json_object_new_string(fuzz_line(arena, &rest)));
	tags_from_list(&r, tags, &i);
	tags_offer(&r, &i);
	REQUIRE(tags_matter(&r, &i) || list.n == 0);
	arena_free(arena);
	local_check(&list);
	for (size_t k = 0; k < list.n; k++)
		if (list.list[k].state != OFFERED_MISTAKEN && !i.has_all_ports)
			REQUIRE(list.list[k].port >= 31000 && list.list[k].port <= 31002);
	offered_done(&list);
	return 0;
}
