#include "apps/csi/csi_holder.h"

#include <string.h>

#include "apps/csi/csi_mounts.h"
#include "apps/csi/csi_pod.h"
#include "base/cancel.h"
#include "base/checksum.h"
#include "base/log.h"

/* Those on lost nodes are never unpublished. The oldest is forgotten, and then can't be fenced. */
#define FORMER_MAX 8

struct place {
    char s[17];
};

/* The record while it is read, changed and written. */
struct draft {
    const struct csi_holder *me;
    struct place place; /* mine */
    json_t *value;
    json_t *former; /* in `value` */
    uint64_t version;
    bool has_mounted;
    bool changed;
    char gone[640]; /* the holder that this change replaces, for the log; or "" */
};

static _Atomic uint64_t replaced;

uint64_t csi_holders_replaced(void)
{
    return replaced;
}

static struct place place_of(const char *node, const char *target)
{
    struct place place;

    snprintf(place.s, sizeof(place.s), "%08llx%08llx",
             (unsigned long long)pfs_checksum(node, strlen(node)) >> 32,
             (unsigned long long)pfs_checksum(target, strlen(target)) >> 32);
    return place;
}

static bool is_at(const json_t *entry, const struct place *place)
{
    return strcmp(pfs_json_string(entry, "place"), place->s) == 0;
}

static const char *uid_of(const json_t *pod)
{
    return pfs_json_string(pod, "uid");
}

/* --- the record ------------------------------------------------------------------------------- */

static int read_draft(struct draft *d)
{
    int err;

    json_decref(d->value);
    d->value = NULL;
    d->changed = false;
    *d->gone = '\0';
    err = csi_record_get(d->me->session, CSI_HOLDERS, d->me->id, &d->value, &d->version);
    if (err)
        return err;
    if (!d->value)
        d->value = json_object();
    if (!json_is_array(json_object_get(d->value, "former")))
        json_object_set_new(d->value, "former", json_array());
    d->former = json_object_get(d->value, "former");
    return d->former ? 0 : pfs_fail(PFS_ENOMEM, "out of memory");
}

static int write_draft(struct draft *d)
{
    const bool is_empty = !json_object_get(d->value, "holder") && json_array_size(d->former) == 0;

    return csi_record_put(d->me->session, CSI_HOLDERS, d->me->id, is_empty ? NULL : d->value,
                          &d->version);
}

/* Let `change` decide on the current record, again if another process has changed it meanwhile.
 * The caller releases d->value. */
static int update(struct draft *d, int (*change)(struct draft *d))
{
    int err;

    d->place = place_of(d->me->driver->node_id, d->me->target);
    do {
        err = pfs_canceled();
        if (!err)
            err = read_draft(d);
        if (!err)
            err = change(d);
        if (!err && d->changed)
            err = write_draft(d);
    } while (err == PFS_ECHANGED);
    if (!err && *d->gone) {
        pfs_log_info("csi", "%s: %s is gone; if its mount still writes, it is fenced", d->me->id,
                     d->gone);
        replaced++;
    }
    return err;
}

/* --- entering --------------------------------------------------------------------------------- */

static int become_holder(struct draft *d)
{
    json_t *holder =
        json_pack("{s:s, s:o, s:o*}", "place", d->place.s, "node",
                  pfs_json_text(d->me->driver->node_id), "pod", json_deep_copy(d->me->pod));

    d->changed = true;
    return json_object_set_new(d->value, "holder", holder) ? pfs_fail(PFS_ENOMEM, "out of memory")
                                                           : 0;
}

static int refuse_gone(const struct draft *d)
{
    return pfs_fail(PFS_EBUSY, "pod %s/%s is deleted or has ended, so it doesn't get %s",
                    pfs_json_string(d->me->pod, "namespace"), pfs_json_string(d->me->pod, "name"),
                    d->me->id);
}

/* The holder's pod is gone, and mine isn't. */
static int succeed(struct draft *d, const json_t *holder)
{
    const json_t *pod = json_object_get(holder, "pod");

    if (json_array_size(d->former) >= FORMER_MAX)
        json_array_remove(d->former, 0);
    if (json_array_append_new(
            d->former,
            json_pack("{s:s, s:s}", "place", pfs_json_string(holder, "place"), "uid", uid_of(pod))))
        return pfs_fail(PFS_ENOMEM, "out of memory");
    snprintf(d->gone, sizeof(d->gone), "pod %s/%s on node %s", pfs_json_string(pod, "namespace"),
             pfs_json_string(pod, "name"), pfs_json_string(holder, "node"));
    return become_holder(d);
}

/* The safekeepers would give the branch away while a mount is being repaired. */
static int refuse_if_holder(void *draft, const struct csi_mount *mount)
{
    const struct draft *d = draft;
    const struct place place = place_of(d->me->driver->node_id, mount->target);

    if (mount->state == CSI_MOUNT_FENCED || !is_at(json_object_get(d->value, "holder"), &place))
        return 0;
    return pfs_fail(PFS_EBUSY, "%s is published for writing at %s, and can have only one writer",
                    d->me->id, mount->target);
}

static int replace(struct draft *d, const json_t *holder)
{
    const json_t *pod = json_object_get(holder, "pod");
    enum csi_fate theirs, mine = CSI_POD_UNKNOWN;
    int err = csi_pod_fate(d->me->driver, pod, &theirs);

    if (!err && csi_pod_is_over(theirs))
        err = csi_pod_fate(d->me->driver, d->me->pod, &mine);
    if (err)
        return pfs_context(err, "%s is held on node %s", d->me->id,
                           pfs_json_string(holder, "node"));
    if (theirs == CSI_POD_LIVES)
        return pfs_fail(PFS_EBUSY,
                        "%s is written by pod %s/%s on node %s, and can have only one writer. If "
                        "that node is lost: kubectl delete pod --force -n %s %s",
                        d->me->id, pfs_json_string(pod, "namespace"), pfs_json_string(pod, "name"),
                        pfs_json_string(holder, "node"), pfs_json_string(pod, "namespace"),
                        pfs_json_string(pod, "name"));
    if (csi_pod_is_over(mine))
        return refuse_gone(d);
    if (theirs == CSI_POD_GONE && mine == CSI_POD_LIVES)
        return succeed(d, holder);
    if (d->has_mounted)
        return become_holder(d);
    return is_at(holder, &d->place) ? 0 : csi_mount_each(refuse_if_holder, d);
}

static int enter(struct draft *d)
{
    const json_t *holder = json_object_get(d->value, "holder"), *entry;
    size_t i;

    json_array_foreach(d->former, i, entry) {
        if (strcmp(uid_of(entry), uid_of(d->me->pod)) == 0)
            return refuse_gone(d);
    }
    if (!holder)
        return become_holder(d);
    if (is_at(holder, &d->place) &&
        strcmp(uid_of(json_object_get(holder, "pod")), uid_of(d->me->pod)) == 0)
        return 0;
    return replace(d, holder);
}

static struct pfs_path options_of(const struct draft *d)
{
    struct pfs_path options = {""};
    const json_t *entry;
    size_t i;

    if (d->me->pod)
        options = pfs_path(",writer=%s", uid_of(d->me->pod));
    json_array_foreach(d->former, i, entry) {
        options = pfs_path("%s%s%s", options.s,
                           i ? "+" : ",takeover_from=", pfs_escaped(uid_of(entry), ',').s);
    }
    return options;
}

int csi_holder_enter(const struct csi_holder *me, struct pfs_path *options, bool *is_new)
{
    struct draft d = {.me = me};
    const int err = update(&d, enter);

    if (!err)
        *options = options_of(&d);
    *is_new = !err && d.changed;
    json_decref(d.value);
    return err;
}

int csi_holder_confirm(const struct csi_holder *me)
{
    struct draft d = {.me = me, .has_mounted = true};
    const int err = update(&d, enter);

    json_decref(d.value);
    return err;
}

/* --- leaving ---------------------------------------------------------------------------------- */

static int leave(struct draft *d)
{
    if (is_at(json_object_get(d->value, "holder"), &d->place))
        d->changed = json_object_del(d->value, "holder") == 0;
    for (size_t i = json_array_size(d->former); i-- > 0;)
        if (is_at(json_array_get(d->former, i), &d->place))
            d->changed |= json_array_remove(d->former, i) == 0;
    return 0;
}

int csi_holder_leave(const struct csi_holder *me)
{
    struct draft d = {.me = me};
    const int err = update(&d, leave);

    json_decref(d.value);
    return err;
}
