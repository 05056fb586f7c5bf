/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/kernel/former.h"

#include <inttypes.h>
#include <time.h>

#include "agent/base/array.h"
#include "agent/base/log.h"
#include "agent/base/util.h"

#define HEAD "vipd former 1"
/* Both times are in seconds. */
#define HOUR INT64_C(3600)
#define DAY (24 * HOUR)
/*
 * The metric of a barrier (a former VIP's `unreachable` route) encodes when it expires. This value means the time of
 * the boot, and each hour after that adds one.
 */
#define METRIC_AT_BOOT FIB_BARRIER_METRIC
/*
 * The most `unreachable` routes for former VIPs; the oldest are removed first. The limit matters if services get new
 * names, and so new addresses, all the time.
 */
#define BARRIERS_MAX 50000

static int64_t seconds_since_boot(void)
{
	struct timespec now;

	clock_gettime(CLOCK_BOOTTIME, &now);
	return now.tv_sec;
}

static uint32_t metric_in(int64_t seconds)
{
	return METRIC_AT_BOOT + (uint32_t)((seconds_since_boot() + seconds) / HOUR);
}

/* ---- the file ---- */

/*
 * Writes the state file: each address with the time at which its `unreachable` route expires. An entry with the metric
 * 0 is a VIP that still exists, and gets the time 0.
 */
static void put_lines(FILE *file, const void *content)
{
	const struct barriers *b = content;
	const int64_t boot = (int64_t)time(NULL) - seconds_since_boot();
	char text[IP_ADDR_STRLEN];

	if (b->n)
		fputs(HEAD "\n", file);
	for (const struct fib_route *r = b->list; r && r < b->list + b->n; r++)
		fprintf(file, "%s %" PRId64 "\n", ip_addr_format(&r->network, text),
			r->metric ? boot + ((int64_t)r->metric - METRIC_AT_BOOT) * HOUR : 0);
}

static void drop_lines(void *content)
{
	struct barriers *b = content;

	free(b->list);
	free(b);
}

static const struct state_format format = {.head = HEAD,
	.is_paced = true,
	.delay = NSEC_PER_SEC,
	.put = put_lines,
	.drop = drop_lines,
	.loss = "after a reboot, packets to former VIPs go to the default gateway"};

static void save(struct former *f)
{
	struct barriers *b = xcalloc(1, sizeof(*b));

	b->list = xcalloc(f->known.n + f->n_present + 1, sizeof(*b->list));
	for (size_t i = 0; i < f->known.n; i++)
		b->list[b->n++] = f->known.list[i];
	for (size_t i = 0; i < f->n_present; i++)
		if (!f->is_real(f->userdata, &f->present[i]))
			b->list[b->n++].network = f->present[i];
	state_file_save(f->file, b);
	f->is_unsaved = false;
}

/* ---- barriers: the `unreachable` routes of former VIPs ---- */

/*
 * Notes an `unreachable` route for add_barriers() to install, unless the address may be a real host's. The route
 * expires after `seconds`, rounded up to the next full hour since the boot.
 */
static void plan_barrier(struct former *f, const struct ip_addr *address, int64_t seconds)
{
	if (!f->is_real(f->userdata, address))
		*ARRAY_ADD(f->known.list, f->known.n) =
			(struct fib_route){.network = *address, .metric = metric_in(seconds) + 1};
}

/* Installs the `unreachable` routes that are in f->known from the index `n_before` on. */
static void add_barriers(struct former *f, size_t n_before)
{
	const size_t n = f->known.n - n_before;
	char text[IP_ADDR_STRLEN];
	int r;

	if (!n)
		return;
	f->has_no_barriers = false;
	f->is_unsaved = true;
	r = fib_add_barriers(f->known.list + n_before, n);
	if (r == 0)
		log_info("kernel: %s%s no VIP any more, and unreachable for a day",
			ip_addr_format(&f->known.list[n_before].network, text),
			n > 1 ? " and others are" : " is");
	else
		log_warning("kernel: cannot make the address of a former VIP unreachable: %s",
			strerror(-r));
}

void former_note(struct former *f, const struct step *steps, size_t n_steps)
{
	const size_t n_before = f->known.n;

	for (const struct step *s = steps; s < steps + n_steps; s++)
		if (s->kind == STEP_ROUTE_DEL)
			plan_barrier(f, &s->route.address, DAY);
	add_barriers(f, n_before);
}

void former_follow(struct former *f, const struct kernel_state *have)
{
	const size_t n_before = f->known.n, n = have->n_routes;
	struct ip_addr *now = xcalloc(n + 1, sizeof(*now));

	for (size_t i = 0; i < n; i++)
		now[i] = have->routes[i].address;
	for (size_t i = 0; !f->has_followed && i < f->n_present; i++)
		if (!addresses_have(now, n, &f->present[i]))
			plan_barrier(f, &f->present[i], DAY);
	add_barriers(f, n_before);
	f->is_unsaved |= n != f->n_present || (n && memcmp(now, f->present, n * sizeof(*now)) != 0);
	free(f->present);
	f->present = now;
	f->n_present = n;
	f->has_followed = true;
	if (f->is_unsaved)
		save(f);
}

struct ip_addr *former_addresses(const struct former *f, size_t *ret_n)
{
	struct ip_addr *list = xcalloc(f->known.n + f->n_present + 1, sizeof(*list));

	for (size_t i = 0; i < f->known.n; i++)
		list[i] = f->known.list[i].network;
	for (size_t i = 0; i < f->n_present; i++)
		list[f->known.n + i] = f->present[i];
	*ret_n = addresses_sort(list, f->known.n + f->n_present);
	return list;
}

static void collect(void *userdata, const struct fib_route *route)
{
	struct barriers *b = userdata;

	*ARRAY_ADD(b->list, b->n) = *route;
}

static int read_all(struct barriers *ret)
{
	int r = fib_each_barrier(AF_INET, collect, ret);

	return r < 0 ? r : fib_each_barrier(AF_INET6, collect, ret);
}

static int compare_ends(const void *a, const void *b)
{
	return COMPARE(
		((const struct fib_route *)a)->metric, ((const struct fib_route *)b)->metric);
}

void former_sweep(struct former *f)
{
	struct barriers all = {0};
	/*
	 * No `unreachable` route expires before vipd has made the VIPs' own routes. Those that former_bar_all()
	 * installs at boot are expired from the start, but must keep packets for VIPs away from the default gateway
	 * until then.
	 */
	uint32_t now = f->has_followed ? metric_in(0) : 0;
	size_t n_over = 0, n_before = f->known.n;

	if (!f->has_no_barriers && read_all(&all) == 0) {
		free(f->known.list);
		f->known = (struct barriers){0};
		if (all.n > BARRIERS_MAX)
			qsort(all.list, all.n, sizeof(*all.list), compare_ends);
		for (size_t i = 0; i < all.n; i++)
			if (all.n - i > BARRIERS_MAX || all.list[i].metric <= now ||
				f->is_real(f->userdata, &all.list[i].network))
				all.list[n_over++] = all.list[i];
			else
				*ARRAY_ADD(f->known.list, f->known.n) = all.list[i];
		f->has_no_barriers = fib_remove_barriers(all.list, n_over) == 0 && n_over == all.n;
		if (f->known.n != n_before)
			save(f);
	}
	free(all.list);
}

/* ---- starting and stopping ---- */

/*
 * Parses a line "ADDRESS END" of the state file, and returns false if it is damaged. With `restores`, plans the
 * address's `unreachable` route again, but for a day at most, in case the clock is wrong.
 */
static bool take_line(struct former *f, char *line, bool restores)
{
	const int64_t now = time(NULL);
	struct ip_addr address;
	int64_t end;

	if (ip_addr_parse(strsep(&line, " "), &address) < 0 || !line)
		return false;
	end = strtoll(line, &line, 10);
	if (*line)
		return false;
	if (!end)
		*ARRAY_ADD(f->present, f->n_present) = address;
	else if (restores && end > now)
		plan_barrier(f, &address, end - now < DAY ? end - now : DAY);
	return true;
}

/*
 * Reads the state file, and reinstalls the `unreachable` routes after a reboot. Returns false if the file is damaged.
 */
static bool restore(struct former *f, const char *state_dir)
{
	AUTO_FREE char *path = xasprintf("%s/former", state_dir);
	AUTO_CONTENT struct state_content c = {0};
	bool is_whole, restores;
	char *rest;

	f->file = state_file_new(&format, path);
	/*
	 * If the kernel still has any of vipd's `unreachable` routes, they are more current than the file, so restore
	 * none.
	 */
	restores = read_all(&f->known) == 0 && !f->known.n;
	if (!state_file_read(f->file, &c))
		return true;
	rest = c.bytes;
	is_whole = strcmp(strsep(&rest, "\n"), HEAD) == 0;
	while (rest && *rest)
		is_whole &= take_line(f, strsep(&rest, "\n"), restores);
	if (restores)
		add_barriers(f, 0);
	return is_whole;
}

void former_open(struct former *f, const char *state_dir)
{
	f->is_unsaved = !restore(f, state_dir);
	if (f->is_unsaved)
		state_file_set_aside(f->file);
}

/*
 * The callback that tells whether a former VIP's address belongs to a real host, for use at boot. It need not check
 * anything: the addresses come from the state file, where those of real hosts are never saved.
 */
static bool is_never_real(void *userdata, const struct ip_addr *address)
{
	return false;
}

/*
 * VIPs that still existed at the shutdown get `unreachable` routes that are already expired (METRIC_AT_BOOT). So the
 * first former_sweep() after vipd has made the VIPs' own routes removes them.
 */
int former_bar_all(const char *state_dir)
{
	CLEANUP(former_done) struct former f = {is_never_real};
	AUTO_FREE struct fib_route *routes = NULL;

	(void)restore(&f, state_dir);
	routes = xcalloc(f.n_present + 1, sizeof(*routes));
	for (size_t i = 0; i < f.n_present; i++)
		routes[i] = (struct fib_route){.network = f.present[i], .metric = METRIC_AT_BOOT};
	return fib_add_barriers(routes, f.n_present);
}

void former_done(struct former *f)
{
	state_file_free(f->file);
	free(f->known.list);
	free(f->present);
}

int former_flush(struct former *f, const char *state_dir)
{
	AUTO_FREE char *path = xasprintf("%s/former", state_dir);
	struct barriers all = {0};
	int r = read_all(&all);

	f->known.n = f->n_present = 0;
	if (f->file)
		save(f);
	else
		(void)unlink(path);
	if (r == 0)
		r = fib_remove_barriers(all.list, all.n);
	free(all.list);
	return r;
}
