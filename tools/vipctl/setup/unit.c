/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "tools/vipctl/setup/unit.h"

#include <stdio.h>

#include "agent/base/program.h"
#include "agent/base/util.h"

bool unit_has_systemd(void)
{
	return access("/run/systemd/system", F_OK) == 0;
}

bool unit_do(const char *verb)
{
	const char *const argv[] = {"systemctl", verb, "vipd.service", NULL};
	AUTO_FREE char *errors = NULL;
	int r = program_run(argv[0], argv, NULL, &errors);

	if (r != 0)
		fprintf(stderr, "vipctl: systemctl %s vipd.service failed: %s%s", verb,
			r < 0 ? strerror(-r) : str_or(errors, ""), r < 0 ? "\n" : "");
	return r == 0;
}
