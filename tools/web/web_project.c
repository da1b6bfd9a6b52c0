#include "tools/web/web_project.h"

#include <string.h>

#include "apps/dev/address/dev_address.h"
#include "apps/dev/commands/cmd_dev.h"
#include "apps/dev/dev_space.h"
#include "base/cancel.h"
#include "base/json.h"
#include "pg/history/side.h"
#include "pg/sql/sql_bulk.h"

#define ROWS_MAX        1000
#define VALUE_MAX_BYTES 2000
#define TOTAL_MAX_BYTES (1 << 20)

/* --- the database ----------------------------------------------------------------------------- */

/* The page asks this again and again, so it neither creates nor wakes anything. */
static void describe(const struct dev_call *c, json_t *answer)
{
    const struct dev_project *p = &c->project;
    const struct pfs_dev_branch *branch = pfs_dev_branch_named(&p->catalog, c->target.branch.s);
    const struct pfs_dev_record *record = c->target.exists ? dev_record_of(p, branch) : NULL;

    pfs_json_set_text(answer, "name", c->target.name.s);
    pfs_json_set_text(answer, "branch", c->target.branch.s);
    pfs_json_set_uint(answer, "id", record ? branch->id : 0);
    pfs_json_set_text(answer, "origin", record ? record->origin : "");
    pfs_json_set_uint(answer, "disk_bytes", dev_disk_bytes(p));
}

static int answer_url(struct dev_call *c, json_t *answer)
{
    int err;

    c->json = true; /* so that nothing is printed */
    err = dev_call_print_url(c);
    if (err)
        return err;
    describe(c, answer);
    pfs_json_set_text(answer, "url", c->db.url.s);
    pfs_json_set_text(answer, "database", c->db.database.s);
    pfs_json_set_text(answer, "role", c->db.role.s);
    return 0;
}

/* --- queries ---------------------------------------------------------------------------------- */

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
static int run_query(struct pfs_pg_session *s, const char *sql, json_t *answer)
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
        return pfs_fail(PFS_EINVAL, "this isn't a query: use `pagefs dev psql` for it");
    return 0;
}

struct query {
    const char *sql, *database;
    json_t *answer;
};

static int query_at(const struct query *q, const struct dev_database *db,
                    const struct pfs_pg_cluster *cluster, const char *host, const char *port)
{
    struct pfs_pg_session *s;
    int err = pfs_pg_sql_open_as(cluster, host, port, db->role.s, db->password.s,
                                 *q->database ? q->database : db->database.s, &s);

    if (!err)
        err = run_query(s, q->sql, q->answer);
    pfs_pg_sql_close(&s);
    return err;
}

static int query_present(const struct dev_database *db, const struct query *q)
{
    const struct pfs_pg_server *server = &db->at.server;
    const char *host = *db->password.s ? DEV_HOST : server->sockets;

    return query_at(q, db, &db->at.cluster, host, pfs_path("%u", server->port).s);
}

static int query_past(const struct dev_call *c, const char *point, const struct query *q)
{
    const struct pfs_pg_options o = {
        .pgdata = "data", .bindir = c->db.at.cluster.bindir, .only_queried = true};
    struct pfs_pg_side side;
    int err = pfs_pg_sides_start(c->project.volume.s, &point, 1, &o, &side);

    if (!err)
        err = query_at(q, &c->db, &side.cluster, side.branch.own, PFS_PG_TEMP_PORT);
    return pfs_pg_sides_end(&side, 1, err);
}

static int answer_query(struct dev_call *c, const json_t *request, json_t *answer)
{
    const struct query q = {pfs_json_string(request, "sql"), pfs_json_string(request, "database"),
                            answer};
    const char *name = pfs_json_string(request, "name"), *when = pfs_json_string(request, "time");
    struct pfs_path point;
    int err = dev_call_start(c);

    if (!err && *name && strcmp(name, c->target.name.s) != 0)
        return pfs_fail(PFS_EBUSY, "git has switched to %s meanwhile: run it again",
                        c->target.name.s);
    if (!err && *when)
        err = dev_call_find_past(c, when + (*when == '@'), &point);
    if (!err && *when)
        err = dev_check_origin(&c->project, point.s);
    err = dev_project_close(&c->project, err); /* clients needn't wait */
    if (err)
        return err;
    pfs_cancel_on_signals();
    return *when ? query_past(c, point.s, &q) : query_present(&c->db, &q);
}

int web_project_answer(const json_t *request, json_t *answer)
{
    const char *op = pfs_json_string(request, "op");
    struct dev_call c = {0};
    int err = dev_project_find(&c.project);

    if (!err && !pfs_exists(c.project.mount.s, "branches")) /* a page mustn't undo `dev stop` */
        return pfs_fail(PFS_ENOENT, "the project is stopped: run `pagefs dev up`");
    if (!err)
        err = dev_project_enter(&c.project);
    if (!err)
        err = dev_target_find(&c.project, NULL, &c.target);
    if (!err && strcmp(op, "dev.query") == 0)
        err = answer_query(&c, request, answer);
    else if (!err && strcmp(op, "dev.url") == 0)
        err = answer_url(&c, answer);
    else if (!err)
        describe(&c, answer);
    return dev_project_close(&c.project, err);
}
