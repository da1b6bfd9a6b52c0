/* Reads directories. An entry's readdir position is its hash slot (the field `b` of its key,
 * name.h), which is constant as long as the entry exists. */
#include <string.h>
#include <sys/stat.h>

#include "base/blocking.h"
#include "fs/tree/name.h"
#include "fs/tree/stand_ins.h"

static int emit_dot(struct pfs_inode *dir, uint64_t off, pfs_readdir_cb *cb, void *ctx)
{
    struct pfs_attr attr = {.mode = S_IFDIR};

    pfs_mutex_lock(&dir->mu);
    attr.ino = off == 0 ? dir->ino : dir->v.parent;
    pthread_mutex_unlock(&dir->mu);
    return cb(ctx, off == 0 ? "." : "..", &attr, off + 1);
}

/* a nonzero result of the callback, distinct from error codes */
#define STOPPED 1

static int emit(struct pfs_tree *tree, struct pfs_inode *dir, const char *name,
                struct pfs_attr attr, uint64_t off, bool want_attr, pfs_readdir_cb *cb, void *ctx)
{
    struct pfs_inode *inode = NULL;

    if (want_attr) {
        const int err = pfs_inode_get(tree, attr.ino, &inode);

        if (err == PFS_ENOENT)
            return 0; /* it was deleted meanwhile */
        if (err)
            return err;
        pfs_mutex_lock(&inode->mu);
        pfs_observe_name(tree, dir, name, inode); /* the kernel won't look it up again */
        pfs_inode_attr(tree, inode, &attr);
        pthread_mutex_unlock(&inode->mu);
        pfs_inode_hand_out(inode);
    }
    if (cb(ctx, name, &attr, off)) {
        if (inode)
            pfs_tree_forget(tree, attr.ino, 1);
        return STOPPED;
    }
    return 0;
}

static int emit_entry(struct pfs_tree *tree, struct pfs_inode *dir, const struct pfs_version *v,
                      bool want_attr, pfs_readdir_cb *cb, void *ctx)
{
    char name[PFS_NAME_MAX + 1];
    struct pfs_dentry d;
    uint64_t other;
    const int err = pfs_dentry_decode(v->data, v->len, &d);

    if (err || d.child == 0)
        return err;
    memcpy(name, d.name, d.name_len);
    name[d.name_len] = '\0';
    if (pfs_tree_hides(tree, name, d.child) || pfs_stand_in_find(tree, dir->ino, name, &other))
        return 0;
    return emit(tree, dir, name, (struct pfs_attr){.ino = d.child, .mode = (uint32_t)d.type << 12},
                v->key.b, want_attr, cb, ctx);
}

/* They have the positions between the dots and the entries. */
static int emit_stand_ins(struct pfs_tree *tree, struct pfs_inode *dir, uint64_t off,
                          bool want_attr, pfs_readdir_cb *cb, void *ctx)
{
    struct pfs_attr attr = {.mode = S_IFREG};
    const char *name;
    int err = 0;

    while (!err && off + 1 < PFS_COOKIE_MIN &&
           (name = pfs_stand_in_at(tree, dir->ino, off - 2, &attr.ino)) != NULL)
        err = emit(tree, dir, name, attr, ++off, want_attr, cb, ctx);
    return err;
}

int pfs_tree_readdir(struct pfs_tree *tree, struct pfs_handle *handle, uint64_t off, bool want_attr,
                     pfs_readdir_cb *cb, void *ctx)
{
    struct pfs_inode *dir = handle->inode;
    struct pfs_key from, to;
    struct pfs_version v;
    struct pfs_scan *scan;
    int err;

    if (!handle->noatime)
        pfs_inode_accessed(tree, dir);
    for (; off < 2; off++)
        if (emit_dot(dir, off, cb, ctx))
            return 0;
    if (off >= UINT64_MAX / 2)
        return 0;
    err = emit_stand_ins(tree, dir, off, want_attr, cb, ctx);
    if (err)
        return err == STOPPED ? 0 : err;
    from = pfs_key(PFS_KEY_DENTRY, dir->ino, off + 1);
    to = pfs_key(PFS_KEY_DENTRY, dir->ino, UINT64_MAX);
    err = pfs_scan_begin(tree->store, &from, &to, PFS_LSN_MAX, &scan);
    if (err)
        return err;
    do {
        err = pfs_scan_next(scan, &v);
        if (!err)
            err = emit_entry(tree, dir, &v, want_attr, cb, ctx);
    } while (!err);
    pfs_scan_end(scan);
    return err == PFS_ENOENT || err == STOPPED ? 0 : err;
}
