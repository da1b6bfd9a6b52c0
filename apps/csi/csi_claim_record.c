/* Reads and writes the records of items (claims and snapshots), and looks items up. A record has
 * the fields of struct csi_item:
 *
 *     id, name, state          "creating", "ready" or "deleting"
 *     source, point            an id, and what follows the '@'; "" if there is none
 *     capacity_bytes, created_ns
 *     class                    retention_ns, history_percent, page_size, point
 *     note                     only of an inline volume */
#include "apps/csi/csi_claim_impl.h"

#include <stdio.h>
#include <string.h>

#include "apps/csi/csi_retired.h"
#include "base/path.h"

static const char *const states[] = {
    [CSI_CREATING] = "creating", [CSI_READY] = "ready", [CSI_DELETING] = "deleting"};

void csi_item_release(struct csi_item *item)
{
    json_decref(item->note);
    *item = (struct csi_item){0};
}

/* --- the format ------------------------------------------------------------------------------- */

static bool copy_text(const json_t *object, const char *field, char *out, size_t size)
{
    return (size_t)snprintf(out, size, "%s", pfs_json_string(object, field)) < size;
}

int csi_item_parse(const json_t *value, uint64_t version, struct csi_item *out)
{
    const json_t *class = json_object_get(value, "class");
    const char *source = pfs_json_string(value, "source");

    *out = (struct csi_item){.capacity_bytes = pfs_json_uint(value, "capacity_bytes"),
                             .created_ns = pfs_json_uint(value, "created_ns"),
                             .class = {.retention_ns = pfs_json_uint(class, "retention_ns"),
                                       .history_percent = pfs_json_uint(class, "history_percent"),
                                       .page_size = pfs_json_uint(class, "page_size")},
                             .version = version};
    for (enum csi_state state = CSI_CREATING; state <= CSI_DELETING; state++)
        if (strcmp(pfs_json_string(value, "state"), states[state]) == 0)
            out->state = state;
    if (out->state == CSI_STATIC || csi_id_parse(pfs_json_string(value, "id"), &out->id) ||
        (*source && csi_id_parse(source, &out->source)) ||
        !copy_text(value, "name", out->name, sizeof(out->name)) ||
        !copy_text(value, "point", out->point, sizeof(out->point)) ||
        !copy_text(class, "point", out->class.point, sizeof(out->class.point))) {
        *out = (struct csi_item){0};
        return pfs_fail(PFS_ECORRUPT,
                        "the record of '%.200s' is damaged, or was written by a newer pagefs-csi",
                        pfs_json_string(value, "name"));
    }
    out->note = json_incref(json_object_get(value, "note"));
    return 0;
}

json_t *csi_item_json(const struct csi_item *item, enum csi_state state)
{
    const struct csi_class *class = &item->class;

    return json_pack("{s:s, s:s, s:s, s:s, s:s, s:I, s:I, s:{s:I, s:I, s:I, s:s}, s:O*}", "id",
                     item->id.text, "name", item->name, "state", states[state], "source",
                     item->source.text, "point", item->point, "capacity_bytes",
                     (json_int_t)item->capacity_bytes, "created_ns", (json_int_t)item->created_ns,
                     "class", "retention_ns", (json_int_t) class->retention_ns, "history_percent",
                     (json_int_t) class->history_percent, "page_size",
                     (json_int_t) class->page_size, "point", class->point, "note", item->note);
}

/* --- reading and writing ---------------------------------------------------------------------- */

static const char *kind_of(bool is_snapshot)
{
    return is_snapshot ? CSI_SNAPSHOTS : CSI_CLAIMS;
}

int csi_item_load(struct csi_session *s, bool is_snapshot, const struct csi_key *key,
                  struct csi_item *out)
{
    uint64_t version;
    json_t *value;
    int err = csi_record_get(s, kind_of(is_snapshot), key->s, &value, &version);

    *out = (struct csi_item){0};
    if (!err && value)
        err = csi_item_parse(value, version, out);
    json_decref(value);
    return err;
}

int csi_item_load_id(struct csi_session *s, const struct csi_id *id, struct csi_item *out)
{
    struct csi_key key;
    int err = 0;

    *out = (struct csi_item){0};
    if (csi_key_of_id(id, &key))
        err = csi_item_load(s, id->is_snapshot, &key, out);
    if (strcmp(out->id.text, id->text) != 0)
        csi_item_release(out);
    return err;
}

int csi_claim_find_named(struct csi_session *s, const char *name, struct csi_item *out)
{
    const struct csi_key key = csi_key_of_name(name);
    const int err = csi_item_load(s, false, &key, out);

    if (err || (out->state == CSI_READY && strcmp(out->name, name) == 0))
        return err;
    csi_item_release(out);
    return pfs_fail(PFS_ENOENT, "there is no claim %s", name);
}

int csi_item_store(struct csi_session *s, struct csi_item *item, enum csi_state state)
{
    const struct csi_key key = csi_key_of_name(item->name);
    json_t *value = state == CSI_STATIC ? NULL : csi_item_json(item, state);
    int err;

    if (!value && state != CSI_STATIC)
        return pfs_fail(PFS_EINVAL, "a name or point is not UTF-8, or memory ran out");
    err = csi_record_put(s, kind_of(item->id.is_snapshot), key.s, value, &item->version);
    if (!err)
        item->state = state;
    json_decref(value);
    return err;
}

int csi_item_contended(const char *name)
{
    return pfs_fail(PFS_ECHANGED, "other processes keep changing %s; try again", name);
}

struct walk {
    csi_item_fn *visit;
    void *ctx;
};

static int visit_record(void *ctx, const char *key, const json_t *value, uint64_t version)
{
    const struct walk *walk = ctx;
    struct csi_item item;
    int err = csi_item_parse(value, version, &item);

    (void)key;
    if (!err)
        err = walk->visit(walk->ctx, &item);
    csi_item_release(&item);
    return err;
}

int csi_item_each(struct csi_session *s, const char *kind, const char *after, csi_item_fn *visit,
                  void *ctx)
{
    return csi_record_each(s, kind, NULL, after, visit_record, &(struct walk){visit, ctx});
}

/* --- finding ---------------------------------------------------------------------------------- */

int csi_ref_describe(struct csi_session *s, const struct csi_id *id, json_t **out)
{
    json_t *reply;
    const int err =
        csi_ask(s, id->volume,
                id->is_snapshot ? json_pack("{s:s}", "op", "snapshot.list")
                                : json_pack("{s:s, s:s}", "op", "branch.lineage", "name", id->name),
                &reply);
    const json_t *found = pfs_json_named(json_object_get(reply, "snapshots"), id->name);

    if (json_array_size(json_object_get(reply, "lineage")) > 0)
        found = reply;
    *out = json_incref((json_t *)(uintptr_t)found);
    json_decref(reply);
    if (!err && !*out)
        return pfs_fail(PFS_ENOENT, "the volume %s has no %s '%s'", id->volume,
                        id->is_snapshot ? "snapshot" : "branch", id->name);
    return err;
}

/* An item is retired before its record goes, and stays so until its branch is gone. Looking at them
 * in this order never takes a deleted item for a static one. */
int csi_item_find(struct csi_session *s, const char *text, struct csi_item *out)
{
    bool is_retired = false;
    struct csi_id id;
    json_t *ref;
    int err;

    *out = (struct csi_item){0};
    if ((err = csi_id_parse(text, &id)) || (err = csi_item_load_id(s, &id, out)) ||
        out->state == CSI_READY)
        return err;
    if (out->state == CSI_STATIC && (err = csi_is_retired(s, &id, &is_retired)))
        return err;
    if (out->state != CSI_STATIC || is_retired) {
        err = pfs_fail(PFS_ENOENT, "%s %s", text,
                       out->state == CSI_CREATING ? "is still being created" : "was deleted");
        csi_item_release(out);
        return err;
    }
    if ((err = csi_ref_describe(s, &id, &ref)))
        return err;
    *out = (struct csi_item){.id = id,
                             .capacity_bytes = pfs_json_uint(ref, csi_ref_size_field(ref)),
                             .created_ns = pfs_json_uint(ref, "created_ns")};
    if (id.is_snapshot) /* a branch that has snapshots has a name */
        (void)!csi_id_parse(pfs_path("%s/%s", id.volume, pfs_json_string(ref, "branch")).s,
                            &out->source);
    json_decref(ref);
    return 0;
}
