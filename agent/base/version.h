/* SPDX-License-Identifier: GPL-2.0-or-later */
#pragma once

/* The most bytes of a version's text, with its NUL. Nodes ignore a longer version of another node. */
#define VERSION_SIZE 24

/* This program's version, such as "0.3.0", or "0.3.0+1a2b3c4" in a vipd or vipctl that was built from git. */
extern const char version_text[VERSION_SIZE];
