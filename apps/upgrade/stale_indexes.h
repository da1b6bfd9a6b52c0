/* pg_upgrade keeps the files of indexes, although the new version may compute other entries from
 * the same rows, or sort them differently. Such a *stale* index misses rows, and admits duplicates.
 * A conversion checks each index that could be stale, and rebuilds those that are
 * (docs/design/major-upgrade.md). */
#ifndef PFS_APPS_UPGRADE_STALE_INDEXES_H
#define PFS_APPS_UPGRADE_STALE_INDEXES_H

#include "base/json.h"
#include "pg/sql/sql.h"

/* What is known of a cluster's indexes. It lasts from a rehearsal to the real upgrade, which then
 * only checks what has changed. Initially zeroed. */
struct pfs_stale_indexes {
    /* The caller may set these before each conversion. */
    json_t *late_pages; /* as in late_pages.h, and owned by this struct; NULL: all pages are late */
    /* Are called for an index that is stale and can't be rebuilt, and for a table that is
     * partitioned by a collation or function that has changed. If they are NULL, there is only a
     * warning. */
    void (*on_wrong_index)(void *ctx, const char *name);
    void (*on_wrong_partitions)(void *ctx, const char *name);
    void *ctx;

    /* How long the checks have taken. */
    uint64_t old_digests_ns, new_digests_ns;
    uint64_t once_ns; /* in checks of the order that the real upgrade doesn't repeat */

    struct pfs_suspect_index *all;
    size_t n;
};

/* Examine the indexes in one database of the old cluster. */
int pfs_stale_indexes_note(struct pfs_stale_indexes *x, struct pfs_pg_session *s) PFS_MUST_USE;
/* Check them in the same database of the new cluster, and rebuild those that are stale. An index
 * that can't be rebuilt from its table's rows is reported, and is no error. */
int pfs_stale_indexes_rebuild(struct pfs_stale_indexes *x, struct pfs_pg_session *s) PFS_MUST_USE;
void pfs_stale_indexes_release(struct pfs_stale_indexes *x);

#endif
