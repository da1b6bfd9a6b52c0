#include "pg/files/wal_read_ahead.h"

#include <stdlib.h>

#include "base/bytes.h"
#include "base/cancel.h"
#include "base/clock.h"
#include "base/thread.h"

#define CHUNK_BYTES ((size_t)256 << 10) /* whole pages of one segment */
#define CHUNKS      8
#define LEAST_BYTES (2 << 20) /* a shorter walk isn't worth a thread */
#define LOOK_NS     (PFS_NS_PER_S / 10)

/* Chunks are numbered by their LSN. Those from `wanted` to `filled` belong to the walk, and the
 * other places of the ring to the thread. */
struct ahead {
    struct pfs_pg_lifetime life; /* a copy for the thread */
    atomic_bool stop;
    pthread_mutex_t mu;
    pthread_cond_t changed;
    uint64_t wanted, filled, end; /* guarded by mu; the thread reads no chunk from `end` on */
    size_t got_bytes[CHUNKS];
    unsigned char ring[CHUNKS][CHUNK_BYTES];
};

static void fill(struct ahead *a, const struct pfs_pg_wal_source *wal)
{
    pthread_mutex_lock(&a->mu);
    while (!a->stop && a->filled < a->end) {
        const uint64_t i = a->filled = pfs_max64(a->filled, a->wanted);
        size_t got = 0;

        if (i >= a->wanted + CHUNKS) {
            pthread_cond_wait(&a->changed, &a->mu);
            continue;
        }
        pthread_mutex_unlock(&a->mu);
        if (wal->read(wal->ctx, i * CHUNK_BYTES, a->ring[i % CHUNKS], CHUNK_BYTES, &got))
            got = 0;
        pthread_mutex_lock(&a->mu);
        a->got_bytes[i % CHUNKS] = got;
        a->filled = i + 1;
        pthread_cond_signal(&a->changed);
    }
    pthread_mutex_unlock(&a->mu);
}

static void *run(void *ahead)
{
    struct ahead *a = ahead;
    const struct pfs_history *h = &a->life.history;
    struct pfs_pg_wal_history own;

    pfs_cancel_by(&a->stop);
    if (pfs_pg_wal_history_open(h, a->life.data, h->last, &own) == 0 && own.last.exists)
        fill(a, &own.wal);
    pfs_pg_wal_history_close(&own);
    pthread_mutex_lock(&a->mu);
    a->end = 0;
    pthread_cond_signal(&a->changed);
    pthread_mutex_unlock(&a->mu);
    return NULL;
}

/* Give up the chunks before this one, and wait for it. *got_bytes is 0 if the thread hasn't it. */
static int await_chunk(struct ahead *a, uint64_t i, size_t *got_bytes)
{
    int err = pfs_canceled();

    pthread_mutex_lock(&a->mu);
    a->wanted = pfs_max64(a->wanted, i);
    if (a->filled <= a->wanted + CHUNKS / 2)
        pthread_cond_signal(&a->changed);
    while (!err && i >= a->filled && i < a->end) {
        (void)pfs_cond_wait_until(&a->changed, &a->mu, pfs_mono_ns() + LOOK_NS);
        err = pfs_canceled();
    }
    *got_bytes = i == a->wanted && i < a->filled ? a->got_bytes[i % CHUNKS] : 0;
    pthread_mutex_unlock(&a->mu);
    return err;
}

static int lend(void *ahead, pfs_lsn lsn, const unsigned char **pages, size_t *got)
{
    struct ahead *a = ahead;
    const size_t at = lsn % CHUNK_BYTES;
    const int err = await_chunk(a, lsn / CHUNK_BYTES, got);

    *pages = a->ring[lsn / CHUNK_BYTES % CHUNKS] + at;
    *got = *got > at ? *got - at : 0;
    return err;
}

int pfs_pg_wal_read_ahead(struct pfs_pg_wal_history *w, pfs_lsn from, pfs_lsn until,
                          pfs_pg_record_cb *cb, void *ctx)
{
    struct ahead *a = until - from >= LEAST_BYTES ? calloc(1, sizeof(*a)) : NULL;
    pthread_t thread;
    bool runs;
    int err;

    if (!a)
        return pfs_pg_wal_read(&w->wal, from, cb, ctx);
    a->life = w->life;
    a->wanted = a->filled = from / CHUNK_BYTES;
    a->end = until / CHUNK_BYTES + 1;
    pthread_mutex_init(&a->mu, NULL);
    pthread_cond_init(&a->changed, NULL);
    runs = pfs_thread_start(&thread, "pg-wal-ahead", run, a) == 0;
    err = pfs_pg_wal_read_lent(&w->wal, runs ? lend : NULL, a, from, cb, ctx);
    pthread_mutex_lock(&a->mu);
    a->stop = true;
    pthread_cond_signal(&a->changed);
    pthread_mutex_unlock(&a->mu);
    if (runs)
        pthread_join(thread, NULL);
    pthread_cond_destroy(&a->changed);
    pthread_mutex_destroy(&a->mu);
    free(a);
    return err;
}
