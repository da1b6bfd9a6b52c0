#include "fs/volume/lost_data.h"

#include <string.h>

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

/* A branch that was never opened shows a state of an ancestor. *lost stays as it is if the store is
 * closed, unless `opens` is set. */
static int examine(struct pfs_volume *vol, const struct pfs_catalog *c,
                   const struct pfs_branch_ref *ref, bool opens, bool *lost)
{
    pfs_lsn lsn = ref->made || !ref->parent ? PFS_LSN_MAX : ref->fork;
    const uint32_t id = pfs_catalog_origin(c, ref->id, &lsn);
    struct pfs_mirrored unused = {0};
    struct pfs_store *store;
    int err = pfs_mirror_look(vol, id, opens ? &unused : NULL, &store);

    if (!store)
        return pfs_volume_unless_deleted(vol, id, err);
    err = pfs_tree_has_lost_pages(store, lsn, lost);
    pfs_mirror_look_end(vol, store);
    return err;
}

/* *out is NULL if no branch has lost pages. */
static int search(struct pfs_volume *vol, const struct pfs_catalog *c, enum opening opens,
                  const struct pfs_branch_ref **out)
{
    const struct pfs_branch_ref *last = pfs_catalog_branch(c, vol->lost_branch);
    bool lost = last && *last->name;
    int err = lost ? examine(vol, c, last, opens == OPEN_ALL, &lost) : 0;

    *out = last;
    for (unsigned i = 0; i < c->n_branches && !lost && !err; i++) {
        *out = &c->branches[i];
        if (*(*out)->name)
            err = examine(vol, c, *out, opens != OPEN_NONE, &lost);
    }
    if (!lost)
        *out = NULL;
    return err;
}

static void report(struct pfs_volume *vol, const struct pfs_branch_ref *ref)
{
    vol->lost_branch = ref ? ref->id : 0;
    if (ref)
        pfs_problem_set(vol->io->problems, PFS_PROBLEM_DAMAGE, &lost_pages, 0,
                        "files of branch %s have lost pages, which a backup may still have (see "
                        "DAMAGE in pagefs(7))",
                        ref->name);
    else
        pfs_problem_clear(vol->io->problems, PFS_PROBLEM_DAMAGE, &lost_pages);
}

static int find_lost(struct pfs_volume *vol, enum opening opens, char name[PFS_REF_NAME_MAX + 1])
{
    const struct pfs_catalog *c = pfs_volume_catalog(vol);
    const struct pfs_branch_ref *ref;
    const int err = search(vol, c, opens, &ref);

    if (!err) {
        report(vol, ref);
        strcpy(name, ref ? ref->name : "");
    }
    pfs_volume_catalog_put(vol, c);
    return err;
}

int pfs_volume_find_lost(struct pfs_volume *vol, char name[PFS_REF_NAME_MAX + 1])
{
    return find_lost(vol, OPEN_ALL, name);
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
    char name[PFS_REF_NAME_MAX + 1];
    int err;

    if (!is_known && !any_open_has_lost(vol))
        return PFS_NEVER;
    if (began_ns < vol->lost_due_ns)
        return vol->lost_due_ns;
    err = find_lost(vol, is_known ? OPEN_UNLESS_KNOWN_LOST : OPEN_NONE, name);
    if (err)
        pfs_log_debug("volume", "can't look for lost pages: %s", pfs_err_message());
    vol->lost_due_ns = began_ns + PAUSE_FACTOR * (pfs_mono_ns() - began_ns);
    return err ? vol->lost_due_ns : PFS_NEVER;
}
