/* Recovers a volume in object storage after objects were lost or damaged, by creating a new root
 * object (fs/layout/root.h) from what still exists.
 *
 *     objects     first, those that a backup or a local directory still has are put back; then
 *                 layers are repaired with the versions that any copy has (repair.h)
 *     catalog     the newest intact one; if there is none, a new one with only the branch main
 *     branches    for each, its newest manifest whose layers all exist, and the journal after it up
 *                 to the first gap; or the journal alone, if it was kept from the branch's start
 *                 (catalog.h, keep_journal); or the layers that are older than the first lost one.
 *                 If there is a copy of the root, what it says counts.
 *                 Failing that, damaged blocks of layers are given up, which costs only their pages
 *     dependents  snapshots and branches that need something lost are removed from the catalog.
 *                 So are those of an earlier catalog whose states have been collected since
 *
 * A volume with safekeepers is *detached* from them if they can't take commits any more, if
 * recovering from its objects alone would lose data, or if it isn't at the place to which its
 * journals belong (binding.h): its new root has as much of the journals as can still be read, no
 * safekeepers, and a new incarnation for its future journals.
 *
 * No objects are removed. Those to which the new root doesn't refer are collected after the volume
 * was written to. The new root has a new generation, which fences the previous writer. */
#ifndef PFS_REPAIR_RECOVER_H
#define PFS_REPAIR_RECOVER_H

#include <stdbool.h>
#include <stdint.h>

#include "base/err.h"
#include "base/io.h"
#include "consensus/members.h"
#include "fs/volume/move_mark.h"
#include "net/tls.h"
#include "objstore/objstore.h"
#include "wal/lsn.h"

#define PFS_RECOVER_DISKS_MAX 16

/* A recovered branch. */
struct pfs_recovered_branch {
    uint32_t id;
    const char *name; /* borrowed; "": deleted, but others depend on it */
    pfs_lsn end;      /* how far it was recovered, */
    uint64_t end_ns;  /* and when that was written; 0: not known */
    uint64_t layers;  /* number of its layers, */
    uint64_t journal; /* and bytes of journal after them */
};

/* How to treat the objects if they aren't at the place that the root records (binding.h). */
enum pfs_recover_as {
    PFS_RECOVER_IN_PLACE, /* not specified: objects at another place are an error */
    PFS_RECOVER_COPY,     /* a copy; the original's journals aren't even read */
    /* The volume itself; its old journals are read, and then sealed (fenced permanently). */
    PFS_RECOVER_MOVED,
    /* A copy or the volume itself, which nobody uses; its old journals are only read. */
    PFS_RECOVER_UNUSED,
};

struct pfs_recover {
    enum pfs_recover_as as;
    bool is_elsewhere; /* the caller already knows that the volume isn't at its recorded place */
    const char *store_options;      /* for checking the recorded place; may be NULL */
    struct pfs_tls *tls;            /* for the safekeepers; borrowed, or NULL */
    struct pfs_members safekeepers; /* addresses to ask besides the catalog's */
    bool safekeepers_lost;          /* safekeepers that don't answer are lost permanently */
    bool objects_only;              /* with dry_run: don't ask the safekeepers */
    /* Where to find lost objects (object_check.h); borrowed, or NULL. A dry run uses neither. */
    struct pfs_objstore *backup;
    const char *backup_options;
    struct pfs_io *local;
    /* Where else a repair, or a volume that leaves its safekeepers, may find layers and journal:
     * the local directories of its pageservers and mounts, up to a NULL. Borrowed, or NULL. */
    const char *const *disks;

    /* Detach the volume even if its safekeepers work. Without `takeover`, no branch may have a
     * writer. The new root gets `mark`, unless that is NULL. */
    bool leaves;
    const struct pfs_move_mark *mark;

    bool read_all; /* read and verify layers, instead of only checking their sizes */
    bool takeover; /* recover even if another mount writes to the volume */
    bool dry_run;  /* only report what would be recovered */
    /* Writer id of a local directory of this volume that isn't mounted (home.h); 0: there is none.
     * If that directory was the last writer, its next mount can continue with the data that it
     * hasn't uploaded. */
    uint64_t writer_id;
    /* Create a root even if data is lost. Without this flag, a recovery that would lose data
     * changes nothing. */
    bool accept_loss;
    uint32_t segment_bytes; /* the journals' segment size; 0 except in tests */
    /* Called one at a time; each may be NULL. `lost` describes something that is lost. */
    void (*branch)(void *ctx, const struct pfs_recovered_branch *branch);
    void (*lost)(void *ctx, const char *text);
    /* Receives a description of what one surviving copy contains, before the related losses are
     * reported. */
    void (*copy)(void *ctx, const char *text);
    void *ctx;
};

struct pfs_recovered {
    bool whole;    /* root and all referenced objects are intact: nothing had to be done */
    bool done;     /* a new root was created */
    bool goes_on;  /* the local directory's next mount continues with its contents */
    bool detached; /* the volume was detached from its safekeepers; or, without `done`, would be */
    /* If the volume keeps its safekeepers, but too few of them answer to accept a commit: the
     * reason. Otherwise "". */
    char no_quorum[768];
    unsigned branches, lost;
    uint64_t put_back; /* number of objects that were restored from other copies */
    /* A branch reverts to an earlier state, or is lost, although some of its files may be
     * intact. */
    bool lost_layers;
    bool repair_failed; /* no copy had what a layer lacks */
    /* Layers still have lost versions after the repair; files may be unaffected (lost_data.h). */
    bool has_lost_versions;
    uint64_t generation; /* of the new root */
};

/* Recover the volume in `store`. Errors: PFS_ENOENT there is no volume, or nothing from which to
 * recover it; PFS_EBUSY another mount writes to it; PFS_ECHANGED the root was replaced meanwhile;
 * PFS_ESTALE the volume isn't at its recorded place, and how->as doesn't say whether it was copied
 * or moved; PFS_EINVAL the backup is of another volume; PFS_EAGAIN, PFS_EIO of safekeepers; those
 * of the store. */
int pfs_recover_store(struct pfs_objstore *store, const struct pfs_recover *how,
                      struct pfs_recovered *out) PFS_MUST_USE;

/* Fail with PFS_ESTALE, and a message that asks the user to state whether the objects in this store
 * are a copy or the moved volume. The message begins with `why`. */
int pfs_recover_ask_which(const struct pfs_objstore *store, const char *why) PFS_MUST_USE;
/* Like pfs_recover_ask_which(), for the case that the root has `sequence`, but the safekeepers know
 * of the later root `newest`. */
int pfs_recover_ask_behind(const struct pfs_objstore *store, uint64_t sequence,
                           uint64_t newest) PFS_MUST_USE;

#endif
