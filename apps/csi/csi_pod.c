#include "apps/csi/csi_pod.h"

#include <pthread.h>
#include <string.h>

#include "base/json.h"

#define UID_MAX 64

struct cluster_id {
    char s[UID_MAX + 1];
};

static pthread_mutex_t mu = PTHREAD_MUTEX_INITIALIZER;
static struct cluster_id known; /* guarded by mu */

/* It is "" after an error, and if the administrator doesn't let the driver ask. */
static int find_cluster(const struct csi_driver *driver, struct cluster_id *out)
{
    json_t *namespace;
    int err;

    pthread_mutex_lock(&mu);
    *out = known;
    pthread_mutex_unlock(&mu);
    if (*out->s || !driver->kube)
        return 0;
    err = kube_api_get(driver->kube, "namespaces", NULL, "kube-system", &namespace);
    if (err)
        return err == PFS_EACCES || err == PFS_ENOENT ? 0 : err;
    snprintf(out->s, sizeof(out->s), "%s", kube_text(namespace, "metadata", "uid", NULL));
    json_decref(namespace);
    pthread_mutex_lock(&mu);
    known = *out;
    pthread_mutex_unlock(&mu);
    return 0;
}

/* A uid becomes part of mount options. */
static bool is_name(const char *text, size_t max)
{
    static const char allowed[] = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ"
                                  "0123456789-._";

    return text && *text && strlen(text) <= max && !text[strspn(text, allowed)];
}

int csi_pod_of(const struct csi_driver *driver, const Csi__V1__NodePublishVolumeRequest *request,
               json_t **out)
{
    const char *namespace = CSI_VALUE(request, volume_context, CSI_KUBELET_KEY "pod.namespace");
    const char *name = CSI_VALUE(request, volume_context, CSI_KUBELET_KEY "pod.name");
    const char *uid = CSI_VALUE(request, volume_context, CSI_KUBELET_KEY "pod.uid");
    struct cluster_id cluster;

    *out = NULL;
    if (!namespace && !name && !uid)
        return 0;
    if (!is_name(namespace, 63) || !is_name(name, 253) || !is_name(uid, UID_MAX))
        return pfs_fail(PFS_EINVAL, "the pod's namespace, name or uid is missing or invalid");
    (void)!find_cluster(driver, &cluster); /* a free branch is mounted without the API server */
    *out = json_pack("{s:s, s:s, s:s, s:o}", "namespace", namespace, "name", name, "uid", uid,
                     "cluster", pfs_json_text(cluster.s));
    return *out ? 0 : pfs_fail(PFS_ENOMEM, "out of memory");
}

/* The kubelet runs it from a file, and makes up its uid: a hash, where the API server would give a
 * UUID. That has at most a mirror of it, with another uid. */
static bool is_static(const json_t *pod)
{
    const char *uid = pfs_json_string(pod, "uid");

    return strlen(uid) == 32 && strspn(uid, "0123456789abcdef") == 32;
}

static int ask(const struct csi_driver *driver, const json_t *pod, enum csi_fate *out)
{
    const char *theirs = pfs_json_string(pod, "cluster"), *phase;
    struct cluster_id ours;
    json_t *found;
    int err = find_cluster(driver, &ours);

    if (err || strcmp(theirs, ours.s) != 0)
        return err;
    err = kube_api_get(driver->kube, "pods", pfs_json_string(pod, "namespace"),
                       pfs_json_string(pod, "name"), &found);
    if (err == PFS_ENOENT)
        *out = CSI_POD_GONE;
    if (err)
        return err == PFS_ENOENT ? 0 : err;
    phase = kube_text(found, "status", "phase", NULL);
    if (!*kube_text(found, "metadata", "uid", NULL))
        err = pfs_fail(PFS_EIO, "the answer isn't a pod");
    else if (strcmp(kube_text(found, "metadata", "uid", NULL), pfs_json_string(pod, "uid")) != 0)
        *out = CSI_POD_GONE;
    else if (strcmp(phase, "Succeeded") == 0 || strcmp(phase, "Failed") == 0)
        *out = CSI_POD_ENDED;
    else
        *out = CSI_POD_LIVES;
    json_decref(found);
    return err;
}

int csi_pod_fate(const struct csi_driver *driver, const json_t *pod, enum csi_fate *out)
{
    int err;

    *out = CSI_POD_UNKNOWN;
    if (!driver->kube || !*pfs_json_string(pod, "uid") || is_static(pod))
        return 0;
    err = ask(driver, pod, out);
    if (!err || err == PFS_ECANCELED)
        return err;
    (void)pfs_context(err, "can't tell whether pod %s/%s exists", pfs_json_string(pod, "namespace"),
                      pfs_json_string(pod, "name"));
    return PFS_EIO;
}
