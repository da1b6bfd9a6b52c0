/* Measures how far a replica is behind its primary, and decides whether its clients get old rows.
 *
 * Lag is measured with *samples* of where the primary's WAL ended at known times. A replica that
 * hasn't replayed up to a sample is at least as far behind as that sample is old. So a quiet
 * primary causes no lag, and no clocks of two machines are compared. Times are monotonic. */
#ifndef PFS_PG_REPLICA_REPLICA_LAG_H
#define PFS_PG_REPLICA_REPLICA_LAG_H

#include "base/clock.h"
#include "fs/postgres/pg_control.h"
#include "pg/sql/sql.h"

/* What a server says about its replay. */
struct pfs_pg_progress {
    bool is_standby; /* otherwise the rest is zero */
    bool is_streaming, is_paused;
    bool is_blocked;   /* replay waits for a query that conflicts with it */
    bool lacks_wal;    /* replay waits for more WAL */
    bool holds_back;   /* replay waits for `delay_ms` to pass, and may not stream meanwhile */
    bool is_full;      /* it has no free connection for an ordinary role */
    uint64_t delay_ms; /* recovery_min_apply_delay */
    pfs_lsn announced; /* where the primary has last said that its WAL ends */
    pfs_lsn received, replayed;
    /* No record that ends at or below this is left to replay. It is `received` if the next record
     * is known to be incomplete, and otherwise `replayed`. That is only known while a WAL receiver
     * runs, so this can go back and forth, and a change of it isn't progress. */
    pfs_lsn reached;
};

/* Ask the server on `data`, in a session that can read all statistics. Errors: PFS_EIO. */
int pfs_pg_progress_read(struct pfs_pg_session *s, const char *data,
                         struct pfs_pg_progress *out) PFS_MUST_USE;

#define PFS_PG_WAL_SAMPLES 1024

/* Initially zeroed. */
struct pfs_pg_wal_samples {
    struct pfs_pg_wal_sample {
        uint64_t asked_ns, lsn;
    } ring[PFS_PG_WAL_SAMPLES];
    uint64_t n;
};

/* Add the newest sample. Older ones are thinned out, so that they cover at least span_ns. */
void pfs_pg_wal_samples_add(struct pfs_pg_wal_samples *s, struct pfs_pg_wal_sample sample,
                            uint64_t span_ns);
/* The latest time at which the primary had nothing beyond this LSN; 0: none is known. A replica
 * that has replayed up to the LSN lags by at most the time since then. */
uint64_t pfs_pg_wal_samples_time_of(const struct pfs_pg_wal_samples *s, uint64_t lsn);
/* Take the position that the primary has announced as a sample, and return the least that the
 * replica lags. The result is as exact as the calls are frequent. */
uint64_t pfs_pg_progress_lag_ns(const struct pfs_pg_progress *p, struct pfs_pg_wal_samples *s,
                                uint64_t now_ns);

/* Postgres lets a query hold up replay for 30 s by default, so only a longer lag is a problem. */
#define PFS_PG_STALE_NS (60 * PFS_NS_PER_S)

/* Why the replica's clients get old rows, as a clause; NULL if they don't. */
const char *pfs_pg_progress_problem(const struct pfs_pg_progress *p, uint64_t lag_ns);

/* Where a WAL record of this length ends, with the page headers that interrupt it. */
uint64_t pfs_pg_wal_record_end(const struct pfs_pg_wal_shape *c, uint64_t start,
                               uint32_t len_bytes);

#endif
