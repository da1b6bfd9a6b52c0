/* Brings an earlier export up to date, at the cost of what has changed since.
 *
 * An export is the state of a temporary branch, which was forked from a state that is called its
 * *origin* here. Both the earlier export and the new one can be compared with the earlier origin
 * (fs/tree/diff.h), so they differ at most in what these two comparisons list. The first is kept
 * in the export's *record*, the JSON file TARGET/.pagefs-export:
 *
 *     control   hex   a checksum of the exported pg_control, which any start of a server changes
 *     changes         the answer to the request "diff", from the origin to the export; omitted if
 *                     that has failed
 *
 * If the origin is no longer kept, all files are compared instead. */
#ifndef PFS_PG_IMPORT_EXPORT_UPDATE_H
#define PFS_PG_IMPORT_EXPORT_UPDATE_H

#include <jansson.h>

#include "pg/copy/temp_branch.h"
#include "pg/import/transfer.h"

/* Read the record of the export in `target`; *record is NULL if there is no export. The caller
 * releases it. Errors: PFS_EEXIST it is an export of another cluster than c, or a server has run on
 * it. */
int pfs_pg_export_read_record(const struct pfs_pg_cluster *c, const char *target,
                              json_t **record) PFS_MUST_USE;

/* Call this when a transfer has taken the earlier export up. Removes the record, rewrites the pages
 * that have changed, and removes other changed files. If that is possible, it sets
 * t->is_patched. */
int pfs_pg_export_patch(const struct pfs_temp_branch *branch, const json_t *record,
                        struct pfs_pg_transfer *t) PFS_MUST_USE;

/* Write the record of a transfer that has finished. */
int pfs_pg_export_write_record(const struct pfs_temp_branch *branch,
                               const struct pfs_pg_transfer *t) PFS_MUST_USE;

#endif
