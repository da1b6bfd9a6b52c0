/* Masks (anonymizes) a copy of a cluster: applies a user's rules or script, and then removes
 * everything else that would reveal the unmasked data to a non-superuser:
 *
 *     mask_extras.sql's items  emptied, unless the mask keeps them: settings, comments and more
 *     other databases          dropped; postgres and template1 are made anew, with extensions
 *     materialized views       refreshed
 *     planner statistics       deleted, and collected again
 *     pg_stat_statements, logs their files are removed
 *
 * The files still have old rows, in free space and in the WAL. Only a superuser could read those,
 * so neither a masked database nor its descendants give clients a superuser. */
#ifndef PFS_APPS_MASK_MASK_H
#define PFS_APPS_MASK_MASK_H

#include "pg/roles/database_role.h"

struct pfs_mask {
    const char *text;    /* rules if it begins with '#' (mask_rules.sql), and else SQL */
    struct pfs_path key; /* the key for the rules' hashes */
    const char *known;   /* the columns when a script was first set, as a JSON array; or "" */

    /* Results. */
    /* The value to pass as `known` in later runs; NULL: the same. The caller frees it. */
    char *columns;
    struct pfs_path warning; /* what the mask's author should look at; or "" */
};

/* Run the mask in this database as the role of `l`, clean up, and check the result
 * (mask_check.sql). The server must have no autovacuum.
 * Errors: PFS_EINVAL the mask has failed, with Postgres' message, or has an open decision or
 * finding; PFS_EIO. After any error, the database must not be handed out. */
int pfs_mask_run(const struct pfs_db_login *l, const char *database,
                 struct pfs_mask *mask) PFS_MUST_USE;

/* Generate draft masking rules for all columns of a database. Ownership: the caller frees *text. */
int pfs_mask_draft(const struct pfs_db_login *l, const char *database, char **text) PFS_MUST_USE;

/* Call this after the server has exited: remove the logs and the files of pg_stat_statements, and
 * make everything durable. */
int pfs_mask_finish(const struct pfs_pg_cluster *c) PFS_MUST_USE;

#endif
