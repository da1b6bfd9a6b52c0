/* The configuration of pagefs-csi, and the interface by which it starts and stops its components
 * (*parts*), such as the CSI services. docs/design/csi.md has the design. */
#ifndef PFS_APPS_CSI_CSI_DRIVER_H
#define PFS_APPS_CSI_CSI_DRIVER_H

#include <csi.pb-c.h> /* generated from csi.proto */
#include <stdio.h>

#include "apps/csi/kube_api.h"
#include "net/grpc.h"

#define CSI_DRIVER_NAME     "csi.pagefs.io"
#define CSI_ISSUE_MAX       32
#define CSI_INLINE_FROM_MAX 64

enum csi_role {
    CSI_ROLE_CONTROLLER = 1,
    CSI_ROLE_NODE = 2,
    CSI_ROLE_MOUNTS = 4,
    CSI_ROLE_ALL = 7,
    CSI_ROLE_CERTIFICATES = 8, /* always a process of its own */
};

/* The driver's configuration. It doesn't change once the parts have started. */
struct csi_driver {
    unsigned roles;       /* one enum csi_role */
    const char *endpoint; /* the path of the socket; NULL in the roles that have none */
    /* "pagefs://HOSTS", without a slash; may be NULL in roles without a socket. */
    const char *volumes;
    const char *node_id;

    const char *state_dir; /* absolute; holds the state of this node's mounts (csi_mount_dir.h) */
    const char *mount_options; /* for all mounts, separated by commas; or NULL */

    const char *authority, *issue[CSI_ISSUE_MAX + 1]; /* for CSI_ROLE_CERTIFICATES */

    /* Patterns for the ids that any pod may use as the source of an inline volume (csi_inline.h).
     * NULL-terminated. */
    const char *inline_from[CSI_INLINE_FROM_MAX + 1];

    struct kube_api *kube; /* NULL outside of Kubernetes */
};

/* A part of the program. Every function may be NULL. Parts start in the order of their list in
 * tools/pagefs-csi.c, before the socket is opened, and stop in reverse after the last call. */
struct csi_part {
    unsigned roles; /* the roles in which the part runs */
    /* Start the part. *ctx is later passed to the part's handlers and other callbacks; it points to
     * the driver unless start() changes it. SIGTERM and SIGINT are blocked in all threads. */
    int (*start)(struct csi_driver *driver, void **ctx);
    void (*stop)(void *ctx);
    const struct pfs_grpc_method *methods; /* or NULL */

    /* For Probe and /health: return true if the part is unhealthy, and write a one-line reason to
     * `why`. Must not block. */
    bool (*unhealthy)(void *ctx, char *why, size_t size);
    /* Print its metrics (base/metrics.h), with the prefix CSI_METRICS. Must not block. */
    void (*metrics)(void *ctx, FILE *f);
};

#define CSI_METRICS "pagefs_csi_"

/* The gRPC path and request descriptor for an entry of `methods`, as in {CSI_METHOD(Node,
 * NodeGetInfo, node_get_info), run}. */
#define CSI_METHOD(service, Name, name)                                                            \
    "/csi.v1." #service "/" #Name, &csi__v1__##name##_request__descriptor

/* The value of a key in a map, or NULL: CSI_VALUE(request, parameters, "point"). */
#define CSI_VALUE(message, map, key) csi_value((message)->map, (message)->n_##map, (key))
const char *csi_value(Csi__V1__Pair *const *pairs, size_t n, const char *key);

/* --- the running program ---------------------------------------------------------------------- */

/* Start the parts that run in the driver's role; `parts` is NULL-terminated. Then listen at the
 * driver's endpoint, and serve metrics at the address `metrics` unless it is NULL. Call this once
 * per process. Call csi_driver_stop() even if this function fails. */
int csi_driver_start(struct csi_driver *driver, const struct csi_part *const *parts,
                     const char *metrics) PFS_MUST_USE;
/* Cancel all calls, and stop the parts. Returns false, and leaves the parts running, if a handler
 * hasn't returned after some seconds. */
bool csi_driver_stop(void);

/* Whether any part is unhealthy, and why. */
bool csi_driver_unhealthy(char *why, size_t size);

extern const struct csi_part csi_identity_part, csi_registration_part;

#endif
