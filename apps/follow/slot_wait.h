/* A new logical slot waits until all transactions that are open on the source have ended, in any
 * database. This module uses a second session to report which transaction is blocking the slot.
 * Threads: one. */
#ifndef PFS_APPS_FOLLOW_SLOT_WAIT_H
#define PFS_APPS_FOLLOW_SLOT_WAIT_H

#include "pg/logical/source_reader.h"

/* The caller sets the scope, and zeros the rest. */
struct pfs_slot_wait {
    const struct pfs_logical_scope *scope;
    struct pfs_pg_session *sql;
    uint64_t poll_ms;      /* monotonic: time of the next poll */
    uint64_t oldest, told; /* the oldest transaction at the last poll, and in the last notice */
    struct pfs_path text;  /* the blocking transaction, and how to end it; or "" */
};

/* Call this about once a second during the wait. It prints a notice for each transaction that
 * blocks the slot for seconds. The thread's error message is preserved. */
void pfs_slot_wait_poll(struct pfs_slot_wait *w);
/* Call this when the wait is over. */
void pfs_slot_wait_end(struct pfs_slot_wait *w);

#endif
