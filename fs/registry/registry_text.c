#include "fs/registry/registry_text.h"

#include <stdlib.h>
#include <string.h>

#include "base/json.h"
#include "fs/store/sealed.h"
#include "fs/volume/volume_dir.h"

#define VERSION 1
#define ALNUM   "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789"

static const char *const states[] = {"creating", "live", "deleted", "purging"};

const char *pfs_registry_state_name(enum pfs_registry_state state)
{
    return states[state];
}

int pfs_volume_name_check(const char *name)
{
    const size_t len = strlen(name);
    uint8_t uuid[16];

    if (len > PFS_VOLUME_NAME_MAX || strspn(name, ALNUM) == 0 || strspn(name, ALNUM "._-") != len)
        return pfs_fail(PFS_EINVAL,
                        "'%.80s' isn't a name for a volume: a name has up to %d letters, digits "
                        "and ._-, and begins with a letter or digit",
                        name, PFS_VOLUME_NAME_MAX);
    if (len >= 32 && pfs_uuid_parse(name, uuid) == 0)
        return pfs_fail(PFS_EINVAL, "'%s' isn't a name for a volume: it is read as a UUID", name);
    if (len >= PFS_UUID_TEXT - 1 && pfs_uuid_parse(name + len - (PFS_UUID_TEXT - 1), uuid) == 0)
        return pfs_fail(PFS_EINVAL, "'%s' isn't a name for a volume: it ends with a UUID", name);
    return 0;
}

/* --- the list --------------------------------------------------------------------------------- */

static int compare(const struct pfs_registry_entry *a, const struct pfs_registry_entry *b)
{
    const int order = strcmp(a->name, b->name);

    return order ? order : (a->created_ns > b->created_ns) - (a->created_ns < b->created_ns);
}

void pfs_volume_list_insert(struct pfs_volume_list *list, const struct pfs_registry_entry *entry)
{
    unsigned at = list->n++;

    for (; at > 0 && compare(&list->entries[at - 1], entry) > 0; at--)
        list->entries[at] = list->entries[at - 1];
    list->entries[at] = *entry;
}

void pfs_volume_list_remove(struct pfs_volume_list *list, struct pfs_registry_entry *entry)
{
    list->n--;
    memmove(entry, entry + 1, (size_t)(list->entries + list->n - entry) * sizeof(*entry));
}

struct pfs_registry_entry *pfs_volume_list_by_uuid(const struct pfs_volume_list *list,
                                                   const uint8_t uuid[16])
{
    for (unsigned i = 0; i < list->n; i++)
        if (memcmp(list->entries[i].uuid, uuid, 16) == 0)
            return &list->entries[i];
    return NULL;
}

/* The index of the first entry whose name isn't less. */
static unsigned first_of(const struct pfs_volume_list *list, const char *name)
{
    unsigned low = 0, high = list->n;

    while (low < high) {
        const unsigned middle = low + (high - low) / 2;

        if (strcmp(list->entries[middle].name, name) < 0)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

static bool is_named(const struct pfs_volume_list *list, unsigned at, const char *name)
{
    return at < list->n && strcmp(list->entries[at].name, name) == 0;
}

struct pfs_registry_entry *pfs_volume_list_by_name(const struct pfs_volume_list *list,
                                                   const char *name)
{
    struct pfs_registry_entry *last = NULL;

    for (unsigned i = first_of(list, name); is_named(list, i, name); i++) {
        struct pfs_registry_entry *e = &list->entries[i];

        if (e->state <= PFS_REGISTRY_LIVE)
            return e;
        if (!last || e->deleted_ns >= last->deleted_ns)
            last = e;
    }
    return last;
}

struct pfs_registry_entry *pfs_volume_list_at(const struct pfs_volume_list *list, const char *name)
{
    for (unsigned i = first_of(list, name); is_named(list, i, name); i++)
        if (!list->entries[i].is_later)
            return &list->entries[i];
    return NULL;
}

/* --- encoding --------------------------------------------------------------------------------- */

static json_t *entry_json(const struct pfs_registry_entry *e)
{
    char uuid[PFS_UUID_TEXT];
    json_t *j;

    pfs_uuid_print(e->uuid, uuid);
    j = json_pack("{s:s, s:s, s:s, s:I, s:I}", "name", e->name, "uuid", uuid, "state",
                  states[e->state], "page_size", (json_int_t)e->page_size, "created_ns",
                  (json_int_t)e->created_ns);
    if ((e->is_later && json_object_set_new(j, "later", json_true())) ||
        (e->state >= PFS_REGISTRY_DELETED &&
         (json_object_set_new(j, "deleted_ns", json_integer((json_int_t)e->deleted_ns)) ||
          json_object_set_new(j, "purge_ns", json_integer((json_int_t)e->purge_ns))))) {
        json_decref(j);
        return NULL;
    }
    return j;
}

int pfs_volume_list_text(const struct pfs_volume_list *list, uint64_t change, char **text,
                         size_t *len)
{
    json_t *doc = json_pack("{s:I, s:o, s:[]}", "sequence", (json_int_t)list->sequence, "change",
                            pfs_json_hex64(change), "volumes");
    json_t *volumes = json_object_get(doc, "volumes");
    int err = doc ? 0 : PFS_ENOMEM;

    for (unsigned i = 0; i < list->n && !err; i++)
        err = json_array_append_new(volumes, entry_json(&list->entries[i]));
    err = err ? pfs_fail(PFS_ENOMEM, "out of memory")
              : pfs_sealed_text("the list of volumes", PFS_REGISTRY_MAGIC, VERSION, doc, text, len);
    json_decref(doc);
    return err;
}

/* --- decoding --------------------------------------------------------------------------------- */

static int read_entry(const json_t *j, struct pfs_registry_entry *e)
{
    static const uint8_t none[16];
    const char *name = pfs_json_string(j, "name");
    uint64_t page_size;
    int err;

    if (pfs_volume_name_check(name) || pfs_uuid_parse(pfs_json_string(j, "uuid"), e->uuid) ||
        memcmp(e->uuid, none, 16) == 0)
        return pfs_fail(PFS_ECORRUPT, "a volume has an invalid name or uuid");
    strcpy(e->name, name);
    while (strcmp(states[e->state], pfs_json_string(j, "state")) != 0)
        if (e->state++ == PFS_REGISTRY_PURGING)
            return pfs_fail(PFS_ECORRUPT, "volume %s has an invalid state", name);
    e->is_later = pfs_json_bool(j, "later");
    if ((err = pfs_json_get_uint(j, "page_size", &page_size)) ||
        (err = pfs_json_get_uint(j, "created_ns", &e->created_ns)))
        return err;
    if (pfs_page_size_check(page_size))
        return pfs_fail(PFS_ECORRUPT, "volume %s has an invalid page size", name);
    e->page_size = (uint32_t)page_size;
    if (e->state < PFS_REGISTRY_DELETED)
        return 0;
    err = pfs_json_get_uint(j, "deleted_ns", &e->deleted_ns);
    return err ? err : pfs_json_get_uint(j, "purge_ns", &e->purge_ns);
}

/* Check an entry against those before it. */
static int check_name(const struct pfs_volume_list *list, const struct pfs_registry_entry *e)
{
    const struct pfs_registry_entry *other = pfs_volume_list_by_name(list, e->name);

    if (list->n > 0 && compare(&list->entries[list->n - 1], e) > 0)
        return pfs_fail(PFS_ECORRUPT, "volume %s is out of order", e->name);
    if ((other && other->state <= PFS_REGISTRY_LIVE && e->state <= PFS_REGISTRY_LIVE) ||
        (!e->is_later && pfs_volume_list_at(list, e->name)))
        return pfs_fail(PFS_ECORRUPT, "two volumes have the name or the place %s", e->name);
    return 0;
}

static int compare_uuids(const void *a, const void *b)
{
    return memcmp(a, b, 16);
}

static int check_uuids(const struct pfs_volume_list *list)
{
    uint8_t(*uuids)[16] = calloc(list->n + 1, 16);
    int err = 0;

    if (!uuids)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    for (unsigned i = 0; i < list->n; i++)
        memcpy(uuids[i], list->entries[i].uuid, 16);
    qsort(uuids, list->n, 16, compare_uuids);
    for (unsigned i = 1; i < list->n && !err; i++)
        if (memcmp(uuids[i - 1], uuids[i], 16) == 0)
            err = pfs_fail(PFS_ECORRUPT, "two volumes have the same uuid");
    free(uuids);
    return err;
}

static int read_list(const json_t *doc, struct pfs_volume_list *out)
{
    const json_t *volumes = json_object_get(doc, "volumes");
    const size_t n = json_array_size(volumes);
    int err = pfs_json_get_uint(doc, "sequence", &out->sequence);

    if (err)
        return err;
    if (!json_is_array(volumes) || n > PFS_REGISTRY_MAX)
        return pfs_fail(PFS_ECORRUPT, "'volumes' is missing or too long");
    out->entries = calloc(n + 1, sizeof(*out->entries));
    if (!out->entries)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    for (; out->n < n; out->n++)
        if ((err = read_entry(json_array_get(volumes, out->n), &out->entries[out->n])) ||
            (err = check_name(out, &out->entries[out->n])))
            return err;
    return check_uuids(out);
}

int pfs_volume_list_parse(const char *name, const void *text, size_t len,
                          struct pfs_volume_list *out)
{
    json_t *doc;
    int err = pfs_sealed_parse(name, text, len, PFS_REGISTRY_MAGIC, VERSION, &doc);

    *out = (struct pfs_volume_list){0};
    if (err)
        return err;
    err = read_list(doc, out);
    json_decref(doc);
    if (!err)
        return 0;
    free(out->entries);
    *out = (struct pfs_volume_list){0};
    return pfs_context(err, "%s", name);
}
