/* Finds what each statement of a rehearsed migration has done to tables, by comparing what its
 * session sees before and after. Threads: the connection's; these functions take r->mu. */
#ifndef PFS_APPS_REHEARSE_TABLE_CHANGES_H
#define PFS_APPS_REHEARSE_TABLE_CHANGES_H

#include "apps/rehearse/lock_tracker.h"

/* The state for one connection. The caller sets the first three fields, and zeroes the rest. */
struct pfs_table_changes {
    struct pfs_rehearsal *r;
    struct pfs_migration_session *session;
    uint64_t connection;

    struct pfs_oid_map baselines; /* the counters of each table that it has touched, as last read */
    uint64_t xact;                /* the local id of the transaction of our last query */
    bool has_short_lock_timeout;
};

/* A statement that has just succeeded. */
struct pfs_table_step {
    struct pfs_statement_facts *statement;
    /* The only relations that the statement can have changed; NULL: any table. */
    const struct pfs_locked_relations *locked;
    bool truncates;
    bool has_committed;
};

/* Record the table changes since the last call as effects of step->statement. */
void pfs_table_changes_collect(struct pfs_table_changes *c, const struct pfs_table_step *step);
/* Read the state of the touched tables again, since their changes may have been rolled back.
 * is_over: no transaction is open. is_undone: something was rolled back, so sizes have changed. */
void pfs_table_changes_settle(struct pfs_table_changes *c, bool is_over, bool is_undone);
/* Release the state once the connection has closed. is_undone: it closed with an uncommitted
 * transaction. */
void pfs_table_changes_release(struct pfs_table_changes *c, bool is_undone);

#endif
