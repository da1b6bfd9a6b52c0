#include "pg/logical/source_reader.h"

#include <errno.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/backoff.h"
#include "base/cancel.h"
#include "base/clock.h"
#include "base/embed.h"
#include "pg/cluster/owner.h"
#include "pg/cluster/run_tool.h"
#include "pg/sql/dump_archive.h"

#define POLL_MS  10
#define GUARD_MS 2000 /* for its end, after that of the reader */

PFS_EMBED(scope_sql, "pg/logical/scope.sql");
PFS_EMBED(shapes_sql, "pg/logical/shapes.sql");
PFS_EMBED(ledger_sql, "pg/logical/ledger.sql");
PFS_EMBED(schema_compare_sql, "pg/logical/schema_compare.sql");
PFS_EMBED(table_parts_sql, "pg/logical/table_parts.sql");
PFS_EMBED(pfs_parts_sql, "pg/logical/parts.sql");
PFS_EMBED(pfs_dump_exclusions_sql, "pg/logical/dump_exclusions.sql");
PFS_EMBED(pfs_give_way_sql, "pg/logical/give_way.sql");
PFS_EMBED(lock_capacity_sql, "pg/logical/lock_capacity.sql");

enum { NEEDED, CAPACITY, ENOUGH }; /* the columns of lock_capacity.sql */

const char *const pfs_scope_sql = scope_sql;
const char *const pfs_table_parts_sql = table_parts_sql;
const char *const pfs_shapes_sql = shapes_sql;
const char *const pfs_ledger_sql = ledger_sql;
const char *const pfs_schema_compare_sql = schema_compare_sql;

int pfs_logical_prepare(const struct pfs_logical_scope *scope, struct pfs_pg_session *s)
{
    pfs_pg_sql_on_wait(s, scope->tick, scope->ctx);
    return pfs_pg_sql_runf(
        s,
        PFS_PG_TEXT_SETTINGS
        "set jit = off; set client_min_messages = error; set max_parallel_workers_per_gather = 0; "
        "set pagefs.follower_version = %d; "
        "set pagefs.follower = '%s'; set pagefs.superuser = E'%s'; "
        "set pagefs.excluded_schemas = E'%s'; set pagefs.excluded_extensions = E'%s'",
        atoi(scope->cluster->version), scope->name, pfs_escaped(scope->cluster->user, '\'').s,
        pfs_escaped(scope->excluded_schemas, '\'').s,
        pfs_escaped(scope->excluded_extensions, '\'').s);
}

/* --- the snapshot ----------------------------------------------------------------------------- */

static int start_guard(const struct pfs_logical_scope *scope, const char *reader,
                       struct pfs_pg_session **guard)
{
    int err = pfs_pg_sql_open(scope->cluster, scope->source, guard);

    if (!err)
        err = pfs_pg_sql_runf(*guard,
                              "set jit = off; set pagefs.reader = '%s'; set pagefs.wanted = ''; "
                              "set pagefs.patience = '%s'; do 'begin end'",
                              reader, scope->is_impatient ? "1 s" : "1 year");
    if (!err)
        pfs_pg_sql_send(*guard, pfs_give_way_sql);
    return err;
}

/* Someone may have ended the guard as a long query. */
static void watch_guard(void *reader)
{
    const struct pfs_source_reader *r = reader;

    if (!pfs_pg_sql_is_busy(r->guard)) {
        pfs_pg_sql_cancel(r->db.sql);
        (void)shutdown(pfs_pg_sql_socket(r->db.sql), SHUT_RDWR);
    }
    if (r->scope->tick)
        r->scope->tick(r->scope->ctx);
}

int pfs_source_reader_open(const struct pfs_logical_scope *scope, const char *snapshot,
                           struct pfs_source_reader *r)
{
    const struct pfs_path name = pfs_path("%s_reader_%08x", scope->name, (unsigned)pfs_random_id());
    struct pfs_logical_database *db = &r->db;
    int err;

    /* pg_dump would wait forever for a server that hangs. The user's own value overrides this. */
    db->conninfo = pfs_path("connect_timeout=30 %s application_name=%s", scope->source, name.s);
    err = pfs_pg_sql_open(scope->cluster, db->conninfo.s, &db->sql);
    if (!err)
        err = pfs_logical_prepare(scope, db->sql);
    if (!err)
        err = start_guard(scope, name.s, &r->guard);
    if (err)
        return err;
    r->scope = scope;
    pfs_pg_sql_on_wait(db->sql, watch_guard, r);
    err = pfs_pg_sql_runf(db->sql, "begin isolation level repeatable read, read only");
    if (!err && snapshot)
        err = pfs_pg_sql_runf(db->sql, "set transaction snapshot '%s'", snapshot);
    return err ? err
               : pfs_pg_sql(db->sql, "select pg_export_snapshot()", NULL, db->snapshot,
                            sizeof(db->snapshot));
}

static void ask_guard(struct pfs_source_reader *r)
{
    for (unsigned ms = 0; ms < GUARD_MS && pfs_pg_sql_is_busy(r->guard); ms += POLL_MS)
        (void)poll(NULL, 0, POLL_MS);
    if (!pfs_pg_sql_is_busy(r->guard))
        (void)!pfs_pg_sql(r->guard, "show pagefs.wanted", NULL, r->wanted, sizeof(r->wanted));
}

int pfs_source_reader_close(struct pfs_source_reader *r, int err)
{
    const struct pfs_error why = pfs_err_save();
    const bool was_ended =
        err == PFS_EIO && r->guard && pfs_pg_sql(r->db.sql, "rollback", NULL, NULL, 0);

    pfs_pg_sql_close(&r->db.sql);
    r->wanted[0] = '\0';
    if (was_ended)
        ask_guard(r);
    pfs_pg_sql_close(&r->guard); /* its statement ends with the reader */
    return was_ended ? pfs_fail(PFS_EAGAIN,
                                "it yielded to a statement on the source, or was disconnected")
                     : pfs_err_restore(err, &why);
}

/* --- the lock table --------------------------------------------------------------------------- */

/* All sessions share that table. While it is full, the application's statements fail, too. */
static int check_lock_capacity(struct pfs_pg_session *source)
{
    const int err = pfs_pg_sql_runf(source, "%s %s", pfs_scope_sql, lock_capacity_sql);

    if (err || pfs_pg_sql_number(source, NEEDED) <= pfs_pg_sql_number(source, CAPACITY))
        return err;
    return pfs_fail(PFS_ERANGE,
                    "reading the schema would lock %s tables and views at once, but the source's "
                    "lock table has room for %s: set max_locks_per_transaction = %s on the source, "
                    "and restart it",
                    pfs_pg_sql_value(source, 0, NEEDED), pfs_pg_sql_value(source, 0, CAPACITY),
                    pfs_pg_sql_value(source, 0, ENOUGH));
}

int pfs_logical_check_lock_capacity(const struct pfs_logical_scope *scope,
                                    struct pfs_pg_session *source)
{
    int err = pfs_logical_prepare(scope, source);

    if (!err)
        err = pfs_pg_sql_runf(source, "set pagefs.left_out = '{}'");
    return err ? err : check_lock_capacity(source);
}

static bool is_source(const struct pfs_logical_database *db)
{
    return *db->snapshot;
}

/* --- the schema ------------------------------------------------------------------------------- */

/* Add the rows of a query to a table, which may be in the same session. */
static int transfer(struct pfs_pg_session *from, const char *query, struct pfs_pg_session *to,
                    const char *table)
{
    if (from == to)
        return pfs_pg_sql_runf(to, "insert into %s %s %s", table, pfs_scope_sql, query);
    const int err = pfs_pg_sql_runf(from, "copy (%s %s) to stdout", pfs_scope_sql, query);

    return err ? err : pfs_pg_sql_copy(from, to, pfs_path("copy %s from stdin", table).s);
}

int pfs_logical_read_rows(const struct pfs_logical_database *from, const char *query,
                          struct pfs_pg_session *to, const char *table)
{
    const int err = pfs_pg_sql_runf(to, "truncate %s", table);

    return err ? err : transfer(from->sql, query, to, table);
}

int pfs_logical_read_tables(const struct pfs_logical_database *from, const char *whose,
                            struct pfs_pg_session *to)
{
    const struct pfs_path table = pfs_path("pg_temp.%s_tables", whose);
    int err = pfs_logical_read_rows(from, pfs_shapes_sql, to, table.s);

    if (!err && from->sql != to)
        err = transfer(from->sql,
                       "select oid, enumtypid::regtype, enumlabel, enumsortorder from pg_enum", to,
                       "pg_temp.their_labels");
    return err ? err : pfs_pg_sql_runf(to, "analyze %s (oid, name)", table.s);
}

/* pg_dump says little, so its messages fit into their pipe until it has ended. */
static int run_dump(const struct pfs_logical_scope *scope, const char *const *args, FILE *out)
{
    struct pfs_child child = {.args = args,
                              .dir = "/",
                              .in = PFS_CHILD_NULL,
                              .out = fileno(out),
                              .err = PFS_CHILD_CAPTURE,
                              .death_signal = SIGTERM,
                              .cancelable = true};
    int err = pfs_pg_owner_start(scope->cluster, "PGTZ=UTC", &child);

    for (unsigned ms = POLL_MS; !err && !pfs_child_has_ended(child.pid) && !pfs_is_canceled();
         ms += POLL_MS) {
        (void)poll(NULL, 0, POLL_MS);
        if (scope->tick && ms % 1000 == 0)
            scope->tick(scope->ctx);
    }
    if (err || (err = pfs_child_wait(&child)))
        return err;
    if (!(err = pfs_canceled()) && child.status != 0)
        err = pfs_fail(PFS_EIO, "%s", child.err_text);
    pfs_pg_tool_release("pg_dump", &child);
    rewind(out);
    return err;
}

/* transfer_parts() and dump_exclusions.sql find this setting in the session that they read. */
static int pass_on_left_out(struct pfs_pg_session *from, struct pfs_pg_session *to)
{
    const int err = pfs_pg_sql_runf(to, "table pg_temp.left_out_names");

    return err ? err
               : pfs_pg_sql_run(from, "select from set_config('pagefs.left_out', $1, false)", 1,
                                PFS_ARGS(pfs_pg_sql_value(to, 0, 0)));
}

static int dump(const struct pfs_logical_scope *scope, const struct pfs_logical_database *from,
                FILE *out)
{
    const struct pfs_path program = pfs_path("%s/pg_dump", scope->cluster->bindir);
    const char *const fixed[] = {
        program.s, "-wsFc",         "-Z0", "-ESQL_ASCII", "--no-publications", "--no-subscriptions",
        "-d",      from->conninfo.s};
    size_t n = sizeof(fixed) / sizeof(*fixed);
    const char **args;
    int err = pfs_pg_sql_runf(
        from->sql, "%s %s union all select '--snapshot=' || s from nullif('%s', '') s where s > ''",
        pfs_scope_sql, pfs_dump_exclusions_sql, from->snapshot);

    if (err)
        return err;
    if (!(args = calloc(n + (size_t)pfs_pg_sql_rows(from->sql) + 1, sizeof(*args))))
        return pfs_fail(PFS_ENOMEM, "out of memory");
    memcpy(args, fixed, sizeof(fixed));
    for (int i = 0; i < pfs_pg_sql_rows(from->sql); i++)
        args[n++] = pfs_pg_sql_value(from->sql, i, 0);
    err = run_dump(scope, args, out);
    free(args);
    return err;
}

static int insert_dumped(const struct pfs_pg_schema *schema, struct pfs_pg_session *to,
                         const char *table)
{
    char *rows = NULL;
    size_t len;
    FILE *f = open_memstream(&rows, &len);
    int err = 0;

    for (size_t i = 0; f && i < schema->n; i++) {
        const struct pfs_pg_object *o = &schema->objects[i];

        fprintf(f, "%s(%s", i ? "," : "", o->before_data ? "true" : "false");
        for (const char *const *text =
                 PFS_ARGS(o->kind, o->schema, o->name, o->create, o->drop, o->owner);
             *text; text++) {
            fputc(',', f);
            pfs_pg_put_value(f, *text);
        }
        fputc(')', f);
    }
    if (!f || fclose(f) != 0)
        err = pfs_fail(PFS_ENOMEM, "out of memory");
    else if (schema->n > 0)
        err = pfs_pg_sql_runf(
            to,
            "insert into %s select d.* from (values %s) v (is_early, kind, schema, tag, creation, "
            "removal, owner), "
            "pg_temp.dumped(kind, schema, tag, creation, removal, owner, is_early) d",
            table, rows);
    free(rows);
    return err;
}

static int transfer_parts(struct pfs_pg_session *from, struct pfs_pg_session *to, const char *table)
{
    static const char chosen[] =
        ", chosen as not materialized (select * from relations "
        "where not is_of_extension and (is_readable or relkind not in ('r', 'p')) "
        "and not (select current_setting('pagefs.left_out')::jsonb) ? name)";
    char *query;

    if (asprintf(&query, "%s\n%s%s", chosen, table_parts_sql, pfs_parts_sql) < 0)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    const int err = transfer(from, query, to, table);

    free(query);
    return err;
}

int pfs_logical_read_objects(const struct pfs_logical_scope *scope,
                             const struct pfs_logical_database *from, const char *whose,
                             struct pfs_pg_session *to)
{
    const struct pfs_path table = pfs_path("pg_temp.%s_objects", whose);
    const struct pfs_path columns =
        pfs_path("%s (stage, kind, name, rel, definition, creation, removal)", table.s);
    struct pfs_pg_schema schema = {0};
    FILE *archive = tmpfile();
    int err;

    if (!archive)
        return pfs_fail_errno(errno, "a temporary file");
    err = pass_on_left_out(from->sql, to);
    if (!err && is_source(from))
        err = check_lock_capacity(from->sql);
    if (!err && is_source(from)) /* for parts.sql, when our objects are read */
        err = pfs_pg_sql_runf(to, "set pagefs.source_version = %d", pfs_pg_sql_version(from->sql));
    if (!err)
        err = dump(scope, from, archive);
    if (!err)
        err = pfs_pg_schema_decode(archive, &schema);
    fclose(archive);
    if (!err)
        err = pfs_pg_sql_runf(to, "truncate %s", table.s);
    if (!err)
        err = insert_dumped(&schema, to, columns.s);
    pfs_pg_schema_release(&schema);
    if (!err)
        err = transfer_parts(from->sql, to, columns.s);
    return err ? err : pfs_pg_sql_runf(to, "analyze %s (stage, kind, name, place)", table.s);
}
