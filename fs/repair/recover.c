#include "fs/repair/recover.h"

#include <assert.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/backoff.h"
#include "base/bytes.h"
#include "base/clock.h"
#include "base/failpoint.h"
#include "base/timetext.h"
#include "fs/layout/fetch.h"
#include "fs/layout/journal_tail.h"
#include "fs/layout/root_move.h"
#include "fs/layout/writer.h"
#include "fs/registry/no_volume.h"
#include "fs/repair/recover_impl.h"
#include "fs/store/layer/block_cache.h"
#include "objstore/conditions.h"
#include "objstore/objio.h"

#define CACHE_BYTES     ((size_t)1 << 20)
#define UNSEEN_WRITERS  1000
#define UNSEEN_ROOTS    (UINT64_C(1) << 30)
#define UNSEEN_CATALOGS (UINT64_C(1) << 24)

void pfs_rec_lost(struct recovery *r, const char *fmt, ...)
{
    char text[1024];
    va_list ap;

    va_start(ap, fmt);
    vsnprintf(text, sizeof(text), fmt, ap);
    va_end(ap);
    r->out->lost++;
    if (r->how->lost)
        r->how->lost(r->how->ctx, text);
}

void pfs_rec_copy(const struct recovery *r, const char *text)
{
    if (r->how->copy)
        r->how->copy(r->how->ctx, text);
}

/* --- the old root ----------------------------------------------------------------------------- */

/* Read the current root; `old` stays empty if it is missing or damaged. */
static int read_root(struct recovery *r)
{
    struct pfs_obj_info info;
    int err = pfs_root_get(r->store, NULL, &r->old, r->etag);

    if (err == PFS_ENOENT) {
        r->etag[0] = '\0';
        return 0;
    }
    if (err != PFS_ECORRUPT)
        return err ? err : pfs_tails_follow(r->store, NULL, &r->old);
    err = pfs_obj_head(r->store, NULL, PFS_OBJECT_ROOT, &info);
    if (!err)
        memcpy(r->etag, info.etag, sizeof(r->etag));
    return err;
}

/* Read the newest intact copy of the root, if there is one. */
static int read_copy(struct recovery *r)
{
    int err = PFS_ENOENT;

    for (unsigned i = 0; i < r->n_copies && (err == PFS_ENOENT || err == PFS_ECORRUPT); i++) {
        char name[PFS_OBJ_NAME_SIZE];
        struct pfs_buf text;

        pfs_object_copy(name, r->copies[i].tag);
        err = pfs_fetch_text(r->store, NULL, name, &text);
        if (err)
            continue;
        err = pfs_root_parse(name, text.data, text.len, &r->old);
        pfs_buf_release(&text);
        if (!err && i > 0)
            pfs_rec_lost(r,
                         "the last copy of the root is damaged: branches and snapshots are as they "
                         "were at %s",
                         pfs_time_print(r->old.written_ns).s);
    }
    r->copied = !err;
    return err == PFS_ENOENT || err == PFS_ECORRUPT ? 0 : err;
}

static int check_backup(const struct recovery *r)
{
    char etag[PFS_OBJ_ETAG_MAX];
    struct pfs_root root;
    int err = pfs_root_get(r->how->backup, NULL, &root, etag);

    if (err)
        return err == PFS_ENOENT ? pfs_no_volume_explain(r->how->backup, NULL, "") : err;
    if (strcmp(root.uuid, r->old.uuid) != 0)
        err = pfs_fail(PFS_EINVAL, "%s is a backup of another volume", r->how->backup->url);
    pfs_root_release(&root);
    return err;
}

static int check_objects(struct recovery *r, bool repairs, struct pfs_object_check_result *out)
{
    const struct pfs_object_check how = {.root = r->copied || r->has_new_layers ? &r->old : NULL,
                                         .read_all = r->how->read_all,
                                         .repairs = repairs,
                                         .repair_from = repairs ? r->how->local : NULL,
                                         .backup = repairs ? r->how->backup : NULL};

    return pfs_check_objects(r->store, &how, out);
}

/* A manifest that is put back may name further lost objects, so there are two rounds of repairs.
 * What counts is a check that has repaired nothing. */
static int put_back(struct recovery *r, struct pfs_object_check_result *found)
{
    unsigned rounds = r->writes ? 2 : 0;
    int err;

    for (; !(err = check_objects(r, rounds > 0, found)) && found->repaired > 0; rounds--) {
        assert(rounds > 0);
        r->out->put_back += found->repaired;
    }
    return err;
}

/* Set r->intact. */
static int check_and_put_back(struct recovery *r)
{
    struct pfs_object_check_result found;
    uint64_t by_name;
    int err = r->how->backup ? check_backup(r) : 0;

    if (!err)
        err = put_back(r, &found);
    by_name = r->out->put_back;
    if (!err && r->writes && r->how->as != PFS_RECOVER_UNUSED)
        err = pfs_rec_repair(r, &found);
    if (!err && r->out->put_back > by_name)
        err = check_objects(r, false, &found);
    r->intact =
        !err && !r->copied && found.missing + found.damaged == 0 && !pfs_tails_find_gap(&r->old);
    return err;
}

/* Check whether anything is wrong, with the objects or with the safekeepers. */
static int examine(struct recovery *r)
{
    struct pfs_catalog catalog;
    int err = check_and_put_back(r);

    if (!r->intact || (err = pfs_fetch_catalog(r->store, NULL, &r->old, &catalog)))
        return err;
    err = pfs_rec_decide(r, &catalog);
    pfs_catalog_release(&catalog);
    r->out->whole = !err && !r->out->detached && !r->has_new_layers;
    return err;
}

/* The volume file identifies the volume and contains the seed for hashing names: it can't be
 * replaced. */
int pfs_rec_read_volume(struct recovery *r)
{
    struct pfs_buf text;
    int err;

    pfs_buf_init(&text, PFS_VOLUME_FILE_MAX);
    err = pfs_obj_get(r->store, NULL, PFS_OBJECT_VOLUME, 0, UINT64_MAX, &text, NULL);
    if (!err)
        err = pfs_volume_dir_parse(PFS_OBJECT_VOLUME, text.data, text.len, &r->volume);
    pfs_buf_release(&text);
    return err == PFS_ENOENT || err == PFS_ECORRUPT
               ? pfs_fail(
                     err,
                     "%s: the object `volume` is %s, and without it nothing can be read. Put back "
                     "a copy: each backup has one, and so does each machine that has mounted the "
                     "volume, as the file `volume` in its directory (/var/lib/pagefs/...)",
                     r->store->url, err == PFS_ENOENT ? "missing" : "damaged")
               : err;
}

/* --- the new root ----------------------------------------------------------------------------- */

/* Sequence and generation must be larger than any earlier ones. If the root is lost, the earlier
 * ones may exceed the known numbers: writers may have owned the root without storing anything else,
 * and roots that only added journal have no copy. */
static void begin_next(struct recovery *r)
{
    struct pfs_root *next = &r->next;

    next->generation = pfs_max64(r->generation, r->old.generation) + 1;
    next->sequence = pfs_max64(pfs_max64(r->sequence, r->old.sequence), next->generation) + 1;
    next->vouched = r->old.vouched;
    if (!r->old.generation || r->copied) {
        next->generation += UNSEEN_WRITERS;
        next->vouched = next->sequence += UNSEEN_ROOTS;
    }
    /* A copy of the root is as new as the last root that a local directory remembers. */
    if (r->old.generation)
        next->writers = pfs_root_writers_next(&r->old, pfs_random_id() | 1);
    next->written_ns = pfs_wall_ns();
    strcpy(next->uuid, r->volume.uuid_text);
    next->binding = r->old.binding;
}

/* Mounts of the old incarnation may know later catalogs than this one. They must still take it for
 * news, which fences them. */
static void detach(struct recovery *r)
{
    assert(r->catalog.safekeepers.n > 0 && !r->out->goes_on && !r->next.writer_id);
    if (r->foreign) /* no later writer of the original may take this root for its own */
        r->next.generation += UNSEEN_WRITERS;
    if (r->foreign || !r->old.binding.n_ids)
        r->next.binding = pfs_binding_make(r->store, 0);
    do
        r->next.binding.incarnation = pfs_incarnation_make();
    while (r->next.binding.incarnation == r->catalog.incarnation);
    if (r->seals && !r->foreign && r->old.binding.n_ids)
        pfs_binding_note_sealed(&r->next.binding, r->catalog.incarnation);
    pfs_catalog_drop_safekeepers(&r->catalog);
    r->catalog.generation += UNSEEN_CATALOGS;
    r->other_catalog = true;
}

static int put_catalog(struct recovery *r)
{
    char name[PFS_OBJ_NAME_SIZE], *text;
    size_t len;
    int err = pfs_tag_make(r->next.refs, r->next.sequence);

    r->next.base[0] = '\0';
    r->catalog.generation++;
    r->next.catalog = r->catalog.generation;
    if (!err)
        err = pfs_catalog_text(&r->catalog, &text, &len);
    if (err)
        return err;
    pfs_object_refs(name, r->next.refs);
    err = pfs_obj_put(r->store, NULL, name, text, len, PFS_OBJ_IF_ABSENT, NULL, NULL);
    free(text);
    return err;
}

/* The last writer can continue with the contents of its disk, if everything that it knows to be
 * uploaded still exists. */
static int leave_to_owner(struct recovery *r)
{
    if (r->out->detached) /* its disk is a cache of the journals that are given up */
        return 0;
    r->out->goes_on = r->how->writer_id && r->how->writer_id == r->old.writer_id && !r->out->lost &&
                      !r->other_layers && !r->other_catalog;
    if (!r->out->goes_on && r->how->writer_id && r->how->writer_id == r->old.writer_id)
        pfs_rec_lost(r, "the last writes made here, which hadn't been uploaded, are lost");
    if (!r->out->goes_on)
        return 0;
    r->next.writer_id = r->old.writer_id;
    r->next.has_all_commits = r->old.has_all_commits;
    r->next.writer = r->old.writer ? strdup(r->old.writer) : NULL;
    return r->next.writer || !r->old.writer ? 0 : pfs_fail(PFS_ENOMEM, "out of memory");
}

/* Unless there was no active writer, the last writes may be lost, and the Postgres clusters in the
 * branches must begin a new timeline. With safekeepers nothing is lost, unless the volume leaves
 * them without all that they had. The source of a clone may have begun other journals since. */
static void rewind_branches(struct recovery *r)
{
    const bool ended = r->old.generation && !r->old.writer_id && !r->out->lost;

    if (r->out->detached ? r->salvage && !r->out->lost && !r->is_clone
                         : ended || r->out->goes_on || r->catalog.safekeepers.n > 0)
        return;
    pfs_catalog_rewind_all(&r->catalog);
    r->other_catalog = true;
}

/* A backup holds copies until the user lets it take its source's place. */
static void assign_role(struct recovery *r)
{
    const bool is_copy = r->how->as == PFS_RECOVER_COPY;
    const bool is_moved_backup = r->how->as == PFS_RECOVER_MOVED && pfs_writer_is_clone(&r->old);

    if (is_copy)
        pfs_catalog_make_copy(&r->catalog);
    else if (is_moved_backup)
        pfs_catalog_make_original(&r->catalog);
    r->other_catalog |= is_copy || is_moved_backup;
}

static int check_free(const struct recovery *r)
{
    const struct pfs_writer self = {.writer_id = r->how->writer_id,
                                    .takeover = r->how->takeover || r->how->dry_run};
    const int err = r->foreign ? 0 : pfs_root_check_free(r->store, &r->old, &self);

    return err && r->has_new_layers
               ? pfs_context(err, "this repair needs a new root, so close the volume and repeat it")
               : err;
}

/* Find out what the new root would have. */
static int plan(struct recovery *r)
{
    int err = pfs_rec_read_volume(r);

    if (err || (err = pfs_rec_read_tails(r)))
        return err;
    begin_next(r);
    err = pfs_rec_catalog(r);
    if (!err && !r->intact)
        err = pfs_rec_decide(r, &r->catalog);
    else if (!err && r->is_clone)
        err = pfs_writer_source_journals(&r->old, &r->catalog);
    if (!err)
        err = check_free(r);
    if (!err && r->salvage)
        err = pfs_rec_open_disks(r);
    if (!err && r->salvage)
        err = pfs_rec_salvage_catalog(r);
    if (err)
        return err;
    pfs_rec_note_unknown(r);
    err = pfs_rec_prune(r);
    return err ? err : leave_to_owner(r);
}

/* Close a tail of the old root after its last piece, so that its writer acknowledges nothing that
 * the new root lacks (journal_tail.h). */
static int close_tail(const struct recovery *r, const struct pfs_root_branch *old)
{
    const struct pfs_root_branch *next = pfs_root_find(&r->next, old->id);
    const struct rec_branch *b = pfs_rec_find(r, old->id);
    pfs_lsn end = old->tail_end;
    int err;

    if (r->copied) { /* the tail has gone on since that copy, and may have no objects left */
        end = next ? pfs_root_branch_end(next) : pfs_root_branch_end(old);
        for (unsigned i = 0; b && i < b->n_pieces; i++)
            if (b->pieces[i].ref.tail == old->tail)
                end = pfs_max64(end, b->pieces[i].ref.to);
    }
    err = pfs_tail_put_closer(r->store, NULL, old, end);
    if (err != PFS_EEXIST)
        return err;
    return pfs_fail(PFS_EBUSY,
                    "%s: a mount is still committing to the volume. Unmount it or end its "
                    "process, and repeat this",
                    r->store->url);
}

static int close_tails(const struct recovery *r)
{
    int err = 0;

    for (unsigned i = 0; i < r->old.n_branches && !err; i++)
        if (r->old.branches[i].tail)
            err = close_tail(r, &r->old.branches[i]);
    return err;
}

static int make_root(struct recovery *r)
{
    int err = plan(r);

    /* Safekeepers that are only silent may have what is missing, and couldn't follow it back. */
    if (err || !r->writes || (r->out->lost && (!r->how->accept_loss || *r->out->no_quorum)))
        return err;
    assert(r->next.generation > r->old.generation && r->next.sequence > r->old.sequence);
    rewind_branches(r);
    assign_role(r);
    if (r->out->detached)
        detach(r);
    err = r->how->mark ? pfs_root_set_move_mark(&r->next, r->how->mark) : 0;
    if (!err)
        err = pfs_obj_check_conditions(r->store, NULL);
    if (!err)
        err = close_tails(r);
    if (!err)
        err = pfs_rec_put_manifests(r);
    if (!err && r->other_catalog)
        err = put_catalog(r);
    if (!err)
        err = PFS_FAILPOINT("recover-root");
    if (!err)
        err = pfs_root_put(r->store, NULL, &r->next, r->etag);
    /* Should this root be lost, an older copy would bring the old journals back. */
    if (!err && r->out->detached)
        (void)!pfs_root_put_copy(r->store, NULL, &r->next, (char[PFS_TAG_MAX]){0});
    if (!err && r->seals)
        (void)!pfs_obj_remove(r->store, NULL, &(const char *){PFS_OBJECT_SEALING}, 1);
    r->out->done = !err;
    r->out->generation = r->next.generation;
    return err;
}

/* --- the whole recovery ----------------------------------------------------------------------- */

/* A copy of the root names the objects to put back. */
static int examine_without_root(struct recovery *r)
{
    int err = read_copy(r);

    if (err || !r->writes || (!r->how->backup && !(r->how->local && r->copied)))
        return err;
    if (!r->copied)
        return pfs_fail(PFS_ENOENT,
                        "%s has lost its root and all copies of it, so nothing says what to put "
                        "back. Use `pagefs backup restore` for the whole backup, or omit --from",
                        r->store->url);
    if ((err = check_and_put_back(r)) || !r->out->put_back)
        return err;
    pfs_rec_release_list(r);
    return pfs_rec_list(r);
}

static int recover(struct recovery *r)
{
    int err = read_root(r);

    if (!err && r->old.generation)
        err = examine(r);
    if (err || r->out->whole)
        return err;
    err = pfs_rec_list(r);
    if (!err && r->n_refs == 0 && r->n_branches == 0)
        err = pfs_no_volume_explain(r->store, NULL, "");
    if (!err && !r->old.generation)
        err = examine_without_root(r);
    return err ? err : make_root(r);
}

int pfs_recover_store(struct pfs_objstore *store, const struct pfs_recover *how,
                      struct pfs_recovered *out)
{
    struct recovery r = {.store = store, .how = how, .out = out, .writes = !how->dry_run};
    int err;

    assert(how->dry_run || !how->objects_only);
    memset(out, 0, sizeof(*out));
    err = pfs_obj_io_create(store, NULL, &r.objects);
    if (err)
        return err;
    err = pfs_block_cache_create(CACHE_BYTES, &r.cache);
    if (!err)
        err = recover(&r);
    pfs_salvage_close(r.salvage);
    pfs_rec_close_disks(&r);
    pfs_rec_release_list(&r);
    pfs_catalog_release(&r.catalog);
    pfs_root_release(&r.old);
    pfs_root_release(&r.next);
    if (r.cache)
        pfs_block_cache_destroy(r.cache);
    r.objects->ops->destroy(r.objects);
    return err;
}
