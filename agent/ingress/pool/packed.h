/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/*
 * Packs a pool's document for sharing with all nodes. A document longer than PACKED_BYTES_MAX is compressed with zlib.
 */
#include <stddef.h>
#include <stdint.h>

#include "agent/cluster/facts/documents.h"

/* A packed pool must fit into one shared document. */
#define PACKED_BYTES_MAX DOCUMENT_BYTES_MAX

/* Returns the packed document. If it is too large even when compressed, it returns NULL and sets *ret_error. Caller
 * frees both. */
uint8_t *packed_write(const char *document, size_t *ret_n, char **ret_error);
/* Returns the unpacked document, or NULL if the bytes cannot be unpacked. Caller frees. */
char *packed_read(const uint8_t *bytes, size_t n);
/* Returns why packed_write() would fail, or NULL if it would succeed. Caller frees. */
char *packed_check(const char *document);
