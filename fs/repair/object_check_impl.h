/* The state of one check of a volume's objects (object_check.h). Private to object_check.c, which
 * finds faults, and object_repair.c, which repairs them. */
#ifndef PFS_REPAIR_OBJECT_CHECK_IMPL_H
#define PFS_REPAIR_OBJECT_CHECK_IMPL_H

#include <pthread.h>

#include "fs/layout/object_list.h"
#include "fs/repair/object_check.h"
#include "fs/store/manifest.h"

/* A referenced object. */
struct named {
    char name[PFS_OBJ_NAME_SIZE];
    uint64_t size_bytes; /* 0: not known */
    bool there, wrong;
    bool is_marked, is_cold;
    /* If the current state doesn't need the object: the first and the last of the backup's
     * generations (generations.h) that need it. */
    uint64_t first, last;
    bool is_spare;     /* a journal piece that is retained only as a second copy of history */
    unsigned given_up; /* number of a layer's blocks that are recorded as lost */
    uint32_t branch;
    struct pfs_manifest_layer layer; /* number 0: not a layer */
    struct pfs_piece_ref piece;      /* `to` 0: not a piece */
};

struct examine {
    struct pfs_objstore *store;
    struct pfs_obj_call call;
    const struct pfs_object_check *how;
    struct pfs_object_check_result *out;
    struct pfs_root root;
    char etag[PFS_OBJ_ETAG_MAX]; /* of the root */
    bool keeps_journal;
    uint8_t uuid[16];
    struct named *named; /* the first n are referenced, sorted by name; the others follow */
    size_t n, n_all;
    struct pfs_object_list listed;
    struct pfs_io *objects; /* for layers */
    struct pfs_block_cache *cache;
    pthread_mutex_t mu;
    uint64_t done; /* guarded by mu, like all of *out while threads are running */
};

/* Read a piece of journal from a store, and verify it. */
int pfs_object_verify_piece(struct examine *x, struct pfs_objstore *store,
                            const struct named *n) PFS_MUST_USE;
/* Copy an object from the backup. */
int pfs_object_put_back(struct examine *x, const char *name) PFS_MUST_USE;
/* Repair a faulty object, or restore the blocks that a layer records as lost, as far as x->how
 * allows. Returns whether that was done. */
bool pfs_object_repair(struct examine *x, struct named *n, bool is_faulty);

#endif
