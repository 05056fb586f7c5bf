/* SPDX-License-Identifier: GPL-2.0-or-later */
/* Any answers of Nomad, as local.h describes them. Other nodes read the same services as this one. */
#include "tests/fuzz/local.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	local_drive(&driver_nomad, data, size);
	return 0;
}
