/* Sets up the pageservers of `pagefs dev-cluster`, and builds the options for them and for
 * mounts. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "fs/client/create_in_store.h"
#include "fs/node/mount_options.h"
#include "fs/registry/registry.h"
#include "fs/serve/pageserver_client.h"
#include "fs/volume/volume_dir.h"
#include "net/address.h"
#include "net/cert_make.h"
#include "objstore/store_options.h"
#include "tools/dev_cluster/dev_nodes.h"

#define STORE_SCHEME "file://"

/* --- options ---------------------------------------------------------------------------------- */

/* Print a value for -o, with commas escaped (fs/node/mount_options.h). */
static void put_value(FILE *f, const char *name, const char *value)
{
    fprintf(f, "%s=", name);
    for (; *value; value++)
        fprintf(f, strchr(",\\\"", *value) ? "\\%c" : "%c", *value);
}

char *cmd_dev_options(const struct cmd_dev *dev, const struct cmd_dev_node *pageserver,
                      bool safekeepers)
{
    const char *name = pageserver ? CMD_DEV_PAGESERVER : CMD_DEV_MOUNTS;
    const char *zone = pageserver ? dev->nodes[(pageserver->id - 1) % dev->n].zone : "";
    char *text = NULL;
    size_t len;
    FILE *f = open_memstream(&text, &len);

    if (!f)
        return NULL;
    for (unsigned i = 0; i < dev->n && safekeepers; i++)
        fprintf(f, "%s%s", i ? "+" : "safekeepers=", dev->nodes[i].address);
    put_value(f, safekeepers ? ",ca" : "ca", cmd_dev_cert(dev, PFS_CERT_NAME, ".pem").s);
    put_value(f, ",cert", cmd_dev_cert(dev, name, ".pem").s);
    put_value(f, ",key", cmd_dev_cert(dev, name, ".key").s);
    if (*zone)
        put_value(f, ",zone", zone);
    if (pageserver && dev->has_many)
        put_value(f, ",pageservers", cmd_dev_addresses(dev).s);
    if (pageserver && cmd_dev_has_store(dev))
        put_value(f, dev->has_many ? ",local" : ",standby,local",
                  cmd_dev_path(dev, pageserver, "volume").s);
    if (pageserver && *dev->store.options.s)
        fprintf(f, ",%s", dev->store.options.s);
    if (fclose(f) == 0)
        return text;
    free(text);
    return NULL;
}

struct pfs_path cmd_dev_volume(const struct cmd_dev *dev)
{
    if (*dev->store.url.s)
        return dev->store.url;
    if (dev->has_many)
        return pfs_path(STORE_SCHEME "%s/" CMD_DEV_PREFIX, dev->dir);
    return dev->n_pageservers == 1 ? cmd_dev_path(dev, &dev->pageservers[0], "volume")
                                   : pfs_path(STORE_SCHEME "%s/store", dev->dir);
}

/* --- asking ----------------------------------------------------------------------------------- */

struct pfs_path cmd_dev_addresses(const struct cmd_dev *dev)
{
    struct pfs_path all = {""};

    for (unsigned i = 0; i < dev->n_pageservers; i++)
        all = pfs_path("%s%s%s", all.s, i ? "+" : "", dev->pageservers[i].address);
    return all;
}

int cmd_dev_ask_pageserver(const char *addresses, struct pfs_tls *tls)
{
    const struct pfs_pageservers_config config = {
        .addresses = addresses, .tls = tls, .or_all = true, .only_these = true};
    struct pfs_pageservers *ps;
    int err = pfs_pageservers_open(&config, &ps);

    if (!err)
        pfs_pageservers_close(ps);
    return err;
}

/* --- adding ----------------------------------------------------------------------------------- */

int cmd_dev_check_pageservers(const struct cmd_dev *dev, unsigned n)
{
    if (dev->has_many && n > dev->n_pageservers && dev->n_pageservers && dev->pageservers[0].pid)
        return pfs_fail(PFS_EEXIST,
                        "%s: pageservers learn of each other when they start; first run: pagefs "
                        "dev-cluster stop %s",
                        dev->dir, pfs_shell_word(dev->dir).s);
    if (!dev->has_many && dev->n_pageservers == 1 && n > 1)
        return pfs_fail(PFS_EEXIST,
                        "%s: the volume of its pageserver is in a directory, which no other can "
                        "take over; make a new cluster: pagefs dev-cluster start NEWDIR "
                        "--pageservers %u",
                        dev->dir, n);
    if (dev->n_pageservers > n)
        return pfs_fail(PFS_EEXIST,
                        "%s: there are already %u pageservers; without --pageservers they are "
                        "started as they are",
                        dev->dir, dev->n_pageservers);
    return 0;
}

int cmd_dev_use_many(struct cmd_dev *dev)
{
    const struct pfs_path prefix = pfs_path("%s/" CMD_DEV_PREFIX, dev->dir);

    if (dev->has_many)
        return 0;
    if (dev->n_pageservers)
        return pfs_fail(PFS_EEXIST,
                        "%s: its pageservers serve one volume; make a new cluster: pagefs "
                        "dev-cluster start NEWDIR --volumes NAME",
                        dev->dir);
    if (mkdir(prefix.s, 0700) != 0 && errno != EEXIST)
        return pfs_fail_errno(errno, "%s", prefix.s);
    dev->has_many = true;
    return 0;
}

/* The options become a part of the pageservers' command lines, which every user can read. */
static int refuse_keys(const char *store_options)
{
    struct pfs_obj_options parsed;
    int err = pfs_obj_options_parse(store_options, &parsed);

    if (err)
        return err;
    if (pfs_obj_options_have_secret(&parsed))
        err = pfs_fail(PFS_EINVAL, "--options must not have the store's keys; put them into the "
                                   "variables AWS_..., AZURE_... or GS_...");
    pfs_obj_options_release(&parsed);
    return err;
}

static int open_registry(const struct cmd_dev *dev, struct pfs_registry **out)
{
    struct pfs_mount_options opt;
    int err;

    pfs_mount_options_init(&opt);
    err = pfs_mount_options_add(&opt, dev->store.options.s, false);
    if (!err)
        err = refuse_keys(opt.home_options);
    if (!err)
        err = pfs_registry_open(cmd_dev_volume(dev).s, opt.home_options, NULL, out);
    pfs_mount_options_release(&opt);
    return err;
}

int cmd_dev_use_store(struct cmd_dev *dev, const char *url, const char *options)
{
    struct pfs_registry *r;
    int err;

    if (!*dev->store.url.s && !url)
        return pfs_fail(PFS_EINVAL, "--options is only for a cluster with --store");
    if (!*dev->store.url.s && (dev->n_pageservers || dev->has_many))
        return pfs_fail(PFS_EEXIST,
                        "%s: its volumes are in this directory; make a new cluster: pagefs "
                        "dev-cluster start NEWDIR --store %s",
                        dev->dir, pfs_shell_word(url).s);
    err = cmd_store_set(&dev->store, url, options);
    if (!err)
        err = open_registry(dev, &r);
    if (err)
        return err;
    pfs_registry_close(r);
    dev->has_many = true;
    return cmd_dev_write_config(dev, NULL, "%s", cmd_store_settings(&dev->store).s);
}

int cmd_dev_add_volume(const struct cmd_dev *dev, const char *name)
{
    struct pfs_registry_entry entry;
    struct pfs_registry *r;
    bool made;
    int err = open_registry(dev, &r);

    if (err)
        return err;
    err = pfs_registry_create(r, name, 0, &entry, &made);
    pfs_registry_close(r);
    return err;
}

/* Choose a port that is free now, behind that of the pageserver before, which may not be running,
 * and below those that clients get. */
static int choose_port(struct cmd_dev *dev, unsigned i)
{
    unsigned first = dev->next_port ? dev->next_port : 20000 + (unsigned)getpid() % 10000;
    struct cmd_dev_node *node = &dev->pageservers[i];
    char host[PFS_HOST_MAX], before[8], wanted[32];
    int fd, err = i ? pfs_address_split(node[-1].address, host, before) : 0;

    if (err)
        return err;
    if (i)
        first = (unsigned)strtoul(before, NULL, 10) + 1;
    err = PFS_EBUSY;
    for (unsigned port = first; err && port < first + 100; port++) {
        snprintf(wanted, sizeof(wanted), "127.0.0.1:%u", port);
        err = pfs_address_listen(wanted, &fd);
    }
    if (err)
        return err;
    pfs_address_print(fd, false, node->address, sizeof(node->address));
    close(fd);
    return 0;
}

static int make_node(struct cmd_dev *dev, unsigned i)
{
    struct cmd_dev_node *node = &dev->pageservers[i];
    struct pfs_path dir;

    *node = (struct cmd_dev_node){.pageserver = true, .id = i + 1};
    dir = cmd_dev_path(dev, node, "");
    if (mkdir(dir.s, 0700) != 0 && errno != EEXIST)
        return pfs_fail_errno(errno, "%s", dir.s);
    return choose_port(dev, i);
}

/* For the new pageservers, of which there are n_pageservers. */
static int make_volume(const struct cmd_dev *dev)
{
    static const char *const hosts[] = {"localhost", "127.0.0.1", "::1", NULL};
    static const char *const all[] = {"*", NULL};
    const struct pfs_cert_request order = {
        .name = CMD_DEV_PAGESERVER, .hosts = hosts, .volumes = all, .replace = true};
    const struct pfs_path volume = cmd_dev_volume(dev);
    int err = pfs_cert_make(cmd_dev_cert(dev, "", "").s, &order);

    if (err || dev->has_many)
        return err;
    if (dev->n_pageservers == 1)
        err = pfs_volume_dir_create(volume.s, PFS_PAGE_SIZE_DEFAULT);
    else if (mkdir(volume.s + strlen(STORE_SCHEME), 0700) != 0 && errno != EEXIST)
        err = pfs_fail_errno(errno, "%s", volume.s);
    else
        err = pfs_create_in_store(volume.s, NULL,
                                  &(struct pfs_new_volume){.page_size = PFS_PAGE_SIZE_DEFAULT});
    return err == PFS_EEXIST ? 0 : err; /* made by a start that was interrupted */
}

int cmd_dev_add_pageservers(struct cmd_dev *dev, unsigned n)
{
    const unsigned old = dev->n_pageservers;
    int err = 0;

    for (unsigned i = old; i < n && !err; i++)
        err = make_node(dev, i);
    if (err)
        return err;
    dev->n_pageservers = n;
    if (!old)
        err = make_volume(dev);
    /* The first one's last: with it, the pageservers exist. */
    for (unsigned i = n; i > old && !err; i--)
        err = cmd_dev_write_config(dev, &dev->pageservers[i - 1], "listen = %s\n",
                                   dev->pageservers[i - 1].address);
    return err;
}
