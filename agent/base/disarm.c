/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/base/disarm.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include "agent/base/utf8.h"
#include "agent/base/util.h"

/* Stands for a byte that begins no character (U+FFFD). */
#define REPLACEMENT 0xfffd

static const struct range {
	uint32_t first, last;
} dangerous[] = {
	{0x00, 0x1f},       /* controls */
	{0x7f, 0x9f},       /* more controls */
	{0xad, 0xad},       /* the soft hyphen */
	{0x61c, 0x61c},     /* a mark of direction */
	{0x200b, 0x200f},   /* marks of direction, characters without width */
	{0x2028, 0x202e},   /* line ends, embedding and override of direction */
	{0x2060, 0x206f},   /* invisible operators, isolation of direction */
	{0xfeff, 0xfeff},   /* byte order mark */
	{0xfff9, 0xfffd},   /* annotations, replacement */
	{0xe0000, 0xe007f}, /* tags */
};

static bool is_dangerous(uint32_t c)
{
	for (size_t i = 0; i < ARRAY_SIZE(dangerous); i++)
		if (c >= dangerous[i].first && c <= dangerous[i].last)
			return true;
	return false;
}

/* The first character of a text that is not empty, and how many bytes it takes. */
static size_t next_character(const char *text, uint32_t *ret)
{
	size_t n = utf8_length(text);
	uint32_t c = (uint8_t)text[0];

	if (n > 1)
		c &= 0x7fu >> n;
	for (size_t i = 1; i < n; i++)
		c = c << 6 | ((uint8_t)text[i] & 0x3f);
	*ret = n ? c : REPLACEMENT;
	return n ? n : 1;
}

char *disarm(char *text)
{
	char *to = text;
	uint32_t c;

	for (size_t i = 0, n; text[i]; i += n) {
		n = next_character(text + i, &c);
		if (is_dangerous(c)) {
			*to++ = '?';
		} else {
			memmove(to, text + i, n);
			to += n;
		}
	}
	*to = '\0';
	return text;
}

void print_disarmed(const char *text, FILE *out)
{
	uint32_t c;

	for (size_t n; *text; text += n) {
		n = next_character(text, &c);
		if (is_dangerous(c))
			fputc('?', out);
		else
			fwrite(text, 1, n, out);
	}
}

void print_disarmed_json(const char *json, FILE *out)
{
	uint32_t c;

	for (size_t n; *json; json += n) {
		n = next_character(json, &c);
		if (c < ' ' ||
			!is_dangerous(c)) /* line ends between values; in texts they are escaped */
			fwrite(json, 1, n, out);
		else if (c < 0x10000)
			fprintf(out, "\\u%04x", (unsigned int)c);
		else
			fprintf(out, "\\u%04x\\u%04x", 0xd800 + (unsigned int)((c - 0x10000) >> 10),
				0xdc00 + (unsigned int)(c & 0x3ff));
	}
}

static void end_character(struct disarmer *f, FILE *to)
{
	print_disarmed(f->begun, to);
	*f = (struct disarmer){.out = f->out};
}

static void filter_byte(struct disarmer *f, char byte, FILE *to)
{
	if (f->n_begun && (uint8_t)byte >> 6 != 2)
		end_character(f, to);
	if (byte == '\n' || byte == '\t') {
		fputc(byte, to);
		return;
	}
	f->begun[f->n_begun++] = byte;
	if (utf8_length(f->begun) || f->n_begun == sizeof(f->begun) - 1)
		end_character(f, to);
}

/* One write stays one write, so that the lines of several programs do not mix. */
static ssize_t write_filtered(void *filter, const char *bytes, size_t n)
{
	struct disarmer *f = filter;
	AUTO_FREE char *text = NULL;
	size_t n_text;
	FILE *to = xopen_memstream(&text, &n_text);

	for (size_t i = 0; i < n; i++)
		filter_byte(f, bytes[i], to);
	fclose(to);
	return fwrite(text, 1, n_text, f->out) == n_text ? (ssize_t)n : 0;
}

FILE *disarm_stream(FILE *out, struct disarmer *f)
{
	FILE *stream = fopencookie(f, "w", (cookie_io_functions_t){.write = write_filtered});

	if (!stream)
		abort(); /* out of memory */
	*f = (struct disarmer){.out = out};
	setbuf(stream, NULL);
	return stream;
}
