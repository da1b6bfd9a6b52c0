/* Compresses journal bytes with zstd at its fastest level, for network links that are slower than
 * the compression. wire.h describes compressed messages, and conn.h says when compression is used.
 *
 * Threads: one at a time per packer. A zeroed struct is an empty packer. */
#ifndef PFS_CONSENSUS_PACK_H
#define PFS_CONSENSUS_PACK_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/err.h"

struct pfs_packer {
    struct ZSTD_CCtx_s *cctx;
    struct ZSTD_DCtx_s *dctx;
    unsigned char *buf;
    size_t cap;
};

/* Compress data into p's buffer, where it stays valid until p is used again. Returns the compressed
 * length, or 0 if that would save less than an eighth, or memory is short. */
uint32_t pfs_pack(struct pfs_packer *p, const void *data, uint32_t len, const void **out);

/* Decompress to exactly `want` bytes, valid until p is used again. Errors: PFS_ECORRUPT the data is
 * damaged or has another length; PFS_ENOMEM. */
int pfs_unpack(struct pfs_packer *p, const void *packed, uint32_t len, uint32_t want,
               const void **out) PFS_MUST_USE;

/* Free the packer's memory. It can be used again. */
void pfs_packer_free(struct pfs_packer *p);

#endif
