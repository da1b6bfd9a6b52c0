/* A *piece* is a range of a branch's journal, stored as one object in object storage. Together, a
 * branch's pieces contain the writes that its uploaded layers don't cover.
 *
 *     0   8  magic "pfspiece"
 *     8   4  version: 1
 *    12   4  branch
 *    16  16  uuid of the volume
 *    32   8  from      LSNs
 *    40   8  to
 *    48   8  checksum  of the journal's bytes [from, to)
 *    56   8  length of the rest
 *    64      these bytes as one zstd frame
 *
 * A piece lies within one segment, and begins and ends at the boundary of a record or segment.
 * Numbers are little-endian. Checksums are pfs_checksum(). */
#ifndef PFS_LAYOUT_JOURNAL_PIECE_H
#define PFS_LAYOUT_JOURNAL_PIECE_H

#include "base/buf.h"
#include "base/io.h"
#include "fs/layout/root.h"
#include "wal/segment.h"

#define PFS_PIECE_HEADER 64
#define PFS_PIECE_MAX    (PFS_PIECE_HEADER + 2 * (size_t)PFS_SEGMENT_SIZE)

/* Encode the journal's bytes [piece->from, piece->to) and append the object to out. Sets the
 * piece's checksum. */
int pfs_piece_encode(const struct pfs_segment_id *whose, struct pfs_piece_ref *piece,
                     const void *bytes, struct pfs_buf *out) PFS_MUST_USE;
/* Whether these bytes are a valid part of a journal: whole records, each of which follows the
 * previous one. */
bool pfs_piece_is_valid(const struct pfs_segment_id *whose, const struct pfs_piece_ref *piece,
                        const void *bytes);

/* The end of the first record from `from` on that reaches `enough`; or the piece's end, if no other
 * record follows. Sets *time_ns to the time of the last record up to there, if there is one.
 * `bytes` is the piece's journal, and may be damaged. */
pfs_lsn pfs_piece_find_end(const struct pfs_piece_ref *piece, const void *bytes, pfs_lsn from,
                           pfs_lsn enough, uint64_t *time_ns);

/* Set piece->to and piece->checksum from the header of the object that begins at piece->from. Only
 * pfs_piece_decode() verifies them. Errors: PFS_ECORRUPT. */
int pfs_piece_read_header(const char *name, const void *data, size_t len,
                          struct pfs_piece_ref *piece) PFS_MUST_USE;

/* Decode a piece, and append piece->to - piece->from bytes to out. `name` is for messages. Errors:
 * PFS_ECORRUPT the object is damaged, or isn't the expected piece; PFS_EVERSION. */
int pfs_piece_decode(const char *name, const struct pfs_segment_id *whose,
                     const struct pfs_piece_ref *piece, const void *data, size_t len,
                     struct pfs_buf *out) PFS_MUST_USE;

/* Append a piece's journal bytes to out. pfs_piece_fetch() reads them from the piece's object, and
 * verifies them. pfs_piece_read() reads them from the segments in a volume's directory, without
 * verifying them. Errors: PFS_ENOENT, PFS_ECORRUPT; those of reading. */
int pfs_piece_fetch(struct pfs_objstore *store, const struct pfs_obj_call *call,
                    const struct pfs_segment_id *whose, const struct pfs_piece_ref *piece,
                    struct pfs_buf *out) PFS_MUST_USE;
int pfs_piece_read(struct pfs_io *disk, const struct pfs_segment_id *whose,
                   const struct pfs_piece_ref *piece, struct pfs_buf *out) PFS_MUST_USE;

/* Create a journal in an existing, empty directory from the branch's pieces, fetched from the
 * store. Without pieces, creates an empty journal that continues at branch->flushed. Durable on
 * return.
 * Errors: PFS_ENOENT a piece is missing; PFS_ECORRUPT; those of the store and of io. */
int pfs_pieces_fetch(struct pfs_objstore *store, const struct pfs_obj_call *call,
                     const struct pfs_segment_id *whose, const struct pfs_root_branch *branch,
                     struct pfs_io *io, const char *dir) PFS_MUST_USE;

#endif
