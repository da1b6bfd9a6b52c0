/* Copies of a whole disk in memory, and of a store, as any tool would make them. */
#ifndef PFS_TESTS_LIB_COPIES_H
#define PFS_TESTS_LIB_COPIES_H

#include "base/io.h"
#include "objstore/objstore.h"

/* Both are memio's, and `to` is empty. */
int copy_disk_files(struct pfs_io *from, struct pfs_io *to) PFS_MUST_USE;
/* The objects get new dates and etags. */
int copy_store_objects(struct pfs_objstore *from, struct pfs_objstore *to) PFS_MUST_USE;

#endif
