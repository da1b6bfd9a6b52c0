#include "apps/csi/csi_inline.h"

#include <fnmatch.h>
#include <string.h>

#include "apps/csi/csi_class.h"
#include "apps/csi/csi_pod.h"
#include "base/cancel.h"
#include "base/clock.h"
#include "base/log.h"
#include "base/path.h"
#include "base/workers.h"

#define SWEEP_NS (120 * PFS_NS_PER_S)

/* Apart from the provisioner's names, so that no unpublish deletes one of its claims. */
static struct pfs_path name_of(const char *volume_id)
{
    return pfs_path("inline-%s", volume_id);
}

/* --- the source ------------------------------------------------------------------------------- */

/* A claim may name any PersistentVolume. It is its own only if that names the claim, too. */
static int check_bound(const json_t *claim, const json_t *volume, const char *namespace,
                       const char *name)
{
    const json_t *owner = json_object_get(json_object_get(volume, "spec"), "claimRef");

    if (strcmp(kube_text(owner, "namespace", NULL), namespace) != 0 ||
        strcmp(kube_text(owner, "name", NULL), name) != 0 ||
        strcmp(kube_text(owner, "uid", NULL), kube_text(claim, "metadata", "uid", NULL)) != 0)
        return pfs_fail(PFS_EBUSY, "it isn't bound to a volume yet");
    if (strcmp(kube_text(volume, "spec", "csi", "driver", NULL), CSI_DRIVER_NAME) != 0)
        return pfs_fail(PFS_EINVAL, "its volume isn't one of " CSI_DRIVER_NAME);
    return 0;
}

static int find_claim(struct kube_api *kube, const char *namespace, const char *name,
                      struct pfs_path *id)
{
    json_t *claim = NULL, *volume = NULL;
    int err = kube ? kube_api_get(kube, "persistentvolumeclaims", namespace, name, &claim)
                   : pfs_fail(PFS_EINVAL, "this driver has no API server to look it up");
    const char *volume_name = kube_text(claim, "spec", "volumeName", NULL);

    if (!err && *volume_name)
        err = kube_api_get(kube, "persistentvolumes", NULL, volume_name, &volume);
    if (!err)
        err = check_bound(claim, volume, namespace, name);
    if (!err)
        *id = pfs_path("%s", kube_text(volume, "spec", "csi", "volumeHandle", NULL));
    json_decref(volume);
    json_decref(claim);
    return err ? pfs_context(err, "claim %s in the namespace %s", name, namespace) : 0;
}

/* A branch's past includes that of its parent, and what was removed before it was offered to all.
 * So only a pattern with an '@' allows a point. */
static int check_allowed(const struct csi_driver *driver, const char *from, const char *point)
{
    const struct pfs_path asked = pfs_path("%s%s%s", from, *point ? "@" : "", point);

    for (const char *const *pattern = driver->inline_from; *pattern; pattern++)
        if ((!*point || strchr(*pattern, '@')) && fnmatch(*pattern, asked.s, 0) == 0)
            return 0;
    return pfs_fail(PFS_EACCES,
                    "inline volumes may not be made from %.400s. Name a claim in the pod's "
                    "namespace, or have the administrator allow it by --inline-from '%.400s%s'",
                    asked.s, from, *point ? "@*" : "");
}

static int find_source(const struct csi_driver *driver,
                       const Csi__V1__NodePublishVolumeRequest *request, const json_t *pod,
                       const char *point, struct pfs_path *id)
{
    const char *claim = CSI_VALUE(request, volume_context, "claim");
    const char *from = CSI_VALUE(request, volume_context, "from");

    if (!claim == !from)
        return pfs_fail(PFS_EINVAL, "an inline volume needs either the attribute claim, or from");
    if (claim)
        return find_claim(driver->kube, pfs_json_string(pod, "namespace"), claim, id);
    *id = pfs_path("%s", from);
    return check_allowed(driver, from, point);
}

static int check_attributes(const Csi__V1__NodePublishVolumeRequest *request)
{
    for (size_t i = 0; i < request->n_volume_context; i++) {
        const Csi__V1__Pair *pair = request->volume_context[i];

        if (strcmp(pair->key, "claim") != 0 && strcmp(pair->key, "from") != 0 &&
            strcmp(pair->key, "point") != 0 &&
            strncmp(pair->key, CSI_KUBELET_KEY, strlen(CSI_KUBELET_KEY)) != 0)
            return pfs_fail(PFS_EINVAL,
                            "an inline volume has no attribute %.64s; it has claim, from and point",
                            pair->key);
    }
    return 0;
}

/* --- making and deleting ---------------------------------------------------------------------- */

int csi_inline_create(const struct csi_driver *driver, struct csi_session *s,
                      const Csi__V1__NodePublishVolumeRequest *request, const json_t *pod,
                      struct csi_item *out, bool *is_new)
{
    const char *point = CSI_VALUE(request, volume_context, "point");
    const struct pfs_path name = name_of(request->volume_id);
    struct pfs_path source = {""};
    struct csi_item_spec spec = {.name = name.s, .source = source.s, .note = pod};
    int err = check_attributes(request);

    if (err)
        return err;
    if (!pod)
        return pfs_fail(PFS_EINVAL, "an inline volume needs its pod's name: set podInfoOnMount in "
                                    "the CSIDriver");
    err = csi_claim_find_named(s, name.s, out); /* its source may be gone by now */
    *is_new = err == PFS_ENOENT;
    if (!*is_new)
        return err;
    err = csi_point_copy(point ? point : "", spec.class.point);
    if (!err)
        err = find_source(driver, request, pod, spec.class.point, &source);
    if (!err && !*source.s)
        err = pfs_fail(PFS_EINVAL, "the source of the inline volume is empty");
    return err ? err : csi_item_create(s, &spec, out);
}

int csi_inline_delete(struct csi_session *s, const char *volume_id)
{
    const struct pfs_path name = name_of(volume_id);

    return *name.s && strlen(name.s) <= CSI_NAME_MAX ? csi_claim_delete_named(s, name.s) : 0;
}

/* --- sweeping --------------------------------------------------------------------------------- */

static struct pfs_task sweeper;

struct sweep {
    const struct csi_driver *driver;
    struct csi_session session;
};

/* A branch that a cut-off node still writes stays until that mount has ended. */
static int delete_if_gone(void *ctx, const struct csi_item *item)
{
    struct sweep *w = ctx;
    enum csi_fate fate;
    const int err = csi_pod_fate(w->driver, item->note, &fate);

    if (err || !csi_pod_is_over(fate))
        return err;
    if (csi_claim_delete_named(&w->session, item->name))
        pfs_log_info("csi", "inline volume %s can't be deleted yet: %s", item->id.text,
                     pfs_err_message());
    else
        pfs_log_info("csi", "deleted inline volume %s, since pod %s/%s is gone", item->id.text,
                     pfs_json_string(item->note, "namespace"), pfs_json_string(item->note, "name"));
    return pfs_canceled();
}

static uint64_t sweep(void *driver)
{
    struct sweep w = {.driver = driver};
    int err;

    w.session.volumes = w.driver->volumes;
    pfs_cancel_by(&sweeper.stopping);
    err = csi_item_each(&w.session, CSI_CLAIMS, NULL, delete_if_gone, &w);
    pfs_cancel_by(NULL);
    if (err && err != PFS_ECANCELED)
        pfs_log_warn("csi", "looking for inline volumes without a pod: %s", pfs_err_message());
    csi_session_release(&w.session);
    return pfs_mono_ns() + SWEEP_NS;
}

static int start(struct csi_driver *driver, void **ctx)
{
    const struct pfs_task_config config = {.lane = PFS_LANE_NETWORK, .run = sweep, .arg = driver};

    (void)ctx;
    return driver->kube ? pfs_task_start(&sweeper, &config, 0) : 0;
}

static void stop(void *ctx)
{
    (void)ctx;
    pfs_task_stop(&sweeper);
}

const struct csi_part csi_inline_part = {
    .roles = CSI_ROLE_CONTROLLER, .start = start, .stop = stop};
