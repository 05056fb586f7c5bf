/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * It is idle, applies a plan, or waits for a reading of the kernel. A wanted state or an audit makes
 * a plan. The event loop calls on_portion() once per turn. It applies some steps and measures how long they took, so
 * that the next portion takes about PORTION_TARGET. Between two portions the loop serves clients and timers.
 *
 * While the kernel is in step, a new plan starts from the state that was wanted before. It shares most services with
 * the new one, so only the others are compared. In all other cases the plan starts from what the kernel is known to
 * hold.
 *
 * A step that fails ends its plan, because the later steps rely on it. The auditor reads the kernel again, and a
 * second plan starts from what is there; a state that is wanted meanwhile waits for it. If a step for the same
 * address fails again, vipd sets the address aside and goes on without it. It tries these addresses again at growing
 * intervals and at every audit: an IPv6 address of this node, for example, cannot be the source of a route in its
 * first second or two. The log says when steps begin to fail, and when they work again.
 *
 * The cutter holds deletions back that would end connections. A plan that lacks such steps does not settle: the cutter
 * says when to make the next one.
 *
 * The last portions of a plan put the destinations in this node's order (order.h).
 */
#include "agent/kernel/reconcile.h"

#include <errno.h>
#include <sys/param.h>

#include "agent/base/array.h"
#include "agent/base/log.h"
#include "agent/base/loop.h"
#include "agent/base/turn.h"
#include "agent/kernel/additions.h"
#include "agent/kernel/commands.h"
#include "agent/kernel/cut/at_once.h"
#include "agent/kernel/cut/cutter.h"
#include "agent/kernel/order.h"
#include "agent/kernel/wanted.h"

/* How long one portion may hold the event loop. */
#define PORTION_TARGET (3 * NSEC_PER_MSEC)
#define PORTION_MAX 512
/* The first steps of a kind. Their costs differ widely: adding a destination takes 2 us, or some ms if a large table has
 * just been deleted. */
#define PORTION_UNPRICED 32
/* A younger reading of the kernel still says which services there are. */
#define FRESH (100 * NSEC_PER_MSEC)
/* More new services than this are not looked up one by one: it is cheaper to read all. */
#define LOOKED_UP 64
/* Errors of a portion whose steps are known. */
#define ERRORS_KEPT 64
/* Log lines about failed steps of one wanted state. */
#define ERRORS_LOGGED 5
/* Plans for one wanted state, with a reading of the kernel before each. */
#define ATTEMPTS 5
/* Between two tries for the addresses that are set aside; doubles each time. Each try reads the kernel. */
#define RETRY_MIN (500 * NSEC_PER_MSEC)
#define RETRY_MAX (30 * NSEC_PER_SEC)
/* After a repair, lost services begin no audit for this many times its duration. So if a program keeps deleting
 * them, the additional repairs take at most a tenth of the time. */
#define REPAIR_REST 9
/* The counters of so many services are read too rarely to notice "ipvsadm -C". So one of them is looked up this often. */
#define GLANCE_FROM 500
#define GLANCE (250 * NSEC_PER_MSEC)

/* An audit or a reading that is under way. */
struct audit_job {
	struct audit audit;
	struct reconcile *reconcile; /* NULL: nobody wants the result any more */
	struct wanted *want;
	uint64_t generation;
	struct order_queue misplaced; /* the thread's result */
};

struct reconcile {
	struct kernel *kernel;
	struct kernel_options kernel_options;
	struct plan_options options;
	struct auditor *auditor;
	struct cutter *cutter; /* may be NULL */
	size_t n_held;         /* steps that it has taken out of this plan */
	struct reconcile_handler handler;
	struct reconcile_stats stats;
	struct kernel_state *have;
	struct kernel_state
		*lost; /* during a repair: what the kernel held before others changed it */
	struct wanted *want;
	uint64_t
		generation; /* grows with every plan and wanted state: an older audit is outdated */
	struct audit_job *job;     /* the audit under way */
	struct audit_job *reading; /* nothing is applied until it has ended */
	uint64_t routes_version;   /* grows when `have` or `want` may have other routes */
	struct plan plan;
	struct order_queue unordered;
	size_t cursor;        /* next step of the plan */
	size_t portion;       /* steps of the next portion */
	size_t n_errors;      /* of this plan */
	size_t n_logged;      /* errors of this wanted state that were logged */
	size_t n_skipped;     /* steps left out of this plan: their address is set aside */
	unsigned int attempt; /* plans made for this wanted state, this one included */
	size_t n_aside;
	struct ip_addr *aside; /* addresses whose steps failed twice */
	bool audit_due;        /* it begins when the plan has ended */
	bool auditing;         /* this plan repairs what others changed */
	bool in_step;          /* the kernel has taken all of `want` */
	unsigned int priced;   /* a bit for each kind of step in the last portion */
	bool failing;          /* the last plan ended with errors, and that was logged */
	struct {
		uint64_t version; /* of `have`, when these were counted */
		size_t n_services, n_destinations;
	} owned;
	nsec_t last_read;   /* when `have` was last read as a whole */
	nsec_t since;       /* when vipd learned the cause of the wanted state */
	nsec_t retry_delay; /* of the next retry */
	nsec_t lost_at;     /* When the reading that led to `lost` was begun. */
	nsec_t rests_until; /* Before this time, reconcile_check_services() does nothing. */
	sd_event_source *portions, *retry, *glance;
};

const struct reconcile_stats *reconcile_stats(const struct reconcile *r)
{
	return &r->stats;
}

const struct kernel_state *reconcile_have(const struct reconcile *r)
{
	return r->have;
}

struct kernel *reconcile_kernel(const struct reconcile *r)
{
	return r->kernel;
}

uint64_t reconcile_routes_version(const struct reconcile *r)
{
	return 1 + r->routes_version;
}

size_t reconcile_count_owned(struct reconcile *r, size_t *ret_n_destinations)
{
	const struct reconcile_stats *s = &r->stats;
	uint64_t version = 1 + r->generation + s->n_steps + s->n_reads + s->n_audits;

	if (r->owned.version != version) {
		r->owned.version = version;
		r->owned.n_services = r->owned.n_destinations = 0;
		for (size_t i = 0; i < r->have->n_services; i++)
			if (kernel_state_owns(r->have, r->have->services[i])) {
				r->owned.n_services++;
				r->owned.n_destinations += r->have->services[i]->n_destinations;
			}
	}
	*ret_n_destinations = r->owned.n_destinations;
	return r->owned.n_services;
}

bool reconcile_in_step(const struct reconcile *r)
{
	return r->in_step;
}

struct wanted *reconcile_wanted(const struct reconcile *r)
{
	return r->want;
}

const struct service_key *reconcile_conflicts(const struct reconcile *r, size_t *ret_n)
{
	*ret_n = r->plan.n_conflicts;
	return r->plan.conflicts;
}

static void take_reading(struct reconcile *r, struct kernel_state *fresh)
{
	kernel_state_free(r->have);
	r->have = fresh;
	r->routes_version++;
	r->last_read = now_ns();
}

static int read_kernel(struct reconcile *r)
{
	struct kernel_state *fresh;
	int n = kernel_read(r->kernel, &fresh);

	if (n < 0)
		return n;
	take_reading(r, fresh);
	r->stats.n_reads++;
	return 0;
}

static void log_conflicts(const struct plan *p, size_t n_before)
{
	char buf[SERVICE_KEY_STRLEN];

	if (p->n_conflicts <= n_before)
		return;
	log_warning(
		"%zu VIPs need IPVS services that another program made; leaving these alone: %s%s",
		p->n_conflicts, service_key_format(&p->conflicts[0], buf),
		p->n_conflicts > 1 ? ", ..." : "");
}

static bool is_aside(const struct reconcile *r, const struct step *step)
{
	const struct ip_addr *a = step_address(step);

	return a && addresses_include(r->aside, r->n_aside, a);
}

static void set_aside(struct reconcile *r, const struct step *step)
{
	const struct ip_addr *a = step_address(step);

	if (!a || is_aside(r, step))
		return;
	*ARRAY_ADD(r->aside, r->n_aside) = *a;
}

void reconcile_forget_failures(struct reconcile *r)
{
	r->n_aside = 0;
}

/* Removes the steps for addresses that are set aside. */
static void skip_aside(struct reconcile *r)
{
	struct plan *p = &r->plan;
	size_t kept = 0;

	for (size_t i = 0; r->n_aside && i < p->n_steps; i++)
		if (!is_aside(r, &p->steps[i]))
			p->steps[kept++] = p->steps[i];
	r->n_skipped = r->n_aside ? p->n_steps - kept : 0;
	p->n_steps -= r->n_skipped;
}

static void run_plan(struct reconcile *r)
{
	if (r->lost)
		additions_sort(&r->plan, r->lost);
	if (r->cutter)
		r->n_held = cutter_begin_plan(r->cutter, r->kernel, r->have, &r->plan);
	order_queue_add_planned(&r->unordered, r->have, &r->plan);
	r->stats.n_conflicts = r->plan.n_conflicts;
	r->cursor = 0;
	r->n_errors = 0;
	r->priced = 0;
	r->attempt++;
	r->generation++;
	r->stats.busy = true;
	sd_event_source_set_enabled(r->portions, SD_EVENT_ON);
}

static void make_plan(struct reconcile *r, const struct kernel_state *from)
{
	if (plan_make(&r->plan, from, r->want->state, &r->options) < 0)
		abort(); /* out of memory, as everywhere in agent/ */
}

/* Adds a service to `have` that another program made. */
static void meet(struct reconcile *r, const struct service *stranger)
{
	struct service *svc = kernel_state_service(r->have, &stranger->key);

	if (!svc)
		abort();
	memcpy(svc->scheduler, stranger->scheduler, sizeof(svc->scheduler));
	svc->flags = stranger->flags;
	svc->timeout = stranger->timeout;
	svc->netmask = stranger->netmask;
	for (size_t i = 0; i < stranger->n_destinations; i++)
		if (service_set_destination(svc, &stranger->destinations[i]) < 0)
			abort();
}

/* Other programs may have made services since the last reading. vipd must know of one in the place of a VIP before
 * the VIP's first command, or the VIP's destinations would end up in that service. True if there are such.
 * It does not look for the services of `begun`, which may be NULL. */
static bool meet_strangers(struct reconcile *r, const struct kernel_state *begun)
{
	AUTO_FREE struct service_key *keys = xcalloc(r->plan.n_steps, sizeof(*keys));
	struct kernel_state *there = NULL;
	size_t n = 0;
	bool any = false;
	int x;

	for (size_t i = 0; i < r->plan.n_steps; i++)
		if (r->plan.steps[i].kind == STEP_SERVICE_ADD &&
			!(begun && kernel_state_find(begun, &r->plan.steps[i].key)))
			keys[n++] = r->plan.steps[i].key;
	if (n == 0 || now_ns() - r->last_read < FRESH)
		return false;
	qsort(keys, n, sizeof(*keys), array_cmp_service);
	x = n <= LOOKED_UP ? kernel_read_services(r->kernel, keys, n, &there)
			   : kernel_read_parts(r->kernel, KERNEL_SERVICES, &there);
	if (x < 0)
		return false; /* the commands themselves will fail then */
	for (size_t i = 0; i < there->n_services; i++) {
		const struct service *svc = there->services[i];

		if (!bsearch(&svc->key, keys, n, sizeof(*keys), array_cmp_service))
			continue;
		meet(r, svc);
		any = true;
	}
	kernel_state_free(there);
	return any;
}

/* Makes a plan from what is there to what is wanted, and starts to apply it. `begun` is the wanted state of a plan
 * that this one interrupts, or NULL. Its services are not looked up again, because that would block the loop. */
static void replan(struct reconcile *r, const struct kernel_state *begun)
{
	size_t n_conflicts = r->stats.n_conflicts;

	make_plan(r, r->have);
	if (meet_strangers(r, begun))
		make_plan(r, r->have);
	skip_aside(r);
	log_conflicts(&r->plan, n_conflicts);
	run_plan(r);
}

/* Begins with a wanted state or an audit. */
static void begin(struct reconcile *r, nsec_t since)
{
	r->in_step = false;
	r->since = since;
	r->attempt = 0;
	r->n_logged = 0;
}

/* After a start the steps are the largest thing in memory. */
static void drop_steps(struct plan *p)
{
	free(p->steps);
	p->steps = NULL;
	p->n_steps = p->steps_allocated = 0;
}

/* Does not postpone a retry that is due. */
static void arm_retry(struct reconcile *r)
{
	if (!r->stats.n_failing) {
		r->retry_delay = RETRY_MIN;
		timer_at(r->retry, UINT64_MAX);
	} else if (!timer_is_on(r->retry)) {
		timer_at(r->retry, now_ns() + r->retry_delay);
		r->retry_delay = 2 * r->retry_delay < RETRY_MAX ? 2 * r->retry_delay : RETRY_MAX;
	}
}

static void settle(struct reconcile *r)
{
	if (r->lost)
		r->rests_until = now_ns() + REPAIR_REST * (now_ns() - r->lost_at);
	drop_steps(&r->plan);
	r->lost = kernel_state_free(r->lost);
	r->cursor = 0;
	sd_event_source_set_enabled(r->portions, SD_EVENT_OFF);
	r->stats.busy = false;
	r->stats.n_pending = 0;
	r->stats.n_failing = r->n_errors + r->n_skipped;
	r->in_step = r->stats.n_failing + r->stats.n_conflicts == 0;
	r->stats.n_runs++;
	r->stats.last_done = now_ns();
	r->stats.last_duration = r->stats.last_done - r->since;
	if (!r->stats.n_failing)
		*r->stats.failing = '\0';
	arm_retry(r);
	if (r->auditor && !timer_is_on(r->glance))
		timer_at(r->glance, now_ns() + GLANCE);
	if (r->stats.n_failing && !r->failing)
		log_error("kernel: %zu steps failed; trying again, at growing intervals up to %d s",
			r->stats.n_failing, (int)(RETRY_MAX / NSEC_PER_SEC));
	if (!r->stats.n_failing && r->failing)
		log_notice("kernel: in step with the table again");
	r->failing = r->stats.n_failing > 0;
	r->auditing = false;
	/* There is no other program's service: from now on vipd has made whatever has a mark. */
	if (!r->stats.n_failing && !r->stats.n_conflicts)
		r->options.trust_marks = true;
	if (r->audit_due)
		reconcile_audit(r);
	r->handler.settled(r->handler.userdata);
}

static void on_read(struct audit *a)
{
	struct audit_job *job = a->userdata;
	struct reconcile *r = job->reconcile;

	if (r) {
		r->reading = NULL;
		if (a->error < 0) {
			log_error("kernel: cannot be read: %s", strerror(-a->error));
			r->n_errors++;
			settle(r);
		} else {
			if (!r->lost) {
				r->lost = STEAL(r->have);
				r->lost_at = now_ns() - a->duration;
			}
			take_reading(r, STEAL(a->have));
			replan(r, NULL);
		}
	}
	kernel_state_free(a->have);
	free(job);
}

/* Lets the auditor read the kernel. Nothing is applied until it has ended. */
static void read_beside(struct reconcile *r)
{
	struct audit_job *job = xcalloc(1, sizeof(*job));

	sd_event_source_set_enabled(r->portions, SD_EVENT_OFF);
	job->reconcile = r;
	job->audit = (struct audit){.open = r->kernel_options, .done = on_read, .userdata = job};
	r->reading = job;
	auditor_submit(r->auditor, &job->audit);
}

static void read_and_replan(struct reconcile *r)
{
	if (r->auditor)
		read_beside(r);
	else if (read_kernel(r) < 0)
		settle(r);
	else
		replan(r, NULL);
}

static void forget_reading(struct reconcile *r)
{
	if (r->reading)
		r->reading->reconcile = NULL;
	r->reading = NULL;
}

static void plan_ended(struct reconcile *r)
{
	if (r->n_errors > 0 && r->attempt < ATTEMPTS)
		read_and_replan(r);
	else if (r->n_errors == 0 && r->cutter && cutter_end_plan(r->cutter))
		sd_event_source_set_enabled(r->portions, SD_EVENT_OFF);
	else
		settle(r);
}

/* The next plan goes on with the same attempt. */
static void on_cutter(void *userdata)
{
	struct reconcile *r = userdata;

	if (!r->want || r->reading)
		return;
	r->attempt -= r->attempt > 0;
	replan(r, NULL);
}

int reconcile_start_cutting(struct reconcile *r, sd_event *loop)
{
	return cutter_new(loop, &r->kernel_options, on_cutter, r, &r->cutter);
}

struct cutter *reconcile_cutter(const struct reconcile *r)
{
	return r->cutter;
}

struct tickler *reconcile_tickler(const struct reconcile *r)
{
	return r->cutter ? cutter_tickler(r->cutter) : NULL;
}

/* Another program has just made the service that vipd wanted to add. vipd has added the port entry already, and would
 * take the service for its own at the next reading. So the entry goes again, unless the service has vipd's signature. */
static void disown(struct reconcile *r, const struct service_key *key)
{
	struct step step = {.kind = STEP_PORT_DEL, .key = *key};
	struct kernel_state *there = NULL;
	struct step_error error;
	size_t n_errors;

	if (kernel_read_services(r->kernel, key, 1, &there) < 0)
		return;
	if (there->n_services == 1 && there->services[0]->timeout != SERVICE_SIGNATURE)
		(void)commands_apply(r->kernel, &step, 1, &error, 1, &n_errors);
	kernel_state_free(there);
}

/* A plan can mix changes with repairs. A step is a repair if vipd believed that the kernel had it already. */
static bool is_repair(const struct reconcile *r, const struct step *step)
{
	return r->auditing || (r->lost && kernel_state_has_step(r->lost, step));
}

static void tell_step(const struct reconcile *r, const struct step *step, int error)
{
	if (r->handler.step)
		r->handler.step(r->handler.userdata, step, error, r->auditing);
}

static void step_failed(struct reconcile *r, const struct step *step, int error)
{
	r->n_errors++;
	if (r->n_errors == 1 && error != -ECANCELED)
		explain_failure(step, error, r->stats.failing);
	if (step->kind == STEP_SERVICE_ADD && error == -EEXIST) {
		disown(r, &step->key);
		r->options.trust_marks = false; /* the entry may still be there */
	}
	if (r->attempt > 1)
		set_aside(r, step);
	if (r->failing || error == -ECANCELED)
		return;
	tell_step(r, step, error);
	if (r->n_logged++ < ERRORS_LOGGED)
		log_warning("kernel: %s", explain_failure(step, error, (char[EXPLAIN_STRLEN]){0}));
}

/* With kernel = none, the log is the only place where the steps can be seen. */
static void log_observed(const struct step *step)
{
	nsec_t now = now_ns();
	char buf[STEP_STRLEN];

	log_info("observed at %llu.%06llu: %s", (unsigned long long)(now / NSEC_PER_SEC),
		(unsigned long long)(now % NSEC_PER_SEC / NSEC_PER_USEC), step_format(step, buf));
}

/* Brings `have` up to date after a portion. `errors` are in the order of the steps. */
static void take_over(
	struct reconcile *r, size_t n, const struct step_error *errors, size_t n_errors)
{
	size_t e = 0;

	for (size_t i = 0; i < n; i++) {
		const struct step *step = &r->plan.steps[r->cursor + i];

		if (e < n_errors && errors[e].index == i) {
			step_failed(r, step, errors[e++].error);
			continue;
		}
		tell_step(r, step, 0);
		r->stats.n_repairs += is_repair(r, step);
		r->routes_version += step->kind == STEP_ROUTE_ADD || step->kind == STEP_ROUTE_DEL;
		if (kernel_state_apply(r->have, step) == -ENOMEM)
			abort();
		else if (r->kernel_options.dry)
			log_observed(step);
	}
}

static void adapt_portion(struct reconcile *r, nsec_t held)
{
	if (held > r->stats.longest_hold)
		r->stats.longest_hold = held;
	if (held > PORTION_TARGET && r->portion > 1)
		r->portion /= 2;
	else if (held < PORTION_TARGET / 3 && r->portion < PORTION_MAX)
		r->portion *= 2;
}

/* How many steps to apply now. Portions become small again when steps of another kind begin. */
static size_t next_portion(struct reconcile *r)
{
	size_t n = MIN(r->plan.n_steps - r->cursor, r->portion);
	unsigned int kinds = 0;

	for (size_t i = 0; i < n; i++) {
		kinds |= 1U << r->plan.steps[r->cursor + i].kind;
		if (kinds & ~r->priced) {
			r->portion = MIN(r->portion, PORTION_UNPRICED);
			n = MIN(n, i + r->portion);
		}
	}
	r->priced = kinds;
	return n;
}

/* Tries the addresses that are set aside once more. One failure is enough to set them aside again. */
static int on_retry(sd_event_source *s, uint64_t usec, void *userdata)
{
	struct reconcile *r = userdata;

	if (!r->want || r->stats.busy) /* settling arms it anew */
		return 0;
	r->stats.n_retries++;
	r->n_aside = r->n_skipped = 0;
	begin(r, now_ns());
	r->attempt = 1;
	replan(r, NULL);
	return 0;
}

/* In what is left of the portion's time. False: it needs another one. A cut does not wait: its next plan does this. */
static bool put_in_order(struct reconcile *r, nsec_t begun)
{
	while (r->unordered.n > 0 && r->n_held == 0 && r->n_errors == 0) {
		if (order_next(&r->unordered, r->kernel, r->want->state, r->options.seed) < 0)
			r->n_errors++;
		if (now_ns() - begun > PORTION_TARGET)
			return r->unordered.n == 0;
	}
	return true;
}

static int on_portion(sd_event_source *s, int fd, uint32_t events, void *userdata)
{
	struct reconcile *r = userdata;
	struct step_error errors[ERRORS_KEPT];
	size_t n = next_portion(r), n_errors = 0;
	nsec_t begun = now_ns();
	int x;

	if (n > 0) {
		if (r->handler.before)
			r->handler.before(r->handler.userdata, &r->plan.steps[r->cursor], n);
		x = commands_apply(
			r->kernel, &r->plan.steps[r->cursor], n, errors, ERRORS_KEPT, &n_errors);
		r->stats.n_steps += n;
		r->stats.n_failed += n_errors;
		if (x < 0 || n_errors > ERRORS_KEPT) {
			/* Nothing is known any more. */
			log_error("kernel: a batch of commands was not answered: %s",
				strerror(x < 0 ? -x : EOVERFLOW));
			r->n_errors++;
		} else {
			take_over(r, n, errors, n_errors);
			if (r->cutter)
				cutter_applied(r->cutter, r->have, &r->plan.steps[r->cursor], n);
			r->cursor += n;
		}
		if (n == r->portion)
			adapt_portion(r, now_ns() - begun);
	}
	r->stats.n_pending = r->plan.n_steps - r->cursor + r->n_held;
	if ((r->cursor == r->plan.n_steps && put_in_order(r, begun)) || r->n_errors > 0)
		plan_ended(r);
	return 0;
}

/* Makes a plan from the state that was wanted before. False if another program's service stands in the place of a new
 * one. */
static bool plan_difference(struct reconcile *r, const struct kernel_state *before)
{
	make_plan(r, before);
	for (size_t i = 0; i < r->plan.n_steps; i++) {
		const struct step *step = &r->plan.steps[i];

		if (step->kind == STEP_SERVICE_ADD && kernel_state_find(r->have, &step->key))
			return false;
	}
	skip_aside(r);
	return true;
}

void reconcile_want(struct reconcile *r, struct kernel_state *want, nsec_t since)
{
	struct wanted *before = r->want;
	bool in_step = r->in_step;

	r->want = wanted_new(want);
	r->routes_version += !before || before->state->routes != want->routes;
	r->generation++;
	r->auditing = false;
	begin(r, since);
	if (r->reading)
		; /* the plan is made after that */
	else if (in_step && plan_difference(r, before->state))
		run_plan(r);
	else
		replan(r, before && r->stats.busy ? before->state : NULL);
	wanted_unref(before);
}

/* Applies the steps that the audit found. */
static void repair(struct reconcile *r, struct audit *a)
{
	char buf[STEP_STRLEN];

	kernel_state_free(r->lost);
	r->lost = r->have;
	r->lost_at = now_ns() - a->duration;
	r->have = STEAL(a->have);
	r->routes_version++;
	if (a->plan.n_steps + r->unordered.n == 0) {
		r->lost = kernel_state_free(r->lost);
		return;
	}
	if (a->plan.n_steps > 0 && !r->failing)
		log_warning("kernel: differs from the table in %zu steps, repairing: %s%s",
			a->plan.n_steps, step_format(&a->plan.steps[0], buf),
			a->plan.n_steps > 1 ? ", ..." : "");
	r->n_aside = r->n_skipped = 0; /* what failed is tried again */
	begin(r, now_ns());
	plan_done(&r->plan);
	r->plan = a->plan;
	a->plan = (struct plan){0};
	r->auditing = true;
	run_plan(r);
}

/* Copies the numbers of connections, and from a whole reading also the kernel's order. */
static void take_counts(struct reconcile *r, const struct kernel_state *fresh, bool is_whole)
{
	for (size_t i = 0; i < fresh->n_services; i++) {
		const struct service *svc = fresh->services[i];
		struct service *known = kernel_state_find(r->have, &svc->key);

		if (known && is_whole)
			known->place = svc->place;
		for (size_t k = 0; known && k < svc->n_destinations; k++) {
			const struct destination *d = &svc->destinations[k];
			struct destination *mine =
				service_find_destination(known, &d->address, d->port);

			if (mine) {
				mine->n_active = d->n_active;
				mine->n_inactive = d->n_inactive;
			}
		}
	}
}

/* vipd has changed the kernel during this audit, as it does all the time in a busy cluster. So its steps cannot be
 * applied. But if it asks for one that vipd takes for done, something is wrong. */
static void take_outdated(struct reconcile *r, const struct audit *a)
{
	char buf[STEP_STRLEN];
	size_t i = 0;

	while (i < a->plan.n_steps && !kernel_state_has_step(r->have, &a->plan.steps[i]))
		i++;
	if (i == a->plan.n_steps) {
		take_counts(r, a->have, true);
		return;
	}
	log_warning("kernel: differs from the table, reading it again: %s",
		step_format(&a->plan.steps[i], buf));
	if (!r->stats.busy) {
		begin(r, now_ns());
		r->auditing = r->stats.busy = true;
	}
	read_beside(r);
}

/* In the auditor's thread. */
static void find_misplaced(struct audit *a)
{
	struct audit_job *job = a->userdata;

	order_queue_add_misplaced(&job->misplaced, a->have, a->want, a->options.seed);
}

static void on_audited(struct audit *a)
{
	struct audit_job *job = a->userdata;
	struct reconcile *r = job->reconcile;

	if (r) {
		r->job = NULL;
		r->stats.n_audits++;
		r->stats.last_audit = now_ns();
		r->stats.last_audit_duration = a->duration;
		order_queue_take(&r->unordered, &job->misplaced);
		if (a->error < 0)
			log_error("audit: the kernel cannot be read: %s", strerror(-a->error));
		else if (job->generation == r->generation && !r->stats.busy)
			repair(r, a);
		else if (r->want && !r->reading)
			take_outdated(r, a);
	}
	order_queue_done(&job->misplaced);
	wanted_unref(job->want);
	kernel_state_free(a->have);
	plan_done(&a->plan);
	free(job);
}

void reconcile_audit(struct reconcile *r)
{
	struct audit_job *job;

	r->audit_due = r->stats.busy;
	if (!r->auditor || !r->want || r->stats.busy || r->job)
		return;
	job = xcalloc(1, sizeof(*job));
	job->reconcile = r;
	job->want = wanted_ref(r->want);
	job->generation = r->generation;
	job->audit = (struct audit){
		.open = r->kernel_options,
		.want = r->want->state,
		.options = r->options,
		.then = find_misplaced,
		.done = on_audited,
		.userdata = job,
	};
	r->job = job;
	auditor_submit(r->auditor, &job->audit);
}

/* Returns whether `counted` lacks one of vipd's own services in `have`. Both are sorted. */
static bool lacks_own_service(const struct traffic_table *counted, const struct kernel_state *have)
{
	size_t at = 0;

	for (size_t i = 0; i < have->n_services; i++) {
		const struct service *svc = have->services[i];
		int c = 1;

		while (at < counted->n_services &&
			(c = service_key_cmp(&counted->services[at].key, &svc->key)) < 0)
			at++;
		if (c == 0)
			at++;
		else if (kernel_state_owns(have, svc))
			return true;
	}
	return false;
}

void reconcile_check_services(struct reconcile *r, const struct traffic_table *counted)
{
	/* A plan may have added services since they were counted. */
	if (!r->stats.busy && now_ns() >= r->rests_until && lacks_own_service(counted, r->have))
		reconcile_audit(r);
}

static int on_glance(sd_event_source *s, uint64_t usec, void *userdata)
{
	struct reconcile *r = userdata;
	struct kernel_state *there = NULL;
	size_t n = r->have->n_services >= GLANCE_FROM && !r->stats.busy ? r->have->n_services : 0, i = 0;

	while (i < n && !kernel_state_owns(r->have, r->have->services[i]))
		i++;
	if (i == n)
		return 0; /* Settling arms it anew. */
	if (now_ns() >= r->rests_until &&
		kernel_read_services(r->kernel, &r->have->services[i]->key, 1, &there) >= 0 && !there->n_services)
		reconcile_audit(r);
	kernel_state_free(there);
	timer_at(r->glance, now_ns() + GLANCE);
	return 0;
}

int reconcile_observe(struct reconcile *r, const struct service_key *keys, size_t n_keys)
{
	struct kernel_state *fresh;
	int x = kernel_read_services(r->kernel, keys, n_keys, &fresh);

	if (x < 0)
		return x;
	take_counts(r, fresh, false);
	kernel_state_free(fresh);
	return 0;
}

int reconcile_diff(const struct reconcile *r, const struct kernel_state *have, struct plan *ret)
{
	return r->want ? plan_make(ret, have, r->want->state, &r->options) : -EAGAIN;
}

/* Applies all steps of a plan before it returns. 0, or the first error. */
static int apply_now(void *reconcile, const struct plan *p)
{
	struct reconcile *r = reconcile;
	struct step_error error;
	size_t n_errors = 0;
	int n = commands_apply(r->kernel, p->steps, p->n_steps, &error, 1, &n_errors);

	r->routes_version++;
	r->stats.n_steps += p->n_steps;
	r->stats.n_failed += n_errors;
	if (n >= 0 && n_errors > 0)
		n = error.error;
	for (size_t i = 0; n >= 0 && i < p->n_steps; i++)
		if (kernel_state_apply(r->have, &p->steps[i]) == -ENOMEM)
			abort();
	return n;
}

static int remove_now(struct reconcile *r, const struct plan *p)
{
	const struct cut_at_once how = {reconcile_tickler(r), r->kernel, NULL, apply_now, r};

	return cut_at_once(&how, p);
}

int reconcile_frame(struct reconcile *r)
{
	struct step steps[] = {{.kind = STEP_LINK_ADD}, {.kind = STEP_SETS_ADD}};
	const struct plan p = {.steps = steps, .n_steps = ARRAY_SIZE(steps)};
	int n;

	if (r->have->has_link && r->have->has_sets)
		return 0;
	n = apply_now(r, &p);
	return n < 0 ? n : read_kernel(r);
}

int reconcile_flush(struct reconcile *r)
{
	struct kernel_state *empty = kernel_state_new();
	int n;

	r->want = wanted_unref(r->want);
	r->in_step = false;
	r->generation++;
	sd_event_source_set_enabled(r->portions, SD_EVENT_OFF);
	timer_at(r->retry, UINT64_MAX);
	forget_reading(r);
	r->lost = kernel_state_free(r->lost);
	r->stats.busy = false;
	n = empty ? read_kernel(r) : -ENOMEM;
	plan_done(&r->plan);
	r->cursor = 0;
	if (n >= 0)
		n = plan_make(&r->plan, r->have, empty, &r->options);
	if (n >= 0)
		n = remove_now(r, &r->plan);
	drop_steps(&r->plan);
	kernel_state_free(empty);
	return n;
}

int reconcile_remove_frame(struct reconcile *r)
{
	int n = kernel_remove_frame(r->kernel);
	int x = read_kernel(r); /* a part may be gone even if that failed */

	return n < 0 ? n : x;
}

/* Removes all that vipd has at this address, in the order that plan.h explains. */
static void plan_eviction(struct reconcile *r, const struct ip_addr *address, struct plan *p)
{
	const struct kernel_state *have = r->have;
	struct step *s = p->steps = xcalloc(2 * have->n_services + 2, sizeof(*s));

	if (kernel_state_find_route(have, address))
		*s++ = (struct step){.kind = STEP_ROUTE_DEL, .route.address = *address};
	for (size_t i = 0; i < have->n_services; i++) {
		const struct service *svc = have->services[i];

		if (!ip_addr_equal(&svc->key.address, address) || !kernel_state_owns(have, svc))
			continue;
		*s++ = (struct step){.kind = STEP_SERVICE_DEL, .key = svc->key};
		if (kernel_state_has_port(have, &svc->key))
			*s++ = (struct step){.kind = STEP_PORT_DEL, .key = svc->key};
	}
	if (kernel_state_has_address(have, address))
		*s++ = (struct step){.kind = STEP_ADDRESS_DEL, .route.address = *address};
	p->n_steps = (size_t)(s - p->steps);
}

int reconcile_evict(struct reconcile *r, const struct ip_addr *address)
{
	struct plan p = {0};
	int n = 0;

	plan_eviction(r, address, &p);
	if (p.n_steps > 0) {
		r->in_step = false;
		r->generation++;
		n = remove_now(r, &p);
		n = n < 0 ? n : 1;
	}
	plan_done(&p);
	return n;
}

int reconcile_new(sd_event *loop, const struct kernel_options *kernel, uint64_t seed,
	struct auditor *auditor, const struct reconcile_handler *handler, struct reconcile **ret,
	const char **ret_what)
{
	struct reconcile *r = xcalloc(1, sizeof(*r));
	int n;

	r->kernel_options = *kernel;
	r->auditor = auditor;
	r->options.seed = seed;
	r->handler = *handler;
	r->portion = 256;
	r->retry = loop_timer(loop, on_retry, r);
	r->glance = loop_timer(loop, on_glance, r);
	r->retry_delay = RETRY_MIN;
	n = kernel_open(kernel, &r->kernel, ret_what);
	if (n >= 0) {
		*ret_what = "reading the kernel";
		n = read_kernel(r);
	}
	if (n >= 0) {
		*ret_what = "event loop";
		n = turn_new(loop, &r->portions, on_portion, r);
	}
	if (n < 0) {
		reconcile_free(r);
		return n;
	}
	*ret = r;
	return 0;
}

struct reconcile *reconcile_free(struct reconcile *r)
{
	if (!r)
		return NULL;
	if (r->job)
		r->job->reconcile = NULL;
	forget_reading(r);
	cutter_free(r->cutter);
	sd_event_source_disable_unref(r->portions);
	sd_event_source_disable_unref(r->retry);
	sd_event_source_disable_unref(r->glance);
	plan_done(&r->plan);
	kernel_state_free(r->have);
	kernel_state_free(r->lost);
	wanted_unref(r->want);
	kernel_free(r->kernel);
	order_queue_done(&r->unordered);
	free(r->aside);
	free(r);
	return NULL;
}
