/* Runs a dump's statements in order, in the main session, and decides what follows from a failure.
 * Rows and indexes go to dump_rows.c. */
#include "pg/import/dump_load.h"

#include <assert.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/bytes.h"
#include "base/cpu_limit.h"
#include "base/notice.h"
#include "pg/sql/sql_bulk.h"

#define AHEAD_BYTES_MAX (256 << 20) /* of rows that wait for their sessions */
#define AHEAD_PART      16          /* of the memory, if that is less */
#define LARGE_BYTES     (8 << 20)   /* of a script by hand, from which on its indexes are jobs */

#define STATES_MISSING "3F000 42P01 42883 42704 42703" /* schema, table, function, type, column */
#define STATES_UNKNOWN "42601 42704 22023" /* syntax, a role or setting, a setting's value */

#define STATE_NO_CONVERSION  "0A000 42883"
#define STATE_UNTRANSLATABLE "22P05"
#define STATE_INVALID_BYTES  "22021"
#define CLASSES_OF_SERVER    "08 53 57 58 XX" /* the connection, the disk, a shutdown, a bug */

/* As psql's default, it converts nothing. Unlike SQL_ASCII, it has COPY check its rows' bytes. */
#define OWN_ENCODING                                                                               \
    "select pg_catalog.set_config('client_encoding', pg_catalog.getdatabaseencoding(), false)"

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

int pfs_load_open_session(const struct pfs_load *l, struct pfs_pg_session **out)
{
    const int err = pfs_dump_connect(l->dump, l->database.s, out);

    return err ? err
               : pfs_pg_sql_runf(*out, "%s; set search_path = \"$user\", public; %.*s",
                                 OWN_ENCODING, (int)l->settings.len,
                                 l->settings.len ? (const char *)l->settings.data : "");
}

static void close_workers(struct pfs_load *l)
{
    assert(l->pending == PFS_LOAD_NO_JOBS);
    for (unsigned i = 0; i < PFS_DUMP_WORKERS_MAX; i++)
        pfs_pg_sql_close(&l->workers[i]);
}

static int switch_to(struct pfs_load *l, const char *database)
{
    close_workers(l);
    pfs_pg_sql_close(&l->session);
    l->database = pfs_path("%s", database);
    l->lacks_conversion = false;
    return pfs_load_open_session(l, &l->session);
}

static int remember(struct pfs_load *l, const char *sql)
{
    const int err = pfs_buf_add(&l->settings, sql, strlen(sql));

    close_workers(l);
    return err ? err : pfs_buf_add(&l->settings, "\n;", 2);
}

static int note_setting(struct pfs_load *l, const struct pfs_dump_script *s)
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

static void clear_progress(const struct pfs_load *l, const struct pfs_pg_session *session)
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

int pfs_load_failed(const struct pfs_load *l, const struct pfs_pg_session *session, int err,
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

int pfs_load_run(const struct pfs_load *l, struct pfs_pg_session *session, const char *sql,
                 const char *title)
{
    const int err = pfs_pg_sql_run(session, sql, 0, NULL);

    if (!err)
        return 0;
    const char *skip_reason = err == PFS_EIO ? reason_to_skip(l->dump->im, session, sql) : NULL;
    const struct pfs_error why = pfs_err_save();

    /* In a transaction, the failure has undone other statements, too. */
    if (!skip_reason || pfs_pg_sql_run(session, "select", 0, NULL))
        return pfs_load_failed(l, session, pfs_err_restore(err, &why), title);
    clear_progress(l, session);
    if (*skip_reason)
        pfs_notice("left out, since %s: %s (%s)", skip_reason, title, why.message);
    return 1;
}

/* The line helps only in a file that the user can open. */
struct pfs_path pfs_load_title(const struct pfs_load *l, const struct pfs_dump_script *s)
{
    if (!l->dump->source->decoder)
        return pfs_dump_title(s);
    return pfs_path("line %llu: %s", (unsigned long long)s->first_line, pfs_dump_title(s).s);
}

/* The decoder shares the file's offset with us. */
void pfs_load_show_progress(struct pfs_load *l, const struct pfs_dump_script *s)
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
static int drop_initdb_database(struct pfs_load *l, const char *database)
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
static int provide_late_role(const struct pfs_load *l, const struct pfs_dump_script *s)
{
    const size_t i = pfs_dump_after(s, "LARGE OBJECT") ? pfs_dump_after(s, "TO") : 0;

    if (!i || json_object_get(l->dump->roles, pfs_dump_value(s, i).s))
        return 0;
    const int err = pfs_dump_provide_role(l->session, pfs_dump_value(s, i).s, false);

    return err == PFS_EIO && has_state(l->session, PFS_LOAD_STATE_ABORTED) ? 0 : err;
}

/* Whether the statement creates a role that im->initdb has made already. The ALTER ROLE that
 * follows it in a dump still applies. */
static bool creates_existing_role(const struct pfs_load *l, const struct pfs_dump_script *s)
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
static bool repeats_database(const struct pfs_load *l, const struct pfs_dump_script *s)
{
    const struct pfs_dump *d = l->dump;
    const struct pfs_path name = pfs_dump_created(s, "DATABASE");

    return d->source != d->sources && d->source->format && *name.s &&
           strcmp(name.s, d->source->database.s) == 0;
}

/* A dump states a database's encoding before it creates that database, and so while the session is
 * in another one, to which there may be no conversion. That matters only if rows follow. */
static int set_encoding(struct pfs_load *l, const struct pfs_dump_script *s)
{
    const char *sql = strcmp(s->encoding, "SQL_ASCII") == 0 ? OWN_ENCODING : pfs_dump_sql(s);
    int err = pfs_pg_sql_run(l->session, sql, 0, NULL);

    l->lacks_conversion = err == PFS_EIO && has_state(l->session, STATE_NO_CONVERSION);
    if (l->lacks_conversion)
        err = pfs_pg_sql_run(l->session, sql = OWN_ENCODING, 0, NULL);
    return err ? pfs_load_failed(l, l->session, err, pfs_load_title(l, s).s) : remember(l, sql);
}

static int run_in_order(struct pfs_load *l, struct pfs_dump_script *s)
{
    int err;

    if (pfs_dump_has(s, 0, "\\")) {
        const struct pfs_path database = pfs_dump_connects_to(s);

        if (!*database.s)
            return 0;
        l->settings.len = 0;
        err = switch_to(l, database.s);
        return err ? pfs_context(err, "%s", pfs_load_title(l, s).s) : 0;
    }
    if (pfs_dump_has(s, 0, "SET client_encoding"))
        return set_encoding(l, s);
    if (l->lacks_conversion && (s->has_rows || pfs_dump_has(s, 0, "INSERT")))
        return pfs_fail(PFS_EINVAL, "%s: Postgres can't convert %s to the encoding of database %s",
                        pfs_load_title(l, s).s, s->encoding, pfs_pg_sql_database(l->session));
    if (s->has_rows)
        return pfs_load_copy(l, s);
    if (creates_existing_role(l, s) || repeats_database(l, s))
        return 0;
    if (pfs_dump_has(s, 1, "DATABASE")) /* some of these statements allow no other session */
        close_workers(l);
    err = drop_initdb_database(l, pfs_dump_created(s, "DATABASE").s);
    if (!err)
        err = provide_late_role(l, s);
    if (!err)
        err = pfs_load_run(l, l->session, pfs_dump_sql(s), pfs_load_title(l, s).s);
    return err ? err : note_setting(l, s);
}

static int load_statement(void *load, struct pfs_dump_script *s)
{
    struct pfs_load *l = load;
    bool is_shared = false;
    int err = pfs_dump_adapt(l->dump, s);

    if (err != 1)
        return err;
    pfs_load_show_progress(l, s);
    const bool is_index = builds_index(s) && (s->has_marks || s->read_bytes >= LARGE_BYTES);
    const enum pfs_load_jobs kind = is_index      ? PFS_LOAD_INDEX_JOBS
                                    : s->has_rows ? PFS_LOAD_ROW_JOBS
                                                  : PFS_LOAD_NO_JOBS;

    if (kind != l->pending && (err = pfs_load_await_jobs(l)))
        return err;
    if (is_index && (err = pfs_load_share_index(l, s, &is_shared)))
        return err;
    if (is_shared)
        return 0;
    err = run_in_order(l, s);
    return err < 0 ? err : 0;
}

/* A transaction that is still open is rolled back, as psql's would be. */
static int check_committed(const struct pfs_load *l)
{
    const int err = pfs_pg_sql_script(l->session, "select");

    if (!err || !l->dump->im->keeps_going ||
        (err != PFS_EINVAL && !has_state(l->session, PFS_LOAD_STATE_ABORTED)))
        return err;
    pfs_notice("failed: the last transaction has no COMMIT");
    l->dump->im->has_failures = true;
    return 0;
}

int pfs_dump_load(struct pfs_dump *d)
{
    struct pfs_load l = {.dump = d,
                         .ahead_bytes =
                             pfs_min64(pfs_memory_limit_bytes("") / AHEAD_PART, AHEAD_BYTES_MAX)};
    int err;

    pfs_buf_init(&l.settings, PFS_LOAD_BUFFER_MAX);
    pfs_progress_start(&d->progress, true);
    err = switch_to(&l, d->source->database.s);
    if (!err)
        err = pfs_dump_read(d, false, load_statement, &l);
    if (!err)
        err = pfs_load_await_jobs(&l);
    if (!err)
        err = check_committed(&l);
    pfs_progress_clear(&d->progress);
    pfs_dump_jobs_destroy(l.jobs);
    l.pending = PFS_LOAD_NO_JOBS;
    close_workers(&l);
    pfs_pg_sql_close(&l.session);
    pfs_buf_release(&l.settings);
    return err;
}
