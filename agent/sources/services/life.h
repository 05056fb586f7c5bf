/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Answers "has the program restarted?" for an instance (instance.h). Its life is a number that grows whenever one of
 * four signs changes. Each result is stamped with the life in which it was found. Pure.
 */
#include <stdint.h>

enum sign : uint8_t {
	SIGN_SOCKET, /* The kernel's id of the socket that listens at the port; 0 if this host has none. */
	SIGN_PROCESS, /* The start of the container or task for which a runtime has chosen the port. */
	SIGN_OFFER, /* The version of the file by which a unit offers the service. */
	SIGN_RUN,   /* The run of a database, as the server itself tells it. */
	N_SIGNS,
};

enum result_kind : uint8_t {
	RESULT_ANSWER, /* What the server has answered to a check. */
	RESULT_START,  /* The position with which a database has started. */
	RESULT_LEASE,  /* What vipd has seen of a container's process and port. */
	RESULT_UNIT,   /* What systemd has said about the unit. */
};

/* The stamp 0 is that of no result. */
typedef uint32_t life_stamp;

struct instance_life {
	life_stamp now; /* The first life is 1. */
	uint64_t signs[N_SIGNS];
	life_stamp changed_in[N_SIGNS]; /* The life that began with the sign's last change. */
};

/* Notes the present value of a sign. If that is another one, the next life begins. */
void life_note(struct instance_life *l, enum sign sign, uint64_t value);
/* Returns whether a result with this stamp is still about the program that runs now. */
bool life_counts(const struct instance_life *l, enum result_kind result, life_stamp stamp);
