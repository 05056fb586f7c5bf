/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * The record of one service of this node. It lasts from one reading of files or tags to the next, and only
 * instance_take() changes it. Checks, leases, units and the keeper of primaries deliver events; the node's document and
 * its state file are derived by instance_tell(). Pure.
 *
 * check_rules.h has the rules for checks, leases.h those for chosen ports, and losses.h those for crashes.
 */
#include "agent/sources/services/attempt.h"
#include "agent/sources/services/life.h"
#include "agent/sources/services/service.h"

enum check_state {
	CHECK_UNKNOWN, /* vipd has just started, so what the cluster knows stays valid. */
	CHECK_HEALTHY,
	CHECK_UNHEALTHY, /* A new service has this state until its first result. */
};

/* One run of a check, as the rules for primaries need it. */
struct check_attempt {
	nsec_t at; /* When it ended, or was last confirmed; 0 if there was none. */
	enum answer answer;
	uint64_t socket; /* The socket that listened at its end. */
	uint64_t run;    /* As in struct attempt_result. A failure without one keeps the last. */
	uint64_t parent; /* The same. */
	bool late;       /* It took ATTEMPT_PROMPT or more. */
	nsec_t full_for; /* For this long, the server has had no free connection slot. */
	struct position position;
};

/* What an instance's check has found. The record owns the texts. */
struct checked {
	bool is_current; /* The check has not been edited since ON_CHECK_SET. */
	bool of_primary, knows_standby;
	enum check_state state;
	enum offered_state last;
	uint64_t since; /* When `last` has changed, in microseconds since 1970. */
	char *problem;  /* Why the service is unhealthy. */
	nsec_t told; /* When `problem` or `doubt` was last told; 0 if the next one is to be told at once. */

	/* The lives in which the latest attempt began, in which the last one that passed began, and in which `start` was
	 * taken. `vouched` is like `passed`, but a failure that asked for the server's role clears it. */
	life_stamp asked, passed, vouched, started;
	struct primary_start start;
	uint64_t system_id;
	uint64_t history; /* That of the last pass, as in struct attempt_result. */
	bool is_deposed;  /* An attempt has said so since the last pass. */

	nsec_t began; /* When the latest attempt began. */
	bool watched; /* vipd was running when that attempt became overdue. */
	bool tried;   /* An attempt has ended, or is overdue. */
	bool hung;    /* The last attempt ran out of time, which says nothing about the role. */
	bool standby; /* That was a primary's last answer. */
	bool shaky;   /* The service is healthy, but has failed last. */
	bool slow;    /* A primary has passed last, but late, or its next answer is overdue. */
	bool is_sick; /* The server has said so since the last success, and since its port has opened. */
	bool not_durable;
	unsigned int n_failed; /* The failures in a row. */
	char *failure;         /* Why the last attempt was no success, also before that counts. */
	char *gist;            /* As in struct attempt_result. */
	char *doubt;           /* Why attempts cannot tell, while they count as successes. */
	bool doubt_untold;     /* That text has changed since it was told. */
	struct check_attempt attempt;
	nsec_t full_since,
		last_full; /* When the server was first and last seen without a free slot; or 0. */

	bool closed; /* The port is closed, as far as the check cares. */
	bool starts; /* A primary's port has opened since the last attempt. */
};

enum port_seen : uint8_t {
	SEEN_NOTHING,
	SEEN_OPEN,
	SEEN_CLOSED,
};

struct instance {
	/* What the user has written, as the last reading found it. The record owns the texts. */
	struct offered wanted;
	struct instance_life life;

	/* What vipd has seen. */
	enum port_seen port;
	bool listens_only6;
	struct service_key targets[2]; /* As in struct offered. */
	/* The checks of its tags have not passed since it appeared, or since the host booted. */
	bool awaits_first_pass;
	struct checked check;
	struct {
		life_stamp life;
		bool needs_process; /* The container's process has not been searched for yet. */
		struct process process;
		enum port_seen port; /* It counts as closed only after it was open. */
		bool process_ended;
		bool ended; /* The service gets no connections. */
	} lease;
	struct run_report run;
	life_stamp run_life,
		run_asked;   /* The lives of `run`, and of the last question to systemd. */
	bool knows_restarts; /* `run.n_restarts` is from systemd. */
	bool keeps_crashing;

	/* What the rules for primaries have concluded (primary/own_server.h). */
	struct primary_words verdict;
	uint64_t standby_socket;
};

enum instance_event_kind : uint8_t {
	ON_STORED, /* `offer` is from the state file. */
	ON_BOOT,   /* That file is from before a reboot. */
	ON_READ,   /* `offer` is from a reading of files or tags. */
	ON_PORTS,
	ON_SOCKET,
	ON_PROCESS_FOUND, /* `process` is all zero if the search has failed. */
	ON_PROCESS_ENDED,
	ON_UNIT_ASKED,
	ON_UNIT_TOLD, /* `run` is systemd's answer to that question. */
	ON_RUN_KNOWN, /* `run` is from Docker or the state file, or another instance has replaced this one. */
	ON_LOOPS,
	ON_VERDICT,
	/* Send ON_SOCKET before each of the events from here on, except ON_SLOTS. */
	ON_CHECK_SET,  /* The check is new, edited, or has another target. */
	ON_CHECK_KEPT, /* A reading has left it as it is. */
	ON_ASKED,
	ON_OVERDUE,
	ON_STUCK, /* The command cannot be killed. */
	ON_ANSWER,
	ON_SLOTS,
	ON_CONFIRMED, /* A session has confirmed the last answer by `reply`. */
};

struct instance_event {
	enum instance_event_kind kind;
	union {
		const struct offered *offer;
		struct ports_seen {
			enum port_seen at[2]; /* At the node's IPv4 and IPv6 address. */
			bool has_ipv4, is_ipv6_spare;
			bool count_for_checks; /* The setting `check_listening` is on. */
			/* Where DNAT rules lead in the two families; NULL if that is not known yet. */
			const struct service_key *targets[2];
		} ports;
		uint64_t socket;
		struct process process;
		struct run_report run;
		bool loops;
		struct {
			struct primary_words words;
			uint64_t standby_socket;
		} verdict;
		bool at_start; /* With ON_CHECK_SET and ON_CHECK_KEPT: this is vipd's first reading. */
		bool on_time; /* With ON_OVERDUE: vipd has not stood still. */
		const struct attempt_result *answer;
		enum slot_use slots;
		const char *reply;
	};
};

/* What the caller of instance_take() has to do. */
enum effect : unsigned int {
	EFFECT_TELL = 1, /* Derive the document again. After a reading, do that in any case. */
	EFFECT_LOG_RESULT = 2,
	EFFECT_LOG_DOUBT = 4,
	EFFECT_ASK = 8,      /* Run the check at once, unless an attempt is under way. */
	EFFECT_LOG_OUT = 16, /* The evidence of the check's session is void. */
};

struct event_time {
	nsec_t now;
	uint64_t wall; /* In microseconds since 1970. */
};

/* ON_STORED or ON_READ must be the first event of a new instance. */
struct instance *instance_new(void);
void instance_free(struct instance *in);

/* Takes an event, and returns the bits of enum effect. */
unsigned int instance_take(
	struct instance *in, const struct instance_event *e, struct event_time at);

/* Returns the service as the document and the state file have it. Its texts belong to the instance. */
struct offered instance_tell(const struct instance *in);

static inline bool instance_is_crashed(const struct instance *in)
{
	return in->run.state >= RUN_CRASHED;
}

/* Returns the check that is to run, or NULL. */
static inline const char *instance_check(const struct instance *in)
{
	return instance_is_crashed(in) ? nullptr : in->wanted.check;
}
