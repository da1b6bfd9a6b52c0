/* Implements the interface to a branch's layers (fs/store/layer/layers.h) by calls to a pageserver,
 * which has all versions up to an LSN, including those of the branch's ancestors. So a mount that
 * reads through a pageserver needs no stores of ancestors, and makes only one call per key. */
#ifndef PFS_SERVE_SERVED_LAYERS_H
#define PFS_SERVE_SERVED_LAYERS_H

#include "fs/serve/calls.h"
#include "fs/serve/page_fetch.h"
#include "fs/serve/state_lease.h"
#include "fs/store/layer/layers.h"

#define PFS_SERVED_ERAS 256

/* A volume's pageserver, as its stores use it (config.server). */
struct pfs_served {
    struct pfs_layers_server base;
    struct pfs_caller *caller;
    struct pfs_page_source source;
    struct pfs_read_ahead *pages;
    /* Counters that are incremented to invalidate a branch's cached page versions (`era` in
     * page_index.h). Several branches share a counter. */
    _Atomic uint32_t eras[PFS_SERVED_ERAS];
    atomic_bool damaged; /* the pageserver has last reported PFS_SERVED_DAMAGED (calls.h) */
    struct pfs_state_lease lease;
};
/* Initialize `served`. Borrows `caller`. */
int pfs_served_init(struct pfs_served *served, struct pfs_caller *caller) PFS_MUST_USE;
/* Keep copies of pages on this machine's disk. No store may be open yet. Errors: those of
 * pfs_disk_pages_open(). */
int pfs_served_use_disk(struct pfs_served *served,
                        const struct pfs_disk_pages_config *config) PFS_MUST_USE;
/* The caller must cancel all calls first. Also accepts a zeroed struct that was never
 * initialized. */
void pfs_served_release(struct pfs_served *served);

#endif
