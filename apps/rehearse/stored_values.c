/* Compares what one write of the application stores before and after the migration. The write
 * returns a hash or null for each column, or no row at all (trial_statements.sql). */
#include <stdlib.h>

#include "apps/rehearse/trials.h"
#include "base/embed.h"

PFS_EMBED(list_frozen_defaults, "apps/rehearse/frozen_defaults.sql");

/* Before a difference counts, the baseline must give the same value this many more times. That
 * leaves out times, serial numbers and random values. */
#define CONFIRMATIONS 16

struct stored_row {
    struct pfs_trials *t;
    struct pfs_existing_table *table;
    const struct pfs_storing_trial *trial;
    struct pfs_name_map *unsteady;
    json_t *columns, *hashes[PFS_COMPARED_SIDES];
    bool is_slow;
};

/* *hashes is NULL if the statement has failed. */
static int store(struct stored_row *row, enum pfs_compared_side side, json_t **hashes)
{
    struct pfs_trial_result result;
    const int err = pfs_trial_run(row->trial->role->sql[side], row->trial->statement,
                                  PFS_TRIAL_LIMIT_MS, &result, hashes);

    row->is_slow |= !err && pfs_trial_timed_out(&result);
    return err;
}

static const char *column_name(const struct stored_row *row, size_t i)
{
    return pfs_json_string(json_array_get(row->columns, i), "name");
}

/* Return the end of the list of changed writes, where this change can be added. Returns NULL if the
 * list already has the same change for the column, or a worse one. */
static struct pfs_changed_write **find_place(const struct stored_row *row, const char *column,
                                             enum pfs_write_change change)
{
    struct pfs_changed_write **at = &row->t->r->facts.changed_writes;

    for (; *at; at = &(*at)->next)
        if ((*at)->table == &row->table->facts && strcmp((*at)->column, column) == 0 &&
            (*at)->change <= change)
            return NULL;
    return at;
}

static void record(const struct stored_row *row, const char *column, enum pfs_write_change change)
{
    struct pfs_rehearsal *r = row->t->r;
    struct pfs_changed_write **at = find_place(row, column, change);

    if (!at || !(*at = pfs_rehearsal_alloc(r, sizeof(**at))))
        return;
    pfs_rehearsal_list_table(r, row->table);
    **at = (struct pfs_changed_write){.table = &row->table->facts,
                                      .table_name = row->table->facts.known_as,
                                      .change = change,
                                      .action = pfs_rehearsal_text(r, row->trial->action),
                                      .column = pfs_rehearsal_text(r, column)};
}

/* Whether column i differs in a way that isn't known yet. Filling in a NULL is no difference. */
static bool differs(const struct stored_row *row, size_t i, enum pfs_write_change *change)
{
    const json_t *before = json_array_get(row->hashes[PFS_BASELINE], i);
    const json_t *after = json_array_get(row->hashes[PFS_MIGRATED], i);
    const bool is_given = pfs_json_bool(json_array_get(row->columns, i), "is_given");

    if (json_is_null(before) || json_equal(before, after))
        return false;
    if (json_is_null(after))
        *change = PFS_WRITE_NULLED;
    else if (pfs_name_map_get(row->unsteady, column_name(row, i)))
        return false;
    else
        *change = is_given ? PFS_WRITE_ALTERED : PFS_WRITE_ANOTHER_VALUE;
    return find_place(row, column_name(row, i), *change) != NULL;
}

static bool has_difference(const struct stored_row *row)
{
    enum pfs_write_change change;

    for (size_t i = 0; i < json_array_size(row->columns); i++)
        if (differs(row, i, &change))
            return true;
    return false;
}

/* Write on the baseline once more. A column that is sometimes NULL there isn't compared at all. */
static int note_unsteady_columns(struct stored_row *row)
{
    json_t *again;
    int err = store(row, PFS_BASELINE, &again);

    for (size_t i = 0; !err && i < json_array_size(row->columns); i++) {
        const json_t *hash = json_array_get(again, i);

        if (!json_is_integer(hash))
            json_array_set_new(row->hashes[PFS_BASELINE], i, json_null());
        else if (!json_equal(hash, json_array_get(row->hashes[PFS_BASELINE], i)) &&
                 !pfs_name_map_put(row->unsteady, column_name(row, i), 1))
            err = pfs_fail(PFS_ENOMEM, "out of memory");
    }
    json_decref(again);
    return err;
}

static int compare_columns(struct stored_row *row)
{
    enum pfs_write_change change;
    int err = 0;

    for (unsigned i = 0; !err && i < CONFIRMATIONS && has_difference(row); i++)
        err = note_unsteady_columns(row);
    for (size_t i = 0; !err && i < json_array_size(row->columns); i++)
        if (differs(row, i, &change))
            record(row, column_name(row, i), change);
    return err;
}

int pfs_compare_stored_values(struct pfs_trials *t, struct pfs_existing_table *table,
                              const struct pfs_storing_trial *trial, struct pfs_name_map *unsteady,
                              bool *is_slow)
{
    struct stored_row row = {t, table, trial, unsteady,
                             .columns = json_loads(trial->columns, 0, NULL)};
    int err = store(&row, PFS_BASELINE, &row.hashes[PFS_BASELINE]);

    if (!err && json_array_size(row.hashes[PFS_BASELINE]) > 0)
        err = store(&row, PFS_MIGRATED, &row.hashes[PFS_MIGRATED]);
    if (!err && json_array_size(row.hashes[PFS_MIGRATED]) > 0)
        err = compare_columns(&row);
    else if (!err && row.hashes[PFS_MIGRATED])
        record(&row, "", PFS_WRITE_DISCARDED);
    *is_slow = row.is_slow;
    json_decref(row.columns);
    json_decref(row.hashes[PFS_BASELINE]);
    json_decref(row.hashes[PFS_MIGRATED]);
    return err;
}

int pfs_find_frozen_defaults(const struct pfs_comparison *c)
{
    enum { OID, TABLE, COLUMN };
    struct pfs_pg_session *s = c->sql[PFS_MIGRATED];
    const int err = pfs_pg_sql_run(s, list_frozen_defaults, 0, NULL);

    for (int row = 0; !err && row < pfs_pg_sql_rows(s); row++) {
        const uint32_t oid = (uint32_t)strtoul(pfs_pg_sql_value(s, row, OID), NULL, 10);
        struct pfs_existing_table *table = pfs_existing_table(c->r, oid);
        struct pfs_changed_write *w = pfs_rehearsal_alloc(c->r, sizeof(*w));

        if (!w)
            break;
        pfs_rehearsal_list_table(c->r, table);
        *w = (struct pfs_changed_write){
            .next = c->r->facts.changed_writes,
            .table = table ? &table->facts : NULL,
            .table_name = pfs_rehearsal_text(c->r, pfs_pg_sql_value(s, row, TABLE)),
            .change = PFS_WRITE_FROZEN_TIME,
            .action = "inserting a row",
            .column = pfs_rehearsal_text(c->r, pfs_pg_sql_value(s, row, COLUMN))};
        c->r->facts.changed_writes = w;
    }
    return err;
}
