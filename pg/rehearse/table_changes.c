/* Finds what each statement has done to tables, by comparing what its session sees before and
 * after.
 *
 * A session's counters of rows and scans begin again at zero whenever it reports them, which it
 * does only between transactions. From Postgres 15 on it is made to do so each time. Before that,
 * it may do so just after we have read them. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/embed.h"
#include "pg/rehearse/migration_session.h"

PFS_EMBED(look_at_tables, "pg/rehearse/table_changes.sql");

static const char *const counters[] = {"scans",   "rows_scanned", "inserted",
                                       "updated", "deleted",      NULL};

enum { WITH_SIZES = 1, AND_REPORT = 2, AND_SYNC = 4 };

/* oids: as keys; NULL: all tables. The caller releases the answer. */
static json_t *look(struct pfs_table_changes *c, const json_t *oids, unsigned how)
{
    char *list = pfs_rehearsal_key_list(oids), *sql;
    json_t *answer;
    const int len =
        !list ? -1
              : asprintf(&sql,
                         "with wanted(oids, sizes) as (select case when %s then "
                         "'%s'::pg_catalog.oid[] end, %s)\n%s%s",
                         oids ? "true" : "false", list, how & WITH_SIZES ? "true" : "false",
                         look_at_tables,
                         how & AND_REPORT ? ", pg_catalog.pg_stat_force_next_flush()" : "");

    free(list);
    if (len < 0) {
        pfs_rehearsal_give_up(c->r, "out of memory");
        return NULL;
    }
    char *text = pfs_migration_ask(c->session, sql, how & AND_SYNC);

    answer = json_loads(text, 0, NULL);
    free(text);
    free(sql);
    c->xact = pfs_json_uint(answer, "xact");
    c->is_impatient = pfs_json_bool(answer, "impatient");
    return answer;
}

static struct pfs_existing_table *existing(const struct pfs_table_changes *c, const char *oid)
{
    return pfs_existing_table(c->r, strtoull(oid, NULL, 10));
}

static void replace(json_t **state, json_t *new)
{
    json_incref(new);
    json_decref(*state);
    *state = new;
}

/* --- after a statement; static functions hold mu ---------------------------------------------- */

json_t *pfs_table_changes_entry(struct pfs_rehearsal *r, json_t *statement,
                                const struct pfs_existing_table *t)
{
    const char *name = t ? pfs_existing_mention(r, t) : NULL;
    json_t *tables = json_object_get(statement, "tables"), *entry;
    size_t i;

    json_array_foreach(tables, i, entry)
        if (strcmp(pfs_json_string(entry, "table"), name ? name : "") == 0)
            return entry;
    entry = json_pack("{s:s?}", "table", name);
    json_array_append_new(tables, entry);
    return entry;
}

/* Returns whether any has moved. A truncation sets them back. */
static bool add_counts(struct pfs_table_changes *c, json_t *statement, const char *oid,
                       const json_t *seen)
{
    const json_t *before = json_object_get(c->counters, oid);
    bool has_moved = false;

    for (const char *const *name = counters; *name; name++) {
        const uint64_t old = pfs_json_uint(before, *name), now = pfs_json_uint(seen, *name);

        if (now <= old)
            continue;
        has_moved = true;
        if (strcmp(*name, "inserted") == 0 && existing(c, oid))
            existing(c, oid)->inserted += now - old;
        pfs_rehearsal_add(pfs_table_changes_entry(c->r, statement, existing(c, oid)), *name,
                          (int64_t)(now - old));
    }
    return has_moved;
}

static void add_dropped_column(json_t *entry, const json_t *column)
{
    if (!json_object_get(entry, "dropped_columns"))
        json_object_set_new(entry, "dropped_columns", json_array());
    json_array_append(json_object_get(entry, "dropped_columns"), json_object_get(column, "name"));
}

/* Returns whether the table has a new file, or has lost a column. seen: NULL if it is gone. */
static bool add_new_state(struct pfs_table_changes *c, const struct pfs_table_step *step,
                          struct pfs_existing_table *t, json_t *seen)
{
    const bool has_new_file = pfs_json_uint(seen, "file") != pfs_json_uint(t->state, "file");

    if (!t->state || (!has_new_file && json_equal(json_object_get(seen, "dropped"),
                                                  json_object_get(t->state, "dropped"))))
        return false;
    json_t *entry = pfs_table_changes_entry(c->r, step->statement, t);

    if (!seen)
        pfs_json_set_bool(entry, "dropped", true);
    else if (has_new_file)
        pfs_json_set_bool(entry, step->truncates ? "truncated" : "rewritten", true);
    for (size_t i = 0; i < json_array_size(t->columns); i++) {
        const json_t *column = json_array_get(t->columns, i);

        if (pfs_existing_lacks(seen, column) && !pfs_existing_lacks(t->state, column))
            add_dropped_column(entry, column);
    }
    replace(&t->state, seen);
    t->changed_by = c->connection;
    return true;
}

static void add_growth(struct pfs_table_changes *c, json_t *statement, const char *oid,
                       uint64_t bytes)
{
    pfs_rehearsal_add(statement, "growth_bytes",
                      (int64_t)bytes - (int64_t)pfs_json_uint(c->r->sizes, oid));
    pfs_json_set_uint(c->r->sizes, oid, bytes);
}

/* Another connection's changes are invisible to this one until they are committed. */
static bool is_foreign(const struct pfs_table_changes *c, const struct pfs_existing_table *t)
{
    return t && t->changed_by && t->changed_by != c->connection;
}

static void add_dropped_tables(struct pfs_table_changes *c, const struct pfs_table_step *step,
                               const json_t *tables)
{
    const char *oid;
    json_t *value;

    json_object_foreach(step->locked ? (json_t *)step->locked : c->r->sizes, oid, value) {
        struct pfs_existing_table *t = existing(c, oid);

        if (json_object_get(tables, oid) || is_foreign(c, t) || !(t || step->locked))
            continue;
        if (json_object_get(c->r->sizes, oid))
            add_growth(c, step->statement, oid, 0);
        if (t && add_new_state(c, step, t, NULL))
            json_object_set_new(c->counters, oid, json_object());
    }
}

/* Returns the oids of those whose size may have changed. */
static json_t *compare(struct pfs_table_changes *c, const struct pfs_table_step *step,
                       json_t *tables)
{
    json_t *changed = json_object(), *seen;
    const char *oid;

    json_object_foreach(tables, oid, seen) {
        struct pfs_existing_table *t = existing(c, oid);

        if (is_foreign(c, t))
            continue;
        const bool has_counted = add_counts(c, step->statement, oid, seen);
        const bool has_new_state = t && add_new_state(c, step, t, seen);

        if (has_counted || has_new_state || pfs_json_bool(step->locked, oid))
            json_object_set(changed, oid, seen);
        json_object_set(c->counters, oid, seen);
    }
    add_dropped_tables(c, step, tables);
    return changed;
}

static void compare_sizes(struct pfs_table_changes *c, const struct pfs_table_step *step,
                          json_t *tables)
{
    const char *oid;
    json_t *seen;

    json_object_foreach(tables, oid, seen) {
        if (json_is_integer(json_object_get(seen, "bytes")))
            add_growth(c, step->statement, oid, pfs_json_uint(seen, "bytes"));
    }
}

/* Sizes cost a system call for each file, so they are asked for only where they may be new. */
void pfs_table_changes_collect(struct pfs_table_changes *c, const struct pfs_table_step *step)
{
    const unsigned how = step->has_committed ? AND_SYNC : 0;
    json_t *answer = look(c, step->locked, how), *changed;

    if (!answer)
        return;
    pthread_mutex_lock(&c->r->mu);
    changed = compare(c, step, json_object_get(answer, "tables"));
    pthread_mutex_unlock(&c->r->mu);
    if (json_object_size(changed) > 0) {
        json_decref(answer);
        answer = look(c, changed, how | WITH_SIZES);
        pthread_mutex_lock(&c->r->mu);
        compare_sizes(c, step, json_object_get(answer, "tables"));
        pthread_mutex_unlock(&c->r->mu);
    }
    json_decref(changed);
    json_decref(answer);
}

/* --- after a rollback, or what may have been one; static functions hold mu -------------------- */

static bool has_counts(const json_t *seen)
{
    for (const char *const *name = counters; *name; name++)
        if (pfs_json_uint(seen, *name))
            return true;
    return false;
}

static void take_as_is(struct pfs_table_changes *c, const json_t *tables, bool is_over)
{
    const char *oid;
    json_t *old;
    void *next;

    json_object_foreach_safe(c->counters, next, oid, old) {
        struct pfs_existing_table *t = existing(c, oid);
        json_t *seen = json_object_get(tables, oid);

        if (t && t->changed_by == c->connection) {
            replace(&t->state, seen);
            if (is_over)
                replace(&t->committed_state, seen);
            t->changed_by = is_over ? 0 : c->connection;
        }
        if (json_is_integer(json_object_get(seen, "bytes")))
            pfs_json_set_uint(c->r->sizes, oid, pfs_json_uint(seen, "bytes"));
        if (is_over && (c->r->version >= 15 || !has_counts(seen)))
            json_object_del(c->counters, oid);
        else if (seen)
            json_object_set(c->counters, oid, seen);
    }
}

void pfs_table_changes_settle(struct pfs_table_changes *c, bool is_over, bool is_undone)
{
    unsigned how = is_undone ? WITH_SIZES : 0;
    json_t *answer;

    if (!is_over && json_object_size(c->counters) == 0) /* it may have no snapshot yet */
        return;
    if (is_over)
        how |= c->r->version >= 15 ? AND_SYNC | AND_REPORT : AND_SYNC;
    answer = look(c, c->counters, how);
    if (!answer)
        return;
    pthread_mutex_lock(&c->r->mu);
    take_as_is(c, json_object_get(answer, "tables"), is_over);
    pthread_mutex_unlock(&c->r->mu);
    json_decref(answer);
}

void pfs_table_changes_release(struct pfs_table_changes *c, bool is_undone)
{
    pthread_mutex_lock(&c->r->mu);
    for (size_t i = 0; i < c->r->n_tables; i++) {
        struct pfs_existing_table *t = c->r->tables[i];

        if (t->changed_by != c->connection)
            continue;
        t->changed_by = 0;
        replace(&t->state, is_undone ? t->committed_state : t->state);
        replace(&t->committed_state, t->state);
    }
    json_decref(c->counters);
    pthread_mutex_unlock(&c->r->mu);
}
