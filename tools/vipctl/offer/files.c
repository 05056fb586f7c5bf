/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "tools/vipctl/offer/files.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <sys/stat.h>

#include "agent/base/array.h"
#include "agent/base/checksum.h"
#include "agent/base/ini.h"
#include "agent/base/program.h"
#include "agent/base/state_file.h"
#include "agent/base/text.h"
#include "agent/config.h"
#include "agent/table/names.h"
#include "agent/table/vip_label.h"
#include "tools/vipctl/answer.h"
#include "tools/vipctl/client.h"

/* The first line of a file that `vipctl offer --keep` writes. Later versions must go on recognising it. */
#define KEPT_MARK "# Written by vipctl offer --keep; checksum %016" PRIx64 "\n"
#define KEPT_ADVICE                                                        \
	"# vipctl withdraw removes this file. You can edit it, too; then " \
	"vipctl leaves it alone.\n"

/* ---- where the files are ---- */

/*
 * Returns vipd's settings as a JSON object, or NULL if the configuration has an error. It runs `vipd --check-config`
 * instead of reading the file, because only vipd knows the defaults.
 */
static json_object *read_config(void)
{
	const char *const argv[] = {"vipd", "--check-config",
		access(CONFIG_DEFAULT_PATH, F_OK) < 0 && errno == ENOENT ? "--config=/dev/null"
									 : NULL,
		NULL};
	char path[PROGRAM_PATH_MAX];
	AUTO_FREE char *text = NULL;
	int status = program_run(program_find_vipd(path), argv, &text, NULL);
	json_object *config;

	if (!text || (status != 0 && status != 1))
		return NULL;
	config = json_object_new_object();
	for (struct ini ini = {.rest = text}; ini_next(&ini);)
		if (ini.kind == INI_ENTRY)
			json_object_object_add(config, ini.name, json_object_new_string(ini.value));
	return config;
}

bool offer_settings_read(struct offer_settings *ret, const char *socket)
{
	/* Ask for the status first, because that request times out soon if vipd hangs. */
	AUTO_JSON json_object *status = client_get(socket, "/v1/status", "");
	AUTO_JSON json_object *own = status ? client_get(socket, "/v1/doctor", "") : NULL;
	AUTO_JSON json_object *config = own ? json_object_get(get(own, "config")) : read_config();

	*ret = (struct offer_settings){
		.services_dir = xstrdup(get_text(config, "services_dir", "")),
		.offers_dir = xstrdup(get_text(config, "offers_dir", "")),
		.zone = xstrdup(get_text(config, "services_zone", ""))};
	(void)ip_addr_parse(get_main_address(own, ""), &ret->address);
	return config != NULL;
}

void offer_settings_done(struct offer_settings *s)
{
	free(s->services_dir);
	free(s->offers_dir);
	free(s->zone);
}

/* ---- which services the files offer ---- */

static struct offered_list read_services(const struct offer_settings *s, const char *text)
{
	const struct offered_file file = {
		.text = text, .path = "", .zone = s->zone, .trusted = true};
	struct offered_list l = {.address = s->address};
	AUTO_FREE char *mistakes = NULL;
	size_t n;
	FILE *errors = xopen_memstream(&mistakes, &n);

	(void)offered_read(&l, &file, errors);
	fclose(errors);
	return l;
}

bool offer_parse(const struct offer_settings *s, const char *text, struct offered *ret)
{
	CLEANUP(offered_done) struct offered_list l = read_services(s, text);

	if (l.n == 0)
		return false;
	*ret = l.list[0];
	ret->check = NULL;
	return true;
}

char *offer_vip(const struct offer_settings *s, const struct offered *o, const char **ret_error)
{
	char name[NAMES_MAX + 1], endpoint[ENDPOINT_STRLEN];
	struct vip_label label;

	if (vip_label_parse(o->vip, &label, ret_error) < 0)
		return NULL;
	if (label.address.family)
		return xstrdup(endpoint_format(&label.address, label.port, endpoint));
	if (vip_label_name(o->vip, label.n_name, s->zone, name, sizeof(name), ret_error) < 0)
		return NULL;
	return xasprintf("%s:%u", name, label.port);
}

static bool is_like(
	const struct offer_settings *s, const struct offered *a, const struct offered *b)
{
	const char *error;
	AUTO_FREE char *vip_a = offer_vip(s, a, &error), *vip_b = offer_vip(s, b, &error);

	return a->protocol == b->protocol && ip_addr_equal(&a->address, &b->address) &&
	       strcmp(str_or(vip_a, a->vip), str_or(vip_b, b->vip)) == 0;
}

/* ---- who wrote a file ---- */

static char *with_mark(const char *text)
{
	return xasprintf(KEPT_MARK "%s", checksum_add(CHECKSUM_START, text, strlen(text)), text);
}

char *offer_file_text(const char *section)
{
	AUTO_FREE char *text = xasprintf(KEPT_ADVICE "%s", section);
	char *gap;

	while ((gap = strstr(text, "\n\n")))
		memmove(gap, gap + 1, strlen(gap));
	return with_mark(text);
}

/*
 * Returns who wrote a service file. vipctl writes regular files with one service, and names them after it. So a
 * symbolic link, a copy under another name, or a file whose checksum no longer fits is a person's work.
 */
static enum offer_author author_of(
	const char *path, const char *text, const struct offered_list *l, bool in_offers)
{
	const char *rest = strchr(text, '\n'), *file = strrchr(path, '/') + 1;
	bool is_offer = in_offers && *text == '[' && strstr(text, "\nprotocol = ");
	AUTO_FREE char *start = NULL;
	struct stat st;

	if (l->n != 1 || !rest || lstat(path, &st) < 0 || !S_ISREG(st.st_mode))
		return OFFER_BY_PERSON;
	if (strncmp(file, l->list->name, strlen(l->list->name)) != 0)
		return OFFER_BY_PERSON;
	file += strlen(l->list->name);
	if (strcmp(file, ".conf") != 0)
		return is_offer && *file == '@' ? OFFER_BY_UNIT : OFFER_BY_PERSON;
	start = with_mark(rest + 1);
	if (strcmp(start, text) == 0)
		return OFFER_BY_KEEP;
	return is_offer ? OFFER_BY_OFFER : OFFER_BY_PERSON;
}

/*
 * Returns the name of the systemd service that runs this command, from the cgroup, or NULL. The caller frees it. Cron
 * jobs and SSH sessions can be in the cgroup of their daemon, but lack INVOCATION_ID, so they get NULL. The jobs of a
 * CI runner do inherit that variable. Since systemd 248, SYSTEMD_EXEC_PID shows that they are neither the unit's
 * command nor its child, so they get NULL too.
 */
char *offer_unit(void)
{
	long command = strtol(str_or(getenv("SYSTEMD_EXEC_PID"), "0"), NULL, 10);
	bool is_job = command && command != getpid() && command != getppid();
	AUTO_FREE char *groups =
		getenv("INVOCATION_ID") && !is_job ? file_content("/proc/self/cgroup") : NULL;
	char *end = groups ? strstr(groups, "/.control\n") : NULL, *name;

	/* A unit with Delegate= runs its helper commands in the subgroup ".control"; cut that off. */
	if (end)
		memcpy(end, "\n", 2);
	name = groups ? strrchr(groups, '/') : NULL;
	end = name ? strstr(name, ".service\n") : NULL;
	return end ? xstrndup(name + 1, (size_t)(end - name - 1)) : NULL;
}

struct search {
	const struct offer_settings *settings;
	const struct offered *like;
	const char *path;
	struct offer_files found;
};

static void look_at_file(struct search *s, const char *path, bool in_offers)
{
	AUTO_CLOSE int fd = open(path, O_RDONLY | O_CLOEXEC | O_NOCTTY | O_NONBLOCK);
	AUTO_FREE char *error = NULL;
	AUTO_FREE char *text = fd < 0 ? NULL : text_read(fd, TEXT_FILE_MAX, &error);
	CLEANUP(offered_done) struct offered_list l = read_services(s->settings, str_or(text, ""));
	bool offers = false;

	for (size_t i = 0; i < l.n; i++)
		offers |= is_like(s->settings, &l.list[i], s->like);
	if (offers || strcmp(path, s->path) == 0)
		*ARRAY_ADD(s->found.list, s->found.n) = (struct offer_file){
			xstrdup(path), offers ? author_of(path, str_or(text, ""), &l, in_offers)
					      : OFFER_BY_PERSON};
}

static void look_at_folder(struct search *s, const char *folder, bool is_offers)
{
	struct dirent **entries = NULL;
	int n = scandir(folder, &entries, NULL, alphasort);

	for (int i = 0; i < n; i++) {
		AUTO_FREE char *path = xasprintf("%s/%s", folder, entries[i]->d_name);

		if (*entries[i]->d_name != '.' && str_ends_with(path, ".conf"))
			look_at_file(s, path, is_offers);
		free(entries[i]);
	}
	free((void *)entries);
}

struct offer_files offer_files_find(
	const struct offer_settings *s, const struct offered *like, const char *path)
{
	struct search search = {.settings = s, .like = like, .path = path};

	look_at_folder(&search, s->services_dir, false);
	if (strcmp(s->offers_dir, s->services_dir) != 0)
		look_at_folder(&search, s->offers_dir, true);
	return search.found;
}

void offer_files_done(struct offer_files *f)
{
	for (size_t i = 0; i < f->n; i++)
		free(f->list[i].path);
	free(f->list);
}

/* ---- writing and removing the files ---- */

static char *folder_of(const char *path)
{
	AUTO_FREE char *copy = xstrdup(path);

	return xstrdup(dirname(copy));
}

static int sync_folder(const char *folder)
{
	AUTO_CLOSE int fd = open(folder, O_RDONLY | O_DIRECTORY | O_CLOEXEC);

	return fd < 0 || (fsync(fd) < 0 && errno != EINVAL) ? -errno : 0;
}

static int write_text(int fd, const char *text, bool sync)
{
	/*
	 * Root's files are private, because a check command may contain a password. Other users may not give commands,
	 * and their files must be readable for vipd.
	 */
	if (fchmod(fd, geteuid() == 0 ? 0600 : 0644) < 0 || dprintf(fd, "%s", text) < 0 ||
		(sync && fsync(fd) < 0))
		return -errno;
	return 0;
}

int offer_file_write(const char *path, const char *text, bool sync)
{
	AUTO_FREE char *folder = folder_of(path), *parent = folder_of(folder);
	/* vipd ignores the temporary file, because its name begins with a dot. */
	AUTO_FREE char *temporary = xasprintf("%s/.vipctl-XXXXXX", folder);
	AUTO_CLOSE int fd = -1;
	int r;

	/* The parent folder, usually /etc/vipd, is missing if vipd has not been configured yet. */
	if (sync)
		(void)state_make_folder(parent, 0755);
	r = state_make_folder(folder, 0755);
	if (r < 0)
		return r;
	fd = mkostemp(temporary, O_CLOEXEC);
	if (fd < 0)
		return -errno;
	r = write_text(fd, text, sync);
	if (r == 0 && rename(temporary, path) < 0)
		r = -errno;
	if (r < 0)
		(void)unlink(temporary);
	return r == 0 && sync ? sync_folder(folder) : r;
}

int offer_file_remove(const char *path, bool sync)
{
	AUTO_FREE char *folder = folder_of(path);

	if (unlink(path) < 0)
		return -errno;
	return sync ? sync_folder(folder) : 0;
}
