/* FUSE operations on the attributes of files and of the filesystem. */
#include <errno.h>
#include <sys/statvfs.h>

#include "base/bytes.h"
#include "base/clock.h"
#include "base/log.h"
#include "base/problems.h"
#include "fs/mount/caller.h"
#include "fs/mount/fuse_node.h"
#include "fs/mount/fuse_wire.h"
#include "fs/mount/newest_state.h"
#include "fs/mount/ops.h"
#include "fs/mount/redo_tokens.h"
#include "fs/mount/statx.h"
#include "fs/mount/synthetic.h"
#include "fs/store/layer/layers.h"
#include "fs/store/space/disk_space.h"
#include "fs/store/space/reserve.h"

static void reply_stat(fuse_req_t req, const struct stat *st, struct timespec made,
                       double timeout_s)
{
    struct pfs_statx_out out;

    if (!pfs_wire_request()->is_statx) {
        fuse_reply_attr(req, st, timeout_s);
        return;
    }
    pfs_statx_fill(st, made, timeout_s, &out);
    fuse_reply_buf(req, (const char *)&out, sizeof(out));
}

static struct timespec birth_of(const struct pfs_mount *m, uint32_t branch,
                                const struct pfs_attr *attr)
{
    const uint64_t made_ns = attr->ino == PFS_ROOT_INO ? pfs_fuse_root_made_ns(m, branch) : 0;

    return pfs_timespec_of_ns(made_ns ? made_ns : attr->btime_ns);
}

static void reply_closed_root(fuse_req_t req, struct pfs_mount *m, uint32_t branch)
{
    struct fuse_entry_param e;
    struct pfs_attr attr;
    const int err = pfs_branches_root_attr(m->node->volume, branch, &attr);

    if (err) {
        pfs_reply_result(req, "getattr", err == PFS_ENOENT || err == PFS_ERANGE ? PFS_ESTALE : err);
        return;
    }
    pfs_synthetic_root_to_entry(m, branch, &attr, &e);
    reply_stat(req, &e.attr, birth_of(m, branch, &attr), e.attr_timeout);
}

/* GETATTR and STATX. */
void pfs_op_getattr(fuse_req_t req, fuse_ino_t nodeid, struct fuse_file_info *fi)
{
    struct pfs_mount *m = pfs_mount_of(req);
    struct pfs_open_handle *open = fi ? pfs_handles_peek(fi->fh) : NULL;
    uint32_t branch;
    struct pfs_attr attr;
    struct pfs_fuse_node node;
    struct stat st;
    int err;

    if (pfs_fuse_node_is_closed_root(m, nodeid, &branch)) {
        reply_closed_root(req, m, branch);
        return;
    }
    err = pfs_fuse_node_find(m, nodeid, &node);
    if (!err && !node.tree) {
        pfs_synthetic_stat(m, (enum pfs_synthetic)node.ino, &st);
        reply_stat(req, &st, st.st_mtim, PFS_CACHE_FOREVER_S);
        return;
    }
    if (!err)
        err = pfs_fuse_node_tell(m, &node, node.ino);
    if (!err)
        err = pfs_tree_getattr(node.tree, node.ino, &attr);
    if (err) {
        pfs_reply_result(req, "getattr", err);
        return;
    }
    if (open)
        pfs_known_size_keep(open, m, attr.size);
    pfs_attr_to_stat(m, node.branch, &attr, &st);
    reply_stat(req, &st, birth_of(m, node.branch, &attr),
               pfs_attr_timeout_s(m, node.branch, &attr));
}

/* Translate libfuse's bits, some of which are the kernel's, to ours. The kernel sends "now" for
 * utimensat(UTIME_NOW): then the tree sets the time, in order with its other times. */
static unsigned set_of(int to_set)
{
    unsigned what = 0;

    if (to_set & FUSE_SET_ATTR_MODE)
        what |= PFS_SET_MODE;
    if (to_set & FUSE_SET_ATTR_UID)
        what |= PFS_SET_UID;
    if (to_set & FUSE_SET_ATTR_GID)
        what |= PFS_SET_GID;
    if (to_set & FUSE_SET_ATTR_SIZE)
        what |= PFS_SET_SIZE;
    if (to_set & FUSE_SET_ATTR_ATIME_NOW)
        what |= PFS_SET_ATIME_NOW;
    else if (to_set & FUSE_SET_ATTR_ATIME)
        what |= PFS_SET_ATIME;
    if (to_set & FUSE_SET_ATTR_MTIME_NOW)
        what |= PFS_SET_MTIME_NOW;
    else if (to_set & FUSE_SET_ATTR_MTIME)
        what |= PFS_SET_MTIME;
    if (to_set & FUSE_SET_ATTR_CTIME)
        what |= PFS_SET_CTIME;
    return what;
}

void pfs_op_setattr(fuse_req_t req, fuse_ino_t nodeid, struct stat *st, int to_set,
                    struct fuse_file_info *fi)
{
    const struct pfs_attr in = {
        .mode = st->st_mode,
        .uid = st->st_uid,
        .gid = st->st_gid,
        .size = (uint64_t)st->st_size,
        .atime_ns = pfs_ns_of_timespec(&st->st_atim),
        .mtime_ns = pfs_ns_of_timespec(&st->st_mtim),
        .ctime_ns = pfs_ns_of_timespec(&st->st_ctim),
    };
    const uint32_t uid = fuse_req_ctx(req)->uid;
    unsigned what = set_of(to_set);
    struct pfs_attr attr;
    struct pfs_fuse_node node;
    int err;

    (void)fi;
    if (!pfs_fuse_node_to_change(req, nodeid, EPERM, &node))
        return;
    if (pfs_wire_request()->kill_priv)
        what |= PFS_SET_KILL_PRIV;
    if (what) {
        err = what & PFS_SET_SIZE
                  ? pfs_redo_before_access(node.tree, node.ino, in.size, PFS_FILE_MAX)
                  : 0;
        if (!err)
            err = pfs_tree_setattr(node.tree, node.ino, what, &in, &attr);
    } else { /* chown(path, -1, -1), which clears suid; or another user is about to write */
        err = pfs_tree_getattr(node.tree, node.ino, &attr);
        if (!err && (uid == 0 || uid == attr.uid))
            err = pfs_tree_setattr(node.tree, node.ino, PFS_SET_KILL_PRIV, &in, &attr);
    }
    if (err)
        pfs_reply_result(req, "setattr", err);
    else
        pfs_reply_attr(req, node.branch, &attr);
}

void pfs_op_readlink(fuse_req_t req, fuse_ino_t nodeid)
{
    struct pfs_fuse_node node;
    size_t size;
    char *target = pfs_wire_scratch(&size);
    int err;

    if (nodeid == PFS_SYNTHETIC_SELF || nodeid == PFS_SYNTHETIC_LOCAL) {
        fuse_reply_readlink(req, pfs_synthetic_link(pfs_mount_of(req), nodeid));
        return;
    }
    if (!pfs_fuse_node_in_tree(req, nodeid, EINVAL, &node))
        return;
    err = pfs_tree_readlink(node.tree, node.ino, target);
    if (err)
        pfs_reply_result(req, "readlink", err);
    else
        fuse_reply_readlink(req, target);
}

/* The kernel neither tells a FUSE filesystem to sync at an unmount nor waits for its process. But
 * umount(8) first asks for the filesystem's type, by statfs: this is the only moment at which
 * everything can be put on disk before umount returns. */
static void sync_before_umount(fuse_req_t req)
{
    struct pfs_mount *m = pfs_mount_of(req);
    struct pfs_volume *vol = m->node->volume;
    const struct pfs_catalog *c;
    struct pfs_store *store;

    if (m->node->opt->readonly || !pfs_caller_is(req, "umount"))
        return;
    c = pfs_volume_catalog(vol);
    for (unsigned i = 0; i < c->n_branches; i++) {
        store = pfs_volume_peek(vol, c->branches[i].id);
        if (!store)
            continue;
        if (pfs_store_sync(store, pfs_store_head(store)) != 0)
            pfs_log_error("mount", "branch %s: the sync before an unmount failed: %s",
                          c->branches[i].name, pfs_err_message());
        pfs_volume_put(vol, store);
    }
    pfs_volume_catalog_put(vol, c);
}

/* A served mount reports the free space of the volume. The local disk holds only a bounded amount
 * of journal, so it matters only when it is full. */
static void show_served_space(struct pfs_mount *m, uint32_t branch, struct statvfs *sv)
{
    const struct pfs_layers_server *server = pfs_served_volume_server(m->node->served);
    const bool is_full = sv->f_blocks > 0 && sv->f_bavail == 0;
    struct pfs_space space;

    if (!server ||
        !server->space->get_sizes(server->space, pfs_id_is_view(branch) ? 0 : branch, &space))
        return;
    sv->f_files = sv->f_blocks = space.total_bytes / sv->f_frsize;
    sv->f_ffree = sv->f_favail = sv->f_bfree = space.free_bytes / sv->f_frsize;
    sv->f_bavail = is_full ? 0 : space.available_bytes / sv->f_frsize;
}

/* A branch with a capacity shows its files in that. What else limits it lowers only the available
 * space. Files aren't counted if that would keep an unmount waiting for a pageserver. */
static void show_capacity(fuse_req_t req, uint32_t tree_id, uint32_t branch, struct statvfs *sv)
{
    const struct pfs_node *node = pfs_mount_of(req)->node;
    const uint64_t capacity = pfs_branch_capacity(node->volume, branch);
    struct pfs_tree *tree;
    uint64_t used;
    bool may_read;

    if (!capacity)
        return;
    may_read = !pfs_caller_is(req, "umount") &&
               !pfs_problem_exists(node->problems, PFS_PROBLEM_PAGESERVER, NULL);
    tree = pfs_branches_shown(node->volume, tree_id);
    if ((!tree && (!may_read || pfs_branches_tree(node->volume, tree_id, &tree))) ||
        pfs_tree_used_bytes(tree, may_read, &used))
        return;
    sv->f_files = sv->f_blocks = capacity / sv->f_frsize;
    sv->f_ffree = sv->f_favail = sv->f_bfree =
        (capacity - pfs_min64(capacity, used)) / sv->f_frsize;
    sv->f_bavail = pfs_min64(sv->f_bavail, sv->f_bfree);
}

/* All branches share the disk, so its size is the same for each. Inodes use the same space; one
 * page is a fair guess of what an inode costs. */
void pfs_op_statfs(fuse_req_t req, fuse_ino_t nodeid)
{
    struct pfs_mount *m = pfs_mount_of(req);
    const uint64_t unit = m->node->page_size;
    struct pfs_io *io = pfs_volume_dir_io(m->node->volume_dir);
    struct statvfs sv = {.f_bsize = unit, .f_frsize = unit, .f_namemax = PFS_NAME_MAX};
    uint64_t free_bytes, total_bytes, space;
    const uint32_t tree_id = pfs_st_ino_branch(nodeid) ? pfs_st_ino_branch(nodeid) : m->root;
    uint32_t branch = tree_id;
    pfs_lsn lsn;

    if (pfs_newest_state_is_shown(m)) /* a view of the branch, whose limits count */
        (void)pfs_branches_state(m->node->volume, tree_id, &branch, &lsn);
    sync_before_umount(req);
    if (io->ops->space(io, &free_bytes, &total_bytes) == 0) {
        sv.f_blocks = total_bytes / unit;
        sv.f_bfree = free_bytes / unit;
        space = pfs_reserve_available(pfs_volume_dir_reserve(m->node->volume_dir), io);
        space -= pfs_min64(space, pfs_branch_headroom(m->node->volume, branch));
        sv.f_bavail = pfs_min64(space, free_bytes) / unit;
        sv.f_ffree = sv.f_favail = sv.f_bfree;
        sv.f_files = sv.f_blocks;
    }
    show_served_space(m, branch, &sv);
    show_capacity(req, tree_id, branch, &sv);
    fuse_reply_statfs(req, &sv);
}
