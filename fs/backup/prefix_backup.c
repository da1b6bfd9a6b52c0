#include "fs/backup/prefix_backup.h"

#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/json.h"
#include "base/uuid.h"
#include "fs/backup/clone_lineage.h"
#include "fs/layout/home.h"
#include "fs/layout/lease.h"
#include "fs/registry/records.h"
#include "fs/registry/registry_impl.h"

#define LIST "volumes"

/* A prefix as one generation has it, or as it is now. */
struct prefix_state {
    struct pfs_bundle bundle; /* has the records */
    struct pfs_volume_list list;
    json_t *about; /* NULL: it is the current state */
};

struct prefix_run {
    const struct pfs_prefix_backup *how;
    struct pfs_prefix_backed_up *out;
    struct prefix_state source;
    struct pfs_path endpoint;       /* the name of the source's; "": it is a directory */
    struct pfs_lease *lease;        /* for the source, if it is a generation */
    json_t *earlier;                /* the `about` of each generation at the destination */
    const json_t *previous;         /* the last of them, or NULL */
    struct pfs_volume_list next;    /* the source's volumes that the destination has */
    json_t *numbers;                /* their generations, by uuid */
    struct pfs_volume_list retired; /* entries at the destination that the source no longer has */
    unsigned cloned;
    bool refused; /* a volume there is newer, or is no backup */
    bool holds;   /* the new state doesn't descend from the previous one */
};

static struct pfs_path uuid_of(const struct pfs_registry_entry *e)
{
    struct pfs_path text;

    pfs_uuid_print(e->uuid, text.s);
    return text;
}

/* The generation that a volume has in one of the prefix; 0: it isn't part of it. */
static uint64_t number_in(const json_t *about, const struct pfs_registry_entry *e)
{
    return pfs_json_uint(json_object_get(about, "volumes"), uuid_of(e).s);
}

/* The generations of a volume that those of the prefix need, as `also` in expiry.h. A damaged one
 * can't be restored, but a cold one may be. NULL: out of memory. */
static json_t *needed_of(const json_t *abouts, const struct pfs_registry_entry *e)
{
    json_t *needed = json_array(), *about;

    for (size_t i = 0; (about = json_array_get(abouts, i)) != NULL; i++) {
        const uint64_t number = number_in(about, e);
        const bool is_unknown = pfs_json_bool(about, "cold") && !json_object_get(about, "volumes");

        if (!number && !is_unknown)
            continue;
        if (json_array_append_new(needed, json_integer((json_int_t)number))) {
            json_decref(needed);
            return NULL;
        }
    }
    return needed;
}

static bool has_data(const struct pfs_registry_entry *e)
{
    return e && (e->state == PFS_REGISTRY_LIVE || e->state == PFS_REGISTRY_DELETED);
}

static int describe_volume(const struct pfs_registry *r, const struct pfs_registry_entry *e,
                           json_t **out)
{
    struct pfs_objstore *store;
    int err = pfs_place_open(r, pfs_registry_place(r, e).s, false, &store);

    *out = NULL;
    if (err)
        return err;
    err = pfs_clone_describe(store, out);
    pfs_objstore_close(store);
    return err;
}

/* --- states ----------------------------------------------------------------------------------- */

/* The caller releases *out, also after an error. */
static int read_state(struct pfs_registry *r, uint64_t generation, struct prefix_state *out)
{
    const struct pfs_bundle_member *text;
    struct pfs_volume_list list;
    int err;

    *out = (struct prefix_state){0};
    if (!generation) {
        err = pfs_registry_list(r, &out->list.entries, &out->list.n);
        return err ? err : pfs_records_save(r->store, &out->bundle);
    }
    err = pfs_bundle_get(r->store, generation, &out->bundle);
    if (err)
        return err;
    out->about = pfs_generation_about(&out->bundle);
    text = pfs_bundle_find(&out->bundle, LIST);
    if (!text || !out->about)
        return pfs_fail(PFS_ECORRUPT, "%s: that generation has no list of volumes", r->prefix);
    err = pfs_volume_list_parse(LIST, text->data, text->len, &list);
    if (!err)
        out->list = list;
    return err;
}

static void release_state(struct prefix_state *state)
{
    pfs_bundle_release(&state->bundle);
    free(state->list.entries);
    json_decref(state->about);
}

static json_t *about_run(const struct prefix_run *x)
{
    json_t *names = json_array();

    for (unsigned i = 0; i < x->next.n; i++)
        if (x->next.entries[i].state == PFS_REGISTRY_LIVE)
            json_array_append_new(names, json_string(x->next.entries[i].name));
    return json_pack("{s:I, s:o, s:o*, s:o, s:O}", "time_ns", (json_int_t)pfs_wall_ns(), "source",
                     pfs_json_text(x->how->from->prefix), "source_endpoint",
                     *x->endpoint.s ? pfs_json_text(x->endpoint.s) : NULL, "names", names,
                     "volumes", x->numbers);
}

static int store_generation(struct prefix_run *x)
{
    struct pfs_objstore *store = x->how->to->store;
    struct pfs_bundle bundle = {0};
    json_t *about;
    char *text;
    size_t len;
    int err = pfs_volume_list_text(&x->next, 0, &text, &len);

    if (err)
        return err;
    about = about_run(x);
    x->out->generation = pfs_json_uint(x->previous, "number") + 1;
    err = pfs_bundle_add(&bundle, LIST, text, len);
    if (!err)
        err = pfs_records_save(store, &bundle);
    if (!err)
        err = pfs_generation_put(store, x->out->generation, about, &bundle);
    pfs_bundle_release(&bundle);
    json_decref(about);
    free(text);
    return err;
}

/* A generation of a prefix is stored with its state, so its age counts from then. */
static int stamp_generations(const struct prefix_run *x)
{
    const uint64_t now_ns = pfs_wall_ns();
    const struct pfs_generation newest = {x->out->generation, now_ns, .replaced_ns = now_ns};
    struct pfs_objstore *store = x->how->to->store;
    struct pfs_generations all = {0};
    int err = pfs_generation_stamp(store, &newest);

    if (!err)
        err = pfs_generations_list(store, &all);
    if (!err)
        err = pfs_generations_date(store, &all, &newest, true);
    free(all.at);
    return err;
}

/* --- volumes that are gone -------------------------------------------------------------------- */

/* Whether the previous generation is of this installation, which may have been restored since. */
static bool continues_previous(const struct prefix_run *x)
{
    for (unsigned i = 0; i < x->source.list.n; i++)
        if (number_in(x->previous, &x->source.list.entries[i]))
            return true;
    return false;
}

/* A source that is a backup keeps the objects of a purged volume, but has marked it as deleted. */
static bool was_purged(const struct prefix_run *x, const char *place, const uint8_t uuid[16])
{
    uint64_t deleted_ns;

    if (pfs_registry_was_purged(x->how->from, place, uuid))
        return true;
    return pfs_deletion_find(x->how->from, uuid, &deleted_ns) == 0 && deleted_ns != 0;
}

/* Whether an entry that the source lacks is a backup of one of its former volumes. A live one that
 * has vanished without a trace may be the victim of a rollback. */
static int is_retired(struct prefix_run *x, const struct pfs_registry_entry *e, bool *yes)
{
    const struct pfs_path below = pfs_path("%s/", pfs_home_real_name(x->how->from->prefix).s);
    json_t *about;
    const int err = describe_volume(x->how->to, e, &about);
    const char *source = pfs_json_string(about, "source");
    const bool was_ours = strncmp(source, below.s, strlen(below.s)) == 0 ||
                          (number_in(x->previous, e) && continues_previous(x));

    *yes = was_ours && !pfs_json_bool(about, "written");
    if (*yes && e->state == PFS_REGISTRY_LIVE)
        x->holds |= !was_purged(x, source, e->uuid);
    json_decref(about);
    return err == PFS_ENOENT || err == PFS_ECORRUPT ? 0 : err;
}

static int find_retired(struct prefix_run *x)
{
    unsigned n;
    int err = pfs_registry_list(x->how->to, &x->retired.entries, &n);

    for (unsigned i = 0; i < n && !err; i++) {
        const struct pfs_registry_entry e = x->retired.entries[i];
        bool yes = false;

        if (has_data(&e) && !has_data(pfs_volume_list_by_uuid(&x->source.list, e.uuid)))
            err = is_retired(x, &e, &yes);
        if (yes)
            x->retired.entries[x->retired.n++] = e;
    }
    return err;
}

/* --- one volume ------------------------------------------------------------------------------- */

/* A volume keeps its place at the destination. A new volume can't reuse the place of a retired
 * volume with the same name. */
static int choose_place(const struct prefix_run *x, struct pfs_registry_entry *e)
{
    struct pfs_registry *to = x->how->to;
    struct pfs_registry_entry there;
    enum pfs_place_content content;
    struct pfs_volume_info info;
    int err;

    if (pfs_registry_by_uuid(to, e->uuid, &there) && strcmp(there.name, e->name) == 0) {
        e->is_later = there.is_later;
        return 0;
    }
    err = pfs_place_inspect(to, e, &content, &info);
    if (!err && content == PFS_HOLDS_VOLUME && memcmp(info.uuid, e->uuid, 16) != 0)
        e->is_later |= !pfs_registry_by_uuid(to, info.uuid, &there) ||
                       pfs_volume_list_by_uuid(&x->retired, info.uuid);
    return err;
}

static int clone_volume(const struct prefix_run *x, const char *from, struct pfs_registry_entry *e,
                        struct pfs_clone_stats *stats, json_t *report)
{
    const struct pfs_prefix_backup *how = x->how;
    struct pfs_keep_rule keep = how->keep;
    struct pfs_path source = pfs_path("%s", from);
    json_t *needed = needed_of(x->earlier, e);
    int err = needed ? choose_place(x, e) : pfs_fail(PFS_ENOMEM, "out of memory");

    keep.also = needed;
    keep.report = report;
    if (!err && x->source.about)
        err = pfs_clone_generation_url(from, how->from->options, number_in(x->source.about, e),
                                       &source);
    if (!err)
        err = pfs_registry_make_place(how->to, e);
    if (!err)
        err = how->clone(how->ctx, source.s, pfs_registry_place(how->to, e).s, &keep, stats);
    json_decref(needed);
    return err;
}

static bool was_purged_meanwhile(const struct prefix_run *x, const struct pfs_registry_entry *e)
{
    struct pfs_registry_entry now;

    if (x->source.about || pfs_registry_refresh(x->how->from))
        return false;
    return !pfs_registry_by_uuid(x->how->from, e->uuid, &now) || !has_data(&now);
}

/* One that fails is part of the new generation with the state that it had. */
static void back_up_volume(struct prefix_run *x, struct pfs_registry_entry e)
{
    const struct pfs_path from = pfs_registry_place(x->how->from, &e);
    struct pfs_clone_stats stats = {0};
    json_t *report = json_object();
    const int err = clone_volume(x, from.s, &e, &stats, report);
    const struct pfs_path why = pfs_path("%s", pfs_err_message());
    const uint64_t number = err ? number_in(x->previous, &e) : stats.sequence;

    if (err && was_purged_meanwhile(x, &e)) {
        json_decref(report);
        return;
    }
    (void)pfs_fail(err, "%s", why.s);
    x->how->done(x->how->ctx, e.name, from.s, err ? NULL : &stats, report);
    json_decref(report);
    x->cloned += !err;
    x->out->failed += err != 0;
    x->refused |= err == PFS_EEXIST || err == PFS_EBUSY || err == PFS_ESTALE;
    x->holds |= stats.held != 0;
    if (number) {
        pfs_volume_list_insert(&x->next, &e);
        pfs_json_set_uint(x->numbers, uuid_of(&e).s, number);
    }
}

/* --- the list --------------------------------------------------------------------------------- */

static void remove_all(struct pfs_volume_list *draft, const struct pfs_volume_list *list)
{
    for (unsigned i = 0; i < list->n; i++) {
        struct pfs_registry_entry *e = pfs_volume_list_by_uuid(draft, list->entries[i].uuid);

        if (e)
            pfs_volume_list_remove(draft, e);
    }
}

static int edit_list(void *ctx, struct pfs_volume_list *draft)
{
    const struct prefix_run *x = ctx;
    void *grown = realloc(draft->entries, (draft->n + x->next.n + 1) * sizeof(*draft->entries));

    if (!grown)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    draft->entries = grown;
    remove_all(draft, &x->retired);
    remove_all(draft, &x->next);
    if (draft->n + x->next.n > PFS_REGISTRY_MAX)
        return pfs_fail(PFS_ENOSPC, "%s would have too many volumes", x->how->to->prefix);
    for (unsigned i = 0; i < x->next.n; i++) {
        const struct pfs_registry_entry *e = &x->next.entries[i];
        const struct pfs_registry_entry *rival = pfs_volume_list_by_name(draft, e->name);
        const bool name_is_taken =
            e->state == PFS_REGISTRY_LIVE && rival && rival->state <= PFS_REGISTRY_LIVE;

        if (name_is_taken || (!e->is_later && pfs_volume_list_at(draft, e->name)))
            return pfs_fail(PFS_EEXIST, "%s has another volume named %s: choose another prefix",
                            x->how->to->prefix, e->name);
        pfs_volume_list_insert(draft, e);
    }
    return 0;
}

/* The marks keep a search of the prefix from taking deleted and retired volumes for live ones. */
static int update_mark(struct pfs_registry *r, struct pfs_registry_entry e, bool is_deleted)
{
    uint64_t marked_ns;
    int err = pfs_deletion_find(r, e.uuid, &marked_ns);

    if (err || is_deleted == (marked_ns != 0))
        return err;
    if (is_deleted) {
        e.deleted_ns = e.deleted_ns ? e.deleted_ns : pfs_wall_ns();
        return pfs_deletion_mark(r, &e);
    }
    e.deleted_ns = marked_ns;
    err = pfs_deletion_unmark(r, &e);
    return pfs_obj_is_denied(err) ? 0 : err; /* it matters only if the list is lost */
}

static int update_list(struct prefix_run *x)
{
    struct pfs_registry *to = x->how->to;
    int err = pfs_registry_change(to, edit_list, x);

    for (unsigned i = 0; i < x->next.n && !err; i++)
        err = update_mark(to, x->next.entries[i], x->next.entries[i].state == PFS_REGISTRY_DELETED);
    for (unsigned i = 0; i < x->retired.n && !err; i++) {
        const struct pfs_registry_entry *e = &x->retired.entries[i];

        x->how->retired(x->how->ctx, e->name, pfs_registry_place(to, e).s);
        err = update_mark(to, *e, true);
    }
    return err;
}

/* --- the whole prefix ------------------------------------------------------------------------- */

/* Older versions didn't record the endpoint. Then another installation with the same URL shows by
 * having none of the volumes, and no trace of their removal. */
static int check_source(const struct prefix_run *x)
{
    const char *from = x->how->from->prefix, *to = x->how->to->prefix;

    if (x->how->force || !x->previous || !*x->endpoint.s)
        return 0;
    if (json_object_get(x->previous, "source_endpoint"))
        return pfs_clone_check_endpoint(to, x->previous, from, x->endpoint.s);
    if (!x->holds || continues_previous(x))
        return 0;
    return pfs_fail(PFS_EEXIST,
                    "%s wasn't replaced: %s at %s has none of its volumes. Correct the endpoint or "
                    "the account, or back up to another location. To replace it, add --force",
                    to, from, x->endpoint.s);
}

static int begin_run(struct prefix_run *x)
{
    int err = read_state(x->how->from, x->how->generation, &x->source);

    if (!err && x->how->generation)
        err = pfs_lease_take_generation(x->how->from->store, x->how->generation, &x->lease);
    x->next.entries = calloc(x->source.list.n + 1, sizeof(*x->next.entries));
    if (!err && (!x->next.entries || !x->earlier || !x->numbers))
        err = pfs_fail(PFS_ENOMEM, "out of memory");
    if (!err)
        err = pfs_generations_describe(x->how->to->store, x->earlier);
    if (json_array_size(x->earlier) > 0)
        x->previous = json_array_get(x->earlier, json_array_size(x->earlier) - 1);
    x->endpoint = pfs_store_endpoint_name(x->how->from->store->endpoint);
    if (!err)
        err = find_retired(x);
    return err ? err : check_source(x);
}

/* Only clones that have succeeded show that the destination is a backup of this source. Otherwise
 * its list only gains the volumes that have arrived. A volume that has failed or lacks data doesn't
 * keep the prefix's generations from expiring: it keeps its own last complete one. */
static int finish_run(struct prefix_run *x)
{
    const struct pfs_expiry expiry = {.keep = x->how->keep, .is_prefix = true, .ends_clone = true};
    struct pfs_registry *to = x->how->to;
    int err = 0;

    if (x->holds && x->previous) {
        x->out->held = pfs_json_uint(x->previous, "number");
        err = pfs_generation_hold(to->store, x->out->held, true);
    }
    if (err || x->cloned == 0)
        return err;
    if (x->refused) {
        err = pfs_registry_scan(to);
        return err ? err : pfs_expire(to->store, &expiry);
    }
    err = update_list(x);
    if (!err && !x->out->failed)
        err = pfs_records_restore(&x->source.bundle, to->store);
    if (!err)
        err = store_generation(x);
    if (!err)
        err = stamp_generations(x);
    if (!err)
        err = pfs_expiry_note_rule(to->store, &expiry);
    return err ? err : pfs_expire(to->store, &expiry);
}

int pfs_prefix_back_up(const struct pfs_prefix_backup *how, struct pfs_prefix_backed_up *out)
{
    struct prefix_run x = {
        .how = how, .out = out, .earlier = json_array(), .numbers = json_object()};
    int err;

    *out = (struct pfs_prefix_backed_up){0};
    err = begin_run(&x);
    for (unsigned i = 0; i < x.source.list.n && !err; i++)
        if (has_data(&x.source.list.entries[i]))
            back_up_volume(&x, x.source.list.entries[i]);
    if (!err)
        err = finish_run(&x);
    pfs_lease_end(x.lease);
    release_state(&x.source);
    json_decref(x.earlier);
    json_decref(x.numbers);
    free(x.next.entries);
    free(x.retired.entries);
    return err;
}

/* --- expiry alone ----------------------------------------------------------------------------- */

/* In a dry run, the generations that have expired are still there. */
static int describe_remaining(struct pfs_registry *r, const json_t *report, json_t *abouts)
{
    const json_t *expired = json_object_get(report, "expired");
    const int err = pfs_generations_describe(r->store, abouts);

    for (size_t i = json_array_size(abouts); i-- > 0;) {
        const uint64_t number = pfs_json_uint(json_array_get(abouts, i), "number");

        for (size_t k = 0; k < json_array_size(expired); k++)
            if (pfs_json_uint(json_array_get(expired, k), "number") == number)
                json_array_remove(abouts, i);
    }
    return err;
}

static int expire_volume(struct pfs_registry *r, const struct pfs_registry_entry *e,
                         struct pfs_expiry how, const json_t *abouts)
{
    json_t *needed = needed_of(abouts, e);
    struct pfs_objstore *store = NULL;
    int err = needed ? pfs_place_open(r, pfs_registry_place(r, e).s, false, &store)
                     : pfs_fail(PFS_ENOMEM, "out of memory");

    how.keep.also = needed;
    if (!err)
        err = pfs_objstore_check_plain(store, NULL);
    if (!err)
        err = pfs_expire(store, &how);
    pfs_objstore_close(store);
    json_decref(needed);
    return err;
}

int pfs_prefix_expire(struct pfs_registry *r, const struct pfs_expiry *how,
                      pfs_prefix_expired_fn *done, void *ctx)
{
    struct pfs_expiry own = *how, each = *how;
    struct pfs_volume_list list = {0};
    json_t *abouts = json_array();
    int err;

    own.is_prefix = true;
    err = pfs_expire(r->store, &own);
    if (!err)
        err = describe_remaining(r, how->keep.report, abouts);
    if (!err)
        err = pfs_registry_list(r, &list.entries, &list.n);
    for (unsigned i = 0; i < list.n && !err; i++) {
        if (!has_data(&list.entries[i]))
            continue;
        each.keep.report = json_object();
        done(ctx, list.entries[i].name, expire_volume(r, &list.entries[i], each, abouts),
             each.keep.report);
        json_decref(each.keep.report);
    }
    free(list.entries);
    json_decref(abouts);
    return err ? err : pfs_expiry_note_rule(r->store, how); /* a full disk has space only now */
}

static int release_hold(const struct pfs_registry *r, const struct pfs_registry_entry *e,
                        uint64_t number)
{
    struct pfs_objstore *store;
    int err = pfs_place_open(r, pfs_registry_place(r, e).s, false, &store);

    if (err)
        return err == PFS_ENOENT ? 0 : err;
    err = pfs_generation_hold(store, number, false);
    pfs_objstore_close(store);
    return err;
}

int pfs_prefix_remove_generation(struct pfs_registry *r, const struct pfs_expiry *how)
{
    struct pfs_expiry own = *how;
    struct prefix_state state = {0};
    struct pfs_generations all;
    int err = pfs_generations_list(r->store, &all);

    if (!err && all.n > 0 && all.at[all.n - 1].number == how->only)
        err = pfs_fail(PFS_EBUSY, "%s: that is its current generation", r->prefix);
    free(all.at);
    if (!err)
        err = read_state(r, how->only, &state);
    own.is_prefix = true;
    if (!err || err == PFS_ECORRUPT)
        err = pfs_expire(r->store, &own);
    for (unsigned i = 0; i < state.list.n && !err && !how->dry_run; i++)
        err =
            release_hold(r, &state.list.entries[i], number_in(state.about, &state.list.entries[i]));
    release_state(&state);
    return err;
}
