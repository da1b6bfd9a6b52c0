/* What the catalog records of an archived branch, so that it can be listed without fetching it
 * (fs/volume/volume_archive.c). Nothing but listings and quotas relies on these values. */
#ifndef PFS_FS_VOLUME_CATALOG_ARCHIVE_RECORD_H
#define PFS_FS_VOLUME_CATALOG_ARCHIVE_RECORD_H

#include <jansson.h>
#include <stdint.h>

/* In JSON, each field is a signed integer of the same name, and is left out if it is 0. */
#define PFS_ARCHIVE_RECORD_FIELDS(FIELD)                                                           \
    FIELD(layers_version) /* of the manifest that it describes; 0: the branch isn't archived */    \
    FIELD(head)                                                                                    \
    FIELD(horizon)                                                                                 \
    FIELD(has_lost) /* its layers have lost pages */                                               \
    FIELD(files)    /* this and the next three: as in fs/tree/sizes.h */                           \
    FIELD(logical_bytes)                                                                           \
    FIELD(unique_bytes)                                                                            \
    FIELD(history_bytes)                                                                           \
    FIELD(root_mode) /* of its root directory; 0: not recorded, since that has xattrs */           \
    FIELD(root_nlink)                                                                              \
    FIELD(root_uid)                                                                                \
    FIELD(root_gid)                                                                                \
    FIELD(root_size)                                                                               \
    FIELD(root_blocks)                                                                             \
    FIELD(root_atime_ns)                                                                           \
    FIELD(root_mtime_ns)                                                                           \
    FIELD(root_ctime_ns)

struct pfs_archive_record {
#define PFS_ARCHIVE_RECORD_FIELD(name) uint64_t name;
    PFS_ARCHIVE_RECORD_FIELDS(PFS_ARCHIVE_RECORD_FIELD)
};

/* Add the record to a branch's entry as "archived", unless the branch isn't archived. Returns
 * nonzero if memory runs out. */
int pfs_archive_record_to_json(const struct pfs_archive_record *record, json_t *entry);
/* Read the record from a branch's entry. What is missing or invalid is 0. */
void pfs_archive_record_from_json(const json_t *entry, struct pfs_archive_record *out);

#endif
