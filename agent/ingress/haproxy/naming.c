/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/ingress/haproxy/naming.h"

#include "agent/base/util.h"
#include "agent/ingress/haproxy/syntax.h"

#define SLOT_PREFIX "service"
#define BACKEND_LINE "backend "
#define SLOT_LINE "\tserver " SLOT_PREFIX

char *naming_file(const char *pool, enum pool_file file)
{
	static const char *const extensions[] = {
		[POOL_FILE_CONFIG] = "cfg",
		[POOL_FILE_DOCUMENT] = "json",
		[POOL_FILE_SPARES] = "apps",
	};

	return xasprintf("pool-%s.%s", pool, extensions[file]);
}

char *naming_path(const char *folder, const char *pool, enum pool_file file)
{
	AUTO_FREE char *name = naming_file(pool, file);

	return xasprintf("%s/config/%s", folder, name);
}

bool naming_error_cites_pool(const char *error, const char *pool)
{
	AUTO_FREE char *name = naming_file(pool, POOL_FILE_CONFIG);
	AUTO_FREE char *citation = xasprintf("/%s:", name);

	return strstr(error, citation) != NULL;
}

char *naming_app(size_t index)
{
	return xasprintf(NAMING_APP_PREFIX "%zu", index + 1);
}

char *naming_app_group(const char *pool, size_t index)
{
	AUTO_FREE char *backend = naming_app(index);

	return naming_group(pool, backend, 0);
}

bool naming_is_app(const char *backend)
{
	return str_starts_with(backend, NAMING_APP_PREFIX);
}

/* Returns the part "app:17" of a name such as "lb.app:17", or NULL if the name has no such part. */
static const char *app_after_pool(const char *name)
{
	const char *dot = strstr(name, "." NAMING_APP_PREFIX);

	return dot ? dot + 1 : NULL;
}

bool naming_is_app_group(const char *group)
{
	return app_after_pool(group) != NULL;
}

size_t naming_app_index(const char *backend)
{
	const char *app = naming_is_app(backend) ? backend : app_after_pool(backend);
	size_t number;

	if (!app)
		return SIZE_MAX;
	number = strtoul(app + strlen(NAMING_APP_PREFIX), NULL, 10);
	return number ? number - 1 : SIZE_MAX;
}

char *naming_group(const char *pool, const char *backend, size_t service)
{
	return xasprintf("%s.%s/" SLOT_PREFIX "%zu", pool, backend, service + 1);
}

char *naming_group_of_server(const char *backend, const char *server, unsigned long *ret_number)
{
	const char *dash = strrchr(server, '-');

	if (!str_starts_with(server, SLOT_PREFIX) || !dash)
		return NULL;
	*ret_number = strtoul(dash + 1, NULL, 10);
	return xasprintf("%s/%.*s", backend, (int)(dash - server), server);
}

void naming_put_backend(FILE *out, const char *pool, const char *backend, const char *defaults)
{
	syntax_put_word(out, "\n" BACKEND_LINE, "%s.%s", pool, backend);
	fprintf(out, " from %s\n", defaults);
}

char *naming_read_backend(const char *line)
{
	if (!str_starts_with(line, BACKEND_LINE "'"))
		return NULL;
	line += strlen(BACKEND_LINE "'");
	return xstrndup(line, strcspn(line, "'"));
}

void naming_put_slot(FILE *out, size_t service, size_t index, const struct slot *slot)
{
	char endpoint[ENDPOINT_STRLEN];

	fprintf(out, SLOT_LINE "%zu-%zu ", service + 1, index + 1);
	if (slot && slot->state == SLOT_READY)
		fputs(endpoint_format(&slot->address, slot->port, endpoint), out);
	else
		fputs(NAMING_NO_ENDPOINT " disabled", out);
}

char *naming_read_slot(
	const char *line, const char *backend, struct slot *ret_slot, size_t *ret_offset)
{
	struct slot slot = {.state = SLOT_READY};
	char service[16], endpoint[64];
	int offset;

	if (sscanf(line, SLOT_LINE "%15[0-9]-%*[0-9] %n%63s", service, &offset, endpoint) != 2)
		return NULL;
	if (str_equal(endpoint, NAMING_NO_ENDPOINT) ||
		endpoint_parse(endpoint, &slot.address, &slot.port) != 0)
		return NULL;
	*ret_slot = slot;
	*ret_offset = (size_t)offset;
	return xasprintf("%s/" SLOT_PREFIX "%s", backend, service);
}
