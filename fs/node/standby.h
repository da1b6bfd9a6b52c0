/* Serves reads to other machines while this pageserver is a standby. For this it opens a read-only
 * *copy* of the volume in a temporary directory: layers come from object storage, and the branches'
 * journals from the safekeepers, as they are written. A branch is opened when it is written to or
 * requested. Until the branch is open here, clients read from the volume's owner. A node that
 * shares its port with others only waits to become the owner; node_table.h manages its copy.
 * Threads: one at a time. */
#ifndef PFS_NODE_STANDBY_H
#define PFS_NODE_STANDBY_H

#include "fs/node/node.h"

#define PFS_STANDBY_BRANCHES_MAX 64

struct pfs_standby;

/* A set of branches. Any that don't fit are opened only when they are asked for again. */
struct pfs_standby_branches {
    uint32_t ids[PFS_STANDBY_BRANCHES_MAX];
    pfs_lsn lsns[PFS_STANDBY_BRANCHES_MAX]; /* the latest state that was asked for; 0: none */
    unsigned n;
};

/* Open node->remote. If another pageserver owns the volume, start node->standby, which serves reads
 * at the address in the option listen as soon as it can. The standby logs its own failures, and
 * retries. Errors: PFS_EINVAL the volume has no safekeepers; those of the store. */
int pfs_standby_begin(struct pfs_node *node) PFS_MUST_USE;
/* Wait until the owner that is recorded in object storage is gone. Then hold the volume's own
 * journal (branch 0) until pfs_standby_stop(). Errors: those of pfs_standby_begin();
 * PFS_ECANCELED. */
int pfs_standby_await_turn(struct pfs_node *node) PFS_MUST_USE;
/* The term in which pfs_standby_await_turn() holds the journal; 0: the journal isn't held, or s is
 * NULL. */
uint64_t pfs_standby_term(const struct pfs_standby *s);
/* The branches that the copy has opened; none if s is NULL. Threads: any. */
struct pfs_standby_branches pfs_standby_used(struct pfs_standby *s);
/* This pageserver now owns the volume, as `vol`. Open these branches in `vol`, and bring them up to
 * the states that are being read, so that reads needn't wait when the copy stops. */
void pfs_standby_hand_over(struct pfs_standby_branches used, struct pfs_volume *vol);
void pfs_standby_stop(struct pfs_standby *s); /* s may be NULL */

/* Start only the copy that answers reads, served through config->listener, until
 * pfs_standby_stop(). What the configuration points to is borrowed until then. Doesn't wait.
 * Errors: PFS_ENOMEM; no thread can be started. */
int pfs_standby_start_copy(const struct pfs_node_config *config,
                           struct pfs_standby **out) PFS_MUST_USE;
/* Pin the copy's pageserver (pfs_pageserver_enter()) to read a branch. False: the copy isn't ready;
 * it will open the branch when it becomes ready. Threads: any. */
bool pfs_standby_enter(struct pfs_standby *s, uint32_t branch, struct pfs_pageserver **out);
/* Whether a mount is connected to the copy's pageserver. Threads: any. */
bool pfs_standby_is_used(struct pfs_standby *s);
/* Whether the last attempt to open the copy has failed. Threads: any. */
bool pfs_standby_has_failed(const struct pfs_standby *s);

#endif
