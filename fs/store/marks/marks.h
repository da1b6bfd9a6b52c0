/* Marks record in a branch's journal what time it was, and up to which LSN Postgres had written its
 * WAL.
 *
 *   key        a    b                       value
 *   ---------  ---  ----------------------  ------------------------------------------------------
 *   MARK       1    0                       a time mark, 40 bytes: time_ns, before, pg_lsn,
 *                                           epoch_lsn, epoch_ns, each u64
 *   MARK       2    inode of a directory    (empty): it has held a postmaster.pid
 *   MARK       3    0                       ends of records; only in layers (record_ends.h)
 *
 * A time mark is added to the first record written at least mark_ns (100 ms) after the last one.
 * All time marks are versions of one key. So one get finds the last one at or before an LSN, on any
 * branch; a time or a Postgres LSN is found by a binary search of some forty gets; and garbage
 * collection keeps exactly the marks of the history that it keeps.
 *
 * The state at time t is the state just before the first mark later than t (that mark's field
 * `before`), or the head if there is no such mark. This state may be up to mark_ns too new.
 *
 * The clock may be stepped. The marks between two steps form an epoch, in which time never
 * decreases. Each mark records where its epoch began (`epoch_lsn`), and the time of the last mark
 * before the epoch according to the stepped clock (`epoch_ns`). The difference from the time stored
 * in that last mark is the size of the step. (Earlier releases began no epoch when the clock was
 * set ahead, and noted the time of an epoch's first mark. They read the new marks like their own.)
 * From this fs/store/marks/clock_steps.h finds which time it really was. Where that can't be
 * determined, a time that occurs twice means the later occurrence: what is found for "five minutes
 * ago" is right five minutes after a clock that was an hour ahead has been corrected.
 *
 * `pg_lsn` is the end of the last Postgres WAL record that had been written to a pg_wal directory
 * at the LSN `before`, or 0. Postgres may still have been copying that record to its buffers, if no
 * flush had been requested. `pg_lsn` never decreases along a line of history. */
#ifndef PFS_FS_STORE_MARKS_MARKS_H
#define PFS_FS_STORE_MARKS_MARKS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/err.h"
#include "fs/store/store.h"

enum pfs_mark_kind { PFS_MARK_TIME = 1, PFS_MARK_PIDFILE = 2, PFS_MARK_ENDS = 3 };

struct pfs_time_mark {
    uint64_t time_ns;  /* wall-clock time, uncorrected */
    pfs_lsn lsn;       /* end of the record that holds the mark */
    pfs_lsn before;    /* end of the record before it */
    uint64_t pg_lsn;   /* position in Postgres's WAL */
    pfs_lsn epoch_lsn; /* the marks in (epoch_lsn, lsn] belong to one epoch */
    /* When the epoch began, by its own clock: the time of the last mark before the epoch, or of the
     * epoch's first mark. */
    uint64_t epoch_ns;
};

#define PFS_TIME_MARK_BYTES 40

/* Decode the value of the time mark at lsn. Errors: PFS_ECORRUPT. */
int pfs_time_mark_decode(const void *data, size_t len, pfs_lsn lsn,
                         struct pfs_time_mark *out) PFS_MUST_USE;

/* Find the state at a time: its LSN, the end of a record on the store or its ancestors. Times shown
 * by a wrong clock are corrected. Errors: PFS_ENOENT the time is before all marks; *first is the
 * first one, with lsn 0 if there is none. */
int pfs_marks_lsn_of_time(struct pfs_store *store, uint64_t time_ns, pfs_lsn *lsn_out,
                          struct pfs_time_mark *first) PFS_MUST_USE;
/* Like pfs_marks_lsn_of_time(), but `time_ns` is a time as the clock showed it, without
 * correction. */
int pfs_marks_lsn_as_shown(struct pfs_store *store, uint64_t time_ns, pfs_lsn *lsn_out,
                           struct pfs_time_mark *first) PFS_MUST_USE;
/* The LSN from which everything since a time must be kept. It may be earlier than the state at that
 * time, if the clock was set ahead since and may have been behind before. PFS_ENOENT. */
int pfs_marks_lsn_to_keep(struct pfs_store *store, uint64_t time_ns, pfs_lsn *lsn_out) PFS_MUST_USE;
/* Get the last mark at or before lsn, uncorrected. PFS_ENOENT. */
int pfs_marks_at_lsn(struct pfs_store *store, pfs_lsn lsn, struct pfs_time_mark *out) PFS_MUST_USE;
/* Like pfs_marks_at_lsn(), but the mark's time is corrected for steps of the clock. */
int pfs_marks_corrected_at_lsn(struct pfs_store *store, pfs_lsn lsn,
                               struct pfs_time_mark *out) PFS_MUST_USE;
/* Find the first LSN known to contain all of Postgres's WAL below pg_lsn. PFS_ENOENT: that isn't
 * written yet. */
int pfs_marks_lsn_of_pg(struct pfs_store *store, uint64_t pg_lsn, pfs_lsn *lsn_out) PFS_MUST_USE;

/* The first mark after lsn, with its time corrected. Errors: PFS_ENOENT there is none. */
int pfs_marks_corrected_after(struct pfs_store *store, pfs_lsn lsn,
                              struct pfs_time_mark *out) PFS_MUST_USE;

/* Correct the times of marks, which are sorted from old to new. */
int pfs_marks_correct_times(struct pfs_store *store, struct pfs_time_mark *marks,
                            unsigned n) PFS_MUST_USE;

/* Whether a mark has reached the target `what`. If that is true of one mark, it must be true of all
 * later marks of the same stretch (clock_steps.h). */
typedef bool pfs_mark_reached(const struct pfs_time_mark *mark, uint64_t what);
/* Find the first mark after `low` that has reached `what`, by binary search. On entry, *mark is a
 * mark that has reached it; on return, it is the first such mark. */
int pfs_marks_search(struct pfs_store *store, pfs_lsn low, pfs_mark_reached *reached, uint64_t what,
                     struct pfs_time_mark *mark) PFS_MUST_USE;
bool pfs_mark_is_later(const struct pfs_time_mark *mark, uint64_t time_ns);
bool pfs_mark_is_at(const struct pfs_time_mark *mark, uint64_t lsn); /* at or past `lsn` */

/* List time marks with from <= lsn <= to and corrected times, oldest first, into `marks`, an array
 * of `max` elements (at least 2). If there are more, about max of them are chosen: the first, the
 * last, and others evenly distributed over the journal's bytes. Costs a few gets per listed
 * mark. */
int pfs_marks_list(struct pfs_store *store, pfs_lsn from, pfs_lsn to, struct pfs_time_mark *marks,
                   unsigned max, unsigned *n_out) PFS_MUST_USE;

#endif
