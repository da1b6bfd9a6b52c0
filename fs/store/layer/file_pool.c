#include "fs/store/layer/file_pool.h"

#include <assert.h>
#include <pthread.h>
#include <stdlib.h>
#include <sys/resource.h>

#include "base/bytes.h"

#define OPEN_MIN 16
#define OPEN_MAX 4096

struct pfs_file_pool {
    pthread_mutex_t mu;
    unsigned max_open;
    unsigned n_open;             /* guarded by mu */
    struct pfs_pooled_file ends; /* guarded by mu: the ring's head; next is the newest */
};

static unsigned default_max(void)
{
    struct rlimit limit;

    if (getrlimit(RLIMIT_NOFILE, &limit))
        return OPEN_MIN;
    return (unsigned)pfs_max64(OPEN_MIN, pfs_min64(OPEN_MAX, limit.rlim_cur / 4));
}

int pfs_file_pool_create(unsigned max_open, struct pfs_file_pool **out)
{
    struct pfs_file_pool *pool = calloc(1, sizeof(*pool));

    if (!pool)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    pthread_mutex_init(&pool->mu, NULL);
    pool->max_open = max_open ? max_open : default_max();
    pool->ends.prev = pool->ends.next = &pool->ends;
    *out = pool;
    return 0;
}

void pfs_file_pool_destroy(struct pfs_file_pool *pool)
{
    assert(pool->n_open == 0);
    pthread_mutex_destroy(&pool->mu);
    free(pool);
}

static void unlink_from_ring(struct pfs_pooled_file *f)
{
    f->prev->next = f->next;
    f->next->prev = f->prev;
}

static void link_newest(struct pfs_file_pool *pool, struct pfs_pooled_file *f)
{
    f->next = pool->ends.next;
    f->prev = &pool->ends;
    f->next->prev = f;
    pool->ends.next = f;
}

/* Remove a file from the pool. The caller holds mu, and closes the file after releasing mu. */
static struct pfs_file *take(struct pfs_file_pool *pool, struct pfs_pooled_file *f)
{
    struct pfs_file *file = f->file;

    assert(f->users == 0);
    if (!file)
        return NULL;
    unlink_from_ring(f);
    f->file = NULL;
    pool->n_open--;
    return file;
}

/* The same for the oldest unused file, if too many are open. The caller holds mu. */
static struct pfs_file *take_oldest(struct pfs_file_pool *pool)
{
    struct pfs_pooled_file *f = pool->ends.prev;

    if (pool->n_open <= pool->max_open)
        return NULL;
    while (f != &pool->ends && f->users > 0)
        f = f->prev;
    return f == &pool->ends ? NULL : take(pool, f);
}

int pfs_file_pool_get(struct pfs_file_pool *pool, struct pfs_pooled_file *f, struct pfs_file **out)
{
    struct pfs_file *opened = NULL, *extra = NULL;

    pthread_mutex_lock(&pool->mu);
    if (!f->file) {
        int err;

        pthread_mutex_unlock(&pool->mu);
        err = f->io->ops->open(f->io, f->name, PFS_IO_RDONLY, &opened);
        if (err)
            return err;
        pthread_mutex_lock(&pool->mu);
    }
    if (!f->file && f->retired) {
        pthread_mutex_unlock(&pool->mu);
        opened->ops->close(opened);
        return pfs_fail(PFS_ENOENT, "%s: it is being removed", f->name);
    }
    if (f->file) {
        extra = opened; /* another thread was faster, or it was open all the time */
        unlink_from_ring(f);
    } else {
        f->file = opened;
        pool->n_open++;
    }
    link_newest(pool, f);
    f->users++;
    *out = f->file;
    if (!extra)
        extra = take_oldest(pool);
    pthread_mutex_unlock(&pool->mu);
    if (extra)
        extra->ops->close(extra);
    return 0;
}

void pfs_file_pool_put(struct pfs_file_pool *pool, struct pfs_pooled_file *f)
{
    struct pfs_file *extra;

    pthread_mutex_lock(&pool->mu);
    assert(f->users > 0);
    f->users--;
    extra = f->retired && f->users == 0 ? take(pool, f) : take_oldest(pool);
    pthread_mutex_unlock(&pool->mu);
    if (extra)
        extra->ops->close(extra);
}

void pfs_file_pool_retire(struct pfs_file_pool *pool, struct pfs_pooled_file *f)
{
    struct pfs_file *file;

    pthread_mutex_lock(&pool->mu);
    f->retired = true;
    file = f->users == 0 ? take(pool, f) : NULL;
    pthread_mutex_unlock(&pool->mu);
    if (file)
        file->ops->close(file);
}

void pfs_file_pool_forget(struct pfs_file_pool *pool, struct pfs_pooled_file *f)
{
    struct pfs_file *file;

    pthread_mutex_lock(&pool->mu);
    file = take(pool, f);
    pthread_mutex_unlock(&pool->mu);
    if (file)
        file->ops->close(file);
}

unsigned pfs_file_pool_open(struct pfs_file_pool *pool)
{
    unsigned n;

    pthread_mutex_lock(&pool->mu);
    n = pool->n_open;
    pthread_mutex_unlock(&pool->mu);
    return n;
}
