/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/* A node that reads Docker, Nomad or Consul. */
#include "agent/sources/local/driver.h"
#include "tests/fuzz/fuzz.h"

/* An empty list of the node at 10.0.0.1 and fd00::1. */
struct offered_list local_list(void);
/* Aborts unless the list fits into a document, from which other nodes read the same services. */
void local_check(const struct offered_list *list);
/*
 * Runs a driver on lines "END ANSWER". The last line whose END is the end of a question's path answers it: with status 200 if
 * ANSWER is JSON, with 404 if it is empty, and otherwise with 500. For a stream, each such line is an event.
 * The driver reads at each empty line and at the end, every second time with `offer_all`.
 */
void local_drive(const struct driver *driver, const uint8_t *data, size_t size);
