/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/sources/services/projects.h"

#include <inttypes.h>

#include "agent/base/arena.h"
#include "agent/base/array.h"
#include "agent/base/checksum.h"
#include "agent/base/strset.h"
#include "agent/sources/services/claims.h"

/* Docker lists only running containers to vipd, so a stopped one looks like a removed one. This many admissions of such
 * containers are kept, and as many refusals. A container that starts again after more than that counts as new. */
constexpr size_t IDLE_MAX = 500;

struct project_ruling {
	char id[LEASE_ID_MAX + 1];
	uint64_t name;
	char *rival; /* It is NULL if the container is offered. */
};

void projects_done(struct projects *p)
{
	for (size_t i = 0; i < p->n; i++)
		free(p->list[i].rival);
	free(p->list);
	*p = (struct projects){};
}

/* ---- names ---- */

const char *projects_name_vip(const char *vip, uint8_t protocol, struct arena *arena)
{
	return arena_printf(arena, "%s/%u", vip, protocol);
}

const char *projects_name_host(const char *route, struct arena *arena)
{
	return claims_name_host(route, arena);
}

/* Returns the name after `at`, or the first one for NULL. The VIP comes first. *route keeps the place. */
static const char *next_name(
	const struct offered *o, const char *at, const char **route, struct arena *arena)
{
	*route = at && !o->routers ? offered_next_route(o, *route) : nullptr;
	if (!at)
		return projects_name_vip(o->vip, o->protocol, arena);
	return *route ? projects_name_host(*route, arena) : nullptr;
}

/* NOLINTBEGIN(bugprone-macro-parentheses): `name` is declared */
#define EACH_NAME(name, o, arena)                                 \
	for (const char *name = nullptr, *name##_route = nullptr; \
		(name = next_name(o, name, &name##_route, arena));)
/* NOLINTEND(bugprone-macro-parentheses) */

/* ---- the memory ---- */

static struct project_ruling make_key(const char *origin, const char *name)
{
	const struct origin_parts parts = origin_split(origin);
	struct project_ruling key = {.name = checksum_add(CHECKSUM_START, name, strlen(name))};

	snprintf(key.id, sizeof(key.id), "%.*s", (int)parts.n_id, parts.id);
	return key;
}

enum admission projects_find(
	const struct projects *p, const char *origin, const char *name, const char **ret_rival)
{
	const struct project_ruling key = make_key(origin, name);

	for (size_t i = p->n; i-- > 0;)
		if (p->list[i].name == key.name && strcmp(p->list[i].id, key.id) == 0) {
			if (ret_rival)
				*ret_rival = p->list[i].rival;
			return p->list[i].rival ? ADMISSION_REFUSED : ADMISSION_OFFERED;
		}
	return ADMISSION_UNDECIDED;
}

bool projects_have_decided(const struct projects *p, const struct offered *o, struct arena *arena)
{
	EACH_NAME (name, o, arena)
		if (projects_find(p, o->origin, name, nullptr) == ADMISSION_UNDECIDED)
			return false;
	return true;
}

static void remember(struct projects *p, const char *origin, const char *name, const char *rival)
{
	struct project_ruling *r = ARRAY_ADD(p->list, p->n);

	*r = make_key(origin, name);
	r->rival = rival ? xstrdup(rival) : nullptr;
}

static void forget_oldest(
	struct projects *p, const struct offered_list *reading, struct arena *arena)
{
	size_t n_idle[2] = {};
	struct strset running;

	strset_init(&running, arena);
	for (size_t i = 0; i < reading->n; i++)
		(void)strset_number(&running, make_key(reading->list[i].origin, "").id);
	for (size_t i = p->n; i-- > 0;) {
		struct project_ruling *r = &p->list[i];

		if (strset_find(&running, r->id, strlen(r->id)) != STRSET_NONE ||
			n_idle[r->rival != nullptr]++ < IDLE_MAX)
			continue;
		free(r->rival);
		ARRAY_REMOVE(p->list, p->n, i);
	}
	strset_done(&running);
}

/* ---- deciding ---- */

struct search {
	struct arena *arena;
	const struct offered *newcomer;
	const char *name;
	const struct projects *own; /* It is set while the list is this node's reading. */
	const char *rival;
	bool has_kin; /* The newcomer's own project has the name. */
};

/* A container that starts or is unhealthy counts, too. Otherwise another project would stay beside it for good. */
static bool has_name(const struct search *s, const struct offered *o)
{
	if (!o->project || o->state >= OFFERED_STOPPING)
		return false;
	EACH_NAME (name, o, s->arena)
		if (strcmp(name, s->name) == 0)
			return o->admission != ADMISSION_UNDECIDED ||
			       (s->own && projects_find(s->own, o->origin, name, nullptr) ==
						  ADMISSION_OFFERED);
	return false;
}

static bool look(void *search, const struct offered_list *l)
{
	struct search *s = search;

	for (size_t i = 0; i < l->n && !s->has_kin; i++) {
		const struct offered *o = &l->list[i];

		if (!has_name(s, o))
			continue;
		s->has_kin = str_equal(o->project, s->newcomer->project) ||
			     str_equal(o->joins, s->newcomer->project);
		if (!s->rival && o->options.backup == s->newcomer->options.backup)
			s->rival = arena_strdup(s->arena, o->project);
	}
	return !s->has_kin;
}

bool projects_decide(
	struct projects *p, const struct offered_list *reading, const struct project_others *others)
{
	struct arena *arena = arena_new();
	const size_t n_before = p->n;
	bool has_decided;

	for (size_t i = 0; i < reading->n; i++) {
		const struct offered *o = &reading->list[i];

		if (o->admission != ADMISSION_UNDECIDED)
			continue;
		EACH_NAME (name, o, arena) {
			struct search s = {arena, o, name, p};

			if (projects_find(p, o->origin, name, nullptr) != ADMISSION_UNDECIDED)
				continue;
			(void)look(&s, reading);
			s.own = nullptr;
			if (!s.has_kin)
				others->each(others->userdata,
					*name == '/' ? name : claims_name_vip(o, arena), look, &s);
			remember(p, o->origin, name, s.has_kin ? nullptr : s.rival);
		}
	}
	has_decided = p->n > n_before;
	if (has_decided)
		forget_oldest(p, reading, arena);
	arena_free(arena);
	return has_decided;
}

/* ---- the state file ---- */

void projects_to_state(const struct projects *p, FILE *f)
{
	fprintf(f, "projects %" PRIu64 "\n", p->since);
	for (size_t i = 0; i < p->n; i++)
		fprintf(f, "ruling %s %016" PRIx64 " %s\n", p->list[i].id, p->list[i].name,
			str_or(p->list[i].rival, "-"));
}

void projects_from_state(struct projects *p, const char *text, uint64_t now)
{
	const char *since = strstr(text, "\nprojects ");
	char rival[SERVICE_NAME_MAX + 1];

	p->since = since ? strtoull(since + strlen("\nprojects "), nullptr, 10) : now;
	for (const char *line = text; (line = strstr(line, "\nruling ")); line++) {
		struct project_ruling r = {};

		if (sscanf(line, "\nruling %12s %" SCNx64 " %63s", r.id, &r.name, rival) != 3)
			continue;
		r.rival = strcmp(rival, "-") == 0 ? nullptr : xstrdup(rival);
		*ARRAY_ADD(p->list, p->n) = r;
	}
}
