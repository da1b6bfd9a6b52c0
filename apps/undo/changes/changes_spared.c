/* Undoes several migrations that dropped columns of a table, when other transactions wrote to that
 * table between the migrations.
 *
 * The temporary server with the state before the migrations gets a view that shows the table as the
 * other transactions alone would have left it. In the view, a dropped column has its last value
 * before the drop. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "apps/undo/undo_stages.h"
#include "base/json.h"
#include "fs/client/client.h"

/* Returns 1 if a row has a value of its own in a column. */
static int has_values(struct pfs_pg_session *sql, const struct pfs_pg_table *t,
                      const struct pfs_pg_column *c)
{
    const struct pfs_path query =
        pfs_path("select from only %s where num_nulls(%s) = 0 and concat(%s) collate \"C\" "
                 "is distinct from $1 limit 1",
                 t->name, c->quoted, c->quoted);
    const int err = pfs_pg_sql_run(sql, query.s, 1, PFS_ARGS(c->missing));

    return err ? err : pfs_pg_sql_rows(sql);
}

int pfs_undo_refuse_shared(struct pfs_undo_job *job, const char *table)
{
    pfs_undo_advise_separately(job);
    return pfs_fail(PFS_ENOTSUP,
                    "other work has written %s between the transactions, and it had "
                    "DDL; take them back one by one, newest first",
                    table);
}

static int check_new_columns(struct pfs_undo_job *job, uint32_t oid)
{
    struct pfs_pg_session *sql = job->sides[PFS_UNDO_AFTER].sql;
    struct pfs_pg_table before, after = {0};
    int err = pfs_pg_table_load(job->sides[PFS_UNDO_BEFORE].sql, oid, &before);

    if (!err)
        err = pfs_pg_table_load(sql, oid, &after);
    for (unsigned i = 0; !err && i < after.n_columns; i++)
        if (after.columns[i].number > before.last_number && !after.columns[i].generated)
            err = has_values(sql, &after, &after.columns[i]);
    if (err > 0)
        err = pfs_undo_refuse_shared(job, before.name);
    pfs_pg_table_release(&before);
    pfs_pg_table_release(&after);
    return err;
}

int pfs_undo_check_new_columns(struct pfs_undo_job *job)
{
    int err = 0;

    for (const struct pfs_undo_step *s = NULL; !err && (s = pfs_undo_step(job, "hold", s));)
        if (pfs_undo_has_step(job, "shared", s->oid))
            err = check_new_columns(job, s->oid);
    return err;
}

/* Find the point before a column was dropped. Its lock has let no writer's commit pass that. */
static int find_drop(struct pfs_undo_job *job, uint32_t oid, int number, json_t *drops)
{
    struct pfs_pg_session *sql = job->sides[PFS_UNDO_AFTER].sql;
    const struct pfs_path column = pfs_path("%d", number);
    int err = pfs_pg_sql_run(sql,
                             "select txid_current() - age(xmin) from pg_attribute "
                             "where attrelid = $1 and attnum = $2",
                             2, PFS_ARGS(pfs_path("%u", oid).s, column.s));

    if (err)
        return err;
    json_t *request = pfs_undo_request(job, "pg.transaction", "branch"), *reply = NULL;

    pfs_json_set_uint(request, "xid", strtoull(pfs_pg_sql_value(sql, 0, 0), NULL, 10));
    if (!(err = pfs_client_ask_new(job->sides[0].branch.volume, request, &reply)))
        pfs_json_set_text(drops, column.s, pfs_json_string(reply, "before"));
    json_decref(reply);
    return err;
}

/* Returns 1 if the table was rewritten, or its key or a column's type has changed. */
static int find_drops(struct pfs_undo_job *job, const struct pfs_pg_table *before, json_t *drops)
{
    struct pfs_pg_table after;
    int err = pfs_pg_table_load(job->sides[PFS_UNDO_AFTER].sql, before->oid, &after);
    unsigned kept = 0;

    if (!err)
        err = !before->has_key || strcmp(before->file, after.file) != 0;
    for (unsigned i = 0; i < before->n_columns && !err; i++) {
        const struct pfs_pg_column *old = &before->columns[i];

        if (kept < after.n_columns && after.columns[kept].number == old->number) {
            const struct pfs_pg_column *c = &after.columns[kept++];

            err = c->key != old->key || strcmp(c->type, old->type) != 0 ||
                  strcmp(c->type_id, old->type_id) != 0;
        } else {
            err = old->key ? 1 : find_drop(job, before->oid, old->number, drops);
        }
    }
    pfs_pg_table_release(&after);
    return err;
}

/* Make the view, and have the script ask for the values that it lacks. */
static int make_view(struct pfs_undo_job *job, const struct pfs_pg_table *t, const json_t *drops)
{
    struct pfs_pg_session *sql = job->sides[PFS_UNDO_BEFORE].sql;
    char *text = json_dumps(drops, JSON_COMPACT);
    int err = text ? pfs_pg_sql_run(sql, "select pg_temp.undo_make_spared($1, $2, $3)", 3,
                                    PFS_ARGS(t->name, text, pfs_undo_typed(job, "fills")))
                   : pfs_fail(PFS_ENOMEM, "out of memory");

    free(text);
    if (err || !pfs_pg_sql_nullable(sql, 0, 0))
        return err ? err : 1;
    fputs(pfs_pg_sql_value(sql, 0, 0), job->script);
    return 0;
}

int pfs_undo_compare_spared(struct pfs_undo_job *job, struct pfs_pg_side sides[2],
                            const struct pfs_pg_table *const tables[2], pfs_pg_row_cb *cb,
                            void *ctx)
{
    struct pfs_pg_table spared = *tables[0];
    struct pfs_pg_pages pages = {.all = true};
    json_t *drops = json_object();
    int err = tables[1]->has_key ? find_drops(job, tables[0], drops) : 1;

    if (!err)
        err = pfs_undo_replay_others(job, tables[0], drops);
    if (!err)
        err = make_view(job, tables[0], drops);
    json_decref(drops);
    spared.name = (char *)"pg_temp.undo_spared";
    return err ? err
               : pfs_pg_changed_rows(sides, (const struct pfs_pg_table *[]){&spared, tables[1]},
                                     &pages, cb, ctx);
}
