/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/base/version.h"

/*
 * This weak default lacks the git commit. vipd and vipctl override it with the generated version_commit.c. So after a
 * new commit only these two programs are linked again, and none of the tests.
 */
__attribute__((weak)) const char version_text[VERSION_SIZE] = VIPD_VERSION;
