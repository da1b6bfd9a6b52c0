#include "fs/api/cluster_status.h"

#include <unistd.h>

#include "base/bytes.h"
#include "base/uuid.h"
#include "consensus/client/safekeeper_reports.h"
#include "fs/api/forward.h"
#include "fs/api/zone_loss.h"
#include "fs/node/member_change.h"
#include "fs/node/safekeepers.h"
#include "fs/volume/volume_follow.h"
#include "net/address.h"

struct stages {
    uint64_t term;
    pfs_lsn written, committed, applied, published;
    uint64_t commit_lag_bytes, apply_lag_bytes, publish_lag_bytes;
    const char *writer; /* borrowed; NULL: there is none */
};

#define STAGE(field) PFS_METRIC_AT(struct stages, field)

const struct pfs_metric pfs_stage_metrics[] = {
    {"term", PFS_GAUGE, PFS_UNIT_NONE, "incremented by each new writer; 0 without safekeepers",
     STAGE(term)},
    {"written", PFS_GAUGE, PFS_UNIT_LSN, "the writer has sent everything below", STAGE(written)},
    {"committed", PFS_GAUGE, PFS_UNIT_LSN, "everything below is durable", STAGE(committed)},
    {"applied", PFS_GAUGE, PFS_UNIT_LSN, "everything below is served", STAGE(applied)},
    {"published", PFS_GAUGE, PFS_UNIT_LSN,
     "everything below is in object storage; for a volume in a directory, in layers",
     STAGE(published)},
    {"commit_lag_bytes", PFS_GAUGE, PFS_UNIT_BYTES, "written, but not committed",
     STAGE(commit_lag_bytes)},
    {"apply_lag_bytes", PFS_GAUGE, PFS_UNIT_BYTES, "committed, but not applied",
     STAGE(apply_lag_bytes)},
    {"publish_lag_bytes", PFS_GAUGE, PFS_UNIT_BYTES, "applied, but not published",
     STAGE(publish_lag_bytes)},
    {0},
};

static pfs_lsn lsn_of(const json_t *object, const char *field)
{
    const char *text = json_string_value(json_object_get(object, field));
    pfs_lsn lsn;

    return text && pfs_lsn_parse(text, &lsn) == 0 ? lsn : 0;
}

/* What one safekeeper says of the branch. Only the newest term tells who writes, and how far. */
static void add_report(const json_t *branch, struct stages *s)
{
    const uint64_t term = (uint64_t)json_integer_value(json_object_get(branch, "term"));

    s->committed = pfs_max64(s->committed, lsn_of(branch, "commit"));
    if (term < s->term)
        return;
    if (term > s->term)
        *s = (struct stages){.term = term, .committed = s->committed};
    s->written = pfs_max64(s->written, lsn_of(branch, "write"));
    /* A safekeeper on the writer's own machine may see an address that is useless to others. */
    if (json_is_true(json_object_get(branch, "connected")) &&
        (!s->writer || !pfs_address_is_loopback(pfs_json_string(branch, "writer"))))
        s->writer = json_string_value(json_object_get(branch, "writer"));
}

static void add_reports(const json_t *safekeepers, uint32_t id, struct stages *s)
{
    const json_t *sk, *branch;
    size_t i, k;

    json_array_foreach(safekeepers, i, sk) {
        json_array_foreach(json_object_get(json_object_get(sk, "volume"), "branches"), k, branch) {
            if (json_integer_value(json_object_get(branch, "branch")) == id)
                add_report(branch, s);
        }
    }
}

/* What this process knows of the branch. Opens nothing. */
static void add_own(struct pfs_node *node, uint32_t id, const char *host, struct stages *s)
{
    struct pfs_store *store = pfs_volume_peek(node->volume, id);
    struct pfs_followed_lsns here;
    struct pfs_store_stats stats;

    if (store && pfs_store_role(store) == PFS_STORE_WRITER) {
        pfs_store_stats(store, &stats);
        s->written = pfs_max64(s->written, stats.head);
        s->applied = stats.durable;
        s->published = stats.flushed;
        if (!node->safekeepers)
            s->writer = host;
    } else if (pfs_volume_followed(node->volume, id, &here) == 0) {
        s->applied = here.applied;
        s->published = here.flushed;
    }
    if (store)
        pfs_volume_put(node->volume, store);
    if (node->remote)
        s->published = pfs_remote_published(node->remote, id);
}

/* The stages were looked at one after the other, but what has reached one has passed those before
 * it. A branch's journal begins at `start`. */
static void find_lags(struct stages *s, pfs_lsn start)
{
    s->published = pfs_max64(s->published, start);
    s->applied = pfs_max64(s->applied, s->published);
    s->committed = pfs_max64(s->committed, s->applied);
    s->written = pfs_max64(s->written, s->committed);
    s->commit_lag_bytes = s->written - s->committed;
    s->apply_lag_bytes = s->committed - s->applied;
    s->publish_lag_bytes = s->applied - s->published;
}

static json_t *branch_json(struct pfs_node *node, const struct pfs_branch_ref *ref,
                           const json_t *safekeepers, const char *host)
{
    struct stages s = {0};
    json_t *j = json_object();

    add_reports(safekeepers, ref->id, &s);
    if (ref->made)
        add_own(node, ref->id, host, &s);
    find_lags(&s, ref->start);
    pfs_json_set_text(j, "name", ref->name);
    pfs_json_set_uint(j, "id", ref->id);
    pfs_json_set_bool(j, "unwritten", s.committed <= ref->start);
    json_object_set_new(j, "writer", s.writer ? json_string(s.writer) : json_null());
    pfs_json_set_metrics(j, pfs_stage_metrics, &s);
    return j;
}

static json_t *ask_safekeepers(struct pfs_node *node, struct pfs_members members)
{
    if (!node->safekeepers)
        return json_array();
    pfs_safekeepers_locate(node->safekeepers, &members);
    return pfs_safekeepers_list(node->safekeepers, &members);
}

/* Waits up to two seconds for safekeepers that hang. */
static json_t *describe(struct pfs_node *node)
{
    const struct pfs_catalog *c = pfs_volume_catalog(node->volume);
    json_t *safekeepers = ask_safekeepers(node, c->safekeepers), *branches = json_array(), *sk;
    char host[256] = "";
    size_t at;

    gethostname(host, sizeof(host) - 1);
    for (unsigned i = 0; i < c->n_branches; i++)
        if (*c->branches[i].name)
            json_array_append_new(branches, branch_json(node, &c->branches[i], safekeepers, host));
    pfs_volume_catalog_put(node->volume, c);
    json_array_foreach(safekeepers, at, sk) {
        json_object_del(sk, "volume"); /* large, and summed up in `branches` */
    }
    return json_pack("{s:{s:o, s:I, s:s?}, s:o, s:o}", "server", "host", pfs_json_text(host), "pid",
                     (json_int_t)getpid(), "address", node->opt->listen, "safekeepers", safekeepers,
                     "branches", branches);
}

void pfs_cluster_status_sum(struct pfs_node *node, const struct pfs_reports *reports, json_t *j)
{
    static const char *const lags[] = {"commit_lag_bytes", "apply_lag_bytes", "publish_lag_bytes"};
    const struct pfs_catalog *c = pfs_volume_catalog(node->volume);
    json_t *safekeepers = json_array(), *writers = json_array();
    uint8_t uuid[16];

    pfs_uuid_of_journals(pfs_volume_dir_info(node->volume_dir)->uuid, c->incarnation, uuid);
    for (unsigned i = 0; i < reports->n; i++)
        json_array_append_new(
            safekeepers, json_pack("{s:O*}", "volume", pfs_report_volume(&reports->at[i], uuid)));
    for (const struct pfs_branch_ref *ref = c->branches; ref < c->branches + c->n_branches; ref++) {
        json_t *branch = *ref->name ? branch_json(node, ref, safekeepers, NULL) : NULL;

        pfs_json_set_uint(j, "n_branches", pfs_json_uint(j, "n_branches") + (branch != NULL));
        for (unsigned i = 0; i < 3; i++)
            pfs_json_set_uint(j, lags[i],
                              pfs_json_uint(j, lags[i]) + pfs_json_uint(branch, lags[i]));
        if (*pfs_json_string(branch, "writer"))
            json_array_append_new(writers, json_pack("{s:s, s:s}", "branch", ref->name, "writer",
                                                     pfs_json_string(branch, "writer")));
        json_decref(branch);
    }
    pfs_volume_catalog_put(node->volume, c);
    json_decref(safekeepers);
    json_object_set_new(j, "writers", writers);
}

int pfs_cluster_status_ask(struct pfs_served_volume *served, struct pfs_volume *vol,
                           const json_t *request, json_t *answer)
{
    const int err = pfs_forward_ask(served, vol, request, answer);

    if (err)
        return err;
    pfs_served_volume_probe(served);
    json_object_set_new(answer, "pageservers", pfs_served_volume_status(served));
    if (!pfs_served_volume_is_one_of_many(served)) /* its owner doesn't know who stands by */
        pfs_zone_loss_set(answer, json_object_get(answer, "safekeepers"),
                          json_object_get(answer, "pageservers"));
    return 0;
}

/* Commits nothing first: it has to work without a quorum, and to show the lags as they are. */
static int cluster_status(struct pfs_node *node, const json_t *request, json_t *answer)
{
    if (node->served)
        return pfs_cluster_status_ask(node->served, node->volume, request, answer);
    pfs_safekeepers_trim_status(node->safekeepers, answer);
    pfs_member_change_status(node->member_change, answer);
    if (json_object_update_new(answer, describe(node)))
        return pfs_fail(PFS_ENOMEM, "out of memory");
    pfs_zone_loss_set_for(answer, json_object_get(answer, "safekeepers"), node);
    return 0;
}

static int unmounted(const char *dir, const json_t *request, json_t *answer)
{
    (void)request;
    (void)answer;
    return pfs_fail(PFS_ENOENT,
                    "%s is neither mounted nor served on this machine: run this where it is "
                    "mounted or served, or try `pagefs status`",
                    dir);
}

/* clang-format off */
const struct pfs_operation pfs_cluster_operations[] = {
    {"cluster.status", cluster_status, .unmounted = unmounted, .reads = true,
     .place = PFS_AT_DAEMON, .role = PFS_ANY_ROLE,
     .token = {PFS_TOKEN_LIST, "show safekeepers, pageservers and lags", .whole = true}},
    {0},
};
