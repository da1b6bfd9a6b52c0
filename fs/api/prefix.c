#include "fs/api/prefix.h"

#include <string.h>

#include "base/cancel.h"
#include "base/clock.h"
#include "fs/api/forward.h"
#include "fs/node/node_table.h"
#include "fs/node/peers.h"

bool pfs_prefix_allows(const struct pfs_rights *rights, enum pfs_right right)
{
    for (const struct pfs_grant *g = rights->grants; g < rights->grants + rights->n; g++)
        if (g->all_volumes && g->branch == 0 && g->right >= right)
            return true;
    return false;
}

static int admit(const struct pfs_operation *op, const struct pfs_rights *rights)
{
    const enum pfs_right right = op->role > 0 ? (enum pfs_right)op->role : PFS_MAY_OWN;

    if (op->place != PFS_AT_PREFIX)
        return pfs_fail(PFS_EINVAL, "%s applies to one volume: name it, as in pagefs://HOSTS/NAME",
                        op->name);
    if (op->role == PFS_ANY_ROLE || pfs_prefix_allows(rights, right))
        return 0;
    return pfs_fail(PFS_EACCES,
                    "%s needs a certificate with the role %s for all volumes; `pagefs cert volume "
                    "DIR NAME '*'` makes one",
                    op->name, pfs_right_role(right));
}

int pfs_api_serve_prefix(void *table, const struct pfs_rights *rights, const char *text, size_t len,
                         char **out)
{
    json_error_t error;
    json_t *request = json_loadb(text, len, JSON_REJECT_DUPLICATES, &error), *answer;
    const struct pfs_operation *op = pfs_operation_find(pfs_json_string(request, "op"));
    int err;

    if (!request)
        return pfs_fail(PFS_EINVAL, "the request is not JSON: %s", error.text);
    answer = json_object();
    err = answer ? pfs_operation_check(op, request) : pfs_fail(PFS_ENOMEM, "out of memory");
    if (!err && op && !(err = admit(op, rights)))
        err = op->run_prefix(table, rights, request, answer);
    answer = pfs_api_answer(err, answer);
    *out = answer ? json_dumps(answer, JSON_COMPACT) : NULL;
    json_decref(answer);
    json_decref(request);
    return *out ? 0 : pfs_fail(PFS_ENOMEM, "out of memory");
}

static int ask_one(struct pfs_node_table *t, const char *address, const json_t *request,
                   json_t *answer)
{
    static const struct pfs_rights own = {.n = 1, .grants = {{PFS_MAY_OWN, .all_volumes = true}}};
    const struct pfs_mount_options *opt = pfs_node_table_options(t);
    const struct pfs_path url = pfs_path(PFS_SERVED_SCHEME "%s", address);
    const struct pfs_served_volume_config config = {.url = url.s,
                                                    .or_all = true,
                                                    .ca_file = opt->ca,
                                                    .cert_file = opt->cert,
                                                    .key_file = opt->key,
                                                    .wait_ms = 1};
    struct pfs_served_volume *served;
    int err;

    if (strcmp(address, pfs_peers_self(pfs_node_table_peers(t))) == 0)
        return pfs_operation_find(pfs_json_string(request, "op"))
            ->run_prefix(t, &own, request, answer);
    err = pfs_served_volume_connect(&config, &served);
    if (err)
        return err;
    err = pfs_forward_ask(served, NULL, request, answer);
    pfs_served_volume_close(served);
    return err;
}

json_t *pfs_prefix_ask_all(struct pfs_node_table *t, const json_t *request, unsigned timeout_s)
{
    json_t *peers = pfs_peers_status(pfs_node_table_peers(t)), *peer;
    size_t i;

    json_array_foreach(peers, i, peer) {
        json_t *answer = json_object();
        int err;

        pfs_cancel_at(pfs_mono_ns() + (pfs_json_bool(peer, "live") ? timeout_s : 1) * PFS_NS_PER_S);
        err = ask_one(t, pfs_json_string(peer, "address"), request, answer);
        pfs_cancel_at(0);
        if (!err)
            json_object_set(peer, "answer", answer);
        pfs_json_set_text(peer, "why",
                          !err                   ? ""
                          : err == PFS_ECANCELED ? "it didn't answer in time"
                                                 : pfs_err_message());
        json_decref(answer);
    }
    return peers;
}
