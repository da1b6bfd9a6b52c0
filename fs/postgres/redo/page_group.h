/* The state of lazy redo while it replays WAL on one *group* of PFS_GROUP_BLOCKS consecutive pages.
 * Each page has a *slot* in the group, and each mask has one bit per slot. Private to page_redo.c,
 * which reads and stores the pages, and page_replay.c, which applies WAL records. */
#ifndef PFS_FS_POSTGRES_REDO_PAGE_GROUP_H
#define PFS_FS_POSTGRES_REDO_PAGE_GROUP_H

#include "fs/postgres/redo/page_redo.h"
#include "fs/postgres/redo/page_versions.h"

struct pfs_page_redo {
    struct pfs_redo_index *x;
    int worker_fd;
    uint64_t program;
    bool has_checksums;
    struct pfs_buf message;
    struct pfs_buf fetched; /* the record that was last read from the WAL */
    pfs_lsn fetched_lsn;

    const struct pfs_lazy_file *file;
    uint32_t first;   /* the block in slot 0, within the fork */
    uint64_t changed; /* mask of the slots that differ from the stored page */
    uint64_t in_message, unshared;
    /* For each slot, the stored page's checksum, as `base` in struct pfs_version_key. */
    uint64_t bases[PFS_GROUP_BLOCKS];
    struct pfs_version_turn turn;
    unsigned char pages[PFS_GROUP_BLOCKS][PFS_REDO_PAGE];

    /* The slots whose stored pages were read, and those pages unchanged (struct pfs_old_bytes). */
    uint64_t has_old;
    pfs_lsn old_lsn;
    unsigned char old[PFS_GROUP_BLOCKS][PFS_REDO_PAGE];
};

static inline uint64_t pfs_slot_bit(unsigned slot)
{
    return UINT64_C(1) << slot;
}

static inline const struct pfs_redo_page *pfs_slot_page(const struct pfs_page_redo *p,
                                                        unsigned slot)
{
    return pfs_redo_index_page(&p->file->relation->forks[p->file->fork], p->first + slot);
}

static inline bool pfs_slot_is_intact(const struct pfs_page_redo *p, unsigned slot)
{
    return !p->has_checksums || pfs_data_page_checksum_ok(p->pages[slot], p->first + slot);
}

/* Begin to apply the missing records to these slots. Each slot must hold its stored page, unless
 * the WAL replaces that page. After a success the worker process (redo_worker.h) is busy, and the
 * caller may use the other slots until it calls pfs_page_replay_end(). Errors: those of
 * pfs_page_redo_run(). */
int pfs_page_replay_begin(struct pfs_page_redo *p, uint64_t slots) PFS_MUST_USE;
int pfs_page_replay_end(struct pfs_page_redo *p) PFS_MUST_USE;

#endif
