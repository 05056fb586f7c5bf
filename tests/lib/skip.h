/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/* Skips a case of cmocka with a reason. cmocka's own skip() gives none, and version 1.1.5 prints a line for it that Meson
 * takes for a failure. */

static inline void skipped_case(void **state)
{
}

/* An entry for a list of cases. If `can_run` is false, TAP gets "ok N - NAME # SKIP WHY". */
#define CASE_IF(can_run, why, test, setup, teardown)                   \
	((can_run) ? (struct CMUnitTest){#test, test, setup, teardown} \
		   : (struct CMUnitTest){#test " # SKIP " why, skipped_case})
