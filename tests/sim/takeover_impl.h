/* What the files of the takeover simulation share. */
#ifndef PFS_TESTS_SIM_TAKEOVER_IMPL_H
#define PFS_TESTS_SIM_TAKEOVER_IMPL_H

#include "fs/layout/root.h"
#include "fs/serve/kept_states.h"
#include "fs/serve/served_layers.h"
#include "tests/lib/memquorum.h"
#include "tests/lib/remote_machine.h"
#include "tests/sim/rng.h"
#include "tests/sim/takeover_world.h"

#define OWNERS       3
#define MOUNTS       2
#define READERS      3
#define COPIES       2
#define KEYS         5
#define BRANCHES_MAX 48 /* ids are below */
#define VERSIONS_MAX 8192

/* Whoever calls pageservers. */
struct client {
    struct pfs_caller base; /* first */
    struct world *w;
};

/* A machine with a pageserver. */
struct owner {
    struct world *w;
    unsigned id;
    struct machine machine;
    struct memquorum_machine *safekeepers;
    struct pfs_kept_states *kept; /* NULL: it isn't running */
    bool busy;                    /* it carries something out, or pauses there */
    uint64_t generation;          /* of the root when it took the volume */
};

/* A machine that writes one branch. */
struct mount {
    struct client client; /* first */
    struct pfs_served served;
    struct pfs_replication through; /* to the safekeepers */
    struct pfs_io *io;
    struct memquorum_machine *safekeepers;
    struct pfs_volume_dir *volume_dir;
    struct pfs_volume *volume; /* NULL: nothing is mounted */
    struct pfs_store *store;   /* of the branch that it writes */
    uint32_t branch;
    uint64_t asked_ns;
    bool cut_off; /* the safekeepers don't hear from it */
};

/* A mount that reads a past state. */
struct reader {
    uint32_t branch;
    pfs_lsn lsn; /* 0: nobody */
    uint64_t asked_ns;
};

/* Somebody who reads objects, with a lease. */
struct copy {
    struct pfs_root root;
    char lease[64]; /* "": nobody */
    uint64_t renewed_ns;
};

struct version {
    uint32_t branch, key;
    pfs_lsn lsn;
    uint64_t value;
};

struct world {
    struct takeover_options options;
    struct takeover_result *result;
    struct rng rng;
    char top[64];
    struct pfs_objstore *store;
    struct memquorum *quorum;
    struct owner owners[OWNERS];
    struct mount mounts[MOUNTS];
    struct reader readers[READERS];
    struct copy copies[COPIES];
    struct client client; /* of the readers */
    bool calling;         /* a mount waits for an answer: no owner pauses now */
    unsigned depth;       /* of pauses */

    /* What is true for ever. */
    uint64_t generation, sequence, writer_id; /* of the root */
    uint64_t values;
    struct version versions[VERSIONS_MAX];
    unsigned n_versions;
    struct {
        uint32_t parent;
        pfs_lsn fork;
        pfs_lsn acked, trimmed;
        bool deleted;
        const struct mount *writer; /* the last one that was elected */
    } branches[BRANCHES_MAX];
};

void world_fail(struct world *w, const char *fmt, ...) __attribute__((format(printf, 2, 3)));
void world_trace(struct world *w, const char *fmt, ...) __attribute__((format(printf, 2, 3)));
/* One thing happens. Never to machines that are busy. */
void world_step(struct world *w);

/* takeover_owners.c */
void owner_init(struct world *w, unsigned id);
/* It takes the volume over. False: it was too late, or the store has failed. */
bool owner_begin(struct owner *o, bool first);
void owner_crash(struct owner *o);
void owner_step(struct owner *o);
/* The owner that mounts reach; another one takes over if there is none. */
struct owner *owner_at_work(struct world *w);
/* Another one takes over, whatever the last one does. */
void owner_replace(struct world *w);
/* Answer a call. */
int owner_call(struct pfs_caller *caller, uint32_t branch, const struct pfs_call *call,
               struct pfs_reply *reply);
uint32_t owner_any_branch(const struct owner *o);
/* Somebody deletes a branch, unless it is needed. */
void owner_delete(struct world *w, uint32_t branch);

/* takeover_mounts.c */
void mount_end(struct mount *m);
void mount_step(struct mount *m);
/* Ask for the branch's state again, if it is time. */
void mount_renew(struct mount *m);
/* Does the mount write this branch, as far as the safekeepers know? */
bool mount_writes(const struct mount *m, uint32_t branch);

/* takeover_readers.c */
void readers_step(struct world *w);
void readers_ask(struct world *w); /* if it is time */
/* The catalog no longer names this state, and may have been all that has kept it. */
void readers_lose(struct world *w, pfs_lsn lsn);
void copies_step(struct world *w);
void copies_renew(struct world *w);
void copies_end(struct world *w);
bool copies_are_read(const struct world *w);

/* takeover_check.c */
struct pfs_key key_of(uint32_t key);
/* 0: nothing was written. */
uint64_t value_at(const struct world *w, uint32_t branch, uint32_t key, pfs_lsn lsn);
void note_write(struct world *w, uint32_t branch, uint32_t key, pfs_lsn lsn, uint64_t value);
/* What isn't committed is lost with its writer. */
void forget_lost(struct world *w, uint32_t branch);
void check_put(void *ctx, const char *name, const void *data, size_t len);
void check_named(struct world *w, const struct pfs_root *root, const char *who);
void check_store(struct world *w, struct pfs_store *store, uint32_t branch, pfs_lsn lsn);
void check_all(struct world *w);

#endif
