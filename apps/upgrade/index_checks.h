/* The two checks of an index (stale_indexes.c says when each is used). Both leave the database
 * unchanged. Errors: only those that have nothing to do with the index, such as a full disk. */
#ifndef PFS_APPS_UPGRADE_INDEX_CHECKS_H
#define PFS_APPS_UPGRADE_INDEX_CHECKS_H

#include "base/json.h"
#include "pg/sql/sql.h"

/* All texts are SQL. */
struct pfs_index_source {
    const char *values;    /* what the index computes from a row, with commas, after `ctid` */
    const char *predicate; /* which rows it has */
    const char *table, *schema, *owner;
    bool forces_row_security;
    const json_t *pages; /* only these ranges of blocks, as in late_pages.h; NULL: all */
};

struct pfs_index_digest {
    char text[64]; /* "": the values can't be computed */
};

/* Compute a digest of the entries that the index should have. */
int pfs_index_digest(struct pfs_pg_session *s, const struct pfs_index_source *source,
                     struct pfs_index_digest *out) PFS_MUST_USE;

enum pfs_index_order { PFS_INDEX_SORTED, PFS_INDEX_UNSORTED, PFS_INDEX_UNCHECKED };

/* Have amcheck verify that a B-tree is in this server's order. From Postgres 17 on, it also looks
 * for equal keys in a unique index. */
int pfs_index_check_order(struct pfs_pg_session *s, const char *index,
                          enum pfs_index_order *out) PFS_MUST_USE;

/* Whether the last statement has failed for a reason that has nothing to do with its index. */
bool pfs_index_is_servers_fault(const struct pfs_pg_session *s, int err);

#endif
