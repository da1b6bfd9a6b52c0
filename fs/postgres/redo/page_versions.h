/* Redone pages, which all recoveries of a mount share.
 *
 * Redo is a function of the program, the stored page and the records. A version is filed under all
 * three, so it is byte for byte what its user would have computed, whoever has made it. It has none
 * of our hints. Losing one only costs time.
 *
 * Beyond the budget, the version that has been unused longest is dropped, but those of hot pages go
 * last. Threads: any. */
#ifndef PFS_FS_POSTGRES_REDO_PAGE_VERSIONS_H
#define PFS_FS_POSTGRES_REDO_PAGE_VERSIONS_H

#include "fs/postgres/data_page.h"
#include "fs/postgres/redo/wal_summary.h"

/* What the versions of one page have in common. It has no padding. */
struct pfs_version_key {
    uint64_t program; /* as the worker names it (redo_channel.h) */
    uint64_t base;    /* the checksum of the stored page; 0: the first record replaces that */
    uint32_t uid;
    struct pfs_redo_page_id page;
};

/* Which of a page's records have been applied. */
struct pfs_version_name {
    pfs_lsn last;    /* where the last one begins */
    uint64_t digest; /* the sum of their hashes */
};

/* Limit the memory; 0 stands for a sixteenth of what the process may use, up to 1 GiB. Nothing is
 * kept before this is called. Call it while none is kept. */
void pfs_page_versions_set_budget(uint64_t bytes);
/* Drop what has been unused for so long. Returns whether anything is left. */
bool pfs_page_versions_trim(uint64_t unused_ns);

/* Copy the version with this name; or else the newest earlier one, which may be of other WAL.
 * Returns its name, or zeros. */
struct pfs_version_name pfs_page_versions_get(const struct pfs_version_key *key,
                                              struct pfs_version_name wanted, unsigned char *page);
/* Keep a copy of a page, if there is room. */
void pfs_page_versions_put(const struct pfs_version_key *key, struct pfs_version_name name,
                           bool is_hot, const unsigned char *page);

/* Copies that need the same pages take turns, so that only the first one redoes them. */
struct pfs_version_turn {
    struct pfs_redo_page_id first;
    _Atomic uint64_t advanced_ns; /* the holder renews it; others don't wait for a stalled one */
    struct pfs_version_turn *next;
};
/* Wait for others with the same `first`, while they advance and this thread isn't canceled. */
void pfs_version_turn_begin(struct pfs_version_turn *t);
void pfs_version_turn_end(struct pfs_version_turn *t);

struct pfs_page_versions_stats {
    uint64_t bytes;
    uint64_t used; /* how often one was found, since the process began */
};
/* Current counters. */
struct pfs_page_versions_stats pfs_page_versions_stats(void);

#endif
