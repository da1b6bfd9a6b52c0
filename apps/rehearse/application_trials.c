/* Checks that the old application, which keeps running during a deployment, still works after the
 * migration. It reads each table as the old application knows it, and writes production's recent
 * rows again, in transactions that are rolled back. A statement is reported only if it fails on the
 * migrated copy and succeeds on the baseline (the unmigrated copy), so a badly generated statement
 * causes no finding. */
#include <inttypes.h>
#include <stdlib.h>

#include "apps/rehearse/comparison.h"
#include "base/embed.h"
#include "base/notice.h"

#define ROLES_MAX        5    /* see application_roles.sql */
#define LIMIT_MS         5000 /* for one statement */
#define READER           "pagefs_rehearsal_reader"
#define NOTICE_TABLES    1000
#define UNIQUE_VIOLATION "23505"
#define QUERY_CANCELED   "57014"

PFS_EMBED(list_lagging_sequences, "apps/rehearse/lagging_sequences.sql");
PFS_EMBED(list_roles, "apps/rehearse/application_roles.sql");
PFS_EMBED(list_tried_tables, "apps/rehearse/tried_tables.sql");
PFS_EMBED(make_rows_query, "apps/rehearse/recent_rows.sql");
PFS_EMBED(make_statements, "apps/rehearse/trial_statements.sql");

/* The answer of tried_tables.sql. */
enum {
    OID,
    IS_PARTITION,
    IS_GONE,
    DROPPED_COLUMNS,
    HAS_TRIGGERS,
    PUBLICATION,
    NEW_COLUMN,
    REFUSAL_STATE,
    REFUSAL
};

static const char has_way_out[] =
    "select exists (table pg_foreign_server) "
    "or exists (select from pg_extension where extname in ('dblink', 'http', 'pg_net', 'pg_curl')) "
    "or exists (select from pg_language where lanispl and not lanpltrusted)";

struct trial_role {
    const char *name;
    struct pfs_pg_session *sql[PFS_COMPARED_SIDES];
};

struct trials {
    const struct pfs_comparison *c;
    struct pfs_rehearsal *r;
    struct trial_role roles[ROLES_MAX];
    unsigned n_roles;
    struct pfs_pg_session *reader; /* of the baseline's rows */
    struct pfs_path role_oids;     /* each after a comma */
};

/* Append a number to a list like `role_oids`, unless the list is full. The next function turns such
 * a list into a Postgres array. */
static void append(struct pfs_path *list, uint64_t n)
{
    const size_t len = strlen(list->s);

    if (len < sizeof(list->s) - 32)
        sprintf(list->s + len, ",%" PRIu64, n);
}

static struct pfs_path array_of(const struct pfs_path *list)
{
    return pfs_path("{%s}", list->s + (*list->s == ','));
}

/* --- failures --------------------------------------------------------------------------------- */

static bool is_known(const struct trials *t, const struct pfs_existing_table *table,
                     const char *sqlstate)
{
    for (const struct pfs_failed_trial *f = t->r->facts.failed_trials; f; f = f->next)
        if (f->table == &table->facts && strcmp(f->sqlstate, sqlstate) == 0)
            return true;
    return false;
}

static void record(struct trials *t, struct pfs_existing_table *table, struct pfs_failed_trial f)
{
    struct pfs_failed_trial **tail = &t->r->facts.failed_trials;

    pfs_rehearsal_list_table(t->r, table);
    f.table = table ? &table->facts : NULL;
    f.action = pfs_rehearsal_text(t->r, f.action);
    f.sqlstate = pfs_rehearsal_text(t->r, f.sqlstate);
    f.object = table ? pfs_whole_table(f.table)->known_as : pfs_rehearsal_text(t->r, f.object);
    /* Without a role, the message is ours and has no value. */
    f.message = f.role && t->r->config->hides_values ? NULL : pfs_rehearsal_text(t->r, f.message);
    while (*tail)
        tail = &(*tail)->next;
    *tail = pfs_rehearsal_alloc(t->r, sizeof(f));
    if (*tail)
        **tail = f;
}

/* --- roles ------------------------------------------------------------------------------------ */

/* Errors: it can't run trials on the baseline, so nothing can be said about it. */
static int add_role(struct trials *t, const char *oid, const char *name)
{
    struct trial_role *role = &t->roles[t->n_roles];
    int err = pfs_comparison_connect(t->c, PFS_BASELINE, name, &role->sql[PFS_BASELINE]);

    role->name = pfs_rehearsal_text(t->r, name ? name : t->r->user.s);
    if (!err)
        err = pfs_pg_sql_run(role->sql[PFS_BASELINE], "do 'begin end'", 0, NULL);
    if (err) {
        pfs_pg_sql_close(&role->sql[PFS_BASELINE]);
        return pfs_context(err, "acting as role %s", role->name);
    }
    if (pfs_comparison_connect(t->c, PFS_MIGRATED, name, &role->sql[PFS_MIGRATED])) {
        record(t, NULL,
               (struct pfs_failed_trial){.role = role->name,
                                         .object = t->r->database.s,
                                         .action = "logging in",
                                         .sqlstate = "08004", /* the server rejects a connection */
                                         .message = pfs_err_message()});
        pfs_pg_sql_close(&role->sql[PFS_BASELINE]);
        return 0;
    }
    append(&t->role_oids, strtoull(oid, NULL, 10));
    t->n_roles++;
    return 0;
}

static int log_in(struct trials *t)
{
    struct pfs_pg_session *s = t->c->sql[PFS_BASELINE];
    const char *as_others = t->r->config->copy.superuser ? "true" : "false";
    int err = pfs_pg_sql_run(s, list_roles, 1, &as_others);

    for (int row = 0; !err && row < pfs_pg_sql_rows(s) && row < ROLES_MAX; row++)
        err = add_role(t, pfs_pg_sql_value(s, row, 0), pfs_pg_sql_nullable(s, row, 1));
    return err;
}

/* Make a role on the baseline that can read all rows. A superuser mustn't, since that runs the
 * casts and domain checks of the tables' owners. Before Postgres 14 this fails. */
static bool create_reader(const struct trials *t)
{
    const char *superuser = t->r->config->copy.superuser;
    struct pfs_pg_session *s;

    if (!superuser || pfs_comparison_connect(t->c, PFS_BASELINE, superuser, &s))
        return false;
    const int err = pfs_pg_sql_run(
        s, "create role " READER " login bypassrls in role pg_read_all_data", 0, NULL);

    pfs_pg_sql_close(&s);
    return !err;
}

static int open_reader(struct trials *t)
{
    int err = 0;

    if (!create_reader(t) || pfs_comparison_connect(t->c, PFS_BASELINE, READER, &t->reader))
        err = pfs_comparison_connect(t->c, PFS_BASELINE, NULL, &t->reader);
    return err ? err : pfs_pg_sql_run(t->reader, PFS_PG_TEXT_SETTINGS, 0, NULL);
}

/* --- statements ------------------------------------------------------------------------------- */

struct trial_result {
    char sqlstate[6]; /* "": it has succeeded */
    struct pfs_path message;
};

/* Deferred constraints are checked as a commit would. Errors: the session is lost. */
static int run_trial(struct pfs_pg_session *s, const char *statement, unsigned limit_ms,
                     struct trial_result *out)
{
    const int err = pfs_pg_sql_runf(
        s, "begin; set local statement_timeout = %u; %s; set constraints all immediate", limit_ms,
        statement);

    snprintf(out->sqlstate, sizeof(out->sqlstate), "%s", err ? pfs_pg_sql_state(s) : "");
    if (err && !*out->sqlstate)
        return err;
    out->message = pfs_path("%s", pfs_pg_sql_primary_message(s));
    return pfs_pg_sql_run(s, "rollback", 0, NULL);
}

/* Sets *is_slow if it has run out of time. That counts only if it used to be much faster. */
static int try_statement(struct trials *t, struct pfs_existing_table *table, const json_t *rows,
                         size_t i, bool *is_slow)
{
    enum { ROLE, ACTION, STATEMENT };
    const size_t number = strtoul(pfs_pg_kept(rows, i, ROLE), NULL, 10);
    const char *statement = pfs_pg_kept(rows, i, STATEMENT);
    struct trial_result before, after;

    if (number >= t->n_roles)
        return pfs_fail(PFS_EIO, "the server names a role that we haven't asked about");
    const struct trial_role *role = &t->roles[number];
    int err = run_trial(role->sql[PFS_MIGRATED], statement, LIMIT_MS, &after);

    /* A machine that stalls once must not decide the result. */
    if (!err && strcmp(after.sqlstate, QUERY_CANCELED) == 0)
        err = run_trial(role->sql[PFS_MIGRATED], statement, LIMIT_MS, &after);
    *is_slow = strcmp(after.sqlstate, QUERY_CANCELED) == 0;
    if (err || !*after.sqlstate || is_known(t, table, after.sqlstate))
        return err;
    err =
        run_trial(role->sql[PFS_BASELINE], statement, *is_slow ? LIMIT_MS / 20 : LIMIT_MS, &before);
    *is_slow |= strcmp(before.sqlstate, QUERY_CANCELED) == 0;
    if (!err && !*before.sqlstate)
        record(t, table,
               (struct pfs_failed_trial){.role = role->name,
                                         .action = pfs_pg_kept(rows, i, ACTION),
                                         .sqlstate = after.sqlstate,
                                         .message = after.message.s});
    return err;
}

/* --- tables ----------------------------------------------------------------------------------- */

static void note_untried(struct trials *t, struct pfs_existing_table *table, const char *why)
{
    pfs_rehearsal_list_table(t->r, table);
    table->facts.untried = why;
}

struct recent_writes {
    struct pfs_path oids, inserters, updaters;
};

static void collect_writes(const struct pfs_rehearsal *r, const struct pfs_table_facts *table,
                           struct recent_writes *out)
{
    for (size_t i = 0; i < r->n_tables; i++) {
        const struct pfs_table_facts *part = &r->tables[i]->facts;
        const struct pfs_production_writes *w = r->tables[i]->traffic;

        if (!w || (part != table && part->partition_of != table))
            continue;
        append(&out->oids, w->oid);
        for (size_t k = 0; k < w->inserters.n; k++)
            append(&out->inserters, w->inserters.ids[k]);
        for (size_t k = 0; k < w->updaters.n; k++)
            append(&out->updaters, w->updaters.ids[k]);
    }
}

/* Returns JSON that is valid until the reader's next query, or NULL. Of a table that the
 * migration hasn't touched, a few rows show whether its triggers and defaults still work. */
static const char *fetch_rows(struct trials *t, struct pfs_existing_table *table, const char *oid)
{
    struct pfs_pg_session *s = t->reader;
    const char *pages = table->is_listed ? "16384" : "16";
    const char *limit = table->is_listed ? "200" : "4";
    struct recent_writes w = {0};
    int err;

    collect_writes(t->r, &table->facts, &w);
    err = pfs_pg_sql_run(s, make_rows_query, 3, PFS_ARGS(oid, pages, array_of(&w.oids).s));
    if (!err && pfs_pg_sql_rows(s) == 0) /* it is empty, or a view */
        return NULL;
    if (!err)
        err = pfs_pg_sql_run(s, pfs_pg_sql_value(s, 0, 0), 3,
                             PFS_ARGS(array_of(&w.inserters).s, array_of(&w.updaters).s, limit));
    if (err && table->is_listed)
        note_untried(
            t, table,
            pfs_rehearsal_text(
                t->r, pfs_path("reading its rows fails (SQLSTATE %s)", pfs_pg_sql_state(s)).s));
    return err ? NULL : pfs_pg_sql_nullable(s, 0, 0);
}

static int try_table(struct trials *t, struct pfs_existing_table *table, const json_t *tables,
                     size_t row)
{
    struct pfs_pg_session *s = t->c->sql[PFS_BASELINE];
    const char *oid = pfs_pg_kept(tables, row, OID);
    const bool needs_rows = table->is_listed || table->facts.production_writes.n > 0 ||
                            *pfs_pg_kept(tables, row, HAS_TRIGGERS) == 't';
    const bool may_write = !t->r->facts.tries_only_reads;
    const struct pfs_path roles = array_of(&t->role_oids);
    const char *const args[] = {oid,
                                needs_rows && may_write ? fetch_rows(t, table, oid) : NULL,
                                pfs_pg_kept(tables, row, IS_GONE),
                                pfs_pg_kept(tables, row, DROPPED_COLUMNS),
                                roles.s,
                                may_write ? "true" : "false",
                                table->is_listed ? "true" : "false"};
    int err = pfs_pg_sql_run(s, make_statements, 7, args);
    json_t *statements = err ? NULL : pfs_pg_sql_keep(s);
    bool is_slow = false;

    for (size_t i = 0; !err && !is_slow && i < json_array_size(statements); i++) {
        err = try_statement(t, table, statements, i, &is_slow);
        if (!err)
            err = pfs_comparison_check_canceled(t->c);
    }
    if (is_slow)
        note_untried(t, table, "one took more than 5 s");
    json_decref(statements);
    return err;
}

/* --- what needs no trial ---------------------------------------------------------------------- */

/* Before any trial has advanced a sequence. This covers new tables, too. */
static int check_sequences(struct trials *t)
{
    enum { TABLE_OID, TABLE, COLUMN, MEASUREMENTS };
    struct pfs_pg_session *before = t->c->sql[PFS_BASELINE], *s = t->c->sql[PFS_MIGRATED];
    const char *known = NULL;
    int err = pfs_pg_sql_run(before, list_lagging_sequences, 1, &known);

    if (!err && pfs_pg_sql_rows(before) > 0)
        known = pfs_pg_sql_value(before, 0, MEASUREMENTS);
    if (!err)
        err = pfs_pg_sql_run(s, list_lagging_sequences, 1, &known);
    for (int row = 0; !err && row < pfs_pg_sql_rows(s); row++) {
        const uint32_t oid = (uint32_t)strtoul(pfs_pg_sql_value(s, row, TABLE_OID), NULL, 10);
        const struct pfs_path why = pfs_path("the sequence of column %s is behind its values",
                                             pfs_pg_sql_value(s, row, COLUMN));

        record(t, pfs_existing_table(t->r, oid),
               (struct pfs_failed_trial){.object = pfs_pg_sql_value(s, row, TABLE),
                                         .action = "inserting rows",
                                         .sqlstate = UNIQUE_VIOLATION,
                                         .message = why.s});
    }
    return err;
}

/* An empty table that nobody writes to is presumably unused. */
static void note_required_column(struct trials *t, struct pfs_existing_table *table,
                                 const json_t *tables, size_t row)
{
    const char *sqlstate = pfs_pg_kept(tables, row, REFUSAL_STATE);
    const bool is_empty = table->facts.rows.is_known && table->facts.rows.n == 0;

    if (!*sqlstate || is_known(t, table, sqlstate) ||
        (is_empty && pfs_table_is_unwritten(&table->facts)))
        return;
    record(t, table,
           (struct pfs_failed_trial){.action = "inserting rows",
                                     .sqlstate = sqlstate,
                                     .message = pfs_pg_kept(tables, row, REFUSAL)});
}

static void note_publication(struct trials *t, struct pfs_existing_table *table,
                             const json_t *tables, size_t row)
{
    if (!*pfs_pg_kept(tables, row, PUBLICATION))
        return;
    pfs_rehearsal_list_table(t->r, table);
    table->facts.publication = pfs_rehearsal_text(t->r, pfs_pg_kept(tables, row, PUBLICATION));
    table->facts.published_column = pfs_rehearsal_text(t->r, pfs_pg_kept(tables, row, NEW_COLUMN));
}

/* --- the whole -------------------------------------------------------------------------------- */

/* No rollback takes back what a trigger has sent to another system. */
static int check_isolation(struct trials *t)
{
    for (int side = 0; side < PFS_COMPARED_SIDES && !t->r->config->copy.is_isolated; side++) {
        const int err = pfs_pg_sql_run(t->c->sql[side], has_way_out, 0, NULL);

        if (err)
            return err;
        t->r->facts.tries_only_reads |= pfs_pg_sql_is_true(t->c->sql[side], 0);
    }
    return 0;
}

int pfs_try_application(const struct pfs_comparison *c)
{
    struct trials t = {.c = c, .r = c->r};
    json_t *tables;
    int err = pfs_comparison_ask(c, list_tried_tables, NULL, &tables);

    if (!err)
        err = check_isolation(&t);
    if (!err)
        err = check_sequences(&t);
    if (!err)
        err = log_in(&t);
    if (!err)
        err = open_reader(&t);
    if (!err && json_array_size(tables) >= NOTICE_TABLES)
        pfs_notice("Trying the application's statements on %zu tables.", json_array_size(tables));
    for (size_t row = 0; !err && row < json_array_size(tables); row++) {
        struct pfs_existing_table *table = pfs_comparison_table(c, tables, row);

        if (!table)
            continue;
        note_publication(&t, table, tables, row);
        if (*pfs_pg_kept(tables, row, IS_PARTITION) == 't')
            continue;
        err = try_table(&t, table, tables, row);
        note_required_column(&t, table, tables, row);
    }
    for (unsigned i = 0; i < t.n_roles; i++) {
        pfs_pg_sql_close(&t.roles[i].sql[PFS_BASELINE]);
        pfs_pg_sql_close(&t.roles[i].sql[PFS_MIGRATED]);
    }
    pfs_pg_sql_close(&t.reader);
    json_decref(tables);
    return err;
}
