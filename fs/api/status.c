#include "fs/api/status.h"

#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/log.h"
#include "base/priority.h"
#include "base/problems.h"
#include "base/proc_files.h"
#include "base/program_version.h"
#include "fs/api/follower_report.h"
#include "fs/node/member_change.h"
#include "fs/node/safekeepers.h"
#include "fs/serve/ingest.h"
#include "fs/store/stats_json.h"
#include "fs/tree/scratch.h"
#include "fs/volume/unsent/unsent.h"
#include "net/cert_expiry.h"

#define HOME(field)    PFS_METRIC_AT(struct pfs_remote_stats, field)
#define REDO(field)    PFS_METRIC_AT(struct pfs_redo_stats, field)
#define SCRATCH(field) PFS_METRIC_AT(struct pfs_scratch_stats, field)
#define TREE(field)    PFS_METRIC_AT(struct pfs_tree_stats, field)

const struct pfs_metric pfs_home_metrics[] = {
    {"generation", PFS_GAUGE, PFS_UNIT_NONE, "incremented by each new writer",
     HOME(published.generation)},
    {"sequence", PFS_GAUGE, PFS_UNIT_NONE, "incremented whenever the object root is replaced",
     HOME(published.sequence)},
    {"published_s", PFS_GAUGE, PFS_UNIT_NONE,
     "time of the last complete upload, in seconds since 1970; 0: none since the volume "
     "was mounted",
     HOME(published.published_s)},
    {"lag_bytes", PFS_GAUGE, PFS_UNIT_BYTES, "journal that isn't uploaded yet",
     HOME(published.lag_bytes)},
    {"lag_seconds", PFS_GAUGE, PFS_UNIT_NONE,
     "age of production's oldest write that isn't uploaded yet; 0: there is none",
     HOME(published.lag_s)},
    {"layers_sent", PFS_COUNTER, PFS_UNIT_NONE, "layers uploaded since the volume was mounted",
     HOME(published.layers_sent)},
    {"layer_bytes_sent", PFS_COUNTER, PFS_UNIT_BYTES,
     "size of the layers uploaded since the volume was mounted", HOME(published.bytes_sent)},
    {"journal_bytes_sent", PFS_COUNTER, PFS_UNIT_BYTES,
     "journal uploaded since the volume was mounted, compressed", HOME(published.journal_sent)},
    {"stored_bytes", PFS_GAUGE, PFS_UNIT_BYTES,
     "size of the volume's objects, including garbage; only the volume's writer counts them",
     HOME(published.stored_bytes)},
    {"garbage_bytes", PFS_GAUGE, PFS_UNIT_BYTES,
     "size of the unreferenced objects that will be removed", HOME(published.garbage_bytes)},
    {"garbage_objects", PFS_GAUGE, PFS_UNIT_NONE, "unreferenced objects that will be removed",
     HOME(published.garbage)},
    {"put_requests", PFS_COUNTER, PFS_UNIT_NONE,
     "PUT requests since the volume was mounted, including retries", HOME(requests.puts)},
    {"get_requests", PFS_COUNTER, PFS_UNIT_NONE,
     "GET requests since the volume was mounted, including retries", HOME(requests.gets)},
    {"head_requests", PFS_COUNTER, PFS_UNIT_NONE,
     "HEAD requests since the volume was mounted, including retries", HOME(requests.heads)},
    {"list_requests", PFS_COUNTER, PFS_UNIT_NONE,
     "LIST requests since the volume was mounted, including retries", HOME(requests.lists)},
    {"delete_requests", PFS_COUNTER, PFS_UNIT_NONE,
     "DELETE requests since the volume was mounted, including retries", HOME(requests.deletes)},
    {"fetches", PFS_COUNTER, PFS_UNIT_NONE, "requests for parts of layers", HOME(fetched.requests)},
    {"fetched_bytes", PFS_COUNTER, PFS_UNIT_BYTES, "data fetched by requests for parts of layers",
     HOME(fetched.fetched_bytes)},
    {"fetch_read_bytes", PFS_COUNTER, PFS_UNIT_BYTES,
     "bytes of layers read from the store or its cache", HOME(fetched.read_bytes)},
    {"fetch_hits", PFS_COUNTER, PFS_UNIT_NONE, "blocks read without a request", HOME(fetched.hits)},
    {"cache_bytes", PFS_GAUGE, PFS_UNIT_BYTES, "disk cache in use by all mounts",
     HOME(cache.used_bytes)},
    {"cache_size", PFS_GAUGE, PFS_UNIT_BYTES, "maximum size of the disk cache",
     HOME(cache.size_bytes)},
    {"fenced", PFS_GAUGE, PFS_UNIT_SWITCH, "true: another writer has taken over",
     HOME(published.fenced)},
    {"offline", PFS_GAUGE, PFS_UNIT_SWITCH,
     "true: the store hasn't answered since the volume was mounted", HOME(offline)},
    {0},
};

const struct pfs_metric pfs_tree_metrics[] = {
    {"cached_inodes", PFS_GAUGE, PFS_UNIT_NONE, "inodes in memory", TREE(cached_inodes)},
    {"open_handles", PFS_GAUGE, PFS_UNIT_NONE, "open files and directories", TREE(open_handles)},
    {"next_ino", PFS_GAUGE, PFS_UNIT_NONE, "number of the next inode", TREE(next_ino)},
    {0},
};

const struct pfs_metric pfs_redo_metrics[] = {
    {"cache_bytes", PFS_GAUGE, PFS_UNIT_BYTES,
     "disk space of the summaries of WAL that let copies start quickly", REDO(cache_bytes)},
    {"summarized_bytes", PFS_COUNTER, PFS_UNIT_BYTES, "WAL that was read for summaries",
     REDO(summarized_bytes)},
    {"lost", PFS_COUNTER, PFS_UNIT_NONE, "lazy recoveries that failed, and stopped their server",
     REDO(lost)},
    {"waiting_requests", PFS_GAUGE, PFS_UNIT_NONE, "requests that wait for pages to be recovered",
     REDO(waiting_requests)},
    {"version_bytes", PFS_GAUGE, PFS_UNIT_BYTES, "memory of the recovered pages that copies share",
     REDO(version_bytes)},
    {"versions_used", PFS_COUNTER, PFS_UNIT_NONE, "times that such a page has saved work",
     REDO(versions_used)},
    {"replayed_records", PFS_COUNTER, PFS_UNIT_NONE, "WAL records that were replayed on pages",
     REDO(replayed_records)},
    {0},
};

const struct pfs_metric pfs_scratch_metrics[] = {
    {"files", PFS_GAUGE, PFS_UNIT_NONE, "temporary files", SCRATCH(files)},
    {"passthrough_files", PFS_GAUGE, PFS_UNIT_NONE,
     "temporary files that the kernel reads and writes itself", SCRATCH(lent_files)},
    {"used_bytes", PFS_GAUGE, PFS_UNIT_BYTES, "size of the temporary files", SCRATCH(used_bytes)},
    {"charged_bytes", PFS_GAUGE, PFS_UNIT_BYTES,
     "what counts against the limit: a file in passthrough may count as 1 GiB",
     SCRATCH(charged_bytes)},
    {"limit_bytes", PFS_GAUGE, PFS_UNIT_BYTES, "the most that temporary files may take now",
     SCRATCH(limit_bytes)},
    {"created", PFS_COUNTER, PFS_UNIT_NONE, "temporary files that were created", SCRATCH(created)},
    {"passthroughs", PFS_COUNTER, PFS_UNIT_NONE,
     "times that a temporary file went into passthrough", SCRATCH(lent)},
    {"refused", PFS_COUNTER, PFS_UNIT_NONE, "requests that failed at the limit", SCRATCH(refused)},
    {0},
};

static json_t *tree_json(struct pfs_tree *tree)
{
    struct pfs_tree_stats s;
    json_t *j = json_object();

    pfs_tree_stats(tree, &s);
    pfs_json_set_metrics(j, pfs_tree_metrics, &s);
    return j;
}

struct listing {
    const struct pfs_catalog *catalog;
    json_t *branches, *views; /* that are open */
};

static void add_tree(void *ctx, uint32_t id, uint32_t branch, pfs_lsn lsn, struct pfs_tree *tree)
{
    struct listing *l = ctx;
    const struct pfs_branch_ref *ref = pfs_catalog_branch(l->catalog, branch);
    json_t *j = json_object();

    pfs_json_set_text(j, "name", ref ? ref->name : "");
    pfs_json_set_uint(j, "id", id);
    if (lsn != PFS_LSN_MAX) {
        pfs_json_set_lsn(j, "lsn", lsn);
    } else {
        pfs_json_set_bool(j, "default", branch == l->catalog->default_branch);
        pfs_json_set_text(j, "role", pfs_catalog_role_word(l->catalog, branch));
        json_object_set_new(j, "store", pfs_store_stats_json(pfs_tree_store(tree)));
    }
    json_object_set_new(j, "tree", tree_json(tree));
    json_array_append_new(lsn == PFS_LSN_MAX ? l->branches : l->views, j);
}

static void add_trees(struct pfs_node *node, json_t *j)
{
    struct listing l = {.catalog = pfs_volume_catalog(node->volume),
                        .branches = json_array(),
                        .views = json_array()};
    const struct pfs_branch_ref *ref = pfs_catalog_branch(l.catalog, l.catalog->default_branch);

    pfs_branches_walk(node->volume, add_tree, &l);
    json_object_set_new(j, "branches", l.branches);
    json_object_set_new(j, "views", l.views);
    pfs_json_set_uint(j, "default_id", l.catalog->default_branch);
    pfs_json_set_text(j, "default_name", ref ? ref->name : "");
    pfs_json_set_uint(j, "branches_total", l.catalog->n_branches);
    pfs_json_set_uint(j, "snapshots_total", l.catalog->n_snapshots);
    pfs_volume_catalog_put(node->volume, l.catalog);
}

static json_t *memory_json(void)
{
    static const char status[] = "/proc/self/status";
    json_t *j = json_object();

    pfs_json_set_uint(j, "rss_bytes", pfs_proc_number(status, "VmRSS:", 10, 0) * 1024);
    pfs_json_set_uint(j, "peak_rss_bytes", pfs_proc_number(status, "VmHWM:", 10, 0) * 1024);
    return j;
}

static json_t *priority_json(void)
{
    const struct pfs_priority_stats s = pfs_priority_stats();
    json_t *j = json_object();

    pfs_json_set_text(j, "level", s.level);
    pfs_json_set_uint(j, "raised", s.raised);
    pfs_json_set_uint(j, "limited", s.limited);
    return j;
}

json_t *pfs_status_in_store(struct pfs_remote *remote, const struct pfs_branch_ref *ref)
{
    json_t *j = json_object();

    pfs_json_set_text(j, "name", ref->name);
    pfs_json_set_uint(j, "newest_s", pfs_remote_newest_ns(remote, ref->id) / PFS_NS_PER_S);
    return j;
}

struct backlogs {
    struct pfs_remote *remote;
    json_t *list;
};

static void add_backlog(void *ctx, const struct pfs_branch_ref *ref, bool is_production,
                        const struct pfs_backlog *backlog)
{
    const struct backlogs *all = ctx;
    json_t *j = pfs_status_in_store(all->remote, ref);

    pfs_json_set_bool(j, "production", is_production);
    pfs_json_set_uint(j, "lag_bytes", backlog->to - backlog->from);
    pfs_json_set_uint(j, "lag_seconds", pfs_backlog_age_ns(backlog) / PFS_NS_PER_S);
    json_array_append_new(all->list, j);
}

static void add_unsent_dir(void *list, const char *path)
{
    json_array_append_new(list, json_pack("{s:o}", "directory", pfs_json_text(path)));
}

json_t *pfs_status_unsent(struct pfs_volume *vol, const char *dir)
{
    const struct pfs_catalog *c = pfs_volume_catalog(vol);
    json_t *list = json_array();

    for (const struct pfs_branch_ref *ref = c->branches; ref < c->branches + c->n_branches; ref++)
        if (ref->purpose == PFS_FOR_UNSENT && *ref->name)
            json_array_append_new(list, json_pack("{s:o}", "branch", pfs_json_text(ref->name)));
    pfs_volume_catalog_put(vol, c);
    (void)pfs_unsent_dirs(dir, add_unsent_dir, list);
    return list;
}

static json_t *home_json(struct pfs_remote *remote, const struct pfs_remote_stats *s)
{
    struct backlogs backlogs = {remote, json_array()};
    json_t *j = json_object();

    pfs_json_set_text(j, "url", s->url);
    pfs_json_set_metrics(j, pfs_home_metrics, s);
    pfs_json_set_text(j, "error", s->published.error);
    pfs_remote_backlogs(remote, add_backlog, &backlogs);
    json_object_set_new(j, "branches", backlogs.list);
    return j;
}

static json_t *pageserver_json(struct pfs_pageserver *server)
{
    struct pfs_pageserver_stats s;
    json_t *j = json_object();

    pfs_pageserver_stats(server, &s);
    pfs_json_set_metrics(j, pfs_serving_metrics, &s);
    json_object_set_new(j, "holders", pfs_pageserver_holders(server));
    return j;
}

json_t *pfs_status_of_process(struct pfs_problems *list)
{
    return json_pack("{s:s, s:o, s:o, s:o}", "version", PFS_VERSION, "memory", memory_json(),
                     "priority", priority_json(), "problems", pfs_problems_json(list));
}

json_t *pfs_status_json(struct pfs_node *node)
{
    json_t *j = json_object();
    char host[256] = "", options[4096];
    struct pfs_remote_stats home;
    const bool has_home = pfs_remote_stats(node->remote, &home); /* it may begin a problem */

    gethostname(host, sizeof(host) - 1);
    pfs_mount_options_print(node->opt, options, sizeof(options));
    pfs_json_set_text(j, "version", PFS_VERSION);
    pfs_json_set_uint(j, "pid", (uint64_t)getpid());
    pfs_json_set_text(j, "host", host);
    pfs_json_set_text(j, "volume", node->opt->volume);
    pfs_json_set_text(j, "uuid", pfs_volume_dir_info(node->volume_dir)->uuid_text);
    pfs_json_set_text(j, "mountpoint", pfs_node_mountpoint(node));
    pfs_json_set_text(j, "options", options);
    pfs_json_set_uint(j, "page_size", node->page_size);
    pfs_json_set_uint(j, "started_s", node->started_wall_ns / PFS_NS_PER_S);
    pfs_json_set_uint(j, "uptime_s", (pfs_mono_ns() - node->started_mono_ns) / PFS_NS_PER_S);
    json_object_set_new(j, "memory", memory_json());
    json_object_set_new(j, "priority", priority_json());
    json_object_set_new(j, "certificates", pfs_cert_expiry_status());
    node->frontend->status(node->frontend_ctx, j);
    node->frontend->check_health(node->frontend_ctx);
    json_object_set_new(j, "follower", pfs_follow_status(node));
    json_object_set_new(j, "problems", pfs_problems_json(node->problems));
    pfs_json_set_text(j, "log", node->opt->log_file ? node->opt->log_file : pfs_log_place());
    add_trees(node, j);
    if (has_home)
        json_object_set_new(j, "home", home_json(node->remote, &home));
    json_object_set_new(j, "unsent", pfs_status_unsent(node->volume, node->opt->volume));
    pfs_scrubber_status(node->scrubber.scrub.verified_ns, j);
    if (node->pageserver)
        json_object_set_new(j, "pageserver", pageserver_json(node->pageserver));
    if (node->served)
        json_object_set_new(j, "pageservers", pfs_served_volume_status(node->served));
    if (pfs_served_volume_disk(node->served))
        json_object_set_new(j, "disk_cache",
                            pfs_disk_pages_status(pfs_served_volume_disk(node->served)));
    if (node->safekeepers)
        json_object_set_new(j, "replication", pfs_safekeepers_status(node->safekeepers));
    pfs_safekeepers_trim_status(node->safekeepers, json_object_get(j, "replication"));
    pfs_member_change_status(node->member_change, json_object_get(j, "replication"));
    if (node->ingest)
        json_object_set_new(j, "followed", pfs_ingest_status(node->ingest));
    return j;
}

const json_t *pfs_status_first_failure(const json_t *status)
{
    const json_t *problem;
    size_t i;

    json_array_foreach(json_object_get(status, "problems"), i, problem) {
        if (strcmp(pfs_json_string(problem, "kind"), pfs_problem_help[PFS_PROBLEM_HISTORY].name) !=
            0)
            return problem;
    }
    return NULL;
}
