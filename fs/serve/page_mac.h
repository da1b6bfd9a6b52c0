/* The keyed checksum with which a mount verifies that its cached copy of a page equals the
 * pageserver's version.
 *
 * The copy is often an older version of the same page, and whoever writes files chooses the bytes
 * of both. Two pages with the same XXH3 are easy to make, so this is GMAC (NIST SP 800-38D) with
 * AES-128. Its key is a random number of the mount, which only pageservers are told. Neither the
 * key nor a sum is stored or shown, so the nonce can be constant. However two pages were chosen,
 * their sums are equal with a probability below 2^-51. A page of 8 KiB takes a microsecond. */
#ifndef PFS_SERVE_PAGE_MAC_H
#define PFS_SERVE_PAGE_MAC_H

#include <stdint.h>

#include "base/err.h"

#define PFS_PAGE_MAC_BYTES 16

/* To initialize, set `key` and zero the other fields. For one thread at a time. */
struct pfs_page_mac {
    uint64_t key;
    struct evp_cipher_ctx_st *ctx; /* created for the first sum */
};

/* Compute the sum of len bytes. Errors: PFS_EINTERNAL OpenSSL has failed. */
int pfs_page_mac_sum(struct pfs_page_mac *mac, const void *data, uint32_t len,
                     uint8_t sum[PFS_PAGE_MAC_BYTES]) PFS_MUST_USE;
/* Free the cipher context. */
void pfs_page_mac_release(struct pfs_page_mac *mac);

#endif
