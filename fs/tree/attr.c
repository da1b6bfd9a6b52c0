/* Attributes: getattr, setattr, readlink. */
#include <string.h>
#include <sys/stat.h>

#include "base/blocking.h"
#include "base/clock.h"
#include "fs/tree/acl.h"
#include "fs/tree/name.h"
#include "fs/tree/truncate.h"
#include "fs/tree/xattr.h"

int pfs_tree_getattr(struct pfs_tree *tree, uint64_t ino, struct pfs_attr *attr)
{
    struct pfs_inode *inode;
    int err = pfs_inode_get(tree, ino, &inode);

    if (err)
        return err;
    pfs_mutex_lock(&inode->mu);
    pfs_inode_attr(tree, inode, attr);
    pthread_mutex_unlock(&inode->mu);
    pfs_inode_put(tree, inode, 1);
    return 0;
}

bool pfs_tree_accessed(struct pfs_tree *tree, uint64_t ino)
{
    struct pfs_inode *inode;
    bool moved;

    if (pfs_inode_get(tree, ino, &inode))
        return false;
    moved = pfs_inode_accessed(tree, inode);
    pfs_inode_put(tree, inode, 1);
    return moved;
}

static void set_times(struct pfs_ivalue *v, unsigned what, const struct pfs_attr *in, uint64_t now)
{
    if (what & PFS_SET_ATIME)
        v->atime_ns = in->atime_ns;
    if (what & PFS_SET_MTIME)
        v->mtime_ns = in->mtime_ns;
    if (what & PFS_SET_ATIME_NOW)
        v->atime_ns = now;
    if (what & PFS_SET_MTIME_NOW)
        v->mtime_ns = now;
    v->ctime_ns = (what & PFS_SET_CTIME) && !(what & ~(unsigned)PFS_SET_CTIME) ? in->ctime_ns : now;
}

static void set_owner(struct pfs_tree *tree, struct pfs_ivalue *v, unsigned what,
                      const struct pfs_attr *in)
{
    if ((what & PFS_SET_KILL_PRIV) && !S_ISDIR(v->mode)) /* whoever caused it */
        pfs_ivalue_kill_priv(v, tree->config.in_group);
    if (what & PFS_SET_UID)
        v->uid = in->uid;
    if (what & PFS_SET_GID)
        v->gid = in->gid;
    if (what & PFS_SET_MODE)
        v->mode = (v->mode & S_IFMT) | (in->mode & 07777);
}

/* After chmod: create the entry that updates the inode's access ACL, if it has one. *n_out is then
 * 1. */
static int follow_mode(struct pfs_tree *tree, const struct pfs_inode *inode, uint32_t mode,
                       unsigned char *bytes, struct pfs_entry *entry, unsigned *n_out)
{
    unsigned char acl[PFS_ACL_BYTES];
    size_t len;
    int err;

    *n_out = 0;
    if (inode->v.n_xattrs == 0)
        return 0;
    err = pfs_xattr_read(tree, inode->ino, PFS_ACL_ACCESS, acl, sizeof(acl), &len);
    if (err)
        return err == PFS_ENODATA ? 0 : err;
    err = pfs_acl_chmod(acl, len, mode);
    if (err)
        return err;
    return pfs_xattr_rewrite_entry(tree, inode->ino, PFS_ACL_ACCESS, acl, len, bytes, entry, n_out);
}

static int set_locked(struct pfs_tree *tree, struct pfs_inode *inode, unsigned what,
                      const struct pfs_attr *in)
{
    unsigned char acl_bytes[PFS_ACL_BYTES + 64];
    struct pfs_entry entries[2];
    struct pfs_inode_change c;
    uint64_t now = pfs_wall_ns();
    unsigned n = 0;
    bool cut = false;
    pfs_lsn lsn;
    int err = 0;

    if (inode->gone && (what & PFS_SET_SIZE))
        return PFS_ESTALE; /* the kernel then looks up the name again */
    pfs_inode_change_begin(&c, inode);
    if (what & PFS_SET_SIZE) {
        if (S_ISDIR(inode->v.mode))
            return PFS_EISDIR;
        if (!S_ISREG(inode->v.mode))
            return PFS_EINVAL;
        if (in->size > PFS_FILE_MAX)
            return PFS_EFBIG;
        cut = in->size < inode->v.size;
        err = pfs_truncate_change(tree, &c, in->size);
        if (err)
            return err;
        c.v.mtime_ns = now;
    }
    set_owner(tree, &c.v, what, in);
    set_times(&c.v, what, in, now);
    if (what & PFS_SET_MODE)
        err = follow_mode(tree, inode, c.v.mode, acl_bytes, &entries[0], &n);
    /* The inode was deleted: change it only in memory, for those who still have it open. */
    if (!err && inode->gone) {
        lsn = inode->last_lsn;
    } else if (!err) {
        entries[n++] = pfs_inode_change_entry(&c);
        err = pfs_capacity_commit(tree, &inode->v, &c.v,
                                  what & PFS_SET_SIZE ? PFS_OP_TRUNCATE : PFS_OP_SETATTR, entries,
                                  n, &lsn);
    }
    if (err) {
        pfs_inode_change_drop(&c);
        return err;
    }
    pfs_inode_change_apply(&c, lsn);
    if (cut)
        inode->epoch = pfs_recent_epoch(tree->recent);
    return 0;
}

/* Set what a scratch file keeps itself, and take that out of *what. The kernel may write such a
 * file without the request that would clear suid and sgid, so it can't have these. */
static int set_scratch(struct pfs_scratch_file *f, unsigned *what, const struct pfs_attr *in)
{
    int err = 0;

    if (*what & PFS_SET_MODE && in->mode & (S_ISUID | S_ISGID))
        return PFS_EPERM;
    if (*what & PFS_SET_SIZE)
        err = in->size > PFS_FILE_MAX ? PFS_EFBIG : pfs_scratch_file_resize(f, in->size);
    if (!err && *what & (PFS_SET_MTIME | PFS_SET_MTIME_NOW))
        err = pfs_scratch_file_touch(f, *what & PFS_SET_MTIME ? in->mtime_ns : pfs_wall_ns());
    if (!err)
        *what &= ~(unsigned)(PFS_SET_SIZE | PFS_SET_MTIME | PFS_SET_MTIME_NOW | PFS_SET_KILL_PRIV);
    return err;
}

int pfs_tree_setattr(struct pfs_tree *tree, uint64_t ino, unsigned what, const struct pfs_attr *in,
                     struct pfs_attr *attr)
{
    struct pfs_inode *inode;
    int err;

    if (tree->readonly)
        return PFS_EROFS;
    err = pfs_inode_get(tree, ino, &inode);
    if (err)
        return err;
    pfs_mutex_lock(&inode->mu);
    if (inode->scratch)
        err = set_scratch(inode->scratch, &what, in);
    if (pfs_inode_spill(tree, inode, err))
        err = 0;
    if (!err && what)
        err = set_locked(tree, inode, what, in);
    pfs_inode_attr(tree, inode, attr);
    pthread_mutex_unlock(&inode->mu);
    pfs_inode_put(tree, inode, 1);
    return err;
}

int pfs_tree_readlink(struct pfs_tree *tree, uint64_t ino, char *buf)
{
    struct pfs_inode *inode;
    int err = pfs_inode_get(tree, ino, &inode);

    if (err)
        return err;
    pfs_mutex_lock(&inode->mu);
    if (S_ISLNK(inode->v.mode) && inode->v.target)
        strcpy(buf, inode->v.target); /* at most PFS_SYMLINK_MAX bytes, see ivalue.h */
    else
        err = PFS_EINVAL;
    pthread_mutex_unlock(&inode->mu);
    if (!err)
        pfs_inode_accessed(tree, inode);
    pfs_inode_put(tree, inode, 1);
    return err;
}
