/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Labels, names and ids are other people's texts. Some characters in them would drive the terminal of who reads
 * them, or turn around what stands beside them: control characters (U+009B begins a command like
 * ESC [), those that change the direction of writing, and invisible ones. Bytes that are no
 * UTF-8 count as such.
 */
#include <stdio.h>

/* Puts a question mark in place of each, in place. Returns its argument. */
char *disarm(char *text);
/* Writes a text with question marks in their place. */
void print_disarmed(const char *text, FILE *out);
/* Writes JSON, in which they become \uXXXX: the values stay what they are. */
void print_disarmed_json(const char *json, FILE *out);

struct disarmer {
	FILE *out;
	/* The bytes of a character whose end has not come yet, as a string: stdio may split it between two writes. */
	char begun[5];
	size_t n_begun;
};

/* Returns an unbuffered stream that writes to `out`, with question marks in their place. Line breaks and tabs stay.
 * `f` must outlive it. */
FILE *disarm_stream(FILE *out, struct disarmer *f);
