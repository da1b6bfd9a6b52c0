/* Requests about points, settings, grants, and how much history is kept. pagefs(5) describes their
 * fields and answers. */
#include "base/consent.h"
#include "base/epoch.h"
#include "fs/api/operation.h"
#include "fs/store/marks/marks.h"
#include "fs/volume/lost_data.h"
#include "fs/volume/volume_settings.h"

/* Get the current settings. */
static int read_keep(struct pfs_volume *vol, const char *name, struct pfs_branch_ref *out)
{
    const struct pfs_catalog *c = pfs_volume_catalog(vol);
    const struct pfs_branch_ref *ref;
    int err = name ? pfs_catalog_get_branch(c, name, &ref) : 0;

    if (!err) {
        out->retention_ns = name ? ref->retention_ns : c->retention_ns;
        out->retention_bytes = name ? ref->retention_bytes : c->retention_bytes;
    }
    pfs_volume_catalog_put(vol, c);
    return err;
}

static int set_switch(struct pfs_volume *vol, const json_t *request, const char *name)
{
    return pfs_arg_given(request, name) ? pfs_volume_set(vol, name, pfs_json_bool(request, name))
                                        : 0;
}

/* The parts of the retention that only the volume has. */
static int keep_switches(struct pfs_volume *vol, const json_t *request, json_t *answer)
{
    const struct pfs_catalog *c;
    int err = set_switch(vol, request, "keep_journal");

    if (!err)
        err = set_switch(vol, request, "keep_strict");
    c = pfs_volume_catalog(vol);
    pfs_json_set_bool(answer, "keep_strict", c->retention_is_strict);
    pfs_json_set_bool(answer, "keep_journal", c->keep_journal);
    pfs_volume_catalog_put(vol, c);
    return err;
}

static int keep(struct pfs_node *node, const json_t *request, json_t *answer)
{
    struct pfs_volume *vol = node->volume;
    const char *name = pfs_arg_text(request, "branch");
    struct pfs_branch_ref in = {0};
    int err = read_keep(vol, name, &in);
    const bool ns_given = pfs_arg_uint(request, "keep_ns", &in.retention_ns);
    const bool bytes_given = pfs_arg_uint(request, "keep_bytes", &in.retention_bytes);

    if (!err && (ns_given || bytes_given))
        err = name ? pfs_branch_set(vol, name, PFS_BRANCH_SET_RETENTION, &in)
                   : pfs_volume_set_retention(vol, in.retention_ns, in.retention_bytes);
    pfs_json_set_uint(answer, "keep_ns", in.retention_ns);
    pfs_json_set_uint(answer, "keep_bytes", in.retention_bytes);
    return err || name ? err : keep_switches(vol, request, answer);
}

static int settings(struct pfs_node *node, const json_t *request, json_t *answer)
{
    struct pfs_volume *vol = node->volume;
    const struct pfs_metric *setting;
    const struct pfs_catalog *c;
    const char *name = pfs_arg_text(request, "name");
    int err = name ? pfs_volume_setting_find(name, &setting) : 0;

    if (!err && name)
        err = pfs_arg_check(request, "value",
                            setting->unit == PFS_UNIT_SWITCH ? PFS_FIELD_BOOL : PFS_FIELD_COUNT);
    if (!err && name)
        err = pfs_volume_set(vol, name,
                             pfs_json_bool(request, "value") ? 1 : pfs_json_uint(request, "value"));
    if (err)
        return err;
    c = pfs_volume_catalog(vol);
    pfs_json_set_metrics(answer, pfs_volume_settings, c);
    pfs_volume_catalog_put(vol, c);
    return 0;
}

static int arg_rights(const json_t *request, const char *key, unsigned *out)
{
    const char *text = pfs_arg_text(request, key);

    *out = 0;
    return text ? pfs_granted_parse(text, out) : 0;
}

static int allow(struct pfs_node *node, const json_t *request, json_t *answer)
{
    struct pfs_volume *vol = node->volume;
    const struct pfs_catalog *c;
    const char *who = pfs_arg_text(request, "who");
    unsigned give, take;
    int err;

    if ((err = arg_rights(request, "give", &give)) || (err = arg_rights(request, "take", &take)) ||
        (who && (err = pfs_volume_grant(vol, who, give, take))))
        return err;
    c = pfs_volume_catalog(vol);
    json_object_set_new(answer, "grants", pfs_grants_json(&c->grants));
    pfs_volume_catalog_put(vol, c);
    return 0;
}

/* Get the branch's current head. */
static int head_of(struct pfs_volume *vol, const struct pfs_catalog *c, uint32_t id, pfs_lsn *out)
{
    const struct pfs_branch_ref *ref = pfs_catalog_branch(c, id);
    struct pfs_store *store;
    int err;

    if (ref && !ref->made) {
        *out = ref->fork;
        return 0;
    }
    pfs_epoch_begin();
    err = pfs_volume_branch(vol, id, &store);
    if (!err) {
        *out = pfs_store_head(store);
        pfs_volume_put(vol, store);
    }
    pfs_epoch_end();
    return err;
}

/* Add the time at this point, and how far Postgres had written its WAL. */
static int set_mark(struct pfs_volume *vol, const struct pfs_point *point, json_t *answer)
{
    struct pfs_time_mark mark;
    struct pfs_store *view; /* of the head, which knows later corrections of the clock */
    int err = pfs_volume_at(vol, point->branch, PFS_LSN_MAX, &view);

    if (err)
        return err;
    err = pfs_marks_corrected_at_lsn(view, point->lsn, &mark);
    pfs_volume_put(vol, view);
    if (!err) {
        pfs_json_set_uint(answer, "time_ns", mark.time_ns);
        if (mark.pg_lsn)
            pfs_json_set_lsn(answer, "pg_lsn", mark.pg_lsn);
    }
    return err == PFS_ENOENT ? 0 : err;
}

static int resolve(struct pfs_node *node, const json_t *request, json_t *answer)
{
    struct pfs_volume *vol = node->volume;
    const struct pfs_catalog *c;
    struct pfs_point point;
    int err = pfs_arg_point(vol, request, "point", &point);

    if (err)
        return err;
    c = pfs_volume_catalog(vol);
    if (point.lsn == PFS_LSN_MAX)
        err = head_of(vol, c, point.branch, &point.lsn);
    pfs_json_set_branch(answer, "branch", c, point.branch);
    pfs_json_set_uint(answer, "id", point.branch);
    pfs_json_set_lsn(answer, "lsn", point.lsn);
    pfs_json_set_bool(answer, "exact", point.exact);
    if (point.approximate)
        pfs_json_set_bool(answer, "approximate", true);
    if (point.cut.ino)
        pfs_json_set_bool(answer, "cut", true);
    if (point.cut_pg_lsn)
        pfs_json_set_lsn(answer, "cut_pg_lsn", point.cut_pg_lsn);
    pfs_volume_catalog_put(vol, c);
    return err ? err : set_mark(vol, &point, answer);
}

static void add_gc_branch(void *ctx, const struct pfs_gc_branch *of)
{
    json_t *j = json_object();

    pfs_json_set_text(j, "branch", *of->name ? of->name : NULL);
    pfs_json_set_lsn(j, "horizon_before", of->horizon_before);
    pfs_json_set_lsn(j, "horizon_after", of->horizon_after);
    pfs_json_set_uint(j, "layer_bytes", of->layer_bytes);
    pfs_json_set_uint(j, "reclaimed_bytes", of->reclaimed_bytes);
    pfs_json_set_uint(j, "pins", of->n_pins);
    pfs_json_set_text(j, "why", of->why);
    json_array_append_new(ctx, j);
}

static void add_name(void *ctx, const char *name)
{
    json_array_append_new(ctx, json_string(name));
}

static int add_lost(struct pfs_volume *vol, json_t *answer)
{
    struct pfs_lost_in lost;
    const int err = pfs_volume_find_lost(vol, &lost);

    if (!err && *lost.branch)
        pfs_json_set_text(answer, "lost_in", lost.branch);
    if (!err && *lost.snapshot)
        pfs_json_set_text(answer, "lost_snapshot", lost.snapshot);
    return err;
}

/* The objects that nothing refers to go even if some branch couldn't be collected. */
static int remove_objects(struct pfs_volume *vol, const json_t *request, json_t *answer, int gc_err)
{
    struct pfs_remote_branches *remote_branches = pfs_volume_remote_branches(vol);
    const struct pfs_error why = pfs_err_save();
    uint64_t removed = 0;
    int err;

    if (!remote_branches || (gc_err && gc_err != PFS_ECORRUPT && gc_err != PFS_ENOSPC))
        return gc_err;
    err = remote_branches->collect(remote_branches, pfs_json_bool(request, "now"), &removed);
    pfs_json_set_uint(answer, "objects", removed);
    return gc_err ? pfs_err_restore(gc_err, &why) : err;
}

static int gc(struct pfs_node *node, const json_t *request, json_t *answer)
{
    struct pfs_volume *vol = node->volume;
    json_t *branches = json_array(), *expired = json_array();
    struct pfs_consent consent = {.names = "damage"};
    const bool dry_run = pfs_json_bool(request, "dry_run");
    int err = pfs_consent_give(&consent, pfs_arg_text(request, "ignore"));

    json_object_set_new(answer, "branches", branches);
    json_object_set_new(answer, "expired", expired);
    if (err)
        return err;
    pfs_volume_expire(vol, dry_run, add_name, expired);
    err = !dry_run && pfs_consent_has(&consent, "damage")
              ? pfs_volume_gc_with_loss(vol, add_gc_branch, branches)
              : pfs_volume_gc(vol, dry_run, add_gc_branch, branches);
    if (!err)
        err = add_lost(vol, answer);
    return dry_run ? err : remove_objects(vol, request, answer, err);
}

/* Fetch more of what is read most, for a moment. The caller repeats this until all is done. */
static int warm(struct pfs_node *node, const json_t *request, json_t *answer)
{
    struct pfs_remote_branches *remote_branches = pfs_volume_remote_branches(node->volume);
    struct pfs_warmed so_far;
    int err = remote_branches
                  ? remote_branches->warm(remote_branches, &so_far)
                  : pfs_fail(PFS_ENOTSUP,
                             "the volume is kept on this disk only, so there is nothing to fetch");

    (void)request;
    if (err)
        return err;
    pfs_json_set_uint(answer, "done_bytes", so_far.done_bytes);
    pfs_json_set_uint(answer, "all_bytes", so_far.all_bytes);
    return 0;
}

/* clang-format off */
const struct pfs_operation pfs_retention_operations[] = {
    {"resolve", resolve, .reads = true, .fields = {{"point", PFS_FIELD_POINT}},
     .role = PFS_MAY_READ, .grant = {PFS_GRANT_LIST, "point"},
     .token = {PFS_TOKEN_LIST, "find the branch and the LSN of a point in history"}},
    {"keep", keep, .changes_with = "keep_ns keep_bytes keep_journal keep_strict",
     .fields = {{"branch"}, {"keep_ns", PFS_FIELD_SPAN}, {"keep_bytes", PFS_FIELD_BYTES},
                {"keep_journal", PFS_FIELD_BOOL}, {"keep_strict", PFS_FIELD_BOOL}},
     .role = PFS_MAY_MANAGE},
    {"settings", settings, .changes_with = "name", .fields = {{"name"}, {"value", PFS_FIELD_ANY}},
     .role = PFS_MAY_MANAGE, .grant = {PFS_GRANT_LIST}},
    {"allow", allow, .changes_with = "who",
     .fields = {{"who", PFS_FIELD_TEXT, "a user or @group"}, {"give"}, {"take"}},
     .role = PFS_MAY_MANAGE, .grant = {PFS_GRANT_LIST}},
    {"gc", gc, .fields = {{"dry_run", PFS_FIELD_BOOL}, {"now", PFS_FIELD_BOOL}, {"ignore"}},
     .role = PFS_MAY_MANAGE},
    {"warm", warm, .role = PFS_MAY_MANAGE, .compute = {{""}}},
    {0},
};
