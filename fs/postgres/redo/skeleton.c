#include "fs/postgres/redo/skeleton.h"

#include <assert.h>
#include <stdlib.h>

#include "base/bytes.h"
#include "fs/postgres/redo/record_kinds.h"
#include "fs/postgres/redo/wal_writer.h"

#define HEAD_BYTES 64 /* all that a page within a filler has, and more */
#define FOLD_MAX   4096

/* The main data of a commit: its time, and with XLOG_XACT_HAS_INFO, flags for what follows. */
enum { COMMIT_TIME_BYTES = 8, XINFO_HAS_DBINFO = 1, XINFO_HAS_SUBXACTS = 2 };

/* A commit with subtransactions, as a whole record. */
struct folded_commit {
    unsigned char head[PFS_RECORD_HEAD];
    uint8_t tag;
    uint32_t main_bytes;
    unsigned char time[COMMIT_TIME_BYTES];
    uint32_t flags, n_subxids, subxids[FOLD_MAX];
} __attribute__((packed));

struct skeleton_builder {
    struct pfs_redo_index *x;
    struct pfs_skeleton *s;
    struct pfs_wal_writer writer;
    pfs_lsn reached, until; /* of a walk through the WAL of one summary */

    bool folds;
    uint32_t n_commits, commits[FOLD_MAX]; /* that wait to be folded */
    unsigned char last_commit[64], time[COMMIT_TIME_BYTES];
};

static struct pfs_skeleton_page *page_at(const struct pfs_skeleton *s, pfs_lsn lsn)
{
    assert(lsn >= s->first_page && lsn <= s->last_page);
    return &s->pages[(lsn - s->first_page) / PFS_REDO_PAGE];
}

static int keep_page(void *builder, pfs_lsn lsn, const unsigned char *page)
{
    struct skeleton_builder *b = builder;
    const bool is_filler = pfs_all_zero(page + HEAD_BYTES, PFS_REDO_PAGE - HEAD_BYTES);
    const uint32_t len = is_filler ? HEAD_BYTES : PFS_REDO_PAGE;
    const int err = pfs_redo_index_charge(b->x, len);

    *page_at(b->s, lsn) = (struct pfs_skeleton_page){(uint32_t)b->s->bytes.len, len};
    return err ? err : pfs_buf_add(&b->s->bytes, page, len);
}

static bool is_of_lazy_relation(const struct pfs_redo_index *x, unsigned type,
                                const struct pfs_pg_record_parts *parts)
{
    const struct pfs_redo_relation *r;
    struct pfs_pg_file_id file;

    if (parts->n_blocks > 0)
        file = parts->blocks[0].file;
    else if (type == XLOG_SMGR_TRUNCATE && parts->main_bytes == sizeof(struct pfs_pg_truncation))
        memcpy(&file, parts->main + offsetof(struct pfs_pg_truncation, file), sizeof(file));
    else
        return false;
    r = pfs_oid_map_get(&x->by_key, pfs_pg_relation_key(&file));
    return r && !r->is_eager;
}

/* The server truncates only the free space map of a lazy relation. */
static int add_truncation(struct pfs_wal_writer *w, const unsigned char *record, size_t len_bytes)
{
    const size_t forks_at = len_bytes - sizeof(uint32_t);
    unsigned char copy[128];

    if (len_bytes > sizeof(copy))
        return pfs_fail(PFS_ECORRUPT, "a truncation has an unknown format");
    memcpy(copy, record, len_bytes);
    pfs_put32(copy + forks_at, pfs_get32(record + forks_at) & SMGR_TRUNCATE_FSM);
    return pfs_wal_writer_add(w, copy);
}

/* Whether its only effect is on the bits of its transaction in pg_xact. */
static bool is_plain_commit(unsigned type, const struct pfs_pg_record_parts *parts)
{
    if (type == XLOG_XACT_COMMIT)
        return parts->main_bytes == COMMIT_TIME_BYTES;
    return type == (XLOG_XACT_COMMIT | XLOG_XACT_HAS_INFO) &&
           parts->main_bytes == COMMIT_TIME_BYTES + 3 * sizeof(uint32_t) &&
           pfs_get32(parts->main + COMMIT_TIME_BYTES) == XINFO_HAS_DBINFO;
}

static int compare_xids(const void *a, const void *b)
{
    return (int32_t)(pfs_get32(a) - pfs_get32(b));
}

/* Consecutive plain commits become one, with the later ones as its subtransactions. */
static int add_commits(struct skeleton_builder *b)
{
    const uint32_t n = b->n_commits;
    struct folded_commit c;
    uint32_t len_bytes;

    b->n_commits = 0;
    if (n < 2) /* folding a single commit would make it longer */
        return n ? pfs_wal_writer_add(&b->writer, b->last_commit) : 0;
    qsort(b->commits, n, sizeof(*b->commits), compare_xids);
    memset(&c, 0, offsetof(struct folded_commit, subxids));
    len_bytes = (uint32_t)(offsetof(struct folded_commit, subxids) + (n - 1) * sizeof(uint32_t));
    pfs_put32(c.head, len_bytes);
    pfs_put32(c.head + PFS_RECORD_XID_AT, b->commits[0]);
    pfs_put16(c.head + PFS_RECORD_TYPE_AT, XLOG_XACT_COMMIT | XLOG_XACT_HAS_INFO);
    c.tag = PFS_TAG_LONG_DATA;
    c.main_bytes = len_bytes - (uint32_t)offsetof(struct folded_commit, time);
    memcpy(c.time, b->time, sizeof(c.time));
    c.flags = XINFO_HAS_SUBXACTS;
    c.n_subxids = n - 1;
    memcpy(c.subxids, b->commits + 1, (n - 1) * sizeof(uint32_t));
    return pfs_wal_writer_add(&b->writer, (const unsigned char *)&c);
}

static int fold_commit(struct skeleton_builder *b, const struct pfs_pg_record *record,
                       const struct pfs_pg_record_parts *parts)
{
    memcpy(b->last_commit, record->bytes, record->len_bytes);
    memcpy(b->time, parts->main, sizeof(b->time));
    b->commits[b->n_commits++] = pfs_get32(record->bytes + PFS_RECORD_XID_AT);
    return b->n_commits < FOLD_MAX ? 0 : add_commits(b);
}

/* Fillers carry the newest transaction, since the omitted records may be its only ones. */
static int add_record(struct skeleton_builder *b, const struct pfs_pg_record *record)
{
    const bool is_last = record->lsn == b->x->last.lsn;
    struct pfs_pg_record_parts parts;
    bool is_lazy, is_pinned;
    int err = pfs_pg_record_parts_decode(record, &parts);

    if (err)
        return err;
    is_lazy = is_of_lazy_relation(b->x, record->type, &parts);
    is_pinned = is_last || pfs_record_treatment(record, &parts) != PFS_RECORD_MOVABLE;
    if ((is_lazy && parts.n_blocks > 0) || (record->type == XLOG_SWITCH && !is_last))
        return 0;
    b->folds &= record->type != XLOG_PARAMETER_CHANGE; /* it may turn the tracking of times on */
    if (b->folds && !is_pinned && record->len_bytes <= sizeof(b->last_commit) &&
        is_plain_commit(record->type, &parts))
        return fold_commit(b, record, &parts);
    if ((err = add_commits(b)) || (err = pfs_map_repair_note(&b->s->repair, record->type, &parts)))
        return err;
    if (is_pinned && (err = pfs_wal_writer_skip_to(&b->writer, record->lsn, b->x->newest_xid)))
        return err;
    err = is_lazy ? add_truncation(&b->writer, record->bytes, record->len_bytes)
                  : pfs_wal_writer_add(&b->writer, record->bytes);
    assert(err || !is_pinned || b->writer.previous == record->lsn);
    return err;
}

static int add_entry(void *builder, const struct pfs_redo_entry *e, const unsigned char *kept)
{
    struct skeleton_builder *b = builder;
    const struct pfs_pg_record record = {.lsn = e->lsn,
                                         .len_bytes = e->len_bytes,
                                         .type = pfs_get16(kept + PFS_RECORD_TYPE_AT) &
                                                 ~PFS_RECORD_FLAGS,
                                         .magic = b->x->cluster->first.page.magic,
                                         .bytes = kept,
                                         .kept_bytes = e->kept_bytes};

    return add_record(b, &record);
}

static int add_walked(void *builder, const struct pfs_pg_record *record)
{
    struct skeleton_builder *b = builder;

    if (record->end > b->until)
        return 0;
    b->reached = record->end;
    return add_record(b, record);
}

/* The records of eager relations come from the WAL itself. */
static int add_from_wal(struct skeleton_builder *b, const struct pfs_wal_summary *s)
{
    int err;

    b->until = s->last.end;
    err = pfs_crashed_walk_span(b->x->cluster, s->from, add_walked, b);
    if (!err && b->reached != b->until)
        return pfs_fail(PFS_ECORRUPT, "the WAL at %s has changed", pfs_lsn_print(s->from).s);
    return err;
}

static int add_all(struct skeleton_builder *b)
{
    struct pfs_redo_index *x = b->x;
    uint64_t with_eager = 0;
    int err = 0;

    for (const struct pfs_redo_relation *r = x->relations; r; r = r->next)
        with_eager |= r->is_eager ? r->summaries : 0;
    for (size_t i = 0; i < x->n_summaries && !err; i++) {
        struct pfs_wal_summary *s = x->summaries[i];

        if (with_eager & pfs_summary_bit(i))
            err = add_from_wal(b, s);
        else
            err = pfs_wal_summary_read(s, &x->reader, PFS_SUMMARY_PAGELESS, NULL, add_entry, b);
    }
    if (err || (err = add_commits(b)) || b->writer.previous == x->last.lsn)
        return err;
    err = pfs_wal_writer_skip_to(&b->writer, x->last.lsn, x->newest_xid);
    return err ? err : pfs_wal_writer_add_filler(&b->writer, x->last.len_bytes, x->newest_xid);
}

int pfs_skeleton_build(struct pfs_redo_index *x, struct pfs_skeleton *out)
{
    const struct pfs_crashed_cluster *c = x->cluster;
    const pfs_lsn first = c->control.redo, before = x->summaries[0]->before;
    struct skeleton_builder b = {
        .x = x,
        .s = out,
        .folds = !pfs_control_image_tracks_commits(&c->image),
        .writer = {
            .model = c->first, .at = first, .previous = before, .emit = keep_page, .ctx = &b}};
    int err;

    b.writer.model.page.timeline = c->control.timeline;
    out->first_page = first - first % PFS_REDO_PAGE;
    out->last_page = pfs_round_up(x->last.end, PFS_REDO_PAGE) - PFS_REDO_PAGE;
    pfs_buf_init(&out->bytes, UINT32_MAX);
    out->pages =
        calloc((out->last_page - out->first_page) / PFS_REDO_PAGE + 1, sizeof(*out->pages));
    if (!out->pages)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    err = pfs_crashed_read_wal(c, out->first_page, b.writer.page, first % PFS_REDO_PAGE);
    if (!err)
        err = add_all(&b);
    assert(err || b.writer.at == x->last.end);
    return err ? err : pfs_wal_writer_flush(&b.writer);
}

void pfs_skeleton_release(struct pfs_skeleton *s)
{
    pfs_map_repair_release(&s->repair);
    pfs_buf_release(&s->bytes);
    free(s->pages);
    s->pages = NULL;
}

void pfs_skeleton_read(const struct pfs_skeleton *s, pfs_lsn lsn, unsigned char *page)
{
    const struct pfs_skeleton_page *p = page_at(s, lsn);

    memcpy(page, s->bytes.data + p->at, p->len_bytes);
    memset(page + p->len_bytes, 0, PFS_REDO_PAGE - p->len_bytes);
}
