/* Brings a table, a schema or a database back under another name. It is renamed on a temporary
 * server, and then goes through pg_dump and pg_restore to the branch's server.
 * Call pfs_cancel_on_signals() first. Threads: only the main one. */
#ifndef PFS_APPS_MISTAKES_RECOVER_OBJECT_H
#define PFS_APPS_MISTAKES_RECOVER_OBJECT_H

#include <jansson.h>

#include "pg/process/server.h"

struct pfs_object_recovery {
    const char *volume;         /* from pfs_find_volume() */
    const char *point;          /* as cmd_point() gives it */
    const char *branch;         /* its server receives the object; NULL: the default branch */
    const char *on;             /* if `branch` is a follower, the URL of its source */
    const char *table, *schema; /* at most one; without either, the whole database */
    const char *database;       /* NULL: the only one that has the table or schema */
    const char *name;           /* the new name; NULL: keep the old name */
    struct pfs_pg_options pg;
};

/* Restore the object, and fill in the JSON object `result`, as pagefs(5) describes it. Nothing that
 * exists is replaced.
 * Errors: PFS_ENOENT; PFS_EEXIST the name is in use; PFS_EINVAL it is ambiguous; PFS_EIO. */
int pfs_recover_object(const struct pfs_object_recovery *r, json_t *result) PFS_MUST_USE;

#endif
