/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/sources/mesos/login.h"

#include <sodium.h>

#include "agent/base/credentials.h"
#include "agent/base/http.h"
#include "agent/base/log.h"

/* After a login the next one waits 1, 2, 4, ... 32 s, until one gives a token that a server accepts. */
#define PAUSE_MIN NSEC_PER_SEC
#define PAUSE_MAX (32 * NSEC_PER_SEC)
/* The longest lifetime, in seconds, that vipd assumes for a token. Tokens of DC/OS last five days. */
#define LIFETIME_MAX ((int64_t)30 * 86400)
/* The lifetime, in seconds, that vipd assumes for a token that has no expiry time, or has already expired by this
 * node's clock. */
#define LIFETIME_UNKNOWN 3600

struct login {
	/* A hash of the service account's file, to notice when that changes. */
	uint8_t digest[crypto_generichash_BYTES];
	/* The Authorization header with the token; NULL without a token. */
	char *line;
	nsec_t renew_at, valid_until;
	nsec_t pause, pause_until;
	char *error;
	/* The request of the login that is under way, and its answer so far. */
	struct login_request request;
	size_t n_answer;
	char answer[CREDENTIALS_MAX];
};

static int64_t wall(void)
{
	return (int64_t)(wall_us() / 1000000);
}

/* Replaces the Authorization header, and wipes the old token from memory. Takes ownership of `line`. */
static void set_line(struct login *l, char *line)
{
	credentials_wipe(l->line);
	free(l->line);
	l->line = line;
}

static void set_error(struct login *l, char *error)
{
	free(l->error);
	l->error = error;
}

/* Drops the token and allows a login at once if `account`, the text of the service account's file, has changed. */
static void note_account(struct login *l, const char *account)
{
	uint8_t digest[sizeof(l->digest)];

	crypto_generichash(
		digest, sizeof(digest), (const uint8_t *)account, strlen(account), NULL, 0);
	if (memcmp(digest, l->digest, sizeof(digest)) == 0)
		return;
	memcpy(l->digest, digest, sizeof(digest));
	set_line(l, NULL);
	l->renew_at = l->valid_until = l->pause = l->pause_until = 0;
}

bool login_begin(struct login *l, const char *path, const struct login_request **ret)
{
	char account[CREDENTIALS_FILE_MAX] = "";
	const char *error = credentials_file(path, account, sizeof(account));
	bool due;

	note_account(l, error ? "" : account);
	due = now_ns() >= l->renew_at && now_ns() >= l->pause_until;
	if (due && !error)
		error = service_account_sign(account, wall(), &l->request);
	sodium_memzero(account, sizeof(account));
	if (error)
		set_error(l, xasprintf("%s: %s", path, error));
	*ret = &l->request;
	return due && !error;
}

bool login_take(struct login *l, const char *bytes, size_t n)
{
	if (n >= sizeof(l->answer) - l->n_answer)
		return false;
	memcpy(l->answer + l->n_answer, bytes, n);
	l->n_answer += n;
	return true;
}

/* Takes the token from the login's answer, and schedules its renewal for half of its lifetime. Returns false if the
 * answer has no token. */
static bool take_token(struct login *l)
{
	int64_t end = 0, seconds;
	AUTO_FREE char *token = service_account_token(l->answer, &end);

	if (!token)
		return false;
	seconds = end > wall() ? end - wall() : LIFETIME_UNKNOWN;
	seconds = seconds < LIFETIME_MAX ? seconds : LIFETIME_MAX;
	l->renew_at = now_ns() + (nsec_t)seconds * NSEC_PER_SEC / 2;
	l->valid_until = now_ns() + (nsec_t)seconds * NSEC_PER_SEC;
	set_line(l, xasprintf("Authorization: token=%s", token));
	credentials_wipe(token);
	if (l->error)
		log_notice("login: %s accepts the service account now", l->request.url);
	set_error(l, NULL);
	return true;
}

/* Records a failed login. It is logged here only while the old token is valid. Otherwise the request that needs the
 * token fails, and its caller logs that. */
static void fail(struct login *l, const char *reason)
{
	char *error = xasprintf("login at %s: %s", l->request.url, reason);

	if (!l->error && login_is_valid(l))
		log_warning("%s; trying again, and using the old token, which ends in %.1f hours",
			error, (double)(l->valid_until - now_ns()) / (double)NSEC_PER_SEC / 3600);
	set_error(l, error);
}

void login_end(struct login *l, long status, const char *failure)
{
	AUTO_FREE char *refusal =
		status == 401 ? xstrdup("HTTP status 401; check the service account's uid and key, "
					"and the clock")
			      : http_explain_status(status);

	if (failure || status != 200)
		fail(l, str_or(failure, refusal));
	else if (!take_token(l))
		fail(l, "the answer has no token");
	if (l->pause == 0)
		l->pause = PAUSE_MIN;
	else
		l->pause = l->pause < PAUSE_MAX ? 2 * l->pause : PAUSE_MAX;
	l->pause_until = now_ns() + l->pause;
	login_request_done(&l->request);
	sodium_memzero(l->answer, sizeof(l->answer));
	l->n_answer = 0;
}

const char *login_line(const struct login *l)
{
	return l->line;
}

const char *login_error(const struct login *l)
{
	return l->error;
}

bool login_is_valid(const struct login *l)
{
	return now_ns() < l->valid_until;
}

void login_accepted(struct login *l)
{
	if (!l->error)
		l->pause = 0;
}

/* Makes a new login due. The refused token is kept meanwhile, because other servers may accept it. */
void login_refused(struct login *l)
{
	l->renew_at = l->valid_until = 0;
}

struct login *login_new(void)
{
	return xcalloc(1, sizeof(struct login));
}

struct login *login_free(struct login *l)
{
	if (!l)
		return NULL;
	set_line(l, NULL);
	set_error(l, NULL);
	login_request_done(&l->request);
	sodium_memzero(l, sizeof(*l));
	free(l);
	return NULL;
}
