#include "apps/gateway/database/database_record.h"

#include <stddef.h>
#include <stdlib.h>
#include <string.h>

#include "base/path.h"
#include "fs/api/scope.h"

struct record_field {
    const char *name;
    size_t offset;
};

/* clang-format off */
#define FIELD(name) {#name, offsetof(struct pfs_db_record, name)}

static const struct record_field texts[] = {
    FIELD(uuid), FIELD(volume_name), FIELD(volume), FIELD(branch), FIELD(from), FIELD(database),
    FIELD(created_by), FIELD(changed_by), FIELD(script), FIELD(columns), FIELD(warning),
    FIELD(roles), FIELD(login), FIELD(pending_point), FIELD(pending_script), FIELD(pending_scope),
    FIELD(url_tokens), {0}};
static const struct record_field numbers[] = {
    FIELD(branch_id), FIELD(claim_ns), FIELD(previous_id), FIELD(created_ns), FIELD(expires_ns),
    FIELD(rotations), FIELD(replicas), FIELD(max_lag_ns), {0}};
static const char *const stages[] = {
    [PFS_DB_PREPARING] = "preparing", [PFS_DB_REPLACING] = "replacing", [PFS_DB_READY] = "ready",
    [PFS_DB_FAILED] = "failed", [PFS_DB_GONE] = "gone"};
/* clang-format on */

static void *field_in(struct pfs_db_record *r, const struct record_field *f)
{
    return (char *)r + f->offset;
}

static void read_fields(json_t *json, struct pfs_db_record *r)
{
    *r = (struct pfs_db_record){.error = pfs_json_string(json, "error"),
                                .superuser = pfs_json_bool(json, "superuser"),
                                .may_bypass = pfs_json_bool(json, "may_bypass"),
                                .has_old_passwords = pfs_json_bool(json, "has_old_passwords"),
                                .was_ready = json_object_get(json, "masked") != NULL,
                                .masked = pfs_json_bool(json, "masked"),
                                .storage = json};
    for (const struct record_field *f = texts; f->name; f++)
        *(const char **)field_in(r, f) = pfs_json_string(json, f->name);
    for (const struct record_field *f = numbers; f->name; f++)
        *(uint64_t *)field_in(r, f) = pfs_json_uint(json, f->name);
    for (enum pfs_db_stage s = PFS_DB_PREPARING; s <= PFS_DB_GONE; s++)
        if (strcmp(pfs_json_string(json, "stage"), stages[s]) == 0)
            r->stage = s;
}

void pfs_db_record_init(struct pfs_db_record *r)
{
    read_fields(NULL, r);
}

void pfs_db_record_release(struct pfs_db_record *r)
{
    json_decref(r->storage);
    free(r->floors);
    pfs_db_record_init(r);
}

int pfs_db_record_decode(json_t *json, struct pfs_db_record *out)
{
    json_t *floors = json_object_get(json, "floors"), *lsn;
    const char *id;

    read_fields(json, out);
    if (!out->stage || !*out->uuid || !*out->branch) {
        pfs_db_record_release(out);
        return pfs_fail(PFS_ECORRUPT, "the database's record is incomplete");
    }
    if (pfs_db_settings_read(json, NULL, &out->settings)) {
        pfs_db_record_release(out);
        return pfs_context(PFS_ECORRUPT, "the database's record");
    }
    if (!(out->floors = calloc(json_object_size(floors) + 1, sizeof(*out->floors)))) {
        pfs_db_record_release(out);
        return pfs_fail(PFS_ENOMEM, "out of memory");
    }
    json_object_foreach(floors, id, lsn) {
        out->floors[out->n_floors++] = (struct pfs_db_floor){(uint32_t)strtoul(id, NULL, 10),
                                                             (uint64_t)json_integer_value(lsn)};
    }
    return 0;
}

json_t *pfs_db_record_encode(const struct pfs_db_record *r)
{
    json_t *json = json_pack("{s:s, s:b, s:b, s:{}}", "stage", stages[r->stage], "superuser",
                             r->superuser, "may_bypass", r->may_bypass, "floors");
    struct pfs_db_record copy = *r;
    int failed = 0;

    for (const struct record_field *f = texts; f->name; f++) {
        const char *text = *(const char **)field_in(&copy, f);

        failed |= json_object_set_new(json, f->name, *text ? json_string(text) : json_null());
    }
    for (const struct record_field *f = numbers; f->name; f++) {
        const uint64_t number = *(uint64_t *)field_in(&copy, f);

        failed |= json_object_set_new(json, f->name, json_integer((json_int_t)number));
    }
    for (size_t i = 0; i < r->n_floors; i++)
        failed |=
            json_object_set_new(json_object_get(json, "floors"), pfs_path("%u", r->floors[i].id).s,
                                json_integer((json_int_t)r->floors[i].lsn));
    if (!pfs_db_settings_equal(&r->settings, &(struct pfs_db_settings){0}))
        failed |= !pfs_db_settings_write(&r->settings, json);
    if (r->has_old_passwords)
        failed |= json_object_set_new(json, "has_old_passwords", json_true());
    if (r->was_ready)
        failed |= json_object_set_new(json, "masked", json_boolean(r->masked));
    pfs_json_set_text(json, "error", *r->error ? r->error : NULL); /* it needn't be UTF-8 */
    if (!failed)
        return json;
    json_decref(json);
    return NULL;
}

struct pfs_db_floor *pfs_db_record_find(const struct pfs_db_record *r, uint64_t id)
{
    for (size_t i = 0; i < r->n_floors; i++)
        if (r->floors[i].id == id)
            return &r->floors[i];
    return NULL;
}

bool pfs_db_record_has_had(const struct pfs_db_record *r, const char *uuid, uint64_t id,
                           const char *branch)
{
    return r->stage != PFS_DB_GONE && strcmp(r->branch, branch) == 0 &&
           strcmp(r->uuid, uuid) == 0 && (r->branch_id == id || pfs_db_record_find(r, id));
}

void pfs_db_record_keep_masks(struct pfs_db_record *r)
{
    size_t kept = 0;

    for (size_t i = 0; i < r->n_floors; i++)
        if (r->floors[i].lsn)
            r->floors[kept++] = r->floors[i];
    r->n_floors = kept;
}

uint64_t pfs_db_record_floor(const struct pfs_db_record *r, const char *uuid, uint32_t branch_id,
                             const char *branch)
{
    const struct pfs_db_floor *floor = pfs_db_record_find(r, branch_id);
    const bool awaits_id = !r->branch_id || r->stage == PFS_DB_REPLACING;

    if (strcmp(r->uuid, uuid) != 0)
        return 0;
    if (floor)
        return floor->lsn == PFS_SCOPE_CLOSED ? UINT64_MAX : floor->lsn;
    return branch && awaits_id && *r->script && strcmp(r->branch, branch) == 0 ? UINT64_MAX : 0;
}
