/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/kernel/cut/at_once.h"

#include "ipvs/netns.h"

struct work {
	const struct cut_at_once *how;
	struct doomed_list doomed;
	struct listing found;
	bool vips_stay;
};

static struct doomed_list find_doomed(struct kernel *kernel, const struct plan *p)
{
	size_t n;
	AUTO_FREE struct service_key *keys = doomed_services(p, &n);
	struct doomed_list d = {0};
	struct kernel_state *fresh;

	if (n > 0 && kernel_read_services(kernel, keys, n, &fresh) == 0) {
		d = doomed_find(p, fresh, true);
		kernel_state_free(fresh);
	}
	return d;
}

/*
 * Applies the kernel commands in `p` that can run now. Leaves in `p` the deletions that must wait until a backend's
 * connections are listed or reset.
 */
static int apply_part(const struct work *w, struct plan *p)
{
	struct plan later = {0};
	int r;

	doomed_split(p, &later, &w->doomed, NULL, 0);
	r = w->how->apply(w->how->userdata, p);
	plan_done(p);
	*p = later;
	return r;
}

static int list_inside(void *userdata)
{
	struct work *w = userdata;

	w->found = listing_make(&w->doomed);
	return 0;
}

static int tickle_inside(void *userdata)
{
	struct work *w = userdata;

	tickler_add_now(w->how->tickler, &w->found, w->vips_stay);
	return 0;
}

static int apply_in_parts(struct work *w, struct plan *p)
{
	int r = apply_part(w, p);

	if (r < 0)
		return r;
	(void)netns_call(w->how->netns_path, list_inside, w);
	for (size_t i = 0; i < w->doomed.n; i++)
		w->doomed.list[i].listed = true;
	r = apply_part(w, p);
	if (r < 0)
		return r;
	w->vips_stay = p->n_steps == 0;
	if (w->found.n > 0)
		(void)netns_call(w->how->netns_path, tickle_inside, w);
	return w->how->apply(w->how->userdata, p);
}

int cut_at_once(const struct cut_at_once *how, const struct plan *p)
{
	struct work w = {.how = how};
	struct plan copy = {.n_steps = p->n_steps, .steps_allocated = p->n_steps};
	int r;

	if (how->tickler)
		w.doomed = find_doomed(how->kernel, p);
	if (w.doomed.n == 0)
		return how->apply(how->userdata, p);
	copy.steps = xcalloc(p->n_steps, sizeof(*p->steps));
	memcpy(copy.steps, p->steps, p->n_steps * sizeof(*p->steps));
	r = apply_in_parts(&w, &copy);
	plan_done(&copy);
	free(w.doomed.list);
	free(w.found.list);
	return r;
}
