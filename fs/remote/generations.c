#include "fs/remote/generations.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/array.h"
#include "base/bytes.h"
#include "base/cancel.h"
#include "base/clock.h"
#include "base/json.h"
#include "base/log.h"
#include "fs/store/sealed.h"

#define MAGIC  "pagefs-generations"
#define ABOUT  "about"
#define RULE   "rule"
#define DAY_NS (86400 * PFS_NS_PER_S)

#define INCOMPLETE_DIR PFS_BUNDLE_DIR "incomplete/"

static struct pfs_path hold_name(uint64_t number)
{
    return pfs_path("%s.held", pfs_bundle_name(number).s);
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

/* A hold is listed right after its generation. */
static int note_generation(void *ctx, const char *name, const struct pfs_obj_info *info)
{
    const uint64_t number = strtoull(name + strlen(PFS_BUNDLE_DIR), NULL, 10);
    struct pfs_generations *all = ctx;

    if (all->n > 0 && strcmp(name, hold_name(all->at[all->n - 1].number).s) == 0)
        all->at[all->n - 1].held = true;
    if (strcmp(name, pfs_bundle_name(number).s) != 0)
        return 0;
    if (pfs_array_grow(&all->at, all->n, 1, sizeof(*all->at)))
        return PFS_ENOMEM;
    all->at[all->n++] = (struct pfs_generation){.number = number, .stored_ns = info->modified_ns};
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

json_t *pfs_generation_about(const struct pfs_bundle *bundle)
{
    const struct pfs_bundle_member *m = pfs_bundle_find(bundle, ABOUT);

    return m ? json_loadb((const char *)m->data, m->len, 0, NULL) : NULL;
}

static int describe(struct pfs_objstore *store, const struct pfs_generation *g, json_t *list)
{
    struct pfs_bundle bundle;
    const int err = pfs_bundle_get(store, g->number, &bundle);
    json_t *about;

    if (err && err != PFS_ECORRUPT)
        return err == PFS_ENOENT ? 0 : err; /* it has just expired */
    about = err ? json_object() : pfs_generation_about(&bundle);
    pfs_bundle_release(&bundle);
    pfs_json_set_uint(about, "number", g->number);
    pfs_json_set_bool(about, "held", g->held);
    pfs_json_set_bool(about, "damaged", err != 0);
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

int pfs_generation_remove(struct pfs_objstore *store, uint64_t number)
{
    struct pfs_bundle bundle;
    int err = pfs_bundle_get(store, number, &bundle);

    pfs_bundle_release(&bundle);
    if (!err || err == PFS_ECORRUPT)
        err = pfs_generation_hold(store, number, false);
    return err ? err : remove_object(store, pfs_bundle_name(number).s);
}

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

int pfs_generations_mark_incomplete(struct pfs_objstore *store, const char *layer, bool incomplete)
{
    const struct pfs_path name = pfs_path(INCOMPLETE_DIR "%s.note", layer);
    const int err = incomplete ? put_object(store, name.s, "\n", 1) : remove_object(store, name.s);

    return !incomplete && pfs_obj_is_denied(err) ? put_object(store, name.s, "", 0) : err;
}

struct pfs_path pfs_generations_marked_layer(const char *name)
{
    const int len = (int)strlen(name) - (int)strlen(INCOMPLETE_DIR ".note");

    if (len <= 0 || strncmp(name, INCOMPLETE_DIR, strlen(INCOMPLETE_DIR)) != 0)
        return (struct pfs_path){""};
    return pfs_path("%.*s", len, name + strlen(INCOMPLETE_DIR));
}

/* --- expiry ----------------------------------------------------------------------------------- */

/* A clock that has jumped ahead looks like a pause between two clones. So the longest pause since
 * the i-th counts only as much as the second longest. */
static uint64_t age_ns(const struct pfs_generations *all, size_t i, uint64_t now_ns)
{
    uint64_t age = 0, longest = 0, second = 0, later_ns = now_ns;

    for (size_t k = all->n; k-- > i;) {
        const uint64_t stored_ns = pfs_max64(all->at[k].stored_ns, all->at[i].stored_ns);
        const uint64_t pause_ns = later_ns - pfs_min64(stored_ns, later_ns);

        second = pfs_max64(second, pfs_min64(longest, pause_ns));
        longest = pfs_max64(longest, pause_ns);
        age += pause_ns;
        later_ns -= pause_ns;
    }
    return age - longest + second;
}

bool pfs_generation_has_expired(const struct pfs_generations *all, size_t i, uint64_t keep_ns,
                                uint64_t now_ns)
{
    const struct pfs_generation *g = &all->at[i];

    if (g->held || !g->stored_ns)
        return false;
    if (age_ns(all, i, now_ns) >= keep_ns)
        return true;
    /* The first of a day stays, so that a burst of clones can't push out what came before it. */
    return i > 0 && i + PFS_GENERATIONS_DENSE < all->n &&
           g[-1].stored_ns / DAY_NS == g->stored_ns / DAY_NS;
}

static int find_rule(struct pfs_objstore *store, const struct pfs_keep_rule *rule,
                     uint64_t *keep_ns)
{
    json_t *doc;
    int err;

    if (rule->is_given) {
        doc = json_pack("{s:I}", "keep_ns", (json_int_t)pfs_min64(rule->keep_ns, INT64_MAX));
        err = pfs_generations_put_note(store, RULE, doc);
    } else {
        err = pfs_generations_get_note(store, RULE, &doc);
    }
    if (!err)
        err = pfs_json_get_uint(doc, "keep_ns", keep_ns);
    json_decref(doc);
    if (err == PFS_ECORRUPT) {
        pfs_log_warn("remote", "%s: %s; nothing expires until --keep is given again", store->url,
                     pfs_err_message());
        *keep_ns = UINT64_MAX;
    }
    return err == PFS_ENOENT || err == PFS_ECORRUPT ? 0 : err;
}

static bool has_number(const json_t *numbers, uint64_t number)
{
    for (size_t i = 0; i < json_array_size(numbers); i++)
        if ((uint64_t)json_integer_value(json_array_get(numbers, i)) == number)
            return true;
    return false;
}

int pfs_generations_expire(struct pfs_objstore *store, const struct pfs_keep_rule *rule,
                           uint64_t default_ns)
{
    struct pfs_generations all = {0};
    uint64_t keep_ns = default_ns;
    int err = find_rule(store, rule, &keep_ns);

    if (!err && !rule->is_suspended)
        err = pfs_generations_list(store, &all);
    for (size_t i = 0; i < all.n && !err; i++)
        if (pfs_generation_has_expired(&all, i, keep_ns, pfs_wall_ns()) &&
            !has_number(rule->also, all.at[i].number))
            err = remove_object(store, pfs_bundle_name(all.at[i].number).s);
    free(all.at);
    return err;
}
