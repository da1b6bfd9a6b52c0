/* The versions that a bucket with versioning keeps of its objects (ListObjectVersions). The option
 * as_of= shows a store by them (s3_as_of.c). Threads: any. */
#ifndef PFS_OBJSTORE_CLOUD_S3_VERSIONS_H
#define PFS_OBJSTORE_CLOUD_S3_VERSIONS_H

#include "objstore/objstore.h"

#define PFS_S3_KEY_ROOM   1025   /* S3's limit for a key, and for a version's id */
#define PFS_NO_VERSION_ID "null" /* of an object that was written without versioning */

struct pfs_s3_version {
    char name[PFS_S3_KEY_ROOM], id[PFS_S3_KEY_ROOM];
    struct pfs_obj_info info; /* its time is by the store's clock */
    bool is_deletion;         /* a delete marker */
};

/* A nonzero result ends the list, and is returned. */
typedef int pfs_s3_version_cb(void *ctx, const struct pfs_s3_version *version);

/* List the versions of all objects of a store that was opened without a key. Those of one object
 * come newest first. Azure has no delete markers. Errors: PFS_ENOTSUP it isn't a bucket, or has
 * objects but no versions; those of a list. */
int pfs_s3_list_versions(struct pfs_objstore *store, const struct pfs_obj_call *call,
                         pfs_s3_version_cb *cb, void *ctx) PFS_MUST_USE;

/* Its part for Azure and Google. Names are whole keys. *has_versions: versioning was on. */
int pfs_cloud_list_versions(struct pfs_objstore *store, const struct pfs_obj_call *call,
                            pfs_s3_version_cb *cb, void *ctx, bool *has_versions) PFS_MUST_USE;

/* Parse one page of S3's list, whose names are whole keys. cb may be NULL. If *more is set, the
 * next page begins after the name and id in *last. Errors: PFS_EIO it is no such page. */
int pfs_s3_versions_parse(const void *xml, size_t len, pfs_s3_version_cb *cb, void *ctx, bool *more,
                          struct pfs_s3_version *last) PFS_MUST_USE;

#endif
