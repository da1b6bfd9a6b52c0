/* pagefs-gateway: gives databases to whoever has a token, by an HTTP API and one Postgres port. */
#include <errno.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>

#include "apps/gateway/gateway_server.h"
#include "apps/gateway/openapi.h"
#include "base/cpu_limit.h"
#include "base/log.h"
#include "base/options.h"
#include "base/process.h"
#include "fs/client/prefix_options.h"
#include "net/address.h"
#include "pg/replica/renewal_due.h"
#include "tools/web/web_files.h"

#define EXIT_USAGE 2
#define LISTEN     "127.0.0.1:8433"
#define PG_PORT    "6543"
#define RUN_DIR    "/run/pagefs/gateway"
#define LIST_MAX   64
#define RELOAD_S   3600 /* for a certificate that is renewed without a signal */

static const struct pfs_usage usage = {
    .program = "pagefs-gateway",
    .title = "pagefs-gateway",
    .synopsis = "[OPTION...]",
    .help = "Give databases, which are branches with a Postgres server, to whoever has a\n"
            "token. With no options, serve the volumes that are mounted here to this machine.\n"
            "See pagefs-gateway(8).\n",
    .exit_codes = "0 ended by SIGTERM or SIGINT, 1 failed, 2 wrong usage",
    .code = EXIT_USAGE,
};

struct arguments {
    struct pfs_gateway_config config;
    const char *volumes[LIST_MAX + 1], *settings[LIST_MAX + 1], *limits[LIST_MAX + 1];
    struct pfs_path pg_listen, url;
    const char *renew_after;
    bool openapi;
};

/* --- the command line ------------------------------------------------------------------------- */

static int complete_volumes(struct arguments *a)
{
    struct pfs_gateway_volumes *v = &a->config.volumes;

    v->named = a->volumes[0] ? a->volumes : NULL;
    if (!v->url)
        return v->options ? pfs_fail(PFS_EINVAL, "-o is for --volumes") : 0;
    if (v->named)
        return pfs_fail(PFS_EINVAL, "--volume and --volumes exclude each other");
    if (pfs_prefix_options_url(v->url, &a->url))
        return PFS_EINVAL;
    v->url = a->url.s;
    return v->options ? pfs_prefix_options_use(v->options) : 0;
}

static int complete(struct arguments *a)
{
    struct pfs_gateway_config *c = &a->config;
    char host[PFS_HOST_MAX], port[8];

    if (!c->cert != !c->key)
        return pfs_fail(PFS_EINVAL, "--cert and --key go together");
    if (pfs_address_split(c->listen, host, port))
        return pfs_context(PFS_EINVAL, "--listen");
    a->pg_listen = pfs_path("%.*s:" PG_PORT, (int)(strrchr(c->listen, ':') - c->listen), c->listen);
    if (!c->pg_listen)
        c->pg_listen = a->pg_listen.s;
    if (pfs_address_split(c->pg_listen, host, port))
        return pfs_context(PFS_EINVAL, "--pg-listen");
    c->databases.settings = a->settings;
    if (pfs_db_limits_parse(a->limits, pfs_memory_limit_bytes(""), &c->databases.limits))
        return pfs_context(PFS_EINVAL, "--limit");
    if (pfs_pg_renew_after_parse(a->renew_after, &c->databases.renew_after_ns))
        return PFS_EINVAL;
    return complete_volumes(a);
}

/* Returns an exit code, or -1 to continue. */
static int parse(struct arguments *a, int argc, char **argv)
{
    struct pfs_gateway_config *c = &a->config;
    uint64_t max_servers = 0, max_replicas = 0, rate = 0;
    bool verbose = false;
    const struct pfs_option options[] = {
        {"listen", 0, "HOST:PORT",
         "address of the HTTPS API (default 127.0.0.1:8433; *:PORT: all addresses)",
         .text = &c->listen},
        {"pg-listen", 0, "HOST:PORT",
         "address for Postgres clients (default: the same host, port 6543)", .text = &c->pg_listen},
        {"host", 0, "NAME", "its public name, for URLs and its own certificate; repeatable",
         .texts = c->hosts, .max = PFS_GATEWAY_HOSTS_MAX},
        {"cert", 0, "FILE", "use this certificate instead of a generated one; SIGHUP reloads it",
         .text = &c->cert},
        {"key", 0, "FILE", "its key", .text = &c->key},
        {"volume", 0, "[NAME=]VOLUME", "serve only this mounted volume; repeatable",
         .texts = a->volumes, .max = LIST_MAX},
        {"volumes", 0, "pagefs://HOSTS",
         "serve those of these pageservers, each mounted while in use", .text = &c->volumes.url},
        {NULL, 'o', "OPTION,...", "for these mounts, such as ca=FILE,cert=FILE,key=FILE",
         .text = &c->volumes.options},
        {"max-servers", 0, "N",
         "how many servers may run at once (default: one for each 256 MiB of memory)",
         .number = &max_servers, .min = 1, .max = 100000},
        {"wait", 0, "SPAN", "how long others wait their turn at that limit (default 10min)",
         .span = &c->databases.wait_ns},
        {"idle", 0, "SPAN", "stop a server that has had no client for this long (default 5min)",
         .span = &c->databases.idle_ns},
        {"pgdata", 0, "DIR", "the cluster's directory in a branch, if it has several",
         .text = &c->databases.pgdata},
        {"pg-bindir", 0, "DIR", "where Postgres' programs are; or --bindir",
         .text = &c->databases.bindir},
        {"bindir", .text = &c->databases.bindir},
        {"set", 0, "NAME=VALUE", "a setting for all servers; repeatable", .texts = a->settings,
         .max = LIST_MAX},
        {"limit", 0, "NAME=VALUE",
         "the most that a database may ask for, such as shared_buffers=4GB; repeatable",
         .texts = a->limits, .max = LIST_MAX},
        {"max-replicas", 0, "N",
         "let a database be up to N replicas of a running branch (default 0)",
         .number = &max_replicas, .max = PFS_DB_REPLICAS_MAX},
        {"renew-after", 0, "DURATION|never",
         "the least age at which a replica is replaced by a fresh one (default 1h)",
         .text = &a->renew_after},
        {"drain", 0, "SPAN", "how long idle sessions may then stay on the old one (default 30s)",
         .span = &c->databases.drain_ns},
        {"primary", 0, "CONNINFO", "how to log in to the primaries of replicas",
         .text = &c->databases.primary},
        {"hide-traffic", 0, NULL,
         "don't tell tokens with a subtree how often production writes to each table",
         .flag = &c->hides_traffic},
        {"rate", 0, "N", "calls a second for each token (default 50)", .number = &rate, .min = 1,
         .max = 100000},
        {"metrics", 0, "HOST:PORT", "serve /metrics and /health there, without TLS",
         .text = &c->metrics},
        {"state-dir", 0, "DIR", "default " PFS_GATEWAY_STATE_DIR, .text = &c->state_dir},
        {"run-dir", 0, "DIR", "for sockets and mounts (default " RUN_DIR ")", .text = &c->run_dir},
        {"openapi", 0, NULL, "print the API's OpenAPI file", .flag = &a->openapi},
        {"verbose", 'v', NULL, "also log calls that only list", .flag = &verbose},
        {0},
    };
    int code;

    c->databases.wait_ns = PFS_DB_WAIT_NS;
    c->databases.drain_ns = PFS_DB_DRAIN_NS;
    if ((code = pfs_options_parse(&usage, options, argc, argv)) >= 0)
        return code;
    if (verbose)
        pfs_log_set_level(PFS_LOG_DEBUG);
    if (optind < argc)
        return pfs_usage_error(&usage, "there is no option '%s'; name a volume with --volume",
                               argv[optind]);
    c->databases.max_servers = (unsigned)max_servers;
    c->databases.max_replicas = (unsigned)max_replicas;
    c->rate = (unsigned)rate;
    return complete(a) ? pfs_usage_error(&usage, "%s", pfs_err_message()) : -1;
}

/* --- running ---------------------------------------------------------------------------------- */

/* This may go to the system's log, so it only says where the token is. */
static void say_what_to_type(const struct pfs_gateway_config *c, const struct pfs_gateway_facts *f)
{
    const bool is_usual = strcmp(c->state_dir, PFS_GATEWAY_STATE_DIR) == 0;
    const struct pfs_path url = pfs_path("%s/%s", f->url.s, *f->volume.s ? f->volume.s : "VOLUME");

    if (geteuid() != 0) {
        printf("The gateway serves branches at %s, but no databases: isolating their servers needs "
               "root.\n"
               "Run it with sudo, or use `pagefs branch create` and `pagefs pg start`.\n",
               url.s);
        fflush(stdout);
        return;
    }
    printf("The gateway is ready at %s, with Postgres on port %u. To get a database:\n\n"
           "    export PAGEFS_URL=%s\n",
           f->url.s, f->pg_port, pfs_shell_word(url.s).s);
    if (*f->ca.s)
        printf("    export PAGEFS_CA=%s\n", pfs_shell_word(f->ca.s).s);
    if (*f->first_token.s)
        printf("    export PAGEFS_TOKEN=$(sudo cat %s)\n", pfs_shell_word(f->first_token.s).s);
    else
        printf("    export PAGEFS_TOKEN=$(sudo pagefs token create \"$USER\" -V %s%s%s)\n",
               *f->volume.s ? pfs_shell_word(f->volume.s).s : "VOLUME",
               is_usual ? "" : " --state-dir ", is_usual ? "" : pfs_shell_word(c->state_dir).s);
    printf("    psql \"$(pagefs db create first --expires 2h)\"\n\n");
    if (*f->first_token.s)
        printf("That token may do everything. For others, use `pagefs token create NAME`.\n");
    if (pfs_address_is_loopback(c->listen))
        printf("Only this machine can connect. For others, add --listen '*:8433'.\n");
    fflush(stdout);
}

static int run(const struct pfs_gateway_config *config)
{
    static struct pfs_gateway_facts facts;
    struct pfs_gateway_server *server;
    sigset_t signals;
    int signo, err;

    sigemptyset(&signals);
    sigaddset(&signals, SIGHUP);
    sigaddset(&signals, SIGINT);
    sigaddset(&signals, SIGTERM);
    pthread_sigmask(SIG_BLOCK, &signals, NULL);
    pfs_process_raise_file_limit();
    if ((err = pfs_gateway_start(config, &facts, &server)))
        return err;
    say_what_to_type(config, &facts);
    pfs_process_notify("READY=1");
    while ((signo = sigtimedwait(&signals, NULL, &(struct timespec){RELOAD_S, 0})) != SIGINT &&
           signo != SIGTERM)
        if (pfs_gateway_reload(server) && signo == SIGHUP)
            pfs_log_info("gateway", "the certificate was loaded again");
    pfs_process_notify("STOPPING=1");
    pfs_gateway_stop(server);
    return 0;
}

static int print_openapi(void)
{
    char *text = pfs_openapi_text(pfs_gateway_tables());
    const bool good = text && puts(text) >= 0 && fflush(stdout) == 0;

    free(text);
    return good ? 0 : pfs_fail_errno(errno, "printing the file");
}

int main(int argc, char **argv)
{
    static struct arguments a = {.config = {.state_dir = PFS_GATEWAY_STATE_DIR,
                                            .run_dir = RUN_DIR,
                                            .listen = LISTEN,
                                            .files = web_files}};
    int code;

    pfs_process_begin();
    code = parse(&a, argc, argv);
    if (code >= 0)
        return code;
    if ((a.openapi ? print_openapi() : run(&a.config)) == 0)
        return EXIT_SUCCESS;
    fprintf(stderr, "pagefs-gateway: %s%s\n", pfs_err_message(),
            geteuid() != 0 && !a.openapi ? " (a gateway needs root)" : "");
    return EXIT_FAILURE;
}
