#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "fs/postgres/pgfiles.h"
#include "fs/store/store_impl.h"
#include "tests/sim/crash_impl.h"

/* Is an earlier state than s what the journal may hold? A record that found no space may have left
 * the end of its segment filled; if a power cut takes what was then written over that, the head is
 * behind LSNs which were not kept. So it is when recovery itself was interrupted: each attempt has
 * begun a life with an empty record. Both can happen together. */
static bool may_be_lost(const struct crash *c, const struct pfs_store *store,
                        const struct mstate *s, pfs_lsn head)
{
    const uint64_t empty_bytes = (uint64_t)c->openings * PFS_RECORD_HEADER;

    return (c->faulty && pfs_segment_offset(&store->segment_id, head) <= empty_bytes) ||
           s->from > head - empty_bytes;
}

int crash_find_state(struct crash *c, struct pfs_store *store, struct verify *v,
                     struct mstate **found)
{
    pfs_lsn head = pfs_store_head(store);
    size_t first = c->n_states, i;
    struct mstate *next;
    struct verify seen;
    int err;

    *found = NULL;
    memset(v, 0, sizeof(*v));
    while (first > 0 && c->states[first - 1]->from > head)
        first--;
    if (first == 0) {
        snprintf(v->why, sizeof(v->why), "it is before everything");
        return 0;
    }
    i = first;
    do {
        i--;
        err = verify_store(store, head, c->states[i], i == first - 1 ? v : &seen);
        if (err)
            return err;
        if (!(i == first - 1 ? v : &seen)->why[0]) {
            *found = c->states[i];
            if (i < first - 1)
                *v = seen;
            return 0;
        }
    } while (may_be_lost(c, store, c->states[i], head) && i > c->required);
    /* Inside an operation of several records, or the interrupted one. */
    next = first < c->n_states ? c->states[first] : c->perhaps;
    if (head <= c->states[first - 1]->until || !next)
        return 0;
    err = verify_store(store, head, next, &seen);
    if (!err && !seen.why[0]) {
        *found = next;
        *v = seen;
    } else if (!err) {
        size_t len = strlen(v->why);

        snprintf(v->why + len, sizeof(v->why) - len, "; and as interrupted: %.300s", seen.why);
    }
    return err;
}

/* The state that the recovered head belongs to. */
static struct mstate *find_state(struct crash *c, struct verify *v)
{
    struct mstate *found;
    int err = crash_find_state(c, c->store, v, &found);

    if (err)
        crash_fail(c, "recovered: cannot be read: %s: %s", pfs_err_name(err), pfs_err_message());
    if (!found)
        crash_fail(c, "recovered: head %s: %s", pfs_lsn_print(pfs_store_head(c->store)).s, v->why);
    return found;
}

/* From now on it is the last one: without open files, with the times that were journaled. */
static void adopt(struct crash *c, struct mstate *found, const struct verify *v)
{
    struct mstate *s = mtree_copy(found);

    s->number = found->number;
    mtree_drop_orphans(s);
    for (int i = 0; i < MODEL_NODES; i++)
        if (s->nodes[i]) {
            struct mnode *n = mtree_edit(s, i);

            n->ino = v->ino[i];
            n->mtime_ns = v->mtime[i];
        }
    s->until = pfs_store_head(c->store);
    if (s->from > s->until || found == c->perhaps)
        s->from = s->until;
    while (c->n_states > s->number)
        mtree_put(c->states[--c->n_states]);
    crash_push(c, s);
    if (c->perhaps)
        mtree_put(c->perhaps);
    c->perhaps = NULL;
    c->required = s->number;
    c->max_ino = 0;
    for (size_t i = 0; i < c->n_states; i++)
        for (int k = 0; k < MODEL_NODES; k++)
            if (c->states[i]->nodes[k] && c->states[i]->nodes[k]->ino > c->max_ino)
                c->max_ino = c->states[i]->nodes[k]->ino;
}

static void damage(void *ctx, const char *file, uint64_t offset, const char *text)
{
    struct crash *c = ctx;

    crash_fail(c, "verify: %s: offset %" PRIu64 ": %s", file, offset, text);
}

static void fault(void *ctx, const char *text)
{
    crash_fail(ctx, "check: %s", text);
}

/* What a reader sees who may not write is the same, and the disk stays as it is. */
static void verify_read_only(struct crash *c)
{
    struct verify v;
    int err;

    c->config.role = PFS_STORE_READER;
    err = pfs_store_open(&c->config, &c->store);
    c->config.role = PFS_STORE_WRITER;
    if (err)
        crash_fail(c, "cannot be opened to read: %s: %s", pfs_err_name(err), pfs_err_message());
    (void)find_state(c, &v);
    if (pfs_store_close(c->store))
        crash_fail(c, "closing after reading: %s", pfs_err_message());
    c->store = NULL;
}

/* Open the store. False: something of the disk failed, or the power went. */
static bool try_open(struct crash *c, bool may_fail)
{
    int err = pfs_store_open(&c->config, &c->store);

    if (!err)
        return true;
    c->store = NULL;
    crash_trace(c, "opening fails: %s", pfs_err_message());
    if (!may_fail || (err != PFS_EIO && err != PFS_ENOSPC))
        crash_fail(c, "cannot be opened: %s: %s", pfs_err_name(err), pfs_err_message());
    return false;
}

/* Opening, too, may be interrupted, or find the disk failing, and is then done again. */
static void open_store(struct crash *c, bool *all)
{
    struct rng *rng = &c->rng;

    c->openings = 1;
    while (rng_one_in(rng, 3)) {
        bool faults = rng_one_in(rng, 2);

        simdisk_cut_at(c->io, faults ? 0 : 1 + (unsigned)rng_below(rng, 60));
        for (int fault = 0; faults && fault < SIMDISK_FAULTS; fault++)
            simdisk_fail(c->io, (enum simdisk_fault)fault, 10 + (unsigned)rng_below(rng, 40));
        if (try_open(c, true) && !simdisk_is_off(c->io))
            break;
        if (c->store) {
            pfs_store_abandon(c->store);
            c->store = NULL;
        }
        c->openings++;
        simdisk_heal(c->io);
        if (simdisk_is_off(c->io) && rng_one_in(rng, 2)) {
            crash_trace(c, "the power goes while opening");
            simdisk_power_on(c->io, SIMDISK_POWER);
            *all = false;
        } else if (simdisk_is_off(c->io)) {
            simdisk_power_on(c->io, SIMDISK_KILL);
        } else {
            *all = false; /* a failed sync may have dropped something */
        }
    }
    simdisk_cut_at(c->io, 0);
    simdisk_heal(c->io);
    if (!c->store)
        (void)try_open(c, false);
}

void crash_open_tree(struct crash *c)
{
    struct pfs_tree_config config = {.observer = &pfs_pg_observer,
                                     .store = c->store,
                                     .branch_id = c->config.branch_id,
                                     .name_seed = c->name_seed};
    int err;

    memset(&c->run, 0, sizeof(c->run));
    for (int i = 0; i < OP_HANDLES; i++)
        c->run.open_node[i] = -1;
    c->run.store = c->store;
    err = pfs_tree_open(&config, &c->run.tree);
    if (err)
        crash_fail(c, "the tree cannot be opened: %s: %s", pfs_err_name(err), pfs_err_message());
}

void crash_adopt(struct crash *c, bool all)
{
    struct verify v;
    struct mstate *found = find_state(c, &v);

    crash_trace(c, "recovered head %s: state %" PRIu64 " of %" PRIu64 ", required %" PRIu64,
                pfs_lsn_print(pfs_store_head(c->store)).s, found->number, crash_now(c)->number,
                c->required);
    if (found->number < c->required)
        crash_fail(c, "recovered: state %" PRIu64 ", but %" PRIu64 " had been synced",
                   found->number, c->required);
    if (all && found->number < crash_now(c)->number)
        crash_fail(c, "recovered: state %" PRIu64 ", but nothing after %" PRIu64 " may be missing",
                   found->number, crash_now(c)->number);
    adopt(c, found, &v);
}

void crash_recover(struct crash *c, enum simdisk_cut cut, bool all)
{
    const struct pfs_tree_check_cb cb = {.fault = fault, .ctx = c};
    struct pfs_tree_check_stats stats;

    simdisk_power_on(c->io, cut);
    for (int i = 0; i < c->options->damages; i++)
        crash_damage(c);
    if (c->options->damages)
        crash_damage_remember(c);
    if (rng_one_in(&c->rng, 8))
        verify_read_only(c);
    open_store(c, &all);
    crash_adopt(c, all);
    crash_tell_retain(c);
    if (rng_one_in(&c->rng, 6) && pfs_store_verify(c->store, damage, c))
        crash_fail(c, "verify: %s", pfs_err_message());
    crash_open_tree(c);
    if (rng_one_in(&c->rng, 6) && pfs_tree_check(c->store, c->name_seed, &cb, &stats))
        crash_fail(c, "check: %s", pfs_err_message());
    if (rng_one_in(&c->rng, 2))
        crash_check_tree(c);
    if (rng_one_in(&c->rng, 3))
        crash_check_history(c);
}
