/* Looks at tables after the migration. What is missing then was destroyed, whichever statement,
 * routine or trigger did it; what is still there wasn't, whatever was rolled back on the way.
 * No other thread runs any more. */
#include <inttypes.h>
#include <stdlib.h>

#include "base/embed.h"
#include "pg/rehearse/rehearsal_impl.h"

PFS_EMBED(list_tables, "pg/rehearse/remaining_tables.sql");

struct recount {
    const struct pfs_rehearsal_config *config;
    struct pfs_pg_session *sql;
};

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
    const uint64_t limit = pfs_json_bool(t->facts, "cold") ? t->inserted + 1 : INT64_MAX;
    char count[24];

    if (pfs_pg_sql(c->sql, query, pfs_path("%" PRIu64, limit).s, count, sizeof(count)))
        pfs_json_set_bool(t->facts, "is_unreadable", true);
    else if (strtoull(count, NULL, 10) < limit)
        pfs_json_set_uint(t->facts, "rows_left", strtoull(count, NULL, 10));
}

static void note_dropped_columns(struct pfs_existing_table *t, const json_t *state)
{
    json_t *dropped = json_array();

    for (size_t i = 0; i < json_array_size(t->columns); i++)
        if (pfs_existing_lacks(state, json_array_get(t->columns, i)))
            json_array_append(dropped, json_array_get(t->columns, i));
    if (json_array_size(dropped) > 0)
        json_object_set(t->facts, "dropped_columns", dropped);
    json_decref(dropped);
}

static bool differs(const json_t *a, const json_t *b, const char *field)
{
    return !json_equal(json_object_get(a, field), json_object_get(b, field));
}

/* Returns whether anything is to be said about it. state: NULL if it is gone. */
static bool compare(struct recount *c, struct pfs_existing_table *t, const json_t *state)
{
    if (!state) {
        pfs_json_set_bool(t->facts, "dropped", true);
        return true;
    }
    const bool has_new_file = differs(state, t->first_state, "file");
    const bool may_lack_rows = t->was_written || differs(state, t->first_state, "deleted");

    note_dropped_columns(t, state);
    if (has_new_file)
        pfs_json_set_bool(t->facts, "has_new_file", true);
    if (has_new_file || (may_lack_rows && json_object_get(t->facts, "rows")))
        count_rows(c, t, pfs_json_string(state, "query"));
    return has_new_file || may_lack_rows || json_object_get(t->facts, "dropped_columns");
}

int pfs_remaining_survey(struct pfs_rehearsal *r, struct pfs_pg_session *sql)
{
    struct recount c = {r->config, sql};
    const int err = pfs_pg_sql_run(sql, list_tables, 0, NULL);

    if (err)
        return err;
    json_t *states = json_object();

    for (int row = 0; row < pfs_pg_sql_rows(sql); row++) {
        json_t *state = json_loads(pfs_pg_sql_value(sql, row, 1), 0, NULL);

        json_object_set_new(state, "query", json_string_nocheck(pfs_pg_sql_value(sql, row, 2)));
        json_object_set_new(states, pfs_pg_sql_value(sql, row, 0), state);
    }
    pfs_pg_sql_on_wait(sql, while_waiting, &c);
    for (size_t i = 0; i < r->n_tables; i++) {
        struct pfs_existing_table *t = r->tables[i];

        if (!t->is_view && compare(&c, t, json_object_get(states, pfs_path("%u", t->oid).s)))
            (void)pfs_existing_mention(r, t);
    }
    pfs_pg_sql_on_wait(sql, NULL, NULL);
    json_decref(states);
    return 0;
}
