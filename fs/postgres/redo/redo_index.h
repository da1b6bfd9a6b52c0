/* An index of the WAL that a recovery would replay: its summaries, and for each page those that
 * have its records. Its size depends on the number of pages, not on that of the records.
 * Threads: one at a time, except that anybody may look up groups once it is built. */
#ifndef PFS_FS_POSTGRES_REDO_REDO_INDEX_H
#define PFS_FS_POSTGRES_REDO_REDO_INDEX_H

#include "fs/postgres/data_page.h"
#include "fs/postgres/names/oid_map.h"
#include "fs/postgres/redo/wal_summary.h"

#define PFS_GROUP_BLOCKS 64u

/* Sets of summaries have 64 bits, so in a longer WAL they include some that they needn't. */
static inline uint64_t pfs_summary_bit(size_t number)
{
    return UINT64_C(1) << number % 64;
}

/* Neighbouring pages of a fork. */
struct pfs_redo_group {
    _Atomic uint64_t pending; /* a bit for each page that isn't known to be up to date */
    struct pfs_redo_page {
        uint64_t summaries;
        /* Its records since it was last replaced. */
        pfs_lsn last;       /* where the last one begins */
        uint64_t digest;    /* the sum of their hashes */
        uint32_t first;     /* earlier summaries don't count */
        uint16_t n_records; /* or more, if that is the largest number */
        bool is_replaced;   /* by the first one, so its stored content doesn't matter */
        bool changes_rows;  /* the last one does */
    } pages[PFS_GROUP_BLOCKS];
};

/* Whether it takes milliseconds to redo. */
static inline bool pfs_redo_page_is_hot(const struct pfs_redo_page *page)
{
    return page->n_records >= 1000;
}

struct pfs_redo_fork {
    struct pfs_redo_group **groups; /* each may be NULL */
    size_t n_groups;
    uint32_t blocks;      /* it has at least as many after a recovery */
    uint32_t kept_blocks; /* the stored blocks from here on are truncated */
};

struct pfs_redo_relation {
    struct pfs_pg_file_id file;
    bool is_eager;      /* the server replays all its records */
    bool is_dropped;    /* otherwise: nobody needs to */
    bool is_heap;       /* it is known to be a table */
    uint64_t summaries; /* whose WAL refers to its pages */
    struct pfs_redo_fork forks[PFS_FORKS];
    struct pfs_redo_relation *next;
};

struct pfs_redo_index {
    const struct pfs_crashed_cluster *cluster;
    struct pfs_wal_summary **summaries;
    size_t n_summaries;
    struct pfs_summary_reader reader;
    struct pfs_redo_relation *relations;
    struct pfs_oid_map by_key; /* the same, by pfs_pg_relation_key() */
    struct pfs_pg_record last; /* without its bytes */
    pfs_lsn checkpoint_end;    /* of the record that pg_control names */
    uint32_t newest_xid;       /* 0: no record has one */
    uint32_t blocks_max;       /* beyond any block that a record refers to */
    uint64_t used_bytes;
    bool is_ahead; /* it serves redo_ahead.h, and no recovery */
};

/* Call pfs_redo_index_release() in any case; it also accepts zeros.
 * Errors: those of pfs_wal_summarize(). */
int pfs_redo_index_build(const struct pfs_crashed_cluster *c, bool is_ahead,
                         struct pfs_redo_index *out) PFS_MUST_USE;
void pfs_redo_index_release(struct pfs_redo_index *x);

/* Count memory until the release. All recoveries of a process share a quarter of what it may use.
 * An index for work ahead must fit beside them while it grows, but takes nothing from them.
 * Errors: PFS_ENOMEM, PFS_ECANCELED. */
int pfs_redo_index_charge(struct pfs_redo_index *x, uint64_t bytes) PFS_MUST_USE;

/* The group that has a block, or NULL. */
struct pfs_redo_group *pfs_redo_index_group(const struct pfs_redo_fork *fork, uint32_t block);
/* A page of such a group, or NULL. */
const struct pfs_redo_page *pfs_redo_index_page(const struct pfs_redo_fork *fork, uint32_t block);

/* Call cb for the entries of a pending page, oldest first. Only the first may replace the page.
 * Those that begin before `since` may be left out. */
int pfs_redo_index_read(struct pfs_redo_index *x, const struct pfs_redo_relation *r, unsigned fork,
                        uint32_t block, pfs_lsn since, pfs_redo_entry_cb *cb,
                        void *ctx) PFS_MUST_USE;

#endif
