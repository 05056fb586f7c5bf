/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/kernel/former.h"

#include <time.h>

#include "agent/base/array.h"
#include "agent/base/log.h"
#include "agent/base/util.h"
#include "ipvs/fib.h"

#define HOURS 24
/* The metric of a barrier that ends at the boot. It grows by one for each hour. */
#define METRIC_AT_BOOT 1000000
/* For services that get a new name all the time. The oldest go first. */
#define BARRIERS_MAX 50000

struct barriers {
	size_t n;
	struct fib_route *list;
};

static uint32_t metric_now(void)
{
	struct timespec now;

	clock_gettime(CLOCK_BOOTTIME, &now);
	return METRIC_AT_BOOT + (uint32_t)(now.tv_sec / 3600);
}

void former_note(struct former *f, const struct step *steps, size_t n_steps)
{
	AUTO_FREE struct fib_route *list = NULL;
	char text[IP_ADDR_STRLEN];
	size_t n = 0;
	int r;

	for (const struct step *s = steps; s < steps + n_steps; s++)
		if (s->kind == STEP_ROUTE_DEL && !f->is_real(f->userdata, &s->route.address))
			*ARRAY_ADD(list, n) = (struct fib_route){
				.network = s->route.address, .metric = metric_now() + HOURS + 1};
	f->none &= !n;
	r = fib_add_barriers(list, n);
	if (r == 0 && n)
		log_info("kernel: %s%s no VIP any more, and unreachable for a day",
			ip_addr_format(&list->network, text), n > 1 ? " and others are" : " is");
	if (r < 0)
		log_warning("kernel: cannot make the address of a former VIP unreachable: %s",
			strerror(-r));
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
	uint32_t now = metric_now();
	size_t n_over = 0;

	if (!f->none && read_all(&all) == 0) {
		if (all.n > BARRIERS_MAX)
			qsort(all.list, all.n, sizeof(*all.list), compare_ends);
		for (size_t i = 0; i < all.n; i++)
			if (all.n - i > BARRIERS_MAX || all.list[i].metric <= now ||
				f->is_real(f->userdata, &all.list[i].network))
				all.list[n_over++] = all.list[i];
		f->none = fib_remove_barriers(all.list, n_over) == 0 && n_over == all.n;
	}
	free(all.list);
}

int former_flush(void)
{
	struct barriers all = {0};
	int r = read_all(&all);

	if (r == 0)
		r = fib_remove_barriers(all.list, all.n);
	free(all.list);
	return r;
}
