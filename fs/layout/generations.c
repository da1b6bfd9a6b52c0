#include "fs/layout/generations.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/array.h"
#include "base/cancel.h"
#include "base/json.h"
#include "fs/store/sealed.h"

#define MAGIC "pagefs-generations"
#define ABOUT "about"

#define INCOMPLETE_DIR PFS_BUNDLE_DIR "incomplete/"

static struct pfs_path hold_name(uint64_t number)
{
    return pfs_path("%s.held", pfs_bundle_name(number).s);
}

struct pfs_path pfs_generation_stamp_name(const struct pfs_generation *g)
{
    return pfs_path("%s.time-%" PRIu64 "-%" PRIu64, pfs_bundle_name(g->number).s, g->state_ns,
                    g->replaced_ns);
}

/* The number is 0 if it is no stamp. */
static struct pfs_generation parse_stamp(const char *name)
{
    struct pfs_generation g = {0};
    const int n = sscanf(name, PFS_BUNDLE_DIR "%19" SCNu64 ".time-%19" SCNu64 "-%19" SCNu64,
                         &g.number, &g.state_ns, &g.replaced_ns);

    return n == 3 && strcmp(name, pfs_generation_stamp_name(&g).s) == 0
               ? g
               : (struct pfs_generation){0};
}

static int remove_object(struct pfs_objstore *store, const char *name)
{
    return pfs_obj_remove(store, &(struct pfs_obj_call){.cancel = pfs_cancel_flag()}, &name, 1);
}

static int put_object(struct pfs_objstore *store, const char *name, const char *text, size_t len)
{
    const struct pfs_obj_call call = {.cancel = pfs_cancel_flag()};

    return pfs_obj_put(store, &call, name, text, len, PFS_OBJ_ALWAYS, NULL, NULL);
}

/* --- listing ---------------------------------------------------------------------------------- */

/* Of several stamps, the latest counts. */
static void note_stamp(struct pfs_generations *all, struct pfs_generation *last, const char *name)
{
    const struct pfs_generation stamp = parse_stamp(name);

    if (!stamp.number)
        return;
    if (!last || last->number != stamp.number) {
        all->is_being_removed = true;
    } else if (stamp.replaced_ns > last->replaced_ns) {
        last->state_ns = stamp.state_ns;
        last->replaced_ns = stamp.replaced_ns;
    }
}

/* Hold and stamp are listed right after their generation. */
static int note_generation(void *ctx, const char *name, const struct pfs_obj_info *info)
{
    struct pfs_generations *all = ctx;
    struct pfs_generation *last = all->n ? &all->at[all->n - 1] : NULL;
    uint64_t number;

    if (strncmp(name, PFS_BUNDLE_DIR, strlen(PFS_BUNDLE_DIR)) != 0)
        return 0;
    if (last && strcmp(name, hold_name(last->number).s) == 0)
        last->held = true;
    note_stamp(all, last, name);
    number = strtoull(name + strlen(PFS_BUNDLE_DIR), NULL, 10);
    if (strcmp(name, pfs_bundle_name(number).s) != 0)
        return 0;
    if (pfs_array_grow(&all->at, all->n, 1, sizeof(*all->at)))
        return PFS_ENOMEM;
    all->at[all->n++] = (struct pfs_generation){.number = number, .is_cold = info->is_cold};
    return 0;
}

static int by_number(const void *a, const void *b)
{
    const struct pfs_generation *x = a, *y = b;

    return (x->number > y->number) - (x->number < y->number);
}

int pfs_generations_list(struct pfs_objstore *store, struct pfs_generations *out)
{
    const struct pfs_obj_call call = {.cancel = pfs_cancel_flag()};
    int err;

    *out = (struct pfs_generations){0};
    err = pfs_obj_list(store, &call, PFS_BUNDLE_DIR, "", note_generation, out);
    if (out->n > 1)
        qsort(out->at, out->n, sizeof(*out->at), by_number);
    return err;
}

int pfs_generations_in(const struct pfs_object_list *objects, struct pfs_generations *out)
{
    int err = 0;

    *out = (struct pfs_generations){0};
    for (size_t i = 0; i < objects->n && !err; i++)
        err = note_generation(out, objects->at[i].name, &objects->at[i].info);
    if (out->n > 1)
        qsort(out->at, out->n, sizeof(*out->at), by_number);
    return err;
}

struct pfs_generation *pfs_generations_find(const struct pfs_generations *all, uint64_t number)
{
    const struct pfs_generation key = {.number = number};

    return all->n ? bsearch(&key, all->at, all->n, sizeof(key), by_number) : NULL;
}

/* A cold object can be read for as long as somebody has restored it. */
int pfs_generation_get(struct pfs_objstore *store, const struct pfs_generation *g,
                       struct pfs_bundle *out)
{
    const int err = pfs_bundle_get(store, g->number, out);

    if (err != PFS_EACCES || !g->is_cold)
        return err;
    return pfs_fail(PFS_ECORRUPT, "%s/%s is in cold storage", store->url,
                    pfs_bundle_name(g->number).s);
}

json_t *pfs_generation_about(const struct pfs_bundle *bundle)
{
    const struct pfs_bundle_member *m = pfs_bundle_find(bundle, ABOUT);

    return m ? json_loadb((const char *)m->data, m->len, 0, NULL) : NULL;
}

static int describe(struct pfs_objstore *store, const struct pfs_generation *g, json_t *list)
{
    struct pfs_bundle bundle;
    const int err = pfs_generation_get(store, g, &bundle);
    json_t *about;

    if (err && err != PFS_ECORRUPT)
        return err == PFS_ENOENT ? 0 : err; /* it has just expired */
    about = err ? json_object() : pfs_generation_about(&bundle);
    pfs_bundle_release(&bundle);
    pfs_json_set_uint(about, "number", g->number);
    pfs_json_set_bool(about, "held", g->held);
    pfs_json_set_bool(about, "damaged", err && !g->is_cold);
    pfs_json_set_bool(about, "cold", g->is_cold);
    return json_array_append_new(list, about) ? pfs_fail(PFS_ENOMEM, "out of memory") : 0;
}

int pfs_generations_describe(struct pfs_objstore *store, json_t *list)
{
    struct pfs_generations all;
    int err = pfs_generations_list(store, &all);

    for (size_t i = 0; i < all.n && !err; i++)
        err = describe(store, &all.at[i], list);
    free(all.at);
    return err;
}

/* --- changes ---------------------------------------------------------------------------------- */

int pfs_generation_put(struct pfs_objstore *store, uint64_t number, const json_t *about,
                       struct pfs_bundle *bundle)
{
    char *text = json_dumps(about, JSON_COMPACT);
    const int err = text ? pfs_bundle_add(bundle, ABOUT, text, strlen(text))
                         : pfs_fail(PFS_ENOMEM, "out of memory");

    free(text);
    return err ? err : pfs_bundle_put(store, number, bundle);
}

int pfs_generation_hold(struct pfs_objstore *store, uint64_t number, bool held)
{
    const struct pfs_path name = hold_name(number);

    return held ? put_object(store, name.s, "\n", 1) : remove_object(store, name.s);
}

/* --- stamps ----------------------------------------------------------------------------------- */

int pfs_generation_stamp(struct pfs_objstore *store, const struct pfs_generation *g)
{
    return put_object(store, pfs_generation_stamp_name(g).s, "\n", 1);
}

uint64_t pfs_generation_of_stamp(const char *name)
{
    return parse_stamp(name).number;
}

/* Find a time at which a generation's state was there already; *ns stays if there is none. */
static int find_state_time(struct pfs_objstore *store, const struct pfs_generation *g, uint64_t *ns)
{
    struct pfs_bundle bundle = {0};
    const int err = g->state_ns ? 0 : pfs_generation_get(store, g, &bundle);
    json_t *about = pfs_generation_about(&bundle);

    if (g->state_ns || pfs_json_uint(about, "time_ns"))
        *ns = g->state_ns ? g->state_ns : pfs_json_uint(about, "time_ns");
    json_decref(about);
    pfs_bundle_release(&bundle);
    return err == PFS_ENOENT || err == PFS_ECORRUPT || err == PFS_EVERSION ? 0 : err;
}

/* Their state_ns stays unknown, so they are never thinned out: older programs did that by other
 * days, and two that they have kept may be of the same day here. */
int pfs_generations_date(struct pfs_objstore *store, struct pfs_generations *all,
                         const struct pfs_generation *current, bool stamps)
{
    uint64_t next_ns = current->state_ns;
    int err = 0;

    for (size_t i = all->n; i-- > 0 && !err;) {
        struct pfs_generation *g = &all->at[i];

        if (g->replaced_ns || g->number >= current->number)
            continue;
        if (i + 1 < all->n)
            err = find_state_time(store, g + 1, &next_ns);
        g->replaced_ns = next_ns;
        if (!err && stamps && g->replaced_ns)
            err = pfs_generation_stamp(store, g);
    }
    return err;
}

/* --- notes and marks -------------------------------------------------------------------------- */

int pfs_generations_put_note(struct pfs_objstore *store, const char *name, const json_t *doc)
{
    char *text;
    size_t len;
    int err = doc ? pfs_sealed_text(name, MAGIC, 1, doc, &text, &len)
                  : pfs_fail(PFS_ENOMEM, "out of memory");

    if (err)
        return err;
    err = put_object(store, pfs_path(PFS_BUNDLE_DIR "%s", name).s, text, len);
    free(text);
    return err;
}

int pfs_generations_get_note(struct pfs_objstore *store, const char *name, json_t **doc)
{
    const struct pfs_path path = pfs_path(PFS_BUNDLE_DIR "%s", name);
    struct pfs_bundle one = {0};
    int err = pfs_bundle_add_object(&one, store, path.s);

    if (!err)
        err = pfs_sealed_parse(path.s, one.members[0].data, one.members[0].len, MAGIC, 1, doc);
    if (err)
        *doc = NULL;
    pfs_bundle_release(&one);
    return err;
}

static struct pfs_path mark_name(const char *object)
{
    return pfs_path(INCOMPLETE_DIR "%s.note", object);
}

int pfs_generations_mark_incomplete(struct pfs_objstore *store, const char *object, bool incomplete)
{
    const struct pfs_path name = mark_name(object);
    const int err = incomplete ? put_object(store, name.s, "\n", 1) : remove_object(store, name.s);

    return !incomplete && pfs_obj_is_denied(err) ? put_object(store, name.s, "", 0) : err;
}

bool pfs_generations_is_marked(const struct pfs_object_list *objects, const char *object)
{
    const struct pfs_obj_info *mark = pfs_object_list_find(objects, mark_name(object).s);

    return mark && mark->size_bytes > 0;
}

struct pfs_path pfs_generations_marked_object(const char *name)
{
    const int len = (int)strlen(name) - (int)strlen(INCOMPLETE_DIR ".note");

    if (len <= 0 || strncmp(name, INCOMPLETE_DIR, strlen(INCOMPLETE_DIR)) != 0)
        return (struct pfs_path){""};
    return pfs_path("%.*s", len, name + strlen(INCOMPLETE_DIR));
}
