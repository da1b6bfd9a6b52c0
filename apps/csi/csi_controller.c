#include "apps/csi/csi_controller.h"

#include <string.h>

#include "apps/csi/csi_class.h"
#include "base/cancel.h"
#include "base/clock.h"
#include "base/log.h"
#include "base/path.h"
#include "base/workers.h"

#define POINT_ANNOTATION CSI_DRIVER_NAME "/point"
#define ROLE_ANNOTATION  CSI_DRIVER_NAME "/role"
#define SWEEP_NS         (3600 * PFS_NS_PER_S)
#define SWEEP_AGAIN_NS   (60 * PFS_NS_PER_S) /* after it has failed */
#define RPC(name)        CSI__V1__CONTROLLER_SERVICE_CAPABILITY__RPC__TYPE__##name

static const struct csi_driver *the_driver;
static struct pfs_task sweeper;

static int missing(const char *what)
{
    return pfs_grpc_fail(PFS_GRPC_INVALID_ARGUMENT, "%s is missing", what);
}

/* Fail unless the id is of this kind, so that no call about a volume can delete a snapshot. */
static int check_kind(const char *text, bool is_snapshot)
{
    struct csi_id id;
    const int err = csi_id_parse(text, &id);

    if (err || id.is_snapshot == is_snapshot)
        return err;
    return pfs_fail(PFS_ENOENT, "%s is the id of a %s", text, is_snapshot ? "volume" : "snapshot");
}

static int read_range(const Csi__V1__CapacityRange *range, uint64_t *required, uint64_t *limit)
{
    *required = range ? (uint64_t)range->required_bytes : 0;
    *limit = range ? (uint64_t)range->limit_bytes : 0;
    if (*required > INT64_MAX || *limit > INT64_MAX)
        return pfs_fail(PFS_EINVAL, "a size is negative");
    if (*limit && *required > *limit)
        return pfs_fail(PFS_ERANGE, "the required size is above the limit");
    return 0;
}

static int delete_item(struct csi_session *s, struct pfs_grpc_call *call, const char *id,
                       bool is_snapshot)
{
    int err;

    if (!*id)
        return missing("the id");
    if (check_kind(id, is_snapshot))
        return 0;
    err = pfs_grpc_guard(call, "%s %s", is_snapshot ? "snapshot" : "volume", id);
    return err ? err : csi_item_delete(s, id);
}

/* --- volumes ---------------------------------------------------------------------------------- */

/* The provisioner names the claim if it runs with --extra-create-metadata. *out is "" if the claim
 * has no such annotation. */
static int read_annotation(const Csi__V1__CreateVolumeRequest *request, const char *key,
                           struct pfs_path *out)
{
    const char *name = CSI_VALUE(request, parameters, "csi.storage.k8s.io/pvc/name");
    const char *namespace = CSI_VALUE(request, parameters, "csi.storage.k8s.io/pvc/namespace");
    json_t *claim;
    int err;

    out->s[0] = '\0';
    if (!the_driver->kube || !name || !namespace)
        return 0;
    err = kube_api_get(the_driver->kube, "persistentvolumeclaims", namespace, name, &claim);
    if (err)
        return pfs_context(err, "looking for the annotation %s", key);
    *out = pfs_path("%s", kube_text(claim, "metadata", "annotations", key, NULL));
    json_decref(claim);
    return 0;
}

/* A claim that can't be read is an error: without its point, it would get other data than was asked
 * for. */
static int read_point(void *request, char point[CSI_POINT_MAX + 1])
{
    struct pfs_path text;
    const int err =
        read_annotation(*(const Csi__V1__CreateVolumeRequest **)request, POINT_ANNOTATION, &text);

    return err || !*text.s ? err : csi_point_copy(text.s, point);
}

/* A clone is a copy, unless its claim names it an original. A call may be repeated after its claim
 * was deleted. */
static int read_role(const Csi__V1__CreateVolumeRequest *request, bool *is_original)
{
    struct pfs_path text;
    const int err = read_annotation(request, ROLE_ANNOTATION, &text);

    *is_original = strcmp(text.s, "original") == 0;
    if (*text.s && !*is_original && strcmp(text.s, "copy") != 0)
        return pfs_fail(PFS_EINVAL, "the annotation " ROLE_ANNOTATION " must be original or copy");
    return err == PFS_ENOENT ? 0 : err;
}

static int name_original(struct csi_session *s, const struct csi_item *item)
{
    return csi_ask(
        s, item->id.volume,
        json_pack("{s:s, s:s, s:b}", "op", "branch.set", "name", item->id.name, "original", true),
        NULL);
}

static int read_source(const Csi__V1__VolumeContentSource *source, const char **id)
{
    const bool is_snapshot = source->type_case == CSI__V1__VOLUME_CONTENT_SOURCE__TYPE_SNAPSHOT;

    *id = is_snapshot ? source->snapshot->snapshot_id
          : source->type_case == CSI__V1__VOLUME_CONTENT_SOURCE__TYPE_VOLUME
              ? source->volume->volume_id
              : "";
    return **id ? check_kind(*id, is_snapshot) : missing("the source's id");
}

static int create_volume(struct csi_session *s, struct pfs_grpc_call *call,
                         const Csi__V1__CreateVolumeRequest *request)
{
    Csi__V1__CreateVolumeResponse response = CSI__V1__CREATE_VOLUME_RESPONSE__INIT;
    struct csi_item_spec spec = {.name = request->name, .ctx = &request};
    struct csi_volume_reply reply;
    struct csi_item item;
    bool is_original = false;
    int err;

    if (!*request->name)
        return missing("the volume's name");
    if (csi_capabilities_check(request->volume_capabilities, request->n_volume_capabilities, false))
        return PFS_GRPC_INVALID_ARGUMENT;
    if (request->n_mutable_parameters)
        return pfs_fail(PFS_EINVAL, "there are no parameters for a VolumeAttributesClass");
    if ((err = csi_class_parse(request->parameters, request->n_parameters, false, &spec.class)) ||
        (err = read_range(request->capacity_range, &spec.required_bytes, &spec.limit_bytes)) ||
        (request->volume_content_source &&
         (err = read_source(request->volume_content_source, &spec.source))))
        return err;
    if (request->volume_content_source && (err = read_role(request, &is_original)))
        return err;
    spec.choose_point = read_point;
    if ((err = pfs_grpc_guard(call, "claim %s", csi_key_of_name(spec.name).s)) ||
        (err = csi_item_create(s, &spec, &item)))
        return err;
    csi_volume_reply_init(&reply, &item);
    response.volume = &reply.volume;
    err = is_original ? name_original(s, &item) : 0;
    if (!err)
        err = pfs_grpc_reply(call, &response.base);
    csi_item_release(&item);
    return err;
}

static int delete_volume(struct csi_session *s, struct pfs_grpc_call *call,
                         const Csi__V1__DeleteVolumeRequest *request)
{
    return delete_item(s, call, request->volume_id, false);
}

static int check_request_fits(const Csi__V1__ValidateVolumeCapabilitiesRequest *request,
                              const struct csi_item *item)
{
    struct csi_class class;
    int err;

    if ((err = csi_capabilities_check(request->volume_capabilities, request->n_volume_capabilities,
                                      item->id.is_snapshot)) ||
        (err = csi_class_parse(request->parameters, request->n_parameters, false, &class)))
        return err;
    if (request->n_mutable_parameters ||
        (request->n_parameters && !csi_class_equal(&class, &item->class)))
        return pfs_fail(PFS_ENOTSUP, "it was created with other parameters");
    return 0;
}

static int validate(struct csi_session *s, struct pfs_grpc_call *call,
                    const Csi__V1__ValidateVolumeCapabilitiesRequest *request)
{
    Csi__V1__ValidateVolumeCapabilitiesResponse response =
        CSI__V1__VALIDATE_VOLUME_CAPABILITIES_RESPONSE__INIT;
    Csi__V1__ValidateVolumeCapabilitiesResponse__Confirmed confirmed =
        CSI__V1__VALIDATE_VOLUME_CAPABILITIES_RESPONSE__CONFIRMED__INIT;
    struct csi_item item;
    int err;

    if (!*request->volume_id)
        return missing("the volume's id");
    err =
        csi_capabilities_check(request->volume_capabilities, request->n_volume_capabilities, false);
    if (err == PFS_EINVAL || (err = csi_item_find(s, request->volume_id, &item)))
        return err;
    confirmed.n_volume_context = request->n_volume_context;
    confirmed.volume_context = request->volume_context;
    confirmed.n_volume_capabilities = request->n_volume_capabilities;
    confirmed.volume_capabilities = request->volume_capabilities;
    confirmed.n_parameters = request->n_parameters;
    confirmed.parameters = request->parameters;
    if (check_request_fits(request, &item))
        response.message = (char *)(uintptr_t)pfs_err_message();
    else
        response.confirmed = &confirmed;
    csi_item_release(&item);
    return pfs_grpc_reply(call, &response.base);
}

/* Mounts see the new size by themselves, so nodes have nothing to do. */
static int expand_volume(struct csi_session *s, struct pfs_grpc_call *call,
                         const Csi__V1__ControllerExpandVolumeRequest *request)
{
    Csi__V1__ControllerExpandVolumeResponse response =
        CSI__V1__CONTROLLER_EXPAND_VOLUME_RESPONSE__INIT;
    uint64_t required, limit, capacity;
    int err;

    if (!*request->volume_id)
        return missing("the volume's id");
    if ((err = read_range(request->capacity_range, &required, &limit)))
        return err;
    if (!required && !limit)
        return missing("the new size");
    if (request->volume_capability && csi_capabilities_check(&request->volume_capability, 1, false))
        return PFS_GRPC_INVALID_ARGUMENT;
    if ((err = pfs_grpc_guard(call, "volume %.400s", request->volume_id)) ||
        (err = csi_claim_expand(s, request->volume_id, required ? required : limit, limit,
                                &capacity)))
        return err;
    response.capacity_bytes = (int64_t)capacity;
    return pfs_grpc_reply(call, &response.base);
}

/* --- snapshots -------------------------------------------------------------------------------- */

static int create_snapshot(struct csi_session *s, struct pfs_grpc_call *call,
                           const Csi__V1__CreateSnapshotRequest *request)
{
    Csi__V1__CreateSnapshotResponse response = CSI__V1__CREATE_SNAPSHOT_RESPONSE__INIT;
    struct csi_item_spec spec = {
        .name = request->name, .is_snapshot = true, .source = request->source_volume_id};
    struct csi_snapshot_reply reply;
    struct csi_item item;
    int err;

    if (!*spec.name || !*spec.source)
        return missing(*spec.name ? "the source's id" : "the snapshot's name");
    if ((err = csi_class_parse(request->parameters, request->n_parameters, true, &spec.class)) ||
        (err = check_kind(spec.source, false)) ||
        (err = pfs_grpc_guard(call, "snapshot %s", csi_key_of_name(spec.name).s)) ||
        (err = csi_item_create(s, &spec, &item)))
        return err;
    csi_snapshot_reply_init(&reply, &item);
    response.snapshot = &reply.snapshot;
    err = pfs_grpc_reply(call, &response.base);
    csi_item_release(&item);
    return err;
}

static int delete_snapshot(struct csi_session *s, struct pfs_grpc_call *call,
                           const Csi__V1__DeleteSnapshotRequest *request)
{
    return delete_item(s, call, request->snapshot_id, true);
}

/* --- the service ------------------------------------------------------------------------------ */

static int get_capabilities(void *ctx, struct pfs_grpc_call *call, const void *request)
{
    static const Csi__V1__ControllerServiceCapability__RPC__Type types[] = {
        RPC(CREATE_DELETE_VOLUME), RPC(LIST_VOLUMES),    RPC(CREATE_DELETE_SNAPSHOT),
        RPC(LIST_SNAPSHOTS),       RPC(CLONE_VOLUME),    RPC(EXPAND_VOLUME),
        RPC(GET_VOLUME),           RPC(VOLUME_CONDITION)};
    enum { N = sizeof(types) / sizeof(*types) };
    Csi__V1__ControllerGetCapabilitiesResponse response =
        CSI__V1__CONTROLLER_GET_CAPABILITIES_RESPONSE__INIT;
    Csi__V1__ControllerServiceCapability capabilities[N], *list[N];
    Csi__V1__ControllerServiceCapability__RPC rpcs[N];

    (void)ctx;
    (void)request;
    for (unsigned i = 0; i < N; i++) {
        csi__v1__controller_service_capability__rpc__init(&rpcs[i]);
        csi__v1__controller_service_capability__init(&capabilities[i]);
        rpcs[i].type = types[i];
        capabilities[i].type_case = CSI__V1__CONTROLLER_SERVICE_CAPABILITY__TYPE_RPC;
        capabilities[i].rpc = &rpcs[i];
        list[i] = &capabilities[i];
    }
    response.n_capabilities = N;
    response.capabilities = list;
    return pfs_grpc_reply(call, &response.base);
}

/* Define a handler that calls this function with a session. */
#define WITH_SESSION(function)                                                                     \
    static int function##_handler(void *ctx, struct pfs_grpc_call *call, const void *request)      \
    {                                                                                              \
        struct csi_session s = {.volumes = ((const struct csi_driver *)ctx)->volumes};             \
        const int err = function(&s, call, request);                                               \
                                                                                                   \
        csi_session_release(&s);                                                                   \
        return err;                                                                                \
    }

WITH_SESSION(create_volume)
WITH_SESSION(delete_volume)
WITH_SESSION(validate)
WITH_SESSION(expand_volume)
WITH_SESSION(create_snapshot)
WITH_SESSION(delete_snapshot)
WITH_SESSION(csi_list_volumes)
WITH_SESSION(csi_get_volume)
WITH_SESSION(csi_list_snapshots)

/* clang-format off */
#define ROW(Name, name, function, is_change) \
    {CSI_METHOD(Controller, Name, name), function, .changes = (is_change)}

static const struct pfs_grpc_method methods[] = {
    ROW(ControllerGetCapabilities, controller_get_capabilities, get_capabilities, false),
    ROW(CreateVolume, create_volume, create_volume_handler, true),
    ROW(DeleteVolume, delete_volume, delete_volume_handler, true),
    ROW(ValidateVolumeCapabilities, validate_volume_capabilities, validate_handler, false),
    ROW(ListVolumes, list_volumes, csi_list_volumes_handler, false),
    ROW(ControllerGetVolume, controller_get_volume, csi_get_volume_handler, false),
    ROW(ControllerExpandVolume, controller_expand_volume, expand_volume_handler, true),
    ROW(CreateSnapshot, create_snapshot, create_snapshot_handler, true),
    ROW(DeleteSnapshot, delete_snapshot, delete_snapshot_handler, true),
    ROW(ListSnapshots, list_snapshots, csi_list_snapshots_handler, false),
    {0},
};
/* clang-format on */

/* No call follows when somebody removes a branch by hand that has kept a deleted claim's volume. */
static uint64_t sweep(void *arg)
{
    struct csi_session s = {.volumes = the_driver->volumes};
    int err;

    (void)arg;
    pfs_cancel_by(&sweeper.stopping);
    err = csi_sweep(&s);
    if (err && err != PFS_ECANCELED)
        pfs_log_warn("csi", "looking for what is left of deleted claims: %s", pfs_err_message());
    csi_session_release(&s);
    pfs_cancel_by(NULL);
    return pfs_mono_ns() + (err ? SWEEP_AGAIN_NS : SWEEP_NS);
}

static int start(struct csi_driver *driver, void **ctx)
{
    (void)ctx;
    the_driver = driver;
    return pfs_task_start(&sweeper,
                          &(struct pfs_task_config){.lane = PFS_LANE_VOLUME, .run = sweep}, 0);
}

static void stop(void *ctx)
{
    (void)ctx;
    pfs_task_stop(&sweeper);
}

const struct csi_part csi_controller_part = {
    .roles = CSI_ROLE_CONTROLLER, .start = start, .stop = stop, .methods = methods};
