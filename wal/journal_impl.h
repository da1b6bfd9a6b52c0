/* The journal's internal state. Private to wal/journal*.c. */
#ifndef PFS_WAL_JOURNAL_IMPL_H
#define PFS_WAL_JOURNAL_IMPL_H

#include <pthread.h>
#include <stdatomic.h>

#include "wal/journal.h"
#include "wal/segment_pool.h"

struct pfs_journal {
    struct pfs_segment_pool *pool;
    struct pfs_segment_id id;
    bool readonly;
    struct pfs_problems *problems; /* the problem list of the journal's `pfs_io` */
    struct pfs_replica *replica;   /* NULL: the disk decides what is durable */
    atomic_bool poisoned;
    atomic_int lost;   /* the error that poisoned the journal (journal.h) */
    pfs_lsn opened_at; /* the journal's end when it was opened */
    /* `opened_at`, or the journal's end at the last pfs_journal_rest(). */
    _Atomic pfs_lsn rested_at;
    _Atomic pfs_lsn end;          /* written only by the appender */
    _Atomic pfs_lsn written_back; /* writeback was requested up to here */
    pfs_lsn reserved;             /* space is reserved up to here; appender only */
    uint64_t prev;                /* checksum of the last record; appender only */
    /* End of the last empty record that was written in place of a record for which there was no
     * disk space. */
    _Atomic pfs_lsn taken_back;
    unsigned char *scratch; /* headers and entry tables of the records being appended */
    struct iovec *iov;      /* appender only, like `scratch` and `capacity` */
    unsigned capacity;      /* number of entries that `scratch` and `iov` can hold */

    pthread_mutex_t sync_mu;
    pthread_cond_t sync_done;
    /* Target LSN of the running sync; 0: none. Written under `sync_mu`. */
    _Atomic pfs_lsn syncing_to;
    _Atomic pfs_lsn durable; /* written under sync_mu */
    uint64_t syncs;          /* guarded by sync_mu */
    uint64_t syncs_shared;   /* guarded by sync_mu */
};

/* Accept no more appends or syncs: `what` has failed, for the reason in this thread's message.
 * Returns PFS_EIO. */
int pfs_journal_poison(struct pfs_journal *journal, const char *what);
/* The error that calls return once the journal is poisoned. */
int pfs_journal_refuse(const struct pfs_journal *journal);

#endif
