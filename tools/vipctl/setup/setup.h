/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * These functions decide what `vipctl init` or `join` will do on this host, and write no file. A
 * step that fails prints why and returns false.
 */
#include "tools/vipctl/setup/membership.h"
#include "tools/vipctl/setup/outcome.h"
#include "tools/vipctl/setup/settings.h"
#include "tools/vipctl/vipctl.h"

struct setup {
	const char *command;
	bool force;
	bool has_token;
	struct token token; /* The token describes the cluster that the host will be in. */
	struct settings settings;
	struct config *before; /* The host had these settings before this command. */
	struct membership membership;
	const char *socket;
	/* This is vipd's status from before this command, or NULL if vipd did not answer. */
	json_object *status;
	bool leaves_cluster, gets_key;
	bool has_range; /* An option on the command line sets `named_range`. */
	enum company company;
	/* If the host has left a cluster, that cluster's files are now in this folder. */
	char *old_cluster_folder;
	bool restarted;
};

void setup_done(struct setup *s);
/* Writes a line to standard error, and returns false. */
__attribute__((format(printf, 2, 3))) bool setup_refuse(
	const struct setup *s, const char *format, ...);

/* Call the next six functions in this order. The arguments need not contain a token. */
bool setup_is_for_host(const struct setup *s, const struct options *o);
/* Wipes a token that is among the arguments. */
bool setup_take_token(struct setup *s, int argc, char **argv);
/* Asks for the token if `join` runs on a terminal, and the host has no key. */
bool setup_ask_token(struct setup *s);
bool setup_read_host(struct setup *s);
/* Decides which cluster the host will be in. */
bool setup_plan(struct setup *s);
bool setup_take_options(struct setup *s, int argc, char **argv);

/* Adds a warning if init finds no private range for the VIPs of names. */
void setup_mention_range(const struct setup *s, struct findings *out);

/* Returns whether, before this command, vipd knew of another node but had reached none since its
 * start. */
bool setup_has_failed_to_join(const struct setup *s);
