/* Connects to the *live* server, whose commits make up a branch's history: the server that runs on
 * the branch, here or elsewhere, or the source of a follower. A URL may lead to a pooler, which
 * gives our session to the application whenever no transaction is open. So nothing that we set may
 * outlast its transaction.
 * Threads: only the main one. */
#ifndef PFS_PG_HISTORY_LIVE_SERVER_H
#define PFS_PG_HISTORY_LIVE_SERVER_H

#include "pg/process/server.h"
#include "pg/sql/sql.h"
#include "wal/lsn.h"

struct pfs_live_server {
    const char *volume, *pgdata; /* borrowed */
    struct pfs_path branch;
    struct pfs_pg_cluster cluster;
    struct pfs_pg_server server;
    struct pfs_pg_session *sql; /* the caller closes it, even after an error */

    const char *url; /* NULL: it runs on this machine, and the role must be a superuser */
    bool follows, is_logical, is_archive;
    bool is_pooled;
    bool is_masked;     /* the branch's purpose says that its data is masked */
    uint64_t masking;   /* id of the cluster's last masking (PFS_PG_MASKED_MARK); 0: none */
    bool is_held;       /* sql is in a transaction */
    uint64_t probe_xid; /* the empty transaction that the last flush committed on the source */
    pfs_lsn probe_between[2]; /* the ends of the WAL before and after its commit */
    uint64_t probe_ns[2];     /* the server's clock at those two moments */
};

/* Find a branch's live server, and connect to it. branch: NULL for the default one. Errors:
 * PFS_ENOENT no server runs; PFS_EROFS it is a standby, or the branch is a follower and url is
 * NULL; PFS_EACCES the role is no superuser; those of pfs_live_server_check_probe(). */
int pfs_live_server_find(const char *volume, const char *branch, const char *url,
                         const struct pfs_pg_options *o, struct pfs_live_server *out) PFS_MUST_USE;

/* Check that rows from the cluster `side`, a state from history, may be written to the live server.
 * Errors: PFS_EACCES the live database is masked, and `side` isn't known to have the same
 * masking. */
int pfs_live_server_check_side(const struct pfs_live_server *live,
                               const struct pfs_pg_cluster *side) PFS_MUST_USE;

/* Open another session, with this database. Close it in any case. */
int pfs_live_server_enter(const struct pfs_live_server *live, const char *database,
                          struct pfs_pg_session **out) PFS_MUST_USE;

/* SQL for the beginning and the end of a transaction. Between them there are no time limits and no
 * search_path, and SET has no lasting effect. */
extern const char *const pfs_live_settings_save, *const pfs_live_settings_restore;
#define PFS_LIVE_BEGIN "BEGIN ISOLATION LEVEL READ COMMITTED READ WRITE;\n"

/* Begin a transaction with the settings above; restore the session's settings and commit. */
int pfs_live_begin(struct pfs_pg_session *sql) PFS_MUST_USE;
int pfs_live_commit(struct pfs_pg_session *sql) PFS_MUST_USE;

/* Keep live->sql in such a transaction, until pfs_live_server_release() rolls it back. This
 * reserves a connection, so that a flush can't deadlock on a pooler whose connections all wait for
 * our locks. */
int pfs_live_server_hold(struct pfs_live_server *live) PFS_MUST_USE;
int pfs_live_server_release(struct pfs_live_server *live) PFS_MUST_USE;

/* Make the server write its WAL, so that the branch's history has all commits so far.
 * Errors: PFS_EAGAIN the commits don't reach the follower. */
int pfs_live_server_flush(struct pfs_live_server *live) PFS_MUST_USE;

/* After a flush by URL: check that the branch's WAL has the flush's own commit (`probe_xid`), which
 * proves that the server is the branch's. Errors: PFS_EINVAL; those of the operation
 * pg.transaction. */
int pfs_live_server_check_probe(const struct pfs_live_server *live) PFS_MUST_USE;

/* The words that choose its cluster in a command for the shell: BRANCH, or BRANCH -D PGDATA. */
struct pfs_path pfs_live_server_words(const struct pfs_live_server *live);

#endif
