/* pagefs cert: creates certificates for the safekeepers and pageservers of a small cluster and for
 * their clients. */
#include <arpa/inet.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>

#include "apps/cli/cmd.h"
#include "base/clock.h"
#include "base/err.h"
#include "base/human_text.h"
#include "base/json.h"
#include "base/timetext.h"
#include "fs/client/client.h"
#include "fs/registry/registry.h"
#include "net/address.h"
#include "net/cert_make.h"
#include "tools/cmd_list.h"

#define DAY_NS    (86400 * PFS_NS_PER_S)
#define DAYS_MAX  36500
#define HOSTS_MAX 64
#define ALL_NAME  "volumes" /* name of the certificate that `cluster` creates for mounts */

struct order {
    time_t end; /* 0: not given */
    bool replace, json;
    json_t *made;         /* with --json: the list of the certificates made so far */
    enum pfs_right right; /* 0: not given */
    const char *branches[PFS_GRANTS_MAX + 1];
    int n_branches;
    int n;
    char **operands;
};

static int take_role(void *out, const char *name)
{
    for (enum pfs_right right = PFS_MAY_READ; right <= PFS_MAY_OWN; right++)
        if (strcmp(name, pfs_right_role(right)) == 0) {
            *(enum pfs_right *)out = right;
            return 0;
        }
    return pfs_fail(PFS_EINVAL, "role '%s': must be owner, writer, compute or reader", name);
}

static int take_days(void *end, const char *text)
{
    uint64_t ns;

    if (pfs_duration_parse(text, DAY_NS, &ns) || ns < DAY_NS || ns / DAY_NS > DAYS_MAX)
        return pfs_fail(PFS_EINVAL, "days '%s': must be a number from 1 to %d", text, DAYS_MAX);
    *(time_t *)end = time(NULL) + (time_t)(ns / PFS_NS_PER_S);
    return 0;
}

/* Parse the command line, with min to max operands. Returns an exit code, or -1 to continue. */
static int read_line(const struct cmd *cmd, int argc, char **argv, int min, int max,
                     struct order *out)
{
    const struct pfs_option options[] = {
        {"days", 'd', "N", "number of days for which it is valid", .take = take_days,
         .ctx = &out->end},
        {"force", 'f', NULL, "replace existing files", .flag = &out->replace},
        {"role", 'r', "ROLE",
         "owner (default): everything; mounts of a volume's own files need it\nwriter: like "
         "compute, and change the default branch, protection, snapshots, settings, quotas and "
         "grants\ncompute: write, create branches, and change or delete those that are neither "
         "protected nor the default one\nreader: only read",
         .take = take_role, .ctx = &out->right},
        {"branch", 'b', "N",
         "only this branch, whose id `pagefs branch list --json` shows; repeatable. The role is "
         "writer, unless another is given",
         .texts = out->branches, .max = PFS_GRANTS_MAX},
        CMD_JSON(&out->json),
        {0},
    };
    int code;

    memset(out, 0, sizeof(*out));
    code = cmd_options_and_operands(cmd, argc, argv, options, min, max, NULL);
    while (out->branches[out->n_branches])
        out->n_branches++;
    out->n = argc - optind;
    out->operands = argv + optind;
    out->made = code < 0 && out->json ? json_array() : NULL;
    return code;
}

static void say_made(const struct order *order, const char *dir, const char *name, const char *what,
                     const char *of_what)
{
    char files[PATH_MAX], shown[2 * PATH_MAX];

    if (order->made) {
        json_array_append_new(
            order->made, json_pack("{s:o, s:o, s:o}", "name", pfs_json_text(name), "cert_file",
                                   pfs_json_text(pfs_path("%s/%s.pem", dir, name).s), "key_file",
                                   pfs_json_text(pfs_path("%s/%s.key", dir, name).s)));
        return;
    }
    snprintf(files, sizeof(files), "%s/%s.pem, .key", dir, name);
    pfs_quote_name(files, shown, sizeof(shown));
    printf("%-38s %s%s\n", shown, what, of_what);
}

/* --- creating certificates -------------------------------------------------------------------- */

static int make_ca(const char *dir, const struct order *order)
{
    int err = pfs_cert_make_ca(dir, order->end, order->replace);

    if (!err)
        say_made(order, dir, PFS_CERT_NAME, "the CA", "");
    return err;
}

/* The host in HOST or HOST:PORT, where an IPv6 address is in brackets. */
static int host_of(const char *operand, char host[PFS_HOST_MAX])
{
    unsigned char number[16];
    char port[8];
    int err = 0;

    if (strchr(operand, ':') && inet_pton(AF_INET6, operand, number) != 1)
        err = pfs_address_split(operand, host, port);
    else if (snprintf(host, PFS_HOST_MAX, "%s", operand) >= PFS_HOST_MAX)
        err = pfs_fail(PFS_EINVAL, "'%s' is too long for a host", operand);
    return err ? err : pfs_cert_check_host(host);
}

/* For a safekeeper, or for a pageserver of these volumes. */
static int make_server(const char *dir, const char *name, const char *const *volumes,
                       char **operands, int n, const struct order *order)
{
    static const char *const loopback[] = {"localhost", "127.0.0.1", "::1"};
    char own[HOSTS_MAX][PFS_HOST_MAX], address[PFS_HOST_MAX + 8];
    const char *hosts[HOSTS_MAX + 4] = {NULL};
    const struct pfs_cert_request what = {.name = name,
                                          .safekeeper = !volumes,
                                          .volumes = volumes,
                                          .hosts = hosts,
                                          .end = order->end,
                                          .replace = order->replace};
    bool is_local = false;
    int count = 0, err = 0;

    if (n > HOSTS_MAX)
        return pfs_fail(PFS_EINVAL, "more than %d hosts", HOSTS_MAX);
    for (int i = 0; i < n && !err; i++) {
        err = host_of(operands[i], own[i]);
        if (err)
            break;
        snprintf(address, sizeof(address), strchr(own[i], ':') ? "[%s]:0" : "%s:0", own[i]);
        if (pfs_address_is_loopback(address))
            is_local = true;
        else
            hosts[count++] = own[i];
    }
    /* A certificate for the local machine is valid for all three of its names. */
    for (int i = 0; i < 3 && is_local; i++)
        hosts[count++] = loopback[i];
    if (!err)
        err = pfs_cert_make(dir, &what);
    if (!err)
        say_made(order, dir, name, volumes ? "a pageserver at " : "a safekeeper at ", own[0]);
    return err;
}

static int make_mount(const char *dir, const char *name, const char *const *volumes,
                      const struct order *order)
{
    char limited[PFS_GRANTS_MAX][PFS_GRANT_URI], what[64];
    const char *list[PFS_GRANTS_MAX + 1] = {NULL};
    struct pfs_cert_request cert = {.name = name,
                                    .volumes = order->n_branches ? list : volumes,
                                    .right = order->right,
                                    .end = order->end,
                                    .replace = order->replace};
    int err;

    if (order->n_branches && volumes[1])
        return pfs_fail(PFS_EINVAL,
                        "--branch goes with one volume only, since branch numbers are per volume");
    if (order->n_branches && !cert.right)
        cert.right = PFS_MAY_MANAGE;
    for (int i = 0; i < order->n_branches; i++) {
        snprintf(limited[i], sizeof(limited[i]), "%s:%s", volumes[0], order->branches[i]);
        list[i] = limited[i];
    }
    err = pfs_cert_make(dir, &cert);
    snprintf(what, sizeof(what), "mounts%s%s of ", cert.right ? " as " : "",
             cert.right ? pfs_right_role(cert.right) : "");
    if (!err)
        say_made(order, dir, name, what,
                 strcmp(volumes[0], "*") == 0 ? "all volumes" : cert.volumes[0]);
    return err;
}

/* Turn pagefs://HOSTS/NAME into the volume's uuid; and NAME, if pageservers are known otherwise.
 * The rest is left to pfs_cert_make(). */
static int resolve(const char *operand, char out[PFS_GRANT_URI])
{
    const bool is_url = pfs_served_is_url(operand);
    struct pfs_served_url url = {.name = pfs_path("%s", operand)};
    json_t *reply;
    int err = is_url ? pfs_served_url_parse(operand, &url) : 0;

    snprintf(out, PFS_GRANT_URI, "%s", operand);
    if (err || (!is_url && pfs_volume_name_check(operand)))
        return err;
    if (!*url.name.s)
        return pfs_fail(PFS_EINVAL, "%s has no volume name: add one, or give its UUID alone",
                        operand);
    err = pfs_client_ask_new(is_url ? pfs_served_url_hosts(operand).s : NULL,
                             json_pack("{s:s, s:s}", "op", "volume.resolve", "name", url.name.s),
                             &reply);
    if (err == PFS_EINVAL && !is_url)
        return pfs_fail(err,
                        "'%s' is not a UUID; to have a name looked up, write pagefs://HOSTS/%s",
                        operand, operand);
    if (err)
        return pfs_context(err, "looking up the UUID of '%s'", operand);
    snprintf(out, PFS_GRANT_URI, "%s", pfs_json_string(reply, "uuid"));
    json_decref(reply);
    return 0;
}

static int finish(char **argv, const struct order *order, int err)
{
    if (!err && order->made)
        return cmd_print_json(argv, json_pack("{s:o}", "certificates", order->made), false);
    json_decref(order->made);
    return err ? cmd_fail(argv, CMD_FAILED) : CMD_OK;
}

static int run_init(const struct cmd *cmd, int argc, char **argv)
{
    struct order order;
    int code = read_line(cmd, argc, argv, 1, 1, &order);

    return code >= 0 ? code : finish(argv, &order, make_ca(order.operands[0], &order));
}

static int run_safekeeper(const struct cmd *cmd, int argc, char **argv)
{
    struct order order;
    int code = read_line(cmd, argc, argv, 3, INT_MAX, &order);

    if (code >= 0)
        return code;
    return finish(argv, &order,
                  make_server(order.operands[0], order.operands[1], NULL, order.operands + 2,
                              order.n - 2, &order));
}

static int run_pageserver(const struct cmd *cmd, int argc, char **argv)
{
    struct order order;
    int code = read_line(cmd, argc, argv, 4, INT_MAX, &order);

    if (code >= 0)
        return code;
    return finish(argv, &order,
                  make_server(order.operands[0], order.operands[1],
                              (const char *const[]){order.operands[2], NULL}, order.operands + 3,
                              order.n - 3, &order));
}

static int run_volume(const struct cmd *cmd, int argc, char **argv)
{
    char uuids[PFS_GRANTS_MAX][PFS_GRANT_URI];
    const char *volumes[PFS_GRANTS_MAX + 1] = {NULL};
    struct order order;
    int err = 0, code = read_line(cmd, argc, argv, 3, INT_MAX, &order);

    if (code >= 0)
        return code;
    if (order.n - 2 > PFS_GRANTS_MAX)
        err = pfs_fail(PFS_EINVAL, "a certificate can name at most %d volumes", PFS_GRANTS_MAX);
    for (int i = 0; i < order.n - 2 && !err; i++) {
        err = resolve(order.operands[i + 2], uuids[i]);
        volumes[i] = uuids[i];
    }
    return finish(argv, &order,
                  err ? err : make_mount(order.operands[0], order.operands[1], volumes, &order));
}

static int make_cluster(const struct order *order)
{
    static const char *const all[] = {"*", NULL};
    const char *dir = order->operands[0];
    /* --days applies only to the certificates that the CA signs. */
    const struct order ca = {.replace = order->replace, .made = order->made};
    char host[PFS_HOST_MAX];
    int err = 0;

    for (int i = 1; i < order->n && !err; i++)
        err = host_of(order->operands[i], host);
    if (!err)
        err = make_ca(dir, &ca);
    for (int i = 1; i < order->n && !err; i++) {
        char name[32];

        snprintf(name, sizeof(name), "safekeeper-%d", i);
        err = make_server(dir, name, NULL, order->operands + i, 1, order);
    }
    if (!err)
        err = make_mount(dir, ALL_NAME, all, order);
    if (!err && !order->json)
        printf("Each safekeeper and each mount needs %s.pem and its own two files. None needs "
               "%s.key:\n"
               "it signs further certificates, and is best kept elsewhere.\n",
               PFS_CERT_NAME, PFS_CERT_NAME);
    return err;
}

static int run_cluster(const struct cmd *cmd, int argc, char **argv)
{
    struct order order;
    int code = read_line(cmd, argc, argv, 2, INT_MAX, &order);

    return code >= 0 ? code : finish(argv, &order, make_cluster(&order));
}

/* --- the commands ----------------------------------------------------------------------------- */

static const struct cmd cert_cluster = {
    .name = "cert cluster",
    .summary = "create all certificates for a small cluster",
    .usage = "DIR HOST[:PORT]... [--days N] [--force]",
    .help = "Create in DIR a CA (ca), a certificate for the safekeeper on each HOST\n"
            "(safekeeper-1, safekeeper-2, ...), and one that lets mounts write all volumes\n"
            "(volumes). Each consists of two files: NAME.pem, the certificate, and NAME.key,\n"
            "the key, which must be kept secret.\n",
    .shared_options = "days force json",
    .run = run_cluster,
};

static const struct cmd cert_init = {
    .name = "cert init",
    .summary = "create a CA for safekeepers and mounts",
    .usage = "DIR [--days N] [--force]",
    .help = "Create in DIR a CA: ca.pem and its key, ca.key. A program that knows only the\n"
            "new CA refuses certificates of an earlier one.\n",
    .shared_options = "days force json",
    .run = run_init,
};

static const struct cmd cert_safekeeper = {
    .name = "cert safekeeper",
    .summary = "create a certificate for a safekeeper",
    .usage = "DIR NAME HOST[:PORT]... [--days N] [--force]",
    .help = "Create DIR/NAME.pem and DIR/NAME.key, signed by the CA in DIR, for a safekeeper\n"
            "that is found at these hosts: names and IP addresses, as its clients use them to\n"
            "connect. With --force, renew an existing one.\n",
    .shared_options = "days force json",
    .run = run_safekeeper,
};

static const struct cmd cert_pageserver = {
    .name = "cert pageserver",
    .summary = "create a certificate for a pageserver",
    .usage = "DIR NAME UUID HOST[:PORT]... [--days N] [--force]",
    .help = "Create DIR/NAME.pem and DIR/NAME.key, signed by the CA in DIR, for a pageserver\n"
            "that is found at these hosts and serves the volume UUID, as shown by `pagefs\n"
            "status`, or '*' for any volume.\n",
    .shared_options = "days force json",
    .run = run_pageserver,
};

static const struct cmd cert_volume = {
    .name = "cert volume",
    .summary = "create a certificate for mounts of a volume",
    .usage = "DIR NAME UUID... [--role ROLE] [--branch N]... [--days N] [--force]",
    .help = "Create DIR/NAME.pem and DIR/NAME.key, signed by the CA in DIR, for mounts of\n"
            "these volumes: UUIDs as shown by `pagefs status`, or '*' for all volumes. For\n"
            "pagefs://HOSTS/VOLUME, or just VOLUME if $PAGEFS_VOLUME has the hosts, the UUID\n"
            "is looked up, with the certificate in $PAGEFS_CA, $PAGEFS_CERT and $PAGEFS_KEY.\n"
            "\n"
            "    owner        everything (default); mounts of a volume's own files need it\n"
            "    writer       with pagefs://: like compute, and change the default branch,\n"
            "                 protection, snapshots, settings, quotas and grants\n"
            "    compute      with pagefs://: write, make branches, and change or delete those\n"
            "                 that are neither protected nor the default one\n"
            "    reader       with pagefs://: only read\n",
    .run = run_volume,
};

const struct cmd *const cmd_cert[] = {
    &cert_cluster,  &cert_init, &cert_safekeeper, &cert_pageserver, &cert_volume,
    &cmd_cert_show, NULL};
