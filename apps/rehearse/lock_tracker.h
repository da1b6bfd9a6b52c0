/* Turns samples of one session's locks into a rehearsal's facts (facts.h): which statement took
 * each lock, and how long its transaction held the lock. It does no I/O. Threads: the connection's
 * thread; the caller holds r->mu. */
#ifndef PFS_APPS_REHEARSE_LOCK_TRACKER_H
#define PFS_APPS_REHEARSE_LOCK_TRACKER_H

#include "apps/rehearse/rehearsal_impl.h"

/* A locked table, index or other relation, including relations that the migration has created. */
struct pfs_locked_relation {
    struct pfs_locked_relation *next;
    uint32_t oid;
    unsigned levels; /* a bit for each lock level that is held */
    bool is_new;     /* the current statement has got a lock on it */
};

struct pfs_locked_relations {
    struct pfs_locked_relation *first;
    struct pfs_oid_map by_oid; /* the same relations, by oid */
};

/* The caller sets r, and zeroes the rest. */
struct pfs_lock_tracker {
    struct pfs_rehearsal *r;
    struct pfs_locked_relations locked; /* in the last sample */
    uint64_t sample_ns; /* the last sample's time, or the statement's start if that is later */

    struct pfs_tracked_table *tables; /* in the order of r->tables, which may be longer */
    size_t n_tables;

    struct pfs_statement_facts *statement;
    bool is_concurrent; /* the statement has CONCURRENTLY */
    bool has_released;  /* a lock that blocked writes has disappeared between two samples */
    uint64_t gap_ns;    /* the statement's longest interval without a sample */
};

/* Note the start of a statement. Locks that appear from now on are attributed to it. */
void pfs_lock_tracker_begin(struct pfs_lock_tracker *t, struct pfs_statement_facts *statement,
                            bool is_concurrent, uint64_t now_ns);
/* Add a sample. `locks` are all the locks that the session has now. */
void pfs_lock_tracker_sample(struct pfs_lock_tracker *t, const struct pfs_lock_reading *locks,
                             size_t n, uint64_t now_ns);
/* Add locks that the samples have missed. Rewriting, truncating or dropping a table needs ACCESS
 * EXCLUSIVE. If this connection has done so and no sample showed that lock, count the lock as held
 * for t->gap_ns. */
void pfs_lock_tracker_infer(struct pfs_lock_tracker *t, uint64_t connection);
/* The transaction has ended. Returns its locks, which belong to the facts. */
struct pfs_lock_facts *pfs_lock_tracker_finish(struct pfs_lock_tracker *t, uint64_t now_ns);
/* Free the tracker's memory. The caller needn't hold `mu`. */
void pfs_lock_tracker_release(struct pfs_lock_tracker *t);

#endif
