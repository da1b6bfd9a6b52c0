/* pagefs-pageserver: serves a volume's branches to mounts on other machines, and turns the journals
 * that they write into layers. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/daemon.h"
#include "base/log.h"
#include "base/options.h"
#include "base/priority.h"
#include "base/process.h"
#include "fs/api/api.h"
#include "fs/api/control_socket.h"
#include "fs/api/prometheus.h"
#include "fs/client/locate.h"
#include "fs/node/mount_options.h"
#include "fs/node/mountpoint.h"
#include "fs/node/stop_signals.h"
#include "fs/remote/home.h"
#include "objstore/objstore.h"

#define EXIT_USAGE     2
#define LISTEN_DEFAULT "127.0.0.1:5455"

static const char help[] =
    "Serve the pagefs volume VOLUME, a directory or s3://BUCKET/PREFIX, to other machines. They\n"
    "mount it as pagefs://HOST:PORT. See pagefs-pageserver(8).\n"
    "\n"
    "  --listen HOST:PORT   the address to listen on (default " LISTEN_DEFAULT ";\n"
    "                       *:PORT: all addresses)\n"
    "  -o OPTION,...        options of mount.pagefs(8), mainly:\n"
    "                         safekeepers=HOST:PORT+...      the safekeepers of the journals\n"
    "                         ca=FILE, cert=FILE, key=FILE   use TLS; insecure: no TLS\n"
    "                         takeover   take the volume over from another mount or pageserver\n"
    "                         standby    only answer reads until the other one is gone, then take "
    "over\n"
    "  -v, --verbose        log more\n"
    "  --help, --version\n"
    "\n"
    "Exit codes: 0 ended by SIGTERM or SIGINT, 1 failed, 2 wrong usage.\n";

static const struct pfs_usage usage = {
    .program = "pagefs-pageserver",
    .title = "pagefs-pageserver",
    .synopsis = "VOLUME --listen HOST:PORT [-o OPTION,...]",
    .help = {help},
    .code = EXIT_USAGE,
};

static int take_mount_options(void *opt, const char *list)
{
    return pfs_mount_options_add(opt, list, false);
}

/* Returns an exit code, or -1 to continue. */
static int parse(struct pfs_mount_options *opt, const char **volume, int argc, char **argv)
{
    const char *listen = NULL;
    bool verbose = false;
    const struct pfs_option options[] = {
        {"listen", .text = &listen},
        {NULL, 'o', .take = take_mount_options, .ctx = opt},
        {"verbose", 'v', .flag = &verbose},
        {0},
    };
    const int code = pfs_options_parse(&usage, options, argc, argv);

    if (code >= 0)
        return code;
    if (verbose)
        pfs_log_set_level(PFS_LOG_DEBUG);
    if (argc - optind != 1)
        return pfs_usage_error(&usage, "one volume is needed");
    if (listen || !opt->listen) {
        free(opt->listen);
        opt->listen = strdup(listen ? listen : LISTEN_DEFAULT);
    }
    if (pfs_mount_options_check_pageserver(opt))
        return pfs_usage_error(&usage, "%s", pfs_err_message());
    *volume = argv[optind];
    if (opt->standby && !pfs_objstore_is_url(*volume))
        return pfs_usage_error(
            &usage,
            "option standby: pageservers can take over from each other only if the "
            "volume is in object storage, and %s is a directory",
            *volume);
    return -1;
}

/* For a volume in object storage, find the local directory of this machine. */
static int find_dir(struct pfs_mount_options *opt, const char *volume)
{
    char *dir = NULL;
    int err = 0;

    if (pfs_objstore_is_url(volume) && !(err = pfs_home_full_url(volume, &opt->home)))
        err = pfs_make_local_dir(opt->home, opt->local, &dir);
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
            pfs_priority_start();
        while ((err = take_turn(node)) == PFS_EFENCED && opt->standby)
            pfs_log_warn("pageserver", "%s; this one stands by now", pfs_err_message());
        pfs_priority_stop();
        pfs_stop_signals_end(&signals);
    }
    (void)pfs_node_close(node);
    return err;
}

int main(int argc, char **argv)
{
    struct pfs_mount_options opt;
    const char *volume = NULL;
    int code, err;

    pfs_process_begin();
    pfs_mount_options_init(&opt);
    code = parse(&opt, &volume, argc, argv);
    if (code < 0) {
        err = opt.listen ? find_dir(&opt, volume) : pfs_fail(PFS_ENOMEM, "out of memory");
        if (!err)
            err = run(&opt);
        if (err)
            fprintf(stderr, "pagefs-pageserver: %s\n", pfs_err_message());
        code = err ? EXIT_FAILURE : EXIT_SUCCESS;
    }
    pfs_mount_options_release(&opt);
    return code;
}
