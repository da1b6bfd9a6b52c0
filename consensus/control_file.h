/* The control file: the state of one acceptor. It is replaced atomically and synced with its
 * directory (pfs_io_replace_file()) before any answer that depends on it is sent.
 *
 *   off size  field
 *     0    8  checksum  XXH3-64 of bytes 8 to the end
 *     8    8  magic "pfsctl\n\0"
 *    16    4  version of this format: 1
 *    20    4  length of the file
 *    24   16  uuid of the volume
 *    40    4  branch id
 *    44    4  zero
 *    48    8  node: id           56   8  node: incarnation
 *    64    8  term               72   8  leader
 *    80    8  first              88   8  commit
 *    96       configuration, history: codec.h
 *
 * It doesn't contain the end of the journal, which recovery finds. */
#ifndef PFS_CONSENSUS_CONTROL_FILE_H
#define PFS_CONSENSUS_CONTROL_FILE_H

#include "consensus/acceptor.h"
#include "consensus/codec.h"
#include "wal/segment.h"

#define PFS_CONTROL_VERSION UINT32_C(1)
#define PFS_CONTROL_HEADER  96
#define PFS_CONTROL_MAX     (PFS_CONTROL_HEADER + PFS_CODEC_CONFIG_MAX + PFS_CODEC_HISTORY_MAX)

/* Encode the control file into buf. Returns its length. */
size_t pfs_control_encode(const struct pfs_acceptor_state *state,
                          const struct pfs_segment_id *whose, unsigned char buf[PFS_CONTROL_MAX]);

/* Decode the control file of the journal `whose`. Errors: PFS_ECORRUPT the file is damaged, or
 * belongs to another volume or branch; PFS_EVERSION. */
int pfs_control_decode(const void *buf, size_t len, const struct pfs_segment_id *whose,
                       struct pfs_acceptor_state *out) PFS_MUST_USE;

#endif
