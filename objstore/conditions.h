/* Checks whether an object store honours conditional puts (PFS_OBJ_IF_ABSENT and PFS_OBJ_IF_MATCH
 * in pfs_obj_put()). Some stores ignore the conditions, and report success to both of two writers
 * that replace the same object. */
#ifndef PFS_OBJSTORE_CONDITIONS_H
#define PFS_OBJSTORE_CONDITIONS_H

#include "objstore/objstore.h"

/* Put two small objects a few times, then remove them. Errors: PFS_ENOTSUP the store ignores or
 * refuses conditions (the message says what follows from that); those of a put. */
int pfs_obj_check_conditions(struct pfs_objstore *store,
                             const struct pfs_obj_call *call) PFS_MUST_USE;

#endif
