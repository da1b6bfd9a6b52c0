#include "fs/serve/catalog_push.h"

#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>

#include "base/bytes.h"
#include "base/clock.h"
#include "base/log.h"
#include "base/thread.h"
#include "fs/serve/answers.h"
#include "fs/volume/mirror.h"
#include "net/poller.h"

#define MOUNTS_MAX  16384
#define WAIT_MAX_MS 600000
#define GATHER_NS   (PFS_NS_PER_S / 20) /* changes within this time are told together */

struct mount {
    struct mount *next;
    struct pfs_conn *conn;
    uint32_t watched; /* for the poller */
    bool is_ready;    /* its connection needs a step */

    /* The call that waits, if until_ms isn't 0. */
    uint64_t until_ms; /* monotonic */
    uint64_t number;
    struct pfs_segment_id whose;
    struct pfs_call call;
};

struct pfs_catalog_push {
    const struct pfs_pageserver_config *config;
    struct pfs_poller poller;
    struct pfs_task *watcher; /* wakes the thread when the volume has changed */
    pthread_t thread;
    atomic_bool stop;
    atomic_uint n_mounts;
    struct mount *mounts; /* only for the thread */

    pthread_mutex_t mu;    /* a leaf */
    struct mount *arrived; /* guarded by mu: not yet in `mounts` */
};

/* --- one mount -------------------------------------------------------------------------------- */

/* Returns false for any other call, since the thread must never wait for the volume. */
static bool take_call(struct mount *m, const struct pfs_segment_id *whose,
                      const struct pfs_message *message)
{
    if (message->type != PFS_MSG_CALL ||
        pfs_call_decode(message->data, message->data_len, &m->call) || !pfs_call_watches(&m->call))
        return false;
    m->call.text = NULL;
    m->whose = *whose;
    m->number = message->term;
    m->until_ms = pfs_mono_ms() + pfs_min64(m->call.from.a, WAIT_MAX_MS);
    return true;
}

static bool has_news(struct pfs_volume *vol, const struct mount *m)
{
    const uint32_t branch = m->whose.branch;
    struct pfs_store *store = NULL;
    bool has_grown;

    if (pfs_volume_generation(vol) > m->call.lsn)
        return true;
    if (branch && pfs_rights_allow(pfs_conn_rights(m->conn), PFS_MAY_READ, m->whose.uuid, branch))
        store = pfs_volume_peek(vol, branch);
    if (!store)
        return false;
    has_grown = pfs_store_head(store) > m->call.lsn_from;
    pfs_volume_put(vol, store);
    return has_grown;
}

static void answer(const struct pfs_catalog_push *push, struct mount *m)
{
    struct pfs_message reply = {
        .type = PFS_MSG_ANSWER, .from = {.id = 1}, .to = {.id = 1}, .term = m->number};
    unsigned char call[PFS_CALL_BYTES];
    struct pfs_answerer answerer;

    pfs_call_encode(&m->call, call);
    pfs_answerer_init(&answerer, push->config, NULL, NULL, pfs_conn_rights(m->conn));
    (void)pfs_answerer_call(&answerer, 0, call, sizeof(call)); /* the answer has any error */
    reply.data = answerer.answer.data;
    reply.data_len = (uint32_t)answerer.answer.len;
    pfs_conn_send(m->conn, &m->whose, &reply);
    pfs_answerer_release(&answerer);
    m->until_ms = 0;
}

/* Do what is due. Returns false if the connection is to end. */
static bool serve(struct pfs_catalog_push *push, struct mount *m, uint64_t now_ms)
{
    struct pfs_segment_id whose;
    struct pfs_message message;

    if (m->is_ready || now_ms >= pfs_conn_due_ms(m->conn)) {
        m->is_ready = false;
        pfs_conn_step(m->conn, now_ms);
        while (pfs_conn_next(m->conn, &whose, &message))
            if (!take_call(m, &whose, &message))
                return false;
    }
    if (m->until_ms && (now_ms >= m->until_ms || has_news(push->config->volume, m)))
        answer(push, m);
    return pfs_conn_state(m->conn) != PFS_CONN_CLOSED &&
           pfs_poller_watch(&push->poller, pfs_conn_fd(m->conn), m, pfs_conn_events(m->conn),
                            &m->watched);
}

static void drop(struct pfs_catalog_push *push, struct mount **at)
{
    struct mount *m = *at;

    *at = m->next;
    pfs_conn_free(m->conn);
    free(m);
    push->n_mounts--;
}

/* --- all mounts ------------------------------------------------------------------------------- */

static void admit_arrived(struct pfs_catalog_push *push)
{
    pthread_mutex_lock(&push->mu);
    while (push->arrived) {
        struct mount *m = push->arrived;

        push->arrived = m->next;
        m->next = push->mounts;
        push->mounts = m;
    }
    pthread_mutex_unlock(&push->mu);
}

/* Returns when to call it again at the latest. */
static uint64_t serve_all(struct pfs_catalog_push *push)
{
    const uint64_t now_ms = pfs_mono_ms();
    uint64_t due_ms = UINT64_MAX;

    admit_arrived(push);
    for (struct mount **at = &push->mounts; *at;) {
        struct mount *m = *at;

        if (!serve(push, m, now_ms)) {
            drop(push, at);
            continue;
        }
        due_ms = pfs_min64(due_ms, pfs_conn_due_ms(m->conn));
        due_ms = m->until_ms ? pfs_min64(due_ms, m->until_ms) : due_ms;
        at = &m->next;
    }
    return due_ms;
}

static void *run(void *arg)
{
    struct pfs_catalog_push *push = arg;
    void *ready[PFS_POLLER_EVENTS];

    while (!push->stop) {
        const uint64_t due_ms = serve_all(push);
        const int n = pfs_poller_wait(&push->poller, pfs_timeout_ms(pfs_mono_ms(), due_ms), ready);

        for (int i = 0; i < n; i++)
            ((struct mount *)ready[i])->is_ready = true;
    }
    return NULL;
}

static uint64_t on_change(void *arg)
{
    struct pfs_catalog_push *push = arg;

    if (push->n_mounts > 0)
        pfs_poller_wake(&push->poller);
    return PFS_NEVER;
}

/* --- the object ------------------------------------------------------------------------------- */

static void destroy(struct pfs_catalog_push *push)
{
    if (push->watcher)
        pfs_task_stop(push->watcher);
    admit_arrived(push);
    while (push->mounts)
        drop(push, &push->mounts);
    pfs_poller_release(&push->poller);
    pthread_mutex_destroy(&push->mu);
    free(push);
}

int pfs_catalog_push_start(const struct pfs_pageserver_config *config,
                           struct pfs_catalog_push **out)
{
    struct pfs_catalog_push *push = calloc(1, sizeof(*push));
    int err;

    if (!push)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    push->config = config;
    pthread_mutex_init(&push->mu, NULL);
    err = pfs_poller_init(&push->poller);
    if (!err)
        err = pfs_mirror_watch(config->volume, PFS_WATCH_MOUNTS, on_change, push, GATHER_NS,
                               &push->watcher);
    if (!err)
        err = pfs_thread_start(&push->thread, "page-push", run, push);
    if (err)
        destroy(push);
    else
        *out = push;
    return err;
}

void pfs_catalog_push_stop(struct pfs_catalog_push *push)
{
    if (!push)
        return;
    push->stop = true;
    pfs_poller_wake(&push->poller);
    pthread_join(push->thread, NULL);
    destroy(push);
}

void pfs_catalog_push_take(struct pfs_catalog_push *push, struct pfs_conn *conn)
{
    struct mount *m = push->n_mounts < MOUNTS_MAX ? calloc(1, sizeof(*m)) : NULL;

    if (!m) {
        pfs_log_debug("pageserver", "no room to push changes to %s", pfs_conn_peer(conn));
        pfs_conn_free(conn);
        return;
    }
    *m = (struct mount){.conn = conn, .is_ready = true};
    push->n_mounts++;
    pthread_mutex_lock(&push->mu);
    m->next = push->arrived;
    push->arrived = m;
    pthread_mutex_unlock(&push->mu);
    pfs_poller_wake(&push->poller);
}

unsigned pfs_catalog_push_count(const struct pfs_catalog_push *push)
{
    return push ? push->n_mounts : 0;
}
