/* Loads rows and builds indexes, as jobs of other sessions where that gives the same result.
 *
 * A table's rows are loaded as `pg_restore -j` does it, in one transaction with a TRUNCATE. They
 * then need no WAL, and can be frozen at once. Only a very large table's later rows are split into
 * several jobs, or the reader would have to wait for one session. */
#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/embed.h"
#include "pg/import/dump_load.h"
#include "pg/sql/sql_bulk.h"

#define PIECE_BYTES    (256 << 10) /* of rows; a table that has fewer isn't worth a job */
#define LATER_JOB_PART 16          /* of ahead_bytes, in each of a table's later jobs */

PFS_EMBED(pfs_independent_rows_sql, "pg/import/independent_rows.sql");

/* --- jobs ------------------------------------------------------------------------------------- */

/* If the table is empty, begin a transaction in which it counts as new. Returns 1 if the
 * transaction has begun, or 0. */
static int begin_as_new(struct pfs_pg_session *session, const char *table)
{
    struct pfs_path name;
    int err = pfs_pg_sql(session,
                         "select oid::pg_catalog.regclass from pg_catalog.pg_class "
                         "where oid = pg_catalog.to_regclass($1) and relkind = 'r' "
                         "and pg_catalog.has_table_privilege(oid, 'truncate')",
                         table, name.s, sizeof(name.s));

    if (err || !*name.s) /* if something is wrong, COPY will say so */
        return 0;
    /* Another job may have rows for the same table, so the lock comes before the check. */
    err = pfs_pg_sql_runf(session, "begin; lock table only %s", name.s);
    if (!err)
        err = pfs_pg_sql(session, "select pg_catalog.pg_relation_size($1) = 0", name.s, NULL, 0);
    if (err || !pfs_pg_sql_is_true(session, 0))
        return err ? err : pfs_pg_sql_runf(session, "commit");
    err = pfs_pg_sql_runf(session, "truncate only %s", name.s);
    return err ? err : 1;
}

/* Returns 1 if the load goes on without these rows. */
static int copy_rows(const struct pfs_load *l, struct pfs_pg_session *session,
                     const struct pfs_dump_job *job, const char *sql)
{
    struct pfs_buf rows;
    const int left_out = pfs_load_run(l, session, sql, job->title);
    int err = 0, more;

    if (left_out < 0)
        return left_out;
    while ((more = pfs_dump_jobs_take_rows(l->jobs, job, &rows)) == 1) {
        err = left_out ? 0 : pfs_pg_sql_put_rows(session, rows.data, rows.len, false);
        pfs_buf_release(&rows);
        if (err) /* the server reports a bad row only at the end, so the session has failed */
            return pfs_context(err, "%s", job->title);
    }
    if (more < 0 || left_out)
        return more < 0 ? more : 1;
    err = pfs_pg_sql_put_rows(session, NULL, 0, true);
    return err ? pfs_load_failed(l, session, err, job->title) : 0;
}

/* After a failure, COMMIT rolls back. */
static int copy_frozen(const struct pfs_load *l, struct pfs_pg_session *session,
                       const struct pfs_dump_job *job)
{
    char *sql;

    if (asprintf(&sql, "%s\n(freeze)", job->sql) < 0)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    const int err = copy_rows(l, session, job, sql);

    free(sql);
    return err < 0 ? err : pfs_pg_sql_runf(session, "commit");
}

static int run_job(void *load, unsigned worker, const struct pfs_dump_job *job)
{
    struct pfs_load *l = load;
    int err = l->workers[worker] ? 0 : pfs_load_open_session(l, &l->workers[worker]);
    struct pfs_pg_session *session = l->workers[worker];

    if (!err && *job->empty_table)
        err = begin_as_new(session, job->empty_table);
    if (err < 0)
        return pfs_context(err, "%s", job->title);
    if (err == 1)
        err = copy_frozen(l, session, job);
    else if (job->has_rows)
        err = copy_rows(l, session, job, job->sql);
    else
        err = pfs_load_run(l, session, job->sql, job->title);
    return err < 0 ? err : 0;
}

int pfs_load_await_jobs(struct pfs_load *l)
{
    const int err = l->pending == PFS_LOAD_NO_JOBS ? 0 : pfs_dump_jobs_await(l->jobs);

    if (!err)
        l->pending = PFS_LOAD_NO_JOBS;
    return err;
}

static int add_job(struct pfs_load *l, const struct pfs_dump_script *s, enum pfs_load_jobs kind,
                   const char *empty_table)
{
    const struct pfs_path title = pfs_load_title(l, s);
    const struct pfs_dump_job job = {pfs_dump_sql(s), title.s, empty_table,
                                     kind == PFS_LOAD_ROW_JOBS};
    const int err = l->jobs ? 0 : pfs_dump_jobs_create(l->ahead_bytes, run_job, l, &l->jobs);

    assert(l->pending == PFS_LOAD_NO_JOBS || l->pending == kind);
    if (err)
        return err;
    l->pending = kind;
    return pfs_dump_jobs_add(l->jobs, &job);
}

/* Run a query for a boolean in the main session. An aborted transaction there means "no". */
static int ask(struct pfs_load *l, const char *sql, unsigned n, const char *const *args, bool *out)
{
    const int err = pfs_pg_sql_run(l->session, sql, n, args);

    *out = !err && pfs_pg_sql_is_true(l->session, 0);
    return err == PFS_EIO && !strcmp(pfs_pg_sql_state(l->session), PFS_LOAD_STATE_ABORTED) ? 0
                                                                                           : err;
}

/* Other sessions see neither an open transaction nor temporary tables. */
static int is_shareable(struct pfs_load *l, bool *out)
{
    return ask(l, "select now() = statement_timestamp() and pg_my_temp_schema() = 0", 0, NULL, out);
}

int pfs_load_share_index(struct pfs_load *l, const struct pfs_dump_script *s, bool *is_shared)
{
    const int err = is_shareable(l, is_shared);

    return *is_shared ? add_job(l, s, PFS_LOAD_INDEX_JOBS, "") : err;
}

/* --- rows ------------------------------------------------------------------------------------- */

/* The text of the name in COPY TABLE (COLUMN, ...) FROM stdin, and the number of those columns. */
static struct pfs_path table_of(const struct pfs_dump_script *s, size_t *n_columns)
{
    const size_t last = pfs_dump_has(s, 2, ".") ? 3 : 1;
    const size_t from = s->tokens[1].at, to = s->tokens[last].at + s->tokens[last].len;

    *n_columns = pfs_dump_has(s, last + 1, "(") ? (s->n_tokens - last - 3) / 2 : SIZE_MAX;
    return pfs_path("%.*s", (int)(to - from), pfs_dump_sql(s) + from);
}

/* Whether the rows may be loaded at any time, in any order. Only in the default format is each line
 * a row. */
static int may_share_rows(struct pfs_load *l, const struct pfs_dump_script *s, bool *out)
{
    size_t n_columns;
    const struct pfs_path table = table_of(s, &n_columns);
    const struct pfs_path columns = pfs_path("%zu", n_columns);
    int err = 0;

    *out = pfs_dump_has(s, s->n_tokens - 1, "stdin");
    if (*out)
        err = is_shareable(l, out);
    return *out ? ask(l, pfs_independent_rows_sql, 2, PFS_ARGS(table.s, columns.s), out) : err;
}

/* Send the rows in the main session, beginning with those that were read already. */
static int send_rows(struct pfs_load *l, struct pfs_dump_script *s, struct pfs_buf *rows)
{
    int err = pfs_load_run(l, l->session, pfs_dump_sql(s), pfs_load_title(l, s).s);

    while (!err) {
        if ((err = pfs_pg_sql_put_rows(l->session, rows->data, rows->len, !s->has_rows)))
            return pfs_load_failed(l, l->session, err, pfs_load_title(l, s).s);
        if (!s->has_rows)
            break;
        pfs_load_show_progress(l, s);
        rows->len = 0;
        err = pfs_dump_rows(s, rows, PIECE_BYTES);
    }
    return err;
}

/* Likewise, as jobs. If the load goes on past a bad row, the table must get none of its rows, as
 * with psql, and so they are one job. */
static int share_rows(struct pfs_load *l, struct pfs_dump_script *s, struct pfs_buf *rows)
{
    uint64_t job_end = l->dump->im->keeps_going ? UINT64_MAX : s->read_bytes + l->ahead_bytes;
    size_t n_columns;
    int err = add_job(l, s, PFS_LOAD_ROW_JOBS, table_of(s, &n_columns).s);

    while (!err && s->has_rows) {
        const bool ends_job = s->read_bytes >= job_end;

        err = pfs_dump_jobs_add_rows(l->jobs, rows, ends_job);
        if (!err && ends_job) {
            job_end = s->read_bytes + l->ahead_bytes / LATER_JOB_PART;
            err = add_job(l, s, PFS_LOAD_ROW_JOBS, "");
        }
        pfs_load_show_progress(l, s);
        if (!err)
            err = pfs_dump_rows(s, rows, PIECE_BYTES);
    }
    return err ? err : pfs_dump_jobs_add_rows(l->jobs, rows, true);
}

int pfs_load_copy(struct pfs_load *l, struct pfs_dump_script *s)
{
    struct pfs_buf rows;
    bool shares = false;
    int err;

    pfs_buf_init(&rows, PFS_LOAD_BUFFER_MAX);
    err = pfs_dump_rows(s, &rows, PIECE_BYTES);
    const bool is_large = s->has_rows;

    if (!err && is_large)
        err = may_share_rows(l, s, &shares);
    /* A small table isn't examined, but pg_dump leaves no column to its default. */
    const bool may_overlap = is_large ? shares : s->has_marks;

    if (!err && (!may_overlap || l->dump->im->keeps_going)) /* failures are listed in order */
        err = pfs_load_await_jobs(l);
    if (!err)
        err = shares ? share_rows(l, s, &rows) : send_rows(l, s, &rows);
    pfs_buf_release(&rows);
    return err;
}
