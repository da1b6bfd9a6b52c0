#include "fs/volume/branch/branch_change.h"

#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/array.h"
#include "base/blocking.h"
#include "base/cancel.h"
#include "base/clock.h"
#include "base/epoch.h"
#include "base/failpoint.h"
#include "base/log.h"

/* How long a change waits before it fails. Whether it may go on is checked afterwards. */
#define RELEASE_NS (2 * PFS_NS_PER_S)  /* for the RELEASE of a file that was just closed */
#define REVOKE_NS  (2 * PFS_NS_PER_S)  /* for calls of other machines that are under way */
#define LEAVE_NS   (3 * PFS_NS_PER_S)  /* for a writer that is just letting go */
#define QUORUM_NS  (20 * PFS_NS_PER_S) /* for the safekeepers */

#define RELEASE_POLL_NS (5 * 1000 * 1000)
#define LEAVE_POLL_NS   (PFS_NS_PER_S / 10)

void pfs_branch_change_begin(struct pfs_volume *vol, struct pfs_branch_change *change)
{
    *change = (struct pfs_branch_change){0};
    /* The previous change may be waiting for this request to end. */
    pfs_epoch_pause();
    pfs_mutex_lock(&vol->change_mu);
}

/* --- closing trees ---------------------------------------------------------------------------- */

/* Call cb for each entry that shows the branch, until a call fails. The caller holds mu; cb may
 * release it meanwhile. */
typedef int entry_cb(struct pfs_volume *vol, struct pfs_branch_entry *entry);

static int each_of(struct pfs_volume *vol, uint32_t branch, entry_cb *cb)
{
    struct pfs_branch_entry *entry = NULL;
    int err = 0;

    while (!err && (entry = pfs_entry_next(vol, entry)) != NULL) {
        if (entry->branch != branch)
            continue;
        entry->waiting++; /* keeps the entry in the table */
        err = cb(vol, entry);
        entry->waiting--;
    }
    return err;
}

static int check_unused(struct pfs_volume *vol, struct pfs_branch_entry *entry)
{
    unsigned long long n;

    pfs_entry_settle_tree(vol, entry);
    n = entry->tree_state == PFS_ENTRY_OPEN ? pfs_tree_handles(entry->tree) : 0;
    if (n == 0)
        return 0;
    if (pfs_entry_is_view(entry))
        return pfs_fail(PFS_EBUSY, "%llu files are open in its state at %s", n,
                        pfs_lsn_print(entry->lsn).s);
    return pfs_fail(PFS_EBUSY,
                    "%llu of its files are open; `pagefs pg list` shows whether a server uses them",
                    n);
}

static int hide(struct pfs_volume *vol, struct pfs_branch_entry *entry)
{
    if (entry->tree_state == PFS_ENTRY_OPEN && entry->shown)
        pfs_entry_hide_tree(vol, entry);
    return 0;
}

static int close_tree(struct pfs_volume *vol, struct pfs_branch_entry *entry)
{
    pfs_entry_settle_tree(vol, entry);
    if (entry->tree_state == PFS_ENTRY_OPEN)
        pfs_entry_close_tree(vol, entry);
    return 0;
}

/* Before a tree is closed, tell whoever shows it to the kernel. The caller holds mu, which is
 * released meanwhile. */
static void tell_leaving(struct pfs_volume *vol, struct pfs_branch_entry *entry)
{
    const struct pfs_volume_hooks hooks = vol->hooks;

    if (!hooks.leaving || entry->tree_state != PFS_ENTRY_OPEN)
        return;
    entry->tree_state = PFS_ENTRY_BUSY;
    pthread_mutex_unlock(&vol->mu);
    hooks.leaving(hooks.ctx, entry->id, entry->tree);
    pthread_mutex_lock(&vol->mu);
    entry->tree_state = PFS_ENTRY_OPEN;
    pthread_cond_broadcast(&vol->settled);
}

/* Check for users before anybody has to wait. The caller holds mu. */
static int check(struct pfs_volume *vol, uint32_t id, bool goes)
{
    const struct pfs_branch_entry *entry = pfs_entry_find_or_add(vol, id);

    if (!entry)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    if (entry->in_doubt)
        return pfs_entry_in_doubt(entry);
    if (goes && entry->mounted_on)
        return pfs_fail(PFS_EBUSY, "it is mounted on %s", entry->mounted_on);
    return each_of(vol, id, check_unused);
}

/* Make new users of the branches wait. Returns the epoch whose requests don't have to. The caller
 * holds mu. */
static uint64_t shut(struct pfs_volume *vol, struct pfs_branch_change *change)
{
    uint64_t epoch;

    for (unsigned i = 0; i < change->n_taken; i++) {
        pfs_entry_find(vol, change->taken[i].id)->shut = true;
        (void)each_of(vol, change->taken[i].id, hide);
    }
    epoch = pfs_epoch_close();
    for (unsigned i = 0; i < change->n_taken; i++)
        pfs_entry_find(vol, change->taken[i].id)->shut_epoch = epoch;
    change->shut = true;
    return epoch;
}

/* Let calls of other machines end that were under way when the branch was shut. The caller holds
 * mu, which is released meanwhile. */
static void await_calls(struct pfs_volume *vol, const struct pfs_branch_entry *entry)
{
    const uint64_t until = pfs_mono_ns() + REVOKE_NS;

    while (vol->revoke && entry->users > 0 && pfs_mono_ns() < until)
        (void)pfs_cond_wait_until(&vol->settled, &vol->mu, pfs_mono_ns() + RELEASE_POLL_NS);
}

/* Close the trees of a shut branch, which no request uses any more. The caller holds mu, which is
 * released meanwhile. */
static int close_trees(struct pfs_volume *vol, uint32_t id)
{
    struct pfs_branch_entry *entry = pfs_entry_find(vol, id);
    int err;

    await_calls(vol, entry);
    err = each_of(vol, id, check_unused);
    if (!err && entry->users > 0)
        err = pfs_fail(PFS_EBUSY, "somebody is using it");
    if (err)
        return err;
    tell_leaving(vol, entry);
    return each_of(vol, id, close_tree);
}

int pfs_branch_change_take(struct pfs_branch_change *change, uint32_t id, const char *name)
{
    int err = pfs_array_grow(&change->taken, change->n_taken, 1, sizeof(*change->taken));

    if (!err)
        change->taken[change->n_taken++] = (struct pfs_taken_branch){.id = id, .name = name};
    return err;
}

/* Check that none of the branches is used. close() returns before the kernel has told us of it, so
 * a file that is open gets a moment. The caller holds mu, which is released meanwhile. */
static int check_all(struct pfs_volume *vol, const struct pfs_branch_change *change, bool goes,
                     unsigned *i)
{
    const struct timespec pause = {.tv_nsec = RELEASE_POLL_NS};
    const uint64_t until = pfs_mono_ns() + RELEASE_NS;
    int err;

    for (;;) {
        err = 0;
        for (*i = 0; *i < change->n_taken && !err; ++*i)
            err = check(vol, change->taken[*i].id, goes);
        if (err != PFS_EBUSY || pfs_mono_ns() >= until)
            return err;
        pthread_mutex_unlock(&vol->mu);
        pfs_blocking();
        nanosleep(&pause, NULL);
        pthread_mutex_lock(&vol->mu);
    }
}

/* --- keeping writers on other machines out ---------------------------------------------------- */

/* Become the leader of a shut branch, unless it has a writer. One whose journal hasn't begun needs
 * no leader: only the owner begins it, and not while it is shut. */
static int hold(struct pfs_volume *vol, struct pfs_taken_branch *taken)
{
    const struct pfs_catalog *c = pfs_volume_catalog(vol);
    const struct pfs_branch_ref *ref = pfs_catalog_branch(c, taken->id);
    const bool begun = ref && ref->replicated;
    const uint64_t began_ns = pfs_mono_ns();
    struct pfs_replication *all = vol->config.replication;
    struct pfs_segment_id id = {.branch = taken->id};
    pfs_lsn end;
    int err;

    pfs_volume_catalog_put(vol, c);
    if (!begun)
        return 0;
    memcpy(id.uuid, pfs_volume_dir_info(vol->config.volume_dir)->uuid, sizeof(id.uuid));
    pfs_blocking();
    pfs_cancel_at(began_ns + QUORUM_NS);
    do {
        err = all->ops->hold(all, &id, PFS_ACQUIRE_IF_FREE, &end);
    } while (err == PFS_EBUSY && pfs_mono_ns() < began_ns + LEAVE_NS &&
             (err = pfs_cancel_sleep(LEAVE_POLL_NS)) == 0);
    pfs_cancel_at(0);
    taken->held = !err;
    if (err == PFS_ECANCELED && pfs_mono_ns() >= began_ns + QUORUM_NS)
        return pfs_fail(PFS_EAGAIN, "no majority of its safekeepers has confirmed that it has no "
                                    "writer; `pagefs safekeeper list` shows which are missing");
    return err;
}

static void let_go(struct pfs_volume *vol, const struct pfs_branch_change *change)
{
    for (unsigned i = 0; i < change->n_taken; i++)
        if (change->taken[i].held)
            vol->config.replication->ops->let_go(vol->config.replication, change->taken[i].id);
}

int pfs_branch_change_shut(struct pfs_volume *vol, struct pfs_branch_change *change, bool goes)
{
    uint64_t epoch = 0;
    unsigned i;
    int err;

    pthread_mutex_lock(&vol->mu);
    err = check_all(vol, change, goes, &i);
    if (!err) {
        epoch = shut(vol, change);
        pthread_mutex_unlock(&vol->mu);
        pfs_epoch_wait(epoch);
        pthread_mutex_lock(&vol->mu);
        for (i = 0; i < change->n_taken && !err; i++)
            err = close_trees(vol, change->taken[i].id);
    }
    pthread_mutex_unlock(&vol->mu);
    /* Only now: whoever takes a held branch over asks for it once more, and has to wait. */
    if (!err && vol->config.role == PFS_AS_OWNER)
        for (i = 0; i < change->n_taken && !err; i++)
            err = hold(vol, &change->taken[i]);
    if (err == PFS_EAGAIN)
        return pfs_context(err, "branch '%s' may be in use, so nothing was changed",
                           change->taken[i - 1].name);
    return err == PFS_EBUSY ? pfs_context(err, "branch '%s' is in use", change->taken[i - 1].name)
                            : err;
}

/* --- deleting branches ------------------------------------------------------------------------ */

/* Whether anybody but its children refers to a branch: by a pin, or in a call that has not yet
 * taken its pin or has just dropped it. */
static bool is_held(struct pfs_volume *vol, uint32_t id)
{
    const struct pfs_branch_entry *entry;
    unsigned children = 0;
    bool held;

    pthread_mutex_lock(&vol->mu);
    entry = pfs_entry_find(vol, id);
    for (const struct pfs_branch_entry *e = NULL; (e = pfs_entry_next(vol, e)) != NULL;)
        children += e->state == PFS_ENTRY_OPEN && e->parent == entry;
    held = entry->refs - entry->borrows > children;
    pthread_mutex_unlock(&vol->mu);
    return held;
}

void pfs_branch_change_revoke(struct pfs_volume *vol, const struct pfs_branch_change *change)
{
    const struct timespec pause = {.tv_nsec = RELEASE_POLL_NS};
    const uint64_t until = pfs_mono_ns() + REVOKE_NS;

    for (unsigned i = 0; vol->revoke && i < change->n_taken; i++)
        for (;;) {
            vol->revoke(vol->revoke_ctx, change->taken[i].id);
            if (!is_held(vol, change->taken[i].id) || pfs_mono_ns() >= until)
                break;
            pfs_blocking();
            nanosleep(&pause, NULL);
        }
}

int pfs_branch_change_mark_deleted(struct pfs_volume *vol, struct pfs_branch_change *change,
                                   uint32_t id)
{
    int err = pfs_array_grow(&change->deleting, change->n_deleting, 1, sizeof(*change->deleting));

    if (!err)
        err = pfs_entry_mark_deleted(vol, id);
    if (!err)
        change->deleting[change->n_deleting++] = id;
    return err;
}

int pfs_branch_change_commit(struct pfs_volume *vol, struct pfs_branch_change *change,
                             struct pfs_catalog *draft, int err)
{
    if (err)
        return pfs_volume_abort(vol, draft, err);
    err = pfs_volume_commit(vol, draft);
    change->in_doubt = err && vol->broken;
    return err;
}

static void remove_branch(struct pfs_volume *vol, uint32_t id)
{
    pfs_entry_free_deleted(vol, id);
    if (PFS_FAILPOINT("branch-removal") || pfs_volume_remove_dir(vol, id))
        pfs_log_warn(
            "volume",
            "branches/%u can't be removed now, but will be when the volume is next opened: %s", id,
            pfs_err_message());
}

/* Make the branches that still exist available again. */
static void open_up(struct pfs_volume *vol, const struct pfs_branch_change *change)
{
    struct pfs_branch_entry *entry;

    pthread_mutex_lock(&vol->mu);
    for (unsigned i = 0; i < change->n_deleting; i++)
        if ((entry = pfs_entry_find(vol, change->deleting[i])) != NULL) {
            entry->deleting = change->in_doubt;
            entry->in_doubt = change->in_doubt;
        }
    for (unsigned i = 0; i < change->n_taken && change->shut; i++)
        if ((entry = pfs_entry_find(vol, change->taken[i].id)) != NULL) {
            entry->shut = change->in_doubt;
            entry->in_doubt = change->in_doubt;
        }
    pfs_task_nudge(&vol->maintenance); /* it has passed over these branches */
    pthread_cond_broadcast(&vol->settled);
    pthread_mutex_unlock(&vol->mu);
}

int pfs_branch_change_end(struct pfs_volume *vol, struct pfs_branch_change *change, int err)
{
    let_go(vol, change);
    for (unsigned i = 0; i < change->n_deleting && !err; i++)
        remove_branch(vol, change->deleting[i]);
    for (unsigned i = 0; i < change->n_deleting && !err; i++)
        pfs_volume_tell_deleted(vol, change->deleting[i]);
    open_up(vol, change);
    free(change->deleting);
    free(change->taken);
    pthread_mutex_unlock(&vol->change_mu);
    pfs_epoch_resume();
    return err;
}
