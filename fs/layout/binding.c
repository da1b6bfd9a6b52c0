#include "fs/layout/binding.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/backoff.h"
#include "base/cancel.h"
#include "base/clock.h"
#include "base/json.h"
#include "fs/layout/home.h"
#include "fs/layout/root.h"
#include "fs/store/sealed.h"
#include "objstore/crypt/keyring_store.h"

#define PROBE_NS  (10 * PFS_NS_PER_S)
#define ADD_TRIES 20

uint32_t pfs_incarnation_make(void)
{
    return (uint32_t)(pfs_random_id() % UINT32_MAX) + 1;
}

/* Half a name would be that of another place. */
static void copy_whole(char *to, size_t size, const char *text)
{
    *to = '\0';
    if (text && strlen(text) < size)
        memcpy(to, text, strlen(text) + 1);
}

static bool has_id(const struct pfs_binding *b, const struct pfs_objstore *store)
{
    for (unsigned i = 0; i < b->n_ids; i++)
        if (b->ids[i] == store->place)
            return true;
    return false;
}

/* If the list is full, the oldest name is dropped. */
static void add_name(struct pfs_binding *b, const struct pfs_objstore *store)
{
    b->born_us = store->born_us ? store->born_us : b->born_us;
    if (has_id(b, store))
        return;
    if (b->n_ids == PFS_BINDING_IDS_MAX)
        memmove(b->ids, b->ids + 1, --b->n_ids * sizeof(*b->ids));
    b->ids[b->n_ids++] = store->place;
    copy_whole(b->url, sizeof(b->url), pfs_home_real_name(store->url).s);
    copy_whole(b->endpoint, sizeof(b->endpoint), store->endpoint);
}

struct pfs_binding pfs_binding_make(const struct pfs_objstore *store, uint32_t incarnation)
{
    struct pfs_binding b = {.incarnation = incarnation};

    add_name(&b, store);
    return b;
}

void pfs_binding_note_sealed(struct pfs_binding *b, uint32_t incarnation)
{
    assert(b->n_ids > 0 && b->n_sealed <= PFS_BINDING_SEALED_MAX && incarnation != b->incarnation);
    if (b->n_sealed == PFS_BINDING_SEALED_MAX)
        memmove(b->sealed, b->sealed + 1, --b->n_sealed * sizeof(*b->sealed));
    b->sealed[b->n_sealed++] = incarnation;
}

bool pfs_binding_has(const struct pfs_binding *b, const struct pfs_objstore *store)
{
    return has_id(b, store) && (!b->born_us || !store->born_us || b->born_us == store->born_us);
}

/* --- two names of one place ------------------------------------------------------------------- */

/* Errors: PFS_ENOENT the object, or the whole place, isn't there. */
static int read_at_place(const struct pfs_binding *b, const char *options, const char *name)
{
    const struct pfs_obj_call call = {.deadline_ns = pfs_mono_ns() + PROBE_NS,
                                      .cancel = pfs_cancel_flag()};
    struct pfs_key_secret secret;
    struct pfs_objstore *there;
    struct pfs_obj_info info;
    char *all = NULL;
    int err;

    if (*b->endpoint && asprintf(&all, "%s%sendpoint=%s", options ? options : "",
                                 options && *options ? "," : "", b->endpoint) < 0)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    err = pfs_objstore_open_plain(b->url, all, &there, &secret);
    if (all)
        explicit_bzero(all, strlen(all));
    free(all);
    if (err)
        return err;
    pfs_key_secret_release(&secret);
    err = pfs_obj_head(there, &call, name, &info);
    pfs_objstore_close(there);
    return err;
}

int pfs_binding_probe(const struct pfs_binding *b, struct pfs_objstore *store, const char *options,
                      bool *same)
{
    const struct pfs_obj_call call = {.cancel = pfs_cancel_flag()};
    char name[sizeof(PFS_OBJ_SCRATCH) + 16];
    struct pfs_path why;
    int err;

    assert(b->n_ids > 0);
    *same = pfs_binding_has(b, store);
    if (has_id(b, store) || !*b->endpoint != !store->endpoint) /* a bucket is no directory */
        return 0;
    if (!*b->url)
        return pfs_fail(PFS_EINVAL, "its name was too long to be recorded");
    snprintf(name, sizeof(name), PFS_OBJ_SCRATCH "%016" PRIx64, pfs_random_id());
    err = pfs_obj_put(store, &call, name, "\n", 1, PFS_OBJ_ALWAYS, NULL, NULL);
    if (err)
        return err;
    err = read_at_place(b, options, name);
    *same = !err;
    why = pfs_path("%s", pfs_err_message());
    (void)!pfs_obj_remove(store, &call, &(const char *){name}, 1);
    return err && err != PFS_ENOENT ? pfs_fail(err, "%s", why.s) : 0;
}

int pfs_binding_add_name(struct pfs_objstore *store)
{
    const struct pfs_obj_call call = {.cancel = pfs_cancel_flag()};
    int err = PFS_ECHANGED;

    for (unsigned i = 0; i < ADD_TRIES && (err == PFS_ECHANGED || err == PFS_EUNKNOWN); i++) {
        char etag[PFS_OBJ_ETAG_MAX];
        struct pfs_root root;

        err = pfs_root_get(store, &call, &root, etag);
        if (err)
            return err;
        if (!pfs_binding_has(&root.binding, store)) {
            add_name(&root.binding, store);
            root.sequence++;
            err = pfs_root_put(store, &call, &root, etag);
        }
        pfs_root_release(&root);
    }
    return err;
}

/* --- as JSON ---------------------------------------------------------------------------------- */

json_t *pfs_binding_to_json(const struct pfs_binding *b)
{
    json_t *ids = json_array(), *sealed = json_array(), *doc = NULL;
    bool failed = false;

    for (unsigned i = 0; i < b->n_ids; i++)
        failed |= json_array_append_new(ids, pfs_json_hex64(b->ids[i])) != 0;
    for (unsigned i = 0; i < b->n_sealed; i++)
        failed |= json_array_append_new(sealed, json_integer(b->sealed[i])) != 0;
    if (!failed)
        doc = json_pack("{s:o, s:o, s:O, s:I, s:I, s:O*}", "url", pfs_json_text(b->url), "endpoint",
                        pfs_json_text(b->endpoint), "ids", ids, "born_us", (json_int_t)b->born_us,
                        "incarnation", (json_int_t)b->incarnation, "sealed",
                        b->n_sealed ? sealed : NULL);
    json_decref(ids);
    json_decref(sealed);
    return doc;
}

static bool read_sealed(const json_t *list, struct pfs_binding *out)
{
    if (json_array_size(list) > PFS_BINDING_SEALED_MAX)
        return false;
    for (; out->n_sealed < json_array_size(list); out->n_sealed++) {
        const json_t *item = json_array_get(list, out->n_sealed);
        const json_int_t value = json_is_integer(item) ? json_integer_value(item) : -1;

        if (value < 0 || value > UINT32_MAX)
            return false;
        out->sealed[out->n_sealed] = (uint32_t)value;
    }
    return true;
}

int pfs_binding_from_json(const json_t *doc, struct pfs_binding *out)
{
    const json_t *ids = json_object_get(doc, "ids");
    const size_t n = json_array_size(ids);
    uint64_t incarnation;
    bool valid;

    *out = (struct pfs_binding){0};
    if (!doc)
        return 0;
    valid = n > 0 && n <= PFS_BINDING_IDS_MAX &&
            pfs_json_get_uint(doc, "incarnation", &incarnation) == 0 && incarnation <= UINT32_MAX &&
            pfs_json_get_uint(doc, "born_us", &out->born_us) == 0 &&
            !strchr(pfs_json_string(doc, "endpoint"), ',') &&
            read_sealed(json_object_get(doc, "sealed"), out);
    for (; valid && out->n_ids < n; out->n_ids++) {
        const char *id = json_string_value(json_array_get(ids, out->n_ids));

        valid = id && strlen(id) == 16 && strspn(id, "0123456789abcdef") == 16;
        out->ids[out->n_ids] = valid ? strtoull(id, NULL, 16) : 0;
    }
    if (!valid)
        return pfs_fail(PFS_ECORRUPT, "'place' is invalid");
    out->incarnation = (uint32_t)incarnation;
    copy_whole(out->url, sizeof(out->url), pfs_json_string(doc, "url"));
    copy_whole(out->endpoint, sizeof(out->endpoint), pfs_json_string(doc, "endpoint"));
    return 0;
}
