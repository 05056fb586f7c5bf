/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/* What agent/readiness/judge.h says about a backend, in words. Pure. */
#include "agent/inspect/why/why.h"

/* Of `in` they need `healths`, `readiness` and `options`. The caller frees the judgement. */
struct judgement *why_judge(const struct why_input *in, const struct vip *vip);
struct ruling why_ruling(
	const struct why_input *in, const struct vip *vip, const struct vip_backend *b);

/* The reasons for which a client cannot use a backend. A waived one counts, because the backend fails all the same;
 * but a drained backend works. */
uint32_t why_problems(const struct ruling *r);
/* Whether the kernel sends it new connections, and somebody is there: it listens, and its host is up. It may have problems. */
bool why_is_usable(const struct ruling *r);
/* Whether it is usable, and its problems may be those of single requests. */
bool why_may_work(const struct ruling *r);
/* "standby", "backup" or "far" for a backend that has no problem, and gets no connections by its options; else NULL. */
const char *why_resting(const struct ruling *r);
/* "weight=2 host=shop.example.com"; NULL: it has none. Caller frees. */
char *why_options_text(const struct vip_backend *b);
/* The first of these reasons (enum reason) and its fix; both are NULL if there is none. */
const char *why_reason_words(const struct why_input *in, const struct vip_backend *b,
	uint32_t reasons, const char **ret_fix);
/* "leaves requests from 10.0.0.5 unanswered; ...", of the peers that do not count; NULL: it has none. Caller frees. */
char *why_excused(const struct why_input *in, const struct vip *vip, const struct vip_backend *b,
	const char **ret_fix);
/* "127.0.0.1" or "::1", if its port is open only there; else NULL. */
const char *why_loopback(
	const struct why_input *in, const struct vip *vip, const struct vip_backend *b);
#define WHY_LOOPBACK_FIX                                                                          \
	"have it listen on all addresses (0.0.0.0); or restart it, if it has started before its " \
	"link was up"
/* What can follow those words: ": " and the output of a check, "; it listens on 127.0.0.1 only", the peers, or "". Caller
 * frees. */
char *why_details(const struct why_input *in, const struct vip *vip, const struct vip_backend *b,
	uint32_t reasons);
const char *why_refusal_fix(const struct why_input *in, enum refusal reason);
const char *why_refusal_text(const struct why_input *in, enum refusal reason);
