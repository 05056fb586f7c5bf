/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "tools/vipctl/doctor/probe.h"

#include <arpa/inet.h>
#include <arpa/nameser.h>
#include <curl/curl.h>
#include <errno.h>
#include <netdb.h>
#include <netinet/in.h>
#include <poll.h>
#include <resolv.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <time.h>
#include <unistd.h>

#include "agent/base/sockaddr.h"
#include "agent/base/util.h"
#include "gossip/gossip.h"
#include "ipvs/netns.h"
#include "tools/vipctl/answer.h"
#include "tools/vipload/hostport.h"

/* For name servers, which are on this host or near it. */
#define PATIENCE_MS 1000
#define ROUND_TRIP_MS ((long)(GOSSIP_ANSWER_TIME / NSEC_PER_MSEC))
/* A silent port gets further calls, so that loss does not look like a filter. The kernel repeats each after a second. With 15 %
 * loss in each direction, all of them fail less than once in 100,000 times. */
#define CALLS 5
#define CALL_EVERY_MS 200
#define POLL_MS 10
#define DNS_PORT 53

/* --- ports ------------------------------------------------------------------------ */

static enum dial result(int error)
{
	switch (error) {
	case 0:
		return DIAL_OPEN;
	case ECONNREFUSED:
		return DIAL_REFUSED;
	case ETIMEDOUT:
		return DIAL_SILENT;
	default:
		return DIAL_UNREACHABLE;
	}
}

static void choose_source(int fd, const struct ip_addr *source)
{
	struct sockaddr_storage ss;
	socklen_t len = sockaddr_make(source, 0, &ss);

	(void)bind(fd, (struct sockaddr *)&ss, len);
}

/* A connection under way, or -1 if it has ended already. */
static int dial(struct peer *p)
{
	struct sockaddr_storage ss;
	socklen_t len = sockaddr_make(&p->address, p->port, &ss);
	int fd = socket(p->address.family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
	int error = 0;

	if (fd >= 0 && p->source.family)
		choose_source(fd, &p->source);
	if (fd < 0 || connect(fd, (struct sockaddr *)&ss, len) < 0)
		error = errno;
	if (error == EINPROGRESS)
		return fd;
	p->dial = result(error);
	if (fd >= 0)
		close(fd);
	return -1;
}

static void hear(struct peer *p, struct pollfd *pfd)
{
	if (p->dial == DIAL_SILENT)
		p->dial = result(socket_error(pfd->fd));
	close(pfd->fd);
	pfd->fd = -1;
}

static int64_t now_ms(void)
{
	return (int64_t)(now_ns() / NSEC_PER_MSEC);
}

static bool is_any_silent(const struct peer *peers, size_t n)
{
	for (size_t i = 0; i < n; i++)
		if (peers[i].dial == DIAL_SILENT)
			return true;
	return false;
}

/* fds[i] is a call to peers[i % n]. */
static void hear_until(int64_t end, struct peer *peers, size_t n, struct pollfd *fds, size_t n_fds)
{
	int64_t left;

	while (is_any_silent(peers, n) && (left = end - now_ms()) > 0 &&
		poll(fds, n_fds, (int)left) > 0)
		for (size_t i = 0; i < n_fds; i++)
			if (fds[i].revents)
				hear(&peers[i % n], &fds[i]);
}

void probe_dial(struct peer *peers, size_t n)
{
	AUTO_FREE struct pollfd *fds = xcalloc(CALLS * n + 1, sizeof(*fds));
	const int64_t begun = now_ms();
	size_t n_fds = 0;

	for (size_t i = 0; i < n; i++)
		peers[i].dial = DIAL_SILENT;
	for (int64_t call = 1; call <= CALLS; call++) {
		for (size_t i = 0; i < n; i++)
			fds[n_fds++] = (struct pollfd){
				peers[i].dial == DIAL_SILENT ? dial(&peers[i]) : -1, POLLOUT};
		hear_until(begun + (call < CALLS ? call * CALL_EVERY_MS : ROUND_TRIP_MS), peers, n,
			fds, n_fds);
	}
	for (size_t i = 0; i < n_fds; i++)
		if (fds[i].fd >= 0)
			close(fds[i].fd);
}

/* --- masters ------------------------------------------------------------------------ */

struct date {
	bool known;
	double ahead; /* our clock's */
};

static size_t on_header(char *bytes, size_t size, size_t n, void *userdata)
{
	struct date *d = userdata;
	char line[128];
	struct timespec now;
	time_t then;

	snprintf(line, sizeof(line), "%.*s", (int)(size * n), bytes);
	if (strncasecmp(line, "Date:", 5) != 0 || (then = curl_getdate(line + 5, NULL)) < 0)
		return size * n;
	clock_gettime(CLOCK_REALTIME, &now);
	d->known = true;
	d->ahead = (double)(now.tv_sec - then) + (double)now.tv_nsec / 1e9;
	return size * n;
}

static size_t on_body(char *bytes, size_t size, size_t n, void *userdata)
{
	return size * n;
}

/* No secret is sent, and nothing but the answer's time is believed: so certificates, which a wrong
 * clock makes look invalid, are not looked at. */
static CURL *prepare(struct date *date, const char *url)
{
	const long n_to_connect = strncasecmp(url, "https:", 6) == 0 ? 3 : 1; /* round trips */
	CURL *easy = curl_easy_init();

	if (!easy)
		abort();
	curl_easy_setopt(easy, CURLOPT_URL, url);
	curl_easy_setopt(easy, CURLOPT_NOPROXY, "*");
	curl_easy_setopt(easy, CURLOPT_SSL_VERIFYPEER, 0L);
	curl_easy_setopt(easy, CURLOPT_SSL_VERIFYHOST, 0L);
	curl_easy_setopt(easy, CURLOPT_HEADERFUNCTION, on_header);
	curl_easy_setopt(easy, CURLOPT_HEADERDATA, date);
	curl_easy_setopt(easy, CURLOPT_WRITEFUNCTION, on_body);
	curl_easy_setopt(easy, CURLOPT_CONNECTTIMEOUT_MS, n_to_connect * ROUND_TRIP_MS);
	curl_easy_setopt(easy, CURLOPT_TIMEOUT_MS, (n_to_connect + 1) * ROUND_TRIP_MS);
	return easy;
}

/* One question under way. */
struct question {
	struct master *master;
	char *url;
	struct date date;
	CURL *easy;
};

static void begin(CURLM *multi, struct question *q, struct master *m)
{
	q->master = m;
	q->url = xasprintf("%s/health", m->url);
	q->easy = prepare(&q->date, q->url);
	curl_easy_setopt(q->easy, CURLOPT_PRIVATE, q);
	curl_multi_add_handle(multi, q->easy);
}

static void hear_answers(CURLM *multi)
{
	struct question *q;
	CURLMsg *message;
	int left;

	while ((message = curl_multi_info_read(multi, &left))) {
		if (message->msg != CURLMSG_DONE)
			continue;
		curl_easy_getinfo(message->easy_handle, CURLINFO_PRIVATE, &q);
		if (message->data.result != CURLE_OK)
			q->master->problem = xasprintf(
				"%s: %s", q->url, curl_easy_strerror(message->data.result));
		q->master->dated = q->date.known;
		q->master->ahead = q->date.ahead;
	}
}

static void end(CURLM *multi, struct question *q)
{
	curl_multi_remove_handle(multi, q->easy);
	curl_easy_cleanup(q->easy);
	free(q->url);
}

/* Each ends by its own time-out, so all do. */
void probe_masters(struct master *masters, size_t n)
{
	struct question *questions = calloc(n + 1, sizeof(*questions));
	CURLM *multi = curl_multi_init();
	int n_running = 0;

	if (!questions || !multi)
		abort();
	for (size_t i = 0; i < n; i++)
		begin(multi, &questions[i], &masters[i]);
	do {
		curl_multi_perform(multi, &n_running);
		hear_answers(multi);
	} while (n_running && curl_multi_poll(multi, NULL, 0, PATIENCE_MS, NULL) == CURLM_OK);
	for (size_t i = 0; i < n; i++)
		end(multi, &questions[i]);
	curl_multi_cleanup(multi);
	free(questions);
}

/* --- names ------------------------------------------------------------------------------ */

static ns_type record_type(const struct name_facts *name)
{
	return strchr(name->address, ':') ? ns_t_aaaa : ns_t_a;
}

static enum name_reply read_reply(
	const uint8_t *message, size_t n, const struct name_facts *name, char got[static IP_ADDR_STRLEN])
{
	struct ip_addr a;
	enum name_reply reply =
		name_reply_parse(message, n, record_type(name) == ns_t_a ? AF_INET : AF_INET6, &a);

	*got = '\0';
	if (reply == REPLY_ADDRESS)
		ip_addr_format(&a, got);
	return reply;
}

static enum name_answer judge_reply(const uint8_t *message, int n, struct name_facts *name)
{
	char got[IP_ADDR_STRLEN];
	enum name_reply reply = read_reply(message, (size_t)n, name, got);

	if (reply != REPLY_ADDRESS)
		return reply == REPLY_DENIAL ? NAME_UNKNOWN : NAME_REFUSED;
	if (strcmp(got, name->address) == 0)
		return NAME_RIGHT;
	free(name->got);
	name->got = xstrdup(got);
	return NAME_WRONG;
}

static enum name_answer query(struct __res_state *resolver, struct name_facts *name)
{
	uint8_t reply[NS_PACKETSZ];
	int n;

	resolver->retrans = PATIENCE_MS / 1000;
	resolver->retry = 1;
	n = res_nquery(resolver, name->name, ns_c_in, record_type(name), reply, sizeof(reply));
	if (n > 0)
		return judge_reply(reply, n, name);
	switch (resolver->res_h_errno) {
	case HOST_NOT_FOUND:
	case NO_DATA:
		return NAME_UNKNOWN;
	case NO_RECOVERY:
		return NAME_REFUSED;
	default:
		return NAME_SILENT;
	}
}

/* Has the resolver ask only this server. */
static bool aim(struct __res_state *resolver, const char *server)
{
	struct hostport hp;

	if (hostport_parse(server, &hp) < 0) {
		if (hostport_parse_address(server, &hp) < 0)
			return false;
		((struct sockaddr_in *)&hp.addr)->sin_port = htons(DNS_PORT);
	}
	if (hp.addr.ss_family != AF_INET)
		return false; /* glibc keeps those of IPv6 where only it may reach */
	memcpy(&resolver->nsaddr_list[0], &hp.addr, sizeof(struct sockaddr_in));
	resolver->nscount = 1;
	return true;
}

enum name_answer probe_as_program(struct name_facts *name, int wait_ms)
{
	/* glibc goes on using these if the answer is late. */
	static struct addrinfo hints;
	static char asked[NS_MAXDNAME];
	static struct gaicb request = {.ar_name = asked, .ar_request = &hints};
	char text[IP_ADDR_STRLEN];
	struct ip_addr a;

	if (gai_error(&request) == EAI_INPROGRESS)
		return NAME_SILENT;
	snprintf(asked, sizeof(asked), "%s", name->name);
	hints.ai_family = strchr(name->address, ':') ? AF_INET6 : AF_INET;
	if (getaddrinfo_a(GAI_NOWAIT, (struct gaicb *[]){&request}, 1, NULL) != 0)
		return NAME_NOT_ASKED;
	for (int ms = 0; gai_error(&request) == EAI_INPROGRESS; ms += POLL_MS) {
		if (ms >= wait_ms)
			return NAME_SILENT;
		usleep(POLL_MS * 1000);
	}
	if (gai_error(&request) != 0)
		return gai_error(&request) == EAI_AGAIN ? NAME_REFUSED : NAME_UNKNOWN;
	a = sockaddr_pick(request.ar_result);
	freeaddrinfo(request.ar_result);
	if (strcmp(ip_addr_format(&a, text), name->address) == 0)
		return NAME_RIGHT;
	free(name->got);
	name->got = xstrdup(text);
	return NAME_WRONG;
}

bool probe_is_elsewhere(json_object *names)
{
	struct stat st;

	return get(names, "namespace") && stat("/proc/self/ns/net", &st) == 0 &&
	       (int64_t)st.st_ino != get_int(names, "namespace");
}

static void ask_each_server(struct name_facts *name)
{
	struct server_question list[NAME_SERVERS_MAX];
	enum server_answer answers[NAME_SERVERS_MAX];
	struct name_servers *s = &name->servers;

	*s = name_servers_read(_PATH_RESCONF);
	for (size_t i = 0; i < s->n; i++)
		list[i] = (struct server_question){s->addresses[i], 0, &answers[i], &s->replies[i]};
	probe_servers(name, list, s->n);
}

void probe_name(struct name_facts *name)
{
	struct __res_state resolver = {0};
	enum name_answer answer;

	name->direct = name->by_system = NAME_NOT_ASKED;
	if (res_ninit(&resolver) < 0)
		return;
	if (name->server && aim(&resolver, name->server))
		name->direct = query(&resolver, name);
	res_nclose(&resolver);
	memset(&resolver, 0, sizeof(resolver));
	if (res_ninit(&resolver) < 0)
		return;
	name->by_system = query(&resolver, name);
	res_nclose(&resolver);
	/* Servers that are silent would keep it waiting. */
	if (name->by_system != NAME_SILENT &&
		(answer = probe_as_program(name, 2 * PATIENCE_MS)) != NAME_SILENT)
		name->by_system = answer;
	if (name->by_system != NAME_SILENT)
		ask_each_server(name);
}

static int connect_server(void *userdata)
{
	return name_server_connect(userdata);
}

static void hear_server(int fd, const struct name_facts *name, const struct server_question *q)
{
	uint8_t message[NS_PACKETSZ];
	char got[IP_ADDR_STRLEN] = "";
	ssize_t n = recv(fd, message, sizeof(message), 0);
	enum name_reply reply = n < 0 ? REPLY_FAILURE : read_reply(message, (size_t)n, name, got);

	if (n >= 0)
		*q->answer = strcmp(got, name->address) == 0 ? SERVER_RIGHT : SERVER_IGNORANT;
	if (q->reply)
		*q->reply = reply;
}

/* Until all have answered, or the time is over. Their sockets are closed. */
static void hear_servers(const struct name_facts *name, const struct server_question *list,
	struct pollfd *fds, size_t n)
{
	int64_t end = now_ms() + PATIENCE_MS, left;

	while ((left = end - now_ms()) > 0) {
		size_t n_open = 0;

		for (size_t i = 0; i < n; i++)
			n_open += fds[i].fd >= 0;
		if (!n_open || poll(fds, n, (int)left) <= 0)
			return;
		for (size_t i = 0; i < n; i++)
			if (fds[i].fd >= 0 && fds[i].revents) {
				hear_server(fds[i].fd, name, &list[i]);
				close(fds[i].fd);
				fds[i].fd = -1;
			}
	}
}

/* Not by query(): the C library cannot tell a server that refuses from one that is silent. */
void probe_servers(const struct name_facts *name, const struct server_question *list, size_t n)
{
	AUTO_FREE struct pollfd *fds = xcalloc(n + 1, sizeof(*fds));
	uint8_t question[NS_PACKETSZ];
	int size = res_mkquery(
		ns_o_query, name->name, ns_c_in, record_type(name), NULL, 0, NULL, question, sizeof(question));

	for (size_t i = 0; i < n; i++) {
		AUTO_FREE char *netns = list[i].pid ? xasprintf("/proc/%d/ns/net", list[i].pid) : NULL;
		struct ip_addr server = list[i].server;

		fds[i] = (struct pollfd){.events = POLLIN,
			.fd = size > 0 ? netns_call(netns, connect_server, &server) : -1};
		*list[i].answer = fds[i].fd < 0 ? SERVER_NOT_ASKED : SERVER_SILENT;
	}
	for (int attempt = 0; attempt < 2; attempt++) {
		for (size_t i = 0; i < n; i++)
			if (fds[i].fd >= 0)
				(void)send(fds[i].fd, question, (size_t)size, 0);
		hear_servers(name, list, fds, n);
	}
	for (size_t i = 0; i < n; i++)
		if (fds[i].fd >= 0)
			close(fds[i].fd);
}

int probe_mtu(const struct ip_addr *address)
{
	bool is6 = address->family == AF_INET6;
	AUTO_CLOSE int fd = socket(address->family, SOCK_DGRAM | SOCK_CLOEXEC, 0);
	struct sockaddr_storage to;
	socklen_t n = sockaddr_make(address, 9, &to), size = sizeof(int);
	int mtu;

	if (fd < 0 || connect(fd, (struct sockaddr *)&to, n) < 0 ||
		getsockopt(fd, is6 ? IPPROTO_IPV6 : IPPROTO_IP, is6 ? IPV6_MTU : IP_MTU, &mtu,
			&size) < 0)
		return 0;
	return mtu;
}
