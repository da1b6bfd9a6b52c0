/* The decisions about a set of replicas: how far each lags, and which to start, drain or stop.
 * Nothing here does I/O or reads a clock. Times are monotonic. */
#ifndef PFS_APPS_GATEWAY_REPLICA_REPLICA_RULES_H
#define PFS_APPS_GATEWAY_REPLICA_REPLICA_RULES_H

#include <stdbool.h>
#include <stdint.h>

#include "fs/postgres/pg_control.h"

/* --- lag -------------------------------------------------------------------------------------- */

#define PFS_PG_WAL_SAMPLES 1024

/* Recent samples of the end of the primary's WAL. Initially zeroed. */
struct pfs_pg_wal_samples {
    struct pfs_pg_wal_sample {
        uint64_t asked_ns, lsn; /* all WAL that was flushed at asked_ns lies below lsn */
    } ring[PFS_PG_WAL_SAMPLES];
    uint64_t n;
};

/* Add the newest sample. Older ones are thinned out, so that they cover at least span_ns. */
void pfs_pg_wal_samples_add(struct pfs_pg_wal_samples *s, struct pfs_pg_wal_sample sample,
                            uint64_t span_ns);
/* The latest time at which the primary had nothing beyond this LSN; 0: none is known. A replica's
 * lag is the time since then. So a quiet primary causes no lag, but an unreachable one does. */
uint64_t pfs_pg_wal_samples_time_of(const struct pfs_pg_wal_samples *s, uint64_t lsn);

/* The size of the page header at this LSN; 0 if no page begins there. */
uint64_t pfs_pg_wal_header_bytes(const struct pfs_pg_wal_shape *c, uint64_t lsn);
/* Where a record of this length ends, with the page headers that interrupt it. */
uint64_t pfs_pg_wal_record_end(const struct pfs_pg_wal_shape *c, uint64_t start,
                               uint32_t len_bytes);

/* --- the next step ---------------------------------------------------------------------------- */

/* A replica goes through these phases in order, and never returns to an earlier one. */
enum pfs_db_replica_phase {
    PFS_REPLICA_STARTING, /* starting, or catching up with its primary */
    PFS_REPLICA_SERVING,  /* it gets new sessions, unless it lags */
    PFS_REPLICA_DRAINING, /* it only finishes its sessions */
    PFS_REPLICA_ENDING,
};

/* From best to worst. */
enum pfs_db_replica_health {
    PFS_REPLICA_SOUND,
    PFS_REPLICA_DUE,      /* for renewal */
    PFS_REPLICA_STUCK,    /* it keeps lagging, although its primary answers */
    PFS_REPLICA_OBSOLETE, /* a fail-over or a restore has replaced its primary */
};

struct pfs_db_replica_state {
    enum pfs_db_replica_phase phase;
    enum pfs_db_replica_health health;
    unsigned sessions; /* including sessions that are logging in */
};

struct pfs_db_replica_step {
    enum { PFS_STEP_NONE, PFS_STEP_ADD, PFS_STEP_DRAIN, PFS_STEP_END } action;
    unsigned index; /* of the replica to drain or end */
};

/* Decide the next step for `n` replicas, with the goal that `wanted` healthy replicas are
 * serving. */
struct pfs_db_replica_step pfs_db_replica_next_step(const struct pfs_db_replica_state *all,
                                                    unsigned n, unsigned wanted);

#endif
