#include "fs/tree/file_usage.h"

#include <stdlib.h>
#include <sys/stat.h>

#include "base/array.h"
#include "base/bytes.h"
#include "base/cancel.h"
#include "fs/store/merge/kept_versions.h"
#include "fs/tree/ivalue.h"
#include "fs/tree/key_walk.h"
#include "fs/tree/name.h"

#define NAMES_MAX ((size_t)8 << 20)

struct measuring {
    struct pfs_store *view;
    const struct pfs_usage_range *range;
    struct pfs_file_usages *out;
    struct pfs_buf value;
    pfs_lsn newer; /* of the version before this one in the loop; PFS_LSN_MAX: there is none */
    struct pfs_file_usage *file;
    struct pfs_ivalue inode;
    bool needs_page; /* the head needs the next whole version of this page */
};

/* Pass all versions to cb of the keys from `first` to `last` that have changed, or of all. */
static int each_version(struct measuring *m, struct pfs_key first, struct pfs_key last, bool of_all,
                        pfs_kept_version_cb *cb)
{
    const pfs_lsn from = m->range->first, head = pfs_store_head(m->view);
    struct pfs_scan *scan;
    struct pfs_version v;
    int err;

    if (!of_all && from >= head)
        return 0;
    err = of_all ? pfs_scan_begin(m->view, &first, &last, head, &scan)
                 : pfs_scan_changes_begin(m->view, &first, &last, from, head, &scan);
    if (err)
        return err;
    while (!err && !(err = pfs_canceled()) && !(err = pfs_scan_next(scan, &v))) {
        m->newer = PFS_LSN_MAX;
        err = pfs_store_kept_versions(m->view, &v.key, from, cb, m);
    }
    pfs_scan_end(scan);
    return err == PFS_ENOENT ? 0 : err;
}

/* --- names ------------------------------------------------------------------------------------ */

static int add_name(struct measuring *m, const struct pfs_version *v, pfs_lsn removed)
{
    struct pfs_file_usages *out = m->out;
    struct pfs_dentry entry;
    char *name;
    int err = pfs_dentry_decode(v->data, v->len, &entry);

    if (err || !entry.child || (entry.type != S_IFREG >> 12 && entry.type != S_IFDIR >> 12))
        return err;
    if (out->n == NAMES_MAX)
        return pfs_fail(PFS_ENOMEM, "the branch has had too many files");
    if ((err = pfs_array_grow(&out->files, out->n, 1, sizeof(*out->files))))
        return err;
    name = pfs_text_of(entry.name, entry.name_len);
    if (!name)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    out->files[out->n++] = (struct pfs_file_usage){.ino = entry.child,
                                                   .parent = v->key.a,
                                                   .name = name,
                                                   .is_dir = entry.type == S_IFDIR >> 12,
                                                   .removed = removed,
                                                   .emptied = removed};
    return 0;
}

static int on_current_name(void *ctx, const struct pfs_version *v)
{
    return add_name(ctx, v, PFS_LSN_MAX);
}

static int on_former_name(void *ctx, const struct pfs_version *v)
{
    struct measuring *m = ctx;
    const pfs_lsn removed = m->newer;
    int err;

    m->newer = v->lsn;
    if (removed == PFS_LSN_MAX || v->kind == PFS_KIND_DELETE)
        return 0;
    err = pfs_store_get(m->view, &v->key, removed - 1, &m->value, NULL);
    if (err)
        return err;
    return add_name(
        m,
        &(struct pfs_version){.key = v->key, .data = m->value.data, .len = (uint32_t)m->value.len},
        removed);
}

static int by_inode(const void *x, const void *y)
{
    const struct pfs_file_usage *a = x, *b = y;

    return a->ino < b->ino ? -1 : a->ino > b->ino;
}

static void keep_last_names(struct pfs_file_usages *u)
{
    size_t kept = 0;

    if (u->n)
        qsort(u->files, u->n, sizeof(*u->files), by_inode);
    for (size_t i = 0; i < u->n; i++) {
        if (!kept || u->files[kept - 1].ino != u->files[i].ino) {
            u->files[kept++] = u->files[i];
        } else if (u->files[i].removed > u->files[kept - 1].removed) {
            free(u->files[kept - 1].name);
            u->files[kept - 1] = u->files[i];
        } else {
            free(u->files[i].name);
        }
    }
    u->n = kept;
}

/* --- pages ------------------------------------------------------------------------------------ */

static int on_page(void *ctx, const struct pfs_version *v)
{
    struct measuring *m = ctx;
    const uint64_t cut = pfs_truncations_cut(m->inode.truncations, m->inode.n_truncations, v->lsn);

    if (m->newer == PFS_LSN_MAX)
        m->needs_page =
            m->file->removed == PFS_LSN_MAX && v->key.b * pfs_store_page_size(m->view) < cut;
    m->newer = v->lsn;
    /* The head needs one whole version. Deltas to it are what the history adds. */
    if (v->lsn > m->range->fork && (!m->needs_page || v->kind == PFS_KIND_DELTA))
        m->file->usage.history_bytes += v->len;
    m->needs_page &= v->kind == PFS_KIND_DELTA;
    m->file->usage.writes += v->lsn > m->range->since && v->kind != PFS_KIND_DELETE;
    return 0;
}

static int measure_file(struct measuring *m, struct pfs_file_usage *file)
{
    const bool is_gone = file->removed != PFS_LSN_MAX;
    bool has_lost_pages = is_gone;
    int err = pfs_ivalue_get(m->view, file->ino, file->removed - 1, &m->inode, NULL);

    if (err)
        return err;
    for (unsigned i = 0; i < m->inode.n_truncations; i++) {
        has_lost_pages |= m->inode.truncations[i].lsn > m->range->first;
        if (m->inode.size == 0 && m->inode.truncations[i].size == 0)
            file->emptied = m->inode.truncations[i].lsn;
    }
    file->usage.size_bytes = is_gone ? 0 : m->inode.pages * pfs_store_page_size(m->view);
    m->file = file;
    if (file->emptied > m->range->first)
        err = each_version(m, pfs_key(PFS_KEY_PAGE, file->ino, 0),
                           pfs_key(PFS_KEY_PAGE, file->ino, UINT64_MAX), has_lost_pages, on_page);
    pfs_ivalue_release(&m->inode);
    return err;
}

int pfs_file_usages_measure(struct pfs_store *view, const struct pfs_usage_range *range,
                            struct pfs_file_usages *out)
{
    struct measuring m = {.view = view, .range = range, .out = out};
    int err;

    *out = (struct pfs_file_usages){0};
    pfs_buf_init(&m.value, PFS_DENTRY_MAX);
    err = pfs_key_walk(view, PFS_KEY_DENTRY, 0, UINT64_MAX, PFS_LSN_MAX, on_current_name, &m);
    if (!err)
        err = each_version(&m, pfs_key(PFS_KEY_DENTRY, 0, 0),
                           pfs_key(PFS_KEY_DENTRY, UINT64_MAX, UINT64_MAX), false, on_former_name);
    pfs_buf_release(&m.value);
    keep_last_names(out);
    for (size_t i = 0; i < out->n && !err; i++)
        if (!out->files[i].is_dir && !(err = pfs_canceled()))
            err = measure_file(&m, &out->files[i]);
    return err;
}

void pfs_file_usages_release(struct pfs_file_usages *usages)
{
    for (size_t i = 0; i < usages->n; i++)
        free(usages->files[i].name);
    free(usages->files);
    *usages = (struct pfs_file_usages){0};
}

const struct pfs_file_usage *pfs_file_usages_find(const struct pfs_file_usages *usages,
                                                  uint64_t ino)
{
    const struct pfs_file_usage key = {.ino = ino};

    return usages->n ? bsearch(&key, usages->files, usages->n, sizeof(key), by_inode) : NULL;
}
