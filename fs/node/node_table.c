/* Creates and destroys the table of nodes, manages its entries, and gives callers access to
 * volumes. node_table_volume.c opens and closes the volumes. */
#include "fs/node/node_table_impl.h"

#include <stdlib.h>
#include <string.h>

#include "base/array.h"
#include "base/backoff.h"
#include "base/cancel.h"
#include "base/clock.h"
#include "base/log.h"
#include "base/log_volume.h"
#include "base/peer_error.h"
#include "fs/serve/calls.h"
#include "fs/serve/listener.h"

#define RETRY_NS     (PFS_NS_PER_S / 4) /* before a call opens a volume that has failed, at first */
#define RETRY_MAX_NS (10 * PFS_NS_PER_S)
#define POLL_NS      (PFS_NS_PER_S / 10) /* how soon a waiting thread sees that it is canceled */

/* --- entries ---------------------------------------------------------------------------------- */

static size_t position(const struct pfs_node_table *t, const uint8_t uuid[16])
{
    size_t lo = 0, hi = t->n_entries;

    while (lo < hi) {
        const size_t mid = lo + (hi - lo) / 2;

        if (memcmp(t->entries[mid]->uuid, uuid, 16) < 0)
            lo = mid + 1;
        else
            hi = mid;
    }
    return lo;
}

struct pfs_table_entry *pfs_table_find(const struct pfs_node_table *t, const uint8_t uuid[16])
{
    const size_t at = position(t, uuid);

    return at < t->n_entries && memcmp(t->entries[at]->uuid, uuid, 16) == 0 ? t->entries[at] : NULL;
}

struct pfs_table_entry *pfs_table_get(struct pfs_node_table *t, const uint8_t uuid[16])
{
    const size_t at = position(t, uuid), size = sizeof(struct pfs_table_entry *);
    struct pfs_table_entry *e = pfs_table_find(t, uuid);

    if (e || pfs_array_grow(&t->entries, t->n_entries, 1, size) || !(e = calloc(1, sizeof(*e))))
        return e;
    if (pfs_problems_create(&e->problems)) {
        free(e);
        return NULL;
    }
    pfs_scrubber_configure(&e->scrub, t->config.node.opt, e->problems);
    e->table = t;
    e->due_ns = UINT64_MAX;
    memcpy(e->uuid, uuid, 16);
    memmove(t->entries + at + 1, t->entries + at, (t->n_entries++ - at) * size);
    t->entries[at] = e;
    return e;
}

void pfs_table_free(struct pfs_table_entry *e)
{
    pfs_problems_destroy(e->problems);
    free(e);
}

bool pfs_table_is_live(struct pfs_node_table *t, const uint8_t uuid[16])
{
    struct pfs_registry_entry entry;

    return pfs_registry_by_uuid(t->registry, uuid, &entry) && entry.state == PFS_REGISTRY_LIVE;
}

/* --- callers ---------------------------------------------------------------------------------- */

static int check_exists(struct pfs_node_table *t, const uint8_t uuid[16])
{
    char text[PFS_UUID_TEXT];

    if (pfs_table_is_live(t, uuid))
        return 0;
    if (pfs_registry_refresh(t->registry))
        return pfs_context(PFS_EAGAIN, "the list of volumes can't be read");
    if (pfs_table_is_live(t, uuid))
        return 0;
    pfs_uuid_print(uuid, text);
    return pfs_fail(PFS_ENOENT, "volume %s doesn't exist, or was deleted", text);
}

/* Whether only a person can help. Other failures, such as a store that is away, are waited for. */
static bool is_lasting(int err)
{
    return err == PFS_ECORRUPT || err == PFS_EVERSION || err == PFS_ENOENT || err == PFS_EACCES ||
           err == PFS_EPERM;
}

static bool backs_off(const struct pfs_table_entry *e)
{
    return e->err && !e->was_open &&
           pfs_mono_ns() < e->since_ns + pfs_backoff(e->failures - 1, RETRY_NS, RETRY_MAX_NS);
}

/* Return 0 when the volume is open. The caller holds mu. */
static int await_open(struct pfs_node_table *t, struct pfs_table_entry *e)
{
    const uint64_t began_ns = pfs_mono_ns();

    while (e->state != PFS_VOLUME_OPEN || e->stop) {
        const char *other = pfs_peers_other(t->peers, e->uuid);
        uint64_t from_ns = began_ns;

        if (t->stopped)
            return pfs_fail(PFS_EAGAIN, "it is ending");
        if (other)
            return pfs_fail_not_owner(other);
        if (e->state == PFS_VOLUME_CLOSED && !backs_off(e))
            pfs_table_begin(e);
        if (e->state == PFS_VOLUME_CLOSED)
            return pfs_fail(is_lasting(e->err) ? e->err : PFS_EAGAIN, "%s", e->why);
        e->used_ns = began_ns;
        if (e->state == PFS_VOLUME_OPENING && e->since_ns < from_ns)
            from_ns = e->since_ns; /* if it takes long, another pageserver may have the volume */
        if (pfs_mono_ns() >= from_ns + CALL_WAIT_NS)
            return e->err ? pfs_fail(PFS_EAGAIN, "%s; retrying", e->why)
                          : pfs_fail(PFS_EAGAIN,
                                     "it is opening the volume, or waiting for its owner to "
                                     "release it, for its safekeepers or for the store");
        e->waiters++;
        (void)pfs_cond_wait_until(&t->event, &t->mu, from_ns + CALL_WAIT_NS);
        e->waiters--;
    }
    pfs_table_note_use(e);
    return 0;
}

int pfs_node_table_open(struct pfs_node_table *t, const uint8_t uuid[16], struct pfs_node **out)
{
    struct pfs_table_entry *e;
    int err = check_exists(t, uuid);

    if (err)
        return err;
    pthread_mutex_lock(&t->mu);
    e = pfs_table_get(t, uuid);
    err = e ? await_open(t, e) : pfs_fail(PFS_EAGAIN, "out of memory");
    if (e && !err && (err = pfs_pageserver_enter(e->node->pageserver)) == 0)
        *out = e->node;
    pthread_mutex_unlock(&t->mu);
    return err;
}

bool pfs_node_table_peek(struct pfs_node_table *t, const uint8_t uuid[16], struct pfs_node **out)
{
    const struct pfs_table_entry *e;
    bool found;

    pthread_mutex_lock(&t->mu);
    e = pfs_table_find(t, uuid);
    found = e && e->state == PFS_VOLUME_OPEN && pfs_pageserver_enter(e->node->pageserver) == 0;
    if (found)
        *out = e->node;
    pthread_mutex_unlock(&t->mu);
    return found;
}

void pfs_node_table_put(struct pfs_node_table *t, struct pfs_node *node)
{
    (void)t;
    pfs_pageserver_leave(node->pageserver);
}

/* With the catalog from before a recovery, a new mount would wait for the lost safekeepers. */
static void check_for_recovery(struct pfs_node_table *t, const uint8_t uuid[16])
{
    struct pfs_table_entry *e;

    pthread_mutex_lock(&t->mu);
    e = pfs_table_find(t, uuid);
    if (e && e->state == PFS_VOLUME_OPEN && !pfs_problem_counts(t->problems, PFS_PROBLEM_STORE))
        pfs_table_close_if_recovered(e);
    pthread_mutex_unlock(&t->mu);
}

/* Mounting and commands fail if a volume can't be opened. Reads and writes wait for it. */
static int find_for_call(void *ctx, const uint8_t uuid[16], uint32_t branch,
                         const struct pfs_call *call, struct pfs_pageserver **out)
{
    const bool waits = call->kind != PFS_CALL_VOLUME && call->kind != PFS_CALL_REQUEST;
    struct pfs_registry_entry volume;
    struct pfs_node *node = NULL;
    int err = check_exists(ctx, uuid); /* another pageserver may have just created it */

    if (err)
        return err;
    err = pfs_table_enter_copy(ctx, uuid, branch, call, out);
    if (err != PFS_ENOENT)
        return err;
    if (!waits) /* only a connection's first call gets here, and a mount's is a request */
        check_for_recovery(ctx, uuid);
    err = pfs_node_table_open(ctx, uuid, &node);
    if (node && pfs_registry_by_uuid(pfs_node_table_registry(ctx), uuid, &volume))
        pfs_log_about(volume.name); /* the thread stays with this volume */
    if (node)
        *out = node->pageserver;
    if (err && waits && pfs_table_is_live(ctx, uuid))
        return pfs_fail(PFS_EAGAIN, "%s", pfs_err_message());
    return err;
}

int pfs_node_table_evict(struct pfs_node_table *t, const uint8_t uuid[16])
{
    struct pfs_table_entry *e;
    int err = 0;

    pthread_mutex_lock(&t->mu);
    while (!err && (e = pfs_table_find(t, uuid)) && (e->state != PFS_VOLUME_CLOSED || e->reader) &&
           !pfs_table_is_live(t, uuid)) {
        pfs_table_end(e);
        pfs_task_wake(&t->copy_closer);
        (void)pfs_cond_wait_until(&t->event, &t->mu, pfs_mono_ns() + POLL_NS);
        err = pfs_canceled();
    }
    pthread_mutex_unlock(&t->mu);
    return err;
}

/* --- draining --------------------------------------------------------------------------------- */

unsigned pfs_node_table_leaving(struct pfs_node_table *t)
{
    unsigned n = 0;

    pthread_mutex_lock(&t->mu);
    for (size_t i = 0; i < t->n_entries; i++)
        n += pfs_table_must_leave(t->entries[i]);
    pthread_mutex_unlock(&t->mu);
    return n;
}

int pfs_node_table_await_moves(struct pfs_node_table *t)
{
    int err = 0;

    while (!err && (pfs_node_table_leaving(t) > 0 || !pfs_peers_have_settled(t->peers))) {
        err = pfs_cancel_sleep(POLL_NS);
        pthread_mutex_lock(&t->mu);
        if (t->stopped)
            err = pfs_fail(PFS_EIO,
                           "the pageserver that was asked is shutting down; repeat the command");
        pthread_mutex_unlock(&t->mu);
    }
    return err;
}

/* --- the object ------------------------------------------------------------------------------- */

void pfs_node_table_changed(struct pfs_node_table *t)
{
    pfs_task_wake(&t->keeper);
}

static void placement_changed(void *ctx)
{
    struct pfs_node_table *t = ctx;

    t->survey_now = true; /* for the work of volumes that come here */
    pfs_task_wake(&t->surveyor);
    pfs_task_wake(&t->copy_closer);
    pfs_task_wake(&t->keeper);
}

static int open_parts(struct pfs_node_table *t)
{
    const struct pfs_mount_options *opt = t->config.node.opt;
    const struct pfs_listener_config port = {.listen = opt->listen,
                                             .ca_file = opt->ca,
                                             .cert_file = opt->cert,
                                             .key_file = opt->key,
                                             .insecure = opt->insecure,
                                             .find = find_for_call,
                                             .request = t->config.request,
                                             .ctx = t};
    int err = pfs_problems_create(&t->problems);

    if (!err)
        err = pfs_listener_create(&port, &t->listener);
    if (!err && opt->ca)
        err = pfs_tls_load(opt->ca, opt->cert, opt->key, &t->tls);
    if (!err)
        err = pfs_trunks_create(t->tls, &t->config.node.trunks);
    if (!err)
        err = pfs_registry_open(t->config.prefix, opt->home_options, t->problems, &t->registry);
    if (err)
        return err;
    return pfs_peers_create(&(struct pfs_peers_config){.list = opt->pageservers,
                                                       .listen = pfs_listener_address(t->listener),
                                                       .advertise = t->config.advertise,
                                                       .zone = opt->zone,
                                                       .readers = opt->readers,
                                                       .tls = t->tls,
                                                       .store = pfs_registry_store(t->registry),
                                                       .changed = placement_changed,
                                                       .ctx = t},
                            &t->peers);
}

int pfs_node_table_create(const struct pfs_node_table_config *config, struct pfs_node_table **out)
{
    struct pfs_node_table *t = calloc(1, sizeof(*t));
    int err;

    if (!t)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    t->config = *config;
    pthread_mutex_init(&t->mu, NULL);
    pthread_cond_init(&t->event, NULL);
    err = open_parts(t);
    if (err)
        pfs_node_table_destroy(t);
    else
        *out = t;
    return err;
}

int pfs_node_table_start(struct pfs_node_table *t)
{
    int err = pfs_table_upkeep_start(t);

    if (!err)
        err = pfs_listener_start(t->listener);
    if (!err)
        err = pfs_peers_start(t->peers);
    if (!err)
        pfs_log_info("pageserver", "the volumes below %s are served at %s", t->config.prefix,
                     pfs_listener_address(t->listener));
    return err;
}

/* The caller holds mu. */
static void stop(struct pfs_node_table *t)
{
    t->stopped = true;
    for (size_t i = 0; i < t->n_entries; i++)
        pfs_table_end(t->entries[i]);
    pthread_cond_broadcast(&t->event);
}

void pfs_node_table_stop(struct pfs_node_table *t)
{
    pthread_mutex_lock(&t->mu);
    for (size_t i = 0; t->stopped && i < t->n_entries; i++)
        if (t->entries[i]->node)
            pfs_node_stop(t->entries[i]->node);
    stop(t);
    pthread_mutex_unlock(&t->mu);
}

/* The table was stopped. Once the port is closed, the other pageservers stand for election. */
static void wind_up(struct pfs_node_table *t)
{
    pfs_listener_stop(t->listener);
    pfs_task_stop(&t->surveyor);
    pfs_task_stop(&t->checker);
    pfs_task_stop(&t->scrubber);
    pfs_task_stop(&t->keeper);
    pfs_task_stop(&t->copy_closer);
    (void)pfs_table_close_copies(t);
    pthread_mutex_lock(&t->mu);
    while (t->n_active > 0)
        pthread_cond_wait(&t->event, &t->mu);
    pthread_mutex_unlock(&t->mu);
}

int pfs_node_table_wait(struct pfs_node_table *t)
{
    pthread_mutex_lock(&t->mu);
    while (!t->stopped)
        pthread_cond_wait(&t->event, &t->mu);
    pthread_mutex_unlock(&t->mu);
    wind_up(t);
    return t->close_err ? pfs_fail(t->close_err, "%s", t->close_why) : 0;
}

void pfs_node_table_destroy(struct pfs_node_table *t)
{
    struct pfs_path why;

    if (!t)
        return;
    why = pfs_path("%s", pfs_err_message());
    pthread_mutex_lock(&t->mu);
    stop(t);
    pthread_mutex_unlock(&t->mu);
    wind_up(t);
    pfs_peers_destroy(t->peers);
    pfs_listener_destroy(t->listener);
    pfs_registry_close(t->registry);
    pfs_trunks_destroy(t->config.node.trunks);
    pfs_tls_free(t->tls);
    if (t->problems)
        pfs_problems_destroy(t->problems);
    for (size_t i = 0; i < t->n_entries; i++)
        pfs_table_free(t->entries[i]);
    free(t->entries);
    pthread_cond_destroy(&t->event);
    pthread_mutex_destroy(&t->mu);
    free(t);
    (void)pfs_fail(PFS_EIO, "%s", why.s);
}

struct pfs_registry *pfs_node_table_registry(struct pfs_node_table *t)
{
    return t->registry;
}

const struct pfs_mount_options *pfs_node_table_options(const struct pfs_node_table *t)
{
    return t->config.node.opt;
}

struct pfs_tls *pfs_node_table_tls(struct pfs_node_table *t)
{
    return t->tls;
}

struct pfs_peers *pfs_node_table_peers(struct pfs_node_table *t)
{
    return t->peers;
}

struct pfs_problems *pfs_node_table_problems(struct pfs_node_table *t)
{
    return t->problems;
}

struct pfs_path pfs_node_table_local(const struct pfs_node_table *t)
{
    return pfs_path("%s", t->config.local ? t->config.local : "");
}
