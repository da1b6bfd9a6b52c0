#include "fs/serve/pageserver_impl.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "base/log.h"
#include "fs/serve/catalog_push.h"
#include "fs/serve/kept_states.h"
#include "fs/serve/listener.h"
#include "fs/volume/space/space_grants.h"
#include "fs/volume/volume_dir.h"

/* --- connections ------------------------------------------------------------------------------ */

int pfs_pageserver_enter(struct pfs_pageserver *s)
{
    bool has_capacity;

    pthread_mutex_lock(&s->mu);
    has_capacity = s->n_connections < PFS_VOLUME_CONNECTIONS_MAX;
    s->n_connections += has_capacity;
    pthread_mutex_unlock(&s->mu);
    return has_capacity ? 0
                        : pfs_fail(PFS_EAGAIN, "the volume has %d connections, the maximum",
                                   PFS_VOLUME_CONNECTIONS_MAX);
}

void pfs_pageserver_leave(struct pfs_pageserver *s)
{
    pthread_mutex_lock(&s->mu);
    if (--s->n_connections == 0)
        pthread_cond_signal(&s->none);
    pthread_mutex_unlock(&s->mu);
}

unsigned pfs_pageserver_connections(struct pfs_pageserver *s)
{
    unsigned n;

    pthread_mutex_lock(&s->mu);
    n = s->n_connections + pfs_catalog_push_count(s->push);
    pthread_mutex_unlock(&s->mu);
    return n;
}

bool pfs_pageserver_upkeep(struct pfs_pageserver *s)
{
    pfs_kept_states_expire(s->kept);
    return pfs_kept_states_count(s->kept) > 0;
}

/* --- a listener of its own -------------------------------------------------------------------- */

static int find_only(void *ctx, const uint8_t uuid[16], uint32_t branch,
                     const struct pfs_call *call, struct pfs_pageserver **out)
{
    (void)uuid, (void)branch, (void)call;
    *out = ctx;
    return pfs_pageserver_enter(ctx);
}

static bool keep_up_only(void *ctx)
{
    return pfs_pageserver_upkeep(ctx);
}

static int open_own_port(struct pfs_pageserver *s, const struct pfs_pageserver_config *config)
{
    struct pfs_listener_config own = {.listen = config->listen,
                                      .ca_file = config->ca_file,
                                      .cert_file = config->cert_file,
                                      .key_file = config->key_file,
                                      .insecure = config->insecure,
                                      .find = find_only,
                                      .upkeep = keep_up_only,
                                      .ctx = s};

    memcpy(own.uuid, pfs_volume_dir_info(pfs_volume_get_dir(config->volume))->uuid, 16);
    return pfs_listener_create(&own, &s->own_listener);
}

/* --- the object ------------------------------------------------------------------------------- */

static int start(struct pfs_pageserver *s, const struct pfs_pageserver_config *config)
{
    int err = config->listener ? 0 : open_own_port(s, config);

    if (err)
        return err;
    s->stop_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    if (s->stop_fd < 0)
        return pfs_fail_errno(errno, "eventfd");
    if (!config->has && (err = pfs_catalog_push_start(&s->config, &s->push)))
        return err;
    err = pfs_space_grants_create(config->volume, &s->grants);
    if (!err)
        err = pfs_kept_states_create(config->volume, &s->kept);
    return err || config->listener ? err : pfs_listener_start(s->own_listener);
}

static void release(struct pfs_pageserver *s)
{
    pfs_listener_destroy(s->own_listener);
    pfs_catalog_push_stop(s->push);
    pfs_kept_states_destroy(s->kept);
    pfs_space_grants_destroy(s->grants);
    if (s->stop_fd >= 0)
        close(s->stop_fd);
    pthread_mutex_destroy(&s->mu);
    pthread_cond_destroy(&s->none);
    free(s);
}

int pfs_pageserver_start(const struct pfs_pageserver_config *config, struct pfs_pageserver **out)
{
    struct pfs_pageserver *s = calloc(1, sizeof(*s));
    int err;

    if (!s)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    pthread_mutex_init(&s->mu, NULL);
    pthread_cond_init(&s->none, NULL);
    s->config = *config;
    s->stop_fd = -1;
    err = start(s, config);
    if (err) {
        release(s);
        return err;
    }
    if (s->own_listener)
        pfs_log_info("pageserver", "serves the volume at %s", pfs_pageserver_address(s));
    *out = s;
    return 0;
}

void pfs_pageserver_stop(struct pfs_pageserver *s)
{
    const uint64_t one = 1;

    if (!s)
        return;
    pfs_listener_stop(s->own_listener);
    if (write(s->stop_fd, &one, sizeof(one)) != sizeof(one))
        pfs_log_error("pageserver", "eventfd: %s", strerror(errno));
    pthread_mutex_lock(&s->mu);
    while (s->n_connections > 0)
        pthread_cond_wait(&s->none, &s->mu);
    pthread_mutex_unlock(&s->mu);
    release(s);
}

const char *pfs_pageserver_address(const struct pfs_pageserver *s)
{
    return pfs_listener_address(s->own_listener ? s->own_listener : s->config.listener);
}

/* --- status ----------------------------------------------------------------------------------- */

#define STAT(field) PFS_METRIC_AT(struct pfs_pageserver_stats, field)

const struct pfs_metric pfs_serving_metrics[] = {
    {"connections", PFS_GAUGE, PFS_UNIT_NONE, "connections of mounts", STAT(connections)},
    {"kept_states", PFS_GAUGE, PFS_UNIT_NONE, "states that are kept for mounts", STAT(kept_states)},
    {"calls", PFS_COUNTER, PFS_UNIT_NONE, "calls of mounts", STAT(calls)},
    {"refused_calls", PFS_COUNTER, PFS_UNIT_NONE, "calls answered with an error",
     STAT(refused_calls)},
    {"sent_bytes", PFS_COUNTER, PFS_UNIT_BYTES, "size of the answers", STAT(bytes_out)},
    {0},
};

void pfs_pageserver_stats(struct pfs_pageserver *s, struct pfs_pageserver_stats *out)
{
    *out = (struct pfs_pageserver_stats){.calls = s->calls,
                                         .refused_calls = s->refused_calls,
                                         .bytes_out = s->bytes_out,
                                         .kept_states = pfs_kept_states_count(s->kept)};
    out->connections = pfs_pageserver_connections(s);
}

json_t *pfs_pageserver_holders(struct pfs_pageserver *s)
{
    return pfs_kept_states_holders(s->kept);
}
