/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * What a node's document says about a server with `primary`, in the line "with" after its options. Pure.
 *
 *	with primary=yes primary=any shaky=yes reign=3000,1,0 replaced=yes says=ok|shaky|standby behind=yes astray=yes unclear=yes full=yes system=ID
 *		detached=yes start=RUN,STORED,APPLIED copied=TERM,STORED data=unchecked|lacking
 *
 * `says` and the words after it have the real result of the server's check. The words before it make nodes of earlier
 * releases choose the holder that the record names (primary/record.h). Such nodes skip "primary=any", never use a
 * server that is shaky without a reign, and choose the higher of two reigns that end with "1,0".
 *
 * The holder is the server that gets the name's connections. A reign is the number by which earlier releases claim the
 * name. A shaky server's last check has failed or is slow.
 */
#include <stdio.h>

#include "agent/table/notes.h"
#include "agent/table/options.h"

/* Writes the whole line "with ...". */
void words_write(FILE *f, const struct backend_options *options, const struct primary_words *w);
/* Parses a line "with ...". Any text is safe. */
struct primary_words words_read(const char *line);
