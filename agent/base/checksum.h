/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once
/* A 64-bit FNV-1a checksum. It detects accidental changes, but not deliberate ones. */
#include <stddef.h>
#include <stdint.h>

#define CHECKSUM_START UINT64_C(0xcbf29ce484222325)
/* Adds bytes to a checksum, and returns the new one. `sum` is CHECKSUM_START, or the result for the bytes before. */
uint64_t checksum_add(uint64_t sum, const void *bytes, size_t n);
