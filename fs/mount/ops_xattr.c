/* FUSE operations on extended attributes. */
#include <errno.h>
#include <linux/capability.h>
#include <string.h>

#include "fs/mount/caller.h"
#include "fs/mount/fuse_node.h"
#include "fs/mount/fuse_wire.h"
#include "fs/mount/handover.h"
#include "fs/mount/info_xattr.h"
#include "fs/mount/ops.h"
#include "fs/mount/past_access.h"
#include "fs/mount/request_slot.h"
#include "fs/mount/root_xattr.h"

/* With noxattr, each kind of request comes only once: the kernel takes ENOSYS for "never ask
 * again". What matters is getxattr(security.capability), which the kernel otherwise sends before a
 * write if it has asked for the file's attributes since the last one. */
static bool refuse_xattr(fuse_req_t req)
{
    const bool refuse = pfs_mount_of(req)->node->opt->no_xattr;

    if (refuse)
        fuse_reply_err(req, ENOSYS);
    return refuse;
}

/* Whether the request has already made or removed the attribute, in an earlier process. */
static bool was_done(const struct pfs_fuse_node *node, const char *name)
{
    size_t len;

    return pfs_handover &&
           pfs_request_was_done(pfs_tree_getxattr(node->tree, node->ino, name, NULL, 0, &len) == 0);
}

/* If SETXATTR_EXT was negotiated, the name, value and size that libfuse passes are wrong. */
void pfs_op_setxattr(fuse_req_t req, fuse_ino_t nodeid, const char *name, const char *value,
                     size_t size, int flags)
{
    const struct pfs_wire_request *r = pfs_wire_request();
    struct pfs_fuse_node node;

    (void)name, (void)value, (void)size, (void)flags;
    if (refuse_xattr(req))
        return;
    if (!r->xattr_name)
        fuse_reply_err(req, EINVAL);
    else if (pfs_info_xattr_is(r->xattr_name))
        fuse_reply_err(req, EPERM);
    else if (pfs_fuse_node_to_change(req, nodeid, EPERM, &node))
        pfs_reply_result(req, "setxattr",
                         was_done(&node, r->xattr_name)
                             ? 0
                             : pfs_tree_setxattr(node.tree, node.ino, r->xattr_name, r->xattr_value,
                                                 r->xattr_size, (int)r->xattr_flags, r->kill_sgid));
}

/* Answer a request for a value or a list: with its length if size is 0, else with the data. */
static void reply_xattr(fuse_req_t req, const char *op, int err, size_t size, const void *data,
                        size_t len)
{
    if (err)
        pfs_reply_result(req, op, err);
    else if (size == 0)
        fuse_reply_xattr(req, len);
    else
        fuse_reply_buf(req, data, len);
}

/* `ls -l branches` asks for xattrs, which mustn't fetch an archived branch. */
static bool is_archived_without_xattrs(fuse_req_t req, fuse_ino_t nodeid)
{
    struct pfs_mount *m = pfs_mount_of(req);
    uint32_t branch;

    return pfs_fuse_node_is_closed_root(m, nodeid, &branch) &&
           pfs_branch_archived_root(m->node->volume, branch, &(struct pfs_attr){0});
}

void pfs_op_getxattr(fuse_req_t req, fuse_ino_t nodeid, const char *name, size_t size)
{
    struct pfs_fuse_node node;
    size_t capacity, len = 0;
    void *value = pfs_wire_scratch(&capacity);
    int err;

    if (refuse_xattr(req))
        return;
    if (size > capacity)
        size = capacity;
    if (pfs_root_xattr_is(name)) {
        err = pfs_root_xattr_get(pfs_mount_of(req), nodeid, name, value, size, &len);
        reply_xattr(req, "getxattr", err, size, value, len);
        return;
    }
    if (is_archived_without_xattrs(req, nodeid) && !pfs_info_xattr_is(name)) {
        fuse_reply_err(req, ENODATA);
        return;
    }
    if (!pfs_fuse_node_preview(req, nodeid, ENODATA, &node))
        return;
    if (pfs_info_xattr_is(name))
        err = pfs_info_xattr_get(pfs_mount_of(req), &node, name, value, size, &len);
    else if (strncmp(name, "user.", strlen("user.")) != 0 ||
             !(err = pfs_past_check_read(req, &node)))
        err = pfs_tree_getxattr(node.tree, node.ino, name, value, size, &len);
    pfs_fuse_node_end(pfs_mount_of(req), &node);
    reply_xattr(req, "getxattr", err, size, value, len);
}

/* Remove trusted.* from a list of names, unless the caller may see them. Returns the new length. */
static size_t hide_trusted(fuse_req_t req, char *list, size_t len)
{
    static const char prefix[] = "trusted.";
    size_t kept = 0, n;

    for (size_t at = 0; at < len; at += n) {
        n = strlen(list + at) + 1;
        if (strncmp(list + at, prefix, sizeof(prefix) - 1) == 0) {
            if (pfs_caller_is_capable(req, CAP_SYS_ADMIN))
                return len;
            continue;
        }
        memmove(list + kept, list + at, n);
        kept += n;
    }
    return kept;
}

/* The kernel hides trusted.* from callers who may not read it, except for the names in a list. */
void pfs_op_listxattr(fuse_req_t req, fuse_ino_t nodeid, size_t size)
{
    struct pfs_fuse_node node;
    size_t capacity, len = 0;
    void *list = pfs_wire_scratch(&capacity);
    int err;

    if (refuse_xattr(req))
        return;
    if (pfs_fuse_node_is_synthetic(pfs_mount_of(req), nodeid) ||
        is_archived_without_xattrs(req, nodeid)) {
        reply_xattr(req, "listxattr", 0, size, list, 0);
        return;
    }
    if (!pfs_fuse_node_preview(req, nodeid, ENODATA, &node))
        return;
    err = pfs_tree_listxattr(node.tree, node.ino, list, capacity, &len);
    pfs_fuse_node_end(pfs_mount_of(req), &node);
    if (!err)
        len = hide_trusted(req, list, len);
    if (err == PFS_ERANGE && size == 0) { /* too long to be listed: the next call will say so */
        err = 0;
        len = PFS_XATTR_MAX;
    }
    if (!err && size > 0 && len > size)
        err = PFS_ERANGE;
    reply_xattr(req, "listxattr", err, size, list, len);
}

void pfs_op_removexattr(fuse_req_t req, fuse_ino_t nodeid, const char *name)
{
    struct pfs_fuse_node node;

    if (refuse_xattr(req))
        return;
    if (pfs_info_xattr_is(name))
        fuse_reply_err(req, EPERM);
    else if (pfs_fuse_node_to_change(req, nodeid, EPERM, &node))
        pfs_reply_result(req, "removexattr",
                         was_done(&node, name) ? 0
                                               : pfs_tree_removexattr(node.tree, node.ino, name));
}
