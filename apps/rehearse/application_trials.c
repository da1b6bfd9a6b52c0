/* Checks that the old application, which keeps running during a deployment, still works after the
 * migration. It reads each table as the old application knows it, and writes production's recent
 * rows again, as trials (trials.h). */
#include <inttypes.h>
#include <stdlib.h>

#include "apps/rehearse/trials.h"
#include "base/embed.h"
#include "base/notice.h"

#define QUICK_MS      250 /* a statement that takes less on the baseline was quick there */
#define NOTICE_TABLES 1000

#define UNIQUE_VIOLATION       "23505"
#define CHECK_VIOLATION        "23514"
#define INSUFFICIENT_PRIVILEGE "42501"
#define NO_SUCH_KEY            "42P10" /* for ON CONFLICT */
#define RAISE_EXCEPTION        "P0001"

PFS_EMBED(list_lagging_sequences, "apps/rehearse/lagging_sequences.sql");
PFS_EMBED(list_tried_tables, "apps/rehearse/tried_tables.sql");
PFS_EMBED(make_rows_query, "apps/rehearse/recent_rows.sql");
PFS_EMBED(make_statements, "apps/rehearse/trial_statements.sql");
PFS_EMBED(make_new_statements, "apps/rehearse/new_code_statements.sql");

/* The answers of tried_tables.sql and trial_statements.sql. */
enum {
    OID,
    IS_PARTITION,
    NEW_OID,
    DROPPED_COLUMNS,
    HAS_TRIGGERS,
    PUBLICATION,
    NEW_COLUMN,
    REFUSAL_STATE,
    REFUSAL
};
enum { ROLE, STEP, ACTION, STATEMENT, KEY, STORED_COLUMNS };

static const char has_way_out[] =
    "select exists (table pg_foreign_server) "
    "or exists (select from pg_extension where extname in ('dblink', 'http', 'pg_net', 'pg_curl')) "
    "or exists (select from pg_language where lanispl and not lanpltrusted)";

/* The trials of one table. */
struct table_trials {
    struct pfs_trials *t;
    struct pfs_existing_table *table;
    json_t *statements;
    const char *slow_step; /* further statements of this step are skipped; or "" */
    const struct pfs_trial_role *failed_role; /* for which the old code fails; or NULL */
    struct pfs_name_map unsteady_columns;     /* for pfs_compare_stored_values() */
};

/* Append a number to a list, after a comma, unless the list is full. The next function turns such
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

static bool is_known(const struct pfs_trials *t, const struct pfs_existing_table *table,
                     const char *sqlstate)
{
    for (const struct pfs_failed_trial *f = t->r->facts.failed_trials; f; f = f->next)
        if (f->table == &table->facts && strcmp(f->sqlstate, sqlstate) == 0)
            return true;
    return false;
}

static void note_untried(struct pfs_trials *t, struct pfs_existing_table *table, const char *why)
{
    pfs_rehearsal_list_table(t->r, table);
    table->facts.untried = why;
}

/* --- the old code's statements ---------------------------------------------------------------- */

static const char *field(const struct table_trials *tt, size_t i, int column)
{
    return pfs_pg_kept(tt->statements, i, (size_t)column);
}

/* Whether the key is a finding already, or was reported for another role. */
static bool is_known_key(const struct table_trials *tt, const char *key)
{
    const struct pfs_rehearsal_facts *facts = &tt->t->r->facts;

    for (const struct pfs_missing_object *o = facts->missing_objects; o; o = o->next)
        if (o->table == &tt->table->facts && strcmp(o->name, key) == 0)
            return true;
    for (const struct pfs_failed_trial *f = facts->failed_trials; f; f = f->next)
        if (f->table == &tt->table->facts && f->key && strcmp(f->key, key) == 0)
            return true;
    return false;
}

/* Statement i has failed on the migrated copy. That counts unless it fails on the baseline, too. If
 * it merely runs out of time there, it still counts, so that a stall can't hide a failure. */
static int check_failure(struct table_trials *tt, const struct pfs_trial_role *role, size_t i,
                         const struct pfs_trial_result *after)
{
    const char *key = *field(tt, i, KEY) ? field(tt, i, KEY) : NULL;
    const bool lacks_privilege = strcmp(after->sqlstate, INSUFFICIENT_PRIVILEGE) == 0;
    struct pfs_trial_result before;

    if (key ? strcmp(after->sqlstate, NO_SUCH_KEY) != 0 || is_known_key(tt, key)
            : is_known(tt->t, tt->table, after->sqlstate))
        return 0;
    const int err = pfs_trial_run(role->sql[PFS_BASELINE], field(tt, i, STATEMENT),
                                  PFS_TRIAL_LIMIT_MS, &before, NULL);

    if (err || pfs_trial_has_failed(&before))
        return err;
    pfs_trials_record(
        tt->t, tt->table,
        (struct pfs_failed_trial){.role = role->name,
                                  .action = field(tt, i, ACTION),
                                  .sqlstate = after->sqlstate,
                                  .message = after->message.s,
                                  .key = key,
                                  .broken_part = lacks_privilege ? "privileges" : NULL});
    if (!key && !tt->failed_role)
        tt->failed_role = role;
    return 0;
}

static void give_up_step(struct table_trials *tt, size_t i)
{
    tt->slow_step = field(tt, i, STEP);
    if (!tt->table->facts.untried)
        note_untried(tt->t, tt->table, "one took more than 5 s");
}

/* Statement i has run out of time on the migrated copy. That says something only if it is quick on
 * the baseline. Then it is tried once more, since the machine may have stalled. */
static int retry_slow(struct table_trials *tt, const struct pfs_trial_role *role, size_t i,
                      struct pfs_trial_result *after)
{
    const char *statement = field(tt, i, STATEMENT);
    struct pfs_trial_result before;
    int err = pfs_trial_run(role->sql[PFS_BASELINE], statement, QUICK_MS, &before, NULL);

    if (err || *before.sqlstate)
        return err;
    err = pfs_trial_run(role->sql[PFS_MIGRATED], statement, PFS_TRIAL_LIMIT_MS, after, NULL);
    if (!err && pfs_trial_timed_out(after))
        tt->table->facts.slowed_action = pfs_rehearsal_text(tt->t->r, field(tt, i, ACTION));
    return err;
}

static int try_statement(struct table_trials *tt, const struct pfs_trial_role *role, size_t i)
{
    struct pfs_trial_result after;
    int err = pfs_trial_run(role->sql[PFS_MIGRATED], field(tt, i, STATEMENT), PFS_TRIAL_LIMIT_MS,
                            &after, NULL);

    if (!err && pfs_trial_timed_out(&after))
        err = retry_slow(tt, role, i, &after);
    if (!err && pfs_trial_timed_out(&after))
        give_up_step(tt, i);
    return !err && pfs_trial_has_failed(&after) ? check_failure(tt, role, i, &after) : err;
}

static int try_storing(struct table_trials *tt, const struct pfs_trial_role *role, size_t i)
{
    const struct pfs_storing_trial trial = {role, field(tt, i, ACTION), field(tt, i, STATEMENT),
                                            field(tt, i, STORED_COLUMNS)};
    bool is_slow;
    const int err =
        pfs_compare_stored_values(tt->t, tt->table, &trial, &tt->unsteady_columns, &is_slow);

    if (is_slow)
        give_up_step(tt, i);
    return err;
}

static int try_statements(struct table_trials *tt)
{
    int err = 0;

    for (size_t i = 0; !err && i < json_array_size(tt->statements); i++) {
        const size_t number = strtoul(field(tt, i, ROLE), NULL, 10);

        if (number >= tt->t->n_roles)
            return pfs_fail(PFS_EIO, "the server names a role that we haven't asked about");
        if (strcmp(field(tt, i, STEP), tt->slow_step) == 0)
            continue;
        if (*field(tt, i, STORED_COLUMNS))
            err = try_storing(tt, &tt->t->roles[number], i);
        else
            err = try_statement(tt, &tt->t->roles[number], i);
        if (!err)
            err = pfs_comparison_check_canceled(tt->t->c);
    }
    return err;
}

/* --- the new code's statements ---------------------------------------------------------------- */

/* A constraint or a trigger that refuses a row on purpose is one that the new code is written for. A
 * missing privilege shows in the old code's statements. */
static bool is_accident(const struct pfs_trial_result *result)
{
    return pfs_trial_has_failed(result) && strcmp(result->sqlstate, CHECK_VIOLATION) != 0 &&
           strcmp(result->sqlstate, RAISE_EXCEPTION) != 0 &&
           strcmp(result->sqlstate, INSUFFICIENT_PRIVILEGE) != 0;
}

/* statements: those of new_code_statements.sql, for each side. */
static int try_new_statement(const struct table_trials *tt, json_t *const *statements, size_t i)
{
    enum { NEW_ACTION, NEW_STATEMENT };
    const struct pfs_trial_role *role = tt->failed_role;
    struct pfs_trial_result before, after;
    int err = pfs_trial_run(role->sql[PFS_MIGRATED],
                            pfs_pg_kept(statements[PFS_MIGRATED], i, NEW_STATEMENT),
                            PFS_TRIAL_LIMIT_MS, &after, NULL);

    if (err || !is_accident(&after))
        return err;
    err = pfs_trial_run(role->sql[PFS_BASELINE],
                        pfs_pg_kept(statements[PFS_BASELINE], i, NEW_STATEMENT), PFS_TRIAL_LIMIT_MS,
                        &before, NULL);
    if (!err && !pfs_trial_has_failed(&before))
        pfs_trials_record(tt->t, tt->table,
                          (struct pfs_failed_trial){
                              .role = role->name,
                              .action = pfs_pg_kept(statements[PFS_MIGRATED], i, NEW_ACTION),
                              .sqlstate = after.sqlstate,
                              .message = after.message.s,
                              .broken_part = "new_code"});
    return err;
}

/* The old code may fail before it reaches a trigger that the migration has broken, as when a column
 * is renamed. Statements that fit each side's own schema show what the new code will meet. */
static int try_new_code(const struct table_trials *tt, const char *const *oids)
{
    json_t *statements[PFS_COMPARED_SIDES] = {NULL};
    int err = 0;

    for (int side = 0; !err && side < PFS_COMPARED_SIDES; side++) {
        err = pfs_pg_sql_run(tt->t->c->sql[side], make_new_statements, 1, &oids[side]);
        statements[side] = err ? NULL : pfs_pg_sql_keep(tt->t->c->sql[side]);
    }
    for (size_t i = 0; !err && i < json_array_size(statements[PFS_BASELINE]) &&
                       i < json_array_size(statements[PFS_MIGRATED]);
         i++)
        err = try_new_statement(tt, statements, i);
    json_decref(statements[PFS_BASELINE]);
    json_decref(statements[PFS_MIGRATED]);
    return err;
}

/* --- tables ----------------------------------------------------------------------------------- */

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
static const char *fetch_rows(struct pfs_trials *t, struct pfs_existing_table *table,
                              const char *oid)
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
    table->facts.has_untried_rows = err && table->is_listed;
    if (table->facts.has_untried_rows)
        note_untried(
            t, table,
            pfs_rehearsal_text(
                t->r, pfs_path("reading its rows fails (SQLSTATE %s)", pfs_pg_sql_state(s)).s));
    return err ? NULL : pfs_pg_sql_nullable(s, 0, 0);
}

static struct pfs_path role_oids(const struct pfs_trials *t)
{
    struct pfs_path list = {""};

    for (unsigned i = 0; i < t->n_roles; i++)
        append(&list, t->roles[i].oid);
    return array_of(&list);
}

static int try_table(struct pfs_trials *t, struct pfs_existing_table *table, const json_t *tables,
                     size_t row)
{
    struct pfs_pg_session *s = t->c->sql[PFS_BASELINE];
    const char *const oids[] = {[PFS_BASELINE] = pfs_pg_kept(tables, row, OID),
                                [PFS_MIGRATED] = pfs_pg_kept(tables, row, NEW_OID)};
    const char *oid = oids[PFS_BASELINE];
    const bool is_gone = !*oids[PFS_MIGRATED];
    const bool may_store_other_values =
        table->is_listed || *pfs_pg_kept(tables, row, HAS_TRIGGERS) == 't';
    const bool needs_rows = may_store_other_values || table->facts.production_writes.n > 0;
    const bool may_write = !t->r->facts.tries_only_reads;
    const struct pfs_path roles = role_oids(t);
    const char *const args[] = {oid,
                                needs_rows && may_write ? fetch_rows(t, table, oid) : NULL,
                                is_gone ? "true" : "false",
                                pfs_pg_kept(tables, row, DROPPED_COLUMNS),
                                roles.s,
                                may_write ? "true" : "false",
                                table->is_listed ? "true" : "false",
                                may_store_other_values ? "true" : "false"};
    struct table_trials tt = {.t = t, .table = table, .slow_step = ""};
    int err = pfs_pg_sql_run(s, make_statements, 8, args);

    if (err)
        return err;
    tt.statements = pfs_pg_sql_keep(s);
    err = try_statements(&tt);
    if (!err && tt.failed_role && may_write && !is_gone)
        err = try_new_code(&tt, oids);
    json_decref(tt.statements);
    pfs_name_map_release(&tt.unsteady_columns);
    return err;
}

/* --- what needs no trial ---------------------------------------------------------------------- */

/* Before any trial has advanced a sequence. This covers new tables, too. */
static int check_sequences(struct pfs_trials *t)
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

        pfs_trials_record(t, pfs_existing_table(t->r, oid),
                          (struct pfs_failed_trial){.object = pfs_pg_sql_value(s, row, TABLE),
                                                    .action = "inserting rows",
                                                    .sqlstate = UNIQUE_VIOLATION,
                                                    .message = why.s,
                                                    .broken_part = "sequence"});
    }
    return err;
}

/* An empty table that nobody writes to is presumably unused. */
static void note_required_column(struct pfs_trials *t, struct pfs_existing_table *table,
                                 const json_t *tables, size_t row)
{
    const char *sqlstate = pfs_pg_kept(tables, row, REFUSAL_STATE);
    const bool is_empty = table->facts.rows.is_known && table->facts.rows.n == 0;

    if (!*sqlstate || is_known(t, table, sqlstate) ||
        (is_empty && pfs_table_is_unwritten(&table->facts)))
        return;
    pfs_trials_record(t, table,
                      (struct pfs_failed_trial){.action = "inserting rows",
                                                .sqlstate = sqlstate,
                                                .message = pfs_pg_kept(tables, row, REFUSAL)});
}

static void note_publication(struct pfs_trials *t, struct pfs_existing_table *table,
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
static int check_isolation(struct pfs_trials *t)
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
    struct pfs_trials t = {.c = c, .r = c->r};
    json_t *tables;
    int err = pfs_comparison_ask(c, list_tried_tables, NULL, &tables);

    if (!err)
        err = check_isolation(&t);
    if (!err)
        err = check_sequences(&t);
    if (!err)
        err = pfs_trials_open(&t);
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
    if (!err)
        err = pfs_try_functions(&t);
    pfs_trials_close(&t);
    json_decref(tables);
    return err;
}
