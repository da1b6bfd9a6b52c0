/* Work that the agent of `pagefs ha` leaves to a thread, so that its loop is always free to fail
 * over. There is one job at a time. It reaches the volume only through the host's mount, so it
 * fails when that mount stops. Threads: the agent's thread calls these functions. */
#ifndef PFS_APPS_HA_AGENT_JOB_H
#define PFS_APPS_HA_AGENT_JOB_H

#include <pthread.h>

#include "apps/ha/ha.h"

/* A job's own copy of what the agent knew when it began. */
struct pfs_agent_view {
    const struct pfs_ha *ha; /* use only the fields that come from the command line */
    struct pfs_path volume;
    struct pfs_pg_cluster cluster;
    struct pfs_pg_server server;
};

typedef int pfs_agent_work(const struct pfs_agent_view *view, void *ctx);

struct pfs_agent_job {
    pfs_agent_work *work; /* NULL: there is no job */
    void *ctx;
    struct pfs_agent_view view;
    pthread_t thread;
    atomic_bool cancel; /* see base/cancel.h */
    atomic_bool is_done;
    int err;
    struct pfs_error why;
};

/* Run `work` on a new thread.
 * Ownership: `ctx` belongs to the job until pfs_agent_job_finish().
 * Errors: those of starting a thread. */
int pfs_agent_job_start(struct pfs_agent_job *job, const struct pfs_ha *ha,
                        const struct pfs_pg_server *server, pfs_agent_work *work,
                        void *ctx) PFS_MUST_USE;

/* Wait for the job, and return its result, with its message. */
int pfs_agent_job_finish(struct pfs_agent_job *job) PFS_MUST_USE;

#endif
