/* Finds a backup's expired generations (earlier states, generations.h) by expiry_rule.h, and
 * removes their bundles, the objects that hold their metadata. The numbered rules are those of
 * expiry.h.
 *
 * An example. A backup with --keep 3d gets a nightly clone at 02:00, with credentials that can't
 * delete. An expiry with other credentials runs on 7 March at 14:00, when state 7 is current and
 * complete:
 *
 *     generation  made     replaced  layers  verdict
 *     1           1 March  2 March   A       stays: it is held
 *     2           2 March  3 March   A B     expires
 *     3           3 March  4 March   A B C   expires: it was replaced 3.5 days ago
 *     4           4 March  5 March   C D     stays: it was still current 3 days ago
 *     5           5 March  6 March   C D E   stays
 *     6           6 March  7 March   E F     stays
 *
 * The expiry removes the bundles of 2 and 3, and remembers that they named A, B and C. Then it
 * surveys the store again, and expiry_sweep.c removes B; generation 1 still needs A, and 4 needs C.
 * The stamps of 2 and 3 go last. If a restore had been reading generation 3, that would have stayed
 * until a later expiry, and B with it. */
#include "fs/backup/expiry.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "base/cancel.h"
#include "base/clock.h"
#include "base/json.h"
#include "fs/backup/expiry_impl.h"
#include "fs/backup/expiry_rule.h"
#include "fs/layout/fetch.h"
#include "fs/layout/lease.h"
#include "fs/layout/writer.h"
#include "fs/registry/no_volume.h"

/* The notes in .generations; see generations.h. */
#define RULE   "rule"
#define WHOLE  "whole"
#define NEEDED "needed"

#define TRIES 3 /* surveys of a backup that keeps changing */

/* An object that is missing or damaged won't get better, so the caller goes on without it. Other
 * errors may be temporary, and end the expiry. */
static int unless_unreadable(int err)
{
    return err == PFS_ENOENT || err == PFS_ECORRUPT ? 0 : err;
}

void pfs_expiry_notice(struct expiry_run *x, const char *text)
{
    json_array_append_new(json_object_get(x->report, "notices"), pfs_json_text(text));
}

int pfs_expiry_remove(struct expiry_run *x, const char *const *names, unsigned n)
{
    const struct pfs_obj_call call = {.cancel = pfs_cancel_flag()};
    const int err = x->how->dry_run ? 0 : pfs_obj_remove(x->store, &call, names, n);

    /* A clone's keys may be unable to delete on purpose; run_expiry() decides if that is an
     * error. */
    if (pfs_obj_is_denied(err))
        pfs_json_set_bool(x->report, "denied", true);
    return err;
}

/* --- notes ------------------------------------------------------------------------------------ */

static int put_number(struct pfs_objstore *store, const char *note, const char *field,
                      uint64_t number)
{
    json_t *doc = json_pack("{s:I}", field, (json_int_t)pfs_min64(number, INT64_MAX));
    const int err = pfs_generations_put_note(store, note, doc);

    json_decref(doc);
    return err;
}

/* *number is set only on success. */
static int get_number(struct pfs_objstore *store, const char *note, const char *field,
                      uint64_t *number)
{
    json_t *doc;
    const int err = pfs_generations_get_note(store, note, &doc);

    if (!err)
        *number = pfs_json_uint(doc, field);
    json_decref(doc);
    return err;
}

int pfs_expiry_note_rule(struct pfs_objstore *store, const struct pfs_expiry *how)
{
    if (!how->keep.is_given || how->dry_run)
        return 0;
    return put_number(store, RULE, "keep_ns", how->keep.keep_ns);
}

/* Older programs have only noted their last state. If that lacks blocks, it has marks. */
int pfs_expiry_last_complete(struct pfs_objstore *store, uint64_t *number)
{
    json_t *last = NULL;
    int err;

    *number = 0;
    err = get_number(store, WHOLE, "number", number);
    if (err == PFS_ENOENT)
        err = pfs_generations_get_note(store, "last", &last);
    if (last && !pfs_json_bool(last, "incomplete"))
        *number = pfs_json_uint(last, "number");
    json_decref(last);
    return unless_unreadable(err);
}

/* A backup that has lost its root and all generations has begun to count anew, so the number that
 * is there may be too high. */
int pfs_expiry_note_state(struct pfs_objstore *store, uint64_t number, bool is_complete)
{
    uint64_t noted = number;
    int err;

    if (is_complete)
        return put_number(store, WHOLE, "number", number);
    err = unless_unreadable(get_number(store, WHOLE, "number", &noted));
    return err || noted < number ? err : put_number(store, WHOLE, "number", 0);
}

static bool has_number(const json_t *numbers, uint64_t number)
{
    for (size_t i = 0; i < json_array_size(numbers); i++)
        if ((uint64_t)json_integer_value(json_array_get(numbers, i)) == number)
            return true;
    return false;
}

/* Add to `numbers` those of the note that it may lack: all if it has a 0, and otherwise those after
 * its highest, which a backup of the prefix has added since it was made. If the note has
 * [3, 5, 8], then [5, 6] gains only 8, but [0, 5, 6] gains 3 and 8. */
static int add_noted(struct pfs_objstore *store, json_t *numbers)
{
    const bool is_partial = has_number(numbers, 0);
    json_int_t highest = 0;
    json_t *note, *one;
    int err = pfs_generations_get_note(store, NEEDED, &note);

    for (size_t i = 0; !is_partial && (one = json_array_get(numbers, i)) != NULL; i++)
        highest = json_integer_value(one) > highest ? json_integer_value(one) : highest;
    for (size_t i = 0; !err && (one = json_array_get(json_object_get(note, "numbers"), i)); i++) {
        const json_int_t number = json_integer_value(one);

        if (number > highest && !has_number(numbers, (uint64_t)number) &&
            json_array_append(numbers, one))
            err = pfs_fail(PFS_ENOMEM, "out of memory");
    }
    json_decref(note);
    return err == PFS_ENOENT ? 0 : err;
}

int pfs_expiry_note_needed(struct pfs_objstore *store, const json_t *also, uint64_t current)
{
    json_t *note = json_pack("{s:o}", "numbers", json_deep_copy(also));
    json_t *numbers = json_object_get(note, "numbers");
    /* A generation of the prefix that can't be read may need any number that was noted before. */
    int err = has_number(also, 0) ? unless_unreadable(add_noted(store, numbers)) : 0;

    if (!err && json_array_append_new(numbers, json_integer((json_int_t)current)))
        err = pfs_fail(PFS_ENOMEM, "out of memory");
    if (!err)
        err = pfs_generations_put_note(store, NEEDED, note);
    json_decref(note);
    return err;
}

/* --- the survey ------------------------------------------------------------------------------- */

static void release_survey(struct expiry_survey *s)
{
    pfs_root_release(&s->root);
    json_decref(s->current);
    pfs_object_list_release(&s->objects);
    free(s->all.at);
    *s =
        (struct expiry_survey){.retention_ns = PFS_RETENTION_NS_DEFAULT, .oldest_read = UINT64_MAX};
}

/* By default, generations are kept as long as the volume keeps its history, but never for less than
 * the default retention: a user who shortens the history to free the volume's disk doesn't mean the
 * backups. */
static int read_current(struct pfs_objstore *store, struct expiry_survey *s)
{
    const struct pfs_obj_call call = {.cancel = pfs_cancel_flag()};
    struct pfs_needs_walk walk = {.names = json_object()};
    char etag[PFS_OBJ_ETAG_MAX];
    struct pfs_catalog c;
    int err = walk.names ? pfs_root_get(store, &call, &s->root, etag)
                         : pfs_fail(PFS_ENOMEM, "out of memory");

    if (!err) {
        memcpy(s->etag, etag, sizeof(etag));
        err = pfs_fetch_catalog(store, &call, &s->root, &c);
    }
    if (!err) {
        s->retention_ns = pfs_max64(c.retention_ns, PFS_RETENTION_NS_DEFAULT);
        s->keeps_journal = c.keep_journal;
        pfs_catalog_release(&c);
        err = pfs_root_walk(store, &s->root, &walk);
    }
    /* With a partial list, the sweep would take objects that are in use for garbage. */
    if (!err && !walk.is_partial)
        s->current = json_incref(walk.names);
    json_decref(walk.names);
    return unless_unreadable(err);
}

/* In a dry run their bundles are still listed, but the sweep must count what they would free. */
static void leave_out_expired(struct expiry_run *x)
{
    struct pfs_generations *all = &x->seen.all;

    for (size_t i = 0; i < json_array_size(x->expired); i++) {
        const uint64_t number = pfs_json_uint(json_array_get(x->expired, i), "number");
        struct pfs_generation *g = pfs_generations_find(all, number);

        if (!g)
            continue;
        all->n--;
        memmove(g, g + 1, (size_t)(all->at + all->n - g) * sizeof(*g));
    }
}

/* A live lease is for the current state, for a generation, or for one whose bundle is gone. In the
 * last case nothing says which objects its reader needs, so all of them stay, unless the user is
 * removing that very generation with --force. */
static void note_readers(struct expiry_run *x)
{
    struct expiry_survey *s = &x->seen;

    for (size_t i = 0; i < s->objects.n; i++) {
        const struct pfs_listed_object *o = &s->objects.at[i];
        const struct pfs_lease_info lease = pfs_lease_parse(o->name, &o->info, x->now_ns);
        struct pfs_generation *g = pfs_generations_find(&s->all, lease.generation);

        if (!lease.is_live)
            continue;
        if (!lease.generation)
            s->oldest_read = pfs_min64(s->oldest_read, lease.sequence);
        else if (g)
            g->is_read = true;
        else if (!x->how->force || lease.generation != x->how->only)
            s->has_reader_of_gone = true;
    }
}

int pfs_expiry_survey(struct expiry_run *x)
{
    struct expiry_survey *s = &x->seen;
    int err = 0;

    release_survey(s);
    /* The root comes before the listing (rule 2). The other way round, a state that a clone
     * replaces in between would be in neither. A prefix has no root. */
    if (!x->how->is_prefix)
        err = read_current(x->store, s);
    if (!err)
        err = pfs_object_list_load(x->store, &s->objects);
    if (!err)
        err = pfs_generations_in(&s->objects, &s->all);
    if (err)
        return err;
    leave_out_expired(x);
    note_readers(x);
    return 0;
}

/* --- the facts -------------------------------------------------------------------------------- */

/* Keep all generations in this run, and tell the user why if there are any. */
static void suspend(struct expiry_run *x, struct pfs_expiry_facts *facts, const char *until)
{
    facts->is_suspended = true;
    if (x->seen.all.n > 0)
        pfs_expiry_notice(x, pfs_path("nothing expires %s", until).s);
}

/* The time to keep is that of --keep; or else the one that was last given; or else the volume's
 * retention. That can't stand in for a damaged rule, which may have been much longer. */
static int find_rule(struct expiry_run *x, struct pfs_expiry_facts *facts)
{
    const struct pfs_keep_rule *given = &x->how->keep;
    int err;

    facts->keep_ns = given->is_given ? given->keep_ns : x->seen.retention_ns;
    err = given->is_given ? 0 : get_number(x->store, RULE, "keep_ns", &facts->keep_ns);
    if (err == PFS_ECORRUPT)
        suspend(x, facts, "until --keep is given again, since the stored rule is damaged");
    return unless_unreadable(err);
}

/* Mark the generations that the backup of the volume's prefix refers to. */
static int find_needed(struct expiry_run *x, struct pfs_expiry_facts *facts)
{
    json_t *numbers = x->how->keep.also ? json_deep_copy(x->how->keep.also) : json_array();
    const int err = numbers ? add_noted(x->store, numbers) : pfs_fail(PFS_ENOMEM, "out of memory");

    for (size_t i = 0; i < x->seen.all.n; i++)
        x->seen.all.at[i].is_needed = has_number(numbers, x->seen.all.at[i].number);
    json_decref(numbers);
    if (err == PFS_ECORRUPT)
        suspend(x, facts, "until its prefix is backed up again, since a note is damaged");
    return unless_unreadable(err);
}

/* A reader of the current state may have been overtaken by clones. It then reads the last
 * generation that isn't later than its root, or any after that. If the roots of generations 4, 5
 * and 6 have the sequences 40, 50 and 60, a lease for sequence 51 protects 5 and 6. */
static int find_overtaken_readers(struct expiry_run *x)
{
    struct expiry_survey *s = &x->seen;
    struct pfs_needs_walk walk = {.sequence = s->root.sequence};
    int err = 0;

    for (size_t i = s->all.n; i-- > 0 && s->oldest_read < walk.sequence && !err;) {
        s->all.at[i].is_read = true;
        err = unless_unreadable(pfs_generation_walk(x->store, &s->all.at[i], &walk));
    }
    return err;
}

/* Whether each object of the current state is known, listed, not in cold storage, and not marked as
 * incomplete. */
static bool is_restorable(const struct expiry_survey *s)
{
    const char *name;
    json_t *unused;

    json_object_foreach(s->current, name, unused) {
        const struct pfs_obj_info *info = pfs_object_list_find(&s->objects, name);

        if (!info || info->is_cold || pfs_generations_is_marked(&s->objects, name))
            return false;
    }
    return s->current != NULL;
}

static int find_volume_facts(struct expiry_run *x, struct pfs_expiry_facts *facts)
{
    const struct pfs_root *root = &x->seen.root;
    int err = pfs_expiry_last_complete(x->store, &facts->keeps_from);

    /* Generations may go only if the current state can take their place. If it lacks data, they may
     * have the last good copy. If something other than a clone has written it, it is no longer a
     * copy of the source. */
    if (!is_restorable(&x->seen))
        suspend(x, facts, "while the current state lacks data, or has some in cold storage");
    else if (!pfs_writer_is_clone(root))
        suspend(x, facts, "from a backup that was opened for writing");
    return err ? err : find_needed(x, facts);
}

static int find_facts(struct expiry_run *x, struct pfs_expiry_facts *facts)
{
    struct pfs_generations *all = &x->seen.all;
    struct pfs_generation current = {.state_ns = x->seen.root.written_ns};
    int err = find_rule(x, facts);

    /* The newest of a prefix is its current state. The one before stays, however rare backups
     * are. */
    if (x->how->is_prefix && all->n > 0)
        facts->keeps_from = all->at[all->n - 1].number - 1;
    if (!err && !x->how->is_prefix)
        err = find_volume_facts(x, facts);
    /* Estimate the times of generations without a stamp, but store nothing: the disk may be
     * full. */
    current.number = facts->keeps_from;
    return err ? err : pfs_generations_date(x->store, all, &current, false);
}

/* --- removing generations --------------------------------------------------------------------- */

static json_t *describe_verdict(const struct pfs_generation *g, enum pfs_verdict verdict)
{
    return json_pack("{s:I, s:I, s:s, s:s}", "number", (json_int_t)g->number, "replaced_ns",
                     (json_int_t)g->replaced_ns, "reason", pfs_verdict_name(verdict), "text",
                     pfs_verdict_text(verdict));
}

/* Maps each object of a generation to that generation's entry in the report, to which the sweep
 * adds the bytes that it frees. */
struct naming {
    json_t *named, *entry;
};

static int add_named(void *ctx, const struct pfs_needed_object *object)
{
    const struct naming *n = ctx;

    return json_object_set(n->named, object->name, n->entry) ? pfs_fail(PFS_ENOMEM, "out of memory")
                                                             : 0;
}

static int remove_generation(struct expiry_run *x, const struct pfs_generation *g,
                             enum pfs_verdict verdict)
{
    const struct pfs_path bundle = pfs_bundle_name(g->number);
    const uint64_t bytes = pfs_object_list_find(&x->seen.objects, bundle.s)->size_bytes;
    struct naming naming = {x->named, describe_verdict(g, verdict)};
    struct pfs_needs_walk walk = {.use = add_named, .ctx = &naming};
    /* Note its objects while the bundle is still there. One that is damaged can expire, too. */
    int err = unless_unreadable(pfs_generation_walk(x->store, g, &walk));

    /* Only a removal by hand gets here with a hold, which must not outlive the bundle. */
    if (!err && g->held && !x->how->dry_run)
        err = pfs_generation_hold(x->store, g->number, false);
    /* Remove the bundle. The stamp stays until the sweep is done (rule 1). */
    if (!err)
        err = pfs_expiry_remove(x, &(const char *){bundle.s}, 1);
    /* Report it, so far with only the bundle's size. */
    pfs_json_set_uint(naming.entry, "bytes", bytes);
    if (!err && json_array_append(x->expired, naming.entry))
        err = pfs_fail(PFS_ENOMEM, "out of memory");
    if (!err)
        pfs_json_set_uint(x->report, "bytes", pfs_json_uint(x->report, "bytes") + bytes);
    json_decref(naming.entry);
    return err;
}

/* Apply the rule to each generation, oldest first. Of those that stay, a clone reports only the
 * ones that a reader holds up. */
static int remove_expired(struct expiry_run *x)
{
    const struct pfs_generations *all = &x->seen.all;
    struct pfs_expiry_facts facts = {.now_ns = pfs_wall_ns()};
    int err = find_facts(x, &facts);

    for (size_t i = 0; i < all->n && !err; i++) {
        const enum pfs_verdict verdict = pfs_expiry_decide(all, i, &facts);

        if (verdict >= PFS_EXPIRED_AGED)
            err = remove_generation(x, &all->at[i], verdict);
        else if (!x->how->ends_clone || verdict == PFS_KEPT_READ)
            json_array_append_new(json_object_get(x->report, "kept"),
                                  describe_verdict(&all->at[i], verdict));
    }
    return err;
}

/* The user has named the generation, so neither its age nor a hold protects it. A reader does. */
static int remove_by_hand(struct expiry_run *x)
{
    const struct pfs_generation *g = pfs_generations_find(&x->seen.all, x->how->only);

    if (!g)
        return pfs_fail(PFS_ENOENT,
                        "%s has no earlier generation %" PRIu64
                        "; `pagefs backup list STORE` lists them",
                        x->store->url, x->how->only);
    if (g->is_read && !x->how->force)
        return pfs_fail(PFS_EBUSY,
                        "%s: generation %" PRIu64 " is being read. If that reader has crashed, "
                        "add --force",
                        x->store->url, g->number);
    return remove_generation(x, g, PFS_EXPIRED_BY_HAND);
}

/* Once a bundle is gone, the first survey is outdated: a reader may have taken a lease just before
 * that (rule 2). It is also outdated whenever a clone changes the root. */
static int sweep(struct expiry_run *x)
{
    int err = json_array_size(x->expired) > 0 ? PFS_ECHANGED : pfs_expiry_sweep(x);

    for (unsigned i = 0; i < TRIES && err == PFS_ECHANGED; i++) {
        err = pfs_expiry_survey(x);
        if (!err)
            err = pfs_expiry_sweep(x);
    }
    return err;
}

static int run_expiry(struct expiry_run *x)
{
    /* Find out what the store has. Without a root or a generation, it isn't a backup. */
    int err = pfs_expiry_survey(x);

    if (!err && !x->how->is_prefix && !*x->seen.etag && x->seen.all.n == 0)
        return pfs_no_volume_explain(x->store, NULL, "");
    /* At this point, a stamp without a bundle can only be that of another expiry. */
    x->resumes = x->seen.all.is_being_removed;
    /* Protect the generations that are being read under a lease for the current state. */
    if (!err)
        err = find_overtaken_readers(x);
    /* Remove the bundles, so that no new reader can open these generations. */
    if (!err)
        err = x->how->only ? remove_by_hand(x) : remove_expired(x);
    /* Remove the objects that nothing needs any more, and then the stamps. */
    if (!err)
        err = sweep(x);
    /* A loss is reported only now, so that no stamp is left to hold up the next clone (rule 5). */
    if (*x->lost.s)
        return pfs_fail(PFS_ECORRUPT,
                        "%s lacks %s: a backup needed it again while this expiry was removing it. "
                        "Back up again now, and check the result: pagefs backup verify %s",
                        x->store->url, x->lost.s, pfs_shell_word(x->store->url).s);
    /* After a clone, the next one has begun, or an expiry with other keys will do the rest. */
    if (x->how->ends_clone && (err == PFS_ECHANGED || pfs_json_bool(x->report, "denied")))
        return 0;
    return err;
}

int pfs_expire(struct pfs_objstore *store, const struct pfs_expiry *how)
{
    struct expiry_run x = {.store = store,
                           .how = how,
                           .now_ns = how->now_ns ? how->now_ns : pfs_wall_ns(),
                           .report = json_pack("{s:[], s:[], s:[], s:i, s:i, s:b}", "expired",
                                               "kept", "notices", "bytes", 0, "unfinished_bytes", 0,
                                               "denied", false),
                           .named = json_object()};
    int err;

    x.expired = json_object_get(x.report, "expired");
    err = x.report && x.named ? run_expiry(&x) : pfs_fail(PFS_ENOMEM, "out of memory");
    /* The rule is stored last, because a full disk has free space only after the removals. */
    if (!err && !how->is_prefix)
        err = pfs_expiry_note_rule(store, how);
    /* The caller learns what was removed, even after an error. */
    if (how->keep.report)
        json_object_update(how->keep.report, x.report);
    release_survey(&x.seen);
    json_decref(x.report);
    json_decref(x.named);
    return err;
}
