/* Requests about the safekeepers of a volume. fs/node/member_change.h carries out the changes. */
#include <string.h>

#include "base/uuid.h"
#include "consensus/client/safekeeper_reports.h"
#include "fs/api/operation.h"
#include "fs/api/zone_loss.h"
#include "fs/node/member_change.h"
#include "fs/node/safekeepers.h"
#include "fs/node/tls_files.h"

#define NO_SAFEKEEPERS                                                                             \
    "the volume has no safekeepers: mount it with -o "                                             \
    "safekeepers=HOST:PORT+HOST:PORT+HOST:PORT"

static void members_of(struct pfs_node *node, struct pfs_members *out)
{
    const struct pfs_catalog *c = pfs_volume_catalog(node->volume);

    *out = c->safekeepers;
    pfs_volume_catalog_put(node->volume, c);
    pfs_safekeepers_locate(node->safekeepers, out);
}

static int describe(struct pfs_node *node, const struct pfs_members *members, json_t *answer)
{
    json_t *all = pfs_safekeepers_list(node->safekeepers, members);

    if (json_object_set_new(answer, "safekeepers", all))
        return pfs_fail(PFS_ENOMEM, "out of memory");
    pfs_zone_loss_set(answer, all, NULL);
    return 0;
}

static int list(struct pfs_node *node, const json_t *request, json_t *answer)
{
    struct pfs_members members;

    (void)request;
    if (!node->safekeepers)
        return pfs_fail(PFS_EINVAL, NO_SAFEKEEPERS);
    members_of(node, &members);
    pfs_member_change_status(node->member_change, answer);
    return describe(node, &members, answer);
}

/* List the safekeepers as they would be after a change. */
static int plan(struct pfs_node *node, const json_t *request, json_t *answer)
{
    struct pfs_members members;
    uint64_t id;
    int err;

    if (!node->safekeepers)
        return pfs_fail(PFS_EINVAL, NO_SAFEKEEPERS);
    err = pfs_member_change_plan(node->member_change, pfs_arg_uint(request, "id", &id) ? &id : NULL,
                                 pfs_arg_text(request, "address"), &members);
    return err ? err : describe(node, &members, answer);
}

/* Remove the safekeeper "id", add the one at "address", or both. */
static int change(struct pfs_node *node, const json_t *request, json_t *answer)
{
    uint64_t id;
    int err;

    if (!node->safekeepers)
        return pfs_fail(PFS_EINVAL, NO_SAFEKEEPERS);
    err = pfs_member_change_run(node->member_change, pfs_arg_uint(request, "id", &id) ? &id : NULL,
                                pfs_arg_text(request, "address"));
    return err ? err : list(node, request, answer);
}

/* --- without a mount -------------------------------------------------------------------------- */

static int list_here(struct pfs_volume_dir *volume_dir, const struct pfs_catalog *c, json_t *answer)
{
    const struct pfs_members *members = &c->safekeepers;
    uint8_t uuid[16];
    struct pfs_tls_files files;
    struct pfs_tls *tls = NULL;
    json_t *list = NULL;
    int err = pfs_tls_files_find(NULL, pfs_volume_dir_path(volume_dir), &files);

    if (!err)
        err = pfs_tls_files_load(&files, members, &tls);
    if (!err) {
        pfs_uuid_of_journals(pfs_volume_dir_info(volume_dir)->uuid, c->incarnation, uuid);
        list = pfs_reports_list(members, tls, NULL, uuid);
        err = json_object_set_new(answer, "safekeepers", list)
                  ? pfs_fail(PFS_ENOMEM, "out of memory")
                  : 0;
    }
    pfs_tls_free(tls);
    pfs_tls_files_release(&files);
    return err;
}

static int unmounted(const char *path, const json_t *request, json_t *answer)
{
    struct pfs_catalog catalog;
    struct pfs_volume_dir *volume_dir;
    int err = pfs_volume_dir_open(path, PFS_VOLUME_PEEK, 0, &volume_dir);

    if (err)
        return err;
    err = pfs_volume_dir_catalog(volume_dir, &catalog);
    if (!err) {
        if (catalog.safekeepers.n == 0)
            err = pfs_fail(PFS_EINVAL,
                           "%s has no safekeepers; it gets them when it is mounted with -o "
                           "safekeepers=HOST:PORT+HOST:PORT+HOST:PORT",
                           path);
        else if (strcmp(pfs_json_string(request, "op"), "safekeeper.list") != 0)
            err = pfs_fail(PFS_EBUSY,
                           "only a mount of %s can change its safekeepers: mount it first", path);
        else
            err = list_here(volume_dir, &catalog, answer);
        pfs_catalog_release(&catalog);
    }
    pfs_volume_dir_close(volume_dir);
    return err;
}

/* clang-format off */
#define ID      {"id", PFS_FIELD_COUNT, "the safekeeper's id", .required = true}
#define ADDRESS {"address", PFS_FIELD_TEXT, "its address, HOST:PORT", .required = true}

const struct pfs_operation pfs_safekeeper_operations[] = {
    {"safekeeper.list", list, .unmounted = unmounted, .reads = true, .role = PFS_ANY_ROLE},
    {"safekeeper.plan", plan, .unmounted = unmounted, .reads = true, .role = PFS_MAY_OWN,
     .fields = {{"id", PFS_FIELD_COUNT}, {"address", PFS_FIELD_TEXT}}},
    {"safekeeper.add", change, .unmounted = unmounted, .fields = {ADDRESS}, .role = PFS_MAY_OWN},
    {"safekeeper.remove", change, .unmounted = unmounted, .fields = {ID}, .role = PFS_MAY_OWN},
    {"safekeeper.replace", change, .unmounted = unmounted, .fields = {ID, ADDRESS},
     .role = PFS_MAY_OWN},
    {0},
};
