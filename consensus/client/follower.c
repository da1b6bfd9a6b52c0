#include "consensus/client/follower.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/backoff.h"
#include "base/bytes.h"
#include "base/clock.h"
#include "base/json.h"
#include "base/thread.h"
#include "consensus/client/follower_impl.h"

#define WINDOW_BYTES (UINT64_C(4) << 20)
#define BUFFER_BYTES (UINT64_C(64) << 20)
#define TICK_MS      1000

static void wake(struct pfs_follower *f)
{
    if (f->user.trunks)
        pfs_trunks_wake(&f->user);
    else
        pfs_poller_wake(&f->poller);
}

/* --- branches --------------------------------------------------------------------------------- */

static struct f_branch **place_of(struct pfs_follower *f, uint32_t branch)
{
    struct f_branch **at = &f->buckets[branch % FOLLOWER_BUCKETS];

    while (*at && (*at)->id != branch)
        at = &(*at)->next;
    return at;
}

struct f_branch *follower_find(struct pfs_follower *f, uint32_t branch)
{
    return *place_of(f, branch);
}

static unsigned count_members(const struct pfs_follower *f)
{
    unsigned n = 0;

    for (unsigned i = 0; i < PFS_SOURCES_MAX; i++)
        n += f->sources[i].link != NULL;
    return n;
}

int pfs_follower_add(struct pfs_follower *f, uint32_t branch, pfs_lsn lsn)
{
    struct f_branch *b = calloc(1, sizeof(*b)), **at;
    int err = b ? 0 : pfs_fail(PFS_ENOMEM, "out of memory");

    pthread_mutex_lock(&f->mu);
    at = place_of(f, branch);
    if (!err && *at)
        err = pfs_fail(PFS_EEXIST, "branch %u is already being followed", branch);
    if (!err) {
        b->id = branch;
        pfs_subscription_init(&b->core, lsn, f->config.window_bytes, count_members(f));
        *at = b;
        follower_subscribe(f, b);
        wake(f);
    }
    pthread_mutex_unlock(&f->mu);
    if (err)
        free(b);
    return err;
}

static void set_queued(struct pfs_follower *f, uint64_t bytes)
{
    const uint64_t more = bytes - f->queued_bytes; /* wraps around if it is less */
    uint64_t all = bytes;

    if (f->user.trunks)
        all = atomic_fetch_add(&pfs_trunks_shared(f->user.trunks)->followed_bytes, more) + more;
    f->queued_bytes = bytes;
    f->links.paused = bytes > 0 && all >= f->config.buffer_bytes;
}

static void free_piece(struct pfs_follower *f, struct f_piece *piece)
{
    set_queued(f, f->queued_bytes - piece->shown.len);
    free(piece);
}

static void drop_pieces(struct pfs_follower *f, struct f_branch *b)
{
    while (b->first) {
        struct f_piece *piece = b->first;

        b->first = piece->next;
        free_piece(f, piece);
    }
}

static void leave_ready(struct pfs_follower *f, struct f_branch *b)
{
    struct f_branch **at = &f->first_ready, *last = NULL;

    if (!b->ready)
        return;
    for (; *at != b; at = &(*at)->next_ready)
        last = *at;
    *at = b->next_ready;
    if (f->last_ready == b)
        f->last_ready = last;
    b->ready = false;
}

static void unsubscribe(struct pfs_follower *f, struct f_branch *b)
{
    struct pfs_follows follows = {.n = 0};

    for (unsigned i = 0; i < PFS_SOURCES_MAX; i++)
        if (follower_is_open(f, i)) {
            follows.at[follows.n].source = i;
            follows.at[follows.n].begin = follows.at[follows.n].end = 0;
            follows.n++;
        }
    follower_send(f, b, &follows);
}

void pfs_follower_remove(struct pfs_follower *f, uint32_t branch)
{
    struct f_branch **at, *b;

    pthread_mutex_lock(&f->mu);
    at = place_of(f, branch);
    b = *at;
    if (b) {
        *at = b->next;
        leave_ready(f, b);
        drop_pieces(f, b);
        unsubscribe(f, b);
        wake(f);
        b->removed = true;
        if (!b->out)
            free(b);
    }
    pthread_mutex_unlock(&f->mu);
}

/* --- pieces ----------------------------------------------------------------------------------- */

/* Let next() choose this branch, if it has a piece and none is in use. */
static void offer(struct pfs_follower *f, struct f_branch *b)
{
    if (!b->first || b->out || b->ready)
        return;
    b->ready = true;
    b->next_ready = NULL;
    if (f->first_ready)
        f->last_ready->next_ready = b;
    else
        f->first_ready = b;
    f->last_ready = b;
    pthread_cond_signal(&f->some);
    if (f->config.ready)
        f->config.ready(f->config.ctx);
}

static void append(struct pfs_follower *f, struct f_branch *b, struct f_piece *piece)
{
    piece->branch = b;
    if (b->first)
        b->last->next = piece;
    else
        b->first = piece;
    b->last = piece;
    set_queued(f, f->queued_bytes + piece->shown.len);
    offer(f, b);
}

int follower_queue(struct pfs_follower *f, struct f_branch *b, const struct pfs_message *m,
                   size_t len)
{
    struct f_piece *piece = malloc(sizeof(*piece) + len);
    unsigned char *data;

    if (!piece)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    data = (unsigned char *)(piece + 1);
    memcpy(data, f->scratch->bytes, len);
    *piece = (struct f_piece){.shown = {.branch = b->id,
                                        .begin = m->begin,
                                        .end = m->end,
                                        .data = data,
                                        .len = len,
                                        .commit = m->commit}};
    append(f, b, piece);
    return 0;
}

void follower_queue_end(struct pfs_follower *f, struct f_branch *b, pfs_lsn first)
{
    struct f_piece *piece = calloc(1, sizeof(*piece));

    if (!piece) /* safekeepers repeat it at the next tick */
        return;
    b->over = true;
    piece->shown = (struct pfs_followed){
        .branch = b->id, .begin = b->core.have, .end = b->core.have, .first = first};
    append(f, b, piece);
}

static struct f_piece *take(struct pfs_follower *f)
{
    struct f_branch *b = f->first_ready;

    leave_ready(f, b);
    b->out = b->first;
    b->first = b->out->next;
    return b->out;
}

int pfs_follower_next(struct pfs_follower *f, unsigned timeout_ms, const struct pfs_followed **out)
{
    const uint64_t until_ns = pfs_mono_ns() + timeout_ms * (PFS_NS_PER_S / 1000);
    bool in_time = timeout_ms > 0;
    int err = 0;

    pthread_mutex_lock(&f->mu);
    while (!f->first_ready && !f->stopped && in_time)
        in_time = pfs_cond_wait_until(&f->some, &f->mu, until_ns);
    if (f->stopped)
        err = pfs_fail(PFS_ECANCELED, "no longer following");
    else if (!f->first_ready)
        err = PFS_EAGAIN;
    else
        *out = &take(f)->shown;
    pthread_mutex_unlock(&f->mu);
    return err;
}

void pfs_follower_done(struct pfs_follower *f, const struct pfs_followed *shown)
{
    struct f_piece *piece = (struct f_piece *)(uintptr_t)shown;
    struct f_branch *b = piece->branch;
    struct pfs_follows follows = {.n = 0};
    bool was_full;

    pthread_mutex_lock(&f->mu);
    assert(b->out == piece);
    was_full = f->links.paused;
    b->out = NULL;
    if (!b->removed && !b->over) {
        pfs_subscription_consumed(&b->core, shown->end, &follows);
        follower_send(f, b, &follows);
    }
    free_piece(f, piece);
    if (b->removed)
        free(b);
    else
        offer(f, b);
    if (follows.n > 0 || was_full)
        wake(f);
    pthread_mutex_unlock(&f->mu);
}

/* --- the thread ------------------------------------------------------------------------------- */

/* Returns when the next one is due. The caller holds mu. */
static uint64_t turn(struct pfs_follower *f, uint64_t now_ms)
{
    /* Serve all links: after a pause, messages wait in connections that the poller omits. */
    pfs_links_serve_all(&f->links, now_ms);
    if (f->tick_ms == UINT64_MAX)
        f->tick_ms = now_ms + TICK_MS;
    else if (now_ms >= f->tick_ms)
        f->tick_ms = follower_tick(f) ? now_ms + TICK_MS : UINT64_MAX;
    return pfs_min64(f->tick_ms, pfs_links_settle(&f->links, now_ms));
}

static uint64_t shared_turn(void *ctx)
{
    struct pfs_follower *f = ctx;
    uint64_t due_ms;

    pthread_mutex_lock(&f->mu);
    due_ms = f->ending ? UINT64_MAX : turn(f, pfs_mono_ms());
    pthread_mutex_unlock(&f->mu);
    return due_ms;
}

static void *run(void *ctx)
{
    struct pfs_follower *f = ctx;
    void *ready[PFS_POLLER_EVENTS];

    pthread_mutex_lock(&f->mu);
    while (!f->ending) {
        const uint64_t now_ms = pfs_mono_ms();
        const uint64_t due_ms = turn(f, now_ms);

        pthread_mutex_unlock(&f->mu);
        (void)pfs_poller_wait(&f->poller, pfs_timeout_ms(now_ms, due_ms), ready);
        pthread_mutex_lock(&f->mu);
    }
    pthread_mutex_unlock(&f->mu);
    return NULL;
}

/* --- the object ------------------------------------------------------------------------------- */

static int start(struct pfs_follower *f)
{
    int err;

    follower_links_init(f);
    err = follower_links_set(f, &f->config.members);
    if (err)
        return err;
    if (f->user.trunks) {
        pfs_trunks_join(&f->user);
        return 0;
    }
    f->scratch = malloc(sizeof(*f->scratch));
    err = f->scratch ? pfs_poller_init(&f->poller) : pfs_fail(PFS_ENOMEM, "out of memory");
    return err ? err : pfs_thread_start(&f->thread, "follower", run, f);
}

static void release(struct pfs_follower *f)
{
    for (unsigned i = 0; i < FOLLOWER_BUCKETS; i++)
        while (f->buckets[i]) {
            struct f_branch *b = f->buckets[i];

            assert(!b->out);
            f->buckets[i] = b->next;
            drop_pieces(f, b);
            free(b);
        }
    pfs_links_release(&f->links);
    pfs_poller_release(&f->poller);
    if (!f->user.trunks)
        free(f->scratch);
    pthread_cond_destroy(&f->some);
    pthread_mutex_destroy(&f->mu);
    free(f);
}

int pfs_follower_create(const struct pfs_follower_config *config, struct pfs_follower **out)
{
    struct pfs_follower *f;
    int err = pfs_links_check_members(&config->members);

    if (err)
        return err;
    f = calloc(1, sizeof(*f));
    if (!f)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    f->config = *config;
    if (f->config.window_bytes == 0)
        f->config.window_bytes = WINDOW_BYTES;
    if (f->config.buffer_bytes == 0)
        f->config.buffer_bytes = BUFFER_BYTES;
    f->poller = PFS_POLLER_CLOSED;
    f->user = (struct pfs_trunks_user){.trunks = config->trunks, .turn = shared_turn, .ctx = f};
    f->tick_ms = UINT64_MAX;
    f->id = pfs_random_id();
    pthread_mutex_init(&f->mu, NULL);
    pthread_cond_init(&f->some, NULL);
    err = start(f);
    if (err)
        release(f);
    else
        *out = f;
    return err;
}

void pfs_follower_stop(struct pfs_follower *f)
{
    pthread_mutex_lock(&f->mu);
    f->stopped = true;
    pthread_cond_broadcast(&f->some);
    pthread_mutex_unlock(&f->mu);
}

void pfs_follower_destroy(struct pfs_follower *f)
{
    pthread_mutex_lock(&f->mu);
    f->ending = true;
    wake(f);
    if (f->user.trunks)
        pfs_links_release(&f->links);
    pthread_mutex_unlock(&f->mu);
    if (f->user.trunks)
        pfs_trunks_leave(&f->user);
    else
        pthread_join(f->thread, NULL);
    release(f);
}

int pfs_follower_set_members(struct pfs_follower *f, const struct pfs_members *members)
{
    int err = pfs_links_check_members(members);

    if (err)
        return err;
    pthread_mutex_lock(&f->mu);
    err = follower_links_set(f, members);
    for (unsigned i = 0; i < FOLLOWER_BUCKETS; i++)
        for (struct f_branch *b = f->buckets[i]; b; b = b->next)
            b->core.n_members = members->n;
    wake(f);
    pthread_mutex_unlock(&f->mu);
    return err;
}

/* --- status ----------------------------------------------------------------------------------- */

static json_t *describe_link(const struct pfs_link *link)
{
    return json_pack("{s:s, s:s, s:o}", "address", link->address, "state", pfs_link_state(link),
                     "why", pfs_json_text(link->why));
}

static pfs_lsn commit_of(const struct f_branch *b)
{
    return pfs_max64(b->core.best, b->core.have);
}

pfs_lsn pfs_follower_commit(struct pfs_follower *f, uint32_t branch)
{
    const struct f_branch *b;
    pfs_lsn lsn;

    pthread_mutex_lock(&f->mu);
    b = follower_find(f, branch);
    lsn = b ? commit_of(b) : 0;
    pthread_mutex_unlock(&f->mu);
    return lsn;
}

static json_t *describe_branch(const struct pfs_follower *f, const struct f_branch *b)
{
    const unsigned source = b->core.source;

    return json_pack("{s:I, s:s, s:s, s:s?}", "branch", (json_int_t)b->id, "received",
                     pfs_lsn_print(b->core.have).s, "commit", pfs_lsn_print(commit_of(b)).s,
                     "source", source == PFS_SOURCE_NONE ? NULL : f->sources[source].link->address);
}

json_t *pfs_follower_status(struct pfs_follower *f)
{
    json_t *links = json_array(), *branches = json_array(), *all;

    pthread_mutex_lock(&f->mu);
    for (unsigned i = 0; i < PFS_SOURCES_MAX; i++)
        if (f->sources[i].link)
            json_array_append_new(links, describe_link(f->sources[i].link));
    for (unsigned i = 0; i < FOLLOWER_BUCKETS; i++)
        for (const struct f_branch *b = f->buckets[i]; b; b = b->next)
            json_array_append_new(branches, describe_branch(f, b));
    all = json_pack("{s:o, s:o, s:I}", "safekeepers", links, "branches", branches, "queued_bytes",
                    (json_int_t)f->queued_bytes);
    pthread_mutex_unlock(&f->mu);
    return all;
}
