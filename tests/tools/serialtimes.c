/* Measures the sections of the write path that only one thread at a time can run.
 *
 *     serialtimes DIRECTORY [MIB]
 *
 * It makes stores in the empty directory, and prints a line "NAME MICROSECONDS" for each section.
 * MIB is the size of the flushes together, and of the merge: 1024 by default.
 *
 * All times are CPU times of one thread, so they don't depend on how many cores the other threads
 * get. For a lock, that is the time between taking and releasing it. For a flush or a merge with 16
 * threads, it is the time of the thread that the others work for. */
#include <dlfcn.h>
#include <fcntl.h>
#include <pthread.h>
#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/log.h"
#include "fs/store/store_impl.h"
#include "fs/tree/inode.h"
#include "tests/sim/rng.h"

#define PAGE        8192
#define MIB_PAGES   128
#define THREADS     16
#define COMMITS     64000
#define COMMIT_LEN  400 /* a typical delta of TPC-B */
#define TABLE_PAGES 32768

static struct pfs_io *io;

static void must(int err)
{
    if (!err)
        return;
    fprintf(stderr, "serialtimes: %s\n", pfs_err_message());
    exit(1);
}

static uint64_t cpu_ns(void)
{
    return pfs_clock_ns(CLOCK_THREAD_CPUTIME_ID);
}

static void report(const char *name, uint64_t ns, uint64_t operations)
{
    printf("%s %.3f\n", name, (double)ns / 1000 / (double)operations);
}

/* --- timing one lock, by replacing the C library's functions ---------------------------------- */

typedef int lock_function(pthread_mutex_t *mu);

static pthread_mutex_t *_Atomic watched;
static uint64_t taken_ns, held_ns; /* guarded by *watched */

static lock_function *original(lock_function *_Atomic *found, const char *name)
{
    if (!*found) {
        void *symbol = dlsym(RTLD_NEXT, name);
        lock_function *function;

        memcpy(&function, &symbol, sizeof(function));
        *found = function;
    }
    return *found;
}

static int note_taken(const pthread_mutex_t *mu, int errnum)
{
    if (mu == watched && !errnum)
        taken_ns = cpu_ns();
    return errnum;
}

int pthread_mutex_lock(pthread_mutex_t *mutex)
{
    static lock_function *_Atomic found;

    return note_taken(mutex, original(&found, __func__)(mutex));
}

int pthread_mutex_trylock(pthread_mutex_t *mutex)
{
    static lock_function *_Atomic found;

    return note_taken(mutex, original(&found, __func__)(mutex));
}

int pthread_mutex_unlock(pthread_mutex_t *mutex)
{
    static lock_function *_Atomic found;

    if (mutex == watched)
        held_ns += cpu_ns() - taken_ns;
    return original(&found, __func__)(mutex);
}

static void watch(pthread_mutex_t *mu)
{
    held_ns = 0;
    watched = mu;
}

/* --- stores and pages ------------------------------------------------------------------------- */

static struct pfs_store *new_store(const char *dir, unsigned threads, uint64_t layer_bytes)
{
    const struct pfs_store_config config = {.io = io,
                                            .dir = dir,
                                            .branch_id = 1,
                                            .page_size = PAGE,
                                            .flush_journal_bytes = UINT64_C(1) << 40,
                                            .layer_bytes = layer_bytes,
                                            .threads = threads};
    struct pfs_store *store = NULL;

    must(io->ops->mkdir(io, dir));
    must(pfs_store_create(&config));
    must(pfs_store_open(&config, &store));
    return store;
}

/* Rows that compress to about a third. */
static void fill(char page[PAGE], uint64_t block)
{
    struct rng rng = rng_make(block);

    memset(page, ' ', PAGE);
    for (char *row = page; row + 100 <= page + PAGE; row += 100)
        snprintf(row, 100, "%u,%u,2026-01-%02u,%016llx,Leave it at the door of building %u",
                 (unsigned)block, (unsigned)rng_below(&rng, 1000000), (unsigned)rng_below(&rng, 28),
                 (unsigned long long)rng_next(&rng), (unsigned)rng_below(&rng, 997));
}

static void commit_page(struct pfs_store *store, uint64_t block, const void *data, uint32_t len)
{
    const struct pfs_entry entry = {
        .key = pfs_key(PFS_KEY_PAGE, 2, block), .kind = PFS_KIND_VALUE, .len = len, .data = data};
    pfs_lsn lsn;

    must(pfs_store_commit(store, PFS_OP_WRITE, &entry, 1, &lsn));
}

/* --- the commit lock -------------------------------------------------------------------------- */

struct writers {
    struct pfs_store *store;
    unsigned n;
    bool in_step; /* in each round, all writers wait for the lock before one gets it */
    pthread_barrier_t round;
    atomic_uint seed;
};

static void *commit_often(void *arg)
{
    struct writers *w = arg;
    struct rng rng = rng_make(w->seed++);
    const char delta[COMMIT_LEN] = "delta";

    for (unsigned i = 0; i < COMMITS / w->n; i++) {
        if (w->in_step)
            pthread_barrier_wait(&w->round);
        commit_page(w->store, rng_below(&rng, 200000), delta, sizeof(delta));
        if (w->in_step)
            pthread_barrier_wait(&w->round);
    }
    return NULL;
}

static unsigned waiting(struct pfs_store *s)
{
    unsigned n = 0;

    pthread_mutex_lock(&s->queue.mu);
    for (const struct pfs_commit *c = s->queue.first; c; c = c->next)
        n++;
    pthread_mutex_unlock(&s->queue.mu);
    return n;
}

/* Few cores can't fill the queue while one write lasts, so hold the lock until it is full. */
static void keep_in_step(struct writers *w)
{
    for (unsigned i = 0; i < COMMITS / w->n; i++) {
        pthread_mutex_lock(&w->store->commit_mu);
        pthread_barrier_wait(&w->round);
        while (waiting(w->store) + 1 < w->n)
            sched_yield();
        taken_ns = cpu_ns(); /* this wait doesn't count */
        pthread_mutex_unlock(&w->store->commit_mu);
        pthread_barrier_wait(&w->round);
    }
}

static void time_commits(const char *name, unsigned n, bool in_step)
{
    struct writers w = {.store = new_store(name, 0, 0), .n = n, .in_step = in_step};
    pthread_t threads[THREADS];

    commit_page(w.store, 0, "first", 5);
    pthread_barrier_init(&w.round, NULL, n + 1);
    watch(&w.store->commit_mu);
    for (unsigned i = 0; i < n; i++)
        if (pthread_create(&threads[i], NULL, commit_often, &w))
            must(pfs_fail(PFS_ENOMEM, "cannot start a thread"));
    if (in_step)
        keep_in_step(&w);
    for (unsigned i = 0; i < n; i++)
        pthread_join(threads[i], NULL);
    report(name, held_ns, COMMITS);
    watch(NULL);
    pfs_store_abandon(w.store);
}

/* --- the inode's lock ------------------------------------------------------------------------- */

/* Change a few bytes of pages whose previous versions are in a layer, as a checkpoint does. */
static void time_inode(void)
{
    const struct pfs_tree_config config = {.store = new_store("inode", 0, 0), .branch_id = 1};
    struct pfs_handle *file = NULL;
    struct pfs_tree *tree = NULL;
    struct pfs_attr attr;
    char page[PAGE];

    must(pfs_tree_open(&config, &tree));
    must(pfs_tree_create(tree, PFS_ROOT_INO, "table", 0600, O_RDWR, &(struct pfs_cred){0}, &attr,
                         &file));
    for (uint64_t block = 0; block < TABLE_PAGES; block++) {
        fill(page, block);
        must(pfs_file_write(tree, file, page, PAGE, block * PAGE, 0));
    }
    must(pfs_store_flush(config.store));
    watch(&file->inode->mu);
    for (uint64_t i = 0; i < TABLE_PAGES / 2; i++) {
        const uint64_t block = i * 7919 % TABLE_PAGES;

        fill(page, block);
        memset(page + i % (PAGE - 100), '+', 100);
        must(pfs_file_write(tree, file, page, PAGE, block * PAGE, 0));
    }
    report("inode", held_ns, TABLE_PAGES / 2);
    watch(NULL);
    pfs_tree_release(tree, file);
    pfs_tree_close(tree);
    pfs_store_abandon(config.store);
}

/* --- flushes and merges ----------------------------------------------------------------------- */

/* The pages of the four runs alternate, so the merge has to rewrite all of them. It has two pieces
 * for each of 16 threads. */
static void time_layers(const char *flush, const char *merge, unsigned threads, uint64_t pages)
{
    struct pfs_store *store = new_store(flush, threads, pages * PAGE / THREADS / 2);
    uint64_t began_ns, flush_ns = 0;
    char page[PAGE];

    for (uint64_t run = 0; run < 4; run++) {
        for (uint64_t block = run; block < pages; block += 4) {
            fill(page, block);
            commit_page(store, block, page, PAGE);
        }
        began_ns = cpu_ns();
        must(pfs_store_flush(store));
        flush_ns += cpu_ns() - began_ns;
    }
    report(flush, flush_ns, pages);
    began_ns = cpu_ns();
    must(pfs_store_compact(store, PFS_COMPACT_FULL, NULL, NULL));
    report(merge, cpu_ns() - began_ns, pages);
    pfs_store_abandon(store);
}

int main(int argc, char **argv)
{
    const uint64_t pages = (argc > 2 ? strtoull(argv[2], NULL, 10) : 1024) * MIB_PAGES;

    if (argc < 2 || pages == 0) {
        fputs("usage: serialtimes DIRECTORY [MIB]\n", stderr);
        return 2;
    }
    pfs_log_set_level(PFS_LOG_WARN);
    must(pfs_io_posix_create(argv[1], &io));
    time_commits("commit-1", 1, false);
    time_commits("commit-16", THREADS, false);
    time_commits("commit-queued", THREADS, true);
    time_inode();
    time_layers("flush-1", "merge-1", 1, pages);
    time_layers("flush-16", "merge-16", THREADS, pages);
    io->ops->destroy(io);
    return 0;
}
