#include "objstore/auth/auth.h"

#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/bytes.h"
#include "base/cancel.h"
#include "base/clock.h"
#include "base/log.h"
#include "base/workers.h"
#include "objstore/auth/auth_keys.h"

#define EARLY_NS   (300 * PFS_NS_PER_S)
#define AGAIN_NS   (10 * PFS_NS_PER_S) /* pause after a renewal has failed */
#define RENEWAL_NS (30 * PFS_NS_PER_S) /* the longest that one may take */
#define CANCEL_NS  (PFS_NS_PER_S / 10) /* how soon a waiting request notices that it was canceled */

/* The keys of all stores of the process that would find the same ones. */
struct source {
    struct source *next; /* guarded by sources_mu, like users */
    unsigned users;
    pfs_auth_find *find;
    char *name;
    pthread_mutex_t mu; /* guards all below; not held during a search */
    pthread_cond_t search_ended;
    bool is_searching;
    struct pfs_auth_keys keys; /* only the searching thread changes them */
    bool has_keys, is_refused, may_replace;
    bool has_warned;   /* that these keys can't be renewed */
    uint64_t renew_ns; /* wall clock; for keys that expire */
};

struct pfs_auth {
    const struct pfs_obj_options *options;
    struct pfs_http *http;
    struct source *source;
    struct pfs_task renewal; /* started with the first keys that expire */
};

static pthread_mutex_t sources_mu = PTHREAD_MUTEX_INITIALIZER; /* a leaf */
static struct source *sources;

static const char *or_empty(const char *text)
{
    return text ? text : "";
}

/* Secrets in the options belong to one store. Returns NULL if there is no memory. */
static struct source *join_source(pfs_auth_find *find, const struct pfs_obj_options *o)
{
    const void *owner = pfs_obj_options_have_secret(o) ? o : NULL;
    struct source *source;
    char *name;

    if (asprintf(&name, "%d %p %s,%s,%s,%s,%s,%s", (int)getpid(), owner, or_empty(o->profile),
                 or_empty(o->region), or_empty(o->account), or_empty(o->tenant_id),
                 or_empty(o->client_id), or_empty(o->credentials_file)) < 0)
        return NULL;
    pthread_mutex_lock(&sources_mu);
    for (source = sources; source && (source->find != find || strcmp(source->name, name) != 0);)
        source = source->next;
    if (!source && (source = malloc(sizeof(*source))) != NULL) {
        *source = (struct source){.next = sources,
                                  .find = find,
                                  .name = name,
                                  .mu = PTHREAD_MUTEX_INITIALIZER,
                                  .search_ended = PTHREAD_COND_INITIALIZER};
        sources = source;
        name = NULL;
    }
    if (source)
        source->users++;
    pthread_mutex_unlock(&sources_mu);
    free(name);
    return source;
}

int pfs_auth_create(pfs_auth_find *find, const struct pfs_obj_options *options,
                    struct pfs_http *http, struct pfs_auth **out)
{
    struct pfs_auth *auth = malloc(sizeof(*auth));

    if (auth)
        *auth = (struct pfs_auth){
            .options = options, .http = http, .source = join_source(find, options)};
    if (!auth || !auth->source) {
        free(auth);
        return pfs_fail(PFS_ENOMEM, "out of memory");
    }
    *out = auth;
    return 0;
}

void pfs_auth_destroy(struct pfs_auth *auth)
{
    struct source **at = &sources, *source;

    if (!auth)
        return;
    pfs_task_stop(&auth->renewal);
    source = auth->source;
    free(auth);
    pthread_mutex_lock(&sources_mu);
    if (--source->users == 0) {
        while (*at != source)
            at = &(*at)->next;
        *at = source->next;
        pthread_cond_destroy(&source->search_ended);
        pthread_mutex_destroy(&source->mu);
        explicit_bzero(&source->keys, sizeof(source->keys));
        free(source->name);
        free(source);
    }
    pthread_mutex_unlock(&sources_mu);
}

/* --- searching -------------------------------------------------------------------------------- */

static int find_keys(const struct source *source, const struct pfs_auth_search *search,
                     const atomic_bool *cancel, struct pfs_auth_keys *keys)
{
    const atomic_bool *callers_flag = pfs_cancel_flag();
    int err;

    pfs_cancel_by(cancel);
    err = source->find(search, keys);
    pfs_cancel_by(callers_flag);
    if (err && cancel && *cancel)
        return pfs_fail(PFS_ECANCELED, "canceled");
    if (err != PFS_ENOENT)
        return err;
    /* A service that has given keys before is only away, as GKE's is during an upgrade. */
    return source->keys.expires_ns || source->keys.kind == PFS_AUTH_BEARER ? PFS_EIO : PFS_EACCES;
}

/* Five minutes before the keys expire, but not in the first half of their remaining life: a service
 * may hand out short-lived keys, or the same ones again. */
static uint64_t renewal_time(uint64_t expires_ns, uint64_t now_ns)
{
    if (expires_ns < now_ns + 2 * PFS_NS_PER_S)
        return now_ns + PFS_NS_PER_S;
    return expires_ns - pfs_min64(EARLY_NS, (expires_ns - now_ns) / 2);
}

/* The caller holds the source's mutex, which is released meanwhile. */
static int search_now(struct pfs_auth *auth, uint64_t deadline_ns, const atomic_bool *cancel)
{
    struct source *source = auth->source;
    const struct pfs_auth_search search = {.options = auth->options,
                                           .http = auth->http,
                                           .deadline_ns = deadline_ns,
                                           .previous = source->has_keys ? &source->keys : NULL,
                                           .may_replace = source->may_replace};
    struct pfs_auth_keys keys;
    int err;

    source->is_searching = true;
    pthread_mutex_unlock(&source->mu);
    err = find_keys(source, &search, cancel, &keys);
    pthread_mutex_lock(&source->mu);
    source->is_searching = false;
    pthread_cond_broadcast(&source->search_ended);
    if (err) {
        source->renew_ns = pfs_wall_ns() + AGAIN_NS;
    } else {
        source->keys = keys;
        source->has_keys = true;
        source->is_refused = source->has_warned = false;
        source->renew_ns = renewal_time(keys.expires_ns, pfs_wall_ns());
    }
    explicit_bzero(&keys, sizeof(keys));
    return err;
}

static bool has_valid_keys(const struct source *source)
{
    if (!source->has_keys || source->is_refused)
        return false;
    return !source->keys.expires_ns || source->keys.expires_ns > pfs_wall_ns();
}

/* --- renewing --------------------------------------------------------------------------------- */

/* A deadline for the task. Once the keys are invalid, searching is left to the next request. */
static uint64_t next_renewal(const struct source *source)
{
    const uint64_t now_ns = pfs_wall_ns();

    if (!has_valid_keys(source) || !source->keys.expires_ns)
        return PFS_NEVER;
    if (source->is_searching) /* for a store that may be closed before it is done */
        return pfs_mono_ns() + AGAIN_NS;
    return source->renew_ns > now_ns ? pfs_mono_ns() + (source->renew_ns - now_ns) : 0;
}

static uint64_t renew(void *arg)
{
    struct pfs_auth *auth = arg;
    struct source *source = auth->source;
    uint64_t next_ns;
    bool warns;
    int err = 0;

    pthread_mutex_lock(&source->mu);
    if (next_renewal(source) == 0)
        err = search_now(auth, pfs_mono_ns() + RENEWAL_NS, &auth->renewal.stopping);
    warns = err && err != PFS_ECANCELED && !source->has_warned;
    source->has_warned |= warns;
    next_ns = next_renewal(source);
    pthread_mutex_unlock(&source->mu);
    if (warns)
        pfs_log_warn("objstore", "the keys expire soon, and can't be renewed yet: %s",
                     pfs_err_message());
    return next_ns;
}

/* Each request does this, since the task's clock stops while the machine is suspended. If there is
 * no thread for the task, requests search when the keys have expired. */
static void schedule_renewal(struct pfs_auth *auth)
{
    const struct pfs_task_config config = {.lane = PFS_LANE_PUBLISH, .run = renew, .arg = auth};
    const uint64_t due_ns = next_renewal(auth->source);

    if (due_ns == PFS_NEVER)
        return;
    if (auth->renewal.started)
        pfs_task_wake_at(&auth->renewal, due_ns);
    else
        (void)!pfs_task_start(&auth->renewal, &config, due_ns);
}

/* --- requests --------------------------------------------------------------------------------- */

/* Wait for another thread's search, if its result is needed. */
static int await_search(struct source *source, uint64_t deadline_ns, const atomic_bool *cancel)
{
    while (source->is_searching && !has_valid_keys(source)) {
        if (cancel && *cancel)
            return pfs_fail(PFS_ECANCELED, "canceled");
        if (pfs_mono_ns() >= deadline_ns)
            return pfs_fail(PFS_EIO, "the source of its keys doesn't answer");
        pfs_cond_wait_until(&source->search_ended, &source->mu, pfs_mono_ns() + CANCEL_NS);
    }
    return 0;
}

int pfs_auth_get(struct pfs_auth *auth, uint64_t deadline_ns, const atomic_bool *cancel,
                 struct pfs_auth_keys *out)
{
    struct source *source = auth->source;
    int err;

    pthread_mutex_lock(&source->mu);
    err = await_search(source, deadline_ns, cancel);
    if (!err && !source->is_searching && !has_valid_keys(source))
        err = search_now(auth, deadline_ns, cancel);
    if (!err) {
        *out = source->keys;
        schedule_renewal(auth);
    }
    pthread_mutex_unlock(&source->mu);
    return err;
}

bool pfs_auth_refused(struct pfs_auth *auth, const struct pfs_auth_keys *keys, bool may_replace)
{
    struct source *source = auth->source;

    if (auth->options->access_key_id)
        return false;
    pthread_mutex_lock(&source->mu);
    source->is_refused |= pfs_auth_keys_equal(&source->keys, keys);
    source->may_replace |= may_replace;
    pthread_mutex_unlock(&source->mu);
    return true;
}
