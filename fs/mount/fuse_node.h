/* Translates between the kernel's node IDs and inodes of branches, converts their attributes, and
 * sends replies. Here a *node* is a FUSE node, and a *view* is a read-only state of a branch. A
 * *synthetic* node belongs to no branch (synthetic.h).
 *
 *   nodeid                   meaning
 *   -----------------------  ------------------------------------------------------------------
 *   1                        the mount's root: of a branch or view (branch=), or synthetic
 *   2, 3                     branches/ and snapshots/, in the root or in .pagefs/
 *   4                        .pagefs/, if the mount's root is a branch or view
 *   5                        .pagefs/branches/NAME of the branch that is the root: a symlink to the
 *                            root, since a directory can't be in two places
 *   6                        local, in the root or in .pagefs/: a symlink to the volume's directory
 *   from 1 << 16             stand-ins for snapshots that are being removed (snapshot_rmdir.h)
 *   see fs/tree/st_ino.h     an inode of a branch or view (branches.h). This is also its st_ino,
 *                            even for the root of the mounted branch, whose nodeid is 1 */
#ifndef PFS_MOUNT_FUSE_NODE_H
#define PFS_MOUNT_FUSE_NODE_H

#include <stdbool.h>
#include <stdint.h>

#include "fs/mount/mount.h"

enum pfs_synthetic {
    PFS_SYNTHETIC_ROOT = FUSE_ROOT_ID,
    PFS_SYNTHETIC_BRANCHES = 2,
    PFS_SYNTHETIC_SNAPSHOTS = 3,
    PFS_SYNTHETIC_HIDDEN = 4,
    PFS_SYNTHETIC_SELF = 5,
    PFS_SYNTHETIC_LOCAL = 6,
};

struct pfs_fuse_node {
    struct pfs_tree *tree; /* NULL: synthetic */
    uint32_t branch;       /* the branch or view */
    uint64_t ino;          /* the inode in the branch; for a synthetic node: enum pfs_synthetic */
    struct pfs_tree *preview;
};

/* Resolve a node ID. Errors: PFS_ESTALE the ID was never assigned, or its branch or view is gone
 * (ENOENT would tell programs that a file was deleted, or that a listing is complete); those of
 * opening a branch, since an NFS client may ask for nodes from before the last mount. */
int pfs_fuse_node_find(struct pfs_mount *m, uint64_t nodeid,
                       struct pfs_fuse_node *out) PFS_MUST_USE;

/* A node is being opened for reading: update its access time if the mount's atime option says so,
 * and make the kernel ask for its attributes again (cached pages stay valid). */
void pfs_fuse_node_accessed(const struct pfs_mount *m, uint64_t nodeid,
                            const struct pfs_fuse_node *node);

/* Find the node of an operation on files and directories of branches. If that fails, or the node is
 * synthetic, answer the request (for a synthetic node with errno_of_synthetic) and return false. */
bool pfs_fuse_node_in_tree(fuse_req_t req, uint64_t nodeid, int errno_of_synthetic,
                           struct pfs_fuse_node *out);

/* Like pfs_fuse_node_in_tree(), for an operation that changes the tree: on a served volume this
 * acquires the branch. Nodes that the request has found before are no longer valid. */
bool pfs_fuse_node_to_change(fuse_req_t req, uint64_t nodeid, int errno_of_synthetic,
                             struct pfs_fuse_node *out);
/* Like pfs_fuse_node_to_change(), but for a node that was already resolved, and without replying to
 * the request. Errors: PFS_EROFS another machine writes the branch; PFS_ESTALE the branch is gone;
 * those of acquiring. */
int pfs_fuse_node_acquire(struct pfs_mount *m, struct pfs_fuse_node *node) PFS_MUST_USE;
/* Record that the reply to this request reports the inode `ino` of the node's tree to the kernel.
 * Errors: PFS_ESTALE the inode is from an earlier state; the kernel then walks the whole path
 * again. */
int pfs_fuse_node_tell(const struct pfs_mount *m, const struct pfs_fuse_node *node, uint64_t ino);
/* Whether the kernel's cached state of the node was up to date when the kernel built this request.
 * The node is a file that the request opens, or a directory whose entries it changes. If not, the
 * caller must reply ESTALE, which makes the kernel repeat the whole system call. */
bool pfs_fuse_node_is_current(const struct pfs_mount *m, const struct pfs_fuse_node *node);
/* Like pfs_fuse_node_to_change(), for a directory whose entries change. The directory must also
 * pass pfs_fuse_node_is_current(). */
bool pfs_fuse_dir_to_change(fuse_req_t req, uint64_t nodeid, struct pfs_fuse_node *out);

/* Like pfs_fuse_node_in_tree(), for operations that only read a node. It doesn't open a branch just
 * for its root directory, so that `ls -l branches/` doesn't open all branches. The node's tree is
 * valid until pfs_fuse_node_end(). */
bool pfs_fuse_node_preview(fuse_req_t req, uint64_t nodeid, int errno_of_synthetic,
                           struct pfs_fuse_node *out);
void pfs_fuse_node_end(struct pfs_mount *m, const struct pfs_fuse_node *node);

/* Is the node outside all branches? */
static inline bool pfs_fuse_node_is_synthetic(const struct pfs_mount *m, uint64_t nodeid)
{
    return pfs_st_ino_branch(nodeid) == 0 && (nodeid != FUSE_ROOT_ID || m->root == 0);
}

/* The branch or view whose root directory this is, without opening it; 0: it is another node. */
uint32_t pfs_fuse_node_root_of(const struct pfs_mount *m, uint64_t nodeid);

/* Is this the root directory of a branch or view that isn't open? Sets *branch. */
bool pfs_fuse_node_is_closed_root(struct pfs_mount *m, uint64_t nodeid, uint32_t *branch);

/* Is this the root directory of a branch or view? */
static inline bool pfs_fuse_node_is_root(const struct pfs_fuse_node *node)
{
    return node->tree && node->ino == PFS_ROOT_INO;
}

/* Whether another machine has taken over the branch from which a file was opened. This mount then
 * has only an old state of the branch, so reading and writing the file fail with ESTALE. */
bool pfs_handle_is_lost(const struct pfs_mount *m, const struct pfs_open_handle *open);

static inline struct pfs_mount *pfs_mount_of(fuse_req_t req)
{
    return fuse_req_userdata(req);
}

/* --- answers: each ends the request ----------------------------------------------------------- */

/* Answer with the errno of a negative enum pfs_err, or with success. Errors that mean damage are
 * logged with the operation's name. */
void pfs_reply_result(fuse_req_t req, const char *op, int err);
/* Answer with the inode that an operation found or created. The kernel then holds the reference
 * taken by the operation. */
void pfs_reply_entry(fuse_req_t req, uint32_t branch, const struct pfs_attr *attr);
void pfs_reply_attr(fuse_req_t req, uint32_t branch, const struct pfs_attr *attr);
/* Answer that the name doesn't exist; the kernel may cache that. */
void pfs_reply_no_entry(fuse_req_t req, uint32_t branch);

/* Limits messages that could otherwise fill the log, thousands of lines per second. */
struct pfs_log_limit {
    uint64_t lines_a_second;
    _Atomic uint64_t second, lines;
};
/* May another line be logged? */
bool pfs_log_limit_pass(struct pfs_log_limit *limit);

/* --- attributes ------------------------------------------------------------------------------- */

#define PFS_CACHE_FOREVER_S 86400.0 /* for attributes that only the kernel's own requests change */

/* Whether other machines can write the branch while this mount runs: pageservers serve it, and it
 * isn't the mount's root. Its tree may be replaced by a newer one (branches.h). So what the kernel
 * caches of it expires soon, and pages are dropped at the next open(). */
static inline bool pfs_fuse_node_is_shared(const struct pfs_mount *m, uint32_t branch)
{
    return m->node->served && branch > 0 && !pfs_id_is_view(branch) && branch != m->root;
}
/* How long the kernel may cache the branch's dentries, including negative ones. */
double pfs_names_timeout_s(const struct pfs_mount *m, uint32_t branch);

/* When the fork or snapshot with this number was made. 0: it is neither, or it is the mount's root;
 * its root directory then shows the times that are stored. */
uint64_t pfs_fuse_root_made_ns(const struct pfs_mount *m, uint32_t id);
/* Attributes in the kernel's format, including st_ino. */
void pfs_attr_to_stat(const struct pfs_mount *m, uint32_t branch, const struct pfs_attr *attr,
                      struct stat *st);
void pfs_attr_to_entry(const struct pfs_mount *m, uint32_t branch, const struct pfs_attr *attr,
                       struct fuse_entry_param *e);

/* How long the kernel may cache the attributes: not at all if they can change without a request
 * from it. */
double pfs_attr_timeout_s(const struct pfs_mount *m, uint32_t branch, const struct pfs_attr *attr);

#endif
