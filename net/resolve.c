#include "net/resolve.h"

#include <netdb.h>
#include <pthread.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/thread.h"

#define FRESH_MS  1000
#define NAMES_MAX 256

struct name {
    struct name *next;
    char *host;
    bool asking;            /* a thread is resolving it */
    uint64_t wait_until_ns; /* how long callers wait for the first answer */
    bool put_off;           /* a caller was told to come again, and none has been let go on since */
    uint64_t asked_ms;      /* when that thread was started */
    uint64_t answered_ms;   /* when the last answer came; 0: none did yet */
    int gai;                /* the result of getaddrinfo() then */
    struct pfs_resolved found; /* the last addresses that were found */
};

static pthread_mutex_t mu = PTHREAD_MUTEX_INITIALIZER;
static pthread_cond_t answered = PTHREAD_COND_INITIALIZER;
static struct name *names; /* guarded by mu; never freed */
static unsigned n_names;   /* guarded by mu */

static int look_up(const char *host, int flags, struct pfs_resolved *out)
{
    const struct addrinfo hints = {.ai_socktype = SOCK_STREAM, .ai_flags = flags};
    struct addrinfo *list;
    int gai = getaddrinfo(host, NULL, &hints, &list);

    if (gai)
        return gai;
    memset(out, 0, sizeof(*out));
    for (const struct addrinfo *a = list; a && out->n < PFS_RESOLVE_MAX; a = a->ai_next)
        if (a->ai_family == AF_INET || a->ai_family == AF_INET6)
            memcpy(&out->at[out->n++], a->ai_addr, a->ai_addrlen);
    freeaddrinfo(list);
    return out->n > 0 ? 0 : EAI_NONAME;
}

static void *ask(void *arg)
{
    struct name *name = arg;
    struct pfs_resolved found;
    int gai = look_up(name->host, 0, &found);

    pthread_mutex_lock(&mu);
    if (!gai)
        name->found = found;
    name->gai = gai;
    name->answered_ms = pfs_mono_ms();
    name->asking = false;
    pthread_cond_broadcast(&answered);
    pthread_mutex_unlock(&mu);
    return NULL;
}

static void lock_names(void)
{
    pthread_mutex_lock(&mu);
}

static void unlock_names(void)
{
    pthread_mutex_unlock(&mu);
}

/* The threads that were asking or waiting don't exist in a child. */
static void forget_threads(void)
{
    for (struct name *name = names; name; name = name->next)
        name->asking = name->put_off = false;
    pthread_cond_init(&answered, NULL);
    pthread_mutex_unlock(&mu);
}

static struct name *find_or_make(const char *host)
{
    struct name *name = names;

    while (name && strcmp(name->host, host) != 0)
        name = name->next;
    if (name || n_names == NAMES_MAX)
        return name;
    name = calloc(1, sizeof(*name));
    if (name)
        name->host = strdup(host);
    if (!name || !name->host) {
        free(name);
        return NULL;
    }
    if (!names)
        pthread_atfork(lock_names, unlock_names, forget_threads);
    name->wait_until_ns = pfs_mono_ns() + PFS_RESOLVE_WAIT_MS * UINT64_C(1000000);
    name->next = names;
    names = name;
    n_names++;
    return name;
}

/* Start resolving a name, unless that is under way, or was done just now. */
static bool begin_to_ask(struct name *name)
{
    if (name->asking || (name->answered_ms && pfs_mono_ms() - name->answered_ms < FRESH_MS))
        return true;
    name->asked_ms = pfs_mono_ms();
    name->asking = pfs_thread_start(NULL, "resolver", ask, name) == 0;
    return name->asking;
}

static bool is_awaited(const struct name *name)
{
    return !name->answered_ms && pfs_mono_ns() < name->wait_until_ns;
}

/* An address that a host has given up may swallow a connection attempt for seconds. */
static bool is_worth_waiting(const struct name *name)
{
    return is_awaited(name) ||
           (name->asking && pfs_mono_ms() - name->asked_ms < PFS_RESOLVE_AGAIN_MS);
}

bool pfs_resolve_would_block(const char *host)
{
    struct pfs_resolved found;
    struct name *name;
    bool blocks;

    if (look_up(host, AI_NUMERICHOST, &found) == 0)
        return false;
    pthread_mutex_lock(&mu);
    name = find_or_make(host);
    /* A caller that returns late takes the answer that it has waited for, or it would never end. */
    blocks = name && (name->put_off || begin_to_ask(name)) && is_worth_waiting(name);
    if (name)
        name->put_off = blocks;
    pthread_mutex_unlock(&mu);
    return blocks;
}

int pfs_resolve(const char *host, struct pfs_resolved *out)
{
    struct name *name;
    int err = 0;

    if (look_up(host, AI_NUMERICHOST, out) == 0)
        return 0;
    pthread_mutex_lock(&mu);
    name = find_or_make(host);
    if (!name || !begin_to_ask(name)) {
        err = pfs_fail(PFS_ENOMEM, "%s: can't look it up: out of memory or threads", host);
    } else {
        while (is_awaited(name))
            (void)pfs_cond_wait_until(&answered, &mu, name->wait_until_ns);
        if (name->found.n > 0)
            *out = name->found;
        else if (name->answered_ms)
            err = pfs_fail(PFS_ENOENT, "%s: %s", host, gai_strerror(name->gai));
        else
            err = pfs_fail(PFS_ENOENT, "%s: the name server doesn't answer", host);
    }
    pthread_mutex_unlock(&mu);
    return err;
}
