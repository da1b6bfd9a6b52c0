/* Starts a copy with *lazy redo*, in which the server starts without replaying its WAL first
 * (docs/design/lazy-redo.md). This module requests such a recovery from the mount, which responds
 * with an *offer*, and then starts the redo worker. The *token* is an open file that the server's
 * processes inherit; the lazy recovery ends at the latest when that file is closed. */
#ifndef PFS_PG_POLICY_LAZY_START_H
#define PFS_PG_POLICY_LAZY_START_H

#include "fs/postgres/redo/redo_channel.h"
#include "pg/process/server.h"

/* The Postgres setting that controls lazy redo, and the environment variable that is used if the
 * setting isn't given. "on" is the default. With "always", even a small amount of WAL is recovered
 * lazily. With "require", a start also fails if lazy recovery isn't possible. */
#define PFS_PG_LAZY_REDO          "pagefs.lazy_redo"
#define PFS_PG_LAZY_REDO_VARIABLE "PAGEFS_LAZY_REDO"

/* The caller sets the first group of fields. A zeroed struct needn't be released. */
struct pfs_pg_lazy_start {
    const struct pfs_pg_settings *given;
    bool changes_foreign_servers; /* Postgres must first run in single-user mode for them */
    bool is_kept;                 /* the branch outlives its server */

    bool is_required;
    off_t earlier_marks_bytes; /* size of PFS_PG_LAZY_MARK before this start */
    int mount_fd; /* connection to the mount, until it is passed to the worker; 0: none */
    struct pfs_redo_offer offer;
};

/* Ask the mount to read the WAL and offer a lazy recovery; c->sandbox.is_token is set if it does. A
 * refusal isn't an error unless lazy redo is required.
 * Errors: PFS_EINVAL the setting is wrong; PFS_ECANCELED; PFS_ENOTSUP lazy redo is required, but
 * was refused. */
int pfs_pg_lazy_ask(struct pfs_pg_lazy_start *l, struct pfs_pg_cluster *c) PFS_MUST_USE;
/* After an offer, start the worker in the cluster's finished sandbox. */
int pfs_pg_lazy_start_worker(struct pfs_pg_lazy_start *l,
                             const struct pfs_pg_cluster *c) PFS_MUST_USE;
/* Call this after a server has inherited the token (c->sandbox.pin), to check that it has claimed
 * the mount's offer. Errors: PFS_ENOTSUP it couldn't. */
int pfs_pg_lazy_confirm(const struct pfs_pg_cluster *c) PFS_MUST_USE;
/* Call this when a server that had the token has exited during startup. This closes the token, and
 * waits until the next server can do an ordinary recovery. Errors: PFS_EBUSY, PFS_ECANCELED. */
int pfs_pg_lazy_withdraw(const struct pfs_pg_lazy_start *l, struct pfs_pg_cluster *c) PFS_MUST_USE;
/* Decline an offer that no worker has taken. */
void pfs_pg_lazy_release(struct pfs_pg_lazy_start *l);

#endif
