/* A machine that writes a branch: a quorum object, a directory, a journal; and what the world was
 * told: which record is known to be where in history. For tests against real safekeepers. What
 * can't go wrong here is asserted. */
#ifndef PFS_TESTS_LIB_QMACHINE_H
#define PFS_TESTS_LIB_QMACHINE_H

#include <pthread.h>

#include "consensus/client/quorum.h"
#include "wal/journal.h"

#define QWORLD_RECORDS 100000

/* The history of a branch: record number i is of the machine writer[i], as far as it was
 * acknowledged; nobody knows of more. */
struct qworld {
    uint8_t uuid[16];
    uint32_t branch;
    pthread_mutex_t mu; /* guards all below */
    bool begun;         /* the branch was acquired once */
    unsigned lives;     /* writers that there were: each has a number */
    unsigned acked;     /* so many records */
    uint16_t writer[QWORLD_RECORDS];
};

struct qmachine {
    struct qworld *world;
    unsigned number; /* of the machine's life as a writer: its records bear it */
    char top[64], name[16];
    struct pfs_io *io; /* of top */
    struct pfs_members members;
    struct pfs_trunks *trunks; /* for qmachine_up(), or NULL */
    uint64_t after_term;       /* for qmachine_up(), or 0 */
    enum pfs_acquire_mode mode;
    struct pfs_quorum *quorum;
    struct pfs_replica *replica;
    struct pfs_journal *journal;
    unsigned n;         /* records in its journal */
    uint16_t *writer;   /* whose they are: QWORLD_RECORDS */
    pfs_lsn end;        /* of the last of them */
    pthread_mutex_t mu; /* guards what on_lost notes */
    int lost;           /* what on_lost was told */
    unsigned n_lost;
    char why[256];
};

void qworld_init(struct qworld *w, uint32_t branch);

/* A directory `name` in `top`, that is made if it isn't there. */
void qmachine_init(struct qmachine *m, struct qworld *world, const char *top, const char *name,
                   const struct pfs_members *members);
/* Start the quorum object; free all. */
void qmachine_up(struct qmachine *m);
void qmachine_down(struct qmachine *m);

/* Become the writer: then all that was acknowledged is in its journal. */
int qmachine_acquire(struct qmachine *m) PFS_MUST_USE;
void qmachine_release(struct qmachine *m); /* nothing is synced */

/* Append a record of len bytes; wait for all of them. */
int qmachine_append(struct qmachine *m, uint32_t len) PFS_MUST_USE;
int qmachine_sync(struct qmachine *m) PFS_MUST_USE;
/* Both, and they must succeed. */
void qmachine_write(struct qmachine *m, uint32_t len);

/* Does the journal in this directory of io hold all that was acknowledged? Of a safekeeper that
 * doesn't run. */
void qworld_check(struct qworld *w, struct pfs_io *io, const char *dir);

/* The power fails: some of what was never synced is gone from the files. It isn't open. */
void qmachine_power_cut(struct qmachine *m, uint64_t *random);
/* Its directory is empty. It isn't open. */
void qmachine_wipe(struct qmachine *m);

int qmachine_lost(struct qmachine *m); /* what config.lost was told; 0: nothing */

/* Wait until cond(ctx) holds, for at most 60 s; then the test fails. */
void qmachine_until(bool (*cond)(void *ctx), void *ctx, const char *what);

#endif
