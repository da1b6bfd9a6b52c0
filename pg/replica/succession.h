/* Carries out a *succession*, in which a replica's branch takes the name of its primary's branch.
 * The steps (failover.h) are: fence the primary's branch; let the replica catch up; *seal* the
 * primary's branch by recording the successor in it, which is the commit point; and rename. */
#ifndef PFS_PG_REPLICA_SUCCESSION_H
#define PFS_PG_REPLICA_SUCCESSION_H

#include "base/consent.h"
#include "fs/client/compute_mount.h"
#include "pg/process/pg_place.h"
#include "pg/replica/other_files.h"

struct pfs_pg_succession {
    const char *volume; /* the volume's directory on this machine */
    const char *name;   /* of the primary's branch */
    const char *root;   /* the root directory of the replica's branch */
    const struct pfs_pg_cluster *replica;
    /* url: of a served volume. The primary's branch is then fenced by a second mount, kept in
     * *fence. If `url` is NULL, the primary is on this machine, below `primary_root`, and is
     * stopped. */
    const char *url, *primary_root;
    struct pfs_compute *fence;
    const char *fence_log; /* log file of the fencing mount; NULL: our standard error */
    uint64_t patience_ms;  /* how long to wait for the standby */
    bool own_config;       /* the replica gets neither the primary's configuration nor its slots */
    struct pfs_pg_carried *carried;    /* as in struct pfs_pg_carry */
    const struct pfs_consent *consent; /* for `files`: other files can't be carried; or NULL */

    /* As in struct pfs_pg_handover. */
    _Atomic uint64_t *stuck_ms;
    bool is_prepared, may_decline;

    /* Results. */
    bool unfit; /* the succession failed because of the standby */
    /* The succession was declined, because too much of the slots' WAL or of other files would have
     * to be copied, or those files can't be. *fence then remains the branch's writer, so that no
     * other host takes the branch. The caller stops that mount, and calls
     * pfs_pg_succession_clean(). */
    bool declined;
    bool only_fenced; /* the primary has stopped, but its branch has no seal */
};

/* On success the replica's branch has the name, every commit and the other files (other_files.h).
 * Its server may be promoted once its slots are installed (slot_handover.h). After an error the
 * primary may be fenced, but nothing is lost. */
int pfs_pg_succession_run(struct pfs_pg_succession *s) PFS_MUST_USE;

/* Carry the other files over from a state of the primary's branch, which `root` shows. A succession
 * does that itself, but has less to do if this was called while the primary ran.
 * Errors: PFS_EPERM they can't be carried, and the user hasn't accepted that. */
int pfs_pg_succession_carry(const struct pfs_pg_succession *s, const char *state,
                            const char *root) PFS_MUST_USE;

/* Run only the FENCE step, on a served volume: mount the branch in *s->fence, with the certificate
 * of the mount on s->root. The caller stops the new mount, and calls pfs_pg_succession_clean(). */
int pfs_pg_succession_fence(const struct pfs_pg_succession *s) PFS_MUST_USE;

/* Run only the steps from SEAL on, for a successor that isn't a standby, such as an upgraded
 * cluster. This mount writes both branches. Afterwards, the caller must check which branch has the
 * name. follow: the branch name, if a served mount's root is to move to the successor with the
 * name, as a local mount's root does; or NULL.
 * Errors: PFS_EBUSY the stopped cluster has run again since `checkpoint`. */
int pfs_pg_succession_hand_over(const char *volume, const struct pfs_pg_cluster *stopped,
                                pfs_lsn checkpoint, const struct pfs_pg_cluster *successor,
                                const char *follow) PFS_MUST_USE;

/* Undo a failed succession on a volume that isn't served, so that the old primary can be started.
 * id: of its branch. Errors: PFS_ESTALE it is too late. */
int pfs_pg_succession_undo(const char *volume, const char *name,
                           const struct pfs_pg_cluster *primary, uint32_t id) PFS_MUST_USE;

/* Remove the fencing mount that a killed succession has left. */
void pfs_pg_succession_clean(const char *root);

/* Complete the succession that has sealed this cluster, or remove the seal if its successor is
 * gone. */
int pfs_pg_succession_resume(const char *volume, const struct pfs_pg_cluster *sealed) PFS_MUST_USE;
/* Call this before a start. Completes a sealed succession only if the successor has another major
 * version, which means that an upgrade or its rollback was killed after the seal. Unlike a replica,
 * such a successor needs no promotion. */
int pfs_pg_succession_resume_upgrade(const struct pfs_pg_place *p, const char *name,
                                     const char *pgdata) PFS_MUST_USE;

/* The id of the branch that has this name now. */
int pfs_pg_branch_named(const char *volume, const char *name, uint32_t *out) PFS_MUST_USE;

#endif
