/* Latency histograms of FUSE requests, from reading a request to sending its reply. Threads:
 * any. */
#ifndef PFS_NODE_LATENCY_H
#define PFS_NODE_LATENCY_H

#include <jansson.h>
#include <stdatomic.h>
#include <stdint.h>

/* Bucket i counts the requests that took less than PFS_LATENCY_FIRST_US << i and fit no earlier
 * bucket. The last bucket counts all slower requests. */
#define PFS_LATENCY_BUCKETS  22
#define PFS_LATENCY_FIRST_US UINT64_C(8)

enum pfs_timed_op {
    PFS_TIMED_READ,
    PFS_TIMED_WRITE,
    PFS_TIMED_FSYNC,
    PFS_TIMED_OTHER,
    PFS_TIMED_OPS
};

/* All zeros at first. */
struct pfs_latency {
    struct {
        _Alignas(64) _Atomic uint64_t sum_ns;
        _Atomic uint64_t buckets[PFS_LATENCY_BUCKETS];
    } of[PFS_TIMED_OPS];
};

/* Count a request. */
void pfs_latency_add(struct pfs_latency *l, enum pfs_timed_op op, uint64_t ns);

/* A list of {"op", "sum_ns", "buckets"}, for read, write, fsync and all others. */
json_t *pfs_latency_json(const struct pfs_latency *l);

#endif
