/* Finds objects that are missing from the migrated schema although the migration didn't drop them
 * by name, and other gaps in that schema. */
#include <stdlib.h>

#include "apps/rehearse/comparison.h"
#include "base/embed.h"

PFS_EMBED(list_missing_objects, "apps/rehearse/missing_objects.sql");
PFS_EMBED(list_index_gaps, "apps/rehearse/index_gaps.sql");

/* With its partitions. Any plan is good enough for a small table. */
static bool is_large(const struct pfs_rehearsal *r, const struct pfs_existing_table *t)
{
    uint64_t weight = pfs_table_weight(&t->facts);

    for (size_t i = 0; t->facts.is_partitioned && i < r->n_tables; i++)
        if (r->tables[i]->facts.partition_of == &t->facts)
            weight += pfs_table_weight(&r->tables[i]->facts);
    return weight >= PFS_MANY_ROWS;
}

static int find_missing_objects(const struct pfs_comparison *c)
{
    enum { OID, KIND, QUOTED_NAME, NAME, CAN_BE_NAMED, OLD_TABLE, NEW_TABLE, IS_INDEXED };
    struct pfs_rehearsal *r = c->r;
    struct pfs_missing_object **tail = &r->facts.missing_objects;
    json_t *rows;
    const int err = pfs_comparison_ask(c, list_missing_objects, NULL, &rows);

    for (size_t i = 0; i < json_array_size(rows); i++) {
        struct pfs_existing_table *t = pfs_comparison_table(c, rows, i);
        const bool is_function = strcmp(pfs_pg_kept(rows, i, OID), "0") == 0;
        const char *name = pfs_pg_kept(rows, i, NAME);
        const bool is_named =
            *pfs_pg_kept(rows, i, CAN_BE_NAMED) == 't' &&
            (pfs_intentions_drop(&r->facts.intentions, name, pfs_pg_kept(rows, i, OLD_TABLE)) ||
             pfs_intentions_drop(&r->facts.intentions, name, pfs_pg_kept(rows, i, NEW_TABLE)));

        if (is_named || (!t && !is_function))
            continue;
        if (t && strcmp(pfs_pg_kept(rows, i, KIND), "statistics") == 0 && !is_large(r, t))
            continue;
        struct pfs_missing_object *o = pfs_rehearsal_alloc(r, sizeof(*o));

        if (!o)
            break;
        pfs_rehearsal_list_table(r, t);
        o->table = t ? &t->facts : NULL;
        o->kind = pfs_rehearsal_text(r, pfs_pg_kept(rows, i, KIND));
        o->name = pfs_rehearsal_text(r, pfs_pg_kept(rows, i, QUOTED_NAME));
        o->is_indexed = *pfs_pg_kept(rows, i, IS_INDEXED) == 't';
        *tail = o;
        tail = &o->next;
    }
    json_decref(rows);
    return err;
}

/* CREATE INDEX IF NOT EXISTS is content with one that an earlier attempt has left invalid. */
static bool is_created(const struct pfs_rehearsal_facts *facts, const char *index)
{
    for (const struct pfs_transaction_facts *t = facts->transactions; t; t = t->next)
        for (const struct pfs_statement_facts *s = t->statements; s; s = s->next)
            if (pfs_statement_has(s->sql, "create index") && pfs_statement_find_name(s->sql, index))
                return true;
    return false;
}

static bool matters(const struct pfs_rehearsal *r, const struct pfs_existing_table *t,
                    enum pfs_index_gap_kind kind, const char *index, bool is_old)
{
    switch (kind) {
    case PFS_INDEX_INVALID:
        return !is_old || is_created(&r->facts, index);
    case PFS_INDEX_LAST_DROPPED: /* if no DROP names it, it is a missing object */
        return is_large(r, t) && pfs_intentions_drop(&r->facts.intentions, index, "");
    case PFS_INDEX_UNANALYZED:
        return is_large(r, t) && !t->facts.partition_of;
    case PFS_INDEX_FOREIGN_KEY:
        return is_large(r, t);
    }
    return false;
}

static int find_index_gaps(const struct pfs_comparison *c)
{
    enum { OID, KIND, QUOTED_NAME, NAME, FIRST_KEY, IS_OLD, REFERENCED };
    struct pfs_rehearsal *r = c->r;
    struct pfs_index_gap **tail = &r->facts.index_gaps;
    json_t *rows;
    const int err = pfs_comparison_ask(c, list_index_gaps, NULL, &rows);

    for (size_t i = 0; i < json_array_size(rows); i++) {
        struct pfs_existing_table *t = pfs_comparison_table(c, rows, i);
        const enum pfs_index_gap_kind kind = atoi(pfs_pg_kept(rows, i, KIND));
        const bool is_old = *pfs_pg_kept(rows, i, IS_OLD) == 't';

        if (!t || !matters(r, t, kind, pfs_pg_kept(rows, i, NAME), is_old))
            continue;
        struct pfs_index_gap *gap = pfs_rehearsal_alloc(r, sizeof(*gap));

        if (!gap)
            break;
        pfs_rehearsal_list_table(r, t);
        gap->kind = kind;
        gap->table = &t->facts;
        gap->index = pfs_rehearsal_text(r, pfs_pg_kept(rows, i, QUOTED_NAME));
        gap->first_key = pfs_rehearsal_text(
            r,
            pfs_statement_shown(pfs_pg_kept(rows, i, FIRST_KEY), false, r->config->hides_values).s);
        gap->referenced = pfs_rehearsal_text(r, pfs_pg_kept(rows, i, REFERENCED));
        *tail = gap;
        tail = &gap->next;
    }
    json_decref(rows);
    return err;
}

int pfs_compare_schemas(const struct pfs_comparison *c)
{
    const int err = find_missing_objects(c);

    return err ? err : find_index_gaps(c);
}
