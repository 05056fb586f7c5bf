/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * One lock guards all files and the list of damaged and unwritable ones. No thread holds the lock while it uses the
 * disk.
 *
 * Each saved content of a file gets the next number. A caller that waits for the disk notes the latest number, and
 * polls until the file's thread has tried to write that content or a later one. So the wait also ends if the file
 * changes all the time.
 */
#include "agent/base/state_file.h"

#include <ctype.h>
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <libgen.h>
#include <pthread.h>
#include <sys/param.h>
#include <sys/stat.h>

#include "agent/base/array.h"
#include "agent/base/checksum.h"
#include "agent/base/log.h"
#include "agent/base/loop.h"
#include "agent/base/state_changes.h"

/* The pause between two writes, per byte written. It limits a file of any size to 400 kB/s. */
#define PAUSE_PER_BYTE (5 * NSEC_PER_USEC / 2)
/*
 * A rate-limited file (`is_paced`) that has been quiet may be written this many times in quick succession. After that,
 * its writes are STATE_PACE apart.
 */
#define PACE_BURST 100
/*
 * The pause per byte written, for a rate-limited file that is always written whole. It limits a large file to 86 MB a
 * day.
 */
#define PACE_PER_BYTE NSEC_PER_MSEC
/* The delay before a failed write is tried again. */
#define RETRY_AFTER NSEC_PER_SEC
/* A write that takes longer than this is reported to the operator as hanging. */
#define HANGS_AFTER (10 * NSEC_PER_SEC)
/* How often state_wait() polls whether a write has finished. A fast disk needs about this long for a write. */
#define LOOK_EVERY (2 * NSEC_PER_MSEC)
/*
 * A state file with more bytes than this counts as damaged. Even a file with all documents that the nodes share is
 * smaller.
 */
#define FILE_MAX ((off_t)300 << 20)

#define ASIDE ".damaged-"
#define DAMAGED "the file is damaged"
#define UNREAD "vipd could not read the file"

struct state_file {
	const struct state_format *format;
	char *path, *changes_path;
	size_t n_added;    /* The bytes of changes appended since the file was last saved whole. */
	uint64_t text_sum; /* The checksum of the text that state_file_update() compares with. */
	bool has_thread;
	pthread_t thread;

	/*
	 * The main thread sets the next two fields when it reads the file. After the first save, only the writer thread
	 * uses them.
	 */
	char *unread;    /* Why the file was not read and must not be replaced, or NULL. */
	bool is_damaged; /* The file at `path` still has to be renamed to PATH.damaged-N. */

	/* Only the writer thread uses the fields from here to `paced_until`. */

	/*
	 * The content to write. It is freed once written, unless `time` is set: then it is kept, to be written again if
	 * the file vanishes.
	 */
	void *content;
	uint64_t time_on_disk;
	struct state_bytes changes; /* The changes that still have to go to PATH.changes. */
	struct {
		struct stat file; /* PATH as this thread last wrote it; st_size is 0 if unknown. */
		off_t n_changes;  /* The length of PATH.changes in bytes. */
		uint64_t sum;     /* The checksum of the content in PATH and of all its changes. */
	} disk;
	/* Each write adds a pause to this time. Writes are delayed once it is too far in the future. */
	nsec_t paced_until;

	/* The global `lock` guards the fields from here to `stop`. */
	pthread_cond_t changed;
	void *next;
	/* The changes that wait for the writer thread. If `next` is set, they are to be appended to that content. */
	struct state_bytes next_changes;
	/* The size of PATH, or 0 if changes cannot be appended to its content. */
	size_t size;
	/* The modification time to give the file; 0 means the time of the write. */
	uint64_t time;
	uint64_t n_saved, n_tried, n_written;
	char *failure; /* Why the last write failed; NULL if it succeeded. */
	nsec_t due;    /* When `next` and `next_changes` should be written. */
	nsec_t rest_until;
	nsec_t busy_since; /* When the current write began; 0 if none is under way. */
	bool hurry, stop;

	struct state_file *next_file;
};

struct waiter {
	struct state_file *files[STATE_WAIT_FILES];
	uint64_t numbers[STATE_WAIT_FILES];
	nsec_t deadline;
	sd_event_source *timer;
	void (*done)(void *userdata, const char *why);
	void *userdata;
	struct waiter *next;
};

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static struct state_trouble *troubles;
static size_t n_troubles;
/* Only the main thread uses these two lists. */
static struct waiter *waiters;
static struct state_file *all_files;

/* ---- troubles: the list of damaged and unwritable files ---- */

static struct state_trouble trouble_copy(const struct state_trouble *t)
{
	return (struct state_trouble){t->kind, xstrdup(t->path),
		t->aside ? xstrdup(t->aside) : NULL, xstrdup(t->why), t->is_final};
}

static void trouble_done(struct state_trouble *t)
{
	free(t->path);
	free(t->aside);
	free(t->why);
}

static bool is_same_trouble(const struct state_trouble *a, const struct state_trouble *b)
{
	if (a->aside || b->aside)
		return a->aside && b->aside && strcmp(a->aside, b->aside) == 0;
	return a->kind == b->kind && strcmp(a->path, b->path) == 0;
}

/*
 * Adds `t` to the list of damaged and unwritable files, or replaces its earlier entry. If `t.why` is NULL, removes the
 * entry instead. Returns whether the list had such an entry before.
 */
static bool set_trouble(struct state_trouble t)
{
	size_t i = 0;
	bool was;

	pthread_mutex_lock(&lock);
	while (i < n_troubles && !is_same_trouble(&troubles[i], &t))
		i++;
	was = i < n_troubles;
	if (was)
		trouble_done(&troubles[i]);
	if (t.why && was)
		troubles[i] = trouble_copy(&t);
	else if (t.why)
		*ARRAY_ADD(troubles, n_troubles) = trouble_copy(&t);
	else if (was)
		ARRAY_REMOVE(troubles, n_troubles, i);
	pthread_mutex_unlock(&lock);
	return was;
}

static bool is_gone(const char *path)
{
	struct stat st;

	return lstat(path, &st) < 0 && errno == ENOENT;
}

static bool is_unread(const char *why)
{
	return why && strncmp(why, UNREAD, strlen(UNREAD)) == 0;
}

/*
 * Returns whether a trouble has ended because the operator has removed the damaged or unreadable file. The kernel has
 * the file's name in a cache, so this check does not wait for the disk.
 */
static bool is_over(const struct state_trouble *t)
{
	return (t->kind == STATE_DAMAGED || is_unread(t->why)) &&
	       is_gone(str_or(t->aside, t->path));
}

struct state_trouble *state_troubles(size_t *ret_n)
{
	struct state_trouble *list;
	size_t n_all, n = 0;

	pthread_mutex_lock(&lock);
	n_all = n_troubles;
	list = xcalloc(n_all + 1, sizeof(*list));
	for (size_t i = 0; i < n_all; i++)
		list[i] = trouble_copy(&troubles[i]);
	for (const struct state_file *f = all_files; f; f = f->next_file)
		if (f->busy_since && !f->failure && now_ns() - f->busy_since > HANGS_AFTER) {
			list = xrealloc(list, n_all + 1, sizeof(*list));
			list[n_all++] = trouble_copy(
				&(struct state_trouble){STATE_UNWRITABLE, f->path, NULL,
					(char *)"the disk has not answered for more than 10 s"});
		}
	pthread_mutex_unlock(&lock);
	for (size_t i = 0; i < n_all; i++) {
		struct state_trouble t = list[i];

		if (!is_over(&t)) {
			list[n++] = t;
			continue;
		}
		set_trouble((struct state_trouble){t.kind, t.path, t.aside, NULL});
		trouble_done(&t);
	}
	*ret_n = n;
	return list;
}

void state_troubles_free(struct state_trouble *list, size_t n)
{
	for (size_t i = 0; i < n; i++)
		trouble_done(&list[i]);
	free(list);
}

/* ---- the disk ---- */

static char *folder_of(const char *path)
{
	AUTO_FREE char *copy = xstrdup(path);

	return xstrdup(dirname(copy));
}

/*
 * Syncs the folder of `path`, because a new file name survives a power cut only after that. EINVAL is ignored: it means
 * that the file system does not sync folders.
 */
static int sync_folder_of(const char *path)
{
	AUTO_FREE char *folder = folder_of(path);
	AUTO_CLOSE int fd = open(folder, O_RDONLY | O_DIRECTORY | O_CLOEXEC);

	return fd < 0 || (fsync(fd) < 0 && errno != EINVAL) ? -errno : 0;
}

int state_make_folder(const char *path, unsigned int mode)
{
	if (mkdir(path, mode) < 0)
		return errno == EEXIST ? 0 : -errno;
	return sync_folder_of(path);
}

static int set_time(const char *path, uint64_t time)
{
	const struct timespec times[2] = {{.tv_nsec = UTIME_OMIT}, {.tv_sec = (time_t)time}};

	return utimensat(AT_FDCWD, path, times, 0) < 0 ? -errno : 0;
}

static int write_all(int fd, const char *bytes, size_t n)
{
	for (size_t at = 0; at < n;) {
		ssize_t done = write(fd, bytes + at, n - at);

		if (done <= 0)
			return done < 0 ? -errno : -EIO;
		at += (size_t)done;
	}
	return 0;
}

/*
 * Appends `c` to the log at `path`. If the log would exceed `max` bytes, it is first renamed to PATH.1. If a power cut
 * has left the last line unfinished, a newline is added, so that the next line stays readable.
 */
static int append(const char *path, const struct state_content *c, size_t max)
{
	AUTO_FREE char *renamed = xasprintf("%s.1", path);
	AUTO_CLOSE int fd = -1;
	struct stat st;
	char last;
	int r = 0;

	if (stat(path, &st) == 0 && (size_t)st.st_size + c->n > max && rename(path, renamed) < 0)
		return -errno;
	fd = open(path, O_RDWR | O_CREAT | O_APPEND | O_CLOEXEC | O_NONBLOCK, 0640);
	if (fd < 0 || fstat(fd, &st) < 0)
		return -errno;
	if (st.st_size > 0 && pread(fd, &last, 1, st.st_size - 1) == 1 && last != '\n')
		r = write_all(fd, "\n", 1);
	if (r == 0)
		r = write_all(fd, c->bytes, c->n);
	/* Undo a partial write, because the retry appends the whole content again. */
	return r < 0 && ftruncate(fd, st.st_size) < 0 ? -errno : r;
}

static int write_and_sync(const char *path, const struct state_content *c, bool is_secret)
{
	AUTO_CLOSE int fd = open(path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC | O_NONBLOCK,
		is_secret ? 0600 : 0666);
	int r;

	if (fd < 0)
		return -errno;
	if (is_secret) /* A file left by a crash may have another mode, which open() keeps. */
		(void)fchmod(fd, 0600);
	r = write_all(fd, c->bytes, c->n);
	if (r == 0 && c->time)
		r = set_time(path, c->time);
	if (r < 0)
		return r;
	return fsync(fd) < 0 ? -errno : 0;
}

/* Renames `temporary` to `path` if `r`, the result of writing it, is 0. Removes `temporary` on failure. */
static int finish(const char *path, const char *temporary, int r)
{
	if (r == 0 && rename(temporary, path) < 0)
		r = -errno;
	if (r == 0)
		return sync_folder_of(path);
	(void)unlink(temporary);
	return r;
}

int state_write(const char *path, const char *temporary, const char *text)
{
	const struct state_content c = {(char *)text, strlen(text)};

	return finish(path, temporary, write_and_sync(temporary, &c, true));
}

static char *checksum_line(const char *head, const char *bytes, size_t n)
{
	return xasprintf("%s %016" PRIx64 "\n", head, checksum_add(CHECKSUM_START, bytes, n));
}

/* ---- damaged files ---- */

/*
 * Renames the damaged file `path` to `beside` plus ".damaged-N", with the first unused N. Only one vipd uses a folder,
 * so nobody takes the unused name between lstat() and rename().
 */
int state_set_aside(const char *path, const char *beside)
{
	AUTO_FREE char *aside = NULL;
	unsigned int number = 0;
	struct stat st;

	do {
		free(aside);
		aside = xasprintf("%s" ASIDE "%u", beside, ++number);
	} while (lstat(aside, &st) == 0);
	if (errno != ENOENT || rename(path, aside) < 0)
		return -errno;
	log_warning("%s: " DAMAGED "; it is kept as %s", path, aside);
	set_trouble((struct state_trouble){STATE_DAMAGED, (char *)beside, aside, (char *)DAMAGED});
	return 0;
}

void state_file_set_aside(struct state_file *f)
{
	int r = state_set_aside(f->path, f->path);
	AUTO_FREE char *why = NULL;

	f->is_damaged = r < 0 && r != -ENOENT;
	if (f->is_damaged)
		why = xasprintf(DAMAGED ", and cannot be set aside: %s", strerror(-r));
	if (!set_trouble((struct state_trouble){STATE_DAMAGED, f->path, NULL, why}) && why)
		log_warning("%s: %s", f->path, why);
}

void state_file_set_aside_later(struct state_file *f)
{
	f->is_damaged = true;
	set_trouble((struct state_trouble){STATE_DAMAGED, f->path, NULL, (char *)DAMAGED});
}

void state_find_asides(const char *folder)
{
	DIR *dir = opendir(folder);
	const struct dirent *e;

	while (dir && (e = readdir(dir))) {
		const char *mark = strstr(e->d_name, ASIDE);
		AUTO_FREE char *path = NULL, *aside = NULL;

		if (!mark)
			continue;
		path = xasprintf("%s/%.*s", folder, (int)(mark - e->d_name), e->d_name);
		aside = xasprintf("%s%s", path, mark);
		set_trouble((struct state_trouble){STATE_DAMAGED, path, aside, (char *)DAMAGED});
	}
	if (dir)
		closedir(dir);
}

/* ---- reading ---- */

void state_content_done(struct state_content *c)
{
	if (c->stream)
		(void)fclose(c->stream);
	free(c->bytes);
	*c = (struct state_content){0};
}

/*
 * Reads a file into `c`. Returns 0 or a negative errno. -EILSEQ means that vipd cannot have written the file: it is too
 * large, or not a regular file. EBADMSG is not used for that, because file systems report bad blocks with it.
 */
static int read_whole(const char *path, struct state_content *c)
{
	AUTO_CLOSE int fd = open(path, O_RDONLY | O_CLOEXEC | O_NOCTTY | O_NONBLOCK);
	struct stat st;
	ssize_t got;

	if (fd < 0 || fstat(fd, &st) < 0)
		return errno ? -errno : -EIO;
	if (!S_ISREG(st.st_mode) || st.st_size > FILE_MAX)
		return -EILSEQ;
	c->time = (uint64_t)st.st_mtime;
	c->bytes = xcalloc((size_t)st.st_size + 1, 1);
	while ((got = read(fd, c->bytes + c->n, (size_t)st.st_size - c->n)) > 0)
		c->n += (size_t)got;
	return got < 0 ? -errno : 0;
}

static bool is_later_format(const char *head, const char *bytes)
{
	size_t n_words = head ? (size_t)(strrchr(head, ' ') + 1 - head) : 0;

	return head && strncmp(bytes, head, n_words) == 0 &&
	       isdigit((unsigned char)bytes[n_words]) &&
	       strtoul(bytes + n_words, NULL, 10) > strtoul(head + n_words, NULL, 10);
}

/* Verifies the checksum in the first line of `c`, and removes that line. Returns false if the checksum is wrong. */
static bool strip_checksum(const char *head, struct state_content *c, uint64_t *ret_sum)
{
	size_t n_line = strlen(head) + 1 + 16 + 1;
	AUTO_FREE char *line = NULL;

	if (c->n < n_line)
		return false;
	c->n -= n_line;
	line = checksum_line(head, c->bytes + n_line, c->n);
	if (memcmp(c->bytes, line, n_line) != 0)
		return false;
	*ret_sum = strtoull(line + strlen(head), nullptr, 16);
	memmove(c->bytes, c->bytes + n_line, c->n + 1);
	return true;
}

static void leave_unread(struct state_file *f, const char *why)
{
	free(f->unread);
	f->unread = xasprintf(UNREAD " (%s), and does not replace it", why);
	log_warning("%s: %s; %s", f->path, f->unread, f->format->loss);
	set_trouble((struct state_trouble){STATE_UNWRITABLE, f->path, NULL, f->unread, true});
}

static void read_changes(struct state_file *f, struct state_content *c)
{
	AUTO_CONTENT struct state_content blocks = {0};
	int r = read_whole(f->changes_path, &blocks);
	size_t n_before = c->n;

	if (r == 0 ? !state_changes_apply(c, blocks.bytes, blocks.n) : r != -ENOENT)
		(void)state_set_aside(f->changes_path, f->path);
	else if (f->format->put_step && c->n > n_before)
		c->time = blocks.time;
	f->n_added = c->n - n_before;
}

bool state_file_read(struct state_file *f, struct state_content *ret)
{
	const struct state_format *format = f->format;
	AUTO_CONTENT struct state_content c = {0};
	int r = read_whole(f->path, &c);

	if (r == -ENOENT || r == -ENOTDIR)
		return false;
	if (r < 0 && r != -EILSEQ) {
		leave_unread(f, strerror(-r));
		return false;
	}
	if (c.bytes && is_later_format(format->head, c.bytes)) {
		leave_unread(f, "a later version has written it");
		return false;
	}
	if (!c.bytes || (c.n == 0 && !format->may_be_empty) ||
		(format->has_checksum && !strip_checksum(format->head, &c, &f->text_sum))) {
		state_file_set_aside(f);
		return false;
	}
	if (format->has_changes || format->put_step)
		read_changes(f, &c);
	c.stream = fmemopen(c.bytes, c.n, "r");
	if (!c.stream)
		abort(); /* out of memory */
	*ret = c;
	c = (struct state_content){0};
	return true;
}

/* ---- the writer thread ---- */

void state_bytes_put(FILE *f, const void *content)
{
	const struct state_bytes *b = content;

	(void)fwrite(b->bytes, 1, b->n, f);
}

void state_bytes_free(void *content)
{
	free(((struct state_bytes *)content)->bytes);
	free(content);
}

static void add_bytes(struct state_bytes *to, const char *bytes, size_t n)
{
	if (!n)
		return;
	to->bytes = xrealloc(to->bytes, to->n + n, 1);
	memcpy(to->bytes + to->n, bytes, n);
	to->n += n;
}

static void clear_bytes(struct state_bytes *b)
{
	free(b->bytes);
	*b = (struct state_bytes){0};
}

static void drop(const struct state_file *f, void *content)
{
	if (content && f->format->drop)
		f->format->drop(content);
	else
		free(content);
}

static void make_bytes(
	const struct state_format *format, const void *content, struct state_content *c)
{
	FILE *out = xopen_memstream(&c->bytes, &c->n);
	AUTO_FREE char *line = NULL;
	size_t n_line;

	if (format->put)
		format->put(out, content);
	else
		(void)fputs(content, out);
	if (ferror(out) || fclose(out) != 0)
		abort();
	if (!format->has_checksum)
		return;
	line = checksum_line(format->head, c->bytes, c->n);
	n_line = strlen(line);
	c->bytes = xrealloc(c->bytes, n_line + c->n, 1);
	memmove(c->bytes + n_line, c->bytes, c->n);
	memcpy(c->bytes, line, n_line);
	c->n += n_line;
}

/*
 * Starts an empty list of changes after PATH was written whole. The removal of the old PATH.changes is synced: if PATH
 * has the same content as before, a power cut could otherwise bring the old changes back, and their checksums would
 * still match.
 */
static int restart_changes(struct state_file *f, const struct state_content *c)
{
	f->disk.n_changes = 0;
	if (f->format->has_checksum)
		f->disk.sum = strtoull(c->bytes + strlen(f->format->head), NULL, 16);
	else
		f->disk.sum = checksum_add(CHECKSUM_START, c->bytes, c->n);
	if (stat(f->path, &f->disk.file) < 0)
		f->disk.file.st_size = 0;
	if (is_gone(f->changes_path))
		return 0;
	return unlink(f->changes_path) < 0 ? -errno : sync_folder_of(f->path);
}

/* Returns false if somebody has removed or replaced PATH or PATH.changes since this thread wrote them. */
static bool is_untouched(const struct state_file *f)
{
	const struct stat *left = &f->disk.file;
	struct stat st;

	if (stat(f->path, &st) < 0 || st.st_ino != left->st_ino || st.st_size != left->st_size ||
		st.st_mtime != left->st_mtime)
		return false;
	return (stat(f->changes_path, &st) < 0 ? 0 : st.st_size) >= f->disk.n_changes;
}

/* Writes a block to PATH.changes after the last complete block, and so overwrites the remains of a failed write. */
static int write_block(const struct state_file *f, const struct state_bytes *block)
{
	AUTO_CLOSE int fd = open(f->changes_path, O_WRONLY | O_CREAT | O_CLOEXEC | O_NONBLOCK,
		f->format->is_secret ? 0600 : 0666);
	int r;

	if (fd < 0 || lseek(fd, f->disk.n_changes, SEEK_SET) < 0)
		return -errno;
	r = write_all(fd, block->bytes, block->n);
	if (r == 0 && fsync(fd) < 0)
		r = -errno;
	return r == 0 && f->disk.n_changes == 0 ? sync_folder_of(f->path) : r;
}

/* Appends the pending changes to PATH.changes. Returns NULL, or an error message that the caller frees. */
static char *write_changes(struct state_file *f)
{
	uint64_t sum = f->disk.sum;
	CLEANUP(clear_bytes) struct state_bytes block = state_changes_block(&f->changes, &sum);
	int r = 0;

	if (is_untouched(f))
		r = write_block(f, &block);
	else /* The changes are useless without their base file. Make the next write a whole one. */
		f->disk.file.st_size = 0;
	if (r < 0)
		return xstrdup(strerror(-r));
	f->disk.sum = sum;
	f->disk.n_changes += (off_t)block.n;
	clear_bytes(&f->changes);
	return NULL;
}

/*
 * Sets the modification time of PATH.changes if there are changes, and otherwise that of PATH. Returns false on
 * failure; the caller must then write the whole content.
 */
static bool write_time(struct state_file *f, uint64_t time)
{
	if (f->disk.n_changes)
		return is_untouched(f) && set_time(f->changes_path, time) == 0;
	f->disk.file.st_mtime = (time_t)time;
	return set_time(f->path, time) == 0;
}

/*
 * Appends the difference between the content on the disk and `next` to PATH.changes. Returns false if the caller must
 * write the whole content instead.
 */
static bool write_step(struct state_file *f, const void *next)
{
	AUTO_FREE char *failure = NULL;
	FILE *out;

	if (!f->format->put_step || !f->content || f->size < STATE_LARGE ||
		(size_t)f->disk.n_changes >= f->size)
		return false;
	out = xopen_memstream(&f->changes.bytes, &f->changes.n);
	f->format->put_step(out, f->content, next);
	if (ferror(out) || fclose(out) != 0)
		abort();
	failure = write_changes(f);
	clear_bytes(&f->changes);
	return !failure;
}

static bool must_merge(const struct state_file *f)
{
	return f->stop && f->format->put_step && (f->next || f->disk.n_changes);
}

/*
 * Writes f->content to the disk. Returns NULL, or an error message that the caller frees. *ret_n gets the number of
 * bytes from which the caller computes the pause before the next write.
 */
static char *write_content(struct state_file *f, uint64_t time, size_t *ret_n)
{
	AUTO_CONTENT struct state_content c = {.time = time};
	AUTO_FREE char *temporary = xasprintf("%s.new", f->path);
	bool replaces;
	int r = 0;

	if (f->unread && !is_gone(f->path))
		return xstrdup(f->unread);
	free(STEAL(f->unread));
	make_bytes(f->format, f->content, &c);
	*ret_n = f->format->log_max ? 0 : c.n;
	replaces = !f->format->log_max && (c.n > 0 || f->format->may_be_empty);
	if (replaces)
		r = write_and_sync(temporary, &c, f->format->is_secret);
	if (r == 0 && f->is_damaged)
		state_file_set_aside(f);
	if (r == 0 && f->is_damaged) {
		(void)unlink(temporary);
		return xstrdup(DAMAGED ", and cannot be set aside");
	}
	if (replaces)
		r = finish(f->path, temporary, r);
	else if (f->format->log_max)
		r = append(f->path, &c, f->format->log_max);
	else
		r = is_gone(f->path) || unlink(f->path) == 0 ? sync_folder_of(f->path) : -errno;
	if (r == 0 && (f->format->has_changes || f->format->put_step))
		r = restart_changes(f, &c);
	return r < 0 ? xstrdup(strerror(-r)) : NULL;
}

static void report_write(const struct state_file *f, char *failure)
{
	bool had_failed = set_trouble((struct state_trouble){
		STATE_UNWRITABLE, f->path, NULL, failure, is_unread(failure)});

	if (failure && !had_failed)
		log_warning("%s: %s; %s", f->path, failure, f->format->loss);
	else if (!failure && had_failed)
		log_notice("%s is written again", f->path);
}

/* Charges a write of `n` bytes to the file's rate limit. Returns when the next write may begin. */
static nsec_t pace(struct state_file *f, size_t n, nsec_t now)
{
	const nsec_t credit = PACE_BURST * STATE_PACE;
	bool is_whole = !f->format->has_changes && !f->format->put_step;
	nsec_t pause = MAX(STATE_PACE, is_whole ? n * PACE_PER_BYTE : 0);

	f->paced_until = MIN(MAX(f->paced_until, now), now + credit) + pause;
	return f->paced_until - MIN(f->paced_until, credit);
}

/* Writes the file's pending content, changes and time. The caller holds `lock`, which is released during the I/O. */
static void work(struct state_file *f)
{
	bool merges = must_merge(f), stepped = false;
	bool only_time = f->n_written == f->n_saved && !f->failure && !merges;
	void *next = STEAL(f->next);
	uint64_t number = f->n_saved, time = f->time;
	nsec_t begun = now_ns(), earliest = 0;
	char *failure = NULL;
	size_t n = 0;

	if (next)
		clear_bytes(&f->changes);
	add_bytes(&f->changes, f->next_changes.bytes, f->next_changes.n);
	clear_bytes(&f->next_changes);
	f->hurry = false;
	f->busy_since = begun;
	pthread_mutex_unlock(&lock);
	if (next) {
		stepped = !merges && write_step(f, next);
		drop(f, f->content);
		f->content = next;
	}
	if (f->content && !((only_time || stepped) && write_time(f, time))) {
		failure = write_content(f, time, &n);
		report_write(f, failure);
	}
	if (!failure && !time)
		drop(f, STEAL(f->content));
	if (!failure && f->changes.n) {
		failure = write_changes(f);
		report_write(f, failure);
	}
	f->time_on_disk = time;
	if (failure)
		earliest = now_ns() + RETRY_AFTER;
	else if (f->format->is_paced || stepped)
		earliest = pace(f, n, begun);
	pthread_mutex_lock(&lock);
	f->rest_until = MAX(begun + n * PAUSE_PER_BYTE, earliest);
	f->size = failure ? 0 : (size_t)f->disk.file.st_size;
	f->busy_since = 0;
	f->n_tried = number;
	if (!failure)
		f->n_written = number;
	free(f->failure);
	f->failure = failure;
	pthread_cond_broadcast(&f->changed);
}

static bool has_next(const struct state_file *f)
{
	return f->next || f->next_changes.n;
}

/* Returns when the file's thread has to write next, or UINT64_MAX if nothing is pending. */
static nsec_t next_work(const struct state_file *f)
{
	if (f->hurry)
		return 0;
	if (has_next(f))
		return MAX(f->due, f->rest_until);
	if (f->failure)
		return f->rest_until;
	return f->time != f->time_on_disk ? 0 : UINT64_MAX;
}

static void *thread_main(void *userdata)
{
	struct state_file *f = userdata;

	pthread_mutex_lock(&lock);
	while (!f->stop) {
		nsec_t when = next_work(f);
		const struct timespec until = {
			(time_t)(when / NSEC_PER_SEC), (long)(when % NSEC_PER_SEC)};

		if (when <= now_ns())
			work(f);
		else if (when == UINT64_MAX)
			pthread_cond_wait(&f->changed, &lock);
		else
			pthread_cond_timedwait(&f->changed, &lock, &until);
	}
	if (next_work(f) != UINT64_MAX || must_merge(f))
		work(f);
	pthread_mutex_unlock(&lock);
	return NULL;
}

/*
 * Starts or wakes the file's writer thread. If no thread can be created, writes in the calling thread, so that the
 * content is not lost. The caller holds `lock`.
 */
static void wake(struct state_file *f)
{
	if (!f->has_thread)
		f->has_thread = pthread_create(&f->thread, NULL, thread_main, f) == 0;
	if (f->has_thread)
		pthread_cond_broadcast(&f->changed);
	else
		work(f);
}

/* ---- writing ---- */

void state_file_save(struct state_file *f, void *content)
{
	void *old;

	pthread_mutex_lock(&lock);
	old = f->next;
	if (!has_next(f))
		f->due = now_ns() + f->format->delay;
	f->next = content;
	clear_bytes(&f->next_changes);
	f->n_added = 0;
	f->n_saved++;
	wake(f);
	pthread_mutex_unlock(&lock);
	drop(f, old);
}

void state_file_update(struct state_file *f, char *text)
{
	uint64_t sum = checksum_add(CHECKSUM_START, text, strlen(text));

	if (sum == f->text_sum)
		free(text);
	else
		state_file_save(f, text);
	f->text_sum = sum;
}

bool state_file_takes_changes(struct state_file *f)
{
	size_t size;

	pthread_mutex_lock(&lock);
	size = f->size;
	pthread_mutex_unlock(&lock);
	return size >= STATE_LARGE && f->n_added < size;
}

void state_file_add(struct state_file *f, const char *bytes, size_t n)
{
	if (!n)
		return;
	pthread_mutex_lock(&lock);
	if (!has_next(f))
		f->due = now_ns() + f->format->delay;
	add_bytes(&f->next_changes, bytes, n);
	f->n_added += n;
	f->n_saved++;
	wake(f);
	pthread_mutex_unlock(&lock);
}

void state_file_set_time(struct state_file *f, uint64_t time)
{
	pthread_mutex_lock(&lock);
	f->time = MAX(time, 1);
	wake(f);
	pthread_mutex_unlock(&lock);
}

/* Tells the file's thread to write the last saved content without delay. Returns that content's sequence number. */
static uint64_t hurry(struct state_file *f)
{
	uint64_t number;

	pthread_mutex_lock(&lock);
	number = f->n_saved;
	if (has_next(f)) {
		f->hurry = true;
		wake(f);
	}
	pthread_mutex_unlock(&lock);
	return number;
}

static bool is_written(struct state_file *f, uint64_t number, char **ret_why)
{
	bool written;

	pthread_mutex_lock(&lock);
	written = f->n_written >= number;
	if (!written && ret_why)
		*ret_why = f->n_tried >= number ? xasprintf("%s: %s", f->path, f->failure) : NULL;
	pthread_mutex_unlock(&lock);
	return written;
}

uint64_t state_file_count(const struct state_file *f)
{
	return f->n_saved; /* Only the main thread changes the count, so it needs no lock here. */
}

bool state_file_is_saved(struct state_file *f, char **ret_why)
{
	return is_written(f, state_file_count(f), ret_why);
}

bool state_file_flush(struct state_file *f)
{
	uint64_t number = hurry(f);

	pthread_mutex_lock(&lock);
	while (f->n_tried < number)
		pthread_cond_wait(&f->changed, &lock);
	pthread_mutex_unlock(&lock);
	return is_written(f, number, NULL);
}

/* ---- waiting until files are on the disk ---- */

/*
 * Calls the waiter's done() and frees the waiter if all its files are written, if a write has failed, or if `is_late`.
 * Otherwise schedules the next poll.
 */
static void poll_waiter(struct waiter *w, bool is_late)
{
	AUTO_FREE char *why = NULL;
	const struct state_file *slow = NULL;
	struct waiter **at = &waiters;

	for (size_t i = 0; i < STATE_WAIT_FILES && !why; i++)
		if (w->files[i] && !is_written(w->files[i], w->numbers[i], &why))
			slow = w->files[i];
	if (slow && !why && !is_late) {
		timer_at(w->timer, now_ns() + LOOK_EVERY);
		return;
	}
	if (slow && !why)
		why = xasprintf("%s: " STATE_SLOW, slow->path);
	while (*at != w)
		at = &(*at)->next;
	*at = w->next;
	sd_event_source_disable_unref(w->timer);
	w->done(w->userdata, why);
	free(w);
}

static int on_look(sd_event_source *s, uint64_t usec, void *userdata)
{
	struct waiter *w = userdata;

	poll_waiter(w, now_ns() >= w->deadline);
	return 0;
}

void state_wait(sd_event *loop, struct state_file *const files[static STATE_WAIT_FILES],
	void (*done)(void *userdata, const char *why), void *userdata)
{
	struct waiter *w = xcalloc(1, sizeof(*w));

	*w = (struct waiter){.deadline = now_ns() + STATE_WAIT,
		.timer = loop_timer(loop, on_look, w),
		.done = done,
		.userdata = userdata,
		.next = waiters};
	waiters = w;
	for (size_t i = 0; i < STATE_WAIT_FILES; i++) {
		w->files[i] = files[i];
		w->numbers[i] = files[i] ? hurry(files[i]) : 0;
	}
	timer_at(w->timer, now_ns());
}

static struct waiter *find_waiter(const struct state_file *f)
{
	for (struct waiter *w = waiters; w; w = w->next)
		for (size_t i = 0; i < STATE_WAIT_FILES; i++)
			if (w->files[i] == f)
				return w;
	return NULL;
}

/* ---- creating and freeing ---- */

struct state_file *state_file_new(const struct state_format *format, const char *path)
{
	struct state_file *f = xcalloc(1, sizeof(*f));
	AUTO_FREE char *folder = folder_of(path);
	const char *slash = strrchr(path, '/');
	pthread_condattr_t monotonic;

	f->format = format;
	f->text_sum = CHECKSUM_START;
	/*
	 * Normalise the path as state_find_asides() does for damaged copies of the file, so that the two paths compare
	 * equal even if the setting `state_dir` ends with a slash.
	 */
	f->path = xasprintf("%s/%s", folder, slash ? slash + 1 : path);
	f->changes_path = xasprintf("%s" STATE_CHANGES_SUFFIX, f->path);
	pthread_condattr_init(&monotonic);
	pthread_condattr_setclock(&monotonic, CLOCK_MONOTONIC);
	pthread_cond_init(&f->changed, &monotonic);
	pthread_condattr_destroy(&monotonic);
	state_find_asides(folder);
	f->next_file = all_files;
	all_files = f;
	return f;
}

struct state_file *state_file_free(struct state_file *f)
{
	struct state_file **at = &all_files;
	struct waiter *w;

	if (!f)
		return NULL;
	pthread_mutex_lock(&lock);
	f->stop = true;
	pthread_cond_broadcast(&f->changed);
	pthread_mutex_unlock(&lock);
	if (f->has_thread)
		pthread_join(f->thread, NULL);
	while ((w = find_waiter(f)))
		poll_waiter(w, true);
	while (*at != f)
		at = &(*at)->next_file;
	*at = f->next_file;
	if (f->failure)
		set_trouble(
			(struct state_trouble){STATE_UNWRITABLE, f->path, NULL, f->failure, true});
	drop(f, f->content);
	pthread_cond_destroy(&f->changed);
	free(f->failure);
	free(f->unread);
	free(f->changes.bytes);
	free(f->changes_path);
	free(f->path);
	free(f);
	return NULL;
}
