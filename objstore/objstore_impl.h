/* Shared by the implementations of objstore.h. Private to objstore. */
#ifndef PFS_OBJSTORE_OBJSTORE_IMPL_H
#define PFS_OBJSTORE_OBJSTORE_IMPL_H

#include "objstore/objstore.h"
#include "objstore/store_options.h"

/* Open a directory or a bucket. *out has `ops` set; the caller sets its `url`. The caller always
 * releases the options, but pfs_obj_bucket_open() may take over their contents and zero the
 * struct. */
int pfs_obj_dir_open(const char *path, const struct pfs_obj_options *options,
                     struct pfs_objstore **out) PFS_MUST_USE;
int pfs_obj_bucket_open(const char *url, struct pfs_obj_options *options,
                        struct pfs_objstore **out) PFS_MUST_USE;

/* Check a name against the rules in objstore.h. Errors: PFS_EINVAL. */
int pfs_obj_name_check(const char *name) PFS_MUST_USE;
/* Returns PFS_ECANCELED if the call was canceled. */
int pfs_obj_canceled(const struct pfs_obj_call *call) PFS_MUST_USE;

#endif
