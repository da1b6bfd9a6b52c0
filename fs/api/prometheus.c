#include "fs/api/prometheus.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/json.h"
#include "base/problems.h"
#include "fs/api/follower_report.h"
#include "fs/api/status.h"
#include "fs/api/zone_loss.h"
#include "fs/node/latency.h"
#include "fs/serve/disk_pages.h"
#include "fs/serve/ingest.h"

#define PREFIX "pagefs_"

/* Where in the status the values of a table are: status[path[0]][path[1]] is an object, or a list
 * of objects that are told apart by their field `key`. Of each, `part` has the values. */
struct group {
    const char *prefix;
    const struct pfs_metric *table;
    const char *path[2], *label, *key, *part;
};

#define ROW(n, k, text)                                                                            \
    {                                                                                              \
        .name = (n), .kind = (k), .help = (text)                                                   \
    }
#define TABLE(...) ((const struct pfs_metric[]){__VA_ARGS__, {0}})

static const struct pfs_metric zone_loss[] = {
    ROW("survive", PFS_GAUGE, "true: they are known to survive the loss of any one zone"),
    ROW("known", PFS_GAUGE, "false: that depends on a server that is unavailable, or has no zone"),
    {0},
};

static const struct group groups[] = {
    {PREFIX "memory_", TABLE(ROW("rss_bytes", PFS_GAUGE, "memory of the process")),
     .path = {"memory"}},
    {PREFIX "priority_",
     TABLE(ROW("raised", PFS_COUNTER, "periods of 50 ms with raised priority, for busy CPUs"),
           ROW("limited", PFS_COUNTER, "periods in which a thread was over its share of CPU")),
     .path = {"priority"}},
    {PREFIX "supervisor_",
     TABLE(ROW("restarts", PFS_COUNTER, "processes that were replaced"),
           ROW("crashes", PFS_COUNTER, "processes that died")),
     .path = {"supervisor"}},
    {PREFIX "follower_",
     TABLE(ROW("following", PFS_GAUGE, "true: pagefs follow replicates its source"),
           ROW("gaps", PFS_GAUGE, "tables and other objects that may differ from the source"),
           ROW("lag_seconds", PFS_GAUGE, "how far the follower is behind its source")),
     .path = {"follower"}},
    {PREFIX "production_",
     TABLE(
         ROW("expected", PFS_GAUGE, "true: a production database should run on this mount"),
         ROW("unchecked", PFS_GAUGE, "true: its state can't be found out; pagefs status says why")),
     .path = {"production"}},
    {PREFIX "replicas_",
     TABLE(ROW("current", PFS_GAUGE, "running replicas that serve current data"),
           ROW("failing", PFS_GAUGE, "running replicas that serve old data, or admit no clients"),
           ROW("unchecked", PFS_GAUGE,
               "running replicas that can't be asked; pagefs status says why"),
           ROW("lag_seconds", PFS_GAUGE, "the least that the slowest replica is behind")),
     .path = {"replicas"}},
    {PREFIX "branch_", pfs_store_metrics, {"branches"}, "branch", "name", "store"},
    {PREFIX "tree_", pfs_tree_metrics, {"branches"}, "branch", "name", "tree"},
    {PREFIX "redo_", pfs_redo_metrics, .path = {"redo"}},
    {PREFIX "scratch_", pfs_scratch_metrics, .path = {"scratch"}},
    {PREFIX "home_", pfs_home_metrics, .path = {"home"}},
    {PREFIX "verified_",
     TABLE(ROW("age_seconds", PFS_GAUGE,
               "time since all stored data was found intact; of many volumes, the longest")),
     .path = {"verified"}},
    {PREFIX "replication_",
     TABLE(ROW("quorum", PFS_GAUGE, "true: enough safekeepers answer"),
           ROW("trim_off", PFS_GAUGE,
               "true: a safekeeper keeps all journal; pagefs status says why")),
     .path = {"replication"}},
    {PREFIX "replication_",
     TABLE(ROW("lag_bytes", PFS_GAUGE, "journal that a safekeeper lacks"),
           ROW("sent_bytes", PFS_COUNTER, "data sent to a safekeeper")),
     {"replication", "safekeepers"},
     "safekeeper",
     "address",
     NULL},
    {PREFIX "client_", pfs_pageserver_metrics, {"pageservers"}, "pageserver", "address", NULL},
    {PREFIX "disk_cache_", pfs_disk_pages_metrics, .path = {"disk_cache"}},
    {PREFIX "pageserver_", pfs_serving_metrics, .path = {"pageserver"}},
    {PREFIX "ingest_", pfs_ingest_metrics, {"followed"}, "branch", "name", NULL},
    {PREFIX "volumes_", pfs_node_table_metrics, .path = {"table"}},
    {PREFIX "peer_",
     TABLE(ROW("live", PFS_GAUGE, "true: a pageserver of the prefix answers"),
           ROW("drained", PFS_GAUGE, "true: a pageserver of the prefix is drained")),
     {"table", "pageservers"},
     "pageserver",
     "address",
     NULL},
    {PREFIX "zone_loss_commits_", zone_loss, .path = {"zone_loss", "commits"}},
    {PREFIX "zone_loss_reads_", zone_loss, .path = {"zone_loss", "reads"}},
};

struct label {
    char s[1024];
};

static struct label escaped(const json_t *object, const char *field)
{
    const char *text = json_string_value(json_object_get(object, field));
    struct label out;
    size_t len = 0;

    for (; text && *text && len < sizeof(out.s) - 2; text++) {
        if (strchr("\"\\\n", *text))
            out.s[len++] = '\\';
        out.s[len++] = *text == '\n' ? 'n' : *text;
    }
    out.s[len] = '\0';
    return out;
}

static uint64_t number(const json_t *value)
{
    return json_is_true(value) ? 1 : (uint64_t)json_integer_value(value);
}

/* The labels of a volume and a comma, to stand before others; "" for the process itself. */
static struct pfs_path volume_label(const char *volume)
{
    return *volume ? pfs_path("%s,", volume) : pfs_path("%s", "");
}

static void put_sample(FILE *f, const struct group *g, const struct pfs_metric *m,
                       const char *volume, const json_t *object)
{
    const json_t *value;
    char field[64];

    snprintf(field, sizeof(field), "%s%s", m->name, m->unit == PFS_UNIT_LSN ? "_bytes" : "");
    value = json_object_get(g->part ? json_object_get(object, g->part) : object, field);
    if (value && !g->label && !*volume)
        pfs_metric_sample(f, g->prefix, m, number(value), NULL);
    else if (value && !g->label)
        pfs_metric_sample(f, g->prefix, m, number(value), "%s", volume);
    else if (value && *escaped(object, g->key).s) /* branches without a name can't be told apart */
        pfs_metric_sample(f, g->prefix, m, number(value), "%s%s=\"%s\"", volume_label(volume).s,
                          g->label, escaped(object, g->key).s);
}

/* Prometheus wants single numbers, and times only in seconds. */
static bool is_exported(const struct pfs_metric *m)
{
    const char *unit = strrchr(m->name, '_');

    return m->size <= sizeof(uint64_t) &&
           (!unit || (strcmp(unit, "_ms") != 0 && strcmp(unit, "_s") != 0));
}

static void put_group(FILE *f, const struct group *g, json_t *all)
{
    const char *volume;
    json_t *status;

    for (const struct pfs_metric *m = g->table; m->name; m++) {
        if (!is_exported(m))
            continue;
        pfs_metric_head(f, g->prefix, m);
        json_object_foreach(all, volume, status) {
            const json_t *at = json_object_get(status, g->path[0]);

            if (g->path[1])
                at = json_object_get(at, g->path[1]);
            for (size_t i = 0; i < (g->label ? json_array_size(at) : 1); i++)
                put_sample(f, g, m, volume, g->label ? json_array_get(at, i) : at);
        }
    }
}

static void put_latency(FILE *f, const char *volume, const json_t *one)
{
    const struct pfs_path op =
        pfs_path("%sop=\"%s\"", volume_label(volume).s, escaped(one, "op").s);
    uint64_t sum = 0;

    for (unsigned i = 0; i < PFS_LATENCY_BUCKETS; i++) {
        char limit[32] = "+Inf";

        if (i < PFS_LATENCY_BUCKETS - 1)
            snprintf(limit, sizeof(limit), "%.6f", (double)(PFS_LATENCY_FIRST_US << i) / 1e6);
        sum += number(json_array_get(json_object_get(one, "buckets"), i));
        fprintf(f, PREFIX "request_seconds_bucket{%s,le=\"%s\"} %" PRIu64 "\n", op.s, limit, sum);
    }
    fprintf(f, PREFIX "request_seconds_sum{%s} %.6f\n", op.s,
            (double)number(json_object_get(one, "sum_ns")) / 1e9);
    fprintf(f, PREFIX "request_seconds_count{%s} %" PRIu64 "\n", op.s, sum);
}

static void count_problem(void *counts, enum pfs_problem_kind kind, unsigned count,
                          uint64_t lasts_ns, const char *text)
{
    (void)lasts_ns, (void)text;
    ((unsigned *)counts)[kind] = count;
}

static void put_problems(FILE *f, const struct pfs_metric *m, const char *volume,
                         const json_t *status)
{
    const json_t *list = json_object_get(status, "problems");

    for (unsigned kind = 0; kind < PFS_PROBLEM_LIMIT; kind++) {
        const char *name = pfs_problem_help[kind].name;
        uint64_t count = 0;

        for (size_t i = 0; i < json_array_size(list); i++)
            if (strcmp(pfs_json_string(json_array_get(list, i), "kind"), name) == 0)
                count = pfs_json_uint(json_array_get(list, i), "count");
        pfs_metric_sample(f, PREFIX, m, count, "%skind=\"%s\"", volume_label(volume).s, name);
    }
}

static void put_general(FILE *f, json_t *all)
{
    static const struct pfs_metric
        info = ROW("info", PFS_GAUGE, "1, with version, uuid and mountpoint as labels"),
        problems = ROW("problems", PFS_GAUGE,
                       "what fails at the moment, by kind; pagefs status says more"),
        unsent =
            ROW("unsent", PFS_GAUGE,
                "branches and directories with writes that weren't uploaded before a takeover"),
        requests = ROW("requests", PFS_COUNTER, "requests of the kernel, by op"),
        latency = ROW("request_seconds", PFS_HISTOGRAM,
                      "time to answer a request, by op: read, write, fsync, other");
    json_t *status = json_object_get(all, ""), *value;
    const char *op, *volume;
    size_t i;

    pfs_metric_head(f, PREFIX, &info);
    json_object_foreach(all, volume, value) {
        pfs_metric_sample(f, PREFIX, &info, 1, "%sversion=\"%s\",uuid=\"%s\",mountpoint=\"%s\"",
                          volume_label(volume).s, escaped(status ? status : value, "version").s,
                          escaped(value, "uuid").s, escaped(value, "mountpoint").s);
    }
    pfs_metric_head(f, PREFIX, &problems);
    json_object_foreach(all, volume, value) {
        put_problems(f, &problems, volume, value);
    }
    pfs_metric_head(f, PREFIX, &unsent);
    json_object_foreach(all, volume, value) {
        const json_t *list = json_object_get(value, "unsent");

        if (list)
            pfs_metric_sample(f, PREFIX, &unsent, json_array_size(list), *volume ? "%s" : NULL,
                              volume);
    }
    pfs_metric_head(f, PREFIX, &requests);
    json_object_foreach(all, volume, status) {
        json_object_foreach(json_object_get(status, "requests"), op, value) {
            pfs_metric_sample(f, PREFIX, &requests, number(value), "%sop=\"%s\"",
                              volume_label(volume).s, op);
        }
    }
    pfs_metric_head(f, PREFIX, &latency);
    json_object_foreach(all, volume, status) {
        json_array_foreach(json_object_get(status, "latency"), i, value) {
            put_latency(f, volume, value);
        }
    }
}

/* all: the status of each volume by its labels, and that of the process by "". Takes it. */
static char *make_text(json_t *all)
{
    char *text = NULL;
    size_t len;
    FILE *f = all ? open_memstream(&text, &len) : NULL;

    if (f) {
        put_general(f, all);
        for (size_t i = 0; i < sizeof(groups) / sizeof(*groups); i++)
            put_group(f, &groups[i], all);
        if (fclose(f) != 0) {
            free(text);
            text = NULL;
        }
    }
    json_decref(all);
    return text;
}

/* Whether pagefs itself has any. */
static bool has_problems(struct pfs_problems *list)
{
    static const unsigned none[PFS_PROBLEM_LIMIT];
    unsigned counts[PFS_PROBLEM_LIMIT] = {0};

    pfs_problems_each(list, count_problem, counts);
    counts[PFS_PROBLEM_HISTORY] = 0; /* only a warning */
    counts[PFS_PROBLEM_PRODUCTION] = 0;
    counts[PFS_PROBLEM_RESTART] = 0;
    counts[PFS_PROBLEM_REPLICA] = 0;
    counts[PFS_PROBLEM_OUTSIDE] = counts[PFS_PROBLEM_UNPROTECTED] = 0;
    return memcmp(counts, none, sizeof(none)) != 0;
}

static int start(const struct pfs_mount_options *opt, const struct pfs_metrics_source *source,
                 struct pfs_metrics_http **out)
{
    const int err = opt->metrics ? pfs_metrics_http_start(opt->metrics, source, out) : 0;

    return err ? pfs_context(err, "option metrics") : 0;
}

/* --- the mounts of a machine ------------------------------------------------------------------ */

void pfs_prometheus_put_mounts(FILE *f, const json_t *mounts)
{
    json_t *all = json_object(), *mount;
    char *text;
    size_t i;

    json_array_foreach(mounts, i, mount) {
        const struct pfs_path labels = pfs_path(
            "claim=\"%s\",target=\"%s\"", escaped(mount, "claim").s, escaped(mount, "target").s);

        json_object_set(all, labels.s, json_object_get(mount, "status"));
    }
    text = make_text(all);
    fputs(text ? text : "", f);
    free(text);
}

/* --- one node --------------------------------------------------------------------------------- */

static char *text_of_node(void *node)
{
    json_t *status = pfs_status_json(node), *asked = json_object();

    pfs_zone_loss_ask(status, node, asked);
    json_decref(asked);
    return make_text(json_pack("{s:o}", "", status));
}

/* This leaves the database out, whose start may be waiting for a healthy mount. */
static const char *why_node_is_unfit(void *ctx)
{
    struct pfs_node *node = ctx;
    static _Thread_local char lag[128];
    unsigned counts[PFS_PROBLEM_LIMIT] = {0};
    struct pfs_remote_stats home;
    const bool has_home = pfs_remote_stats(node->remote, &home); /* it may begin a problem */

    node->frontend->check_health(node->frontend_ctx);
    json_decref(pfs_follow_status(node));
    pfs_problems_each(node->problems, count_problem, counts);
    if (counts[PFS_PROBLEM_UNSEEN])
        return "there are problems: the mount can't see the programs that write, so it can't keep "
               "their pages whole. Mount as root in the host's pid namespace (hostPID)\n";
    if (has_home && home.published.stall_s) {
        snprintf(lag, sizeof(lag),
                 "there are problems: commits have been waiting for object storage for %llu s; see "
                 "pagefs status\n",
                 (unsigned long long)home.published.stall_s);
        return lag;
    }
    if (has_home && counts[PFS_PROBLEM_UPLOAD]) {
        snprintf(lag, sizeof(lag),
                 "there are problems: object storage lacks the last %llu s; see pagefs status\n",
                 (unsigned long long)home.published.lag_s);
        return lag;
    }
    return has_problems(node->problems) ? "there are problems: see pagefs status\n" : NULL;
}

static const char *why_node_is_unhealthy(void *ctx)
{
    const struct pfs_node *node = ctx;
    const char *why = why_node_is_unfit(ctx);

    if (why)
        return why;
    if (pfs_problem_counts(node->problems, PFS_PROBLEM_PRODUCTION))
        return "there are problems: production accepts no commits here; see pagefs status\n";
    if (pfs_problem_counts(node->problems, PFS_PROBLEM_RESTART))
        return "there are problems: production waits for a restart; see pagefs status\n";
    if (pfs_problem_counts(node->problems, PFS_PROBLEM_REPLICA))
        return "there are problems: a replica serves no current data; see pagefs status\n";
    if (pfs_problem_counts(node->problems, PFS_PROBLEM_OUTSIDE))
        return "there are problems: a part of a database is outside the volume; see pagefs "
               "status\n";
    if (pfs_problem_counts(node->problems, PFS_PROBLEM_UNPROTECTED))
        return "there are problems: the safekeepers don't protect the volume; see pagefs status\n";
    return NULL;
}

int pfs_prometheus_start(struct pfs_node *node, struct pfs_metrics_http **out)
{
    return start(node->opt,
                 &(struct pfs_metrics_source){text_of_node, why_node_is_unhealthy, .ctx = node,
                                              .why_unfit = why_node_is_unfit},
                 out);
}

/* --- a table of nodes ------------------------------------------------------------------------- */

/* The status of a volume in pfs_node_table_status(); NULL: it is closed, and has no problem. */
static json_t *status_of_volume(struct pfs_node_table *t, const json_t *volume, json_t *asked)
{
    const char *text = pfs_json_string(volume, "uuid");
    json_t *problems = json_object_get(volume, "problems");
    struct pfs_node *node;
    uint8_t uuid[16];
    json_t *status;

    if (pfs_uuid_parse(text, uuid) || !pfs_node_table_peek(t, uuid, &node))
        return problems ? json_pack("{s:s, s:O}", "uuid", text, "problems", problems) : NULL;
    status = pfs_status_json(node);
    pfs_zone_loss_ask(status, node, asked);
    pfs_node_table_put(t, node);
    json_object_del(status, "memory");
    json_object_del(status, "priority");
    json_object_del(status, "requests");
    json_object_del(status, "latency");
    return status;
}

static char *text_of_table(void *t)
{
    json_t *own = pfs_status_of_process(pfs_node_table_problems(t)), *all = json_object();
    json_t *table = pfs_node_table_status(t), *asked = json_object(), *volume, *status;
    size_t i;

    pfs_zone_loss_ask_table(own, t, asked);
    json_array_foreach(json_object_get(table, "volumes"), i, volume) {
        if ((status = status_of_volume(t, volume, asked)) != NULL)
            json_object_set_new(all, pfs_path("volume=\"%s\"", escaped(volume, "name").s).s,
                                status);
    }
    json_decref(asked);
    if (json_object_get(table, "verified"))
        json_object_set(own, "verified", json_object_get(table, "verified"));
    json_object_set_new(own, "table", table);
    json_object_set_new(all, "", own);
    return make_text(all);
}

/* Whoever watches this avoids the process, or stops no other, which one volume must not cause. */
static const char *why_table_is_unfit(void *t)
{
    return has_problems(pfs_node_table_problems(t))
               ? "there are problems with the store, the safekeepers or the disk: see the log\n"
               : NULL;
}

static const char *why_table_is_unhealthy(void *t)
{
    const char *why = why_table_is_unfit(t);
    json_t *table = why ? NULL : pfs_node_table_status(t), *volume;
    size_t i;

    json_array_foreach(json_object_get(table, "volumes"), i, volume) {
        if (pfs_status_first_failure(volume))
            why = "a volume has problems: see pagefs cluster status\n";
    }
    json_decref(table);
    return why;
}

int pfs_prometheus_start_table(struct pfs_node_table *t, struct pfs_metrics_http **out)
{
    return start(pfs_node_table_options(t),
                 &(struct pfs_metrics_source){text_of_table, why_table_is_unhealthy, .ctx = t,
                                              .why_unfit = why_table_is_unfit},
                 out);
}
