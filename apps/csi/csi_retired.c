#include "apps/csi/csi_retired.h"

#include <string.h>

#include "apps/csi/csi_claim.h"
#include "base/cancel.h"
#include "base/clock.h"
#include "base/failpoint.h"
#include "base/log.h"
#include "base/path.h"

#define LEAVE_POLLS    7
#define FIRST_PAUSE_NS (PFS_NS_PER_S / 50) /* it doubles, to 2.5 s in all */

bool csi_writer_may_leave(unsigned *polls)
{
    return *polls < LEAVE_POLLS && pfs_cancel_sleep(FIRST_PAUSE_NS << (*polls)++) == 0;
}

/* The volume is the record's group. No snapshot has the name of a branch. */
static struct pfs_path key_of(const struct csi_id *id)
{
    return pfs_path("%s/%s", id->volume, id->name);
}

/* Give a record this value whatever it has, or remove it. Sets its new *version. */
static int overwrite(struct csi_session *s, const char *kind, const char *key, const json_t *value,
                     uint64_t *version)
{
    int err;

    do {
        json_t *old;

        err = csi_record_get(s, kind, key, &old, version);
        if (!err && (value || old))
            err = csi_record_put(s, kind, key, value, version);
        json_decref(old);
    } while (err == PFS_ECHANGED && !(err = pfs_canceled()));
    return err;
}

/* *version is that of its record, or 0 if it isn't retired. */
static int find_retired(struct csi_session *s, const struct csi_id *id, uint64_t *version)
{
    json_t *value;
    const int err = csi_record_get(s, CSI_RETIRED, key_of(id).s, &value, version);

    json_decref(value);
    return err;
}

int csi_is_retired(struct csi_session *s, const struct csi_id *id, bool *out)
{
    uint64_t version;
    const int err = find_retired(s, id, &version);

    *out = version != 0;
    return err;
}

/* --- removing one: PFS_EBUSY means that it stays, PFS_ENOENT that it was gone ----------------- */

/* branch.list has branches and snapshots of one moment, but opens every branch. So it only confirms
 * what the names say. A pageserver that was replaced may not know it yet, nor the newest clones. */
static int check_alone(struct csi_session *s, const struct csi_id *id, json_t *request)
{
    const json_t *branch;
    json_t *reply;
    size_t i;
    int err = csi_ask(s, id->volume, request, &reply);

    json_array_foreach(json_object_get(reply, "branches"), i, branch) {
        const char *name = pfs_json_string(branch, "name");

        if (*name && strcmp(name, id->name) != 0)
            err = pfs_fail(PFS_EBUSY, "its volume has the branch '%s'", name);
        else if (json_array_size(json_object_get(branch, "snapshots")) > 0)
            err = pfs_fail(PFS_EBUSY, "it has snapshots");
        else if (pfs_json_bool(branch, "protect"))
            err = pfs_fail(PFS_EBUSY, "it is protected");
    }
    json_decref(reply);
    return err;
}

static int ask_about_volume(struct csi_session *s, const char *op, const char *volume)
{
    return csi_ask(s, NULL, json_pack("{s:s, s:s}", "op", op, "name", volume), NULL);
}

/* Only the registry is believed if it says that a volume isn't live. */
static int confirm_missing(struct csi_session *s, const char *volume)
{
    const struct pfs_path why = pfs_path("%s", pfs_err_message());
    const int err = ask_about_volume(s, "volume.resolve", volume);

    return err ? err : pfs_fail(PFS_EIO, "%s", why.s);
}

/* The creation or deletion of a volume that isn't live may be half done: this completes both. */
static int remove_volume(struct csi_session *s, const struct csi_id *id)
{
    unsigned polls = 0;
    int err = check_alone(s, id, json_pack("{s:s}", "op", "branch.names"));

    if (!err)
        err = check_alone(s, id, json_pack("{s:s, s:b}", "op", "branch.list", "confirmed", true));
    if (err == PFS_ENOENT)
        err = confirm_missing(s, id->volume);
    if ((err && err != PFS_ENOENT) || (err = PFS_FAILPOINT("csi-volume-unused")))
        return err;
    csi_session_release(s); /* the pageserver is to close the volume */
    while ((err = ask_about_volume(s, "volume.delete", id->volume)) == PFS_EBUSY &&
           csi_writer_may_leave(&polls))
        continue;
    return err == PFS_EACCES ? PFS_EBUSY : err; /* a node's driver leaves it to the controller */
}

/* The branch that a snapshot is of, or the nearest ancestor with a name; "": there is none. */
static const char *parent_of(const json_t *ref)
{
    const json_t *ancestor;
    size_t i;

    json_array_foreach(json_object_get(ref, "lineage"), i, ancestor) {
        if (i > 0 && *pfs_json_string(ancestor, "name"))
            return pfs_json_string(ancestor, "name");
    }
    return pfs_json_string(ref, "branch");
}

/* *freed becomes the branch that it has needed. A deletion takes long even if it is refused, so
 * this asks first. */
static int remove_ref(struct csi_session *s, const struct csi_id *id, struct csi_id *freed)
{
    json_t *ref;
    int err = csi_ref_describe(s, id, &ref);

    if (!err && pfs_json_bool(ref, "needed"))
        err = pfs_fail(PFS_EBUSY, "it has branches or snapshots");
    if (!err && csi_id_parse(pfs_path("%s/%s", id->volume, parent_of(ref)).s, freed))
        err = csi_id_parse(pfs_path("%s/main", id->volume).s, freed);
    json_decref(ref);
    if (err)
        return err;
    return csi_ask(s, id->volume,
                   json_pack("{s:s, s:s}", "op",
                             id->is_snapshot ? "snapshot.delete" : "branch.delete", "name",
                             id->name),
                   NULL);
}

enum outcome { KEPT, REMOVED, WAS_GONE };

/* Remove a retired one and its records, if it can go. If its record no longer has this version, a
 * late call has made the branch again, and now removes it. *freed: as above, but not for main. */
static int remove_retired(struct csi_session *s, const struct csi_id *id, uint64_t version,
                          enum outcome *outcome, struct csi_id *freed)
{
    int err = csi_id_is_main(id) ? remove_volume(s, id) : remove_ref(s, id, freed);

    *outcome = !err ? REMOVED : err == PFS_ENOENT ? WAS_GONE : KEPT;
    if (err == PFS_EBUSY) {
        pfs_log_debug("csi", "%s is deleted, but kept: %s", id->text, pfs_err_message());
        return 0;
    }
    if (*outcome == KEPT || (err = PFS_FAILPOINT("csi-removed")) ||
        (err = overwrite(s, CSI_HOLDERS, id->text, NULL, &(uint64_t){0})))
        return err;
    err = csi_record_put(s, CSI_RETIRED, key_of(id).s, NULL, &version);
    return err == PFS_ECHANGED ? 0 : err;
}

/* --- removing all that can go ----------------------------------------------------------------- */

struct pass {
    struct csi_session *s;
    bool has_removed;
};

static int collect_one(void *ctx, const char *key, const json_t *value, uint64_t version)
{
    struct pass *pass = ctx;
    struct csi_id id, freed;
    enum outcome outcome;
    int err;

    if (csi_id_parse(pfs_json_string(value, "id"), &id))
        return pfs_context(PFS_ECORRUPT, "the record %s of " CSI_RETIRED, key);
    err = remove_retired(pass->s, &id, version, &outcome, &freed);
    pass->has_removed |= outcome != KEPT;
    return err;
}

/* Each removal may free others, also some that were retired meanwhile. */
static int collect(struct csi_session *s, const char *volume)
{
    struct pass pass = {s, true};
    int err = 0;

    while (!err && pass.has_removed) {
        pass.has_removed = false;
        err = csi_record_each(s, CSI_RETIRED, volume, NULL, collect_one, &pass);
    }
    return err;
}

/* Remove one that was just retired, and then each retired ancestor that this has freed. A call
 * removes a child before it reads the parent's record, and retires a parent before it looks for
 * children, so of two such calls at least one removes the parent.
 *
 * What is gone already no longer tells its parent, and whoever removed it may have crashed. Only
 * then are all retired ones of the volume tried. */
static int collect_line(struct csi_session *s, struct csi_id id, uint64_t version)
{
    int err = 0;

    while (!err && version) {
        struct csi_id freed = {0};
        enum outcome outcome;

        if ((err = remove_retired(s, &id, version, &outcome, &freed)) || outcome == KEPT ||
            csi_id_is_main(&id))
            break;
        if (outcome == WAS_GONE)
            return collect(s, id.volume);
        id = freed;
        err = find_retired(s, &id, &version);
    }
    return err;
}

/* A record that is there gets a new version, so that nobody removes it for what they saw before. */
int csi_retire(struct csi_session *s, const struct csi_id *id)
{
    json_t *value = json_pack("{s:s}", "id", id->text);
    uint64_t version = 0;
    int err = value ? overwrite(s, CSI_RETIRED, key_of(id).s, value, &version)
                    : pfs_fail(PFS_ENOMEM, "out of memory");

    json_decref(value);
    if (err || (err = PFS_FAILPOINT("csi-retired")))
        return err;
    return collect_line(s, *id, version);
}

struct sweep {
    struct csi_session *s;
    char volume[CSI_VOLUME_MAX + 1]; /* the last one; the records of a volume follow each other */
};

static int collect_its_volume(void *ctx, const char *key, const json_t *value, uint64_t version)
{
    struct sweep *sweep = ctx;
    struct csi_id id;

    (void)value;
    (void)version;
    if (csi_id_parse(key, &id) || strcmp(id.volume, sweep->volume) == 0)
        return 0;
    strcpy(sweep->volume, id.volume);
    if (collect(sweep->s, id.volume) && !pfs_canceled())
        pfs_log_warn("csi", "removing what was deleted in %s: %s", id.volume, pfs_err_message());
    return pfs_canceled();
}

int csi_collect_all(struct csi_session *s)
{
    return csi_record_each(s, CSI_RETIRED, NULL, NULL, collect_its_volume, &(struct sweep){.s = s});
}
