/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "tools/vipctl/offer/crash.h"

#include "agent/base/util.h"
#include "agent/sources/services/unit_report.h"

/* The report points into the answer. */
struct asked_unit {
	sd_bus_message *answer;
	struct unit_report report;
};

static void asked_unit_done(struct asked_unit *a)
{
	unit_report_done(&a->report);
	sd_bus_message_unref(a->answer);
}

static struct asked_unit ask(sd_bus *bus, const char *unit)
{
	CLEANUP(sd_bus_message_unrefp) sd_bus_message *question = unit_question(bus, unit);
	sd_bus_message *answer = nullptr;

	if (question)
		(void)sd_bus_call(bus, question, 0, nullptr, &answer);
	return (struct asked_unit){answer, unit_report_read(answer)};
}

bool offer_unit_has_ended(const char *unit, const char *vip)
{
	CLEANUP(sd_bus_close_unrefp) sd_bus *bus = unit_connect();
	CLEANUP(asked_unit_done) struct asked_unit a = ask(bus, unit);

	return unit_has_failed(&a.report) || unit_was_stopped(&a.report, vip);
}

/* In ExecStopPost, a unit has also failed if its program has answered an orderly stop with an error, or too late. */
static bool is_told_to_stop(sd_bus *bus, const struct unit_report *r)
{
	AUTO_FREE char *type = nullptr;

	(void)sd_bus_get_property_string(bus, "org.freedesktop.systemd1", r->job,
		"org.freedesktop.systemd1.Job", "JobType", nullptr, &type);
	return str_equal(type, "stop") || str_equal(type, "restart");
}

char *offer_find_crash(const char *unit)
{
	AUTO_FREE char *own = xasprintf("%s.service", unit);
	CLEANUP(sd_bus_close_unrefp) sd_bus *bus = unit_connect();
	CLEANUP(asked_unit_done) struct asked_unit a = ask(bus, own);

	if (!str_equal(getenv("SERVICE_RESULT"), "success") && unit_has_failed(&a.report) &&
		!is_told_to_stop(bus, &a.report))
		return STEAL(own);
	for (char **other = a.report.binds_to; other && *other; other++) {
		CLEANUP(asked_unit_done) struct asked_unit bound = ask(bus, *other);

		if (unit_has_failed(&bound.report))
			return xstrdup(*other);
	}
	return nullptr;
}
