/* Stops a publisher: uploads the rest, and stores a root object (root.h) that names no writer.
 *
 * Stopping waits as long as the store accepts data, and fails when the store has accepted none for
 * its timeout. Only work that no data depends on has a deadline. */
#include <stdlib.h>

#include "base/clock.h"
#include "base/human_text.h"
#include "base/log.h"
#include "fs/publish/publish_impl.h"

#define LAYERS_NS  (30 * PFS_NS_PER_S) /* for layers, which only save the next mount a replay */
#define HINT_NS    (5 * PFS_NS_PER_S)  /* for garbage, and for the list of hot layers */
#define WATCH_NS   (PFS_NS_PER_S / 2)
#define LOG_NS     (5 * PFS_NS_PER_S)
#define LONG_BYTES (UINT64_C(8) << 20)
/* Safekeepers keep all journal that isn't in layers, for as long as the volume is closed. */
#define LONG_REPLICATED_BYTES (UINT64_C(256) << 10)

/* --- beside the upload ------------------------------------------------------------------------ */

struct stop_watch {
    struct pfs_publisher *p;
    struct pfs_task task;
    uint64_t log_ns;           /* monotonic: when the next line is due */
    struct pfs_root successor; /* the root of the process that has taken over; or zeros */
};

/* Once another process has the root, nothing that is uploaded counts. */
static void cancel_if_replaced(struct stop_watch *w, uint64_t generation)
{
    const struct pfs_obj_call call = {.cancel = &w->task.stopping};
    char etag[PFS_OBJ_ETAG_MAX];
    struct pfs_root root;

    if (pfs_root_get(w->p->config.store, &call, &root, etag))
        return;
    if (root.generation > generation) {
        w->successor = root;
        w->p->canceled = true;
    } else {
        pfs_root_release(&root);
    }
}

static uint64_t watch(void *arg)
{
    struct stop_watch *w = arg;
    struct pfs_publisher *p = w->p;
    struct pfs_publisher_stats stats;

    pfs_publisher_stats(p, &stats);
    pfs_volume_dir_set_unsent(pfs_volume_get_dir(p->config.volume), stats.lag_bytes);
    if (stats.lag_bytes > 0 && pfs_mono_ns() >= w->log_ns) {
        pfs_log_info("remote", "%s: still uploading, %s left", p->config.store->url,
                     pfs_bytes(stats.lag_bytes).s);
        w->log_ns = pfs_mono_ns() + LOG_NS;
    }
    if (p->hands_over)
        cancel_if_replaced(w, stats.generation);
    return p->canceled ? PFS_NEVER : pfs_mono_ns() + WATCH_NS;
}

/* --- the upload ------------------------------------------------------------------------------- */

/* Turn long journals into layers, so that the next mount needn't fetch and replay them; a reader of
 * a part of the volume then fetches only that part. Best effort: the journal is uploaded anyway. */
static void shorten_journals(struct pfs_publisher *p)
{
    const struct pfs_catalog *c = pfs_volume_catalog(p->config.volume);
    const uint64_t long_bytes = c->safekeepers.n > 0 ? LONG_REPLICATED_BYTES : LONG_BYTES;
    struct pfs_store_stats stats;
    struct pfs_store *store;
    uint32_t *ids;
    unsigned n;

    pfs_volume_catalog_put(p->config.volume, c);
    if (pfs_pub_busy(p, &ids, &n))
        return;
    for (unsigned i = 0; i < n; i++) {
        if (pfs_mirror_borrow(p->config.volume, ids[i], NULL, &store) || !store)
            continue;
        pfs_store_stats(store, &stats);
        if (stats.head - stats.flushed > long_bytes && pfs_store_flush(store))
            pfs_log_info("remote", "branch %u: its long journal can't be turned into layers: %s",
                         ids[i], pfs_err_message());
        pfs_mirror_borrow_end(p->config.volume, store);
    }
    for (unsigned i = 0; i < n; i++)
        if (pfs_pub_send_one(p, ids[i])) {
            pfs_log_info("remote", "layers will be uploaded by the next mount: %s",
                         pfs_err_message());
            break;
        }
    free(ids);
}

int pfs_publish_layers(struct pfs_publisher *p)
{
    shorten_journals(p);
    return pfs_publish_all(p);
}

static void put_heat(struct pfs_publisher *p)
{
    pthread_mutex_lock(&p->round_mu);
    pfs_pub_take_heat(p);
    if (pfs_pub_put_heat(p))
        pfs_log_debug("remote", "%s", pfs_err_message());
    pthread_mutex_unlock(&p->round_mu);
}

static void set_deadline(struct pfs_publisher *p, uint64_t ns)
{
    pthread_mutex_lock(&p->mu);
    p->until_ns = ns;
    pthread_mutex_unlock(&p->mu);
}

/* Run a step that may be left unfinished, for at most this long. */
static void try_for(struct pfs_publisher *p, uint64_t ns, void (*step)(struct pfs_publisher *p))
{
    set_deadline(p, pfs_mono_ns() + ns);
    step(p);
    set_deadline(p, 0);
}

static int send_rest_and_leave(struct pfs_publisher *p)
{
    const uint64_t began_ns = pfs_mono_ns();
    int err = pfs_pub_send_rest(p, PUB_ALL, false);

    if (err)
        return err;
    if (!p->hands_over) /* or else the next writer is waiting */
        try_for(p, HINT_NS, pfs_pub_collect_due);
    /* Layers have the same data once more. On a slow link, they would only double the wait. */
    if (pfs_mono_ns() - began_ns < LAYERS_NS / 2)
        try_for(p, LAYERS_NS, shorten_journals);
    err = pfs_pub_send_rest(p, PUB_ALL, true);
    if (!err)
        try_for(p, HINT_NS, put_heat);
    return err;
}

int pfs_publisher_stop(struct pfs_publisher *p, bool hands_over)
{
    struct stop_watch w = {.p = p, .log_ns = pfs_mono_ns() + LOG_NS};
    const struct pfs_task_config config = {pfs_volume_workers(p->config.volume), PFS_LANE_VOLUME,
                                           watch, &w, 0};
    int err;

    p->hands_over = hands_over;
    pfs_pub_stop_tasks(p);
    pthread_mutex_lock(&p->round_mu);
    p->leaving = true;
    p->is_awaited = true;
    pthread_mutex_unlock(&p->round_mu);
    (void)!pfs_task_start(&w.task, &config,
                          pfs_mono_ns() + WATCH_NS); /* the upload works without */
    err = send_rest_and_leave(p);
    pfs_task_stop(&w.task);
    if (err && w.successor.generation) {
        pthread_mutex_lock(&p->round_mu);
        err = pfs_pub_fenced(p, &w.successor);
        pthread_mutex_unlock(&p->round_mu);
    }
    pfs_root_release(&w.successor);
    return err;
}
