/* Lists commits by walking the WAL. The walk begins at a checkpoint before the first commit that is
 * wanted. If a commit turns out to be of a transaction that is older than that checkpoint, the walk
 * begins again at an earlier one, and lists from that commit on. So a transaction that stays open
 * for days costs nothing unless its commit is listed. */
#include "fs/postgres/wal/xact_log.h"

#include <stdlib.h>
#include <string.h>

#include "base/array.h"
#include "base/bytes.h"
#include "fs/postgres/wal/pg_record_types.h"
#include "fs/postgres/wal/pg_xact_record.h"
#include "fs/postgres/wal/xact_tally.h"

#define FIRST_USER_OID     16384
#define STATISTICS_OID     2619
#define EXT_STATISTICS_OID 3429
#define ENDED              1 /* ends a walk */

struct log {
    struct pfs_pg_wal_range *range;
    struct pfs_pg_log_span span; /* what is left of it */
    struct pfs_pg_walk_start start;
    struct pfs_pg_names *names;
    struct pfs_pg_tally tally;
    struct pfs_pg_commit commit;
    uint64_t newest_xid;           /* so far; for the epoch */
    uint64_t too_old_xid;          /* the walk must begin before this transaction; or 0 */
    struct pfs_pg_skipped skipped; /* a follower applies one transaction at a time: this one */
    uint32_t skipping_xid;
    struct pfs_pg_undo_marks undos;
    bool needs_older_names;
    pfs_pg_commit_cb *cb;
    void *ctx;
    int result; /* of cb */
};

/* --- one commit ------------------------------------------------------------------------------- */

static void note_database(struct pfs_pg_commit *c, uint32_t oid, const char *name)
{
    if (!oid || *c->database)
        return;
    c->database_oid = oid;
    memcpy(c->database, name, sizeof(c->database));
}

static int collect_ddl(struct log *l)
{
    struct pfs_pg_commit *c = &l->commit;
    struct pfs_pg_ddl ddl;

    for (size_t i = 0; pfs_pg_names_ddl(l->names, i, &ddl); i++) {
        if (pfs_array_grow(&c->ddl, c->n_ddl, 1, sizeof(*c->ddl)))
            return pfs_fail(PFS_ENOMEM, "out of memory");
        c->ddl[c->n_ddl++] = ddl;
        note_database(c, ddl.relation.database_oid, ddl.relation.database);
    }
    return 0;
}

static int add_file(struct log *l, const struct pfs_pg_file_tally *f)
{
    struct pfs_pg_commit *c = &l->commit;
    struct pfs_pg_table_rows t = {
        .file = f->file, .rows = f->rows, .first_change = f->first_change};
    const struct pfs_pg_relation *r = &t.relation;
    const bool is_known = pfs_pg_names_find(l->names, f->file.tablespace, f->file.database,
                                            f->file.number, &t.relation);

    note_database(c, f->file.database, r->database);
    if (is_known ? r->is_system : f->file.number < FIRST_USER_OID) {
        c->changes_catalogs |= r->table_oid != STATISTICS_OID && r->table_oid != EXT_STATISTICS_OID;
        c->is_unreadable |= !is_known;
        return 0;
    }
    /* A relation's first file has its oid, so this one was made for another: by a rewrite. */
    if (is_known && f->file.number != r->oid)
        t.rows.inserted -= f->first_rows;
    if (r->is_toast || t.rows.inserted + t.rows.updated + t.rows.deleted == 0)
        return 0;
    if (pfs_array_grow(&c->tables, c->n_tables, 1, sizeof(*c->tables)))
        return pfs_fail(PFS_ENOMEM, "out of memory");
    c->tables[c->n_tables++] = t;
    return 0;
}

static int by_oid(const void *a, const void *b)
{
    const struct pfs_pg_table_rows *x = a, *y = b;

    return (x->relation.oid > y->relation.oid) - (x->relation.oid < y->relation.oid);
}

/* A table that was truncated or rewritten has had several files. */
static void merge_tables(struct pfs_pg_commit *c)
{
    size_t last = 0;

    if (c->n_tables < 2)
        return;
    qsort(c->tables, c->n_tables, sizeof(*c->tables), by_oid);
    for (size_t i = 1; i < c->n_tables; i++) {
        if (c->tables[i].relation.oid && by_oid(&c->tables[i], &c->tables[last]) == 0)
            pfs_pg_row_counts_add(&c->tables[last].rows, &c->tables[i].rows);
        else if (++last != i)
            c->tables[last] = c->tables[i];
    }
    c->n_tables = last + 1;
}

static int describe(struct log *l, const struct pfs_pg_xact *xact)
{
    struct pfs_pg_file_tally f;
    int err = collect_ddl(l);

    for (size_t i = 0; i < xact->n_subxids; i++)
        pfs_pg_tally_merge(&l->tally, pfs_pg_xact_subxid(xact, i), xact->xid);
    while (!err && pfs_pg_tally_take(&l->tally, xact->xid, &f))
        err = add_file(l, &f);
    merge_tables(&l->commit);
    return err;
}

/* --- the walk --------------------------------------------------------------------------------- */

static void forget(struct log *l, const struct pfs_pg_xact *xact)
{
    struct pfs_pg_file_tally f;

    pfs_pg_undo_marks_take(&l->undos, xact->xid);
    for (size_t i = 0; i <= xact->n_subxids; i++)
        while (pfs_pg_tally_take(&l->tally,
                                 i < xact->n_subxids ? pfs_pg_xact_subxid(xact, i) : xact->xid, &f))
            continue;
}

static int see_commit(struct log *l, const struct pfs_pg_record *record,
                      const struct pfs_pg_xact *xact)
{
    struct pfs_pg_commit *c = &l->commit;
    int err = 0;

    *c = (struct pfs_pg_commit){.xid = pfs_pg_xid_with_epoch(xact->xid, l->newest_xid),
                                .xact = xact,
                                .time_ns = xact->time_ns,
                                .lsn = record->lsn,
                                .source_lsn = l->range->mark.is_logical ? xact->origin_lsn : 0,
                                .tables = c->tables,
                                .ddl = c->ddl,
                                .undone = pfs_pg_undo_marks_take(&l->undos, xact->xid),
                                .names = l->names};
    if (xact->xid == l->skipping_xid)
        c->skipped = l->skipped;
    l->span.since = record->lsn;
    l->span.since_ns = 0;
    if (xact->time_ns > l->span.until_ns)
        return ENDED;
    if (!l->span.only_commits) {
        const bool can_go_back = l->start.state > l->range->first_state;

        c->is_partial = c->xid < l->start.next_xid;
        l->too_old_xid = c->is_partial && can_go_back ? c->xid : 0;
        l->needs_older_names = l->names && record->lsn < pfs_pg_names_position(l->names);
        if (l->too_old_xid || l->needs_older_names)
            return ENDED;
        if (!(err = pfs_pg_names_apply(l->names, record)))
            err = describe(l, xact);
    }
    if (!err)
        l->result = l->cb(l->ctx, c);
    return l->result ? ENDED : err;
}

static int see_skipped(struct log *l, const struct pfs_pg_record *record)
{
    if (record->xid != l->skipping_xid)
        l->skipped.n = 0;
    l->skipping_xid = record->xid;
    return pfs_pg_skipped_decode(record, &l->skipped);
}

static int see_record(void *ctx, const struct pfs_pg_record *record)
{
    struct log *l = ctx;
    struct pfs_pg_heap_change change;
    struct pfs_pg_xact xact;
    int err;

    if (!pfs_pg_xact_is_end(record)) {
        if (l->span.only_commits)
            return 0;
        if (l->range->mark.is_logical && record->type == XLOG_LOGICAL_MESSAGE &&
            (err = see_skipped(l, record)))
            return err;
        if (!record->xid || !pfs_pg_heap_is_change(record))
            return pfs_pg_names_apply(l->names, record);
        err = pfs_pg_heap_decode(record, &change);
        if (!err && (change.creates ||
                     pfs_pg_names_watches(l->names, change.file.database, change.file.number)))
            err = pfs_pg_names_apply(l->names, record);
        if (!err && !change.file.database && change.rows.inserted)
            err = pfs_pg_undo_marks_add(&l->undos, record, l->range->wal.last.control.block_bytes);
        return err ? err : pfs_pg_tally_add(&l->tally, record->xid, &change);
    }
    err = pfs_pg_xact_decode(record, l->range->wal.last.control.layout, &xact);
    if (err)
        return err;
    l->newest_xid = pfs_max64(l->newest_xid, pfs_pg_xid_with_epoch(xact.xid, l->newest_xid));
    /* A logical follower's own commits, such as those of its first copy, aren't production's. */
    const bool is_local = l->range->mark.is_logical && !xact.origin_ns;

    if (l->range->mark.is_logical)
        xact.time_ns = xact.origin_ns;
    if (xact.commits && !is_local && record->lsn >= l->span.since &&
        xact.time_ns >= l->span.since_ns)
        return see_commit(l, record, &xact);
    forget(l, &xact);
    return pfs_pg_names_apply(l->names, record);
}

static int read_names(struct log *l)
{
    pfs_pg_names_destroy(l->names);
    l->names = NULL;
    return l->span.only_commits ? 0
                                : pfs_pg_names_create(&l->range->wal, l->start.state, &l->names);
}

static int begin_at_lsn(struct log *l)
{
    const int err = pfs_pg_wal_range_before_lsn(l->range, l->span.since, &l->start);

    return err ? err : read_names(l);
}

/* Each further time, go back twice as far as is needed, so that WAL isn't read over and over. */
static int go_back(struct log *l, bool is_first)
{
    const uint64_t more = is_first ? 0 : l->newest_xid - l->too_old_xid;
    const uint64_t xid = l->too_old_xid - pfs_min64(more, l->too_old_xid);
    const pfs_lsn redo = l->start.redo;
    const int err = pfs_pg_wal_range_before_xid(l->range, xid, &l->start);

    if (l->start.redo >= redo) /* the numbers were reset: there is nothing earlier to be found */
        l->start.state = l->range->first_state;
    return err;
}

int pfs_pg_xact_log(struct pfs_pg_wal_range *range, const struct pfs_pg_log_span *span,
                    pfs_pg_commit_cb *cb, void *ctx)
{
    struct log l = {.range = range, .span = *span, .cb = cb, .ctx = ctx};
    int err;

    l.span.since = pfs_max64(span->since, range->first);
    if (l.span.since >= pfs_min64(span->until, range->end))
        return 0;
    if (span->since || !span->since_ns)
        err = begin_at_lsn(&l);
    else if (!(err = pfs_pg_wal_range_before_time(range, span->since_ns, &l.start)))
        err = read_names(&l);
    for (unsigned n = 0; !err; n++) {
        l.newest_xid = l.start.next_xid;
        l.too_old_xid = 0;
        l.skipping_xid = 0;
        l.undos.n = 0;
        l.needs_older_names = false;
        err = pfs_pg_wal_range_walk(range, l.start.redo, span->until, see_record, &l);
        pfs_pg_tally_release(&l.tally);
        if (l.needs_older_names && n > 0)
            err = pfs_fail(PFS_ERANGE, "the names of tables at %s can't be found out",
                           pfs_lsn_print(l.span.since).s);
        else if (l.needs_older_names)
            err = begin_at_lsn(&l);
        else if (l.too_old_xid)
            err = go_back(&l, n == 0);
        else
            break;
    }
    pfs_pg_names_destroy(l.names);
    free(l.commit.tables);
    free(l.commit.ddl);
    free(l.skipped.tables);
    free(l.undos.open);
    return l.result ? l.result : err == ENDED ? 0 : err;
}
