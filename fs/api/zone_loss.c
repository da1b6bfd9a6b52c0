#include "fs/api/zone_loss.h"

#include <string.h>

#include "base/json.h"
#include "consensus/client/safekeeper_reports.h"
#include "fs/api/prefix_journals.h"
#include "fs/node/peers.h"
#include "fs/node/safekeepers.h"
#include "net/zones.h"

#define ASK_MS 1000 /* /health waits while metrics are collected */

/* --- from lists of servers -------------------------------------------------------------------- */

/* Why a safekeeper that answers refuses appends; NULL: it doesn't. */
static const char *why_refusing(const json_t *server)
{
    const char *impaired = pfs_json_string(server, "impaired");

    if (pfs_json_bool(json_object_get(server, "disk"), "full"))
        return "has a full disk";
    if (strcmp(impaired, "quota") == 0)
        return "has used up the volume's quota";
    if (strcmp(impaired, "damage") == 0)
        return "has a damaged journal";
    return NULL;
}

static enum pfs_zoned_state state_of(const json_t *server)
{
    const char *state = pfs_json_string(server, "state");

    if (strcmp(state, "stranger") == 0)
        return PFS_ZONED_GONE;
    if (strcmp(state, "missing") == 0 || json_is_false(json_object_get(server, "live")) ||
        pfs_json_bool(server, "away") || pfs_json_bool(server, "unfit"))
        return PFS_ZONED_SILENT;
    return why_refusing(server) ? PFS_ZONED_SILENT : PFS_ZONED_THERE;
}

static void read_servers(const json_t *list, struct pfs_zoned_servers *out)
{
    const json_t *server;

    for (out->n = 0; out->n < PFS_ZONED_MAX && (server = json_array_get(list, out->n)); out->n++)
        out->at[out->n] = (struct pfs_zoned_server){.address = pfs_json_string(server, "address"),
                                                    .zone = pfs_json_string(server, "zone"),
                                                    .state = state_of(server),
                                                    .why = why_refusing(server)};
}

static void add_verdict(json_t *loss, struct pfs_zone_verdict v)
{
    json_t *j = json_object(), *zones = json_array();

    for (unsigned i = 0; i < v.n_fatal; i++)
        json_array_append_new(zones, pfs_json_text(v.fatal[i]));
    pfs_json_set_bool(j, "survive", v.outcome == PFS_ZONE_SURVIVES);
    pfs_json_set_bool(j, "known", v.outcome != PFS_ZONE_UNKNOWN);
    json_object_set_new(j, "zones", zones);
    pfs_json_set_text(j, "text", pfs_zone_verdict_text(&v).s);
    json_object_set_new(loss, v.what, j);
}

void pfs_zone_loss_set(json_t *j, const json_t *safekeepers, const json_t *pageservers)
{
    struct pfs_zoned_servers keepers, servers;
    json_t *loss;

    read_servers(safekeepers, &keepers);
    read_servers(pageservers, &servers);
    if (!pfs_zones_are_used(&keepers) && !pfs_zones_are_used(&servers))
        return;
    loss = json_object();
    if (keepers.n > 0)
        add_verdict(loss, pfs_zones_judge_commits(&keepers));
    if (servers.n > 0)
        add_verdict(loss, pfs_zones_judge_reads(&keepers, &servers));
    json_object_set_new(j, "zone_loss", loss);
}

/* The owner of one volume in object storage doesn't know who stands by; its mounts do. Those of
 * many volumes aren't connected to all pageservers; their owner is. NULL: they aren't known. */
static json_t *pageservers_of(struct pfs_node *node)
{
    if (node->config.peers)
        return pfs_peers_status(node->config.peers);
    if (node->served && !pfs_served_volume_is_one_of_many(node->served)) {
        pfs_served_volume_probe(node->served);
        return pfs_served_volume_status(node->served);
    }
    if (node->pageserver && !node->remote && !node->served)
        return json_pack("[{s:s, s:s*}]", "address", node->opt->listen, "zone", node->opt->zone);
    return NULL;
}

void pfs_zone_loss_set_for(json_t *j, const json_t *safekeepers, struct pfs_node *node)
{
    json_t *pageservers = pageservers_of(node);

    pfs_zone_loss_set(j, safekeepers, pageservers);
    json_decref(pageservers);
}

/* --- asking the safekeepers ------------------------------------------------------------------- */

/* Add the reports of the members that weren't asked yet; null for those that don't answer. */
static void ask_new(const struct pfs_members *members, struct pfs_tls *tls, json_t *asked)
{
    static const uint8_t no_volume[16] = {1}; /* so that the reports are short */
    struct pfs_members new = {0};
    struct pfs_reports reports;

    for (unsigned i = 0; i < members->n; i++)
        if (!json_object_get(asked, members->at[i].address))
            new.at[new.n++] = members->at[i];
    if (new.n == 0 || pfs_reports_ask(&new, tls, no_volume, ASK_MS, &reports))
        return;
    for (const struct pfs_report *r = reports.at; r < reports.at + reports.n; r++)
        json_object_set(asked, r->address, r->doc ? r->doc : json_null());
    pfs_reports_release(&reports);
}

/* journals: the uuid of a volume's journals, or zeros. */
static json_t *list_members(const struct pfs_members *members, struct pfs_tls *tls,
                            const uint8_t journals[16], json_t *asked)
{
    json_t *list = json_array();

    ask_new(members, tls, asked);
    for (const struct pfs_member *m = members->at; m < members->at + members->n; m++) {
        const struct pfs_report report = {.doc = json_object_get(asked, m->address)};

        json_array_append_new(list, pfs_report_describe(m, &report, journals));
    }
    return list;
}

void pfs_zone_loss_ask(json_t *j, struct pfs_node *node, json_t *asked)
{
    const struct pfs_catalog *c;
    struct pfs_members members;
    uint8_t journals[16];
    json_t *safekeepers;

    if (!node->opt->zone || !node->safekeepers)
        return;
    c = pfs_volume_catalog(node->volume);
    members = c->safekeepers;
    pfs_uuid_of_journals(pfs_volume_dir_info(node->volume_dir)->uuid, c->incarnation, journals);
    pfs_volume_catalog_put(node->volume, c);
    pfs_safekeepers_locate(node->safekeepers, &members);
    safekeepers = list_members(&members, pfs_safekeepers_tls(node->safekeepers), journals, asked);
    pfs_zone_loss_set_for(j, safekeepers, node);
    json_decref(safekeepers);
}

void pfs_zone_loss_ask_table(json_t *j, struct pfs_node_table *t, json_t *asked)
{
    static const uint8_t none[16];
    json_t *safekeepers, *pageservers;
    struct pfs_members members;

    if (!pfs_node_table_options(t)->zone)
        return;
    pfs_prefix_safekeepers(t, &members);
    safekeepers = list_members(&members, pfs_node_table_tls(t), none, asked);
    pageservers = pfs_peers_status(pfs_node_table_peers(t));
    pfs_zone_loss_set(j, safekeepers, pageservers);
    json_decref(safekeepers);
    json_decref(pageservers);
}
