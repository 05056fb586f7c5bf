/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/* The few kernel settings that IPVS needs for what vipd promises. */
#include <stdbool.h>
#include <stddef.h>

#include "agent/base/util.h"

struct sysctl {
	const char *name; /* "net.ipv4.vs.expire_nodest_conn" */
	int value;
	bool if_masquerade; /* not with masquerade = no */
	const char *reason; /* a sentence for people */
};

extern const struct sysctl sysctls[];
extern const size_t n_sysctls;
extern const struct sysctl sysctl_n_tracked, sysctl_max_tracked;
/* tcp_tw_reuse is not among `sysctls`, because an operator's choice stays. */
extern const struct sysctl sysctl_reuse;

/* The value in force, or a negative errno. */
int sysctl_read(const struct sysctl *s);
[[nodiscard]] int sysctl_write(const struct sysctl *s); /* sets it; 0 or a negative errno */
/* Whether net.ipv4.vs.conntrack is on. Without it, no NAT applies to what IPVS forwards. */
bool sysctl_tracks_connections(void);
/* Returns whether tcp_tw_reuse still has the kernel's default, so that vipd may set it. */
bool sysctl_reuse_is_default(void);
/* Returns the setting that must become 1 before TCP reuses ports in TIME_WAIT, or NULL if it reuses them. */
const struct sysctl *sysctl_lacking_for_reuse(void);
/* Sets what differs, and logs each with its reason. Returns the number that could not be set. */
int sysctls_apply(bool masquerade);
/* Enlarges the table of connection tracking if it is small, and logs that. Only the host's first network namespace may. */
void sysctls_size_tracking(void);
/*
 * Since Linux 7.1 IPVS resizes its table of connections, and meanwhile takes a new connection for an ended one with the
 * same source port. The new one is reset or waits a second, and may count as open for hours, so that its backend gets fewer.
 * The fuller the table, the more ports come twice. So on a busy host this makes the table reach its full size at a few
 * hundred connections. A quiet host gets the default back, or it would resize for every few. An operator's value stays.
 */
void sysctls_size_connections(bool is_busy);
/* In whole seconds, as IPVS counts it; less than one is one. */
uint32_t idle_timeout_seconds(nsec_t timeout);
/* Sets after which silence IPVS forgets a TCP connection, in the network namespace of the calling thread. 1; 0: it
 * was right already, or `timeout` is 0; or a negative errno. *ret_before (may be NULL) is the old value in seconds. */
[[nodiscard]] int idle_timeout_set(nsec_t timeout, uint32_t *ret_before);
/* The same with a log line. */
void idle_timeout_apply(nsec_t timeout);
