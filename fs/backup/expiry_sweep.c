/* Removes the objects of a backup that no state needs, by the rules in expiry.h. It first assigns
 * each listed object to a class (its *fate*), and then removes the objects class by class.
 *
 * In the example of expiry.c, generations 2 and 3 have just lost their bundles on 7 March. Say that
 * the root names layer F, and that an interrupted clone has left layer X on 5 March:
 *
 *     object              at first       after reading the generations that stay
 *     layers A and C      UNLESS_NEEDED  STAYS
 *     layers B and X      UNLESS_NEEDED  GOES_AS_DATA
 *     layer F             STAYS
 *     an expired lease    GOES
 *     stamps of 2 and 3   GOES_LAST
 *
 * While a clone is running, X can't be told from a layer that it has just sent. X is then
 * UNFINISHED: it stays, and its size is reported. B goes all the same (rule 3). */
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "base/cancel.h"
#include "base/clock.h"
#include "base/json.h"
#include "fs/backup/expiry_impl.h"
#include "fs/layout/lease.h"
#include "fs/layout/writer.h"

#define BATCH      1000
#define SCRATCH_NS (86400 * PFS_NS_PER_S) /* no test of the store takes so long */

enum object_fate {
    FATE_STAYS,
    FATE_GOES,
    FATE_GOES_AS_DATA,  /* a layer or a piece, which a clone might want again */
    FATE_UNLESS_NEEDED, /* the same, unless a generation needs it */
    FATE_UNFINISHED,    /* unless one does, it may belong to an unfinished clone */
    FATE_GOES_LAST,     /* a stamp without a bundle */
};

struct backup_sweep {
    struct expiry_run *run;
    const struct expiry_survey *seen;
    bool knows_states;    /* all objects that are in use can be told */
    bool is_quiet;        /* rule 3 doesn't apply */
    bool finds_leftovers; /* objects that no removed generation has named */
    uint64_t copy;        /* the sequence of the root's last copy */
    enum object_fate *fates;
    json_t *open; /* its keys name the objects of which it isn't known if a generation needs them */
};

/* --- deciding --------------------------------------------------------------------------------- */

static uint64_t sequence_of(const struct pfs_object_id *id)
{
    return strtoull(id->tag, NULL, 16);
}

/* The sequence of the newest copy of the root that isn't ahead of the root itself; or 0. */
static uint64_t find_last_copy(const struct expiry_survey *s)
{
    struct pfs_object_id id;
    uint64_t last = 0;

    for (size_t i = 0; i < s->objects.n; i++) {
        pfs_object_parse(s->objects.at[i].name, &id);
        if (id.kind == PFS_OBJECT_COPY && sequence_of(&id) <= s->root.sequence)
            last = pfs_max64(last, sequence_of(&id));
    }
    return last;
}

/* A layer or a piece of journal that the root doesn't name. */
static enum object_fate fate_of_data(const struct backup_sweep *w, const char *name,
                                     const struct pfs_object_id *id)
{
    const struct pfs_root_branch *branch = pfs_root_find(&w->seen->root, id->branch);
    const bool has_expired_any = json_array_size(w->run->expired) > 0;

    /* With keep_journal, pieces that are already in layers stay as a second copy of history. */
    if (id->kind == PFS_OBJECT_PIECE && w->seen->keeps_journal && branch &&
        pfs_piece_is_kept(&id->piece, branch))
        return FATE_STAYS;
    /* Only a mount knows which pieces of a tail are garbage, and a closer never is. */
    if (id->piece.tail && !json_object_get(w->run->named, name))
        return FATE_STAYS;
    /* An expired generation named it, so it isn't new data of a running clone. */
    if (json_object_get(w->run->named, name))
        return FATE_UNLESS_NEEDED;
    /* Any other may belong to a clone or a reader (rule 3). Measuring those means reading the
     * generations, which isn't done at the end of a clone. */
    if (!w->is_quiet)
        return w->run->how->ends_clone ? FATE_STAYS : FATE_UNFINISHED;
    /* A clone that has left no garbage saves that reading, too. But what remains of a deleted
     * branch may have lost its last generation just now. */
    return w->finds_leftovers || (has_expired_any && !branch) ? FATE_UNLESS_NEEDED : FATE_STAYS;
}

/* Generations have their own copies of manifests and catalogs. */
static enum object_fate fate_of_part(const struct backup_sweep *w, const char *name)
{
    struct pfs_object_id id;

    pfs_object_parse(name, &id);
    /* Remove nothing on a guess, nothing that isn't ours, and nothing that each volume has. */
    if (!w->knows_states || id.kind == PFS_OBJECT_OTHER || id.kind == PFS_OBJECT_FIXED)
        return FATE_STAYS;
    if (json_object_get(w->seen->current, name))
        return FATE_STAYS;
    if (id.kind == PFS_OBJECT_LAYER || id.kind == PFS_OBJECT_PIECE)
        return fate_of_data(w, name, &id);
    /* A lost root is recovered from its last copy. */
    if (id.kind == PFS_OBJECT_COPY && sequence_of(&id) >= w->copy)
        return FATE_STAYS;
    /* It is an old manifest, catalog or copy of the root, unless a clone or a reader uses it. */
    return w->is_quiet ? FATE_GOES : FATE_STAYS;
}

/* A mark shares the fate of its object. */
static struct pfs_path subject_of(const char *name)
{
    const struct pfs_path marked = pfs_generations_marked_object(name);

    return *marked.s ? marked : pfs_path("%s", name);
}

static enum object_fate fate_of(const struct backup_sweep *w, const struct pfs_listed_object *o)
{
    const struct pfs_expiry *how = w->run->how;
    const struct pfs_lease_info lease = pfs_lease_parse(o->name, &o->info, w->run->now_ns);
    const uint64_t stamped = pfs_generation_of_stamp(o->name);
    const bool is_forced_out = how->force && how->only && lease.generation == how->only;

    if (stamped)
        return pfs_generations_find(&w->seen->all, stamped) ? FATE_STAYS : FATE_GOES_LAST;
    if (lease.is_lease)
        return lease.is_live && !is_forced_out ? FATE_STAYS : FATE_GOES;
    /* Keys that can't delete leave these behind. */
    if (strncmp(o->name, PFS_OBJ_SCRATCH, strlen(PFS_OBJ_SCRATCH)) == 0)
        return o->info.modified_ns + SCRATCH_NS < w->run->now_ns ? FATE_GOES : FATE_STAYS;
    return fate_of_part(w, subject_of(o->name).s);
}

/* Whether the fate still depends on what the remaining generations need. */
static bool is_open(enum object_fate fate)
{
    return fate == FATE_UNLESS_NEEDED || fate == FATE_UNFINISHED;
}

static int close_question(void *open, const struct pfs_needed_object *object)
{
    json_object_del(open, object->name);
    return 0;
}

/* Generations are read only as long as there is an object that none of them has claimed. */
static int ask_generations(struct backup_sweep *w)
{
    const struct pfs_generations *all = &w->seen->all;
    struct pfs_needs_walk walk = {.use = close_question, .ctx = w->open};
    int err = 0;

    for (size_t i = 0; i < all->n && json_object_size(w->open) > 0 && !err; i++)
        err = pfs_generation_walk(w->run->store, &all->at[i], &walk);
    /* A bundle has gone since the listing. */
    if (err == PFS_ENOENT)
        return pfs_fail(PFS_ECHANGED, "%s: another expiry is running", w->run->store->url);
    if (err != PFS_ECORRUPT && err != PFS_EVERSION)
        return err;
    /* A generation that can't be read may need any of the objects, so all of them stay. */
    pfs_expiry_notice(w->run, pfs_path("%s; no space is freed until that generation expires or is "
                                       "removed",
                                       pfs_err_message())
                                  .s);
    json_object_clear(w->open);
    return 0;
}

static int decide_fates(struct backup_sweep *w)
{
    const struct pfs_object_list *objects = &w->seen->objects;
    uint64_t unfinished_bytes = 0;
    int err = 0;

    /* Decide what the survey alone can decide, and collect the other objects. */
    for (size_t i = 0; i < objects->n && !err; i++) {
        w->fates[i] = fate_of(w, &objects->at[i]);
        if (is_open(w->fates[i]) &&
            json_object_set_new(w->open, subject_of(objects->at[i].name).s, json_true()))
            err = pfs_fail(PFS_ENOMEM, "out of memory");
    }
    /* Take out those that a generation needs. */
    if (!err)
        err = ask_generations(w);
    /* These stay. The rest goes, or is counted as unfinished. */
    for (size_t i = 0; i < objects->n && !err; i++) {
        if (is_open(w->fates[i]) && !json_object_get(w->open, subject_of(objects->at[i].name).s))
            w->fates[i] = FATE_STAYS;
        if (w->fates[i] == FATE_UNLESS_NEEDED)
            w->fates[i] = FATE_GOES_AS_DATA;
        if (w->fates[i] == FATE_UNFINISHED)
            unfinished_bytes += objects->at[i].info.size_bytes;
    }
    pfs_json_set_uint(w->run->report, "unfinished_bytes", unfinished_bytes);
    return err;
}

/* --- removing --------------------------------------------------------------------------------- */

/* A clone that has begun since the root was read may have objects in the listing. */
static int check_same_root(const struct backup_sweep *w)
{
    const struct pfs_obj_call call = {.cancel = pfs_cancel_flag()};
    struct pfs_obj_info info;
    int err;

    if (!w->knows_states)
        return 0;
    err = pfs_obj_head(w->run->store, &call, PFS_OBJECT_ROOT, &info);
    if (!err && strcmp(info.etag, w->seen->etag) != 0)
        err = pfs_fail(PFS_ECHANGED, "%s keeps changing; try again", w->run->store->url);
    return err;
}

/* Add the objects that the states need now to `names`, as keys. The root comes first (rule 2). */
static int list_needed(struct pfs_objstore *store, json_t *names)
{
    const struct pfs_obj_call call = {.cancel = pfs_cancel_flag()};
    struct pfs_generation_needs earlier = {0};
    char etag[PFS_OBJ_ETAG_MAX];
    struct pfs_root root = {0};
    int err = pfs_root_get(store, &call, &root, etag);

    if (!err)
        err = pfs_root_walk(store, &root, &(struct pfs_needs_walk){.names = names});
    if (!err)
        err = pfs_generation_needs_load(store, &earlier);
    if (!err && json_object_update(names, earlier.names))
        err = pfs_fail(PFS_ENOMEM, "out of memory");
    pfs_generation_needs_release(&earlier);
    pfs_root_release(&root);
    return err;
}

/* Rule 5: note one of the removed objects that a state needs, unless it was sent again. */
static int detect_loss(struct backup_sweep *w, const char *const *removed, unsigned n)
{
    const struct pfs_obj_call call = {.cancel = pfs_cancel_flag()};
    struct pfs_obj_info info;
    json_t *needed;
    int err = check_same_root(w);

    if (err != PFS_ECHANGED)
        return err;
    needed = json_object();
    err = list_needed(w->run->store, needed);
    for (unsigned i = 0; i < n && !err && !*w->run->lost.s; i++) {
        if (json_object_get(needed, removed[i]))
            err = pfs_obj_head(w->run->store, &call, removed[i], &info);
        if (err == PFS_ENOENT) {
            w->run->lost = pfs_path("%s", removed[i]);
            err = 0;
        }
    }
    json_decref(needed);
    return err;
}

static void add_bytes(json_t *counter, uint64_t bytes)
{
    if (counter)
        pfs_json_set_uint(counter, "bytes", pfs_json_uint(counter, "bytes") + bytes);
}

/* Remove one batch, and add its bytes to the total and to the generations that named them. */
static int remove_some(struct backup_sweep *w, const char *const *names, unsigned n)
{
    int err = check_same_root(w);

    if (!err)
        err = pfs_expiry_remove(w->run, names, n);
    for (unsigned i = 0; i < n && !err; i++) {
        const uint64_t bytes = pfs_object_list_find(&w->seen->objects, names[i])->size_bytes;

        add_bytes(w->run->report, bytes);
        add_bytes(json_object_get(w->run->named, names[i]), bytes);
    }
    return err;
}

static int remove_all_with(struct backup_sweep *w, enum object_fate fate)
{
    const struct pfs_object_list *objects = &w->seen->objects;
    const char *names[BATCH];
    unsigned n = 0;
    int err = 0;

    for (size_t i = 0; i < objects->n && !err; i++) {
        if (w->fates[i] == fate)
            names[n++] = objects->at[i].name;
        if (n == BATCH || (n > 0 && i + 1 == objects->n)) {
            err = remove_some(w, names, n);
            if (!err && fate == FATE_GOES_AS_DATA && !w->run->how->dry_run)
                err = detect_loss(w, names, n);
            n = 0;
        }
    }
    return err;
}

/* A full store must be able to free space, and keys for expiry may only be able to delete. */
static int announce_removal(struct pfs_objstore *store, const struct pfs_generation *none)
{
    const int err = pfs_generation_stamp(store, none);

    return err == PFS_ENOSPC || pfs_obj_is_denied(err) ? 0 : err;
}

/* If no stamp shows that data is being removed, one is made for no generation. */
static int remove_data(struct backup_sweep *w)
{
    const struct pfs_generation none = {.number = INT64_MAX, .replaced_ns = pfs_wall_ns()};
    const struct pfs_path stamp = pfs_generation_stamp_name(&none);
    bool needs_stamp = false;
    int err = 0;

    for (size_t i = 0; i < w->seen->objects.n; i++)
        needs_stamp |= w->fates[i] == FATE_GOES_AS_DATA;
    needs_stamp &= !w->seen->all.is_being_removed && !w->run->how->dry_run;
    if (needs_stamp)
        err = announce_removal(w->run->store, &none);
    if (!err)
        err = remove_all_with(w, FATE_GOES_AS_DATA);
    return err || !needs_stamp ? err : pfs_expiry_remove(w->run, &(const char *){stamp.s}, 1);
}

int pfs_expiry_sweep(struct expiry_run *x)
{
    const struct expiry_survey *s = &x->seen;
    /* With --force the user says that no clone is running. If a generation is named, it only
     * overrides that generation's readers. */
    const bool has_clone = s->root.writer_id && !(x->how->force && !x->how->only);
    struct backup_sweep w = {.run = x,
                             .seen = s,
                             .knows_states = s->current && pfs_writer_is_clone(&s->root) &&
                                             !s->has_reader_of_gone,
                             .is_quiet = !has_clone && s->oldest_read >= s->root.sequence,
                             .finds_leftovers = !x->how->is_unchanged || x->resumes,
                             .copy = find_last_copy(s),
                             .fates = calloc(s->objects.n + 1, sizeof(*w.fates)),
                             .open = json_object()};
    int err = w.fates && w.open ? 0 : PFS_ENOMEM;

    if (s->has_reader_of_gone && !x->how->is_prefix)
        pfs_expiry_notice(x, "no space is freed while a removed generation is still being read");
    err = err ? pfs_fail(err, "out of memory") : decide_fates(&w);
    /* First what no clone can want again, which needs no stamp. */
    if (!err)
        err = remove_all_with(&w, FATE_GOES);
    /* Then layers and journal, while a stamp warns clones of that (rule 4). */
    if (!err)
        err = remove_data(&w);
    /* Stamps go last, so that after a crash the next expiry sees that work is left (rule 1). */
    if (!err)
        err = remove_all_with(&w, FATE_GOES_LAST);
    free(w.fates);
    json_decref(w.open);
    return err;
}
