/* Deletes claims and snapshots. */
#include "apps/csi/csi_claim_impl.h"

#include <string.h>

#include "apps/csi/csi_retired.h"
#include "base/cancel.h"
#include "base/failpoint.h"
#include "base/log.h"

static int check_unwritten(struct csi_session *s, const struct csi_id *id)
{
    json_t *status;
    int err = csi_ask(s, id->volume, json_pack("{s:s}", "op", "cluster.status"), &status);
    const char *writer =
        pfs_json_string(pfs_json_named(json_object_get(status, "branches"), id->name), "writer");

    if (*writer)
        err = pfs_fail(PFS_EBUSY, "%s is in use: it is mounted writable at %s", id->text, writer);
    json_decref(status);
    return err;
}

/* What somebody has already removed by hand can be deleted, too. */
static int check_deletable(struct csi_session *s, const struct csi_id *id)
{
    const char *hold;
    json_t *ref;
    int err = csi_ref_describe(s, id, &ref);

    hold = json_string_value(json_array_get(json_object_get(ref, "holds"), 0));
    if (hold)
        err = pfs_fail(PFS_EBUSY, "%s has the hold '%s'; `pagefs snapshot release` removes it",
                       id->text, hold);
    if (pfs_json_bool(ref, "protect"))
        err =
            pfs_fail(PFS_EBUSY, "%s is protected; `pagefs branch unprotect` removes the protection",
                     id->text);
    json_decref(ref);
    if (!err && !id->is_snapshot) {
        unsigned polls = 0;

        while ((err = check_unwritten(s, id)) == PFS_EBUSY && csi_writer_may_leave(&polls))
            continue;
    }
    return err == PFS_ENOENT ? 0 : err;
}

int csi_item_finish_deletion(struct csi_session *s, struct csi_item *item)
{
    int err;

    if ((err = PFS_FAILPOINT("csi-deleting")) || (err = csi_retire(s, &item->id)) ||
        (err = PFS_FAILPOINT("csi-collected")))
        return err;
    err = csi_item_store(s, item, CSI_STATIC);
    return err == PFS_ECHANGED ? 0 : err; /* only its removal changes such a record */
}

/* Releases the item, which may be all zero. Errors: PFS_ECHANGED read it again. */
static int delete_item(struct csi_session *s, struct csi_item *item)
{
    int err = item->state == CSI_READY ? check_deletable(s, &item->id) : 0;

    if (!err && (item->state == CSI_READY || item->state == CSI_CREATING))
        err = csi_item_store(s, item, CSI_DELETING);
    if (!err && item->state == CSI_DELETING)
        err = csi_item_finish_deletion(s, item);
    csi_item_release(item);
    return err;
}

int csi_item_delete(struct csi_session *s, const char *text)
{
    struct csi_item item;
    struct csi_id id;
    int err;

    if (csi_id_parse(text, &id))
        return 0;
    for (unsigned tries = 0; tries < CSI_TRIES; tries++) {
        if ((err = csi_item_load_id(s, &id, &item)))
            return err;
        if (item.state == CSI_STATIC)
            pfs_log_info("csi", "%s is gone, or wasn't made by the driver: nothing is deleted",
                         text);
        if ((err = delete_item(s, &item)) != PFS_ECHANGED)
            return err;
    }
    return csi_item_contended(text);
}

int csi_claim_delete_named(struct csi_session *s, const char *name)
{
    const struct csi_key key = csi_key_of_name(name);
    struct csi_item item;
    int err;

    for (unsigned tries = 0; tries < CSI_TRIES; tries++) {
        if ((err = csi_item_load(s, false, &key, &item)))
            return err;
        if (strcmp(item.name, name) != 0)
            csi_item_release(&item);
        if ((err = delete_item(s, &item)) != PFS_ECHANGED)
            return err;
    }
    return csi_item_contended(name);
}

/* --- what is left over ------------------------------------------------------------------------ */

static int finish_if_deleting(void *session, const struct csi_item *item)
{
    struct csi_item own = *item; /* borrows the note */

    if (own.state == CSI_DELETING && csi_item_finish_deletion(session, &own) && !pfs_canceled())
        pfs_log_warn("csi", "deleting %s: %s", own.id.text, pfs_err_message());
    return pfs_canceled();
}

int csi_sweep(struct csi_session *s)
{
    int err;

    if ((err = csi_item_each(s, CSI_CLAIMS, NULL, finish_if_deleting, s)) ||
        (err = csi_item_each(s, CSI_SNAPSHOTS, NULL, finish_if_deleting, s)))
        return err;
    return csi_collect_all(s);
}
