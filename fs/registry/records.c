#include "fs/registry/records.h"

#include <stdlib.h>
#include <string.h>

#include "base/backoff.h"
#include "base/cancel.h"
#include "base/checksum.h"
#include "base/clock.h"
#include "base/path.h"
#include "fs/store/sealed.h"
#include "objstore/conditions.h"

#define FORMAT_VERSION 1
#define SHARD_MAX      ((size_t)4 << 20)   /* bytes, for a record to be added */
#define VERSIONS       (UINT64_C(1) << 53) /* every reader of JSON keeps these exact */
#define DEPTH_MAX      16
#define CHANGE_TRIES   100
#define PAUSE_NS       UINT64_C(2000000)
#define PAUSE_MAX_NS   (PFS_NS_PER_S / 2)

struct shard {
    struct pfs_path name;
    char etag[PFS_OBJ_ETAG_MAX]; /* "": it isn't stored yet */
    json_t *records;
};

/* --- what is valid ---------------------------------------------------------------------------- */

static int check_kind(const char *kind)
{
    const size_t len = strspn(kind, "abcdefghijklmnopqrstuvwxyz0123456789-");

    if (len == 0 || len > PFS_RECORD_KIND_MAX || kind[len])
        return pfs_fail(PFS_EINVAL,
                        "a record's kind must have 1 to %d lowercase letters, digits and '-'",
                        PFS_RECORD_KIND_MAX);
    return 0;
}

static int check_key(const char *key)
{
    if (!*key || strlen(key) > PFS_RECORD_KEY_MAX)
        return pfs_fail(PFS_EINVAL, "a record's key must have 1 to %d bytes", PFS_RECORD_KEY_MAX);
    return 0;
}

/* A value that is nested deeply enough could be written, but its shard not be read again. */
static bool is_deeper(json_t *value, unsigned levels)
{
    const char *key;
    json_t *inner;
    size_t i;

    if (levels == 0)
        return true;
    json_array_foreach(value, i, inner) {
        if (is_deeper(inner, levels - 1))
            return true;
    }
    json_object_foreach(value, key, inner) {
        if (is_deeper(inner, levels - 1))
            return true;
    }
    return false;
}

static int check_value(const json_t *value)
{
    if (!json_is_object(value) || is_deeper((json_t *)(uintptr_t)value, DEPTH_MAX) ||
        json_dumpb(value, NULL, 0, JSON_COMPACT) > PFS_RECORD_VALUE_MAX)
        return pfs_fail(PFS_EINVAL,
                        "a record's value must be an object of up to %d bytes and %d levels",
                        PFS_RECORD_VALUE_MAX, DEPTH_MAX);
    return 0;
}

int pfs_records_parse(const char *name, const void *text, size_t len, json_t **records)
{
    const json_t *record;
    const char *key;
    json_t *doc;
    bool is_sound;
    const int err = pfs_sealed_parse(name, text, len, PFS_RECORDS_MAGIC, FORMAT_VERSION, &doc);

    *records = NULL;
    if (err)
        return err;
    is_sound = json_is_object(json_object_get(doc, "records"));
    json_object_foreach(json_object_get(doc, "records"), key, record) {
        is_sound &= check_key(key) == 0 && pfs_json_uint(record, "version") != 0 &&
                    json_is_object(json_object_get(record, "value"));
    }
    if (is_sound)
        *records = json_incref(json_object_get(doc, "records"));
    json_decref(doc);
    return is_sound ? 0 : pfs_fail(PFS_ECORRUPT, "%s: not a valid list of records", name);
}

/* --- shards ----------------------------------------------------------------------------------- */

static unsigned shard_of(const char *key)
{
    return (unsigned)(pfs_checksum(key, strcspn(key, "/")) % PFS_RECORD_SHARDS);
}

/* The caller releases shard->records, which is NULL after an error. */
static int load(struct pfs_objstore *store, const char *kind, unsigned number, struct shard *shard)
{
    const struct pfs_obj_call call = {.cancel = pfs_cancel_flag()};
    struct pfs_obj_info info;
    struct pfs_buf text;
    int err;

    *shard = (struct shard){.name = pfs_path("records/%s/%02u", kind, number)};
    pfs_buf_init(&text, PFS_SEALED_MAX);
    err = pfs_obj_get(store, &call, shard->name.s, 0, UINT64_MAX, &text, &info);
    if (err == PFS_ENOENT) {
        err = (shard->records = json_object()) ? 0 : pfs_fail(PFS_ENOMEM, "out of memory");
    } else if (!err) {
        strcpy(shard->etag, info.etag);
        err = pfs_records_parse(pfs_path("%s/%s", store->url, shard->name.s).s, text.data, text.len,
                                &shard->records);
    }
    pfs_buf_release(&text);
    return err;
}

/* grows: a record was added. Errors: PFS_ECHANGED the shard isn't the one that was loaded. */
static int save(struct pfs_objstore *store, const struct shard *shard, bool grows)
{
    const struct pfs_obj_call call = {.cancel = pfs_cancel_flag()};
    json_t *doc = json_pack("{s:o, s:O}", "change", pfs_json_hex64(pfs_random_id()), "records",
                            shard->records);
    char *text = NULL;
    size_t len = 0;
    int err =
        doc ? pfs_sealed_text(shard->name.s, PFS_RECORDS_MAGIC, FORMAT_VERSION, doc, &text, &len)
            : pfs_fail(PFS_ENOMEM, "out of memory");

    if (!err && grows && len > SHARD_MAX)
        err = pfs_fail(PFS_ENOSPC, "%s/%s has no room for more records", store->url, shard->name.s);
    if (!err && !*shard->etag)
        err = pfs_obj_check_conditions(store, &call);
    if (!err)
        err = pfs_obj_put(store, &call, shard->name.s, text, len,
                          *shard->etag ? PFS_OBJ_IF_MATCH : PFS_OBJ_IF_ABSENT,
                          *shard->etag ? shard->etag : NULL, NULL);
    free(text);
    json_decref(doc);
    return err == PFS_EEXIST ? PFS_ECHANGED : err;
}

/* --- one record ------------------------------------------------------------------------------- */

int pfs_records_get(struct pfs_objstore *store, const char *kind, const char *key, json_t **value,
                    uint64_t *version)
{
    const json_t *record;
    struct shard shard;
    int err;

    *value = NULL;
    *version = 0;
    if ((err = check_kind(kind)) || (err = check_key(key)) ||
        (err = load(store, kind, shard_of(key), &shard)))
        return err;
    record = json_object_get(shard.records, key);
    *value = json_incref(json_object_get(record, "value"));
    *version = pfs_json_uint(record, "version");
    json_decref(shard.records);
    return 0;
}

/* Set a record to a value and version, or remove it, and save the shard. */
static int replace(struct pfs_objstore *store, struct shard *shard, const char *key,
                   const json_t *value, uint64_t version)
{
    const bool is_new = !json_object_get(shard->records, key);

    if (!value)
        json_object_del(shard->records, key);
    else if (json_object_set_new(shard->records, key,
                                 json_pack("{s:I, s:o}", "version", (json_int_t)version, "value",
                                           json_deep_copy(value))))
        return pfs_fail(PFS_EINVAL, "a record's key is not UTF-8, or memory ran out");
    return save(store, shard, is_new);
}

/* A put that seems to have lost may have taken effect before another record of its shard was
 * changed. The next try then finds the new version. */
int pfs_records_put(struct pfs_objstore *store, const char *kind, const char *key,
                    const json_t *value, uint64_t *version)
{
    const uint64_t next = value ? 1 + pfs_random_below(VERSIONS - 1) : 0;
    int err;

    if ((err = check_kind(kind)) || (err = check_key(key)) || (value && (err = check_value(value))))
        return err;
    for (unsigned tries = 0; tries < CHANGE_TRIES; tries++) {
        struct shard shard;
        uint64_t found;

        if ((err = load(store, kind, shard_of(key), &shard)))
            return err;
        found = pfs_json_uint(json_object_get(shard.records, key), "version");
        if (found != next && found == *version)
            err = replace(store, &shard, key, value, next);
        json_decref(shard.records);
        if (found != next && found != *version)
            return pfs_fail(PFS_ECHANGED, "another process has changed the record %s of %s", key,
                            kind);
        if (!err)
            *version = next;
        if (err != PFS_ECHANGED ||
            (err = pfs_cancel_sleep(pfs_random_below(pfs_backoff(tries, PAUSE_NS, PAUSE_MAX_NS)))))
            return err;
    }
    return pfs_fail(PFS_EAGAIN, "other processes keep changing the records of %s; try again", kind);
}

/* --- lists ------------------------------------------------------------------------------------ */

static int compare_keys(const void *a, const void *b)
{
    return strcmp(*(const char *const *)a, *(const char *const *)b);
}

static bool is_in_group(const char *key, const char *group)
{
    const size_t len = strlen(group);

    return strncmp(key, group, len) == 0 && key[len] == '/';
}

static int list_shard(json_t *records, const char *group, const char *after, json_t *list,
                      bool *more)
{
    const char **keys = calloc(json_object_size(records) + 1, sizeof(*keys)), *key;
    json_t *record;
    size_t n = 0;
    int err = 0;

    if (!keys)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    json_object_foreach(records, key, record) {
        if ((!group || is_in_group(key, group)) && (!after || strcmp(key, after) > 0))
            keys[n++] = key;
    }
    qsort(keys, n, sizeof(*keys), compare_keys);
    for (size_t i = 0; i < n && !err && !(*more = json_array_size(list) >= PFS_RECORDS_PAGE); i++) {
        record = json_object_get(records, keys[i]);
        if (json_array_append_new(list, json_pack("{s:s, s:O, s:O}", "key", keys[i], "version",
                                                  json_object_get(record, "version"), "value",
                                                  json_object_get(record, "value"))))
            err = pfs_fail(PFS_ENOMEM, "out of memory");
    }
    free(keys);
    return err;
}

int pfs_records_list(struct pfs_objstore *store, const char *kind, const char *group,
                     const char *after, json_t *list, bool *more)
{
    const unsigned first = after ? shard_of(after) : 0;
    int err = check_kind(kind);

    *more = false;
    for (unsigned number = first; number < PFS_RECORD_SHARDS && !err && !*more; number++) {
        struct shard shard;

        if ((group && number != shard_of(group)) || (err = load(store, kind, number, &shard)))
            continue;
        err = list_shard(shard.records, group, number == first ? after : NULL, list, more);
        json_decref(shard.records);
    }
    return err;
}

struct saving {
    struct pfs_objstore *store;
    struct pfs_bundle *bundle;
};

static int save_shard(void *ctx, const char *name, const struct pfs_obj_info *info)
{
    const struct saving *s = ctx;

    (void)info;
    return pfs_bundle_add_object(s->bundle, s->store, name);
}

int pfs_records_save(struct pfs_objstore *store, struct pfs_bundle *bundle)
{
    const struct pfs_obj_call call = {.cancel = pfs_cancel_flag()};

    return pfs_obj_list(store, &call, "records/", "", save_shard, &(struct saving){store, bundle});
}

int pfs_records_restore(const struct pfs_bundle *bundle, struct pfs_objstore *store)
{
    const struct pfs_obj_call call = {.cancel = pfs_cancel_flag()};
    int err = 0;

    for (size_t i = 0; i < bundle->n && !err; i++) {
        const struct pfs_bundle_member *m = &bundle->members[i];

        if (strncmp(m->name, "records/", strlen("records/")) == 0)
            err = pfs_obj_put(store, &call, m->name, m->data, m->len, PFS_OBJ_ALWAYS, NULL, NULL);
    }
    return err;
}
