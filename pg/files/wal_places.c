#include "pg/files/wal_places.h"

#include <inttypes.h>
#include <string.h>

#include "base/bytes.h"
#include "base/clock.h"
#include "pg/files/pg_xact_record.h"

#define DONE 1 /* ends a walk */

#define CHECKPOINT_TIME_AT 64 /* in the data of its record: seconds since 1970 */
#define NAME_AT            8  /* in the data of a restore point */
#define NAME_BYTES         63
#define HEADERS_BYTES      40 /* of a page, at most */

struct walk {
    const struct pfs_target *target;
    struct pfs_pg_wal_place *out;
    uint32_t layout;
    pfs_lsn until;    /* no record from here on matters */
    pfs_lsn near_end; /* for a time: the end of the WAL in the state near it */
    pfs_lsn end;      /* of out->record */
    bool is_rolled_back;
    /* A primary may write a commit well after its time. A standby has what it had then. */
    bool looks_ahead;
    /* For a time: the first record after the last commit, and whether a database was made or
     * dropped since. */
    pfs_lsn open_lsn, open_end;
    bool has_database;
};

static int walk_from(struct pfs_pg_wal_history *w, pfs_lsn from, pfs_pg_record_cb *cb,
                     struct walk *walk)
{
    const int err = pfs_pg_wal_read(&w->wal, from, cb, walk);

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
    if (record->lsn >= walk->near_end &&
        (!walk->looks_ahead || is_later_checkpoint(record, walk->target->value)))
        return DONE;
    if (!walk->open_lsn) {
        walk->open_lsn = record->lsn;
        walk->open_end = record->end;
    }
    walk->has_database |= record->type >> 8 == PFS_PG_DATABASES;
    if (!xact.commits)
        return 0;
    if (xact.time_ns > walk->target->value)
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

static int find_time(struct pfs_pg_wal_history *w, struct walk *walk)
{
    const struct pfs_target *target = walk->target;
    bool is_primary;
    pfs_lsn from;
    int err;

    if ((err = end_in(w, w->life.history.first, &from, &is_primary)) ||
        (err = end_in(w, target->near, &walk->near_end, &walk->looks_ahead)) || !from)
        return err;
    err = walk_from(w, from, see_time, walk);
    /* DROP DATABASE removes its files before it commits, so leave out all that it has done. */
    if (walk->has_database && walk->out->out_lsn) {
        walk->out->out_lsn = walk->open_lsn;
        walk->out->out_end = walk->open_end;
    }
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
                        "yet to write the rest, CHECKPOINT makes it",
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
    walk->out->record = record->lsn;
    walk->end = record->end;
    return DONE;
}

/* A number of 32 bits stands for the transaction nearest to the newest. */
static uint64_t with_epoch(uint64_t xid, uint64_t next_xid)
{
    const int64_t near = (int64_t)next_xid + (int32_t)((uint32_t)xid - (uint32_t)next_xid);

    return xid >> 32 || near < 0 ? xid : (uint64_t)near;
}

/* The files tell between which two checkpoints a transaction has ended, however long it took. */
static int find_xid(struct pfs_pg_wal_history *w, struct walk *walk)
{
    const uint64_t asked = walk->target->value, xid = with_epoch(asked, w->last.next_xid);
    struct pfs_pg_cluster_state s = {0};
    pfs_lsn state = 0, from = w->last.control.redo;
    bool is_primary, was_over = false, was_written;
    int err;

    if (!w->last.next_xid)
        return pfs_fail(PFS_ERANGE, "transactions are found only in Postgres 12 and later");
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
    return find_around(w, walk);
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

/* Only the WAL knows the name. Read it backwards, from one checkpoint to the one before. */
static int find_name(struct pfs_pg_wal_history *w, struct walk *walk)
{
    pfs_lsn from = w->last.control.redo;
    int err = 0;

    if (strlen(walk->target->name) > NAME_BYTES)
        return pfs_fail(PFS_ERANGE, "the name of a restore point has at most %d bytes", NAME_BYTES);
    for (walk->until = PFS_LSN_MAX; !err && from < walk->until;) {
        err = walk_from(w, from, see_name, walk);
        if (!err && walk->out->record) {
            walk->until = walk->end;
            return find_around(w, walk);
        }
        walk->until = from;
        if (!err)
            err = redo_before(w, from, &from);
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

    *out = (struct pfs_pg_wal_place){0};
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
