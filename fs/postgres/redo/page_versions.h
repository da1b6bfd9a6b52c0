/* A cache of redone pages (*versions*), which all lazy recoveries (lazy_recovery.h) of a mount
 * share.
 *
 * Redo is a function of the Postgres program, the stored page and the records. A version is keyed
 * by all three, so it is byte for byte what any recovery would compute itself. It has none of the
 * hint bits that pagefs sets. Losing a version only costs time.
 *
 * Above the memory budget, the least recently used version is evicted, but versions of *hot* pages,
 * which have many WAL records, are evicted last. Threads: any. */
#ifndef PFS_FS_POSTGRES_REDO_PAGE_VERSIONS_H
#define PFS_FS_POSTGRES_REDO_PAGE_VERSIONS_H

#include "fs/postgres/data_page.h"
#include "fs/postgres/redo/wal_summary.h"

/* The part of the cache key that all versions of one page share. The struct has no padding. */
struct pfs_version_key {
    /* The id of the Postgres program, as the redo worker reports it (redo_channel.h). */
    uint64_t program;
    uint64_t base; /* the checksum of the stored page; 0: the first record replaces the page */
    uint32_t uid;
    struct pfs_redo_page_id page;
};

/* The rest of the cache key: which of the page's WAL records have been applied. */
struct pfs_version_name {
    pfs_lsn last;    /* where the last applied record begins */
    uint64_t digest; /* the sum of the applied records' hashes */
};

/* Limit the memory; 0 stands for a sixteenth of what the process may use, up to 1 GiB. Nothing is
 * cached before this is called. Call it only while the cache is empty. */
void pfs_page_versions_set_budget(uint64_t bytes);
/* Drop the versions that have been unused for unused_ns. Returns whether any are left. */
bool pfs_page_versions_trim(uint64_t unused_ns);

/* Copy the version `wanted` into `page`. If it isn't cached, copy the newest earlier version, which
 * may come from WAL that has diverged. Returns the name of the copied version, or zeros if there is
 * none. */
struct pfs_version_name pfs_page_versions_get(const struct pfs_version_key *key,
                                              struct pfs_version_name wanted, unsigned char *page);
/* Cache a copy of a page, if there is space for it. */
void pfs_page_versions_put(const struct pfs_version_key *key, struct pfs_version_name name,
                           bool is_hot, const unsigned char *page);

/* A *turn* is an advisory lock on the group of pages that begins at `first`. Recoveries that need
 * the same pages wait for each other, so that only the first one redoes them. */
struct pfs_version_turn {
    struct pfs_redo_page_id first;
    /* When the holder last made progress; others don't wait for a stalled holder. */
    _Atomic uint64_t advanced_ns;
    struct pfs_version_turn *next;
};
/* Wait for the threads that hold a turn with the same `first`, as long as they make progress and
 * this thread isn't canceled. */
void pfs_version_turn_begin(struct pfs_version_turn *t);
void pfs_version_turn_end(struct pfs_version_turn *t);

struct pfs_page_versions_stats {
    uint64_t bytes;
    uint64_t used; /* cache hits since the process started */
};
/* Current counters. */
struct pfs_page_versions_stats pfs_page_versions_stats(void);

#endif
