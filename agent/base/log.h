/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/* Log lines on stderr. If the journal reads them, each begins with its priority ("<4>..."). Nobody waits for a reader
 * that has stalled: lines are dropped then, and the next one that gets through says how many. */
#include <stdbool.h>
#include <syslog.h>

/* Lines of a lower importance than `level` (LOG_ERR ... LOG_DEBUG) are dropped. */
void log_set_level(int level);
bool log_shows_debug(void);

__attribute__((format(printf, 2, 3))) void log_at(int level, const char *format, ...);

#define log_error(...) log_at(LOG_ERR, __VA_ARGS__)
#define log_warning(...) log_at(LOG_WARNING, __VA_ARGS__)
#define log_notice(...) log_at(LOG_NOTICE, __VA_ARGS__)
#define log_info(...) log_at(LOG_INFO, __VA_ARGS__)
/* The arguments are evaluated only if the line is shown. People attach such logs to bug reports, so never pass a check's
 * command or output, a URL's login or query, or the content of a document. */
#define log_debug(...) (log_shows_debug() ? log_at(LOG_DEBUG, __VA_ARGS__) : (void)0)
