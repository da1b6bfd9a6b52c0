/* A client of pageservers. Requests go to the one that has the volume. Files and diffs are read as
 * a read-only mount would, by a node with a temporary directory. */
#include "fs/client/client_impl.h"

#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/path.h"
#include "fs/api/cluster_status.h"
#include "fs/api/forward.h"
#include "fs/client/locate.h"
#include "fs/node/client_conf.h"
#include "fs/node/tls_files.h"
#include "fs/volume/scratch_dir.h"

#define WAIT_MS 1500 /* for a pageserver that refuses connections: somebody waits for the answer */

static struct pfs_served_volume_config config_of(const struct pfs_client *c)
{
    return (struct pfs_served_volume_config){.url = c->volume,
                                             .ca_file = c->opt.ca,
                                             .cert_file = c->opt.cert,
                                             .key_file = c->opt.key,
                                             .wait_ms = WAIT_MS};
}

static int advise(const struct pfs_client *c, int err)
{
    const struct pfs_path why = pfs_path("%s", pfs_err_message());

    if (err == PFS_EIO && pfs_err_reason(err) == PFS_REASON_NOT_OWNER)
        return pfs_fail(err,
                        "%s: %s; name all pageservers, separated by commas, or try again after "
                        "the takeover",
                        c->volume, why.s);
    if (err == PFS_EIO)
        return pfs_fail(err,
                        "no pageserver serves %s (%s); check the address, and that "
                        "pagefs-pageserver runs there",
                        c->volume, why.s);
    if (pfs_err_reason(err) == PFS_REASON_NOT_A_PAGESERVER) /* so the certificate isn't the cause */
        return err;
    if (err == PFS_EACCES && !c->opt.ca)
        return pfs_fail(err,
                        "%s; no certificate was given: use --ca, --cert and --key, or PAGEFS_CA, "
                        "PAGEFS_CERT and PAGEFS_KEY",
                        why.s);
    if (err == PFS_EACCES)
        return pfs_fail(err,
                        "%s; `pagefs cert show %s` says what the certificate is for, and `pagefs "
                        "cert volume` makes another",
                        why.s, pfs_shell_word(c->opt.cert).s);
    return err;
}

int pfs_client_connect(struct pfs_client *c)
{
    struct pfs_served_volume_config config;
    struct pfs_tls_files files;
    int err = pfs_tls_files_from_environment(&files);

    if (!err)
        err = pfs_client_conf_complete(c->volume, &files.ca, &files.cert, &files.key);
    c->opt.ca = files.ca; /* the options take them over */
    c->opt.cert = files.cert;
    c->opt.key = files.key;
    config = config_of(c);
    config.or_all = true;
    return err ? err : advise(c, pfs_served_volume_connect(&config, &c->served));
}

int pfs_client_open_served_node(struct pfs_client *c)
{
    const struct pfs_served_volume_config served = config_of(c);
    const struct pfs_node_config config = {.opt = &c->opt, .use = PFS_NODE_COMMAND};
    char *base;
    int err = pfs_make_local_dir(c->volume, NULL, NULL, false, &base);

    c->opt.readonly = true;
    if (!err && !(c->opt.served = strdup(c->volume)))
        err = pfs_fail(PFS_ENOMEM, "out of memory");
    if (!err)
        err = pfs_served_volume_fetch(&served, base, &c->opt.volume);
    if (base)
        (void)rmdir(base); /* it was only needed to choose a place */
    free(base);
    if (!err && (err = pfs_node_open(&config, PFS_NODE_COMPUTE, &c->node)))
        pfs_scratch_dir_remove(c->opt.volume);
    return err;
}

/* Pageservers of many volumes take the requests about their prefix, and only those do. */
static int check_place(const struct pfs_client *c, const struct pfs_operation *op)
{
    const bool is_all = pfs_served_volume_is_all(c->served);
    struct pfs_served_url url;
    int err;

    if (!op || is_all == (op->place == PFS_AT_PREFIX))
        return 0;
    if (is_all)
        return (err = pfs_served_url_parse(c->volume, &url))
                   ? err
                   : pfs_pageservers_need_name(url.addresses.s);
    return pfs_fail(PFS_ENOTSUP, "%s serves only one volume: its pageserver runs without --volumes",
                    c->volume);
}

int pfs_client_open_prefix(const char *volume, struct pfs_client **out)
{
    struct pfs_path url;
    char *found;
    int err = pfs_find_volume(volume, &found);

    *out = NULL;
    if (err)
        return err;
    url = pfs_path("%s", found);
    if (!pfs_served_is_url(found) && !pfs_served_dir_url(found, url.s, sizeof(url.s)))
        err = pfs_fail(PFS_EINVAL,
                       "%s isn't on pageservers: name those that serve many volumes, with -V "
                       "pagefs://HOSTS",
                       found);
    free(found);
    return err ? err : pfs_client_open_found(strdup(pfs_served_url_hosts(url.s).s), out);
}

int pfs_client_ask_served(struct pfs_client *c, const json_t *request, unsigned timeout_s,
                          json_t **reply)
{
    const char *name = pfs_json_string(request, "op");
    const struct pfs_operation *op = pfs_operation_find(name);
    struct pfs_node *node;
    int err;

    if (pfs_served_volume_is_all(c->served) && strcmp(name, "cluster.status") == 0) {
        json_t *for_all = json_pack("{s:s}", "op", "cluster.volumes");

        err = pfs_client_ask_served(c, for_all, timeout_s, reply);
        json_decref(for_all);
        return err;
    }
    if ((err = check_place(c, op)))
        return err;
    if (op && op->place == PFS_AT_READER)
        return (err = pfs_client_node(c, &node))
                   ? err
                   : pfs_api_stream(node, NULL, request, c->list, reply);
    *reply = json_object();
    pfs_served_volume_stop_in(c->served, timeout_s ? timeout_s * 1000 : UINT_MAX);
    err = strcmp(name, "cluster.status") == 0
              ? pfs_cluster_status_ask(c->served, NULL, request, *reply)
              : pfs_forward_ask(c->served, NULL, request, *reply);
    if (op && err == PFS_EINVAL && pfs_err_reason(err) == PFS_REASON_UNKNOWN_OPERATION)
        return pfs_because(
            PFS_REASON_UNKNOWN_OPERATION, name,
            pfs_fail(PFS_ENOTSUP,
                     "the pageserver is too old to answer '%s' from here: upgrade it, or run "
                     "this on its machine; `pagefs cluster status` works",
                     name));
    return err;
}
