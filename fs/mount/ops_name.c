/* FUSE operations that look up, create, rename and remove names in directories. */
#include <errno.h>
#include <string.h>

#include "fs/mount/fuse_node.h"
#include "fs/mount/handover.h"
#include "fs/mount/ops.h"
#include "fs/mount/redo_tokens.h"
#include "fs/mount/request_slot.h"
#include "fs/mount/server_maintenance.h"
#include "fs/mount/synthetic.h"
#include "fs/node/mountpoint.h"
#include "fs/volume/branch/branch_names.h"

static struct pfs_cred cred_of(fuse_req_t req)
{
    const struct fuse_ctx *ctx = fuse_req_ctx(req);

    return (struct pfs_cred){.uid = ctx->uid, .gid = ctx->gid, .umask = ctx->umask};
}

/* Answer a request that found or made an inode. */
static void reply_inode(fuse_req_t req, const char *op, int err, uint32_t branch,
                        const struct pfs_attr *attr)
{
    if (err)
        pfs_reply_result(req, op, err);
    else
        pfs_reply_entry(req, branch, attr);
}

/* --- finding --------------------------------------------------------------------------------- */

/* The kernel must not remember that a name is missing: it may appear without the kernel's doing. */
static void reply_view(fuse_req_t req, enum pfs_synthetic dir, const char *name)
{
    struct fuse_entry_param e;
    int err = pfs_synthetic_lookup(pfs_mount_of(req), dir, name, fuse_req_ctx(req)->pid, &e);

    if (err)
        pfs_reply_result(req, "lookup of a branch", err);
    else
        fuse_reply_entry(req, &e);
}

/* Is it the name of the hidden directory in the mount's root? */
static bool is_hidden(struct pfs_mount *m, const struct pfs_fuse_node *dir, const char *name)
{
    return pfs_fuse_node_is_root(dir) && dir->branch == m->root &&
           strcmp(name, PFS_HIDDEN_NAME) == 0;
}

/* Answer for the root's names that aren't in its tree: .pagefs and "..". False: another name. */
static bool reply_root(fuse_req_t req, struct pfs_mount *m, const struct pfs_fuse_node *root,
                       const char *name)
{
    struct fuse_entry_param e;

    if (is_hidden(m, root, name)) {
        pfs_synthetic_entry(m, PFS_SYNTHETIC_HIDDEN, &e);
    } else if (root->branch != m->root && strcmp(name, "..") == 0 && !m->node->opt->isolate) {
        pfs_synthetic_entry(m, pfs_synthetic_above(root->branch), &e);
    } else {
        return false;
    }
    fuse_reply_entry(req, &e);
    return true;
}

static int look_up(const struct pfs_mount *m, const struct pfs_fuse_node *dir, const char *name,
                   struct pfs_attr *attr)
{
    int err = pfs_fuse_node_tell(m, dir, dir->ino);

    if (!err)
        err = pfs_tree_lookup(dir->tree, dir->ino, name, attr);
    if (!err)
        (void)pfs_fuse_node_tell(m, dir, attr->ino);
    return err;
}

void pfs_op_lookup(fuse_req_t req, fuse_ino_t parent, const char *name)
{
    struct pfs_mount *m = pfs_mount_of(req);
    struct pfs_attr attr;
    struct pfs_fuse_node dir;
    int err = pfs_fuse_node_find(m, parent, &dir);

    if (err)
        fuse_reply_err(req, pfs_err_errno(err));
    else if (!dir.tree)
        reply_view(req, (enum pfs_synthetic)dir.ino, name);
    else if (dir.ino == PFS_ROOT_INO && name[0] == '.' && reply_root(req, m, &dir, name))
        return;
    else if ((err = look_up(m, &dir, name, &attr)) == PFS_ENOENT)
        pfs_reply_no_entry(req, dir.branch);
    else
        reply_inode(req, "lookup", err, dir.branch, &attr);
}

static void forget(struct pfs_mount *m, uint64_t nodeid, uint64_t nlookup)
{
    const uint32_t branch = pfs_st_ino_branch(nodeid);
    const uint64_t ino = pfs_st_ino_inode(nodeid);
    struct pfs_tree *tree;

    /* The kernel never forgets its root, and references to synthetic directories aren't counted. */
    if (branch == 0)
        return;
    tree = pfs_branches_peek(m->node->volume, branch);
    if (tree)
        pfs_tree_forget(tree, ino, nlookup);
    if (ino == PFS_ROOT_INO && pfs_id_is_view(branch))
        pfs_branches_forget(m->node->volume, branch, nlookup);
    else if (ino == PFS_ROOT_INO)
        pfs_branch_note_forget(m->node->volume, branch, nlookup);
}

void pfs_op_forget(fuse_req_t req, fuse_ino_t nodeid, uint64_t nlookup)
{
    forget(pfs_mount_of(req), nodeid, nlookup);
    fuse_reply_none(req);
}

void pfs_op_forget_multi(fuse_req_t req, size_t count, struct fuse_forget_data *forgets)
{
    for (size_t i = 0; i < count; i++)
        forget(pfs_mount_of(req), forgets[i].ino, forgets[i].nlookup);
    fuse_reply_none(req);
}

/* --- making ---------------------------------------------------------------------------------- */

/* If a repeated request finds its name, it has made it itself. */
static void reply_made(fuse_req_t req, const char *op, int err, const struct pfs_fuse_node *dir,
                       const char *name, struct pfs_attr *attr)
{
    if (err == PFS_EEXIST && pfs_request_is_repeated())
        err = pfs_tree_lookup(dir->tree, dir->ino, name, attr);
    reply_inode(req, op, err, dir->branch, attr);
}

void pfs_op_mknod(fuse_req_t req, fuse_ino_t parent, const char *name, mode_t mode, dev_t rdev)
{
    const struct pfs_cred cred = cred_of(req);
    struct pfs_attr attr;
    struct pfs_fuse_node dir;
    int err;

    if (!pfs_fuse_dir_to_change(req, parent, &dir))
        return;
    err = pfs_tree_mknod(dir.tree, dir.ino, name, mode, (uint32_t)rdev, &cred, &attr);
    reply_made(req, "mknod", err, &dir, name, &attr);
}

/* Make a branch or a snapshot. */
static void make_view(fuse_req_t req, enum pfs_synthetic dir, const char *name)
{
    struct fuse_entry_param e;
    int err = pfs_synthetic_mkdir(req, dir, name, &e);

    if (err)
        pfs_reply_result(req, "mkdir", err);
    else
        fuse_reply_entry(req, &e);
}

void pfs_op_mkdir(fuse_req_t req, fuse_ino_t parent, const char *name, mode_t mode)
{
    const struct pfs_cred cred = cred_of(req);
    struct pfs_attr attr;
    struct pfs_fuse_node dir;
    int err;

    err = pfs_fuse_node_find(pfs_mount_of(req), parent, &dir);
    if (!err && !dir.tree) {
        make_view(req, (enum pfs_synthetic)dir.ino, name);
        return;
    }
    if (!pfs_fuse_dir_to_change(req, parent, &dir))
        return;
    err = pfs_tree_mkdir(dir.tree, dir.ino, name, mode, &cred, &attr);
    reply_made(req, "mkdir", err, &dir, name, &attr);
}

void pfs_op_symlink(fuse_req_t req, const char *target, fuse_ino_t parent, const char *name)
{
    const struct pfs_cred cred = cred_of(req);
    struct pfs_attr attr;
    struct pfs_fuse_node dir;
    int err;

    if (!pfs_fuse_dir_to_change(req, parent, &dir))
        return;
    err = pfs_tree_symlink(dir.tree, dir.ino, name, target, &cred, &attr);
    if (!err)
        pfs_server_maintenance_recheck_links();
    reply_made(req, "symlink", err, &dir, name, &attr);
}

/* Find a node and a directory of one branch in order to change them, or else answer the request:
 * each branch is its own filesystem. moves: the first is a directory whose names change, too. */
static bool find_both(fuse_req_t req, uint64_t x, uint64_t y, bool moves, struct pfs_fuse_node *nx,
                      struct pfs_fuse_node *ny)
{
    struct pfs_mount *m = pfs_mount_of(req);
    int err;

    if (!pfs_fuse_node_in_tree(req, x, EPERM, nx) || !pfs_fuse_node_in_tree(req, y, EPERM, ny))
        return false;
    if (nx->branch != ny->branch) {
        fuse_reply_err(req, EXDEV);
        return false;
    }
    err = pfs_fuse_node_acquire(m, nx);
    ny->tree = nx->tree;
    if (!err) { /* both are checked, since the kernel repeats a call only once */
        const bool current = !moves || pfs_fuse_node_is_current(m, nx);

        err = pfs_fuse_node_is_current(m, ny) && current ? 0 : PFS_ESTALE;
    }
    if (err)
        pfs_reply_result(req, "acquiring a branch", err);
    return !err;
}

void pfs_op_link(fuse_req_t req, fuse_ino_t nodeid, fuse_ino_t new_parent, const char *name)
{
    struct pfs_fuse_node node, dir;
    struct pfs_attr attr;
    int err;

    if (!find_both(req, nodeid, new_parent, false, &node, &dir))
        return;
    err = pfs_redo_before_rename(dir.tree, node.ino, NULL);
    if (!err)
        err = pfs_tree_link(dir.tree, node.ino, dir.ino, name, &attr);
    reply_made(req, "link", err, &dir, name, &attr);
}

/* --- moving and removing --------------------------------------------------------------------- */

/* If a repeated request doesn't find its name, it has removed it itself. */
static void reply_removed(fuse_req_t req, const char *op, int err)
{
    pfs_reply_result(req, op, err == PFS_ENOENT && pfs_request_is_repeated() ? 0 : err);
}

void pfs_op_unlink(fuse_req_t req, fuse_ino_t parent, const char *name)
{
    struct pfs_fuse_node dir;
    int err;

    if (!pfs_fuse_dir_to_change(req, parent, &dir))
        return;
    err = pfs_redo_before_rename(dir.tree, dir.ino, name);
    reply_removed(req, "unlink", err ? err : pfs_tree_unlink(dir.tree, dir.ino, name));
}

void pfs_op_rmdir(fuse_req_t req, fuse_ino_t parent, const char *name)
{
    struct pfs_mount *m = pfs_mount_of(req);
    struct pfs_fuse_node dir;

    if (pfs_fuse_node_find(m, parent, &dir) == 0 && !dir.tree)
        reply_removed(req, "rmdir", pfs_synthetic_rmdir(req, (enum pfs_synthetic)dir.ino, name));
    else if (!pfs_fuse_dir_to_change(req, parent, &dir))
        return;
    else if (is_hidden(m, &dir, name))
        fuse_reply_err(req, EPERM);
    else
        reply_removed(req, "rmdir", pfs_tree_rmdir(dir.tree, dir.ino, name));
}

/* After an exchange, or with a whiteout, the old name still exists, but leads to another inode. */
static int rename_once(const struct pfs_fuse_node *from, const char *name, uint64_t to,
                       const char *new_name, unsigned flags, const struct pfs_cred *cred)
{
    struct pfs_attr attr;
    int err = pfs_redo_before_rename(from->tree, from->ino, name);

    if (err || (err = pfs_redo_before_rename(from->tree, to, new_name)))
        return err;
    if (flags && pfs_handover) {
        err = pfs_tree_lookup(from->tree, from->ino, name, &attr);
        if (err)
            return err;
        pfs_tree_forget(from->tree, attr.ino, 1);
        if (pfs_request_was_done(attr.ino))
            return 0;
    }
    return pfs_tree_rename(from->tree, from->ino, name, to, new_name, flags, cred);
}

void pfs_op_rename(fuse_req_t req, fuse_ino_t parent, const char *name, fuse_ino_t new_parent,
                   const char *new_name, unsigned flags)
{
    const struct fuse_ctx *ctx = fuse_req_ctx(req);
    const struct pfs_cred cred = {.uid = ctx->uid, .gid = ctx->gid};
    struct pfs_mount *m = pfs_mount_of(req);
    struct pfs_fuse_node from, to;

    if (parent == new_parent && pfs_fuse_node_find(m, parent, &from) == 0 && !from.tree)
        reply_removed(req, "rename",
                      pfs_synthetic_rename(m, (enum pfs_synthetic)from.ino, name, new_name, flags));
    else if (!find_both(req, parent, new_parent, true, &from, &to))
        return;
    else if (is_hidden(m, &from, name) || is_hidden(m, &to, new_name))
        fuse_reply_err(req, EPERM);
    else
        reply_removed(req, "rename", rename_once(&from, name, to.ino, new_name, flags, &cred));
}
