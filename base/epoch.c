#include "base/epoch.h"

#include <assert.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <time.h>

#include "base/blocking.h"

#define POLL_NS 100000

/* A thread that has served requests. */
struct server {
    struct server *next, **at; /* guarded by mu */
    _Atomic uint64_t since;    /* the epoch in which its request began; 0: it isn't in a request */
    unsigned depth;            /* nesting depth of requests */
    bool listed;
};

static pthread_mutex_t mu = PTHREAD_MUTEX_INITIALIZER;
static struct server *servers; /* guarded by mu */
static _Atomic uint64_t now = 1;

static pthread_once_t once = PTHREAD_ONCE_INIT;
static pthread_key_t key; /* its destructor runs when a thread ends */
static _Thread_local struct server self;

static void leave(void *arg)
{
    struct server *s = arg;

    pthread_mutex_lock(&mu);
    *s->at = s->next;
    if (s->next)
        s->next->at = s->at;
    s->listed = false;
    pthread_mutex_unlock(&mu);
}

static void make_key(void)
{
    if (pthread_key_create(&key, leave) != 0)
        abort();
}

static void enter(void)
{
    pthread_once(&once, make_key);
    if (pthread_setspecific(key, &self) != 0)
        abort();
    pthread_mutex_lock(&mu);
    self.next = servers;
    self.at = &servers;
    if (servers)
        servers->at = &self.next;
    servers = &self;
    self.listed = true;
    pthread_mutex_unlock(&mu);
}

/* Memory ordering: this store comes before the request's lookups, and whoever frees an object
 * removes it before reading these stores. So either the request doesn't find the object, or the
 * other thread sees the request. And a request of a later epoch doesn't find objects removed before
 * that epoch began. */
static void begin(void)
{
    atomic_store(&self.since, atomic_load_explicit(&now, memory_order_acquire));
}

void pfs_epoch_begin(void)
{
    if (self.depth++ > 0)
        return;
    if (!self.listed)
        enter();
    begin();
}

void pfs_epoch_end(void)
{
    if (--self.depth == 0)
        atomic_store_explicit(&self.since, 0, memory_order_release);
}

uint64_t pfs_epoch_close(void)
{
    return atomic_fetch_add(&now, 1);
}

bool pfs_epoch_passed(uint64_t epoch)
{
    const struct server *s;
    uint64_t since;

    pthread_mutex_lock(&mu);
    for (s = servers; s; s = s->next) {
        since = atomic_load(&s->since);
        if (since != 0 && since <= epoch)
            break;
    }
    pthread_mutex_unlock(&mu);
    return !s;
}

void pfs_epoch_wait(uint64_t epoch)
{
    const struct timespec a_while = {.tv_nsec = POLL_NS};

    assert(self.since == 0);
    while (!pfs_epoch_passed(epoch)) {
        pfs_blocking();
        nanosleep(&a_while, NULL);
    }
}

bool pfs_epoch_is_within(uint64_t epoch)
{
    const uint64_t since = atomic_load_explicit(&self.since, memory_order_relaxed);

    return since != 0 && since <= epoch;
}

void pfs_epoch_pause(void)
{
    atomic_store(&self.since, 0);
}

void pfs_epoch_resume(void)
{
    if (self.depth > 0)
        begin();
}
