/* Machines with pageservers, of which one owns the volume, and others may not know it yet. */
#include <inttypes.h>
#include <pthread.h>
#include <stdio.h>
#include <string.h>

#include "base/clock.h"
#include "consensus/message.h"
#include "fs/serve/answers.h"
#include "tests/lib/faultstore.h"
#include "tests/sim/simclock.h"
#include "tests/sim/takeover_impl.h"

#define PAUSE_DEPTH 2
#define TRIES       50

static const struct pfs_members members = {
    .n = 3, .at = {{{1, 11}, "a:1"}, {{2, 22}, "b:1"}, {{3, 33}, "c:1"}}};

/* --- pauses ----------------------------------------------------------------------------------- */

/* Before each request to the store. What changes it is where an owner hangs. */
static void on_request(void *ctx, const char *what, const char *name)
{
    struct owner *o = ctx;
    struct world *w = o->w;

    if ((strcmp(what, "put") != 0 && strcmp(what, "remove") != 0) || w->calling ||
        w->depth == PAUSE_DEPTH || w->result->failure[0] ||
        !rng_one_in(&w->rng, *what == 'r' ? 3 : 15))
        return;
    world_trace(w, "owner %u pauses before it %ss %s", o->id, what, name);
    w->result->pauses++;
    w->depth++;
    for (uint64_t n = 1 + rng_below(&w->rng, rng_one_in(&w->rng, 4) ? 80 : 8); n > 0; n--)
        world_step(w);
    w->depth--;
    world_trace(w, "owner %u goes on", o->id);
}

/* --- beginning and ending --------------------------------------------------------------------- */

void owner_init(struct world *w, unsigned id)
{
    struct owner *o = &w->owners[id];

    *o = (struct owner){.w = w, .id = id};
    snprintf(o->machine.dir, sizeof(o->machine.dir), "%s/%u", w->top, id);
    o->machine.store = faultstore_create(w->store, w->options.seed * OWNERS + id);
    faultstore_on_request(o->machine.store, on_request, o);
}

bool owner_begin(struct owner *o, bool first)
{
    struct world *w = o->w;
    char cache[96];
    const struct pfs_remote_config config = {.url = w->store->url,
                                             .store = o->machine.store,
                                             .cache_dir = cache,
                                             .cache_bytes = 1 << 20,
                                             .interval_ns = UINT64_MAX,
                                             .takeover = true,
                                             .standby = true};
    struct pfs_remote_stats stats;
    int err;

    snprintf(cache, sizeof(cache), "%s/cache", w->top);
    o->safekeepers = memquorum_machine(w->quorum);
    o->machine.how =
        (struct pfs_volume_config){.replication = memquorum_replication(o->safekeepers),
                                   .safekeepers = first ? &members : NULL,
                                   .role = PFS_AS_OWNER};
    o->busy = true;
    err = machine_start(&o->machine, &config);
    o->busy = false;
    if (err) {
        world_trace(w, "owner %u can't take the volume: %s", o->id, pfs_err_message());
        memquorum_machine_close(o->safekeepers);
        return false;
    }
    if (pfs_kept_states_create(o->machine.volume, &o->kept))
        world_fail(w, "out of memory");
    (void)pfs_remote_stats(o->machine.remote, &stats);
    o->generation = stats.published.generation; /* another one may have a later one by now */
    w->result->takeovers++;
    world_trace(w, "owner %u has the volume in generation %" PRIu64, o->id, o->generation);
    return true;
}

void owner_crash(struct owner *o)
{
    const uint64_t now = simclock_now();

    world_trace(o->w, "owner %u ends", o->id);
    o->busy = true;
    pfs_kept_states_destroy(o->kept);
    o->kept = NULL;
    machine_crash(&o->machine);
    memquorum_machine_close(o->safekeepers);
    o->busy = false;
    simclock_set(now); /* the dead don't wait */
}

static void lose_disk(struct owner *o)
{
    char name[8];
    struct pfs_io *io;

    snprintf(name, sizeof(name), "%u", o->id);
    if (pfs_io_posix_create(o->w->top, &io))
        return;
    (void)!pfs_io_remove_tree(io, name);
    io->ops->destroy(io);
}

/* --- who has the volume ----------------------------------------------------------------------- */

/* Who has lost branch 0 hears of it from the safekeepers. */
static bool is_leader(const struct owner *o)
{
    return memquorum_leader(o->w->quorum, 0) == o->safekeepers;
}

static bool is_current(const struct owner *o)
{
    return o->kept && !o->busy && o->generation == o->w->generation && is_leader(o);
}

void owner_replace(struct world *w)
{
    for (unsigned i = 0; i < TRIES && !w->result->failure[0]; i++) {
        struct owner *o = &w->owners[rng_below(&w->rng, OWNERS)];

        if (o->busy || is_current(o))
            continue;
        if (o->kept) /* it finds out that it was replaced, and stands by */
            owner_crash(o);
        if (rng_one_in(&w->rng, 4))
            lose_disk(o);
        if (owner_begin(o, false))
            return;
    }
}

struct owner *owner_at_work(struct world *w)
{
    for (unsigned tries = 0; tries < TRIES && !w->result->failure[0]; tries++) {
        for (unsigned i = 0; i < OWNERS; i++)
            if (is_current(&w->owners[i]))
                return &w->owners[i];
        owner_replace(w);
    }
    world_fail(w, "nobody can take the volume over: %s", pfs_err_message());
    return NULL;
}

/* --- calls ------------------------------------------------------------------------------------ */

static int answer(struct owner *o, uint32_t branch, const struct pfs_call *call,
                  struct pfs_buf *out)
{
    struct pfs_volume *vol = o->machine.volume;
    struct pfs_store *store;
    int err;

    if (call->kind == PFS_CALL_STATE)
        return pfs_kept_states_ask(o->kept, branch, call, 0, out);
    err = pfs_volume_at(vol, branch, call->lsn, &store);
    if (err)
        return err;
    err = pfs_answer_from(store, call, out);
    pfs_volume_put(vol, store);
    return err;
}

int owner_call(struct pfs_caller *caller, uint32_t branch, const struct pfs_call *call,
               struct pfs_reply *reply)
{
    struct world *w = ((struct client *)caller)->w;
    const bool was_calling = w->calling;
    struct owner *o;
    int err;

    w->calling = true;
    pfs_buf_init(&reply->bytes, (size_t)2 * PFS_MESSAGE_DATA_MAX);
    o = owner_at_work(w);
    if (o) {
        o->busy = true;
        err = answer(o, branch, call, &reply->bytes);
        o->busy = false;
        if (err)
            err = pfs_answer_fail(&reply->bytes, err);
    } else {
        err = PFS_ECANCELED;
    }
    if (!err)
        err = pfs_answer_read(reply->bytes.data, reply->bytes.len, &reply->answer);
    if (err)
        pfs_buf_release(&reply->bytes);
    w->calling = was_calling;
    return err;
}

/* --- what it does ----------------------------------------------------------------------------- */

uint32_t owner_any_branch(const struct owner *o)
{
    const struct pfs_catalog *c = pfs_volume_catalog(o->machine.volume);
    const uint32_t id = c->branches[rng_below(&o->w->rng, c->n_branches)].id;

    pfs_volume_catalog_put(o->machine.volume, c);
    return id;
}

static int publish(struct owner *o)
{
    struct pfs_remote_branches *remote_branches = pfs_remote_branches(o->machine.remote);
    const uint32_t id = owner_any_branch(o);
    struct pfs_store *store;
    uint64_t prev;
    pfs_lsn end;
    int err = pfs_volume_head(o->machine.volume, id, true, &store, &end, &prev);

    if (err)
        return err;
    pfs_volume_put(o->machine.volume, store);
    return remote_branches->settle(remote_branches, id);
}

static void note_branch(struct owner *o, const char *name)
{
    const struct pfs_catalog *c = pfs_volume_catalog(o->machine.volume);
    const struct pfs_branch_ref *ref = pfs_catalog_find_branch(c, name);

    o->w->branches[ref->id].parent = ref->parent;
    o->w->branches[ref->id].fork = ref->fork;
    world_trace(o->w, "branch %u begins at %s of %u", ref->id, pfs_lsn_print(ref->fork).s,
                ref->parent);
    pfs_volume_catalog_put(o->machine.volume, c);
}

static int make_name(struct owner *o, const char *name)
{
    const struct pfs_point point = {.branch = owner_any_branch(o), .lsn = PFS_LSN_MAX};
    const struct pfs_catalog *c = pfs_volume_catalog(o->machine.volume);
    const bool full = c->next_id >= BRANCHES_MAX;
    int err;

    pfs_volume_catalog_put(o->machine.volume, c);
    if (*name == 's')
        return pfs_snapshot_create(o->machine.volume, name, &point, 0);
    err = full ? PFS_ENOSPC : pfs_branch_create(o->machine.volume, name, &point, NULL);
    if (!err)
        note_branch(o, name);
    return err;
}

static int remove_name(struct owner *o, const char *name)
{
    const struct pfs_catalog *c = pfs_volume_catalog(o->machine.volume);
    const struct pfs_branch_ref *ref = pfs_catalog_find_branch(c, name);
    const struct pfs_snapshot_ref *snapshot = pfs_catalog_find_snapshot(c, name);
    const uint32_t id = ref ? ref->id : 0;
    const pfs_lsn lsn = ref ? ref->fork : snapshot ? snapshot->lsn : 0;
    int err;

    pfs_volume_catalog_put(o->machine.volume, c);
    err = *name == 's' ? pfs_snapshot_delete(o->machine.volume, name)
                       : pfs_branch_delete(o->machine.volume, name);
    if (!err && id) {
        world_trace(o->w, "branch %u is deleted", id);
        o->w->branches[id].deleted = true;
        o->w->result->deleted++;
    }
    if (!err)
        readers_lose(o->w, lsn);
    return err;
}

void owner_delete(struct world *w, uint32_t branch)
{
    struct owner *o = owner_at_work(w);
    const struct pfs_branch_ref *ref;
    const struct pfs_catalog *c;
    char name[PFS_REF_NAME_MAX + 1] = "";

    if (!o)
        return;
    c = pfs_volume_catalog(o->machine.volume);
    ref = pfs_catalog_branch(c, branch);
    if (ref)
        snprintf(name, sizeof(name), "%s", ref->name);
    pfs_volume_catalog_put(o->machine.volume, c);
    o->busy = true;
    if (*name == 'b')
        (void)!remove_name(o, name);
    o->busy = false;
}

static int change_names(struct owner *o)
{
    struct world *w = o->w;
    char name[8];

    snprintf(name, sizeof(name), "%c%u", rng_one_in(&w->rng, 3) ? 's' : 'b',
             (unsigned)rng_below(&w->rng, 4));
    return rng_one_in(&w->rng, 2) ? make_name(o, name) : remove_name(o, name);
}

static int act(struct owner *o)
{
    struct pfs_remote_branches *remote_branches = pfs_remote_branches(o->machine.remote);
    struct world *w = o->w;

    switch (rng_below(&w->rng, 8)) {
    case 0:
        return remote_branches->collect(remote_branches, !copies_are_read(w), NULL);
    case 1:
    case 2:
        pfs_kept_states_expire(o->kept);
        return pfs_volume_gc(o->machine.volume, false, NULL, NULL);
    case 3:
    case 4:
        return change_names(o);
    default:
        return publish(o);
    }
}

void owner_step(struct owner *o)
{
    struct world *w = o->w;
    int err;

    if (rng_one_in(&w->rng, 10)) /* a request is lost, or its answer, or it arrives late */
        faultstore_at(o->machine.store, 1 + (unsigned)rng_below(&w->rng, 6), NULL,
                      (enum faultstore_fault)rng_below(&w->rng, FAULTSTORE_FAULTS));
    o->busy = true;
    err = act(o);
    o->busy = false;
    w->result->fenced += err == PFS_EFENCED;
    if (err == PFS_EFENCED || !is_leader(o) || rng_one_in(&w->rng, 40)) {
        w->result->crashes += err != PFS_EFENCED;
        owner_crash(o);
    }
}
