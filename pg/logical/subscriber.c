/* A subscriber works in rounds. Each takes a snapshot of the source with a fingerprint of its
 * schema, and applies only the commits that are visible in that snapshot.
 *
 * Invariant: no commit is applied before the schema is known that the source had after it. */
#include <assert.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>

#include "base/bytes.h"
#include "base/clock.h"
#include "base/embed.h"
#include "base/json_fields.h"
#include "base/notice.h"
#include "base/timetext.h"
#include "pg/cluster/owner.h"
#include "pg/cluster/sql_states.h"
#include "pg/logical/subscriber_impl.h"
#include "pg/policy/follower_gaps.h"

/* A busy source is left alone for this many times as long as a look at it has taken. */
#define REST_FACTOR 30
#define REST_MAX_MS 5000
#define IDLE_MS     60000 /* between two looks at sequences, which can move without a commit */
#define RETRY_MS    1000

PFS_EMBED(pfs_fingerprint_sql, "pg/logical/fingerprint.sql");
PFS_EMBED(pfs_sequences_sql, "pg/logical/sequences.sql");

static void replace(json_t **j, json_t *with)
{
    json_decref(*j);
    *j = with;
}

int pfs_subscriber_reset(struct pfs_subscriber *s)
{
    replace(&s->layouts, json_object());
    replace(&s->statements, json_object());
    replace(&s->sequence_queries, NULL);
    return pfs_pg_sql_runf(s->local.sql, "rollback; discard temp; deallocate all; %s",
                           pfs_ledger_sql);
}

/* During a long statement here, the sender must neither time out nor delay the source's shutdown.
 * That begins by ending our other session, which is idle now. */
static void tend_stream(void *subscriber)
{
    struct pfs_subscriber *s = subscriber;
    struct pollfd other = {.fd = pfs_pg_sql_socket(s->source), .events = POLLRDHUP};

    if (s->stream.sql && (poll(&other, 1, 0) > 0 || pfs_change_stream_keep_alive(&s->stream)))
        (void)shutdown(pfs_pg_sql_socket(s->stream.sql), SHUT_RDWR);
    if (s->scope->tick)
        s->scope->tick(s->scope->ctx);
}

int pfs_subscriber_open(const struct pfs_logical_scope *scope, struct pfs_pg_session *source,
                        const char *dir, const char *port, struct pfs_subscriber **out)
{
    const struct pfs_pg_cluster *c = scope->cluster;
    struct pfs_subscriber *s = *out = calloc(1, sizeof(*s));
    int err;

    if (!s)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    s->scope = scope;
    s->source = source;
    s->passing_gaps = json_object();
    s->sequences = json_object();
    err =
        pfs_pg_sql_open_as(c, dir, port, c->user, NULL, pfs_pg_sql_database(source), &s->local.sql);
    if (!err)
        err = pfs_pg_conninfo_of(s->local.sql, NULL, &s->local.conninfo);
    if (!err && !(err = pfs_logical_prepare(scope, source)))
        err = pfs_logical_prepare(scope, s->local.sql);
    if (!err)
        err = pfs_pg_sql_runf(
            s->local.sql,
            "set session_replication_role = replica; set synchronous_commit = off; "
            "set check_function_bodies = off; set work_mem = '64MB'; set default_tablespace = ''; "
            "set log_min_error_statement = panic; set plan_cache_mode = force_generic_plan; "
            "select pg_replication_origin_create('%s') where pg_replication_origin_oid('%s') is "
            "null",
            scope->name, scope->name);
    if (err)
        return err;
    pfs_pg_sql_on_wait(s->local.sql, tend_stream, s);
    return pfs_subscriber_reset(s);
}

void pfs_subscriber_close(struct pfs_subscriber **subscriber)
{
    struct pfs_subscriber *s = *subscriber;

    if (!s)
        return;
    assert(!s->reader.db.sql);
    pfs_change_stream_close(&s->stream);
    pfs_pg_sql_close(&s->local.sql);
    json_decref(s->view);
    json_decref(s->layouts);
    json_decref(s->statements);
    json_decref(s->sequence_queries);
    json_decref(s->sequences);
    json_decref(s->passing_gaps);
    free(s);
    *subscriber = NULL;
}

/* --- stamps and gaps -------------------------------------------------------------------------- */

void pfs_subscriber_set_time(struct pfs_subscriber *s, uint64_t time_ns)
{
    PFS_SET_TEXT(s->time, pfs_time_print(time_ns).s);
}

int pfs_subscriber_stamp(struct pfs_subscriber *s, bool on)
{
    assert(*s->time);
    if (!on)
        return pfs_pg_sql_runf(s->local.sql, "select pg_replication_origin_session_reset()");
    return pfs_pg_sql_runf(s->local.sql,
                           "select pg_replication_origin_session_setup('%s'), "
                           "pg_replication_origin_xact_setup('%s', '%s')",
                           s->scope->name, pfs_lsn_print(s->applied).s, s->time);
}

int pfs_subscriber_mark(struct pfs_subscriber *s)
{
    int err = pfs_subscriber_stamp(s, true);

    if (!err)
        err = pfs_pg_sql_runf(s->local.sql, "begin; select txid_current(); commit; select "
                                            "pg_replication_origin_session_progress(true)");
    return err ? err : pfs_subscriber_stamp(s, false);
}

int pfs_subscriber_publish_gaps(struct pfs_subscriber *s)
{
    int err = pfs_subscriber_mark(s);

    json_object_clear(s->passing_gaps);
    if (!err)
        err = pfs_pg_sql_runf(s->local.sql, "table pg_temp.gaps");
    if (!err)
        err = pfs_pg_replace_as_owner(s->scope->cluster, PFS_PG_GAPS_FILE,
                                      pfs_pg_sql_value(s->local.sql, 0, 0));
    return err ? err : pfs_subscriber_mark(s);
}

int pfs_subscriber_add_gap(struct pfs_subscriber *s, const char *table, const char *why)
{
    const struct pfs_path line = pfs_path("r\t%.*s\t%s\n", (int)strcspn(table, "\t\n"), table, why);

    if (json_object_get(s->passing_gaps, line.s))
        return 0;
    json_object_set_new_nocheck(s->passing_gaps, line.s, json_true());
    return pfs_pg_append_as_owner(s->scope->cluster, PFS_PG_GAPS_FILE, line.s);
}

/* --- sequences -------------------------------------------------------------------------------- */

static int sync_some_sequences(struct pfs_subscriber *s, const char *query, bool always)
{
    const char *earlier = json_string_value(json_object_get(s->sequences, query)), *latest;
    int err = pfs_pg_sql_runf(s->source, "set local lock_timeout = '100ms'; %s", query);

    /* A migration has locked or dropped one of them. */
    if (PFS_PG_FAILED_WITH(s->source, err, PFS_SQL_LOCK_NOT_AVAILABLE, PFS_SQL_UNDEFINED_TABLE))
        return PFS_EAGAIN;
    latest = pfs_pg_sql_value(s->source, 0, 0);
    const bool has_moved = !earlier || strcmp(earlier, latest) != 0;

    if (err || !(has_moved || always))
        return err;
    s->sequences_have_moved |= has_moved;
    err = pfs_pg_sql_run(s->local.sql, "select pg_temp.set_sequences($1, $2)", 2,
                         PFS_ARGS(latest, earlier));
    json_object_set_new_nocheck(s->sequences, query, json_string_nocheck(latest));
    return err;
}

/* They are read after the view was taken, so they are beyond all that its commits have used. */
int pfs_subscriber_sync_sequences(struct pfs_subscriber *s)
{
    const bool always = s->sequences_have_moved;
    int err = 0;

    if (!s->sequence_queries) {
        if ((err = pfs_pg_sql_runf(s->source, "%s %s", pfs_scope_sql, pfs_sequences_sql)))
            return err;
        s->sequence_queries = pfs_pg_sql_keep(s->source);
        json_object_clear(s->sequences);
    }
    s->sequences_have_moved = false;
    for (size_t i = 0; !err && i < json_array_size(s->sequence_queries); i++)
        err = sync_some_sequences(s, pfs_pg_kept(s->sequence_queries, i, 0), always);
    if (err) /* the next attempt has to set them all, too */
        s->sequences_have_moved |= always;
    return err;
}

/* --- rounds ----------------------------------------------------------------------------------- */

int pfs_subscriber_look(struct pfs_subscriber *s, struct pfs_pg_session *source)
{
    const int err = pfs_pg_sql_run(source, pfs_fingerprint_sql, 1, &s->scope->name);

    replace(&s->view, err ? NULL : pfs_pg_sql_keep(source));
    return err;
}

const char *pfs_subscriber_view(const struct pfs_subscriber *s, enum pfs_view_field field)
{
    assert(s->view);
    return pfs_pg_kept(s->view, 0, field);
}

static int needs_sync(const struct pfs_subscriber *s, bool *needs)
{
    const int err = pfs_pg_sql_run(
        s->local.sql,
        "select state->>'phase' = 'lost', state ?| '{phase, in_window}' "
        "or (state->>'definitions', state->>'files') is distinct from ($1, $2) "
        "or (state->>'retry_at')::timestamptz + interval '15 min' <= now() "
        "or $3 and exists (select from pg_temp.to_copy where retry_at <= now()) "
        "from pg_temp.entry(" PFS_LEDGER_STATE ") state",
        3,
        PFS_ARGS(pfs_subscriber_view(s, PFS_VIEW_DEFINITIONS),
                 pfs_subscriber_view(s, PFS_VIEW_FILES), pfs_mono_ms() >= s->copy_ms ? "t" : "f"));

    *needs = pfs_pg_sql_is_true(s->local.sql, 1);
    if (!err && pfs_pg_sql_is_true(s->local.sql, 0))
        return pfs_fail(PFS_ESTALE, "its last copy wasn't completed");
    return err;
}

/* While no transaction ends on the source, its snapshot stays the same, and so does its schema. */
static int run_round(struct pfs_subscriber *s)
{
    const bool is_first = !s->view;
    bool is_idle, must_sync = false;
    int err = pfs_pg_sql_runf(s->source,
                              "select txid_current_snapshot(), pg_current_wal_flush_lsn() - '0/0'");
    const pfs_lsn flushed = pfs_pg_sql_number(s->source, PFS_VIEW_FLUSHED);
    const uint64_t began_ms = pfs_mono_ms();

    is_idle = s->view && strcmp(pfs_pg_sql_value(s->source, 0, PFS_VIEW_SNAPSHOT),
                                pfs_subscriber_view(s, PFS_VIEW_SNAPSHOT)) == 0;
    if (!err && !s->stream.sql)
        err = pfs_change_stream_locate(s);
    if (!err && !is_idle)
        err = pfs_subscriber_look(s, s->source);
    if (!err)
        err = needs_sync(s, &must_sync);
    if (err || must_sync)
        return err ? err : pfs_subscriber_sync(s);
    /* A crash may have come between a change of the ledger and that of the list. */
    if (is_first && (err = pfs_subscriber_publish_gaps(s)))
        return err;
    if (!is_idle || s->sequences_have_moved || began_ms > s->look_ms + IDLE_MS) {
        err = pfs_subscriber_sync_sequences(s);
        s->look_ms = began_ms + pfs_min64(REST_FACTOR * (pfs_mono_ms() - began_ms), REST_MAX_MS);
        if (!err)
            err = pfs_subscriber_mark(s);
    }
    if (!err)
        err = pfs_subscriber_apply(s, PFS_APPLY_PLAIN, flushed);
    s->has_met_ddl = err == PFS_APPLY_MET_DDL;
    if (s->has_met_ddl)
        return pfs_subscriber_sync(s);
    return err || !json_object_size(s->passing_gaps) ? err : pfs_subscriber_publish_gaps(s);
}

int pfs_subscriber_advance(struct pfs_subscriber *s, uint64_t as_of_ns, pfs_lsn *position)
{
    int err;

    *position = 0;
    if (pfs_mono_ms() < s->look_ms)
        return 0;
    pfs_subscriber_set_time(s, as_of_ns + PFS_NS_PER_US);
    if ((err = run_round(s))) {
        replace(&s->view, NULL);
        pfs_change_stream_close(
            &s->stream); /* an unread stream would delay the source's shutdown */
        return err;
    }
    *position = s->stream.confirmed;
    return 0;
}

int pfs_subscriber_fill(struct pfs_subscriber *s)
{
    s->is_filling = true;
    for (;;) {
        int err = pfs_subscriber_sync(s);

        if (!err)
            err = pfs_pg_sql_runf(s->local.sql, "select from pg_temp.to_copy");
        if (err == PFS_EAGAIN)
            pfs_notice("%s; the copy continues", pfs_err_message());
        else if (err || pfs_pg_sql_rows(s->local.sql) == 0)
            return err;
        (void)poll(NULL, 0, RETRY_MS);
    }
}
