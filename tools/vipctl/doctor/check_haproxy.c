/* SPDX-License-Identifier: GPL-2.0-or-later */
/* vipctl doctor names the faults of the running HAProxy that no configuration avoids. They are only notes, because
 * most applications never meet them, and distributions keep such versions for years. */
#include <stdio.h>

#include "tools/vipctl/doctor/facts.h"

struct release {
	unsigned int major, minor, patch;
};

static const struct fault {
	const char *text, *fix;
	struct release fixed; /* All later releases have the fix, too. */
	/* This is the first release of an older branch that has the fix, if any. */
	struct release backport;
} faults[] = {
	/* HAProxy's commit 18ece2b42 fixes it. */
	{"can cut off a page that directly follows an interim answer, such as 103 Early Hints",
		"if an application sends Early Hints, turn them off, or upgrade HAProxy "
		"(docs/reference/limits.md)",
		{3, 2, 10}, {3, 0, 13}},
	/* HAProxy's commit f2b02cfd9 fixes it. The fix for other repeats in 2.6.18 only makes it rarer. */
	{"can let a client repeat a POST if the application breaks off the upload",
		"let applications read the whole upload before they act on it, or upgrade HAProxy "
		"(docs/reference/limits.md)",
		{2, 8, 0}, {0}},
};

static bool is_before(const struct release *a, const struct release *b)
{
	if (a->major != b->major)
		return a->major < b->major;
	return a->minor != b->minor ? a->minor < b->minor : a->patch < b->patch;
}

static bool has_fault(const struct release *r, const struct fault *fault)
{
	bool has_backport = r->major == fault->backport.major && r->minor == fault->backport.minor;

	return is_before(r, has_backport ? &fault->backport : &fault->fixed);
}

void check_haproxy(const struct facts *f, struct findings *out)
{
	struct release r;

	/* NOLINTNEXTLINE(cert-err34-c): four digits cannot overflow */
	if (sscanf(str_or(f->texts[FACT_HAPROXY], ""), "%4u.%4u.%4u", &r.major, &r.minor,
		    &r.patch) != 3)
		return;
	for (size_t i = 0; i < ARRAY_SIZE(faults); i++)
		if (has_fault(&r, &faults[i]))
			findings_add(out, SEVERITY_NOTE, NULL, faults[i].fix, "HAProxy %u.%u.%u %s",
				r.major, r.minor, r.patch, faults[i].text);
}
