/* pagefs-csi: the driver by which Kubernetes gets volumes of pagefs (Container Storage Interface).
 * This file reads the command line; the work is done by the parts in apps/csi. */
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "apps/csi/csi_certificates.h"
#include "apps/csi/csi_controller.h"
#include "apps/csi/csi_driver.h"
#include "apps/csi/csi_inline.h"
#include "apps/csi/csi_mounts.h"
#include "apps/csi/csi_node.h"
#include "base/log.h"
#include "base/options.h"
#include "base/path.h"
#include "base/process.h"
#include "fs/client/prefix_options.h"

#define EXIT_USAGE  2
#define STATE_DIR   "/var/lib/pagefs/csi"
#define NODE_ID_MAX 256 /* CSI's limit */

/* In the order in which they start. */
static const struct csi_part *const parts[] = {
    &csi_certificates_part, &csi_identity_part, &csi_mounts_part, &csi_registration_part,
    &csi_controller_part,   &csi_inline_part,   &csi_node_part,   NULL,
};

static const struct pfs_usage usage = {
    .program = "pagefs-csi",
    .title = "pagefs-csi",
    .synopsis = "--endpoint unix:///PATH --volumes pagefs://HOSTS [OPTION...]",
    .help =
        "Serve the Container Storage Interface as " CSI_DRIVER_NAME ": a claim is a volume of the\n"
        "pageservers, a clone is a branch. See pagefs-csi(8).\n"
        "\n"
        "PAGEFS_CA, PAGEFS_CERT and PAGEFS_KEY name the certificate for the pageservers.\n"
        "To try it, `pagefs dev-cluster start DIR --volumes ''` starts pageservers, and\n"
        "prints these variables and, as PAGEFS_VOLUME, the value for --volumes.\n",
    .exit_codes = "0 ended by SIGTERM or SIGINT, 1 failed, 2 wrong usage",
    .code = EXIT_USAGE,
};

struct arguments {
    struct csi_driver driver;
    const char *kube_url, *kube_account, *metrics;
    struct pfs_path volumes, state_dir;
    char host[HOST_NAME_MAX + 1];
};

/* --- the command line ------------------------------------------------------------------------- */

static int take_role(void *ctx, const char *value)
{
    unsigned *roles = ctx;

    *roles = strcmp(value, "all") == 0            ? CSI_ROLE_ALL
             : strcmp(value, "controller") == 0   ? CSI_ROLE_CONTROLLER
             : strcmp(value, "node") == 0         ? CSI_ROLE_NODE
             : strcmp(value, "mounts") == 0       ? CSI_ROLE_MOUNTS
             : strcmp(value, "certificates") == 0 ? CSI_ROLE_CERTIFICATES
                                                  : 0;
    return *roles ? 0
                  : pfs_fail(PFS_EINVAL, "--role is all, controller, node, mounts or certificates");
}

static bool serves_calls(const struct csi_driver *d)
{
    return d->roles & (CSI_ROLE_CONTROLLER | CSI_ROLE_NODE);
}

/* Whoever can call may mount, so there is no TCP. */
static int complete_endpoint(struct csi_driver *d)
{
    const char *given = d->endpoint ? d->endpoint : getenv("CSI_ENDPOINT");

    if (!serves_calls(d))
        return d->endpoint ? pfs_fail(PFS_EINVAL, "this role has no --endpoint") : 0;
    if (!given || !*given)
        return pfs_fail(PFS_EINVAL, "where to listen? Add --endpoint unix:///PATH");
    d->endpoint = strncmp(given, "unix://", 7) == 0 ? given + 7
                  : strncmp(given, "unix:", 5) == 0 ? given + 5
                  : strchr(given, ':')              ? ""
                                                    : given;
    return *d->endpoint ? 0 : pfs_fail(PFS_EINVAL, "--endpoint takes a socket: unix:///PATH");
}

static int complete_volumes(struct arguments *a)
{
    const char *url = a->driver.volumes;

    if (!url && !serves_calls(&a->driver))
        return 0;
    if (!url)
        return pfs_fail(PFS_EINVAL, "which pageservers? Add --volumes pagefs://HOSTS");
    a->driver.volumes = a->volumes.s;
    return pfs_prefix_options_url(url, &a->volumes);
}

static int complete(struct arguments *a)
{
    struct csi_driver *d = &a->driver;
    char cwd[PATH_MAX];
    int err;

    if ((err = complete_endpoint(d)) || (err = complete_volumes(a)) ||
        (err = csi_certificates_check(d)))
        return err;
    if (!d->node_id && gethostname(a->host, sizeof(a->host)) == 0)
        d->node_id = a->host;
    if (!d->node_id || !*d->node_id || strlen(d->node_id) > NODE_ID_MAX)
        return pfs_fail(PFS_EINVAL, "--node-id takes a name of 1 to %d bytes", NODE_ID_MAX);
    if (*d->state_dir != '/') {
        if (!*d->state_dir || !getcwd(cwd, sizeof(cwd)))
            return pfs_fail(PFS_EINVAL, "--state-dir takes the path of a directory");
        a->state_dir = pfs_path("%s/%s", cwd, d->state_dir);
        d->state_dir = a->state_dir.s;
    }
    return d->mount_options ? pfs_prefix_options_use(d->mount_options) : 0;
}

/* Returns an exit code, or -1 to continue. */
static int parse(struct arguments *a, int argc, char **argv)
{
    struct csi_driver *d = &a->driver;
    bool verbose = false;
    const struct pfs_option options[] = {
        {"endpoint", 0, "unix:///PATH", "the socket to listen at (default: $CSI_ENDPOINT)",
         .text = &d->endpoint},
        {"volumes", 0, "pagefs://HOSTS", "the pageservers", .text = &d->volumes},
        {"node-id", 0, "NAME", "this node's name in Kubernetes (default: the host's name)",
         .text = &d->node_id},
        {"role", 0, "ROLE",
         "all (the default), or only controller, node or mounts; or certificates, which issues "
         "and renews the Helm chart's certificates",
         .take = take_role, .ctx = &d->roles},
        {"state-dir", 0, "DIR", "where the driver records its mounts (default " STATE_DIR ")",
         .text = &d->state_dir},
        {NULL, 'o', "OPTION,...", "for all mounts; see mount.pagefs(8)", .text = &d->mount_options},
        {"inline-from", 0, "PATTERN", "any pod may have an inline volume from such a VOLUME/BRANCH",
         .texts = d->inline_from, .max = CSI_INLINE_FROM_MAX},
        {"kube-api", 0, "URL|none", "Kubernetes' API server (default: the pod's, or else none)",
         .text = &a->kube_url},
        {"kube-account", 0, "DIR", "has the files token and ca.crt for it (default: the pod's)",
         .text = &a->kube_account},
        {"authority", 0, "NAMESPACE/SECRET", "for the role certificates: where the CA is kept",
         .text = &d->authority},
        {"issue", 0, "SECRET=ROLE[,HOST...]", "a certificate that it issues and renews; repeatable",
         .texts = d->issue, .max = CSI_ISSUE_MAX},
        {"metrics", 0, "HOST:PORT", "serve /metrics and /health there, without TLS",
         .text = &a->metrics},
        {"verbose", 'v', NULL, "also log calls that only read", .flag = &verbose},
        {0},
    };
    const int code = pfs_options_parse(&usage, options, argc, argv);

    if (code >= 0)
        return code;
    if (verbose)
        pfs_log_set_level(PFS_LOG_DEBUG);
    if (optind < argc)
        return pfs_usage_error(&usage, "there is no option '%s'", argv[optind]);
    return complete(a) ? pfs_usage_error(&usage, "%s", pfs_err_message()) : -1;
}

/* --- running ---------------------------------------------------------------------------------- */

static int prepare(struct arguments *a)
{
    struct csi_driver *d = &a->driver;
    const char *slash = d->endpoint ? strrchr(d->endpoint, '/') : NULL;

    pfs_process_raise_file_limit();
    if (slash) /* if this fails, listening says why */
        (void)mkdir(pfs_path("%.*s", (int)(slash - d->endpoint), d->endpoint).s, 0750);
    if (d->roles == CSI_ROLE_MOUNTS || (a->kube_url && strcmp(a->kube_url, "none") == 0))
        return 0;
    return kube_api_open(a->kube_url, a->kube_account, &d->kube);
}

static int run(struct arguments *a)
{
    struct csi_driver *d = &a->driver;
    sigset_t signals;
    int signo, code = EXIT_SUCCESS;

    sigemptyset(&signals);
    sigaddset(&signals, SIGINT);
    sigaddset(&signals, SIGTERM);
    pthread_sigmask(SIG_BLOCK, &signals, NULL);
    if (prepare(a) || csi_driver_start(d, parts, a->metrics)) {
        fprintf(stderr, "pagefs-csi: %s\n", pfs_err_message());
        code = EXIT_FAILURE;
    } else {
        printf("pagefs-csi is ready%s%s.\n", d->endpoint ? " at unix://" : "",
               d->endpoint ? d->endpoint : "");
        fflush(stdout);
        pfs_process_notify("READY=1");
        sigwait(&signals, &signo);
    }
    if (!csi_driver_stop()) {
        pfs_log_warn("csi", "exiting without waiting for a hung call; its client will retry it");
        _exit(code);
    }
    kube_api_close(d->kube);
    return code;
}

int main(int argc, char **argv)
{
    static struct arguments a = {.driver = {.roles = CSI_ROLE_ALL, .state_dir = STATE_DIR},
                                 .kube_account = KUBE_ACCOUNT_DIR};
    int code;

    pfs_process_begin();
    code = parse(&a, argc, argv);
    return code >= 0 ? code : run(&a);
}
