/* An object store before another one that writes down which bytes are asked of it, and can be told
 * to be slow or to fail. It only reads. */
#ifndef PFS_TESTS_LIB_SPYSTORE_H
#define PFS_TESTS_LIB_SPYSTORE_H

#include <pthread.h>
#include <stdbool.h>

#include "objstore/objstore_impl.h"

#define SPYSTORE_GETS 4096

struct spystore {
    struct pfs_objstore store;
    struct pfs_objstore *inner;
    pthread_mutex_t mu;
    pthread_cond_t changed;
    bool closed; /* gets wait */
    unsigned waiting;
    unsigned n, heads;
    uint64_t off[SPYSTORE_GETS], len[SPYSTORE_GETS];
    int err;           /* of gets */
    pthread_t reader;  /* who called spystore_init(); what others get is read ahead */
    int ahead_err;     /* of what is read ahead */
    bool ahead_closed; /* it waits */
    uint64_t pause_ns; /* each get takes */
};

/* spy->inner is set, and stays the caller's. */
void spystore_init(struct spystore *spy);
void spystore_release(struct spystore *spy);

#endif
