/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/kernel/sysctl.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>

#include "agent/base/log.h"
#include "agent/base/util.h"
#include "ipvs/kernel.h"

const struct sysctl sysctls[] = {
	{"net.ipv4.vs.expire_nodest_conn", 1, false,
		"connections to a removed destination end at once instead of hanging"},
	{"net.ipv4.vs.expire_quiescent_template", 1, false,
		"no client is kept on a destination of weight 0"},
	{"net.ipv4.vs.conntrack", 1, true,
		"packets that IPVS forwards stay tracked, so that containers can be masqueraded "
		"and stateful firewalls accept the answers"},
};
const size_t n_sysctls = ARRAY_SIZE(sysctls);

/* Connections; as kube-proxy's minimum. Linux gives a host with 1 GB 7,680. A full table takes about 40 MB. */
#define TRACKED_MIN 131072

const struct sysctl sysctl_n_tracked = {.name = "net.netfilter.nf_conntrack_count"};
const struct sysctl sysctl_max_tracked = {"net.netfilter.nf_conntrack_max", TRACKED_MIN,
	.reason = "vipd's rules make the kernel track all connections of this host"};
static const struct sysctl buckets = {"net.netfilter.nf_conntrack_buckets", TRACKED_MIN,
	.reason = "look-ups in the larger table stay fast"};

/* The kernel's default for tcp_tw_reuse: only connections to loopback reuse ports. */
#define REUSE_ON_LOOPBACK 2

const struct sysctl sysctl_reuse = {"net.ipv4.tcp_tw_reuse", 1,
	.reason = "a client has only one range of source ports for all backends of a VIP"};
static const struct sysctl timestamps = {"net.ipv4.tcp_timestamps", 1};

/* Values of conn_lfactor: the largest table, and the defaults of the host's first network namespace and of the others. */
enum { LOAD_FACTOR_LARGEST = -8, LOAD_FACTOR_HOST = -4, LOAD_FACTOR_OTHERS = -2 };

/* "/proc/sys/net/ipv4/vs/conntrack"; caller frees. */
static char *sysctl_path(const struct sysctl *s)
{
	char *path = xasprintf("/proc/sys/%s", s->name);

	for (char *p = path + strlen("/proc/sys/"); *p; p++)
		if (*p == '.')
			*p = '/';
	return path;
}

int sysctl_read(const struct sysctl *s)
{
	AUTO_FREE char *path = sysctl_path(s);
	FILE *f = fopen(path, "re");
	int value, r;

	if (!f)
		return -errno;
	r = fscanf(f, "%d", &value) == 1 && value >= 0 ? value : -EBADMSG;
	fclose(f);
	return r;
}

int sysctl_write(const struct sysctl *s)
{
	AUTO_FREE char *path = sysctl_path(s);
	AUTO_CLOSE int fd = open(path, O_WRONLY | O_CLOEXEC);
	char text[16];
	int n = snprintf(text, sizeof(text), "%d\n", s->value);

	if (fd < 0 || write(fd, text, (size_t)n) != n)
		return -errno;
	return 0;
}

bool sysctl_tracks_connections(void)
{
	return sysctl_read(&(struct sysctl){.name = "net.ipv4.vs.conntrack"}) > 0;
}

bool sysctl_reuse_is_default(void)
{
	return sysctl_read(&sysctl_reuse) == REUSE_ON_LOOPBACK;
}

const struct sysctl *sysctl_lacking_for_reuse(void)
{
	if (sysctl_read(&sysctl_reuse) != sysctl_reuse.value)
		return &sysctl_reuse;
	return sysctl_read(&timestamps) == 0 ? &timestamps : NULL;
}

/* `now`: as sysctl_read() has returned. */
static bool set_and_log(const struct sysctl *s, int now)
{
	int r = now < 0 ? now : sysctl_write(s);

	if (r < 0)
		log_warning("sysctl %s: cannot be set to %d: %s (it should be, because %s)", s->name,
			s->value, strerror(-r), s->reason);
	else
		log_notice("sysctl %s: %d, was %d: %s", s->name, s->value, now, s->reason);
	return r == 0;
}

int sysctls_apply(bool masquerade)
{
	int n_failed = 0;

	for (size_t i = 0; i < n_sysctls; i++) {
		const struct sysctl *s = &sysctls[i];
		int now = sysctl_read(s);

		if ((masquerade || !s->if_masquerade) && now != s->value)
			n_failed += !set_and_log(s, now);
	}
	if (sysctl_reuse_is_default())
		n_failed += !set_and_log(&sysctl_reuse, REUSE_ON_LOOPBACK);
	return n_failed;
}

/* True if it has raised it. 0 means no limit. */
static bool raise_to_value(const struct sysctl *s)
{
	int now = sysctl_read(s);

	return now > 0 && now < s->value && set_and_log(s, now);
}

void sysctls_size_tracking(void)
{
	if (raise_to_value(&sysctl_max_tracked))
		(void)raise_to_value(&buckets);
}

void sysctls_size_connections(bool is_busy)
{
	const struct sysctl s = {
		"net.ipv4.vs.conn_lfactor", is_busy ? LOAD_FACTOR_LARGEST : LOAD_FACTOR_HOST};
	AUTO_FREE char *path = sysctl_path(&s), *text = file_content(path);
	long now = text ? strtol(text, NULL, 10) : 0;
	int r;

	if (is_busy ? now != LOAD_FACTOR_HOST && now != LOAD_FACTOR_OTHERS
		    : now != LOAD_FACTOR_LARGEST)
		return;
	r = sysctl_write(&s);
	log_debug("sysctl %s: %d, was %ld: %s", s.name, s.value, now, strerror(-r));
}

uint32_t idle_timeout_seconds(nsec_t timeout)
{
	return (uint32_t)((timeout + NSEC_PER_SEC - 1) / NSEC_PER_SEC);
}

/* In seconds, as in config.c. Nobody has chosen it, so it does not shorten what other services of IPVS may need. */
#define IDLE_TIMEOUT_DEFAULT (135 * 60)

int idle_timeout_set(nsec_t timeout, uint32_t *ret_before)
{
	uint32_t seconds = idle_timeout_seconds(timeout), now = 0;
	int r = seconds ? kernel_read_idle_timeout(&now) : 0;

	if (r == 0 && (seconds == IDLE_TIMEOUT_DEFAULT ? now < seconds : now != seconds)) {
		r = kernel_set_idle_timeout(seconds);
		r = r < 0 ? r : 1;
	}
	if (ret_before)
		*ret_before = now;
	return r;
}

void idle_timeout_apply(nsec_t timeout)
{
	uint32_t before, seconds = idle_timeout_seconds(timeout);
	int r = idle_timeout_set(timeout, &before);

	if (r < 0)
		log_warning("idle_timeout: IPVS refuses a timeout of %u s for TCP connections: %s; "
			    "idle ones end earlier",
			seconds, strerror(-r));
	else if (r > 0)
		log_notice("idle_timeout: IPVS keeps idle TCP connections for %u s, was %u s",
			seconds, before);
}
