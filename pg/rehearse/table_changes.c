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
#include "pg/rehearse/rehearsal_impl.h"

PFS_EMBED(look_at_tables, "pg/rehearse/table_changes.sql");

static const char *const counters[] = {"scans",   "rows_scanned", "inserted",
                                       "updated", "deleted",      NULL};

enum { WITH_SIZES = 1, AND_REPORT = 2, AND_SYNC = 4 };

/* oids: as keys; NULL: all tables. The caller releases the answer. */
static json_t *look(struct pfs_table_changes *c, const json_t *oids, unsigned how)
{
    const char *oid, *comma = "";
    json_t *value, *answer;
    char *sql = NULL;
    size_t len;
    FILE *f = open_memstream(&sql, &len);

    if (!f)
        return NULL;
    fputs(oids ? "with wanted(oids, sizes) as (select '{" : "with wanted(oids, sizes) as (select ",
          f);
    json_object_foreach((json_t *)oids, oid, value)
    {
        fprintf(f, "%s%s", comma, oid);
        comma = ",";
    }
    fprintf(f, "%s::pg_catalog.oid[], %s)\n%s%s", oids ? "}'" : "null",
            how & WITH_SIZES ? "true" : "false", look_at_tables,
            how & AND_REPORT ? ", pg_catalog.pg_stat_force_next_flush()" : "");
    answer = fclose(f) == 0 ? pfs_migration_link_ask(c->link, sql, how & AND_SYNC) : NULL;
    free(sql);
    c->xact = pfs_json_uint(answer, "xact");
    c->is_impatient = pfs_json_bool(answer, "impatient");
    return answer;
}

static struct pfs_existing_table *existing(const struct pfs_table_changes *c, const char *oid)
{
    return pfs_existing_table(c->r, strtoull(oid, NULL, 10));
}

static bool is_dropped(const json_t *seen, const json_t *column)
{
    const json_t *number;
    size_t i;

    json_array_foreach(
        json_object_get(seen, "dropped"), i,
        number) if (json_equal(number, json_object_get(column, "number"))) return true;
    return false;
}

/* --- after a statement; static functions hold mu ---------------------------------------------- */

json_t *pfs_table_changes_entry(struct pfs_rehearsal *r, json_t *statement,
                                const struct pfs_existing_table *t)
{
    const char *name = t ? pfs_existing_mention(r, t) : NULL;
    json_t *tables = json_object_get(statement, "tables"), *entry;
    size_t i;

    json_array_foreach(tables, i, entry) if (strcmp(pfs_json_string(entry, "table"),
                                                    name ? name : "") == 0) return entry;
    entry = json_pack("{s:s?}", "table", name);
    json_array_append_new(tables, entry);
    return entry;
}

/* kind: table, column or truncate. A partitioned table has no count, and loses nothing itself. */
static void add_loss(struct pfs_table_changes *c, json_t *statement, struct pfs_existing_table *t,
                     const char *kind, json_t *column)
{
    json_t *count = column ? json_object_get(column, "values") : json_object_get(t->facts, "rows");
    json_t *loss = json_pack("{s:s, s:s, s:O?, s:O?, s:b}", "kind", kind, "table",
                             pfs_existing_mention(c->r, t), "column",
                             json_object_get(column, "name"), "count", count, "undone", false);

    if (!t->is_view && (count || pfs_json_bool(t->facts, "cold"))) {
        json_array_append(json_object_get(statement, "destroyed"), loss);
        json_array_append_new(c->losses, json_pack("{s:O, s:I, s:I, s:O?}", "loss", loss, "oid",
                                                   (json_int_t)t->oid, "file", (json_int_t)t->file,
                                                   "column", column));
    }
    json_decref(loss);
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
        if (strcmp(*name, "deleted") == 0 && existing(c, oid))
            existing(c, oid)->may_be_empty = true;
        pfs_rehearsal_add(pfs_table_changes_entry(c->r, statement, existing(c, oid)), *name,
                          (int64_t)(now - old));
    }
    return has_moved;
}

static void add_dropped_columns(struct pfs_table_changes *c, json_t *statement,
                                struct pfs_existing_table *t, const json_t *seen)
{
    json_t *column;
    size_t i;

    json_array_foreach(t->columns, i, column)
    {
        if (!is_dropped(seen, column) || pfs_json_bool(column, "gone"))
            continue;
        add_loss(c, statement, t, "column", column);
        pfs_json_set_bool(column, "gone", true);
        t->changed_by = c->connection;
    }
}

/* A table also gets a new file when it is truncated, which a routine may have done. That scans the
 * empty table for each index. */
static void add_new_file(struct pfs_table_changes *c, const struct pfs_table_step *step,
                         struct pfs_existing_table *t, const json_t *seen)
{
    json_t *entry = pfs_table_changes_entry(c->r, step->statement, t);
    const bool is_refilled =
        pfs_json_uint(entry, "inserted") && !pfs_json_uint(entry, "rows_scanned");
    const bool had_rows = pfs_json_uint(t->facts, "rows") > 0 || pfs_json_bool(t->facts, "cold");
    const bool is_emptied =
        pfs_json_bool(seen, "is_empty") && (!t->may_be_empty || !pfs_json_uint(entry, "scans"));
    const bool is_truncated =
        !t->is_view && (step->truncates || (had_rows && (is_emptied || is_refilled)));

    if (is_truncated)
        add_loss(c, step->statement, t, "truncate", NULL);
    t->may_be_empty |= is_truncated;
    pfs_json_set_bool(entry, is_truncated ? "truncated" : "rewritten", true);
    t->file = pfs_json_uint(seen, "file");
    t->changed_by = c->connection;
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

    json_object_foreach(step->locked ? (json_t *)step->locked : c->r->sizes, oid, value)
    {
        struct pfs_existing_table *t = existing(c, oid);

        if (json_object_get(tables, oid) || is_foreign(c, t) || !(t || step->locked))
            continue;
        if (json_object_get(c->r->sizes, oid))
            add_growth(c, step->statement, oid, 0);
        if (!t || t->is_gone)
            continue;
        add_loss(c, step->statement, t, "table", NULL);
        pfs_json_set_bool(pfs_table_changes_entry(c->r, step->statement, t), "dropped", true);
        json_object_set_new(c->counters, oid, json_object());
        t->is_gone = true;
        t->changed_by = c->connection;
    }
}

/* Returns the oids of those whose size may have changed. */
static json_t *compare(struct pfs_table_changes *c, const struct pfs_table_step *step,
                       json_t *tables)
{
    json_t *changed = json_object(), *seen;
    const char *oid;

    json_object_foreach(tables, oid, seen)
    {
        struct pfs_existing_table *t = existing(c, oid);

        if (is_foreign(c, t))
            continue;
        const bool has_counted = add_counts(c, step->statement, oid, seen);
        const bool has_new_file = t && t->file != pfs_json_uint(seen, "file");

        if (t)
            add_dropped_columns(c, step->statement, t, seen);
        if (has_counted || has_new_file || pfs_json_bool(step->locked, oid))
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

    json_object_foreach(tables, oid, seen)
    {
        struct pfs_existing_table *t = existing(c, oid);

        if (json_is_integer(json_object_get(seen, "bytes")))
            add_growth(c, step->statement, oid, pfs_json_uint(seen, "bytes"));
        if (t && t->file != pfs_json_uint(seen, "file"))
            add_new_file(c, step, t, seen);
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

static void find_undone(struct pfs_table_changes *c, const json_t *tables)
{
    json_t *pending;
    size_t i;

    json_array_foreach(c->losses, i, pending)
    {
        json_t *loss = json_object_get(pending, "loss"),
               *column = json_object_get(pending, "column");
        const json_t *seen =
            json_object_get(tables, pfs_path("%" PRIu64, pfs_json_uint(pending, "oid")).s);
        const char *kind = pfs_json_string(loss, "kind");

        if (!seen || (strcmp(kind, "column") == 0 && is_dropped(seen, column)))
            continue;
        if (strcmp(kind, "truncate") == 0 &&
            pfs_json_uint(seen, "file") != pfs_json_uint(pending, "file"))
            continue;
        pfs_json_set_bool(loss, "undone", true);
        json_object_del(column, "gone");
    }
}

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

    json_object_foreach_safe(c->counters, next, oid, old)
    {
        struct pfs_existing_table *t = existing(c, oid);
        json_t *seen = json_object_get(tables, oid);

        if (t && t->changed_by == c->connection) {
            t->is_gone = !seen;
            t->file = pfs_json_uint(seen, "file");
            t->committed_file = is_over ? t->file : t->committed_file;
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
    find_undone(c, json_object_get(answer, "tables"));
    take_as_is(c, json_object_get(answer, "tables"), is_over);
    if (is_over)
        json_array_clear(c->losses);
    pthread_mutex_unlock(&c->r->mu);
    json_decref(answer);
}

void pfs_table_changes_release(struct pfs_table_changes *c, bool is_undone)
{
    pthread_mutex_lock(&c->r->mu);
    for (size_t i = json_array_size(c->losses); is_undone && i-- > 0;) {
        const json_t *pending = json_array_get(c->losses, i);

        pfs_json_set_bool(json_object_get(pending, "loss"), "undone", true);
        json_object_del(json_object_get(pending, "column"), "gone");
    }
    for (struct pfs_existing_table *t = c->r->tables; t < c->r->tables + c->r->n_tables; t++) {
        if (t->changed_by != c->connection)
            continue;
        t->changed_by = 0;
        t->is_gone &= !is_undone;
        t->file = is_undone ? t->committed_file : t->file;
    }
    json_decref(c->losses);
    json_decref(c->counters);
    pthread_mutex_unlock(&c->r->mu);
}
