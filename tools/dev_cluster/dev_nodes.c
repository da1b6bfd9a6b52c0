#include "tools/dev_cluster/dev_nodes.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/beneath.h"
#include "base/quote.h"
#include "base/settings.h"
#include "net/address.h"
#include "net/cert_make.h"

#define BELOW_MAX 64 /* the longest path in a cluster's directory, and the scheme of a URL */

struct pfs_path cmd_dev_path(const struct cmd_dev *dev, const struct cmd_dev_node *node,
                             const char *name)
{
    char dir[32] = CMD_DEV_PAGESERVER;

    if (!node->pageserver)
        snprintf(dir, sizeof(dir), "%u", node->id);
    else if (node->id > 1)
        snprintf(dir, sizeof(dir), CMD_DEV_PAGESERVER "-%u", node->id);
    return pfs_path("%s/%s%s%s", dev->dir, dir, *name ? "/" : "", name);
}

int cmd_dev_open_file(const struct cmd_dev *dev, const char *path, int flags)
{
    return pfs_beneath_open_in(dev->dir, path + strlen(dev->dir) + 1, flags);
}

int cmd_dev_write_config(const struct cmd_dev *dev, const struct cmd_dev_node *node,
                         const char *fmt, ...)
{
    const struct pfs_path path =
        node ? cmd_dev_path(dev, node, "config") : pfs_path("%s/config", dev->dir);
    const int fd = cmd_dev_open_file(dev, path.s, O_WRONLY | O_CREAT);
    bool written;
    va_list ap;

    if (fd < 0)
        return pfs_beneath_fail(errno, "%s", path.s);
    va_start(ap, fmt);
    written = ftruncate(fd, 0) == 0 && vdprintf(fd, fmt, ap) >= 0;
    va_end(ap);
    return close(fd) == 0 && written ? 0 : pfs_fail_errno(errno, "%s", path.s);
}

struct pfs_path cmd_dev_cert(const struct cmd_dev *dev, const char *name, const char *suffix)
{
    return pfs_path("%s/certs/%s%s", dev->dir, name, suffix);
}

int cmd_dev_tls(const struct cmd_dev *dev, struct pfs_tls **out)
{
    return pfs_tls_load(cmd_dev_cert(dev, PFS_CERT_NAME, ".pem").s,
                        cmd_dev_cert(dev, CMD_DEV_MOUNTS, ".pem").s,
                        cmd_dev_cert(dev, CMD_DEV_MOUNTS, ".key").s, out);
}

/* Begin a cluster without nodes. */
static int begin(const char *dir, struct cmd_dev *out)
{
    memset(out, 0, sizeof(*out));
    if (!realpath(dir, out->dir))
        return pfs_fail_errno(errno, "%s", dir);
    return strlen(out->dir) < PATH_MAX - BELOW_MAX
               ? 0
               : pfs_fail(PFS_ENAMETOOLONG, "%s: the path is too long", dir);
}

/* --- existing nodes --------------------------------------------------------------------------- */

static int take_line(void *ctx, const char *name, char *value)
{
    struct cmd_dev_node *node = ctx;
    char *field = pfs_settings_is_named(name, "listen")    ? node->address
                  : pfs_settings_is_named(name, "metrics") ? node->metrics
                  : pfs_settings_is_named(name, "zone")    ? node->zone
                                                           : NULL;
    int err;

    if (!field || !value) /* the rest is for the safekeeper to judge */
        return 0;
    err = pfs_settings_value(value, &value);
    _Static_assert(sizeof(node->zone) == sizeof(node->address), "all three have this size");
    if (!err)
        snprintf(field, sizeof(node->address), "%s", value);
    return err;
}

/* Returns PFS_ENOENT if there is none. */
static int read_node(const struct cmd_dev *dev, struct cmd_dev_node *node)
{
    const struct pfs_path path = cmd_dev_path(dev, node, "config");
    const int err = pfs_settings_read(dev->dir, path.s + strlen(dev->dir) + 1, take_line, node);

    if (err)
        return err;
    if (!*node->address || (!node->pageserver && !*node->metrics))
        return pfs_fail(PFS_EINVAL, "%s: it has no listen address", path.s);
    return 0;
}

static int read_nodes(struct cmd_dev *dev, bool pageservers, unsigned max, unsigned *n)
{
    struct cmd_dev_node *nodes = pageservers ? dev->pageservers : dev->nodes;
    int err = 0;

    while (*n < max && !err) {
        nodes[*n] = (struct cmd_dev_node){.pageserver = pageservers, .id = *n + 1};
        err = read_node(dev, &nodes[*n]);
        *n += !err;
    }
    for (unsigned i = 0; i < *n; i++)
        nodes[i].pid = cmd_dev_holder(dev, &nodes[i]);
    return err == PFS_ENOENT ? 0 : err;
}

static int take_store_line(void *store, const char *name, char *value)
{
    int err;

    if (!value || !cmd_store_has_setting(name))
        return pfs_fail(PFS_EINVAL, "there is no setting '%s'", name);
    err = pfs_settings_value(value, &value);
    return err ? err : cmd_store_take_setting(store, name, value);
}

int cmd_dev_open(const char *dir, struct cmd_dev *out)
{
    int err = begin(dir, out);

    if (!err)
        err = read_nodes(out, false, CMD_DEV_MAX, &out->n);
    if (!err && out->n && pfs_exists(out->dir, "config"))
        err = pfs_settings_read(out->dir, "config", take_store_line, &out->store);
    out->has_many = !err && (*out->store.url.s || pfs_exists(out->dir, CMD_DEV_PREFIX));
    if (!err)
        err = read_nodes(out, true, CMD_DEV_PAGESERVERS_MAX, &out->n_pageservers);
    if (err)
        return err;
    return out->n ? 0
                  : pfs_fail(PFS_ENOENT,
                             "%s: there is no cluster; `pagefs dev-cluster start` creates "
                             "one",
                             dir);
}

/* --- creating safekeepers --------------------------------------------------------------------- */

static int make_certs(const struct cmd_dev *dev)
{
    static const char *const hosts[] = {"localhost", "127.0.0.1", "::1", NULL};
    static const char *const all[] = {"*", NULL};
    const struct pfs_cert_request mounts = {.name = CMD_DEV_MOUNTS, .volumes = all};
    const struct pfs_path dir = cmd_dev_cert(dev, "", "");
    int err = pfs_cert_make_ca(dir.s, 0, false);

    for (unsigned i = 0; i < dev->n && !err; i++) {
        char name[32];
        const struct pfs_cert_request order = {.name = name, .safekeeper = true, .hosts = hosts};

        snprintf(name, sizeof(name), "safekeeper-%u", dev->nodes[i].id);
        err = pfs_cert_make(dir.s, &order);
    }
    return err ? err : pfs_cert_make(dir.s, &mounts);
}

/* Below the ports that the system gives to clients, which might take them before a safekeeper is
 * restarted. */
#define PORT_FIRST 20000
#define PORTS      12000
#define PORT_TRIES 100

/* Each port stays bound until all have been chosen, so that no two are the same. */
static int choose_ports(struct cmd_dev *dev, unsigned port)
{
    int fds[2 * CMD_DEV_MAX], err = 0;
    unsigned n = 0, tries = 0;

    while (n < 2 * dev->n && !err) {
        struct cmd_dev_node *node = &dev->nodes[n % dev->n];
        char *text = n < dev->n ? node->address : node->metrics, wanted[32];
        unsigned any = 0;

        (void)!getrandom(&any, sizeof(any), 0);
        snprintf(wanted, sizeof(wanted), "127.0.0.1:%u",
                 port ? port + n : PORT_FIRST + any % PORTS);
        err = pfs_address_listen(wanted, &fds[n]);
        if (!err)
            pfs_address_print(fds[n++], false, text, sizeof(node->address));
        else if (!port && tries++ < PORT_TRIES)
            err = 0;
    }
    while (n > 0)
        close(fds[--n]);
    return err;
}

/* The quotes that the directory's path needs in a settings file (base/settings.h); "" if none. */
static const char *quote_for(const char *dir)
{
    return !strpbrk(dir, "#;") ? "" : strchr(dir, '"') ? "'" : "\"";
}

static int check_dir(const char *dir)
{
    return pfs_has_control(dir) || (*quote_for(dir) == '\'' && strchr(dir, '\''))
               ? pfs_fail(PFS_EINVAL, "%s: no settings can name this directory, choose another",
                          dir)
               : 0;
}

static int write_config(const struct cmd_dev *dev, const struct cmd_dev_node *node)
{
    const char *q = quote_for(dev->dir);
    const struct pfs_path dir = cmd_dev_path(dev, node, "");

    if (mkdir(dir.s, 0700) != 0)
        return pfs_fail_errno(errno, "%s", dir.s);
    return cmd_dev_write_config(dev, node,
                                "# pagefs-safekeeper --config of a cluster for development\n"
                                "id = %u\ndata-dir = %s%s/%u/data%s\nlisten = %s\nmetrics = %s\n"
                                "ca = %s%s/certs/ca.pem%s\ncert = %s%s/certs/safekeeper-%u.pem%s\n"
                                "key = %s%s/certs/safekeeper-%u.key%s\nreserve = 256M\n%s",
                                node->id, q, dev->dir, node->id, q, node->address, node->metrics, q,
                                dev->dir, q, q, dev->dir, node->id, q, q, dev->dir, node->id, q,
                                *node->zone ? pfs_path("zone = %s\n", node->zone).s : "");
}

static int check_empty(const char *dir)
{
    const struct dirent *entry;
    DIR *d = opendir(dir);
    bool empty = true;

    if (!d)
        return pfs_fail_errno(errno, "%s", dir);
    while ((entry = readdir(d)))
        empty &= strcmp(entry->d_name, ".") == 0 || strcmp(entry->d_name, "..") == 0;
    closedir(d);
    return empty ? 0
                 : pfs_fail(PFS_ENOTEMPTY, "%s is not empty, and doesn't contain a cluster", dir);
}

int cmd_dev_make(const char *dir, unsigned n, unsigned port, unsigned zones, struct cmd_dev *out)
{
    const bool made = mkdir(dir, 0700) == 0;
    int err;

    if (!made && errno != EEXIST)
        return pfs_fail_errno(errno, "%s", dir);
    if ((err = check_empty(dir)) || (err = begin(dir, out)) || (err = check_dir(out->dir))) {
        if (made)
            (void)rmdir(dir);
        return err;
    }
    out->n = n;
    for (unsigned i = 0; i < n; i++) {
        out->nodes[i].id = i + 1;
        out->nodes[i].zone[0] = zones ? (char)('a' + i % zones) : '\0';
    }
    err = choose_ports(out, port);
    if (!err)
        err = make_certs(out);
    for (unsigned i = 0; i < n && !err; i++)
        err = write_config(out, &out->nodes[i]);
    return err;
}
