/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/* Time, memory, cleanup, and the content of files. */
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

/* Nanoseconds of the monotonic clock: the daemon's one time type. */
typedef uint64_t nsec_t;
#define NSEC_PER_USEC ((nsec_t)1000)
#define NSEC_PER_MSEC ((nsec_t)1000000)
#define NSEC_PER_SEC ((nsec_t)1000000000)
nsec_t now_ns(void);
/* The processor time of this thread. It does not count waiting for locks or for a free processor. */
nsec_t thread_time_ns(void);
/* What repeated work costs: the smaller of this time and the last, which `last` keeps. One time is no measure, because a
 * virtual machine may count a pause as processor time. */
nsec_t usual_cost(nsec_t *last, nsec_t cost);
/* Microseconds since 1970. */
uint64_t wall_us(void);
/* Microseconds since a time of wall_us(); 0 if it is in the future, because another node's clock is ahead. */
uint64_t wall_age_us(uint64_t since);
/* "8 ms", "0.4 s", "5 s", "3 min", "2.1 h", "4 d"; "never" for a negative time. Returns buf or a
 * static text. */
const char *time_text(double s, char buf[static 32]);

/* The next number of a pseudo-random sequence (splitmix64). Any state is a seed. For state machines whose tests
 * choose the seed; secrets need libsodium. */
uint64_t random_next(uint64_t *state);

/* Out of memory ends the daemon: the kernel goes on forwarding, and the
 * next start adopts what it finds. */
void *xcalloc(size_t n, size_t size);
void *xrealloc(void *p, size_t n, size_t size);
char *xstrdup(const char *s);
/* Frees a list of strings that ends with NULL. Takes NULL; returns NULL. */
char **strv_free(char **v);
char *xstrndup(const char *s, size_t n);
__attribute__((format(printf, 1, 2))) char *xasprintf(const char *format, ...);
FILE *xopen_memstream(char **text, size_t *n);

/* The content of a file, as text. NULL: see errno. Caller frees. */
char *file_content(const char *path);

/* Commands in files run as root, so only root may write the file and its directory. */
bool only_root_writes(const struct stat *st);

/* Names this boot of the machine; the same text for each call. */
const char *boot_id(void);

#define ARRAY_SIZE(a) (sizeof(a) / sizeof(*(a)))
/* Less than, equal to or greater than 0, as the functions that qsort() takes. */
#define COMPARE(a, b) (((a) > (b)) - ((a) < (b)))

static inline const char *str_or(const char *s, const char *fallback)
{
	return s ? s : fallback;
}

/* Both may be NULL. */
static inline bool str_equal(const char *a, const char *b)
{
	return a == b || (a && b && strcmp(a, b) == 0);
}

static inline bool str_starts_with(const char *s, const char *start)
{
	return strncmp(s, start, strlen(start)) == 0;
}

static inline bool str_ends_with(const char *s, const char *end)
{
	size_t n = strlen(s), n_end = strlen(end);

	return n >= n_end && strcmp(s + n - n_end, end) == 0;
}

/* Returns a pointer and sets it to NULL. */
#define STEAL(p)                        \
	({                              \
		__typeof__(p) _p = (p); \
		(p) = NULL;             \
		_p;                     \
	})

#define CLEANUP(f) __attribute__((cleanup(f)))
static inline void cleanup_free(void *p)
{
	free(*(void **)p);
}
static inline void cleanup_close(int *fd)
{
	if (*fd >= 0)
		close(*fd);
}
#define AUTO_FREE CLEANUP(cleanup_free)
#define AUTO_CLOSE CLEANUP(cleanup_close)
