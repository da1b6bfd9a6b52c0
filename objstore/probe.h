/* Tests whether a store has the properties that pagefs relies on (objstore.h), and how fast it is.
 * The test objects are created below ".pagefs-check/", and removed. */
#ifndef PFS_OBJSTORE_PROBE_H
#define PFS_OBJSTORE_PROBE_H

#include "objstore/objstore.h"

/* Receives the result of the test named `what`. `err` is 0 if the test passed; `detail` is further
 * text, or "". */
typedef void pfs_obj_probe_cb(void *ctx, const char *what, int err, const char *detail);

struct pfs_obj_measured {
    double put_ms, get_ms;       /* median latency of sequential requests of 8 KiB */
    double put_mib_s, get_mib_s; /* throughput of eight parallel requests of 8 MiB */
};

/* Run the tests and measurements. With `quick`, test only that an object can be put, read and
 * removed, and that conditions are honoured; measure nothing.
 * Threads: starts eight. Errors: PFS_ENOTSUP a test failed (reported to `cb`); PFS_ENOMEM. If
 * nothing works (no bucket, no credentials), only the first test is reported. */
int pfs_obj_probe(struct pfs_objstore *store, bool quick, pfs_obj_probe_cb *cb, void *ctx,
                  struct pfs_obj_measured *measured) PFS_MUST_USE;

#endif
