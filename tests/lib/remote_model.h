/* What was written to the branches of a volume, and what whoever opens it must find: each branch in
 * the state of one moment. For tests of volumes in object storage; failures are cmocka's. */
#ifndef PFS_TESTS_LIB_REMOTE_MODEL_H
#define PFS_TESTS_LIB_REMOTE_MODEL_H

#include "fs/layout/root.h"
#include "fs/volume/volume.h"

#define REMOTE_MODEL_KEYS     12
#define REMOTE_MODEL_BRANCHES 64 /* ids are below */

struct remote_version {
    uint32_t branch, key;
    pfs_lsn lsn;
    uint64_t value;
};

struct remote_model {
    struct remote_version *v; /* heap; in the order in which they were written */
    size_t n, cap;
    pfs_lsn sent[REMOTE_MODEL_BRANCHES]; /* what the writer was told is there */
};

/* A key of a branch, whose value begins with 8 bytes that are noted when they are written. */
struct pfs_key remote_model_key(uint32_t key);
void remote_model_note(struct remote_model *m, uint32_t branch, uint32_t key, pfs_lsn lsn,
                       uint64_t value);

/* What the root doesn't have was never sent, and doesn't count: another writer goes on from it. */
void remote_model_forget_unsent(struct remote_model *m, const struct pfs_root *root);

/* All branches and snapshots are as they were at one moment. With `whole` each branch has all that
 * was written to it, else what was sent. */
void remote_model_check(const struct remote_model *m, struct pfs_volume *vol, bool whole);

#endif
