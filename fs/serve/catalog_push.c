#include "fs/serve/catalog_push.h"

#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>

#include "base/bytes.h"
#include "base/clock.h"
#include "base/log.h"
#include "fs/serve/answers.h"
#include "fs/volume/mirror.h"
#include "net/task_sockets.h"

#define MOUNTS_MAX  16384
#define WAIT_MAX_MS 600000
#define GATHER_NS   (PFS_NS_PER_S / 20) /* changes within this time are told together */

struct mount {
    struct mount *next;
    struct pfs_conn *conn;
    struct pfs_task_socket socket;

    /* The call that waits, if until_ms isn't 0. */
    uint64_t until_ms; /* monotonic */
    uint64_t number;
    struct pfs_segment_id whose;
    struct pfs_call call;
};

struct pfs_catalog_push {
    const struct pfs_pageserver_config *config;
    struct pfs_task *task; /* also nudged when the volume has changed */
    atomic_uint n_mounts;
    struct mount *mounts; /* only for the task */

    pthread_mutex_t mu;    /* a leaf */
    struct mount *arrived; /* guarded by mu: not yet in `mounts` */
};

/* --- one mount -------------------------------------------------------------------------------- */

/* Returns false for any other call, since the task must never wait for the volume. */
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

    if (atomic_exchange(&m->socket.is_ready, false) || now_ms >= pfs_conn_due_ms(m->conn)) {
        pfs_conn_step(m->conn, now_ms);
        while (pfs_conn_next(m->conn, &whose, &message))
            if (!take_call(m, &whose, &message))
                return false;
    }
    if (m->until_ms && (now_ms >= m->until_ms || has_news(push->config->volume, m)))
        answer(push, m);
    return pfs_conn_state(m->conn) != PFS_CONN_CLOSED &&
           pfs_task_socket_await(&m->socket, pfs_conn_events(m->conn));
}

static void drop(struct pfs_catalog_push *push, struct mount **at)
{
    struct mount *m = *at;

    *at = m->next;
    pfs_task_socket_remove(&m->socket);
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

static uint64_t serve_all(void *arg)
{
    struct pfs_catalog_push *push = arg;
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
    return due_ms == UINT64_MAX ? PFS_NEVER : due_ms * (PFS_NS_PER_S / 1000);
}

/* --- the object ------------------------------------------------------------------------------- */

void pfs_catalog_push_stop(struct pfs_catalog_push *push)
{
    if (!push)
        return;
    pfs_task_stop(push->task);
    admit_arrived(push);
    while (push->mounts)
        drop(push, &push->mounts);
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
    err =
        pfs_mirror_watch(config->volume, PFS_WATCH_MOUNTS, serve_all, push, GATHER_NS, &push->task);
    if (err)
        pfs_catalog_push_stop(push);
    else
        *out = push;
    return err;
}

void pfs_catalog_push_take(struct pfs_catalog_push *push, struct pfs_conn *conn)
{
    struct mount *m = push->n_mounts < MOUNTS_MAX ? calloc(1, sizeof(*m)) : NULL;

    if (!m || pfs_task_socket_add(&m->socket, pfs_conn_fd(conn), push->task)) {
        pfs_log_debug("pageserver", "no room to push changes to %s", pfs_conn_peer(conn));
        pfs_conn_free(conn);
        free(m);
        return;
    }
    m->conn = conn;
    m->socket.is_ready = true;
    push->n_mounts++;
    pthread_mutex_lock(&push->mu);
    m->next = push->arrived;
    push->arrived = m;
    pthread_mutex_unlock(&push->mu);
    pfs_task_wake(push->task);
}

unsigned pfs_catalog_push_count(const struct pfs_catalog_push *push)
{
    return push ? push->n_mounts : 0;
}
