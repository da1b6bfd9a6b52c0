#include "fs/serve/ingest.h"

#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>

#include "base/array.h"
#include "base/bytes.h"
#include "base/clock.h"
#include "base/log.h"
#include "base/problems.h"
#include "fs/store/stats_json.h"
#include "fs/volume/catalog/catalog_change.h"
#include "fs/volume/mirror.h"
#include "fs/volume/volume_follow.h"

#define TAKERS    4                     /* so that one flush doesn't delay all branches */
#define POLL_NS   (PFS_NS_PER_S / 8)    /* a new branch is followed after this time at most */
#define RETRY_NS  (2 * PFS_NS_PER_S)    /* until the next attempt, if a branch can't be followed */
#define LAG_BYTES (UINT64_C(256) << 20) /* size of a writer's memtable: soon the writer must wait */

struct branch {
    uint32_t id;
    bool followed;
    bool fetches;      /* the stream can't deliver what comes next; this was logged */
    bool failed;       /* fetching it has failed, too; this was logged */
    bool lags;         /* it is far behind; this was logged */
    pfs_lsn missing;   /* with fetches: the stream can continue from here; 0: not known */
    uint64_t retry_ns; /* monotonic; no new attempt before this; PFS_NEVER: until it is opened */
};

/* A task that applies one piece in each run, so that volumes take turns. */
struct taker {
    struct pfs_task task;
    struct pfs_ingest *in;
    atomic_bool applies; /* it may take long to look for the next piece */
};

struct pfs_ingest {
    struct pfs_volume *volume;
    struct pfs_follower *follower;
    struct taker takers[TAKERS];
    atomic_uint offers;      /* pieces that no taker has looked for; there may be fewer */
    struct pfs_task *lister; /* updates the list of branches; it may wait for a quorum */

    atomic_bool cut_off; /* pfs_ingest_is_cut_off() */

    pthread_mutex_t mu;
    struct branch *branches; /* guarded by mu; sorted by id */
    unsigned n;              /* guarded by mu */

    /* Used only by the lister. */
    const struct pfs_catalog *listed; /* the list agrees with it; a reference, or NULL */
    bool incomplete;                  /* except for branches for which there was no memory */
    struct pfs_members members;
    bool any_put_off;
};

/* The caller holds mu. */
static struct branch *find(struct pfs_ingest *in, uint32_t id)
{
    size_t lo = 0, hi = in->n;

    while (lo < hi) {
        const size_t mid = lo + (hi - lo) / 2;

        if (in->branches[mid].id < id)
            lo = mid + 1;
        else
            hi = mid;
    }
    return lo < in->n && in->branches[lo].id == id ? &in->branches[lo] : NULL;
}

/* --- receiving journal ------------------------------------------------------------------------ */

static int apply(struct pfs_ingest *in, const struct pfs_followed *piece)
{
    static const struct pfs_mirrored nothing;
    struct pfs_store *store;
    int err;

    if (piece->first)
        return pfs_fail(PFS_ENOENT, "the safekeepers have it only from LSN %s on",
                        pfs_lsn_print(piece->first).s);
    err = pfs_mirror_borrow(in->volume, piece->branch, &nothing, &store);
    if (err)
        return pfs_volume_unless_deleted(in->volume, piece->branch, err);
    err = pfs_store_receive(store, piece->begin, piece->end, piece->data, piece->len);
    pfs_mirror_borrow_end(in->volume, store);
    return err;
}

/* Log once when a branch falls behind, and once when it has caught up. The caller holds mu. */
static void note_lag(struct branch *b, uint64_t bytes)
{
    if (!b->lags && bytes > LAG_BYTES)
        pfs_log_warn("pageserver",
                     "branch %u is written faster than this pageserver can apply it: %llu MiB are "
                     "waiting, and its writers are slowed down",
                     b->id, (unsigned long long)bytes >> 20);
    else if (b->lags && bytes < LAG_BYTES / 2)
        pfs_log_info("pageserver", "branch %u has caught up", b->id);
    else
        return;
    b->lags = !b->lags;
}

/* Stop following a branch. Before it is followed again, the journal up to `missing` is fetched,
 * with as many attempts as it takes. */
static void give_up(struct pfs_ingest *in, uint32_t id, pfs_lsn missing)
{
    struct branch *b;

    pfs_follower_remove(in->follower, id);
    pthread_mutex_lock(&in->mu);
    b = find(in, id);
    if (b && !b->fetches)
        pfs_log_info("pageserver", "branch %u can't be followed, so its journal is fetched: %s", id,
                     pfs_err_message());
    else if (b && !b->failed)
        pfs_log_error("pageserver",
                      "branch %u: can't receive what other machines write; retrying: %s", id,
                      pfs_err_message());
    if (b && b->fetches)
        pfs_problem_set(pfs_volume_problems(in->volume), PFS_PROBLEM_INGEST, in, 0,
                        "branch %u can't be received: %s", id, pfs_err_message());
    if (b) {
        b->followed = false;
        b->failed = b->fetches;
        b->fetches = true;
        b->missing = missing;
        b->retry_ns = b->failed ? pfs_mono_ns() + RETRY_NS : 0;
    }
    pthread_mutex_unlock(&in->mu);
}

static void take(struct taker *t, const struct pfs_followed *piece)
{
    struct pfs_ingest *in = t->in;
    const uint64_t lag = pfs_max64(piece->commit, piece->end) - piece->end;
    const uint32_t id = piece->branch;
    const int err = apply(in, piece);
    struct branch *b;

    if (err)
        give_up(in, id, pfs_max64(piece->end, piece->first));
    t->applies = false;
    pfs_follower_done(in->follower, piece);
    if (err) {
        pfs_task_wake(in->lister);
        return;
    }
    pthread_mutex_lock(&in->mu);
    b = find(in, id);
    if (b) {
        b->fetches = b->failed = false;
        note_lag(b, lag);
    }
    pthread_mutex_unlock(&in->mu);
}

/* --- the list of branches --------------------------------------------------------------------- */

/* Fetch what the stream can't deliver. */
static int fetch(struct pfs_ingest *in, const struct branch *b)
{
    static const struct pfs_mirrored nothing;
    struct pfs_store *store;
    int err = pfs_mirror_borrow(in->volume, b->id, &nothing, &store);

    if (err)
        return err;
    err = pfs_store_follow(store, b->missing);
    if (err == PFS_ENOENT)
        in->cut_off = true;
    pfs_mirror_borrow_end(in->volume, store);
    return err;
}

/* The branch isn't on this disk, so it is followed only after it was opened. Whoever wants to
 * write to it asks for it first, which does that. */
static void put_off(struct pfs_ingest *in, uint32_t id)
{
    struct branch *b;

    pthread_mutex_lock(&in->mu);
    b = find(in, id);
    if (b) {
        b->followed = false;
        b->retry_ns = PFS_NEVER;
        in->any_put_off = true;
    }
    pthread_mutex_unlock(&in->mu);
}

/* Take up the branches that were put off, and have been opened since. Opening nudges the lister. */
static int take_up_opened(struct pfs_ingest *in)
{
    uint32_t *ids;
    unsigned n;
    const int err = pfs_mirror_opened(in->volume, &ids, &n);

    if (err)
        return err;
    pthread_mutex_lock(&in->mu);
    for (unsigned i = 0; i < n; i++) {
        struct branch *b = find(in, ids[i]);

        if (b && b->retry_ns == PFS_NEVER)
            b->retry_ns = 0;
    }
    pthread_mutex_unlock(&in->mu);
    free(ids);
    return 0;
}

static void follow(struct pfs_ingest *in, const struct branch *b)
{
    struct pfs_followed_lsns lsns;
    int err = b->fetches ? fetch(in, b) : 0;

    if (!err)
        err = pfs_volume_followed(in->volume, b->id, &lsns);
    if (err == PFS_ENOENT && !b->fetches) {
        put_off(in, b->id);
        return;
    }
    if (!err)
        err = pfs_follower_add(in->follower, b->id, lsns.applied);
    if (err)
        give_up(in, b->id, b->missing);
}

/* Find the next branch, from index *i on, that should be followed now. Only the lister changes the
 * list, so the index stays valid. */
static bool next_due(struct pfs_ingest *in, unsigned *i, struct branch *out)
{
    const uint64_t now_ns = pfs_mono_ns();
    bool found = false;

    pthread_mutex_lock(&in->mu);
    while (*i < in->n && !found) {
        struct branch *b = &in->branches[(*i)++];

        found = !b->followed && b->retry_ns <= now_ns;
        if (found) {
            b->followed = true;
            *out = *b;
        }
    }
    pthread_mutex_unlock(&in->mu);
    return found;
}

/* The caller holds mu. */
static int add_branch(struct pfs_ingest *in, uint32_t id)
{
    unsigned at = in->n;

    if (pfs_array_grow(&in->branches, in->n, 1, sizeof(*in->branches)))
        return PFS_ENOMEM;
    for (; at > 0 && in->branches[at - 1].id > id; at--)
        in->branches[at] = in->branches[at - 1];
    in->branches[at] = (struct branch){.id = id};
    in->n++;
    return 0;
}

struct listing {
    struct pfs_ingest *in;
    int err;
};

static void list_branch(void *ctx, const struct pfs_branch_ref *was,
                        const struct pfs_branch_ref *is)
{
    struct listing *l = ctx;
    struct pfs_ingest *in = l->in;
    struct branch *b;

    pthread_mutex_lock(&in->mu);
    b = find(in, is ? is->id : was->id);
    if (is && is->replicated && !b && add_branch(in, is->id))
        l->err = PFS_ENOMEM;
    if (!is && b)
        memmove(b, b + 1, (size_t)(in->branches + --in->n - b) * sizeof(*b));
    pthread_mutex_unlock(&in->mu);
    if (!is && b)
        pfs_follower_remove(in->follower, was->id);
}

/* Update the list from the catalog: it has the branches whose journal is on the safekeepers. Takes
 * over the reference to c. */
static int list(struct pfs_ingest *in, const struct pfs_catalog *c)
{
    static const struct pfs_catalog none;
    struct listing l = {.in = in};
    const struct pfs_catalog_visitor visitor = {.branch = list_branch, .ctx = &l};

    pfs_volume_compare(in->volume, in->listed ? in->listed : &none, c, &visitor);
    if (in->incomplete)
        pfs_catalog_compare(&none, c, NULL, &visitor);
    in->incomplete = l.err != 0;
    if (in->listed)
        pfs_volume_catalog_put(in->volume, in->listed);
    in->listed = c;
    return l.err;
}

static void follow_members(struct pfs_ingest *in, const struct pfs_catalog *c)
{
    struct pfs_members members;

    pfs_members_both(&c->safekeepers, &c->next_safekeepers, &members);
    if (pfs_members_identical(&members, &in->members))
        return;
    if (pfs_follower_set_members(in->follower, &members))
        pfs_log_warn("pageserver", "can't connect to the new safekeepers: %s", pfs_err_message());
    in->members = members;
}

static uint64_t poll_catalog(void *arg)
{
    struct pfs_ingest *in = arg;
    const struct pfs_catalog *c;
    struct branch due = {0};
    uint64_t next_ns = PFS_NEVER;
    bool failed = false;

    if (!in->listed || in->incomplete ||
        pfs_volume_generation(in->volume) != in->listed->generation) {
        c = pfs_volume_catalog(in->volume);
        if (list(in, c))
            next_ns = 0;
        follow_members(in, c);
    }
    if (in->any_put_off && take_up_opened(in))
        next_ns = 0;
    for (unsigned i = 0; next_due(in, &i, &due);)
        follow(in, &due);
    pthread_mutex_lock(&in->mu);
    for (unsigned i = 0; i < in->n; i++)
        if (!in->branches[i].followed) {
            failed |= in->branches[i].failed;
            next_ns = pfs_min64(next_ns, in->branches[i].retry_ns);
        }
    if (!failed)
        pfs_problem_clear(pfs_volume_problems(in->volume), PFS_PROBLEM_INGEST, in);
    pthread_mutex_unlock(&in->mu);
    return pfs_max64(next_ns, pfs_mono_ns() + POLL_NS);
}

/* --- the takers ------------------------------------------------------------------------------- */

/* If all are busy, the first to finish looks for the next piece. */
static void wake_taker(struct pfs_ingest *in)
{
    for (struct taker *t = in->takers; t < in->takers + TAKERS; t++)
        if (!t->applies) {
            pfs_task_wake(&t->task);
            return;
        }
}

static void note_offer(void *ctx)
{
    struct pfs_ingest *in = ctx;

    in->offers++;
    wake_taker(in);
}

static uint64_t take_piece(void *arg)
{
    struct taker *t = arg;
    struct pfs_ingest *in = t->in;
    const unsigned offers = atomic_exchange(&in->offers, 0);
    const struct pfs_followed *piece;

    if (pfs_follower_next(in->follower, 0, &piece))
        return PFS_NEVER;
    t->applies = true;
    if (offers > 1)
        in->offers += offers - 1;
    if (in->offers > 0) /* pieces of other branches don't wait for this one */
        wake_taker(in);
    take(t, piece);
    return 0;
}

static int start_takers(struct pfs_ingest *in)
{
    int err = 0;

    for (struct taker *t = in->takers; t < in->takers + TAKERS && !err; t++) {
        const struct pfs_task_config config = {pfs_volume_workers(in->volume), PFS_LANE_INGEST,
                                               take_piece, t, 0};

        t->in = in;
        err = pfs_task_start(&t->task, &config, PFS_NEVER);
    }
    return err;
}

/* --- the object ------------------------------------------------------------------------------- */

void pfs_ingest_stop(struct pfs_ingest *in)
{
    if (!in)
        return;
    pfs_follower_stop(in->follower);
    if (in->lister)
        pfs_task_stop(in->lister);
    for (unsigned i = 0; i < TAKERS; i++)
        pfs_task_stop(&in->takers[i].task);
    pfs_follower_destroy(in->follower);
    pthread_mutex_destroy(&in->mu);
    if (in->listed)
        pfs_volume_catalog_put(in->volume, in->listed);
    free(in->branches);
    free(in);
}

int pfs_ingest_start(struct pfs_volume *vol, const struct pfs_follower_config *safekeepers,
                     struct pfs_ingest **out)
{
    struct pfs_ingest *in = calloc(1, sizeof(*in));
    struct pfs_follower_config config = *safekeepers;
    const struct pfs_catalog *c;
    int err;

    config.ready = note_offer;
    config.ctx = in;
    err = in ? pfs_follower_create(&config, &in->follower) : pfs_fail(PFS_ENOMEM, "out of memory");
    if (err) {
        free(in);
        return err;
    }
    in->volume = vol;
    c = pfs_volume_catalog(vol);
    pfs_members_both(&c->safekeepers, &c->next_safekeepers, &in->members);
    pfs_volume_catalog_put(vol, c);
    pthread_mutex_init(&in->mu, NULL);
    pfs_volume_streams(vol);
    err = start_takers(in);
    if (!err)
        err = pfs_mirror_watch(vol, PFS_WATCH_INGEST, poll_catalog, in, POLL_NS, &in->lister);
    if (!err)
        pfs_task_wake(in->lister);
    if (err)
        pfs_ingest_stop(in);
    else
        *out = in;
    return err;
}

bool pfs_ingest_is_cut_off(const struct pfs_ingest *in)
{
    return in && in->cut_off;
}

/* --- status ----------------------------------------------------------------------------------- */

#define LSNS(field) PFS_METRIC_AT(struct pfs_ingest_lsns, field)

const struct pfs_metric pfs_ingest_metrics[] = {
    {"committed", PFS_GAUGE, PFS_UNIT_LSN, "the safekeepers have committed everything below",
     LSNS(committed)},
    {"applied", PFS_GAUGE, PFS_UNIT_LSN, "everything below can be read here", LSNS(applied)},
    {"flushed", PFS_GAUGE, PFS_UNIT_LSN, "everything below is in layers", LSNS(flushed)},
    {"lag_bytes", PFS_GAUGE, PFS_UNIT_BYTES, "committed journal that isn't applied yet",
     LSNS(lag_bytes)},
    {"stores", PFS_GAUGE, PFS_UNIT_NONE, "stores that a read may search; 0: the branch is closed",
     LSNS(stores)},
    {0},
};

static void add_status(struct pfs_ingest *in, const struct pfs_branch_ref *ref, json_t *list)
{
    struct pfs_followed_lsns here;
    struct pfs_ingest_lsns lsns;
    json_t *j;

    if (!ref->made || !ref->replicated || pfs_volume_followed(in->volume, ref->id, &here))
        return;
    lsns = (struct pfs_ingest_lsns){.committed = pfs_follower_commit(in->follower, ref->id),
                                    .applied = here.applied,
                                    .flushed = here.flushed,
                                    .stores = here.stores};
    lsns.committed = pfs_max64(lsns.committed, lsns.applied);
    lsns.lag_bytes = lsns.committed - lsns.applied;
    j = json_object();
    json_object_set_new(j, "name", json_string(ref->name));
    pfs_json_set_uint(j, "id", ref->id);
    pfs_json_set_metrics(j, pfs_ingest_metrics, &lsns);
    json_array_append_new(list, j);
}

json_t *pfs_ingest_status(struct pfs_ingest *in)
{
    const struct pfs_catalog *c = pfs_volume_catalog(in->volume);
    json_t *list = json_array();

    for (unsigned i = 0; i < c->n_branches; i++)
        add_status(in, &c->branches[i], list);
    pfs_volume_catalog_put(in->volume, c);
    return list;
}
