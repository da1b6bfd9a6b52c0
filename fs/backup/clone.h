/* Backs up (clones) a volume to object storage while it is in use, copying only what is new if
 * there is an earlier clone; and turns a clone into a volume in a directory. A clone is a volume in
 * object storage (root.h) without a writer, so it can also be mounted.
 *
 * A clone replaces only an earlier one that nobody has opened for writing, and saves that earlier
 * clone as a numbered generation (generations.h). A volume made from a clone has the uuid of the
 * original, but not its safekeepers. */
#ifndef PFS_BACKUP_CLONE_H
#define PFS_BACKUP_CLONE_H

#include <stdint.h>

#include "base/consent.h"
#include "base/err.h"
#include "fs/backup/expiry.h"
#include "fs/layout/clone_state.h"
#include "fs/volume/lost_data.h"
#include "fs/volume/volume.h"
#include "objstore/objstore.h"

struct pfs_clone_stats {
    uint64_t sequence; /* the number of this clone in its destination, starting at 1 */
    /* The generation that was *held* (exempted from expiry), since this clone doesn't descend from
     * it; or 0. */
    uint64_t held;
    /* If `held` is incomplete: the last complete generation, which was held, too. */
    uint64_t held_complete;
    bool went_back; /* the store lacks the last clone that this source had made there */
    unsigned branches;
    uint64_t layers, layers_copied; /* all, and those that had to be copied */
    uint64_t bytes, bytes_copied;   /* of layers */
    uint64_t journal_copied;        /* compressed bytes */
    uint64_t lost_blocks;           /* damaged blocks, which the clone's layers lack */
    bool is_incomplete;             /* the clone lacks blocks, or the source has lost data */
    /* A branch or snapshot whose files have lost pages, if one is known. */
    struct pfs_lost_in lost_in;
    /* Objects that were uploaded again, because they were lost, damaged or in cold storage. */
    uint64_t resent;
    uint64_t lost_earlier; /* faulty objects of earlier generations that the source lacks, too */
    /* Sentences about data that the volume itself lacks (fs/api/volume_backup.h); or "". */
    char outside[PFS_CLONE_TEXT_MAX], stale[PFS_CLONE_TEXT_MAX];
};

enum pfs_clone_flags {
    /* The original may stay in use, so Postgres on the copy must begin a new timeline. */
    PFS_CLONE_COPY = 0,
    PFS_CLONE_FORCE =
        1, /* replace any copy of the volume that isn't mounted, or the volume itself */
    /* A round of a move: the timeline stays, and the copy is marked as arriving, so that nobody can
     * write to it yet (fs/volume/move_mark.h). */
    PFS_CLONE_MOVE = 2,
    PFS_CLONE_NEW = 4, /* the source was created only for this clone: the result is a new volume */
    PFS_CLONE_ORIGINAL = 8, /* the result replaces the original (catalog/branch_role.h) */
    /* Refuse a source that has the mark of a move, and so lacks the latest commits. */
    PFS_CLONE_IN_SERVICE = 16,
};

/* Reports how many bytes of layers were copied, and how many there are. Called by any of the
 * threads, one at a time. */
typedef void pfs_clone_progress(void *ctx, uint64_t done_bytes, uint64_t total_bytes);

/* All fields may be zero. */
struct pfs_clone_how {
    unsigned flags; /* enum pfs_clone_flags */
    struct pfs_keep_rule keep;
    const struct pfs_consent *consent; /* for the obstacle "gone" */
    const char *outside;               /* stats->outside, to be recorded with the clone */
    pfs_clone_progress *progress;
    void *ctx;
};

/* Clone the volume to the store, make sure that the result can be restored, and then let
 * generations expire. The volume may be read-only. Errors: PFS_EAGAIN a concurrent expiry may
 * remove an object of the clone (rule 4 in expiry.h); PFS_EEXIST the store holds another volume, or
 * a copy of this volume that isn't an earlier clone; PFS_ENOTEMPTY it holds something else;
 * PFS_EPERM the store lacks the last clone that the volume has made there;
 * PFS_ESTALE the volume has gone back to a state older than its clone; PFS_EBUSY the clone is
 * mounted; PFS_EFENCED another clone was started meanwhile; PFS_ECORRUPT a layer is damaged, or the
 * store has lost objects that can't be sent again; those of the volume and the store.
 * Threads: any; starts worker threads. */
int pfs_clone_out(struct pfs_volume *vol, struct pfs_objstore *to, const struct pfs_clone_how *how,
                  struct pfs_clone_stats *stats) PFS_MUST_USE;

/* Create a volume in directory `path` from the clone in the store. The directory is created if
 * necessary. It must be empty, or contain the result of an interrupted attempt, which is continued.
 * Every layer is verified. Errors: PFS_ENOENT the store has no volume; PFS_EEXIST the directory has
 * a volume; PFS_ENOTEMPTY, PFS_ECORRUPT, those of the store and the directory. Threads: any; starts
 * worker threads. */
int pfs_clone_in(struct pfs_objstore *from, const char *path, unsigned flags,
                 pfs_clone_progress *progress, void *ctx,
                 struct pfs_clone_stats *stats) PFS_MUST_USE;

/* A round of a move into a directory: like pfs_clone_in() with PFS_CLONE_MOVE. The directory may
 * also hold an earlier round, or the volume as it was when it was moved away from there. source:
 * the name for the mark. `verified` is a JSON object, empty at first, in which the rounds note the
 * layers that needn't be read again. */
int pfs_clone_move_in(struct pfs_objstore *from, const char *source, const char *path,
                      json_t *verified, pfs_clone_progress *progress, void *ctx,
                      struct pfs_clone_stats *stats) PFS_MUST_USE;

#endif
