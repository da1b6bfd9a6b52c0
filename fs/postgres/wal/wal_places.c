#include "fs/postgres/wal/wal_places.h"

#include <inttypes.h>
#include <string.h>

#include "base/bytes.h"
#include "base/clock.h"
#include "base/log.h"
#include "base/path.h"
#include "base/timetext.h"
#include "base/waiting.h"
#include "fs/postgres/wal/pg_xact_record.h"

#define DONE 1 /* ends a walk */

#define CHECKPOINT_TIME_AT 64 /* in the data of its record: seconds since 1970 */
#define NAME_AT            8  /* in the data of a restore point */
#define NAME_BYTES         63
#define LAYOUT_DROP_LIST   1300 /* from here on, dropping a database lists its tablespaces */
#define TELL_NS            (5 * PFS_NS_PER_S)
#define STRIDE_BYTES       (16 << 20) /* of a search backwards, where checkpoints are closer */
#define HEADERS_BYTES      40         /* of a page, at most */

struct walk {
    const struct pfs_target *target;
    struct pfs_pg_wal_place *out;
    uint32_t layout;
    pfs_lsn until;    /* no record from here on matters */
    pfs_lsn near_end; /* for a time: the end of the WAL in the state near it */
    pfs_lsn end;      /* of out->record */
    pfs_lsn reached;  /* for a time: the `next` of the last record that was read */
    bool is_rolled_back, is_forced;
    /* A primary may write a commit well after its time. A replica has what it had then. */
    bool scans_ahead;
    bool by_origin; /* only the commits of a publisher count, with its times */
    /* For a time: the first record after the last commit, and whether a database was made or
     * dropped since. */
    pfs_lsn open_lsn, open_end;
    bool has_database;
};

static int walk_from(struct pfs_pg_wal_history *w, pfs_lsn from, pfs_pg_record_cb *cb, void *ctx)
{
    const int err = pfs_pg_wal_read(&w->wal, from, cb, ctx);

    return err == DONE || err == PFS_ENOENT ? 0 : err;
}

static int leave_out(struct walk *walk, const struct pfs_pg_record *record)
{
    walk->out->out_lsn = record->lsn;
    walk->out->out_end = record->end;
    return DONE;
}

/* --- a time ----------------------------------------------------------------------------------- */

/* A commit takes its time just before it is inserted, so no earlier one follows a checkpoint that
 * began later. */
static bool is_later_checkpoint(const struct pfs_pg_record *record, uint64_t time_ns)
{
    uint64_t time_s = 0;

    if ((record->type == PFS_PG_CHECKPOINT_ONLINE || record->type == PFS_PG_CHECKPOINT_SHUTDOWN) &&
        record->data_bytes >= CHECKPOINT_TIME_AT + sizeof(time_s))
        memcpy(&time_s, record->data + CHECKPOINT_TIME_AT, sizeof(time_s));
    return time_s > time_ns / PFS_NS_PER_S + 1;
}

static int see_time(void *ctx, const struct pfs_pg_record *record)
{
    struct walk *walk = ctx;
    struct pfs_pg_xact xact = {0};
    const int err =
        pfs_pg_xact_is_end(record) ? pfs_pg_xact_decode(record, walk->layout, &xact) : 0;

    if (err)
        return err;
    walk->reached = record->next;
    if (record->lsn >= walk->near_end &&
        (!walk->scans_ahead || is_later_checkpoint(record, walk->target->value)))
        return DONE;
    if (!walk->open_lsn) {
        walk->open_lsn = record->lsn;
        walk->open_end = record->end;
    }
    walk->has_database |= record->type >> 8 == PFS_PG_DATABASES;
    if (!xact.commits || (walk->by_origin && !xact.origin_ns))
        return 0;
    if ((walk->by_origin ? xact.origin_ns : xact.time_ns) > walk->target->value)
        return leave_out(walk, record);
    walk->out->in_end = record->end;
    walk->open_lsn = 0;
    walk->has_database = false;
    return 0;
}

/* Where the WAL of a state ends; 0 if the cluster isn't there. *is_primary: a server is making its
 * own WAL. */
static int end_in(struct pfs_pg_wal_history *w, pfs_lsn state, pfs_lsn *end, bool *is_primary)
{
    struct pfs_pg_cluster_state s;
    int err = pfs_pg_cluster_state_open(&w->life, state, &s);

    *end = 0;
    *is_primary = s.exists && s.runs && s.control.state == PFS_PG_IN_PRODUCTION;
    if (!err && s.exists)
        err = pfs_pg_wal_end(&s.wal, s.control.redo, end);
    pfs_pg_cluster_state_close(&s);
    return err;
}

static int walk_to_time(struct pfs_pg_wal_history *w, pfs_lsn from, struct walk *walk)
{
    int err;

    walk->reached = from;
    err = walk_from(w, from, see_time, walk);
    if (!err && !walk->out->out_lsn && walk->reached < walk->near_end)
        return pfs_fail(PFS_ECORRUPT, "its WAL is damaged near %s", pfs_lsn_print(walk->reached).s);
    /* DROP DATABASE removes its files before it commits, so leave out all that it has done. */
    if (walk->has_database && walk->out->out_lsn) {
        walk->out->out_lsn = walk->open_lsn;
        walk->out->out_end = walk->open_end;
    }
    return err;
}

static int find_time(struct pfs_pg_wal_history *w, struct walk *walk)
{
    bool is_primary;
    pfs_lsn from;
    int err;

    if ((err = end_in(w, w->life.history.first, &from, &is_primary)) ||
        (err = end_in(w, walk->target->near, &walk->near_end, &walk->scans_ahead)) || !from)
        return err;
    return walk_to_time(w, from, walk);
}

static int has_later_checkpoint(struct pfs_pg_cluster_state *s, uint64_t time_ns, bool *has)
{
    *has = !s->control.checkpoint_s || s->control.checkpoint_s + 1 >= time_ns / PFS_NS_PER_S;
    return 0;
}

/* As with recovery_target_time, the place is before the first commit with a later time. */
int pfs_pg_wal_place_at_source(struct pfs_pg_wal_history *w, const struct pfs_target *target,
                               bool is_logical, struct pfs_pg_wal_place *out)
{
    struct walk walk = {target, out, w->last.control.layout, .by_origin = is_logical};
    struct pfs_pg_cluster_state older = {0};
    const struct pfs_pg_cluster_state *start = &w->last;
    pfs_lsn state;
    int err = pfs_pg_wal_history_first(w, has_later_checkpoint, target->value, &state);

    *out = (struct pfs_pg_wal_place){0};
    if (!err && state) {
        err = pfs_pg_wal_history_before(w, state, &older);
        start = &older;
    }
    if (!err)
        err = pfs_pg_wal_end(&w->last.wal, w->last.control.redo, &walk.near_end);
    if (!err)
        err = walk_to_time(w, start->control.redo, &walk);
    /* Unless the walk is known to have begun before that time, it may have missed the place. */
    if (!err && !out->in_end && start->control.checkpoint_s >= target->value / PFS_NS_PER_S)
        err = pfs_fail(PFS_ERANGE, "its history of the source begins at %s",
                       pfs_time_print((start->control.checkpoint_s + 1) * PFS_NS_PER_S).s);
    pfs_pg_cluster_state_close(&older);
    return err;
}

/* --- an LSN ----------------------------------------------------------------------------------- */

static int see_lsn(void *ctx, const struct pfs_pg_record *record)
{
    struct walk *walk = ctx;

    if (record->end > walk->until)
        return leave_out(walk, record);
    walk->out->in_end = record->end;
    return 0;
}

/* The last place before lsn at which a recovery has ever had to begin; or lsn, if there is none. */
static int redo_before(struct pfs_pg_wal_history *w, pfs_lsn lsn, pfs_lsn *out)
{
    struct pfs_pg_cluster_state s = {0};
    pfs_lsn state;
    int err = pfs_pg_wal_history_first(w, pfs_pg_wal_history_is_past, lsn, &state);

    if (!err && state)
        err = pfs_pg_wal_history_before(w, state, &s);
    *out = pfs_min64(state ? s.control.redo : w->last.control.redo, lsn);
    pfs_pg_cluster_state_close(&s);
    return err;
}

/* Find the records around walk->until. The one before it may begin any number of pages earlier. */
static int find_around(struct pfs_pg_wal_history *w, struct walk *walk)
{
    pfs_lsn from = walk->until, floor = from;
    int err = 0;

    while (!err && from && !walk->out->in_end) {
        if (from == floor && ((err = redo_before(w, from, &floor)) || from == floor))
            break;
        err = pfs_pg_wal_seek(&w->wal, floor, from, &from);
        if (!err && from)
            err = walk_from(w, from, see_lsn, walk);
    }
    if (!err && !walk->out->in_end)
        return pfs_fail(PFS_ERANGE, "Postgres' LSN %s " PFS_PG_TOO_OLD,
                        pfs_lsn_print(walk->until).s);
    return err;
}

static int find_lsn(struct pfs_pg_wal_history *w, struct walk *walk)
{
    const pfs_lsn lsn = walk->target->value;
    pfs_lsn end;
    int err = pfs_pg_wal_end(&w->last.wal, w->last.control.redo, &end);

    if (err)
        return err;
    /* Where a record ends with its page, Postgres inserts the next one behind the header. */
    if (lsn > end + (end % w->wal.shape.page_bytes ? 0 : HEADERS_BYTES))
        return pfs_fail(PFS_ERANGE,
                        "it has no Postgres WAL up to %s: its pg_wal ends at %s. If the server has "
                        "yet to write the rest, CHECKPOINT forces that",
                        pfs_lsn_print(lsn).s, pfs_lsn_print(end).s);
    walk->until = pfs_min64(lsn, end);
    return find_around(w, walk);
}

/* --- a transaction ---------------------------------------------------------------------------- */

static int see_xid(void *ctx, const struct pfs_pg_record *record)
{
    struct walk *walk = ctx;
    struct pfs_pg_xact xact;
    int err;

    if (record->lsn >= walk->until)
        return DONE;
    if (!pfs_pg_xact_is_end(record))
        return 0;
    err = pfs_pg_xact_decode(record, walk->layout, &xact);
    if (err || !pfs_pg_xact_has(&xact, (uint32_t)walk->target->value))
        return err;
    walk->is_rolled_back = !xact.commits;
    walk->is_forced = xact.is_forced;
    walk->out->record = record->lsn;
    walk->end = record->end;
    return DONE;
}

/* DROP DATABASE marks the database as invalid, forgets its buffers and removes its files, all
 * before it commits. The mark may come before the transaction has a number. */
struct drop {
    uint32_t xid, layout;
    pfs_lsn commit;
    pfs_lsn first;       /* the transaction's first record */
    pfs_lsn mark;        /* the last one before that; 0: there is none, or it comes later */
    pfs_lsn last_commit; /* of another transaction */
    bool drops;
};

static bool drops_database(const struct pfs_pg_record *record, uint32_t layout)
{
    /* Since Postgres 15 there is a second kind for creating one, with two numbers as its data. */
    return record->type >> 8 == PFS_PG_DATABASES && (record->type & 0xFF) != 0 &&
           (layout < LAYOUT_DROP_LIST || record->data_bytes > 2 * sizeof(uint32_t));
}

static int see_drop(void *ctx, const struct pfs_pg_record *record)
{
    struct drop *d = ctx;
    const bool is_own = record->xid == d->xid;
    const bool is_mark = record->type == PFS_PG_HEAP_INPLACE && record->is_shared;
    struct pfs_pg_xact xact = {0};
    int err = 0;

    if (record->lsn >= d->commit)
        return DONE;
    if (is_own && !d->first)
        d->first = record->lsn;
    if (is_mark && is_own)
        d->mark = 0; /* that was another's: VACUUM changes the same rows in place */
    else if (is_mark && !record->xid && !d->first)
        d->mark = record->lsn;
    d->drops |= is_own && drops_database(record, d->layout);
    if (pfs_pg_xact_is_end(record))
        err = pfs_pg_xact_decode(record, d->layout, &xact);
    if (xact.commits)
        d->last_commit = record->lsn;
    return err;
}

static int has_begun(struct pfs_pg_cluster_state *s, uint64_t xid, bool *out)
{
    *out = s->next_xid > xid;
    return 0;
}

/* If the transaction drops a database, move walk->until to where that is still whole. */
static int spare_database(struct pfs_pg_wal_history *w, uint64_t xid, struct walk *walk)
{
    struct drop d = {.xid = (uint32_t)xid, .layout = walk->layout, .commit = walk->out->record};
    struct pfs_pg_cluster_state s = {0};
    pfs_lsn state, from;
    int err = pfs_pg_wal_history_first(w, has_begun, xid, &state);

    if (!err && state)
        err = pfs_pg_wal_history_before(w, state, &s);
    from = state ? s.control.redo : w->last.control.redo;
    pfs_pg_cluster_state_close(&s);
    if (err || (err = walk_from(w, from, see_drop, &d)) || !d.drops)
        return err;
    walk->until = d.mark ? d.mark : d.first;
    if (d.last_commit < walk->until)
        return 0;
    return pfs_fail(
        PFS_ERANGE,
        "transaction %" PRIu64
        " drops a database, whose files are removed before the commit, and others have committed "
        "in the meantime. The last point with that database, and without their commits, is @pg:%s",
        walk->target->value, pfs_lsn_print(walk->until).s);
}

/* The files tell between which two checkpoints a transaction has ended, however long it took. */
static int find_xid(struct pfs_pg_wal_history *w, struct walk *walk)
{
    const uint64_t asked = walk->target->value,
                   xid = pfs_pg_xid_with_epoch(asked, w->last.next_xid);
    struct pfs_pg_cluster_state s = {0};
    pfs_lsn state = 0, from = w->last.control.redo;
    bool is_primary, was_over = false, was_written;
    int err;

    if (!w->last.next_xid)
        return pfs_fail(PFS_ERANGE, "transactions are found only in Postgres 12 and later");
    if ((err = pfs_pg_cluster_state_check_xid(&w->last, asked)))
        return err;
    walk->until = xid > w->last.next_xid + INT32_MAX ? 0 : PFS_LSN_MAX;
    err = pfs_pg_wal_history_first(w, pfs_pg_cluster_state_has_ended, xid, &state);
    if (!err && state && !(err = end_in(w, state, &walk->until, &is_primary)) &&
        !(err = pfs_pg_wal_history_before(w, state, &s)))
        err = pfs_pg_cluster_state_has_ended(&s, xid, &was_over);
    from = state ? s.control.redo : from;
    was_written = !state || s.runs; /* and not copied here */
    pfs_pg_cluster_state_close(&s);
    if (!err && !was_over)
        err = walk_from(w, from, see_xid, walk);
    if (err)
        return err;
    if (was_over || (!was_written && !walk->out->record))
        return pfs_fail(PFS_ERANGE, "transaction %" PRIu64 " " PFS_PG_TOO_OLD, asked);
    if (walk->is_rolled_back || (state && !walk->out->record))
        return pfs_fail(PFS_ERANGE,
                        "transaction %" PRIu64 " was rolled back, or has changed nothing, so it "
                        "has no commit to go to",
                        asked);
    if (!walk->out->record)
        return pfs_fail(PFS_ERANGE,
                        "its WAL has no commit of transaction %" PRIu64 ": that hasn't begun, is "
                        "still running or prepared, was ended by a crash, or isn't written yet. "
                        "Ask Postgres: SELECT pg_xact_status('%" PRIu64 "')",
                        asked, xid);
    walk->until = walk->target->kind == PFS_TARGET_XID ? walk->end : walk->out->record;
    if (walk->target->kind == PFS_TARGET_BEFORE_XID && walk->is_forced)
        err = spare_database(w, xid, walk);
    return err ? err : find_around(w, walk);
}

/* --- a restore point -------------------------------------------------------------------------- */

static int see_name(void *ctx, const struct pfs_pg_record *record)
{
    struct walk *walk = ctx;
    const size_t len = strlen(walk->target->name) + 1;

    if (record->lsn >= walk->until)
        return DONE;
    if (record->type == PFS_PG_RESTORE_POINT && record->data_bytes >= NAME_AT + len &&
        memcmp(record->data + NAME_AT, walk->target->name, len) == 0) {
        walk->out->record = record->lsn;
        walk->end = record->end;
    }
    return 0;
}

/* Tell the user of this process, and every few seconds the log, how far the search has come. */
static void tell_progress(uint64_t began_ns, uint64_t *told_ns, pfs_lsn from, uint64_t read_bytes)
{
    const struct pfs_path what = pfs_path("the search for a restore point, which has read %" PRIu64
                                          " MiB of WAL, back to %s",
                                          read_bytes >> 20, pfs_lsn_print(from).s);

    pfs_waiting_for(began_ns, 0, "%s", what.s);
    if (pfs_mono_ns() - *told_ns < TELL_NS)
        return;
    *told_ns = pfs_mono_ns();
    pfs_log_info("volume", "a request waits for %s", what.s);
}

/* Search the WAL before walk->until, from a checkpoint that is more than `stride` bytes earlier.
 * *from is that place; it is walk->until if there is none, or if a stride leads to WAL that can't
 * be read: a shorter one may do. */
static int search_before(struct pfs_pg_wal_history *w, struct walk *walk, uint64_t stride,
                         pfs_lsn *from)
{
    const pfs_lsn lsn = walk->until - pfs_min64(stride, walk->until - 1);
    int err = redo_before(w, lsn, from);

    if (!err && *from < lsn)
        err = pfs_pg_wal_read(&w->wal, *from, see_name, walk);
    if (err == DONE || err == PFS_ECANCELED || !stride)
        return err == DONE || err == PFS_ENOENT ? 0 : err;
    *from = walk->until;
    walk->out->record = 0;
    return 0;
}

/* Only the WAL knows the name. Read it backwards, from one checkpoint to an earlier one. Finding
 * that takes a search of the history, and a server that is kept warm makes thousands. */
static int find_name(struct pfs_pg_wal_history *w, struct walk *walk)
{
    const uint64_t began_ns = pfs_mono_ns();
    uint64_t told_ns = began_ns, stride = STRIDE_BYTES;
    pfs_lsn from = w->last.control.redo;
    int err;

    if (strlen(walk->target->name) > NAME_BYTES)
        return pfs_fail(PFS_ERANGE, "the name of a restore point can have at most %d bytes",
                        NAME_BYTES);
    walk->until = PFS_LSN_MAX;
    err = walk_from(w, from, see_name, walk);
    while (!err && !walk->out->record && (from < walk->until || stride)) {
        tell_progress(began_ns, &told_ns, from, w->last.control.redo - from);
        if (from == walk->until)
            stride = stride > w->wal.shape.page_bytes ? stride / 16 : 0;
        walk->until = from;
        err = search_before(w, walk, stride, &from);
    }
    pfs_waiting_over();
    if (!err && walk->out->record) {
        walk->until = walk->end;
        return find_around(w, walk);
    }
    return err ? err
               : pfs_fail(PFS_ERANGE,
                          "its WAL has no restore point '%s'. Postgres writes a new one only with "
                          "the next commit; CHECKPOINT makes it do so now",
                          walk->target->name);
}

int pfs_pg_wal_place_find(struct pfs_pg_wal_history *w, const struct pfs_target *target,
                          struct pfs_pg_wal_place *out)
{
    struct walk walk = {.target = target, .out = out, .layout = w->last.control.layout};
    /* An LSN needs only the framing of records, which their checksums confirm. */
    const int err =
        target->kind == PFS_TARGET_PG_LSN ? 0 : pfs_pg_cluster_state_check_version(&w->last);

    *out = (struct pfs_pg_wal_place){0};
    if (err) /* after PFS_ERANGE, the branch's other clusters are still asked */
        return err == PFS_ENOTSUP ? PFS_ERANGE : err;
    switch (target->kind) {
    case PFS_TARGET_TIME:
        return find_time(w, &walk);
    case PFS_TARGET_PG_LSN:
        return find_lsn(w, &walk);
    case PFS_TARGET_RESTORE_POINT:
        return find_name(w, &walk);
    default:
        return find_xid(w, &walk);
    }
}
