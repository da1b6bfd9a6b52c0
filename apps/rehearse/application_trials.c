/* Checks that the old application, which keeps running during a deployment, still works after the
 * migration. It reads each table as the old application knows it, and writes production's recent
 * rows again, as trials (trials.h). */
#include <inttypes.h>
#include <stdlib.h>

#include "apps/rehearse/trials.h"
#include "base/embed.h"
#include "base/notice.h"

#define NOTICE_TABLES 1000

#define UNIQUE_VIOLATION "23505"

PFS_EMBED(list_lagging_sequences, "apps/rehearse/lagging_sequences.sql");
PFS_EMBED(list_tried_tables, "apps/rehearse/tried_tables.sql");
PFS_EMBED(make_rows_query, "apps/rehearse/recent_rows.sql");
PFS_EMBED(make_statements, "apps/rehearse/trial_statements.sql");

/* The answer of tried_tables.sql. */
enum {
    OID,
    IS_PARTITION,
    NEW_OID,
    DROPPED_COLUMNS,
    HAS_TRIGGERS,
    PUBLICATION,
    NEW_COLUMN,
    REFUSAL_STATE,
    REFUSAL,
    HAS_LOST_INDEX
};

static const char has_way_out[] =
    "select exists (table pg_foreign_server) "
    "or exists (select from pg_extension where extname in ('dblink', 'http', 'pg_net', 'pg_curl')) "
    "or exists (select from pg_language where lanispl and not lanpltrusted)";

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
        pfs_trials_note_untried(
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

static int make_and_try_statements(struct pfs_trials *t, struct pfs_existing_table *table,
                                   const json_t *tables, size_t row)
{
    struct pfs_pg_session *s = t->c->sql[PFS_BASELINE];
    const char *const oids[] = {[PFS_BASELINE] = pfs_pg_kept(tables, row, OID),
                                [PFS_MIGRATED] = pfs_pg_kept(tables, row, NEW_OID)};
    const char *oid = oids[PFS_BASELINE];
    const bool is_gone = !*oids[PFS_MIGRATED];
    const bool has_triggers = *pfs_pg_kept(tables, row, HAS_TRIGGERS) == 't';
    const bool may_store_other_values = table->is_listed || has_triggers;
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
    int err = pfs_pg_sql_run(s, make_statements, 8, args);
    json_t *statements = err ? NULL : pfs_pg_sql_keep(s);

    if (!err)
        err =
            pfs_try_table(t, table, statements, may_write && !is_gone ? oids : NULL, has_triggers);
    json_decref(statements);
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

    known = pfs_pg_sql_rows(before) > 0 ? pfs_pg_sql_value(before, 0, MEASUREMENTS) : "[]";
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

    if (!*sqlstate || pfs_trials_has_failure(t, table, sqlstate) ||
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
        err = pfs_find_frozen_defaults(c);
    if (!err)
        err = pfs_trials_open(&t);
    if (!err && json_array_size(tables) >= NOTICE_TABLES)
        pfs_notice("Trying the application's statements on %zu tables.", json_array_size(tables));
    for (size_t row = 0; !err && row < json_array_size(tables); row++) {
        struct pfs_existing_table *table = pfs_comparison_table(c, tables, row);

        if (!table)
            continue;
        /* The brief lock of DROP INDEX CONCURRENTLY may have gone unseen. */
        if (*pfs_pg_kept(tables, row, HAS_LOST_INDEX) == 't')
            pfs_rehearsal_list_table(t.r, table);
        note_publication(&t, table, tables, row);
        if (*pfs_pg_kept(tables, row, IS_PARTITION) == 't')
            continue;
        err = make_and_try_statements(&t, table, tables, row);
        note_required_column(&t, table, tables, row);
    }
    if (!err)
        err = pfs_try_functions(&t);
    pfs_trials_close(&t);
    json_decref(tables);
    return err;
}
