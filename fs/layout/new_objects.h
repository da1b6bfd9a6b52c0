/* Checks that an object store still has the objects that a new root object (root.h) refers to and
 * earlier roots didn't.
 *
 * These objects were stored before the root. But if the store loses its last writes in between, the
 * old root is still there, so the compare-and-swap succeeds. A check after the swap is sufficient:
 * a store that is rolled back later loses the new root before it loses any of these objects.
 *
 * `intact` is a root whose objects are known to exist, so that they needn't be checked.
 * Errors: PFS_ENOENT an object is missing; those of the store. Threads: any. */
#ifndef PFS_LAYOUT_NEW_OBJECTS_H
#define PFS_LAYOUT_NEW_OBJECTS_H

#include "fs/layout/root.h"

/* Check the catalog and all branches. */
int pfs_new_objects_check(struct pfs_objstore *store, const struct pfs_obj_call *call,
                          const struct pfs_root *root, const struct pfs_root *intact) PFS_MUST_USE;

/* Check one branch. *n_pieces is the number of its journal pieces before the first missing one. */
int pfs_new_objects_check_branch(struct pfs_objstore *store, const struct pfs_obj_call *call,
                                 const struct pfs_root_branch *branch,
                                 const struct pfs_root *intact, unsigned *n_pieces) PFS_MUST_USE;

#endif
