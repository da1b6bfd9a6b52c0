/* Compares a branch's local journal, which was set aside with writes that were never uploaded
 * (unsent.h), with the volume, and replays the part that the volume lacks. Private to fs/volume.
 * Threads: one at a time. */
#ifndef PFS_FS_VOLUME_UNSENT_UNSENT_JOURNAL_H
#define PFS_FS_VOLUME_UNSENT_UNSENT_JOURNAL_H

#include "fs/store/store.h"
#include "wal/segment.h"

struct pfs_unsent_journal {
    /* Set by the caller: */
    struct pfs_io *io;
    struct pfs_segment_id id;
    /* The already replayed journal that wrote the state from which this branch was forked; or
     * NULL. */
    const struct pfs_unsent_journal *parent;

    pfs_lsn first;      /* its oldest record begins here; 0: it has none */
    pfs_lsn durable;    /* the journal is durable up to here, according to the branch's manifest */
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

/* Read the journal, and set the fields from `first` to `damage`. `store` is the same branch in the
 * volume, or NULL if the volume lacks the branch. Errors: PFS_ECORRUPT, PFS_EIO, PFS_ECANCELED. */
int pfs_unsent_journal_compare(struct pfs_unsent_journal *j, struct pfs_store *store) PFS_MUST_USE;

/* Commit the records after `common` to a store that has the state at that LSN, and sync the store.
 * Errors: those of pfs_unsent_journal_compare(), and those of a commit. */
int pfs_unsent_journal_replay(struct pfs_unsent_journal *j, struct pfs_store *store) PFS_MUST_USE;

/* After a replay: translate an LSN of this journal to the LSN of the same state in the new
 * branch. */
pfs_lsn pfs_unsent_journal_translate(const struct pfs_unsent_journal *j, pfs_lsn lsn);

#endif
