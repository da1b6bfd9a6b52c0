/* Reads changes from the source's logical replication slot. One stream stays open, and what has to
 * be read again comes from a local buffer, the spool (change_spool.h).
 *
 * A stream begins at the slot's confirmed position, which may be before the last commit that was
 * applied. It must then contain that very commit: otherwise the source has gone back in time, and
 * has written other WAL since. */
#include <assert.h>
#include <poll.h>
#include <string.h>
#include <sys/socket.h>

#include "base/bytes.h"
#include "base/clock.h"
#include "base/json_fields.h"
#include "fs/postgres/timeline_history.h"
#include "pg/logical/subscriber_impl.h"
#include "pg/sql/sql_states.h"

#define START_TRIES   100 /* while the previous sender ends */
#define RETRY_MS      100
#define KEEP_ALIVE_MS 1000
#define UNREAD_MS     300000 /* after which the agent must be able to see that its slot is idle */

/* The columns of the slot's query. */
enum { INSERTED, IS_SLOT_USABLE, CONFIRMED, HAS_PGOUTPUT, TIMELINE };

/* --- the slot --------------------------------------------------------------------------------- */

static int connect_sender(const struct pfs_subscriber *s, struct pfs_pg_session **out)
{
    return pfs_pg_sql_open(s->scope->cluster,
                           pfs_path("%s replication=database", s->scope->source).s, out);
}

/* A server that refuses to tell leaves the fork unknown. */
static int ask_fork(const struct pfs_subscriber *s, struct pfs_slot_facts *slot)
{
    struct pfs_pg_session *sender;
    int err = connect_sender(s, &sender);

    if (err)
        return err;
    err = pfs_pg_sql_runf(sender, "TIMELINE_HISTORY %u", slot->timeline);
    if (!err)
        slot->fork = pfs_timeline_find_fork(pfs_pg_sql_value(sender, 0, 1), s->stored.timeline).lsn;
    else if (err == PFS_EIO && *pfs_pg_sql_state(sender))
        err = 0;
    pfs_pg_sql_close(&sender);
    return err;
}

/* This also makes that commit durable. */
static int ask_applied(struct pfs_subscriber *s)
{
    const int err =
        pfs_pg_sql_run(s->local.sql, "select pg_replication_origin_progress($1, true) - '0/0'", 1,
                       &s->scope->name);

    s->applied = pfs_pg_sql_number(s->local.sql, 0);
    return err;
}

int pfs_change_stream_locate(struct pfs_subscriber *s)
{
    int err = ask_applied(s);

    if (!err)
        err = pfs_pg_sql_run(
            s->source,
            "select pg_current_wal_insert_lsn() - '0/0', wal_status <> 'lost', "
            "confirmed_flush_lsn - '0/0', plugin = 'pgoutput', "
            "('x' || left(pg_walfile_name(pg_current_wal_flush_lsn()), 8))::bit(32)::int8 "
            "from (select) one left join pg_replication_slots on slot_name = $1",
            1, &s->scope->name);
    if (err)
        return err;
    struct pfs_slot_facts slot = {.inserted = pfs_pg_sql_number(s->source, INSERTED),
                                  .is_usable = pfs_pg_sql_is_true(s->source, IS_SLOT_USABLE),
                                  .confirmed = pfs_pg_sql_number(s->source, CONFIRMED),
                                  .timeline = (uint32_t)pfs_pg_sql_number(s->source, TIMELINE)};
    const bool has_new_timeline = slot.timeline != s->stored.timeline;

    s->has_publication = pfs_pg_sql_is_true(s->source, HAS_PGOUTPUT);
    if (has_new_timeline && slot.is_usable && s->stored.confirmed)
        err = ask_fork(s, &slot);
    if (err || (err = pfs_slot_position_check(&s->stored, s->applied, &slot)))
        return err;
    s->stream.confirmed = slot.confirmed;
    if (!has_new_timeline)
        return 0;
    s->stored.timeline = slot.timeline;
    s->stored.confirmed = slot.confirmed;
    return pfs_slot_position_store(s->scope->cluster, &s->stored);
}

/* --- opening and closing ---------------------------------------------------------------------- */

static void set_place(struct pfs_stream_place *place, struct pfs_stream_place to)
{
    json_incref(to.relations);
    json_decref(place->relations);
    *place = to;
}

static void note_boundary(struct pfs_change_stream *stream)
{
    set_place(&stream->boundary, (struct pfs_stream_place){stream->spool.next, stream->position,
                                                           stream->change.relations});
}

/* Go on from the place that is kept. */
static void begin_reading(struct pfs_subscriber *s)
{
    struct pfs_change_stream *stream = &s->stream;

    json_decref(stream->change.relations);
    stream->change.relations = json_incref(stream->kept.relations);
    stream->position = stream->kept.position;
    stream->repeats = stream->position < s->applied ? s->applied : 0;
    stream->is_held = stream->in_transaction = false;
    note_boundary(stream);
}

static int start(const struct pfs_subscriber *s)
{
    const char *name = s->scope->name;
    const struct pfs_path options =
        s->has_publication ? pfs_path("proto_version '1', publication_names '%s'", name)
                           : pfs_path("\"include-timestamp\" 'on'");

    return pfs_pg_sql_runf(s->stream.sql, "START_REPLICATION SLOT %s LOGICAL 0/0 (%s)", name,
                           options.s);
}

static int open_stream(struct pfs_subscriber *s)
{
    struct pfs_change_stream *stream = &s->stream;
    int err = pfs_change_stream_locate(s);

    if (err || (err = connect_sender(s, &stream->sql)) ||
        (err = pfs_logical_prepare(s->given, stream->sql)))
        return err;
    err = start(s);
    for (int tries = 1;
         tries < START_TRIES && PFS_PG_FAILED_WITH(stream->sql, err, PFS_SQL_OBJECT_IN_USE);
         tries++) {
        (void)poll(NULL, 0, RETRY_MS);
        err = start(s);
    }
    if (err || (err = pfs_change_stream_locate(s))) /* now no other sender can move the slot */
        return err;
    stream->kept = (struct pfs_stream_place){stream->spool.end, stream->confirmed, NULL};
    stream->has_started = true;
    begin_reading(s);
    return 0;
}

void pfs_change_stream_close(struct pfs_change_stream *stream)
{
    pfs_pg_sql_close(&stream->sql);
    pfs_pg_change_release(&stream->change);
    set_place(&stream->boundary, (struct pfs_stream_place){0});
    set_place(&stream->kept, (struct pfs_stream_place){0});
    pfs_change_spool_clear(&stream->spool);
    stream->has_started = stream->is_being_read = false;
    stream->is_held = stream->in_transaction = false;
}

static bool has_hung_up(const struct pfs_pg_session *sql)
{
    return poll(&(struct pollfd){.fd = pfs_pg_sql_socket(sql), .events = POLLRDHUP}, 1, 0) > 0;
}

int pfs_change_stream_resume(struct pfs_subscriber *s)
{
    struct pfs_change_stream *stream = &s->stream;

    assert(!stream->in_transaction || stream->is_held);
    if (stream->sql && has_hung_up(stream->sql))
        pfs_change_stream_close(stream);
    const int err = stream->sql ? 0 : open_stream(s);

    stream->is_being_read = !err;
    if (err)
        pfs_change_stream_close(stream);
    return err;
}

void pfs_change_stream_pause(struct pfs_change_stream *stream)
{
    stream->is_being_read = false;
    stream->paused_ms = pfs_mono_ms();
}

/* --- what the sender is told ------------------------------------------------------------------ */

int pfs_change_stream_keep_alive(struct pfs_change_stream *stream)
{
    if (stream->sent == stream->confirmed && pfs_mono_ms() < stream->sent_ms + KEEP_ALIVE_MS)
        return 0;
    stream->sent = stream->confirmed;
    stream->sent_ms = pfs_mono_ms();
    return pfs_pg_sql_confirm(stream->sql, stream->confirmed);
}

/* The source's shutdown begins by ending our other session, and then waits for the sender. The
 * stream is only cut here, since the caller may be in the middle of a transaction. */
void pfs_change_stream_tend(struct pfs_subscriber *s)
{
    struct pfs_change_stream *stream = &s->stream;

    if (!stream->has_started)
        return;
    const struct pfs_error why = pfs_err_save();
    const bool is_unread = !stream->is_being_read && pfs_mono_ms() > stream->paused_ms + UNREAD_MS;

    if (is_unread || has_hung_up(s->source) || pfs_change_stream_keep_alive(stream))
        (void)shutdown(pfs_pg_sql_socket(stream->sql), SHUT_RDWR);
    pfs_err_restore(0, &why);
}

int pfs_change_stream_confirm(struct pfs_subscriber *s)
{
    struct pfs_change_stream *stream = &s->stream;

    assert(stream->kept.position == stream->position);
    if (stream->position == stream->confirmed)
        return pfs_change_stream_keep_alive(stream);
    s->stored.confirmed = stream->position;
    if (stream->commit == s->applied) {
        s->stored.commit = stream->commit;
        PFS_SET_TEXT(s->stored.commit_time, stream->commit_time);
    }
    const int err = pfs_slot_position_store(s->scope->cluster, &s->stored);

    if (err)
        return err;
    stream->confirmed = stream->position;
    return pfs_change_stream_keep_alive(stream);
}

/* --- reading ---------------------------------------------------------------------------------- */

void pfs_change_stream_trim(struct pfs_change_stream *stream)
{
    set_place(&stream->kept, stream->boundary);
    pfs_change_spool_trim(&stream->spool, stream->kept.offset);
}

int pfs_change_stream_rewind(struct pfs_subscriber *s)
{
    struct pfs_change_stream *stream = &s->stream;
    const int err = ask_applied(s);

    if (!err && pfs_change_spool_seek(&stream->spool, stream->kept.offset))
        begin_reading(s);
    else
        pfs_change_stream_close(stream);
    return err;
}

static int receive(struct pfs_change_stream *stream, bool waits, struct pfs_pg_wal_message *m)
{
    int got = pfs_change_spool_read(&stream->spool, m);

    if (got == 0 && (got = pfs_pg_sql_receive(stream->sql, waits, m)) > 0)
        pfs_change_spool_add(&stream->spool, m);
    return got;
}

/* A restored source that does the same work again has commits at the same positions. */
static int check_repeat(struct pfs_subscriber *s, pfs_lsn lsn, bool is_boundary)
{
    struct pfs_change_stream *stream = &s->stream;
    const bool commits = stream->change.kind == PFS_PG_CHANGE_COMMIT;

    if (commits && lsn == s->stored.commit &&
        strcmp(stream->change.time, s->stored.commit_time) != 0)
        return pfs_slot_refuse_rewound(lsn);
    if (commits && lsn == stream->repeats)
        stream->repeats = 0;
    else if (is_boundary && lsn >= stream->repeats)
        return pfs_slot_refuse_rewound(stream->repeats);
    stream->change.kind = PFS_PG_CHANGE_NONE;
    return 0;
}

/* Read one message. Returns 0 if there is none. A repeated change becomes PFS_PG_CHANGE_NONE. */
static int read_change(struct pfs_subscriber *s, bool waits)
{
    struct pfs_change_stream *stream = &s->stream;
    struct pfs_pg_change *c = &stream->change;
    struct pfs_pg_wal_message m;
    int err = receive(stream, waits, &m);

    if (err <= 0)
        return err;
    c->kind = PFS_PG_CHANGE_NONE;
    if (m.data && (err = s->has_publication ? pfs_pg_change_from_pgoutput(m.data, m.len_bytes, c)
                                            : pfs_pg_change_from_text(m.data, c)))
        return err;
    const bool commits = c->kind == PFS_PG_CHANGE_COMMIT;

    if (commits || c->kind == PFS_PG_CHANGE_BEGIN)
        stream->in_transaction = !commits;
    const bool is_boundary = commits || (!m.data && !stream->in_transaction);

    if (commits) {
        stream->commit = m.lsn;
        PFS_SET_TEXT(stream->commit_time, c->time);
    }
    if (stream->repeats && (err = check_repeat(s, m.lsn, is_boundary)))
        return err;
    if (is_boundary && !stream->repeats)
        stream->position = pfs_max64(stream->position, m.lsn);
    if (is_boundary)
        note_boundary(stream);
    stream->is_held = c->kind == PFS_PG_CHANGE_BEGIN;
    return 1;
}

int pfs_change_stream_next(struct pfs_subscriber *s, pfs_lsn until)
{
    struct pfs_change_stream *stream = &s->stream;
    /* Even at the end it is read, since keepalives would pile up. */
    const bool is_at_end = !stream->in_transaction && !stream->repeats && stream->position >= until;
    int err;

    assert(stream->is_being_read);
    if (!stream->is_held && (err = read_change(s, !is_at_end)) <= 0)
        return err ? err : is_at_end ? PFS_STREAM_AT_END : PFS_STREAM_IS_QUIET;
    if (stream->is_held &&
        !pfs_pg_snapshot_sees(pfs_subscriber_view(s, PFS_VIEW_SNAPSHOT), stream->change.xid))
        return PFS_STREAM_AT_END;
    assert(stream->position >= stream->confirmed);
    stream->is_held = false;
    return PFS_STREAM_HAS_CHANGE;
}

int pfs_change_stream_peek_time(struct pfs_subscriber *s, pfs_lsn until)
{
    struct pfs_change_stream *stream = &s->stream;
    int got, err;

    if (s->has_publication)
        return 0;
    err = pfs_change_stream_resume(s);
    while (!err && (got = pfs_change_stream_next(s, until)) != PFS_STREAM_AT_END) {
        if (got == PFS_STREAM_HAS_CHANGE && stream->change.kind == PFS_PG_CHANGE_COMMIT) {
            PFS_SET_TEXT(s->time, stream->change.time);
            break;
        }
        if (got == PFS_STREAM_HAS_CHANGE && !stream->in_transaction)
            pfs_change_stream_trim(stream); /* repeats and keepalives aren't needed again */
        err = got < 0 ? got : pfs_change_stream_keep_alive(stream);
    }
    pfs_change_stream_pause(stream);
    return err ? err : pfs_change_stream_rewind(s);
}
