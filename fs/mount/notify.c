#include "fs/mount/notify.h"

#include <stdio.h>
#include <string.h>

#include "base/blocking.h"
#include "base/clock.h"
#include "base/log.h"
#include "base/thread.h"
#include "fs/mount/fuse_node.h"
#include "fs/mount/invalidator.h"
#include "fs/mount/mount.h"
#include "fs/mount/resume.h"
#include "fs/tree/provisional.h"
#include "fs/tree/scratch.h"
#include "fs/volume/branch/branch_names.h"
#include "fs/volume/catalog/catalog_change.h"

#define STALE_MAX ((size_t)64 << 20)

struct range {
    uint64_t node, off, len;
};

/* --- the names in a branch's root ------------------------------------------------------------- */

static int add_name(void *ctx, const char *name, const struct pfs_attr *attr, uint64_t off)
{
    (void)attr, (void)off;
    return pfs_buf_add(ctx, name, strlen(name) + 1);
}

static int add_names_in(struct pfs_tree *tree, struct pfs_buf *names)
{
    struct pfs_handle *handle;
    int err = pfs_tree_open_dir(tree, PFS_ROOT_INO, &handle);

    if (err)
        return err;
    err = pfs_tree_readdir(tree, handle, 0, false, add_name, names);
    pfs_tree_release(tree, handle);
    return err;
}

/* Add the names in the root directory of a branch as it is now, or of a view. */
static int add_root_names(struct pfs_mount *m, uint32_t id, struct pfs_buf *names)
{
    struct pfs_tree_config config = {.branch_id = id,
                                     .name_seed =
                                         pfs_volume_dir_info(m->node->volume_dir)->name_seed,
                                     .atime = PFS_ATIME_NOATIME};
    struct pfs_tree *tree;
    uint32_t branch;
    pfs_lsn lsn;
    int err;

    if (!pfs_branches_state(m->node->volume, id, &branch, &lsn))
        return 0; /* it has just been replaced, too */
    err = pfs_volume_at(m->node->volume, branch, lsn, &config.store);
    if (err)
        return err;
    err = pfs_tree_open(&config, &tree);
    if (!err) {
        err = add_names_in(tree, names);
        pfs_tree_close(tree);
    }
    pfs_volume_put(m->node->volume, config.store);
    return err;
}

/* --- callbacks of the volume ------------------------------------------------------------------ */

/* Remember the names in the root: the kernel knows them, and soon they may lead elsewhere. */
static void on_leaving(void *ctx, uint32_t branch, struct pfs_tree *tree)
{
    struct pfs_mount *m = ctx;
    struct pfs_notifier *n = &m->notifier;

    if (branch != m->root)
        return;
    pthread_mutex_lock(&n->mu);
    if (!n->root_is_stale) /* otherwise the kernel hasn't been told of the earlier names yet */
        n->stale_names.len = 0;
    if (add_names_in(tree, &n->stale_names))
        pfs_log_error("mount", "the old root directory can't be read: %s", pfs_err_message());
    pthread_mutex_unlock(&n->mu);
}

/* If the name of the root's branch was given to another branch, that one becomes the root. If the
 * branch was only renamed, it remains the root. Called with mu. */
static void follow_root(struct pfs_mount *m, const struct pfs_catalog *c)
{
    struct pfs_notifier *n = &m->notifier;
    const struct pfs_branch_ref *ref = pfs_catalog_branch(c, m->root), *successor;

    if (!n->root_name[0] || (ref && strcmp(ref->name, n->root_name) == 0))
        return;
    successor = n->gave == m->root ? pfs_catalog_find_branch(c, n->root_name) : NULL;
    if (!successor) {
        if (ref)
            snprintf(n->root_name, sizeof(n->root_name), "%s", ref->name);
        pfs_branch_note_name(m->node->volume, m->root, n->root_name);
        return;
    }
    pfs_branch_note_name(m->node->volume, successor->id, n->root_name);
    pfs_branches_let_go(m->node->volume, m->root);
    pfs_branches_hold(m->node->volume, successor->id,
                      m->node->opt->mountpoint); /* the next user opens it */
    m->root = successor->id;
    n->gave = 0;
    n->root_is_stale = true;
}

/* Users of the old branch are still waiting: they will find the new one as the root. */
static void on_moved(void *ctx, uint32_t branch, const char *name)
{
    struct pfs_mount *m = ctx;
    struct pfs_notifier *n = &m->notifier;
    const struct pfs_catalog *c;

    pthread_mutex_lock(&n->mu);
    if (branch != m->root) {
        pfs_resume_keep_retired(m, branch);
    } else {
        pfs_branch_note_name(m->node->volume, branch, name);
        n->gave = branch;
        /* A change in between may have been mistaken for a renaming. */
        snprintf(n->root_name, sizeof(n->root_name), "%s", name);
    }
    c = pfs_volume_catalog(m->node->volume);
    follow_root(m, c);
    pfs_volume_catalog_put(m->node->volume, c);
    pthread_mutex_unlock(&n->mu);
}

static void on_changed(void *ctx)
{
    struct pfs_mount *m = ctx;
    struct pfs_notifier *n = &m->notifier;
    const struct pfs_catalog *c;

    pthread_mutex_lock(&n->mu);
    c = pfs_volume_catalog(m->node->volume);
    follow_root(m, c);
    pfs_volume_catalog_put(m->node->volume, c);
    m->changed_ns = pfs_wall_ns();
    n->wanted++;
    pthread_cond_broadcast(&n->cond);
    pthread_mutex_unlock(&n->mu);
}

/* --- the thread ------------------------------------------------------------------------------- */

/* Make the kernel forget a name. It is fine if the kernel doesn't know it. */
static void forget_name(uint64_t dir, const char *name)
{
    const int err = pfs_invalidate_name(dir, name);

    if (err)
        pfs_log_debug("mount", "can't tell the kernel about changes to %s: %s", name,
                      strerror(-err));
}

/* Make the kernel forget the attributes and the content of a file or directory. */
static void forget_inode(uint64_t node)
{
    const int err = pfs_invalidate_inode(node, 0, 0);

    if (err)
        pfs_log_debug("mount", "can't tell the kernel about changes of inode %llu: %s",
                      (unsigned long long)node, strerror(-err));
}

static void tell_branch(void *ctx, const struct pfs_branch_ref *was,
                        const struct pfs_branch_ref *is)
{
    const struct pfs_mount *m = ctx;

    if (was && (!is || (*was->name && !*is->name))) /* no server runs there again */
        pfs_scratch_sweep(m->trees.config.scratch, was->id, NULL, NULL);
    if (was && *was->name && (!is || strcmp(is->name, was->name) != 0))
        forget_name(PFS_SYNTHETIC_BRANCHES, was->name);
}

static void tell_snapshot(void *ctx, const struct pfs_snapshot_ref *was,
                          const struct pfs_snapshot_ref *is)
{
    (void)ctx;
    if (was && (!is || is->created_ns != was->created_ns || is->branch != was->branch ||
                is->lsn != was->lsn))
        forget_name(PFS_SYNTHETIC_SNAPSHOTS, was->name);
}

/* Make the kernel forget names that now lead elsewhere, or nowhere. */
static void tell_names(struct pfs_mount *m, const struct pfs_catalog *old,
                       const struct pfs_catalog *new)
{
    const struct pfs_catalog_visitor visitor = {tell_branch, tell_snapshot, m};

    pfs_volume_compare(m->node->volume, old, new, &visitor);
    forget_inode(PFS_SYNTHETIC_BRANCHES);
    forget_inode(PFS_SYNTHETIC_SNAPSHOTS);
}

/* Forget each name that the root had or has: the kernel may remember a new one as missing. */
static void tell_root(struct pfs_mount *m, const struct pfs_catalog *c, struct pfs_buf *names)
{
    const struct pfs_branch_ref *ref = pfs_catalog_branch(c, m->root);

    if (add_root_names(m, m->root, names))
        pfs_log_error("mount", "the new root directory can't be read: %s", pfs_err_message());
    forget_inode(FUSE_ROOT_ID);
    for (size_t at = 0; at < names->len; at += strlen((char *)names->data + at) + 1)
        forget_name(FUSE_ROOT_ID, (char *)names->data + at);
    for (unsigned i = 0; i < c->n_branches; i++) /* another one of them is the symlink now */
        if (*c->branches[i].name)
            forget_name(PFS_SYNTHETIC_BRANCHES, c->branches[i].name);
    if (ref)
        pfs_log_info("mount", "the root of the mount is now branch %s (%u)", ref->name, ref->id);
}

/* Tell the kernel what the mount itself has changed in branches that the kernel knew. */
static void tell_renewed(struct pfs_mount *m)
{
    struct pfs_renewed_name head;
    struct pfs_buf all;

    pfs_mount_trees_take_renewed(&m->trees, &all);
    for (size_t at = 0; at < all.len;) {
        const char *name = (char *)all.data + at + sizeof(head);
        uint64_t branch;

        memcpy(&head, all.data + at, sizeof(head));
        branch = pfs_tree_st_ino(head.branch, 0);
        if (head.branch == m->root && head.dir == PFS_ROOT_INO)
            forget_name(FUSE_ROOT_ID, name);
        forget_name(branch | head.dir, name);
        if (head.ino)
            forget_inode(branch | head.ino);
        at += sizeof(head) + strlen(name) + 1;
    }
    pfs_buf_release(&all);
}

/* Whether other machines may have written an open file since the kernel read it. The caller holds
 * the mu of the handles. */
static bool is_outdated(const struct pfs_mount *m, struct pfs_open_handle *open, bool resumed)
{
    if (!open->provisional)
        return pfs_handle_is_lost(m, open);
    open->provisional = pfs_tree_is_provisional(open->tree);
    return !open->provisional || resumed;
}

/* Make the kernel forget the content of such files, or it would go on showing it. resumed: the
 * provisional trees are newer than those of the earlier process. */
static void tell_outdated(struct pfs_mount *m, bool resumed)
{
    struct pfs_handles *h = &m->handles;
    struct pfs_buf nodes;
    uint64_t node;

    pfs_buf_init(&nodes, STALE_MAX);
    pthread_mutex_lock(&h->mu);
    for (struct pfs_open_handle *open = h->head.next; open != &h->head; open = open->next)
        if (is_outdated(m, open, resumed) &&
            pfs_buf_add(&nodes, &open->nodeid, sizeof(open->nodeid)))
            pfs_log_error("mount", "open files may show an old state: %s", pfs_err_message());
    pthread_mutex_unlock(&h->mu);
    for (size_t at = 0; at < nodes.len; at += sizeof(node)) {
        memcpy(&node, nodes.data + at, sizeof(node));
        forget_inode(node);
    }
    pfs_buf_release(&nodes);
}

static void tell_ranges(struct pfs_notifier *n)
{
    struct pfs_buf all;
    struct range r;

    pthread_mutex_lock(&n->mu);
    all = n->stale_ranges;
    pfs_buf_init(&n->stale_ranges, STALE_MAX);
    pthread_mutex_unlock(&n->mu);
    for (size_t at = 0; at < all.len; at += sizeof(r)) {
        memcpy(&r, all.data + at, sizeof(r));
        (void)pfs_invalidate_inode(r.node, r.off, r.len);
    }
    pfs_buf_release(&all);
}

static void tell(struct pfs_notifier *n, bool root, struct pfs_buf *names)
{
    const struct pfs_catalog *c = pfs_volume_catalog(n->m->node->volume);

    tell_ranges(n);
    tell_renewed(n->m);
    tell_names(n->m, n->known, c);
    tell_outdated(n->m, false);
    if (root)
        tell_root(n->m, c, names);
    pfs_volume_catalog_put(n->m->node->volume, n->known);
    n->known = c;
}

/* Tell what an earlier process has changed, but didn't live to tell. */
static void tell_missed(struct pfs_notifier *n)
{
    struct pfs_catalog before;

    if (!n->m->node->opt->resumes)
        return;
    tell_outdated(n->m, true);
    if (pfs_resume_catalog(&before))
        return;
    tell_names(n->m, &before, n->known);
    pfs_catalog_release(&before);
}

static void *run(void *arg)
{
    struct pfs_notifier *n = arg;
    struct pfs_buf names;
    uint64_t wanted;
    bool root;

    tell_missed(n);
    pthread_mutex_lock(&n->mu);
    while (!n->stop) {
        if (n->done == n->wanted) {
            if (!n->root_is_stale)
                pfs_resume_keep_catalog(n->m->node->volume, n->known, n->m->root);
            while (!n->stop && n->done == n->wanted)
                pthread_cond_wait(&n->cond, &n->mu);
            continue;
        }
        wanted = n->wanted;
        root = n->root_is_stale;
        n->root_is_stale = false;
        pfs_buf_init(&names, STALE_MAX);
        if (root) {
            names = n->stale_names;
            pfs_buf_init(&n->stale_names, STALE_MAX);
        }
        pthread_mutex_unlock(&n->mu);
        tell(n, root, &names);
        pfs_buf_release(&names);
        pthread_mutex_lock(&n->mu);
        n->done = wanted;
        pthread_cond_broadcast(&n->cond);
    }
    n->done = UINT64_MAX; /* release all waiting threads: the kernel is told nothing more */
    pthread_cond_broadcast(&n->cond);
    pthread_mutex_unlock(&n->mu);
    return NULL;
}

int pfs_notifier_start(struct pfs_mount *m)
{
    struct pfs_notifier *n = &m->notifier;
    const struct pfs_volume_hooks hooks = {
        .leaving = on_leaving, .moved = on_moved, .changed = on_changed, .ctx = m};
    const struct pfs_branch_ref *ref;
    int err;

    *n = (struct pfs_notifier){.m = m};
    pthread_mutex_init(&n->mu, NULL);
    pthread_cond_init(&n->cond, NULL);
    pfs_buf_init(&n->stale_ranges, STALE_MAX);
    pfs_buf_init(&n->stale_names, STALE_MAX);
    pfs_buf_init(&n->root_names, STALE_MAX);
    n->known = pfs_volume_catalog(m->node->volume);
    ref = pfs_catalog_branch(n->known, m->root);
    snprintf(n->root_name, sizeof(n->root_name), "%s", ref ? ref->name : "");
    if (!m->node->opt->resumes)
        pfs_resume_keep_catalog(m->node->volume, n->known, m->root);
    if (m->node->opt->resumes && pfs_id_is_view(m->root)) {
        n->root_is_stale = true; /* the kernel may have names of another state */
        n->wanted++;
    }
    err = pfs_thread_start(&n->thread, "notifier", run, n);
    if (err) {
        pfs_volume_catalog_put(m->node->volume, n->known);
        n->m = NULL;
        return err;
    }
    n->runs = true;
    pfs_volume_set_hooks(m->node->volume, &hooks);
    return 0;
}

void pfs_notifier_stop(struct pfs_mount *m)
{
    struct pfs_notifier *n = &m->notifier;

    if (!n->runs)
        return;
    pthread_mutex_lock(&n->mu);
    n->stop = true;
    pthread_cond_broadcast(&n->cond);
    pthread_mutex_unlock(&n->mu);
    pthread_join(n->thread, NULL);
    n->runs = false;
}

void pfs_notifier_release(struct pfs_mount *m)
{
    struct pfs_notifier *n = &m->notifier;

    if (!n->m)
        return;
    pfs_notifier_stop(m);
    pfs_volume_stop(m->node->volume);
    pfs_volume_catalog_put(m->node->volume, n->known);
    pfs_buf_release(&n->stale_names);
    pfs_buf_release(&n->root_names);
    pfs_buf_release(&n->stale_ranges);
    pthread_mutex_destroy(&n->mu);
    pthread_cond_destroy(&n->cond);
    n->m = NULL;
}

int pfs_notifier_note_root(struct pfs_mount *m)
{
    struct pfs_notifier *n = &m->notifier;
    struct pfs_tree *tree;
    int err;

    if (n->noted_root == m->root)
        return 0;
    n->root_names.len = 0;
    err = pfs_branches_tree(m->node->volume, m->root, &tree);
    if (!err)
        err = add_names_in(tree, &n->root_names);
    n->noted_root = err ? 0 : m->root;
    return err;
}

int pfs_notifier_replace_root(struct pfs_mount *m, uint32_t view)
{
    struct pfs_notifier *n = &m->notifier;
    const uint32_t old = m->root;
    struct pfs_tree *is;
    int err = pfs_notifier_note_root(m);

    if (!err ||
        err == PFS_ESTALE) /* it was deleted at once; most of its names are in the new one */
        err = pfs_branches_tree(m->node->volume, view, &is);
    pthread_mutex_lock(&n->mu);
    if (!err && !n->root_is_stale)
        n->stale_names.len = 0;
    if (!err)
        err = pfs_buf_add(&n->stale_names, n->root_names.data, n->root_names.len);
    if (!err) {
        pfs_branches_hold(m->node->volume, view, m->node->opt->mountpoint);
        m->root = view;
        n->root_is_stale = true;
        n->wanted++;
        pthread_cond_broadcast(&n->cond);
    }
    pthread_mutex_unlock(&n->mu);
    if (err) {
        pfs_branches_forget(m->node->volume, view, 1);
        return err;
    }
    pfs_branches_let_go(m->node->volume, old);
    pfs_branches_forget(m->node->volume, old, 1);
    return 0;
}

void pfs_notifier_forget_name(struct pfs_notifier *n, uint32_t branch, uint64_t dir,
                              const char *name)
{
    pthread_mutex_lock(&n->mu);
    if (n->m)
        n->m->trees.config.renewed(n->m->trees.config.ctx, branch, dir, name, 0);
    n->wanted++;
    pthread_cond_broadcast(&n->cond);
    pthread_mutex_unlock(&n->mu);
}

void pfs_notifier_forget_range(struct pfs_notifier *n, uint64_t node, uint64_t off, uint64_t len,
                               uint64_t wait_ns)
{
    const struct range r = {node, off, len};

    if (len == 0)
        return;
    pfs_blocking();
    pthread_mutex_lock(&n->mu);
    if (pfs_buf_add(&n->stale_ranges, &r, sizeof(r)))
        pfs_log_error("mount", "a file may show data that wasn't written: %s", pfs_err_message());
    n->wanted++;
    pthread_cond_broadcast(&n->cond);
    pthread_mutex_unlock(&n->mu);
    pfs_notifier_wait_for(n, wait_ns);
}

bool pfs_notifier_wait_for(struct pfs_notifier *n, uint64_t wait_ns)
{
    const uint64_t until = pfs_mono_ns() + wait_ns;
    uint64_t wanted;
    bool is_done;

    pthread_mutex_lock(&n->mu);
    wanted = n->wanted;
    while (n->done < wanted && pfs_cond_wait_until(&n->cond, &n->mu, until))
        continue;
    is_done = n->done >= wanted && !n->stop;
    pthread_mutex_unlock(&n->mu);
    return is_done;
}

void pfs_notifier_wait(struct pfs_notifier *n)
{
    uint64_t wanted;

    pthread_mutex_lock(&n->mu);
    wanted = n->wanted;
    while (n->done < wanted)
        pthread_cond_wait(&n->cond, &n->mu);
    pthread_mutex_unlock(&n->mu);
}

void pfs_notifier_freeze(struct pfs_notifier *n)
{
    pthread_mutex_lock(&n->mu);
    while (n->done < n->wanted)
        pthread_cond_wait(&n->cond, &n->mu);
}
