/* CSI's Identity service. Its answers describe the driver as a whole, whatever this process' role
 * is. */
#include "apps/csi/csi_driver.h"
#include "base/program_version.h"

static int get_plugin_info(void *ctx, struct pfs_grpc_call *call, const void *request)
{
    Csi__V1__GetPluginInfoResponse reply = CSI__V1__GET_PLUGIN_INFO_RESPONSE__INIT;

    (void)ctx;
    (void)request;
    reply.name = CSI_DRIVER_NAME;
    reply.vendor_version = PFS_VERSION;
    return pfs_grpc_reply(call, &reply.base);
}

static int get_plugin_capabilities(void *ctx, struct pfs_grpc_call *call, const void *request)
{
    Csi__V1__GetPluginCapabilitiesResponse reply = CSI__V1__GET_PLUGIN_CAPABILITIES_RESPONSE__INIT;
    Csi__V1__PluginCapability__Service service = CSI__V1__PLUGIN_CAPABILITY__SERVICE__INIT;
    Csi__V1__PluginCapability__VolumeExpansion expansion =
        CSI__V1__PLUGIN_CAPABILITY__VOLUME_EXPANSION__INIT;
    Csi__V1__PluginCapability controls = CSI__V1__PLUGIN_CAPABILITY__INIT, expands = controls;
    Csi__V1__PluginCapability *all[] = {&controls, &expands};

    (void)ctx;
    (void)request;
    service.type = CSI__V1__PLUGIN_CAPABILITY__SERVICE__TYPE__CONTROLLER_SERVICE;
    controls.type_case = CSI__V1__PLUGIN_CAPABILITY__TYPE_SERVICE;
    controls.service = &service;
    expansion.type = CSI__V1__PLUGIN_CAPABILITY__VOLUME_EXPANSION__TYPE__ONLINE;
    expands.type_case = CSI__V1__PLUGIN_CAPABILITY__TYPE_VOLUME_EXPANSION;
    expands.volume_expansion = &expansion;
    reply.capabilities = all;
    reply.n_capabilities = 2;
    return pfs_grpc_reply(call, &reply.base);
}

/* An error asks for a restart, which wouldn't help against pageservers that are away. So they are
 * not asked. */
static int probe(void *ctx, struct pfs_grpc_call *call, const void *request)
{
    Csi__V1__ProbeResponse reply = CSI__V1__PROBE_RESPONSE__INIT;
    Csi__V1__BoolValue ready = CSI__V1__BOOL_VALUE__INIT;
    char why[512];

    (void)ctx;
    (void)request;
    if (csi_driver_unhealthy(why, sizeof(why)))
        return pfs_grpc_fail(PFS_GRPC_FAILED_PRECONDITION, "%s", why);
    ready.value = true;
    reply.ready = &ready;
    return pfs_grpc_reply(call, &reply.base);
}

static const struct pfs_grpc_method methods[] = {
    {CSI_METHOD(Identity, GetPluginInfo, get_plugin_info), .run = get_plugin_info},
    {CSI_METHOD(Identity, GetPluginCapabilities, get_plugin_capabilities),
     .run = get_plugin_capabilities},
    {CSI_METHOD(Identity, Probe, probe), .run = probe},
    {0},
};

const struct csi_part csi_identity_part = {.roles = CSI_ROLE_CONTROLLER | CSI_ROLE_NODE,
                                           .methods = methods};
