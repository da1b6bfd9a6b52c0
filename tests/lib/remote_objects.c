#include "tests/lib/remote_objects.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "fs/layout/fetch.h"

static void must(int err)
{
    if (err)
        fail_msg("%s", pfs_err_message());
}

static void check_object(struct pfs_objstore *store, const char *name)
{
    struct pfs_obj_info info;

    if (pfs_obj_head(store, NULL, name, &info))
        fail_msg("it is named, and isn't there: %s", pfs_err_message());
}

static bool names_layer(const struct pfs_manifest *m, const struct pfs_object_id *id)
{
    for (unsigned r = 0; r < m->n_runs; r++)
        for (unsigned i = 0; i < m->runs[r].n_layers; i++)
            if (m->runs[r].layers[i].number == id->number &&
                m->runs[r].layers[i].info.checksum == id->checksum)
                return true;
    return false;
}

void objects_check_named(struct pfs_objstore *store)
{
    char etag[PFS_OBJ_ETAG_MAX], name[256];
    struct pfs_manifest m;
    struct pfs_root root;

    must(pfs_root_get(store, NULL, &root, etag));
    pfs_object_refs(name, root.refs);
    check_object(store, name);
    pfs_object_refs(name, root.base);
    if (*root.base)
        check_object(store, name);
    for (unsigned i = 0; i < root.n_branches; i++) {
        const struct pfs_root_branch *b = &root.branches[i];

        for (unsigned k = 0; k < b->n_pieces; k++) {
            pfs_object_piece(name, b->id, &b->pieces[k]);
            check_object(store, name);
        }
        must(pfs_fetch_manifest(store, NULL, b, &m));
        for (unsigned r = 0; r < m.n_runs; r++)
            for (unsigned k = 0; k < m.runs[r].n_layers; k++) {
                pfs_manifest_object_name(name, b->id, &m.runs[r].layers[k]);
                check_object(store, name);
            }
        pfs_manifest_release(&m);
    }
    pfs_root_release(&root);
}

struct named {
    struct pfs_objstore *store;
    bool keeps_journal;
    struct pfs_root root;
};

static int is_named(void *ctx, const char *name, const struct pfs_obj_info *info)
{
    const struct named *in = ctx;
    const struct pfs_root *root = &in->root;
    const struct pfs_root_branch *b;
    struct pfs_object_id id;
    struct pfs_manifest m;
    bool named;

    (void)info;
    pfs_object_parse(name, &id);
    b = pfs_root_find(root, id.branch);
    named = id.kind == PFS_OBJECT_FIXED || id.kind == PFS_OBJECT_COPY ||
            (id.kind == PFS_OBJECT_REFS && pfs_root_has_refs(root, id.tag)) ||
            (id.kind == PFS_OBJECT_MANIFEST && b && strcmp(id.tag, b->manifest) == 0);
    if (id.kind == PFS_OBJECT_PIECE && b && id.piece.to <= b->flushed)
        named |= in->keeps_journal;
    for (unsigned i = 0; id.kind == PFS_OBJECT_PIECE && b && i < b->n_pieces; i++)
        named |= memcmp(&id.piece, &b->pieces[i], sizeof(id.piece)) == 0;
    if (id.kind == PFS_OBJECT_LAYER && b) {
        must(pfs_fetch_manifest(in->store, NULL, b, &m));
        named = names_layer(&m, &id);
        pfs_manifest_release(&m);
    }
    if (!named)
        fail_msg("%s is left, and nothing names it", name);
    return 0;
}

void objects_check_only_named(struct pfs_objstore *store)
{
    struct named in = {.store = store};
    char etag[PFS_OBJ_ETAG_MAX];
    struct pfs_catalog c;

    must(pfs_root_get(store, NULL, &in.root, etag));
    must(pfs_fetch_catalog(store, NULL, &in.root, &c));
    in.keeps_journal = c.keep_journal;
    pfs_catalog_release(&c);
    must(pfs_obj_list(store, NULL, "", "", is_named, &in));
    pfs_root_release(&in.root);
}

/* Pieces come by where they begin. */
static int cover(void *ctx, const char *name, const struct pfs_obj_info *info)
{
    struct pfs_object_id id;
    pfs_lsn *end = ctx;

    (void)info;
    pfs_object_parse(name, &id);
    if (id.kind == PFS_OBJECT_PIECE && id.piece.from <= *end && id.piece.to > *end)
        *end = id.piece.to;
    return 0;
}

void objects_check_kept(struct pfs_objstore *store, const struct pfs_catalog *now)
{
    char etag[PFS_OBJ_ETAG_MAX], prefix[64];
    struct pfs_catalog c;
    struct pfs_root root;

    must(pfs_root_get(store, NULL, &root, etag));
    must(pfs_fetch_catalog(store, NULL, &root, &c));
    for (unsigned i = 0; i < c.n_branches && c.keep_journal; i++) {
        const struct pfs_root_branch *b = pfs_root_find(&root, c.branches[i].id);
        pfs_lsn end = c.branches[i].start;

        snprintf(prefix, sizeof(prefix), "branches/%u/journal/", (unsigned)c.branches[i].id);
        if (!pfs_catalog_branch(now, c.branches[i].id))
            continue;
        /* A listing misses pieces that a publisher joins meanwhile. */
        for (unsigned k = 0; b && end < pfs_root_branch_end(b) && k < 3; k++)
            must(pfs_obj_list(store, NULL, prefix, "", cover, &end));
        if (b && end < pfs_root_branch_end(b))
            fail_msg("branch %u: its journal is kept up to %s, not to %s", (unsigned)b->id,
                     pfs_lsn_print(end).s, pfs_lsn_print(pfs_root_branch_end(b)).s);
    }
    pfs_catalog_release(&c);
    pfs_root_release(&root);
}

/* --- losses ----------------------------------------------------------------------------------- */

struct loss {
    struct pfs_objstore *store;
    bool manifests;
};

static int lose(void *ctx, const char *name, const struct pfs_obj_info *info)
{
    const struct loss *loss = ctx;
    struct pfs_object_id id;

    (void)info;
    pfs_object_parse(name, &id);
    if (id.kind == PFS_OBJECT_LAYER || (id.kind == PFS_OBJECT_MANIFEST && loss->manifests))
        must(pfs_obj_remove(loss->store, NULL, &name, 1));
    return 0;
}

void objects_lose_layers(struct pfs_objstore *store, bool manifests)
{
    struct loss loss = {store, manifests};

    must(pfs_obj_list(store, NULL, "branches/", "", lose, &loss));
}
