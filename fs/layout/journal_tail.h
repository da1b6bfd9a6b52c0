/* A branch's *tail* holds the journal that is in object storage, but that no root object (root.h)
 * lists yet. So a commit takes one request, and doesn't replace the root.
 *
 * The root gives the branch a random tail id. The writer then stores each further piece of journal
 * (journal_piece.h) under the name TAIL-FROM, only if that name is absent, and one at a time. The
 * first piece begins where the root's pieces end, and each piece says where the next one begins:
 *
 *     root     branch 1 ends at 0/500, and has the tail 9f
 *     9f-500   a piece up to 0/580
 *     9f-580   a piece up to 0/700
 *     9f-700   absent: the end. Or an empty object, the *closer*: the end for good
 *
 * 1. A new writer first claims the root, so the old one can open no other tail. Then it stores a
 *    closer at the end of each tail, and repeats that until it wins. The old writer stops within
 *    PFS_TAIL_MAX pieces, since it may store no more without a new root.
 * 2. Closers are never removed. So however long the old writer has slept, its next name is taken.
 * 3. A writer that repeats a request sends the same piece. That request may succeed after the piece
 *    was listed by the new writer, and removed as garbage, but it acknowledges nothing new.
 *
 * So the new writer has every commit that the old one has acknowledged, or ever will.
 * Threads: any. */
#ifndef PFS_LAYOUT_JOURNAL_TAIL_H
#define PFS_LAYOUT_JOURNAL_TAIL_H

#include "fs/layout/root.h"
#include "wal/segment.h"

#define PFS_TAIL_MAX 4096 /* pieces */

/* Read and verify the piece that piece->tail and piece->from name, and set its `to` and `checksum`.
 * *time_ns receives the time of its last record, or 0. Errors: PFS_ENOENT; PFS_EFENCED the object
 * is a closer; PFS_ECORRUPT; those of the store. */
int pfs_tail_read_piece(struct pfs_objstore *store, const struct pfs_obj_call *call,
                        const struct pfs_segment_id *whose, struct pfs_piece_ref *piece,
                        uint64_t *time_ns) PFS_MUST_USE;

/* Add the pieces of each tail to its branch in *root, up to the first one that is missing or
 * damaged, and set the branch's `tail_end`. Changes nothing in the store. Errors: those of the
 * store. */
int pfs_tails_follow(struct pfs_objstore *store, const struct pfs_obj_call *call,
                     struct pfs_root *root) PFS_MUST_USE;

/* After pfs_tails_follow(): a branch whose tail has lost a piece, so that commits are missing; or
 * NULL. The loss of a tail's last pieces can't be seen. */
const struct pfs_root_branch *pfs_tails_find_gap(const struct pfs_root *root);

/* Follow and close all tails of a root that this process has claimed. Afterwards *root has their
 * pieces, and no tail. Errors: those of the store. */
int pfs_tails_close(struct pfs_objstore *store, const struct pfs_obj_call *call,
                    struct pfs_root *root) PFS_MUST_USE;

/* Try once to store a branch's closer at `end`. Errors: PFS_EEXIST the tail has grown; those of the
 * store. */
int pfs_tail_put_closer(struct pfs_objstore *store, const struct pfs_obj_call *call,
                        const struct pfs_root_branch *branch, pfs_lsn end) PFS_MUST_USE;

/* Whether a listed object is a closer. */
bool pfs_tail_is_closer(const struct pfs_object_id *id, uint64_t size_bytes);

#endif
