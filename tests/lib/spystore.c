#include "tests/lib/spystore.h"

#include <stdlib.h>
#include <time.h>

static int spy_get(struct pfs_objstore *store, const struct pfs_obj_call *call, const char *name,
                   uint64_t off, uint64_t len, struct pfs_buf *out, struct pfs_obj_info *info)
{
    struct spystore *t = (struct spystore *)(void *)store;
    const bool ahead = !pthread_equal(pthread_self(), t->reader);
    int err;

    pthread_mutex_lock(&t->mu);
    if (t->n == SPYSTORE_GETS)
        abort();
    t->off[t->n] = off;
    t->len[t->n++] = len;
    t->waiting++;
    while ((t->closed || (ahead && t->ahead_closed)) && !pfs_obj_canceled(call)) {
        struct timespec soon;

        clock_gettime(CLOCK_REALTIME, &soon);
        soon.tv_nsec = (soon.tv_nsec + 5000000) % 1000000000;
        pthread_cond_timedwait(&t->changed, &t->mu, &soon);
    }
    t->waiting--;
    err = ahead && t->ahead_err ? t->ahead_err : t->err;
    pthread_mutex_unlock(&t->mu);
    if (t->pause_ns)
        nanosleep(&(struct timespec){.tv_nsec = (long)t->pause_ns}, NULL);
    if (!err)
        err = pfs_obj_canceled(call);
    if (!err)
        err = t->inner->ops->get(t->inner, call, name, off, len, out, info);
    else
        pfs_fail(err, "the store says no");
    return err;
}

static int spy_head(struct pfs_objstore *store, const struct pfs_obj_call *call, const char *name,
                    struct pfs_obj_info *info)
{
    struct spystore *t = (struct spystore *)(void *)store;

    t->heads++;
    return t->inner->ops->head(t->inner, call, name, info);
}

static const struct pfs_objstore_ops spy_ops = {.get = spy_get, .head = spy_head};

void spystore_init(struct spystore *spy)
{
    spy->store =
        (struct pfs_objstore){.ops = &spy_ops, .url = spy->inner->url, .place = spy->inner->place};
    spy->reader = pthread_self();
    pthread_mutex_init(&spy->mu, NULL);
    pthread_cond_init(&spy->changed, NULL);
}

void spystore_release(struct spystore *spy)
{
    pthread_cond_destroy(&spy->changed);
    pthread_mutex_destroy(&spy->mu);
}
