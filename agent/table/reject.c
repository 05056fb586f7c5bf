/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/table/reject.h"

#include "agent/base/arena.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

const char *reject_text(enum reject_reason reason)
{
	static const char *const texts[_REJECT_N] = {
		[REJECT_NO_FRAMEWORK] = "no such framework",
		[REJECT_NO_AGENT] = "no such agent",
		[REJECT_NO_ADDRESS] = "agent without address",
		[REJECT_LABEL] = "malformed label",
		[REJECT_PORT] = "unusable port",
		[REJECT_TOO_LARGE] = "too large",
		[REJECT_MALFORMED] = "malformed task",
		[REJECT_BUDGET] = "over a budget",
		[REJECT_UNPUBLISHED] = "not published",
		[REJECT_ROUTER] = "router not published",
	};

	return reason < _REJECT_N ? texts[reason] : "unknown reason";
}

static const char *keep_text(struct reject_list *l, const char *text)
{
	if (text && strnlen(text, REJECT_TEXT_MAX + 1) > REJECT_TEXT_MAX)
		return arena_printf(l->arena, "%.*s...", (int)REJECT_TEXT_MAX, text);
	return arena_strdup(l->arena, text ?: "");
}

static void keep(struct reject_list *l, const struct rejection *r, const char *detail)
{
	if (!(l->n & (l->n - 1))) { /* full at each power of two */
		struct rejection *larger = arena_array(l->arena, 2 * l->n + 1, sizeof *larger);

		l->list = l->n ? memcpy(larger, l->list, l->n * sizeof *larger) : larger;
	}
	l->list[l->n++] =
		(struct rejection){r->reason, keep_text(l, r->task), keep_text(l, r->framework),
			keep_text(l, r->key), keep_text(l, r->value), keep_text(l, detail),
			r->fix ? keep_text(l, r->fix) : NULL, r->closes, r->waits,
			r->taken ? arena_strdup(l->arena, r->taken) : NULL, r->lacking,
			r->routes ? arena_strdup(l->arena, r->routes) : NULL, r->is_of_router};
}

void reject_add(struct reject_list *l, const struct rejection *what, const char *format, ...)
{
	char detail[REJECT_TEXT_MAX + 1];
	va_list args;

	l->n_rejected[what->reason]++;
	l->n_all++;
	if (l->n == REJECTIONS_KEPT)
		return;
	va_start(args, format);
	vsnprintf(detail, sizeof detail, format, args);
	va_end(args);
	keep(l, what, detail);
}

void reject_add_all(struct reject_list *l, const struct reject_list *from)
{
	for (size_t i = 0; i < from->n && l->n < REJECTIONS_KEPT; i++)
		keep(l, &from->list[i], from->list[i].detail);
	for (size_t i = 0; i < _REJECT_N; i++)
		l->n_rejected[i] += from->n_rejected[i];
	l->n_all += from->n_all;
}
