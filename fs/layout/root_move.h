/* The mark of a move (fs/volume/move_mark.h) on a volume in object storage. It is a part of the
 * description of the root's writer, so the compare-and-swap that changes it also shows that nobody
 * has written meanwhile. Threads: any. */
#ifndef PFS_LAYOUT_ROOT_MOVE_H
#define PFS_LAYOUT_ROOT_MOVE_H

#include "fs/layout/root.h"
#include "fs/volume/move_mark.h"

/* The mark that a root has. */
struct pfs_move_mark pfs_root_move_mark(const struct pfs_root *root);

/* Describe this process as the root's writer, with this mark. Nothing is stored.
 * Errors: PFS_ENOMEM. */
int pfs_root_set_move_mark(struct pfs_root *root, const struct pfs_move_mark *mark) PFS_MUST_USE;

/* Replace the stored root, which has `etag` and no writer, by one with this mark. Updates *root and
 * etag. Errors: those of pfs_root_put(). */
int pfs_root_put_move_mark(struct pfs_objstore *store, struct pfs_root *root,
                           char etag[PFS_OBJ_ETAG_MAX],
                           const struct pfs_move_mark *mark) PFS_MUST_USE;

#endif
