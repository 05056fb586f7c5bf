/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * Services that scripts and units offer: a file each, in a directory that vipd follows and a reboot empties. With --keep the file
 * goes into services_dir instead. So both commands work without vipd, too.
 *
 * An offer replaces the last one. But each unit of systemd has a file of its own, so that two instances can run side by side.
 */
#include <ctype.h>
#include <errno.h>
#include <fnmatch.h>
#include <signal.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "agent/base/array.h"
#include "agent/base/util.h"
#include "agent/sources/services/command.h"
#include "agent/sources/services/service.h"
#include "agent/sources/services/unit_report.h"
#include "client.h"
#include "tools/vipctl/offer/crash.h"
#include "tools/vipctl/offer/drain.h"
#include "tools/vipctl/offer/files.h"
#include "tools/vipctl/offer/report.h"
#include "vip_clients.h"
#include "vipctl.h"

#define DEFAULT_DIR "/run/vipd-services"

struct service_options {
	const char *vip, *port, *protocol, *check, *check_interval, *dir, *address, *drain;
	const char *more[OPTION_TABLE_MAX]; /* each is a line of the file, if it is given */
	bool keep, has_dir;
	uint16_t only_port; /* `withdraw` leaves the offers for other ports alone; 0: it takes all */
};

/* Without a value it says "yes". */
static bool take_more(struct service_options *s, const char *arg)
{
	for (size_t i = 0; i < n_option_table; i++) {
		AUTO_FREE char *name = xasprintf("--%s", option_table[i].key);
		const char *v = option_value(arg, name, "yes");

		if (v) {
			s->more[i] = v;
			if (option_table[i].type == OPTION_ADDRESS)
				s->address = v;
			return true;
		}
	}
	return false;
}

static int parse(struct service_options *s, int argc, char **argv)
{
	*s = (struct service_options){.protocol = "tcp", .dir = DEFAULT_DIR};
	for (int i = 0; i < argc; i++) {
		const char *v;

		/* It would be syntax in the file. A check is tested by what vipd reads of it. */
		if (!option_value(argv[i], "--check", NULL) && !option_value(argv[i], "--dir", NULL) &&
			(strpbrk(argv[i], "\r\n") || strstr(argv[i], " ;") || strstr(argv[i], " #"))) {
			fputs("vipctl: a value cannot have a line break, or \";\" or \"#\" after a space\n", stderr);
			return 2;
		}
		s->has_dir |= option_value(argv[i], "--dir", NULL) != NULL;
		if (*argv[i] != '-')
			s->vip = argv[i];
		else if (strcmp(argv[i], "--keep") == 0)
			s->keep = true;
		else if ((v = option_value(argv[i], "--port", NULL)))
			s->port = v;
		else if ((v = option_value(argv[i], "--protocol", NULL)))
			s->protocol = v;
		else if ((v = option_value(argv[i], "--check", NULL)))
			s->check = v;
		else if ((v = option_value(argv[i], "--check-interval", NULL)))
			s->check_interval = v;
		else if ((v = option_value(argv[i], "--dir", NULL)))
			s->dir = v;
		else if ((v = option_value(argv[i], "--drain", NULL)))
			s->drain = v;
		else if (!take_more(s, argv[i])) {
			fprintf(stderr, "vipctl: unknown option %s\n", argv[i]);
			return 2;
		}
	}
	return 0;
}

/* "redis-6379-tcp", for the section and the file. */
static char *name_of(const struct service_options *s)
{
	char *name = xasprintf("%s-%s", s->vip + (*s->vip == '/'), s->protocol);

	for (char *p = name + strlen(name) - strlen(s->protocol); *p; p++)
		*p = (char)tolower((unsigned char)*p);
	if (s->address) { /* one node can offer several machines */
		AUTO_FREE char *plain = name;

		name = xasprintf("%s-%s", plain, s->address);
	}
	for (char *p = name; *p; p++)
		if (!strchr("abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789.", *p))
			*p = '-';
	/* Long names may differ only at their ends, so a hash takes the place of these. */
	if (strlen(name) > SERVICE_NAME_MAX) {
		uint8_t hash[crypto_generichash_BYTES_MIN];

		crypto_generichash(
			hash, sizeof(hash), (const uint8_t *)name, strlen(name), NULL, 0);
		sodium_bin2hex(name + SERVICE_NAME_MAX - 8, 9, hash, 4);
	}
	return name;
}

/* `unit` may be NULL. A file's name has at most 255 bytes. */
static char *path_of(const struct service_options *s, const char *name, const char *unit)
{
	return xasprintf("%s/%s%s%.180s.conf", s->dir, name, unit ? "@" : "", str_or(unit, ""));
}

/* A key without a value gets no line. */
static void add_line(char **text, const char *key, const char *value)
{
	if (value) {
		AUTO_FREE char *before = *text;

		*text = xasprintf("%s%s = %s\n", before, key, value);
	}
}

static char *section_of(const struct service_options *s, const char *name)
{
	char *text = xasprintf("[%s]\nvip = %s\nprotocol = %s\n%s%s\n%s%s\n", name, s->vip,
		s->protocol, s->port ? "port = " : "", str_or(s->port, ""),
		s->check ? "check = " : "", str_or(s->check, ""));

	add_line(&text, "check_interval", s->check_interval);
	for (size_t i = 0; i < n_option_table; i++)
		add_line(&text, option_table[i].key, s->more[i]);
	return text;
}

/* The reader begins each line with ":LINE: ", and the user has written no file. */
static void tell_without_lines(const char *text)
{
	while (*text) {
		size_t n;

		text += strspn(text, ":0123456789");
		n = strcspn(text, "\n");
		fprintf(stderr, "vipctl:%.*s\n", (int)n, text);
		text += n + (text[n] != '\0');
	}
}

/* Returns the number of mistakes, and has told them. */
static size_t read_section(struct offered_list *to, const char *text)
{
	AUTO_FREE char *said = NULL;
	size_t n_said, n;
	FILE *f = xopen_memstream(&said, &n_said);

	n = offered_read(to,
		&(struct offered_file){.text = text, .path = "", .trusted = true, .remarks = f}, f);
	fclose(f);
	tell_without_lines(said);
	return n;
}

/* What the file is to say, read as vipd will read it. NULL: it has told what is wrong. */
static char *write_service(const struct service_options *s, const char *name)
{
	char *text = section_of(s, name);
	struct offered_list l = {0};
	size_t n = read_section(&l, text);

	if (n == 0 && s->check &&
		(strpbrk(s->check, "\r\n") || !l.list->check ||
			(*s->check == '/' && strcmp(l.list->check, s->check) != 0))) {
		fprintf(stderr, "vipctl: --check: a \";\" after a space, a line break or a space "
				"at an end is "
				"not possible here; put the command into a script\n");
		n++;
	}
	offered_done(&l);
	if (n == 0)
		return text;
	free(text);
	return NULL;
}

/* Tells of an error. Returns the exit status. */
static int tell(const char *path, int r)
{
	if (r < 0)
		fprintf(stderr, "vipctl: %s: %s%s\n", path, strerror(-r),
			r == -EACCES && geteuid() != 0 ? "; run vipctl with sudo" : "");
	return r < 0;
}

/* Returns the port on this node of the offer in a file, or 0. */
static uint16_t port_of(const char *path)
{
	AUTO_FREE char *text = file_content(path);
	struct offered its;

	return text && offer_parse(&(struct offer_settings){0}, text, &its) ? its.port : 0;
}

static bool is_meant(const struct service_options *s, const char *path)
{
	return !s->only_port || port_of(path) == s->only_port;
}

/* `verb` is "removes" or "replaces". */
static void tell_unit(const char *verb, const char *path)
{
	AUTO_FREE char *unit = unit_offer_owner(path);

	fprintf(stderr,
		"vipctl: warning: this %s the offer of unit %s, for port %u; a restart of that unit "
		"brings it back\n",
		verb, unit, port_of(path));
}

/* The files that offer the service on this node already. */
struct existing {
	struct offer_settings settings;
	struct offered service;
	char *path; /* where --keep writes */
	struct offer_files files;
	bool follows_dir; /* vipd reads the folder of --dir */
};

static void existing_done(struct existing *e)
{
	offer_settings_done(&e->settings);
	offer_files_done(&e->files);
	free(e->path);
}

/* False: it is not known where vipd has its files. */
static bool existing_find(struct existing *e, const struct options *o,
	const struct service_options *s, const char *name, const char *section)
{
	if (!offer_settings_read(&e->settings, o->socket))
		return false;
	e->follows_dir = strcmp(e->settings.offers_dir, s->dir) == 0;
	if (s->has_dir) {
		free(e->settings.offers_dir);
		e->settings.offers_dir = xstrdup(s->dir);
	}
	e->path = xasprintf("%s/%s.conf", e->settings.services_dir, name);
	if (offer_parse(&e->settings, section, &e->service))
		e->files = offer_files_find(&e->settings, &e->service, e->path);
	for (size_t i = e->files.n; i-- > 0;)
		if (e->files.list[i].author != OFFER_BY_PERSON && !is_meant(s, e->files.list[i].path)) {
			free(e->files.list[i].path);
			ARRAY_REMOVE(e->files.list, e->files.n, i);
		}
	return true;
}

/* NULL: none. */
static const char *existing_by(const struct existing *e, enum offer_author author)
{
	for (size_t i = 0; i < e->files.n; i++)
		if (e->files.list[i].author == author)
			return e->files.list[i].path;
	return NULL;
}

/* All of this author but `except`. Returns the exit status. */
static int existing_remove(const struct existing *e, enum offer_author author, const char *except)
{
	int status = 0;

	for (size_t i = 0; i < e->files.n; i++) {
		const char *path = e->files.list[i].path;
		int r;

		if (e->files.list[i].author != author || strcmp(path, except) == 0)
			continue;
		if (author == OFFER_BY_UNIT)
			tell_unit("removes", path);
		r = offer_file_remove(path, author == OFFER_BY_KEEP);
		status |= r != -ENOENT && tell(path, r);
	}
	return status;
}

static int tell_unknown_folder(void)
{
	fprintf(stderr, "vipctl: vipd does not answer, and its services_dir is not known; vipd "
			"--check-config says why\n");
	return 1;
}

/* Names the options of the offer in the file at `path` that `section` lacks. A value may have a password. */
static void tell_dropped(const char *vip, const char *path, const char *section)
{
	AUTO_FREE char *before = file_content(path);

	for (char *rest = before, *line; (line = strsep(&rest, "\n"));) {
		int n = (int)strcspn(line, " ");
		AUTO_FREE char *start = xasprintf("\n%.*s = ", n, line);

		for (int i = 0; i < n; i++)
			if (line[i] == '_')
				line[i] = '-';
		if (strncmp(line + n, " = ", 3) == 0 && !strstr(section, start))
			fprintf(stderr, "vipctl: warning: this removes --%.*s from %s\n", n, line, vip);
	}
}

static int keep(const struct options *o, const struct service_options *s, const char *name,
	const char *section)
{
	CLEANUP(existing_done) struct existing e = {0};
	AUTO_FREE char *text = offer_file_text(section), *vip = NULL, *before = NULL;
	const char *error = NULL, *by_hand;
	bool changed;

	if (!existing_find(&e, o, s, name, section))
		return tell_unknown_folder();
	if (!*e.settings.services_dir) {
		fprintf(stderr, "vipctl: --keep needs a services_dir, and vipd.conf sets it to "
				"nothing\n");
		return 1;
	}
	vip = offer_vip(&e.settings, &e.service, &error);
	if (!vip) {
		fprintf(stderr, "vipctl: %s: %s\n", s->vip, error);
		return 2;
	}
	by_hand = existing_by(&e, OFFER_BY_PERSON);
	if (by_hand) {
		fprintf(stderr,
			"vipctl: %s already has a file that was written or edited by hand: %s\n"
			"Nothing was changed. Edit that file, or remove it and run this again.\n",
			vip, by_hand);
		return 1;
	}
	if (e.files.n)
		tell_dropped(vip, e.files.list->path, section);
	before = file_content(e.path);
	changed = !before || strcmp(before, text) != 0;
	/* The new file comes first, so that the service has no gap. */
	if ((changed && tell(e.path, offer_file_write(e.path, text, true))) ||
		existing_remove(&e, OFFER_BY_KEEP, e.path) ||
		existing_remove(&e, OFFER_BY_OFFER, e.path) || existing_remove(&e, OFFER_BY_UNIT, ""))
		return 1;
	return offer_report(o, &(struct kept_offer){e.path, vip, &e.service, e.settings.address,
				       changed, s->check});
}

/* A person's offer for the port of a unit's takes the place of that. Otherwise any unit that stops would withdraw it.
 * But in the file of a unit that has ended, it would count as crashed or withdrawn. */
static void join_unit(const struct existing *e, char **path)
{
	for (const struct offer_file *f = e->files.list; f && f < e->files.list + e->files.n; f++) {
		AUTO_FREE char *unit = f->author == OFFER_BY_UNIT ? unit_offer_owner(f->path) : NULL;

		if (unit && port_of(f->path) == e->service.port &&
			!offer_unit_has_ended(unit, e->service.vip) && rename(*path, f->path) == 0) {
			tell_unit("replaces", f->path);
			free(*path);
			*path = xstrdup(f->path);
		}
	}
}

/* A unit must neither fail for a refusal, nor wait for a vipd that hangs. */
static int offer(const struct options *o, const struct service_options *s, const char *name,
	const char *section)
{
	CLEANUP(existing_done) struct existing e = {0};
	AUTO_FREE char *unit = offer_unit(), *vip = NULL;
	AUTO_FREE char *path = path_of(s, name, unit), *plain = path_of(s, name, NULL);
	const char *error = NULL, *kept;

	tell_dropped(s->vip, access(path, F_OK) == 0 ? path : plain, section);
	if (tell(path, offer_file_write(path, section, false)))
		return 1;
	if (unit)
		(void)offer_file_remove(plain, false);
	client_limit_wait(OFFER_WAIT_MS);
	if ((unit && access(o->socket, W_OK) < 0) || !existing_find(&e, o, s, name, section))
		return 0;
	kept = existing_by(&e, OFFER_BY_KEEP);
	if (kept)
		fprintf(stderr,
			"vipctl: warning: %s is also offered by --keep, in %s; both offers stay\n",
			s->vip, kept);
	if (!unit)
		join_unit(&e, &path);
	if (!unit && existing_remove(&e, OFFER_BY_UNIT, path))
		return 1;
	if (!e.settings.address.family || !e.follows_dir || !*e.service.vip)
		return 0;
	vip = offer_vip(&e.settings, &e.service, &error);
	if (vip)
		offer_warn(o, &(struct kept_offer){path, vip, &e.service, e.settings.address, .check = s->check});
	else
		fprintf(stderr, "vipctl: warning: %s: %s\n", e.service.vip, error);
	return 0;
}

/* If the unit stops because of a crash, this marks its offer instead of withdrawing it, and returns true. */
static bool keep_crashed(const struct service_options *s, const char *path, const char *unit)
{
	AUTO_FREE char *text = is_meant(s, path) ? file_content(path) : NULL, *marked = NULL;
	AUTO_FREE char *crashed = text ? offer_find_crash(unit) : NULL;

	if (!crashed)
		return false;
	marked = xasprintf("%s" UNIT_OFFER_CRASHED "%s\n", text, crashed);
	if (tell(path, offer_file_write(path, marked, false)))
		return false;
	fprintf(stderr,
		"vipctl: %s has crashed, so it stays listed as a backend of %s; to remove it, "
		"run: vipctl withdraw %s --port=%u\n",
		crashed, s->vip, s->vip, port_of(path));
	return true;
}

/* If a unit is stopped while it still starts, systemd sends its KillSignal to this command, and skips ExecStop. So the
 * signal is held back until offer() is done, and then does what `withdraw` would have done. */
static int offer_unless_stopped(const struct options *o, const struct service_options *s,
	const char *name, const char *section)
{
	AUTO_FREE char *unit = offer_unit(), *path = path_of(s, name, unit);
	sigset_t stops;
	int status;

	sigemptyset(&stops);
	if (unit) {
		sigaddset(&stops, SIGTERM);
		sigaddset(&stops, SIGINT);
		sigaddset(&stops, SIGQUIT);
	}
	sigprocmask(SIG_BLOCK, &stops, NULL);
	status = offer(o, s, name, section);
	if (status || sigtimedwait(&stops, NULL, &(struct timespec){0}) < 0 ||
		keep_crashed(s, path, unit))
		return status;
	fprintf(stderr, "vipctl: the unit is being stopped, so %s is not offered\n", s->vip);
	status = offer_file_remove(path, false);
	return status != -ENOENT && tell(path, status);
}

/* The ways to give curl or wget a login. */
static bool shows_login(const char *check)
{
	static const char *const patterns[] = {"/*curl* -u*", "/*curl* --user *", "/*-password[ =]*",
		"/*[Aa]uthorization:*", "/*://*:*@*"};

	for (size_t i = 0; check && i < ARRAY_SIZE(patterns); i++)
		if (fnmatch(patterns[i], check, 0) == 0)
			return true;
	return false;
}

int run_offer(const struct options *o, int argc, char **argv)
{
	struct service_options s;
	AUTO_FREE char *name = NULL, *text = NULL, *problem = NULL, *risk = NULL;
	int r = parse(&s, argc, argv);

	if (r)
		return r;
	name = name_of(&s);
	text = write_service(&s, name);
	if (!text)
		return 2;
	risk = command_risk(s.check);
	if (risk) {
		fprintf(stderr, "vipctl: --check %s; " COMMAND_RISK_FIX "\n", risk);
		return 2;
	}
	if (shows_login(s.check))
		fputs("vipctl: warning: --check: all users of this host can read a command's "
		      "arguments. Put the password into a file: --check='http:/PATH FILE', or curl -K FILE\n",
			stderr);
	problem = command_problem(s.check);
	if (problem) /* a unit must not fail for it */
		fprintf(stderr, "vipctl: %s--check: %s\n", s.keep ? "" : "warning: ", problem);
	if (s.keep)
		return problem ? 2 : keep(o, &s, name, text);
	return offer_unless_stopped(o, &s, name, text);
}

/* systemd sets this only for ExecStop= and ExecStopPost=. */
static bool is_unit_stopping(void)
{
	return getenv("SERVICE_RESULT") != NULL;
}

/* A unit's withdraw undoes the unit's offer, and must not take away what an operator wanted to keep. So the file of --keep
 * goes only if there was no other offer, and no unit is stopping. `withdrawn`: such an offer was removed already. */
static int withdraw_existing(
	const struct options *o, const struct existing *e, const char *vip, bool withdrawn, bool in_unit)
{
	const char *by_unit = existing_by(e, OFFER_BY_UNIT);
	const char *kept = existing_by(e, OFFER_BY_KEEP), *by_hand = existing_by(e, OFFER_BY_PERSON);
	int status = existing_remove(e, OFFER_BY_OFFER, "");

	withdrawn |= existing_by(e, OFFER_BY_OFFER) || (by_unit && !in_unit);
	if (!in_unit)
		status |= existing_remove(e, OFFER_BY_UNIT, "");
	else if (by_unit)
		fprintf(stderr, "vipctl: %s stays offered by another unit, in %s\n", vip, by_unit);
	if (kept && (withdrawn || by_unit || is_unit_stopping()))
		fprintf(stderr,
			"vipctl: %s stays offered by --keep, in %s; to remove that too, run: vipctl "
			"withdraw %s\n",
			vip, kept, vip);
	else if (kept && existing_remove(e, OFFER_BY_KEEP, ""))
		status = 1;
	else if (kept && !o->json)
		printf("Removed %s\n", kept);
	if (by_hand)
		fprintf(stderr,
			"vipctl: %s has a file that was written or edited by hand, so vipctl leaves "
			"it alone: %s\n",
			vip, by_hand);
	else if (!kept && !withdrawn && !by_unit)
		fprintf(stderr, "vipctl: %s is not offered by 'vipctl offer' on this node\n", vip);
	return status || (!kept && !withdrawn);
}

static int withdraw(
	const struct options *o, const struct service_options *s, const char *name, const char *path,
	bool in_unit)
{
	CLEANUP(existing_done) struct existing e = {0};
	AUTO_FREE char *section = NULL;
	AUTO_FREE char *what = xasprintf("%s%s%s", s->vip, s->port ? " --port=" : "", str_or(s->port, ""));
	int r = is_meant(s, path) ? offer_file_remove(path, false) : -ENOENT;

	if (r < 0 && r != -ENOENT)
		return tell(path, r);
	if (r == 0 && is_unit_stopping()) /* it must not wait for a vipd that hangs */
		return 0;
	section = section_of(s, name);
	if (!existing_find(&e, o, s, name, section))
		return r == 0 ? 0 : tell_unknown_folder();
	return withdraw_existing(o, &e, what, r == 0, in_unit);
}

/* Only the offer's file knows the port on this node. */
static struct offer_drain drain_offer(const struct options *o, const struct service_options *s,
	const char *name, const char *path, bool in_unit, unsigned long seconds)
{
	CLEANUP(existing_done) struct existing e = {0};
	AUTO_FREE char *text = is_meant(s, path) ? file_content(path) : NULL;
	AUTO_FREE char *section = section_of(s, name);
	struct offer_drain drain = {0};
	struct offered_list l = {0};

	if (!text && existing_find(&e, o, s, name, section)) {
		path = str_or(in_unit ? NULL : existing_by(&e, OFFER_BY_UNIT), existing_by(&e, OFFER_BY_KEEP));
		text = path ? file_content(path) : NULL;
	}
	if (text && read_section(&l, text) == 0 && l.n > 0)
		drain = offer_drain_begin(o->socket, l.list, seconds);
	offered_done(&l);
	return drain;
}

/* Takes --port for `withdraw`. False: it has told what is wrong. */
static bool take_only_port(struct service_options *s, const char *name)
{
	CLEANUP(offered_done) struct offered_list l = {0};
	AUTO_FREE char *section = section_of(s, name);

	if (read_section(&l, section) > 0 || !l.n)
		return false;
	s->only_port = l.list->port;
	return true;
}

int run_withdraw(const struct options *o, int argc, char **argv)
{
	struct service_options s;
	struct offer_drain drain = {0};
	AUTO_FREE char *name = NULL, *path = NULL, *unit = offer_unit();
	unsigned long seconds = 0;
	int r = parse(&s, argc, argv);

	if (r)
		return r;
	if (s.drain && !parse_time(s.drain, &seconds)) {
		fputs("vipctl withdraw: --drain is a time such as 30s or 5m\n", stderr);
		return 2;
	}
	name = name_of(&s);
	if (s.port && !take_only_port(&s, name))
		return 2;
	path = path_of(&s, name, unit);
	if (access(path, F_OK) < 0) { /* a person has replaced it, or an earlier release has written it */
		free(path);
		path = path_of(&s, name, NULL);
	}
	if (unit && is_unit_stopping() && keep_crashed(&s, path, unit))
		return 0;
	if (!is_unit_stopping())
		vip_clients_warn(o->socket, s.vip, s.protocol, !unit && !s.port);
	if (seconds)
		drain = drain_offer(o, &s, name, path, unit, seconds);
	r = withdraw(o, &s, name, path, unit);
	offer_drain_end(&drain);
	return r;
}
