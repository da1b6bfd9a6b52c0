#include "fs/postgres/redo/redo_index.h"

#include <stdlib.h>

#include "base/array.h"
#include "base/bytes.h"
#include "base/cancel.h"
#include "base/cpu_limit.h"
#include "fs/postgres/redo/record_kinds.h"
#include "fs/postgres/redo/summary_cache.h"
#include "fs/postgres/redo/wal_writer.h"

/* What is needed only while the summaries are read. */
struct index_builder {
    struct pfs_redo_index *x;
    struct pfs_oid_map databases; /* that are created or dropped */
    struct pfs_oid_map prepared;  /* transactions */
};

/* --- memory ----------------------------------------------------------------------------------- */

static _Atomic uint64_t budget_bytes, all_used_bytes;

int pfs_redo_index_charge(struct pfs_redo_index *x, uint64_t bytes)
{
    x->used_bytes += bytes;
    if (!x->is_ahead)
        all_used_bytes += bytes;
    if (all_used_bytes + (x->is_ahead ? x->used_bytes : 0) > budget_bytes)
        return pfs_fail(PFS_ENOMEM, "an index of so much WAL doesn't fit into memory");
    return pfs_canceled();
}

static int grow(struct pfs_redo_index *x, void *array, size_t n, size_t more, size_t size)
{
    const int err = pfs_redo_index_charge(x, more * size);

    return err ? err : pfs_array_grow(array, n, more, size);
}

/* --- relations and their pages ---------------------------------------------------------------- */

/* Find or add a relation. If its number is used twice, both uses are eager. */
static int find_relation(struct pfs_redo_index *x, const struct pfs_redo_entry *e,
                         struct pfs_redo_relation **out)
{
    const struct pfs_pg_file_id *file = &e->page.file;
    const size_t had = x->by_key.n;
    struct pfs_redo_relation *r;
    const int err = pfs_oid_map_put(&x->by_key, pfs_pg_relation_key(file), sizeof(*r), &r);

    if (err)
        return err;
    *out = r;
    if (x->by_key.n == had) {
        r->is_eager |= r->is_dropped || r->file.tablespace != file->tablespace;
        r->is_eager |= e->effect == PFS_EFFECT_CREATE && e->page.fork == PFS_FORK_MAIN;
        return 0;
    }
    r->file = *file;
    for (unsigned i = 0; i < PFS_FORKS; i++)
        r->forks[i].kept_blocks = UINT32_MAX;
    r->next = x->relations;
    x->relations = r;
    return pfs_redo_index_charge(x, sizeof(*r));
}

struct pfs_redo_group *pfs_redo_index_group(const struct pfs_redo_fork *fork, uint32_t block)
{
    return block / PFS_GROUP_BLOCKS < fork->n_groups ? fork->groups[block / PFS_GROUP_BLOCKS]
                                                     : NULL;
}

static int add_group(struct pfs_redo_index *x, struct pfs_redo_fork *fork, size_t nth)
{
    int err = pfs_redo_index_charge(x, sizeof(struct pfs_redo_group));

    if (!err && nth >= fork->n_groups)
        err = grow(x, &fork->groups, fork->n_groups, nth + 1 - fork->n_groups, sizeof(void *));
    if (err)
        return err;
    while (fork->n_groups <= nth)
        fork->groups[fork->n_groups++] = NULL;
    fork->groups[nth] = calloc(1, sizeof(struct pfs_redo_group));
    return fork->groups[nth] ? 0 : pfs_fail(PFS_ENOMEM, "out of memory");
}

static int set_pending(struct pfs_redo_index *x, struct pfs_redo_fork *fork, uint32_t block)
{
    const size_t nth = block / PFS_GROUP_BLOCKS;
    const uint64_t bit = UINT64_C(1) << block % PFS_GROUP_BLOCKS;
    const int err = pfs_redo_index_group(fork, block) ? 0 : add_group(x, fork, nth);

    if (!err && !(fork->groups[nth]->pending & bit))
        fork->groups[nth]->pending |= bit;
    return err;
}

static void truncate_fork(struct pfs_redo_fork *fork, uint32_t blocks)
{
    for (uint64_t block = blocks; block < fork->n_groups * PFS_GROUP_BLOCKS; block++) {
        struct pfs_redo_group *g = fork->groups[block / PFS_GROUP_BLOCKS];

        if (g) {
            g->pages[block % PFS_GROUP_BLOCKS] = (struct pfs_redo_page){0};
            g->pending &= ~(UINT64_C(1) << block % PFS_GROUP_BLOCKS);
        }
    }
    fork->blocks = (uint32_t)pfs_min64(fork->blocks, blocks);
    fork->kept_blocks = (uint32_t)pfs_min64(fork->kept_blocks, blocks);
}

static struct pfs_redo_page *page_of(const struct pfs_redo_fork *fork, uint32_t block)
{
    return &fork->groups[block / PFS_GROUP_BLOCKS]->pages[block % PFS_GROUP_BLOCKS];
}

const struct pfs_redo_page *pfs_redo_index_page(const struct pfs_redo_fork *fork, uint32_t block)
{
    return pfs_redo_index_group(fork, block) ? page_of(fork, block) : NULL;
}

/* --- the effects of the newest summary -------------------------------------------------------- */

static int note_page(struct pfs_redo_index *x, struct pfs_redo_relation *r,
                     const struct pfs_redo_entry *e)
{
    const uint32_t summary = (uint32_t)x->n_summaries - 1, block = e->page.block;
    struct pfs_redo_fork *fork = &r->forks[e->page.fork];
    struct pfs_redo_page *page;
    const int err = set_pending(x, fork, block);

    if (err)
        return err;
    page = page_of(fork, block);
    if (e->replaces || !page->summaries)
        *page = (struct pfs_redo_page){.first = summary, .is_replaced = e->replaces};
    page->last = e->lsn;
    page->digest += e->hash;
    page->n_records = (uint16_t)pfs_min64((uint64_t)page->n_records + e->len_bytes, UINT16_MAX);
    r->is_heap |= e->is_of_heap;
    page->summaries |= pfs_summary_bit(summary);
    page->changes_rows = e->changes_rows;
    if (e->extends)
        fork->blocks = (uint32_t)pfs_max64(fork->blocks, block + 1);
    x->blocks_max = (uint32_t)pfs_max64(x->blocks_max, fork->blocks);
    if (e->page.fork != PFS_FORK_MAIN || !e->changes_rows)
        return 0;
    return set_pending(x, &r->forks[PFS_FORK_SPACE], pfs_space_leaf_of(block));
}

/* Images of the free space map are left out: it is only a hint, and no stored page is torn. */
static int note_relation(struct pfs_redo_index *x, const struct pfs_redo_entry *e)
{
    struct pfs_redo_relation *r;
    const int err = find_relation(x, e, &r);

    if (err)
        return err;
    r->is_eager |= e->effect == PFS_EFFECT_EAGER || e->page.fork >= PFS_FORK_INIT;
    r->is_dropped |= e->effect == PFS_EFFECT_DROP;
    if (e->effect == PFS_EFFECT_PAGE || e->effect == PFS_EFFECT_EAGER)
        r->summaries |= pfs_summary_bit(x->n_summaries - 1);
    if (r->is_eager || e->page.fork == PFS_FORK_SPACE)
        return 0;
    if (e->effect == PFS_EFFECT_TRUNCATE)
        truncate_fork(&r->forks[e->page.fork], e->page.block);
    return e->effect == PFS_EFFECT_PAGE ? note_page(x, r, e) : 0;
}

static int add_to_set(struct pfs_oid_map *set, uint32_t key)
{
    char *unused;

    return pfs_oid_map_put(set, key, 1, &unused);
}

static int note_effect(void *builder, const struct pfs_redo_entry *e, const unsigned char *kept)
{
    struct index_builder *b = builder;
    const struct pfs_crashed_cluster *c = b->x->cluster;

    (void)kept;
    switch (e->effect) {
    case PFS_EFFECT_DATABASE:
        return add_to_set(&b->databases, e->page.file.database);
    case PFS_EFFECT_PREPARE:
        return add_to_set(&b->prepared, e->page.block);
    case PFS_EFFECT_RESOLVE:
        free(pfs_oid_map_take(&b->prepared, e->page.block));
        return 0;
    case PFS_EFFECT_CHECKPOINT:
        if (e->lsn == c->control.checkpoint)
            b->x->checkpoint_end = pfs_wal_record_end(e->lsn, e->len_bytes, c->first.segment_bytes);
        return 0;
    default:
        return note_relation(b->x, e);
    }
}

/* --- the whole -------------------------------------------------------------------------------- */

/* Add the next summary. Returns 1 at the end of the WAL: there is no further record, or it doesn't
 * link to the last one. */
static int add_summary(struct index_builder *b)
{
    struct pfs_redo_index *x = b->x;
    const pfs_lsn from = x->n_summaries ? x->last.next : x->cluster->control.redo;
    struct pfs_wal_summary *s;
    int err = grow(x, &x->summaries, x->n_summaries, 1, sizeof(void *));

    if (err || (err = pfs_summary_cache_get(x->cluster, from, &s)))
        return err;
    if (!s)
        return 1;
    if (x->n_summaries && s->before != x->last.lsn) {
        pfs_summary_cache_put(s);
        return 1;
    }
    x->summaries[x->n_summaries++] = s;
    x->last = s->last;
    x->newest_xid = pfs_record_newer_xid(x->newest_xid, s->newest_xid);
    if ((err = pfs_redo_index_charge(x, s->bytes.len)))
        return err;
    return pfs_wal_summary_read(s, &x->reader, PFS_SUMMARY_EFFECTS, NULL, note_effect, b);
}

static int finish(struct index_builder *b)
{
    for (struct pfs_redo_relation *r = b->x->relations; r; r = r->next)
        r->is_eager |= pfs_oid_map_get(&b->databases, r->file.database) != NULL;
    if (!b->x->checkpoint_end)
        return pfs_fail(PFS_ECORRUPT, "the WAL ends before its checkpoint");
    /* Its file in pg_twophase would be newer than the stored checkpoint, and be removed. */
    return b->prepared.n ? pfs_fail(PFS_ENOTSUP, "a prepared transaction is open") : 0;
}

int pfs_redo_index_build(const struct pfs_crashed_cluster *c, bool is_ahead,
                         struct pfs_redo_index *out)
{
    struct index_builder b = {.x = out};
    int err = 0;

    budget_bytes = pfs_memory_limit_bytes("") / 4;
    *out = (struct pfs_redo_index){.cluster = c, .is_ahead = is_ahead};
    while (!err)
        err = add_summary(&b);
    if (err > 0)
        err = finish(&b);
    pfs_oid_map_release(&b.databases, free);
    pfs_oid_map_release(&b.prepared, free);
    return err;
}

static void free_relation(void *relation)
{
    struct pfs_redo_relation *r = relation;

    for (struct pfs_redo_fork *fork = r->forks; fork < r->forks + PFS_FORKS; fork++) {
        while (fork->n_groups > 0)
            free(fork->groups[--fork->n_groups]);
        free(fork->groups);
    }
    free(r);
}

void pfs_redo_index_release(struct pfs_redo_index *x)
{
    pfs_oid_map_release(&x->by_key, free_relation);
    while (x->n_summaries > 0)
        pfs_summary_cache_put(x->summaries[--x->n_summaries]);
    free(x->summaries);
    pfs_summary_reader_release(&x->reader);
    if (!x->is_ahead)
        all_used_bytes -= x->used_bytes;
    *x = (struct pfs_redo_index){0};
}

int pfs_redo_index_read(struct pfs_redo_index *x, const struct pfs_redo_relation *r, unsigned fork,
                        uint32_t block, pfs_lsn since, pfs_redo_entry_cb *cb, void *ctx)
{
    const struct pfs_redo_page *page = page_of(&r->forks[fork], block);
    const struct pfs_redo_page_id id = {r->file, fork, block};
    int err = 0;

    for (size_t i = page->first; i < x->n_summaries && !err; i++) {
        struct pfs_wal_summary *s = x->summaries[i];

        if (!(page->summaries & pfs_summary_bit(i)) || s->last.lsn < since)
            continue;
        x->reader.place = i % PFS_READER_FRAMES;
        err = pfs_wal_summary_read(s, &x->reader, PFS_SUMMARY_PAGES, &id, cb, ctx);
    }
    return err;
}
