/* A side: a temporary server on a temporary branch at a point in history, and a session with one of
 * its databases. It has no autovacuum and no fsync, and no network if this process may take that
 * away. The server ends with this process, however that ends, and the branch then expires.
 *
 * Call pfs_cancel_on_signals() first: everything here then fails with PFS_ECANCELED after a Ctrl-C.
 * Threads: only the main one, since a server ends with the thread that has started it. */
#ifndef PFS_PG_HISTORY_SIDE_H
#define PFS_PG_HISTORY_SIDE_H

#include "pg/copy/temp_copy.h"
#include "pg/sql/sql.h"

#define PFS_PG_SIDES_MAX 16 /* at a time; they must not move in memory */

struct pfs_pg_side {
    struct pfs_temp_branch branch;
    struct pfs_pg_cluster cluster;
    struct pfs_pg_child server;
    struct pfs_pg_session *sql; /* of a superuser; NULL until pfs_pg_side_connect() */
    char database[64];          /* that of the session */
    bool has_branch;
};

/* Start n sides, which recover at the same time. volume: from pfs_find_volume(); it is borrowed.
 * points: as cmd_point() gives them. Call pfs_pg_sides_end() in any case. */
int pfs_pg_sides_start(const char *volume, const char *const *points, unsigned n,
                       const struct pfs_pg_options *o, struct pfs_pg_side *sides) PFS_MUST_USE;

/* Like pfs_pg_sides_start(), but in two steps: create the branches, and then start the servers.
 * This is for a caller that reads the branches before the servers change them. */
int pfs_pg_sides_branch(const char *volume, const char *const *points, unsigned n,
                        struct pfs_pg_side *sides) PFS_MUST_USE;
int pfs_pg_sides_recover(struct pfs_pg_side *sides, unsigned n,
                         const struct pfs_pg_options *o) PFS_MUST_USE;

/* The connection string for a database of the side (NULL: none is named), also for pg_dump. */
struct pfs_path pfs_pg_side_conninfo(const struct pfs_pg_side *side, const char *database);

/* Open the session, or replace it. database: NULL for $PGDATABASE, or else postgres. Transactions
 * that are prepared there are rolled back, since they aren't committed and hold locks. exact: with
 * PFS_PG_TEXT_SETTINGS; otherwise with the database's own search_path, for a user's query. */
int pfs_pg_side_connect(struct pfs_pg_side *side, const char *database, bool exact) PFS_MUST_USE;

/* Keep all branches from expiring during long work. Each pfs_canceled() does this, too. */
void pfs_pg_sides_renew(void *unused);

/* Stop the sides' servers, and delete their branches. Returns `err` with its message if `err` isn't
 * 0, and otherwise the first error of the cleanup. */
int pfs_pg_sides_end(struct pfs_pg_side *sides, unsigned n, int err) PFS_MUST_USE;

#endif
