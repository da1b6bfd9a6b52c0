/* Opens the trees of branches and views, makes them visible to requests, and closes them. */
#include <assert.h>
#include <stdlib.h>

#include "base/blocking.h"
#include "base/clock.h"
#include "base/epoch.h"
#include "fs/tree/observer.h"
#include "fs/tree/recent_pages.h"
#include "fs/volume/volume_impl.h"

#define PAUSE_NS       (PFS_NS_PER_S / 50)
#define FIRST_WRITE_NS PFS_NS_PER_S /* an acquired branch waits at least so long to be written */

int pfs_trees_init(struct pfs_volume *vol)
{
    const uint32_t page_size = pfs_volume_dir_info(vol->config.volume_dir)->page_size;
    int err = pfs_recent_create(PFS_RECENT_BYTES, page_size, &vol->trees.recent);

    return err ? err : pfs_idle_trees_start(vol);
}

void pfs_trees_release(struct pfs_volume *vol)
{
    for (size_t i = 0; i < sizeof(vol->trees.chunks) / sizeof(vol->trees.chunks[0]); i++)
        free(vol->trees.chunks[i]);
    if (vol->trees.recent)
        pfs_recent_destroy(vol->trees.recent);
}

/* --- the table of shown trees ----------------------------------------------------------------- */

static uint32_t chunk_of(uint32_t id)
{
    return (pfs_id_is_view(id) ? id : pfs_branch_slot(id)) / PFS_CHUNK_IDS;
}

/* The kernel may still ask for a deleted branch whose slot another has by now. If both trees are
 * open, the one that was shown last is in the table. */
struct pfs_tree *pfs_branches_shown(const struct pfs_volume *vol, uint32_t id)
{
    const struct pfs_tree_chunk *chunk = atomic_load(&vol->trees.chunks[chunk_of(id)]);
    struct pfs_tree *tree = chunk ? atomic_load(&chunk->trees[id % PFS_CHUNK_IDS]) : NULL;
    const bool may_be_other = vol->has_wide_ids || id >= PFS_WIDE_ID_MIN;

    return tree && may_be_other && pfs_tree_id(tree) != id ? NULL : tree;
}

int pfs_entry_show_tree(struct pfs_volume *vol, struct pfs_branch_entry *entry)
{
    const struct pfs_branch_entry *branch = pfs_entry_find(vol, entry->branch);
    struct pfs_tree_chunk *chunk = vol->trees.chunks[chunk_of(entry->id)];

    assert(entry->tree_state == PFS_ENTRY_OPEN);
    if (pfs_entry_is_lost(vol, entry)) {
        if (entry->shown)
            pfs_entry_hide_tree(vol, entry);
        return pfs_fail(PFS_ESTALE, "another machine has taken the branch over");
    }
    if (pfs_branches_shown(vol, entry->id) || entry->draining_epoch)
        return 0;
    if (branch && branch->shut) { /* only requests that began earlier may still use it */
        entry->hidden_ns = pfs_mono_ns();
        entry->hidden_epoch = branch->shut_epoch;
        return 0;
    }
    if (!chunk) {
        chunk = calloc(1, sizeof(*chunk));
        if (!chunk)
            return pfs_fail(PFS_ENOMEM, "out of memory");
        atomic_store(&vol->trees.chunks[chunk_of(entry->id)], chunk);
    }
    atomic_store(&chunk->trees[entry->id % PFS_CHUNK_IDS], entry->tree);
    entry->shown = true;
    pfs_task_nudge(&vol->trees.closer);
    return 0;
}

void pfs_entry_hide_tree(struct pfs_volume *vol, struct pfs_branch_entry *entry)
{
    struct pfs_tree_chunk *chunk = vol->trees.chunks[chunk_of(entry->id)];

    assert(entry->tree_state == PFS_ENTRY_OPEN && entry->shown);
    if (pfs_branches_shown(vol, entry->id))
        atomic_store(&chunk->trees[entry->id % PFS_CHUNK_IDS], NULL);
    entry->shown = false;
    entry->hidden_ns = pfs_mono_ns();
    entry->hidden_epoch = pfs_epoch_close();
}

/* --- opening and closing ---------------------------------------------------------------------- */

/* Get a read-only store for an entry's tree, with a reference: a view, or a branch as it is now. */
static int open_to_read(struct pfs_volume *vol, struct pfs_branch_entry *entry,
                        struct pfs_store **store)
{
    const int err = pfs_view_open(vol, entry->branch, entry->lsn, &entry->pin);

    *store = err ? NULL : entry->pin->view;
    /* The state was readable when it got its number, but no longer is. */
    return err == PFS_ERANGE ? PFS_ENOENT : err;
}

/* Get the store for an entry's tree, with a reference. A compute gets a view of a branch that it
 * hasn't acquired, unless that is held: a mount writes the branch to which its root has moved. */
static int open_store(struct pfs_volume *vol, struct pfs_branch_entry *entry,
                      struct pfs_store **store)
{
    struct pfs_branch_entry *own;
    int err;

    if (pfs_entry_is_view(entry) || vol->config.role == PFS_AS_COMPUTE_READER)
        return open_to_read(vol, entry, store);
    err = pfs_entry_get(vol, entry->id, &own);
    if (err)
        return err;
    pfs_branch_note_use(vol, entry->id);
    if (!vol->role->served || entry->held)
        err = pfs_entry_lead(vol, own, PFS_ACQUIRE_IF_FREE);
    *store = own->store;
    if (!err && (!vol->role->served || pfs_store_role(*store) == PFS_STORE_WRITER))
        return 0;
    if (!err)
        err = open_to_read(vol, entry, store);
    pfs_entry_put(vol, own);
    return err;
}

static void put_store(struct pfs_volume *vol, struct pfs_branch_entry *entry)
{
    if (entry->pin)
        pfs_view_close(vol, entry->pin);
    else
        pfs_entry_put(vol, entry);
}

static int open_tree(struct pfs_volume *vol, struct pfs_branch_entry *entry, struct pfs_tree **out)
{
    const struct pfs_trees_config *trees = vol->config.trees;
    struct pfs_tree_config config = {
        .branch_id = entry->id,
        .name_seed = pfs_volume_dir_info(vol->config.volume_dir)->name_seed,
        .in_group = trees->in_group,
        .was_open = trees->was_open,
        .observer = trees->observer,
        .scratch = trees->scratch,
        .recent = vol->trees.recent,
        .on_use = &vol->trees.closer,
        .capacity = pfs_limits_capacity,
        .ctx = vol,
    };
    /* First: if the mark is gone by now, the store has the preparation. */
    const struct pfs_branch_ref ref = pfs_volume_copy_ref(vol, entry->id);
    int err = open_store(vol, entry, &config.store);
    const bool reads = !vol->role->writes || entry->pin;

    if (err)
        return err;
    config.atime = reads ? PFS_ATIME_NOATIME : trees->atime;
    config.provisional = entry->pin && !pfs_entry_is_view(entry);
    config.fork = ref.fork;
    pfs_volume_set_cut(
        vol, &(struct pfs_point){.branch = entry->branch, .lsn = entry->lsn, .cut = entry->cut},
        &config);
    err = pfs_tree_open(&config, out);
    if (err)
        put_store(vol, entry);
    else if (!reads)
        (void)pfs_rewound_prepare(vol, entry->id, *out);
    else if (config.provisional && ref.rewound && vol->role->writes)
        pfs_rewound_show(vol, entry->id, *out);
    return err;
}

/* Open the entry's tree. The caller holds mu, which is released meanwhile. */
static int open_entry(struct pfs_volume *vol, struct pfs_branch_entry *entry)
{
    struct pfs_tree *tree;
    int err;

    entry->tree_state = PFS_ENTRY_BUSY;
    pfs_blocking();
    if (vol->trees.n_open >= PFS_OPEN_TREES_HIGH)
        (void)pfs_idle_trees_close_one(vol);
    pthread_mutex_unlock(&vol->mu);
    err = open_tree(vol, entry, &tree);
    pthread_mutex_lock(&vol->mu);
    entry->tree = err ? NULL : tree;
    entry->tree_state = err ? PFS_ENTRY_CLOSED : PFS_ENTRY_OPEN;
    entry->lost_reported = false;
    entry->of_snapshot = pfs_entry_is_view(entry) && pfs_view_is_snapshot(vol, entry);
    vol->trees.n_open += !err;
    if (!err && entry->state == PFS_ENTRY_OPEN)
        entry->read_from = pfs_store_head(entry->store);
    entry->opened_ns = pfs_mono_ns();
    if (vol->trees.n_open > PFS_OPEN_USUAL)
        pfs_task_wake(&vol->trees.closer);
    pfs_task_nudge(&vol->trees.closer);
    pthread_cond_broadcast(&vol->settled);
    return err;
}

/* If a server may be running, the branch stays acquired however long nothing is used: the server's
 * buffers are right only while nobody else writes. */
static bool may_run(const struct pfs_volume *vol, struct pfs_tree *tree)
{
    const struct pfs_tree_observer *observer = vol->config.trees->observer;

    return observer && observer->may_run(tree);
}

static void close_tree(struct pfs_volume *vol, struct pfs_branch_entry *entry, bool is_idle)
{
    assert(entry->tree_state == PFS_ENTRY_OPEN && !entry->shown);
    entry->tree_state = PFS_ENTRY_BUSY;
    /* Closing it writes access times. */
    if (!entry->pin) {
        entry->lets_go = pfs_entry_only_reads(vol, entry) || pfs_entry_is_lost(vol, entry);
        entry->wrote = !entry->lets_go;
    }
    is_idle &= vol->role->served && !entry->pin && !entry->lets_go;
    pthread_mutex_unlock(&vol->mu);
    if (is_idle && !may_run(vol, entry->tree)) {
        pthread_mutex_lock(&vol->mu);
        entry->lets_go = true;
        pthread_mutex_unlock(&vol->mu);
    }
    pfs_tree_close(entry->tree);
    put_store(vol, entry);
    pthread_mutex_lock(&vol->mu);
    entry->tree_state = PFS_ENTRY_CLOSED;
    entry->tree = NULL;
    entry->pin = NULL;
    vol->trees.n_open--;
    pfs_task_nudge(&vol->trees.closer); /* a view may have to be removed */
    pthread_cond_broadcast(&vol->settled);
}

void pfs_entry_close_tree(struct pfs_volume *vol, struct pfs_branch_entry *entry)
{
    close_tree(vol, entry, false);
}

void pfs_entry_close_idle_tree(struct pfs_volume *vol, struct pfs_branch_entry *entry)
{
    close_tree(vol, entry, true);
}

/* Whether the calling thread must wait for the tree. */
static bool is_busy(const struct pfs_branch_entry *entry)
{
    return entry->tree_state == PFS_ENTRY_BUSY ||
           (entry->draining_epoch && !pfs_epoch_is_within(entry->draining_epoch));
}

void pfs_entry_settle_tree(struct pfs_volume *vol, struct pfs_branch_entry *entry)
{
    if (!is_busy(entry))
        return;
    pfs_blocking();
    entry->waiting++;
    while (is_busy(entry))
        pthread_cond_wait(&vol->settled, &vol->mu);
    entry->waiting--;
}

/* --- for requests ----------------------------------------------------------------------------- */

/* Find the entry with this number. A branch's entry is created when somebody first needs it. The
 * caller holds mu. */
static int find(struct pfs_volume *vol, uint32_t id, struct pfs_branch_entry **out)
{
    *out = pfs_entry_find(vol, id);
    if (*out)
        return 0;
    if (!pfs_catalog_branch(&vol->shown->catalog, id))
        return pfs_fail(PFS_ENOENT, "there is no branch or view with number %u", id);
    *out = pfs_entry_add(vol, id, id, PFS_LSN_MAX);
    return *out ? 0 : pfs_fail(PFS_ENOMEM, "out of memory");
}

int pfs_entry_await_tree(struct pfs_volume *vol, struct pfs_branch_entry *entry)
{
    int err;

    entry->waiting++;
    do {
        pfs_entry_settle_tree(vol, entry);
        err = pfs_entry_admit(vol, entry->branch, true);
    } while (!err && is_busy(entry));
    entry->waiting--;
    return err;
}

/* Whether an open tree is to be replaced before a request gets it. A provisional one shows the
 * branch as it was when it was opened; a program that reads one file after another keeps that state
 * until it pauses. A branch that was acquired in vain is released likewise, so that readers don't
 * keep it. No change depends on when this happens (provisional.h). The caller holds mu. */
static bool is_old(const struct pfs_volume *vol, const struct pfs_branch_entry *entry)
{
    const uint64_t now_ns = pfs_mono_ns();
    const bool has_paused = now_ns - entry->hidden_ns >= PAUSE_NS;

    if (entry->tree_state != PFS_ENTRY_OPEN || pfs_entry_is_view(entry) ||
        !pfs_entry_tree_is_free(entry))
        return false;
    if (entry->pin)
        return has_paused;
    return !entry->held && (pfs_entry_is_lost(vol, entry) ||
                            (has_paused && now_ns - entry->opened_ns >= FIRST_WRITE_NS &&
                             pfs_entry_only_reads(vol, entry)));
}

int pfs_branches_tree(struct pfs_volume *vol, uint32_t id, struct pfs_tree **out)
{
    struct pfs_branch_entry *entry;
    int err;

    *out = pfs_branches_shown(vol, id);
    if (*out && !(vol->role->served && pfs_store_is_fenced(pfs_tree_store(*out))))
        return 0;
    pfs_mutex_lock(&vol->mu);
    err = find(vol, id, &entry);
    if (!err)
        err = pfs_entry_await_tree(vol, entry);
    if (!err && is_old(vol, entry)) {
        entry->waiting++; /* keeps the entry in the table */
        pfs_entry_close_tree(vol, entry);
        err = pfs_entry_await_tree(vol, entry);
        entry->waiting--;
    }
    if (!err && entry->tree_state == PFS_ENTRY_CLOSED)
        err = open_entry(vol, entry);
    if (!err)
        err = pfs_entry_show_tree(vol, entry);
    if (!err)
        *out = entry->tree;
    pthread_mutex_unlock(&vol->mu);
    return err;
}

struct pfs_tree *pfs_branches_peek(struct pfs_volume *vol, uint32_t id)
{
    struct pfs_tree *tree = pfs_branches_shown(vol, id);
    struct pfs_branch_entry *entry;

    if (tree)
        return tree;
    pfs_mutex_lock(&vol->mu);
    entry = pfs_entry_find(vol, id);
    if (entry) {
        entry->waiting++;
        if (pfs_entry_admit(vol, entry->branch, true) == 0 && entry->tree_state == PFS_ENTRY_OPEN &&
            !is_busy(entry) && !is_old(vol, entry) && pfs_entry_show_tree(vol, entry) == 0)
            tree = entry->tree;
        entry->waiting--;
    }
    pthread_mutex_unlock(&vol->mu);
    return tree;
}

void pfs_branches_await(struct pfs_volume *vol, uint32_t id)
{
    struct pfs_branch_entry *entry;

    if (pfs_branches_shown(vol, id))
        return;
    pfs_mutex_lock(&vol->mu);
    entry = pfs_entry_find(vol, id);
    if (entry)
        pfs_entry_settle_tree(vol, entry);
    pthread_mutex_unlock(&vol->mu);
}

/* Get a store with the same content, without opening a branch that wasn't opened before. */
static int preview_store(struct pfs_volume *vol, uint32_t id, struct pfs_store **out)
{
    uint32_t branch;
    pfs_lsn lsn;

    if (!pfs_branches_state(vol, id, &branch, &lsn))
        return pfs_fail(PFS_ENOENT, "there is no branch or view with number %u", id);
    return pfs_volume_at(vol, branch, lsn, out);
}

int pfs_branches_root_attr(struct pfs_volume *vol, uint32_t id, struct pfs_attr *attr)
{
    struct pfs_tree *tree = pfs_branches_peek(vol, id);
    struct pfs_store *store;
    int err;

    if (tree)
        return pfs_tree_getattr(tree, PFS_ROOT_INO, attr);
    if (pfs_branch_archived_root(vol, id, attr))
        return 0;
    err = preview_store(vol, id, &store);
    if (err)
        return err;
    err = pfs_tree_root_attr(store, attr);
    pfs_volume_put(vol, store);
    /* A branch that was never written gets its root directory with its tree, if only a provisional
     * one. So does a view of it. */
    if (err == PFS_ENOENT) {
        err = pfs_branches_tree(vol, id, &tree);
        if (!err)
            err = pfs_tree_getattr(tree, PFS_ROOT_INO, attr);
    }
    return err;
}

int pfs_branches_preview(struct pfs_volume *vol, uint32_t id, struct pfs_tree **out,
                         struct pfs_tree **preview)
{
    struct pfs_tree_config config = {.branch_id = id,
                                     .name_seed =
                                         pfs_volume_dir_info(vol->config.volume_dir)->name_seed,
                                     .atime = PFS_ATIME_NOATIME,
                                     .recent = vol->trees.recent,
                                     .provisional = vol->role->served && !pfs_id_is_view(id)};
    int err;

    *preview = NULL;
    *out = pfs_branches_peek(vol, id);
    if (*out)
        return 0;
    err = preview_store(vol, id, &config.store);
    if (err)
        return err;
    err = pfs_tree_open(&config, preview);
    if (err)
        pfs_volume_put(vol, config.store);
    else
        *out = *preview;
    return err;
}

void pfs_branches_close_preview(struct pfs_volume *vol, struct pfs_tree *preview)
{
    struct pfs_store *store;

    if (!preview)
        return;
    store = pfs_tree_store(preview);
    pfs_tree_close(preview);
    pfs_volume_put(vol, store);
}

/* --- for other users -------------------------------------------------------------------------- */

void pfs_branches_hold(struct pfs_volume *vol, uint32_t id, const char *mounted_on)
{
    struct pfs_branch_entry *entry;

    pfs_mutex_lock(&vol->mu);
    if (find(vol, id, &entry) == 0) {
        entry->held = true;
        entry->mounted_on = mounted_on;
        if (mounted_on && pfs_entry_is_view(entry)) /* the earlier process may not have said so */
            entry->name = (struct pfs_view_name){.kind = PFS_VIEW_ROOT};
    }
    pthread_mutex_unlock(&vol->mu);
}

void pfs_branches_let_go(struct pfs_volume *vol, uint32_t id)
{
    struct pfs_branch_entry *entry;

    pfs_mutex_lock(&vol->mu);
    entry = pfs_entry_find(vol, id);
    if (entry) {
        entry->held = false;
        entry->mounted_on = NULL;
        pfs_task_nudge(&vol->trees.closer);
    }
    pthread_mutex_unlock(&vol->mu);
}

void pfs_branches_walk(struct pfs_volume *vol, pfs_branches_cb *cb, void *ctx)
{
    pfs_mutex_lock(&vol->mu);
    for (const struct pfs_branch_entry *e = NULL; (e = pfs_entry_next(vol, e)) != NULL;)
        if (e->tree_state == PFS_ENTRY_OPEN)
            cb(ctx, e->id, e->branch, e->lsn, e->tree);
    pthread_mutex_unlock(&vol->mu);
}

void pfs_branches_close(struct pfs_volume *vol)
{
    struct pfs_branch_entry *entry = NULL, *next;

    pfs_idle_trees_stop(vol);
    pthread_mutex_lock(&vol->mu);
    for (entry = pfs_entry_next(vol, NULL); entry; entry = next) {
        if (entry->shown)
            pfs_entry_hide_tree(vol, entry);
        if (entry->tree_state == PFS_ENTRY_OPEN)
            pfs_entry_close_tree(vol, entry);
        next = pfs_entry_next(vol, entry);
        if (pfs_entry_is_view(entry))
            pfs_entry_remove(vol, entry);
    }
    pthread_mutex_unlock(&vol->mu);
}
