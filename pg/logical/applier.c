#include "pg/logical/applier.h"

#include <assert.h>

#include "base/clock.h"
#include "base/json_fields.h"
#include "pg/sql/sql_states.h"

int pfs_applier_give_up(struct pfs_applier *a, uint32_t table, const char *why)
{
    assert(table != 0);
    a->stale = table;
    PFS_SET_TEXT(a->why, why);
    return PFS_APPLY_MET_STALE;
}

int pfs_applier_run_batch(struct pfs_applier *a)
{
    struct pfs_pg_session *sql = a->s->local.sql;
    const uint64_t began_ms = pfs_mono_ms();
    uint32_t refused;
    const int err = pfs_batch_run(&a->batch, &refused);

    a->scans_ms += a->scanned ? pfs_mono_ms() - began_ms : 0;
    a->scanned = false;
    if (!refused)
        return err;
    /* The message may quote a value, which the users of masked copies must not see. */
    return pfs_applier_give_up(
        a, refused,
        PFS_PG_FAILED_WITH(sql, err, PFS_SQL_DIVISION_BY_ZERO)
            ? "a changed row wasn't found"
            : pfs_path("a change has failed with SQLSTATE %s", pfs_pg_sql_state(sql)).s);
}

void pfs_applier_forget_tables(struct pfs_applier *a)
{
    json_object_clear(a->s->layouts);
    json_object_clear(a->s->statements);
    fputs("deallocate all", pfs_batch_add(&a->batch, 0));
}

/* A new statement is prepared in a batch of its own: Postgres keeps that batch's text, and copies
 * it for each use. */
static int prepare(struct pfs_applier *a, uint32_t table, const char *statement)
{
    json_t *statements = a->s->statements;
    const struct pfs_path name = pfs_path("s%zu", json_object_size(statements) + 1);
    int err = pfs_applier_run_batch(a);

    if (err)
        return err;
    fprintf(pfs_batch_add(&a->batch, table), "prepare %s as %s", name.s, statement);
    if (!(err = pfs_applier_run_batch(a)) &&
        json_object_set_new_nocheck(statements, statement, json_string_nocheck(name.s)) != 0)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    return err;
}

int pfs_applier_execute(struct pfs_applier *a, uint32_t table)
{
    const char *statement = pfs_draft_take(&a->statement);
    const char *arguments = pfs_draft_take(&a->arguments);
    int err;

    if (!statement || !arguments)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    const json_t *name = json_object_get(a->s->statements, statement);

    if (!name) {
        if ((err = prepare(a, table, statement)))
            return err;
        name = json_object_get(a->s->statements, statement);
    }
    FILE *f = pfs_batch_add(&a->batch, table);

    fputs("execute ", f);
    fputs(json_string_value(name), f);
    if (*arguments) {
        fputc('(', f);
        fputs(arguments, f);
        fputc(')', f);
    }
    return 0;
}

int pfs_applier_add_waiting_row(struct pfs_applier *a)
{
    const struct pfs_waiting_row row = a->waiting;
    const int err = row.table ? pfs_applier_execute(a, row.table) : 0;

    a->waiting = (struct pfs_waiting_row){0};
    a->scanned |= row.scans;
    return err;
}

int pfs_applier_end_copy(struct pfs_applier *a)
{
    return a->batch.ends_with_copy ? pfs_applier_run_batch(a) : 0;
}
