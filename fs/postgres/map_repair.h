/* Works around a fault in the recovery of some releases of Postgres, such as 17.12 and 18.6.
 *
 * Their heap records refer to the page of the visibility map whose bits they clear. If VACUUM has
 * since truncated that page away, and the WAL has no image of it, replay notes it as invalid. The
 * truncation's record withdraws such notes only for the table itself. So a standby or a restored
 * server panics with "WAL contains references to invalid pages".
 *
 * The repair adds an empty page where a record reads one that a later record truncates. An empty
 * page means the same as a missing page, and replay removes it again. Unlike ignore_invalid_pages,
 * it hides no real damage. WAL without such records causes no change. Threads: one at a time. */
#ifndef PFS_FS_POSTGRES_MAP_REPAIR_H
#define PFS_FS_POSTGRES_MAP_REPAIR_H

#include "fs/postgres/names/oid_map.h"
#include "fs/postgres/wal/pg_record_parts.h"
#include "fs/tree/observer.h"

/* The visibility map pages that may be missing during a recovery. Starts out zeroed. */
struct pfs_map_repair {
    struct pfs_oid_map tables;
};

/* Examine a WAL record that Postgres will replay. Pass the records in WAL order. Errors:
 * PFS_ENOMEM. */
int pfs_map_repair_note(struct pfs_map_repair *r, unsigned type,
                        const struct pfs_pg_record_parts *parts) PFS_MUST_USE;
/* pfs_map_repair_note() in the form of a pfs_pg_record_cb. Errors: also PFS_ECORRUPT. */
int pfs_map_repair_note_record(void *repair, const struct pfs_pg_record *record) PFS_MUST_USE;
void pfs_map_repair_release(struct pfs_map_repair *r);

struct pfs_map_page {
    struct pfs_pg_file_id table;
    const char *name; /* of the map's file, in the directory of the table's database */
    uint64_t offset;
    const unsigned char *bytes; /* an empty page */
};

/* Call cb for each page that the recovery may miss. cb must write the page if the file exists, and
 * has only zeros or nothing at the page's offset. A nonzero result of cb stops the loop and is
 * returned. */
typedef int pfs_map_page_cb(void *ctx, const struct pfs_map_page *page);
int pfs_map_repair_each(const struct pfs_map_repair *r, pfs_map_page_cb *cb,
                        void *ctx) PFS_MUST_USE;

/* Write the missing pages for the cluster in the directory `data` of a tree, and call `renewed` for
 * each changed file. */
int pfs_map_repair_in_tree(const struct pfs_map_repair *r, struct pfs_tree *tree, uint64_t data,
                           pfs_renewed_cb *renewed, void *ctx) PFS_MUST_USE;

#endif
