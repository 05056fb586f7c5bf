/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/base/text.h"

#include <errno.h>

#include "agent/base/util.h"

static bool begins_with(const char *bytes, size_t n, const char *start, size_t n_start)
{
	return n >= n_start && memcmp(bytes, start, n_start) == 0;
}

size_t text_mark_length(const char *bytes, size_t n)
{
	return begins_with(bytes, n, "\xef\xbb\xbf", 3) ? 3 : 0;
}

const char *text_wrong_encoding(const char *bytes, size_t n)
{
	/* UTF-16 without a byte order mark is recognised by its ASCII characters, in which every other byte is 0. */
	bool unmarked = n >= 4 && !bytes[0] != !bytes[1] && !bytes[0] == !bytes[2] &&
			!bytes[1] == !bytes[3];

	if (begins_with(bytes, n, "\xff\xfe\0\0", 4) || begins_with(bytes, n, "\0\0\xfe\xff", 4))
		return "the file is UTF-32; save it as UTF-8";
	if (begins_with(bytes, n, "\xff\xfe", 2) || begins_with(bytes, n, "\xfe\xff", 2) ||
		unmarked)
		return "the file is UTF-16; save it as UTF-8";
	return NULL;
}

const char *text_clean(char *bytes, size_t n)
{
	const char *error = text_wrong_encoding(bytes, n);
	char *to = bytes;

	if (error)
		return error;
	/* Some programs end a file with NUL, or with Ctrl-Z. */
	while (n > 1 && (bytes[n - 1] == '\0' || bytes[n - 1] == '\x1a'))
		n--;
	if (memchr(bytes, '\0', n))
		return "the file has NUL bytes, so it is damaged or not text";
	bytes[n] = '\0';
	for (const char *p = bytes + text_mark_length(bytes, n); *p;) {
		size_t n_returns = strspn(p, "\r");

		if (!n_returns)
			*to++ = *p++;
		else if (p[n_returns] != '\n')
			to = (char *)memset(to, '\n', n_returns) + n_returns;
		p += n_returns;
	}
	explicit_bzero(to, n + 1 - (size_t)(to - bytes));
	return NULL;
}

char *text_read(int fd, size_t max, char **ret_error)
{
	char *bytes = xrealloc(NULL, max + 1, 1);
	size_t n = 0;
	ssize_t got = 0;
	const char *why;
	int error;

	while (n <= max && (got = TEMP_FAILURE_RETRY(read(fd, bytes + n, max + 1 - n))) > 0)
		n += (size_t)got;
	if (got < 0) {
		error = errno;
		*ret_error = xstrdup(strerror(error));
	} else if (n > max) {
		error = EFBIG;
		*ret_error = xasprintf("the file has more than %zu bytes", max);
	} else if ((why = text_clean(bytes, n))) {
		error = EILSEQ;
		*ret_error = xstrdup(why);
	} else {
		return bytes;
	}
	explicit_bzero(bytes, n);
	free(bytes);
	errno = error;
	return NULL;
}
