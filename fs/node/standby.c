#include "fs/node/standby.h"

#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>

#include "base/cancel.h"
#include "base/clock.h"
#include "base/log.h"
#include "base/workers.h"
#include "fs/node/member_search.h"
#include "fs/node/node_impl.h"
#include "fs/node/safekeepers.h"
#include "fs/serve/ingest.h"
#include "fs/volume/mirror.h"
#include "fs/volume/volume_follow.h"

#define POLL_NS    (PFS_NS_PER_S / 4) /* how soon a branch that was asked for is opened */
#define REFRESH_NS (5 * PFS_NS_PER_S)
#define RETRY_NS   (5 * PFS_NS_PER_S)
#define YIELD_NS   PFS_NS_PER_S /* to a new owner, between its root and its election */

struct pfs_standby {
    /* The volume, opened a second time. The task replaces it under mu; NULL: it is closed. */
    struct pfs_node *copy;
    struct pfs_node_config config; /* of the copy */
    struct pfs_task task;
    struct pfs_member_search search; /* the task may be waiting for former members */
    uint64_t due_ns;    /* for the task: when to refresh the copy, or to try to open it again */
    atomic_bool failed; /* the last attempt to open it has */
    struct pfs_safekeepers *held; /* for the node's thread: its hold on branch 0, or NULL, */
    uint64_t term;                /* and the term of that */

    pthread_mutex_t mu;
    atomic_bool stop;                   /* written under mu */
    struct pfs_pageserver *server;      /* guarded by mu: the copy's, while it may be entered */
    struct pfs_standby_branches wanted; /* guarded by mu: those that the task is to catch up */
    struct pfs_standby_branches used;   /* guarded by mu: those that were opened */
};

/* --- branches --------------------------------------------------------------------------------- */

static void add(struct pfs_standby *s, struct pfs_standby_branches *list, uint32_t branch,
                pfs_lsn lsn)
{
    unsigned i = 0;

    pthread_mutex_lock(&s->mu);
    while (i < list->n && list->ids[i] != branch)
        i++;
    if (i < list->n) {
        list->lsns[i] = pfs_max64(list->lsns[i], lsn);
    } else if (i < PFS_STANDBY_BRANCHES_MAX) {
        list->ids[i] = branch;
        list->lsns[i] = lsn;
        list->n++;
    }
    pthread_mutex_unlock(&s->mu);
}

static struct pfs_standby_branches take_wanted(struct pfs_standby *s)
{
    struct pfs_standby_branches taken;

    pthread_mutex_lock(&s->mu);
    taken = s->wanted;
    s->wanted.n = 0;
    pthread_mutex_unlock(&s->mu);
    return taken;
}

/* Have the task open a branch, and bring it up to lsn. */
static void want(struct pfs_standby *s, uint32_t branch, pfs_lsn lsn)
{
    add(s, &s->wanted, branch, lsn);
    pfs_task_nudge(&s->task);
}

/* Whatever is written is also here, so that reads go on if the other pageserver ends. */
static void want_written(void *standby, uint32_t branch)
{
    want(standby, branch, 0);
}

static bool has(void *ctx, uint32_t branch, pfs_lsn lsn)
{
    struct pfs_standby *s = ctx;

    if (!pfs_volume_has(s->copy->volume, branch, lsn)) {
        want(s, branch, lsn);
        return false;
    }
    add(s, &s->used, branch, lsn);
    return true;
}

static struct pfs_path owner_address(void *ctx)
{
    const struct pfs_standby *s = ctx;

    return pfs_remote_writer_address(s->copy->remote);
}

/* Only branches whose journal is on the safekeepers can be followed. */
static bool is_followed(struct pfs_volume *vol, uint32_t branch)
{
    const struct pfs_catalog *c = pfs_volume_catalog(vol);
    const struct pfs_branch_ref *ref = pfs_catalog_branch(c, branch);
    const bool yes = ref && ref->made && ref->replicated;

    pfs_volume_catalog_put(vol, c);
    return yes;
}

/* Fetch what the branch needs, open it, and bring it up to lsn. Waiting for the stream isn't enough
 * for that, since it never delivers a commit that its writer hasn't announced. */
static int open_branch(struct pfs_volume *vol, uint32_t branch, pfs_lsn lsn)
{
    static const struct pfs_mirrored nothing;
    struct pfs_store *store;
    int err = is_followed(vol, branch) ? pfs_mirror_borrow(vol, branch, &nothing, &store)
                                       : pfs_fail(PFS_EAGAIN, "nobody has written to it yet");

    if (!err) {
        pfs_mirror_borrow_end(vol, store);
        err = pfs_volume_reach(vol, branch, lsn);
    }
    if (err && err != PFS_ECANCELED)
        pfs_log_debug("pageserver", "branch %u isn't here yet: %s", branch, pfs_err_message());
    return err;
}

/* Whether a mount has asked for a branch that was created, or first opened, after the copy's
 * catalog was written. Ids aren't reused, so a missing branch with a lower id was deleted. */
static bool lacks_catalog(struct pfs_volume *vol, const struct pfs_standby_branches *wanted)
{
    const struct pfs_catalog *c = pfs_volume_catalog(vol);
    bool lacks = false;

    for (unsigned i = 0; i < wanted->n && !lacks; i++) {
        const struct pfs_branch_ref *ref = pfs_catalog_branch(c, wanted->ids[i]);

        lacks = wanted->lsns[i] && (ref ? !ref->replicated : wanted->ids[i] >= c->next_id);
    }
    pfs_volume_catalog_put(vol, c);
    return lacks;
}

/* The store has only what the owner has published, and a silent owner publishes nothing. The
 * safekeepers have every change. The root is read first, since the safekeepers may have dropped
 * the journal of a branch that is in the store. */
static void fetch_catalog(struct pfs_standby *s)
{
    struct pfs_volume *vol = s->copy->volume;
    int err = pfs_remote_refresh(s->copy->remote, vol, want_written, s);

    if (!err)
        err = pfs_volume_fetch_catalog(vol);
    if (err && !s->stop)
        pfs_log_debug("pageserver", "the newest catalog isn't here yet: %s", pfs_err_message());
}

static void open_wanted(struct pfs_standby *s)
{
    const struct pfs_standby_branches wanted = take_wanted(s);

    if (lacks_catalog(s->copy->volume, &wanted))
        fetch_catalog(s);
    for (unsigned i = 0; i < wanted.n && !s->stop; i++)
        if (open_branch(s->copy->volume, wanted.ids[i], wanted.lsns[i]) == 0)
            add(s, &s->used, wanted.ids[i], wanted.lsns[i]);
}

struct pfs_standby_branches pfs_standby_used(struct pfs_standby *s)
{
    struct pfs_standby_branches used = {0};

    if (!s)
        return used;
    pthread_mutex_lock(&s->mu);
    used = s->used;
    pthread_mutex_unlock(&s->mu);
    return used;
}

void pfs_standby_hand_over(struct pfs_standby_branches used, struct pfs_volume *vol)
{
    for (unsigned i = 0; i < used.n; i++)
        (void)open_branch(vol, used.ids[i], used.lsns[i]);
}

/* --- the volume ------------------------------------------------------------------------------- */

static void set_copy(struct pfs_standby *s, struct pfs_node *copy)
{
    pthread_mutex_lock(&s->mu); /* pfs_standby_stop() ends its waits */
    s->copy = copy;
    pthread_mutex_unlock(&s->mu);
}

static void set_server(struct pfs_standby *s, struct pfs_pageserver *server)
{
    pthread_mutex_lock(&s->mu);
    s->server = server;
    pthread_mutex_unlock(&s->mu);
}

bool pfs_standby_enter(struct pfs_standby *s, uint32_t branch, struct pfs_pageserver **out)
{
    bool entered;

    pthread_mutex_lock(&s->mu);
    entered = s->server && pfs_pageserver_enter(s->server) == 0;
    if (entered)
        *out = s->server;
    pthread_mutex_unlock(&s->mu);
    if (!entered)
        want(s, branch, 0);
    return entered;
}

bool pfs_standby_is_used(struct pfs_standby *s)
{
    bool is_used;

    pthread_mutex_lock(&s->mu);
    is_used = s->server && pfs_pageserver_connections(s->server) > 0;
    pthread_mutex_unlock(&s->mu);
    return is_used;
}

bool pfs_standby_has_failed(const struct pfs_standby *s)
{
    return s->failed;
}

static int open_copy(struct pfs_standby *s)
{
    struct pfs_pageserver_config config;
    struct pfs_node *copy;
    int err = pfs_node_open(&s->config, PFS_NODE_CLOSED, &copy);

    if (err)
        return err;
    set_copy(s, copy);
    err = pfs_canceled();
    if (!err)
        err = pfs_node_open_copy(copy);
    if (err)
        return err;
    s->search = (struct pfs_member_search){.node = copy, .quorum = copy->quorum};
    err = pfs_member_search_start(&s->search);
    if (err)
        return err;
    config = pfs_node_listener(copy);
    config.has = has;
    config.owner = owner_address;
    config.ctx = s;
    err = pfs_pageserver_start(&config, &copy->pageserver);
    if (!err)
        set_server(s, copy->pageserver);
    return err;
}

static void close_copy(struct pfs_standby *s)
{
    struct pfs_node *copy = s->copy;

    if (!copy)
        return;
    set_server(s, NULL);
    pfs_node_cancel_waits(copy); /* calls may be waiting for the safekeepers, or the store */
    pfs_member_search_stop(&s->search);
    (void)!pfs_node_become(copy, PFS_NODE_CLOSED);
    set_copy(s, NULL);
    (void)pfs_node_close(copy);
}

/* --- the task --------------------------------------------------------------------------------- */

static void try_to_open(struct pfs_standby *s)
{
    const int err = open_copy(s);

    if (err && !s->failed && !s->stop)
        pfs_log_warn("pageserver", "can't answer reads while on standby; retrying: %s",
                     pfs_err_message());
    s->failed = err != 0;
    if (err)
        close_copy(s);
}

static void refresh(struct pfs_standby *s)
{
    if (pfs_remote_refresh(s->copy->remote, s->copy->volume, want_written, s) && !s->stop)
        pfs_log_debug("pageserver", "%s", pfs_err_message());
    (void)pfs_volume_end_visits(s->copy->volume, false);
    /* What the safekeepers have dropped is in the store, where a new copy finds it. A copy is
     * fenced by the catalog of a recovery, which has begun other journals. */
    if (pfs_remote_is_old(s->copy->remote) || pfs_ingest_is_cut_off(s->copy->ingest) ||
        pfs_mirror_is_fenced(s->copy->volume))
        close_copy(s);
}

static uint64_t run(void *arg)
{
    struct pfs_standby *s = arg;

    pfs_cancel_by(&s->stop);
    if (pfs_mono_ns() >= s->due_ns) {
        if (s->copy)
            refresh(s);
        if (!s->copy && !s->stop)
            try_to_open(s);
        s->due_ns = pfs_mono_ns() + (s->failed ? RETRY_NS : REFRESH_NS);
    }
    if (s->copy)
        open_wanted(s);
    return s->due_ns;
}

static int start(const struct pfs_node_config *node, bool has_copy, struct pfs_standby **out)
{
    struct pfs_standby *s = calloc(1, sizeof(*s));
    const struct pfs_task_config config = {node->workers, PFS_LANE_VOLUME, run, s, POLL_NS};
    int err;

    if (!s)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    s->config = *node;
    s->config.tell = NULL;
    pthread_mutex_init(&s->mu, NULL);
    err = has_copy ? pfs_task_start(&s->task, &config, 0) : 0;
    if (err)
        free(s);
    else
        *out = s;
    return err;
}

int pfs_standby_start_copy(const struct pfs_node_config *config, struct pfs_standby **out)
{
    return start(config, true, out);
}

void pfs_standby_stop(struct pfs_standby *s)
{
    if (!s)
        return;
    pthread_mutex_lock(&s->mu);
    s->stop = true;
    if (s->copy)
        pfs_node_cancel_waits(s->copy);
    pthread_mutex_unlock(&s->mu);
    pfs_task_stop(&s->task);
    close_copy(s);
    pfs_safekeepers_close(s->held);
    pthread_mutex_destroy(&s->mu);
    free(s);
}

/* --- waiting for its turn --------------------------------------------------------------------- */

struct owner {
    char who[512]; /* "": the volume has none to wait for */
    uint8_t uuid[16];
    struct pfs_members members;
};

/* Find out who has the volume, and answer reads if it is another. */
static int poll_owner(struct pfs_node *node, struct owner *out)
{
    int err;

    if (!pfs_remote_elsewhere(node->remote, out->who, sizeof(out->who))) {
        out->who[0] = '\0';
        return 0;
    }
    err = pfs_remote_members(node->remote, out->uuid, &out->members);
    if (!err && out->members.n == 0 && pfs_remote_writer_replicates(node->remote)) {
        out->who[0] = '\0'; /* it has served nothing, and the root decides who does */
        return 0;
    }
    if (!err && out->members.n == 0)
        err = pfs_fail(PFS_EINVAL, "%s has no safekeepers, so a standby can't tell when %s is gone",
                       node->opt->home, out->who);
    return err || node->standby ? err
                                : start(&node->config, !node->config.listener, &node->standby);
}

int pfs_standby_begin(struct pfs_node *node)
{
    struct owner owner;
    const int err = pfs_node_open_home(node);

    return err ? err : poll_owner(node, &owner);
}

uint64_t pfs_standby_term(const struct pfs_standby *s)
{
    return s && s->held ? s->term : 0;
}

int pfs_standby_await_turn(struct pfs_node *node)
{
    struct owner owner, now;
    int err = poll_owner(node, &owner);

    while (!err && owner.who[0]) {
        struct pfs_standby *s = node->standby;

        pfs_log_info("pageserver", "standing by while %s has the volume", owner.who);
        err = pfs_safekeepers_await_volume(node, owner.uuid, &owner.members, &s->held, &s->term);
        if (!err) /* the root is an old one */
            err = pfs_node_open_home(node);
        if (!err)
            err = poll_owner(node, &now);
        if (err || !now.who[0] || strcmp(now.who, owner.who) == 0)
            break;
        /* Another has taken the root meanwhile, and may be about to be elected. */
        pfs_safekeepers_close(s->held);
        s->held = NULL;
        owner = now;
        err = pfs_cancel_sleep(YIELD_NS);
    }
    return err;
}
