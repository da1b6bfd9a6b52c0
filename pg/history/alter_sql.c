/* Writes the statements of a diff script for objects that must be altered in place, since they
 * can't be dropped and created again: tables, sequences, enums (sql_script.h).
 *
 * A query lists the parts of an object in each of the two databases, with these columns: a key; a
 * definition; the statement that adds the part, the one that drops it, and those that change it, of
 * which the first that works is taken. A part that can't be changed is dropped and added.
 * Statements may be NULL. */
#include <stdlib.h>
#include <string.h>

#include "base/embed.h"
#include "base/json.h"
#include "pg/history/sql_script.h"
#include "pg/logical/source_reader.h"

enum { KEY, DEFINITION, ADD, DROP, CHANGE };

PFS_EMBED(alter_parts_sql, "pg/history/alter_parts.sql");

/* A new column gets the value that B's older rows have, so that these needn't be updated. Values
 * that a cast gets wrong are mended with the rows. Views stand in the way of a new type; they are
 * created again. */
static const char columns[] =
    "with c as (select a.*, format('ALTER TABLE %s ', attrelid::regclass) alter_all, "
    "format_type(atttypid, atttypmod) as type, case when attcollation <> typcollation then "
    "' COLLATE ' || attcollation::regcollation end collated, "
    "pg_get_expr(adbin, adrelid) as expression from pg_attribute a join pg_type t on t.oid = "
    "atttypid left join pg_attrdef on adrelid = attrelid and adnum = attnum "
    "where attrelid = $1 and attnum > 0 and not attisdropped) "
    "select attname, concat(type, collated), concat(alter_all, format('ADD COLUMN %I ', attname), "
    "type, collated, case when attgenerated <> '' then format(' GENERATED ALWAYS AS (%s) %s', "
    "expression, case attgenerated when 's' then 'STORED' else 'VIRTUAL' end) when atthasmissing "
    "then format(' DEFAULT %L; %sALTER %I DROP DEFAULT', array_to_string(attmissingval, ''), "
    "alter_all, attname) end), format('%sDROP COLUMN %I CASCADE', alter_all, attname), "
    "retype, format('%s USING %I::text::%s', retype, attname, type), "
    "format('%sALTER %I DROP NOT NULL; %s USING NULL', alter_all, attname, retype) "
    "from c, concat(alter_all, format('ALTER %I TYPE ', attname), type, collated) retype "
    "order by attnum";

static const char views_in_the_way[] =
    "select distinct format('DROP %sVIEW IF EXISTS %s CASCADE', case relkind when 'm' then "
    "'MATERIALIZED ' end, ev_class::regclass) from pg_depend d, pg_rewrite r, pg_class c, "
    "pg_attribute where refclassid = 'pg_class'::regclass and refobjid = $1 and attrelid = $1 and "
    "attname = $2 and refobjsubid = attnum and classid = 'pg_rewrite'::regclass and "
    "r.oid = objid and c.oid = ev_class and relkind in ('v', 'm')";

/* RESTART keeps the value within the new bounds; the right one is set with the rows. */
#define SEQUENCE_PARTS(restart)                                                                    \
    "select '', d, format('ALTER SEQUENCE %s %s" restart "', seqrelid::regclass, d), null "        \
    "from pg_sequence, format('AS %s INCREMENT %s MINVALUE %s MAXVALUE %s START %s CACHE %s "      \
    "%sCYCLE', seqtypid::regtype, seqincrement, seqmin, seqmax, seqstart, seqcache, "              \
    "case when not seqcycle then 'NO ' end) d where seqrelid = $1"

/* The last one first, so that each has its successor. */
static const char labels[] =
    "select enumlabel, '', format('ALTER TYPE %s ADD VALUE %L', enumtypid::regtype, enumlabel) || "
    "coalesce(' BEFORE ' || quote_literal(lead(enumlabel) over (order by enumsortorder)), ''), "
    "null "
    "from pg_enum where enumtypid = $1 order by enumsortorder desc";

/* Sessions have one result each, so rows are copied before A runs anything else. */
static int fetch(struct pfs_pg_session *sql, const char *query, const char *oid, const char *second,
                 json_t **out)
{
    const int err = pfs_pg_sql_run(sql, query, second ? 2 : 1, PFS_ARGS(oid, second));

    *out = json_array();
    for (int i = 0; !err && i < pfs_pg_sql_rows(sql); i++) {
        json_t *row = json_array();

        for (int k = 0; k < pfs_pg_sql_columns(sql); k++)
            json_array_append_new(row, json_string_nocheck(pfs_pg_sql_value(sql, i, k)));
        json_array_append_new(*out, row);
    }
    return err;
}

static const char *field(const json_t *part, size_t i)
{
    const char *text = json_string_value(json_array_get(part, i));

    return text ? text : "";
}

static const json_t *counterpart(const json_t *parts, const json_t *part)
{
    const json_t *other;

    for (size_t i = 0; (other = json_array_get(parts, i)); i++)
        if (strcmp(field(other, KEY), field(part, KEY)) == 0)
            break;
    return other;
}

static bool is_same(const json_t *part, const json_t *other)
{
    return other && strcmp(field(part, DEFINITION), field(other, DEFINITION)) == 0;
}

static int try_field(struct pfs_pg_script *s, const json_t *part, size_t i)
{
    return *field(part, i) ? pfs_pg_script_try(s, "%s;", field(part, i)) : 1;
}

static int change_column(struct pfs_pg_script *s, const char *oid, const json_t *column)
{
    json_t *views;
    int err = fetch(s->sides[0].sql, views_in_the_way, oid, field(column, KEY), &views);

    for (size_t i = 0; err >= 0 && i < json_array_size(views); i++)
        err = try_field(s, json_array_get(views, i), 0);
    json_decref(views);
    for (size_t i = CHANGE; err >= 0 && i < json_array_size(column); i++)
        if ((err = try_field(s, column, i)) == 0)
            break;
    return err;
}

static int alter_parts(struct pfs_pg_script *s, const char *query, const char *const oids[2],
                       bool drops, bool adds)
{
    json_t *parts[2] = {NULL, NULL};
    const json_t *part;
    int err = 0;

    for (unsigned i = 0; i < 2 && !err; i++)
        err = fetch(s->sides[i].sql, query, oids[i], NULL, &parts[i]);
    for (size_t i = 0; drops && err >= 0 && (part = json_array_get(parts[0], i)); i++) {
        const json_t *other = counterpart(parts[1], part);

        if (!is_same(part, other) && !*field(other, CHANGE))
            err = try_field(s, part, DROP);
    }
    for (size_t i = 0; adds && err >= 0 && (part = json_array_get(parts[1], i)); i++) {
        const json_t *other = counterpart(parts[0], part);

        if (other && !is_same(part, other) && *field(part, CHANGE))
            err = change_column(s, oids[0], part);
        else if (!is_same(part, other))
            err = try_field(s, part, ADD);
    }
    json_decref(parts[0]);
    json_decref(parts[1]);
    return err < 0 ? err : 0;
}

/* Parts are dropped before the columns change, and added after the rows have. */
static int alter_table(struct pfs_pg_script *s, const char *const oids[2], bool is_after_rows)
{
    static const char chosen[] =
        "with chosen as (select *, oid::regclass::text as name from pg_class where oid = $1)";
    char *query;

    if (asprintf(&query, "%s\n%s%s", chosen, pfs_table_parts_sql, alter_parts_sql) < 0)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    const int err = alter_parts(s, query, oids, !is_after_rows, is_after_rows);

    free(query);
    return err || is_after_rows ? err : alter_parts(s, columns, oids, true, true);
}

int pfs_pg_script_alter(struct pfs_pg_script *s, const struct pfs_pg_object *a,
                        const struct pfs_pg_object *b, enum pfs_pg_step step)
{
    const char *const oids[2] = {a->oid, b->oid};
    const char *sequence_parts = s->existing ? SEQUENCE_PARTS("") : SEQUENCE_PARTS(" RESTART");

    if (strcmp(b->kind, "TYPE") == 0)
        return step == PFS_PG_LABELS ? alter_parts(s, labels, oids, false, true) : 0;
    if (strcmp(b->kind, "SEQUENCE") == 0)
        return step == PFS_PG_BEFORE_ROWS ? alter_parts(s, sequence_parts, oids, false, true) : 0;
    if (strcmp(b->kind, "TABLE") != 0 || step == PFS_PG_LABELS)
        return 0;
    return alter_table(s, oids, step == PFS_PG_AFTER_ROWS);
}

/* --- renames ---------------------------------------------------------------------------------- */

static int rename_columns(struct pfs_pg_script *s, const struct pfs_pg_pair *p)
{
    struct pfs_pg_loaded_pair l;
    int err = pfs_pg_pair_load(s->sides, p, &l);

    for (unsigned i = 0; err >= 0 && i < l.at[1]->n_columns; i++) {
        const struct pfs_pg_column *b = &l.at[1]->columns[i];
        const struct pfs_pg_column *a = pfs_pg_column_match(l.at[1], b, l.at[0]);

        if (a && strcmp(a->name, b->name) != 0)
            err = pfs_pg_script_try(s, "ALTER TABLE %s RENAME COLUMN %s TO %s;", l.at[0]->name,
                                    a->quoted, b->quoted);
    }
    pfs_pg_pair_unload(&l);
    return err;
}

/* What fails here is dropped and created instead. */
int pfs_pg_script_renames(struct pfs_pg_script *s)
{
    struct pfs_pg_pairs all;
    int err = pfs_pg_pairs_list(s->sides, PFS_ARGS(NULL), NULL, &all);

    s->what = pfs_path("renames");
    for (size_t i = 0; err >= 0 && i < all.n; i++) {
        const struct pfs_pg_listed *a = all.pairs[i].is[0], *b = all.pairs[i].is[1];

        if (!a || !b)
            continue;
        if (strcmp(a->shape, b->shape) != 0)
            err = rename_columns(s, &all.pairs[i]);
        if (err >= 0 && strcmp(a->alone, b->alone) != 0 &&
            (err = pfs_pg_script_try(s, "ALTER TABLE %s RENAME TO %s;", a->name, b->alone)))
            continue;
        if (err >= 0 && strcmp(a->schema, b->schema) != 0)
            err = pfs_pg_script_try(s, "ALTER TABLE %s.%s SET SCHEMA %s;", a->schema, b->alone,
                                    b->schema);
    }
    pfs_pg_pairs_release(&all);
    return err < 0 ? err : 0;
}
