/* FUSE operations on open directories: opening, listing, syncing and closing them. */
#include <fcntl.h>
#include <string.h>

#include "fs/mount/fuse_node.h"
#include "fs/mount/fuse_wire.h"
#include "fs/mount/ops.h"
#include "fs/mount/past_access.h"
#include "fs/mount/synthetic.h"

/* The kernel may cache the list of names, since it notices changes made through it. The access time
 * is updated as for files. */
static void set_caching(struct pfs_mount *m, fuse_ino_t nodeid, const struct pfs_fuse_node *node,
                        struct pfs_handle *handle, struct fuse_file_info *fi)
{
    if (m->node->opt->atime == PFS_ATIME_RELATIME && !(fi->flags & O_NOATIME))
        pfs_fuse_node_accessed(m, nodeid, node);
    fi->cache_readdir = pfs_dir_may_be_cached(node->tree, handle);
    fi->keep_cache =
        m->node->opt->atime != PFS_ATIME_STRICT && !pfs_fuse_node_is_shared(m, node->branch);
}

void pfs_op_opendir(fuse_req_t req, fuse_ino_t nodeid, struct fuse_file_info *fi)
{
    struct pfs_mount *m = pfs_mount_of(req);
    struct pfs_open_handle *open;
    struct pfs_fuse_node node;
    int err = pfs_fuse_node_find(m, nodeid, &node);

    if (!err)
        err = pfs_past_check_read(req, &node);
    if (err) {
        pfs_reply_result(req, "opendir", err);
        return;
    }
    open = pfs_open_handle_new();
    err = !open       ? PFS_ENOMEM
          : node.tree ? pfs_tree_open_dir(node.tree, node.ino, &open->handle)
                      : 0;
    if (err) {
        if (open)
            pfs_open_handle_free(open);
        pfs_reply_result(req, "opendir", err);
        return;
    }
    if (node.tree)
        set_caching(m, nodeid, &node, open->handle, fi);
    open->nodeid = nodeid;
    open->tree = node.tree;
    if (pfs_handles_add(&m->handles, open, req, fi))
        fuse_reply_open(req, fi);
}

void pfs_op_releasedir(fuse_req_t req, fuse_ino_t nodeid, struct fuse_file_info *fi)
{
    (void)nodeid;
    pfs_handles_close(&pfs_mount_of(req)->handles, fi->fh);
    fuse_reply_err(req, 0);
}

/* --- reading --------------------------------------------------------------------------------- */

struct filling {
    fuse_req_t req;
    struct pfs_mount *m;
    uint32_t branch;
    bool plus;
    uint64_t above; /* st_ino of ".." if that is outside the tree; else 0 */
    char *buf;
    size_t size, used;
};

static bool is_dots(const char *name)
{
    return strcmp(name, ".") == 0 || strcmp(name, "..") == 0;
}

static int fill(void *ctx, const char *name, const struct pfs_attr *attr, uint64_t off)
{
    struct filling *f = ctx;
    struct fuse_entry_param e = {0};
    char *at = f->buf + f->used;
    size_t space_left = f->size - f->used, len;

    if (f->plus && !is_dots(name)) {
        pfs_attr_to_entry(f->m, f->branch, attr, &e);
    } else {
        e.attr.st_ino = pfs_tree_st_ino(f->branch, attr->ino);
        e.attr.st_mode = attr->mode;
        if (f->above && strcmp(name, "..") == 0)
            e.attr.st_ino = f->above;
    }
    if (f->plus)
        len = fuse_add_direntry_plus(f->req, at, space_left, name, &e, (off_t)off);
    else
        len = fuse_add_direntry(f->req, at, space_left, name, &e.attr, (off_t)off);
    if (len > space_left)
        return 1;
    f->used += len;
    return 0;
}

static void read_dir(fuse_req_t req, fuse_ino_t nodeid, size_t size, off_t off, uint64_t fh,
                     bool plus)
{
    struct pfs_open_handle *open = pfs_handles_get(req, fh);
    struct filling f = {.req = req, .m = pfs_mount_of(req), .plus = plus};
    struct pfs_fuse_node node;
    size_t space_left;
    int err;

    if (!open)
        return;
    f.buf = pfs_wire_scratch(&space_left);
    f.size = size < space_left ? size : space_left;
    err = pfs_fuse_node_find(f.m, nodeid, &node);
    if (!err && off <= 0 && (nodeid == PFS_SYNTHETIC_BRANCHES || nodeid == PFS_SYNTHETIC_SNAPSHOTS))
        err = pfs_synthetic_refresh(f.m);
    if (!err && !open->tree) {
        f.used = pfs_synthetic_readdir(req, (enum pfs_synthetic)node.ino, open, plus, off, f.buf,
                                       f.size);
    } else if (!err) {
        f.branch = node.branch;
        if (pfs_fuse_node_is_root(&node) && node.branch != f.m->root)
            f.above = pfs_synthetic_above(node.branch);
        err = pfs_tree_readdir(open->tree, open->handle, (uint64_t)off, plus, fill, &f);
    }
    /* Entries in the buffer carry references, so they must be delivered. A lasting error is
     * reported by the next call. */
    if (err && f.used == 0)
        pfs_reply_result(req, "readdir", err);
    else
        fuse_reply_buf(req, f.buf, f.used);
}

void pfs_op_readdir(fuse_req_t req, fuse_ino_t nodeid, size_t size, off_t off,
                    struct fuse_file_info *fi)
{
    read_dir(req, nodeid, size, off, fi->fh, false);
}

void pfs_op_readdirplus(fuse_req_t req, fuse_ino_t nodeid, size_t size, off_t off,
                        struct fuse_file_info *fi)
{
    read_dir(req, nodeid, size, off, fi->fh, true);
}
