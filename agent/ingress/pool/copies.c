/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/ingress/pool/copies.h"

#include "agent/base/items.h"
#include "agent/base/util.h"

static const char *const state_names[] = {[COPY_UNKNOWN] = "unknown",
	[COPY_USABLE] = "usable",
	[COPY_MISSING] = "missing",
	[COPY_ELSEWHERE] = "elsewhere",
	[COPY_EXCUSED] = "excused"};

static enum copy_state state_of(json_object *name)
{
	for (size_t i = 0; i < ARRAY_SIZE(state_names); i++)
		if (str_equal(json_object_get_string(name), state_names[i]))
			return (enum copy_state)i;
	return COPY_UNKNOWN;
}

enum copy_state copies_get(json_object *copies, const char *file)
{
	return state_of(json_object_object_get(copies, file));
}

void copies_set(json_object *copies, const char *file, enum copy_state state)
{
	json_object_object_add(copies, file, json_object_new_string(state_names[state]));
}

bool copies_lack(json_object *copies, const char *file)
{
	return copies_get(copies, file) > COPY_USABLE;
}

bool copies_are_all_usable(json_object *copies)
{
	if (!copies)
		return true;
	json_object_object_foreach(copies, file, name)
	{
		(void)file;
		if (state_of(name) != COPY_USABLE)
			return false;
	}
	return true;
}

static bool lowers_rank(enum copy_state state)
{
	return state == COPY_MISSING || state == COPY_ELSEWHERE;
}

static enum copy_state judge_lack(
	const char *file, enum copy_state before, json_object *others, bool holds_address)
{
	bool another_has = false, another_lacks = false;

	if (holds_address && !lowers_rank(before))
		return COPY_EXCUSED;
	FOR_ITEMS (other, others) {
		another_has |= copies_get(other, file) == COPY_USABLE;
		another_lacks |= copies_lack(other, file);
	}
	/* COPY_ELSEWHERE stays even if no other node reports the file now, because the node that had it may just be
	 * rebooting. */
	if (another_has || before == COPY_ELSEWHERE)
		return COPY_ELSEWHERE;
	/* The node with the pool's address does not lose it over a certificate file that no node has (COPY_EXCUSED). It
	 * can know that no node has the file only if some other node reports the same lack. */
	return holds_address && another_lacks ? COPY_EXCUSED : COPY_MISSING;
}

json_object *copies_follow(
	json_object *found, json_object *before, json_object *others, bool holds_address)
{
	json_object *next;

	if (!found)
		return NULL;
	next = json_object_new_object();
	json_object_object_foreach(found, file, name)
	{
		enum copy_state state = state_of(name);

		if (state != COPY_USABLE)
			state = judge_lack(file, copies_get(before, file), others, holds_address);
		copies_set(next, file, state);
	}
	return next;
}

const char *copies_find_lack(json_object *own, json_object *other)
{
	if (!json_object_is_type(own, json_type_object))
		return NULL;
	json_object_object_foreach(own, file, name)
	{
		if (lowers_rank(state_of(name)) && copies_get(other, file) == COPY_USABLE)
			return file;
	}
	return NULL;
}
