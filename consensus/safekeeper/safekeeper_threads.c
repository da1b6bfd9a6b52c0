/* A few threads for slow work: syncing several branches at once, preparing segments, reading
 * old journal. Of each kind that may take seconds, one job runs at a time, so that
 * there are always threads for syncs. */
#include <assert.h>

#include "base/priority.h"
#include "base/thread.h"
#include "consensus/safekeeper/safekeeper_impl.h"

void sk_work_init(struct sk_work *work)
{
    pthread_mutex_init(&work->mu, NULL);
    pthread_cond_init(&work->wake, NULL);
    pthread_cond_init(&work->done, NULL);
}

void sk_work_release(struct sk_work *work)
{
    assert(work->n_threads == 0);
    pthread_mutex_destroy(&work->mu);
    pthread_cond_destroy(&work->wake);
    pthread_cond_destroy(&work->done);
}

/* Take a job out of its queue. Called with mu. */
static struct sk_job *take(struct sk_work *work, enum sk_kind kind)
{
    struct sk_job *job = work->first[kind];

    work->first[kind] = job->next;
    job->next = NULL;
    return job;
}

/* Called with mu, which is released while the job runs. */
static void run(struct sk_work *work, enum sk_kind kind, struct sk_job *job)
{
    work->running[kind] = job;
    work->n_running[kind]++;
    pthread_mutex_unlock(&work->mu);
    if (kind == SK_SYNC)
        pfs_priority_urgent();
    job->run(job);
    pthread_mutex_lock(&work->mu);
    work->n_running[kind]--;
    work->running[kind] = NULL;
    pthread_cond_broadcast(&work->done);
}

static bool run_next(struct sk_work *work)
{
    for (int kind = 0; kind < SK_KINDS; kind++)
        if (work->first[kind] && (kind == SK_SYNC || work->n_running[kind] == 0)) {
            run(work, kind, take(work, kind));
            return true;
        }
    return false;
}

static void *work_thread(void *ctx)
{
    struct sk_work *work = ctx;

    pthread_mutex_lock(&work->mu);
    while (!work->stop)
        if (!run_next(work))
            pthread_cond_wait(&work->wake, &work->mu);
    pthread_mutex_unlock(&work->mu);
    return NULL;
}

int sk_work_start(struct sk_work *work)
{
    work->stop = false;
    while (work->n_threads < SK_THREADS) {
        if (pfs_thread_start(&work->threads[work->n_threads], "disk", work_thread, work) != 0) {
            sk_work_stop(work);
            return pfs_fail(PFS_ENOMEM, "can't start the disk threads");
        }
        work->n_threads++;
    }
    return 0;
}

void sk_work_stop(struct sk_work *work)
{
    pthread_mutex_lock(&work->mu);
    work->stop = true;
    pthread_cond_broadcast(&work->wake);
    pthread_mutex_unlock(&work->mu);
    while (work->n_threads > 0)
        pthread_join(work->threads[--work->n_threads], NULL);
    for (int kind = 0; kind < SK_KINDS; kind++)
        while (work->first[kind])
            take(work, kind);
}

bool sk_work_add(struct sk_work *work, enum sk_kind kind, struct sk_job *job)
{
    struct sk_job **at;

    pthread_mutex_lock(&work->mu);
    for (at = &work->first[kind]; *at && *at != job; at = &(*at)->next)
        continue;
    if (*at) {
        pthread_mutex_unlock(&work->mu);
        return false;
    }
    job->next = NULL;
    *at = job;
    pthread_cond_signal(&work->wake);
    pthread_mutex_unlock(&work->mu);
    return true;
}

void sk_work_cancel(struct sk_work *work, enum sk_kind kind, struct sk_job *job)
{
    assert(kind != SK_SYNC);
    pthread_mutex_lock(&work->mu);
    for (struct sk_job **at = &work->first[kind]; *at; at = &(*at)->next)
        if (*at == job) {
            *at = job->next;
            job->next = NULL;
            break;
        }
    while (work->running[kind] == job)
        pthread_cond_wait(&work->done, &work->mu);
    pthread_mutex_unlock(&work->mu);
}

void sk_work_all(struct sk_work *work, enum sk_kind kind)
{
    pthread_mutex_lock(&work->mu);
    while (work->first[kind])
        run(work, kind, take(work, kind));
    while (work->n_running[kind] > 0)
        pthread_cond_wait(&work->done, &work->mu);
    pthread_mutex_unlock(&work->mu);
}
