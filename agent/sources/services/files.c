/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/sources/services/files.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>

#include "agent/base/array.h"
#include "agent/base/checksum.h"
#include "agent/base/disarm.h"
#include "agent/base/text.h"
#include "agent/sources/services/command.h"
#include "agent/sources/services/unit_report.h"

/* The most service files that are read from one folder. */
#define FILES_MAX 1000
/* The most mistakes that are kept for all files together. A binary file would have one in each line. */
#define MISTAKES_MAX 100

struct reading {
	const struct offered_file *how;
	struct offered_list *to;
	struct mistakes *mistakes;
	bool in_offers; /* The folder that is being read is that of `vipctl offer`. */
};

void mistakes_done(struct mistakes *m)
{
	for (size_t i = 0; i < m->n; i++) {
		free(m->list[i].path);
		free(m->list[i].text);
	}
	free(m->list);
	for (size_t i = 0; i < m->n_remarks; i++)
		free(m->remarks[i]);
	free(m->remarks);
	*m = (struct mistakes){0};
}

/* Adds a mistake, unless the list is full. Takes ownership of `text`. */
static void add_mistake(struct mistakes *m, const char *path, unsigned int line, char *text)
{
	if (m->n == MISTAKES_MAX)
		free(text);
	else
		*ARRAY_ADD(m->list, m->n) = (struct mistake){xstrdup(path), line, disarm(text)};
}

/* Adds a remark (a notice that is no error), unless the list is full. Takes ownership of `text`. */
static void add_remark(struct mistakes *m, char *text)
{
	if (m->n_remarks == MISTAKES_MAX)
		free(text);
	else
		*ARRAY_ADD(m->remarks, m->n_remarks) = disarm(text);
}

/* Adds each line of `text` as a mistake, or as a remark if `remarks` is set. The lines have the form "PATH:LINE:
 * message". */
static void add_lines(struct mistakes *m, const char *path, const char *text, bool remarks)
{
	size_t n_path = strlen(path);

	while (strnlen(text, n_path + 1) > n_path) {
		size_t n = n_path + strcspn(text + n_path, "\n");

		if (remarks)
			add_remark(m, xstrndup(text, n));
		else
			add_mistake(m, path, (unsigned int)strtoul(text + n_path + 1, NULL, 10),
				xstrndup(text, n));
		text += n + (text[n] != '\0');
	}
}

static int is_service_file(const struct dirent *e)
{
	return *e->d_name != '.' && str_ends_with(e->d_name, ".conf");
}

static void read_text(struct reading *r, struct offered_file *file)
{
	AUTO_FREE char *complaints = NULL, *remarks = NULL;
	size_t n_complaints, n_remarks, first = r->to->n;
	FILE *errors = xopen_memstream(&complaints, &n_complaints);

	file->remarks = xopen_memstream(&remarks, &n_remarks);
	(void)offered_read(r->to, file, errors);
	/* A check whose program cannot run gets only a remark: the service stays offered, and works as soon as the
	 * program is installed. */
	for (size_t i = first; i < r->to->n; i++) {
		const struct offered *o = &r->to->list[i];
		AUTO_FREE char *problem = command_problem(o->check);

		if (problem)
			fprintf(file->remarks, "%s:%u: [%s]: check: %s\n", file->path, o->line,
				o->name, problem);
	}
	fclose(errors);
	fclose(file->remarks);
	add_lines(r->mistakes, file->path, complaints, false);
	add_lines(r->mistakes, file->path, remarks, true);
}

/* Notes the unit that has written an offer's file, or that vipctl has found crashed. */
static void note_unit(struct offered *o, const struct offered_file *file, const struct stat *st)
{
	const uint64_t facts[] = {
		st->st_ino, (uint64_t)st->st_mtim.tv_sec, (uint64_t)st->st_mtim.tv_nsec};
	const char *crashed = strstr(file->text, UNIT_OFFER_CRASHED);

	if (o->kept)
		return;
	o->stamp = checksum_add(o->file, facts, sizeof(facts));
	if (crashed) {
		crashed += strlen(UNIT_OFFER_CRASHED);
		o->unit = xstrndup(crashed, strcspn(crashed, "\n"));
		o->state = OFFERED_CRASHED;
	} else {
		o->unit = unit_offer_owner(file->path);
	}
	if (o->unit)
		disarm(o->unit);
}

static void read_one(struct reading *r, const char *path, bool trusted)
{
	struct offered_file file = *r->how;
	AUTO_CLOSE int fd = open(path, O_RDONLY | O_CLOEXEC | O_NOCTTY | O_NONBLOCK);
	AUTO_FREE char *text = NULL, *error = NULL;
	size_t first = r->to->n;
	struct stat st;

	if (fd >= 0 && fstat(fd, &st) == 0)
		text = text_read(fd, TEXT_FILE_MAX, &error);
	else if (errno != ENOENT)
		error = xstrdup(strerror(errno));
	else if (lstat(path, &st) == 0)
		error = xstrdup("the link's target does not exist");
	else
		return; /* The file was removed after its folder was listed. */
	if (!text) {
		add_mistake(r->mistakes, path, 0, xasprintf("%s: %s", path, error));
		offered_keep(r->to, r->how->before, path);
		return;
	}
	file.path = path;
	file.text = text;
	file.trusted = trusted && only_root_writes(&st);
	file.since = (uint64_t)st.st_mtime;
	read_text(r, &file);
	if (r->in_offers && r->to->n == first + 1)
		note_unit(&r->to->list[first], &file, &st);
}

/* Reads the service files of a folder. Returns false if the folder exists but cannot be read. */
static bool read_folder(struct reading *r, const char *folder)
{
	struct stat st;
	bool trusted = stat(folder, &st) == 0 && only_root_writes(&st);
	struct dirent **entries = NULL;
	int n = *folder ? scandir(folder, &entries, is_service_file, alphasort) : 0;

	if (n < 0 && errno != ENOENT) {
		add_mistake(r->mistakes, folder, 0, xasprintf("%s: %s", folder, strerror(errno)));
		return false;
	}
	for (int i = 0; i < n; i++) {
		AUTO_FREE char *path = xasprintf("%s/%s", folder, entries[i]->d_name);

		if (i < FILES_MAX)
			read_one(r, path, trusted);
		free(entries[i]);
	}
	if (n > FILES_MAX)
		add_mistake(r->mistakes, folder, 0,
			xasprintf("%s: only the first %d files are read", folder, FILES_MAX));
	free(entries);
	return true;
}

/* Selects the skipped files that deserve a remark: visible ones without ".conf", and hidden ones with it. Other hidden
 * files belong to editors or git. */
static int is_skipped(const struct dirent *e)
{
	return (*e->d_name == '.') == str_ends_with(e->d_name, ".conf");
}

static void mention_skipped(struct mistakes *m, const char *folder)
{
	struct dirent **entries = NULL;
	int n = scandir(folder, &entries, is_skipped, alphasort);

	for (int i = 0; i < n; i++) {
		const char *name = entries[i]->d_name;

		add_remark(
			m, xasprintf("%s/%s: skipped, because its name %s", folder, name,
				   *name == '.' ? "begins with a dot" : "does not end with .conf"));
		free(entries[i]);
	}
	free(entries);
}

static void read_folders(const struct config *config, const struct offered_file *how,
	struct offered_list *to, struct mistakes *mistakes)
{
	struct offered_file each = *how;
	struct reading r = {&each, to, mistakes};
	bool readable;

	each.zone = config->services_zone;
	readable = read_folder(&r, config->services_dir);
	r.in_offers = true;
	if (!read_folder(&r, config->offers_dir) || !readable)
		offered_keep(to, how->before, NULL);
	mention_skipped(mistakes, config->services_dir);
}

/* Reads all service files. It reads them a second time in two cases that show only after the last file: a service
 * refers to a database primary that no file defines, or a new service has filled the list and left no room for an
 * existing one in a later file. */
void service_files_read(const struct config *config, const struct offered_file *how,
	struct offered_list *to, struct mistakes *mistakes)
{
	const struct offered_list empty = *to;
	struct offered_list first;
	struct offered_file again = *how;
	bool lacks = false;

	read_folders(config, how, to, mistakes);
	for (size_t i = 0; i < to->n; i++)
		lacks |= offered_lacks_primary(to, &to->list[i]);
	if (!lacks && !to->pushes_out)
		return;
	first = *to;
	*to = empty;
	again.reserved = first.old;
	again.all = first.pushes_out ? how->before : &first;
	mistakes_done(mistakes);
	read_folders(config, &again, to, mistakes);
	offered_done(&first);
}

/* Returns a checksum that changes with the target of a symbolic or hard link, or 0 if `name` is not a link. */
static uint64_t link_checksum(int folder, const char *name)
{
	struct stat st;
	uint64_t facts[5] = {0};

	if (fstatat(folder, name, &st, AT_SYMLINK_NOFOLLOW) < 0 ||
		(!S_ISLNK(st.st_mode) && st.st_nlink < 2))
		return 0;
	if (fstatat(folder, name, &st, 0) == 0) {
		facts[0] = st.st_dev;
		facts[1] = st.st_ino;
		facts[2] = (uint64_t)st.st_size;
		facts[3] = (uint64_t)st.st_ctim.tv_sec;
		facts[4] = (uint64_t)st.st_ctim.tv_nsec;
	}
	return checksum_add(checksum_add(CHECKSUM_START, name, strlen(name)), facts, sizeof(facts));
}

uint64_t service_files_links(const struct config *config)
{
	DIR *dir = opendir(config->services_dir);
	struct stat st;
	uint64_t sum;

	if (!dir)
		return 0;
	/* The directory can be a link too, so its inode is part of the sum. */
	sum = fstat(dirfd(dir), &st) == 0 ? st.st_ino : 0;
	for (const struct dirent *e; (e = readdir(dir));)
		if (is_service_file(e))
			sum += link_checksum(dirfd(dir), e->d_name);
	closedir(dir);
	return sum;
}
