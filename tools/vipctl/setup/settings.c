/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "tools/vipctl/setup/settings.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/stat.h>

#include "agent/base/ini.h"
#include "agent/base/state_file.h"
#include "agent/base/text.h"

#define NEW_FILE                                                                      \
	"# vipd.conf(5) explains all settings; `vipd --example-config` lists them.\n" \
	"[vipd]\n"

/* Returns a copy of the text that is cleaned by text_clean(), as when vipd reads a file. The caller frees it. */
static char *cleaned(const char *text)
{
	char *copy = xstrdup(text);

	(void)text_clean(copy, strlen(copy));
	return copy;
}

static struct config *parse(const struct settings *s, const char *text, const char **keys_by_line)
{
	AUTO_FREE char *clean = cleaned(text);
	struct config *c = config_new();

	return config_read_text(c, clean, s->path, s->errors, keys_by_line) < 0 ? config_free(c)
										: c;
}

bool settings_read(struct settings *s, const char *path, FILE *errors)
{
	struct stat st;

	*s = (struct settings){.path = path, .errors = errors, .config = config_new()};
	if (lstat(path, &st) < 0 && errno == ENOENT) {
		s->text = xstrdup("");
		return true;
	}
	if (config_read_file(s->config, path, errors) < 0)
		return false;
	s->text = file_content(path);
	if (!s->text)
		fprintf(errors, "%s: %s\n", path, strerror(errno));
	return s->text;
}

void settings_done(struct settings *s)
{
	free(STEAL(s->text));
	s->config = config_free(s->config);
}

/* --- editing the text --- */

static const char *line_end_of(const char *text)
{
	const char *first = text + strcspn(text, "\r\n");

	if (*first != '\r')
		return "\n";
	return first[1] == '\n' ? "\r\n" : "\r";
}

static bool ends_in_our_section(const char *text)
{
	AUTO_FREE char *clean = cleaned(text);
	struct ini ini = {.rest = clean};
	bool ours = true;

	/* A name with a colon is no section, but an IPv6 address such as "[fd00::1]" in a list of several lines. */
	while (ini_next(&ini))
		if (ini.kind == INI_SECTION && ini.name && !strchr(ini.name, ':'))
			ours = strcasecmp(ini.name, "vipd") == 0;
	return ours;
}

/*
 * Returns a copy of the file's text with a new line "key = value", after the last line of that key or at the end. The
 * key's old lines are commented out, unless `stay` is set. The caller frees the text.
 */
static char *edit(const struct settings *s, const char *key, const char *value, bool stay)
{
	const char *rest = *s->text ? s->text : NEW_FILE, *end = line_end_of(rest);
	size_t n_lines = strlen(rest) + 2, last = 0, n;
	AUTO_FREE const char **keys = xcalloc(n_lines, sizeof(*keys));
	bool needs_section = !ends_in_our_section(rest);
	char *text;
	FILE *out = xopen_memstream(&text, &n);

	config_free(parse(s, rest, keys));
	for (size_t i = 1; i < n_lines; i++)
		if (keys[i] && strcmp(keys[i], key) == 0)
			last = i;
	for (size_t i = 1; *rest && (!last || i <= last); i++) {
		size_t length = strcspn(rest, "\r\n");
		size_t n_end = strncmp(rest + length, "\r\n", 2) == 0 ? 2 : rest[length] != '\0';

		if (!stay && keys[i] && strcmp(keys[i], key) == 0)
			fputc('#', out);
		fprintf(out, "%.*s%s", (int)(length + n_end), rest, n_end ? "" : end);
		rest += length + n_end;
	}
	if (!last && needs_section)
		fprintf(out, "[vipd]%s", end);
	fprintf(out, "%s =%s%s%s%s", key, *value ? " " : "", value, end, rest);
	fclose(out);
	return text;
}

static char *printed(const struct config *c)
{
	char *text;
	size_t n;
	FILE *out = xopen_memstream(&text, &n);

	config_print(c, out);
	fclose(out);
	return text;
}

static bool set(struct settings *s, const char *key, const char *value)
{
	AUTO_FREE char *error = NULL;
	size_t n;
	FILE *out = xopen_memstream(&error, &n);
	int r = config_set(s->config, key, value, out);

	fclose(out);
	/* The error reads "--KEY: what", as for an option of vipd. Skip the two dashes. */
	if (r < 0)
		fprintf(s->errors, "vipctl: %s", error + 2);
	return r == 0;
}

/*
 * Gives `key` the value `whole` by writing the line "key = written". With `add`, the key's old lines stay, and
 * `written` has only the new items of a list. Returns false if the value is invalid, or would be read back differently.
 */
static bool change(
	struct settings *s, const char *key, const char *whole, const char *written, bool add)
{
	AUTO_FREE char *before = printed(s->config), *wanted = NULL, *got = NULL, *text = NULL;
	struct config *c;

	if (!set(s, key, whole))
		return false;
	wanted = printed(s->config);
	if (strcmp(wanted, before) == 0)
		return true;
	text = edit(s, config_key(key), written, add);
	c = written[strcspn(written, "\r\n")] ? NULL : parse(s, text, NULL);
	got = c ? printed(c) : NULL;
	config_free(c);
	if (!got || strcmp(got, wanted) != 0) {
		fprintf(s->errors,
			"%s: vipd would not read this value of %s as it is meant; write it "
			"yourself\n",
			s->path, key);
		return false;
	}
	free(s->text);
	s->text = STEAL(text);
	s->changed = true;
	return true;
}

bool settings_set(struct settings *s, const char *key, const char *value)
{
	return change(s, key, value, value, false);
}

bool settings_names(const struct settings *s, const char *key)
{
	size_t n_lines = strlen(s->text) + 2;
	AUTO_FREE const char **keys = xcalloc(n_lines, sizeof(*keys));

	config_free(parse(s, s->text, keys));
	for (size_t i = 1; i < n_lines; i++)
		if (keys[i] && strcmp(keys[i], key) == 0)
			return true;
	return false;
}

bool settings_has_item(const char *list, const char *item)
{
	AUTO_FREE char *copy = xstrdup(list);

	for (char *rest = copy, *word; (word = strsep(&rest, ", "));)
		if (strcmp(word, item) == 0)
			return true;
	return false;
}

bool settings_add(struct settings *s, const char *key, const char *items)
{
	AUTO_FREE char *list = config_get(s->config, key), *copy = xstrdup(items), *whole = NULL;
	AUTO_FREE char *added = xstrdup("");

	for (char *rest = copy, *item; (item = strsep(&rest, ","));)
		if (!settings_has_item(list, item)) {
			AUTO_FREE char *before = added;

			added = xasprintf("%s%s%s", before, *before ? ", " : "", item);
		}
	if (!*added)
		return true;
	whole = xasprintf("%s%s%s", list, *list ? ", " : "", added);
	return change(s, key, whole, added, true);
}

/* --- writing the file --- */

bool settings_write(struct settings *s)
{
	AUTO_FREE char *target = realpath(s->path, NULL);
	const char *path = str_or(target, s->path);
	AUTO_FREE char *temporary = xasprintf("%s" SETUP_TEMPORARY, path);
	struct stat st = {.st_mode = 0644, .st_uid = (uid_t)-1, .st_gid = (gid_t)-1};
	int r;

	if (!s->changed && *s->text)
		return true;
	s->changed = true;
	(void)stat(path, &st);
	r = state_write(path, temporary, *s->text ? s->text : NEW_FILE);
	if (r == 0 &&
		(chown(path, st.st_uid, st.st_gid) < 0 || chmod(path, st.st_mode & 07777) < 0))
		r = -errno;
	if (r < 0)
		fprintf(s->errors, "%s: %s\n", path, strerror(-r));
	return r == 0;
}
