/* Lists the object versions in a bucket with versioning (ListObjectVersions). The option as_of=
 * uses them to show an earlier state of a store (s3_as_of.c). Threads: any. */
#ifndef PFS_OBJSTORE_CLOUD_S3_VERSIONS_H
#define PFS_OBJSTORE_CLOUD_S3_VERSIONS_H

#include "objstore/objstore.h"

#define PFS_S3_KEY_SIZE   1025   /* S3's limit for a key, and for a version's id */
#define PFS_NO_VERSION_ID "null" /* version id of an object that was written without versioning */

struct pfs_s3_version {
    char name[PFS_S3_KEY_SIZE], id[PFS_S3_KEY_SIZE];
    struct pfs_obj_info info; /* its time is by the store's clock */
    bool is_deletion;         /* a delete marker */
};

/* A nonzero result ends the list, and is returned. */
typedef int pfs_s3_version_cb(void *ctx, const struct pfs_s3_version *version);

/* List the versions of all objects of a store that was opened without an encryption key. The
 * versions of one object come newest first. Azure has no delete markers. Errors: PFS_ENOTSUP the
 * store isn't a bucket, or has objects but no versions; those of a list. */
int pfs_s3_list_versions(struct pfs_objstore *store, const struct pfs_obj_call *call,
                         pfs_s3_version_cb *cb, void *ctx) PFS_MUST_USE;

/* Implements pfs_s3_list_versions() for Azure and Google. Names are full object keys.
 * *has_versions: versioning was enabled. */
int pfs_cloud_list_versions(struct pfs_objstore *store, const struct pfs_obj_call *call,
                            pfs_s3_version_cb *cb, void *ctx, bool *has_versions) PFS_MUST_USE;

/* Parse one page of S3's list, whose names are whole keys. cb may be NULL. If *more is set, the
 * next page begins after the name and id in *last. Errors: PFS_EIO the XML isn't such a page. */
int pfs_s3_versions_parse(const void *xml, size_t len, pfs_s3_version_cb *cb, void *ctx, bool *more,
                          struct pfs_s3_version *last) PFS_MUST_USE;

#endif
