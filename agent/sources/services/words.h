/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * What a node's document says about a server with `primary`, in the line "with" after its options. Pure.
 *
 *	with primary=yes primary=any shaky=yes reign=3000,1,0 replaced=yes says=ok|shaky|standby behind=yes astray=yes unclear=yes
 *
 * `says` and the words after it are the truth about its check. The other words are for nodes of earlier releases. These skip "primary=any", never use a
 * server that is shaky without a reign, and of two reigns that end with "1,0" they choose the higher. So they follow the record.
 */
#include <stdio.h>

#include "agent/table/notes.h"
#include "agent/table/options.h"

/* The whole line. */
void words_write(FILE *f, const struct backend_options *options, const struct primary_words *w);
/* Survives any text. */
struct primary_words words_read(const char *line);
