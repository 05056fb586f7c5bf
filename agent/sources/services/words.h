/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * What a node's document says about a server with `primary`, in the line "with" after its options. Pure.
 *
 *	with primary=yes|any holds=yes replaced=yes says=ok|shaky|standby behind=yes astray=yes unclear=yes full=yes system=ID
 *		detached=yes start=RUN,STORED,APPLIED copied=TERM,STORED data=unchecked|lacking history=HASH deposed=yes cut_off=yes
 *
 * The holder is the server that gets the name's connections (primary/record.h). A shaky server's last check has failed
 * or is slow.
 *
 * Up to 0.11.0, a line has "reign=N" with N above 0 in place of "holds=yes". Up to 0.3.0, it lacks `says`, and may have
 * "shaky=yes". Such a line is written without `says` until the record has taken its content.
 */
#include <stdio.h>

#include "agent/table/notes.h"
#include "agent/table/options.h"

/* Writes the whole line "with ...". */
void words_write(FILE *f, const struct backend_options *options, const struct primary_words *w);
/* Parses a line "with ...". Any text is safe. */
struct primary_words words_read(const char *line);
