/* The inside of crash.c (seed and lives), crash_life.c (operations) and crash_recover.c. */
#ifndef PFS_TESTS_SIM_CRASH_IMPL_H
#define PFS_TESTS_SIM_CRASH_IMPL_H

#include <setjmp.h>

#include "fs/store/merge/retain.h"
#include "tests/sim/crash.h"
#include "tests/sim/op.h"
#include "tests/sim/verify.h"

struct crash {
    const struct crash_options *options;
    struct crash_result *result;
    struct rng rng;
    struct pfs_io *io;
    struct pfs_store_config config;
    uint64_t name_seed;
    size_t max_write;
    unsigned char *bytes; /* of a write */

    struct pfs_store *store;
    struct op_run run;             /* also holds the tree */
    uint64_t ref_ino[MODEL_NODES]; /* inodes of run.refs */
    unsigned openings;             /* attempts at recovery since the last end */
    bool faulty;                   /* calls of the disk may fail in this life */
    bool collects;                 /* history is forgotten now and then */
    struct pfs_retain retain;      /* what can be read, perhaps; the store may go by less */

    struct mstate **states; /* by number; the last is how it is now */
    size_t n_states, cap_states;
    struct mstate *perhaps;       /* after the operation that was interrupted, or NULL */
    uint64_t required;            /* number of the state that a sync has made safe */
    uint64_t max_ino;             /* of all states */
    struct pfs_io *older;         /* the disk as it was some lives ago, or NULL */
    struct mstate **older_states; /* of that life, forgotten ones too */
    size_t n_older;

    int life, op;
    jmp_buf *failed;
};

/* Ends the seed. */
void crash_fail(struct crash *c, const char *fmt, ...)
    __attribute__((format(printf, 2, 3), noreturn));
void crash_trace(const struct crash *c, const char *fmt, ...) __attribute__((format(printf, 2, 3)));

static inline struct mstate *crash_now(const struct crash *c)
{
    return c->states[c->n_states - 1];
}

void crash_push(struct crash *c, struct mstate *state); /* takes it over */

/* One operation, noted if it succeeds. False: the power went, or the journal is poisoned. */
bool crash_step(struct crash *c);
/* Operations until the power goes, the journal is poisoned or enough were done. */
void crash_live(struct crash *c);
bool crash_poisoned(const struct crash *c);
void crash_check_tree(struct crash *c);
void crash_check_history(struct crash *c);
/* Let history begin later, but for some LSNs; or tell the store of now what the last one knew. */
void crash_forget_history(struct crash *c);
void crash_tell_retain(struct crash *c);

/* Bring the disk back and open it; afterwards store and tree are there and the states end with
 * what was recovered. all: nothing may be missing, as after a kill. */
void crash_recover(struct crash *c, enum simdisk_cut cut, bool all);
void crash_open_tree(struct crash *c);
/* The store was opened: find the state that it shows, check that it is recent enough, and go on
 * from there. all: nothing may be missing. */
void crash_adopt(struct crash *c, bool all);
/* Release the files and close the tree. */
void crash_close_tree(struct crash *c);

/* The state that a store shows at its head. *found: NULL if there is none that it may show, and
 * v->why says what is different. Returns the error of a call that failed. */
int crash_find_state(struct crash *c, struct pfs_store *store, struct verify *v,
                     struct mstate **found);

/* The power is on, nothing is open. Damage a copy of the disk and see what comes of it. */
void crash_damage(struct crash *c);
/* Perhaps keep a copy of the disk, for damage to come; forget it. */
void crash_damage_remember(struct crash *c);
void crash_damage_forget(struct crash *c);

#endif
