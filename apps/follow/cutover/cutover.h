/* A cut-over: a logical follower takes its source's place. docs/design/following.md has the steps,
 * and why no commit is left behind. Findings and progress go to standard error. Threads: as for
 * side.h. */
#ifndef PFS_APPS_FOLLOW_CUTOVER_CUTOVER_H
#define PFS_APPS_FOLLOW_CUTOVER_CUTOVER_H

#include "apps/follow/follow.h"
#include "base/consent.h"

/* What a cut-over may fail to carry over, and whose loss the user can accept. */
#define PFS_CUTOVER_OBSTACLES "passwords,databases,definitions,replication,jobs,collations"

/* The user's options. Strings may be NULL. */
struct pfs_cutover_options {
    struct pfs_consent consent; /* for PFS_CUTOVER_OBSTACLES */
    const char *passwords;      /* a file with lines ROLE:PASSWORD */
    const char *branch;         /* a new branch that keeps the result of a rehearsal */
    bool fences;                /* make the source read-only, and terminate its sessions */
    bool skips_rehearsal;
    uint64_t wait_ns; /* for the source's clients to leave; it also extends the fence's limit */
    uint64_t port;    /* 0: the source's */
    struct pfs_pg_settings settings;
};

/* Do on a branch what a cut-over would do, while the source runs and is followed.
 * *copy_ms: how long it has taken to copy the data that logical decoding leaves out.
 * Errors: PFS_EPERM something would be missing; PFS_ECHANGED the follower differs. */
int pfs_cutover_rehearse(struct pfs_follow *f, const struct pfs_cutover_options *o,
                         uint64_t *copy_ms) PFS_MUST_USE;

struct pfs_cutover_result {
    struct pfs_pg_cluster cluster;
    struct pfs_pg_server server;
    /* Time since the source's clients left; 0: they left during an earlier run. */
    uint64_t pause_ms;
};
/* Run the cut-over, or complete one that was killed. After an error the source is still production,
 * unless f->has_taken_over.
 * Errors: those of pfs_cutover_rehearse(); PFS_EBUSY the source has clients; PFS_ECHANGED it was
 * written to. */
int pfs_cutover_run(struct pfs_follow *f, const struct pfs_cutover_options *o,
                    struct pfs_cutover_result *out) PFS_MUST_USE;

/* After a cut-over: check that the source has no changes that the cut-over missed.
 * Errors: PFS_ECHANGED it has, and the message says where; others if that can't be found out. */
int pfs_cutover_audit(const struct pfs_follow *f) PFS_MUST_USE;

/* For the agent, if f->settings.must_unfence: make the source writable again, and record that.
 * Errors: PFS_EIO the source doesn't answer, or refuses. */
int pfs_cutover_finish_unfencing(struct pfs_follow *f) PFS_MUST_USE;

#endif
