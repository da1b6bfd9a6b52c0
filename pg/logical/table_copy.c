/* Copies tables from a snapshot of the source to the follower. Each table is locked only while it
 * is read, and is committed separately. So if a lock conflict on the source aborts the reads
 * (source_reader.h), the work on at most one table is lost. */
#include <string.h>

#include "base/clock.h"
#include "base/human_text.h"
#include "base/progress.h"
#include "pg/logical/statement_batch.h"
#include "pg/logical/subscriber_impl.h"
#include "pg/sql/sql_states.h"

#define TURN_MS 120000 /* then the slot is read, and the next table gets a new snapshot */

enum { LOCKING, READING, WRITING, ENDING }; /* the columns of pg_temp.begin_copy() */
enum { OID, NAME, WAS_TRIED };              /* and those of the list of tables */

static int transfer_rows(const struct pfs_subscriber *s, const char *oid, const json_t *steps)
{
    struct pfs_pg_session *theirs = s->reader.db.sql, *ours = s->local.sql;
    int err = pfs_pg_sql_run(theirs, pfs_pg_kept(steps, 0, LOCKING), 0, NULL);

    if (err ? PFS_PG_FAILED_WITH(theirs, err, PFS_SQL_UNDEFINED_TABLE)
            : !pfs_pg_sql_is_true(theirs, 0))
        return pfs_fail(PFS_ECHANGED, "it has changed since the snapshot");
    if (!err)
        err = pfs_pg_sql_run(theirs, pfs_pg_kept(steps, 0, READING), 0, NULL);
    if (!err)
        err = pfs_pg_sql_copy(theirs, ours, pfs_pg_kept(steps, 0, WRITING));
    if (err)
        return err;
    (void)!pfs_pg_sql_runf(theirs, "rollback to unlocked"); /* the rows are here in any case */
    return pfs_pg_sql_runf(
        ours, "%s; call pg_temp.end_copy(%s, '%s', %s); commit", pfs_pg_kept(steps, 0, ENDING), oid,
        pfs_subscriber_view(s, PFS_VIEW_SNAPSHOT), pfs_subscriber_view(s, PFS_VIEW_INSERTED));
}

/* A table that has changed, or whose rows the follower refuses, stays a gap, and doesn't hold up
 * the others. */
static int handle_failure(const struct pfs_subscriber *s, const char *oid, uint64_t spent_ms,
                          int failure)
{
    struct pfs_pg_session *ours = s->local.sql;
    const struct pfs_error why = pfs_err_save();
    const bool was_refused = pfs_batch_was_refused(ours, failure);
    const int err =
        pfs_pg_sql_runf(ours, "rollback; call pg_temp.postpone_copy(%s, '%llu ms', '%s')", oid,
                        (unsigned long long)spent_ms, was_refused ? pfs_pg_sql_state(ours) : "");

    if (!err && (failure == PFS_ECHANGED || was_refused))
        return pfs_pg_sql_runf(s->reader.db.sql, "rollback to unlocked");
    return pfs_err_restore(failure, &why);
}

static int copy_table(const struct pfs_subscriber *s, const char *oid)
{
    const uint64_t began_ms = pfs_mono_ms();
    int err = pfs_pg_sql_runf(s->local.sql, "begin; select * from pg_temp.begin_copy(%s)", oid);
    json_t *steps = pfs_pg_sql_keep(s->local.sql);

    if (!err)
        err = transfer_rows(s, oid, steps);
    json_decref(steps);
    return err && err != PFS_ECANCELED ? handle_failure(s, oid, pfs_mono_ms() - began_ms, err)
                                       : err;
}

int pfs_subscriber_copy_tables(struct pfs_subscriber *s, bool with_schema)
{
    const uint64_t until_ms = pfs_mono_ms() + TURN_MS;
    struct pfs_progress progress;
    int err = pfs_pg_sql_runf(s->local.sql,
                              "select rel, name, entry ? 'retry_at' from pg_temp.to_copy "
                              "where (retry_at <= now() or '%d') and (is_hopeful or not '%d') "
                              "order by 3, retry_at, rel",
                              s->is_filling, with_schema);
    json_t *tables = pfs_pg_sql_keep(s->local.sql);

    pfs_progress_start(&progress, s->is_filling);
    for (size_t i = 0; !err && i < json_array_size(tables); i++) {
        const char *name = pfs_pg_kept(tables, i, NAME);

        pfs_progress_show(&progress, "copying table %zu of %zu, %s", i + 1, json_array_size(tables),
                          pfs_shown(name));
        /* Tables that have had a copy come last, and may go stale in every turn. */
        if (pfs_mono_ms() > until_ms && *pfs_pg_kept(tables, i, WAS_TRIED) == 'f')
            err = pfs_fail(PFS_EAGAIN, "tables left to copy: %zu", json_array_size(tables) - i);
        else if ((err = copy_table(s, pfs_pg_kept(tables, i, OID))))
            pfs_context(err, "copying %s", name);
    }
    pfs_progress_clear(&progress);
    json_decref(tables);
    return err;
}
