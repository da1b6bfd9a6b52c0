#include "fs/api/commit_json.h"

#include <string.h>

#include "fs/api/operation.h"

enum kind { INSERT, UPDATE, DELETE, CREATE, TRUNCATE, ALTER, REWRITE, DROP, OTHER, KINDS };
static const char *const kind_names[KINDS] = {"insert", "update",  "delete", "create", "truncate",
                                              "alter",  "rewrite", "drop",   "other"};

#define LEVELS_MAX 100 /* of partitions */

/* How many rows these destroy is not in the WAL, so no number of rows excludes them. */
#define DESTRUCTIVE (1u << TRUNCATE | 1u << ALTER | 1u << DROP)

static unsigned kinds_of(const struct pfs_pg_ddl *ddl)
{
    const unsigned what = ddl->what;

    return (what & PFS_PG_DDL_CREATED ? 1u << CREATE : 0) |
           (what & PFS_PG_DDL_TRUNCATED ? 1u << TRUNCATE : 0) |
           (what & (PFS_PG_DDL_ALTERED | PFS_PG_DDL_RENAMED) ? 1u << ALTER : 0) |
           (what & PFS_PG_DDL_REWRITTEN ? 1u << REWRITE : 0) |
           (what & PFS_PG_DDL_DROPPED ? 1u << DROP : 0);
}

/* --- choosing --------------------------------------------------------------------------------- */

int pfs_commit_filter_init(struct pfs_commit_filter *f, const json_t *request)
{
    const char *word = pfs_arg_text(request, "kinds");

    *f = (struct pfs_commit_filter){
        pfs_arg_text(request, "database"), pfs_arg_text(request, "table"), word ? 0 : ~0u,
        pfs_json_uint(request, "min_rows"), pfs_json_bool(request, "or_ddl")};
    for (size_t len; word; word = word[len] ? word + len + 1 : NULL) {
        unsigned k = 0;

        len = strcspn(word, ",");
        while (k < KINDS &&
               (strlen(kind_names[k]) != len || strncasecmp(word, kind_names[k], len) != 0))
            k++;
        if (k == KINDS)
            return pfs_fail(PFS_EINVAL,
                            "there is no kind of change called '%.*s'; the kinds are insert, "
                            "update, delete, truncate, drop, alter, create, rewrite and other",
                            (int)len, word);
        f->kinds |= 1u << k;
    }
    return 0;
}

/* A name that isn't UTF-8 is asked for as it is shown. */
static bool is_name(const char *wanted, size_t len, const char *name)
{
    const char *high = name;
    json_t *shown;
    bool is_equal = strlen(name) == len && memcmp(wanted, name, len) == 0;

    while (*high && !(*high & 0x80))
        high++;
    if (is_equal || !*high || !(shown = pfs_json_text(name)))
        return is_equal;
    is_equal = json_string_length(shown) == len && !memcmp(wanted, json_string_value(shown), len);
    json_decref(shown);
    return is_equal;
}

/* wanted: TABLE or SCHEMA.TABLE; either name may have dots. */
static bool is_table(const char *wanted, const char *schema, const char *table)
{
    if (!*table)
        return false;
    for (const char *dot = strchr(wanted, '.'); dot; dot = strchr(dot + 1, '.'))
        if (is_name(wanted, (size_t)(dot - wanted), schema) &&
            is_name(dot + 1, strlen(dot + 1), table))
            return true;
    return is_name(wanted, strlen(wanted), table);
}

static bool is_within_table(const char *wanted, const struct pfs_pg_commit *c,
                            const struct pfs_pg_relation *r)
{
    struct pfs_pg_relation above = *r;

    for (unsigned i = 0; !is_table(wanted, above.schema, above.table); i++)
        if (i == LEVELS_MAX || !pfs_pg_names_parent(c->names, &above))
            return false;
    return true;
}

static bool is_of_database(const struct pfs_commit_filter *f, const char *name)
{
    return !f->database || !*name || is_name(f->database, strlen(f->database), name);
}

static bool ddl_passes(const struct pfs_commit_filter *f, const struct pfs_pg_commit *c,
                       const struct pfs_pg_ddl *ddl)
{
    const struct pfs_pg_relation *r = &ddl->relation;

    if (!(kinds_of(ddl) & f->kinds & (f->min_rows && !f->or_ddl ? DESTRUCTIVE : ~0u)))
        return false;
    if (r->kind == PFS_PG_KIND_DATABASE) /* any table may have been in it */
        return (is_of_database(f, r->name) ||
                (*ddl->old_name && is_of_database(f, ddl->old_name))) &&
               (!f->table || ddl->what & PFS_PG_DDL_DROPPED);
    return is_of_database(f, r->database) && (!f->table || is_within_table(f->table, c, r) ||
                                              is_table(f->table, ddl->old_schema, ddl->old_name));
}

/* A table whose name isn't known may be the one that is asked for. */
static bool rows_pass(const struct pfs_commit_filter *f, const struct pfs_pg_commit *c,
                      const struct pfs_pg_relation *r)
{
    return !f->table || !r->oid || is_within_table(f->table, c, r);
}

static uint64_t count_rows(const struct pfs_commit_filter *f, const struct pfs_pg_row_counts *rows)
{
    return (f->kinds & 1u << INSERT ? rows->inserted : 0) +
           (f->kinds & 1u << UPDATE ? rows->updated : 0) +
           (f->kinds & 1u << DELETE ? rows->deleted : 0);
}

bool pfs_commit_filter_passes(const struct pfs_commit_filter *f, const struct pfs_pg_commit *c)
{
    uint64_t n = 0;

    for (size_t i = 0; i < c->n_ddl; i++)
        if (ddl_passes(f, c, &c->ddl[i]))
            return true;
    if (!is_of_database(f, c->database))
        return false;
    for (const struct pfs_pg_table_rows *t = c->tables; t && t < c->tables + c->n_tables; t++)
        if (rows_pass(f, c, &t->relation))
            n += count_rows(f, &t->rows);
    for (size_t i = 0; i < c->skipped.n; i++) {
        const struct pfs_pg_skipped_table *t = &c->skipped.tables[i];

        if (!*t->relation.table) /* the follower has missed a time, in which anything may be */
            return true;
        if (f->table && !is_within_table(f->table, c, &t->relation))
            continue;
        if (t->is_truncated && f->kinds & 1u << TRUNCATE)
            return true;
        n += count_rows(f, &t->rows);
    }
    if (c->is_partial || c->is_unreadable || (n > 0 && n >= f->min_rows))
        return true;
    return c->changes_catalogs && c->n_ddl == 0 && f->kinds & 1u << OTHER && !f->table &&
           !f->min_rows;
}

/* --- describing ------------------------------------------------------------------------------- */

void pfs_json_set_rows(json_t *j, const struct pfs_pg_row_counts *rows)
{
    pfs_json_set_uint(j, "inserted", rows->inserted);
    pfs_json_set_uint(j, "updated", rows->updated);
    pfs_json_set_uint(j, "deleted", rows->deleted);
}

static void set_name(json_t *j, const char *key, const char *name)
{
    pfs_json_set_text(j, key, *name ? name : NULL);
}

json_t *pfs_json_skipped(const struct pfs_pg_skipped *skipped)
{
    json_t *list = json_array();

    for (size_t i = 0; i < skipped->n; i++) {
        json_t *one = json_object();

        set_name(one, "schema", skipped->tables[i].relation.schema);
        set_name(one, "table", skipped->tables[i].relation.table);
        pfs_json_set_rows(one, &skipped->tables[i].rows);
        json_array_append_new(list, one);
    }
    return list;
}

static const char *object_of(char kind)
{
    switch (kind) {
    case PFS_PG_KIND_DATABASE:
        return "database";
    case PFS_PG_KIND_SCHEMA:
        return "schema";
    case 'i':
    case 'I':
        return "index";
    case 'S':
        return "sequence";
    case 'v':
        return "view";
    case 'm':
        return "materialized view";
    case 'c':
        return "type";
    case 'f':
        return "foreign table";
    default:
        return "table";
    }
}

static void add_ddl(json_t *list, const struct pfs_pg_ddl *ddl)
{
    const struct pfs_pg_relation *r = &ddl->relation;
    const bool has_schema = r->kind != PFS_PG_KIND_DATABASE && r->kind != PFS_PG_KIND_SCHEMA;

    for (unsigned k = CREATE; k <= DROP; k++) {
        json_t *j = kinds_of(ddl) & 1u << k ? json_object() : NULL;

        if (!j)
            continue;
        pfs_json_set_text(j, "kind", kind_names[k]);
        pfs_json_set_text(j, "object", object_of(r->kind));
        set_name(j, "schema", has_schema ? r->schema : "");
        set_name(j, "name", r->name);
        if (k == TRUNCATE || k == REWRITE) {
            pfs_json_set_uint(j, "database_oid", r->database_oid);
            pfs_json_set_uint(j, "oid", r->oid);
        }
        if (k == ALTER && ddl->what & PFS_PG_DDL_RENAMED) {
            set_name(j, "old_schema", has_schema ? ddl->old_schema : "");
            set_name(j, "old_name", ddl->old_name);
        }
        json_array_append_new(list, j);
    }
}

void pfs_json_set_commit(json_t *j, const struct pfs_pg_commit *c)
{
    json_t *tables = json_array(), *ddl = json_array();
    struct pfs_pg_row_counts all = {0};

    for (size_t i = 0; i < c->n_tables; i++) {
        const struct pfs_pg_table_rows *t = &c->tables[i];
        json_t *one = json_object();

        set_name(one, "schema", t->relation.schema);
        set_name(one, "table", t->relation.table);
        if (!t->relation.oid)
            pfs_json_set_uint(one, "file", t->file.number);
        pfs_json_set_rows(one, &t->rows);
        json_array_append_new(tables, one);
        pfs_pg_row_counts_add(&all, &t->rows);
    }
    for (size_t i = 0; i < c->n_ddl; i++)
        add_ddl(ddl, &c->ddl[i]);
    set_name(j, "database", c->database);
    pfs_json_set_rows(j, &all);
    pfs_json_set_bool(j, "partial", c->is_partial);
    pfs_json_set_bool(j, "unreadable", c->is_unreadable);
    json_object_set_new(j, "skipped", pfs_json_skipped(&c->skipped));
    if (c->undone.first_xid) {
        pfs_json_set_uint(j, "undoes", c->undone.first_xid);
        pfs_json_set_bool(j, "undoes_more", c->undone.has_more);
    }
    pfs_json_set_bool(j, "catalogs", c->changes_catalogs);
    json_object_set_new(j, "tables", tables);
    json_object_set_new(j, "ddl", ddl);
}
