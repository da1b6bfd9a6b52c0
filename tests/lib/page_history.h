/* A few files with a random history, and a model of their contents, for tests of damage. Failures
 * are cmocka's. */
#ifndef PFS_TESTS_LIB_PAGE_HISTORY_H
#define PFS_TESTS_LIB_PAGE_HISTORY_H

#include "tests/lib/tree_calls.h"
#include "tests/sim/rng.h"

#define PAGE  8192
#define FILES 3
#define PAGES 16

struct contents {
    pfs_lsn lsn;
    uint64_t size[FILES];
    unsigned char bytes[FILES][PAGES * PAGE];
};

struct past {
    struct calls *c;
    struct pfs_store *store;
    uint64_t seed;
    struct rng rng;
    uint64_t ino[FILES];
    struct contents now, pinned;
};

/* With empty files, or with full ones in one layer. The end checks the tree. */
struct past *past_begin_empty(uint64_t seed);
struct past *past_begin(uint64_t seed);
void past_end(struct past *p);

/* Write noise; make a random write or truncation; write all pages, and flush. */
void past_write(struct past *p, unsigned file, uint64_t offset, size_t len);
void past_change(struct past *p);
void past_overwrite_all(struct past *p);

/* Keep only the head and a pin, or 0; merge everything. */
void past_keep_only(struct past *p, pfs_lsn pin);
void past_merge_all(struct past *p);

#define INODES UINT64_MAX

/* Flip a bit of a block of pages, or of the first block, which has the INODES. */
unsigned char *past_damage(struct past *p, unsigned run, uint64_t which);

/* Each page must be right, or unreadable. Returns a bit for each of the latter. */
uint64_t past_unreadable(struct past *p, const struct contents *want);

#endif
