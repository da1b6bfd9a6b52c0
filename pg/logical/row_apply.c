/* Decides for each changed row of a logical replication stream whether it is applied to the
 * follower, and how.
 *
 * Invariant: if a change isn't applied, its table is recorded as a *gap* (possibly different from
 * the source) in the ledger (ledger.sql) or in the file pagefs.gaps, and its transaction's WAL
 * names that table (fs/postgres/skipped_changes.h). */
#include <stdlib.h>
#include <string.h>

#include "pg/logical/applier.h"
#include "pg/logical/change_sql.h"

#define TRUNCATIONS_MAX 10 /* of one table in a second */

#define COPY_AFTER 32    /* inserts into one table in a row; a COPY takes a while to begin */
#define SCANS_MS   30000 /* in one transaction, after which a copy is taken to be quicker */

struct target {
    const json_t *layout;
    const char *name, *treatment;
    uint32_t oid;
    bool has_change; /* it was copied after the current transaction */
};

/* In a window, a name may have been another table's for a while. */
static int check_name_reuse(struct pfs_applier *a, const struct pfs_pg_changed_table *named)
{
    struct pfs_pg_session *sql = a->s->local.sql;
    const int err = pfs_pg_sql_run(sql, "select pg_temp.namesakes($1, $2) limit 1", 2,
                                   PFS_ARGS(named->schema, named->name));

    if (err || pfs_pg_sql_rows(sql) == 0)
        return err;
    return pfs_applier_give_up(a, (uint32_t)pfs_pg_sql_number(sql, 0),
                               "its schema may have been renamed");
}

static int load_layout(struct pfs_applier *a, const struct pfs_pg_changed_table *named,
                       const char *key)
{
    struct pfs_subscriber *s = a->s;
    int err = a->mode == PFS_APPLY_WINDOW ? check_name_reuse(a, named) : 0;

    if (!err)
        err =
            pfs_pg_sql_run(s->local.sql, "select * from pg_temp.layout($1, $2, $3::pg_lsn - '0/0')",
                           3, PFS_ARGS(named->schema, named->name, pfs_lsn_print(s->applied).s));
    if (!err && json_object_set_new_nocheck(s->layouts, key, pfs_pg_sql_keep(s->local.sql)) != 0)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    return err;
}

static int find_table(struct pfs_applier *a, const struct pfs_pg_changed_table *named,
                      struct target *t)
{
    struct pfs_subscriber *s = a->s;
    char key[PATH_MAX];
    int err;

    snprintf(key, sizeof(key), "%zu %s%s", strlen(named->schema), named->schema, named->name);
    t->layout = json_object_get(s->layouts, key);
    if (!t->layout) {
        if ((err = load_layout(a, named, key)))
            return err;
        t->layout = json_object_get(s->layouts, key);
    }
    t->name = pfs_pg_kept(t->layout, 0, PFS_LAYOUT_TABLE);
    t->treatment = pfs_pg_kept(t->layout, 0, PFS_LAYOUT_TREATMENT);
    t->oid = (uint32_t)strtoul(pfs_pg_kept(t->layout, 0, PFS_LAYOUT_OID), NULL, 10);
    t->has_change =
        pfs_pg_snapshot_sees(pfs_pg_kept(t->layout, 0, PFS_LAYOUT_SNAPSHOT), s->stream.change.xid);
    return 0;
}

int pfs_applier_note_skipped(struct pfs_applier *a, uint32_t oid, const char *schema,
                             const char *name)
{
    const enum pfs_pg_change_kind kind = a->s->stream.change.kind;
    struct pfs_pg_skipped_table *t = pfs_pg_skipped_find(&a->skipped, oid, schema, name);

    if (!t)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    t->rows.inserted += kind == PFS_PG_CHANGE_INSERT;
    t->rows.updated += kind == PFS_PG_CHANGE_UPDATE;
    t->rows.deleted += kind == PFS_PG_CHANGE_DELETE;
    t->is_truncated |= kind == PFS_PG_CHANGE_TRUNCATE;
    return 0;
}

/* Find a table, and decide whether the current change is applied to it. */
static int admit(struct pfs_applier *a, size_t index, struct target *t, bool *applies)
{
    const struct pfs_pg_changed_table *named = &a->s->stream.change.tables[index];
    int err = find_table(a, named, t);

    *applies = !err && !t->has_change && strcmp(t->treatment, "apply") == 0;
    if (err || *applies || strcmp(t->treatment, "parent") == 0)
        return err;
    if ((err = pfs_applier_note_skipped(a, t->oid, named->schema, named->name)))
        return err;
    if (strcmp(t->treatment, "unknown") == 0)
        return pfs_subscriber_add_gap(a->s, t->name, "it isn't copied yet");
    if (t->has_change)
        return pfs_subscriber_add_gap(a->s, t->name, "it was just copied");
    if (strcmp(t->treatment, "fires") == 0)
        return pfs_applier_give_up(a, t->oid, "it has a trigger or rule that fires on replicas");
    return 0;
}

/* Returns whether the change is an insert that has gone into a COPY. */
static bool copy_row(struct pfs_applier *a, const struct target *t)
{
    const struct pfs_pg_change *c = &a->s->stream.change;
    const bool goes_on = c->kind == PFS_PG_CHANGE_INSERT && t->oid == a->run_table;

    a->run_length = goes_on ? a->run_length + 1 : 1;
    a->run_table = c->kind == PFS_PG_CHANGE_INSERT ? t->oid : 0;
    if (a->run_length <= COPY_AFTER || !pfs_pg_change_can_be_copied(c, t->layout))
        return false;
    if (!a->batch.ends_with_copy)
        pfs_pg_change_copy_sql(t->layout, pfs_batch_add_copy(&a->batch, t->oid));
    pfs_pg_change_copy_row(c, t->layout, a->batch.rows.f);
    return true;
}

int pfs_applier_apply_row(struct pfs_applier *a)
{
    const struct pfs_pg_change *c = &a->s->stream.change;
    struct pfs_waiting_row row = {0};
    struct target t = {0};
    bool applies;
    int err = admit(a, 0, &t, &applies);

    if (!applies || copy_row(a, &t) || (err = pfs_applier_end_copy(a)))
        return err;
    const char *obstacle = pfs_pg_change_sql(c, t.layout, a->mode == PFS_APPLY_WINDOW,
                                             a->statement.f, a->arguments.f, &row.n_arguments);

    row.table = t.oid;
    row.scans = pfs_draft_has(&a->statement, PFS_CHANGE_SCAN);
    if (!obstacle && row.scans && a->scans_ms > SCANS_MS)
        obstacle = "it has no key, and many rows were changed";
    if (obstacle)
        return pfs_applier_give_up(a, t.oid, obstacle);
    a->waiting = row;
    return 0;
}

/* Each TRUNCATE makes and removes files, so a job could keep the follower from ever catching up.
 * With its new file, the table has to be copied anyway. */
static int count_truncation(struct pfs_applier *a, const struct target *t)
{
    if (strncmp(a->second, a->s->time, sizeof(a->second) - 1) != 0)
        json_object_clear(a->truncations);
    memcpy(a->second, a->s->time, sizeof(a->second) - 1);
    const json_int_t count = json_integer_value(json_object_get(a->truncations, t->name)) + 1;

    json_object_set_new_nocheck(a->truncations, t->name, json_integer(count));
    return count > TRUNCATIONS_MAX ? pfs_applier_give_up(a, t->oid, "it is truncated very often")
                                   : 0;
}

/* Foreign keys need their tables in one statement, partitioned ones included. But in a window, such
 * a table may have other partitions here. */
int pfs_applier_apply_truncate(struct pfs_applier *a)
{
    const bool restarts = a->s->stream.change.restarts_identity;
    bool is_ahead = false;
    uint32_t first = 0;
    int err = 0;

    for (int parents = 0; parents < 2; parents++) {
        for (size_t i = 0; !err && i < a->s->stream.change.n_tables; i++) {
            struct target t = {0};
            bool applies;

            err = admit(a, i, &t, &applies);
            if (applies && !parents)
                err = count_truncation(a, &t);
            is_ahead |= t.has_change;
            first = !first && applies ? t.oid : first;
            if (parents)
                applies = !err && strcmp(t.treatment, "parent") == 0 &&
                          a->mode != PFS_APPLY_WINDOW && !is_ahead;
            if (applies)
                fprintf(a->statement.f, ",%s %s", parents ? "" : "only", t.name);
        }
    }
    const char *list = pfs_draft_take(&a->statement);

    if (!list)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    if (!err && first)
        fprintf(pfs_batch_add(&a->batch, first), "truncate %s%s", list + 1,
                restarts ? " restart identity" : "");
    a->resets_sequences |= restarts && first;
    return err;
}
