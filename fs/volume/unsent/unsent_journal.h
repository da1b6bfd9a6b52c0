/* The journal of one branch that was set aside (unsent.h): which part of it the volume lacks, and
 * replaying that part. Private to fs/volume. Threads: one at a time. */
#ifndef PFS_FS_VOLUME_UNSENT_UNSENT_JOURNAL_H
#define PFS_FS_VOLUME_UNSENT_UNSENT_JOURNAL_H

#include "fs/store/store.h"
#include "wal/segment.h"

struct pfs_unsent_journal {
    /* Set by the caller: */
    struct pfs_io *io;
    struct pfs_segment_id id;
    /* The rescued journal that wrote the state with which this one begins; or NULL. */
    const struct pfs_unsent_journal *parent;

    pfs_lsn first;      /* its oldest record begins here; 0: it has none */
    pfs_lsn durable;    /* its manifest says that it reaches this far */
    pfs_lsn end;        /* its readable records end here */
    pfs_lsn common;     /* the volume has the records up to here */
    uint64_t oldest_ns; /* when the first record was written */
    uint64_t newest_ns; /* when the last record was written that changes more than file times */
    pfs_lsn changed;    /* the end of that last record; 0: there is none */
    char damage[512];   /* why records are missing after the last one; or "" */

    /* After a replay: each record's end LSN in this journal and in the new branch. The caller frees
     * the array. */
    struct pfs_moved_lsn {
        pfs_lsn old, new;
    } * moved;
    size_t n_moved;
};

/* Read the journal, and set the fields from `first` to `damage`. store: the same branch in the
 * volume; NULL: it has none. Errors: PFS_ECORRUPT, PFS_EIO, PFS_ECANCELED. */
int pfs_unsent_journal_compare(struct pfs_unsent_journal *j, struct pfs_store *store) PFS_MUST_USE;

/* Commit the records after `common` to a store that has the state at that point, and sync it.
 * Errors: the same, and those of a commit. */
int pfs_unsent_journal_replay(struct pfs_unsent_journal *j, struct pfs_store *store) PFS_MUST_USE;

/* The LSN at which the replayed branch has the state that this one had at lsn. */
pfs_lsn pfs_unsent_journal_translate(const struct pfs_unsent_journal *j, pfs_lsn lsn);

#endif
