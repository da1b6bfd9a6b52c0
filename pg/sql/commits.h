/* Finds out whether a server accepts commits, and if not, why. A server that has left recovery may
 * still make every commit wait for a synchronous standby, or have run out of transaction ids.
 *
 * Nothing is written, so asking uses no transaction id and no WAL, and doesn't block even if
 * commits do. The server's own settings count, not those of the session's role or database.
 * default_transaction_read_only is no obstacle: any role or session may override it. */
#ifndef PFS_PG_SQL_COMMITS_H
#define PFS_PG_SQL_COMMITS_H

#include <stdint.h>

#include "pg/sql/sql.h"

/* The synchronous standbys that commits wait for. */
struct pfs_pg_synchrony {
    struct pfs_path names; /* synchronous_standby_names */
    unsigned needed;       /* standbys that must confirm a commit; 0: commits don't wait */
    unsigned streaming;    /* how many of the named standbys are streaming */
};

/* Query a server's synchronous standbys, in the session of a superuser. without: the
 * application_name of a standby that isn't to be counted, or NULL. Errors: those of
 * pfs_pg_sql(). */
int pfs_pg_commits_synchrony(struct pfs_pg_session *s, const char *without,
                             struct pfs_pg_synchrony *out) PFS_MUST_USE;

/* Returns 0 if the server accepts commits. Errors, each with the reason and the remedy: PFS_EAGAIN
 * commits wait for standbys; PFS_EROFS the server is in recovery, or refuses commits; PFS_EIO it
 * can't be asked. */
int pfs_pg_commits_check(struct pfs_pg_session *s) PFS_MUST_USE;

/* Like pfs_pg_commits_check(), but open a separate session, and give standbys up to patience_ms to
 * connect. */
int pfs_pg_commits_await(const struct pfs_pg_cluster *c, const struct pfs_pg_server *server,
                         uint64_t patience_ms) PFS_MUST_USE;

/* For a valid value of synchronous_standby_names: how many standbys it asks for, and whether one
 * with this application_name can be among them. */
unsigned pfs_pg_standby_names_count(const char *names);
bool pfs_pg_standby_names_match(const char *names, const char *standby);
/* How many standbys `names` lists besides `standby`; UINT_MAX if it accepts any standby. */
unsigned pfs_pg_standby_names_others(const char *names, const char *standby);

#endif
