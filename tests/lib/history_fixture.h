/* A volume on a disk in memory with its history open. Failures are cmocka's. */
#ifndef PFS_TESTS_LIB_HISTORY_FIXTURE_H
#define PFS_TESTS_LIB_HISTORY_FIXTURE_H

#include "fs/volume/volume.h"
#include "tests/lib/memio.h"
#include "wal/segment.h"

#define HIST_SEGMENT (64 << 10)

struct hist {
    struct pfs_io *io;
    struct pfs_volume_dir *volume_dir;
    struct pfs_volume *volume;
    bool readonly, background;
    struct pfs_replication *replication; /* see struct pfs_volume_config */
    const struct pfs_members *safekeepers;
    const struct pfs_liveness *liveness;
};

int hist_format(struct pfs_io *io);
int hist_setup(void **state);
int hist_teardown(void **state);

void hist_open(struct hist *x);
/* The same; what fails is returned, and nothing is open then. */
int hist_try_open(struct hist *x) PFS_MUST_USE;
void hist_close(struct hist *x);
/* As if the process had ended: nothing more is written. */
void hist_abandon(struct hist *x);
void hist_reopen(struct hist *x);

/* Give inodes 1 to n of a branch the value. */
void hist_write(struct hist *x, uint32_t branch, uint64_t n, uint64_t value);
/* Do inodes 1 to n of a store have it? 0: they aren't there. */
void hist_expect(struct pfs_store *store, uint64_t n, uint64_t value);
/* The same of a branch's head. */
void hist_check(struct hist *x, uint32_t branch, uint64_t n, uint64_t value);
/* The same of it at an LSN. */
void hist_check_at(struct hist *x, uint32_t branch, pfs_lsn lsn, uint64_t n, uint64_t value);
pfs_lsn hist_head(struct hist *x, uint32_t branch);

/* A branch of a point. */
int hist_create(struct hist *x, const char *name, const char *from);
int hist_reset(struct hist *x, const char *name, const char *to, const char *retired_name);
int hist_snapshot(struct hist *x, const char *name, const char *of);
/* The id of a branch, or 0. */
uint32_t hist_id(struct hist *x, const char *name);
bool hist_has_dir(struct hist *x, uint32_t branch);

/* The last message has these words. */
void hist_said(const char *words);

#endif
