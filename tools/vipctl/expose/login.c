/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "tools/vipctl/expose/login.h"

#include <crypt.h>
#include <errno.h>
#include <stdio.h>
#include <unistd.h>

#include "agent/base/arena.h"
#include "agent/base/text.h"
#include "agent/base/util.h"
#include "tools/vipctl/echo.h"
#include "tools/vipctl/pool_state.h"

/* HAProxy computes the hash for each request, and other sites wait meanwhile. So the method is SHA-256 with the fewest
 * rounds that libcrypt allows. */
#define METHOD "$5$"
#define ROUNDS 1000
/* The time for a hash grows with the password's length. */
#define PASSWORD_MAX 128
/* The line has room for a byte order mark, for one byte too many, and for its end. */
#define LINE_SIZE (3 + PASSWORD_MAX + 2)

#define refuse(...) (tell_lines(__VA_ARGS__), NULL)

/* Reads no further than the end of the line, because the rest of the input may be a script. */
static const char *read_line(struct arena *arena)
{
	char line[LINE_SIZE], c;
	size_t n = 0, skipped;

	while (n < sizeof(line) - 1 && read(STDIN_FILENO, &c, 1) == 1 && c != '\n')
		line[n++] = c;
	n -= n > 0 && line[n - 1] == '\r';
	line[n] = '\0';
	skipped = text_mark_length(line, n);
	if (n == skipped)
		return refuse("--login needs a password, from the terminal or as the first line of "
			      "standard input");
	if (n - skipped > PASSWORD_MAX)
		return refuse("--login: the password has more than %d bytes", PASSWORD_MAX);
	for (size_t i = skipped; i < n; i++)
		if ((unsigned char)line[i] < ' ' || line[i] == '\x7f')
			return refuse("--login: the password has a control character");
	return arena_strdup(arena, line + skipped);
}

static const char *ask_twice(struct arena *arena, const char *user)
{
	const char *first, *second;

	fprintf(stderr, "Password for %s: ", user);
	first = read_line(arena);
	if (!first)
		return NULL;
	fputs("The same again: ", stderr);
	second = read_line(arena);
	if (second && !str_equal(first, second))
		return refuse("--login: the two passwords differ");
	return second;
}

const char *login_read_password(struct arena *arena, const char *user)
{
	const char *password;

	if (!echo_turn_off())
		return read_line(arena);
	password = ask_twice(arena, user);
	echo_turn_on();
	return password;
}

const char *login_hash(struct arena *arena, const char *password)
{
	AUTO_FREE struct crypt_data *data = xcalloc(1, sizeof(*data));
	char salt[CRYPT_GENSALT_OUTPUT_SIZE];

	if (!crypt_gensalt_rn(METHOD, ROUNDS, NULL, 0, salt, sizeof(salt)) ||
		!crypt_rn(password, salt, data, sizeof(*data)))
		return refuse("--login: libcrypt makes no hash by SHA-256: %s", strerror(errno));
	return arena_strdup(arena, data->output);
}

bool login_fits(const char *password, const char *hash)
{
	AUTO_FREE struct crypt_data *data = xcalloc(1, sizeof(*data));

	return str_equal(crypt_rn(password, hash, data, sizeof(*data)), hash);
}
