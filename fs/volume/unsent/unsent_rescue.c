/* Creates new branches from the writes that a machine hadn't uploaded when its volume was taken
 * over (unsent.h). Parents are rescued before their children.
 *
 *   the branch's journal here     the volume                  the new branch begins
 *   ----------------------------  --------------------------  ------------------------------------
 *   has nothing that is unsent                                (there is none)
 *   is partly unsent              has the branch              after the last common record
 *   is wholly unsent              has it unwritten, or not    at the fork, in the rescued parent if
 *                                                             that state was unsent, too
 *   lacks its beginning           doesn't have the branch     nowhere: that is an error */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "base/checksum.h"
#include "base/failpoint.h"
#include "base/human_text.h"
#include "base/path.h"
#include "fs/store/branch_copy.h"
#include "fs/store/marks/marks.h"
#include "fs/volume/unsent/unsent.h"
#include "fs/volume/unsent/unsent_journal.h"
#include "fs/volume/volume_impl.h"

#define OLD_NAME_BYTES 200 /* a longer name doesn't fit into the new one */

struct old_branch {
    const struct pfs_branch_ref *ref; /* in the catalog that was set aside */
    struct pfs_unsent_journal journal;
    bool is_in_volume;
    bool is_compared;
    uint32_t rescued; /* the id of the branch that this call has made of it; or 0 */
};

struct rescue {
    struct pfs_volume *vol;
    struct pfs_volume_dir *dir;
    bool is_brought; /* by the user, so it may be half a copy */
    struct pfs_catalog catalog;
    struct old_branch *branches; /* in that catalog's order */
    pfs_unsent_cb *cb;
    void *ctx;
};

/* --- where a branch begins -------------------------------------------------------------------- */

static bool has_unsent(const struct old_branch *b)
{
    return b->journal.changed > b->journal.common;
}

/* Both machines may have given the same id to different branches. */
static bool is_in_volume(struct pfs_volume *vol, const struct pfs_branch_ref *old)
{
    const struct pfs_catalog *c = pfs_volume_catalog(vol);
    const struct pfs_branch_ref *ref = pfs_catalog_branch(c, old->id);
    const bool yes = ref && ref->made && ref->created_ns == old->created_ns;

    pfs_volume_catalog_put(vol, c);
    return yes;
}

/* Whether the volume may have had the branch, and has deleted it. Ids are never reused. */
static bool may_be_deleted(struct pfs_volume *vol, const struct pfs_branch_ref *old)
{
    const struct pfs_catalog *c = pfs_volume_catalog(vol);
    const bool yes = old->id < c->next_id && !pfs_catalog_branch(c, old->id);

    pfs_volume_catalog_put(vol, c);
    return yes;
}

/* Whether a branch has, at lsn, still the state with which it began. */
static bool adds_nothing(const struct old_branch *b, pfs_lsn lsn)
{
    const bool has_whole_journal = b->journal.first == b->ref->start;

    return lsn <= b->ref->start || (has_whole_journal && !b->journal.changed);
}

/* The point in the volume that has the state with which a branch began. */
static int find_fork(struct rescue *r, struct old_branch *b, struct pfs_point *out)
{
    const struct old_branch *parent = b;
    pfs_lsn lsn;

    do { /* pass over ancestors that have added nothing to that state */
        const struct pfs_branch_ref *child = parent->ref, *origin;

        if (!out->cut.ino)
            out->cut = child->cut;
        lsn = child->fork;
        origin = pfs_catalog_branch(&r->catalog, child->parent);
        parent = &r->branches[origin - r->catalog.branches];
    } while (parent->ref->parent && adds_nothing(parent, lsn));
    if (parent->rescued && lsn > parent->journal.common) {
        b->journal.parent = &parent->journal;
        out->branch = parent->rescued;
        out->lsn = pfs_unsent_journal_translate(&parent->journal, lsn);
        return 0;
    }
    if (!parent->is_in_volume || !parent->is_compared ||
        (lsn > parent->journal.common && (has_unsent(parent) || *parent->journal.damage)))
        return pfs_fail(PFS_ENOENT,
                        "it was made from a state of '%s' that the volume lacks. If an earlier "
                        "attempt has rescued that branch, delete its result, and try again",
                        parent->ref->name);
    out->branch = parent->ref->id;
    out->lsn = parent->journal.first ? pfs_min64(lsn, parent->journal.common) : lsn;
    return 0;
}

/* The point in the volume that has the last common state of a branch; `store` is its head. */
static int find_common(struct rescue *r, const struct old_branch *b, struct pfs_store *store,
                       struct pfs_point *out)
{
    const struct pfs_unsent_journal *j = &b->journal;
    struct pfs_time_mark mark = {0};
    pfs_lsn horizon;
    int err = pfs_volume_horizon(r->vol, b->ref->id, &horizon);

    if (err)
        return err;
    /* An expired state is still there if nothing was written between it and the horizon. */
    out->branch = b->ref->id;
    out->lsn = pfs_max64(j->common, horizon);
    err = pfs_marks_at_lsn(store, out->lsn, &mark);
    if (err && err != PFS_ENOENT)
        return err;
    if (mark.lsn > j->common)
        return pfs_fail(PFS_ERANGE, "the state on which its writes build is no longer in the "
                                    "branch's history; a backup of that time may have it");
    /* If no record is common, the volume must have continued exactly where this journal begins.
     * After a recovery from older objects, it may have continued earlier. */
    if (j->common > pfs_store_head(store) || (j->common == j->first && mark.time_ns > j->oldest_ns))
        return pfs_fail(PFS_ERANGE, "the volume has gone back to before its journal begins");
    return 0;
}

/* Find the last time mark at or before lsn in the layers of a branch that was set aside. out->lsn
 * is 0 if that can't be told, since their history begins later or a layer is gone. */
static int find_old_mark(const struct rescue *r, const struct pfs_manifest *manifest, pfs_lsn lsn,
                         struct pfs_version_digest *out)
{
    const struct pfs_key key = pfs_key(PFS_KEY_MARK, PFS_MARK_TIME, 0);
    const struct pfs_remote_branches *remote = r->vol->config.remote_branches;
    const struct pfs_layer_places places = {.files = pfs_volume_dir_io(r->dir),
                                            .objects = remote ? remote->io : NULL,
                                            .scratch = pfs_volume_dir_io(r->dir),
                                            .cache = r->vol->cache};
    struct pfs_branch_copy copy;
    int err;

    *out = (struct pfs_version_digest){0};
    if (lsn < manifest->horizon)
        return 0;
    err = pfs_branch_copy_open(manifest, &places, &copy);
    if (!err)
        err = pfs_branch_copy_find(&copy, &key, lsn, out);
    pfs_branch_copy_release(&copy);
    return err == PFS_ECORRUPT || err == PFS_ENOENT ? 0 : err;
}

static int has_mark(struct pfs_store *store, pfs_lsn lsn, const struct pfs_version_digest *mark,
                    bool *yes)
{
    const struct pfs_key key = pfs_key(PFS_KEY_MARK, PFS_MARK_TIME, 0);
    struct pfs_buf value;
    pfs_lsn at;
    int err;

    pfs_buf_init(&value, PFS_RECORD_MAX);
    err = pfs_store_get(store, &key, lsn, &value, &at);
    *yes = !err && at == mark->lsn && pfs_checksum(value.data, value.len) == mark->checksum;
    pfs_buf_release(&value);
    return err == PFS_ENOENT ? 0 : err;
}

/* Check that the volume has the writes that precede the journal. It may not if its store has gone
 * back in time. Replaying the journal would then build on another state, and finding nothing in the
 * journal would pass for an all-clear. */
static int check_earlier_writes(const struct rescue *r, const struct old_branch *b,
                                struct pfs_store *store)
{
    struct pfs_version_digest mark = {0};
    struct pfs_manifest manifest;
    pfs_lsn base;
    bool has_them;
    int err = pfs_manifest_read(b->journal.io, pfs_path("branches/%u", b->ref->id).s, &manifest);

    if (err) /* without a manifest, it was still being fetched or created */
        return err == PFS_ENOENT ? 0 : err;
    base = b->journal.first ? pfs_min64(b->journal.first, manifest.flushed) : manifest.flushed;
    has_them = base <= b->ref->start || (store && base <= pfs_store_head(store));
    if (has_them && base > b->ref->start && base >= pfs_store_horizon(store))
        err = find_old_mark(r, &manifest, base, &mark);
    if (!err && mark.lsn)
        err = has_mark(store, base, &mark, &has_them);
    pfs_manifest_release(&manifest);
    if (err || has_them)
        return err;
    return pfs_fail(PFS_ERANGE, "the volume has gone back to before its journal begins, so it can "
                                "only be saved as a volume of its own; see ROLLBACKS in pagefs(7)");
}

/* Set out->branch to 0 if there is nothing to rescue. */
static int find_start(struct rescue *r, struct old_branch *b, struct pfs_point *out)
{
    struct pfs_store *store = NULL;
    int err = b->is_in_volume ? pfs_volume_at(r->vol, b->ref->id, PFS_LSN_MAX, &store) : 0;

    if (err)
        return err;
    err = pfs_unsent_journal_compare(&b->journal, store);
    if (!err && (store ? b->journal.common == b->journal.first : !may_be_deleted(r->vol, b->ref)))
        err = check_earlier_writes(r, b, store);
    b->is_compared = !err;
    if (!err && has_unsent(b)) {
        if (b->ref->parent && b->journal.common == b->ref->start)
            err = find_fork(r, b, out);
        else if (store)
            err = find_common(r, b, store, out);
        else
            err = pfs_fail(PFS_ERANGE, "it was deleted after the takeover, with the state on which "
                                       "its last writes build; a backup may have that");
    }
    if (store)
        pfs_volume_put(r->vol, store);
    return err;
}

/* --- making it -------------------------------------------------------------------------------- */

/* The same journal always gives the same name, so a repeated call finds its earlier result. */
static struct pfs_path new_name(const struct old_branch *b)
{
    const size_t len = strlen(b->ref->name);
    const struct pfs_text time = pfs_time_for_name(b->journal.newest_ns);
    const unsigned ms = (unsigned)(b->journal.newest_ns / 1000000 % 1000);

    if (len == 0 || len > OLD_NAME_BYTES)
        return pfs_path("unsent-%u-%s.%03u", b->ref->id, time.s, ms);
    return pfs_path("unsent-%s-%s.%03u", b->ref->name, time.s, ms);
}

/* 0: there is no unsent branch with this name. */
static uint32_t find_id(struct pfs_volume *vol, const char *name)
{
    const struct pfs_catalog *c = pfs_volume_catalog(vol);
    const struct pfs_branch_ref *ref = pfs_catalog_find_branch(c, name);
    const uint32_t id = ref && ref->purpose == PFS_FOR_UNSENT ? ref->id : 0;

    pfs_volume_catalog_put(vol, c);
    return id;
}

static int replay(struct pfs_volume *vol, uint32_t id, struct old_branch *b)
{
    struct pfs_store *store;
    int err = pfs_volume_branch(vol, id, &store);

    if (err)
        return err;
    err = pfs_unsent_journal_replay(&b->journal, store);
    pfs_volume_put(vol, store);
    return err ? err : PFS_FAILPOINT("unsent-replayed");
}

/* It gets its name last. Even before that it never expires, since another takeover may lose the
 * rename after the directory is gone. */
static int make_branch(struct pfs_volume *vol, struct old_branch *b, const struct pfs_point *from,
                       const char *name)
{
    static const struct pfs_branch_options options = {.purpose = PFS_FOR_UNSENT};
    const struct pfs_path partial = pfs_path("%s.partial", name);
    uint32_t id;
    int err;

    if (vol->role->follows)
        return pfs_fail(PFS_ENOTSUP, "a pageserver writes no branches. Restore a backup into a "
                                     "directory, and rescue the writes there");
    err = pfs_branch_delete(vol, partial.s);
    if (!err || err == PFS_ENOENT)
        err = pfs_branch_create(vol, partial.s, from, &options);
    if (err)
        return err;
    id = find_id(vol, partial.s);
    err = replay(vol, id, b);
    if (!err)
        err = pfs_branch_rename(vol, partial.s, name);
    if (err) { /* it may have filled the disk */
        const struct pfs_path why = pfs_path("%s", pfs_err_message());

        (void)!pfs_branch_delete(vol, partial.s);
        return pfs_fail(err, "%s", why.s);
    }
    b->rescued = id;
    return 0;
}

/* Whether pagefs would delete the branch by itself. */
static bool is_throwaway(const struct rescue *r, const struct pfs_branch_ref *ref)
{
    if (pfs_catalog_has_child(&r->catalog, ref->id))
        return false;
    return ref->purpose == PFS_FOR_SCRATCH || ref->purpose == PFS_FOR_STAGING ||
           ref->purpose == PFS_FOR_CACHE;
}

/* A journal that ends where a missing segment would begin has almost certainly gone on in it. */
static int check_last_segment(const struct rescue *r, const struct pfs_unsent_journal *j)
{
    const struct pfs_path dir = pfs_path("branches/%u/journal", j->id.branch);
    char name[PFS_SEGMENT_NAME];

    pfs_segment_name(name, dir.s, pfs_segment_start(&j->id, j->end));
    if (j->end && !pfs_exists(pfs_volume_dir_path(r->dir), name))
        return pfs_fail(PFS_ECORRUPT, "%s is missing: is the copy complete?", name);
    return 0;
}

static int rescue_branch(struct rescue *r, struct old_branch *b)
{
    const struct pfs_path dir = pfs_path("branches/%u", b->ref->id);
    struct pfs_point from = {0};
    int err;

    b->journal.io = pfs_volume_dir_io(r->dir);
    b->journal.id.branch = b->ref->id;
    b->journal.id.size = r->vol->config.segment_bytes;
    memcpy(b->journal.id.uuid, pfs_volume_dir_info(r->dir)->uuid, sizeof(b->journal.id.uuid));
    b->is_in_volume = is_in_volume(r->vol, b->ref);
    err = pfs_unsent_find(pfs_volume_dir_path(r->dir), dir.s);
    b->is_compared = err == PFS_ENOENT; /* then all was uploaded */
    if (b->is_compared || is_throwaway(r, b->ref))
        return 0;
    if (err)
        return err;
    err = find_start(r, b, &from);
    if (b->is_compared && has_unsent(b) && find_id(r->vol, new_name(b).s)) {
        err = 0;
        r->cb(r->ctx, new_name(b).s);
    } else if (!err && from.branch) {
        err = make_branch(r->vol, b, &from, new_name(b).s);
        if (!err)
            r->cb(r->ctx, new_name(b).s);
    }
    if (!err && *b->journal.damage)
        err = pfs_fail(PFS_ECORRUPT, "what follows damage can't be rescued: %s", b->journal.damage);
    if (!err && r->is_brought)
        err = check_last_segment(r, &b->journal);
    return err;
}

/* Returns the first error. */
static int rescue_all(struct rescue *r)
{
    struct pfs_path why;
    int first_err = 0;

    r->branches = calloc(r->catalog.n_branches, sizeof(*r->branches));
    if (!r->branches)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    for (unsigned i = 0; i < r->catalog.n_branches; i++) {
        struct old_branch *b = &r->branches[i];
        int err;

        b->ref = &r->catalog.branches[i];
        err = rescue_branch(r, b);
        if (err && !first_err) {
            first_err = err;
            why = pfs_path("branch '%s': %s", b->ref->name, pfs_err_message());
        }
    }
    for (unsigned i = 0; i < r->catalog.n_branches; i++)
        free(r->branches[i].journal.moved);
    free(r->branches);
    return first_err ? pfs_fail(first_err, "%s", why.s) : 0;
}

/* The name of dir below the volume's own directory, if it was set aside there; otherwise "". */
static struct pfs_path own_name(struct pfs_volume *vol, const char *dir)
{
    const char *volume = pfs_volume_dir_path(vol->config.volume_dir);
    char *all = realpath(pfs_path("%s/" PFS_UNSENT_DIR, volume).s, NULL);
    char *full = realpath(dir, NULL);
    struct pfs_path name = {""};

    if (all && full && strcmp(full, pfs_path("%s%s", all, strrchr(full, '/')).s) == 0)
        name = pfs_path(PFS_UNSENT_DIR "%s", strrchr(full, '/'));
    free(all);
    free(full);
    return name;
}

/* The volume file goes first, so that half a directory is never rescued. */
static int remove_own(struct pfs_volume *vol, const char *name)
{
    const int err = vol->io->ops->unlink(vol->io, pfs_path("%s/volume", name).s);

    return err ? err : pfs_io_remove_tree(vol->io, name);
}

/* A directory that a user has brought may be the wrong one, or half a copy. Finding nothing in it
 * must not pass for an all-clear. */
static int check_brought(const char *dir, const struct pfs_catalog *c)
{
    bool has_branches = false;

    for (const struct pfs_branch_ref *ref = c->branches; ref < c->branches + c->n_branches; ref++) {
        const struct pfs_path branch = pfs_path("%s/branches/%u", dir, ref->id);

        if (!ref->made || !pfs_exists(branch.s, "."))
            continue;
        if (!pfs_exists(branch.s, "manifest"))
            return pfs_fail(PFS_ECORRUPT, "%s has no manifest: is the copy complete?", branch.s);
        has_branches = true;
    }
    if (has_branches)
        return 0;
    return pfs_fail(PFS_EINVAL,
                    "%s has no data of any branch. If the mount had the option local=, give that "
                    "directory",
                    dir);
}

int pfs_unsent_rescue(struct pfs_volume *vol, const char *dir, pfs_unsent_cb *cb, void *ctx)
{
    const char *uuid = pfs_volume_dir_info(vol->config.volume_dir)->uuid_text;
    const struct pfs_path own = own_name(vol, dir);
    struct rescue r = {.vol = vol, .is_brought = !*own.s, .cb = cb, .ctx = ctx};
    int err = pfs_volume_dir_open(dir, PFS_VOLUME_READ, 0, &r.dir);

    if (err == PFS_ENOENT)
        return pfs_fail(err,
                        "%s is neither a mount's local directory, nor one that `pagefs "
                        "status` names",
                        dir);
    if (err)
        return err;
    if (strcmp(pfs_volume_dir_info(r.dir)->uuid_text, uuid) != 0)
        err = pfs_fail(PFS_EINVAL, "%s belongs to another volume", dir);
    else
        err = pfs_volume_dir_catalog(r.dir, &r.catalog);
    if (!err) {
        err = r.is_brought ? check_brought(dir, &r.catalog) : 0;
        if (!err)
            err = rescue_all(&r);
        pfs_catalog_release(&r.catalog);
    }
    pfs_volume_dir_close(r.dir);
    return err || !*own.s ? err : remove_own(vol, own.s);
}
