/* One seed of the simulation of history: many branches of one volume, each a tree that is changed
 * (crash.h), created, reset, promoted, renamed and deleted at random, and snapshots; cut by power
 * cuts, kills and clean ends. What must be true:
 *
 *   - each branch shows, at each LSN and after each end, what the model says, whatever was done to
 *     the others; a branch or snapshot keeps showing what its point showed (contracts 6 to 8);
 *   - the catalog is as before the operation that was interrupted, or as after it, nothing else;
 *   - what collection leaves is what the retention rule says: the states past the horizon, and
 *     those of snapshots and forks. The fork of a deleted branch may be closed, and then is
 *     refused; it never shows other data. */
#ifndef PFS_TESTS_SIM_LINES_H
#define PFS_TESTS_SIM_LINES_H

#include "tests/sim/crash_impl.h"

#include "fs/volume/volume.h"

#define LINES_MAX     24
#define SNAPSHOTS_MAX 16

/* A branch. */
struct line {
    struct crash c;      /* its states, its store while it is open, its files */
    uint32_t id, parent; /* parent 0: none */
    pfs_lsn fork;
    char name[32]; /* "": deleted */
    bool open;
};

struct snapshot {
    char name[32]; /* "": free */
    uint32_t branch;
    pfs_lsn lsn;
    struct mstate *state;
};

struct lines {
    const struct crash_options *options;
    struct crash_result *result;
    struct rng rng;
    struct pfs_io *io;
    struct pfs_volume_dir *volume_dir;
    struct pfs_volume *volume;
    uint32_t segment_bytes;
    uint64_t flush_bytes;
    unsigned char *bytes;
    struct line lines[LINES_MAX];
    unsigned n;
    struct snapshot snapshots[SNAPSHOTS_MAX];
    unsigned names; /* made so far */
    int life, op;
    /* The point last asked for, and the record's end that it was brought down to. Between the
     * records of an operation that a power cut has halved no state begins: only what was asked for
     * says which it is. */
    pfs_lsn asked, rounded;
    uint32_t asked_of; /* branch */
    bool cut;          /* the power may go in this life */
    jmp_buf failed;
};

void lines_run(const struct crash_options *options, struct crash_result *result);

void lines_fail(struct lines *l, const char *fmt, ...)
    __attribute__((format(printf, 2, 3), noreturn));
void lines_trace(const struct lines *l, const char *fmt, ...) __attribute__((format(printf, 2, 3)));

/* Open a branch and its tree, and go on from the state that it shows. After an end, what it shows
 * is safe from then on; without `all` something may be missing. False: the power went. */
bool line_open(struct lines *l, struct line *line, bool ended, bool all);
void line_close(struct lines *l, struct line *line);
/* A new line that begins with what `of` shows at lsn. */
struct line *line_fork(struct lines *l, struct line *of, pfs_lsn lsn, uint32_t id,
                       const char *name);
struct line *line_of(struct lines *l, uint32_t id);
/* The number of the state of lsn. */
size_t line_state(const struct lines *l, const struct line *line, pfs_lsn lsn);

/* Something is done to branches and snapshots. False: the power went. */
bool lines_change(struct lines *l);
/* What an interrupted collection has taken is only known afterwards. */
void lines_learn(struct lines *l);
/* The catalog after an end: adopt what an interrupted change had done, or not done. */
void lines_compare(struct lines *l);
/* A state of the past, of a branch or snapshot, through a store of its own. */
void lines_verify_past(struct lines *l);

#endif
