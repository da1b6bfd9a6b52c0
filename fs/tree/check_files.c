/* Names the files that damage has made unreadable, so that the others can be saved. A scan stops at
 * damage, and can't tell whose pages it has missed, so this reads each file as a program would. */
#include <stdlib.h>
#include <sys/stat.h>

#include "base/buf.h"
#include "fs/tree/check.h"
#include "fs/tree/lost_pages.h"
#include "fs/tree/name.h"

#define PATH_BYTES 4096 /* deeper directories are left out */

struct walk {
    struct check *c;
    struct pfs_buf path;
    unsigned char *page;
};

/* Report the pages [first, end), and return whether there are any. */
static bool report_lost(const struct walk *w, uint64_t first, uint64_t end)
{
    const struct pfs_tree_check_cb *cb = w->c->cb;
    const uint32_t page_size = pfs_store_page_size(w->c->store);

    if (first < end && cb->lost)
        cb->lost(cb->ctx, (const char *)w->path.data, w->path.len, first * page_size,
                 (end - first) * page_size);
    return first < end;
}

static int read_file(struct walk *w, uint64_t ino)
{
    const uint32_t page_size = pfs_store_page_size(w->c->store);
    struct pfs_page_version version;
    struct pfs_ivalue v = {0};
    uint64_t block = 0, first_lost = 0;
    bool any_lost = false;
    int err = pfs_ivalue_get(w->c->store, ino, w->c->lsn, &v, NULL);

    for (; !err && block * page_size < v.size; block++) {
        err = pfs_store_read_page(w->c->store, ino, block, w->c->lsn, w->page, &version);
        if (err != PFS_ECORRUPT || pfs_page_is_hidden(w->c->store, w->c->lsn, ino, &v, block)) {
            any_lost |= report_lost(w, first_lost, block);
            first_lost = block + 1;
        }
        err = err == PFS_ECORRUPT ? 0 : err;
        check_step(w->c);
    }
    any_lost |= report_lost(w, first_lost, block);
    pfs_ivalue_release(&v);
    return !err && any_lost ? PFS_ECORRUPT : err;
}

static int walk_dir(struct walk *w, uint64_t ino);

static int see_entry(void *ctx, const struct pfs_version *v)
{
    struct walk *w = ctx;
    const size_t len = w->path.len;
    struct check_node *node;
    struct pfs_dentry d;
    int err;

    if (pfs_dentry_decode(v->data, v->len, &d) || !(node = check_find(w->c, d.child)) ||
        len + d.name_len + 2 > PATH_BYTES)
        return 0;
    if ((err = pfs_buf_add(&w->path, "/", 1)) || (err = pfs_buf_add(&w->path, d.name, d.name_len)))
        return err;
    if (node->type == S_IFDIR >> 12 && node->parent == v->key.a && node->ino != PFS_ROOT_INO)
        err = walk_dir(w, node->ino);
    else if (node->type == S_IFREG >> 12 && node->suspect)
        err = read_file(w, node->ino);
    if (err == PFS_ECORRUPT)
        w->c->cb->unreadable(w->c->cb->ctx, (const char *)w->path.data, w->path.len);
    w->path.len = len;
    return err == PFS_ECORRUPT ? 0 : err;
}

static int walk_dir(struct walk *w, uint64_t ino)
{
    return pfs_key_walk(w->c->store, PFS_KEY_DENTRY, ino, ino, w->c->lsn, see_entry, w);
}

int check_files(struct check *c)
{
    struct walk w = {.c = c, .page = malloc(pfs_store_page_size(c->store))};
    int err;

    pfs_buf_init(&w.path, PATH_BYTES);
    err = w.page ? walk_dir(&w, PFS_ROOT_INO) : pfs_fail(PFS_ENOMEM, "out of memory");
    pfs_buf_release(&w.path);
    free(w.page);
    return err == PFS_ECORRUPT ? 0 : err;
}
