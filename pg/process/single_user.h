/* Runs SQL in Postgres' single-user mode, where no client and no worker can act first. No server
 * may run on the cluster. It is recovered first, if necessary. Each statement is one line. */
#ifndef PFS_PG_PROCESS_SINGLE_USER_H
#define PFS_PG_PROCESS_SINGLE_USER_H

#include "pg/cluster/database_files.h"
#include "pg/process/server.h"

#define PFS_PG_NAME_BYTES 64

/* With this setting the mount lets the process pass (fs/mount/start_gate.h). */
#define PFS_PG_SINGLE_SPEC (PFS_PG_SPEC_SETTING "=copy,primary," PFS_PG_BY_COMMAND)

struct pfs_pg_single {
    const struct pfs_pg_cluster *cluster;
    const struct pfs_pg_settings *settings;
    const char *failure; /* the title of Postgres's message */
};

/* Run statements in a database, even one that allows no connections. Ownership: after success the
 * caller frees *output, unless output is NULL. Errors: PFS_EIO, with Postgres's message;
 * PFS_ECANCELED. */
int pfs_pg_single_run(const struct pfs_pg_single *j, const char *database, const char *sql,
                      char **output) PFS_MUST_USE;

/* Run `shared` and `each` in any one database, and then `each` in every other database that
 * `is_needed` selects. Either text may be "". Ownership: the caller frees *output, which is that of
 * the first database, also after an error. Errors: those of pfs_pg_single_run(). */
int pfs_pg_single_everywhere(const struct pfs_pg_single *j, const char *shared, const char *each,
                             pfs_pg_database_test *is_needed, char **output) PFS_MUST_USE;

/* Find the next object that an output lists as LABEL, its oid, a colon and its name in hexadecimal.
 * Returns its oid, or 0. */
unsigned long pfs_pg_single_next(const char **at, const char *label, char name[PFS_PG_NAME_BYTES]);

/* Join the lines of one statement. */
struct pfs_path pfs_pg_single_line(const char *statement);

#endif
