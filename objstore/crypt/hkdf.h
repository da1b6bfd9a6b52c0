/* Derives keys from keys: HKDF with SHA-256 (RFC 5869), extract and expand. */
#ifndef PFS_OBJSTORE_CRYPT_HKDF_H
#define PFS_OBJSTORE_CRYPT_HKDF_H

#include <stddef.h>

#include "base/err.h"

/* Derive out_len bytes from key, which must be hard to guess but needn't be uniform. `purpose`
 * distinguishes the keys derived from the same key: every use has its own string.
 * Errors: PFS_EINTERNAL (OpenSSL, or out of memory); out is undefined then. Threads: any. */
int pfs_hkdf(const void *key, size_t key_len, const void *salt, size_t salt_len,
             const char *purpose, void *out, size_t out_len) PFS_MUST_USE;

#endif
