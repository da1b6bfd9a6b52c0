/* What has to be true, whoever has the volume. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/bytes.h"
#include "fs/layout/fetch.h"
#include "tests/sim/takeover_impl.h"

/* --- what was written ------------------------------------------------------------------------- */

struct pfs_key key_of(uint32_t key)
{
    return pfs_key(PFS_KEY_INODE, 1 + key, 0);
}

void note_write(struct world *w, uint32_t branch, uint32_t key, pfs_lsn lsn, uint64_t value)
{
    if (w->n_versions == VERSIONS_MAX)
        world_fail(w, "the simulation itself: too many versions");
    else
        w->versions[w->n_versions++] = (struct version){branch, key, lsn, value};
}

uint64_t value_at(const struct world *w, uint32_t branch, uint32_t key, pfs_lsn lsn)
{
    while (branch) {
        for (unsigned i = w->n_versions; i-- > 0;) /* those of a branch ascend */
            if (w->versions[i].branch == branch && w->versions[i].key == key &&
                w->versions[i].lsn <= lsn)
                return w->versions[i].value;
        lsn = pfs_min64(lsn, w->branches[branch].fork);
        branch = w->branches[branch].parent;
    }
    return 0;
}

void forget_lost(struct world *w, uint32_t branch)
{
    const pfs_lsn end = memquorum_end(w->quorum, branch);
    unsigned n = 0;

    for (unsigned i = 0; i < w->n_versions; i++)
        if (w->versions[i].branch != branch || w->versions[i].lsn <= end)
            w->versions[n++] = w->versions[i];
    w->n_versions = n;
}

void check_store(struct world *w, struct pfs_store *store, uint32_t branch, pfs_lsn lsn)
{
    struct pfs_buf buf;

    pfs_buf_init(&buf, 1 << 20);
    for (uint32_t key = 0; key < KEYS && !w->result->failure[0]; key++) {
        const struct pfs_key k = key_of(key);
        const uint64_t want = value_at(w, branch, key, lsn);
        const int err = pfs_store_get(store, &k, PFS_LSN_MAX, &buf, NULL);
        const uint64_t found = err || buf.len < 8 ? 0 : pfs_get64(buf.data);

        w->result->reads++;
        if (err && err != PFS_ENOENT)
            world_fail(w, "branch %u can't be read at %s: %s", branch, pfs_lsn_print(lsn).s,
                       pfs_err_message());
        else if (found != want)
            world_fail(w, "branch %u has %" PRIu64 " instead of %" PRIu64 " at %s", branch, found,
                       want, pfs_lsn_print(lsn).s);
    }
    pfs_buf_release(&buf);
}

/* --- the root --------------------------------------------------------------------------------- */

/* One generation has one owner, and none follows a later one. */
void check_put(void *ctx, const char *name, const void *data, size_t len)
{
    struct world *w = ctx;
    struct pfs_root root;

    if (strcmp(name, PFS_OBJECT_ROOT) != 0)
        return;
    if (pfs_root_parse(name, data, len, &root)) {
        world_fail(w, "the root makes no sense: %s", pfs_err_message());
        return;
    }
    w->result->roots++;
    if (root.generation < w->generation || root.sequence <= w->sequence)
        world_fail(w, "a root of generation %" PRIu64 " follows one of %" PRIu64, root.generation,
                   w->generation);
    else if (root.generation == w->generation && root.writer_id && w->writer_id &&
             root.writer_id != w->writer_id)
        world_fail(w, "two owners publish in generation %" PRIu64, root.generation);
    w->generation = root.generation;
    w->sequence = root.sequence;
    w->writer_id = root.writer_id;
    pfs_root_release(&root);
}

static bool is_there(struct world *w, const char *name, const char *who)
{
    struct pfs_obj_info info;
    const bool there = pfs_obj_head(w->store, NULL, name, &info) == 0;

    if (!there)
        world_fail(w, "%s needs %s, which is gone", who, name);
    return there;
}

static void check_layers(struct world *w, const struct pfs_root_branch *b, const char *who)
{
    struct pfs_manifest m;
    char name[256];

    pfs_object_manifest(name, b->id, b->manifest);
    if (!is_there(w, name, who) || pfs_fetch_manifest(w->store, NULL, b, &m))
        return;
    for (unsigned r = 0; r < m.n_runs; r++)
        for (unsigned i = 0; i < m.runs[r].n_layers; i++) {
            pfs_manifest_object_name(name, b->id, &m.runs[r].layers[i]);
            (void)is_there(w, name, who);
        }
    pfs_manifest_release(&m);
}

void check_named(struct world *w, const struct pfs_root *root, const char *who)
{
    char name[PFS_OBJ_NAME_SIZE];

    pfs_object_refs(name, root->refs);
    (void)is_there(w, name, who);
    for (unsigned i = 0; i < root->n_branches && !w->result->failure[0]; i++) {
        const struct pfs_root_branch *b = &root->branches[i];

        for (unsigned k = 0; k < b->n_pieces; k++) {
            pfs_object_piece(name, b->id, &b->pieces[k]);
            (void)is_there(w, name, who);
        }
        check_layers(w, b, who);
    }
}

/* Safekeepers have let go of nothing that isn't published. */
static void check_trimmed(struct world *w, const struct pfs_root *root)
{
    for (unsigned i = 0; i < root->n_branches; i++) {
        const struct pfs_root_branch *b = &root->branches[i];
        const pfs_lsn first = memquorum_first(w->quorum, b->id);

        if (first > b->flushed)
            world_fail(w, "branch %u was trimmed up to %s, and published up to %s", b->id,
                       pfs_lsn_print(first).s, pfs_lsn_print(b->flushed).s);
        w->result->trims += first > w->branches[b->id].trimmed;
        w->branches[b->id].trimmed = first;
    }
}

/* --- all of it -------------------------------------------------------------------------------- */

static void check_branch(struct world *w, struct pfs_volume *vol, const struct pfs_branch_ref *ref)
{
    struct pfs_store *store;
    uint64_t prev;
    pfs_lsn end;

    if (pfs_volume_head(vol, ref->id, true, &store, &end, &prev)) {
        world_fail(w, "branch %u can't be opened: %s", ref->id, pfs_err_message());
        return;
    }
    if (end < w->branches[ref->id].acked)
        world_fail(w, "branch %u ends at %s, and was acknowledged up to %s", ref->id,
                   pfs_lsn_print(end).s, pfs_lsn_print(w->branches[ref->id].acked).s);
    check_store(w, store, ref->id, end);
    pfs_volume_put(vol, store);
}

static void check_snapshot(struct world *w, struct pfs_volume *vol,
                           const struct pfs_snapshot_ref *s)
{
    struct pfs_store *store;

    if (pfs_volume_at(vol, s->branch, s->lsn, &store)) {
        world_fail(w, "snapshot %s can't be opened: %s", s->name, pfs_err_message());
        return;
    }
    check_store(w, store, s->branch, s->lsn);
    pfs_volume_put(vol, store);
}

/* What the owner's catalog names, as it is read there. */
static void check_catalog(struct world *w)
{
    const bool was_calling = w->calling;
    const struct pfs_catalog *c;
    struct pfs_volume *vol;
    struct owner *o;

    w->calling = true;
    o = owner_at_work(w);
    if (o) {
        o->busy = true;
        vol = o->machine.volume;
        c = pfs_volume_catalog(vol);
        for (unsigned i = 0; i < c->n_branches && !w->result->failure[0]; i++)
            check_branch(w, vol, &c->branches[i]);
        for (unsigned i = 0; i < c->n_snapshots && !w->result->failure[0]; i++)
            check_snapshot(w, vol, &c->snapshots[i]);
        pfs_volume_catalog_put(vol, c);
        o->busy = false;
    }
    w->calling = was_calling;
}

void check_all(struct world *w)
{
    char etag[PFS_OBJ_ETAG_MAX];
    struct pfs_root root;

    if (pfs_root_get(w->store, NULL, &root, etag)) {
        world_fail(w, "there is no root: %s", pfs_err_message());
        return;
    }
    check_named(w, &root, "the root");
    check_trimmed(w, &root);
    pfs_root_release(&root);
    if (rng_one_in(&w->rng, 12))
        check_catalog(w);
}
