/* Finds out whether a server on this machine is busy. Most of that shows in the titles of its
 * processes, which can be read without logging in. */
#ifndef PFS_PG_WAKE_ACTIVITY_H
#define PFS_PG_WAKE_ACTIVITY_H

#include <stdint.h>

#include "pg/process/server.h"

enum pfs_pg_process {
    PFS_PG_PROCESS_SERVICE, /* always there, and finishes its work at a shutdown */
    PFS_PG_PROCESS_IDLE,    /* a session outside of a transaction */
    PFS_PG_PROCESS_BUSY,    /* any other session; a replication connection; a base backup */
    PFS_PG_PROCESS_WORK,    /* autovacuum; a process that has only just started */
    PFS_PG_PROCESS_OTHER,   /* a background worker: only the server knows what it does */
    PFS_PG_PROCESS_KINDS,
};

/* The kind of a postmaster's child with this title. */
enum pfs_pg_process pfs_pg_process_of(const char *title);

struct pfs_pg_activity {
    unsigned n[PFS_PG_PROCESS_KINDS];
    uint64_t trace; /* changes when a session begins, ends, or has run since the last poll */
};

/* Count a postmaster's children by kind, except `ignored`, which may be 0. If the children can't be
 * listed, the result has one process of the kind OTHER. */
struct pfs_pg_activity pfs_pg_activity_sample(pid_t postmaster, pid_t ignored);

/* What is known about a server's use between two polls. The caller sets the first three fields. */
struct pfs_pg_use {
    const struct pfs_pg_cluster *cluster; /* NULL: background workers don't count */
    const struct pfs_pg_server *server;   /* with `cluster`: the server to ask about its workers */
    uint64_t used_ns;                     /* pfs_mono_ns() when it last had a client */
    uint64_t ask_ns, trace;
};

/* Whether a server may be stopped: no session has run for idle_ns, and no other work goes on. */
bool pfs_pg_is_idle(struct pfs_pg_use *use, pid_t postmaster, uint64_t idle_ns);

#endif
