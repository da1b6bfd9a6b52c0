/* Counts the values that a migration has changed, in all rows of the tables that it has updated or
 * rewritten. Filling in a NULL overwrites nothing. The two *sides* are the migrated and the
 * unmigrated copy; only hashes leave their servers.
 *
 * 1. Both sides add up the hashes of each column. Where the sums are equal, nothing has changed.
 * 2. For the other columns, both send their rows in the order of the key's hash, and we merge them.
 *
 * Without a primary key, each column is its own key: we count the values that it no longer has. */
#include <inttypes.h>
#include <stdlib.h>

#include "apps/rehearse/comparison.h"
#include "base/embed.h"
#include "base/human_text.h"
#include "base/notice.h"

#define NOTICE_BYTES (UINT64_C(1) << 30)

PFS_EMBED(list_compared_columns, "apps/rehearse/compared_columns.sql");

/* Its answer. SOURCE and EXPRESSION have a column for each side. */
enum { OID, SOURCE, NAME = SOURCE + PFS_COMPARED_SIDES, IS_KEY, TYPE_CHANGE, EXPRESSION };

struct compared_column {
    const char *expression[PFS_COMPARED_SIDES];
    bool is_key;
    bool differs;     /* by its sums */
    bool is_selected; /* by the current query */
    struct pfs_overwrite found;
};

struct compared_table {
    const struct pfs_comparison *c;
    const char *source[PFS_COMPARED_SIDES];
    struct compared_column *columns, *end;
    bool lacks_rows; /* after the migration */
};

/* --- queries ---------------------------------------------------------------------------------- */

/* Each value's hash is seeded with its key's, so the sum changes if two rows swap their values. */
static void print_query(FILE *f, const struct compared_table *t, int side, bool sums)
{
    fputs(sums ? "select count(*)" : "select k", f);
    for (const struct compared_column *col = t->columns; col < t->end; col++)
        if (col->is_selected)
            fprintf(f, ", %s(hashtextextended(v%td, k))", sums ? "sum" : "", col - t->columns);
    fputs(" from (select hashtextextended(''", f);
    for (const struct compared_column *col = t->columns; col < t->end; col++)
        if (col->is_key)
            fprintf(f, " || quote_literal(%s) collate \"C\"", col->expression[side]);
    fputs(", 0) as k", f);
    for (const struct compared_column *col = t->columns; col < t->end; col++)
        if (col->is_selected)
            fprintf(f, ", %s collate \"C\" as v%td", col->expression[side], col - t->columns);
    fprintf(f, " from %s offset 0) t where k is not null%s", t->source[side],
            sums ? "" : " order by k");
}

/* Both servers work at the same time. */
static int send_queries(const struct compared_table *t, bool sums)
{
    int err = 0;

    for (int side = 0; !err && side < PFS_COMPARED_SIDES; side++) {
        char *sql = NULL;
        size_t len;
        FILE *f = open_memstream(&sql, &len);

        if (f)
            print_query(f, t, side, sums);
        if (!f || fclose(f) != 0)
            err = pfs_fail(PFS_ENOMEM, "out of memory");
        else
            err = pfs_pg_sql_stream(t->c->sql[side], sql);
        free(sql);
    }
    return err;
}

/* Read what is left of both answers. Returns the first error. */
static int finish_queries(const struct compared_table *t, const int *has_row)
{
    int err = 0;

    for (int side = 0; side < PFS_COMPARED_SIDES; side++) {
        int more = has_row[side];

        while (more > 0)
            more = pfs_pg_sql_next(t->c->sql[side]);
        err = err ? err : more;
    }
    return err;
}

static const char *value(const struct compared_table *t, int side, int column)
{
    return pfs_pg_sql_value(t->c->sql[side], 0, column);
}

/* --- comparing -------------------------------------------------------------------------------- */

static int compare_sums(struct compared_table *t)
{
    int has_row[PFS_COMPARED_SIDES], err, i = 1;

    for (struct compared_column *col = t->columns; col < t->end; col++)
        col->is_selected = true;
    err = send_queries(t, true);
    if (err)
        return err;
    for (int side = 0; side < PFS_COMPARED_SIDES; side++)
        has_row[side] = pfs_pg_sql_next(t->c->sql[side]);
    t->lacks_rows = pfs_pg_sql_number(t->c->sql[PFS_MIGRATED], 0) <
                    pfs_pg_sql_number(t->c->sql[PFS_BASELINE], 0);
    for (struct compared_column *col = t->columns; col < t->end; col++, i++) {
        const char *old = value(t, PFS_BASELINE, i);

        col->differs = *old && strcmp(old, value(t, PFS_MIGRATED, i)) != 0;
        col->is_selected = false;
    }
    return finish_queries(t, has_row);
}

static void compare_row(struct compared_table *t)
{
    int i = 1;

    for (struct compared_column *col = t->columns; col < t->end; col++) {
        if (!col->is_selected)
            continue;
        const char *old = value(t, PFS_BASELINE, i), *now = value(t, PFS_MIGRATED, i);

        col->found.changed += *old && strcmp(old, now) != 0;
        col->found.nulled += *old && !*now;
        i++;
    }
}

static int64_t key_of(const struct compared_table *t, int side)
{
    return strtoll(value(t, side, 0), NULL, 10);
}

/* *unmatched: the baseline's rows whose key the migrated table lacks. */
static int merge_rows(struct compared_table *t, uint64_t *unmatched)
{
    struct pfs_pg_session *const *sql = t->c->sql;
    int has_row[PFS_COMPARED_SIDES];
    const int err = send_queries(t, false);

    if (err)
        return err;
    for (int side = 0; side < PFS_COMPARED_SIDES; side++)
        has_row[side] = pfs_pg_sql_next(sql[side]);
    while (has_row[PFS_BASELINE] > 0) {
        const int64_t key = key_of(t, PFS_BASELINE);

        while (has_row[PFS_MIGRATED] > 0 && key_of(t, PFS_MIGRATED) < key) /* a new row */
            has_row[PFS_MIGRATED] = pfs_pg_sql_next(sql[PFS_MIGRATED]);
        if (has_row[PFS_MIGRATED] > 0 && key_of(t, PFS_MIGRATED) == key) {
            compare_row(t);
            has_row[PFS_MIGRATED] = pfs_pg_sql_next(sql[PFS_MIGRATED]);
        } else {
            ++*unmatched;
        }
        has_row[PFS_BASELINE] = pfs_pg_sql_next(sql[PFS_BASELINE]);
    }
    return finish_queries(t, has_row);
}

/* Compare the rows that have kept their key. Only if some haven't may columns still differ
 * afterwards. */
static int compare_by_key(struct compared_table *t)
{
    bool has_key = false, differs = false;
    uint64_t unmatched = 0;
    int err;

    for (const struct compared_column *col = t->columns; col < t->end; col++) {
        has_key |= col->is_key;
        differs |= col->differs;
    }
    if (!has_key || !differs)
        return 0;
    for (struct compared_column *col = t->columns; col < t->end; col++)
        col->is_selected = col->differs && !col->is_key;
    err = merge_rows(t, &unmatched);
    t->lacks_rows |= unmatched > 0;
    for (struct compared_column *col = t->columns; col < t->end; col++) {
        col->found.has_key = true;
        col->differs &= unmatched > 0 && col->found.changed == 0;
        col->is_key = col->is_selected = false;
    }
    return err;
}

static int compare_columns(struct compared_table *t)
{
    int err = compare_sums(t);

    if (!err)
        err = compare_by_key(t);
    for (struct compared_column *col = t->columns; !err && col < t->end; col++) {
        if (!col->differs)
            continue;
        col->is_key = true;
        err = merge_rows(t, &col->found.unmatched);
        col->is_key = false;
    }
    return err;
}

/* --- tables ----------------------------------------------------------------------------------- */

static void record(struct pfs_rehearsal *r, struct pfs_existing_table *table,
                   struct pfs_overwrite found)
{
    struct pfs_overwrite *o = pfs_rehearsal_alloc(r, sizeof(*o));

    if (!o)
        return;
    pfs_rehearsal_list_table(r, table);
    *o = found;
    o->table = &table->facts;
    o->next = r->facts.overwrites;
    r->facts.overwrites = o;
}

static void record_columns(const struct compared_table *t, struct pfs_existing_table *table)
{
    table->facts.is_preserved = !t->lacks_rows;
    for (const struct compared_column *col = t->columns; col < t->end; col++) {
        const bool is_preserved = col->found.changed == 0 && col->found.unmatched == 0;

        if (!is_preserved)
            record(t->c->r, table, col->found);
        table->facts.is_preserved &= is_preserved;
        for (struct pfs_column_facts *c = table->facts.columns; c; c = c->next)
            if (strcmp(c->name, col->found.column) == 0)
                c->is_preserved = is_preserved;
    }
}

/* The server's message might quote a value, so only its SQLSTATE is kept. */
static const char *describe_failure(const struct pfs_comparison *c)
{
    const char *state = pfs_pg_sql_state(c->sql[PFS_BASELINE]);

    if (!*state)
        state = pfs_pg_sql_state(c->sql[PFS_MIGRATED]);
    return *state ? pfs_rehearsal_text(c->r, pfs_path("reading it fails (SQLSTATE %s)", state).s)
                  : NULL;
}

/* Its columns are n of the rows, from `first` on. */
static int compare_table(const struct pfs_comparison *c, struct pfs_existing_table *table,
                         const json_t *rows, size_t first, size_t n)
{
    struct compared_table t = {.c = c, .columns = calloc(n, sizeof(*t.columns))};
    const char *failure;
    int err;

    if (!t.columns)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    t.end = t.columns + n;
    for (size_t i = 0; i < n; i++) {
        struct compared_column *col = &t.columns[i];

        for (int side = 0; side < PFS_COMPARED_SIDES; side++) {
            t.source[side] = pfs_pg_kept(rows, first, SOURCE + side);
            col->expression[side] = pfs_pg_kept(rows, first + i, EXPRESSION + side);
        }
        col->is_key = *pfs_pg_kept(rows, first + i, IS_KEY) == 't';
        col->found.column = pfs_rehearsal_text(c->r, pfs_pg_kept(rows, first + i, NAME));
        col->found.type_change =
            pfs_rehearsal_text(c->r, pfs_pg_kept(rows, first + i, TYPE_CHANGE));
    }
    if (table->facts.bytes >= NOTICE_BYTES)
        pfs_notice("Comparing the values of a table of %s.", pfs_bytes(table->facts.bytes).s);
    err = compare_columns(&t);
    if (!err)
        record_columns(&t, table);
    free(t.columns);

    failure = err ? describe_failure(c) : NULL;
    if (failure)
        record(c->r, table, (struct pfs_overwrite){.unknown = failure});
    return err && !failure ? err : pfs_comparison_check_canceled(c);
}

static bool is_partly_cold(const struct pfs_rehearsal *r, const struct pfs_table_facts *whole)
{
    for (size_t i = 0; i < r->n_tables; i++)
        if (r->tables[i]->facts.is_cold && r->tables[i]->facts.partition_of == whole)
            return true;
    return whole->is_cold;
}

/* Rows move between partitions, so those are compared through their parents. */
static int list_columns(const struct pfs_comparison *c, json_t **rows)
{
    struct pfs_oid_map changed = {0};
    int err;

    for (size_t i = 0; i < c->r->n_tables; i++) {
        const struct pfs_table_facts *t = &c->r->tables[i]->facts;

        if (!c->r->tables[i]->may_have_new_values)
            continue;
        (void)pfs_rehearsal_map_entry(c->r, &changed, t->oid, 1);
        (void)pfs_rehearsal_map_entry(c->r, &changed, pfs_whole_table(t)->oid, 1);
    }
    char *oids = pfs_oid_array_text(&changed);

    err = oids ? pfs_comparison_ask(c, list_compared_columns, oids, rows)
               : pfs_fail(PFS_ENOMEM, "out of memory");
    free(oids);
    pfs_oid_map_release(&changed, free);
    return err;
}

int pfs_compare_values(const struct pfs_comparison *c)
{
    json_t *rows = NULL;
    int err = list_columns(c, &rows);

    for (size_t first = 0, end = 0; !err && first < json_array_size(rows); first = end) {
        struct pfs_existing_table *table = pfs_comparison_table(c, rows, first);

        while (strcmp(pfs_pg_kept(rows, end, OID), pfs_pg_kept(rows, first, OID)) == 0)
            end++;
        if (table && is_partly_cold(c->r, &table->facts))
            record(c->r, table,
                   (struct pfs_overwrite){.unknown =
                                              "--warm leaves it out, or the role can't read it"});
        else if (table)
            err = compare_table(c, table, rows, first, end - first);
    }
    json_decref(rows);
    return err;
}
