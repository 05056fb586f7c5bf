/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "tools/vipctl/json_errors.h"

#include <stdio.h>
#include <wchar.h>

#include "agent/base/util.h"
#include "tools/vipctl/answer.h"
#include "tools/vipctl/show.h"

/* A command that runs for days can say much. Its first words are kept. */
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

	if (status == 0 || fwide(stdout, 0) != 0) /* a stream that was never used has no width */
		return;
	while (n_kept && kept[n_kept - 1] == '\n')
		kept[--n_kept] = '\0';
	o = json_object_new_object();
	json_object_object_add(o, "ok", json_object_new_boolean(false));
	json_object_object_add(o, "error", json_object_new_string(kept));
	print_json(o);
	json_object_put(o);
}
