/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/ingress/labels/deployment.h"

#include "agent/base/arena.h"
#include "agent/base/util.h"

/* The longest name of a deployment group, in characters. The name becomes part of a service's name, which also needs
 * room for the application's folder. */
#define GROUP_NAME_MAX 100

/* Returns the length of an id without its deployment colour or group name: that of "/shop" for "/shop-blue" and
 * "/shop@web". Only known colours count, because "/shop-admin" is another application. */
static size_t stem_length(const char *id)
{
	static const char *const colours[] = {"blue", "green", "red", "black"};
	const char *mark = strchr(id, DEPLOYMENT_MARK);

	if (mark)
		return (size_t)(mark - id);
	for (size_t i = 0; i < ARRAY_SIZE(colours); i++)
		if (str_ends_with(id, colours[i])) {
			size_t n = strlen(id) - strlen(colours[i]);

			return n - (n > 0 && (id[n - 1] == '-' || id[n - 1] == '.'));
		}
	return strlen(id);
}

const char *deployment_id(struct arena *arena, const char *app, const char *name)
{
	static const char good[] =
		"abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-._/";
	const char *slash = strchr(app + 1, '/');
	size_t n = slash ? (size_t)(slash - app) + 1 : stem_length(app);
	char *id;

	name += *name == '/'; /* As in Marathon-LB, "/web" and "web" name the same group. */
	if (!*name || name[strspn(name, good)] || strlen(name) > GROUP_NAME_MAX)
		return NULL;
	id = arena_printf(arena, "%.*s%c%s", (int)n, app, DEPLOYMENT_MARK, name);
	for (char *c = id + n; *c; c++)
		if (*c == '/')
			*c = '_';
	return id;
}

bool deployment_is_related(const char *a, const char *b)
{
	if (strchr(a + 1, '/') || strchr(b + 1, '/') ||
		(!strchr(a, DEPLOYMENT_MARK) && !strchr(b, DEPLOYMENT_MARK)))
		return false;
	return stem_length(a) == stem_length(b) && strncmp(a, b, stem_length(a)) == 0;
}
