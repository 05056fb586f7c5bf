/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Aligned columns for people: as wide as their widest cell, two spaces apart, nothing behind
 * the last. Where a terminal is too narrow, columns that may be cut are, and end in "...".
 * Nothing that a cell holds can drive the terminal.
 */
#include <stdio.h>

#include "style.h"

struct columns;

/* `headings`: n of them, NULL for a listing without a heading line. */
struct columns *columns_new(size_t n, const char *const *headings);
/* Replaces the heading of column k. */
void columns_rename(struct columns *c, size_t k, const char *heading);
/* Column k (from 0) may be cut: long names, not addresses. */
void columns_may_cut(struct columns *c, size_t k);
/* It is cut as far as it can be before any other is. */
void columns_cut_first(struct columns *c, size_t k);
/* It may be left out if cutting is not enough; the last such column first. */
void columns_may_hide(struct columns *c, size_t k);
/* It is left out if all its cells but the heading are empty. Unless it is cut first, it also gives way to the other columns
 * of a narrow terminal. */
void columns_may_omit(struct columns *c, size_t k);
/* Adds the next cell, left to right, then the next row; copies the text. */
__attribute__((format(printf, 2, 3))) void columns_add(struct columns *c, const char *format, ...);
/* The cell that was added last looks so. */
void columns_style(struct columns *c, enum style s);
/* Prints all rows, each after `indent` spaces, and frees. */
void columns_print(struct columns *c, FILE *out, int indent);
