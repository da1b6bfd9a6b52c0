/* A *summary* holds what lazy redo (lazy_recovery.h) needs from a few megabytes of WAL, sorted so
 * that each page's records can be found quickly. It doesn't depend on the WAL around it, or on the
 * cluster's other files, so all branches and states with these records share one summary
 * (summary_cache.h). It never outlives its process, and so has no stable format.
 *
 * It has three lists of entries, each cut into zstd frames with checksums.
 * Threads: any, each with a reader of its own. */
#ifndef PFS_FS_POSTGRES_REDO_WAL_SUMMARY_H
#define PFS_FS_POSTGRES_REDO_WAL_SUMMARY_H

#include <stdatomic.h>
#include <zstd.h>

#include "fs/postgres/redo/crashed_cluster.h"
#include "fs/postgres/wal/pg_record_parts.h"

enum pfs_summary_list {
    PFS_SUMMARY_EFFECTS,  /* effects on relations, in WAL order */
    PFS_SUMMARY_PAGELESS, /* the records that refer to no page, in WAL order */
    PFS_SUMMARY_PAGES,    /* each page's records since it was last replaced or truncated, by page */
    PFS_SUMMARY_LISTS,
};

enum pfs_redo_effect {
    PFS_EFFECT_PAGE,     /* the page has records; one entry covers them all, up to another effect */
    PFS_EFFECT_EAGER,    /* the relation has a record that can't be redone lazily */
    PFS_EFFECT_CREATE,   /* a fork is created */
    PFS_EFFECT_TRUNCATE, /* a fork is truncated to `block` blocks */
    PFS_EFFECT_DROP,     /* the relation is dropped */
    PFS_EFFECT_DATABASE, /* the database is created or dropped */
    PFS_EFFECT_PREPARE,  /* the transaction whose xid is in `block` is prepared */
    PFS_EFFECT_RESOLVE,  /* that prepared transaction is committed or rolled back */
    PFS_EFFECT_CHECKPOINT, /* the record is a checkpoint */
};

struct pfs_redo_page_id {
    struct pfs_pg_file_id file;
    uint32_t fork, block;
};

/* An entry of a list. It is followed by kept_bytes bytes of its record, and padding to a multiple
 * of 8. A PFS_EFFECT_PAGE entry covers the page's records since the page was last replaced: `lsn`
 * is that of the last record, `hash` is the sum of their hashes, and `len_bytes` is their
 * number. */
struct pfs_redo_entry {
    pfs_lsn lsn;
    uint64_t hash; /* of the record and its LSN; only for a page */
    uint32_t len_bytes;
    /* Length of the record's copy, whose `xl_prev` and checksum are zeroed; 0: the record is only
     * in the WAL. */
    uint32_t kept_bytes;
    struct pfs_redo_page_id page;
    unsigned effect : 4;
    unsigned changes_rows : 1; /* the result of pfs_record_changes_rows() (record_kinds.h) */
    unsigned extends : 1;      /* the page exists afterwards */
    unsigned replaces : 1;     /* the page's earlier content doesn't matter */
    unsigned ignores_lsn : 1;  /* the record is applied even to a page with a later LSN */
    unsigned is_isolated : 1;  /* the record's copy was rewritten by pfs_page_record_isolate() */
    unsigned is_image : 1;     /* redo only restores the record's image of the page */
    unsigned is_of_heap : 1;   /* the page is a table's */
};

struct pfs_summary_frame {
    struct pfs_redo_page_id first, last;
    uint32_t at, len_bytes, raw_bytes;
};

struct pfs_wal_summary {
    pfs_lsn from;   /* where the summarized WAL begins */
    pfs_lsn before; /* the LSN of the record before the first summarized one */
    /* The last record, without its bytes; zeros if the WAL ends at `from`. */
    struct pfs_pg_record last;
    uint32_t newest_xid; /* 0: no record has one */
    struct pfs_summary_frame *frames[PFS_SUMMARY_LISTS];
    size_t n_frames[PFS_SUMMARY_LISTS];

    struct pfs_buf bytes; /* the frames, unless they were moved to `offset` in the file `fd` */
    int fd;
    uint64_t offset;
    atomic_bool is_damaged;
};

/* Summarize the records from `from` on that end in the same span (crashed_cluster.h) as the first.
 * Call pfs_wal_summary_release() even after an error.
 * Errors: PFS_ENOTSUP a record rules lazy redo out; PFS_ENOMEM; PFS_ECANCELED; those of reading. */
int pfs_wal_summarize(const struct pfs_crashed_cluster *c, pfs_lsn from,
                      struct pfs_wal_summary *out) PFS_MUST_USE;
void pfs_wal_summary_release(struct pfs_wal_summary *s);

/* The order of pages, for qsort(). */
int pfs_redo_page_id_compare(const void *a, const void *b);
/* The size of an entry, including its record's copy and the padding. */
size_t pfs_redo_entry_bytes(const struct pfs_redo_entry *e);
/* Compress these entries as the next frame of a list. Errors: PFS_ENOMEM. */
int pfs_wal_summary_add_frame(struct pfs_wal_summary *s, enum pfs_summary_list list,
                              const struct pfs_buf *entries, ZSTD_CCtx *zstd) PFS_MUST_USE;

#define PFS_READER_FRAMES 256u

/* Starts out zeroed. A page's records are spread over many summaries, and the records of its
 * neighbour are in the same frames. So a reader caches one frame of each summary. */
struct pfs_summary_reader {
    ZSTD_DCtx *zstd;
    struct pfs_buf stored;
    unsigned place; /* index into `loaded` for the next read; the caller sets it */
    struct pfs_loaded_frame {
        const struct pfs_summary_frame *frame;
        struct pfs_buf raw;
        size_t last_at; /* where in `raw` the entries of the page that was last looked up begin */
    } loaded[PFS_READER_FRAMES];
};
void pfs_summary_reader_release(struct pfs_summary_reader *r);

/* Call cb for each entry of a list, or only for those of a page; `page` may be NULL. A nonzero
 * result of cb stops the loop, and is returned. Errors: PFS_ECORRUPT, PFS_ENOMEM. */
typedef int pfs_redo_entry_cb(void *ctx, const struct pfs_redo_entry *e, const unsigned char *kept);
int pfs_wal_summary_read(struct pfs_wal_summary *s, struct pfs_summary_reader *r,
                         enum pfs_summary_list list, const struct pfs_redo_page_id *page,
                         pfs_redo_entry_cb *cb, void *ctx) PFS_MUST_USE;

#endif
