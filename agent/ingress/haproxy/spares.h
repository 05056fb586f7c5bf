/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Backends of HAProxy for applications that publish themselves. The configuration declares more of them than there are
 * applications, as with slots: a new application takes a spare one, and its host names become entries of a map. So it needs no
 * reload, unless it wants a port of its own, or options that no spare backend has.
 *
 * Between two reloads a backend serves one application only. Otherwise a request that waits for another try could reach
 * somebody else's application. Only a file says who has which backend, so a new application waits while that file cannot be
 * written.
 */
#include <json-c/json.h>
#include <stdio.h>

#include "agent/ingress/haproxy/slots.h"
#include "agent/ingress/pool/pool.h"

struct spare {
	const char *service; /* that has it, or had it last; NULL: nobody yet */
	const char *options; /* equal texts: equal options of the backend */
	const char *address; /* of a port of its own */
	const char *certificate; /* of that port; NULL: no TLS */
	int port;            /* 0: none */
	bool closed;         /* somebody else has that port */
};

/* Its application has tasks, and waits for its port. */
static inline bool spare_waits(const struct spare *s, const struct slots *tasks)
{
	return s->closed && s->service && slots_find(tasks, s->service);
}

/* Number i is the backend "app:(i + 1)" of the pool. */
struct spares {
	struct arena *arena; /* of all texts */
	size_t n;
	struct spare *list;
	bool is_frozen;  /* spares_place() gives no further backend away. */
	bool is_changed; /* spares_place() has given a backend away. */
};

struct spares *spares_new(void);
struct spares *spares_free(struct spares *s); /* takes NULL; returns NULL */
/* From the text of spares_write(); anything else is none. Caller frees both. */
struct spares *spares_read(const char *text);
char *spares_write(const struct spares *s);

/* "/my/app:0" of the backend "app:17"; NULL: nobody's. */
const char *spares_application(const struct spares *s, const char *backend);

/* Whether the backend with this index serves the same application `before` and `after` a reload, and lets in nobody
 * before whom it keeps out afterwards by a password, TLS or `allow`. */
bool spares_keep_place(const struct spares *before, const struct spares *after, size_t place);

/* The wish (wish.h) that this backend fits, with these routes; NULL: its options are damaged. Caller frees. */
char *spares_wish(const struct spare *s, const char *const *routes, size_t n_routes);

/* What the applications of a pool want of HAProxy. */
struct spares_wanted;
struct spares_wanted *spares_wanted_new(const struct pool *pool, const struct slots *tasks);
struct spares_wanted *spares_wanted_free(struct spares_wanted *w); /* takes NULL; returns NULL */

/* Gives spare backends to those that have none. Returns how many need a reload: they have no backend, or one with their
 * earlier options. */
size_t spares_place(struct spares *s, const struct spares_wanted *w);
/* Writes the services of these, one a line. */
void spares_write_waiting(const struct spares_wanted *w, FILE *out);
/* What spares_place() has found for an application. */
struct spare_place {
	const char *service;
	const struct spare *spare; /* NULL: it has none */
	size_t number;             /* as in "app:17" */
	int port;                  /* that it wants; 0: none */
};
/* Of the application with this index; false: there are no more. */
bool spares_get_place(const struct spares *s, const struct spares_wanted *w, size_t index,
	struct spare_place *ret);
/* Whether HAProxy can have a port. Asked once for each application. */
struct spares_ports {
	bool (*can_have)(void *userdata, const char *address, int port);
	void *userdata;
};
/* The backends that a new configuration needs: each application keeps its own, and some are spare. */
struct spares *spares_lay_out(
	const struct spares *s, const struct spares_wanted *w, const struct spares_ports *ports);

/* A pool with these backends, and frontends for the ports. The rest of it is the given pool's, which must outlive it. */
struct pool *spares_extend(const struct pool *pool, const struct spares *s);
struct pool *spares_extend_free(struct pool *extended); /* takes NULL; returns NULL */
/* Adds the tasks of the applications to `to`, as those of their backends. */
void spares_add_tasks(const struct spares_wanted *w, struct slots *to);
/* An object whose keys are the hosts that want to upgrade (wish.h). Caller puts it. */
json_object *spares_upgrades(const struct spares_wanted *w);
/* Where requests go: "example.com/ POOL.app:17", one a line, sorted. `upgraded` has those of spares_upgrades() that have a trusted
 * certificate, and may be NULL. Caller frees. */
char *spares_map(const struct spares_wanted *w, json_object *upgraded);
/* Writes "HOST OWNER" for the hosts that applications publish by HTTPS in this pool, one a line. Applications in one top-level folder of
 * Marathon have the same owner. */
void spares_write_hosts(const struct pool *pool, const struct slots *tasks, FILE *out);
