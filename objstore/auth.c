#include "objstore/auth.h"

#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/clock.h"

#define EARLY_NS (300 * PFS_NS_PER_S)
#define AGAIN_NS (10 * PFS_NS_PER_S) /* pause after a source didn't answer, if there is time */

/* The keys of all stores of the process that would find the same ones. */
struct source {
    struct source *next; /* guarded by sources_mu, like users */
    unsigned users;
    pfs_auth_find *find;
    char *name;
    pthread_mutex_t mu;
    struct pfs_auth_keys keys; /* guarded by mu */
    bool known;                /* guarded by mu: `keys` is valid */
    uint64_t again_ns;         /* guarded by mu: monotonic; renewed no earlier */
};

struct pfs_auth {
    const struct pfs_obj_options *options;
    struct pfs_http *http;
    struct source *source;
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
        *source = (struct source){
            .next = sources, .find = find, .name = name, .mu = PTHREAD_MUTEX_INITIALIZER};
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
        *auth = (struct pfs_auth){options, http, join_source(find, options)};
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
    source = auth->source;
    free(auth);
    pthread_mutex_lock(&sources_mu);
    if (--source->users == 0) {
        while (*at != source)
            at = &(*at)->next;
        *at = source->next;
        pthread_mutex_destroy(&source->mu);
        explicit_bzero(&source->keys, sizeof(source->keys));
        free(source->name);
        free(source);
    }
    pthread_mutex_unlock(&sources_mu);
}

/* A metadata service that has given a token before is only away, as GKE's is during an upgrade. */
static int find_keys(const struct pfs_auth *auth, uint64_t deadline_ns, struct pfs_auth_keys *keys)
{
    const struct pfs_auth_search search = {auth->options, auth->http, deadline_ns};
    const int err = auth->source->find(&search, keys);

    if (err != PFS_ENOENT)
        return err;
    return auth->source->keys.kind == PFS_AUTH_BEARER ? PFS_EIO : PFS_EACCES;
}

/* Whether the keys must be renewed. Keys with a lifetime below EARLY_NS are used until they expire,
 * or every request would ask for new ones. */
static bool is_due(const struct pfs_auth *auth)
{
    const uint64_t now = pfs_wall_ns(), until = auth->source->keys.expires_ns;

    return until &&
           (until <= now || (until < now + EARLY_NS && pfs_mono_ns() >= auth->source->again_ns));
}

int pfs_auth_get(struct pfs_auth *auth, uint64_t deadline_ns, struct pfs_auth_keys *out)
{
    int err = 0;

    pthread_mutex_lock(&auth->source->mu);
    if (!auth->source->known || is_due(auth)) {
        struct pfs_auth_keys keys;

        err = find_keys(auth, deadline_ns, &keys);
        if (!err) {
            auth->source->keys = keys;
            auth->source->known = true;
        } else if (auth->source->known && auth->source->keys.expires_ns > pfs_wall_ns()) {
            err = 0; /* the old keys are still valid */
        }
        auth->source->again_ns = pfs_mono_ns() + AGAIN_NS;
        explicit_bzero(&keys, sizeof(keys));
    }
    if (!err)
        *out = auth->source->keys;
    pthread_mutex_unlock(&auth->source->mu);
    return err;
}

bool pfs_auth_refused(struct pfs_auth *auth, const struct pfs_auth_keys *keys)
{
    bool others;

    pthread_mutex_lock(&auth->source->mu);
    others = !auth->source->known ||
             strcmp(auth->source->keys.access_key_id, keys->access_key_id) != 0 ||
             strcmp(auth->source->keys.session_token, keys->session_token) != 0 ||
             strcmp(auth->source->keys.token, keys->token) != 0;
    if (!others && !auth->options->access_key_id) {
        auth->source->known = false; /* files and services may have new keys */
        others = true;
    }
    pthread_mutex_unlock(&auth->source->mu);
    return others;
}
