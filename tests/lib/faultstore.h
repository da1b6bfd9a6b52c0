/* An object store that fails as real ones do, before another one. Each request that may change
 * something can be refused; or be given up, which leaves open whether it took effect: it has, it
 * hasn't, or it will at the time of a later request. Threads: any. */
#ifndef PFS_TESTS_LIB_FAULTSTORE_H
#define PFS_TESTS_LIB_FAULTSTORE_H

#include "objstore/objstore.h"

enum faultstore_fault {
    FAULTSTORE_REFUSED, /* PFS_EIO; the others PFS_EUNKNOWN */
    FAULTSTORE_DONE,
    FAULTSTORE_NOT_DONE,
    FAULTSTORE_LATE,
    FAULTSTORE_FAULTS
};

/* `below` is borrowed; ended by pfs_objstore_close(). The seed decides what fails, and how. */
struct pfs_objstore *faultstore_create(struct pfs_objstore *below, uint64_t seed);

/* Once in n requests, those that only read included; 0: never. */
void faultstore_often(struct pfs_objstore *store, unsigned n);
/* The nth put or removal from now on, of a name that has this in it (NULL: any). */
void faultstore_at(struct pfs_objstore *store, unsigned nth, const char *part,
                   enum faultstore_fault fault);
/* Has it been met? */
bool faultstore_met(struct pfs_objstore *store);
/* Nobody can be reached any more; or somebody can again. */
void faultstore_cut(struct pfs_objstore *store, bool cut);
/* What was given up and will take effect does so now. */
void faultstore_settle(struct pfs_objstore *store);

/* What the owner of a bucket may set up. Zeros: nothing. */
struct faultstore_policy {
    bool denies_removal;
    bool is_full;            /* every put is refused */
    uint64_t cold_before_ns; /* layers and journal that were put earlier are in cold storage */
};
/* No request may be running. */
void faultstore_set_policy(struct pfs_objstore *store, struct faultstore_policy policy);

/* Before each request that gets through to the store; NULL: nobody is told. It may make requests of
 * its own. */
typedef void faultstore_hook(void *ctx, const char *what, const char *name);
void faultstore_on_request(struct pfs_objstore *store, faultstore_hook *hook, void *ctx);

#endif
