#include "pg/logical/change_sql.h"

#include <assert.h>
#include <string.h>

#include "pg/sql/sql_bulk.h"

struct writer {
    const json_t *layout;
    size_t n_columns;
    FILE *sql, *arguments;
    unsigned n_arguments;
};

static const char *field(const struct writer *w, size_t column, enum pfs_layout_field which)
{
    return pfs_pg_kept(w->layout, column, which);
}

static bool is(const struct writer *w, size_t column, enum pfs_layout_field which)
{
    return *field(w, column, which) == 't';
}

/* The value for one of the table's columns, or NULL. It is usually at the same index. */
static const struct pfs_pg_datum *find(const struct writer *w, const struct pfs_pg_tuple *tuple,
                                       size_t column)
{
    const char *name = field(w, column, PFS_LAYOUT_COLUMN);

    for (unsigned i = 0; i < tuple->n; i++) {
        const struct pfs_pg_datum *value = &tuple->values[(column + i) % tuple->n];

        if (strcmp(value->column, name) == 0)
            return value;
    }
    return NULL;
}

static void put_argument(struct writer *w, size_t column, const char *text)
{
    if (w->n_arguments++)
        fputc(',', w->arguments);
    pfs_pg_put_value(w->arguments, text);
    fprintf(w->sql, "$%u::%s", w->n_arguments, field(w, column, PFS_LAYOUT_TYPE));
}

/* A window's new columns appear one after the other. Otherwise they have changed their names. */
static bool fits(const struct writer *w, const struct pfs_pg_tuple *row, bool may_lack_columns)
{
    const struct pfs_pg_datum *earliest = row->values; /* for the next new column */
    unsigned n_found = 0;

    for (size_t i = 0; i < w->n_columns; i++) {
        const struct pfs_pg_datum *value = find(w, row, i);

        n_found += value != NULL;
        if (!value && !may_lack_columns && !is(w, i, PFS_LAYOUT_IS_GENERATED))
            return false;
        if (!is(w, i, PFS_LAYOUT_IS_ADDED))
            continue;
        if (value && value < earliest)
            return false;
        earliest = value ? value : row->values + row->n;
    }
    return row->exists && n_found == row->n;
}

static const struct pfs_pg_datum *find_stored(const struct writer *w,
                                              const struct pfs_pg_tuple *row, size_t column)
{
    return is(w, column, PFS_LAYOUT_IS_GENERATED) ? NULL : find(w, row, column);
}

/* The columns that the row lacks get their defaults. */
static const char *write_insert(struct writer *w, const struct pfs_pg_tuple *row)
{
    bool has_columns = false;

    fputs("insert into ", w->sql);
    fputs(field(w, 0, PFS_LAYOUT_TABLE), w->sql);
    for (size_t i = 0; i < w->n_columns; i++) {
        if (!find_stored(w, row, i))
            continue;
        fputs(has_columns ? "," : " (", w->sql);
        fputs(field(w, i, PFS_LAYOUT_QUOTED), w->sql);
        has_columns = true;
    }
    fputs(has_columns ? ") overriding system value select " : " select", w->sql);
    for (size_t i = 0; i < w->n_columns; i++) {
        const struct pfs_pg_datum *value = find_stored(w, row, i);

        if (!value)
            continue;
        if (value->is_unchanged)
            return "a value is missing in the stream";
        if (w->n_arguments)
            fputc(',', w->sql);
        put_argument(w, i, value->text);
    }
    fputs(" where true", w->sql);
    return NULL;
}

/* Returns whether there was anything to assign. */
static bool write_assignments(struct writer *w, const struct pfs_pg_tuple *row)
{
    for (size_t i = 0; i < w->n_columns; i++) {
        const struct pfs_pg_datum *value = find(w, row, i);

        if (!value || value->is_unchanged || is(w, i, PFS_LAYOUT_IS_GENERATED) ||
            is(w, i, PFS_LAYOUT_IS_IDENTITY))
            continue;
        fprintf(w->sql, "%s%s = ", w->n_arguments ? ", " : " set ", field(w, i, PFS_LAYOUT_QUOTED));
        put_argument(w, i, value->text);
    }
    return w->n_arguments > 0;
}

/* Returns whether the table has a key, and the tuple all of its values. */
static bool write_key(struct writer *w, const struct pfs_pg_tuple *tuple)
{
    bool has_key = false;

    for (size_t i = 0; i < w->n_columns; i++) {
        if (!*field(w, i, PFS_LAYOUT_EQUALS))
            continue;
        const struct pfs_pg_datum *value = find(w, tuple, i);

        if (!value || !value->text)
            return false;
        fprintf(w->sql, " and %s %s ", field(w, i, PFS_LAYOUT_QUOTED),
                field(w, i, PFS_LAYOUT_EQUALS));
        put_argument(w, i, value->text);
        has_key = true;
    }
    return has_key;
}

/* Values are compared as texts, since types such as json have no equality. */
static void write_whole_row(struct writer *w, const struct pfs_pg_tuple *old)
{
    fprintf(w->sql, PFS_CHANGE_SCAN "%s where true", field(w, 0, PFS_LAYOUT_TABLE));
    for (size_t i = 0; i < w->n_columns; i++) {
        const struct pfs_pg_datum *value = find(w, old, i);

        if (is(w, i, PFS_LAYOUT_IS_GENERATED))
            continue;
        fprintf(w->sql, " and %s::text collate \"C\" is not distinct from ",
                field(w, i, PFS_LAYOUT_QUOTED));
        put_argument(w, i, value ? value->text : NULL);
        fputs("::text", w->sql);
    }
    fputs(" limit 1)", w->sql);
}

/* An UPDATE without an old tuple is looked up by its new key. If it did change that key, no row
 * had it before, so none is found. Identity columns can't be assigned, and are checked instead. */
static bool write_condition(struct writer *w, const struct pfs_pg_change *c)
{
    fputs(" where true", w->sql);
    for (size_t i = 0; i < w->n_columns; i++) {
        const struct pfs_pg_datum *value =
            is(w, i, PFS_LAYOUT_IS_IDENTITY) ? find(w, &c->new, i) : NULL;

        if (value) {
            fprintf(w->sql, " and %s = ", field(w, i, PFS_LAYOUT_QUOTED));
            put_argument(w, i, value->text);
        }
    }
    if (write_key(w, c->old.exists ? &c->old : &c->new))
        return true;
    write_whole_row(w, &c->old);
    return c->old.exists && is(w, 0, PFS_LAYOUT_IS_FULL);
}

static const char *write_update_or_delete(struct writer *w, const struct pfs_pg_change *c)
{
    const bool deletes = c->kind == PFS_PG_CHANGE_DELETE;

    fputs(deletes ? "with changed as (delete from only " : "with changed as (update only ", w->sql);
    fputs(field(w, 0, PFS_LAYOUT_TABLE), w->sql);
    if (!deletes && !write_assignments(w, &c->new))
        return "an identity column was updated";
    if (!write_condition(w, c))
        return deletes && !c->old.exists
                   ? "rows were deleted, and it has no primary key or REPLICA IDENTITY"
                   : "it has no key, and rows were updated or deleted";
    fputs(" returning 1) select where 1 / ((select count(*) from changed) = 1)::int = 1", w->sql);
    return NULL;
}

const char *pfs_pg_change_sql(const struct pfs_pg_change *c, const json_t *layout,
                              bool may_lack_columns, FILE *statement, FILE *arguments,
                              unsigned *n_arguments)
{
    const bool has_columns = *pfs_pg_kept(layout, 0, PFS_LAYOUT_COLUMN);
    struct writer w = {layout, has_columns ? json_array_size(layout) : 0, statement, arguments, 0};

    assert(c->kind >= PFS_PG_CHANGE_INSERT && c->kind <= PFS_PG_CHANGE_DELETE);
    if (c->kind != PFS_PG_CHANGE_DELETE && !fits(&w, &c->new, may_lack_columns))
        return "a row has other columns";
    const char *obstacle =
        c->kind == PFS_PG_CHANGE_INSERT ? write_insert(&w, &c->new) : write_update_or_delete(&w, c);

    *n_arguments = w.n_arguments;
    return obstacle;
}

/* --- COPY ------------------------------------------------------------------------------------- */

bool pfs_pg_change_can_be_copied(const struct pfs_pg_change *c, const json_t *layout)
{
    const struct writer w = {.layout = layout, .n_columns = json_array_size(layout)};
    bool has_value = false;

    assert(c->kind == PFS_PG_CHANGE_INSERT);
    if (!fits(&w, &c->new, false))
        return false;
    for (unsigned i = 0; i < c->new.n; i++)
        if (c->new.values[i].is_unchanged)
            return false;
    for (size_t i = 0; i < w.n_columns && !has_value; i++)
        has_value = !is(&w, i, PFS_LAYOUT_IS_GENERATED);
    return has_value;
}

/* Without a list of columns, COPY takes all that aren't generated. */
void pfs_pg_change_copy_sql(const json_t *layout, FILE *statement)
{
    fprintf(statement, "copy %s from stdin", pfs_pg_kept(layout, 0, PFS_LAYOUT_TABLE));
}

static void put_copied(FILE *rows, const char *text)
{
    static const char special[] = "\\\t\n\r", letters[] = "\\tnr";

    while (*text) {
        const size_t n = strcspn(text, special);

        fwrite(text, 1, n, rows);
        text += n;
        if (*text) {
            fputc('\\', rows);
            fputc(letters[strchr(special, *text++) - special], rows);
        }
    }
}

void pfs_pg_change_copy_row(const struct pfs_pg_change *c, const json_t *layout, FILE *rows)
{
    const struct writer w = {.layout = layout, .n_columns = json_array_size(layout)};
    bool is_first = true;

    for (size_t i = 0; i < w.n_columns; i++) {
        const struct pfs_pg_datum *value = find_stored(&w, &c->new, i);

        if (!value)
            continue;
        if (!is_first)
            fputc('\t', rows);
        is_first = false;
        if (value->text)
            put_copied(rows, value->text);
        else
            fputs("\\N", rows);
    }
    fputc('\n', rows);
}
