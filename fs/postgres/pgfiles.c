#include "fs/postgres/pgfiles.h"

#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/bytes.h"
#include "fs/postgres/logical_slots.h"
#include "fs/postgres/pidfiles.h"
#include "fs/postgres/temp_files.h"
#include "fs/postgres/timeline.h"
#include "fs/postgres/wal/pg_segments.h"
#include "fs/store/marks/marks.h"
#include "fs/tree/handle.h"
#include "fs/tree/pageio.h"

#define WAL_PAGE       8192 /* unless Postgres was built differently */
#define WAL_RECORD_MIN 24

#define SEGMENT_MIN     ((uint64_t)1 << 20)
#define SEGMENT_DEFAULT ((uint64_t)16 << 20)
#define SEGMENT_MAX     ((uint64_t)1 << 30)

/* What is known about an inode; kept in its `observed`. Guarded by the inode's mu, except `is`. */
struct __attribute__((may_alias)) wal_file {
    _Atomic(enum pfs_pgfile) is;
    bool start_known;   /* from the segment's own header */
    bool is_recycled;   /* it was copied here with the WAL of an earlier segment */
    uint32_t log, part; /* from the segment's name: the second and third group of eight digits */
    uint64_t start;     /* Postgres's LSN of the file's first byte; of a directory: temp_files.h */
};
_Static_assert(sizeof(struct wal_file) <= sizeof(((struct pfs_inode *)0)->observed), "it fits");

static struct wal_file *wal_of(struct pfs_inode *inode)
{
    return (struct wal_file *)inode->observed;
}

static bool parse_segment_name(const char *name, uint32_t *log, uint32_t *part)
{
    char digits[9] = {0};

    if (!pfs_pg_is_segment_name(name))
        return false;
    memcpy(digits, name + 8, 8);
    *log = (uint32_t)strtoul(digits, NULL, 16);
    memcpy(digits, name + 16, 8);
    *part = (uint32_t)strtoul(digits, NULL, 16);
    return true;
}

static enum pfs_pgfile kind_of_name(const char *name)
{
    if (strcmp(name, "postgresql.auto.conf") == 0 || strcmp(name, "postmaster.opts") == 0)
        return PFS_PGFILE_START;
    return strcmp(name, "pg_control") == 0 ? PFS_PGFILE_CONTROL : PFS_PGFILE_OTHER;
}

static void named(struct pfs_inode *dir, const char *name, struct pfs_inode *inode)
{
    struct wal_file *wal = wal_of(inode);

    if (S_ISDIR(inode->v.mode)) {
        if (strcmp(name, ".") == 0 || strcmp(name, "..") == 0)
            return;
        wal->is = strcmp(name, "pg_wal") == 0 || strcmp(name, "pg_xlog") == 0 ? PFS_PGFILE_WAL_DIR
                                                                              : PFS_PGFILE_OTHER;
        pfs_pg_temp_note_dir(inode, name);
        return;
    }
    wal->start_known = false;
    wal->is = kind_of_name(name);
    if (!S_ISREG(inode->v.mode) || !parse_segment_name(name, &wal->log, &wal->part))
        return;
    wal->is = wal_of(dir)->is == PFS_PGFILE_WAL_DIR ? PFS_PGFILE_SEGMENT : wal_of(dir)->is;
    wal->start = ((uint64_t)wal->log << 32) + wal->part * SEGMENT_DEFAULT;
}

static bool is_head(const struct pfs_pg_page_header *head)
{
    return (head->magic >> 8) == 0xd0 || (head->magic >> 8) == 0xd1;
}

static bool begins_with_head(const void *buf, size_t size)
{
    struct pfs_pg_page_header page = {0};

    memcpy(&page, buf, pfs_min64(size, sizeof(page)));
    return is_head(&page);
}

static bool is_segment_size(uint64_t size)
{
    return size >= SEGMENT_MIN && size <= SEGMENT_MAX && (size & (size - 1)) == 0;
}

/* If the bytes begin with a page header of this segment, compute the segment's position from it.
 * This works for any segment size. */
static void learn_start(struct wal_file *wal, const void *buf, size_t size, uint64_t off)
{
    uint64_t start, low, segment;
    struct pfs_pg_page_header page;

    if (size < sizeof(page))
        return;
    memcpy(&page, buf, sizeof(page));
    if (!is_head(&page) || page.lsn < off)
        return;
    start = page.lsn - off;
    low = start & UINT32_MAX;
    if (start >> 32 != wal->log || (wal->part ? low % wal->part : low) != 0)
        return;
    segment = wal->part ? low / wal->part : SEGMENT_DEFAULT;
    if (!is_segment_size(segment))
        return;
    wal->start = start;
    wal->start_known = true;
}

/* Recognize a segment by its first header, for a file whose name isn't known. */
static void learn_what(struct wal_file *wal, const void *buf, size_t size)
{
    struct pfs_pg_segment_header head = {0};
    uint64_t segment;

    if (size >= sizeof(head))
        memcpy(&head, buf, sizeof(head));
    segment = head.segment_bytes;
    wal->is = PFS_PGFILE_OTHER;
    if (!is_head(&head.page) || !(head.page.flags & PFS_PG_PAGE_IS_FIRST) ||
        head.page_bytes != WAL_PAGE || !is_segment_size(segment) || head.page.lsn % segment != 0)
        return;
    wal->is = PFS_PGFILE_SEGMENT;
    wal->start = head.page.lsn;
    wal->start_known = true;
}

/* Read the position from the segment's first page. */
static void read_start(struct pfs_tree *tree, struct pfs_inode *inode)
{
    struct pfs_page_version version;
    struct pfs_read_state state = {.ino = inode->ino,
                                   .size = inode->v.size,
                                   .lsn = PFS_LSN_MAX,
                                   .n_truncations = inode->v.n_truncations};
    unsigned char *page = malloc(tree->page_size);
    uint32_t cut;

    if (inode->v.n_truncations)
        memcpy(state.truncations, inode->v.truncations,
               inode->v.n_truncations * sizeof(*state.truncations));
    if (page && pfs_pageio_read(tree, &state, 0, page, &version, &cut) == 0) {
        if (wal_of(inode)->is == PFS_PGFILE_UNKNOWN)
            learn_what(wal_of(inode), page, tree->page_size);
        else
            learn_start(wal_of(inode), page, tree->page_size, 0);
    }
    free(page);
}

/* The length without trailing zeros. */
static size_t without_zeros(const unsigned char *p, size_t size)
{
    uint64_t word;

    for (; size >= sizeof(word); size -= sizeof(word)) {
        memcpy(&word, p + size - sizeof(word), sizeof(word));
        if (word)
            break;
    }
    while (size > 0 && p[size - 1] == 0)
        size--;
    return size;
}

/* The offset at which the records of a page end, including trailing zeros of the last one. 0: they
 * continue in the next page, or the end can't be found. */
static size_t records_end(const unsigned char *page)
{
    struct pfs_pg_page_header head;
    uint64_t at;
    uint32_t len;

    memcpy(&head, page, sizeof(head));
    if (!is_head(&head))
        return 0;
    at = head.flags & PFS_PG_PAGE_IS_FIRST ? 40 : 24;
    if (head.flags & PFS_PG_PAGE_CONTINUES)
        at += pfs_round_up(head.rest_bytes, 8);
    while (at < WAL_PAGE) {
        memcpy(&len, page + at, sizeof(len));
        if (len < WAL_RECORD_MIN)
            return (size_t)at;
        at += pfs_round_up(len, 8);
    }
    return at == WAL_PAGE ? WAL_PAGE : 0;
}

/* The end of the WAL in data written at `off` of a segment, where only zeros follow the first len
 * bytes. */
static uint64_t wal_end(const unsigned char *buf, size_t size, size_t len, uint64_t off)
{
    size_t last = (len - 1) / WAL_PAGE * WAL_PAGE, end = 0;

    if (off % WAL_PAGE == 0 && size - last >= WAL_PAGE)
        end = records_end(buf + last);
    return end ? off + last + end : pfs_round_up(off + len, 8);
}

/* If the file is a WAL segment, tell the store how far the WAL has been written. */
static void written(struct pfs_tree *tree, struct pfs_inode *inode, const void *buf, size_t size,
                    uint64_t off)
{
    struct wal_file *wal = wal_of(inode);
    size_t len;

    /* zeros: the segment is being created. */
    if ((wal->is != PFS_PGFILE_UNKNOWN && wal->is != PFS_PGFILE_SEGMENT) ||
        (len = without_zeros(buf, size)) == 0)
        return;
    if (wal->is == PFS_PGFILE_UNKNOWN && off == 0)
        learn_what(wal, buf, size);
    else if (wal->is == PFS_PGFILE_SEGMENT && !wal->start_known)
        learn_start(wal, buf, size, off);
    if (wal->is != PFS_PGFILE_OTHER && !wal->start_known && off > 0)
        read_start(tree, inode);
    if (off == 0)
        wal->is_recycled = !wal->start_known && begins_with_head(buf, size);
    if (wal->is == PFS_PGFILE_SEGMENT && (wal->start_known || !wal->is_recycled))
        pfs_store_note_pg_lsn(tree->store, wal->start + wal_end(buf, size, len, off));
}

/* Mark a data directory at the first sign of it: postmaster.pid or, for a cluster that was copied
 * here and hasn't run yet, postgresql.auto.conf. */
static bool mark(struct pfs_tree *tree, uint64_t dir, const char *name, struct pfs_entry *entry)
{
    struct pfs_key key = pfs_key(PFS_KEY_MARK, PFS_MARK_PIDFILE, dir);
    struct pfs_buf value;
    pfs_lsn lsn;
    int err;

    if (strcmp(name, "postmaster.pid") != 0 && strcmp(name, "postgresql.auto.conf") != 0)
        return false;
    pfs_buf_init(&value, PFS_RECORD_MAX);
    err = pfs_store_get(tree->store, &key, PFS_LSN_MAX, &value, &lsn);
    pfs_buf_release(&value);
    *entry = (struct pfs_entry){.key = key, .kind = PFS_KIND_VALUE};
    return err == PFS_ENOENT;
}

static int rewound(struct pfs_tree *tree, const struct pfs_rewind *r, bool *must_recover)
{
    struct pfs_buf slots;
    unsigned n = 0;
    int err;

    pfs_buf_init(&slots, PFS_SLOT_NAMES_BYTES);
    err = pfs_logical_slots_invalidate(tree, r->renewed, r->ctx, &slots);
    for (size_t at = 0; at < slots.len; at += strlen((char *)slots.data + at) + 1)
        r->invalidated(r->ctx, (char *)slots.data + at);
    pfs_buf_release(&slots);
    if (!err)
        err = pfs_timelines_begin(tree, r, &n);
    *must_recover = n > 0;
    return err ? pfs_context(err, "its Postgres can't begin a new timeline yet") : 0;
}

const struct pfs_tree_observer pfs_pg_observer = {
    .named = named,
    .written = written,
    .mark = mark,
    .is_temporary = pfs_pg_is_temporary,
    .drops = pfs_pidfiles_is_name,
    .will_rewind = pfs_timelines_show,
    .may_run = pfs_pidfiles_exist,
    .opened = pfs_pidfiles_drop,
    .rewound = rewound,
};

bool pfs_pgfiles_is_segment(const struct pfs_handle *file)
{
    return wal_of(file->inode)->is == PFS_PGFILE_SEGMENT;
}

enum pfs_pgfile pfs_pgfiles_kind(struct pfs_tree *tree, uint64_t ino)
{
    struct pfs_inode *inode;
    enum pfs_pgfile kind;

    if (pfs_inode_get(tree, ino, &inode))
        return PFS_PGFILE_OTHER;
    kind = wal_of(inode)->is;
    pfs_inode_put(tree, inode, 1);
    return kind;
}

int pfs_pgfiles_each_dir(struct pfs_tree *tree, int (*cb)(void *ctx, uint64_t dir), void *ctx)
{
    struct pfs_key from = pfs_key(PFS_KEY_MARK, PFS_MARK_PIDFILE, 0);
    struct pfs_key to = pfs_key(PFS_KEY_MARK, PFS_MARK_PIDFILE, UINT64_MAX);
    struct pfs_scan *scan;
    struct pfs_version v;
    int err = cb(ctx, PFS_ROOT_INO);

    if (!err)
        err = pfs_scan_begin(tree->store, &from, &to, PFS_LSN_MAX, &scan);
    if (err)
        return err;
    while ((err = pfs_scan_next(scan, &v)) == 0) {
        err = cb(ctx, v.key.b);
        if (err)
            break;
    }
    pfs_scan_end(scan);
    return err == PFS_ENOENT ? 0 : err;
}
