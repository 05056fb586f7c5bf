/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/kernel/ipsec.h"

#include <errno.h>

#include "agent/base/log.h"
#include "agent/base/loop.h"
#include "ipvs/netconf.h"
#include "ipvs/xfrm.h"

static void note_policy(void *found, const struct xfrm_policy *p)
{
	if ((p->transforms || p->blocks) &&
		(!p->protocol || p->protocol == IPPROTO_TCP || p->protocol == IPPROTO_UDP))
		*(bool *)found = true;
}

/* If the policies cannot be read, there may be one. */
static bool has_policy(void)
{
	bool found = false;

	return xfrm_each_policy(note_policy, &found) < 0 || found;
}

static int on_report(sd_event_source *s, int fd, uint32_t events, void *userdata)
{
	struct ipsec *i = userdata;

	netconf_clear(fd);
	if (i->applies || !has_policy())
		return 0;
	i->applies = true;
	i->found(i->userdata);
	return 0;
}

void ipsec_watch(struct ipsec *i)
{
	int fd = xfrm_watch();

	if (fd >= 0) {
		i->io = loop_watch(i->loop, fd, on_report, i);
		(void)sd_event_source_set_io_fd_own(i->io, true);
	} else if (fd != -EPROTONOSUPPORT) { /* That error means that the kernel has no IPsec. */
		log_warning("firewall: cannot watch IPsec policies: %s; looking at them once per "
			    "audit_interval",
			strerror(-fd));
	}
}

void ipsec_check(struct ipsec *i)
{
	i->applies = has_policy();
}

void ipsec_done(struct ipsec *i)
{
	i->io = sd_event_source_disable_unref(i->io);
}
