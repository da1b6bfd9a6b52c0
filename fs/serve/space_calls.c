#include "fs/serve/space_calls.h"

#include <pthread.h>
#include <stdlib.h>

#include "base/array.h"
#include "base/blocking.h"
#include "base/bytes.h"
#include "base/clock.h"

#define ANSWER_BYTES 32
/* statfs(2) and unmounting must work while no pageserver answers. */
#define PATIENCE_NS PFS_NS_PER_S

/* --- the pageserver's side -------------------------------------------------------------------- */

int pfs_space_answer(struct pfs_space_grants *grants, uint32_t branch, const struct pfs_call *call,
                     struct pfs_buf *answer)
{
    const struct pfs_space_request request = {.since = call->lsn_from,
                                              .number = call->to.a,
                                              .head = call->lsn,
                                              .committed = pfs_min64(call->to.b, call->lsn),
                                              .holds = call->from.a,
                                              .needs_bytes = call->count,
                                              .wants_bytes = call->from.b,
                                              .leaves = call->to.type & 1};
    unsigned char bytes[ANSWER_BYTES];
    struct pfs_version v = {.kind = PFS_KIND_VALUE, .len = sizeof(bytes), .data = bytes};
    struct pfs_space space;
    int err = pfs_space_grants_ask(grants, branch, &request, &space);

    if (err)
        return err;
    v.lsn = space.until;
    pfs_put64(bytes, space.total_bytes);
    pfs_put64(bytes + 8, space.free_bytes);
    pfs_put64(bytes + 16, space.available_bytes);
    pfs_put64(bytes + 24, space.full);
    err = pfs_answer_begin(answer);
    return err ? err : pfs_answer_add(answer, &v);
}

/* --- the mount's side ------------------------------------------------------------------------- */

/* A request that waits for the task. */
struct queued {
    uint32_t branch;
    struct pfs_space_request request;
};

struct space_client {
    struct pfs_space_source base; /* must be first */
    struct pfs_caller *caller;
    struct pfs_task_config sending;
    struct pfs_task sender;

    pthread_mutex_t mu; /* guards all fields below */
    pthread_cond_t sent;
    struct queued *queue; /* oldest first */
    size_t n_queued;
    uint64_t n_added, n_sent; /* requests so far */
    uint64_t began_ns;        /* of the call that the task is making; 0: it makes none */
    struct pfs_space last;    /* the last sizes; total_bytes 0: none are known */
};

static int read_space(struct pfs_answer *answer, struct pfs_space *out)
{
    const unsigned char *bytes;
    struct pfs_version v;

    if (pfs_answer_next(answer, &v) || v.len < ANSWER_BYTES)
        return pfs_answer_fail_mismatch();
    bytes = v.data;
    *out = (struct pfs_space){.until = v.lsn,
                              .total_bytes = pfs_get64(bytes),
                              .free_bytes = pfs_get64(bytes + 8),
                              .available_bytes = pfs_get64(bytes + 16),
                              .full = pfs_get64(bytes + 24) & 1};
    return 0;
}

static int ask(struct pfs_space_source *source, uint32_t branch,
               const struct pfs_space_request *request, struct pfs_space *out)
{
    struct pfs_caller *caller = ((struct space_client *)source)->caller;
    const struct pfs_call call = {
        .kind = PFS_CALL_SPACE,
        .count = request->needs_bytes,
        .lsn_from = request->since,
        .lsn = request->head,
        .from = {.a = request->holds, .b = request->wants_bytes},
        .to = {.a = request->number, .b = request->committed, .type = request->leaves}};
    struct pfs_reply reply;
    int err = caller->call(caller, branch, &call, &reply);

    /* If the branch is gone or mustn't be written, the journal fails with a better message. */
    if (err == PFS_ENOENT || err == PFS_EACCES) {
        *out = (struct pfs_space){.until = PFS_LSN_MAX};
        return 0;
    }
    if (err)
        return err;
    err = read_space(&reply.answer, out);
    pfs_buf_release(&reply.bytes);
    return err;
}

static uint64_t send_queued(void *arg)
{
    struct space_client *c = arg;
    struct queued *queue;
    size_t n;

    pthread_mutex_lock(&c->mu);
    queue = c->queue;
    n = c->n_queued;
    c->queue = NULL;
    c->n_queued = 0;
    for (size_t i = 0; i < n; i++) {
        struct pfs_space space = {0};
        int err;

        c->began_ns = pfs_mono_ns();
        pthread_mutex_unlock(&c->mu);
        err = ask(&c->base, queue[i].branch, &queue[i].request, &space);
        pthread_mutex_lock(&c->mu);
        if (!err && !queue[i].request.head)
            c->last = space;
        c->began_ns = 0;
        c->n_sent++;
        pthread_cond_broadcast(&c->sent);
    }
    pthread_mutex_unlock(&c->mu);
    free(queue);
    return PFS_NEVER;
}

/* Without memory or a thread the request is lost, which only leaves disk space reserved or sizes
 * outdated. The caller holds mu. */
static void enqueue(struct space_client *c, uint32_t branch,
                    const struct pfs_space_request *request)
{
    if ((!c->sender.started && pfs_task_start(&c->sender, &c->sending, PFS_NEVER)) ||
        pfs_array_grow(&c->queue, c->n_queued, 1, sizeof(*c->queue)))
        return;
    c->queue[c->n_queued++] = (struct queued){branch, *request};
    c->n_added++;
    pfs_task_wake(&c->sender);
}

/* Whether a call has been waiting for long. The caller holds mu. */
static bool is_stuck(const struct space_client *c)
{
    return c->began_ns && pfs_mono_ns() - c->began_ns >= PATIENCE_NS;
}

/* Wait for the requests that are queued now, unless that takes long. The caller holds mu. */
static void await_sent(struct space_client *c)
{
    const uint64_t n = c->n_added, until_ns = pfs_mono_ns() + PATIENCE_NS;

    while (c->n_sent < n && !is_stuck(c) && pfs_cond_wait_until(&c->sent, &c->mu, until_ns))
        continue;
}

static void tell(struct pfs_space_source *source, uint32_t branch,
                 const struct pfs_space_request *request)
{
    struct space_client *c = (struct space_client *)source;

    pthread_mutex_lock(&c->mu);
    enqueue(c, branch, request);
    pthread_mutex_unlock(&c->mu);
}

static bool get_sizes(struct pfs_space_source *source, uint32_t branch, struct pfs_space *out)
{
    static const struct pfs_space_request sizes;
    struct space_client *c = (struct space_client *)source;

    pfs_blocking();
    pthread_mutex_lock(&c->mu);
    if (!is_stuck(c))
        enqueue(c, branch, &sizes);
    await_sent(c);
    *out = c->last;
    pthread_mutex_unlock(&c->mu);
    return out->total_bytes > 0;
}

int pfs_space_client_create(struct pfs_caller *caller, struct pfs_workers *workers,
                            struct pfs_space_source **out)
{
    struct space_client *c = calloc(1, sizeof(*c));

    if (!c)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    c->base = (struct pfs_space_source){.ask = ask, .tell = tell, .get_sizes = get_sizes};
    c->caller = caller;
    c->sending = (struct pfs_task_config){workers, PFS_LANE_VOLUME, send_queued, c, 0};
    pthread_mutex_init(&c->mu, NULL);
    pthread_cond_init(&c->sent, NULL);
    *out = &c->base;
    return 0;
}

void pfs_space_client_drain(struct pfs_space_source *source)
{
    struct space_client *c = (struct space_client *)source;

    if (!c)
        return;
    pthread_mutex_lock(&c->mu);
    await_sent(c);
    pthread_mutex_unlock(&c->mu);
}

void pfs_space_client_destroy(struct pfs_space_source *source)
{
    struct space_client *c = (struct space_client *)source;

    if (!c)
        return;
    pfs_task_stop(&c->sender);
    pthread_cond_destroy(&c->sent);
    pthread_mutex_destroy(&c->mu);
    free(c->queue);
    free(c);
}
