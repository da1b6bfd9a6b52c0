#include "fs/volume/lost_data.h"

#include <string.h>

#include "base/checksum.h"
#include "base/clock.h"
#include "base/log.h"
#include "base/problems.h"
#include "fs/store/store_lost.h"
#include "fs/tree/lost_pages.h"
#include "fs/volume/volume_impl.h"

#define PAUSE_FACTOR 100 /* the background task spends a hundredth of its time on this */

/* Identifies the problem. A pageserver keeps it while the volume is closed. */
static const char lost_pages;

/* Which closed branches a search opens. */
enum opening { OPEN_NONE, OPEN_UNLESS_KNOWN_LOST, OPEN_ALL };

/* What a branch or a snapshot shows. */
struct named_state {
    const char *name; /* "": a deleted branch, or none */
    bool is_snapshot;
    uint32_t branch;
    pfs_lsn lsn;
};

/* The branches come first, and then the snapshots. */
static struct named_state state_at(const struct pfs_catalog *c, unsigned i)
{
    const struct pfs_branch_ref *ref;

    if (i >= c->n_branches) {
        const struct pfs_snapshot_ref *snapshot = &c->snapshots[i - c->n_branches];

        return (struct named_state){snapshot->name, true, snapshot->branch, snapshot->lsn};
    }
    ref = &c->branches[i];
    /* A branch that was never opened shows a state of an ancestor. */
    return (struct named_state){ref->name, false, ref->id,
                                ref->made || !ref->parent ? PFS_LSN_MAX : ref->fork};
}

static uint64_t hash_of(const struct named_state *state)
{
    const uint64_t key[] = {state->branch, state->lsn};

    return pfs_checksum(key, sizeof(key));
}

/* *lost stays as it is if the store is closed, unless `opens` is set. */
static int examine(struct pfs_volume *vol, const struct pfs_catalog *c,
                   const struct named_state *state, bool opens, bool *lost)
{
    pfs_lsn lsn = state->lsn;
    const uint32_t id = pfs_catalog_origin(c, state->branch, &lsn);
    struct pfs_mirrored unused = {0};
    const struct pfs_archive_record *record =
        pfs_branch_archive_record(vol, pfs_catalog_branch(c, id));
    struct pfs_store *store;
    int err;

    if (record && !record->has_lost) {
        *lost = false;
        return 0;
    }
    err = pfs_mirror_borrow(vol, id, opens ? &unused : NULL, &store);
    if (!store)
        return pfs_volume_unless_deleted(vol, id, err);
    err = pfs_tree_has_lost_pages(store, lsn, lost);
    pfs_mirror_borrow_end(vol, store);
    return err;
}

/* Find the state in which lost pages were last seen, if it still has a name. */
static bool find_known(struct pfs_volume *vol, const struct pfs_catalog *c, struct named_state *out)
{
    for (unsigned i = 0; i < c->n_branches + c->n_snapshots; i++) {
        *out = state_at(c, i);
        if (*out->name && hash_of(out) == vol->lost_state)
            return true;
    }
    return false;
}

/* *out has no name if no state has lost pages. */
static int search(struct pfs_volume *vol, const struct pfs_catalog *c, enum opening opens,
                  struct named_state *out)
{
    bool lost = opens != OPEN_ALL && find_known(vol, c, out);
    int err = lost ? examine(vol, c, out, false, &lost) : 0;

    for (unsigned i = 0; i < c->n_branches + c->n_snapshots && !lost && !err; i++) {
        *out = state_at(c, i);
        if (*out->name)
            err = examine(vol, c, out, opens != OPEN_NONE, &lost);
    }
    if (!lost)
        *out = (struct named_state){.name = ""};
    return err;
}

static void report(struct pfs_volume *vol, const struct named_state *state)
{
    vol->lost_state = hash_of(state);
    if (*state->name)
        pfs_problem_set(vol->io->problems, PFS_PROBLEM_DAMAGE, &lost_pages, 0,
                        "files of %s %s have lost pages, which a backup may still have (see "
                        "DAMAGE in pagefs(7))",
                        state->is_snapshot ? "snapshot" : "branch", state->name);
    else
        pfs_problem_clear(vol->io->problems, PFS_PROBLEM_DAMAGE, &lost_pages);
}

static int find_lost(struct pfs_volume *vol, enum opening opens, struct pfs_lost_in *out)
{
    const struct pfs_catalog *c = pfs_volume_catalog(vol);
    struct named_state state;
    const int err = search(vol, c, opens, &state);

    *out = (struct pfs_lost_in){0};
    if (!err) {
        report(vol, &state);
        strcpy(state.is_snapshot ? out->snapshot : out->branch, state.name);
    }
    pfs_volume_catalog_put(vol, c);
    return err;
}

int pfs_volume_find_lost(struct pfs_volume *vol, struct pfs_lost_in *out)
{
    return find_lost(vol, OPEN_ALL, out);
}

static bool any_open_has_lost(struct pfs_volume *vol)
{
    struct pfs_branch_entry *e = NULL;
    bool any = false;

    pthread_mutex_lock(&vol->mu);
    while (!any && (e = pfs_entry_next(vol, e)) != NULL)
        any = !pfs_entry_is_view(e) && pfs_entry_find_open(vol, e->id) &&
              pfs_store_has_lost(e->store);
    pthread_mutex_unlock(&vol->mu);
    return any;
}

/* Closed branches are opened only to make sure that the problem is over. */
uint64_t pfs_volume_watch_lost(struct pfs_volume *vol)
{
    const bool is_known = pfs_problem_exists(vol->io->problems, PFS_PROBLEM_DAMAGE, &lost_pages);
    const uint64_t began_ns = pfs_mono_ns();
    struct pfs_lost_in unused;
    int err;

    if (!is_known && !any_open_has_lost(vol))
        return PFS_NEVER;
    if (began_ns < vol->lost_due_ns)
        return vol->lost_due_ns;
    err = find_lost(vol, is_known ? OPEN_UNLESS_KNOWN_LOST : OPEN_NONE, &unused);
    if (err)
        pfs_log_debug("volume", "can't look for lost pages: %s", pfs_err_message());
    vol->lost_due_ns = began_ns + PAUSE_FACTOR * (pfs_mono_ns() - began_ns);
    return err ? vol->lost_due_ns : PFS_NEVER;
}
