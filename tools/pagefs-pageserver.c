/* pagefs-pageserver: serves the branches of one volume, or of all below a prefix, to mounts on
 * other machines, and turns the journals that they write into layers. */
#include <malloc.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/daemon.h"
#include "base/disk_watch.h"
#include "base/log.h"
#include "base/log_file.h"
#include "base/options.h"
#include "base/priority.h"
#include "base/process.h"
#include "base/timetext.h"
#include "fs/api/api.h"
#include "fs/api/control_socket.h"
#include "fs/api/prefix.h"
#include "fs/api/prefix_upkeep.h"
#include "fs/api/prometheus.h"
#include "fs/client/locate.h"
#include "fs/layout/home.h"
#include "fs/node/mount_options.h"
#include "fs/node/mountpoint.h"
#include "fs/node/node_table.h"
#include "fs/node/shared_resources.h"
#include "fs/node/stop_signals.h"
#include "objstore/bucket_url.h"
#include "objstore/objstore.h"

#define EXIT_USAGE         2
#define LISTEN_DEFAULT     "127.0.0.1:5455"
#define LARGE_BYTES        (3 << 19) /* more than a piece of journal */
#define CLOSE_AFTER_NS     (60 * PFS_NS_PER_S)
#define CLOSE_AFTER_MIN_NS (PFS_NS_PER_S / 10)
#define CLOSE_AFTER_MAX_NS (365 * 86400 * PFS_NS_PER_S)

static const struct pfs_usage usage = {
    .program = "pagefs-pageserver",
    .title = "pagefs-pageserver",
    .synopsis = "VOLUME|--volumes PREFIX --listen HOST:PORT [-o OPTION,...]",
    .help = "Serve the pagefs volume VOLUME, a directory or s3://BUCKET/PREFIX, to other\n"
            "machines. They mount it as pagefs://HOST:PORT. See pagefs-pageserver(8).\n"
            "Buckets of Azure and Google begin with az:// and gs://.\n",
    .exit_codes = "0 ended by SIGTERM or SIGINT, 1 failed, 2 wrong usage",
    .code = EXIT_USAGE,
};

static int take_mount_options(void *opt, const char *list)
{
    return pfs_mount_options_add(opt, list, false);
}

static int take_close_after(void *ns_out, const char *text)
{
    uint64_t *ns = ns_out;
    const int err = pfs_duration_parse(text, PFS_NS_PER_S, ns);

    if (!err && (*ns < CLOSE_AFTER_MIN_NS || *ns > CLOSE_AFTER_MAX_NS))
        return pfs_fail(PFS_EINVAL, "must be from 100ms to 365d");
    return err;
}

static int check_one(const struct pfs_mount_options *opt, const char *volume,
                     const struct pfs_node_table_config *many)
{
    if (opt->pageservers || many->advertise || many->close_after_ns)
        return pfs_fail(PFS_EINVAL,
                        "--advertise, --close-after and the option pageservers are only "
                        "for --volumes");
    if (opt->standby && !pfs_objstore_is_url(volume))
        return pfs_fail(PFS_EINVAL,
                        "option standby: pageservers can take over from each other only if the "
                        "volume is in object storage, and %s is a directory",
                        volume);
    return 0;
}

static int check_many(const struct pfs_mount_options *opt, const char *prefix)
{
    const bool several = opt->pageservers && strpbrk(opt->pageservers, "+,; ");

    if (opt->takeover)
        return pfs_fail(PFS_EINVAL, "options standby and takeover: with --volumes, the pageservers "
                                    "in the option pageservers take over from each other anyway");
    if (opt->readonly || opt->offline || opt->volume_uuid || opt->branch)
        return pfs_fail(PFS_EINVAL, "options ro, offline, volume-uuid and those that name a branch "
                                    "or state are for one volume, not for --volumes");
    if (!opt->safekeepers)
        return pfs_fail(PFS_EINVAL, "--volumes needs -o safekeepers=HOST:PORT+HOST:PORT+HOST:PORT, "
                                    "to which mounts write");
    if (several && !pfs_objstore_is_url(prefix))
        return pfs_fail(PFS_EINVAL,
                        "option pageservers: several can share volumes only if these are in object "
                        "storage, and %s is a directory",
                        prefix);
    return 0;
}

/* Returns an exit code, or -1 to continue with either *volume or many->prefix. */
static int parse(struct pfs_mount_options *opt, const char **volume,
                 struct pfs_node_table_config *many, int argc, char **argv)
{
    const char *listen = NULL;
    bool verbose = false, bound_log = false;
    const struct pfs_option options[] = {
        {"listen", 0, "HOST:PORT",
         "the address to listen on (default " LISTEN_DEFAULT "; *:PORT: all addresses)",
         .text = &listen},
        {"volumes", 0, "PREFIX",
         "instead of VOLUME: serve all volumes below this directory or URL, as "
         "pagefs://HOST:PORT/NAME",
         .text = &many->prefix},
        {"advertise", 0, "HOST:PORT",
         "with --volumes: this one's address in the option pageservers=", .text = &many->advertise},
        {"close-after", 0, "TIME",
         "with --volumes: close one that was unused for this long (default 1min)",
         .take = take_close_after, .ctx = &many->close_after_ns},
        {NULL, 'o', "OPTION,...",
         "options of mount.pagefs(8), "
         "mainly:\nsafekeepers=HOST:PORT+...\npageservers=HOST:PORT+...: all that share "
         "--volumes\nreaders=N: so many of them answer a volume's reads (default: one in each "
         "zone, at least 2)\nzone=NAME: the zone that "
         "this machine is in\nca=FILE, cert=FILE, key=FILE: use TLS; insecure: no TLS\n"
         "takeover: fence another mount or pageserver\n"
         "standby: only answer reads until the owner is gone",
         .take = take_mount_options, .ctx = opt},
        {"verbose", 'v', NULL, "log more", .flag = &verbose},
        {"bound-log", 0, NULL,
         "if standard error is a file that exceeds 32 MiB, keep its last 16 MiB",
         .flag = &bound_log},
        {0},
    };
    const int code = pfs_options_parse(&usage, options, argc, argv);

    if (code >= 0)
        return code;
    if (bound_log)
        pfs_log_bound_stderr();
    if (verbose)
        pfs_log_set_level(PFS_LOG_DEBUG);
    if (argc - optind != (many->prefix ? 0 : 1))
        return pfs_usage_error(&usage, "one volume is needed, or --volumes PREFIX");
    if (listen || !opt->listen) {
        free(opt->listen);
        opt->listen = strdup(listen ? listen : LISTEN_DEFAULT);
    }
    *volume = argv[optind];
    if (pfs_mount_options_check_pageserver(opt) ||
        (many->prefix ? check_many(opt, many->prefix) : check_one(opt, *volume, many)))
        return pfs_usage_error(&usage, "%s", pfs_err_message());
    return -1;
}

/* --- one volume ------------------------------------------------------------------------------- */

/* For a volume in object storage, find the local directory of this machine. */
static int find_dir(struct pfs_mount_options *opt, const char *volume)
{
    char *dir = NULL;
    int err = 0;

    if (pfs_objstore_is_url(volume) && !(err = pfs_home_full_url(volume, &opt->home)))
        err = pfs_make_local_dir(opt->home, opt->home_options, opt->local, true, &dir);
    if (!err)
        err = pfs_volume_resolve(dir ? dir : volume, &opt->volume);
    free(dir);
    return err;
}

/* Serve the volume until the node is stopped, or has lost it. */
static int serve(struct pfs_node *node)
{
    const char *address = pfs_pageserver_address(node->pageserver);
    struct pfs_metrics_http *metrics = NULL;
    struct pfs_control *control = NULL;
    char url[256];
    int err = pfs_prometheus_start(node, &metrics);

    snprintf(url, sizeof(url), PFS_SERVED_SCHEME "%s", address);
    if (!err)
        err = pfs_volume_dir_set_holder(node->volume_dir, url);
    if (!err) {
        if (node->role == PFS_NODE_OWNER && pfs_control_start(node, NULL, &control) != 0)
            pfs_log_warn("pageserver", "no control socket, so `pagefs status` will show less: %s",
                         pfs_err_message());
        pfs_log_info("pageserver", "volume %s is served at %s", node->opt->volume, address);
        (void)pfs_node_wait(node);
        pfs_volume_dir_set_leaving(node->volume_dir);
        pfs_node_ending(node);
        pfs_control_stop(control);
        err = pfs_node_wait(node); /* it may have been lost meanwhile */
    }
    pfs_metrics_http_stop(metrics);
    return err;
}

/* Get the volume, serve it, and save it. */
static int take_turn(struct pfs_node *node)
{
    const struct pfs_mount_options *opt = node->opt;
    int close_err, err = opt->standby ? pfs_node_become(node, PFS_NODE_STANDBY) : 0;
    char why[1024];
    bool replicated;

    if (!err)
        err = pfs_node_become(node, opt->readonly ? PFS_NODE_READER : PFS_NODE_OWNER);
    if (err)
        return err == PFS_ECANCELED ? 0 : err; /* by a signal, while it waited */
    replicated = node->safekeepers != NULL;
    err = serve(node);
    snprintf(why, sizeof(why), "%s", pfs_err_message());
    close_err = pfs_node_become(node, PFS_NODE_CLOSED);
    if (err)
        return pfs_fail(err, "%s", why);
    if (!close_err)
        pfs_log_info("pageserver", "volume %s is unmounted, all of it is on %s", opt->volume,
                     replicated ? "a quorum of its safekeepers" : "disk");
    return opt->standby && close_err == PFS_ECANCELED ? 0 : close_err;
}

static void stop_node(void *node)
{
    pfs_node_stop(node);
}

/* Object storage and the safekeepers have all that a volume in a bucket needs. So its pageserver
 * ends when its disk fails, and another takes over. A volume in a directory can't move. */
static int take_turns(struct pfs_node *node)
{
    const struct pfs_mount_options *opt = node->opt;
    struct pfs_disk_watch watch = {.dir = opt->volume,
                                   .problems = node->problems,
                                   .on_failure = opt->home ? stop_node : NULL,
                                   .ctx = node};
    int err = opt->home || !opt->readonly ? pfs_disk_watch_start(&watch) : 0;

    if (err)
        return err;
    while ((err = take_turn(node)) == PFS_EFENCED && opt->standby)
        pfs_log_warn("pageserver", "%s; this one stands by now", pfs_err_message());
    return pfs_disk_watch_stop(&watch, err);
}

static int run(const struct pfs_mount_options *opt)
{
    const struct pfs_node_config config = {
        .opt = opt, .request = pfs_api_serve, .tell = pfs_daemon_tell};
    struct pfs_stop_signals signals;
    struct pfs_node *node;
    int err;

    pfs_stop_signals_block();
    err = pfs_node_open(&config, PFS_NODE_CLOSED, &node);
    if (err)
        return err;
    err = pfs_stop_signals_start(&signals, node);
    if (!err) {
        if (!opt->no_priority)
            pfs_priority_start(PFS_PRIORITY_NORMAL);
        err = take_turns(node);
        pfs_priority_stop();
        pfs_stop_signals_end(&signals);
    }
    (void)pfs_node_close(node);
    return err;
}

/* --- all volumes below a prefix --------------------------------------------------------------- */

/* Commands that name a volume by its directory find it there. */
static void *start_control(struct pfs_node *node)
{
    struct pfs_control *control = NULL;

    if (pfs_control_start(node, NULL, &control))
        pfs_log_warn("pageserver", "no control socket for %s: %s", node->opt->volume,
                     pfs_err_message());
    return control;
}

static void stop_control(void *control)
{
    pfs_control_stop(control);
}

static void stop_table(void *table)
{
    pfs_node_table_stop(table);
}

/* A failed disk has the same effect as in take_turns(). */
static int serve_table(struct pfs_node_table *table)
{
    const struct pfs_mount_options *opt = pfs_node_table_options(table);
    struct pfs_disk_watch watch = {.dir = opt->volume,
                                   .problems = pfs_node_table_problems(table),
                                   .on_failure = opt->home ? stop_table : NULL,
                                   .ctx = table};
    struct pfs_metrics_http *metrics = NULL;
    struct pfs_prefix_upkeep upkeep = {0};
    struct pfs_stop_signals signals;
    int err = pfs_stop_signals_call(&signals, stop_table, table);

    if (err)
        return err;
    err = pfs_prometheus_start_table(table, &metrics);
    if (!err)
        err = pfs_node_table_start(table);
    if (!err)
        err = pfs_prefix_upkeep_start(&upkeep, table);
    if (!err)
        err = pfs_disk_watch_start(&watch);
    if (!err)
        err = pfs_node_table_wait(table);
    err = pfs_disk_watch_stop(&watch, err);
    pfs_prefix_upkeep_stop(&upkeep);
    pfs_metrics_http_stop(metrics);
    pfs_stop_signals_end(&signals);
    return err;
}

/* opt->volume is the directory that has the volumes' directories. */
static int run_many(const struct pfs_mount_options *opt, struct pfs_node_table_config config)
{
    struct pfs_node_table *table = NULL;
    int err;

    config.prefix = opt->home ? opt->home : opt->volume;
    config.local = opt->home ? opt->volume : NULL;
    config.node = (struct pfs_node_config){.opt = opt, .request = pfs_api_serve};
    config.request = pfs_api_serve_prefix;
    config.attach = opt->home ? NULL : start_control;
    config.detach = stop_control;
    if (!config.close_after_ns)
        config.close_after_ns = CLOSE_AFTER_NS;
    pfs_volume_dir_raise_file_limit(); /* what the volumes share is sized by it */
    pfs_stop_signals_block();
    if (!opt->no_priority) /* one volume's reads come before another's ingest, flush and upload */
        pfs_priority_start(PFS_PRIORITY_SHORT_SLICE);
    /* Each volume has large buffers of which it touches little. By default, glibc would soon take
     * them from the heap, where they keep memory that others have used. */
    mallopt(M_MMAP_THRESHOLD, LARGE_BYTES);
    mallopt(M_TRIM_THRESHOLD, 4 * LARGE_BYTES);
    err = pfs_resources_create(opt, opt->volume, &config.node.resources);
    if (!err)
        err = pfs_node_table_create(&config, &table);
    if (!err)
        err = serve_table(table);
    pfs_node_table_destroy(table);
    pfs_resources_destroy(config.node.resources);
    pfs_priority_stop();
    return err;
}

/* A prefix that is a directory is made if it is missing. */
static int find_prefix(struct pfs_mount_options *opt, const char *prefix)
{
    const int err = pfs_objstore_is_url(prefix) ? 0 : pfs_home_make_dir(prefix);

    return err ? err : find_dir(opt, prefix);
}

int main(int argc, char **argv)
{
    struct pfs_node_table_config many = {0};
    struct pfs_mount_options opt;
    const char *volume = NULL;
    int code, err;

    pfs_process_begin();
    if (pfs_bucket_url_check_words(argc, argv)) {
        fprintf(stderr, "pagefs-pageserver: %s\n", pfs_err_message());
        return EXIT_FAILURE;
    }
    pfs_mount_options_init(&opt);
    code = parse(&opt, &volume, &many, argc, argv);
    if (code < 0) {
        if (!opt.listen)
            err = pfs_fail(PFS_ENOMEM, "out of memory");
        else
            err = many.prefix ? find_prefix(&opt, many.prefix) : find_dir(&opt, volume);
        if (!err)
            err = many.prefix ? run_many(&opt, many) : run(&opt);
        if (err)
            fprintf(stderr, "pagefs-pageserver: %s\n", pfs_err_message());
        code = err ? EXIT_FAILURE : EXIT_SUCCESS;
    }
    pfs_mount_options_release(&opt);
    return code;
}
