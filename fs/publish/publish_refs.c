/* Uploads the catalog. A large one is uploaded whole only now and then, and otherwise as one change
 * since the last whole one, so that a reader needs two objects at most (root.h). */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/failpoint.h"
#include "fs/layout/fetch.h"
#include "fs/publish/publish_impl.h"

/* The clone may have been mounted, and its catalog may have changed as often as ours. */
static int compare_refs(struct pfs_publisher *p, const struct pfs_catalog *c, bool *same)
{
    const struct pfs_obj_call call = pfs_pub_call(p);
    char name[PFS_OBJ_NAME_SIZE], *text;
    struct pfs_buf there;
    size_t len;
    int err;

    *same = p->root.refs[0] && c->generation == p->root.catalog && !p->resends;
    if (!*same || p->config.hold != PFS_HOLD_CLONE || p->compared)
        return 0;
    err = pfs_catalog_text(c, &text, &len);
    if (err)
        return err;
    pfs_object_refs(name, p->root.refs);
    err = pfs_fetch_text(p->config.store, &call, name, &there);
    *same = !err && there.len == len && memcmp(there.data, text, len) == 0;
    if (!err)
        pfs_buf_release(&there);
    free(text);
    p->compared = *same;
    return err == PFS_ENOENT ? 0 : err;
}

/* Whether the catalog may be uploaded as a change. A clone is always whole. */
static bool may_change(const struct pfs_publisher *p, const struct pfs_catalog *c)
{
    return p->config.hold == PFS_HOLD_HOME && !p->config.alone && *p->base &&
           pfs_root_has_refs(&p->root, p->base) && pfs_catalog_chain_goes_on(&p->chain, c);
}

static int encode(struct pfs_publisher *p, const struct pfs_catalog *c, char **text, size_t *len)
{
    if (may_change(p, c)) {
        const int err = pfs_volume_change_text(p->config.volume, p->base_generation, c, text, len);

        if (err || *len <= p->chain.space_left || !pfs_catalog_is_change(*text, *len))
            return err;
        free(*text);
    }
    return pfs_catalog_text(c, text, len);
}

static int put(struct pfs_publisher *p, const char *tag, const char *text, size_t len)
{
    char name[PFS_OBJ_NAME_SIZE];

    pfs_object_refs(name, tag);
    return pfs_pub_put(p, name, text, len);
}

static int put_change(struct pfs_publisher *p, const char *tag, const char *text, size_t len)
{
    char *all;
    const int all_len = asprintf(&all, PFS_REFS_AFTER "%s\n%.*s", p->base, (int)len, text);
    int err;

    if (all_len < 0)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    err = put(p, tag, all, (size_t)all_len);
    free(all);
    return err;
}

static int put_refs(struct pfs_publisher *p, const struct pfs_catalog *c, struct pfs_root *next)
{
    char *text;
    size_t len;
    int err = pfs_tag_make(next->refs, next->sequence);

    if (!err)
        err = encode(p, c, &text, &len);
    if (err)
        return err;
    if (pfs_catalog_is_change(text, len)) {
        strcpy(next->base, p->base);
        err = put_change(p, next->refs, text, len);
    } else {
        next->base[0] = '\0';
        strcpy(p->base, next->refs);
        p->base_generation = c->generation;
        err = put(p, next->refs, text, len);
    }
    pfs_catalog_chain_add(&p->chain, c, text, len);
    free(text);
    next->catalog = c->generation;
    return err ? err : PFS_FAILPOINT("publish-refs-put");
}

int pfs_pub_send_refs(struct pfs_publisher *p, const struct pfs_catalog *c, struct pfs_root *next)
{
    bool same;
    const int err = compare_refs(p, c, &same);

    next->default_branch = c->default_branch;
    return err || same ? err : put_refs(p, c, next);
}

void pfs_pub_drop_refs(struct pfs_publisher *p, const struct pfs_root *old)
{
    const char *const tags[] = {old->refs, old->base};
    char name[PFS_OBJ_NAME_SIZE];

    for (size_t i = 0; i < sizeof(tags) / sizeof(tags[0]); i++)
        if (*tags[i] && !pfs_root_has_refs(&p->root, tags[i])) {
            pfs_object_refs(name, tags[i]);
            pfs_pub_drop(p, name);
        }
}
