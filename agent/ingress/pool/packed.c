/* SPDX-License-Identifier: GPL-2.0-or-later */
#include "agent/ingress/pool/packed.h"

#include <zlib.h>

#include "agent/base/util.h"
#include "agent/ingress/pool/pool.h"

/* Data in zlib's format (RFC 1950) begins with this byte, and JSON never does. */
#define ZLIB_MARK 0x78

uint8_t *packed_write(const char *document, size_t *ret_n, char **ret_error)
{
	size_t n = strlen(document);
	uLongf n_packed = compressBound(n);
	AUTO_FREE uint8_t *packed = NULL;

	if (n <= PACKED_BYTES_MAX) {
		*ret_n = n;
		return (uint8_t *)xstrdup(document);
	}
	packed = xcalloc(n_packed, 1);
	if (compress2(packed, &n_packed, (const Bytef *)document, n, Z_BEST_COMPRESSION) != Z_OK)
		abort(); /* out of memory */
	if (n_packed > PACKED_BYTES_MAX) {
		*ret_error =
			xasprintf("compressed, the document has %lu bytes, and a pool can have at "
				  "most %d; make several pools",
				n_packed, PACKED_BYTES_MAX);
		return NULL;
	}
	*ret_n = n_packed;
	return STEAL(packed);
}

char *packed_read(const uint8_t *bytes, size_t n)
{
	AUTO_FREE char *text = NULL;
	uLongf n_text = POOL_BYTES_MAX;

	if (n == 0 || bytes[0] != ZLIB_MARK)
		return xstrndup((const char *)bytes, n);
	text = xrealloc(NULL, n_text, 1);
	return uncompress((Bytef *)text, &n_text, bytes, n) == Z_OK ? xstrndup(text, n_text) : NULL;
}

char *packed_check(const char *document)
{
	char *error = NULL;
	size_t n;

	free(packed_write(document, &n, &error));
	return error;
}
