/* Finds the *horizon* of a branch: the LSN at which its retention window begins. Private to
 * fs/volume. Threads: any; the caller holds no lock. */
#ifndef PFS_FS_VOLUME_RETENTION_RETENTION_H
#define PFS_FS_VOLUME_RETENTION_RETENTION_H

#include "fs/volume/branch/branch_entry.h"

/* A window that replaces longer ones because space is short. It never applies to a *strict*
 * retention, which is one that the user has set, except at the quota of a branch with
 * `quota_trims`. Its beginning is a moment, not a span, so that slow work gives up no more history
 * than fast work. */
struct pfs_short_window {
    uint64_t begin_ns;  /* a time of the volume; 0: keep no history */
    uint32_t at_quota;  /* it applies only to this branch, whose own quota is short; 0: to all */
    bool of_production; /* it also applies to production */
};
bool pfs_short_window_applies(const struct pfs_short_window *window, const struct pfs_catalog *c,
                              const struct pfs_branch_ref *ref);

/* The horizon that is wanted, and why. */
struct pfs_wanted_horizon {
    pfs_lsn horizon;
    uint64_t window_ns; /* of the window that begins there; 0: time doesn't move it */
    char why[PFS_GC_WHY_MAX];
    bool full; /* `why` is full, and ends with "..." */
};

/* Find the horizon that an open branch should have now, even if readers hold the actual horizon
 * back. `shorter` may be NULL. Errors: those of reading time marks. */
int pfs_horizon_find(struct pfs_volume *vol, const struct pfs_catalog *c,
                     const struct pfs_branch_entry *entry, const struct pfs_short_window *shorter,
                     struct pfs_wanted_horizon *out) PFS_MUST_USE;
/* Add to `why` who else needs history under `rule`: snapshots, branches and readers. */
void pfs_horizon_explain(struct pfs_volume *vol, const struct pfs_catalog *c, uint32_t id,
                         const struct pfs_retain *rule, struct pfs_wanted_horizon *want);

#endif
