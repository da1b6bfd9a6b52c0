/* Surveys the tables after the migration. What is missing then was destroyed, whichever statement,
 * routine or trigger did it; what is still there wasn't, whatever was rolled back on the way.
 * No other thread runs any more. */
#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>

#include "apps/rehearse/rehearsal_impl.h"
#include "base/embed.h"

PFS_EMBED(list_tables, "apps/rehearse/remaining_tables.sql");

struct remaining_table {
    struct pfs_survey_reading reading;
    char count_query[];
};

struct recount {
    const struct pfs_rehearsal_config *config;
    struct pfs_pg_session *sql;
    bool has_exact_counts;
    struct pfs_oid_map tables; /* of struct remaining_table */
};

static int add_table(struct recount *c, int row)
{
    enum { OID, STATE, COUNT_QUERY };
    const uint64_t oid = strtoull(pfs_pg_sql_value(c->sql, row, OID), NULL, 10);
    const char *query = pfs_pg_sql_value(c->sql, row, COUNT_QUERY);
    struct remaining_table *t;
    int err;

    if (pfs_oid_map_get(&c->tables, oid))
        return pfs_fail(PFS_EIO, "the server lists table %" PRIu64 " twice", oid);
    err = pfs_oid_map_put(&c->tables, oid, sizeof(*t) + strlen(query) + 1, &t);
    if (err)
        return err;
    strcpy(t->count_query, query);
    return pfs_survey_reading_decode(pfs_pg_sql_value(c->sql, row, STATE), &t->reading);
}

/* After a signal, a long count is given up, and the report is incomplete. */
static void while_waiting(void *recount)
{
    const struct recount *c = recount;

    if (!c->config->go_on(c->config->ctx))
        pfs_pg_sql_cancel(c->sql);
}

/* Of a table that wasn't read first, we only learn whether it has more rows than were inserted. */
static void count_rows(struct recount *c, struct pfs_existing_table *t, const char *query)
{
    const uint64_t limit = t->facts.is_cold ? t->inserted + 1 : INT64_MAX;
    char count[24];

    if (pfs_pg_sql(c->sql, query, pfs_path("%" PRIu64, limit).s, count, sizeof(count)))
        t->facts.is_unreadable = true;
    else if (strtoull(count, NULL, 10) < limit)
        t->facts.rows_left = pfs_counted(strtoull(count, NULL, 10));
}

/* Returns whether the table may have lost anything. */
static bool compare(struct recount *c, struct pfs_existing_table *t)
{
    const struct remaining_table *now = pfs_oid_map_get(&c->tables, t->facts.oid);
    bool lacks_columns = false;

    if (!now) {
        t->facts.is_dropped = true;
        return true;
    }
    const bool may_lack_rows = t->was_written || now->reading.deleted != t->first.deleted;

    for (struct pfs_column_facts *column = t->facts.columns; column; column = column->next) {
        column->is_dropped = pfs_table_state_lacks(&now->reading.state, column);
        lacks_columns |= column->is_dropped;
    }
    t->facts.has_new_file = now->reading.state.file != t->first.state.file;
    t->may_have_new_values = t->facts.has_new_file || now->reading.updated != t->first.updated ||
                             now->reading.deleted != t->first.deleted ||
                             (t->was_written && !c->has_exact_counts);
    if (t->facts.has_new_file || (may_lack_rows && t->facts.rows.is_known))
        count_rows(c, t, now->count_query);
    return t->facts.has_new_file || may_lack_rows || lacks_columns;
}

/* The server's counters lack the last transaction of a session that is still ending. */
static void note_updated_tables(struct pfs_rehearsal *r)
{
    for (const struct pfs_transaction_facts *t = r->facts.transactions; t; t = t->next)
        for (const struct pfs_statement_facts *s = t->statements; s; s = s->next)
            for (const struct pfs_effect *e = s->effects; e; e = e->next)
                if (e->table && e->counts[PFS_EFFECT_UPDATED] > 0)
                    pfs_existing_table(r, e->table->oid)->may_have_new_values = true;
}

int pfs_remaining_survey(struct pfs_rehearsal *r, struct pfs_pg_session *sql)
{
    struct recount c = {
        .config = r->config, .sql = sql, .has_exact_counts = r->facts.has_exact_counts};
    int err = pfs_pg_sql_run(sql, list_tables, 0, NULL);

    assert(LIST_EMPTY(&r->clients));
    for (int row = 0; !err && row < pfs_pg_sql_rows(sql); row++)
        err = add_table(&c, row);
    pfs_pg_sql_on_wait(sql, while_waiting, &c);
    for (size_t i = 0; !err && i < r->n_tables; i++) {
        struct pfs_existing_table *t = r->tables[i];

        assert(t->changed_by == 0);
        if (!t->is_view && compare(&c, t))
            pfs_rehearsal_list_table(r, t);
    }
    note_updated_tables(r);
    pfs_pg_sql_on_wait(sql, NULL, NULL);
    pfs_oid_map_release(&c.tables, free);
    return err;
}
