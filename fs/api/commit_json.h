/* Filters the commits of a Postgres cluster, and converts them to the JSON that pagefs(5) describes
 * for pg.log. */
#ifndef PFS_API_COMMIT_JSON_H
#define PFS_API_COMMIT_JSON_H

#include <jansson.h>

#include "fs/postgres/wal/xact_log.h"

struct pfs_commit_filter {
    const char *database, *table; /* NULL: any */
    unsigned kinds;
    uint64_t min_rows;
    bool or_ddl;
};

/* Take the filter from a request, which it borrows. Errors: PFS_EINVAL. */
int pfs_commit_filter_init(struct pfs_commit_filter *f, const json_t *request) PFS_MUST_USE;

/* Whether a commit has changed anything that the filter asks for. */
bool pfs_commit_filter_passes(const struct pfs_commit_filter *f, const struct pfs_pg_commit *c);

/* Add the fields that say what a commit did. */
void pfs_json_set_commit(json_t *j, const struct pfs_pg_commit *c);

/* Add the fields "inserted", "updated" and "deleted". */
void pfs_json_set_rows(json_t *j, const struct pfs_pg_row_counts *rows);
/* Convert the changes that a logical follower didn't apply to a new array of {"schema", "table",
 * "inserted", "updated", "deleted"}. */
json_t *pfs_json_skipped(const struct pfs_pg_skipped *skipped);

#endif
