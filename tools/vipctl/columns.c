/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "columns.h"

#include <stdarg.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>

#include "agent/base/disarm.h"

#define GAP 2
/* A column that is cut keeps this much at least, its "..." included. */
#define CUT_MIN 10
/* Columns that may be omitted are, before others are cut to less than this. */
#define CUT_READABLE 24

struct cell {
	char *text;
	enum style style;
};

struct columns {
	size_t n_columns, n_cells, allocated;
	struct cell *cells;
	bool *may_cut;
	unsigned int may_hide, may_omit, cut_first; /* a bit for each */
};

static void push(struct columns *c, char *text, enum style style)
{
	if (!text)
		abort();
	if (c->n_cells == c->allocated) {
		c->allocated = c->allocated ? 2 * c->allocated : 64;
		c->cells = reallocarray(c->cells, c->allocated, sizeof(*c->cells));
		if (!c->cells)
			abort();
	}
	disarm(text);
	c->cells[c->n_cells++] = (struct cell){text, style};
}

struct columns *columns_new(size_t n, const char *const *headings)
{
	struct columns *c = calloc(1, sizeof(*c));

	if (!c || !(c->may_cut = calloc(n, sizeof(*c->may_cut))))
		abort();
	c->n_columns = n;
	for (size_t i = 0; headings && i < n; i++)
		push(c, strdup(headings[i]), STYLE_HEADING);
	return c;
}

void columns_rename(struct columns *c, size_t k, const char *heading)
{
	free(c->cells[k].text);
	c->cells[k].text = strdup(heading);
	if (!c->cells[k].text)
		abort();
}

void columns_may_cut(struct columns *c, size_t k)
{
	c->may_cut[k] = true;
}

void columns_cut_first(struct columns *c, size_t k)
{
	c->cut_first |= 1U << k;
}

void columns_may_hide(struct columns *c, size_t k)
{
	c->may_hide |= 1U << k;
}

void columns_may_omit(struct columns *c, size_t k)
{
	c->may_omit |= 1U << k;
}

void columns_add(struct columns *c, const char *format, ...)
{
	char *text = NULL;
	va_list ap;

	va_start(ap, format);
	if (vasprintf(&text, format, ap) < 0)
		text = NULL;
	va_end(ap);
	push(c, text, STYLE_PLAIN);
}

void columns_style(struct columns *c, enum style s)
{
	c->cells[c->n_cells - 1].style = s;
}

static int column_width(const struct columns *c, size_t column)
{
	bool is_omitted = c->may_omit >> column & 1;
	int max = 0;

	for (size_t i = column; i < c->n_cells; i += c->n_columns) {
		int width = text_width(c->cells[i].text);

		max = width > max ? width : max;
		is_omitted &= i == column || !width;
	}
	return is_omitted ? -1 : max;
}

/* True if nothing is behind cell i in its row. */
static bool is_last(const struct columns *c, size_t i)
{
	for (i++; i < c->n_cells && i % c->n_columns; i++)
		if (*c->cells[i].text)
			return false;
	return true;
}

static void omit(const struct columns *c, int *widths, int room)
{
	int total = -GAP;

	for (size_t k = 0; k < c->n_columns; k++)
		if (widths[k] >= 0)
			total += GAP + (c->may_cut[k] && widths[k] > CUT_READABLE ? CUT_READABLE : widths[k]);
	for (size_t k = c->n_columns; total > room && k-- > 0;)
		if ((c->may_omit & ~c->cut_first) >> k & 1 && widths[k] >= 0) {
			total -= GAP + (widths[k] > CUT_READABLE ? CUT_READABLE : widths[k]);
			widths[k] = -1;
		}
}

/* Takes from the widest column that may be cut until all fit, or none can give more. A hidden one gets -1. */
static void cut(const struct columns *c, int *widths, int room)
{
	int total = -GAP;

	for (size_t k = 0; k < c->n_columns; k++)
		total += widths[k] < 0 ? 0 : widths[k] + GAP;
	for (size_t k = 0; k < c->n_columns; k++)
		for (; c->cut_first >> k & 1 && total > room && widths[k] > CUT_MIN; total--)
			widths[k]--;
	while (total > room) {
		size_t widest = c->n_columns;

		for (size_t k = 0; k < c->n_columns; k++)
			if (c->may_cut[k] && widths[k] > CUT_MIN &&
				(widest == c->n_columns || widths[k] > widths[widest]))
				widest = k;
		if (widest == c->n_columns)
			break;
		widths[widest]--;
		total--;
	}
	for (size_t k = c->n_columns; total > room && k-- > 0;)
		if (c->may_hide >> k & 1 && widths[k] >= 0) {
			total -= widths[k] + GAP;
			widths[k] = -1;
		}
}

static void print_cell(const struct cell *cell, int width, bool last, FILE *out)
{
	int w = text_width(cell->text), n = (int)strlen(cell->text);
	bool is_cut = w > width;

	if (is_cut) {
		n = text_fit(cell->text, width - 3);
		w = width;
	}
	fprintf(out, "%s%.*s%s%s", style_begin(cell->style), n, cell->text, is_cut ? "..." : "",
		style_end(cell->style));
	if (!last)
		fprintf(out, "%*s", width - w + GAP, "");
}

void columns_print(struct columns *c, FILE *out, int indent)
{
	int *widths = calloc(c->n_columns, sizeof(*widths));
	int room = style_width();

	if (!widths)
		abort();
	for (size_t k = 0; k < c->n_columns; k++)
		widths[k] = column_width(c, k);
	if (room) {
		omit(c, widths, room - indent);
		cut(c, widths, room - indent);
	}
	for (size_t i = 0; i < c->n_cells; i++) {
		size_t k = i % c->n_columns;

		if (k == 0)
			fprintf(out, "%*s", indent, "");
		if (widths[k] >= 0 && (*c->cells[i].text || !is_last(c, i)))
			print_cell(&c->cells[i], widths[k], is_last(c, i), out);
		if (k + 1 == c->n_columns || i + 1 == c->n_cells)
			fputc('\n', out);
	}
	for (size_t i = 0; i < c->n_cells; i++)
		free(c->cells[i].text);
	free(widths);
	free(c->cells);
	free(c->may_cut);
	free(c);
}
