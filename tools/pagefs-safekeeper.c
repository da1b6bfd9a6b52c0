/* pagefs-safekeeper: stores the newest journal of many branches, as a member of a quorum. */
#include <ctype.h>
#include <signal.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/disk_watch.h"
#include "base/err.h"
#include "base/log.h"
#include "base/log_file.h"
#include "base/options.h"
#include "base/priority.h"
#include "base/process.h"
#include "base/program_version.h"
#include "base/settings.h"
#include "consensus/safekeeper/safekeeper.h"
#include "net/metrics_http.h"
#include "net/zones.h"

#define EXIT_USAGE 2
#define RESERVE    (UINT64_C(1) << 30)

static const struct pfs_usage usage = {
    .program = "pagefs-safekeeper",
    .title = "pagefs-safekeeper",
    .synopsis = "--id N --data-dir DIR [OPTION...]",
    .help = "Store the journal of pagefs volumes on this disk, as a member of a quorum. See\n"
            "pagefs-safekeeper(8).\n"
            "\n"
            "Each option can also be set in the environment: PAGEFS_SAFEKEEPER_DATA_DIR and\n"
            "so on. The command line has precedence over the environment, and that over the\n"
            "file. Switches are 'yes' or 'no' there.\n",
    .exit_codes = "0 ended by SIGTERM or SIGINT, 1 failed, 2 wrong usage",
    .code = EXIT_USAGE,
};

static struct {
    struct pfs_safekeeper_config sk;
    /* The last data directory in the file or the environment: its value, and as it is written. */
    const char *data_dir_value, *data_dir_text;
    const char *metrics, *config;
    bool trim, no_priority, verbose, bound_log;
} settings = {.sk = {.listen = "127.0.0.1:5454", .reserve_bytes = RESERVE, .version = PFS_VERSION}};

/* Each row is an option, a variable of the environment and a key of the file. */
static const struct pfs_option options[] = {
    {"id", 0, "N", "number of this safekeeper, from 1 on; needed only at its first start",
     .number = &settings.sk.id, .min = 1, .max = INT64_MAX - 1},
    {"data-dir", 0, "DIR", "its data directory, created if necessary",
     .text = &settings.sk.data_dir},
    {"listen", 0, "HOST:PORT", "address for writers and peers (127.0.0.1:5454; *:PORT: everywhere)",
     .text = &settings.sk.listen},
    {"zone", 0, "NAME", "the zone that this machine is in (default: $" PFS_ZONE_VARIABLE ")",
     .text = &settings.sk.zone},
    {"ca", 0, "FILE", "the CA's certificate, created with `pagefs cert`",
     .text = &settings.sk.ca_file},
    {"cert", 0, "FILE", "this safekeeper's certificate; renewed files are noticed",
     .text = &settings.sk.cert_file},
    {"key", 0, "FILE", "its key", .text = &settings.sk.key_file},
    {"insecure", 0, NULL, "no TLS: anyone who can reach the port can read and write everything",
     .flag = &settings.sk.insecure},
    {"quota", 0, "SIZE", "maximum journal per volume (default: no limit)",
     .size = &settings.sk.quota_bytes},
    {"reserve", 0, "SIZE", "refuse appends while less disk space is free (1G)",
     .size = &settings.sk.reserve_bytes},
    {"trim", 0, NULL, "drop journal that is in layers in object storage", .flag = &settings.trim},
    {"metrics", 0, "HOST:PORT", "/metrics for Prometheus, /health and /ready, over plain HTTP",
     .text = &settings.metrics},
    {"no-priority", 0, NULL, "don't run ahead of other programs while the CPUs are busy",
     .flag = &settings.no_priority},
    {"config", 0, "FILE", "options as lines NAME = VALUE", .text = &settings.config},
    {"verbose", 'v', NULL, "log more", .flag = &settings.verbose},
    {"bound-log", 0, NULL, "if standard error is a file that exceeds 32 MiB, keep its last 16 MiB",
     .flag = &settings.bound_log},
    {0},
};

static struct pfs_safekeeper *running;

/* --- options ---------------------------------------------------------------------------------- */

/* Strings that must stay valid as long as the program runs. */
static char *kept[128];
static unsigned n_kept;

static int keep(const char *text, char **out)
{
    if (n_kept == sizeof(kept) / sizeof(kept[0]))
        return pfs_fail(PFS_EINVAL, "too many settings");
    *out = kept[n_kept] = strdup(text);
    return kept[n_kept++] ? 0 : pfs_fail(PFS_ENOMEM, "out of memory");
}

/* Parse a value from the file or the environment, where no shell has processed it. */
static int take_text(const struct pfs_option *option, const char *text)
{
    char *copy, *value, *whole;
    int err = keep(text, &copy);

    if (!err)
        err = pfs_settings_value(copy, &value);
    if (!err && !*value)
        err = pfs_fail(PFS_EINVAL, "it has no value");
    if (!err)
        err = pfs_option_set(option, value);
    if (err || option->text != &settings.sk.data_dir)
        return err;
    if (strchr("~$", *value) && access(value, F_OK))
        return pfs_fail(PFS_EINVAL,
                        "'%s' must be a complete path, because no shell expands it here", value);
    err = keep(text, &whole);
    settings.data_dir_value = value;
    settings.data_dir_text = err ? NULL : whole;
    return err;
}

/* The first released version treated quotes and comments as a part of the directory's name. Data
 * stored under such a name must not be replaced by an empty safekeeper. */
static void find_data(void)
{
    if (settings.data_dir_value != settings.sk.data_dir ||
        strcmp(settings.data_dir_text, settings.sk.data_dir) == 0 ||
        access(settings.data_dir_text, F_OK))
        return;
    pfs_log_warn("safekeeper",
                 "an earlier version has kept the data in [%s]; it stays in use until that is "
                 "renamed to %s",
                 settings.data_dir_text, settings.sk.data_dir);
    settings.sk.data_dir = settings.data_dir_text;
}

static int read_environment(void)
{
    for (const struct pfs_option *o = options; o->name; o++) {
        char name[64] = "PAGEFS_SAFEKEEPER_";
        size_t at = strlen(name);
        const char *value;
        int err;

        for (const char *p = o->name; *p; p++)
            name[at++] = *p == '-' ? '_' : (char)toupper((unsigned char)*p);
        value = getenv(name);
        if (!value)
            continue;
        err = take_text(o, value);
        if (err)
            return pfs_context(err, "%s", name);
    }
    return 0;
}

static int take_line(void *unused, const char *name, char *value)
{
    const struct pfs_option *o = options;
    int err;

    (void)unused;
    if (!value)
        return pfs_fail(PFS_EINVAL, "'%s' is not NAME = VALUE", name);
    while (o->name && (!pfs_settings_is_named(name, o->name) || o->text == &settings.config))
        o++;
    if (!o->name)
        return pfs_fail(PFS_EINVAL, "there is no option '%s'", name);
    err = take_text(o, value);
    return err ? pfs_context(PFS_EINVAL, "%s", name) : 0;
}

static int fail(int code)
{
    fprintf(stderr, "pagefs-safekeeper: %s\n", pfs_err_message());
    return code;
}

/* Read the file, the environment and the command line; later ones override earlier ones. Returns an
 * exit code, or -1 to continue. */
static int read_settings(int argc, char **argv)
{
    int code;

    if (read_environment())
        return fail(EXIT_USAGE);
    code = pfs_options_parse(&usage, options, argc, argv); /* to find --config */
    if (code < 0 && settings.config) {
        if (pfs_settings_read(NULL, settings.config, take_line, NULL) || read_environment())
            return fail(EXIT_USAGE);
        code = pfs_options_parse(&usage, options, argc, argv);
    }
    if (code >= 0)
        return code;
    if (optind < argc)
        return pfs_usage_error(&usage, "'%s': it takes no operands", argv[optind]);
    if (!settings.sk.data_dir)
        return pfs_usage_error(&usage, "the data directory is missing: --data-dir DIR");
    if (!settings.sk.zone)
        settings.sk.zone = pfs_zone_from_environment();
    if (settings.sk.zone && pfs_zone_check(settings.sk.zone))
        return fail(EXIT_USAGE);
    find_data();
    settings.sk.keep_all = !settings.trim;
    return -1;
}

/* --- run -------------------------------------------------------------------------------------- */

static void on_signal(int signal)
{
    if (signal == SIGHUP)
        pfs_safekeeper_reload(running);
    else
        pfs_safekeeper_stop(running);
}

static void take_signals(void (*handler)(int))
{
    struct sigaction action = {.sa_handler = handler, .sa_flags = SA_RESTART};

    sigemptyset(&action.sa_mask);
    sigaction(SIGTERM, &action, NULL);
    sigaction(SIGINT, &action, NULL);
    sigaction(SIGHUP, &action, NULL);
}

static char *metrics_text(void *sk)
{
    return pfs_safekeeper_metrics(sk);
}

static const char *why_unhealthy(void *sk)
{
    return pfs_safekeeper_healthy(sk) ? NULL : "the disk or the loop is failing\n";
}

static const char *why_unready(void *sk)
{
    return pfs_safekeeper_why_unready(sk);
}

static const char *why_unfit(void *sk)
{
    return pfs_safekeeper_runs(sk) ? NULL : "the loop hangs\n";
}

static void stop_safekeeper(void *sk)
{
    pfs_safekeeper_stop(sk);
}

/* A safekeeper whose disk has failed ends. Otherwise it would count as a copy of every journal
 * that isn't being written. */
static int serve(void)
{
    struct pfs_disk_watch watch = {
        .dir = settings.sk.data_dir, .on_failure = stop_safekeeper, .ctx = running};
    const struct pfs_metrics_source source = {metrics_text, why_unhealthy, running, why_unready,
                                              why_unfit};
    struct pfs_metrics_http *http = NULL;
    int err = 0;

    take_signals(on_signal);
    if (settings.metrics)
        err = pfs_metrics_http_start(settings.metrics, &source, &http);
    if (!err)
        err = pfs_disk_watch_start(&watch);
    if (!err) {
        pfs_log_info("safekeeper", "listens at %s%s%s", pfs_safekeeper_address(running),
                     http ? ", metrics at " : "", http ? pfs_metrics_http_address(http) : "");
        pfs_process_notify("READY=1");
        if (!settings.no_priority)
            pfs_priority_start(PFS_PRIORITY_NORMAL);
        err = pfs_safekeeper_run(running);
        pfs_priority_stop();
        pfs_process_notify("STOPPING=1");
    }
    err = pfs_disk_watch_stop(&watch, err);
    pfs_metrics_http_stop(http);
    take_signals(SIG_IGN); /* a late signal must not access what is about to be freed */
    return err;
}

int main(int argc, char **argv)
{
    int code, err;

    pfs_process_begin();
    code = read_settings(argc, argv);
    if (code >= 0)
        return code;
    if (settings.bound_log)
        pfs_log_bound_stderr();
    if (settings.verbose)
        pfs_log_set_level(PFS_LOG_DEBUG);
    err = pfs_safekeeper_create(&settings.sk, &running);
    if (err)
        return fail(err == PFS_EINVAL ? EXIT_USAGE : EXIT_FAILURE);
    err = serve();
    if (err)
        fail(EXIT_FAILURE);
    if (pfs_safekeeper_destroy(running) || err)
        return EXIT_FAILURE;
    pfs_log_info("safekeeper", "shutting down; all that was received is on disk");
    return EXIT_SUCCESS;
}
