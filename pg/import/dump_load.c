/* Runs a dump's statements in order, in one session. In a large dump, two kinds of work are
 * gathered into batches, which several sessions share: the rows of one table, and consecutive
 * indexes. A batch is complete before any other statement runs. */
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/notice.h"
#include "base/parallel.h"
#include "pg/import/dump.h"
#include "pg/sql/sql_bulk.h"

#define LARGE_BYTES  (8 << 20) /* below this, more sessions cost more than they save */
#define CHUNK_BYTES  (2 << 20)
#define BUFFER_MAX   ((size_t)INT_MAX)
#define JOBS_MAX     32
#define SESSIONS_MAX 8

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

struct job {
    char *sql;
    struct pfs_buf rows; /* of a COPY */
    struct pfs_path title;
};

struct load {
    struct pfs_dump *dump;
    struct pfs_pg_session *session;
    struct pfs_buf settings; /* the statements that make another session like that one */
    bool lacks_conversion;   /* from the dump's encoding to that of the session's database */
    struct job jobs[JOBS_MAX];
    unsigned n_jobs;
    atomic_uint next_job;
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

static int open_session(const struct load *l, const char *database, struct pfs_pg_session **out)
{
    const int err = pfs_dump_connect(l->dump, database, out);

    return err ? err
               : pfs_pg_sql_runf(*out, "%s; set search_path = \"$user\", public; %.*s",
                                 OWN_ENCODING, (int)l->settings.len,
                                 l->settings.len ? (const char *)l->settings.data : "");
}

static int switch_to(struct load *l, const char *database)
{
    pfs_pg_sql_close(&l->session);
    l->lacks_conversion = false;
    return open_session(l, database, &l->session);
}

static int remember(struct load *l, const char *sql)
{
    const int err = pfs_buf_add(&l->settings, sql, strlen(sql));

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
    if (!l->dump->decoder)
        return pfs_dump_title(s);
    return pfs_path("line %llu: %s", (unsigned long long)s->first_line, pfs_dump_title(s).s);
}

/* --- batches ---------------------------------------------------------------------------------- */

static int run_job(const struct load *l, struct pfs_pg_session *session, const struct job *job)
{
    int err = run(l, session, job->sql, job->title.s);

    if (err || !job->rows.max)
        return err < 0 ? err : 0;
    err = pfs_pg_sql_put_rows(session, job->rows.data, job->rows.len, true);
    return err ? failed(l, session, err, job->title.s) : 0;
}

static int work(void *load, unsigned worker)
{
    struct load *l = load;
    struct pfs_pg_session *own = NULL;
    int err = worker ? open_session(l, pfs_pg_sql_database(l->session), &own) : 0;

    for (unsigned i; !err && (i = l->next_job++) < l->n_jobs;)
        err = run_job(l, worker ? own : l->session, &l->jobs[i]);
    if (err)
        l->next_job = l->n_jobs;
    pfs_pg_sql_close(&own);
    return err;
}

static void drop_jobs(struct load *l)
{
    for (unsigned i = 0; i < l->n_jobs; i++) {
        free(l->jobs[i].sql);
        pfs_buf_release(&l->jobs[i].rows);
    }
    l->next_job = l->n_jobs = 0;
}

static int run_batch(struct load *l)
{
    if (l->n_jobs == 0)
        return 0;
    const long cpus = sysconf(_SC_NPROCESSORS_ONLN);
    const unsigned most = cpus < 2 ? 2 : cpus > SESSIONS_MAX ? SESSIONS_MAX : (unsigned)cpus;
    const unsigned n = l->n_jobs < most ? l->n_jobs : most;
    const int err = pfs_parallel(n, n, work, l);

    drop_jobs(l);
    return err;
}

static int add_job(struct load *l, struct pfs_dump_script *s)
{
    struct job *job = &l->jobs[l->n_jobs++];
    int err = 0;

    *job = (struct job){.sql = strdup(pfs_dump_sql(s)), .title = title_of(l, s)};
    if (!job->sql)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    if (s->has_rows) {
        pfs_buf_init(&job->rows, BUFFER_MAX);
        err = pfs_dump_rows(s, &job->rows, CHUNK_BYTES);
    }
    return err || l->n_jobs < JOBS_MAX ? err : run_batch(l);
}

/* Other sessions see neither an open transaction nor temporary tables. Triggers and foreign keys
 * may depend on the order of rows; pg_dump creates them later. */
static int may_share(struct load *l, bool has_rows, bool *may)
{
    const int err = pfs_pg_sql_runf(
        l->session, "select now() = statement_timestamp() and pg_my_temp_schema() = 0 %s",
        has_rows ? "and not exists (select from pg_trigger t join pg_class c on c.oid = tgrelid "
                   "where not exists (select from pg_depend where deptype = 'e' "
                   "and (classid, objid) = (c.tableoid, c.oid)))"
                 : "");

    *may = !err && pfs_pg_sql_is_true(l->session, 0);
    return err == PFS_EIO && has_state(l->session, STATE_ABORTED) ? 0 : err;
}

/* --- statements ------------------------------------------------------------------------------- */

/* The decoder shares the file's offset with us. */
static void show_progress(struct load *l, const struct pfs_dump_script *s)
{
    const struct pfs_dump *d = l->dump;
    char part[16] = "";

    if (!l->dump->progress.on)
        return;
    if (d->size_bytes)
        snprintf(part, sizeof(part), " (%u %%)",
                 (unsigned)((uint64_t)lseek(d->fd, 0, SEEK_CUR) * 100 / d->size_bytes));
    pfs_progress_show(&l->dump->progress, "%llu MiB read%s: %.50s",
                      (unsigned long long)(s->read_bytes >> 20), part, pfs_dump_title(s).s);
}

/* Send rows in the main session, up to about that many bytes. */
static int send_rows(struct load *l, struct pfs_dump_script *s, uint64_t bytes)
{
    const uint64_t first = s->read_bytes;
    struct pfs_buf rows;
    int err = 0;

    pfs_buf_init(&rows, BUFFER_MAX);
    for (bool is_last = false; !err && !is_last; rows.len = 0) {
        err = pfs_dump_rows(s, &rows, 64 << 10);
        is_last = !s->has_rows || s->read_bytes - first >= bytes;
        if (!err)
            err = pfs_pg_sql_put_rows(l->session, rows.data, rows.len, is_last);
        show_progress(l, s);
    }
    pfs_buf_release(&rows);
    return err ? failed(l, l->session, err, title_of(l, s).s) : 0;
}

/* Only in the default format is each line a row. If the load goes on past a bad row, the table
 * must get none of its rows, as with psql, and so they go in one piece. */
static int copy_table(struct load *l, struct pfs_dump_script *s)
{
    bool shares = false;
    const bool may_split = pfs_dump_has(s, s->n_tokens - 1, "stdin") && !l->dump->im->keeps_going;
    int err = may_split ? may_share(l, true, &shares) : 0;

    if (!err)
        err = run(l, l->session, pfs_dump_sql(s), title_of(l, s).s);
    if (!err)
        err = send_rows(l, s, shares ? LARGE_BYTES : UINT64_MAX);
    while (!err && s->has_rows) {
        err = add_job(l, s);
        show_progress(l, s);
    }
    return err ? err : run_batch(l);
}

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
    if (creates_existing_role(l, s))
        return 0;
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
    if (s->read_bytes >= LARGE_BYTES && builds_index(s) && (err = may_share(l, false, &shares)))
        return err;
    if (shares)
        return add_job(l, s);
    if ((err = run_batch(l)))
        return err;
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
    struct load l = {.dump = d};
    int err;

    pfs_buf_init(&l.settings, BUFFER_MAX);
    pfs_progress_start(&d->progress, true);
    err = switch_to(&l, "postgres");
    if (!err)
        err = pfs_dump_read(d, false, load_statement, &l);
    if (!err)
        err = run_batch(&l);
    if (!err)
        err = check_committed(&l);
    pfs_progress_clear(&d->progress);
    drop_jobs(&l);
    pfs_pg_sql_close(&l.session);
    pfs_buf_release(&l.settings);
    return err;
}
