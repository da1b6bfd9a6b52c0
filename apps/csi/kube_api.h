/* Reads and writes single objects at the API server of Kubernetes, as the pod's service account.
 * Threads: any. */
#ifndef PFS_APPS_CSI_KUBE_API_H
#define PFS_APPS_CSI_KUBE_API_H

#include <jansson.h>

#include "base/err.h"

#define KUBE_ACCOUNT_DIR "/var/run/secrets/kubernetes.io/serviceaccount"

struct kube_api;

/* Create a client. url: https://HOST[:PORT], or http:// on loopback. If it is NULL, the server is
 * the one that Kubernetes names in a pod's environment; outside of a pod *out is NULL then.
 * account_dir has the files `token`, which is read for each request since Kubernetes rotates it,
 * and `ca.crt`. Nothing is sent yet. Errors: PFS_EINVAL; PFS_ENOENT or PFS_EACCES about these
 * files. */
int kube_api_open(const char *url, const char *account_dir, struct kube_api **out) PFS_MUST_USE;
void kube_api_close(struct kube_api *api); /* api may be NULL */

/* Get the current state of an object of the core API group, bypassing caches. resource: "pods",
 * "persistentvolumeclaims", or with a NULL namespace "persistentvolumes" or "nodes". It takes at
 * most ten seconds, and can be canceled (base/cancel.h).
 * Ownership: the caller releases *out, which is NULL after an error.
 * Errors:    PFS_ENOENT only if the API server itself says that this object doesn't exist;
 *            PFS_EINVAL no object can have such a name; PFS_EACCES the account lacks permission;
 *            PFS_EIO anything else, so nothing is known; PFS_ECANCELED. */
int kube_api_get(struct kube_api *api, const char *resource, const char *namespace,
                 const char *name, json_t **out) PFS_MUST_USE;

/* Replace an object that kube_api_get() has returned, unless it has changed since; or create one
 * that has no resourceVersion, unless it exists. Errors: PFS_ECHANGED another client changed or
 * created the object first; those of kube_api_get(). After PFS_EIO the object may have been
 * written. */
int kube_api_put(struct kube_api *api, const char *resource, const char *namespace,
                 const json_t *object) PFS_MUST_USE;

/* A string in an object, or "": kube_text(pod, "status", "phase", NULL). It is borrowed. */
const char *kube_text(const json_t *object, ...) __attribute__((sentinel));

#endif
