/* The request "cluster.volumes": all volumes below a prefix, and their pageservers. The pageserver
 * that is asked collects what each of them sees, by "pageserver.volumes". No volume is opened. */
#include <string.h>

#include "base/cancel.h"
#include "base/clock.h"
#include "consensus/client/safekeeper_reports.h"
#include "fs/api/cluster_status.h"
#include "fs/api/prefix.h"
#include "fs/api/prefix_journals.h"
#include "fs/api/status.h"
#include "fs/api/zone_loss.h"

#define ASK_S 5

/* --- what one pageserver sees ----------------------------------------------------------------- */

/* Ask about the journals of one node's volume, or of all volumes if `node` is NULL. */
static int ask_safekeepers(struct pfs_node_table *t, const struct pfs_members *members,
                           struct pfs_node *node, struct pfs_reports *out)
{
    uint8_t journals[16] = {0};

    if (node) {
        const struct pfs_catalog *c = pfs_volume_catalog(node->volume);

        pfs_uuid_of_journals(pfs_volume_dir_info(node->volume_dir)->uuid, c->incarnation, journals);
        pfs_volume_catalog_put(node->volume, c);
    }
    return pfs_reports_ask(members, pfs_node_table_tls(t), journals, 2000, out);
}

/* Its own problems may name any volume, so only a request about all of them gets those. */
static int own_view(struct pfs_node_table *t, const struct pfs_rights *rights,
                    const json_t *request, json_t *answer)
{
    const json_t *only = json_object_get(request, "only");
    json_t *status = pfs_node_table_status(t), *volumes = json_object(), *volume;
    json_t *asked = json_object();
    struct pfs_reports reports = {0};
    struct pfs_members members;
    struct pfs_node *node;
    uint8_t uuid[16];
    size_t i;
    int err = status && volumes ? 0 : pfs_fail(PFS_ENOMEM, "out of memory");

    (void)rights;
    pfs_prefix_safekeepers(t, &members);
    json_array_foreach(json_object_get(status, "volumes"), i, volume) {
        const char *text = pfs_json_string(volume, "uuid");

        if (err ||
            (strcmp(pfs_json_string(volume, "state"), "closed") == 0 &&
             !json_object_get(volume, "problems")) ||
            (only && !json_object_get(only, text)) || (err = pfs_uuid_parse(text, uuid)))
            continue;
        json_object_set(volumes, text, volume);
        if (!pfs_node_table_peek(t, uuid, &node))
            continue;
        if (reports.n < members.n)
            err = ask_safekeepers(t, &members, json_object_size(only) == 1 ? node : NULL, &reports);
        if (!err) {
            pfs_cluster_status_sum(node, &reports, volume);
            pfs_zone_loss_ask(volume, node, asked);
            json_object_set_new(volume, "problems", pfs_problems_json(node->problems));
        }
        pfs_node_table_put(t, node);
    }
    pfs_reports_release(&reports);
    json_decref(asked);
    json_decref(status);
    json_object_set_new(answer, "volumes", volumes);
    json_object_set_new(answer, "problems",
                        only ? json_array() : pfs_problems_json(pfs_node_table_problems(t)));
    return err;
}

/* --- what all see ----------------------------------------------------------------------------- */

/* The volumes that the caller may see, as closed ones; and their uuids as the keys of *only. */
static json_t *visible_volumes(struct pfs_node_table *t, const struct pfs_rights *rights,
                               json_t *only)
{
    json_t *status = pfs_node_table_status(t), *volumes = status ? json_array() : NULL, *volume;
    uint8_t uuid[16];
    size_t i;

    json_array_foreach(json_object_get(status, "volumes"), i, volume) {
        const char *text = pfs_json_string(volume, "uuid");

        if (pfs_uuid_parse(text, uuid) ||
            !pfs_rights_allow(rights, PFS_MAY_READ, uuid, PFS_ANY_BRANCH))
            continue;
        pfs_json_set_bool(only, text, true);
        json_array_append_new(volumes, json_pack("{s:O, s:s, s:s, s:O, s:O*}", "name",
                                                 json_object_get(volume, "name"), "uuid", text,
                                                 "state", "closed", "pageserver",
                                                 json_object_get(volume, "pageserver"), "readers",
                                                 json_object_get(volume, "readers")));
    }
    json_decref(status);
    return volumes;
}

/* While a volume moves, two pageservers know of it. The one that has it open counts. */
static void merge_views(json_t *volume, const json_t *views)
{
    const json_t *view;
    size_t i;

    json_array_foreach(views, i, view) {
        json_t *seen = json_object_get(json_object_get(json_object_get(view, "answer"), "volumes"),
                                       pfs_json_string(volume, "uuid"));

        if (!seen || strcmp(pfs_json_string(volume, "state"), "open") == 0)
            continue;
        json_object_del(volume, "error");
        json_object_update(volume, seen);
        json_object_set(volume, "pageserver", json_object_get(view, "address"));
    }
}

/* Turn a pageserver's view into its description. */
static void describe_pageserver(json_t *view, const json_t *volumes)
{
    const json_t *answer = json_object_get(view, "answer"), *volume;
    unsigned n = 0, n_open = 0;
    size_t i;

    json_array_foreach(volumes, i, volume) {
        if (json_equal(json_object_get(volume, "pageserver"), json_object_get(view, "address"))) {
            n++;
            n_open += strcmp(pfs_json_string(volume, "state"), "open") == 0;
        }
    }
    pfs_json_set_bool(view, "away", !answer);
    pfs_json_set_uint(view, "n_volumes", n);
    pfs_json_set_uint(view, "n_open", n_open);
    json_object_set_new(view, "problems",
                        answer ? json_incref(json_object_get(answer, "problems")) : json_array());
    json_object_del(view, "answer");
    json_object_del(view, "live");
}

/* Asking about a volume that doesn't exist gives the smallest report. */
static json_t *list_safekeepers(struct pfs_node_table *t)
{
    static const uint8_t no_volume[16] = {1};
    struct pfs_members members;

    pfs_prefix_safekeepers(t, &members);
    return pfs_reports_list(&members, pfs_node_table_tls(t), NULL, no_volume);
}

/* Without the store, it shows the volumes that it knew last, and that problem. */
static int overview(struct pfs_node_table *t, const struct pfs_rights *rights,
                    const json_t *request, json_t *answer)
{
    json_t *ask = json_pack("{s:s, s:{}}", "op", "pageserver.volumes", "only");
    json_t *volumes, *views = NULL, *j;
    size_t i;

    (void)request;
    pfs_cancel_at(pfs_mono_ns() + ASK_S * PFS_NS_PER_S);
    (void)!pfs_registry_refresh(pfs_node_table_registry(t));
    pfs_cancel_at(0);
    volumes = visible_volumes(t, rights, json_object_get(ask, "only"));
    if (pfs_prefix_allows(rights, PFS_MAY_READ))
        json_object_del(ask, "only");
    if (ask && volumes)
        views = pfs_prefix_ask_all(t, ask, ASK_S);
    json_decref(ask);
    json_array_foreach(volumes, i, j)
        merge_views(j, views);
    json_array_foreach(views, i, j)
        describe_pageserver(j, volumes);
    if (json_object_set_new(answer, "volumes", volumes) |
        json_object_set_new(answer, "pageservers", views) |
        json_object_set_new(answer, "safekeepers", list_safekeepers(t)))
        return pfs_fail(PFS_ENOMEM, "out of memory");
    pfs_zone_loss_set(answer, json_object_get(answer, "safekeepers"), views);
    return 0;
}

/* clang-format off */
const struct pfs_operation pfs_overview_operations[] = {
    {"cluster.volumes", .run_prefix = overview, .place = PFS_AT_PREFIX, .reads = true,
     .role = PFS_ANY_ROLE},
    {"pageserver.volumes", .run_prefix = own_view, .place = PFS_AT_PREFIX, .reads = true,
     .fields = {{"only", PFS_FIELD_ANY}}, .role = PFS_MAY_READ},
    {0},
};
