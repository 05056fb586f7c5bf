/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * This module finds and writes this node's service files for `vipctl offer` and `withdraw`, and
 * tells who wrote each. A file from `offer --keep` begins with a checksum of its text, so an
 * edited file counts as written by a person.
 */
#include "agent/sources/services/service.h"

/* These settings come from the running vipd, or else from its configuration. */
struct offer_settings {
	char *services_dir, *offers_dir, *zone;
	/* This is the node's address, or AF_UNSPEC if vipd does not answer. */
	struct ip_addr address;
};
/* Returns false if vipd does not answer and its configuration cannot be read either. */
bool offer_settings_read(struct offer_settings *ret, const char *socket);
void offer_settings_done(struct offer_settings *s);

/* Parses the first service in a file's text, except for its health check. Returns false if there
 * is no service. */
bool offer_parse(const struct offer_settings *s, const char *text, struct offered *ret);
/* Returns the service's VIP in its standard form, such as "web.vip.internal:8080" or
 * "10.200.0.1:80". The caller frees it. On failure it returns NULL, and *ret_error says why. */
char *offer_vip(const struct offer_settings *s, const struct offered *o, const char **ret_error);

enum offer_author {
	OFFER_BY_PERSON,
	OFFER_BY_KEEP,
	OFFER_BY_OFFER, /* `vipctl offer` wrote the file without --keep. */
	/* A systemd unit ran `vipctl offer` without --keep. The file is named NAME@UNIT.conf. */
	OFFER_BY_UNIT,
};

struct offer_files {
	size_t n;
	struct offer_file {
		char *path;
		enum offer_author author;
	} *list;
};
/* Returns the files that offer the same VIP, protocol and address as `like`. The file at `path`
 * is included whatever it contains. */
struct offer_files offer_files_find(
	const struct offer_settings *s, const struct offered *like, const char *path);
void offer_files_done(struct offer_files *f);

/* Returns the systemd unit that runs this command, such as "app@8080", or NULL. The caller frees
 * the name. */
char *offer_unit(void);

/* Returns the whole text of a file for --keep: a head with the checksum, then `section`. The caller
 * frees it. */
char *offer_file_text(const char *section);
/* offer_file_write() replaces the file atomically, and creates a missing folder. With `sync`,
 * both functions wait until the change is on the disk. They return 0 or a negative errno. */
[[nodiscard]] int offer_file_write(const char *path, const char *text, bool sync);
[[nodiscard]] int offer_file_remove(const char *path, bool sync);
