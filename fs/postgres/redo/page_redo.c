#include "fs/postgres/redo/page_redo.h"

#include <stdlib.h>

#include "base/bytes.h"
#include "base/failpoint.h"
#include "fs/postgres/redo/page_group.h"
#include "fs/postgres/redo/redo_channel.h"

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

/* Reads or writes the neighbouring slots from `slot` on, which have len_bytes in all. */
typedef int transfer_fn(struct pfs_page_redo *p, unsigned slot, size_t len_bytes);

static int transfer(struct pfs_page_redo *p, uint64_t slots, transfer_fn *how)
{
    int err = 0;

    for (unsigned slot = 0, end; slot < PFS_GROUP_BLOCKS && !err; slot = end + 1) {
        for (end = slot; end < PFS_GROUP_BLOCKS && slots >> end & 1; end++)
            continue;
        if (end > slot)
            err = how(p, slot, (end - slot) * PFS_REDO_PAGE);
    }
    return err;
}

static int read_slots(struct pfs_page_redo *p, unsigned slot, size_t len_bytes)
{
    pfs_lsn lsn;
    const int err = pfs_crashed_read_old(p->x->cluster, &p->file->stored, p->pages[slot], len_bytes,
                                         offset_of(p, slot), &lsn);

    p->old_lsn = pfs_min64(p->old_lsn, lsn);
    return err;
}

static int write_slots(struct pfs_page_redo *p, unsigned slot, size_t len_bytes)
{
    const struct pfs_old_bytes old = {p->old[slot], p->has_old >> slot & 1 ? p->old_lsn : 0};

    return pfs_file_write_over(p->x->cluster->tree, p->file->stored.handle, p->pages[slot],
                               len_bytes, offset_of(p, slot), old);
}

/* Whether a stored page that the WAL doesn't replace has all its records. */
static bool is_current(const struct pfs_page_redo *p, unsigned slot)
{
    const pfs_lsn lsn = pfs_data_page_lsn(p->pages[slot]);

    return p->file->fork == PFS_FORK_MAIN && lsn > pfs_slot_page(p, slot)->last;
}

/* Copy these slots from the caller's pages, which begin with the slot `first`; or back. */
static void copy_slots(struct pfs_page_redo *p, uint64_t slots, unsigned char *theirs,
                       unsigned first, bool back)
{
    for (unsigned slot = first; slot < PFS_GROUP_BLOCKS; slot++) {
        if (slots >> slot & 1) {
            unsigned char *page = theirs + (slot - first) * PFS_REDO_PAGE;

            memcpy(back ? page : p->pages[slot], back ? p->pages[slot] : page, PFS_REDO_PAGE);
        }
    }
}

/* The slots whose stored pages may be of use. One that the WAL replaces may be torn, as after a
 * base backup, and neither its LSN nor a checksum of 16 bits proves that it isn't. */
static uint64_t find_useful(const struct pfs_page_redo *p, uint64_t slots)
{
    for (unsigned slot = 0; slot < PFS_GROUP_BLOCKS; slot++)
        if (pfs_slot_page(p, slot)->is_replaced)
            slots &= ~pfs_slot_bit(slot);
    return slots;
}

static uint64_t find_current(const struct pfs_page_redo *p, uint64_t slots)
{
    for (unsigned slot = 0; slot < PFS_GROUP_BLOCKS; slot++)
        if (slots >> slot & 1 && !is_current(p, slot))
            slots &= ~pfs_slot_bit(slot);
    return slots;
}

static int store_changed(struct pfs_page_redo *p, uint64_t slots)
{
    const uint64_t changed = p->changed & slots;
    int err = changed ? PFS_FAILPOINT("redo-store") : 0;

    for (unsigned slot = 0; slot < PFS_GROUP_BLOCKS; slot++)
        if (p->has_checksums && changed >> slot & 1)
            pfs_data_page_set_checksum(p->pages[slot], p->first + slot);
    if (!err)
        err = transfer(p, changed & p->has_old, write_slots);
    return err ? err : transfer(p, changed & ~p->has_old, write_slots);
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
    p->changed = p->has_old = 0;
    p->old_lsn = PFS_LSN_MAX;
}

/* Get the stored pages of these slots, from the caller's copy if there is one. */
static int load(struct pfs_page_redo *p, uint64_t slots, const struct pfs_redo_order *order)
{
    if (!order->copy)
        return transfer(p, slots, read_slots);
    copy_slots(p, slots, order->copy, order->from % PFS_GROUP_BLOCKS, false);
    p->old_lsn = order->copy_lsn;
    return 0;
}

/* Call this before the stored pages in these slots are changed. */
static void keep_old(struct pfs_page_redo *p, uint64_t slots)
{
    copy_slots(p, slots, p->old[0], 0, true);
    p->has_old = slots;
}

static int update_space_map(struct pfs_page_redo *p, uint64_t slots)
{
    for (unsigned slot = 0; slot < PFS_GROUP_BLOCKS; slot++)
        if (slots >> slot & 1)
            note_full_pages(p, slot);
    return store_changed(p, slots);
}

/* These can be read without their hints, so that must work on a full disk. */
static int hint_current(struct pfs_page_redo *p, uint64_t slots, struct hinting how)
{
    const int err = hint_and_store(p, slots, how);

    return err == PFS_ENOSPC || err == PFS_EDQUOT ? transfer(p, slots, read_slots) : err;
}

/* The current pages are stored while the worker redoes the others. */
static int update(struct pfs_page_redo *p, uint64_t current, uint64_t behind, struct hinting how)
{
    int replay_err, err = behind ? pfs_page_replay_begin(p, behind) : 0;

    if (err)
        return err;
    err = hint_current(p, current, how);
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

int pfs_page_redo_run(struct pfs_page_redo *p, const struct pfs_lazy_file *f,
                      const struct pfs_redo_order *order, struct pfs_row_hints *hints)
{
    const uint64_t slots = pfs_lazy_file_pending(f, order->from, order->to);
    const bool has_rows = f->fork == PFS_FORK_MAIN && f->relation->is_heap;
    const struct hinting how = {has_rows ? hints : NULL, order->to - order->from >= SCAN_BLOCKS};
    uint64_t useful, current, skipped;
    int err;

    if (!slots)
        return 0;
    begin_group(p, f, order->from);
    useful = find_useful(p, slots);
    if ((err = load(p, useful, order)))
        return name_group(p, err);
    current = find_current(p, useful);
    skipped = order->is_background ? current : 0;
    keep_old(p, useful & ~skipped);
    err = f->fork == PFS_FORK_SPACE ? update_space_map(p, slots)
                                    : update(p, current & ~skipped, slots & ~current, how);
    if (err)
        return name_group(p, err);
    if (order->copy)
        copy_slots(p, slots, order->copy, order->from % PFS_GROUP_BLOCKS, true);
    pfs_redo_index_group(&f->relation->forks[f->fork], p->first)->pending &= ~slots;
    return 0;
}

int pfs_page_redo_share(struct pfs_page_redo *p, const struct pfs_lazy_file *f, uint32_t block)
{
    const uint64_t slot = pfs_slot_bit(block % PFS_GROUP_BLOCKS);
    uint64_t useful;
    int err;

    begin_group(p, f, block);
    useful = find_useful(p, slot);
    err = transfer(p, useful, read_slots);
    if (!err && !find_current(p, useful) && !(err = pfs_page_replay_begin(p, slot)))
        err = pfs_page_replay_end(p);
    return err ? name_group(p, err) : 0;
}
