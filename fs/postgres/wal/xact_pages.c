#include "fs/postgres/wal/xact_pages.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/array.h"
#include "base/bytes.h"
#include "fs/postgres/wal/pg_record_types.h"
#include "fs/postgres/wal/pg_xact_record.h"
#include "fs/postgres/wal/wal_places.h"

#define FIRST_XID 3

static int no_memory(void)
{
    return pfs_fail(PFS_ENOMEM, "out of memory");
}

void pfs_pg_touched_release(struct pfs_pg_touched *t)
{
    pfs_xid_set_release(&t->xids);
    free(t->files);
    free(t->runs);
    free(t->skipped.tables);
    *t = (struct pfs_pg_touched){0};
}

/* --- files and pages -------------------------------------------------------------------------- */

static int compare_ids(const struct pfs_pg_file_id *a, const struct pfs_pg_file_id *b)
{
    return a->number != b->number ? (a->number < b->number ? -1 : 1)
           : a->database != b->database
               ? (a->database < b->database ? -1 : 1)
               : (a->tablespace > b->tablespace) - (a->tablespace < b->tablespace);
}

/* Find a file, or add it. NULL: out of memory. */
static struct pfs_pg_touched_file *file_of(struct pfs_pg_touched *t,
                                           const struct pfs_pg_file_id *id)
{
    size_t low = 0, high = t->n_files;

    while (low < high) {
        const size_t middle = (low + high) / 2;
        const int order = compare_ids(id, &t->files[middle].id);

        if (order == 0)
            return &t->files[middle];
        if (order < 0)
            high = middle;
        else
            low = middle + 1;
    }
    if (pfs_array_grow(&t->files, t->n_files, 1, sizeof(*t->files)))
        return NULL;
    memmove(t->files + low + 1, t->files + low, (t->n_files++ - low) * sizeof(*t->files));
    t->files[low] = (struct pfs_pg_touched_file){.id = *id};
    return &t->files[low];
}

static int by_first_block(const void *a, const void *b)
{
    const struct pfs_pg_block_run *x = a, *y = b;
    const int order = compare_ids(&x->id, &y->id);

    return order ? order : (x->first > y->first) - (x->first < y->first);
}

/* Let a run take in a later one, if that is near enough. */
static bool extend(struct pfs_pg_block_run *run, const struct pfs_pg_block_run *by, uint32_t gap)
{
    if (!pfs_pg_file_id_equal(&run->id, &by->id) || by->first < run->first ||
        by->first > (uint64_t)run->last + gap + 1)
        return false;
    run->last = (uint32_t)pfs_max64(run->last, by->last);
    return true;
}

/* Sort and join the runs, across ever wider gaps until they are few enough. */
static void join_runs(struct pfs_pg_touched *t)
{
    if (t->n_runs == 0)
        return;
    qsort(t->runs, t->n_runs, sizeof(*t->runs), by_first_block);
    for (;; t->gap_blocks = 2 * t->gap_blocks + 1) {
        size_t last = 0;

        for (size_t i = 1; i < t->n_runs; i++)
            if (!extend(&t->runs[last], &t->runs[i], t->gap_blocks))
                t->runs[++last] = t->runs[i];
        t->n_runs = last + 1;
        if (t->n_runs <= PFS_PG_RUNS_MAX + t->n_files)
            return;
    }
}

static int add_block(struct pfs_pg_touched *t, struct pfs_pg_touched_file *f, uint32_t block)
{
    const struct pfs_pg_block_run run = {f->id, block, block};

    if (f->last_run < t->n_runs && extend(&t->runs[f->last_run], &run, t->gap_blocks))
        return 0;
    if (t->n_runs >= 4 * PFS_PG_RUNS_MAX + 2 * t->n_files)
        join_runs(t);
    if (pfs_array_grow(&t->runs, t->n_runs, 1, sizeof(*t->runs)))
        return no_memory();
    f->last_run = t->n_runs;
    t->runs[t->n_runs++] = run;
    return 0;
}

static int see_change(void *ctx, const struct pfs_pg_record *record)
{
    struct pfs_pg_touched *t = ctx;
    struct pfs_pg_heap_change change;
    struct pfs_pg_touched_file *f;
    int err;

    if (pfs_pg_xact_is_end(record))
        t->alone = 0;
    if (record->type == XLOG_LOGICAL_MESSAGE && pfs_xid_set_has(&t->xids, record->xid))
        return pfs_pg_skipped_decode(record, &t->skipped);
    if (!record->xid || !pfs_pg_heap_is_change(record) || !pfs_xid_set_has(&t->xids, record->xid))
        return 0;
    if (!t->alone)
        t->alone = record->lsn;
    err = pfs_pg_heap_decode(record, &change);
    if (err)
        return err;
    f = file_of(t, &change.file);
    if (!f)
        return no_memory();
    f->is_created |= change.creates;
    pfs_pg_row_counts_add(&f->rows, &change.rows);
    for (unsigned i = 0; i < change.n_blocks && !err; i++)
        err = add_block(t, f, change.blocks[i]);
    return err;
}

int pfs_pg_find_beginning(struct pfs_pg_wal_range *range, uint64_t xid, pfs_lsn *out)
{
    struct pfs_pg_walk_start start = {0};
    const int err = pfs_pg_wal_range_before_xid(range, xid, &start);

    *out = start.redo;
    if (!err && start.next_xid > xid)
        return pfs_fail(PFS_ERANGE, "the beginning of transaction %" PRIu64 " " PFS_PG_TOO_OLD,
                        xid);
    return err;
}

int pfs_pg_touched_find(struct pfs_pg_wal_range *range, struct pfs_pg_touched *t)
{
    pfs_lsn from;
    int err;

    if (t->xids.n == 0)
        return 0;
    pfs_xid_set_sort(&t->xids);
    if (!(err = pfs_pg_find_beginning(range, t->xids.runs[0].first, &from)))
        err =
            pfs_pg_wal_range_walk(range, from, t->commit ? t->commit : PFS_LSN_MAX, see_change, t);
    join_runs(t);
    return err;
}

/* --- one commit ------------------------------------------------------------------------------- */

int pfs_pg_find_commit(struct pfs_pg_wal_range *range, uint64_t xid, pfs_lsn *out)
{
    const struct pfs_target target = {.kind = PFS_TARGET_XID, .value = xid};
    struct pfs_pg_wal_place place;
    int err;

    if ((uint32_t)xid < FIRST_XID)
        return pfs_fail(PFS_EINVAL, "%" PRIu64 " is not the number of a transaction", xid);
    err = pfs_pg_wal_place_find(&range->wal, &target, &place);
    *out = place.record;
    if (!err && place.record < range->first)
        return pfs_fail(PFS_ERANGE, "transaction %" PRIu64 " " PFS_PG_TOO_OLD, xid);
    if (!err && place.record >= range->end)
        return pfs_fail(PFS_ERANGE, "transaction %" PRIu64 " commits after that point", xid);
    return err;
}

struct reading {
    const struct pfs_pg_wal_range *range;
    struct pfs_pg_touched *touched;
};

static int see_commit(void *ctx, const struct pfs_pg_record *record)
{
    const struct reading *r = ctx;
    struct pfs_pg_touched *t = r->touched;
    struct pfs_pg_xact xact;
    int err = pfs_pg_xact_decode(record, r->range->wal.last.control.layout, &xact);

    t->time_ns = r->range->mark.is_logical && xact.origin_ns ? xact.origin_ns : xact.time_ns;
    t->is_replicated |= r->range->mark.is_logical && xact.origin_ns;
    t->database = xact.database;
    for (size_t i = 0; !err && i <= xact.n_subxids; i++) {
        const uint64_t xid = pfs_pg_xid_with_epoch(i ? pfs_pg_xact_subxid(&xact, i - 1) : xact.xid,
                                                   r->range->wal.last.next_xid);

        err = pfs_xid_set_add(&t->xids, xid, xid);
    }
    for (size_t i = 0; !err && i < xact.n_dropped; i++) {
        struct pfs_pg_touched_file *f;
        struct pfs_pg_file_id id;

        memcpy(&id, xact.dropped + i * sizeof(id), sizeof(id));
        f = file_of(t, &id);
        if (!f)
            return no_memory();
        f->is_dropped = true;
    }
    return err;
}

int pfs_pg_touched_by_commit(struct pfs_pg_wal_range *range, uint64_t xid, struct pfs_pg_touched *t)
{
    struct reading reading = {range, t};
    int err;

    if ((err = pfs_pg_find_commit(range, xid, &t->commit)) ||
        (err = pfs_pg_wal_range_walk(range, t->commit, t->commit + 1, see_commit, &reading)) ||
        (err = pfs_pg_touched_find(range, t)))
        return err;
    for (size_t i = 0; i < t->n_files && !t->database; i++)
        t->database = t->files[i].id.database;
    return 0;
}

/* --- several commits -------------------------------------------------------------------------- */

#define ALL_FOUND 1 /* ends a walk */

struct window_search {
    const struct pfs_pg_wal_range *range;
    const struct pfs_xid_set *xids;
    struct pfs_pg_window *window;
    uint64_t missing;
};

static int see_window(void *ctx, const struct pfs_pg_record *record)
{
    struct window_search *s = ctx;
    struct pfs_pg_window *w = s->window;
    struct pfs_pg_xact xact;
    int err;

    if (!pfs_pg_xact_is_end(record))
        return 0;
    if ((err = pfs_pg_xact_decode(record, s->range->wal.last.control.layout, &xact)) ||
        !xact.commits)
        return err;
    if (!pfs_xid_set_has(s->xids, xact.xid))
        return w->first_xid ? see_commit(&(struct reading){s->range, &w->others}, record) : 0;
    w->last_xid = pfs_pg_xid_with_epoch(xact.xid, s->range->wal.last.next_xid);
    w->first_xid = w->first_xid ? w->first_xid : w->last_xid;
    w->chosen.commit = w->others.commit = record->lsn;
    err = see_commit(&(struct reading){s->range, &w->chosen}, record);
    return err || --s->missing ? err : ALL_FOUND;
}

static int name_missing(const struct pfs_xid_set *wanted, struct pfs_xid_set *found)
{
    pfs_xid_set_sort(found);
    for (size_t i = 0; i < wanted->n; i++)
        for (uint64_t xid = wanted->runs[i].first; xid <= wanted->runs[i].last; xid++)
            if (!pfs_xid_set_has(found, (uint32_t)xid))
                return pfs_fail(PFS_ERANGE, "transaction %" PRIu64 " has no commit on this branch",
                                xid);
    return pfs_fail(PFS_ERANGE, "one of these transactions is a subtransaction of another");
}

int pfs_pg_touched_by_commits(struct pfs_pg_wal_range *range, const struct pfs_xid_set *xids,
                              struct pfs_pg_window *w)
{
    struct window_search s = {range, xids, w, pfs_xid_set_count(xids)};
    pfs_lsn from;
    int err = pfs_pg_find_beginning(range, xids->runs[0].first, &from);

    if (!err)
        err = pfs_pg_wal_range_walk(range, from, PFS_LSN_MAX, see_window, &s);
    if (err != ALL_FOUND)
        return err ? err : name_missing(xids, &w->chosen.xids);
    err = pfs_pg_touched_find(range, &w->chosen);
    return err ? err : pfs_pg_touched_find(range, &w->others);
}
