#include "tools/web/web_query.h"

#include <string.h>

#include "apps/cli/moment.h"
#include "base/cancel.h"
#include "base/json.h"
#include "pg/history/side.h"
#include "pg/sql/sql_bulk.h"

#define ROWS_MAX        1000
#define VALUE_MAX_BYTES 2000
#define TOTAL_MAX_BYTES (1 << 20)
#define READER          "pagefs_web_reader"

/* --- in any session --------------------------------------------------------------------------- */

/* A long value is cut between two characters. */
static json_t *encode_value(const char *value)
{
    int len = VALUE_MAX_BYTES;

    if (!value)
        return json_null();
    if (strlen(value) <= VALUE_MAX_BYTES)
        return pfs_json_text(value);
    while (len > 0 && (value[len] & 0xC0) == 0x80)
        len--;
    return pfs_json_text(pfs_path("%.*s…", len, value).s);
}

/* Adds its size to *bytes. */
static json_t *encode_row(const struct pfs_pg_session *s, size_t *bytes)
{
    json_t *row = json_array();

    for (int i = 0; i < pfs_pg_sql_columns(s); i++) {
        json_t *value = encode_value(pfs_pg_sql_nullable(s, 0, i));

        *bytes += json_string_length(value) + 1;
        json_array_append_new(row, value);
    }
    return row;
}

/* The user's text is a single statement, so it can't end this transaction and go on. After the
 * first query, Postgres doesn't let a transaction become writable. It is never committed. */
int web_query_run(struct pfs_pg_session *s, const char *sql, json_t *answer)
{
    json_t *columns = json_array(), *rows = json_array();
    size_t bytes = 0;
    int err =
        pfs_pg_sql_run(s, "begin read only; set local statement_timeout = '30s'; select", 0, NULL);

    json_object_set_new(answer, "columns", columns);
    json_object_set_new(answer, "rows", rows);
    if (!err)
        err = pfs_pg_sql_stream_single(s, sql);
    if (!err)
        err = pfs_pg_sql_next(s);
    for (int i = 0; err >= 0 && i < pfs_pg_sql_columns(s); i++)
        json_array_append_new(columns, pfs_json_text(pfs_pg_sql_column_name(s, i)));
    while (err == 1 && json_array_size(rows) < ROWS_MAX && bytes < TOTAL_MAX_BYTES) {
        json_array_append_new(rows, encode_row(s, &bytes));
        err = pfs_pg_sql_next(s);
    }
    if (err < 0)
        return err;
    pfs_json_set_bool(answer, "more", err == 1);
    if (json_array_size(columns) == 0 || !*pfs_pg_sql_column_name(s, 0)) /* as with COPY */
        return pfs_fail(PFS_EINVAL, "this isn't a query: use psql for it");
    return 0;
}

/* --- on a temporary copy ---------------------------------------------------------------------- */

/* Even a superuser's read-only query can read and write the host's files, so the query gets a role
 * that can only read tables. pg_read_all_data isn't used, since it covers the passwords' hashes.
 * The first statement keeps the application's event triggers from firing. */
static const char create_reader[] =
    "set session_replication_role = replica;"
    "create role " READER " login bypassrls;"
    "do $$ declare name text; begin"
    "  execute format('grant connect on database %I to " READER "', current_database());"
    "  for name in select nspname from pg_namespace"
    "              where nspname !~ '^pg_' and nspname <> 'information_schema' loop"
    "    execute format('grant usage on schema %1$I to " READER ";"
    "                    grant select on all tables in schema %1$I to " READER "', name);"
    "  end loop;"
    "end $$";

static int query_as_reader(struct pfs_pg_side *side, const json_t *request, json_t *answer)
{
    const char *database = pfs_json_string(request, "database");
    struct pfs_pg_session *s = NULL;
    int err = pfs_pg_side_connect(side, *database ? database : NULL, true);

    if (!err)
        err = pfs_pg_sql_run(side->sql, create_reader, 0, NULL);
    if (!err)
        err = pfs_pg_sql_open_as(&side->cluster, side->branch.own, PFS_PG_TEMP_PORT, READER, "",
                                 side->database, &s);
    if (!err)
        err = web_query_run(s, pfs_json_string(request, "sql"), answer);
    pfs_pg_sql_close(&s);
    return err;
}

int web_query_answer(const char *volume, const json_t *request, json_t *answer)
{
    const char *cluster = pfs_json_string(request, "cluster");
    const struct pfs_pg_options o = {.pgdata = *cluster ? cluster : NULL, .only_queried = true};
    struct pfs_pg_side side;
    struct pfs_path point;
    int err = cmd_point_to_read(volume, pfs_json_string(request, "point"), &point);

    if (err)
        return err;
    pfs_cancel_on_signals();
    err = pfs_pg_sides_start(volume, PFS_ARGS(point.s), 1, &o, &side);
    if (!err)
        err = query_as_reader(&side, request, answer);
    return pfs_pg_sides_end(&side, 1, err);
}
