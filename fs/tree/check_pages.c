/* Reads every page that an existing file shows, including deltas, so that every byte is verified.
 * Also checks that there is nothing past the end of a file, which extending the file would
 * reveal. */
#include <inttypes.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "base/bytes.h"
#include "fs/tree/check.h"
#include "fs/tree/lost_pages.h"

/* The file whose pages are being read. */
struct owner {
    uint64_t ino;    /* 0: none yet */
    bool alive;      /* otherwise its pages will be garbage-collected */
    bool complained; /* pages where none belong were reported */
    struct pfs_ivalue v;
};

struct pages {
    struct check *c;
    struct owner owner;
    unsigned char *page;
    struct pfs_key last; /* the last key read: after damage, continue from there */
};

static void suspect(struct check *c, uint64_t ino)
{
    struct check_node *node = check_find(c, ino);

    if (node)
        node->suspect = true;
}

static int enter_owner(struct pages *p, uint64_t ino)
{
    struct owner *o = &p->owner;
    int err;

    pfs_ivalue_release(&o->v);
    *o = (struct owner){.ino = ino, .alive = check_find(p->c, ino) != NULL};
    if (!o->alive)
        return 0;
    err = pfs_ivalue_get(p->c->store, ino, p->c->lsn, &o->v, NULL);
    if (err) /* already reported by the pass over inodes */
        o->alive = false;
    return check_judge(p->c, err, "inode %" PRIu64, ino);
}

/* Check that all bytes of a page from `valid` on are zeros. */
static void check_end(struct pages *p, uint64_t block, uint64_t start, uint64_t valid)
{
    uint32_t page_size = pfs_store_page_size(p->c->store);
    uint64_t from = valid <= start ? 0 : pfs_min64(valid - start, page_size);

    if (!pfs_all_zero(p->page + from, page_size - from))
        check_fault(
            p->c, "inode %" PRIu64 ": page %" PRIu64 " holds data past the file's end at %" PRIu64,
            p->owner.ino, block, p->owner.v.size);
}

static int check_page(struct pages *p, uint64_t block)
{
    uint32_t page_size = pfs_store_page_size(p->c->store);
    const struct pfs_ivalue *v = &p->owner.v;
    struct pfs_page_version version;
    uint64_t start, cut;
    int err;

    if (!S_ISREG(v->mode) || block >= PFS_FILE_MAX / page_size) {
        if (!p->owner.complained)
            check_fault(p->c,
                        "inode %" PRIu64 ": has a page %" PRIu64
                        ", which its type or the maximum file size doesn't allow",
                        p->owner.ino, block);
        p->owner.complained = true;
        return 0;
    }
    err = pfs_store_read_page(p->c->store, p->owner.ino, block, p->c->lsn, p->page, &version);
    if (err == PFS_ECORRUPT) {
        const struct pfs_error why = pfs_err_save(); /* the next read may replace the message */

        if (pfs_page_is_hidden(p->c->store, p->c->lsn, p->owner.ino, v, block))
            return 0;
        err = pfs_err_restore(err, &why);
    }
    if (err) {
        suspect(p->c, p->owner.ino);
        return check_judge(p->c, err, "a page can't be read");
    }
    start = block * page_size;
    cut = pfs_truncations_cut(v->truncations, v->n_truncations, version.lsn);
    if (cut > start)
        p->c->stats->pages++;
    if (cut == UINT64_MAX) /* otherwise a truncation hides the rest, and nothing is past the end */
        check_end(p, block, start, v->size);
    return 0;
}

static int see_page(void *ctx, const struct pfs_version *v)
{
    struct pages *p = ctx;
    const int err = v->key.a != p->owner.ino ? enter_owner(p, v->key.a) : 0;

    p->last = v->key;
    check_step(p->c);
    return err || !p->owner.alive ? err : check_page(p, v->key.b);
}

/* The first inode after ino; 0 if there is none. */
static uint64_t next_inode(const struct check *c, uint64_t ino)
{
    for (size_t i = 0; i < c->n_nodes; i++)
        if (c->nodes[i].ino > ino)
            return c->nodes[i].ino;
    return 0;
}

int check_pages(struct check *c)
{
    struct pages p = {.c = c, .last = pfs_key(PFS_KEY_PAGE, 0, 0)};
    int err;

    p.page = malloc(pfs_store_page_size(c->store));
    err = p.page ? 0 : pfs_fail(PFS_ENOMEM, "out of memory");
    while (!err) {
        err = pfs_key_walk(c->store, PFS_KEY_PAGE, p.last.a, UINT64_MAX, c->lsn, see_page, &p);
        if (!err)
            break;
        /* After damage, the file's later pages can't be found, but those of the next files can. */
        err = check_judge(c, err, "pages after page %" PRIu64 " of inode %" PRIu64, p.last.b,
                          p.last.a);
        suspect(c, p.last.a);
        p.last = pfs_key(PFS_KEY_PAGE, next_inode(c, p.last.a), 0);
        if (p.last.a == 0)
            break;
    }
    pfs_ivalue_release(&p.owner.v);
    free(p.page);
    return err;
}
