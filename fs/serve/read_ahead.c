#include "fs/serve/read_ahead.h"

#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>

#include "base/blocking.h"
#include "base/bytes.h"
#include "base/cancel.h"
#include "base/clock.h"
#include "base/thread.h"

#define BATCHES 32  /* batches to keep */
#define FILES   256 /* files whose last read is remembered */
#define MORE    4   /* times as many pages as last time */
#define NEAR    64  /* pages between reads that belong together */
#define AHEAD   4   /* batches requested before they are read */
#define THREADS 4   /* that request them */

enum progress { WANTED, UNDER_WAY, ARRIVED, FAILED };

struct pfs_page_batch {
    atomic_uint refs;
    enum progress progress;      /* guarded by mu; what follows is written before ARRIVED */
    struct pfs_page_query query; /* that these pages answer */
    uint64_t ino, first;
    uint32_t n;
    bool in_order; /* the file is being read in order */
    uint64_t read; /* guarded by mu: a bit for each page that was read */
    struct pfs_page_memory memory;
    struct pfs_version pages[];
};

/* Where a file was last read. Two files may share an entry; then neither is read ahead for a
 * while. */
struct last_read {
    uint32_t branch;
    uint32_t n; /* number of pages in the last call */
    uint64_t ino, at;
};

struct pfs_read_ahead {
    const struct pfs_page_source *source;
    pthread_mutex_t mu;
    pthread_cond_t work;                     /* a batch is wanted */
    pthread_cond_t changed;                  /* a batch has arrived or failed */
    struct pfs_page_batch *batches[BATCHES]; /* guarded by mu, like all below */
    unsigned oldest;
    struct last_read files[FILES];
    pthread_t threads[THREADS];
    unsigned n_threads;
    bool stop;
};

struct pfs_read_ahead *pfs_read_ahead_create(const struct pfs_page_source *source)
{
    struct pfs_read_ahead *ra = calloc(1, sizeof(*ra));

    if (!ra)
        return NULL;
    ra->source = source;
    pthread_mutex_init(&ra->mu, NULL);
    pthread_cond_init(&ra->work, NULL);
    pthread_cond_init(&ra->changed, NULL);
    return ra;
}

void pfs_page_batch_put(struct pfs_page_batch *batch)
{
    if (atomic_fetch_sub(&batch->refs, 1) > 1)
        return;
    pfs_page_memory_release(&batch->memory);
    free(batch);
}

void pfs_read_ahead_destroy(struct pfs_read_ahead *ra)
{
    if (!ra)
        return;
    pthread_mutex_lock(&ra->mu);
    ra->stop = true;
    pthread_cond_broadcast(&ra->work);
    pthread_mutex_unlock(&ra->mu);
    for (unsigned i = 0; i < ra->n_threads; i++)
        pthread_join(ra->threads[i], NULL);
    for (unsigned i = 0; i < BATCHES; i++)
        if (ra->batches[i])
            pfs_page_batch_put(ra->batches[i]);
    pthread_mutex_destroy(&ra->mu);
    pthread_cond_destroy(&ra->work);
    pthread_cond_destroy(&ra->changed);
    free(ra);
}

/* --- batches; the caller holds mu ------------------------------------------------------------- */

/* Whether the batch is of this file, and recent enough for the query. */
static bool serves(const struct pfs_page_batch *b, const struct pfs_page_query *q, uint64_t ino)
{
    return b && b->ino == ino && b->query.branch == q->branch && b->query.era == q->era &&
           q->floor <= b->query.floor && b->progress != FAILED;
}

/* If a page was the newest at one LSN, it was also the newest at each LSN from its own up to that
 * one. As long as the page hasn't arrived, its own LSN is unknown. */
static bool has(const struct pfs_page_batch *b, const struct pfs_page_query *q,
                const struct pfs_key *key)
{
    return serves(b, q, key->a) && key->b >= b->first && key->b - b->first < b->n &&
           (b->progress != ARRIVED || b->pages[key->b - b->first].lsn <= q->lsn);
}

static struct pfs_page_batch *find(const struct pfs_read_ahead *ra, const struct pfs_page_query *q,
                                   const struct pfs_key *key)
{
    for (unsigned i = 0; i < BATCHES; i++)
        if (has(ra->batches[i], q, key))
            return ra->batches[i];
    return NULL;
}

/* How many pages to request, beginning with this one. */
static uint32_t wanted(struct pfs_read_ahead *ra, uint32_t branch, const struct pfs_key *key)
{
    struct last_read *last = &ra->files[key->a % FILES];
    uint32_t n = 1;

    if (last->branch == branch && last->ino == key->a && key->b + NEAR > last->at &&
        key->b < last->at + last->n + NEAR)
        n = (uint32_t)pfs_min64(last->n * MORE, ra->source->most);
    *last = (struct last_read){.branch = branch, .ino = key->a, .at = key->b, .n = n};
    return n;
}

/* Create a batch that begins with this page, without what other batches have, or what needs another
 * call. The caller owns the reference. NULL: out of memory. */
static struct pfs_page_batch *create(const struct pfs_read_ahead *ra,
                                     const struct pfs_page_query *q, const struct pfs_key *key,
                                     uint32_t want)
{
    const unsigned most = ra->source->most;
    uint32_t n = (uint32_t)pfs_min64(want, most - key->b % most);
    struct pfs_page_batch *b;

    for (unsigned i = 0; i < BATCHES; i++) {
        const struct pfs_page_batch *other = ra->batches[i];

        if (serves(other, q, key->a) && other->first > key->b && other->first - key->b < n)
            n = (uint32_t)(other->first - key->b);
    }
    b = calloc(1, sizeof(*b) + n * sizeof(b->pages[0]));
    if (!b)
        return NULL;
    atomic_init(&b->refs, 1);
    b->query = *q;
    b->ino = key->a;
    b->first = key->b;
    b->n = n;
    b->in_order = want == most;
    return b;
}

/* Takes over a reference. */
static void keep(struct pfs_read_ahead *ra, struct pfs_page_batch *b)
{
    struct pfs_page_batch **slot = &ra->batches[ra->oldest];

    if (*slot && (*slot)->progress == WANTED) { /* nobody will fetch it, but a reader may wait */
        (*slot)->progress = FAILED;
        pthread_cond_broadcast(&ra->changed);
    }
    if (*slot)
        pfs_page_batch_put(*slot);
    *slot = b;
    ra->oldest = (ra->oldest + 1) % BATCHES;
}

/* --- fetching pages --------------------------------------------------------------------------- */

static int fetch(struct pfs_read_ahead *ra, struct pfs_page_batch *b)
{
    const struct pfs_key first = pfs_key(PFS_KEY_PAGE, b->ino, b->first);
    const int err = pfs_page_fetch(ra->source, &b->query, &first, b->n, b->pages, &b->memory);

    pthread_mutex_lock(&ra->mu);
    b->progress = err ? FAILED : ARRIVED;
    pthread_cond_broadcast(&ra->changed);
    pthread_mutex_unlock(&ra->mu);
    return err;
}

static struct pfs_page_batch *next_wanted(const struct pfs_read_ahead *ra)
{
    for (unsigned i = 0; i < BATCHES; i++) {
        struct pfs_page_batch *b = ra->batches[(ra->oldest + i) % BATCHES];

        if (b && b->progress == WANTED)
            return b;
    }
    return NULL;
}

static void *fetch_ahead(void *arg)
{
    struct pfs_read_ahead *ra = arg;
    struct pfs_page_batch *b;

    pthread_mutex_lock(&ra->mu);
    while (!ra->stop) {
        b = next_wanted(ra);
        if (!b) {
            pthread_cond_wait(&ra->work, &ra->mu);
            continue;
        }
        b->progress = UNDER_WAY;
        atomic_fetch_add(&b->refs, 1);
        pthread_mutex_unlock(&ra->mu);
        (void)!fetch(ra, b); /* a reader that wants it tries again, and gets the error */
        pfs_page_batch_put(b);
        pthread_mutex_lock(&ra->mu);
    }
    pthread_mutex_unlock(&ra->mu);
    return NULL;
}

/* --- reading pages ---------------------------------------------------------------------------- */

/* Drop the batches that a scan has used up and left behind, so that the next ones get their memory,
 * which is still in the CPU's cache. The caller holds mu. */
static void drop_passed(struct pfs_read_ahead *ra, const struct pfs_page_batch *now)
{
    for (unsigned i = 0; i < BATCHES; i++) {
        struct pfs_page_batch *b = ra->batches[i];

        if (serves(b, &now->query, now->ino) && b->read == pfs_low_bits(b->n) &&
            b->first + b->n < now->first) {
            pfs_page_batch_put(b);
            ra->batches[i] = NULL;
        }
    }
}

/* The first page of this batch is being read: have the next ones fetched, unless the file ends
 * here. The caller holds mu. */
static void go_on(struct pfs_read_ahead *ra, const struct pfs_page_query *q,
                  const struct pfs_page_batch *b)
{
    struct pfs_key key = {.type = PFS_KEY_PAGE, .a = b->ino, .b = b->first + b->n};

    if (!b->in_order || b->pages[b->n - 1].lsn == 0)
        return;
    drop_passed(ra, b);
    while (ra->n_threads < THREADS &&
           pfs_thread_start(&ra->threads[ra->n_threads], "page-ahead", fetch_ahead, ra) == 0)
        ra->n_threads++;
    for (unsigned i = 0; i < AHEAD && ra->n_threads; i++) {
        struct pfs_page_batch *next = find(ra, q, &key);

        if (!next) {
            next = create(ra, q, &key, ra->source->most);
            if (!next)
                return;
            keep(ra, next);
            pthread_cond_signal(&ra->work);
        }
        key.b = next->first + next->n;
    }
}

/* Returns false if this thread is canceled first. The caller holds mu. */
static bool await_batch(struct pfs_read_ahead *ra, const struct pfs_page_batch *b)
{
    pfs_blocking();
    while (b->progress < ARRIVED && !pfs_canceled())
        (void)pfs_cond_wait_until(&ra->changed, &ra->mu, pfs_mono_ns() + PFS_NS_PER_S);
    return b->progress >= ARRIVED;
}

/* Get a reference to a batch that has the page, or that the caller has to fetch for it (WANTED).
 * Waits for one that another thread is fetching. NULL: out of memory. The caller holds mu. */
static struct pfs_page_batch *get(struct pfs_read_ahead *ra, const struct pfs_page_query *q,
                                  const struct pfs_key *key)
{
    struct pfs_page_batch *b;
    bool is_canceled;

    if (pfs_is_impatient() && (!(b = find(ra, q, key)) || b->progress != ARRIVED))
        return create(ra, q, key, 1);
    while ((b = find(ra, q, key)) != NULL) {
        atomic_fetch_add(&b->refs, 1);
        if (b->progress == ARRIVED || (b->progress == WANTED && b->query.lsn == q->lsn))
            return b;
        is_canceled = !await_batch(ra, b);
        pfs_page_batch_put(b); /* perhaps it has failed, or has only a newer version */
        if (is_canceled)       /* as the caller's own fetch will be */
            return create(ra, q, key, 1);
    }
    b = create(ra, q, key, wanted(ra, q->branch, key));
    if (b && b->n > 1) {
        atomic_fetch_add(&b->refs, 1);
        keep(ra, b);
    }
    return b;
}

int pfs_read_ahead_page(struct pfs_read_ahead *ra, const struct pfs_page_query *q,
                        const struct pfs_key *key, struct pfs_version *v,
                        struct pfs_page_batch **batch)
{
    struct pfs_page_batch *b;
    int err = 0;

    *batch = NULL;
    pthread_mutex_lock(&ra->mu);
    b = get(ra, q, key);
    while (b && b->progress == WANTED) {
        b->progress = UNDER_WAY;
        pthread_mutex_unlock(&ra->mu);
        err = fetch(ra, b);
        pthread_mutex_lock(&ra->mu);
        if (err == PFS_ECORRUPT && b->n > 1) { /* another page may be the damaged one */
            pfs_page_batch_put(b);
            b = create(ra, q, key, 1);
        }
    }
    if (b && !err && !pfs_is_impatient()) {
        if (b->read == 0)
            go_on(ra, q, b);
        b->read |= UINT64_C(1) << (key->b - b->first);
    }
    pthread_mutex_unlock(&ra->mu);
    if (!b)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    if (!err)
        *v = b->pages[key->b - b->first];
    if (!err && v->lsn == 0) /* a hole that never had data */
        err = PFS_ENOENT;
    if (err)
        pfs_page_batch_put(b);
    else
        *batch = b;
    return err;
}
