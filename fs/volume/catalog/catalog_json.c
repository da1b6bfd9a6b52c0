/* Encodes and decodes a whole catalog as JSON with a checksum (fs/store/sealed.h). Default values
 * are left out, so that a branch takes a line or two: no parent, no expiry, not protected, the
 * volume's retention.
 *
 *   {"generation": 7, "next_id": 4, "default_branch": 1, "keep_ns": 604800000000000,
 *    "branches": [{"id": 1, "name": "main", "created_ns": ..., "start": "0/1000000",
 *                  "first_ino": 2, "made": true},
 *                 {"id": 3, "name": "dev", "created_ns": ..., "parent": 1, "fork": "0/1234560",
 *                  "start": "0/2000000", "first_ino": 977, "expires_ns": ...}],
 *    "snapshots": [{"name": "before", "branch": 1, "lsn": "0/1200000", "created_ns": ...,
 *                   "holds": ["audit"]}]}
 *
 * and the other settings that aren't 0 (volume_settings.h), and any "trimmed_ns" and "grants"
 * (grants.h). Without "keep_strict", every retention but the default one is strict. A branch or
 * snapshot with a cut (fs/tree/cut.h) has "cut_ino" and "cut_offset", and an archived branch has
 * "archived" (archive_record.h). The record of the clock is "open_ns" and
 * "pauses": [{"from_ns": ..., "to_ns": ...}].
 *
 * In a replicated volume, each branch whose journal is on the safekeepers has "replicated": true,
 * and there is also an "incarnation", and:
 *
 *    "safekeepers": [{"id": 1, "incarnation": "16 hex digits", "address": "host:port"}]
 *
 * and, while the branches move to other safekeepers, "next_safekeepers" in the same form.
 *
 * This is version 6. Its "delta_moves" and "sliced_layers" are always true, and tell it from
 * earlier versions (migrate/fs/volume/old_catalog.h). */
#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "fs/store/sealed.h"
#include "fs/volume/catalog/catalog_impl.h"
#include "fs/volume/volume_settings.h"
#include "migrate/fs/volume/old_catalog.h"

/* --- writing ---------------------------------------------------------------------------------- */

/* All of these return nonzero if memory runs out. 0, "" and false are left out. */

static int set_uint(json_t *j, const char *key, uint64_t value)
{
    return value ? json_object_set_new(j, key, json_integer((json_int_t)value)) : 0;
}

static int set_lsn(json_t *j, const char *key, pfs_lsn lsn)
{
    return lsn ? json_object_set_new(j, key, json_string(pfs_lsn_print(lsn).s)) : 0;
}

static int set_text(json_t *j, const char *key, const char *text)
{
    return *text ? json_object_set_new(j, key, json_string(text)) : 0;
}

static int set_bool(json_t *j, const char *key, bool value)
{
    return value ? json_object_set_new(j, key, json_true()) : 0;
}

static int set_cut(json_t *j, const struct pfs_cut *cut)
{
    return set_uint(j, "cut_ino", cut->ino) || set_uint(j, "cut_offset", cut->offset);
}

/* A standby has a field of its own, instead of a "purpose". */
static int set_purpose(json_t *j, const struct pfs_branch_ref *ref)
{
    const bool is_standby = ref->purpose == PFS_FOR_STANDBY;
    const bool is_named = ref->purpose != PFS_FOR_USER && !is_standby;

    return set_bool(j, "standby", is_standby) ||
           set_text(j, "purpose", is_named ? pfs_purpose_rules(ref->purpose)->name : "") ||
           set_text(j, "role", pfs_named_role_word(ref->role)) || set_uint(j, "line", ref->line) ||
           set_uint(j, "port", ref->port) || set_text(j, "warm_pgdata", ref->warm.pgdata) ||
           set_uint(j, "warm_bytes", ref->warm.limit_bytes);
}

/* The object, or NULL if it is incomplete. */
static json_t *whole(json_t *j, bool failed)
{
    if (!failed)
        return j;
    json_decref(j);
    return NULL;
}

static json_t *branch_to_json(const struct pfs_branch_ref *ref)
{
    json_t *j = json_object();

    return whole(
        j, set_uint(j, "id", ref->id) || set_text(j, "name", ref->name) ||
               set_uint(j, "created_ns", ref->created_ns) || set_uint(j, "parent", ref->parent) ||
               set_lsn(j, "fork", ref->fork) || set_lsn(j, "start", ref->start) ||
               set_uint(j, "first_ino", ref->first_ino) || set_bool(j, "made", ref->made) ||
               set_bool(j, "succeeds", ref->succeeds) ||
               set_bool(j, "replicated", ref->replicated) || set_bool(j, "protect", ref->protect) ||
               set_uint(j, "expires_ns", ref->expires_ns) ||
               set_uint(j, "keep_ns", ref->retention_ns) ||
               set_uint(j, "keep_bytes", ref->retention_bytes) ||
               set_bool(j, "rewound", ref->rewound) || set_uint(j, "before", ref->before) ||
               set_uint(j, "timeline", ref->timeline) || set_text(j, "owner", ref->owner) ||
               set_uint(j, "replaced", ref->replaced) ||
               set_uint(j, "replaced_ns", ref->replaced_ns) ||
               set_bool(j, "of_past", ref->of_past) || set_uint(j, "upstream", ref->upstream) ||
               set_uint(j, "quota_bytes", ref->quota_bytes) ||
               set_bool(j, "over_quota", ref->over_quota) ||
               set_bool(j, "quota_trims", ref->quota_trims) || set_purpose(j, ref) ||
               set_bool(j, "quota_waits", ref->quota_waits) ||
               set_uint(j, "capacity_bytes", ref->capacity_bytes) || set_cut(j, &ref->cut) ||
               pfs_archive_record_to_json(&ref->archived, j));
}

static json_t *holds_to_json(const struct pfs_snapshot_ref *ref)
{
    json_t *holds = json_array();
    bool failed = false;

    for (unsigned i = 0; i < ref->n_holds; i++)
        failed |= json_array_append_new(holds, json_string(ref->holds[i])) != 0;
    return whole(holds, failed);
}

static json_t *snapshot_to_json(const struct pfs_snapshot_ref *ref)
{
    json_t *j = json_object();

    return whole(j, set_text(j, "name", ref->name) || set_uint(j, "branch", ref->branch) ||
                        set_lsn(j, "lsn", ref->lsn) || set_uint(j, "created_ns", ref->created_ns) ||
                        set_uint(j, "expires_ns", ref->expires_ns) || set_cut(j, &ref->cut) ||
                        (ref->n_holds && json_object_set_new(j, "holds", holds_to_json(ref))));
}

static bool has_default_retention(const struct pfs_catalog *c)
{
    return c->retention_ns == PFS_RETENTION_NS_DEFAULT && c->retention_bytes == 0;
}

static int set_settings(json_t *doc, const struct pfs_catalog *c)
{
    int failed = 0;

    for (const struct pfs_metric *m = pfs_volume_settings; m->name && !failed; m++) {
        const uint64_t value = pfs_metric_value(m, c, 0);

        failed = m->unit == PFS_UNIT_SWITCH ? set_bool(doc, m->name, value)
                                            : set_uint(doc, m->name, value);
    }
    json_object_del(doc, "keep_strict");
    if (!failed && c->retention_is_strict == has_default_retention(c))
        failed = json_object_set_new(doc, "keep_strict", json_boolean(c->retention_is_strict));
    return failed || set_uint(doc, "trimmed_ns", c->trimmed_ns);
}

static json_t *safekeeper_to_json(const struct pfs_member *m)
{
    json_t *j = json_object();

    return whole(j,
                 set_uint(j, "id", m->node.id) ||
                     json_object_set_new(j, "incarnation", pfs_json_hex64(m->node.incarnation)) ||
                     set_text(j, "address", m->address));
}

static json_t *safekeepers_to_json(const struct pfs_members *members)
{
    json_t *list = json_array();
    bool failed = false;

    for (unsigned i = 0; i < members->n; i++)
        failed |= json_array_append_new(list, safekeeper_to_json(&members->at[i])) != 0;
    return whole(list, failed);
}

static int set_clock(json_t *doc, const struct pfs_clock_record *clock)
{
    json_t *list = clock->n_pauses ? json_array() : NULL;
    bool failed = set_uint(doc, "open_ns", clock->open_ns);

    for (const struct pfs_pause *p = clock->pauses; p < clock->pauses + clock->n_pauses; p++) {
        json_t *j = json_object();

        j = whole(j, set_uint(j, "from_ns", p->from_ns) || set_uint(j, "to_ns", p->to_ns));
        failed |= json_array_append_new(list, j) != 0;
    }
    return clock->n_pauses ? json_object_set_new(doc, "pauses", whole(list, failed)) : failed;
}

static bool add_entries(const struct pfs_catalog *c, const struct pfs_catalog_keys *keys,
                        json_t *branches, json_t *snapshots)
{
    int err = 0;

    for (unsigned i = 0; !keys && i < c->n_branches && !err; i++)
        err = json_array_append_new(branches, branch_to_json(&c->branches[i]));
    for (unsigned i = 0; !keys && i < c->n_snapshots && !err; i++)
        err = json_array_append_new(snapshots, snapshot_to_json(&c->snapshots[i]));
    for (unsigned i = 0; keys && i < keys->n && !err; i++) {
        const struct pfs_branch_ref *branch = pfs_catalog_branch(c, keys->at[i].id);
        const struct pfs_snapshot_ref *snapshot = pfs_catalog_find_snapshot(c, keys->at[i].name);

        if (branch)
            err = json_array_append_new(branches, branch_to_json(branch));
        else if (snapshot)
            err = json_array_append_new(snapshots, snapshot_to_json(snapshot));
    }
    return !err;
}

int pfs_catalog_journals_to_json(const struct pfs_catalog *c, json_t *doc)
{
    bool failed = set_uint(doc, "incarnation", c->incarnation);

    if (c->safekeepers.n > 0 && !failed)
        failed = json_object_set_new(doc, "safekeepers", safekeepers_to_json(&c->safekeepers));
    if (c->safekeepers.n > 0 && c->next_safekeepers.n && !failed)
        failed =
            json_object_set_new(doc, "next_safekeepers", safekeepers_to_json(&c->next_safekeepers));
    return failed ? pfs_fail(PFS_ENOMEM, "out of memory") : 0;
}

json_t *pfs_catalog_to_json(const struct pfs_catalog *c, const struct pfs_catalog_keys *keys)
{
    json_t *doc = json_object(), *branches = json_array(), *snapshots = json_array();
    bool failed = set_uint(doc, "generation", c->generation) ||
                  set_uint(doc, "next_id", c->next_id) ||
                  set_uint(doc, "default_branch", c->default_branch) || set_settings(doc, c) ||
                  set_bool(doc, "delta_moves", true) || set_bool(doc, "sliced_layers", true) ||
                  set_bool(doc, "needs_migration", c->needs_migration) || set_clock(doc, &c->clock);

    if (c->grants.n && !failed)
        failed = json_object_set_new(doc, "grants", pfs_grants_json(&c->grants));
    failed = failed || pfs_catalog_journals_to_json(c, doc) ||
             !add_entries(c, keys, branches, snapshots);
    /* These take the lists over even if they fail. */
    failed |= json_object_set_new(doc, "branches", branches) != 0;
    failed |= json_object_set_new(doc, "snapshots", snapshots) != 0;
    return whole(doc, failed);
}

int pfs_catalog_text(const struct pfs_catalog *c, char **text_out, size_t *len_out)
{
    int err = pfs_catalog_check(c);
    json_t *doc = err ? NULL : pfs_catalog_to_json(c, NULL);

    assert(err == 0 || err == PFS_ENOMEM);
    if (!doc)
        return pfs_fail(PFS_ENOMEM, "%s: out of memory", PFS_REFS_NAME);
    err = pfs_sealed_text(PFS_REFS_NAME, PFS_REFS_MAGIC, PFS_REFS_VERSION, doc, text_out, len_out);
    json_decref(doc);
    return err;
}

/* --- reading ---------------------------------------------------------------------------------- */

/* Get an optional number: 0 if it is missing. */
static int get_uint(const json_t *doc, const char *key, uint64_t max, uint64_t *out)
{
    int err;

    *out = 0;
    if (!json_object_get(doc, key))
        return 0;
    err = pfs_json_get_uint(doc, key, out);
    if (!err && *out > max)
        err = pfs_fail(PFS_ECORRUPT, "'%s' is %" PRIu64 ", out of range", key, *out);
    return err;
}

static int get_uint32(const json_t *doc, const char *key, uint32_t *out)
{
    uint64_t value;
    int err = get_uint(doc, key, UINT32_MAX, &value);

    *out = (uint32_t)value;
    return err;
}

static int get_bool(const json_t *doc, const char *key, bool *out)
{
    const json_t *value = json_object_get(doc, key);

    if (value && !json_is_boolean(value))
        return pfs_fail(PFS_ECORRUPT, "'%s' is neither true nor false", key);
    *out = json_is_true(value);
    return 0;
}

static int get_lsn(const json_t *doc, const char *key, pfs_lsn *out)
{
    const json_t *value = json_object_get(doc, key);
    const char *text = json_string_value(value);

    *out = 0;
    if (!value)
        return 0;
    if (!text || pfs_lsn_parse(text, out) || *out == PFS_LSN_MAX)
        return pfs_fail(PFS_ECORRUPT, "'%s' is not an LSN", key);
    return 0;
}

/* Copy an optional text to `out`, which has size bytes: "" if it is missing. */
static int get_text(const json_t *doc, const char *key, char *out, size_t size)
{
    const json_t *value = json_object_get(doc, key);
    const char *text = json_string_value(value);

    if (value && (!text || strlen(text) >= size || strlen(text) != json_string_length(value)))
        return pfs_fail(PFS_ECORRUPT, "'%s' is not a string, or is too long", key);
    snprintf(out, size, "%s", text ? text : "");
    return 0;
}

static int get_cut(const json_t *doc, struct pfs_cut *out)
{
    const int err = get_uint(doc, "cut_ino", INT64_MAX, &out->ino);

    return err ? err : get_uint(doc, "cut_offset", PFS_CUT_OFFSET_MAX, &out->offset);
}

static int get_purpose(const json_t *doc, struct pfs_branch_ref *ref)
{
    const char *name = json_string_value(json_object_get(doc, "purpose"));
    bool is_standby = false;
    int err = get_bool(doc, "standby", &is_standby);

    ref->purpose = is_standby ? PFS_FOR_STANDBY : pfs_purpose_named(name);
    ref->role = pfs_named_role_of_word(json_string_value(json_object_get(doc, "role")));
    if (!err)
        err = get_uint32(doc, "line", &ref->line);
    if (!err)
        err = get_uint32(doc, "port", &ref->port);
    if (!err)
        err = get_text(doc, "warm_pgdata", ref->warm.pgdata, sizeof(ref->warm.pgdata));
    return err ? err : get_uint(doc, "warm_bytes", INT64_MAX, &ref->warm.limit_bytes);
}

static int branch_from_json(const json_t *doc, struct pfs_branch_ref *ref)
{
    int err;

    memset(ref, 0, sizeof(*ref));
    if ((err = get_uint32(doc, "id", &ref->id)) ||
        (err = get_text(doc, "name", ref->name, sizeof(ref->name))) ||
        (err = get_uint(doc, "created_ns", INT64_MAX, &ref->created_ns)) ||
        (err = get_uint32(doc, "parent", &ref->parent)) ||
        (err = get_lsn(doc, "fork", &ref->fork)) || (err = get_lsn(doc, "start", &ref->start)) ||
        (err = get_uint(doc, "first_ino", INT64_MAX, &ref->first_ino)) ||
        (err = get_bool(doc, "made", &ref->made)) ||
        (err = get_bool(doc, "succeeds", &ref->succeeds)) ||
        (err = get_bool(doc, "replicated", &ref->replicated)) || (err = get_purpose(doc, ref)) ||
        (err = get_bool(doc, "protect", &ref->protect)) ||
        (err = get_uint(doc, "expires_ns", INT64_MAX, &ref->expires_ns)) ||
        (err = get_uint(doc, "keep_ns", INT64_MAX, &ref->retention_ns)) ||
        (err = get_uint(doc, "keep_bytes", INT64_MAX, &ref->retention_bytes)) ||
        (err = get_bool(doc, "rewound", &ref->rewound)) ||
        (err = get_uint32(doc, "before", &ref->before)) ||
        (err = get_uint32(doc, "replaced", &ref->replaced)) ||
        (err = get_uint(doc, "replaced_ns", INT64_MAX, &ref->replaced_ns)) ||
        (err = get_bool(doc, "of_past", &ref->of_past)) ||
        (err = get_uint32(doc, "upstream", &ref->upstream)) ||
        (err = get_text(doc, "owner", ref->owner, sizeof(ref->owner))) ||
        (err = get_uint(doc, "quota_bytes", INT64_MAX, &ref->quota_bytes)) ||
        (err = get_bool(doc, "over_quota", &ref->over_quota)) ||
        (err = get_bool(doc, "quota_trims", &ref->quota_trims)) ||
        (err = get_bool(doc, "quota_waits", &ref->quota_waits)) ||
        (err = get_uint(doc, "capacity_bytes", INT64_MAX, &ref->capacity_bytes)) ||
        (err = get_uint32(doc, "timeline", &ref->timeline)))
        return err;
    pfs_archive_record_from_json(doc, &ref->archived);
    return get_cut(doc, &ref->cut);
}

static int snapshot_from_json(const json_t *doc, struct pfs_snapshot_ref *ref)
{
    const json_t *holds = json_object_get(doc, "holds");
    int err;

    memset(ref, 0, sizeof(*ref));
    if ((err = get_text(doc, "name", ref->name, sizeof(ref->name))) ||
        (err = get_uint32(doc, "branch", &ref->branch)) || (err = get_lsn(doc, "lsn", &ref->lsn)) ||
        (err = get_cut(doc, &ref->cut)) ||
        (err = get_uint(doc, "created_ns", INT64_MAX, &ref->created_ns)) ||
        (err = get_uint(doc, "expires_ns", INT64_MAX, &ref->expires_ns)))
        return err;
    if (holds && (!json_is_array(holds) || json_array_size(holds) > PFS_HOLDS_MAX))
        return pfs_fail(PFS_ECORRUPT, "'holds' of snapshot %s is not a list, or is too long",
                        ref->name);
    for (size_t i = 0; i < json_array_size(holds); i++) {
        const char *text = json_string_value(json_array_get(holds, i));

        if (!text || strlen(text) > PFS_HOLD_NAME_MAX)
            return pfs_fail(PFS_ECORRUPT, "a hold of snapshot %s has an invalid name", ref->name);
        snprintf(ref->holds[ref->n_holds++], PFS_HOLD_NAME_MAX + 1, "%s", text);
    }
    return 0;
}

static int get_list(const json_t *doc, const char *key, unsigned max, const json_t **out)
{
    *out = json_object_get(doc, key);
    if (!json_is_array(*out) || json_array_size(*out) > max)
        return pfs_fail(PFS_ECORRUPT, "'%s' is not a list, or is too long", key);
    return 0;
}

static int lists_from_json(const json_t *doc, struct pfs_catalog *c)
{
    const json_t *branches, *snapshots;
    int err;

    if ((err = get_list(doc, "branches", PFS_BRANCHES_MAX, &branches)) ||
        (err = get_list(doc, "snapshots", PFS_SNAPSHOTS_MAX, &snapshots)))
        return err;
    c->branches = calloc(json_array_size(branches) + 1, sizeof(*c->branches));
    c->snapshots = calloc(json_array_size(snapshots) + 1, sizeof(*c->snapshots));
    if (!c->branches || !c->snapshots)
        return pfs_fail(PFS_ENOMEM, "out of memory for the catalog");
    for (size_t i = 0; i < json_array_size(branches) && !err; i++)
        err = branch_from_json(json_array_get(branches, i), &c->branches[c->n_branches++]);
    for (size_t i = 0; i < json_array_size(snapshots) && !err; i++)
        err = snapshot_from_json(json_array_get(snapshots, i), &c->snapshots[c->n_snapshots++]);
    return err;
}

static int safekeepers_from_json(const json_t *doc, const char *key, struct pfs_members *members)
{
    const json_t *list = json_object_get(doc, key);
    int err = 0;

    if (!list)
        return 0;
    if (!json_is_array(list) || json_array_size(list) == 0 ||
        json_array_size(list) > PFS_MEMBERS_MAX)
        return pfs_fail(PFS_ECORRUPT, "'%s' is not a list, or is empty or too long", key);
    for (size_t i = 0; i < json_array_size(list) && !err; i++) {
        const json_t *j = json_array_get(list, i);
        struct pfs_member *m = &members->at[members->n++];

        if (!(err = get_uint(j, "id", INT64_MAX, &m->node.id)) &&
            !(err = pfs_json_get_hex64(j, "incarnation", &m->node.incarnation)))
            err = get_text(j, "address", m->address, sizeof(m->address));
    }
    return err;
}

static int clock_from_json(const json_t *doc, struct pfs_clock_record *clock)
{
    const json_t *list = NULL;
    uint64_t last_ns = 0;
    int err = get_uint(doc, "open_ns", INT64_MAX, &clock->open_ns);

    if (!err && json_object_get(doc, "pauses"))
        err = get_list(doc, "pauses", PFS_PAUSES_MAX, &list);
    for (size_t i = 0; !err && i < json_array_size(list); i++) {
        struct pfs_pause *p = &clock->pauses[clock->n_pauses++];

        if (!(err = get_uint(json_array_get(list, i), "from_ns", INT64_MAX, &p->from_ns)))
            err = get_uint(json_array_get(list, i), "to_ns", INT64_MAX, &p->to_ns);
        if (!err && (p->from_ns < last_ns || p->to_ns <= p->from_ns))
            err = pfs_fail(PFS_ECORRUPT, "'pauses' is out of order");
        last_ns = p->to_ns;
    }
    return err;
}

static int settings_from_json(const json_t *doc, struct pfs_catalog *c)
{
    int err = 0;

    for (const struct pfs_metric *m = pfs_volume_settings; m->name && !err; m++) {
        uint64_t value = 0;
        bool on = false;

        if (m->unit == PFS_UNIT_SWITCH)
            err = get_bool(doc, m->name, &on);
        else
            err = get_uint(doc, m->name, INT64_MAX, &value);
        pfs_metric_set(m, c, on ? 1 : value);
    }
    if (!json_object_get(doc, "keep_strict"))
        c->retention_is_strict = !has_default_retention(c);
    return err ? err : get_uint(doc, "trimmed_ns", INT64_MAX, &c->trimmed_ns);
}

int pfs_catalog_journals_from_json(const json_t *doc, struct pfs_catalog *c)
{
    int err;

    if ((err = get_uint32(doc, "incarnation", &c->incarnation)) ||
        (err = safekeepers_from_json(doc, "safekeepers", &c->safekeepers)))
        return err;
    return safekeepers_from_json(doc, "next_safekeepers", &c->next_safekeepers);
}

int pfs_catalog_from_json(const json_t *doc, struct pfs_catalog *c)
{
    int err;

    *c = (struct pfs_catalog){.needs_migration = pfs_old_catalog_needs_migration(doc)};
    if (!(err = get_uint(doc, "generation", INT64_MAX - 1, &c->generation)) &&
        !(err = get_uint32(doc, "next_id", &c->next_id)) &&
        !(err = get_uint32(doc, "default_branch", &c->default_branch)) &&
        !(err = settings_from_json(doc, c)) && !(err = clock_from_json(doc, &c->clock)) &&
        !(err = pfs_grants_from_json(json_object_get(doc, "grants"), &c->grants)) &&
        !(err = pfs_catalog_journals_from_json(doc, c)))
        err = lists_from_json(doc, c);
    if (err)
        pfs_catalog_release(c);
    return err;
}

int pfs_catalog_parse_whole(const void *text, size_t len, struct pfs_catalog *c)
{
    json_t *doc;
    int err = pfs_sealed_parse(PFS_REFS_NAME, text, len, PFS_REFS_MAGIC, PFS_REFS_VERSION, &doc);

    if (err)
        return err;
    if (pfs_catalog_is_change(text, len))
        err = pfs_fail(PFS_ECORRUPT, "a change without the catalog that it belongs to");
    else
        err = pfs_catalog_from_json(doc, c);
    if (!err &&
        ((err = pfs_catalog_check(c)) || (err = pfs_old_catalog_check_version(text, doc, c))))
        pfs_catalog_release(c);
    json_decref(doc);
    return err ? pfs_context(err, "%s", PFS_REFS_NAME) : 0;
}
