#include "apps/ha/agent_job.h"

#include <assert.h>

#include "base/cancel.h"
#include "base/thread.h"

static void *run_job(void *arg)
{
    struct pfs_agent_job *job = arg;

    pfs_cancel_by(&job->cancel);
    job->err = job->work(&job->view, job->ctx);
    job->why = pfs_err_save();
    job->is_done = true;
    return NULL;
}

int pfs_agent_job_start(struct pfs_agent_job *job, const struct pfs_ha *ha,
                        const struct pfs_pg_server *server, pfs_agent_work *work, void *ctx)
{
    int err;

    assert(!job->work);
    job->work = work;
    job->ctx = ctx;
    job->view = (struct pfs_agent_view){ha, ha->own.volume, ha->cluster, *server};
    job->cancel = job->is_done = false;
    err = pfs_thread_start(&job->thread, "ha-job", run_job, job);
    if (err)
        job->work = NULL;
    return err;
}

int pfs_agent_job_finish(struct pfs_agent_job *job)
{
    assert(job->work);
    pthread_join(job->thread, NULL);
    job->work = NULL;
    return pfs_err_restore(job->err, &job->why);
}
