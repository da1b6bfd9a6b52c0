/* The encoding of membership configurations (config.h) and term histories (terms.h), in messages
 * and in an acceptor's control file.
 *
 *   configuration                        history
 *   size  field                          size  field
 *      8  term                              4  n, at most PFS_HISTORY_MAX
 *      8  generation                        4  zero
 *      1  number of members in `now`       16  n times: term, LSN
 *      1  number of members in `next`
 *      6  zero
 *     member: 8 id, 8 incarnation, 8 length of the address, the address padded with zeros to 8
 *
 * All numbers are little-endian and aligned to 8 bytes. Private to consensus/. */
#ifndef PFS_CONSENSUS_CODEC_H
#define PFS_CONSENSUS_CODEC_H

#include <stddef.h>

#include "consensus/config.h"

#define PFS_CODEC_CONFIG_MAX  (24 + 2 * PFS_MEMBERS_MAX * (24 + PFS_ADDRESS_MAX))
#define PFS_CODEC_HISTORY_MAX (8 + PFS_HISTORY_MAX * 16)

/* Input bytes. Reading past the end returns zeros and sets `bad`. */
struct pfs_byte_reader {
    const unsigned char *at;
    size_t left;
    bool bad;
};

/* Encode at p, which must have room for the maximum. Returns the end. */
unsigned char *pfs_codec_put_config(unsigned char *p, const struct pfs_config *config);
unsigned char *pfs_codec_put_history(unsigned char *p, const struct pfs_terms *history);

/* Decode. Invalid input sets `bad` and leaves *out empty. */
uint64_t pfs_codec_get64(struct pfs_byte_reader *r);
void pfs_codec_get_config(struct pfs_byte_reader *r, struct pfs_config *out);
void pfs_codec_get_history(struct pfs_byte_reader *r, struct pfs_terms *out);

#endif
