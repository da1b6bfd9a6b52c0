/* A new logical slot waits until all transactions that are open on the source have ended, in any
 * database. This names the one that holds it up, from a second session. Threads: one. */
#ifndef PFS_APPS_FOLLOW_SLOT_WAIT_H
#define PFS_APPS_FOLLOW_SLOT_WAIT_H

#include "pg/logical/source_reader.h"

/* The caller sets the scope, and zeros the rest. */
struct pfs_slot_wait {
    const struct pfs_logical_scope *scope;
    struct pfs_pg_session *sql;
    uint64_t look_ms;      /* monotonic: the next look */
    uint64_t oldest, told; /* transactions: at the last look, and in the last notice */
    struct pfs_path text;  /* what it waits for, and what ends that; or "" */
};

/* Call this about once a second during the wait. It gives a notice for each transaction that takes
 * seconds, and keeps this thread's error message. */
void pfs_slot_wait_look(struct pfs_slot_wait *w);
/* After the wait. */
void pfs_slot_wait_end(struct pfs_slot_wait *w);

#endif
