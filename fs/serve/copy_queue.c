#include "fs/serve/copy_queue.h"

#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>

#include "base/bytes.h"
#include "base/thread.h"
#include "fs/store/delta.h"

#define CREDITS_AT_ONCE 64

struct pfs_copy_queue {
    struct pfs_obj_cache *cache;
    uint32_t page_size;
    _Atomic uint64_t bytes; /* of the jobs that were begun and aren't done */
    pthread_mutex_t mu;
    pthread_cond_t work;
    struct pfs_copy_job *first, **last; /* guarded by mu, like all below */
    pthread_t thread;
    bool started, stop;
};

static uint64_t cost(const struct pfs_copy_queue *q, uint32_t len)
{
    return pfs_max64(len, q->page_size);
}

static void end_job(struct pfs_copy_queue *q, struct pfs_copy_job *job)
{
    q->bytes -= cost(q, job->len);
    free(job);
}

/* --- the thread ------------------------------------------------------------------------------- */

static void patch(struct pfs_copy_queue *q, const struct pfs_copy_job *job)
{
    unsigned char page[PFS_OBJ_CHUNK];

    if (pfs_obj_cache_get(q->cache, &job->chunk, job->at, q->page_size, page) &&
        pfs_delta_apply(page, q->page_size, job->bytes, job->len) == 0)
        pfs_obj_cache_put_parts(q->cache, &job->chunk, job->at, page, q->page_size);
}

static void carry_out(struct pfs_copy_queue *q, const struct pfs_copy_job *job)
{
    switch (job->action) {
    case PFS_COPY_PUT:
        pfs_obj_cache_put_parts(q->cache, &job->chunk, job->at, job->bytes, job->len);
        break;
    case PFS_COPY_PATCH:
        patch(q, job);
        break;
    case PFS_COPY_CREDIT:
        pfs_obj_cache_credit(q->cache, &job->chunk);
        break;
    case PFS_COPY_GIVE_WAY:
        pfs_obj_cache_clear_if_disk_full(q->cache);
        break;
    }
}

static void *work(void *arg)
{
    struct pfs_copy_queue *q = arg;

    pthread_mutex_lock(&q->mu);
    while (q->first || !q->stop) {
        struct pfs_copy_job *job = q->first;

        if (!job) {
            pthread_cond_wait(&q->work, &q->mu);
            continue;
        }
        q->first = job->next;
        if (!q->first)
            q->last = &q->first;
        pthread_mutex_unlock(&q->mu);
        carry_out(q, job);
        end_job(q, job);
        pthread_mutex_lock(&q->mu);
    }
    pthread_mutex_unlock(&q->mu);
    return NULL;
}

/* --- its users -------------------------------------------------------------------------------- */

struct pfs_copy_job *pfs_copy_queue_begin(struct pfs_copy_queue *q, enum pfs_copy_action action,
                                          const struct pfs_obj_key *chunk, uint32_t at,
                                          uint32_t len)
{
    const uint64_t bytes = cost(q, len);
    struct pfs_copy_job *job = NULL;

    if (atomic_fetch_add(&q->bytes, bytes) + bytes <= PFS_COPY_QUEUE_BYTES)
        job = malloc(sizeof(*job) + len);
    if (job)
        *job = (struct pfs_copy_job){.action = action, .chunk = *chunk, .at = at, .len = len};
    else
        q->bytes -= bytes;
    return job;
}

/* A wake-up costs more than a credit, which matters only to the next put. So credits wait for that,
 * or for each other. */
void pfs_copy_queue_submit(struct pfs_copy_queue *q, struct pfs_copy_job *job)
{
    bool wakes;

    if (!job)
        return;
    wakes = job->action != PFS_COPY_CREDIT || q->bytes >= CREDITS_AT_ONCE * cost(q, 0);
    pthread_mutex_lock(&q->mu);
    if (!q->started)
        q->started = pfs_thread_start(&q->thread, "page-copies", work, q) == 0;
    if (q->started) {
        *q->last = job;
        q->last = &job->next;
    } else {
        end_job(q, job);
    }
    pthread_mutex_unlock(&q->mu);
    if (wakes)
        pthread_cond_signal(&q->work);
}

bool pfs_copy_queue_is_busy(const struct pfs_copy_queue *q)
{
    return q->bytes > PFS_COPY_QUEUE_BYTES / 2;
}

struct pfs_copy_queue *pfs_copy_queue_create(struct pfs_obj_cache *cache, uint32_t page_size)
{
    struct pfs_copy_queue *q = calloc(1, sizeof(*q));

    if (!q)
        return NULL;
    q->cache = cache;
    q->page_size = page_size;
    q->last = &q->first;
    pthread_mutex_init(&q->mu, NULL);
    pthread_cond_init(&q->work, NULL);
    return q;
}

void pfs_copy_queue_destroy(struct pfs_copy_queue *q)
{
    if (!q)
        return;
    pthread_mutex_lock(&q->mu);
    q->stop = true;
    pthread_cond_signal(&q->work);
    pthread_mutex_unlock(&q->mu);
    if (q->started)
        pthread_join(q->thread, NULL);
    pthread_mutex_destroy(&q->mu);
    pthread_cond_destroy(&q->work);
    free(q);
}
