/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * Fuzzes the reader of another node's record of which server is the primary. The record must keep its meaning when
 * this node passes it on, and must change nothing when it comes back. Its term must not decrease when an operator
 * names a primary.
 */
#include "agent/primary/record.h"
#include "tests/fuzz/fuzz.h"

#define NAME "tcp db.vip.internal:5432"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	static const struct service_key server = {
		.address = {AF_INET, {10, 0, 0, 1}}, .port = 5432};
	struct primary_record r = primary_record_parse(data, size);
	AUTO_FREE char *text = primary_record_format(&r, NAME);
	struct primary_record told = primary_record_parse(text, strlen(text));
	AUTO_FREE char *again = primary_record_format(&told, NAME);

	REQUIRE(r.n <= PRIMARY_SERVERS_MAX);
	for (size_t i = 0; i < r.n; i++)
		REQUIRE(fuzz_is_word(r.entries[i].by));
	REQUIRE(strcmp(text, again) == 0);
	REQUIRE(!primary_record_merge(&r, &told));
	primary_record_give(&r, &server, 1, "root");
	REQUIRE(primary_record_term(&r) >= primary_record_term(&told));
	primary_record_done(&r);
	primary_record_done(&told);
	return 0;
}
