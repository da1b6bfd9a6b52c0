#include "pg/import/dump_jobs.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>
#include <sys/queue.h>

#include "base/bytes.h"
#include "base/cancel.h"
#include "base/parallel.h"
#include "base/thread.h"

#define UNFINISHED_MAX 256 /* jobs */

struct piece {
    STAILQ_ENTRY(piece) next;
    struct pfs_buf rows;
};

struct entry {
    struct pfs_dump_job job; /* first, so that a job leads to its entry */
    STAILQ_ENTRY(entry) next;
    STAILQ_HEAD(pieces, piece) pieces;
    char texts[];
};

struct pfs_dump_jobs {
    pfs_dump_job_fn *run;
    void *ctx;
    size_t max_bytes;
    const atomic_bool *canceled_by;
    unsigned ignored_sources;
    pthread_t threads[PFS_DUMP_WORKERS_MAX];
    unsigned n_threads;

    pthread_mutex_t mu;
    pthread_cond_t changed;
    /* All below is guarded by mu, and so are the entries' pieces. */
    STAILQ_HEAD(entries, entry) waiting;
    struct entry *incomplete; /* the job that gets more rows; or NULL */
    size_t queued_bytes;
    unsigned n_unfinished, n_workers;
    int err; /* also set to end the threads */
    struct pfs_error why;
};

unsigned pfs_dump_workers(void)
{
    return (unsigned)pfs_min64(pfs_max64(pfs_parallel_cpus(), 2), PFS_DUMP_WORKERS_MAX);
}

static void unlock_and_wake(struct pfs_dump_jobs *q)
{
    pthread_cond_broadcast(&q->changed);
    pthread_mutex_unlock(&q->mu);
}

/* The caller holds mu, and the entry has a piece. */
static struct pfs_buf take_piece(struct pfs_dump_jobs *q, struct entry *e)
{
    struct piece *piece = STAILQ_FIRST(&e->pieces);
    const struct pfs_buf rows = piece->rows;

    STAILQ_REMOVE_HEAD(&e->pieces, next);
    free(piece);
    q->queued_bytes -= rows.len;
    return rows;
}

/* The caller holds mu. */
static void free_entry(struct pfs_dump_jobs *q, struct entry *e)
{
    while (!STAILQ_EMPTY(&e->pieces)) {
        struct pfs_buf rows = take_piece(q, e);

        pfs_buf_release(&rows);
    }
    if (q->incomplete == e)
        q->incomplete = NULL;
    q->n_unfinished--;
    free(e);
}

/* --- the workers ------------------------------------------------------------------------------ */

int pfs_dump_jobs_take_rows(struct pfs_dump_jobs *q, const struct pfs_dump_job *job,
                            struct pfs_buf *out)
{
    struct entry *e = (struct entry *)(uintptr_t)job;

    pthread_mutex_lock(&q->mu);
    while (!q->err && STAILQ_EMPTY(&e->pieces) && q->incomplete == e)
        pthread_cond_wait(&q->changed, &q->mu);
    const int result = q->err ? PFS_ECANCELED : !STAILQ_EMPTY(&e->pieces);

    if (result == 1)
        *out = take_piece(q, e);
    unlock_and_wake(q);
    return result;
}

/* Called with mu, which is released meanwhile. */
static void run_first(struct pfs_dump_jobs *q, unsigned worker)
{
    struct entry *e = STAILQ_FIRST(&q->waiting);

    STAILQ_REMOVE_HEAD(&q->waiting, next);
    pthread_mutex_unlock(&q->mu);
    const int err = q->run(q->ctx, worker, &e->job);

    pthread_mutex_lock(&q->mu);
    assert(err || (q->incomplete != e && STAILQ_EMPTY(&e->pieces)));
    if (err && !q->err) {
        q->err = err;
        q->why = pfs_err_save();
    }
    free_entry(q, e);
    pthread_cond_broadcast(&q->changed);
}

static void *work(void *jobs)
{
    struct pfs_dump_jobs *q = jobs;

    pfs_cancel_by(q->canceled_by);
    pfs_cancel_restore(q->ignored_sources);
    pthread_mutex_lock(&q->mu);
    const unsigned worker = q->n_workers++;

    while (!q->err)
        if (STAILQ_EMPTY(&q->waiting))
            pthread_cond_wait(&q->changed, &q->mu);
        else
            run_first(q, worker);
    pthread_mutex_unlock(&q->mu);
    return NULL;
}

int pfs_dump_jobs_create(size_t max_bytes, pfs_dump_job_fn *run, void *ctx,
                         struct pfs_dump_jobs **out)
{
    struct pfs_dump_jobs *q = malloc(sizeof(*q));
    int err = 0;

    if (!q)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    *q = (struct pfs_dump_jobs){.run = run,
                                .ctx = ctx,
                                .max_bytes = max_bytes,
                                .canceled_by = pfs_cancel_flag(),
                                .ignored_sources = pfs_cancel_ignore(0),
                                .mu = PTHREAD_MUTEX_INITIALIZER,
                                .changed = PTHREAD_COND_INITIALIZER,
                                .waiting = STAILQ_HEAD_INITIALIZER(q->waiting)};
    while (!err && q->n_threads < pfs_dump_workers()) {
        err = pfs_thread_start(&q->threads[q->n_threads], "dump-job", work, q);
        q->n_threads += !err;
    }
    if (err)
        pfs_dump_jobs_destroy(q);
    else
        *out = q;
    return err;
}

void pfs_dump_jobs_destroy(struct pfs_dump_jobs *q)
{
    if (!q)
        return;
    pthread_mutex_lock(&q->mu);
    q->err = PFS_ECANCELED;
    unlock_and_wake(q);
    while (q->n_threads > 0)
        pthread_join(q->threads[--q->n_threads], NULL);
    for (struct entry *e = STAILQ_FIRST(&q->waiting), *after; e; e = after) {
        after = STAILQ_NEXT(e, next);
        free_entry(q, e);
    }
    assert(q->queued_bytes == 0 && q->n_unfinished == 0);
    pthread_mutex_destroy(&q->mu);
    pthread_cond_destroy(&q->changed);
    free(q);
}

/* --- the reader ------------------------------------------------------------------------------- */

/* Release mu, and return the error of a job, if there is one. */
static int leave(struct pfs_dump_jobs *q)
{
    const int err = q->err ? pfs_err_restore(q->err, &q->why) : 0;

    unlock_and_wake(q);
    return err;
}

/* Copy a text to *at, and advance that past the copy. */
static const char *put_text(char **at, const char *text)
{
    const char *copy = *at;

    *at = mempcpy(*at, text, strlen(text) + 1);
    return copy;
}

int pfs_dump_jobs_add(struct pfs_dump_jobs *q, const struct pfs_dump_job *job)
{
    struct entry *e =
        malloc(sizeof(*e) + strlen(job->sql) + strlen(job->title) + strlen(job->empty_table) + 3);

    if (!e)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    char *at = e->texts;

    e->job.sql = put_text(&at, job->sql);
    e->job.title = put_text(&at, job->title);
    e->job.empty_table = put_text(&at, job->empty_table);
    e->job.has_rows = job->has_rows;
    STAILQ_INIT(&e->pieces);
    pthread_mutex_lock(&q->mu);
    while (!q->err && q->n_unfinished >= UNFINISHED_MAX)
        pthread_cond_wait(&q->changed, &q->mu);
    assert(q->err || !q->incomplete);
    q->incomplete = job->has_rows ? e : NULL;
    q->n_unfinished++;
    STAILQ_INSERT_TAIL(&q->waiting, e, next);
    return leave(q);
}

int pfs_dump_jobs_add_rows(struct pfs_dump_jobs *q, struct pfs_buf *rows, bool are_last)
{
    struct piece *piece = malloc(sizeof(*piece));

    if (!piece)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    pthread_mutex_lock(&q->mu);
    assert(q->err || q->incomplete);
    while (!q->err && q->queued_bytes + rows->len > q->max_bytes &&
           !STAILQ_EMPTY(&q->incomplete->pieces))
        pthread_cond_wait(&q->changed, &q->mu);
    if (q->err) {
        free(piece);
        return leave(q);
    }
    piece->rows = *rows;
    pfs_buf_init(rows, rows->max);
    STAILQ_INSERT_TAIL(&q->incomplete->pieces, piece, next);
    q->queued_bytes += piece->rows.len;
    if (are_last)
        q->incomplete = NULL;
    return leave(q);
}

int pfs_dump_jobs_await(struct pfs_dump_jobs *q)
{
    pthread_mutex_lock(&q->mu);
    assert(q->err || !q->incomplete);
    while (!q->err && q->n_unfinished > 0)
        pthread_cond_wait(&q->changed, &q->mu);
    return leave(q);
}
