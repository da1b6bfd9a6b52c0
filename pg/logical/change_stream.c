/* Reads the slot. The stream begins where the source says that it was confirmed, which may be
 * before the last commit that was applied. It must then contain that very commit: otherwise the
 * source has gone back in time, and has written other WAL since. */
#include <assert.h>
#include <poll.h>
#include <string.h>

#include "base/bytes.h"
#include "base/clock.h"
#include "pg/cluster/sql_states.h"
#include "pg/logical/subscriber_impl.h"

#define START_TRIES   100 /* while the previous sender ends */
#define RETRY_MS      100
#define KEEP_ALIVE_MS 1000

enum { INSERTED, IS_SLOT_USABLE, CONFIRMED, HAS_PGOUTPUT }; /* the columns of the slot's query */

static int refuse_rewound(const struct pfs_subscriber *s)
{
    return pfs_fail(PFS_ECHANGED,
                    "the source has gone back in time: it no longer has the commit at %s, which "
                    "the follower has",
                    pfs_lsn_print(s->applied).s);
}

int pfs_change_stream_locate(struct pfs_subscriber *s)
{
    int err =
        pfs_pg_sql_run(s->local.sql, "select pg_replication_origin_progress($1, true) - '0/0'", 1,
                       &s->scope->name);

    if (!err)
        err = pfs_pg_sql_run(s->source,
                             "select pg_current_wal_insert_lsn() - '0/0', wal_status <> 'lost', "
                             "confirmed_flush_lsn - '0/0', plugin = 'pgoutput' "
                             "from (select) one left join pg_replication_slots on slot_name = $1",
                             1, &s->scope->name);
    if (err)
        return err;
    s->applied = pfs_pg_sql_number(s->local.sql, 0);
    if (pfs_pg_sql_number(s->source, INSERTED) < s->applied)
        return refuse_rewound(s);
    if (!pfs_pg_sql_is_true(s->source, IS_SLOT_USABLE))
        return pfs_fail(PFS_ESTALE, "its replication slot on the source is lost");
    s->stream.confirmed = pfs_pg_sql_number(s->source, CONFIRMED);
    s->has_publication = pfs_pg_sql_is_true(s->source, HAS_PGOUTPUT);
    return 0;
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
    int err = pfs_pg_sql_open(
        s->scope->cluster, pfs_path("%s replication=database", s->scope->source).s, &stream->sql);

    if (err || (err = pfs_logical_prepare(s->scope, stream->sql)))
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
    stream->position = stream->confirmed;
    stream->repeats = stream->confirmed < s->applied ? s->applied : 0;
    return 0;
}

void pfs_change_stream_close(struct pfs_change_stream *stream)
{
    pfs_pg_sql_close(&stream->sql);
    pfs_pg_change_release(&stream->change);
    stream->is_held = stream->in_transaction = false;
}

int pfs_change_stream_keep_alive(struct pfs_change_stream *stream)
{
    if (stream->sent == stream->confirmed && pfs_mono_ms() < stream->sent_ms + KEEP_ALIVE_MS)
        return 0;
    stream->sent = stream->confirmed;
    stream->sent_ms = pfs_mono_ms();
    return pfs_pg_sql_confirm(stream->sql, stream->confirmed);
}

/* Read one message. Returns 0 if there is none. A repeated change becomes PFS_PG_CHANGE_NONE. */
static int read_change(struct pfs_subscriber *s, bool waits)
{
    struct pfs_change_stream *stream = &s->stream;
    struct pfs_pg_change *c = &stream->change;
    struct pfs_pg_wal_message m;
    int err = pfs_pg_sql_receive(stream->sql, waits, &m);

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

    if (stream->repeats) {
        c->kind = PFS_PG_CHANGE_NONE;
        if (commits && m.lsn == stream->repeats)
            stream->repeats = 0;
        else if (is_boundary && m.lsn >= stream->repeats)
            return refuse_rewound(s);
    }
    if (is_boundary && !stream->repeats)
        stream->position = pfs_max64(stream->position, m.lsn);
    stream->is_held = c->kind == PFS_PG_CHANGE_BEGIN;
    return 1;
}

int pfs_change_stream_next(struct pfs_subscriber *s, pfs_lsn until)
{
    struct pfs_change_stream *stream = &s->stream;
    int err = stream->sql ? 0 : open_stream(s);

    if (err)
        return err;
    /* Even at the end it is read, since keepalives would pile up. */
    const bool is_at_end = !stream->in_transaction && !stream->repeats && stream->position >= until;

    if (!stream->is_held && (err = read_change(s, !is_at_end)) <= 0)
        return err ? err : is_at_end ? PFS_STREAM_AT_END : PFS_STREAM_IS_QUIET;
    if (stream->is_held &&
        !pfs_pg_snapshot_sees(pfs_subscriber_view(s, PFS_VIEW_SNAPSHOT), stream->change.xid))
        return PFS_STREAM_AT_END;
    assert(stream->position >= stream->confirmed);
    stream->is_held = false;
    return PFS_STREAM_HAS_CHANGE;
}
