/* Percent-encoding, as in RFC 3986: a byte becomes '%' and two hexadecimal digits in upper case.
 * The results are signed and stored, so they must never change. */
#ifndef PFS_BASE_PERCENT_CODE_H
#define PFS_BASE_PERCENT_CODE_H

#include <stdbool.h>
#include <stddef.h>

#include "base/path.h"

/* Whether a byte stays as it is. */
typedef bool pfs_percent_plain_fn(unsigned char c);

/* The RFC's unreserved characters: ASCII letters, digits and "-._~". */
bool pfs_percent_is_unreserved(unsigned char c);

/* Encode every byte that isn't plain; with NULL, all of them. Returns false if the result doesn't
 * fit; `out` then has as many whole bytes as do. */
bool pfs_percent_encode(const char *text, pfs_percent_plain_fn *is_plain, char *out, size_t size);

/* Decode, in place if `out` is `text`. A '%' without two digits stays. is_form: '+' stands for a
 * space. Returns false if the result is cut off. */
bool pfs_percent_decode(const char *text, bool is_form, char *out, size_t size);

/* Encode one part of a URL, such as a user's name. */
struct pfs_path pfs_url_part(const char *text);

#endif
