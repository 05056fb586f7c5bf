/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Configuration: an INI file with one section, [vipd], whose every key is also a command-line
 * option (`poll_interval = 5s` is `--poll-interval=5s`). The command line wins. One table
 * in config.c holds every key with its type, default and help.
 */
#include <net/if.h>
#include <stdbool.h>
#include <stdio.h>

#include "agent/base/node.h"
#include "agent/base/util.h"
#include "agent/table/vip_table.h"

/* Those of the cluster's nodes, and not the Internet: who may read the statistics of pools by default. */
#define CONFIG_PRIVATE_NETWORKS(between)                                                         \
	"10.0.0.0/8" between "172.16.0.0/12" between "192.168.0.0/16" between "fc00::/7" between \
	"127.0.0.0/8" between "::1"

enum source_kind {
	SOURCE_MESOS, /* poll the masters */
	SOURCE_FILE,  /* watch a file of the same shapes */
	SOURCE_NONE,  /* only what nodes offer themselves */
};

enum masquerade {
	MASQUERADE_NO,
	MASQUERADE_YES,
	MASQUERADE_AUTO, /* for each address family while the kernel forwards it */
};

struct endpoint {
	struct ip_addr address;
	uint16_t port; /* 0: the default */
};

struct endpoints {
	size_t n;
	struct endpoint *list;
};

struct contact {
	struct endpoint at;
	char name[254]; /* of a host, in place of the address; or "" */
};

/* A program on this node that has services. What it has no setting for is NULL. */
struct local_config {
	char *at; /* a base URL, or the path of a socket; "": there is none */
	char *token_file, *tls_ca, *tls_cert, *tls_key;
};

struct close_public {
	bool on;
	char link[IF_NAMESIZE]; /* "": the routes tell which link is public */
};

struct config {
	/* where the tasks come from */
	char *source;    /* as given: "mesos" or "file:PATH" */
	char **masters;  /* base URLs, without a trailing slash; NULL-terminated */
	char *mesos_api; /* "auto", "state", "v1" or "subscribe" */
	char *tls_ca, *tls_cert, *tls_key; /* files; "": the system's, none, none */
	bool tls_verify;
	char *auth_token_file, *auth_basic_file; /* "": none */
	char *service_account_file;              /* "": none */
	nsec_t poll_interval;
	char *publish; /* "auto", "no", or the own master's URL */
	char *mesos_agent; /* the same for the own agent */
	nsec_t publisher_timeout;
	nsec_t connect_timeout;
	nsec_t request_timeout;
	uint64_t max_document; /* bytes, decompressed */
	/* this node */
	char *device;
	struct ip_addr node_address, node_address6; /* AF_UNSPEC: found by itself */
	uint64_t mtu;                               /* 0: that of the link */
	bool ipv6;
	struct address_range named_range, named_range6;
	nsec_t drain_timeout; /* 0: no draining */
	nsec_t slow_start;    /* 0: off */
	bool check_listening;
	char *eject_failing; /* "yes", "report", "no" */
	nsec_t idle_timeout; /* 0: the kernel's own is left alone */
	nsec_t audit_interval;
	struct prefixes {
		size_t n;
		struct prefix *list;
	} allow_vips;
	char *allow; /* rules of table/allow.h */
	uint64_t max_vips, max_backends, max_framework_vips, max_framework_backends,
		max_vip_backends;
	/* the kernel */
	char *kernel; /* "ipvs", or "none": watch only */
	bool observe; /* derived from it */
	bool rules, sysctls;
	struct close_public close_public;
	enum masquerade masquerade;
	uint64_t masquerade_mark;
	/* the overlay */
	char *key_file; /* without it the port is not opened, unless insecure */
	bool insecure;
	char *cluster; /* its name */
	struct contact_list {
		size_t n;
		struct contact *list;
	} contacts;
	uint64_t overlay_port;
	uint64_t minority; /* per mille */
	nsec_t forget_after, dead_confirm;
	bool leave_on_shutdown;
	char *cni_dir;                   /* "": no namespaces but the host's */
	char *services_dir, *offers_dir; /* "": none */
	char *services_zone;
	struct local_config nomad, consul, docker;
	bool offer_all;
	char *node_zone; /* "": none */
	struct prefixes ingress_readers;
	bool ingress_public;
	char *address_command; /* "": addresses move by ARP */
	char *ingress_dir, *ingress_role, *external_address; /* "auto"; "-": not known */
	char **marathon;                                     /* base URLs, as `masters` */
	char *marathon_token_file, *marathon_basic_file;     /* "": none */
	bool acme_accept_terms;
	char *acme_directory, *acme_contact; /* a URL; "-": none */
	char *acme_eab_file;                 /* "": none */
	/* where it is asked; family AF_UNSPEC: nowhere but at the socket */
	struct endpoint http_listen;
	struct endpoints dns_listen; /* port 0: 53 */
	bool dns_catch;              /* the kernel hands vipd the look-ups of its names */
	bool resolved;               /* tell systemd-resolved to ask there */
	uint64_t metrics_max;        /* VIPs and backends together */
	/* files */
	char *socket;
	char *state_dir;
	/* the rest */
	int log_level;

	enum source_kind source_kind; /* derived from `source` */
	const char *source_path;      /* SOURCE_FILE */
};

#define CONFIG_DEFAULT_PATH "/etc/vipd/vipd.conf"

struct config *config_new(void);              /* all defaults */
struct config *config_free(struct config *c); /* takes NULL; returns NULL */

/* Reads a file into c. Every problem is written to `errors` as "FILE:LINE: what". 0; -EINVAL
 * if there was any; -ENOENT or another errno if the file cannot be read (also told). */
int config_read_file(struct config *c, const char *path, FILE *errors);
/* The same for the text of a file, after text_clean(). Unless `keys_by_line` is NULL, it gets the key to which each
 * line belongs, by the line's number from 1. */
int config_read_text(struct config *c, const char *text, const char *path, FILE *errors,
	const char **keys_by_line);
/* Sets one key as from the command line. 0 or -EINVAL, with "--KEY: what" on `errors`. */
int config_set(struct config *c, const char *key, const char *value, FILE *errors);
/* True if `key` (with - or _) is a key. */
bool config_has(const char *key);
/* A key as the file spells it, and its value in the form of the file (caller frees). It must be a key. */
const char *config_key(const char *key);
char *config_get(const struct config *c, const char *key);
/* Checks what only the whole can tell (a source must be given ...). 0 or -EINVAL. */
int config_check(struct config *c, FILE *errors);
/* Tells on `out` the keys whose values differ but take effect only after a restart ("cannot be
 * reloaded"), and returns their number. Reloadable keys are moved from `fresh` to `c`. */
int config_reload(struct config *c, struct config *fresh, FILE *out);
/* The address in a master's URL; AF_UNSPEC if it is a name. */
struct ip_addr config_master_address(const char *url);
/* Prints the options for --help: one line each with default. */
void config_help(FILE *out);
/* Every key with its value in force, in the form of the file; "" for what is empty. */
void config_each(const struct config *c,
	void (*f)(void *userdata, const char *key, const char *value), void *userdata);
/* Prints a file to start from: every key with its help and default, commented out. */
void config_example(FILE *out);
/* Prints the configuration in force, in the file's own form. */
void config_print(const struct config *c, FILE *out);
