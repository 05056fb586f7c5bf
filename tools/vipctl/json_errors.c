/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "tools/vipctl/json_errors.h"

#include <stdio.h>
#include <wchar.h>

#include "agent/base/util.h"
#include "tools/vipctl/answer.h"
#include "tools/vipctl/show.h"

/* The most bytes of standard error that are kept for the JSON error. A command that runs for days can print more. */
#define KEPT_MAX 16384

static char kept[KEPT_MAX + 1];
static size_t n_kept;

static ssize_t write_and_keep(void *real, const char *bytes, size_t n)
{
	if (n <= KEPT_MAX - n_kept) {
		memcpy(kept + n_kept, bytes, n);
		n_kept += n;
	}
	return (ssize_t)fwrite(bytes, 1, n, real);
}

void json_errors_begin(void)
{
	FILE *both = fopencookie(stderr, "w", (cookie_io_functions_t){.write = write_and_keep});

	if (!both)
		abort(); /* out of memory */
	setbuf(both, NULL);
	stderr = both;
}

void json_errors_end(int status)
{
	json_object *o;

	/* Add nothing if the command has printed an answer. fwide() is 0 only for a stream that was never used. */
	if (status == 0 || fwide(stdout, 0) != 0)
		return;
	while (n_kept && kept[n_kept - 1] == '\n')
		kept[--n_kept] = '\0';
	o = json_object_new_object();
	json_object_object_add(o, "ok", json_object_new_boolean(false));
	json_object_object_add(o, "error", json_object_new_string(kept));
	print_json(o);
	json_object_put(o);
}
