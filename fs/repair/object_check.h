/* Checks a volume in object storage: finds missing or damaged objects among those that its root
 * (fs/layout/root.h) refers to, and optionally repairs them. Also finds unreferenced objects. The
 * volume may be in use.
 *
 * A backup is written by repeatedly cloning a volume, and its *generations* are its earlier states.
 * A faulty object in a backup can be *marked*, so that the next clone tries to repair it
 * (generations.h). */
#ifndef PFS_REPAIR_OBJECT_CHECK_H
#define PFS_REPAIR_OBJECT_CHECK_H

#include <stdbool.h>
#include <stdint.h>

#include "base/err.h"
#include "base/io.h"
#include "fs/layout/clone_state.h"
#include "fs/layout/root.h"
#include "objstore/objstore.h"

enum pfs_object_fault {
    PFS_OBJECT_MISSING,
    PFS_OBJECT_DAMAGED, /* has a wrong size or wrong contents */
    PFS_OBJECT_LEAKED,  /* unreferenced: `pagefs gc` removes it once it is old enough */
    /* A layer with blocks already recorded as lost (layer_damage.h); no new damage. */
    PFS_OBJECT_INCOMPLETE,
    PFS_OBJECT_COLD, /* a backup's object is in cold storage */
};

enum pfs_check_purpose {
    PFS_CHECK_STATE, /* check only the current state, which the root describes */
    /* Also all generations. In a backup, faulty objects are marked (generations.h), if the
     * credentials allow that. */
    PFS_CHECK_TO_VERIFY,
    /* Used while a clone updates a backup: check the current state, and the marked objects of
     * earlier generations. Objects of the current state that are in cold storage are repaired like
     * missing ones. Unreferenced objects aren't reported. */
    PFS_CHECK_TO_HEAL,
};

struct pfs_object_check {
    enum pfs_check_purpose purpose;
    const struct pfs_root *root; /* NULL, or a root to use because the stored root is lost */
    bool read_all; /* read and verify each object, instead of only checking its size */
    /* Read one object at a time, at no more than this average rate; 0: no limit. */
    uint64_t bytes_per_s;
    /* Receives each fault: the object's name, and what is wrong. May be NULL. */
    void (*fault)(void *ctx, enum pfs_object_fault fault, const char *name, const char *text);
    /* Receives each object of the root's state that is still unusable after any repairs. May be
     * NULL. */
    void (*unusable)(void *ctx, const char *name, const char *text);
    /* Reports how many objects were checked, and how many there are. May be NULL. Threads: any, one
     * at a time. */
    void (*progress)(void *ctx, uint64_t done, uint64_t all);
    void *ctx;
    /* Rebuild damaged indexes, filters and footers of layers, and use `repair_from` and
     * `backup`. */
    bool repairs;
    /* NULL, or the directory of a volume with which to repair: missing and damaged objects are
     * mended with the intact parts of its layers. */
    struct pfs_io *repair_from;
    /* NULL, or a clone or another copy of the volume: objects that are still missing or damaged are
     * replaced by those of the same name there. Layers and journal are verified first; a catalog or
     * a manifest only by the next check. */
    struct pfs_objstore *backup;
    /* NULL, or a function that uploads an object other than a layer again; the backup is then used
     * only for layers. Threads: several at a time. */
    int (*send_again)(void *ctx, const char *name);
};

struct pfs_object_check_result {
    uint64_t objects, bytes; /* referenced objects */
    uint64_t missing, damaged, leaked, leaked_bytes, repaired;
    uint64_t given_up;    /* blocks that are still lost, in the layers that were read */
    uint64_t generations; /* number of earlier generations that were checked */
    uint64_t cold;
    uint64_t cold_from, cold_to; /* the first and last earlier generation with cold objects; or 0 */
    /* Objects that are still faulty. `unusable`: those of the current state, including cold ones.
     * `unusable_earlier`: those that only generations or retained journal need, except cold
     * ones. */
    uint64_t unusable, unusable_earlier;
    bool lacks_data; /* when verifying a backup: its source volume had lost pages */
    char outside[PFS_CLONE_TEXT_MAX]; /* and what was outside that volume (clone_state.h) */
    bool is_unmarked;                 /* a faulty object couldn't be marked */
};

/* Run the check. Faulty objects are counted in *out, and don't fail the call. Errors: PFS_ENOENT
 * the store has no volume; PFS_ECHANGED the volume kept changing; those of the store. */
int pfs_check_objects(struct pfs_objstore *store, const struct pfs_object_check *how,
                      struct pfs_object_check_result *out) PFS_MUST_USE;

#endif
