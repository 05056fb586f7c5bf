/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * A message of gRPC is a byte that says "compressed", its length in four bytes, and then the fields of protobuf. Both
 * messages of Check have one field, which is left out if it is empty or 0:
 *
 *	request    0a LENGTH NAME
 *	response   08 STATUS
 *
 * The call's own result is the field grpc-status, in the trailer or in the header.
 */
#include "agent/sources/services/grpc.h"

#include <stdio.h>
#include <sys/param.h>

#include "agent/base/http.h"
#include "agent/sources/services/service.h"

#define PREFIX_SIZE 5
#define TAG_SERVICE 0x0a
#define TAG_STATUS 0x08
#define STATUS_SERVING 1
#define STATUS_NOT_SERVING 2
/* Values of grpc-status. */
#define RESULT_OK 0
#define RESULT_NOT_FOUND 5
#define RESULT_UNIMPLEMENTED 12
#define RESULT_NONE (-1)

_Static_assert(SERVICE_GRPC_NAME_MAX < 128, "protobuf writes the length in one byte");

struct grpc_call {
	struct http_client client;
	CURL *easy;
	struct curl_slist *headers;
	int fd; /* -1 once curl has it */
	int result;
	size_t n_response; /* bytes that have come; `response` has the first of them */
	uint8_t response[PREFIX_SIZE + 2];
	uint8_t request[PREFIX_SIZE + 2 + SERVICE_GRPC_NAME_MAX];
	char error[CURL_ERROR_SIZE];
	grpc_done *done;
	void *userdata;
};

static curl_socket_t give_socket(void *call, curlsocktype purpose, struct curl_sockaddr *address)
{
	struct grpc_call *c = call;
	int fd = c->fd;

	c->fd = -1;
	return fd;
}

static int say_connected(void *userdata, curl_socket_t fd, curlsocktype purpose)
{
	return CURL_SOCKOPT_ALREADY_CONNECTED;
}

static size_t on_field(char *line, size_t size, size_t n, void *call)
{
	struct grpc_call *c = call;
	AUTO_FREE char *text = xstrndup(line, n);

	(void)sscanf(text, "grpc-status: %4d", &c->result);
	return n;
}

static size_t on_body(char *bytes, size_t size, size_t n, void *call)
{
	struct grpc_call *c = call;

	if (c->n_response < sizeof(c->response))
		memcpy(c->response + c->n_response, bytes,
			MIN(n, sizeof(c->response) - c->n_response));
	c->n_response += n;
	return n;
}

/* Returns why the call has brought no status, or NULL if it has. */
static const char *find_error(struct grpc_call *c)
{
	bool has_status =
		c->n_response >= sizeof(c->response) && c->response[PREFIX_SIZE] == TAG_STATUS;

	switch (c->result) {
	case RESULT_OK:
		if (c->response[0] == 0 && (has_status || c->n_response == PREFIX_SIZE))
			return NULL;
		return "the answer is not that of gRPC's health service";
	case RESULT_NONE:
		return "the port does not answer in gRPC without TLS";
	case RESULT_NOT_FOUND:
		return "gRPC's health service does not know the service's name";
	case RESULT_UNIMPLEMENTED:
		return "the server lacks gRPC's health service";
	default:
		snprintf(c->error, sizeof(c->error), "the call ends with gRPC's error %d",
			c->result);
		return c->error;
	}
}

/* curl's own result does not count: a server may reset the stream or the connection after a whole answer. */
static void on_done(void *call, CURL *easy, CURLcode code)
{
	struct grpc_call *c = call;
	const char *error = find_error(c);
	uint8_t status = c->response[PREFIX_SIZE + 1];

	if (error || status == STATUS_SERVING)
		c->done(c->userdata, error, false);
	else if (status == STATUS_NOT_SERVING)
		c->done(c->userdata, "gRPC's health service says NOT_SERVING", true);
	else
		c->done(c->userdata, "gRPC's health service says UNKNOWN", true);
}

/* Returns the request's length. */
static long write_request(uint8_t *to, const char *service)
{
	size_t n = strnlen(service, SERVICE_GRPC_NAME_MAX);

	if (n == 0)
		return PREFIX_SIZE;
	to[PREFIX_SIZE - 1] = (uint8_t)(2 + n);
	to[PREFIX_SIZE] = TAG_SERVICE;
	to[PREFIX_SIZE + 1] = (uint8_t)n;
	memcpy(to + PREFIX_SIZE + 2, service, n);
	return (long)(PREFIX_SIZE + 2 + n);
}

struct grpc_call *grpc_call_new(sd_event *loop, int fd, const char *server, const char *service,
	grpc_done *done, void *userdata)
{
	AUTO_FREE char *url = xasprintf("http://%s/grpc.health.v1.Health/Check", server);
	struct grpc_call *c = xcalloc(1, sizeof(*c));

	*c = (struct grpc_call){
		.fd = fd, .result = RESULT_NONE, .done = done, .userdata = userdata};
	http_client_init(&c->client, loop, &(struct http_handler){.done = on_done, .userdata = c});
	c->easy = http_transfer_new(&(struct http_tls){"", "", ""}, 0, c->error);
	c->headers = curl_slist_append(NULL, "content-type: application/grpc");
	if (!c->headers || !curl_slist_append(c->headers, "te: trailers"))
		abort(); /* out of memory */
	curl_easy_setopt(c->easy, CURLOPT_URL, url);
	curl_easy_setopt(c->easy, CURLOPT_HTTP_VERSION, (long)CURL_HTTP_VERSION_2_PRIOR_KNOWLEDGE);
	curl_easy_setopt(c->easy, CURLOPT_HTTPHEADER, c->headers);
	curl_easy_setopt(c->easy, CURLOPT_POSTFIELDSIZE, write_request(c->request, service));
	curl_easy_setopt(c->easy, CURLOPT_POSTFIELDS, (char *)c->request);
	curl_easy_setopt(c->easy, CURLOPT_OPENSOCKETFUNCTION, give_socket);
	curl_easy_setopt(c->easy, CURLOPT_OPENSOCKETDATA, c);
	curl_easy_setopt(c->easy, CURLOPT_SOCKOPTFUNCTION, say_connected);
	curl_easy_setopt(c->easy, CURLOPT_HEADERFUNCTION, on_field);
	curl_easy_setopt(c->easy, CURLOPT_HEADERDATA, c);
	curl_easy_setopt(c->easy, CURLOPT_WRITEFUNCTION, on_body);
	curl_easy_setopt(c->easy, CURLOPT_WRITEDATA, c);
	if (curl_multi_add_handle(c->client.multi, c->easy) != CURLM_OK)
		abort(); /* out of memory */
	return c;
}

struct grpc_call *grpc_call_free(struct grpc_call *c)
{
	if (!c)
		return NULL;
	curl_multi_remove_handle(c->client.multi, c->easy);
	curl_easy_cleanup(c->easy);
	http_client_done(&c->client);
	curl_slist_free_all(c->headers);
	cleanup_close(&c->fd);
	free(c);
	return NULL;
}
