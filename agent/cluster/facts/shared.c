/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/cluster/facts/shared.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>

#include "agent/base/array.h"
#include "agent/base/checksum.h"

#define FORMAT "vipd documents 1"
#define HEAD FORMAT "\n"
#define CHECKSUMS "checksums" /* the line behind the last document */

static uint64_t checksum_of(const struct document *d)
{
	AUTO_FREE char *name = xasprintf("%s %" PRIu64, d->head.key, d->head.counter);

	return checksum_add(checksum_add(CHECKSUM_START, name, strlen(name)), d->bytes, d->n);
}

static void put_checksum(FILE *f, const struct document *d)
{
	fprintf(f, "%016" PRIx64 "\n", checksum_of(d));
}

static void put_document(FILE *f, const struct document *d)
{
	fprintf(f, "%s %" PRIu64 " %u\n", d->head.key, d->head.counter, d->n);
	fwrite(d->bytes, 1, d->n, f);
	fputc('\n', f);
}

static void put_all(FILE *f, struct exchange *e, void (*put)(FILE *f, const struct document *d))
{
	for (unsigned int bucket = 0; bucket < DOCUMENTS_BUCKETS; bucket++) {
		size_t n;
		const struct document *const *list =
			documents_bucket(exchange_documents(e), bucket, &n);

		for (size_t i = 0; i < n; i++)
			if (list[i]->head.node == DOCUMENT_OF_CLUSTER)
				put(f, list[i]);
	}
}

struct state_bytes *shared_copy(struct exchange *e)
{
	struct state_bytes *copy = xcalloc(1, sizeof(*copy));
	FILE *f = xopen_memstream(&copy->bytes, &copy->n);

	fputs(HEAD "\n", f);
	put_all(f, e, put_document);
	fputs(CHECKSUMS "\n", f);
	put_all(f, e, put_checksum);
	if (ferror(f) || fclose(f) != 0)
		abort();
	return copy;
}

const struct state_format shared_format = {.head = FORMAT,
	.put = state_bytes_put,
	.drop = state_bytes_free,
	.loss = "only other nodes keep the pools"};

/* NULL at the end of the documents, and with *ret_error where the file is no such file. */
static struct document *get_document(FILE *f, bool has_checksums, int *ret_error)
{
	struct document_head head = {.node = DOCUMENT_OF_CLUSTER};
	char end;
	struct document *d;
	unsigned int n;
	int r;

	static_assert(sizeof(head.key) == 33, "as the format says");
	r = fscanf(f, "%32s%c", head.key, &end);
	if (has_checksums ? r == 2 && end == '\n' && strcmp(head.key, CHECKSUMS) == 0 : r == EOF)
		return NULL;
	*ret_error = -EBADMSG;
	if (r != 2 || fscanf(f, "%" SCNu64 " %u%c", &head.counter, &n, &end) != 3 || end != '\n' || n > DOCUMENT_BYTES_MAX ||
		!document_is_key(head.key, strlen(head.key)) ||
		!document_is_version(0, head.counter))
		return NULL;
	d = document_new(&head, n);
	if (fread(d->bytes, 1, n, f) != n || getc(f) != '\n') {
		document_free(d);
		return NULL;
	}
	document_digest(d->bytes, n, d->head.digest);
	*ret_error = 0;
	return d;
}

/* False if the next checksum is another. One that is damaged itself says nothing against the document. */
static bool may_be_whole(FILE *f, const struct document *d, int *ret_error)
{
	char line[16 + 2] = "";
	bool readable = fread(line, 1, 17, f) == 17 && strspn(line, "0123456789abcdef") == 16 && line[16] == '\n';
	bool same = readable && strtoull(line, NULL, 16) == checksum_of(d);

	if (!same)
		*ret_error = -EBADMSG;
	return same || !readable;
}

int shared_load(struct exchange *e, nsec_t now, FILE *f)
{
	char head[sizeof(HEAD)] = "";
	AUTO_FREE struct document **list = NULL;
	struct document *d;
	bool has_checksums;
	size_t n = 0;
	int r = 0;

	if (!fgets(head, sizeof(head), f) || strcmp(head, HEAD) != 0)
		return -EBADMSG;
	has_checksums = ungetc(getc(f), f) == '\n';
	while ((d = get_document(f, has_checksums, &r)))
		*ARRAY_ADD(list, n) = d;
	has_checksums &= r == 0;
	for (size_t i = 0; i < n; i++)
		if (!has_checksums || may_be_whole(f, list[i], &r))
			exchange_restore(e, now, list[i]);
		else
			document_free(list[i]);
	return getc(f) == EOF ? r : -EBADMSG;
}
