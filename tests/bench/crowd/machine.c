/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * A machine on which each thread has a core to itself, and waiting takes no real time.
 *
 * The clock advances by the processor time of the main loop, and jumps while that waits. Other threads finish their
 * work while the clock stands still. When one of them signals a queue, the signal is held back for the processor time
 * that the thread has used since it woke up.
 */
/* With _FORTIFY_SOURCE, glibc's headers define some functions inline that this file replaces. */
#undef _FORTIFY_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <pthread.h>
#include <stdatomic.h>
#include <sys/eventfd.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <sys/timerfd.h>
#include <sys/uio.h>
#include <systemd/sd-event.h>

#include "tests/bench/crowd/crowd.h"

#define THREADS_MAX 256
#define ALARMS_MAX 256
/* The size of a disk block: syncing a file writes at least this many bytes. */
#define BLOCK 4096
/* The simulated clock reads the main thread's processor time at most this often. Each read is a system call that the
 * real vipd does not make, and so distorts the benchmark. */
#define RESOLUTION (20 * NSEC_PER_USEC)
/* The virtual clock runs this far ahead of the real one, so that no deadline looks expired to the kernel. */
#define AHEAD (86400 * NSEC_PER_SEC)
#define LIVE_STEP_MS 2

/* Yields the library's original of a function that this file overrides. */
#define REAL(name)                                                      \
	({                                                              \
		static __thread typeof(name) *real;                     \
		if (!real)                                              \
			real = (typeof(name) *)dlsym(RTLD_NEXT, #name); \
		real;                                                   \
	})

/* A wake-up in virtual time. When due, it signals `condition`, or the eventfd `fd` if there is no condition. */
struct alarm {
	nsec_t due; /* 0 marks an unused entry. */
	pthread_cond_t *condition;
	int fd;
};

struct thread {
	void *(*run)(void *argument);
	void *argument;
	_Atomic int stat_fd; /* The thread's stat file in /proc; 0 until the thread has started. */
};

static __thread bool is_main;
/* The processor time that this thread had used when it last woke up. */
static __thread nsec_t woke_at;
static _Atomic nsec_t now;
static _Atomic uint64_t n_written;
static _Atomic bool stirred; /* Another thread may have been woken, and may have work to finish. */
static _Atomic size_t n_threads;
static struct thread threads[THREADS_MAX];
static pthread_mutex_t alarms_lock = PTHREAD_MUTEX_INITIALIZER;
static struct alarm alarms[ALARMS_MAX];
static nsec_t wall_offset;
/* Only the main thread uses the following variables. */
static nsec_t offset, read_at, paused_at, paused_for, turn_begun, longest_turn;
static nsec_t timer_due = CROWD_NEVER, next_due;

/* ---- the clock ---- */

static nsec_t to_nsec(const struct timespec *t)
{
	return (nsec_t)t->tv_sec * NSEC_PER_SEC + (nsec_t)t->tv_nsec;
}

static nsec_t real_time(clockid_t clock)
{
	struct timespec t;

	REAL(clock_gettime)(clock, &t);
	return to_nsec(&t);
}

__attribute__((constructor)) static void start_clock(void)
{
	is_main = true;
	now = offset = real_time(CLOCK_MONOTONIC) + AHEAD;
	wall_offset = real_time(CLOCK_REALTIME) - offset;
}

int clock_gettime(clockid_t clock, struct timespec *ret)
{
	nsec_t t;

	if (clock != CLOCK_MONOTONIC && clock != CLOCK_REALTIME && clock != CLOCK_BOOTTIME)
		return REAL(clock_gettime)(clock, ret);
	if (is_main && !paused_at && real_time(CLOCK_MONOTONIC) > read_at + RESOLUTION) {
		now = offset + real_time(CLOCK_THREAD_CPUTIME_ID);
		read_at = real_time(CLOCK_MONOTONIC);
	}
	t = now + (clock == CLOCK_REALTIME ? wall_offset : 0);
	*ret = (struct timespec){(time_t)(t / NSEC_PER_SEC), (long)(t % NSEC_PER_SEC)};
	return 0;
}

int timerfd_settime(int fd, int flags, const struct itimerspec *t, struct itimerspec *old)
{
	if (!is_main)
		return REAL(timerfd_settime)(fd, flags, t, old);
	timer_due = to_nsec(&t->it_value) ?: CROWD_NEVER;
	return 0;
}

void machine_pause(void)
{
	paused_at = real_time(CLOCK_THREAD_CPUTIME_ID);
	now = offset + paused_at;
}

void machine_resume(void)
{
	nsec_t t = real_time(CLOCK_THREAD_CPUTIME_ID);

	offset = now - t;
	paused_for += t - paused_at;
	paused_at = 0;
}

struct usage machine_usage(void)
{
	nsec_t own = real_time(CLOCK_THREAD_CPUTIME_ID), loop = paused_at - paused_for;
	struct usage u = {
		loop, loop + real_time(CLOCK_PROCESS_CPUTIME_ID) - own, longest_turn, n_written};

	longest_turn = 0;
	return u;
}

/* ---- other threads ---- */

static void *run_thread(void *userdata)
{
	struct thread *t = userdata;

	t->stat_fd = open("/proc/thread-self/stat", O_RDONLY | O_CLOEXEC);
	return t->run(t->argument);
}

/* A sanitizer has this if it is linked in. It must know each thread that is later joined or detached. */
[[gnu::weak]] typeof(pthread_create) __interceptor_pthread_create;

int pthread_create(pthread_t *ret, const pthread_attr_t *attr, void *(*run)(void *), void *argument)
{
	size_t i = n_threads++;

	if (i >= THREADS_MAX)
		abort();
	threads[i].run = run;
	threads[i].argument = argument;
	stirred = true;
	if (__interceptor_pthread_create)
		return __interceptor_pthread_create(ret, attr, run_thread, &threads[i]);
	return REAL(pthread_create)(ret, attr, run_thread, &threads[i]);
}

static bool is_running(const struct thread *t)
{
	char text[64] = "";

	if (!t->stat_fd)
		return true;
	return pread(t->stat_fd, text, sizeof(text) - 1, 0) > 0 && !strstr(text, ") S ");
}

static void wait_for_threads(void)
{
	while (atomic_exchange(&stirred, false))
		for (size_t i = 0; i < n_threads; i++)
			for (unsigned int us = 50; is_running(&threads[i]);
				us = MIN(2 * us, 2000)) {
				stirred = true;
				usleep(us);
			}
}

static struct alarm *set_alarm(struct alarm a)
{
	size_t i = 0;

	pthread_mutex_lock(&alarms_lock);
	while (alarms[i].due)
		if (++i == ALARMS_MAX)
			abort();
	alarms[i] = a;
	pthread_mutex_unlock(&alarms_lock);
	return &alarms[i];
}

/* Signals the alarms that are due. Returns the earliest time of any alarm, including those just signalled, or
 * CROWD_NEVER. */
static nsec_t ring_alarms(void)
{
	nsec_t next = CROWD_NEVER;

	pthread_mutex_lock(&alarms_lock);
	for (struct alarm *a = alarms; a < alarms + ALARMS_MAX; a++) {
		if (!a->due)
			continue;
		next = MIN(next, a->due);
		if (a->due > now)
			continue;
		stirred = true;
		if (a->condition) {
			pthread_cond_broadcast(a->condition);
		} else {
			REAL(eventfd_write)(a->fd, 1);
			a->due = 0;
		}
	}
	pthread_mutex_unlock(&alarms_lock);
	return next;
}

int eventfd_write(int fd, eventfd_t value)
{
	if (!is_main) {
		set_alarm((struct alarm){
			now + real_time(CLOCK_THREAD_CPUTIME_ID) - woke_at, .fd = fd});
		return 0;
	}
	if (!paused_at)
		stirred = true;
	return REAL(eventfd_write)(fd, value);
}

int pthread_cond_broadcast(pthread_cond_t *condition)
{
	stirred = true;
	return REAL(pthread_cond_broadcast)(condition);
}

int pthread_cond_timedwait(
	pthread_cond_t *condition, pthread_mutex_t *mutex, const struct timespec *until)
{
	struct alarm *a = set_alarm((struct alarm){to_nsec(until) ?: 1, condition});

	pthread_cond_wait(condition, mutex);
	pthread_mutex_lock(&alarms_lock);
	a->due = 0;
	pthread_mutex_unlock(&alarms_lock);
	return now >= to_nsec(until) ? ETIMEDOUT : 0;
}

/* The main loop calls ppoll() to wait for the overlay's thread. The stand-in for that thread answers right here, so
 * its work counts as time of the main loop. */
int ppoll(struct pollfd *fds, nfds_t n, const struct timespec *timeout, const sigset_t *mask)
{
	int r;

	if (is_main)
		crowd_answer();
	r = REAL(ppoll)(fds, n, timeout, mask);
	woke_at = real_time(CLOCK_THREAD_CPUTIME_ID);
	return r;
}

/* ---- the main loop ---- */

int sd_event_prepare(sd_event *loop)
{
	if (is_main) {
		machine_pause();
		longest_turn = MAX(longest_turn, turn_begun ? now - turn_begun : 0);
		wait_for_threads();
		next_due = ring_alarms();
		next_due = crowd_play(next_due);
		turn_begun = now;
		machine_resume();
	}
	return REAL(sd_event_prepare)(loop);
}

/* Advances the virtual clock where the main loop would sleep. It then returns 0 (no event), so that the caller
 * prepares the loop again and finds the expired timers. */
int sd_event_wait(sd_event *loop, uint64_t timeout)
{
	int r = REAL(sd_event_wait)(loop, is_main ? 0 : timeout);

	if (r != 0 || !is_main || timeout == 0)
		return r;
	machine_pause();
	if (!crowd_is_live())
		now = MAX(now, MIN(next_due, timer_due));
	else if (poll(&(struct pollfd){sd_event_get_fd(loop), POLLIN}, 1, LIVE_STEP_MS) == 0)
		now += LIVE_STEP_MS * NSEC_PER_MSEC;
	turn_begun = now;
	machine_resume();
	return 0;
}

/* ---- the disk ---- */

static ssize_t count_written(int fd, ssize_t n)
{
	struct stat st;

	if (n > 0 && fd > STDERR_FILENO && fstat(fd, &st) == 0 && S_ISREG(st.st_mode))
		n_written += (uint64_t)n;
	return n;
}

ssize_t write(int fd, const void *bytes, size_t n)
{
	return count_written(fd, REAL(write)(fd, bytes, n));
}

ssize_t pwrite64(int fd, const void *bytes, size_t n, off64_t at)
{
	return count_written(fd, REAL(pwrite64)(fd, bytes, n, at));
}

ssize_t writev(int fd, const struct iovec *parts, int n)
{
	return count_written(fd, REAL(writev)(fd, parts, n));
}

int fsync(int fd)
{
	n_written += BLOCK;
	return 0;
}

int fdatasync(int fd)
{
	return fsync(fd);
}
