/* Handles NodePublishVolume and NodeUnpublishVolume, in these steps:
 *
 *     publish     find or create the branch, enter the holder's record, mount, confirm the
 *                 holder, apply fsGroup
 *     unpublish   unmount, then leave the holder's record or delete the inline branch
 *
 * The holder is the publication that may write to the branch (csi_holder.h). Each step is
 * idempotent, and a repeated call runs all steps again. After an error, the kubelet unpublishes
 * only if the error's code says that the call may have taken effect. So after any other error, a
 * publish rolls back its own steps, but not the steps of a call from before a reboot. */
#include <string.h>

#include "apps/csi/csi_holder.h"
#include "apps/csi/csi_inline.h"
#include "apps/csi/csi_mounts.h"
#include "apps/csi/csi_node.h"
#include "apps/csi/csi_pod.h"
#include "apps/csi/csi_publication.h"
#include "apps/csi/csi_target.h"
#include "base/cancel.h"
#include "base/clock.h"
#include "base/log.h"

/* For all mounts. The last two keep a pod from planting anything for users of the node. */
#define OPTIONS "isolate,refuse_unseen,allow_other,nosuid,nodev"

#define FORGET_NS (20 * PFS_NS_PER_S)

static int guard(struct pfs_grpc_call *call, const char *id, const char *target)
{
    const int err = pfs_grpc_guard(call, "volume %s", id);

    return err ? err : pfs_grpc_guard(call, "target %s", target);
}

/* Remove what the pageservers have of a publication whose mount has ended. */
static int forget(const struct csi_holder *me)
{
    struct csi_id id;

    if (csi_id_parse(me->id, &id) != 0)
        return csi_inline_delete(me->session, me->id);
    return id.is_snapshot ? 0 : csi_holder_leave(me);
}

/* --- publishing ------------------------------------------------------------------------------- */

struct publishing {
    struct csi_publication asked;
    struct csi_holder me;
    json_t *note;
    bool is_repeated; /* the target had this mount before the call */
    bool is_new;      /* the call has entered the holder, or made the inline branch */
};

/* Errors: PFS_EEXIST the target has something else; PFS_EFENCED. */
static int check_target(struct publishing *p)
{
    struct csi_mount found = {0};
    int err = csi_mount_find(p->asked.target, false, &found);

    p->is_repeated = !err;
    if (err == PFS_ENOENT)
        err = 0;
    else if (!err && strcmp(pfs_json_string(found.note, "id"), p->asked.id) != 0)
        err = pfs_fail(PFS_EEXIST, "%s is published at %s", pfs_json_string(found.note, "id"),
                       p->asked.target);
    else if (!err && !json_equal(found.note, p->note))
        err = pfs_fail(PFS_EEXIST, "it is published at %s with another access mode or options",
                       p->asked.target);
    else if (!err && found.state == CSI_MOUNT_FENCED)
        err = pfs_fail(PFS_EFENCED,
                       "another writer has taken the branch from the mount at %s, so "
                       "delete this pod",
                       p->asked.target);
    csi_mount_release(&found);
    return err;
}

static int start_mount(const struct publishing *p, const struct csi_id *id, const char *names)
{
    const struct pfs_path url = pfs_path("%s/%s", p->me.driver->volumes, id->volume);
    const struct pfs_path options =
        pfs_path("%s,%s=%s%s," OPTIONS "%s", p->asked.readonly ? "ro" : "rw",
                 id->is_snapshot ? "snapshot" : "branch", pfs_escaped(id->name, ',').s,
                 p->asked.flags.s, names);

    if (pfs_path_check(options.s))
        return pfs_fail(PFS_EINVAL, "there are too many mount options");
    return csi_mount_start(&(struct csi_mount){
        .target = p->asked.target, .url = url.s, .options = options.s, .note = p->note});
}

static int mount_item(struct publishing *p, const struct csi_id *id)
{
    const bool holds = !p->asked.readonly && !p->asked.is_inline;
    struct pfs_path names = {""};
    int err = holds ? csi_holder_enter(&p->me, &names, &p->is_new) : 0;

    if (!err && (err = start_mount(p, id, names.s)) == PFS_EBUSY)
        return pfs_context(err,
                           "%s will be published once its writer has stopped; the driver takes "
                           "over only from a deleted pod",
                           id->text);
    if (!err && holds)
        err = csi_holder_confirm(&p->me);
    if (!err && !p->asked.readonly && p->asked.group != CSI_NO_GROUP)
        err = csi_target_set_group(p->asked.target, p->asked.group);
    return err;
}

static bool may_have_happened(int err)
{
    const enum pfs_grpc_code code = pfs_grpc_code_of(err);

    return code == PFS_GRPC_UNAVAILABLE || code == PFS_GRPC_ABORTED || code == PFS_GRPC_CANCELLED ||
           code == PFS_GRPC_DEADLINE_EXCEEDED;
}

/* Returns err or, if something is left, an error after which the kubelet unpublishes. */
static int take_back(const struct publishing *p, int err)
{
    const struct pfs_path why = pfs_path("%.4000s", pfs_err_message());
    struct csi_mount found = {0};
    int left = csi_mount_find(p->asked.target, false, &found);

    csi_mount_release(&found);
    left = left == PFS_ENOENT ? 0 : csi_mount_end(p->asked.target);
    if (!left && p->is_new)
        left = forget(&p->me);
    return pfs_fail(left ? PFS_EIO : err, "%s", why.s);
}

static int publish(struct publishing *p, const Csi__V1__NodePublishVolumeRequest *request)
{
    struct csi_item item = {0};
    int err = check_target(p);

    if (err)
        return err;
    if (p->asked.is_inline)
        err = csi_inline_create(p->me.driver, p->me.session, request, p->me.pod, &item, &p->is_new);
    else
        err = csi_item_find(p->me.session, p->asked.id, &item);
    if (err)
        return err;
    err = mount_item(p, &item.id);
    csi_item_release(&item);
    return !err || p->is_repeated || may_have_happened(err) ? err : take_back(p, err);
}

int csi_node_publish(void *ctx, struct pfs_grpc_call *call, const void *request)
{
    const struct csi_driver *driver = ctx;
    struct csi_session session = {.volumes = driver->volumes};
    struct publishing p = {0};
    json_t *pod;
    int err;

    if ((err = csi_publication_read(request, &p.asked)) ||
        (err = guard(call, p.asked.id, p.asked.target)) ||
        (err = csi_pod_of(driver, request, &pod)))
        return err;
    p.me = (struct csi_holder){driver, &session, p.asked.id, p.asked.target, pod};
    p.note = json_pack("{s:s, s:b, s:o}", "id", p.asked.id, "readonly", p.asked.readonly, "flags",
                       pfs_json_text(p.asked.flags.s));
    err = p.note ? publish(&p, request) : pfs_fail(PFS_ENOMEM, "out of memory");
    json_decref(p.note);
    json_decref(pod);
    csi_session_release(&session);
    return err;
}

/* --- unpublishing ----------------------------------------------------------------------------- */

/* A pod's end doesn't wait for pageservers where others can do the rest: the next publication finds
 * a holder gone, and the controller an inline volume's pod. */
static int forget_if_possible(const struct csi_holder *me)
{
    struct csi_id id;
    int err;

    if (!me->driver->kube && csi_id_parse(me->id, &id) != 0)
        return forget(me);
    pfs_cancel_at(pfs_mono_ns() + FORGET_NS);
    err = forget(me);
    pfs_cancel_at(0);
    if (err)
        pfs_log_warn("csi", "%s is unmounted, but its record stays for now: %s", me->id,
                     pfs_err_message());
    return 0;
}

/* That the volume doesn't exist is no error: the kubelet would repeat the call for ever. */
int csi_node_unpublish(void *ctx, struct pfs_grpc_call *call, const void *message)
{
    const Csi__V1__NodeUnpublishVolumeRequest *request = message;
    const struct csi_driver *driver = ctx;
    struct csi_session session = {.volumes = driver->volumes};
    const struct csi_holder me = {driver, &session, request->volume_id, request->target_path, NULL};
    struct csi_mount found = {0};
    bool is_another;
    int err;

    if ((err = csi_publication_check(me.id, me.target)) || (err = guard(call, me.id, me.target)))
        return err;
    if (*me.target != '/')
        return pfs_fail(PFS_EINVAL, "the target path must be absolute");
    is_another = csi_mount_find(me.target, false, &found) == 0 &&
                 strcmp(pfs_json_string(found.note, "id"), me.id) != 0;
    csi_mount_release(&found);
    err = is_another ? 0 : csi_mount_end(me.target);
    if (!err)
        err = forget_if_possible(&me);
    csi_session_release(&session);
    return err;
}
