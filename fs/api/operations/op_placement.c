/* Operations on the pageservers of a prefix: showing the volumes of each, and draining a
 * pageserver. */
#include "base/json.h"
#include "fs/api/operation.h"
#include "fs/node/node_table.h"
#include "fs/node/peers.h"

static int ping(struct pfs_node_table *table, const struct pfs_rights *rights,
                const json_t *request, json_t *answer)
{
    (void)rights, (void)request;
    pfs_peers_pong(pfs_node_table_peers(table), answer);
    pfs_json_set_uint(answer, "leaving", pfs_node_table_leaving(table));
    return 0;
}

static int status(struct pfs_node_table *table, const struct pfs_rights *rights,
                  const json_t *request, json_t *answer)
{
    (void)rights, (void)request;
    return json_object_update_new(answer, pfs_node_table_status(table))
               ? pfs_fail(PFS_ENOMEM, "out of memory")
               : 0;
}

static int set_drained(struct pfs_node_table *table, const json_t *request, bool drained,
                       json_t *answer)
{
    struct pfs_peers *peers = pfs_node_table_peers(table);
    const char *address;
    int err = pfs_peers_drain(peers, pfs_arg_text(request, "host"), drained, &address);

    if (!err)
        err = pfs_node_table_await_moves(table);
    if (err)
        return err;
    pfs_json_set_text(answer, "address", address);
    json_object_set_new(answer, "pageservers", pfs_peers_status(peers));
    return 0;
}

static int drain(struct pfs_node_table *table, const struct pfs_rights *rights,
                 const json_t *request, json_t *answer)
{
    (void)rights;
    return set_drained(table, request, true, answer);
}

static int undrain(struct pfs_node_table *table, const struct pfs_rights *rights,
                   const json_t *request, json_t *answer)
{
    (void)rights;
    return set_drained(table, request, false, answer);
}

const struct pfs_operation pfs_placement_operations[] = {
    {"pageserver.ping", .run_prefix = ping, .reads = true, .place = PFS_AT_PREFIX,
     .role = PFS_MAY_READ},
    {"pageserver.status", .run_prefix = status, .reads = true, .place = PFS_AT_PREFIX,
     .role = PFS_MAY_READ},
    {"pageserver.drain", .run_prefix = drain, .place = PFS_AT_PREFIX,
     .fields = {{"host", PFS_FIELD_TEXT, "the pageserver's host", true}}},
    {"pageserver.undrain", .run_prefix = undrain, .place = PFS_AT_PREFIX,
     .fields = {{"host", PFS_FIELD_TEXT, "the pageserver's host", true}}},
    {0},
};
