#include "apps/mistakes/bisect_answer.h"

#include <stdlib.h>
#include <string.h>

#include "base/checksum.h"
#include "base/json.h"
#include "pg/history/side.h"

#define SHOWN_ROWS  10
#define SHOWN_BYTES 200 /* of a value */

static void take_error(const char *state, const char *message, struct pfs_bisect_answer *out)
{
    out->digest = pfs_hash(message, strlen(message), pfs_checksum(state, strlen(state)));
    json_object_clear(out->shown);
    pfs_json_set_text(out->shown, "error", message);
    pfs_json_set_text(out->shown, "sqlstate", state);
}

/* The classes of SQLSTATE for cardinality, data, schemas, names, and PL/pgSQL. */
static bool is_answer(const char *state)
{
    static const char *const classes[] = {"21", "22", "3F", "42", "P0"};

    for (size_t i = 0; i < sizeof(classes) / sizeof(*classes); i++)
        if (strncmp(state, classes[i], 2) == 0)
            return true;
    return false;
}

static json_t *shown_value(const char *value)
{
    size_t len = value ? strnlen(value, SHOWN_BYTES) : 0;

    if (!value)
        return json_null();
    while (len > SHOWN_BYTES - 4 && ((unsigned char)value[len] & 0xC0) == 0x80)
        len--; /* not within a character */
    return pfs_json_text(pfs_path("%.*s%s", (int)len, value, value[len] ? "..." : "").s);
}

/* shown: an array for its values, or NULL. */
static uint64_t take_row(const struct pfs_pg_session *s, json_t *shown)
{
    uint64_t digest = 0;

    for (int i = 0; i < pfs_pg_sql_columns(s); i++) {
        const char *value = pfs_pg_sql_nullable(s, 0, i);

        digest = pfs_hash(value ? value : "", value ? strlen(value) + 1 : 0, digest + 1);
        if (shown)
            json_array_append_new(shown, shown_value(value));
    }
    return digest;
}

/* The digests of the rows are added up, since their order may differ from one run to the next. */
static int run_query(struct pfs_pg_session *s, const char *sql, struct pfs_bisect_answer *out)
{
    json_t *values = json_array();
    uint64_t rows = 0;
    int err = pfs_pg_sql_stream(s, sql);

    while (!err && (err = pfs_pg_sql_next(s)) == 1) {
        json_t *row = rows++ < SHOWN_ROWS ? json_array() : NULL;

        out->digest += take_row(s, row) + 1;
        if (row)
            json_array_append_new(values, row);
        err = 0;
    }
    pfs_json_set_uint(out->shown, "rows", rows);
    json_object_set_new(out->shown, "values", values);
    if (!err && (err = pfs_pg_sql_run(s, "", 0, NULL))) /* a COPY would still be running */
        return pfs_context(err, "the query hasn't ended, as a SELECT would");
    if (err != PFS_EIO || !is_answer(pfs_pg_sql_state(s)))
        return err;
    take_error(pfs_pg_sql_state(s), pfs_err_message(), out);
    return 0;
}

/* The query is written in the terminal's encoding, whatever the database has. */
static int prepare(struct pfs_pg_session *s)
{
    const char *given = getenv("PGCLIENTENCODING"), *encoding = given && *given ? given : "UTF8";

    return pfs_pg_sql_run(s,
                          "select pg_catalog.set_config('default_transaction_read_only', 'on', "
                          "false), case pg_catalog.getdatabaseencoding() when 'SQL_ASCII' then '' "
                          "when 'MULE_INTERNAL' then '' "
                          "else pg_catalog.set_config('client_encoding', $1, false) end",
                          1, &encoding);
}

/* A connection has failed. That is an answer only if the server says, in another database, that
 * this one isn't there or is being dropped. */
static int take_missing_database(struct pfs_pg_side *side, const char *database, int err,
                                 struct pfs_bisect_answer *out)
{
    const struct pfs_path why = pfs_path("%s", pfs_err_message());
    struct pfs_pg_session *s = NULL;
    struct pfs_pg_server server;
    char found[8] = "";

    pfs_pg_server_read(side->cluster.data, &server);
    if (err != PFS_ECANCELED && pfs_pg_sql_open_local(&side->cluster, &server, &s) == 0)
        (void)!pfs_pg_sql(s,
                          "select count(*) from pg_catalog.pg_database "
                          "where datname = $1::name and datconnlimit <> -2",
                          database, found, sizeof(found));
    pfs_pg_sql_close(&s);
    if (strcmp(found, "0") != 0)
        return pfs_fail(err, "%s", why.s);
    take_error("3D000", pfs_path("database \"%s\" does not exist", database).s, out);
    return 0;
}

static int ask_side(struct pfs_pg_side *side, const struct pfs_bisect_question *q,
                    struct pfs_bisect_answer *out)
{
    int err = pfs_pg_side_connect(side, q->database, false);

    if (err)
        return take_missing_database(side, q->database, err, out);
    err = prepare(side->sql);
    return err ? err : run_query(side->sql, q->sql, out);
}

int pfs_bisect_ask(const struct pfs_bisect_question *q, const char *point,
                   struct pfs_bisect_answer *out)
{
    struct pfs_pg_side side = {0};
    int err = pfs_pg_sides_start(q->volume, &point, 1, q->options, &side);

    *out = (struct pfs_bisect_answer){.shown = json_object()};
    if (!err)
        err = ask_side(&side, q, out);
    err = pfs_pg_sides_end(&side, 1, err);
    if (!err)
        return 0;
    json_decref(out->shown);
    out->shown = NULL;
    return err == PFS_ECANCELED ? err : pfs_context(err, "there is no answer at %s", point);
}
