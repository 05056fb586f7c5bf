/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/* Reads the service files of this node: those in `services_dir`, and those that `vipctl offer` has written. */
#include <sys/stat.h>

#include "agent/config.h"
#include "agent/sources/services/service.h"

struct mistake {
	char *path;
	unsigned int line; /* 0: it is about the whole file or directory */
	char *text;        /* "PATH:LINE: what is wrong" */
};

struct mistakes {
	size_t n;
	struct mistake *list;
	/* Sentences about what is no mistake, but may be meant otherwise: a file that is skipped for its name. */
	size_t n_remarks;
	char **remarks;
};
void mistakes_done(struct mistakes *m);

/* Adds the services of all files to `to`, and what is wrong to `mistakes`; both have none yet. Of `how`, only `before`, is_host() and its
 * userdata count. */
void service_files_read(const struct config *config, const struct offered_file *how,
	struct offered_list *to, struct mistakes *mistakes);

/* Changes when a link among the files comes or goes, or when what it leads to changes. inotify tells neither. */
uint64_t service_files_links(const struct config *config);
