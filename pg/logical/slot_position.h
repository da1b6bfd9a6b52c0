/* How far a follower has accounted for its source's WAL. That is stored before the slot is told,
 * so a slot that is further on was moved by somebody else, and has skipped changes.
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

/* Zeros: nothing is stored, since the slot is new or was read by pagefs 0.5. */
struct pfs_slot_position {
    uint32_t timeline; /* the source's */
    pfs_lsn confirmed; /* all commits before this are applied and durable */
    pfs_lsn commit;    /* the end of the last of them, or 0; and its time, as the stream has it */
    char commit_time[64];
};

/* A file that is damaged gives a position which no slot matches. */
int pfs_slot_position_load(const struct pfs_pg_cluster *c,
                           struct pfs_slot_position *out) PFS_MUST_USE;
/* It is durable on return. */
int pfs_slot_position_store(const struct pfs_pg_cluster *c,
                            const struct pfs_slot_position *p) PFS_MUST_USE;

/* What the source says. */
struct pfs_slot_facts {
    pfs_lsn inserted; /* the end of its WAL */
    bool is_usable;   /* the slot exists, and has its WAL */
    pfs_lsn confirmed;
    uint32_t timeline;
    pfs_lsn fork; /* where it has left the stored timeline, if it has; 0: that isn't known */
};

/* Decide whether the slot will send all commits that the follower lacks. applied: the end of the
 * follower's last commit. Errors: PFS_ESTALE it won't; PFS_ECHANGED the source has gone back. */
int pfs_slot_position_check(const struct pfs_slot_position *p, pfs_lsn applied,
                            const struct pfs_slot_facts *slot) PFS_MUST_USE;
/* Returns PFS_ECHANGED, with its message. */
int pfs_slot_refuse_rewound(pfs_lsn commit) PFS_MUST_USE;

#endif
