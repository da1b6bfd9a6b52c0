/* Creates claims and snapshots, and expands claims. */
#include "apps/csi/csi_claim_impl.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "apps/csi/csi_class.h"
#include "apps/csi/csi_retired.h"
#include "base/bytes.h"
#include "base/clock.h"
#include "base/failpoint.h"
#include "base/log.h"
#include "base/path.h"
#include "base/timetext.h"
#include "fs/client/client.h"

/* --- sizes ------------------------------------------------------------------------------------ */

const char *csi_ref_size_field(const json_t *ref)
{
    return pfs_json_uint(ref, "capacity_bytes") ? "capacity_bytes" : "quota_bytes";
}

/* The budget of a claim's history. */
static uint64_t history_bytes(const struct csi_item *item)
{
    const uint64_t percent =
        item->class.history_percent ? item->class.history_percent : CSI_HISTORY_PERCENT;
    const uint64_t hundredth = (item->capacity_bytes + 99) / 100;

    return hundredth > INT64_MAX / percent ? INT64_MAX : hundredth * percent;
}

/* A branch with any retention of its own has none of the volume's, so a new one gets both parts. */
static int set_limits(struct csi_session *s, const struct csi_item *item, const char *field)
{
    json_t *request = json_pack("{s:s, s:s, s:I}", "op", "branch.set", "name", item->id.name, field,
                                (json_int_t)item->capacity_bytes);

    if (item->state != CSI_STATIC)
        pfs_json_set_uint(request, "keep_bytes", history_bytes(item));
    if (item->state == CSI_CREATING) {
        pfs_json_set_uint(request, "keep_ns",
                          item->class.retention_ns ? item->class.retention_ns
                                                   : PFS_RETENTION_NS_DEFAULT);
        if (strcmp(field, "quota_bytes") == 0)
            pfs_json_set_bool(request, "quota_trims", true);
    }
    return csi_ask(s, item->id.volume, request, NULL);
}

/* A new claim gets a capacity, if its pageserver knows them. A copy of a branch without one gets a
 * quota, which counts only what it writes: its files may be much larger than its size. */
static int set_first_limits(struct csi_session *s, const struct csi_item *item)
{
    json_t *ref;
    const int err = csi_ref_describe(s, &item->id, &ref);
    const char *field = !*item->source.text && json_object_get(ref, "capacity_bytes")
                            ? "capacity_bytes"
                            : csi_ref_size_field(ref);

    json_decref(ref);
    return err ? err : set_limits(s, item, field);
}

/* Raise the limit to the item's capacity, unless somebody has raised or removed it by hand. Another
 * call may do the same with a higher one, which it has first put into the record. So whoever sets a
 * limit then reads the record again, and the last to set one sets the highest. */
static int raise_limit(struct csi_session *s, struct csi_item *item)
{
    for (;;) {
        struct csi_item now;
        uint64_t limit;
        json_t *ref;
        int err = csi_ref_describe(s, &item->id, &ref);
        const char *field = csi_ref_size_field(ref);

        limit = pfs_json_uint(ref, field);
        json_decref(ref);
        if (err || limit == 0 || limit >= item->capacity_bytes)
            return err;
        if ((err = set_limits(s, item, field)) || (err = csi_item_load_id(s, &item->id, &now)))
            return err;
        limit = now.capacity_bytes;
        csi_item_release(&now);
        if (limit <= item->capacity_bytes)
            return 0;
        item->capacity_bytes = limit;
    }
}

static int expand(struct csi_session *s, struct csi_item *item, uint64_t required_bytes,
                  uint64_t limit_bytes)
{
    int err = 0;

    if (limit_bytes && item->capacity_bytes > limit_bytes)
        return pfs_fail(PFS_ERANGE, "%s has %" PRIu64 " bytes, and can't shrink to %" PRIu64,
                        item->id.text, item->capacity_bytes, limit_bytes);
    if (item->capacity_bytes == 0) { /* it has no limit, and gets none */
        item->capacity_bytes = required_bytes;
        return 0;
    }
    if (required_bytes > item->capacity_bytes) {
        item->capacity_bytes = required_bytes;
        if (item->state == CSI_READY)
            err = csi_item_store(s, item, CSI_READY);
    }
    return err ? err : raise_limit(s, item);
}

int csi_claim_expand(struct csi_session *s, const char *id, uint64_t required_bytes,
                     uint64_t limit_bytes, uint64_t *capacity_bytes)
{
    for (unsigned tries = 0; tries < CSI_TRIES; tries++) {
        struct csi_item item;
        int err = csi_item_find(s, id, &item);

        if (!err && item.id.is_snapshot)
            err = pfs_fail(PFS_EINVAL, "%s is a snapshot, which can't grow", id);
        if (!err)
            err = expand(s, &item, required_bytes, limit_bytes);
        *capacity_bytes = item.capacity_bytes;
        csi_item_release(&item);
        if (err != PFS_ECHANGED)
            return err;
    }
    return csi_item_contended(id);
}

/* --- the intent ------------------------------------------------------------------------------- */

/* "-5min" becomes a time, so that a call that is repeated later means the same state. */
static int plan_point(const struct csi_item_spec *spec, struct csi_item *item)
{
    uint64_t ago_ns;
    int err;

    strcpy(item->point, spec->class.point);
    /* Backup tools restore a claim with the annotation from its own creation. */
    if (spec->choose_point && !item->source.is_snapshot &&
        (err = spec->choose_point(spec->ctx, item->point)))
        return err;
    if (*item->point && (!*item->source.text || item->source.is_snapshot))
        return pfs_fail(PFS_EINVAL, "the point '%s' needs a claim as the source, %s", item->point,
                        *item->source.text ? "since a snapshot has only one state"
                                           : "whose history contains it");
    if (*item->point != '-')
        return 0;
    if ((err = pfs_duration_parse(item->point + 1, 0, &ago_ns)))
        return pfs_context(err, "the point '%s'", item->point);
    strcpy(item->point, pfs_time_print(item->created_ns - pfs_min64(ago_ns, item->created_ns)).s);
    return 0;
}

/* Decide all about a new item. */
static int plan(struct csi_session *s, const struct csi_item_spec *spec, const struct csi_key *key,
                struct csi_item *item)
{
    struct csi_item source = {0};
    const int err = spec->source ? csi_item_find(s, spec->source, &source) : 0;

    if (err)
        return pfs_context(err, "the source");
    *item = (struct csi_item){
        .source = source.id,
        .capacity_bytes = pfs_max64(spec->required_bytes, source.capacity_bytes),
        .created_ns = pfs_wall_ns(),
        .class = spec->class,
        .note = json_deep_copy(spec->note),
    };
    csi_item_release(&source);
    strcpy(item->name, spec->name);
    csi_id_make(key, spec->source ? item->source.volume : NULL, spec->is_snapshot, &item->id);
    if (item->capacity_bytes == 0)
        item->capacity_bytes = spec->limit_bytes;
    if (spec->limit_bytes && item->capacity_bytes > spec->limit_bytes)
        return pfs_fail(PFS_ERANGE, "it needs %" PRIu64 " bytes, but the limit is %" PRIu64,
                        item->capacity_bytes, spec->limit_bytes);
    return plan_point(spec, item);
}

static int check_fit(const struct csi_item_spec *spec, const struct csi_item *item)
{
    const uint64_t bytes = item->capacity_bytes ? item->capacity_bytes : UINT64_MAX;
    const char *other = NULL;

    if (strcmp(item->name, spec->name) != 0 || !item->note != !spec->note)
        other = "another use";
    else if (strcmp(item->source.text, spec->source ? spec->source : "") != 0)
        other = "another source";
    else if (bytes < spec->required_bytes || (spec->limit_bytes && bytes > spec->limit_bytes))
        other = "another size";
    else if (!csi_class_equal(&item->class, &spec->class))
        other = "other parameters";
    return other ? pfs_fail(PFS_EEXIST, "%s exists already as %s, with %s", spec->name,
                            item->id.text, other)
                 : 0;
}

/* --- making it -------------------------------------------------------------------------------- */

static int make_volume(struct csi_session *s, const struct csi_item *item)
{
    json_t *request = json_pack("{s:s, s:s}", "op", "volume.create", "name", item->id.volume);
    int err;

    if (item->class.page_size)
        pfs_json_set_uint(request, "page_size", item->class.page_size);
    err = csi_ask(s, NULL, request, NULL);
    if (err || !item->class.retention_ns)
        return err;
    /* This says how long it can be brought back after its deletion. */
    return csi_ask(
        s, item->id.volume,
        json_pack("{s:s, s:I}", "op", "keep", "keep_ns", (json_int_t)item->class.retention_ns),
        NULL);
}

static int make_ref(struct csi_session *s, struct csi_item *item)
{
    const bool is_snapshot = item->id.is_snapshot;
    const struct pfs_path from =
        pfs_path("%s%s%s", item->source.name, *item->point ? "@" : "", item->point);
    json_t *reply;
    int err = csi_ask(s, item->id.volume,
                      json_pack("{s:s, s:s, s:s}", "op",
                                is_snapshot ? "snapshot.create" : "branch.create", "name",
                                item->id.name, is_snapshot ? "of" : "from", from.s),
                      &reply);

    if (err == PFS_EEXIST || err == PFS_ERANGE) { /* an earlier call may have made it in time */
        const struct pfs_path why = pfs_path("%s", pfs_err_message());
        const int found = csi_ref_describe(s, &item->id, &reply);

        err = found == PFS_ENOENT ? pfs_fail(err, "%s", why.s) : found;
    }
    if (err == PFS_ENOENT) /* the volume's message would name other claims */
        err = pfs_fail(err, "the source %s is gone", item->source.text);
    if (pfs_json_bool(reply, "approximate"))
        pfs_log_warn("csi", "%s: " PFS_APPROXIMATE, item->id.text);
    if (!err && is_snapshot)
        item->created_ns = pfs_json_uint(reply, "created_ns");
    json_decref(reply);
    return err;
}

/* Whoever deletes the source first changes its record, and then looks for others in its volume. So
 * if the source is still there after the new branch was made, the volume will stay. */
static int check_source(struct csi_session *s, const struct csi_item *item)
{
    struct csi_item source;
    const int err = csi_item_find(s, item->source.text, &source);

    csi_item_release(&source);
    return err ? pfs_context(err, "the source") : 0;
}

static int make(struct csi_session *s, struct csi_item *item)
{
    int err;

    if ((err = PFS_FAILPOINT("csi-intended")) ||
        (err = *item->source.text ? make_ref(s, item) : make_volume(s, item)) ||
        (err = PFS_FAILPOINT("csi-made")) ||
        (!item->id.is_snapshot && (err = set_first_limits(s, item))) ||
        (*item->source.text && (err = check_source(s, item))))
        return err;
    return PFS_FAILPOINT("csi-complete");
}

/* After these errors, CSI's callers don't ask again and never delete the item. */
static bool is_final(int err)
{
    return err == PFS_ENOENT || err == PFS_ERANGE || err == PFS_EINVAL || err == PFS_ENOSPC ||
           err == PFS_EDQUOT || err == PFS_EACCES || err == PFS_ENAMETOOLONG;
}

/* Any other error must make them ask again, since the record stays. */
static int unfinished(int err)
{
    return !err || err == PFS_ECANCELED || err == PFS_ECHANGED ? err : PFS_EAGAIN;
}

/* Take an item from "creating" to "ready", or else away. */
static int complete(struct csi_session *s, struct csi_item *item)
{
    const int err = make(s, item);
    const struct pfs_path why = pfs_path("%s", err ? pfs_err_message() : "");
    int undo_err;

    if (!is_final(err))
        return unfinished(err ? err : csi_item_store(s, item, CSI_READY));
    if ((undo_err = csi_item_store(s, item, CSI_DELETING)) ||
        (undo_err = csi_item_finish_deletion(s, item)))
        return pfs_context(unfinished(undo_err), "%s; cleaning up", why.s);
    return pfs_fail(err, "%s", why.s);
}

/* --- the whole call --------------------------------------------------------------------------- */

/* Another call has completed the item while this one was at it. What this one has done since must
 * not outlast a deletion or undo an expansion. */
static int catch_up(struct csi_session *s, const struct csi_id *id, struct csi_item *out)
{
    int err = csi_item_load_id(s, id, out);

    if (err || out->state == CSI_READY)
        return unfinished(err || id->is_snapshot ? err : raise_limit(s, out));
    if (out->state != CSI_CREATING && (err = csi_retire(s, id)))
        return unfinished(err);
    return pfs_fail(PFS_ECHANGED, "%s was deleted while it was being created", id->text);
}

/* Find the item's record, or write one. Errors: PFS_ECHANGED try again. */
static int intend(struct csi_session *s, const struct csi_item_spec *spec, struct csi_item *item)
{
    const struct csi_key key = csi_key_of_name(spec->name);
    int err = csi_item_load(s, spec->is_snapshot, &key, item);

    if (!err && item->state == CSI_DELETING) {
        err = unfinished(csi_item_finish_deletion(s, item));
        return err ? err : PFS_ECHANGED;
    }
    if (err || item->version)
        return err ? err : check_fit(spec, item);
    err = plan(s, spec, &key, item);
    return err ? err : csi_item_store(s, item, CSI_CREATING);
}

int csi_item_create(struct csi_session *s, const struct csi_item_spec *spec, struct csi_item *out)
{
    int err = PFS_ECHANGED;

    *out = (struct csi_item){0};
    if (!*spec->name || strlen(spec->name) > CSI_NAME_MAX)
        return pfs_fail(PFS_EINVAL, "a name must have 1 to %d bytes", CSI_NAME_MAX);
    for (unsigned tries = 0; err == PFS_ECHANGED; tries++) {
        csi_item_release(out);
        if (tries == CSI_TRIES)
            return csi_item_contended(spec->name);
        err = intend(s, spec, out);
    }
    if (!err && out->state == CSI_CREATING && (err = complete(s, out)) == PFS_ECHANGED) {
        const struct csi_id id = out->id;

        csi_item_release(out);
        err = catch_up(s, &id, out);
    }
    if (err)
        csi_item_release(out);
    return err;
}
