/* Registration with the kubelet. The kubelet watches its directory plugins_registry, asks each new
 * socket there what it is, and then reports whether it has accepted the plugin. After a refusal it
 * tries again by itself. */
#include <pthread.h>
#include <registration.pb-c.h>

#include "apps/csi/csi_driver.h"
#include "base/log.h"

#define SERVICE "/pluginregistration.Registration/"

static pthread_mutex_t mu = PTHREAD_MUTEX_INITIALIZER; /* a leaf */
static char refusal[400];                              /* guarded by mu; "": none */

/* Without an endpoint, the kubelet sends the calls of CSI to the socket that it has asked. */
static int get_info(void *ctx, struct pfs_grpc_call *call, const void *request)
{
    Pluginregistration__PluginInfo reply = PLUGINREGISTRATION__PLUGIN_INFO__INIT;
    char *versions[] = {"1.0.0"};

    (void)ctx;
    (void)request;
    reply.type = "CSIPlugin";
    reply.name = CSI_DRIVER_NAME;
    reply.supported_versions = versions;
    reply.n_supported_versions = 1;
    return pfs_grpc_reply(call, &reply.base);
}

static int notify(void *ctx, struct pfs_grpc_call *call, const void *request)
{
    const Pluginregistration__RegistrationStatus *status = request;

    (void)ctx;
    (void)call;
    pthread_mutex_lock(&mu);
    refusal[0] = '\0';
    if (!status->plugin_registered)
        snprintf(refusal, sizeof(refusal), "the kubelet has refused the driver: %s", status->error);
    pthread_mutex_unlock(&mu);
    if (status->plugin_registered)
        pfs_log_info("csi", "the kubelet has registered the driver");
    else
        pfs_log_error("csi", "the kubelet has refused the driver: %s", status->error);
    return 0;
}

static bool unhealthy(void *ctx, char *why, size_t size)
{
    (void)ctx;
    pthread_mutex_lock(&mu);
    snprintf(why, size, "%s", refusal);
    pthread_mutex_unlock(&mu);
    return *why != '\0';
}

static const struct pfs_grpc_method methods[] = {
    {SERVICE "GetInfo", &pluginregistration__info_request__descriptor, .run = get_info},
    {SERVICE "NotifyRegistrationStatus", &pluginregistration__registration_status__descriptor,
     .run = notify},
    {0},
};

const struct csi_part csi_registration_part = {
    .roles = CSI_ROLE_NODE, .methods = methods, .unhealthy = unhealthy};
