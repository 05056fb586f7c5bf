/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 *			stored				applied
 *	PostgreSQL	the flushed LSN			the same; on a standby, the replayed LSN
 *	Patroni		none				the LSN in its API
 *	MariaDB		InnoDB's flushed LSN		the sequence number of the last GTID in domain 0
 *	MySQL		InnoDB's checkpoint LSN		the number of executed GTIDs
 *
 * GTIDs cannot serve as `stored`: MariaDB does not sync its binary log by default, and MySQL 8 has none by default.
 * MySQL's flushed LSN can end within a record, which a recovery discards.
 *
 * A lower `applied` shows that a standby lacks writes, but an equal or higher one proves nothing. It misses MariaDB's
 * other domains, and it includes a replica's own transactions, those of other sources, and those from before a RESET
 * MASTER on the primary. Transactions that a replica filters out count as applied.
 */
#include "agent/sources/services/position.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

/* Returns the text after the key, or an empty one if the reply lacks the key. */
static const char *value_of(const char *reply, const char *key)
{
	const char *at = strstr(reply, key);

	return at ? at + strlen(key) : "";
}

static uint64_t number_of(const char *reply, const char *key)
{
	return strtoull(value_of(reply, key), NULL, 10);
}

/*
 * Reads a list such as "0-12-345,7-12-8", in which each GTID has a domain, a server and a sequence number. Other
 * domains do not count, because a replica may leave them out.
 */
static uint64_t last_in_domain_0(const char *list)
{
	while (strncmp(list, "0-", 2) != 0) {
		list += strspn(list, "0123456789-");
		if (*list++ != ',')
			return 0;
	}
	list += 2 + strspn(list + 2, "0123456789");
	return *list == '-' ? strtoull(list + 1, NULL, 10) : 0;
}

/* Counts the transactions in a set such as "UUID:1-5:7:TAG:1-2, UUID:1". */
static uint64_t count_gtids(const char *set)
{
	uint64_t count = 0;

	for (;;) {
		const char *end = set + strcspn(set, ":, \n");
		char *rest;
		uint64_t first = strtoull(set, &rest, 10);
		uint64_t last = *rest == '-' ? strtoull(rest + 1, &rest, 10) : first;

		if (rest == end && first && last >= first)
			count += last - first + 1;
		if (*end != ':' && *end != ',')
			return count;
		set = end + 1 + strspn(end + 1, " \n");
	}
}

static uint64_t read_gtids(const char *reply, bool is_standby)
{
	uint64_t written = last_in_domain_0(value_of(reply, "gtids_written: "));
	uint64_t replicated = last_in_domain_0(value_of(reply, "gtids_replicated: "));

	/* A replica that follows by file and offset may have all the data without its GTIDs. */
	if (is_standby && (strstr(reply, "Using_Gtid: No") || strstr(reply, "Auto_Position: 0")))
		return 0;
	/* What a primary once replicated does not count, because it outlasts RESET MASTER. */
	return count_gtids(value_of(reply, "gtids_executed: "))
		       ?: MAX(written, is_standby ? replicated : 0);
}

/* A replica with several sources has a delay for each. */
static uint64_t longest_delay(const char *reply, const char *key)
{
	uint64_t longest = 0;

	for (const char *at = value_of(reply, key); *at; at = value_of(at, key))
		longest = MAX(longest, strtoull(at, NULL, 10));
	return longest;
}

struct position position_read(const char *reply, bool is_standby)
{
	uint64_t wal = number_of(reply, "wal_position:");

	if (wal)
		return (struct position){.stored = wal, .applied = wal, .is_log_copied = true};
	return (struct position){.stored = number_of(reply, "innodb_position: "),
		.flushed = number_of(reply, "innodb_flushed: "),
		.applied = read_gtids(reply, is_standby),
		.delay = longest_delay(reply, "Seconds_Behind_Master: ")
				 ?: longest_delay(reply, "Seconds_Behind_Source: ")};
}
