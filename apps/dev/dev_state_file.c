/* Reads and writes project.json. Any key may be missing, and a project of release 0.5 has no such
 * file.
 *
 *     token, repository, history_bytes
 *     databases.LINE_ID    visit, git_dir, run, first_name, origin, begun_id, birth
 *                          commits           a list of commit, time_ns, is_commit
 *                          tie               an enum pfs_dev_tie; 0 only if tying it has failed
 *                          ended.BRANCH_ID   when a reset replaced that branch, in ns since 1970
 *                          sleeper           its on-demand server: worktree, branch, pid
 *     addresses.WORKTREE   secret, host, insecure, idle_ns, port, described_port, dir, git_dir
 *                          roles.NAME        true
 *     retention            keep_ns, keep_bytes, keep_strict; only while history is off
 *
 * "addresses" stays when it is empty, since its presence encodes `goes_by_identity`. Each key is
 * spelt once, for both reading and writing: in a table, where it is the member's name, or in a
 * macro. */
#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>

#include "apps/dev/dev_json.h"
#include "apps/dev/dev_state.h"

#define DATABASES "databases"
#define TIE       "tie"
#define COMMITS   "commits"
#define RESETS    "ended"
#define ON_DEMAND "sleeper"
#define ADDRESSES "addresses"
#define ROLES     "roles"
#define RETENTION "retention"

static const struct pfs_json_field state_fields[] = {
    PFS_JSON_FIELD(struct pfs_dev_state, token),
    PFS_JSON_FIELD(struct pfs_dev_state, repository),
    PFS_JSON_FIELD(struct pfs_dev_state, history_bytes),
    {0},
};

static const struct pfs_json_field record_fields[] = {
    PFS_JSON_FIELD(struct pfs_dev_record, visit),
    PFS_JSON_FIELD(struct pfs_dev_record, git_dir),
    PFS_JSON_FIELD(struct pfs_dev_record, run),
    PFS_JSON_FIELD(struct pfs_dev_record, first_name),
    PFS_JSON_FIELD(struct pfs_dev_record, origin),
    PFS_JSON_FIELD(struct pfs_dev_record, begun_id),
    PFS_JSON_FIELD(struct pfs_dev_record, birth),
    {0},
};

static const struct pfs_json_field commit_fields[] = {
    PFS_JSON_FIELD(struct pfs_git_move, commit),
    PFS_JSON_FIELD(struct pfs_git_move, time_ns),
    PFS_JSON_FIELD(struct pfs_git_move, is_commit),
    {0},
};

static const struct pfs_json_field on_demand_fields[] = {
    PFS_JSON_FIELD(struct pfs_dev_on_demand, worktree),
    PFS_JSON_FIELD(struct pfs_dev_on_demand, branch),
    PFS_JSON_FIELD(struct pfs_dev_on_demand, pid),
    {0},
};

static const struct pfs_json_field address_fields[] = {
    PFS_JSON_FIELD(struct pfs_dev_address, secret),
    PFS_JSON_FIELD(struct pfs_dev_address, host),
    PFS_JSON_FIELD(struct pfs_dev_address, insecure),
    PFS_JSON_FIELD(struct pfs_dev_address, idle_ns),
    PFS_JSON_FIELD(struct pfs_dev_address, port),
    PFS_JSON_FIELD(struct pfs_dev_address, described_port),
    PFS_JSON_FIELD(struct pfs_dev_address, dir),
    PFS_JSON_FIELD(struct pfs_dev_address, git_dir),
    {0},
};

static const struct pfs_json_field retention_fields[] = {
    PFS_JSON_FIELD(struct pfs_dev_retention, keep_ns),
    PFS_JSON_FIELD(struct pfs_dev_retention, keep_bytes),
    PFS_JSON_FIELD(struct pfs_dev_retention, keep_strict),
    {0},
};

static struct pfs_path key_of(uint64_t id)
{
    return pfs_path("%" PRIu64, id);
}

static uint64_t id_of(const char *key)
{
    return strtoull(key, NULL, 10);
}

/* --- reading ---------------------------------------------------------------------------------- */

static int decode_commits(const json_t *list, struct pfs_commit_log *log)
{
    struct pfs_git_move move;
    int err = 0;

    for (size_t i = 0; !err && i < json_array_size(list); i++) {
        pfs_json_fields_read(commit_fields, json_array_get(list, i), &move);
        err = pfs_commit_log_add(log, move);
    }
    return err;
}

static int decode_record(struct pfs_dev_state *s, uint64_t line_id, const json_t *json)
{
    json_t *resets = json_object_get(json, RESETS), *unused;
    struct pfs_dev_record *record;
    const char *key;
    int err = pfs_dev_record_add(s, line_id);

    if (err)
        return err;
    record = pfs_dev_record_find(s, line_id);
    pfs_json_fields_read(record_fields, json, record);
    pfs_json_fields_read(on_demand_fields, json_object_get(json, ON_DEMAND), &record->on_demand);
    record->tie = (enum pfs_dev_tie)pfs_json_uint(json, TIE);
    record->tie_failed = record->tie == PFS_DEV_UNTIED && json_object_get(json, TIE);
    json_object_foreach(resets, key, unused) {
        const struct pfs_dev_reset reset = {id_of(key), pfs_json_uint(resets, key)};

        if (!err)
            err = pfs_dev_record_add_reset(record, reset);
    }
    return err ? err : decode_commits(json_object_get(json, COMMITS), &record->commits);
}

static int decode_address(struct pfs_dev_state *s, const char *worktree, const json_t *json)
{
    struct pfs_dev_address address = {0};
    const json_t *unused;
    const char *role;
    int err;

    PFS_SET_TEXT(address.worktree, worktree);
    pfs_json_fields_read(address_fields, json, &address);
    err = pfs_dev_address_put(s, &address);
    json_object_foreach(json_object_get(json, ROLES), role, unused) {
        if (!err)
            err = pfs_text_list_add(&pfs_dev_address_find(s, address.worktree)->roles, role);
    }
    return err;
}

static int decode(const json_t *json, struct pfs_dev_state *s)
{
    const json_t *retention = json_object_get(json, RETENTION), *value;
    const char *key;
    int err = 0;

    pfs_json_fields_read(state_fields, json, s);
    pfs_json_fields_read(retention_fields, retention, &s->retention);
    s->history_is_off = retention != NULL;
    s->goes_by_identity = json_object_get(json, ADDRESSES) != NULL;
    json_object_foreach(json_object_get(json, DATABASES), key, value) {
        if (!err)
            err = decode_record(s, id_of(key), value);
    }
    json_object_foreach(json_object_get(json, ADDRESSES), key, value) {
        if (!err)
            err = decode_address(s, key, value);
    }
    return err;
}

int pfs_dev_state_read(const char *dir, struct pfs_dev_state *out)
{
    const struct pfs_path path = pfs_path("%s/" PFS_DEV_STATE_FILE, dir);
    json_error_t why;
    bool exists;
    int err = pfs_check_exists(dir, PFS_DEV_STATE_FILE, &exists);

    *out = (struct pfs_dev_state){0};
    if (err || !exists)
        return err;
    out->stored = json_load_file(path.s, 0, &why);
    if (!out->stored && json_error_code(&why) == json_error_cannot_open_file)
        return pfs_fail(PFS_EACCES, "%s: run this as the user who has made the project", why.text);
    if (!out->stored)
        return pfs_fail(PFS_ECORRUPT,
                        "%s can't be read (%s): remove it. The data stays, but `pagefs dev up` "
                        "then prints a new URL",
                        path.s, why.text);
    err = decode(out->stored, out);
    if (err)
        pfs_dev_state_release(out);
    return err;
}

/* --- writing ---------------------------------------------------------------------------------- */

bool pfs_dev_state_can_store(const char *text)
{
    json_t *json = json_string(text);
    const bool is_utf8 = json != NULL;

    json_decref(json);
    return is_utf8;
}

static json_t *encode_commits(const struct pfs_commit_log *log)
{
    json_t *list = json_array();

    for (size_t i = 0; i < log->n; i++)
        json_array_append_new(list, pfs_json_fields_write(commit_fields, &log->entries[i]));
    return list;
}

static void encode_record(const struct pfs_dev_record *record, json_t *json)
{
    pfs_dev_json_update(record_fields, record, json);
    if (record->tie != PFS_DEV_UNTIED || record->tie_failed)
        pfs_json_set_uint(json, TIE, record->tie);
    else
        json_object_del(json, TIE);
    for (size_t i = 0; i < record->n_resets; i++) {
        const struct pfs_dev_reset *reset = &record->resets[i];

        pfs_json_set_uint(pfs_dev_json_section(json, RESETS), key_of(reset->branch_id).s,
                          reset->time_ns);
    }
    if (record->commits.n > 0)
        json_object_set_new(json, COMMITS, encode_commits(&record->commits));
    if (record->on_demand.pid)
        pfs_dev_json_update(on_demand_fields, &record->on_demand,
                            pfs_dev_json_section(json, ON_DEMAND));
    else
        json_object_del(json, ON_DEMAND);
}

static void encode_records(const struct pfs_dev_state *s, json_t *all)
{
    const json_t *unused;
    const char *key;
    void *next;

    json_object_foreach_safe(all, next, key, unused) {
        if (!pfs_dev_record_find(s, id_of(key)))
            json_object_del(all, key);
    }
    for (const struct pfs_dev_record *record = s->records; record; record = record->next)
        encode_record(record, pfs_dev_json_section(all, key_of(record->line_id).s));
}

static void encode_address(const struct pfs_dev_address *address, json_t *json)
{
    pfs_dev_json_update(address_fields, address, json);
    for (size_t i = 0; i < address->roles.n; i++)
        pfs_json_set_bool(pfs_dev_json_section(json, ROLES), address->roles.items[i], true);
}

static void encode_addresses(const struct pfs_dev_state *s, json_t *all)
{
    const json_t *unused;
    const char *worktree;
    void *next;

    json_object_foreach_safe(all, next, worktree, unused) {
        if (!pfs_dev_address_find(s, worktree))
            json_object_del(all, worktree);
    }
    for (size_t i = 0; i < s->n_addresses; i++)
        encode_address(&s->addresses[i], pfs_dev_json_section(all, s->addresses[i].worktree));
}

static void encode(const struct pfs_dev_state *s, json_t *json)
{
    assert(s->goes_by_identity || s->n_addresses == 0);
    pfs_dev_json_update(state_fields, s, json);
    if (s->records || json_object_get(json, DATABASES))
        encode_records(s, pfs_dev_json_section(json, DATABASES));
    if (s->goes_by_identity)
        encode_addresses(s, pfs_dev_json_section(json, ADDRESSES));
    if (s->history_is_off)
        json_object_set_new(json, RETENTION,
                            pfs_json_fields_write(retention_fields, &s->retention));
    else
        json_object_del(json, RETENTION);
}

int pfs_dev_state_save(const char *dir, struct pfs_dev_state *s)
{
    json_t *json = pfs_dev_json_copy(s->stored);
    bool has_changed;
    int err = 0;

    if (!json)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    encode(s, json);
    /* A state that couldn't be read is zeroed, and must not replace the file. */
    has_changed = s->stored ? !json_equal(json, s->stored) : json_object_size(json) > 0;
    if (has_changed)
        err = pfs_dev_json_write(dir, PFS_DEV_STATE_FILE, json);
    if (has_changed && !err) {
        json_decref(s->stored);
        s->stored = json_incref(json);
    }
    json_decref(json);
    return err;
}
