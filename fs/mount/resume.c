#include "fs/mount/resume.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/epoch.h"
#include "base/log.h"
#include "fs/mount/fuse_node.h"
#include "fs/mount/handover.h"
#include "fs/mount/handover_dir.h"
#include "fs/mount/newest_state.h"
#include "fs/mount/request_slot.h"
#include "fs/mount/supervisor.h"
#include "fs/node/safekeepers.h"
#include "fs/volume/branch/branch_names.h"
#include "fs/volume/catalog/catalog_file.h"

#define RETIRED PFS_LSN_MAX /* `from` of a kept journal without a term: its branch was retired */

/* --- keeping ---------------------------------------------------------------------------------- */

static atomic_bool is_retired[PFS_BRANCH_SLOTS]; /* see pfs_resume_keep_retired() */

static uint32_t branch_in(uint32_t slot)
{
    return pfs_handover->laps[slot] * PFS_BRANCH_SLOTS + slot;
}

/* A branch's entry, which it takes from a deleted branch. NULL: it is deleted, and has lost it. */
static struct pfs_kept_journal *journal_of(uint32_t branch)
{
    const uint32_t slot = pfs_branch_slot(branch);
    struct pfs_kept_journal *journal = &pfs_handover->journals[slot];

    if (branch > branch_in(slot)) {
        journal->term = 0;
        journal->from = 0;
        is_retired[slot] = false;
        pfs_handover->laps[slot] = (uint16_t)(branch / PFS_BRANCH_SLOTS);
    }
    return branch == branch_in(slot) ? journal : NULL;
}

static bool is_root(uint32_t branch)
{
    const uint32_t root = pfs_handover->known[atomic_load(&pfs_handover->current)].root;

    return !root || !branch || branch == root;
}

/* Without the note, a repair would take our own term for another writer's, and give up. */
static void note_term(uint32_t branch, uint64_t term)
{
    const char *dir = pfs_supervisor_dir();

    if (dir && branch && is_root(branch) &&
        pfs_handover_put(dir, "term", pfs_path("%u %llu", branch, (unsigned long long)term).s))
        pfs_log_warn("mount", "if this mount dies, it can't be repaired: %s", pfs_err_message());
}

void pfs_resume_keep_lost(uint32_t branch)
{
    if (pfs_supervisor_dir() && is_root(branch))
        (void)!pfs_handover_put(pfs_supervisor_dir(), "fenced", "yes");
}

static void keep_journal(uint32_t branch, uint64_t term, pfs_lsn from)
{
    const uint32_t slot = pfs_branch_slot(branch);
    struct pfs_kept_journal *journal = journal_of(branch);

    if (!journal)
        return;
    if (slot >= pfs_handover->n_journals)
        pfs_handover->n_journals = slot + 1;
    if (term)
        journal->from = from;
    journal->term = term;
    if (term)
        note_term(branch, term);
    if (!term && is_retired[slot])
        journal->from = RETIRED;
}

/* A worker that resumes needs the term, too: the branch is free between its resending and its
 * acquiring, and a worker that has failed after that may have released it. */
struct pfs_node_handover pfs_resume_handover(const struct pfs_mount_options *opt)
{
    unsigned long long term = 0;
    unsigned branch = 0;

    if (!pfs_handover)
        return (struct pfs_node_handover){0};
    if (pfs_supervisor_dir() && opt->branch)
        (void)!sscanf(pfs_handover_note(pfs_supervisor_dir(), "term").s, "%u %llu", &branch, &term);
    if (!is_root(branch)) /* the root has followed its name to another branch */
        term = 0;
    return (struct pfs_node_handover){.keep_journal = keep_journal,
                                      .failed = pfs_supervisor_failed,
                                      .after_branch = branch,
                                      .after_term = term,
                                      .lock_fd = pfs_supervisor_fd(PFS_HELD_LOCK),
                                      .journals = pfs_handover->journals,
                                      .laps = pfs_handover->laps,
                                      .n_journals = pfs_handover->n_journals};
}

void pfs_resume_keep_view(const struct pfs_known_view *view)
{
    const uint32_t i = view->id - PFS_VIEW_ID_MIN;

    if (!pfs_handover)
        return;
    if (i >= pfs_handover->n_views)
        pfs_handover->n_views = i + 1;
    pfs_handover->views[i].branch = view->branch;
    pfs_handover->views[i].lsn = view->lsn;
    pfs_handover->views[i].generation = view->generation;
    pfs_handover->views[i].lookups = view->lookups;
}

void pfs_resume_keep_retired(struct pfs_mount *m, uint32_t branch)
{
    const uint32_t slot = pfs_branch_slot(branch);
    const struct pfs_kept_journal *journal =
        pfs_handover && m->node->served ? journal_of(branch) : NULL;

    if (!journal)
        return;
    if (m->node->opt->resumes)
        pfs_branch_note_unknown_users(m->node->volume, branch);
    is_retired[slot] = pfs_branch_is_known(m->node->volume, branch);
    if (is_retired[slot] && !journal->term)
        keep_journal(branch, 0, 0);
}

/* Find the branches that were retired under their users, before the restart or during it. */
static void resume_retired(struct pfs_mount *m, uint32_t root)
{
    const struct pfs_catalog *now = pfs_volume_catalog(m->node->volume);
    struct pfs_catalog known;

    for (uint32_t slot = 1; slot < pfs_handover->n_journals; slot++)
        if (!pfs_handover->journals[slot].term && pfs_handover->journals[slot].from == RETIRED)
            pfs_resume_keep_retired(m, branch_in(slot));
    if (pfs_resume_catalog(&known) == 0) {
        for (const struct pfs_branch_ref *was = known.branches;
             was < known.branches + known.n_branches; was++) {
            const struct pfs_branch_ref *is = pfs_catalog_find_branch(now, was->name);

            if (*was->name && is && is->id != was->id && was->id != root)
                pfs_resume_keep_retired(m, was->id);
        }
        pfs_catalog_release(&known);
    }
    pfs_volume_catalog_put(m->node->volume, now);
}

/* What this process has written to the catalog that counts. Only for the notifier. */
static struct pfs_catalog_chain kept_chain;

/* Append only the changes to the handover's current catalog, if the catalog is large and they
 * fit. */
static bool keep_change(struct pfs_volume *vol, const struct pfs_catalog *catalog, uint32_t root)
{
    struct pfs_kept_catalog *known = &pfs_handover->known[pfs_handover->current];
    bool fits;
    char *text;
    size_t len;

    if (known->root != root || !pfs_catalog_chain_goes_on(&kept_chain, catalog))
        return false;
    if (catalog->generation == kept_chain.generation)
        return true;
    if (pfs_volume_change_text(vol, kept_chain.generation, catalog, &text, &len))
        return false;
    fits = pfs_catalog_is_change(text, len) && len <= kept_chain.space_left;
    if (fits) {
        memcpy(known->text + known->len, text, len);
        atomic_signal_fence(memory_order_release);
        known->len += (uint32_t)len;
        pfs_catalog_chain_add(&kept_chain, catalog, text, len);
    }
    free(text);
    return fits;
}

void pfs_resume_keep_catalog(struct pfs_volume *vol, const struct pfs_catalog *catalog,
                             uint32_t root)
{
    struct pfs_kept_catalog *next;
    char *text = NULL;
    size_t len;

    if (!pfs_handover)
        return;
    if (keep_change(vol, catalog, root))
        return;
    kept_chain = (struct pfs_catalog_chain){0};
    next = &pfs_handover->known[!pfs_handover->current];
    if (pfs_catalog_text(catalog, &text, &len) || len > sizeof(next->text))
        len = 0; /* which no process can resume from */
    else
        memcpy(next->text, text, len);
    if (len)
        pfs_catalog_chain_add(&kept_chain, catalog, text, len);
    next->len = (uint32_t)len;
    next->root = root;
    pfs_handover->current = !pfs_handover->current;
    free(text);
}

/* --- what the kernel knows -------------------------------------------------------------------- */

int pfs_resume_catalog(struct pfs_catalog *out)
{
    const struct pfs_kept_catalog *known = &pfs_handover->known[pfs_handover->current];

    return pfs_catalog_parse(known->text, known->len, out);
}

static int check_root(struct pfs_mount *m, uint32_t root)
{
    const struct pfs_branch_ref *was, *is;
    const struct pfs_catalog *now;
    struct pfs_catalog known;
    int err = pfs_resume_catalog(&known);

    if (err)
        return err;
    now = pfs_volume_catalog(m->node->volume);
    was = pfs_catalog_branch(&known, root);
    is = was ? pfs_catalog_find_branch(now, was->name) : NULL;
    if (root && (!was || (is && is->id != root)))
        err = pfs_fail(PFS_ESTALE, "its branch was just being restored or reset");
    pfs_volume_catalog_put(m->node->volume, now);
    pfs_catalog_release(&known);
    return err;
}

int pfs_resume_numbers(struct pfs_mount *m, uint32_t *root)
{
    const uint32_t was = pfs_handover->known[pfs_handover->current].root;
    const struct pfs_catalog *c = pfs_volume_catalog(m->node->volume);
    int err = !pfs_id_is_view(was) ? check_root(m, was) : 0;
    uint32_t branch;
    pfs_lsn lsn;

    *root = was ? was : c->default_branch;
    pfs_volume_catalog_put(m->node->volume, c);
    if (m->node->served && !m->node->opt->readonly)
        resume_retired(m, was);
    for (uint32_t i = 0; i < pfs_handover->n_views && !err; i++) {
        const struct pfs_kept_view *kept = &pfs_handover->views[i];
        const struct pfs_known_view view = {.id = PFS_VIEW_ID_MIN + i,
                                            .branch = kept->branch,
                                            .lsn = kept->lsn,
                                            .generation = kept->generation,
                                            .lookups = kept->lookups};

        err = pfs_branches_restore_view(m->node->volume, &view);
    }
    if (!err && pfs_newest_state_is_shown(m) &&
        !pfs_branches_state(m->node->volume, was, &branch, &lsn)) /* it was just being replaced */
        err = pfs_newest_state_find(m, root);
    return err;
}

static int reopen(struct pfs_mount *m, const struct pfs_kept_handle *kept,
                  struct pfs_open_handle *open)
{
    const uint32_t branch = pfs_st_ino_branch(kept->nodeid);
    struct pfs_kept_journal *journal =
        pfs_fuse_node_is_shared(m, branch) ? journal_of(branch) : NULL;
    struct pfs_fuse_node node;
    int err;

    /* Only what the earlier process had acquired. Files that it only read get the newest state. */
    if (journal && journal->term) {
        err = pfs_branch_acquire(m->node->volume, branch, PFS_ACQUIRE_IF_FREE);
        if (err) {
            journal->term = 0; /* its other files need not wait again */
            return err;
        }
    }
    pfs_epoch_begin();
    err = pfs_fuse_node_find(m, kept->nodeid, &node);
    open->tree = node.tree;
    if (!err && node.tree)
        err = pfs_tree_reopen(node.tree, node.ino, kept->flags, &open->handle);
    pfs_epoch_end();
    return err;
}

void pfs_resume_handles(struct pfs_mount *m)
{
    for (uint32_t i = 0; i < pfs_handover->n_handles; i++) {
        struct pfs_kept_handle *kept = &pfs_handover->handles[i];
        struct pfs_open_handle *open;

        /* The kernel never got this one: its request is repeated. */
        if (kept->nodeid && pfs_request_is_pending(pfs_supervisor_fd(PFS_HELD_FUSE), kept->unique))
            kept->nodeid = 0;
        open = kept->nodeid ? pfs_open_handle_new() : NULL;
        if (open && reopen(m, kept, open)) {
            pfs_log_warn("mount", "open inode %llu is stale from now on: %s",
                         (unsigned long long)kept->nodeid, pfs_err_message());
            pfs_open_handle_free(open);
            open = NULL;
        }
        pfs_handles_restore(&m->handles, i, open);
    }
    /* Journals that weren't needed for this have no leader now, and others may take them. */
    for (uint32_t slot = 1; slot < pfs_handover->n_journals; slot++)
        if (pfs_handover->journals[slot].term &&
            !pfs_safekeepers_has(m->node->safekeepers, branch_in(slot)))
            pfs_handover->journals[slot].term = 0;
}
