/* Runs a dump's statements in order, in the main session. Two kinds of them become jobs for other
 * sessions (dump_jobs.h): the rows of large tables, and indexes. Jobs of one kind run at the same
 * time. Any other statement waits until they are done, except for the rows of a small table.
 *
 * A table's rows are loaded as `pg_restore -j` does it, in one transaction with a TRUNCATE. They
 * then need no WAL, and can be frozen at once. Only a very large table's later rows are split into
 * several jobs, or the reader would have to wait for one session. */
#include <assert.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/bytes.h"
#include "base/cpu_limit.h"
#include "base/notice.h"
#include "pg/import/dump.h"
#include "pg/import/dump_jobs.h"
#include "pg/sql/sql_bulk.h"

#define PIECE_BYTES     (256 << 10) /* of rows; a table that has fewer isn't worth a job */
#define AHEAD_BYTES_MAX (256 << 20) /* of rows that wait for their sessions */
#define AHEAD_PART      16          /* of the memory, if that is less */
#define LATER_JOB_PART  16          /* of those bytes, in each of a table's later jobs */
#define LARGE_BYTES     (8 << 20)   /* of a script by hand, from which on its indexes are jobs */
#define BUFFER_MAX      ((size_t)INT_MAX)

#define STATES_MISSING "3F000 42P01 42883 42704 42703" /* schema, table, function, type, column */
#define STATES_UNKNOWN "42601 42704 22023" /* syntax, a role or setting, a setting's value */

#define STATE_NO_CONVERSION  "0A000 42883"
#define STATE_UNTRANSLATABLE "22P05"
#define STATE_INVALID_BYTES  "22021"
#define STATE_ABORTED        "25P02" /* an earlier statement of the transaction has failed */
#define CLASSES_OF_SERVER    "08 53 57 58 XX" /* the connection, the disk, a shutdown, a bug */

/* As psql's default, it converts nothing. Unlike SQL_ASCII, it has COPY check its rows' bytes. */
#define OWN_ENCODING                                                                               \
    "select pg_catalog.set_config('client_encoding', pg_catalog.getdatabaseencoding(), false)"

enum pending { NO_JOBS, ROW_JOBS, INDEX_JOBS };

struct load {
    struct pfs_dump *dump;
    struct pfs_pg_session *session; /* the main one */
    bool lacks_conversion;          /* from the dump's encoding to that of the session's database */
    size_t ahead_bytes;
    struct pfs_dump_jobs *jobs; /* NULL until there is one */
    enum pending pending;
    /* These change only while no job is pending; a worker then opens its own session. */
    struct pfs_path database;
    struct pfs_buf settings; /* the statements that make another session like the main one */
    struct pfs_pg_session *workers[PFS_DUMP_WORKERS_MAX];
};

/* --- sessions --------------------------------------------------------------------------------- */

int pfs_dump_connect(const struct pfs_dump *d, const char *database, struct pfs_pg_session **out)
{
    const struct pfs_pg_cluster *c = &d->im->transfer.to;

    if (d->target)
        return pfs_pg_sql_open_as(c, d->im->private_dir, d->target->port, d->target->role, NULL,
                                  d->target->database, out);
    return pfs_pg_sql_open_as(c, d->im->private_dir, PFS_DUMP_PORT, d->superuser.name, NULL,
                              database, out);
}

static int open_session(const struct load *l, struct pfs_pg_session **out)
{
    const int err = pfs_dump_connect(l->dump, l->database.s, out);

    return err ? err
               : pfs_pg_sql_runf(*out, "%s; set search_path = \"$user\", public; %.*s",
                                 OWN_ENCODING, (int)l->settings.len,
                                 l->settings.len ? (const char *)l->settings.data : "");
}

static void close_workers(struct load *l)
{
    assert(l->pending == NO_JOBS);
    for (unsigned i = 0; i < PFS_DUMP_WORKERS_MAX; i++)
        pfs_pg_sql_close(&l->workers[i]);
}

static int switch_to(struct load *l, const char *database)
{
    close_workers(l);
    pfs_pg_sql_close(&l->session);
    l->database = pfs_path("%s", database);
    l->lacks_conversion = false;
    return open_session(l, &l->session);
}

static int remember(struct load *l, const char *sql)
{
    const int err = pfs_buf_add(&l->settings, sql, strlen(sql));

    close_workers(l);
    return err ? err : pfs_buf_add(&l->settings, "\n;", 2);
}

static int note_setting(struct load *l, const struct pfs_dump_script *s)
{
    if (!pfs_dump_has(s, 0, "SET") && !pfs_dump_has(s, 0, "RESET") &&
        !pfs_dump_has(s, 0, "SELECT pg_catalog . set_config"))
        return 0;
    return remember(l, pfs_dump_sql(s));
}

/* --- failures --------------------------------------------------------------------------------- */

static bool has_state(const struct pfs_pg_session *session, const char *states)
{
    return *pfs_pg_sql_state(session) && strstr(states, pfs_pg_sql_state(session));
}

static bool begins_with_any(const char *sql, const char *const *starts)
{
    while (*starts && strncmp(sql, *starts, strlen(*starts)) != 0)
        starts++;
    return *starts != NULL;
}

/* Why the load can go on after this statement has failed; "" if that needs no notice, since its
 * object was named already; or NULL. */
static const char *reason_to_skip(const struct pfs_pg_import *im,
                                  const struct pfs_pg_session *session, const char *sql)
{
    const bool is_optional = begins_with_any(
        sql, PFS_ARGS("GRANT", "ALTER ROLE", "ALTER DATABASE", "ALTER SCHEMA public OWNER"));
    const bool is_detail =
        begins_with_any(sql, PFS_ARGS("COMMENT", "GRANT", "REVOKE", "SELECT pg_catalog.setval")) ||
        (strncmp(sql, "ALTER", 5) == 0 && strstr(sql, " OWNER TO "));

    if (im->fill)
        return NULL;
    if (is_optional && has_state(session, STATES_UNKNOWN))
        return "this server doesn't support it";
    if ((im->excluded_schemas || im->excluded_extensions) && has_state(session, STATES_MISSING))
        return is_detail ? "" : "it needs what was excluded";
    return NULL;
}

static void clear_progress(const struct load *l, const struct pfs_pg_session *session)
{
    if (session == l->session) /* only one thread has that */
        pfs_progress_clear(&l->dump->progress);
}

/* Some bytes have no counterpart in UTF8, such as 0x81 in WIN1252. */
static bool needs_own_encoding(struct pfs_dump *d, const struct pfs_pg_session *session)
{
    const char *database = pfs_pg_sql_database(session);

    return *d->encoding && has_state(session, STATE_UNTRANSLATABLE) &&
           (!strcmp(database, "postgres") || !strcmp(database, "template1")) &&
           !atomic_exchange(&d->keeps_encoding, true);
}

/* Decide what follows from a statement's failure. Returns 1 if the load goes on without it. */
static int failed(const struct load *l, const struct pfs_pg_session *session, int err,
                  const char *title)
{
    struct pfs_dump *d = l->dump;
    const char *state = pfs_pg_sql_state(session);

    pfs_context(err, "%s", title);
    if (err != PFS_EIO || d->im->fill || d->target ||
        strstr(CLASSES_OF_SERVER, pfs_path("%.2s", state).s))
        return err;
    clear_progress(l, session);
    if (needs_own_encoding(d, session)) {
        pfs_notice("starting over with the encoding %s, since not all of its text exists in UTF8",
                   d->encoding);
        d->starts_over = true;
        return err;
    }
    if (!d->im->keeps_going)
        return pfs_fail(err, "%s%s", pfs_err_save().message,
                        has_state(session, STATE_INVALID_BYTES)
                            ? "; state the file's encoding, as in SET client_encoding = 'LATIN1'"
                            : PFS_DUMP_KEEP_GOING);
    pfs_notice("failed: %s", pfs_err_message());
    d->im->has_failures = true;
    return 1;
}

/* Returns 1 if the statement was left out. */
static int run(const struct load *l, struct pfs_pg_session *session, const char *sql,
               const char *title)
{
    const int err = pfs_pg_sql_run(session, sql, 0, NULL);

    if (!err)
        return 0;
    const char *skip_reason = err == PFS_EIO ? reason_to_skip(l->dump->im, session, sql) : NULL;
    const struct pfs_error why = pfs_err_save();

    /* In a transaction, the failure has undone other statements, too. */
    if (!skip_reason || pfs_pg_sql_run(session, "select", 0, NULL))
        return failed(l, session, pfs_err_restore(err, &why), title);
    clear_progress(l, session);
    if (*skip_reason)
        pfs_notice("left out, since %s: %s (%s)", skip_reason, title, why.message);
    return 1;
}

/* The line helps only in a file that the user can open. */
static struct pfs_path title_of(const struct load *l, const struct pfs_dump_script *s)
{
    if (!l->dump->source->decoder)
        return pfs_dump_title(s);
    return pfs_path("line %llu: %s", (unsigned long long)s->first_line, pfs_dump_title(s).s);
}

/* --- jobs ------------------------------------------------------------------------------------- */

/* If the table is empty, begin a transaction in which it counts as new. A table that a foreign key
 * refers to has triggers, and can't be truncated. Returns 1 if the transaction has begun, or 0. */
static int begin_as_new(struct pfs_pg_session *session, const char *table)
{
    struct pfs_path name;
    int err = pfs_pg_sql(session,
                         "select oid::pg_catalog.regclass from pg_catalog.pg_class "
                         "where oid = pg_catalog.to_regclass($1) and relkind = 'r' and not "
                         "relhastriggers and pg_catalog.has_table_privilege(oid, 'truncate')",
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
static int copy_rows(const struct load *l, struct pfs_pg_session *session,
                     const struct pfs_dump_job *job, const char *sql)
{
    struct pfs_buf rows;
    const int left_out = run(l, session, sql, job->title);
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
    return err ? failed(l, session, err, job->title) : 0;
}

/* After a failure, COMMIT rolls back. */
static int copy_frozen(const struct load *l, struct pfs_pg_session *session,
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
    struct load *l = load;
    int err = l->workers[worker] ? 0 : open_session(l, &l->workers[worker]);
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
        err = run(l, session, job->sql, job->title);
    return err < 0 ? err : 0;
}

static int await_jobs(struct load *l)
{
    const int err = l->pending == NO_JOBS ? 0 : pfs_dump_jobs_await(l->jobs);

    if (!err)
        l->pending = NO_JOBS;
    return err;
}

static int add_job(struct load *l, const struct pfs_dump_script *s, enum pending kind,
                   const char *empty_table)
{
    const struct pfs_path title = title_of(l, s);
    const struct pfs_dump_job job = {pfs_dump_sql(s), title.s, empty_table, kind == ROW_JOBS};
    const int err = l->jobs ? 0 : pfs_dump_jobs_create(l->ahead_bytes, run_job, l, &l->jobs);

    assert(l->pending == NO_JOBS || l->pending == kind);
    if (err)
        return err;
    l->pending = kind;
    return pfs_dump_jobs_add(l->jobs, &job);
}

/* Run a query for a boolean in the main session. An aborted transaction there means "no". */
static int ask(struct load *l, const char *sql, const char *arg, bool *out)
{
    const int err = pfs_pg_sql_run(l->session, sql, arg != NULL, &arg);

    *out = !err && pfs_pg_sql_is_true(l->session, 0);
    return err == PFS_EIO && has_state(l->session, STATE_ABORTED) ? 0 : err;
}

/* Other sessions see neither an open transaction nor temporary tables. */
static int is_shareable(struct load *l, bool *out)
{
    return ask(l, "select now() = statement_timestamp() and pg_my_temp_schema() = 0", NULL, out);
}

/* --- rows ------------------------------------------------------------------------------------- */

/* The decoder shares the file's offset with us. */
static void show_progress(struct load *l, const struct pfs_dump_script *s)
{
    const struct pfs_dump *d = l->dump;
    char part[16] = "";

    if (!l->dump->progress.on)
        return;
    if (d->source->size_bytes)
        snprintf(
            part, sizeof(part), " (%u %%)",
            (unsigned)((uint64_t)lseek(d->source->fd, 0, SEEK_CUR) * 100 / d->source->size_bytes));
    pfs_progress_show(&l->dump->progress, "%llu MiB read%s: %.50s",
                      (unsigned long long)(s->read_bytes >> 20), part, pfs_dump_title(s).s);
}

/* The text of the name in COPY TABLE (COLUMN, ...) FROM stdin, and the number of those columns. */
static struct pfs_path table_of(const struct pfs_dump_script *s, size_t *n_columns)
{
    const size_t last = pfs_dump_has(s, 2, ".") ? 3 : 1;
    const size_t from = s->tokens[1].at, to = s->tokens[last].at + s->tokens[last].len;

    *n_columns = pfs_dump_has(s, last + 1, "(") ? (s->n_tokens - last - 3) / 2 : SIZE_MAX;
    return pfs_path("%.*s", (int)(to - from), pfs_dump_sql(s) + from);
}

/* Whether the rows may be loaded at any time, in any order. Only in the default format is each line
 * a row. A column's default may be a sequence. Triggers, foreign keys and checks that call
 * functions may read other rows; pg_dump creates the first two later. */
static int may_share_rows(struct load *l, const struct pfs_dump_script *s, bool *out)
{
    size_t n_columns;
    const struct pfs_path table = table_of(s, &n_columns);
    const struct pfs_path query = pfs_path(
        "select (select count(*) from pg_attribute where attrelid = to_regclass($1) and attnum > 0 "
        "and not attisdropped %s) <= %zu and not exists (select from pg_depend where classid = "
        "'pg_constraint'::regclass and refclassid = 'pg_proc'::regclass) and not exists (select "
        "from pg_trigger t join pg_class c on c.oid = tgrelid where not exists (select from "
        "pg_depend where deptype = 'e' and (classid, objid) = (c.tableoid, c.oid)))",
        pfs_pg_sql_version(l->session) >= 12 ? "and attgenerated = ''" : "", n_columns);
    int err = 0;

    *out = pfs_dump_has(s, s->n_tokens - 1, "stdin");
    if (*out)
        err = is_shareable(l, out);
    return *out ? ask(l, query.s, table.s, out) : err;
}

/* Send the rows in the main session, beginning with those that were read already. */
static int send_rows(struct load *l, struct pfs_dump_script *s, struct pfs_buf *rows)
{
    int err = run(l, l->session, pfs_dump_sql(s), title_of(l, s).s);

    while (!err) {
        if ((err = pfs_pg_sql_put_rows(l->session, rows->data, rows->len, !s->has_rows)))
            return failed(l, l->session, err, title_of(l, s).s);
        if (!s->has_rows)
            break;
        show_progress(l, s);
        rows->len = 0;
        err = pfs_dump_rows(s, rows, PIECE_BYTES);
    }
    return err;
}

/* Likewise, as jobs. If the load goes on past a bad row, the table must get none of its rows, as
 * with psql, and so they are one job. */
static int share_rows(struct load *l, struct pfs_dump_script *s, struct pfs_buf *rows)
{
    uint64_t job_end = l->dump->im->keeps_going ? UINT64_MAX : s->read_bytes + l->ahead_bytes;
    size_t n_columns;
    int err = add_job(l, s, ROW_JOBS, table_of(s, &n_columns).s);

    while (!err && s->has_rows) {
        const bool ends_job = s->read_bytes >= job_end;

        err = pfs_dump_jobs_add_rows(l->jobs, rows, ends_job);
        if (!err && ends_job) {
            job_end = s->read_bytes + l->ahead_bytes / LATER_JOB_PART;
            err = add_job(l, s, ROW_JOBS, "");
        }
        show_progress(l, s);
        if (!err)
            err = pfs_dump_rows(s, rows, PIECE_BYTES);
    }
    return err ? err : pfs_dump_jobs_add_rows(l->jobs, rows, true);
}

static int copy_table(struct load *l, struct pfs_dump_script *s)
{
    struct pfs_buf rows;
    bool shares = false;
    int err;

    pfs_buf_init(&rows, BUFFER_MAX);
    err = pfs_dump_rows(s, &rows, PIECE_BYTES);
    const bool is_large = s->has_rows;

    if (!err && is_large)
        err = may_share_rows(l, s, &shares);
    /* Failures are listed in the dump's order. */
    if (!err && ((is_large && !shares) || l->dump->im->keeps_going))
        err = await_jobs(l);
    if (!err)
        err = shares ? share_rows(l, s, &rows) : send_rows(l, s, &rows);
    pfs_buf_release(&rows);
    return err;
}

/* --- statements ------------------------------------------------------------------------------- */

/* Each of these locks one table, so they can't deadlock. */
static bool builds_index(const struct pfs_dump_script *s)
{
    return pfs_dump_has(s, 0, "CREATE INDEX ? ON") ||
           pfs_dump_has(s, 0, "CREATE UNIQUE INDEX ? ON") ||
           pfs_dump_has(s, 0, "ALTER TABLE ONLY ? . ? ADD CONSTRAINT ? PRIMARY KEY (") ||
           pfs_dump_has(s, 0, "ALTER TABLE ONLY ? . ? ADD CONSTRAINT ? UNIQUE (");
}

/* A dump may bring its own version of a database that initdb has made. */
static int drop_initdb_database(struct load *l, const char *database)
{
    const bool is_postgres = strcmp(database, "postgres") == 0;
    int err;

    if (!is_postgres && strcmp(database, "template1") != 0)
        return 0;
    err = switch_to(l, is_postgres ? "template1" : "postgres");
    if (!err)
        err = pfs_pg_sql_runf(l->session, "alter database %s is_template false", database);
    return err ? err : pfs_pg_sql_runf(l->session, "drop database %s", database);
}

/* The survey of an archive skips its data, and with that, the roles of its large objects. */
static int provide_late_role(const struct load *l, const struct pfs_dump_script *s)
{
    const size_t i = pfs_dump_after(s, "LARGE OBJECT") ? pfs_dump_after(s, "TO") : 0;

    if (!i || json_object_get(l->dump->roles, pfs_dump_value(s, i).s))
        return 0;
    const int err = pfs_dump_provide_role(l->session, pfs_dump_value(s, i).s, false);

    return err == PFS_EIO && has_state(l->session, STATE_ABORTED) ? 0 : err;
}

/* Whether the statement creates a role that im->initdb has made already. The ALTER ROLE that
 * follows it in a dump still applies. */
static bool creates_existing_role(const struct load *l, const struct pfs_dump_script *s)
{
    const struct pfs_path role = pfs_dump_created(s, "ROLE");

    if (!l->dump->im->initdb || !*role.s)
        return false;
    if (pfs_pg_sql(l->session, "select from pg_catalog.pg_roles where rolname = $1", role.s, NULL,
                   0))
        return false;
    return pfs_pg_sql_rows(l->session) > 0;
}

/* An archive with only the data creates its database again, after the one with the schema. */
static bool repeats_database(const struct load *l, const struct pfs_dump_script *s)
{
    const struct pfs_dump *d = l->dump;
    const struct pfs_path name = pfs_dump_created(s, "DATABASE");

    return d->source != d->sources && d->source->format && *name.s &&
           strcmp(name.s, d->source->database.s) == 0;
}

/* A dump states a database's encoding before it creates that database, and so while the session is
 * in another one, to which there may be no conversion. That matters only if rows follow. */
static int set_encoding(struct load *l, const struct pfs_dump_script *s)
{
    const char *sql = strcmp(s->encoding, "SQL_ASCII") == 0 ? OWN_ENCODING : pfs_dump_sql(s);
    int err = pfs_pg_sql_run(l->session, sql, 0, NULL);

    l->lacks_conversion = err == PFS_EIO && has_state(l->session, STATE_NO_CONVERSION);
    if (l->lacks_conversion)
        err = pfs_pg_sql_run(l->session, sql = OWN_ENCODING, 0, NULL);
    return err ? failed(l, l->session, err, title_of(l, s).s) : remember(l, sql);
}

static int run_in_order(struct load *l, struct pfs_dump_script *s)
{
    int err;

    if (pfs_dump_has(s, 0, "\\")) {
        const struct pfs_path database = pfs_dump_connects_to(s);

        if (!*database.s)
            return 0;
        l->settings.len = 0;
        err = switch_to(l, database.s);
        return err ? pfs_context(err, "%s", title_of(l, s).s) : 0;
    }
    if (pfs_dump_has(s, 0, "SET client_encoding"))
        return set_encoding(l, s);
    if (l->lacks_conversion && (s->has_rows || pfs_dump_has(s, 0, "INSERT")))
        return pfs_fail(PFS_EINVAL, "%s: Postgres can't convert %s to the encoding of database %s",
                        title_of(l, s).s, s->encoding, pfs_pg_sql_database(l->session));
    if (s->has_rows)
        return copy_table(l, s);
    if (creates_existing_role(l, s) || repeats_database(l, s))
        return 0;
    if (pfs_dump_has(s, 1, "DATABASE")) /* some of these statements allow no other session */
        close_workers(l);
    err = drop_initdb_database(l, pfs_dump_created(s, "DATABASE").s);
    if (!err)
        err = provide_late_role(l, s);
    if (!err)
        err = run(l, l->session, pfs_dump_sql(s), title_of(l, s).s);
    return err ? err : note_setting(l, s);
}

static int load_statement(void *load, struct pfs_dump_script *s)
{
    struct load *l = load;
    bool shares = false;
    int err = pfs_dump_adapt(l->dump, s);

    if (err != 1)
        return err;
    show_progress(l, s);
    const bool is_index = builds_index(s) && (s->has_marks || s->read_bytes >= LARGE_BYTES);
    const enum pending kind = is_index ? INDEX_JOBS : s->has_rows ? ROW_JOBS : NO_JOBS;

    if (kind != l->pending && (err = await_jobs(l)))
        return err;
    if (is_index && (err = is_shareable(l, &shares)))
        return err;
    if (shares)
        return add_job(l, s, INDEX_JOBS, "");
    err = run_in_order(l, s);
    return err < 0 ? err : 0;
}

/* A transaction that is still open is rolled back, as psql's would be. */
static int check_committed(const struct load *l)
{
    const int err = pfs_pg_sql_script(l->session, "select");

    if (!err || !l->dump->im->keeps_going ||
        (err != PFS_EINVAL && !has_state(l->session, STATE_ABORTED)))
        return err;
    pfs_notice("failed: the last transaction has no COMMIT");
    l->dump->im->has_failures = true;
    return 0;
}

int pfs_dump_load(struct pfs_dump *d)
{
    struct load l = {.dump = d,
                     .ahead_bytes =
                         pfs_min64(pfs_memory_limit_bytes("") / AHEAD_PART, AHEAD_BYTES_MAX)};
    int err;

    pfs_buf_init(&l.settings, BUFFER_MAX);
    pfs_progress_start(&d->progress, true);
    err = switch_to(&l, d->source->database.s);
    if (!err)
        err = pfs_dump_read(d, false, load_statement, &l);
    if (!err)
        err = await_jobs(&l);
    if (!err)
        err = check_committed(&l);
    pfs_progress_clear(&d->progress);
    pfs_dump_jobs_destroy(l.jobs);
    l.pending = NO_JOBS;
    close_workers(&l);
    pfs_pg_sql_close(&l.session);
    pfs_buf_release(&l.settings);
    return err;
}
