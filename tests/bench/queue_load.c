/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * A backend of limited capacity and its clients, for bench_balance.py. Neither needs processor time to be slow.
 *
 *	queue-load serve ADDRESS:PORT NUMBER MS WORKERS STATUS [LATER_MS]
 *	queue-load ask ADDRESS:PORT HOST RATE SEED
 *
 * "GET /150" waits for a worker, takes 150 % of MS, and gets STATUS with the header "by: NUMBER". After SIGUSR1,
 * LATER_MS replaces MS.
 *
 * The client makes RATE connections a second at random times, each for one request of 50 to 150 %. The same seed gives
 * the same requests. It prints a line for each: when it began (monotonic), how long it took, both in seconds, and NUMBER
 * or -1.
 */
#include <err.h>
#include <errno.h>
#include <math.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "tools/vipload/hostport.h"

#define CONNECTIONS_MAX 1000
/* "GET /N" normally asks for N % of the usual work. With this N, the request stays open and takes no worker. */
#define STREAM 10000000

static struct pollfd sockets[CONNECTIONS_MAX];
static struct request {
	/* In the server, when the response is due. In the client, when the request began. */
	double time;
	int percent;
} requests[CONNECTIONS_MAX];
static int n_sockets;
static volatile sig_atomic_t is_later;

static void on_signal(int number)
{
	is_later = 1;
}

static double now(void)
{
	struct timespec t;

	clock_gettime(CLOCK_MONOTONIC, &t);
	return (double)t.tv_sec + (double)t.tv_nsec / 1e9;
}

static void add(int fd, short events, struct request r)
{
	if (fd < 0 || n_sockets == CONNECTIONS_MAX)
		errx(1, "no socket for connection %d", n_sockets);
	requests[n_sockets] = r;
	sockets[n_sockets++] = (struct pollfd){fd, events};
}

static void drop(int i)
{
	close(sockets[i].fd);
	sockets[i] = sockets[--n_sockets];
	requests[i] = requests[n_sockets];
}

static void wait_until(double time)
{
	if (poll(sockets, n_sockets, (int)ceil(1000 * fmin(1, fmax(0, time - now())))) < 0 &&
		errno != EINTR)
		err(1, "poll");
}

/* Returns the number that follows `prefix` in what has arrived, or -1. */
static int read_number(int fd, const char *prefix)
{
	char text[2048] = "";
	const char *at = read(fd, text, sizeof(text) - 1) > 0 ? strstr(text, prefix) : NULL;

	return at ? atoi(at + strlen(prefix)) : -1;
}

/* Queues `seconds` of work at the worker that is free first. Returns the time at which that work ends. */
static double take_worker(int n_workers, double seconds)
{
	static double busy_until[CONNECTIONS_MAX];
	double *worker = busy_until;

	for (int i = 1; i < n_workers && i < CONNECTIONS_MAX; i++)
		if (busy_until[i] < *worker)
			worker = &busy_until[i];
	*worker = fmax(*worker, now()) + seconds;
	return *worker;
}

static void serve(const struct hostport *at, const char *answer, const int ms[2], int n_workers)
{
	int listener = socket(at->addr.ss_family, SOCK_STREAM, 0);

	if (bind(listener, (const struct sockaddr *)&at->addr, at->len) < 0 ||
		listen(listener, 1024) < 0)
		err(1, "listen");
	add(listener, POLLIN, (struct request){INFINITY});
	for (;;) {
		double next = INFINITY, begun = now();

		if (sockets[0].revents)
			add(accept(listener, NULL, NULL), POLLIN, (struct request){INFINITY});
		for (int i = n_sockets - 1; i > 0; i--) {
			int percent = sockets[i].revents ? read_number(sockets[i].fd, "GET /") : 0;

			if (percent < 0) {
				drop(i);
				continue;
			}
			if (sockets[i].revents && percent != STREAM)
				requests[i].time =
					take_worker(n_workers, ms[is_later] * (percent / 1e5));
			if (requests[i].time <= begun) {
				send(sockets[i].fd, answer, strlen(answer), MSG_NOSIGNAL);
				requests[i].time = INFINITY;
			}
			next = fmin(next, requests[i].time);
		}
		wait_until(next);
	}
}

static void go_on(int i, const char *host)
{
	if (sockets[i].revents == POLLOUT) {
		char text[256];

		snprintf(text, sizeof(text), "GET /%d HTTP/1.1\r\nHost: %s\r\n\r\n",
			requests[i].percent, host);
		send(sockets[i].fd, text, strlen(text), MSG_NOSIGNAL);
		sockets[i].events = POLLIN;
	} else if (sockets[i].revents) {
		printf("%.3f %.4f %d\n", requests[i].time, now() - requests[i].time,
			read_number(sockets[i].fd, "by: "));
		drop(i);
	}
}

static void ask(const struct hostport *to, const char *host, int rate)
{
	double next = now();

	setlinebuf(stdout);
	for (;;) {
		while (next <= now()) {
			int fd = socket(to->addr.ss_family, SOCK_STREAM | SOCK_NONBLOCK, 0);

			add(fd, POLLOUT, (struct request){now(), 50 + (int)(101 * drand48())});
			(void)connect(fd, (const struct sockaddr *)&to->addr, to->len);
			next -= log(1 - drand48()) / rate;
		}
		wait_until(next);
		for (int i = n_sockets - 1; i >= 0; i--)
			go_on(i, host);
	}
}

int main(int argc, char **argv)
{
	struct hostport at;
	char answer[128];

	if ((argc == 7 || argc == 8) && strcmp(argv[1], "serve") == 0 &&
		hostport_parse(argv[2], &at) == 0) {
		snprintf(answer, sizeof(answer),
			"HTTP/1.1 %s -\r\nby: %s\r\ncontent-length: 0\r\n\r\n", argv[6], argv[3]);
		signal(SIGUSR1, on_signal);
		serve(&at, answer, (int[]){atoi(argv[4]), atoi(argv[argc == 8 ? 7 : 4])},
			atoi(argv[5]));
	}
	if (argc == 6 && strcmp(argv[1], "ask") == 0 && hostport_parse(argv[2], &at) == 0) {
		srand48(atoi(argv[5]));
		ask(&at, argv[3], atoi(argv[4]));
	}
	errx(2, "usage: serve ADDRESS:PORT NUMBER MS WORKERS STATUS [LATER_MS] | ask ADDRESS:PORT "
		"HOST RATE "
		"SEED");
}
