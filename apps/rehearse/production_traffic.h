/* What production's history says about its recent writes: the answer of pg.traffic. */
#ifndef PFS_APPS_REHEARSE_PRODUCTION_TRAFFIC_H
#define PFS_APPS_REHEARSE_PRODUCTION_TRAFFIC_H

#include "apps/rehearse/facts.h"
#include "base/err.h"
#include "base/json.h"

struct pfs_id_list {
    uint32_t *ids;
    size_t n;
};

struct pfs_production_writes {
    uint32_t database_oid, oid;
    uint64_t transactions; /* that have written to this table */
    /* XIDs of the latest transactions that inserted, and that updated. */
    struct pfs_id_list inserters, updaters;
    /* OIDs of the tables that a transaction first wrote after it had written to this table. */
    struct pfs_id_list later_tables;
};

/* Production's writes by table. If span.unknown is set, no history is available, and the other
 * fields aren't used. */
struct pfs_production_traffic {
    struct pfs_production_span span;
    const char *system_id; /* of its cluster */
    struct pfs_production_writes *tables;
    size_t n_tables;
    struct pfs_memory_pool pool;
};

/* Ownership: the texts point into the answer. The caller releases the pool, unless this fails.
 * Errors:    PFS_ENOMEM. */
int pfs_production_traffic_decode(const json_t *answer,
                                  struct pfs_production_traffic *out) PFS_MUST_USE;

#endif
