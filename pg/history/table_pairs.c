#include "pg/history/table_pairs.h"

#include <stdlib.h>
#include <string.h>

#include "base/array.h"
#include "pg/history/catalog_sql.h"

/* Tables of the catalog have oids below 16384; temporary ones are left over from the crash. */
static const char list_query[] =
    "select c.oid, relkind, relpersistence = 'u', format('%I.%I', nspname, relname), "
    "quote_ident(nspname), quote_ident(relname), " PFS_PG_FILE_SQL ", "
    "(select left(encode(sha256(textsend(concat(relispopulated, string_agg(format("
    " '%s %L %s %L %L', attnum, attname, atttypmod, attmissingval, " PFS_PG_TYPE_ID_SQL "), '' "
    " order by attnum)))), 'hex'), 32) from pg_attribute a where attrelid = c.oid and attnum > 0) "
    "from pg_class c join pg_namespace n on n.oid = relnamespace "
    "where relkind in ('r', 'p', 'm', 'S') and relpersistence <> 't' "
    "and (c.oid >= 16384 or c.oid in (2613, 2995))";

/* A name as it is, or as in SQL; without a schema, that of any schema. */
static const char named_query[] =
    "select c.oid from pg_class c join pg_namespace n on n.oid = relnamespace "
    "where $1 in (relname::text, nspname || '.' || relname, quote_ident(relname), "
    "format('%I.%I', nspname, relname)) or lower($1) in (relname::text, nspname || '.' || relname)";

static const char family_query[] =
    "with recursive w(oid) as (select $1::oid union select inhrelid from pg_inherits, w "
    "where inhparent = w.oid) select oid from w";

static int by_name(const void *a, const void *b)
{
    return strcmp(((const struct pfs_pg_listed *)a)->name, ((const struct pfs_pg_listed *)b)->name);
}

static int add_relation(struct pfs_pg_session *s, struct pfs_pg_listed **all, size_t *n)
{
    int err = pfs_array_grow(all, *n, 1, sizeof(**all));

    if (err)
        return err;
    struct pfs_pg_listed *r = &(*all)[(*n)++];
    char **const texts[] = {&r->name, &r->schema, &r->alone, &r->file, &r->shape};

    *r = (struct pfs_pg_listed){.oid = (uint32_t)strtoul(pfs_pg_sql_value(s, 0, 0), NULL, 10),
                                .kind = *pfs_pg_sql_value(s, 0, 1),
                                .unlogged = *pfs_pg_sql_value(s, 0, 2) == 't'};
    for (int i = 0; i < 5; i++)
        if (!(*texts[i] = strdup(pfs_pg_sql_value(s, 0, 3 + i))))
            err = pfs_fail(PFS_ENOMEM, "out of memory");
    return err;
}

static int list_side(struct pfs_pg_session *s, struct pfs_pg_listed **all, size_t *n)
{
    int err = pfs_pg_sql_stream(s, list_query);

    while (!err && (err = pfs_pg_sql_next(s)) == 1)
        err = add_relation(s, all, n);
    if (!err && *n)
        qsort(*all, *n, sizeof(**all), by_name);
    return err;
}

static struct pfs_pg_listed *listed_in_row(const struct pfs_pg_pairs *p, unsigned side,
                                           const struct pfs_pg_session *s, int row)
{
    const unsigned long oid = strtoul(pfs_pg_sql_value(s, row, 0), NULL, 10);

    for (size_t i = 0; i < p->n_of[side]; i++)
        if (p->of[side][i].oid == oid)
            return &p->of[side][i];
    return NULL;
}

static int mark_named(struct pfs_pg_session *s, struct pfs_pg_pairs *p, unsigned side,
                      const char *name, bool *found)
{
    const int err = pfs_pg_sql_run(s, named_query, 1, &name);

    for (int row = 0; !err && row < pfs_pg_sql_rows(s); row++) {
        struct pfs_pg_listed *r = listed_in_row(p, side, s, row);

        if (r)
            *found = r->named = true;
    }
    return err;
}

/* The tables that are named on either side, and all that belong to them on this one. */
static int mark_wanted(struct pfs_pg_session *s, struct pfs_pg_pairs *p, unsigned side)
{
    int err = 0;

    for (size_t i = 0; i < p->n_of[side] && !err; i++) {
        const struct pfs_pg_listed *top = &p->of[side][i];

        if (!top->named && !(top->other && top->other->named))
            continue;
        err = pfs_pg_sql_run(s, family_query, 1, PFS_ARGS(pfs_path("%u", top->oid).s));
        for (int row = 0; !err && row < pfs_pg_sql_rows(s); row++) {
            struct pfs_pg_listed *r = listed_in_row(p, side, s, row);

            if (r)
                r->wanted = true;
        }
    }
    return err;
}

static void join(struct pfs_pg_listed *a, struct pfs_pg_listed *b)
{
    if (a && !a->other && !b->other && a->kind == b->kind) {
        a->other = b;
        b->other = a;
    }
}

static void match(struct pfs_pg_pairs *p)
{
    struct pfs_pg_listed *const as = p->of[0], *const bs = p->of[1];

    for (size_t i = 0; i < p->n_of[1] && as; i++)
        join(bsearch(&bs[i], as, p->n_of[0], sizeof(*as), by_name), &bs[i]);
    for (size_t i = 0; i < p->n_of[1]; i++)
        for (size_t k = 0; k < p->n_of[0] && !bs[i].other; k++)
            if (as[k].oid == bs[i].oid)
                join(&as[k], &bs[i]);
}

int pfs_pg_pairs_list(struct pfs_pg_side sides[2], const char *const *names, bool *found,
                      struct pfs_pg_pairs *p)
{
    int err = 0;

    *p = (struct pfs_pg_pairs){0};
    for (unsigned i = 0; i < 2 && !err; i++) {
        err = list_side(sides[i].sql, &p->of[i], &p->n_of[i]);
        for (unsigned k = 0; names[k] && !err; k++)
            err = mark_named(sides[i].sql, p, i, names[k], &found[k]);
    }
    if (err)
        return err;
    if (!(p->pairs = calloc(p->n_of[0] + p->n_of[1] + 1, sizeof(*p->pairs))))
        return pfs_fail(PFS_ENOMEM, "out of memory");
    match(p);
    if ((err = mark_wanted(sides[0].sql, p, 0)) || (err = mark_wanted(sides[1].sql, p, 1)))
        return err;
    for (unsigned side = 2; side-- > 0;) {
        for (size_t i = 0; i < p->n_of[side]; i++) {
            struct pfs_pg_listed *r = &p->of[side][i];
            struct pfs_pg_listed *other =
                r->other && (!names[0] || r->other->wanted) ? r->other : NULL;

            if ((side == 0 && other) || (names[0] && !r->wanted))
                continue;
            p->pairs[p->n].is[side] = r;
            p->pairs[p->n++].is[!side] = other;
        }
    }
    return 0;
}

void pfs_pg_pairs_release(struct pfs_pg_pairs *p)
{
    for (unsigned side = 0; side < 2; side++) {
        for (size_t i = 0; i < p->n_of[side]; i++) {
            const struct pfs_pg_listed *r = &p->of[side][i];

            free(r->name);
            free(r->schema);
            free(r->alone);
            free(r->file);
            free(r->shape);
        }
        free(p->of[side]);
    }
    free(p->pairs);
    *p = (struct pfs_pg_pairs){0};
}

bool pfs_pg_pair_is_untouched(const struct pfs_pg_pair *p, struct pfs_pg_changed_pages *pages)
{
    const struct pfs_pg_listed *a = p->is[0], *b = p->is[1];

    if ((a ? a : b)->kind == 'p')
        return true;
    if (!a || !b || a->oid != b->oid || strcmp(a->file, b->file) != 0 ||
        strcmp(a->shape, b->shape) != 0)
        return false;
    const struct pfs_pg_pages *changed = pfs_pg_changed_pages_of(pages, b->file);

    return !changed->all && changed->n == 0;
}

int pfs_pg_pair_load(struct pfs_pg_side sides[2], const struct pfs_pg_pair *p,
                     struct pfs_pg_loaded_pair *out)
{
    int err = 0;

    *out = (struct pfs_pg_loaded_pair){0};
    for (unsigned i = 0; i < 2 && !err; i++) {
        if (p->is[i]) {
            err = pfs_pg_table_load(sides[i].sql, p->is[i]->oid, &out->tables[i]);
            out->shape = out->at[i] = &out->tables[i];
        }
    }
    return err;
}

void pfs_pg_pair_unload(struct pfs_pg_loaded_pair *l)
{
    pfs_pg_table_release(&l->tables[0]);
    pfs_pg_table_release(&l->tables[1]);
}

bool pfs_pg_pair_has_same_columns(const struct pfs_pg_loaded_pair *l)
{
    if (!l->at[0] || !l->at[1] || l->at[0]->n_columns != l->at[1]->n_columns)
        return false;
    for (unsigned i = 0; i < l->at[1]->n_columns; i++) {
        const struct pfs_pg_column *b = &l->at[1]->columns[i];
        const struct pfs_pg_column *a = pfs_pg_column_match(l->at[1], b, l->at[0]);

        if (!a || strcmp(a->name, b->name) != 0 || strcmp(a->type, b->type) != 0)
            return false;
    }
    return true;
}

int pfs_pg_pair_sequence(struct pfs_pg_side sides[2], const struct pfs_pg_pair *p,
                         char states[2][32])
{
    int err = 0;

    for (unsigned i = 0; i < 2; i++) {
        states[i][0] = '\0';
        if (p->is[i] && !err)
            err = pfs_pg_sql(
                sides[i].sql,
                pfs_path("select last_value || ', ' || is_called from %s", p->is[i]->name).s, NULL,
                states[i], sizeof(states[i]));
    }
    return err;
}
