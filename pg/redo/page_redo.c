#include "pg/redo/page_redo.h"

#include <stdlib.h>

#include "base/failpoint.h"
#include "pg/redo/page_group.h"
#include "pg/redo/redo_channel.h"

#define SCAN_BLOCKS 16 /* a read of so many is part of a scan */

struct pfs_page_redo *pfs_page_redo_create(struct pfs_redo_index *x, int worker_fd,
                                           uint64_t program)
{
    struct pfs_page_redo *p = calloc(1, sizeof(*p));

    if (!p)
        return NULL;
    p->x = x;
    p->worker_fd = worker_fd;
    p->program = program;
    p->has_checksums = pfs_control_image_has_checksums(&x->cluster->image);
    pfs_buf_init(&p->message, PFS_REDO_MESSAGE_MAX);
    pfs_buf_init(&p->fetched, PFS_REDO_MESSAGE_MAX);
    return p;
}

void pfs_page_redo_destroy(struct pfs_page_redo *p)
{
    if (!p)
        return;
    pfs_buf_release(&p->message);
    pfs_buf_release(&p->fetched);
    free(p);
}

/* --- stored pages ----------------------------------------------------------------------------- */

static uint64_t offset_of(const struct pfs_page_redo *p, unsigned slot)
{
    return (p->first + slot - p->file->first) * PFS_REDO_PAGE;
}

/* Read or write the stored pages of these slots, neighbours together. */
static int transfer(struct pfs_page_redo *p, uint64_t slots, bool writes)
{
    const struct pfs_crashed_cluster *c = p->x->cluster;
    int err = 0;

    for (unsigned slot = 0, end; slot < PFS_GROUP_BLOCKS && !err; slot = end + 1) {
        size_t len = 0;

        for (end = slot; end < PFS_GROUP_BLOCKS && slots >> end & 1; end++)
            len += PFS_REDO_PAGE;
        if (len && writes)
            err = pfs_file_write(c->tree, p->file->stored.handle, p->pages[slot], len,
                                 offset_of(p, slot), 0);
        else if (len)
            err = pfs_crashed_read(c, &p->file->stored, p->pages[slot], len, offset_of(p, slot));
    }
    return err;
}

/* Whether the stored page can be taken as it is. Postgres replaces a page because that may be torn,
 * as after a base backup. Only a checksum tells that it isn't. */
static bool is_current(const struct pfs_page_redo *p, unsigned slot)
{
    const pfs_lsn lsn = pfs_data_page_lsn(p->pages[slot]);

    if (p->file->fork != PFS_FORK_MAIN || lsn <= pfs_slot_page(p, slot)->last)
        return false;
    if (!pfs_slot_page(p, slot)->is_replaced)
        return true;
    return lsn <= p->x->last.end && !pfs_data_page_is_new(p->pages[slot]) &&
           pfs_slot_is_intact(p, slot);
}

/* Read the stored pages that may be of use, and find those that lack records. */
static int load(struct pfs_page_redo *p, uint64_t slots, bool reads_replaced, uint64_t *behind)
{
    uint64_t useful = slots;
    int err;

    for (unsigned slot = 0; slot < PFS_GROUP_BLOCKS && !reads_replaced; slot++)
        if (pfs_slot_page(p, slot)->is_replaced)
            useful &= ~pfs_slot_bit(slot);
    err = transfer(p, useful, false);
    *behind = slots;
    for (unsigned slot = 0; slot < PFS_GROUP_BLOCKS && !err; slot++)
        if (useful >> slot & 1 && is_current(p, slot))
            *behind &= ~pfs_slot_bit(slot);
    return err;
}

static int store_changed(struct pfs_page_redo *p, uint64_t slots)
{
    const uint64_t changed = p->changed & slots;
    const int err = changed ? PFS_FAILPOINT("redo-store") : 0;

    for (unsigned slot = 0; slot < PFS_GROUP_BLOCKS; slot++)
        if (p->has_checksums && changed >> slot & 1)
            pfs_data_page_seal(p->pages[slot], p->first + slot);
    return err ? err : transfer(p, changed, true);
}

/* --- changes of our own ----------------------------------------------------------------------- */

/* Recovery notes in the free space map which pages it has filled; otherwise an INSERT would try
 * them all. Here every page whose rows have changed counts as full, until the next VACUUM. */
static void note_full_pages(struct pfs_page_redo *p, unsigned slot)
{
    const struct pfs_redo_fork *table = &p->file->relation->forks[PFS_FORK_MAIN];
    const uint32_t first = pfs_space_first_of(p->first + slot);

    if (pfs_data_page_is_new(p->pages[slot]) || !pfs_slot_is_intact(p, slot))
        return;
    for (uint32_t block = first; block - first < PFS_SPACE_BLOCKS; block++) {
        const struct pfs_redo_page *page = pfs_redo_index_page(table, block);

        if (page && page->changes_rows)
            pfs_space_set_full(p->pages[slot], block);
    }
    p->changed |= pfs_slot_bit(slot);
}

struct hinting {
    struct pfs_row_hints *hints; /* NULL: these pages get none */
    bool is_scanned;
};

/* A damaged page must not get a valid checksum. */
static int hint_and_store(struct pfs_page_redo *p, uint64_t slots, struct hinting how)
{
    for (unsigned slot = 0; slot < PFS_GROUP_BLOCKS && how.hints; slot++) {
        if (!(slots >> slot & 1) || !(p->changed >> slot & 1 || pfs_slot_is_intact(p, slot)))
            continue;
        if (pfs_row_hints_set(how.hints, p->pages[slot], how.is_scanned))
            p->changed |= pfs_slot_bit(slot);
    }
    return store_changed(p, slots);
}

/* --- a group ---------------------------------------------------------------------------------- */

static void begin_group(struct pfs_page_redo *p, const struct pfs_lazy_file *f, uint64_t block)
{
    p->file = f;
    p->first = f->first + (uint32_t)(block - block % PFS_GROUP_BLOCKS);
    p->changed = 0;
}

static int update_space_map(struct pfs_page_redo *p, uint64_t slots)
{
    const int err = transfer(p, slots, false);

    for (unsigned slot = 0; slot < PFS_GROUP_BLOCKS && !err; slot++)
        if (slots >> slot & 1)
            note_full_pages(p, slot);
    return err ? err : store_changed(p, slots);
}

/* The current pages are stored while the worker redoes the others. */
static int update(struct pfs_page_redo *p, uint64_t slots, struct hinting how)
{
    uint64_t behind;
    int replay_err,
        err = load(p, slots, p->file->fork == PFS_FORK_MAIN && p->has_checksums, &behind);

    if (err || (behind && (err = pfs_page_replay_begin(p, behind))))
        return err;
    err = hint_and_store(p, slots & ~behind, how);
    if (behind && (replay_err = pfs_page_replay_end(p)))
        return replay_err;
    return err ? err : hint_and_store(p, behind, how);
}

static int name_group(const struct pfs_page_redo *p, int err)
{
    const struct pfs_pg_file_id *id = &p->file->relation->file;

    return pfs_context(err, "redoing %s near block %u",
                       pfs_fork_name(id->database, id->number, p->file->fork, 0).s, p->first);
}

int pfs_page_redo_run(struct pfs_page_redo *p, const struct pfs_lazy_file *f, uint64_t from,
                      uint64_t to, struct pfs_row_hints *hints)
{
    const uint64_t slots = pfs_lazy_file_pending(f, from, to);
    const bool has_rows = f->fork == PFS_FORK_MAIN && f->relation->is_heap;
    const struct hinting how = {has_rows ? hints : NULL, to - from >= SCAN_BLOCKS};
    int err;

    if (!slots)
        return 0;
    begin_group(p, f, from);
    err = f->fork == PFS_FORK_SPACE ? update_space_map(p, slots) : update(p, slots, how);
    if (err)
        return name_group(p, err);
    pfs_redo_index_group(&f->relation->forks[f->fork], p->first)->pending &= ~slots;
    return 0;
}

const unsigned char *pfs_page_redo_result(const struct pfs_page_redo *p, uint64_t block)
{
    return p->pages[block % PFS_GROUP_BLOCKS];
}

int pfs_page_redo_share(struct pfs_page_redo *p, const struct pfs_lazy_file *f, uint32_t block)
{
    uint64_t behind;
    int err;

    begin_group(p, f, block);
    err = load(p, pfs_slot_bit(block % PFS_GROUP_BLOCKS), false, &behind);
    if (!err && behind && !(err = pfs_page_replay_begin(p, behind)))
        err = pfs_page_replay_end(p);
    return err ? name_group(p, err) : 0;
}
