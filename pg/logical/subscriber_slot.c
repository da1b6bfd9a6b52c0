/* What a subscriber creates on its source: a slot; event triggers, if the user wants them; and a
 * publication, only if the source lacks the plugin test_decoding. */
#include <poll.h>
#include <stdlib.h>
#include <string.h>

#include "base/embed.h"
#include "base/notice.h"
#include "pg/logical/subscriber_impl.h"
#include "pg/sql/sql_states.h"

#define DROP_TRIES 100 /* while the slot's sender ends */
#define POLL_MS    100
#define FEW_LOCKS  "25" /* tables that one transaction adds to a publication, or takes out */

PFS_EMBED(pfs_source_tables_sql, "pg/logical/source_tables.sql");
PFS_EMBED(pfs_ddl_trigger_sql, "pg/logical/ddl_trigger.sql");

/* Run the statements that the last query has given, each row in a transaction of its own. It never
 * waits long for a lock, since the application's statements might queue up behind it. */
static int run_result(struct pfs_pg_session *source)
{
    json_t *rows = pfs_pg_sql_keep(source);
    int err = 0;

    for (size_t i = 0; !err && i < json_array_size(rows); i++)
        err = pfs_pg_sql_runf(
            source, "set local lock_timeout = '500ms'; set local client_min_messages = error; %s",
            pfs_pg_kept(rows, i, 0));
    json_decref(rows);
    return err;
}

int pfs_subscriber_drop_slot(struct pfs_pg_session *source, const char *name)
{
    int err, tries = 0;

    while ((err = pfs_pg_sql(
                source,
                "select pg_terminate_backend(active_pid), pg_drop_replication_slot(slot_name) from "
                "pg_replication_slots where slot_name = $1",
                name, NULL, 0)) &&
           PFS_PG_FAILED_WITH(source, err, PFS_SQL_OBJECT_IN_USE) && ++tries < DROP_TRIES)
        (void)poll(NULL, 0, POLL_MS);
    return err;
}

/* DROP PUBLICATION takes a lock for each of its tables, so most are taken out first. A table that
 * is busy, as during a VACUUM, or out of the role's reach, is left to the DROP. */
static int shrink_publication(struct pfs_pg_session *source, const char *name)
{
    int err = pfs_pg_sql_run(
        source,
        "select prrelid::regclass from pg_publication_rel "
        "join pg_publication p on p.oid = prpubid where pubname = $1 offset " FEW_LOCKS,
        1, &name);
    json_t *tables = pfs_pg_sql_keep(source);

    for (size_t i = 0; !err && i < json_array_size(tables); i++) {
        err = pfs_pg_sql_runf(
            source, "set local lock_timeout = '10ms'; alter publication %s drop table only %s",
            name, pfs_pg_kept(tables, i, 0));
        if (PFS_PG_FAILED_WITH(source, err, PFS_SQL_LOCK_NOT_AVAILABLE, PFS_SQL_UNDEFINED_TABLE,
                               PFS_SQL_INSUFFICIENT_PRIVILEGE))
            err = 0;
    }
    json_decref(tables);
    return err;
}

int pfs_subscriber_drop_publication(struct pfs_pg_session *source, const char *name)
{
    int err = shrink_publication(source, name);

    if (!err)
        err = pfs_pg_sql_run(
            source,
            "select format('drop publication %I', pubname) from pg_publication where pubname = $1",
            1, &name);
    return err ? err : run_result(source);
}

int pfs_subscriber_clean_source(struct pfs_pg_session *source, const char *name)
{
    int err = pfs_subscriber_drop_slot(source, name);

    if (!err)
        err = pfs_subscriber_drop_publication(source, name);
    if (!err)
        err = pfs_pg_sql_run(
            source,
            "select format('drop schema %I cascade', nspname) from pg_namespace where nspname = $1",
            1, &name);
    return err ? err : run_result(source);
}

int pfs_subscriber_add_triggers(struct pfs_pg_session *source, const char *name)
{
    int err = pfs_pg_sql_run(
        source, "select format($2, $1::text, $3::text || $4) where to_regnamespace($1) is null", 4,
        PFS_ARGS(name, pfs_ddl_trigger_sql, pfs_scope_sql, pfs_shapes_sql));

    if (!err)
        err = run_result(source);
    return err ? pfs_context(err, "--event-trigger needs a role that may create event triggers")
               : 0;
}

/* --- without test_decoding -------------------------------------------------------------------- */

int pfs_subscriber_update_publication(struct pfs_subscriber *s)
{
    int err = pfs_pg_sql_runf(
        s->source,
        "%s select string_agg(format('alter publication %s %%s table only %%s;', "
        "case when obstacle is null then 'add' else 'drop' end, name), '') from "
        "(select *, row_number() over (order by obstacle is null, oid) / " FEW_LOCKS " as batch "
        "from tables where (obstacle is null) <> (" PFS_IS_PUBLISHED ")) numbered "
        "group by batch order by batch",
        pfs_source_tables_sql, s->scope->name);

    if (!err)
        err = run_result(s->source);
    return PFS_PG_FAILED_WITH(s->source, err, PFS_SQL_LOCK_NOT_AVAILABLE) ? PFS_EAGAIN : err;
}

/* Whether the last statement has failed because the plugin is missing, broken or forbidden: by a
 * provider, or by the setting output_plugin_libraries. */
static bool lacks_plugin(const struct pfs_pg_session *source, int err)
{
    return PFS_PG_FAILED_WITH(source, err, PFS_SQL_UNDEFINED_FILE, PFS_SQL_INTERNAL_ERROR,
                              PFS_SQL_INSUFFICIENT_PRIVILEGE, PFS_SQL_FEATURE_NOT_SUPPORTED,
                              PFS_SQL_INVALID_PARAMETER_VALUE);
}

static int create_slot(const struct pfs_subscriber *s)
{
    static const char create[] = "select pg_create_logical_replication_slot($1, $2)";
    const char *name = s->scope->name;
    int err = pfs_pg_sql_run(s->source, create, 2, PFS_ARGS(name, "test_decoding"));

    if (!lacks_plugin(s->source, err))
        return err;
    err = pfs_consent_require(
        s->scope->consent, "publication",
        "the source can't load the plugin test_decoding, so it needs a publication. If a migration "
        "then drops a table's primary key, UPDATE and DELETE on that table FAIL until the follower "
        "has noticed: for seconds, or for as long as the follower is down. Allow the plugin there, "
        "or set REPLICA IDENTITY FULL before such a migration");
    if (err)
        return err;
    if ((err = pfs_pg_sql_runf(s->source, "create publication %s", name)))
        return pfs_context(
            err, "creating the publication, for which the role needs CREATE on the database");
    return pfs_pg_sql_run(s->source, create, 2, PFS_ARGS(name, "pgoutput"));
}

/* --- beginning -------------------------------------------------------------------------------- */

/* A commit from just before the slot may not be visible yet, and would then be in no copy
 * either. */
static int await_older_transactions(struct pfs_pg_session *source)
{
    int err = pfs_pg_sql_runf(source, "select txid_current()");
    const uint64_t xid = pfs_pg_sql_number(source, 0);

    while (!err &&
           !(err = pfs_pg_sql_runf(source, "select txid_snapshot_xmin(txid_current_snapshot())")) &&
           pfs_pg_sql_number(source, 0) < xid)
        (void)poll(NULL, 0, POLL_MS);
    return err;
}

/* Such a change of the origin isn't transactional, and may also go back. */
int pfs_subscriber_set_position(struct pfs_subscriber *s, pfs_lsn lsn)
{
    s->applied = lsn;
    s->stream.commit = 0;
    return pfs_pg_sql_run(s->local.sql, "select pg_replication_origin_advance($1, $2)", 2,
                          PFS_ARGS(s->scope->name, pfs_lsn_print(lsn).s));
}

int pfs_subscriber_start_over(struct pfs_subscriber *s, uint64_t as_of_ns)
{
    int err = pfs_pg_sql_runf(s->local.sql, "call pg_temp.forget_source()");

    pfs_change_stream_close(&s->stream);
    s->stored = (struct pfs_slot_position){0};
    pfs_subscriber_set_time(s, as_of_ns + PFS_NS_PER_US);
    if (!err && !(err = pfs_subscriber_set_position(s, 0)))
        err = pfs_subscriber_publish_gaps(s);
    if (!err)
        err = pfs_subscriber_mark_missed(s);
    if (!err && !(err = pfs_subscriber_drop_slot(s->source, s->scope->name)))
        err = pfs_subscriber_drop_publication(s->source, s->scope->name);
    if (!err && !(err = create_slot(s)))
        err = await_older_transactions(s->source);
    if (!err && !(err = pfs_change_stream_locate(s)))
        err = pfs_subscriber_set_position(s, s->stream.confirmed);
    return err ? err
               : pfs_pg_sql_runf(s->local.sql, "select pg_temp.note(" PFS_LEDGER_STATE
                                               ", '{\"phase\": \"copying\"}')");
}
