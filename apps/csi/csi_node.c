#include "apps/csi/csi_node.h"

#include <string.h>

#include "apps/csi/csi_holder.h"
#include "apps/csi/csi_mounts.h"
#include "apps/csi/csi_publication.h"
#include "apps/csi/csi_target.h"
#include "base/json.h"
#include "base/metrics.h"

static int get_info(void *ctx, struct pfs_grpc_call *call, const void *request)
{
    const struct csi_driver *driver = ctx;
    Csi__V1__NodeGetInfoResponse reply = CSI__V1__NODE_GET_INFO_RESPONSE__INIT;

    (void)request;
    reply.node_id = (char *)(uintptr_t)driver->node_id;
    return pfs_grpc_reply(call, &reply.base);
}

static int get_capabilities(void *ctx, struct pfs_grpc_call *call, const void *request)
{
    static const Csi__V1__NodeServiceCapability__RPC__Type types[] = {
        CSI__V1__NODE_SERVICE_CAPABILITY__RPC__TYPE__GET_VOLUME_STATS,
        CSI__V1__NODE_SERVICE_CAPABILITY__RPC__TYPE__VOLUME_CONDITION,
        CSI__V1__NODE_SERVICE_CAPABILITY__RPC__TYPE__VOLUME_MOUNT_GROUP,
    };
    enum { N = sizeof(types) / sizeof(*types) };
    Csi__V1__NodeGetCapabilitiesResponse reply = CSI__V1__NODE_GET_CAPABILITIES_RESPONSE__INIT;
    Csi__V1__NodeServiceCapability capabilities[N], *list[N];
    Csi__V1__NodeServiceCapability__RPC rpcs[N];

    (void)ctx;
    (void)request;
    for (unsigned i = 0; i < N; i++) {
        csi__v1__node_service_capability__rpc__init(&rpcs[i]);
        rpcs[i].type = types[i];
        csi__v1__node_service_capability__init(&capabilities[i]);
        capabilities[i].type_case = CSI__V1__NODE_SERVICE_CAPABILITY__TYPE_RPC;
        capabilities[i].rpc = &rpcs[i];
        list[i] = &capabilities[i];
    }
    reply.capabilities = list;
    reply.n_capabilities = N;
    return pfs_grpc_reply(call, &reply.base);
}

/* --- statistics ------------------------------------------------------------------------------- */

static Csi__V1__VolumeUsage usage_of(Csi__V1__VolumeUsage__Unit unit, uint64_t total,
                                     uint64_t unused, uint64_t available)
{
    Csi__V1__VolumeUsage usage = CSI__V1__VOLUME_USAGE__INIT;

    usage.unit = unit;
    usage.total = (int64_t)total;
    usage.used = (int64_t)(total > unused ? total - unused : 0);
    usage.available = (int64_t)available;
    return usage;
}

/* The kubelet ignores the condition in a reply without usage, so there is one even if it is all
 * zeros. trouble: "" if all is well. */
static int reply_stats(struct pfs_grpc_call *call, const struct statfs *sizes, const char *trouble)
{
    const uint64_t unit = (uint64_t)sizes->f_frsize;
    Csi__V1__NodeGetVolumeStatsResponse reply = CSI__V1__NODE_GET_VOLUME_STATS_RESPONSE__INIT;
    Csi__V1__VolumeCondition condition = CSI__V1__VOLUME_CONDITION__INIT;
    Csi__V1__VolumeUsage bytes =
        usage_of(CSI__V1__VOLUME_USAGE__UNIT__BYTES, sizes->f_blocks * unit, sizes->f_bfree * unit,
                 sizes->f_bavail * unit);
    Csi__V1__VolumeUsage inodes = usage_of(CSI__V1__VOLUME_USAGE__UNIT__INODES, sizes->f_files,
                                           sizes->f_ffree, sizes->f_ffree);
    Csi__V1__VolumeUsage *usage[] = {&bytes, &inodes};
    json_t *text = pfs_json_text(*trouble ? trouble : "the volume is mounted and has no problem");
    int err;

    if (!text)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    condition.abnormal = *trouble != '\0';
    condition.message = (char *)(uintptr_t)json_string_value(text);
    reply.volume_condition = &condition;
    reply.usage = usage;
    reply.n_usage = 2;
    err = pfs_grpc_reply(call, &reply.base);
    json_decref(text);
    return err;
}

static int describe(struct pfs_grpc_call *call, const struct csi_mount *mount)
{
    struct pfs_path trouble = pfs_path("%s", mount->why);
    struct statfs sizes = {0};
    const int err = mount->state == CSI_MOUNT_SERVING ? csi_target_usage(mount->target, &sizes) : 0;

    if (err == PFS_ECANCELED)
        return err;
    if (!*trouble.s && err)
        trouble = pfs_path("%.1000s", pfs_err_message());
    else if (!*trouble.s && sizes.f_bavail == 0 && !pfs_json_bool(mount->note, "readonly"))
        trouble = pfs_path("the volume is full, so writes fail: give its claim more storage");
    return reply_stats(call, &sizes, trouble.s);
}

static int get_volume_stats(void *ctx, struct pfs_grpc_call *call, const void *message)
{
    const Csi__V1__NodeGetVolumeStatsRequest *request = message;
    struct csi_mount mount = {0};
    int err = csi_publication_check(request->volume_id, request->volume_path);

    (void)ctx;
    if (err)
        return err;
    err = *request->volume_path == '/' ? csi_mount_find(request->volume_path, true, &mount)
                                       : PFS_ENOENT;
    if (err == PFS_ENOENT ||
        (!err && strcmp(pfs_json_string(mount.note, "id"), request->volume_id) != 0))
        err = pfs_fail(PFS_ENOENT, "%s isn't published at %s", request->volume_id,
                       request->volume_path);
    if (!err)
        err = describe(call, &mount);
    csi_mount_release(&mount);
    return err;
}

static void metrics(void *ctx, FILE *f)
{
    static const struct pfs_metric takeovers = {
        "takeovers", PFS_COUNTER,
        .help = "volumes taken from a pod that was gone, but still had them"};

    (void)ctx;
    pfs_metric_head(f, CSI_METRICS, &takeovers);
    pfs_metric_sample(f, CSI_METRICS, &takeovers, csi_holders_replaced(), NULL);
}

static const struct pfs_grpc_method methods[] = {
    {CSI_METHOD(Node, NodeGetInfo, node_get_info), .run = get_info},
    {CSI_METHOD(Node, NodeGetCapabilities, node_get_capabilities), .run = get_capabilities},
    {CSI_METHOD(Node, NodeGetVolumeStats, node_get_volume_stats), .run = get_volume_stats},
    {CSI_METHOD(Node, NodePublishVolume, node_publish_volume), .run = csi_node_publish,
     .changes = true},
    {CSI_METHOD(Node, NodeUnpublishVolume, node_unpublish_volume), .run = csi_node_unpublish,
     .changes = true},
    {0},
};

const struct csi_part csi_node_part = {
    .roles = CSI_ROLE_NODE, .methods = methods, .metrics = metrics};
