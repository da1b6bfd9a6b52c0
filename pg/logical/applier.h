/* Private state for applying a source server's logical replication stream to a follower, during one
 * call of pfs_subscriber_apply(). change_apply.c reads the transactions, row_apply.c turns their
 * rows into statements, and applier.c prepares and runs the statements.
 *
 * A table to which a change can't be applied becomes *stale*: its changes are skipped until it is
 * copied again (ledger.sql). */
#ifndef PFS_PG_LOGICAL_APPLIER_H
#define PFS_PG_LOGICAL_APPLIER_H

#include "fs/postgres/skipped_changes.h"
#include "pg/logical/statement_batch.h"
#include "pg/logical/subscriber_impl.h"

/* Any function here may return this, besides an error: a table has become stale. The transaction
 * has to be rolled back, and applied again without that table. */
#define PFS_APPLY_MET_STALE 2

struct pfs_applier {
    struct pfs_subscriber *s;
    enum pfs_apply_mode mode;
    struct pfs_statement_batch batch;
    struct pfs_draft statement, arguments;
    uint32_t stale; /* with PFS_APPLY_MET_STALE: the table's OID; `why` has the reason */
    char why[256];
    bool scanned;        /* the batch finds rows without a key */
    json_t *unpublished; /* at most one row: a table's OID, schema and name */

    /* By table: the number of TRUNCATEs during `second`, the current second of the source's
     * time. */
    json_t *truncations;
    char second[20];

    /* The last row, which isn't in the batch yet: its SQL is still in `statement` and `arguments`.
     * If the transaction ends with this row, the statement also stamps the commit with the source's
     * position and time. */
    struct pfs_waiting_row {
        uint32_t table; /* 0: there is none */
        unsigned n_arguments;
        bool scans;
    } waiting;

    /* State of the current transaction. */
    uint64_t scans_ms;     /* time spent on batches that find rows without a key */
    bool resets_sequences; /* it may have created or restarted sequences */
    struct pfs_pg_skipped skipped;
    uint32_t run_table; /* its last run_length changes were inserts into this table */
    uint64_t run_length;
};

/* --- applier.c -------------------------------------------------------------------------------- */

/* Note which table becomes stale. Returns PFS_APPLY_MET_STALE. */
int pfs_applier_give_up(struct pfs_applier *a, uint32_t table, const char *why) PFS_MUST_USE;
/* Add the statement in a->statement and a->arguments to the batch. pfs_applier_add_waiting_row()
 * does so only if a row is waiting (a->waiting). */
int pfs_applier_execute(struct pfs_applier *a, uint32_t table) PFS_MUST_USE;
int pfs_applier_add_waiting_row(struct pfs_applier *a) PFS_MUST_USE;
/* Run the batch. The second function does so only if the batch ends with a COPY. */
int pfs_applier_run_batch(struct pfs_applier *a) PFS_MUST_USE;
int pfs_applier_end_copy(struct pfs_applier *a) PFS_MUST_USE;
/* Empty the caches of tables and of prepared statements. */
void pfs_applier_forget_tables(struct pfs_applier *a);

/* --- row_apply.c ------------------------------------------------------------------------------ */

/* Apply the stream's current change, or skip it. No row may be waiting. */
int pfs_applier_apply_row(struct pfs_applier *a) PFS_MUST_USE;
int pfs_applier_apply_truncate(struct pfs_applier *a) PFS_MUST_USE;
/* Count the current change among those that its transaction skips. */
int pfs_applier_note_skipped(struct pfs_applier *a, uint32_t oid, const char *schema,
                             const char *name) PFS_MUST_USE;

#endif
