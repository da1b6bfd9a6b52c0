/* pagefs dev-cluster: runs safekeepers with certificates on this machine, for trying things out. */
#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "apps/cli/cmd.h"
#include "apps/cli/table.h"
#include "base/human_text.h"
#include "consensus/link/conn.h"
#include "fs/registry/registry.h"
#include "net/cert_make.h"
#include "tools/dev_cluster/dev_nodes.h"

#define DEFAULT_N 3

struct order {
    uint64_t n, port, pageservers, zones; /* 0: not given */
    bool json, script;
    const char *dir;
    const char *volumes;         /* their names, with commas; NULL: not given */
    const char *store, *options; /* NULL: not given */
};

/* --- start, stop ------------------------------------------------------------------------------ */

/* Print text for the shell: unchanged, or in single quotes. */
static void print_quoted(const char *text)
{
    bool plain = true;

    for (const char *p = text; *p; p++)
        plain &= isalnum((unsigned char)*p) || strchr("_./:=+,@%-", *p) != NULL;
    if (plain) {
        fputs(text, stdout);
        return;
    }
    putchar('\'');
    for (const char *p = text; *p; p++)
        fputs(*p == '\'' ? "'\\''" : (char[]){*p, '\0'}, stdout);
    putchar('\'');
}

static bool has_zones(const struct cmd_dev *dev, unsigned zones)
{
    for (unsigned i = 0; i < dev->n; i++)
        if (dev->nodes[i].zone[0] != (char)('a' + i % zones))
            return false;
    return true;
}

static int open_or_make(const struct order *o, struct cmd_dev *dev)
{
    int err = cmd_dev_open(o->dir, dev);

    if (err == PFS_ENOENT) {
        const unsigned n = o->n ? (unsigned)o->n : DEFAULT_N;

        err = cmd_dev_make(o->dir, n, (unsigned)o->port, (unsigned)o->zones, dev);
        dev->next_port = o->port ? (unsigned)o->port + 2 * n : 0;
        return err;
    }
    if (!err && ((o->n && o->n != dev->n) || o->port))
        err = pfs_fail(PFS_EEXIST,
                       "%s: there is already a cluster of %u with fixed ports; without "
                       "--safekeepers and --port it is started as it is",
                       o->dir, dev->n);
    if (!err && o->zones && !has_zones(dev, (unsigned)o->zones))
        err = pfs_fail(PFS_EEXIST,
                       "%s: there is already a cluster with other zones, or none; without --zones "
                       "it is started as it is",
                       o->dir);
    if (!err && o->pageservers)
        err = cmd_dev_check_pageservers(dev, (unsigned)o->pageservers);
    return err;
}

/* Check the names that --volumes lists and, with a cluster, create these volumes. */
static int each_volume(const char *names, const struct cmd_dev *dev)
{
    int err = 0;

    for (size_t len; names && *names && !err; names += len + (names[len] == ',')) {
        len = strcspn(names, ",");
        err = dev ? cmd_dev_add_volume(dev, pfs_path("%.*s", (int)len, names).s)
                  : pfs_volume_name_check(pfs_path("%.*s", (int)len, names).s);
    }
    return err;
}

/* Names and URL are checked first, so that a mistake in them leaves no directory. */
static int set_up(const struct order *o, struct cmd_dev *dev)
{
    struct cmd_store checked = {0};
    int err = each_volume(o->volumes, NULL);

    if (!err)
        err = cmd_store_set(&checked, o->store, o->options);
    if (!err)
        err = open_or_make(o, dev);
    if (!err && (o->store || o->options))
        err = cmd_dev_use_store(dev, o->store, o->options);
    if (!err && o->volumes)
        err = cmd_dev_use_many(dev);
    return err ? err : each_volume(o->volumes, dev);
}

static int start_all(struct cmd_dev *dev)
{
    bool ours[CMD_DEV_MAX] = {false};
    struct pfs_path why;
    int err = 0;

    for (unsigned i = 0; i < dev->n && !err; i++)
        if (!dev->nodes[i].pid) {
            err = cmd_dev_start(dev, &dev->nodes[i]);
            ours[i] = !err;
        }
    for (unsigned i = 0; i < dev->n && !err; i++)
        err = cmd_dev_wait(dev, &dev->nodes[i]);
    why = pfs_path("%s", pfs_err_message());
    for (unsigned i = 0; i < dev->n && err; i++)
        if (ours[i] && dev->nodes[i].pid)
            (void)!cmd_dev_stop(dev, &dev->nodes[i]);
    return err ? pfs_fail(err, "%s", why.s) : 0;
}

/* With the safekeepers, which are running. Of two pageservers that begin at once, both would want
 * the volume: so the others begin when one has it. */
static int start_pageservers(struct cmd_dev *dev, unsigned wanted)
{
    int err = wanted > dev->n_pageservers ? cmd_dev_add_pageservers(dev, wanted) : 0;

    for (unsigned i = 0; i < dev->n_pageservers && !err; i++)
        if (dev->pageservers[i].pid)
            err = cmd_dev_wait(dev, &dev->pageservers[i]);
    for (unsigned i = 0; i < dev->n_pageservers && !err; i++)
        if (!dev->pageservers[i].pid) {
            err = cmd_dev_start(dev, &dev->pageservers[i]);
            if (!err)
                err = cmd_dev_wait(dev, &dev->pageservers[i]);
        }
    return err;
}

static int say_pageservers(const struct cmd_dev *dev)
{
    char *options = cmd_dev_options(dev, NULL, false);

    if (!options)
        return CMD_FAILED;
    if (dev->n_pageservers == 1)
        printf("A pageserver is running, too.");
    else
        printf("%u pageservers are running, too: one serves, the others stand by.",
               dev->n_pageservers);
    printf(" Mount %s volume, in any number of places, with:\n\n"
           "    mount.pagefs pagefs://%s MOUNTPOINT -o branch=main,",
           dev->n_pageservers == 1 ? "its" : "their", cmd_dev_addresses(dev).s);
    print_quoted(options);
    puts("\n");
    free(options);
    return CMD_OK;
}

static int say_volumes(const struct cmd_dev *dev, const char *names)
{
    const struct pfs_path url = pfs_path("pagefs://%s", cmd_dev_addresses(dev).s);
    const char *first = names && *names ? names : "NAME";
    char *options = cmd_dev_options(dev, NULL, false);

    if (!options)
        return CMD_FAILED;
    printf("%u safekeepers and %u pageserver%s for many volumes are running. Mount one with:\n\n"
           "    mount.pagefs %s/%.*s MOUNTPOINT -o branch=main,%s\n\n",
           dev->n, dev->n_pageservers, dev->n_pageservers == 1 ? "" : "s", url.s,
           (int)strcspn(first, ","), first, pfs_shell_word(options).s);
    free(options);
    printf("For `pagefs volume create NAME`, `pagefs volume list` and `pagefs cluster status`:\n\n"
           "    export PAGEFS_VOLUME=%s PAGEFS_CA=%s\n"
           "    export PAGEFS_CERT=%s PAGEFS_KEY=%s\n\n",
           url.s, pfs_shell_word(cmd_dev_cert(dev, PFS_CERT_NAME, ".pem").s).s,
           pfs_shell_word(cmd_dev_cert(dev, CMD_DEV_MOUNTS, ".pem").s).s,
           pfs_shell_word(cmd_dev_cert(dev, CMD_DEV_MOUNTS, ".key").s).s);
    printf("Their logs are %s/*/log; `pagefs dev-cluster stop %s` stops them.\n",
           pfs_shown(dev->dir), pfs_shown(pfs_shell_word(dev->dir).s));
    return CMD_OK;
}

static int run_status(const struct order *o, char **argv);

static int run_start(const struct order *o, char **argv)
{
    struct cmd_dev dev;
    char *options;

    if (set_up(o, &dev) || start_all(&dev) ||
        start_pageservers(&dev, o->pageservers ? (unsigned)o->pageservers : dev.has_many))
        return cmd_fail(argv, CMD_FAILED);
    if (o->json)
        return run_status(o, argv);
    if (dev.has_many)
        return say_volumes(&dev, o->volumes);
    options = cmd_dev_options(&dev, NULL, true);
    if (!options)
        return CMD_FAILED;
    printf("%u safekeepers are running. Mount a volume on them with:\n\n"
           "    mount.pagefs VOLUME MOUNTPOINT -o ",
           dev.n);
    print_quoted(options);
    puts("\n");
    printf("Their logs are %s/N/log; `pagefs dev-cluster stop %s` stops them.\n",
           pfs_shown(dev.dir), pfs_shown(pfs_shell_word(dev.dir).s));
    free(options);
    return dev.n_pageservers ? say_pageservers(&dev) : CMD_OK;
}

/* Those that stand by end first, or they would take over. If the certificates are gone, it can't be
 * told which these are. */
static int stop_pageservers(struct cmd_dev *dev)
{
    struct pfs_tls *tls = NULL;
    int err = 0;

    (void)!cmd_dev_tls(dev, &tls);
    for (unsigned i = 0; i < dev->n_pageservers && !err; i++)
        if (dev->pageservers[i].pid && cmd_dev_ask_pageserver(dev->pageservers[i].address, tls))
            err = cmd_dev_stop(dev, &dev->pageservers[i]);
    for (unsigned i = 0; i < dev->n_pageservers && !err; i++)
        if (dev->pageservers[i].pid)
            err = cmd_dev_stop(dev, &dev->pageservers[i]);
    pfs_tls_free(tls);
    return err;
}

/* The pageservers first: they save what they have on the safekeepers. */
static int run_stop(const struct order *o, char **argv)
{
    struct cmd_dev dev;
    int err = cmd_dev_open(o->dir, &dev);

    if (!err && dev.n_pageservers)
        err = stop_pageservers(&dev);
    for (unsigned i = 0; i < dev.n && !err; i++)
        if (dev.nodes[i].pid)
            err = cmd_dev_stop(&dev, &dev.nodes[i]);
    return err ? cmd_fail(argv, CMD_FAILED) : CMD_OK;
}

/* --- status ----------------------------------------------------------------------------------- */

/* The report of a safekeeper; NULL, with the reason in *why, if there is none. */
static json_t *report_of(const struct cmd_dev_node *node, struct pfs_tls *tls, const char **why)
{
    static const uint8_t any[16];
    json_t *doc;
    char *text;

    if (!node->pid) {
        *why = "it doesn't run";
        return NULL;
    }
    if (pfs_conn_ask_report(node->address, tls, any, 5000, &text)) {
        *why = pfs_err_message();
        return NULL;
    }
    doc = json_loads(text, 0, NULL);
    free(text);
    if (!doc)
        *why = "what it says is no JSON";
    return doc;
}

static json_t *node_status(const struct cmd_dev_node *node, struct pfs_tls *tls)
{
    const char *why = NULL;
    json_t *report = report_of(node, tls, &why), *volume;
    json_int_t bytes = 0;
    json_t *doc =
        json_pack("{s:I, s:s, s:s, s:b, s:b}", "id", (json_int_t)node->id, "address", node->address,
                  "metrics", node->metrics, "running", node->pid != 0, "answers", report != NULL);
    size_t i;

    if (node->pid)
        json_object_set_new(doc, "pid", json_integer(node->pid));
    if (why)
        json_object_set_new(doc, "why", json_string(why));
    if (!report)
        return doc;
    json_array_foreach(json_object_get(report, "volumes"), i, volume)
        bytes += json_integer_value(json_object_get(volume, "bytes"));
    json_object_set_new(doc, "journal_bytes", json_integer(bytes));
    pfs_json_set_uint(doc, "n_volumes", json_array_size(json_object_get(report, "volumes")));
    json_object_set_new(doc, "incarnation", json_incref(json_object_get(report, "incarnation")));
    json_decref(report);
    return doc;
}

static json_t *pageserver_status(const struct cmd_dev_node *node, struct pfs_tls *tls)
{
    const bool serves = node->pid && cmd_dev_ask_pageserver(node->address, tls) == 0;
    json_t *doc = json_pack("{s:s, s:b, s:b}", "address", node->address, "running", node->pid != 0,
                            "serves", serves);

    if (node->pid)
        json_object_set_new(doc, "pid", json_integer(node->pid));
    return doc;
}

static json_t *cluster_status(const struct cmd_dev *dev, struct pfs_tls *tls, bool *all_out)
{
    json_t *nodes = json_array(), *pageservers = json_array();
    char *options = cmd_dev_options(dev, NULL, true);
    json_t *doc;

    *all_out = true;
    for (unsigned i = 0; i < dev->n; i++) {
        json_t *node = node_status(&dev->nodes[i], tls);

        *all_out &= json_is_true(json_object_get(node, "answers"));
        json_array_append_new(nodes, node);
    }
    for (unsigned i = 0; i < dev->n_pageservers; i++)
        json_array_append_new(pageservers, pageserver_status(&dev->pageservers[i], tls));
    doc = json_pack("{s:s, s:s, s:o, s:o}", "dir", dev->dir, "mount_options",
                    options ? options : "", "safekeepers", nodes, "pageservers", pageservers);
    free(options);
    if (dev->n_pageservers)
        json_object_set(doc, "pageserver", json_array_get(pageservers, 0));
    return doc;
}

static void print_pageservers(const json_t *list)
{
    const char *waits = json_array_size(list) > 1 ? "stands by" : "doesn't answer";
    const json_t *node;
    size_t i;

    json_array_foreach(list, i, node) {
        printf("%spageserver pagefs://%s %s\n", i ? "" : "\n",
               json_string_value(json_object_get(node, "address")),
               json_is_true(json_object_get(node, "serves"))    ? "serves"
               : json_is_true(json_object_get(node, "running")) ? waits
                                                                : "stopped");
    }
}

static void add_state(struct cmd_table *t, const json_t *node, const char *answers)
{
    cmd_table_text(t, pfs_json_bool(node, answers)     ? "runs"
                      : pfs_json_bool(node, "running") ? "doesn't answer"
                                                       : "stopped");
}

static void print_status(const json_t *doc, bool script)
{
    static const struct cmd_column columns[] = {{">ID", cmd_table_number_of, "id"},
                                                {"ADDRESS", cmd_table_text_of, "address"},
                                                {"METRICS", cmd_table_text_of, "metrics"},
                                                {"STATE", add_state, "answers"},
                                                {">PID", cmd_table_number_of, "pid"},
                                                {">VOLUMES", cmd_table_number_of, "n_volumes"},
                                                {">JOURNAL", cmd_table_bytes_of, "journal_bytes"},
                                                {"WHY", cmd_table_text_of, "why"},
                                                {0}};

    cmd_table_list(json_object_get(doc, "safekeepers"), columns, script);
    if (!script)
        print_pageservers(json_object_get(doc, "pageservers"));
}

static int run_status(const struct order *o, char **argv)
{
    struct cmd_dev dev;
    struct pfs_tls *tls;
    json_t *doc;
    bool all;
    int code = CMD_OK, err = cmd_dev_open(o->dir, &dev);

    if (!err)
        err = cmd_dev_tls(&dev, &tls);
    if (err)
        return cmd_fail(argv, CMD_FAILED);
    doc = cluster_status(&dev, tls, &all);
    pfs_tls_free(tls);
    if (o->json) {
        code = cmd_print_json(argv, doc, false);
    } else {
        print_status(doc, o->script);
        json_decref(doc);
    }
    return code ? code : all ? CMD_OK : CMD_FAILED;
}

/* --- the commands ----------------------------------------------------------------------------- */

static int run_with(const struct cmd *cmd, int argc, char **argv,
                    int (*work)(const struct order *o, char **argv))
{
    struct order o = {0};
    const struct pfs_option options[] = {
        {"safekeepers", 'n', "N", "number of safekeepers, at most 7 (default: 3)", .number = &o.n,
         .min = 1, .max = CMD_DEV_MAX},
        {"port", 'p', "P",
         "listen on 127.0.0.1, ports P, P+1 and so on, with metrics on the next N ports, then "
         "pageservers (default: free ports)",
         .number = &o.port, .min = 1, .max = 65535 - 2 * CMD_DEV_MAX},
        {"pageservers", 's', "M",
         "also make a volume, and M pageservers, at most 3: one serves the volume, the others "
         "stand by (default: 0)",
         .number = &o.pageservers, .max = CMD_DEV_PAGESERVERS_MAX},
        {"volumes", 'm', "NAMES",
         "instead, the pageservers (default: 1) share many volumes, as pagefs://HOSTS/NAME; create "
         "these, which may be none: ''",
         .text = &o.volumes},
        {"store", 0, "URL",
         "keep many volumes in s3://BUCKET/PREFIX, or az:// or gs://, instead of DIR. Each start "
         "takes its keys and endpoint from the variables AWS_..., AZURE_... or GS_...",
         .text = &o.store},
        {"options", 'o', "OPTIONS", "with a store: extra mount options for the pageservers",
         .text = &o.options},
        {"zones", 'z', "N", "the servers take turns in N zones: a, b and so on (default: none)",
         .number = &o.zones, .min = 1, .max = CMD_DEV_MAX},
        CMD_JSON(&o.json),
        CMD_SCRIPT(&o.script),
        {0},
    };
    const int code =
        cmd_options_and_operands(cmd, argc, argv, options, 1, 1, "which directory? None was given");

    if (code >= 0)
        return code;
    o.dir = argv[optind];
    return work(&o, argv);
}

static int start(const struct cmd *cmd, int argc, char **argv)
{
    return run_with(cmd, argc, argv, run_start);
}

static int stop(const struct cmd *cmd, int argc, char **argv)
{
    return run_with(cmd, argc, argv, run_stop);
}

static int status(const struct cmd *cmd, int argc, char **argv)
{
    return run_with(cmd, argc, argv, run_status);
}

static const struct cmd dev_start = {
    .name = "dev-cluster start",
    .summary = "start safekeepers with certificates on this machine",
    .usage = "DIR [--safekeepers N] [--pageservers M] [--volumes NAME,...] [OPTION...]",
    .help = "Create in DIR a cluster of N safekeepers with certificates, start them, wait\n"
            "until they answer, and print how to mount a volume on them. If DIR has a\n"
            "cluster, those of its safekeepers that aren't running are started. Only for\n"
            "trying things out: all that isn't in a --store is lost with this machine.\n",
    .exit_codes = "0 all are running, 1 not, 2 wrong usage",
    .shared_options = "safekeepers port pageservers volumes store options zones json",
    .run = start,
};

static const struct cmd dev_stop = {
    .name = "dev-cluster stop",
    .summary = "stop these safekeepers, but keep their data",
    .usage = "DIR",
    .help = "Stop the safekeepers of the cluster in the directory DIR. Their data stay there,\n"
            "and `pagefs dev-cluster start` starts them again with it.\n",
    .exit_codes = "0 none is running, 1 some are, 2 wrong usage",
    .shared_options = "",
    .run = stop,
};

static const struct cmd dev_status = {
    .name = "dev-cluster status",
    .summary = "show which of them are running, with addresses and data",
    .usage = "DIR [--json] [-H]",
    .help = "List the safekeepers of the cluster in the directory DIR.\n",
    .exit_codes = "0 all of them answer, 1 some don't, 2 wrong usage",
    .shared_options = "json script",
    .run = status,
};

const struct cmd *const cmd_dev_cluster[] = {&dev_start, &dev_stop, &dev_status, NULL};
