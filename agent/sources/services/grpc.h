/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/* One call of Check in gRPC's standard health service (grpc.health.v1), without TLS. libcurl speaks HTTP/2. */
#include <stdbool.h>
#include <systemd/sd-event.h>

struct grpc_call;

/* `problem` is in vipd's own words, and lasts as long as the call; NULL means SERVING. `is_sick` says that the server
 * has answered with another status. An error is no such answer. This function must not free the call. */
typedef void grpc_done(void *userdata, const char *problem, bool is_sick);

/* Asks over the connected socket `fd`, and takes that over. `server` is its "ADDRESS:PORT". `service` has at most
 * SERVICE_GRPC_NAME_MAX bytes; "" means the whole server. Calls done() once, from the loop. There is no time limit. */
struct grpc_call *grpc_call_new(sd_event *loop, int fd, const char *server, const char *service,
	grpc_done *done, void *userdata);
struct grpc_call *grpc_call_free(struct grpc_call *c); /* takes NULL; returns NULL */
