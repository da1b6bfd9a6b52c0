/* Asks a mount to recover a copy lazily (docs/design/lazy-redo.md), and starts its redo worker. */
#ifndef PFS_PG_POLICY_LAZY_START_H
#define PFS_PG_POLICY_LAZY_START_H

#include "fs/postgres/redo/redo_channel.h"
#include "pg/cluster/server.h"

/* A setting, and a variable for when it isn't given. "on" is the default. With "always", little WAL
 * is recovered lazily, too. With "require", a start also fails if that isn't possible. */
#define PFS_PG_LAZY_REDO          "pagefs.lazy_redo"
#define PFS_PG_LAZY_REDO_VARIABLE "PAGEFS_LAZY_REDO"

/* The caller sets the first group of fields. Zeros need no release. */
struct pfs_pg_lazy_start {
    const struct pfs_pg_settings *given;
    bool is_kept; /* the branch outlives its server */

    bool is_required;
    off_t earlier_marks_bytes; /* in PFS_PG_LAZY_MARK */
    int mount_fd;              /* until the worker has it; 0: none */
    struct pfs_redo_offer offer;
};

/* Have the mount read the WAL; c->sandbox.is_token tells whether it has made an offer. A refusal is
 * no error. Errors: PFS_EINVAL the setting is wrong; PFS_ECANCELED; PFS_ENOTSUP it is required. */
int pfs_pg_lazy_ask(struct pfs_pg_lazy_start *l, struct pfs_pg_cluster *c) PFS_MUST_USE;
/* After an offer, start the worker in the cluster's finished sandbox. */
int pfs_pg_lazy_start_worker(struct pfs_pg_lazy_start *l,
                             const struct pfs_pg_cluster *c) PFS_MUST_USE;
/* Call this when a server has got the token. Errors: PFS_ENOTSUP it couldn't claim the offer. */
int pfs_pg_lazy_confirm(const struct pfs_pg_cluster *c) PFS_MUST_USE;
/* Call this when a server that had the token has ended during its start. It gives the token back,
 * and waits until the next server can recover plainly. Errors: PFS_EBUSY, PFS_ECANCELED. */
int pfs_pg_lazy_withdraw(const struct pfs_pg_lazy_start *l, struct pfs_pg_cluster *c) PFS_MUST_USE;
/* Decline an offer that no worker has taken. */
void pfs_pg_lazy_release(struct pfs_pg_lazy_start *l);

#endif
