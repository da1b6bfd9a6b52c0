#include "fs/mount/past_access.h"

#include <linux/capability.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "base/log.h"
#include "fs/api/delegation.h"
#include "fs/mount/caller.h"
#include "fs/node/mountpoint.h"

#define FMODE_EXEC 0x20 /* the kernel's own flag: the file is opened to be executed */

static bool is_restricted(fuse_req_t req, const struct pfs_fuse_node *node)
{
    return node->tree && pfs_id_is_view(node->branch) && node->branch != pfs_mount_of(req)->root &&
           fuse_req_ctx(req)->uid != 0;
}

/* If the sender's supplementary groups can't be read, only its own group counts. */
static bool has_grant(fuse_req_t req)
{
    const struct fuse_ctx *ctx = fuse_req_ctx(req);
    unsigned n;
    gid_t *groups = pfs_caller_groups(ctx->pid, &n);
    bool may_read = false;

    for (unsigned i = 0; i < n; i++)
        may_read |= groups[i] == PFS_PAST_READER_GID;
    if (groups)
        groups[n] = ctx->gid;
    if (!may_read)
        may_read = pfs_delegation_rights(pfs_mount_of(req)->node, ctx->uid,
                                         groups ? groups : &ctx->gid, n + 1) &
                   PFS_GRANT_CREATE;
    free(groups);
    return may_read;
}

int pfs_past_check_read(fuse_req_t req, const struct pfs_fuse_node *node)
{
    static struct pfs_log_limit limit = {.lines_a_second = 1};
    const uid_t caller = fuse_req_ctx(req)->uid;
    struct pfs_attr attr;
    int err;

    if (!is_restricted(req, node) || caller == pfs_mount_of(req)->owner_uid)
        return 0;
    err = pfs_tree_getattr(node->tree, node->ino, &attr);
    if (err || attr.uid == caller || pfs_caller_is_capable(req, CAP_DAC_READ_SEARCH) ||
        has_grant(req))
        return err;
    if (pfs_log_limit_pass(&limit)) /* an errno can't explain it */
        pfs_log_info("mount",
                     "snapshots/: user %u was refused a file of user %u. The past of other users' "
                     "files needs a grant: pagefs allow USER",
                     (unsigned)caller, (unsigned)attr.uid);
    return PFS_EACCES;
}

int pfs_past_check_open(fuse_req_t req, const struct pfs_fuse_node *node, int flags)
{
    struct pfs_attr attr;
    size_t len;
    int err = pfs_past_check_read(req, node);

    if (err || !(flags & FMODE_EXEC) || !is_restricted(req, node))
        return err;
    err = pfs_tree_getattr(node->tree, node->ino, &attr);
    if (err)
        return err;
    const bool has_capabilities =
        pfs_tree_getxattr(node->tree, node->ino, "security.capability", NULL, 0, &len) == 0;

    return attr.mode & (S_ISUID | S_ISGID) || has_capabilities ? PFS_EACCES : 0;
}
