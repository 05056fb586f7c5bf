/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "tools/vipctl/offer/crash.h"

#include "agent/base/program.h"
#include "agent/base/util.h"
#include "agent/sources/services/unit_offer.h"

/* Returns the command's output, which is empty if it cannot run. Caller frees. */
static char *output_of(const char *const *argv)
{
	char *output = NULL;

	(void)program_run(argv[0], argv, &output, NULL);
	return output ?: xstrdup("");
}

static bool offer_unit_has_failed(const char *unit)
{
	AUTO_FREE char *shown = output_of((const char *[]){UNIT_OFFER_SHOW, unit, NULL});

	return unit_offer_has_failed(shown, unit);
}

bool offer_unit_has_ended(const char *unit, const char *vip)
{
	AUTO_FREE char *shown = output_of((const char *[]){UNIT_OFFER_SHOW, unit, NULL});

	return unit_offer_has_failed(shown, unit) ||
	       unit_offer_course(shown, unit, vip) == UNIT_STOPPED;
}

/* In ExecStopPost, a unit has also failed if its program has answered an orderly stop with an error, or too late. */
static bool is_told_to_stop(const char *unit)
{
	AUTO_FREE char *jobs = output_of(
		(const char *[]){"systemctl", "list-jobs", "--no-legend", "--", unit, NULL});

	return strstr(jobs, " stop ") || strstr(jobs, " restart ");
}

char *offer_find_crash(const char *unit)
{
	AUTO_FREE char *own = xasprintf("%s.service", unit), *bound = NULL;
	char *save = NULL;

	if (!str_equal(getenv("SERVICE_RESULT"), "success") && offer_unit_has_failed(own) &&
		!is_told_to_stop(own))
		return STEAL(own);
	bound = output_of((const char *[]){
		"systemctl", "show", "--property=BindsTo", "--value", "--", own, NULL});
	for (char *other = strtok_r(bound, " \n", &save); other;
		other = strtok_r(NULL, " \n", &save))
		if (offer_unit_has_failed(other))
			return xstrdup(other);
	return NULL;
}
