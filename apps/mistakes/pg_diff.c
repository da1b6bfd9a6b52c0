#include "apps/mistakes/pg_diff.h"

#include <string.h>

#include "base/daemon.h"
#include "base/embed.h"
#include "base/human_text.h"
#include "pg/history/sql_script.h"
#include "pg/sql/sql_bulk.h"

PFS_EMBED(pg_diff_globals_sql, "apps/mistakes/pg_diff_globals.sql");

struct database_diff {
    struct pfs_pg_side *sides;
    const struct pfs_pg_diff_request *request;
    const struct pfs_pg_diff_report *report;
    struct pfs_pg_changed_pages pages;
    bool found[PFS_PG_DIFF_TABLES_MAX];
    FILE *script; /* of the one database that differs */
    char script_database[64];
    bool is_script_incomplete;

    const struct pfs_pg_table *table; /* the one that is being compared */
    struct pfs_pg_table_change sums;
};

/* --- the report of a database ----------------------------------------------------------------- */

static void report_object(const struct database_diff *d, const struct pfs_pg_object *o,
                          const char *old_sql, const char *new_sql)
{
    d->report->object(d->report->ctx, o->kind, pfs_pg_object_name(o).s, PFS_ARGS(old_sql, new_sql));
}

static int report_schema(const struct database_diff *d)
{
    struct pfs_pg_schema s[2];
    const int err = pfs_pg_schema_dump(d->sides, 2, s);

    for (size_t i = 0; !err && i < s[0].n; i++)
        if (!pfs_pg_schema_find(&s[1], &s[0].objects[i]))
            report_object(d, &s[0].objects[i], s[0].objects[i].create, NULL);
    for (size_t i = 0; !err && i < s[1].n; i++) {
        const struct pfs_pg_object *a = pfs_pg_schema_find(&s[0], &s[1].objects[i]);

        if (!pfs_pg_object_is_same(&s[1].objects[i], a))
            report_object(d, &s[1].objects[i], a ? a->create : NULL, s[1].objects[i].create);
    }
    pfs_pg_schema_release(&s[0]);
    pfs_pg_schema_release(&s[1]);
    return err;
}

static int on_row(void *ctx, const struct pfs_pg_row_change *change)
{
    struct database_diff *d = ctx;

    d->sums.inserted += !change->old_row;
    d->sums.deleted += !change->new_row;
    d->sums.updated += change->old_row && change->new_row;
    return d->request->tables[0] ? d->report->row(d->report->ctx, d->table, change) : 0;
}

static int report_sequence(const struct database_diff *d, const struct pfs_pg_pair *p)
{
    char states[2][32];
    const int err = pfs_pg_pair_sequence(d->sides, p, states);

    if (!err && strcmp(states[0], states[1]) != 0)
        d->report->sequence(d->report->ctx, d->sums.name, states[0], states[1]);
    return err;
}

static int count_rows(struct database_diff *d, const struct pfs_pg_pair *p)
{
    struct pfs_pg_loaded_pair l;
    int err = pfs_pg_pair_load(d->sides, p, &l);

    d->report->progress(d->report->ctx, d->sums.name);
    d->table = l.shape;
    if (!err) {
        d->sums.columns_differ = l.at[0] && l.at[1] && !pfs_pg_pair_has_same_columns(&l);
        err = pfs_pg_changed_rows(d->sides, l.at, pfs_pg_changed_pages_of(&d->pages, l.shape->file),
                                  on_row, d);
    }
    d->table = NULL;
    pfs_pg_pair_unload(&l);
    return err;
}

static int report_pair(struct database_diff *d, const struct pfs_pg_pair *p)
{
    const struct pfs_pg_listed *a = p->is[0] ? p->is[0] : p->is[1], *b = p->is[1] ? p->is[1] : a;
    struct pfs_pg_table_change *t = &d->sums;
    int err = 0;

    *t = (struct pfs_pg_table_change){.name = b->name,
                                      .old_name = strcmp(a->name, b->name) ? a->name : NULL,
                                      .unlogged = (a->unlogged || b->unlogged) && b->kind != 'p'};
    if (!t->unlogged && !pfs_pg_pair_is_untouched(p, &d->pages))
        err = b->kind == 'S' ? report_sequence(d, p) : count_rows(d, p);
    if (!err && (t->inserted || t->updated || t->deleted || t->unlogged || t->old_name ||
                 t->columns_differ))
        d->report->table(d->report->ctx, t);
    return err;
}

static int report_database(struct database_diff *d)
{
    struct pfs_pg_pairs all = {0};
    int err = 0;

    for (unsigned i = 0; i < 2 && !err; i++) /* some encodings have no conversion */
        err = pfs_pg_sql_run(d->sides[i].sql,
                             "select set_config('client_encoding', 'UTF8', false) where "
                             "getdatabaseencoding() not in ('SQL_ASCII', 'MULE_INTERNAL')",
                             0, NULL);
    if (!err && !d->request->tables[0])
        err = report_schema(d);
    if (!err)
        err = pfs_pg_pairs_list(d->sides, d->request->tables, d->found, &all);
    for (size_t i = 0; i < all.n && !err; i++)
        err = report_pair(d, &all.pairs[i]);
    pfs_pg_pairs_release(&all);
    return err;
}

/* --- roles, tablespaces, and the properties of databases -------------------------------------- */

enum { KEY, DEFINITION, PASSWORD }; /* the columns of pg_diff_globals.sql */

/* old, now: the definitions, or NULL on a side that lacks the object. */
static void report_global(struct database_diff *d, const char *key, const char *old,
                          const char *now)
{
    const struct pfs_path kind = pfs_path("%.*s", (int)strcspn(key, "\t"), key);
    const char *name = key + strlen(kind.s) + 1;

    if (strcmp(kind.s, "DATABASE") == 0 && (!old || !now)) /* see report_lone_database() */
        return;
    if (d->request->sql) {
        pfs_daemon_tell("%s %s differs, too, and the SQL leaves that out", kind.s, pfs_shown(name));
        d->is_script_incomplete = true;
    } else {
        d->report->object(d->report->ctx, kind.s, name, PFS_ARGS(old, now));
    }
}

/* Each side's session has its objects as the last result, ordered by their keys' bytes. */
static void merge_globals(struct database_diff *d, const struct pfs_pg_session *a,
                          const struct pfs_pg_session *b)
{
    for (int i = 0, k = 0; i < pfs_pg_sql_rows(a) || k < pfs_pg_sql_rows(b);) {
        const int order = i == pfs_pg_sql_rows(a) ? 1
                          : k == pfs_pg_sql_rows(b)
                              ? -1
                              : strcmp(pfs_pg_sql_value(a, i, KEY), pfs_pg_sql_value(b, k, KEY));
        const char *old = order <= 0 ? pfs_pg_sql_value(a, i, DEFINITION) : NULL;
        const char *now = order >= 0 ? pfs_pg_sql_value(b, k, DEFINITION) : NULL;

        if (order != 0 || strcmp(old, now) != 0 ||
            strcmp(pfs_pg_sql_value(a, i, PASSWORD), pfs_pg_sql_value(b, k, PASSWORD)) != 0)
            report_global(d, old ? pfs_pg_sql_value(a, i, KEY) : pfs_pg_sql_value(b, k, KEY), old,
                          now);
        i += order <= 0;
        k += order >= 0;
    }
}

static int compare_globals(struct database_diff *d)
{
    int err = 0;

    for (unsigned i = 0; i < 2 && !err; i++)
        err = pfs_pg_sql_run(d->sides[i].sql, pg_diff_globals_sql, 1, &d->request->database);
    if (!err)
        merge_globals(d, d->sides[0].sql, d->sides[1].sql);
    return err;
}

/* --- databases -------------------------------------------------------------------------------- */

static int write_script(struct database_diff *d, const char *database)
{
    FILE *script;
    const int err = pfs_pg_script_make(d->sides, &d->pages, d->request->tables, d->found, &script);

    if (err || !script)
        return err;
    if (d->script) {
        fclose(script);
        return pfs_fail(PFS_EINVAL, "database %s differs, too: choose one with -d",
                        d->script_database);
    }
    d->script = script;
    snprintf(d->script_database, sizeof(d->script_database), "%s", database);
    return 0;
}

static int compare_database(struct database_diff *d, const char *name)
{
    int err = 0;

    d->report->progress(d->report->ctx, name);
    for (unsigned i = 0; i < 2 && !err; i++)
        err = pfs_pg_side_connect(&d->sides[i], name, true);
    if (!err && !d->request->sql)
        d->report->database(d->report->ctx, name);
    if (!err)
        err = d->request->sql ? write_script(d, name) : report_database(d);
    return err && err != PFS_ECANCELED ? pfs_context(err, "database %s", name) : err;
}

static int report_lone_database(const struct database_diff *d, const char *name, unsigned side)
{
    const char *definitions[2] = {NULL, NULL};

    if (d->request->sql && !d->request->tables[0])
        return pfs_fail(PFS_ENOTSUP,
                        "SQL can't express that database %s was %s; choose another with -d", name,
                        side ? "created" : "dropped");
    if (d->request->sql) {
        pfs_daemon_tell("database %s is on one side only, and is left out", name);
        return 0;
    }
    definitions[side] = "";
    d->report->database(d->report->ctx, name);
    d->report->object(d->report->ctx, "DATABASE", name, definitions);
    return 0;
}

/* The names become the keys of an object. */
static int list_databases(struct pfs_pg_session *s, const char *only, json_t *names)
{
    const int err = pfs_pg_sql_run(s,
                                   "select datname from pg_database where datconnlimit <> -2 and "
                                   "coalesce(datname = $1, not datistemplate) order by 1",
                                   1, &only);

    for (int i = 0; !err && i < pfs_pg_sql_rows(s); i++)
        json_object_set_new_nocheck(names, pfs_pg_sql_value(s, i, 0), json_true());
    return err;
}

static int compare_all(struct database_diff *d, json_t *const names[2])
{
    const char *name;
    json_t *unused;
    int err = 0;

    if (d->request->database && json_object_size(names[0]) + json_object_size(names[1]) == 0)
        return pfs_fail(PFS_ENOENT, "there is no database %s at either point",
                        d->request->database);
    for (unsigned side = 0; side < 2; side++) {
        json_object_foreach(names[side], name, unused) {
            if (!err && !json_object_get(names[!side], name))
                err = report_lone_database(d, name, side);
            else if (!err && side == 1)
                err = compare_database(d, name);
        }
    }
    for (unsigned i = 0; !err && d->request->tables[i]; i++)
        if (!d->found[i])
            err = pfs_fail(PFS_ENOENT, "there is no table %s in a database that both points have",
                           d->request->tables[i]);
    return err;
}

/* A limit of -2 marks a database that is being dropped. */
static int allow_connections(struct pfs_pg_session *sql)
{
    const int err =
        pfs_pg_sql_runf(sql, "select concat('select', string_agg(format('; alter database %%I "
                             "allow_connections true', datname), '')) from pg_database "
                             "where not datallowconn and not datistemplate and datconnlimit <> -2");

    return err ? err : pfs_pg_sql_runf(sql, "%s", pfs_pg_sql_value(sql, 0, 0));
}

int pfs_pg_diff(struct pfs_pg_side sides[2], const struct pfs_pg_diff_request *request,
                const struct pfs_pg_diff_report *report, bool *is_incomplete)
{
    struct database_diff d = {.sides = sides, .request = request, .report = report};
    json_t *const names[2] = {json_object(), json_object()};
    int err = 0;

    for (unsigned i = 0; i < 2 && !err; i++) {
        if (!(err = pfs_pg_side_connect(&sides[i], NULL, true)))
            err = list_databases(sides[i].sql, request->database, names[i]);
    }
    report->progress(report->ctx, "pages");
    if (!err && !(err = pfs_pg_changed_pages_find(sides, &d.pages)) && d.pages.everything)
        pfs_daemon_tell("comparing whole tables, since %s", d.pages.why);
    if (!err && !request->tables[0]) /* before allow_connections() changes them */
        err = compare_globals(&d);
    for (unsigned i = 0; i < 2 && !err; i++) /* not earlier, since it takes an xid */
        err = allow_connections(sides[i].sql);
    if (!err)
        err = compare_all(&d, names);
    report->progress(report->ctx, NULL);
    if (!err && d.script) {
        if (!request->database)
            pfs_daemon_tell("this is for database %s", d.script_database);
        err = pfs_pg_script_print(d.script, request->sql);
    }
    if (d.script)
        fclose(d.script);
    pfs_pg_changed_pages_release(&d.pages);
    json_decref(names[0]);
    json_decref(names[1]);
    *is_incomplete = d.is_script_incomplete;
    return err;
}
