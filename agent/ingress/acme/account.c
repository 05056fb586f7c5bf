/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/ingress/acme/account.h"

#include "agent/base/log.h"
#include "agent/base/state_file.h"

/* Certificates of vipd 0.1.0 count as those of the authority that was set when a later vipd first ran. */
static bool find_first_authority(struct account *a, const char *authority)
{
	static const struct state_format format = {.loss = "pools get no certificates"};
	AUTO_FREE char *path = xasprintf("%s/first-authority", a->folder);
	AUTO_CONTENT struct state_content c = {0};
	struct state_file *file = state_file_new(&format, path);
	bool known = state_file_read(file, &c), saved;

	if (known && (c.n != AUTHORITY_STRLEN - 1 || strspn(c.bytes, "0123456789abcdef") != c.n)) {
		state_file_set_aside(file);
		known = false;
	}
	memcpy(a->first_authority, known ? c.bytes : authority, AUTHORITY_STRLEN);
	if (!known)
		state_file_save(file, xstrdup(authority));
	saved = state_file_flush(file);
	state_file_free(file);
	return saved;
}

/* One key serves for the accounts at all authorities. The ACME client reads it from the disk. */
static bool find_account_key(struct account *a)
{
	static const struct state_format format = {
		.is_secret = true, .loss = "pools get no certificates"};
	AUTO_CONTENT struct state_content c = {0};
	struct state_file *file = state_file_new(&format, a->key_file);
	char *key;
	bool saved;

	if (state_file_read(file, &c) && !(a->thumbprint = certificate_thumbprint(c.bytes)))
		state_file_set_aside(file);
	if (!a->thumbprint && (key = certificate_new_account())) {
		a->thumbprint = certificate_thumbprint(key);
		state_file_save(file, key);
	}
	saved = state_file_flush(file);
	state_file_free(file);
	if (!a->thumbprint)
		log_error("ingress: cannot make a key for the account; pools get no certificates");
	return saved && a->thumbprint;
}

bool account_open(struct account *a, const char *state_dir, const char *authority)
{
	AUTO_FREE char *private = xasprintf("%s/acme/private", state_dir);
	int r;

	*a = (struct account){xasprintf("%s/acme", state_dir), xasprintf("%s/key.pem", private)};
	r = state_make_folder(a->folder, 0700);
	if (r == 0)
		r = state_make_folder(private, 0700);
	if (r < 0)
		log_error("ingress: %s: %s; pools get no certificates", a->folder, strerror(-r));
	return r == 0 && find_account_key(a) && find_first_authority(a, authority);
}

void account_done(struct account *a)
{
	free(a->folder);
	free(a->key_file);
	free(a->thumbprint);
}
