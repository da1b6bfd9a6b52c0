#include "fs/mount/info_xattr.h"

#include <stdio.h>
#include <string.h>

#include "base/blocking.h"
#include "base/timetext.h"
#include "fs/tree/filelog.h"
#include "fs/tree/sizes.h"

#define LINE_BYTES 80

bool pfs_info_xattr_is(const char *name)
{
    return strncmp(name, PFS_INFO_XATTR_PREFIX, strlen(PFS_INFO_XATTR_PREFIX)) == 0;
}

int pfs_info_xattr_copy(const struct pfs_buf *text, void *buf, size_t size, size_t *len_out)
{
    *len_out = text->len;
    if (size > 0 && text->len > size)
        return PFS_ERANGE;
    if (size > 0 && text->len > 0)
        memcpy(buf, text->data, text->len);
    return 0;
}

/* A node's branch, and the position in its history. */
struct where {
    struct pfs_tree *tree;
    struct pfs_store *store; /* the tree's */
    char branch[PFS_REF_NAME_MAX + 1];
    uint32_t branch_id;
    pfs_lsn lsn;
};

static int find_where(struct pfs_mount *m, const struct pfs_fuse_node *node, struct where *w)
{
    const struct pfs_branch_ref *ref;
    const struct pfs_catalog *c;

    w->tree = node->tree;
    w->store = pfs_tree_store(node->tree);
    if (!pfs_branches_state(m->node->volume, node->branch, &w->branch_id, &w->lsn))
        return PFS_ENOENT;
    if (w->lsn == PFS_LSN_MAX)
        w->lsn = pfs_store_head(w->store);
    c = pfs_volume_catalog(m->node->volume);
    ref = pfs_catalog_branch(c, w->branch_id);
    snprintf(w->branch, sizeof(w->branch), "%s", ref ? ref->name : "");
    pfs_volume_catalog_put(m->node->volume, c);
    return 0;
}

/* --- the attributes --------------------------------------------------------------------------- */

static int tell_branch(struct pfs_mount *m, const struct where *w, uint64_t ino,
                       struct pfs_buf *text)
{
    (void)m, (void)ino;
    return pfs_buf_add(text, w->branch, strlen(w->branch));
}

/* The point of a view that ends within a write (fs/tree/cut.h). BRANCH@LSN would include the whole
 * write, so only the name of the view's snapshot can stand for it. */
static int tell_snapshot(struct pfs_mount *m, uint32_t view, struct pfs_buf *text)
{
    const struct pfs_catalog *c = pfs_volume_catalog(m->node->volume);
    const struct pfs_snapshot_ref *ref = pfs_branches_snapshot(m->node->volume, c, view);
    const int err = ref ? pfs_buf_add(text, ref->name, strlen(ref->name)) : PFS_ENODATA;

    pfs_volume_catalog_put(m->node->volume, c);
    return err;
}

static int tell_point(struct pfs_mount *m, const struct where *w, uint64_t ino,
                      struct pfs_buf *text)
{
    const struct pfs_lsn_str lsn = pfs_lsn_print(w->lsn);
    int err;

    if (pfs_branches_has_cut(m->node->volume, pfs_tree_id(w->tree)))
        return tell_snapshot(m, pfs_tree_id(w->tree), text);
    err = tell_branch(m, w, ino, text);
    if (!err)
        err = pfs_buf_add(text, "@", 1);
    return err ? err : pfs_buf_add(text, lsn.s, strlen(lsn.s));
}

static int tell_lsn(struct pfs_mount *m, const struct where *w, uint64_t ino, struct pfs_buf *text)
{
    struct pfs_lsn_str s;
    pfs_lsn lsn;
    int err = pfs_tree_file_lsn(w->tree, ino, &lsn);

    (void)m;
    if (err)
        return err;
    s = pfs_lsn_print(lsn);
    return pfs_buf_add(text, s.s, strlen(s.s));
}

static int tell_version(const struct pfs_file_version *v, struct pfs_buf *text)
{
    char line[LINE_BYTES];
    int len = snprintf(line, sizeof(line), "%s%s %s", text->len ? "\n" : "",
                       pfs_lsn_print(v->lsn).s, pfs_time_print(v->time_ns).s);

    return pfs_buf_add(text, line, (size_t)len);
}

static int tell_history(struct pfs_mount *m, const struct where *w, uint64_t ino,
                        struct pfs_buf *text)
{
    struct pfs_file_version versions[PFS_INFO_XATTR_VERSIONS];
    pfs_lsn horizon;
    unsigned n = 0;
    int err = pfs_volume_horizon(m->node->volume, w->branch_id, &horizon);

    if (!err)
        err = pfs_tree_file_history(w->tree, ino, versions, PFS_INFO_XATTR_VERSIONS, &n);
    for (unsigned i = 0; i < n && !err && versions[i].lsn >= horizon; i++)
        err = tell_version(&versions[i], text);
    return err;
}

static int tell_size(struct pfs_mount *m, const struct where *w, uint64_t ino, struct pfs_buf *text)
{
    struct pfs_store_stats own;
    struct pfs_sizes sizes;
    char line[LINE_BYTES];
    int err, len;

    (void)m;
    if (ino != PFS_ROOT_INO)
        return PFS_ENODATA;
    pfs_blocking();
    pfs_store_stats(w->store, &own);
    err = pfs_tree_sizes(w->store, &own, &sizes);
    if (err)
        return err;
    len = snprintf(line, sizeof(line), "%llu", (unsigned long long)sizes.logical_bytes);
    return pfs_buf_add(text, line, (size_t)len);
}

static const struct {
    const char *name;
    int (*tell)(struct pfs_mount *m, const struct where *w, uint64_t ino, struct pfs_buf *text);
} attributes[] = {
    {PFS_INFO_XATTR_PREFIX "branch", tell_branch}, {PFS_INFO_XATTR_PREFIX "point", tell_point},
    {PFS_INFO_XATTR_PREFIX "lsn", tell_lsn},       {PFS_INFO_XATTR_PREFIX "history", tell_history},
    {PFS_INFO_XATTR_PREFIX "size", tell_size},
};

int pfs_info_xattr_get(struct pfs_mount *m, const struct pfs_fuse_node *node, const char *name,
                       void *buf, size_t size, size_t *len_out)
{
    struct pfs_buf text;
    struct where w;
    size_t i = 0;
    int err;

    while (i < sizeof(attributes) / sizeof(attributes[0]) && strcmp(attributes[i].name, name) != 0)
        i++;
    if (i == sizeof(attributes) / sizeof(attributes[0]))
        return PFS_ENODATA;
    pfs_buf_init(&text, PFS_INFO_XATTR_VERSIONS * LINE_BYTES);
    err = find_where(m, node, &w);
    if (!err)
        err = attributes[i].tell(m, &w, node->ino, &text);
    if (!err)
        err = pfs_info_xattr_copy(&text, buf, size, len_out);
    pfs_buf_release(&text);
    return err;
}
