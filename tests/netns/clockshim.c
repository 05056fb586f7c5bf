/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * For LD_PRELOAD under vipd: gives it the clocks of a host of its own, which a test can move ahead while it runs.
 *
 * The file CLOCKSHIM_FILE has two int64_t: the seconds to add to the wall clock, and those to add to the uptime.
 * The deadlines of a vipd with `kernel = none` are converted back. One that the kernel already has stays as it was.
 */
#include <fcntl.h>
#include <pthread.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <sys/timerfd.h>
#include <time.h>
#include <unistd.h>

struct offsets {
	int64_t wall, uptime;
};

static const struct offsets none;
static const volatile struct offsets *offsets = &none;

__attribute__((constructor)) static void map_offsets(void)
{
	const char *path = getenv("CLOCKSHIM_FILE");
	int fd = path ? open(path, O_RDONLY | O_CLOEXEC) : -1;

	offsets = mmap(NULL, sizeof(*offsets), PROT_READ, MAP_SHARED, fd, 0);
	if (offsets == MAP_FAILED)
		abort();
	close(fd);
	unsetenv("LD_PRELOAD"); /* The programs that vipd starts must not load this library. */
}

int clock_gettime(clockid_t clock, struct timespec *ret)
{
	if (syscall(SYS_clock_gettime, clock, ret) < 0)
		return -1;
	if (clock == CLOCK_REALTIME)
		ret->tv_sec += offsets->wall;
	else if (clock == CLOCK_MONOTONIC || clock == CLOCK_BOOTTIME)
		ret->tv_sec += offsets->uptime;
	return 0;
}

time_t time(time_t *ret)
{
	struct timespec now = {0};

	clock_gettime(CLOCK_REALTIME, &now);
	if (ret)
		*ret = now.tv_sec;
	return now.tv_sec;
}

/* Converts a deadline from vipd's shifted clock to the kernel's. All of vipd's deadlines are uptimes, so only that
 * offset applies. */
static struct timespec kernels_time(struct timespec deadline)
{
	int64_t seconds = deadline.tv_sec - offsets->uptime;

	return seconds > 0 ? (struct timespec){seconds, deadline.tv_nsec} : (struct timespec){1, 0};
}

int timerfd_settime(int fd, int flags, const struct itimerspec *wanted, struct itimerspec *ret_old)
{
	struct itimerspec timer = *wanted;
	int is_armed = timer.it_value.tv_sec != 0 || timer.it_value.tv_nsec != 0;

	if (is_armed && (flags & TFD_TIMER_ABSTIME))
		timer.it_value = kernels_time(timer.it_value);
	return (int)syscall(SYS_timerfd_settime, fd, flags, &timer, ret_old);
}

int pthread_cond_timedwait(
	pthread_cond_t *cond, pthread_mutex_t *mutex, const struct timespec *deadline)
{
	struct timespec converted = kernels_time(*deadline);

	return pthread_cond_clockwait(cond, mutex, CLOCK_MONOTONIC, &converted);
}
