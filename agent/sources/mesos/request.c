/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * When a transfer ends, the request either goes on at the place of a redirect, or is done.
 *
 * A login is a second transfer beside it, so that one that hangs delays no request that has a token.
 */
#include "agent/sources/mesos/request.h"

#include <stdio.h>
#include <strings.h>

#include "agent/base/credentials.h"
#include "agent/base/http.h"
#include "agent/base/log.h"
#include "agent/base/sockaddr.h"
#include "agent/base/turn.h"
#include "agent/base/url.h"
#include "agent/sources/mesos/login.h"

static const struct {
	const char *path;
	const char *body; /* NULL: it is a GET */
	bool endless, marathon, bare;
} kinds[] = {
	[REQUEST_STATE] = {"/state"},
	[REQUEST_GET_STATE] = {"/api/v1", "{\"type\":\"GET_STATE\"}"},
	[REQUEST_SUBSCRIBE] = {"/api/v1", "{\"type\":\"SUBSCRIBE\"}", .endless = true},
	[REQUEST_HEALTH] = {"/health"},
	[REQUEST_LEADS] = {"/slaves?slave_id=none"},
	[REQUEST_TASKS] = {"/api/v1", "{\"type\":\"GET_TASKS\"}"},
	[REQUEST_TASKS_BARE] = {"/api/v1", "{\"type\":\"GET_TASKS\"}", .bare = true},
	[REQUEST_APPS] = {"/v2/apps?embed=apps.tasks&embed=apps.readiness&embed=apps.deployments",
		.marathon = true},
	[REQUEST_EVENTS] = {"/v2/events?event_type=event_stream_attached&event_type=api_post_event"
			    "&event_type=group_change_success&event_type=deployment_success"
			    "&event_type=health_status_changed_event&plan-format=light",
		.endless = true, .marathon = true},
};

/* A redirect leads from any master to the leader; a chain means that they disagree. */
#define MAX_REDIRECTS 3
/* s: a stream's connection to a host that is gone is noticed after about 25 s. */
#define KEEPALIVE_IDLE 10L
#define KEEPALIVE_INTERVAL 5L

/* Bytes of an answer, unpacked, after which the loop turns to others: about a millisecond. Curl
 * itself goes on for as long as its socket has something, which is for ever where the network is
 * fast. */
#define TURN_BYTES ((size_t)512 << 10)

#define LOGIN_FIX                                                                               \
	"check that login_endpoint in service_account_file answers, that DC/OS has the account's " \
	"public key, and the clocks on both sides"

struct requester {
	const char *fix; /* for the next done() */
	const struct config *config;
	struct request_handler handler;
	struct http_client http;
	sd_event_source *next_turn;
	size_t n_turn; /* bytes of this turn of the loop */
	/* the request under way */
	CURL *easy; /* NULL: none */
	enum request_kind kind;
	bool follow, waits;
	bool bare; /* credentials were kept back from a stranger */
	bool has_token;    /* of the service account */
	bool awaits_login; /* then `easy` is NULL */
	bool repeated;     /* after its token was refused */
	int n_redirects;
	char *base, *url;
	struct curl_slist *headers;
	char curl_error[CURL_ERROR_SIZE];
	/* the service account */
	struct login *login;
	CURL *login_easy; /* NULL: no login is under way */
	struct curl_slist *login_headers;
	char login_error[CURL_ERROR_SIZE];
};

/* --- where credentials may go ---------------------------------------------- */

static bool is_trusted(const struct requester *r, const char *url)
{
	if (url_same_origin(url, r->base))
		return true;
	for (char **m = kinds[r->kind].marathon ? r->config->marathon : r->config->masters; m && *m;
		m++)
		if (url_same_origin(url, *m))
			return true;
	return false;
}

/* --- one transfer ---------------------------------------------------------- */

static void add_header(struct requester *r, const char *line)
{
	struct curl_slist *longer = curl_slist_append(r->headers, line);

	if (!longer)
		abort(); /* out of memory */
	r->headers = longer;
}

static void end_transfer(struct requester *r)
{
	r->awaits_login = false;
	if (!r->easy)
		return;
	curl_multi_remove_handle(r->http.multi, r->easy);
	curl_easy_cleanup(r->easy);
	r->headers = http_headers_free(r->headers);
	r->easy = NULL;
	r->waits = false;
}

static size_t on_body(char *bytes, size_t size, size_t n, void *userdata)
{
	struct requester *r = userdata;
	long status = 0;

	curl_easy_getinfo(r->easy, CURLINFO_RESPONSE_CODE, &status);
	if (status != 200)
		return size * n; /* the body of an error page is of no interest */
	if (r->has_token)
		login_accepted(r->login);
	if (r->n_turn >= TURN_BYTES) {
		sd_event_source_set_enabled(r->next_turn, SD_EVENT_ONESHOT);
	} else if (r->handler.body(r->handler.userdata, bytes, size * n) != REQUEST_WAIT) {
		r->n_turn += size * n;
		return size * n;
	}
	r->waits = true;
	return CURL_WRITEFUNC_PAUSE;
}

static void set_method(struct requester *r)
{
	curl_easy_setopt(r->easy, CURLOPT_URL, r->url);
	if (kinds[r->kind].body) {
		curl_easy_setopt(r->easy, CURLOPT_POST, 1L);
		curl_easy_setopt(r->easy, CURLOPT_POSTFIELDS, kinds[r->kind].body);
		add_header(r, "Content-Type: application/json");
	}
	add_header(r, r->kind == REQUEST_EVENTS ? "Accept: text/event-stream"
						: "Accept: application/json");
	curl_easy_setopt(r->easy, CURLOPT_HTTPHEADER, r->headers);
	/* A compressed stream would hold events back until a block is full. */
	if (!kinds[r->kind].endless)
		curl_easy_setopt(r->easy, CURLOPT_ACCEPT_ENCODING, "gzip");
}

static void set_times(struct requester *r)
{
	const struct config *c = r->config;

	if (!kinds[r->kind].endless) {
		curl_easy_setopt(
			r->easy, CURLOPT_TIMEOUT_MS, (long)(c->request_timeout / NSEC_PER_MSEC));
		return;
	}
	curl_easy_setopt(r->easy, CURLOPT_TCP_KEEPALIVE, 1L);
	curl_easy_setopt(r->easy, CURLOPT_TCP_KEEPIDLE, KEEPALIVE_IDLE);
	curl_easy_setopt(r->easy, CURLOPT_TCP_KEEPINTVL, KEEPALIVE_INTERVAL);
}

/* A file with a token or a password for this kind of server comes first. */
static bool uses_account(const struct requester *r)
{
	const struct config *c = r->config;

	if (kinds[r->kind].bare)
		return false;
	if (kinds[r->kind].marathon)
		return *c->service_account_file && !*c->marathon_token_file &&
		       !*c->marathon_basic_file;
	return *c->service_account_file && !*c->auth_token_file && !*c->auth_basic_file;
}

/* NULL, or why there is none (caller frees). */
static char *set_token(struct requester *r)
{
	r->bare = !is_trusted(r, r->url);
	if (r->bare)
		return NULL;
	if (!login_line(r->login))
		return xstrdup(login_error(r->login));
	add_header(r, login_line(r->login));
	r->has_token = true;
	return NULL;
}

/* NULL, or why there are no credentials although there should be (caller frees). */
static char *set_credentials(struct requester *r)
{
	const struct config *c = r->config;
	bool marathon = kinds[r->kind].marathon;
	char *line = NULL, *error = NULL;

	r->bare = r->has_token = false;
	if (kinds[r->kind].bare)
		return NULL;
	if (uses_account(r))
		return set_token(r);
	if (credentials_read(marathon ? c->marathon_token_file : c->auth_token_file,
		    marathon ? c->marathon_basic_file : c->auth_basic_file, &line, &error) < 0)
		return error;
	if (!line)
		return NULL;
	if (is_trusted(r, r->url))
		add_header(r, line);
	else
		r->bare = true;
	credentials_wipe(line);
	free(line);
	return NULL;
}

static void done(struct requester *r, enum request_outcome outcome, const char *reason);

static curl_socket_t on_open_socket(
	void *userdata, curlsocktype purpose, struct curl_sockaddr *address)
{
	struct requester *r = userdata;
	struct ip_addr ip = sockaddr_address(&address->addr);

	if (ip.family && r->handler.connecting && !r->handler.connecting(r->handler.userdata, &ip))
		return CURL_SOCKET_BAD;
	return socket(address->family, address->socktype | SOCK_CLOEXEC, address->protocol);
}

/* What requests and logins have in common. `error` gets curl's words. */
static CURL *new_transfer(struct requester *r, char error[static CURL_ERROR_SIZE])
{
	const struct config *c = r->config;
	const struct http_tls tls = {c->tls_ca, c->tls_cert, c->tls_key, c->tls_verify};
	CURL *easy = http_transfer_new(&tls, c->connect_timeout, error);

	curl_easy_setopt(easy, CURLOPT_WRITEDATA, r);
	curl_easy_setopt(easy, CURLOPT_OPENSOCKETFUNCTION, on_open_socket);
	curl_easy_setopt(easy, CURLOPT_OPENSOCKETDATA, r);
	return easy;
}

static size_t on_login_body(char *bytes, size_t size, size_t n, void *userdata)
{
	struct requester *r = userdata;
	long status = 0;

	curl_easy_getinfo(r->login_easy, CURLINFO_RESPONSE_CODE, &status);
	return status != 200 || login_take(r->login, bytes, size * n) ? size * n : 0;
}

static void log_in_if_due(struct requester *r)
{
	const struct login_request *request;

	if (r->login_easy || !login_begin(r->login, r->config->service_account_file, &request))
		return;
	r->login_easy = new_transfer(r, r->login_error);
	curl_easy_setopt(r->login_easy, CURLOPT_URL, request->url);
	curl_easy_setopt(r->login_easy, CURLOPT_POSTFIELDS, request->body);
	curl_easy_setopt(r->login_easy, CURLOPT_HTTPHEADER, r->login_headers);
	curl_easy_setopt(r->login_easy, CURLOPT_WRITEFUNCTION, on_login_body);
	curl_easy_setopt(r->login_easy, CURLOPT_TIMEOUT_MS,
		(long)(r->config->request_timeout / NSEC_PER_MSEC));
	curl_multi_add_handle(r->http.multi, r->login_easy);
}

static void end_login(struct requester *r)
{
	if (!r->login_easy)
		return;
	curl_multi_remove_handle(r->http.multi, r->login_easy);
	curl_easy_cleanup(r->login_easy);
	r->login_easy = NULL;
}

/* Sends the request to r->url, now or after a login. */
static void begin_transfer(struct requester *r)
{
	AUTO_FREE char *error = NULL;

	if (uses_account(r))
		log_in_if_due(r);
	r->awaits_login = uses_account(r) && r->login_easy && !login_is_valid(r->login);
	if (r->awaits_login)
		return;
	r->easy = new_transfer(r, r->curl_error);
	error = set_credentials(r);
	set_method(r);
	set_times(r);
	curl_easy_setopt(r->easy, CURLOPT_WRITEFUNCTION, on_body);
	r->fix = error && uses_account(r) ? LOGIN_FIX : NULL;
	if (error)
		done(r, REQUEST_FAILED, error);
	else
		curl_multi_add_handle(r->http.multi, r->easy);
}

/* --- the end of a transfer ------------------------------------------------- */

static void done(struct requester *r, enum request_outcome outcome, const char *reason)
{
	AUTO_FREE char *url = xstrdup(r->url);
	AUTO_FREE char *text = reason ? xstrdup(reason) : NULL;
	struct request_end end = {.outcome = outcome, .reason = text, .url = url, .fix = STEAL(r->fix)};
	long status = 0;

	if (r->easy)
		curl_easy_getinfo(r->easy, CURLINFO_RESPONSE_CODE, &status);
	end.refused = status == 401 || status == 403;
	end.answered = status > 0;
	end_transfer(r);
	r->handler.done(r->handler.userdata, &end);
}

/* Follows if that may be, else NULL is returned or why not (static text). */
static const char *follow(struct requester *r, const char *location)
{
	if (r->n_redirects++ == MAX_REDIRECTS)
		return "redirected too often: the masters do not agree on a leader";
	free(r->url);
	r->url = xstrdup(location);
	end_transfer(r);
	begin_transfer(r);
	return NULL;
}

static void fail_with_status(struct requester *r, long status)
{
	bool refused = r->bare && (status == 401 || status == 403);
	AUTO_FREE char *reason =
		refused ? xasprintf("HTTP status %ld: no credentials were sent, because `%s` does "
				    "not have the URL of the redirect",
				  status, kinds[r->kind].marathon ? "marathon" : "masters")
			: http_explain_status(status);

	if (refused)
		r->fix = "masters redirect to the name or address in their --hostname: write exactly these "
			 "into `masters`, then: systemctl reload vipd";
	else if (status == 401 || status == 403)
		r->fix = "give vipd credentials that the master accepts (vipd.conf(5), \"Where the tasks "
			 "come from\"), then: systemctl reload vipd";
	done(r, status == 503 ? REQUEST_ELSEWHERE : REQUEST_FAILED, reason);
}

/* Logs in and asks again, once. False: it has not dealt with the answer. */
static bool take_refused_token(struct requester *r)
{
	login_refused(r->login);
	if (!r->repeated && uses_account(r))
		log_in_if_due(r);
	if (!r->repeated && r->login_easy) {
		end_transfer(r);
		r->repeated = r->awaits_login = true;
		return true;
	}
	if (!login_error(r->login))
		return false;
	r->fix = LOGIN_FIX;
	done(r, REQUEST_FAILED, login_error(r->login));
	return true;
}

static bool is_of_tls(CURLcode code)
{
	return code == CURLE_SSL_CONNECT_ERROR || code == CURLE_PEER_FAILED_VERIFICATION ||
	       code == CURLE_SSL_CERTPROBLEM || code == CURLE_SSL_CACERT_BADFILE;
}

static void take_answer(struct requester *r, CURLcode code)
{
	AUTO_FREE char *location = NULL;
	const char *error;
	char *found = NULL;
	long status = 0;

	curl_easy_getinfo(r->easy, CURLINFO_RESPONSE_CODE, &status);
	curl_easy_getinfo(r->easy, CURLINFO_REDIRECT_URL, &found);
	if (code != CURLE_OK) {
		r->fix = is_of_tls(code) ? "check the certificates (vipd.conf(5)) and the clocks on both sides"
					 : NULL;
		done(r, REQUEST_FAILED, *r->curl_error ? r->curl_error : curl_easy_strerror(code));
		return;
	}
	if (status == 200) {
		done(r, REQUEST_WHOLE, NULL);
		return;
	}
	if (status == 401 && r->has_token && take_refused_token(r))
		return;
	if (!found) {
		fail_with_status(r, status);
		return;
	}
	location = xstrdup(found);
	error = r->follow ? follow(r, location) : "it is not the leader";
	if (error)
		done(r, r->follow ? REQUEST_FAILED : REQUEST_ELSEWHERE, error);
}

static void take_login(struct requester *r, CURLcode code)
{
	const char *failure = *r->login_error ? r->login_error : curl_easy_strerror(code);
	long status = 0;

	curl_easy_getinfo(r->login_easy, CURLINFO_RESPONSE_CODE, &status);
	end_login(r);
	if (code == CURLE_WRITE_ERROR)
		failure = "the answer is too long";
	login_end(r->login, status, code == CURLE_OK ? NULL : failure);
	if (r->awaits_login)
		begin_transfer(r);
}

static void on_ended(void *userdata, CURL *easy, CURLcode code)
{
	struct requester *r = userdata;

	if (easy == r->easy)
		take_answer(r, code);
	else if (easy == r->login_easy)
		take_login(r, code);
}

static void on_turn(void *userdata)
{
	struct requester *r = userdata;

	r->n_turn = 0;
}

/* --- for the feed ---------------------------------------------------------- */

/* Takes `url` over. */
static void begin(struct requester *r, const char *base, char *url, enum request_kind kind,
	bool follow_redirects)
{
	r->kind = kind;
	r->follow = follow_redirects;
	r->n_redirects = 0;
	r->repeated = false;
	free(r->base);
	free(r->url);
	r->base = xstrdup(base);
	r->url = url;
	begin_transfer(r);
}

void request_begin(
	struct requester *r, const char *base, enum request_kind kind, bool follow_redirects)
{
	begin(r, base, xasprintf("%s%s", base, kinds[kind].path), kind, follow_redirects);
}

/* A redirect names the same endpoint, perhaps below /master, where all others are as well. */
void request_begin_beside(struct requester *r, const struct requester *other, enum request_kind kind)
{
	const char *path = kinds[other->kind].path;
	const size_t n = strlen(other->url), n_path = strlen(path);

	if (n > n_path && strcmp(other->url + n - n_path, path) == 0)
		begin(r, other->base,
			xasprintf("%.*s%s", (int)(n - n_path), other->url, kinds[kind].path), kind,
			false);
	else
		request_begin(r, other->base, kind, false);
}

bool request_is_at(const struct requester *r, const char *url)
{
	return url_same_origin(r->url, url);
}

void request_drop(struct requester *r)
{
	end_transfer(r);
}

const char *request_url(const struct requester *r)
{
	return r->url;
}

void request_resume(struct requester *r)
{
	if (!r->easy || !r->waits)
		return;
	r->waits = false;
	r->n_turn = 0;
	curl_easy_pause(r->easy, CURLPAUSE_CONT);
	http_client_reap(&r->http);
}

static int on_next_turn(sd_event_source *s, int fd, uint32_t events, void *userdata)
{
	request_resume(userdata);
	return 0;
}

int requester_new(sd_event *loop, const struct config *config,
	const struct request_handler *handler, struct requester **ret)
{
	struct requester *r = xcalloc(1, sizeof(*r));
	int x;

	r->config = config;
	r->handler = *handler;
	http_client_init(&r->http, loop, &(struct http_handler){on_ended, on_turn, r});
	r->login = login_new();
	r->login_headers = curl_slist_append(NULL, "Content-Type: application/json");
	if (!r->login_headers)
		abort(); /* out of memory */
	x = turn_new(loop, &r->next_turn, on_next_turn, r);
	if (x < 0) {
		requester_free(r);
		return x;
	}
	*ret = r;
	return 0;
}

struct requester *requester_free(struct requester *r)
{
	if (!r)
		return NULL;
	end_transfer(r);
	end_login(r);
	http_client_done(&r->http);
	curl_slist_free_all(r->login_headers);
	login_free(r->login);
	sd_event_source_disable_unref(r->next_turn);
	free(r->base);
	free(r->url);
	free(r);
	return NULL;
}
