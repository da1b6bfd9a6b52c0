/* Backs up (clones) all volumes below a prefix, with their list (registry.h) and the records
 * (records.h).
 *
 * The destination's list follows the source's: deleted volumes are deleted there, and purged
 * volumes are removed from the list, although their objects stay. Entries that aren't clones of
 * this source are left alone.
 *
 * Each run stores a generation (generations.h) in the destination's registry, with the list, the
 * records, and in its JSON summary (`about`) the generation of each volume, by its uuid. The
 * volumes keep these generations for as long as the prefix's generation exists. Threads: any. */
#ifndef PFS_BACKUP_PREFIX_BACKUP_H
#define PFS_BACKUP_PREFIX_BACKUP_H

#include "fs/backup/clone.h"
#include "fs/registry/registry.h"

struct pfs_prefix_backup {
    struct pfs_registry *from, *to; /* borrowed */
    uint64_t generation;            /* the generation of `from` to clone; 0: its current state */
    bool force; /* proceed even if `to` is the backup of the same URL at another endpoint */
    /* Which generations to keep; keep.report covers only the prefix's own generations. */
    struct pfs_keep_rule keep;

    /* Clones one volume, as pfs_clone_out() does. */
    int (*clone)(void *ctx, const char *from, const char *to, const struct pfs_keep_rule *keep,
                 struct pfs_clone_stats *stats);
    /* Receives the result for each volume, and the report of its expiry, which is borrowed; stats
     * is NULL after an error, whose message is set. */
    void (*done)(void *ctx, const char *name, const char *from, const struct pfs_clone_stats *stats,
                 json_t *report);
    /* Reports that a volume was removed from the destination's list; its objects remain at
     * `place`. */
    void (*retired)(void *ctx, const char *name, const char *place);
    void *ctx;
};

struct pfs_prefix_backed_up {
    uint64_t generation; /* the generation that was stored; or 0 */
    uint64_t held;       /* the previous generation, if it was held (exempted from expiry); or 0 */
    unsigned failed;     /* number of volumes that failed */
};

/* Clone all volumes. The failure of one volume doesn't fail the call, and doesn't stop the
 * others. */
int pfs_prefix_back_up(const struct pfs_prefix_backup *how,
                       struct pfs_prefix_backed_up *out) PFS_MUST_USE;

/* Receives the result of a volume's expiry. The report is borrowed; an error's message is set. */
typedef void pfs_prefix_expired_fn(void *ctx, const char *name, int err, json_t *report);
/* Let the generations of the prefix expire, and then those of each volume. The failure of one
 * volume doesn't fail the call, and doesn't stop the others. how->keep.report must not be NULL. */
int pfs_prefix_expire(struct pfs_registry *r, const struct pfs_expiry *how,
                      pfs_prefix_expired_fn *done, void *ctx) PFS_MUST_USE;

/* Remove the generation how->only, and release the holds on the volumes' generations that it refers
 * to, so that they can expire. Errors: those of pfs_expire(); PFS_EBUSY it is the newest. */
int pfs_prefix_remove_generation(struct pfs_registry *r, const struct pfs_expiry *how) PFS_MUST_USE;

#endif
