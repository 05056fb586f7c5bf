/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/sources/services/unit_report.h"

#include "agent/base/util.h"

#define COMMAND "sasbttttuii"

char *unit_offer_owner(const char *path)
{
	const char *at = strchr(str_or(strrchr(path, '/'), path), '@');

	if (!at || !str_ends_with(at, ".conf"))
		return NULL;
	return xasprintf("%.*s.service", (int)(strlen(at) - strlen("@.conf")), at + 1);
}

/* Root needs no D-Bus daemon, which a small host lacks, and which stops early at a shutdown. */
sd_bus *unit_connect(void)
{
	CLEANUP(sd_bus_unrefp) sd_bus *own = nullptr;
	sd_bus *system = nullptr;

	if (sd_bus_new(&own) >= 0 &&
		sd_bus_set_address(own, "unix:path=/run/systemd/private") >= 0 &&
		sd_bus_start(own) >= 0)
		return STEAL(own);
	(void)sd_bus_open_system(&system);
	return system;
}

sd_bus_message *unit_question(sd_bus *bus, const char *unit)
{
	AUTO_FREE char *path = nullptr;
	sd_bus_message *m = nullptr;

	if (!bus || sd_bus_path_encode("/org/freedesktop/systemd1/unit", unit, &path) < 0 ||
		sd_bus_message_new_method_call(bus, &m, "org.freedesktop.systemd1", path,
			"org.freedesktop.DBus.Properties", "GetAll") < 0 ||
		sd_bus_message_append(m, "s", "") < 0)
		return sd_bus_message_unref(m);
	return m;
}

static void read_commands(sd_bus_message *m, struct unit_report *r, FILE *withdrawals)
{
	(void)sd_bus_message_enter_container(m, 'a', "(" COMMAND ")");
	while (sd_bus_message_enter_container(m, 'r', COMMAND) > 0) {
		AUTO_FREE char *line = nullptr;
		size_t n;
		FILE *f = xopen_memstream(&line, &n);
		int32_t code = 0, status = 0;
		char **words = nullptr;

		(void)sd_bus_message_skip(m, "s");
		(void)sd_bus_message_read_strv(m, &words);
		(void)sd_bus_message_skip(m, "bttttu");
		(void)sd_bus_message_read(m, "ii", &code, &status);
		(void)sd_bus_message_exit_container(m);
		for (char **word = words; word && *word; word++)
			fprintf(f, " %s", *word);
		fclose(f);
		strv_free(words);
		if (!withdrawals)
			r->was_interrupted |= code == CLD_KILLED && status == SIGTERM;
		else if (strstr(line, " withdraw "))
			fprintf(withdrawals, "%s ", line);
	}
	(void)sd_bus_message_exit_container(m);
}

/* `m` is inside the variant that has the value. */
static void read_property(
	sd_bus_message *m, const char *name, struct unit_report *r, FILE *withdrawals)
{
	const struct {
		const char *name, *type;
		void *to;
	} plain[] = {{"Id", "s", &r->id}, {"Type", "s", &r->type}, {"Result", "s", &r->result},
		{"ActiveState", "s", &r->state}, {"NRestarts", "u", &r->n_restarts},
		{"ExecMainCode", "i", &r->code}, {"ExecMainStatus", "i", &r->status},
		{"ExecMainExitTimestamp", "t", &r->ended}};

	for (size_t i = 0; i < ARRAY_SIZE(plain); i++)
		if (strcmp(name, plain[i].name) == 0)
			(void)sd_bus_message_read(m, plain[i].type, plain[i].to);
	if (strcmp(name, "Job") == 0)
		(void)sd_bus_message_read(m, "(uo)", nullptr, &r->job);
	else if (strcmp(name, "BindsTo") == 0 && !r->binds_to)
		(void)sd_bus_message_read_strv(m, &r->binds_to);
	else if (strcmp(name, "ExecStartPost") == 0)
		read_commands(m, r, nullptr);
	else if (strcmp(name, "ExecStop") == 0)
		read_commands(m, r, withdrawals);
	(void)sd_bus_message_skip(m, nullptr);
}

struct unit_report unit_report_read(sd_bus_message *answer)
{
	struct unit_report r = {"", "", "", "", "/"};
	size_t n;
	FILE *withdrawals = xopen_memstream(&r.withdrawals, &n);
	const char *name;

	if (answer && sd_bus_message_enter_container(answer, 'a', "{sv}") > 0)
		while (sd_bus_message_enter_container(answer, 'e', "sv") > 0 &&
			sd_bus_message_read(answer, "s", &name) > 0 &&
			sd_bus_message_enter_container(answer, 'v', nullptr) > 0) {
			read_property(answer, name, &r, withdrawals);
			(void)sd_bus_message_exit_container(answer);
			(void)sd_bus_message_exit_container(answer);
		}
	fclose(withdrawals);
	return r;
}

void unit_report_done(struct unit_report *r)
{
	strv_free(r->binds_to);
	free(r->withdrawals);
}

bool unit_has_failed(const struct unit_report *r)
{
	return *r->result && strcmp(r->result, "success") != 0 && strcmp(r->type, "oneshot") != 0;
}

bool unit_was_stopped(const struct unit_report *r, const char *vip)
{
	AUTO_FREE char *word = xasprintf(" %s ", vip);
	/* A stop kills the ExecStartPost that runs, and systemd counts that as a failure. */
	const bool is_stopped = strcmp(r->state, "inactive") == 0 ||
				(strcmp(r->state, "failed") == 0 &&
					strcmp(r->result, "signal") == 0 && r->was_interrupted);

	return is_stopped && strstr(r->withdrawals, word);
}
