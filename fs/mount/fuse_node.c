#include "fs/mount/fuse_node.h"

#include <errno.h>
#include <stdatomic.h>
#include <string.h>
#include <sys/stat.h>

#include "base/clock.h"
#include "base/log.h"
#include "base/problems.h"
#include "fs/mount/fuse_wire.h"
#include "fs/mount/newest_state.h"
#include "fs/mount/parking.h"
#include "fs/mount/request_slot.h"
#include "fs/mount/space_wait.h"
#include "fs/store/store_mirror.h"
#include "fs/tree/provisional.h"
#include "fs/volume/branch/branch_names.h"

#define SHARED_S 0.5

/* Whether the option isolate forbids a node. No name leads there, but a file handle can name any
 * node. A mount that follows a writer has had other views as its root, whose files may be open. */
static bool is_cut_off(const struct pfs_mount *m, uint64_t nodeid)
{
    const uint32_t branch = pfs_st_ino_branch(nodeid);

    if (!m->node->opt->isolate)
        return false;
    if (branch == 0)
        return nodeid != FUSE_ROOT_ID && nodeid != PFS_SYNTHETIC_HIDDEN &&
               nodeid != PFS_SYNTHETIC_LOCAL;
    return branch != m->root && !(pfs_id_is_view(branch) && pfs_newest_state_is_shown(m));
}

int pfs_fuse_node_find(struct pfs_mount *m, uint64_t nodeid, struct pfs_fuse_node *out)
{
    const uint32_t root = atomic_load_explicit(&m->root, memory_order_relaxed);
    const uint64_t asked = nodeid;
    int err;

    if (is_cut_off(m, nodeid))
        return pfs_fail(PFS_ESTALE, "no node %llu", (unsigned long long)nodeid);
    if (nodeid == FUSE_ROOT_ID && root)
        nodeid = pfs_tree_st_ino(root, PFS_ROOT_INO);
    out->branch = pfs_st_ino_branch(nodeid);
    out->ino = pfs_st_ino_inode(nodeid);
    out->tree = out->preview = NULL;
    if (out->branch) {
        err = pfs_branches_tree(m->node->volume, out->branch, &out->tree);
        if (err == PFS_ENOENT)
            err = PFS_ESTALE;
        /* While this request waited, another branch may have become the root. */
        return asked == FUSE_ROOT_ID && root != m->root ? pfs_fuse_node_find(m, asked, out) : err;
    }
    if (nodeid < PFS_SYNTHETIC_ROOT || nodeid > PFS_SYNTHETIC_LOCAL ||
        (!root && (nodeid == PFS_SYNTHETIC_HIDDEN || nodeid == PFS_SYNTHETIC_SELF)))
        return pfs_fail(PFS_ESTALE, "no node %llu", (unsigned long long)nodeid);
    return 0;
}

/* A notification from a handler may deadlock if it has to wait for pages. This one concerns no
 * pages, and an inode that the caller holds. */
void pfs_fuse_node_accessed(const struct pfs_mount *m, uint64_t nodeid,
                            const struct pfs_fuse_node *node)
{
    if (pfs_tree_accessed(node->tree, node->ino))
        (void)fuse_lowlevel_notify_inval_inode(m->se, nodeid, -1, 0);
}

bool pfs_fuse_node_in_tree(fuse_req_t req, uint64_t nodeid, int errno_of_synthetic,
                           struct pfs_fuse_node *out)
{
    int err = pfs_fuse_node_find(pfs_mount_of(req), nodeid, out);

    if (err)
        pfs_reply_result(req, "open of a branch", err);
    else if (!out->tree)
        fuse_reply_err(req, errno_of_synthetic);
    return !err && out->tree;
}

int pfs_fuse_node_acquire(struct pfs_mount *m, struct pfs_fuse_node *node)
{
    static struct pfs_log_limit limit = {.lines_a_second = 1};
    struct pfs_attr attr;
    int err;

    if (!pfs_tree_is_provisional(node->tree))
        return 0;
    pfs_branch_note_writer(m->node->volume, node->branch, pfs_wire_request()->pid);
    err = pfs_branches_tree_to_change(m->node->volume, node->branch, &node->tree);
    if (err == PFS_EROFS && pfs_log_limit_pass(&limit))
        pfs_log_info("mount", "a change was refused: %s", pfs_err_message());
    if (!err) /* files that are open may have another content now */
        pfs_notifier_wait_for(&m->notifier, PFS_NS_PER_S);
    if (!err) /* if the inode is gone, its name may lead to another */
        err = pfs_tree_getattr(node->tree, node->ino, &attr);
    return err == PFS_ENOENT ? PFS_ESTALE : err;
}

bool pfs_fuse_node_to_change(fuse_req_t req, uint64_t nodeid, int errno_of_synthetic,
                             struct pfs_fuse_node *out)
{
    int err;

    if (!pfs_fuse_node_in_tree(req, nodeid, errno_of_synthetic, out))
        return false;
    err = pfs_fuse_node_acquire(pfs_mount_of(req), out);
    if (err)
        pfs_reply_result(req, "acquiring a branch", err);
    return !err;
}

int pfs_fuse_node_tell(const struct pfs_mount *m, const struct pfs_fuse_node *node, uint64_t ino)
{
    return !pfs_fuse_node_is_shared(m, node->branch) ||
                   pfs_tree_note_reported(node->tree, ino, pfs_wire_request()->pid)
               ? 0
               : PFS_ESTALE;
}

/* When the kernel repeats a call, it asks for all that it doesn't have from a writer's tree, so one
 * refusal is enough. A request that an earlier process may have carried out can't be refused. */
bool pfs_fuse_node_is_current(const struct pfs_mount *m, const struct pfs_fuse_node *node)
{
    if (!pfs_fuse_node_is_shared(m, node->branch) ||
        pfs_tree_was_reported(node->tree, node->ino, pfs_wire_request()->pid) ||
        pfs_request_is_repeated())
        return true;
    (void)pfs_fuse_node_tell(m, node, node->ino);
    return false;
}

bool pfs_fuse_dir_to_change(fuse_req_t req, uint64_t nodeid, struct pfs_fuse_node *out)
{
    if (!pfs_fuse_node_to_change(req, nodeid, EPERM, out))
        return false;
    if (pfs_fuse_node_is_current(pfs_mount_of(req), out))
        return true;
    fuse_reply_err(req, ESTALE);
    return false;
}

uint32_t pfs_fuse_node_root_of(const struct pfs_mount *m, uint64_t nodeid)
{
    const uint32_t id = pfs_st_ino_branch(nodeid);

    if (nodeid == FUSE_ROOT_ID)
        return m->root;
    return nodeid == pfs_tree_st_ino(id, PFS_ROOT_INO) && !is_cut_off(m, nodeid) ? id : 0;
}

bool pfs_fuse_node_is_closed_root(struct pfs_mount *m, uint64_t nodeid, uint32_t *branch)
{
    *branch = pfs_fuse_node_root_of(m, nodeid);
    return *branch && nodeid != FUSE_ROOT_ID && !pfs_branches_shown(m->node->volume, *branch);
}

bool pfs_fuse_node_preview(fuse_req_t req, uint64_t nodeid, int errno_of_synthetic,
                           struct pfs_fuse_node *out)
{
    struct pfs_mount *m = pfs_mount_of(req);
    int err;

    if (!pfs_fuse_node_is_closed_root(m, nodeid, &out->branch))
        return pfs_fuse_node_in_tree(req, nodeid, errno_of_synthetic, out);
    out->ino = PFS_ROOT_INO;
    err = pfs_branches_preview(m->node->volume, out->branch, &out->tree, &out->preview);
    if (err == PFS_ENOENT || err == PFS_ERANGE)
        fuse_reply_err(req, ESTALE);
    else if (err)
        pfs_reply_result(req, "looking at a branch", err);
    return !err;
}

void pfs_fuse_node_end(struct pfs_mount *m, const struct pfs_fuse_node *node)
{
    pfs_branches_close_preview(m->node->volume, node->preview);
}

bool pfs_handle_is_lost(const struct pfs_mount *m, const struct pfs_open_handle *open)
{
    return m->node->served && open->tree && !pfs_tree_is_provisional(open->tree) &&
           pfs_store_is_fenced(pfs_tree_store(open->tree));
}

/* --- answers --------------------------------------------------------------------------------- */

/* A damaged volume may cause the same message thousands of times a second. */
bool pfs_log_limit_pass(struct pfs_log_limit *limit)
{
    uint64_t now = pfs_mono_ns() / PFS_NS_PER_S;

    if (atomic_exchange(&limit->second, now) != now)
        atomic_store(&limit->lines, 0);
    return atomic_fetch_add(&limit->lines, 1) < limit->lines_a_second;
}

void pfs_reply_result(fuse_req_t req, const char *op, int err)
{
    static struct pfs_log_limit limit = {.lines_a_second = 5};
    bool is_severe = err == PFS_ECORRUPT || err == PFS_EIO || err == PFS_EVERSION ||
                     err == PFS_EINTERNAL || err == PFS_ENOMEM;

    if (err && (pfs_request_is_parked() || pfs_request_defer(req, err))) {
        fuse_reply_none(req);
        return;
    }
    if (err == PFS_ECORRUPT)
        pfs_problem_set(pfs_mount_of(req)->node->problems, PFS_PROBLEM_DAMAGE, &limit, 0,
                        "%s failed: %s", op, pfs_err_message());
    if (is_severe && pfs_log_limit_pass(&limit))
        pfs_log_error("mount", "%s failed with %s: %s", op, pfs_err_name(err), pfs_err_message());
    fuse_reply_err(req, pfs_err_errno(err));
}

void pfs_reply_no_entry(fuse_req_t req, uint32_t branch)
{
    struct fuse_entry_param e = {.entry_timeout = pfs_names_timeout_s(pfs_mount_of(req), branch)};

    fuse_reply_entry(req, &e);
}

void pfs_reply_entry(fuse_req_t req, uint32_t branch, const struct pfs_attr *attr)
{
    struct fuse_entry_param e;

    pfs_attr_to_entry(pfs_mount_of(req), branch, attr, &e);
    fuse_reply_entry(req, &e);
}

/* A write clears a file's suid and sgid, which the kernel learns only by asking. */
double pfs_attr_timeout_s(const struct pfs_mount *m, uint32_t branch, const struct pfs_attr *attr)
{
    return S_ISREG(attr->mode) && attr->mode & (S_ISUID | S_ISGID) ? 0
                                                                   : pfs_names_timeout_s(m, branch);
}

/* A tree that shows another machine's branch may be replaced by a newer one at any time. With old
 * names and sizes, the kernel would then cut reads short, and append in the wrong place. */
double pfs_names_timeout_s(const struct pfs_mount *m, uint32_t branch)
{
    struct pfs_tree *tree;

    if (!pfs_fuse_node_is_shared(m, branch))
        return PFS_CACHE_FOREVER_S;
    tree = pfs_branches_shown(m->node->volume, branch);
    return tree && pfs_store_role(pfs_tree_store(tree)) == PFS_STORE_WRITER ? SHARED_S : 0;
}

void pfs_reply_attr(fuse_req_t req, uint32_t branch, const struct pfs_attr *attr)
{
    struct stat st;

    pfs_attr_to_stat(pfs_mount_of(req), branch, attr, &st);
    fuse_reply_attr(req, &st, pfs_attr_timeout_s(pfs_mount_of(req), branch, attr));
}

/* --- attributes ------------------------------------------------------------------------------ */

uint64_t pfs_fuse_root_made_ns(const struct pfs_mount *m, uint32_t id)
{
    if (id == m->root)
        return 0;
    if (pfs_id_is_view(id)) {
        const struct pfs_view_name name = pfs_branches_view_name(m->node->volume, id);

        return name.kind == PFS_VIEW_SNAPSHOT ? name.key : 0;
    }
    const struct pfs_catalog *c = pfs_volume_catalog(m->node->volume);
    const struct pfs_branch_ref *ref = pfs_catalog_branch(c, id);
    const uint64_t made_ns = ref && ref->parent ? ref->created_ns : 0;

    pfs_volume_catalog_put(m->node->volume, c);
    return made_ns;
}

/* The directory of a branch or snapshot shows the time of its creation instead of inherited times.
 * Later changes in a branch's directory count, since programs cache a listing by its mtime. */
static void show_root_times(const struct pfs_mount *m, uint32_t id, const struct pfs_attr *attr,
                            struct stat *st)
{
    const uint64_t made_ns = pfs_fuse_root_made_ns(m, id);

    if (made_ns && (pfs_id_is_view(id) || attr->mtime_ns < made_ns))
        st->st_mtim = pfs_timespec_of_ns(made_ns);
    if (made_ns && (pfs_id_is_view(id) || attr->ctime_ns < made_ns))
        st->st_ctim = pfs_timespec_of_ns(made_ns);
}

void pfs_attr_to_stat(const struct pfs_mount *m, uint32_t branch, const struct pfs_attr *attr,
                      struct stat *st)
{
    memset(st, 0, sizeof(*st));
    st->st_ino = pfs_tree_st_ino(branch, attr->ino);
    st->st_mode = attr->mode;
    st->st_nlink = attr->nlink;
    st->st_uid = attr->uid;
    st->st_gid = attr->gid;
    st->st_rdev = attr->rdev;
    st->st_size = (off_t)attr->size;
    st->st_blksize = (blksize_t)m->node->page_size;
    st->st_blocks = (blkcnt_t)attr->blocks;
    /* tar --sparse doesn't read a file that has no blocks. But the kernel may have dirty pages of
     * it, and after a truncation the count is only an estimate. */
    if (S_ISREG(attr->mode) && attr->size > 0 && attr->blocks == 0)
        st->st_blocks = 1;
    st->st_atim = pfs_timespec_of_ns(attr->atime_ns);
    st->st_mtim = pfs_timespec_of_ns(attr->mtime_ns);
    st->st_ctim = pfs_timespec_of_ns(attr->ctime_ns);
    if (attr->ino == PFS_ROOT_INO)
        show_root_times(m, branch, attr, st);
}

void pfs_attr_to_entry(const struct pfs_mount *m, uint32_t branch, const struct pfs_attr *attr,
                       struct fuse_entry_param *e)
{
    memset(e, 0, sizeof(*e));
    pfs_attr_to_stat(m, branch, attr, &e->attr);
    e->ino =
        attr->ino == PFS_ROOT_INO && branch == m->root ? FUSE_ROOT_ID : (fuse_ino_t)e->attr.st_ino;
    e->attr_timeout = pfs_attr_timeout_s(m, branch, attr);
    e->entry_timeout = pfs_names_timeout_s(m, branch);
}
