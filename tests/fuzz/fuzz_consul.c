/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * Fuzzes the reader of Consul's responses; local.h describes the input. The services that it finds must reach other
 * nodes unchanged.
 */
#include "tests/fuzz/local.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	local_drive(&driver_consul, data, size);
	return 0;
}
