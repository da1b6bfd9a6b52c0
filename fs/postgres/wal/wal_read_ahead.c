#include "fs/postgres/wal/wal_read_ahead.h"

#include <stdlib.h>

#include "base/bytes.h"
#include "base/cancel.h"
#include "base/clock.h"
#include "base/thread.h"

#define CHUNK_BYTES ((size_t)256 << 10) /* whole pages of one segment */
#define CHUNKS      16
#define THREADS     2         /* to decompress takes longer than to decode */
#define LEAST_BYTES (2 << 20) /* a shorter walk isn't worth a thread */
#define POLL_NS     (PFS_NS_PER_S / 10)

struct place {
    uint64_t chunk;
    bool is_filling, is_filled;
    size_t got_bytes;
};

/* Chunks are numbered by their LSN. The threads take them on in order, from `wanted` on and at most
 * one round of the ring ahead, so the wanted chunk stays in its place once it is there. */
struct ahead {
    struct pfs_pg_lifetime life; /* a copy for the threads */
    uint64_t end;                /* they read no chunk from here on */
    atomic_bool stop;
    pthread_mutex_t mu;
    pthread_cond_t filled, freed;
    uint64_t wanted, next;       /* guarded by mu */
    unsigned n_running;          /* guarded by mu */
    struct place places[CHUNKS]; /* guarded by mu */
    unsigned char ring[CHUNKS][CHUNK_BYTES];
};

/* Holds mu, but not while it reads. */
static void fill(struct ahead *a, const struct pfs_pg_wal_source *wal)
{
    while (!a->stop && (a->next = pfs_max64(a->next, a->wanted)) < a->end) {
        const uint64_t i = a->next;
        struct place *place = &a->places[i % CHUNKS];
        size_t got = 0;

        /* A thread that is still reading a skipped chunk into this place takes this one next. */
        if (i >= a->wanted + CHUNKS || place->is_filling) {
            pthread_cond_wait(&a->freed, &a->mu);
            continue;
        }
        a->next++;
        *place = (struct place){.chunk = i, .is_filling = true};
        pthread_mutex_unlock(&a->mu);
        if (wal->read(wal->ctx, i * CHUNK_BYTES, a->ring[i % CHUNKS], CHUNK_BYTES, &got))
            got = 0;
        pthread_mutex_lock(&a->mu);
        *place = (struct place){.chunk = i, .is_filled = true, .got_bytes = got};
        pthread_cond_signal(&a->filled);
    }
}

static void *run(void *ahead)
{
    struct ahead *a = ahead;
    const struct pfs_history *h = &a->life.history;
    struct pfs_pg_wal_history own;
    int err;

    pfs_cancel_by(&a->stop);
    err = pfs_pg_wal_history_open(h, a->life.data, h->last, &own);
    pthread_mutex_lock(&a->mu);
    if (!err && own.last.exists)
        fill(a, &own.wal);
    a->n_running--;
    pthread_cond_signal(&a->filled);
    pthread_mutex_unlock(&a->mu);
    pfs_pg_wal_history_close(&own);
    return NULL;
}

static bool has_chunk(const struct ahead *a, uint64_t i)
{
    return a->places[i % CHUNKS].chunk == i && a->places[i % CHUNKS].is_filled;
}

/* Give up the chunks before this one, and wait for it. *got_bytes is 0 if no thread has it. */
static int await_chunk(struct ahead *a, uint64_t i, size_t *got_bytes)
{
    int err = pfs_canceled();

    pthread_mutex_lock(&a->mu);
    a->wanted = pfs_max64(a->wanted, i);
    if (a->next <= a->wanted + CHUNKS / 2)
        pthread_cond_broadcast(&a->freed);
    while (!err && i == a->wanted && i < a->end && a->n_running && !has_chunk(a, i)) {
        (void)pfs_cond_wait_until(&a->filled, &a->mu, pfs_mono_ns() + POLL_NS);
        err = pfs_canceled();
    }
    *got_bytes = i == a->wanted && has_chunk(a, i) ? a->places[i % CHUNKS].got_bytes : 0;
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
    pthread_t threads[THREADS];
    unsigned n = 0;
    int err;

    if (!a)
        return pfs_pg_wal_read(&w->wal, from, cb, ctx);
    a->life = w->life;
    a->wanted = a->next = from / CHUNK_BYTES;
    a->end = until / CHUNK_BYTES + 1;
    pthread_mutex_init(&a->mu, NULL);
    pthread_cond_init(&a->filled, NULL);
    pthread_cond_init(&a->freed, NULL);
    pthread_mutex_lock(&a->mu);
    while (n < THREADS && pfs_thread_start(&threads[n], "pg-wal-ahead", run, a) == 0)
        a->n_running = ++n;
    pthread_mutex_unlock(&a->mu);
    err = pfs_pg_wal_read_lent(&w->wal, lend, a, from, cb, ctx);
    pthread_mutex_lock(&a->mu);
    a->stop = true;
    pthread_cond_broadcast(&a->freed);
    pthread_mutex_unlock(&a->mu);
    while (n > 0)
        pthread_join(threads[--n], NULL);
    pthread_cond_destroy(&a->freed);
    pthread_cond_destroy(&a->filled);
    pthread_mutex_destroy(&a->mu);
    free(a);
    return err;
}
