/* Builds a WAL summary (wal_summary.h): reads a few megabytes of WAL, and sorts the records into
 * the summary's lists. */
#include <stdlib.h>

#include "base/array.h"
#include "base/bytes.h"
#include "base/checksum.h"
#include "fs/postgres/names/oid_map.h"
#include "fs/postgres/redo/page_record.h"
#include "fs/postgres/redo/record_kinds.h"
#include "fs/postgres/redo/wal_summary.h"
#include "fs/postgres/redo/wal_writer.h"
#include "fs/postgres/wal/pg_xact_record.h"

#define FRAME_BYTES     (15 << 10)
#define KEPT_RECORD_MAX 512 /* a longer record is worth a read of its own */

/* A page's entry in the summarizer's `unsorted`. */
struct linked_entry {
    size_t next; /* the offset of the page's next one; 0: there is none */
    struct pfs_redo_entry entry;
};

struct page_entries {
    struct pfs_redo_page_id id;
    size_t first, last; /* offsets as above */
    size_t effect_end;  /* the number of effects up to its latest one */
};

struct relation_entries {
    struct pfs_oid_map pages; /* by fork and block */
    bool is_eager;
};

struct summarizer {
    const struct pfs_crashed_cluster *cluster;
    struct pfs_wal_summary *s;
    ZSTD_CCtx *zstd;
    struct pfs_buf frame; /* that is being filled */
    struct pfs_buf unsorted;
    struct pfs_oid_map relations;
    size_t n_pages;
    struct pfs_redo_entry *effects;
    size_t n_effects;
    size_t n_closed; /* effects up to the last one that isn't a page's: they no longer change */

    const struct pfs_pg_record *record;
    struct pfs_pg_record_parts parts;
};

/* --- entries ---------------------------------------------------------------------------------- */

static int end_frame(struct summarizer *b, enum pfs_summary_list list)
{
    const int err = b->frame.len ? pfs_wal_summary_add_frame(b->s, list, &b->frame, b->zstd) : 0;

    b->frame.len = 0;
    return err;
}

/* A record's link and checksum wouldn't compress, and a WAL writer replaces them anyway. */
static int add_to_list(struct summarizer *b, enum pfs_summary_list list,
                       const struct pfs_redo_entry *e, const void *kept)
{
    unsigned char *at = pfs_buf_extend(&b->frame, pfs_redo_entry_bytes(e));

    if (!at)
        return PFS_ENOMEM;
    at = mempcpy(at, e, sizeof(*e));
    if (e->kept_bytes) {
        memcpy(at, kept, e->kept_bytes);
        pfs_put64(at + PFS_RECORD_PREVIOUS_AT, 0);
        pfs_put32(at + PFS_RECORD_CRC_AT, 0);
    }
    return b->frame.len < FRAME_BYTES ? 0 : end_frame(b, list);
}

static int add_effect(struct summarizer *b, enum pfs_redo_effect effect, struct pfs_redo_page_id on)
{
    struct pfs_redo_entry e = {.page = on, .effect = effect & 15};
    const int err = pfs_array_grow(&b->effects, b->n_effects, 1, sizeof(e));

    if (err)
        return err;
    if (effect != PFS_EFFECT_PAGE) {
        e.lsn = b->record->lsn;
        e.len_bytes = b->record->len_bytes;
        b->n_closed = b->n_effects + 1;
    }
    b->effects[b->n_effects++] = e;
    return 0;
}

/* --- pages ------------------------------------------------------------------------------------ */

static struct linked_entry *linked_at(const struct summarizer *b, size_t offset)
{
    return (void *)(b->unsorted.data + offset);
}

/* Find a relation; it becomes eager unless is_lazy is set. */
static int find_relation(struct summarizer *b, const struct pfs_pg_file_id *file, bool is_lazy,
                         struct relation_entries **out)
{
    const uint32_t usual = pfs_usual_tablespace(file->database);
    const int err = pfs_oid_map_put(&b->relations, pfs_pg_relation_key(file), sizeof(**out), out);

    if (err || (*out)->is_eager || (is_lazy && file->tablespace == usual))
        return err;
    (*out)->is_eager = true;
    return add_effect(b, PFS_EFFECT_EAGER, (struct pfs_redo_page_id){.file = *file});
}

static int update_effect(struct summarizer *b, struct page_entries *p,
                         const struct pfs_redo_entry *e)
{
    struct pfs_redo_entry *effect;

    if (p->effect_end <= b->n_closed) {
        const int err = add_effect(b, PFS_EFFECT_PAGE, e->page);

        if (err)
            return err;
        b->n_pages += p->effect_end == 0;
        p->id = e->page;
        p->effect_end = b->n_effects;
    }
    effect = &b->effects[p->effect_end - 1];
    effect->lsn = e->lsn;
    effect->hash = e->hash + (e->replaces ? 0 : effect->hash);
    effect->len_bytes = 1 + (e->replaces ? 0 : effect->len_bytes);
    effect->is_of_heap |= e->is_of_heap;
    effect->changes_rows = e->changes_rows;
    effect->extends |= e->extends;
    effect->replaces |= e->replaces;
    return 0;
}

/* A page of the visibility map may have tens of thousands of records, each with the image of
 * another page. They are kept without those images. */
static int keep_record(struct summarizer *b, struct pfs_redo_entry *e)
{
    if (e->len_bytes <= KEPT_RECORD_MAX)
        return pfs_buf_add(&b->unsorted, b->record->bytes, e->len_bytes);
    if (e->page.fork != PFS_FORK_VISIBLE || e->replaces)
        return 0;
    e->is_isolated = true;
    return pfs_page_record_isolate(b->record->bytes, b->record->magic, e->page.fork, e->page.block,
                                   &b->unsorted);
}

static int link_entry(struct summarizer *b, struct page_entries *p, struct pfs_redo_entry *e)
{
    const size_t at = pfs_round_up(b->unsorted.len + 1, 8);
    const size_t kept_at = at + sizeof(struct linked_entry);
    int err = pfs_buf_reserve(&b->unsorted, kept_at - b->unsorted.len);

    if (err)
        return err;
    b->unsorted.len = kept_at;
    if ((err = keep_record(b, e)))
        return err;
    e->kept_bytes = (uint32_t)(b->unsorted.len - kept_at);
    *linked_at(b, at) = (struct linked_entry){.entry = *e};
    if (p->first && !e->replaces)
        linked_at(b, p->last)->next = at;
    else
        p->first = at;
    p->last = at;
    return 0;
}

/* Some other indexes go on to change a page after they have restored its image. */
static bool is_only_restored(unsigned type, const struct pfs_pg_block_ref *ref)
{
    const unsigned manager = type & PFS_RM_MASK;

    if (type == XLOG_FPI || type == XLOG_FPI_FOR_HINT)
        return true;
    return ref && ref->image && !ref->is_new && ref->fork == PFS_FORK_MAIN &&
           (manager == RM_HEAP || manager == RM_HEAP2 || manager == RM_BTREE);
}

/* ref: how the record refers to the page; NULL if it doesn't. */
static int add_to_page(struct summarizer *b, struct relation_entries *r, struct pfs_redo_page_id id,
                       const struct pfs_pg_block_ref *ref)
{
    const unsigned type = b->record->type, manager = type & PFS_RM_MASK;
    struct pfs_redo_entry e = {.lsn = b->record->lsn,
                               .hash =
                                   pfs_hash(b->record->bytes, b->record->len_bytes, b->record->lsn),
                               .len_bytes = b->record->len_bytes,
                               .page = id,
                               .changes_rows = pfs_record_changes_rows(type),
                               .extends = type != XLOG_SMGR_TRUNCATE,
                               .replaces = ref && (ref->is_new || ref->image),
                               .ignores_lsn = !ref,
                               .is_image = is_only_restored(type, ref),
                               .is_of_heap = manager == RM_HEAP || manager == RM_HEAP2};
    struct page_entries *p;
    int err = pfs_oid_map_put(&r->pages, (uint64_t)id.fork << 32 | id.block, sizeof(*p), &p);

    if (err || (b->parts.n_blocks > 1 && p->first && linked_at(b, p->last)->entry.lsn == e.lsn))
        return err;
    err = update_effect(b, p, &e);
    return err ? err : link_entry(b, p, &e);
}

static struct pfs_redo_page_id map_page_of(struct pfs_pg_file_id table, uint32_t block)
{
    return (struct pfs_redo_page_id){table, PFS_FORK_VISIBLE, block / PFS_VISIBLE_BLOCKS};
}

/* If a record has pages of several relations, all are eager. */
static int note_pages(struct summarizer *b, bool is_lazy)
{
    const struct pfs_pg_block_ref *const refs = b->parts.blocks, *end = refs + b->parts.n_blocks;
    struct relation_entries *r;
    int err;

    for (const struct pfs_pg_block_ref *ref = refs; ref < end; ref++)
        is_lazy &= ref->fork < PFS_FORKS && !memcmp(&ref->file, &refs->file, sizeof(ref->file));
    err = find_relation(b, &refs->file, is_lazy, &r);
    for (const struct pfs_pg_block_ref *ref = refs + 1; ref < end && !is_lazy && !err; ref++)
        err = find_relation(b, &ref->file, false, &r);
    if (err || r->is_eager)
        return err;
    for (const struct pfs_pg_block_ref *ref = refs; ref < end && !err; ref++)
        err = add_to_page(b, r, (struct pfs_redo_page_id){ref->file, ref->fork, ref->block}, ref);
    for (const struct pfs_pg_block_ref *ref = refs; ref < end && !err; ref++)
        if (pfs_record_clears_visible(b->record->type, &b->parts, ref))
            err = add_to_page(b, r, map_page_of(ref->file, ref->block), NULL);
    return err;
}

/* --- records without pages -------------------------------------------------------------------- */

static int read_main(const struct summarizer *b, void *out, size_t len_bytes)
{
    memcpy(out, b->parts.main, pfs_min64(len_bytes, b->parts.main_bytes));
    return b->parts.main_bytes < len_bytes ? pfs_fail(PFS_ECORRUPT, "it is too short") : 0;
}

static int truncate_at(struct summarizer *b, struct relation_entries *r,
                       struct pfs_redo_page_id end)
{
    for (size_t i = 0; i < r->pages.n_slots; i++) {
        struct page_entries *p = r->pages.slots[i].value;

        if (p && p->id.fork == end.fork && p->id.block >= end.block)
            p->first = 0;
    }
    return add_effect(b, PFS_EFFECT_TRUNCATE, end);
}

/* If the table ends within a page of the visibility map, that page's other bits are cleared. */
static int note_truncation(struct summarizer *b)
{
    struct pfs_pg_truncation t = {0};
    struct pfs_redo_page_id map_end;
    struct relation_entries *r;
    int err = read_main(b, &t, sizeof(t));
    const bool is_known = b->parts.main_bytes == sizeof(t) && !(t.forks & ~SMGR_TRUNCATE_ALL);

    if (err || (err = find_relation(b, &t.file, is_known, &r)))
        return err;
    if (t.forks & SMGR_TRUNCATE_HEAP)
        err = truncate_at(b, r, (struct pfs_redo_page_id){t.file, PFS_FORK_MAIN, t.blocks});
    if (err || !(t.forks & SMGR_TRUNCATE_VM))
        return err;
    map_end = map_page_of(t.file, t.blocks);
    if (t.blocks % PFS_VISIBLE_BLOCKS != 0) {
        err = add_to_page(b, r, map_end, NULL);
        map_end.block++;
    }
    return err ? err : truncate_at(b, r, map_end);
}

static int note_transaction_end(struct summarizer *b)
{
    struct pfs_redo_page_id dropped = {0};
    struct pfs_pg_xact xact;
    int err = pfs_pg_xact_decode(b->record, b->cluster->control.layout, &xact);

    if (!err && xact.xid != b->record->xid) /* it ends a prepared transaction */
        err = add_effect(b, PFS_EFFECT_RESOLVE, (struct pfs_redo_page_id){.block = xact.xid});
    for (size_t i = 0; !err && i < xact.n_dropped; i++) {
        memcpy(&dropped.file, xact.dropped + i * sizeof(dropped.file), sizeof(dropped.file));
        err = add_effect(b, PFS_EFFECT_DROP, dropped);
    }
    return err;
}

static int note_effects(struct summarizer *b)
{
    const unsigned type = b->record->type;
    struct pfs_redo_page_id on = {0};
    int err;

    if (pfs_pg_xact_is_end(b->record))
        return note_transaction_end(b);
    if (type == XLOG_SMGR_TRUNCATE)
        return note_truncation(b);
    if (type == XLOG_CHECKPOINT_SHUTDOWN || type == XLOG_CHECKPOINT_ONLINE)
        return add_effect(b, PFS_EFFECT_CHECKPOINT, on);
    if (type == XLOG_XACT_PREPARE) {
        on.block = b->record->xid;
        return add_effect(b, PFS_EFFECT_PREPARE, on);
    }
    if (type == XLOG_SMGR_CREATE) {
        err = read_main(b, &on, sizeof(on.file) + sizeof(on.fork));
        return err ? err : add_effect(b, PFS_EFFECT_CREATE, on);
    }
    if ((type & PFS_RM_MASK) == RM_DBASE) {
        err = read_main(b, &on.file.database, sizeof(on.file.database));
        return err ? err : add_effect(b, PFS_EFFECT_DATABASE, on);
    }
    return 0;
}

/* --- the whole -------------------------------------------------------------------------------- */

static int sort_record(struct summarizer *b, const struct pfs_pg_record *record)
{
    const enum pfs_record_treatment treatment = pfs_record_treatment(record, &b->parts);
    const struct pfs_redo_entry whole = {
        .lsn = record->lsn, .len_bytes = record->len_bytes, .kept_bytes = record->len_bytes};
    int err;

    if (treatment == PFS_RECORD_REFUSED || record->kept_bytes != record->len_bytes)
        return pfs_fail(PFS_ENOTSUP, "its type, %#x, or its size isn't supported", record->type);
    b->record = record;
    if (b->parts.n_blocks > 0)
        return note_pages(b, treatment == PFS_RECORD_LAZY);
    err = add_to_list(b, PFS_SUMMARY_PAGELESS, &whole, record->bytes);
    return err ? err : note_effects(b);
}

static int note_record(void *summarizer, const struct pfs_pg_record *record)
{
    struct summarizer *b = summarizer;
    struct pfs_wal_summary *s = b->s;
    int err = pfs_pg_record_parts_decode(record, &b->parts);

    if (!s->last.lsn)
        s->before = pfs_get64(record->bytes + PFS_RECORD_PREVIOUS_AT);
    s->newest_xid = pfs_record_newer_xid(s->newest_xid, record->xid);
    s->last = *record;
    s->last.bytes = s->last.data = NULL;
    if (!err)
        err = sort_record(b, record);
    return err ? pfs_context(err, "the WAL record at %s", pfs_lsn_print(record->lsn).s) : 0;
}

static int list_effects(struct summarizer *b)
{
    int err = 0;

    for (size_t i = 0; i < b->n_effects && !err; i++)
        err = add_to_list(b, PFS_SUMMARY_EFFECTS, &b->effects[i], "");
    return err ? err : end_frame(b, PFS_SUMMARY_EFFECTS);
}

static int list_pages(struct summarizer *b)
{
    struct page_entries *pages = calloc(b->n_pages + 1, sizeof(*pages));
    size_t n = 0;
    int err = 0;

    if (!pages)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    for (size_t i = 0; i < b->relations.n_slots; i++) {
        const struct relation_entries *r = b->relations.slots[i].value;

        for (size_t j = 0; r && j < r->pages.n_slots; j++)
            if (r->pages.slots[j].value)
                pages[n++] = *(struct page_entries *)r->pages.slots[j].value;
    }
    qsort(pages, n, sizeof(*pages), pfs_redo_page_id_compare);
    for (size_t i = 0; i < n; i++)
        for (size_t at = pages[i].first; at && !err; at = linked_at(b, at)->next)
            err = add_to_list(b, PFS_SUMMARY_PAGES, &linked_at(b, at)->entry, linked_at(b, at) + 1);
    free(pages);
    return err ? err : end_frame(b, PFS_SUMMARY_PAGES);
}

static void free_relation(void *relation)
{
    pfs_oid_map_release(&((struct relation_entries *)relation)->pages, free);
    free(relation);
}

int pfs_wal_summarize(const struct pfs_crashed_cluster *c, pfs_lsn from,
                      struct pfs_wal_summary *out)
{
    struct summarizer b = {.cluster = c, .s = out, .zstd = ZSTD_createCCtx()};
    int err = b.zstd ? 0 : pfs_fail(PFS_ENOMEM, "out of memory");

    *out = (struct pfs_wal_summary){.from = from};
    pfs_buf_init(&out->bytes, UINT32_MAX);
    pfs_buf_init(&b.frame, UINT32_MAX);
    pfs_buf_init(&b.unsorted, UINT32_MAX);
    if (!err)
        err = pfs_crashed_walk_span(c, from, note_record, &b);
    if (!err)
        err = end_frame(&b, PFS_SUMMARY_PAGELESS);
    if (!err)
        err = list_effects(&b);
    if (!err)
        err = list_pages(&b);
    ZSTD_freeCCtx(b.zstd);
    pfs_buf_release(&b.frame);
    pfs_buf_release(&b.unsorted);
    pfs_oid_map_release(&b.relations, free_relation);
    free(b.effects);
    return err;
}
