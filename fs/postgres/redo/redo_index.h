/* An index of the WAL that a recovery would replay: the WAL's *summaries*, each with the records of
 * a few megabytes sorted by page (wal_summary.h), and for each page the summaries that contain its
 * records. Its size depends on the number of pages, not on that of the records.
 * Threads: one at a time, except that anybody may look up groups once it is built. */
#ifndef PFS_FS_POSTGRES_REDO_REDO_INDEX_H
#define PFS_FS_POSTGRES_REDO_REDO_INDEX_H

#include "fs/postgres/data_page.h"
#include "fs/postgres/names/oid_map.h"
#include "fs/postgres/redo/wal_summary.h"

#define PFS_GROUP_BLOCKS 64u

/* A summary's bit in a set of summaries. A set has 64 bits, so in a longer WAL several summaries
 * share a bit, and a set may include more summaries than necessary. */
static inline uint64_t pfs_summary_bit(size_t number)
{
    return UINT64_C(1) << number % 64;
}

/* A *group*: PFS_GROUP_BLOCKS consecutive pages of a fork. */
struct pfs_redo_group {
    _Atomic uint64_t pending; /* a bit for each page that isn't known to be up to date */
    struct pfs_redo_page {
        uint64_t summaries;
        /* The rest describes the page's records since its content was last replaced. */
        pfs_lsn last;       /* where the last record begins */
        uint64_t digest;    /* the sum of their hashes */
        uint32_t first;     /* number of the first summary that matters */
        uint16_t n_records; /* saturates at UINT16_MAX */
        /* The first record replaces the page, so its stored content doesn't matter. */
        bool is_replaced;
        bool changes_rows; /* the last record changes rows */
    } pages[PFS_GROUP_BLOCKS];
};

/* Whether the page has so many records that redoing it takes milliseconds. */
static inline bool pfs_redo_page_is_hot(const struct pfs_redo_page *page)
{
    return page->n_records >= 1000;
}

struct pfs_redo_fork {
    struct pfs_redo_group **groups; /* each may be NULL */
    size_t n_groups;
    uint32_t blocks;      /* the fork's minimum length after a recovery */
    uint32_t kept_blocks; /* the stored blocks from here on are truncated */
};

struct pfs_redo_relation {
    struct pfs_pg_file_id file;
    bool is_eager;      /* the server replays all its records */
    bool is_dropped;    /* unless it is eager, its records needn't be replayed at all */
    bool is_heap;       /* it is known to be a table */
    uint64_t summaries; /* the set of summaries whose WAL refers to its pages */
    struct pfs_redo_fork forks[PFS_FORKS];
    struct pfs_redo_relation *next;
};

struct pfs_redo_index {
    const struct pfs_crashed_cluster *cluster;
    struct pfs_wal_summary **summaries;
    size_t n_summaries;
    struct pfs_summary_reader reader;
    struct pfs_redo_relation *relations;
    struct pfs_oid_map by_key; /* the relations, by pfs_pg_relation_key() */
    struct pfs_pg_record last; /* the WAL's last record, without its bytes */
    pfs_lsn checkpoint_end;    /* the end of the checkpoint record that pg_control names */
    uint32_t newest_xid;       /* 0: no record has one */
    uint32_t blocks_max;       /* beyond any block that a record refers to */
    uint64_t used_bytes;
    bool is_ahead; /* the index is for redo_ahead.h, not for a recovery */
};

/* Build the index. Call pfs_redo_index_release() even after an error; it also accepts a zeroed
 * struct.
 * Errors: those of pfs_wal_summarize(). */
int pfs_redo_index_build(const struct pfs_crashed_cluster *c, bool is_ahead,
                         struct pfs_redo_index *out) PFS_MUST_USE;
void pfs_redo_index_release(struct pfs_redo_index *x);

/* Charge memory to the index until it is released. All recoveries of a process share a quarter of
 * the process's memory limit. An index with `is_ahead` may only grow into what the recoveries leave
 * free, and doesn't reduce their budget.
 * Errors: PFS_ENOMEM, PFS_ECANCELED. */
int pfs_redo_index_charge(struct pfs_redo_index *x, uint64_t bytes) PFS_MUST_USE;

/* The group that has a block, or NULL. */
struct pfs_redo_group *pfs_redo_index_group(const struct pfs_redo_fork *fork, uint32_t block);
/* The entry of a block, or NULL if no group contains it. */
const struct pfs_redo_page *pfs_redo_index_page(const struct pfs_redo_fork *fork, uint32_t block);

/* Call cb for the summary entries (WAL records) of a page whose `pending` bit is set, oldest first.
 * Only the first entry may replace the page. Entries that begin before `since` may be left out. */
int pfs_redo_index_read(struct pfs_redo_index *x, const struct pfs_redo_relation *r, unsigned fork,
                        uint32_t block, pfs_lsn since, pfs_redo_entry_cb *cb,
                        void *ctx) PFS_MUST_USE;

#endif
