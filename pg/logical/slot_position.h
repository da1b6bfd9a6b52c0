/* Stores how far a follower has processed its source's WAL. The position is stored before it is
 * confirmed to the slot, so a slot that is further ahead was moved by somebody else, and has
 * skipped changes.
 *
 * The file pagefs.position is in the data directory, so it goes back whenever the tables do:
 *
 *     TIMELINE CONFIRMED COMMIT COMMIT_TIME
 *
 * Threads: any. */
#ifndef PFS_PG_LOGICAL_SLOT_POSITION_H
#define PFS_PG_LOGICAL_SLOT_POSITION_H

#include "pg/cluster/cluster.h"
#include "wal/lsn.h"

/* The stored position. All fields are zero if nothing is stored, because the slot is new or was
 * read by pagefs 0.5. */
struct pfs_slot_position {
    uint32_t timeline; /* the source's */
    pfs_lsn confirmed; /* all commits before this are applied and durable */
    /* The end of the last applied commit, or 0. `commit_time` is its time, as the stream has it. */
    pfs_lsn commit;
    char commit_time[64];
};

/* Read the stored position. A damaged file gives a position that no slot matches. */
int pfs_slot_position_load(const struct pfs_pg_cluster *c,
                           struct pfs_slot_position *out) PFS_MUST_USE;
/* Store the position. It is durable on return. */
int pfs_slot_position_store(const struct pfs_pg_cluster *c,
                            const struct pfs_slot_position *p) PFS_MUST_USE;

/* What the source reports about its WAL and the slot. */
struct pfs_slot_facts {
    pfs_lsn inserted; /* the end of its WAL */
    bool is_usable;   /* the slot exists, and has its WAL */
    pfs_lsn confirmed;
    uint32_t timeline;
    pfs_lsn fork; /* where the source left the stored timeline, if it did; 0: unknown */
};

/* Decide whether the slot will send all commits that the follower lacks. applied: the end of the
 * follower's last commit. Errors: PFS_ESTALE it won't; PFS_ECHANGED the source has gone back. */
int pfs_slot_position_check(const struct pfs_slot_position *p, pfs_lsn applied,
                            const struct pfs_slot_facts *slot) PFS_MUST_USE;
/* Set the error message for a source that has gone back in time, and return PFS_ECHANGED. */
int pfs_slot_refuse_rewound(pfs_lsn commit) PFS_MUST_USE;

#endif
