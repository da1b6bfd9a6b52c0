/* Helpers for commands that stop a server in order to replace it. Such a command has three steps:
 *
 *  1. While the server runs, note how it was started, and check all that can be checked.
 *  2. Stop it, and do the work. Signals don't interrupt this.
 *  3. Start the new server. If the work has failed before anything else could accept a commit,
 *     start the old one again. */
#ifndef PFS_PG_POLICY_OUTAGE_H
#define PFS_PG_POLICY_OUTAGE_H

#include <stdio.h>

#include "base/path.h"
#include "pg/process/server.h"

/* A server, and how it was started. */
struct pfs_pg_outage {
    pid_t pid;
    unsigned port;
    struct pfs_path data;   /* the data directory, by the path that the server uses */
    struct pfs_path bindir; /* "": unknown */
    char unit[256];         /* see pg/instance/systemd_unit.h */
    struct pfs_pg_spec spec;
    struct pfs_pg_settings settings; /* of its command line; the caller releases them */
    /* Index of the user's first setting in `settings`; pagefs chose the earlier ones. */
    unsigned first_given;
};

/* Read the command line of a server on this machine. */
int pfs_pg_outage_note(const struct pfs_pg_server *server, struct pfs_pg_outage *out) PFS_MUST_USE;
/* Read the command line of the last server on `data` from postmaster.opts, which the branch's users
 * can write. out->port isn't set. *out is zeros if there is no such file. */
int pfs_pg_outage_of_last_start(const char *data, struct pfs_pg_outage *out) PFS_MUST_USE;
/* Read a command line from a file in which each argument ends with '\0'. *o must be zeroed. */
int pfs_pg_outage_read(FILE *f, struct pfs_pg_outage *o) PFS_MUST_USE;
/* Add to `out` the settings that the user gave the server. */
int pfs_pg_outage_given(const struct pfs_pg_outage *o, struct pfs_pg_settings *out) PFS_MUST_USE;

/* Check that Postgres accepts the cluster's configuration with these settings, since the files may
 * have been edited after the last start. If the cluster's server is running and accepts our
 * connection, also check pg_hba.conf.
 * Errors: PFS_EINVAL. */
int pfs_pg_outage_check_config(const struct pfs_pg_cluster *c,
                               const struct pfs_pg_settings *s) PFS_MUST_USE;

/* Check the configuration of a cluster on which no server runs. From Postgres 15 on, that includes
 * its libraries, and settings that contradict each other. Errors: PFS_EINVAL, with Postgres'
 * reason. */
int pfs_pg_outage_check_start(const struct pfs_pg_cluster *c,
                              const struct pfs_pg_settings *given) PFS_MUST_USE;

/* Step 2 begins: from now on this process and its children ignore Ctrl-C, SIGTERM and a lost
 * terminal. */
void pfs_pg_outage_begin(void);

/* A server runs again: these signals count again, as in pfs_cancel_on_signals(). */
void pfs_pg_outage_end(void);

#endif
