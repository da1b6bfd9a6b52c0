/* Starts Postgres servers; nothing else in pagefs does. The caller gives the server's role
 * (original or copy), its mode and its own needs (spec.h). plan.h derives a *plan* from these,
 * which says how to prepare the files and which settings to use. This module carries the plan
 * out. */
#ifndef PFS_PG_INSTANCE_INSTANCE_H
#define PFS_PG_INSTANCE_INSTANCE_H

#include "pg/policy/lazy_start.h"
#include "pg/policy/outage.h"
#include "pg/policy/plan.h"
#include "pg/process/server.h"

/* One start of a server. The caller sets the first group of fields, zeros the rest, and releases
 * the struct even after an error. */
struct pfs_pg_instance {
    struct pfs_pg_spec spec; /* with the role and the mode; its label is taken from `needs` */
    struct pfs_pg_needs needs;
    struct pfs_pg_cluster *cluster;      /* with its programs and its configuration */
    const char *root;                    /* the root directory of the cluster's branch */
    const struct pfs_pg_settings *given; /* the user's settings, which take precedence */
    const char *const *own;              /* the manager's settings, NULL-terminated; or NULL */
    /* Unless NULL, the server must be confined (pg/sandbox/sandbox.h) and cut off from the network
     * (pg/sandbox/isolation.h). */
    const struct pfs_pg_confinement *confinement;
    unsigned port;     /* 0: the configured one */
    bool sockets_only; /* a copy doesn't even listen on loopback */
    /* For a private copy (quick_recovery.h). recovery_bytes: the shared buffers that its recovery
     * may use beyond PFS_PG_SMALL_BUFFERS; pfs_pg_instance_configure() lowers this to what is
     * needed. only_queried: nobody reads the server's files. */
    uint64_t recovery_bytes;
    bool only_queried;
    bool only_recovers; /* as in struct pfs_pg_options */
    unsigned keeps;     /* as in struct pfs_pg_options */
    bool may_be_lazy;   /* a copy's first recovery may be lazy (lazy_start.h) */

    bool has_plan;
    uint64_t budget_bytes; /* recovery_bytes as it was given */
    struct pfs_pg_replay replay;
    struct pfs_pg_plan plan;
    struct pfs_pg_lazy_start lazy;
    struct pfs_pg_settings settings;    /* the server's command line */
    struct pfs_pg_settings block_lines; /* what a copy's role block has besides the usual */
};

/* The steps of a start. No server may run on the cluster. Threads: any, for different clusters.
 *
 * Step 1: make the plan, create the sandbox, and redirect the links.
 * Errors: PFS_EINVAL, PFS_ENOENT, PFS_EBUSY the server would write to another server's files;
 * PFS_EPERM it can't be confined or isolated. */
int pfs_pg_instance_prepare(struct pfs_pg_instance *i) PFS_MUST_USE;
/* Step 2: choose the settings, and disarm or rearm the cluster (disarm.h), for which Postgres may
 * have to recover the cluster. Step 1 may have been done with another struct, if the plan has no
 * sandbox. */
int pfs_pg_instance_configure(struct pfs_pg_instance *i) PFS_MUST_USE;
/* Step 3: start the server with i->settings, as pfs_pg_server_spawn() does. May be repeated. With
 * lazy redo, this waits for the start. If that start fails, a notice says so, and a second server
 * is started with an ordinary recovery. */
int pfs_pg_instance_spawn(struct pfs_pg_instance *i, const char *log_dir,
                          struct pfs_pg_child *out) PFS_MUST_USE;
/* Only step 3, for the private server of an import: the caller has chosen all its settings.
 * The server exits with this process. */
int pfs_pg_instance_spawn_private(const struct pfs_pg_cluster *c, const struct pfs_pg_settings *s,
                                  struct pfs_pg_child *out) PFS_MUST_USE;
/* Run all three steps: prepare, configure and spawn. */
int pfs_pg_instance_start(struct pfs_pg_instance *i, const char *log_dir,
                          struct pfs_pg_child *out) PFS_MUST_USE;

/* Start a stopped cluster outside any volume again, just as it ran, and wait until it is ready. */
int pfs_pg_instance_start_outside(const struct pfs_pg_outage *o,
                                  const struct pfs_pg_cluster *c) PFS_MUST_USE;

/* Release the settings and the cluster's sandbox. The server keeps running. */
void pfs_pg_instance_release(struct pfs_pg_instance *i);

#endif
