/* Manages the files and processes of `pagefs dev-cluster`, a cluster on one machine. Here a *node*
 * is a safekeeper or a pageserver.
 *
 *     DIR/certs/           a CA, safekeeper-N.pem and .key, volumes.pem and .key (for mounts)
 *     DIR/N/config         options of pagefs-safekeeper(8) N; its ports never change
 *     DIR/N/data, log      its data directory and its log
 *
 *     DIR/pageserver/      config with its port, volume/, log; not every cluster has one
 *
 * With several pageservers, the volume is in DIR/store. They stand by for each other:
 *
 *     DIR/pageserver-2/    and so on: like the first one's. volume/ is its option local=
 *
 * With --volumes, there are many volumes instead, below DIR/volumes, and even a single pageserver
 * is set up as if there were several. With --store, they are below that URL:
 *
 *     DIR/config           the store and the pageservers' options (plan_store.h), but no keys
 *
 * A running safekeeper holds the lock file DIR/N/data/lock, which contains its pid, and a single
 * pageserver holds volume/lock. If there are several pageservers, each holds DIR/pageserver…/lock,
 * because volume/lock is free while it stands by. */
#ifndef PFS_TOOLS_DEV_CLUSTER_DEV_NODES_H
#define PFS_TOOLS_DEV_CLUSTER_DEV_NODES_H

#include <limits.h>
#include <stdbool.h>
#include <stdio.h>
#include <sys/types.h>

#include "base/path.h"
#include "consensus/config.h"
#include "net/tls.h"
#include "net/zones.h"
#include "tools/cluster_init/plan_store.h"

#define CMD_DEV_MAX PFS_MEMBERS_MAX
/* The name of the mounts' certificate, as in `pagefs cert cluster`. */
#define CMD_DEV_MOUNTS "volumes"
/* Names the pageservers' certificate, and the first one's directory. */
#define CMD_DEV_PAGESERVER "pageserver"

#define CMD_DEV_PREFIX "volumes"

#define CMD_DEV_PAGESERVERS_MAX 3

struct cmd_dev_node {
    bool pageserver;
    unsigned id; /* counted from 1, separately for safekeepers and pageservers */
    char address[64], metrics[64];
    char zone[PFS_ZONE_MAX]; /* of a safekeeper, and of the pageserver with the same id */
    pid_t pid;               /* 0: it isn't running */
};

struct cmd_dev {
    char dir[PATH_MAX]; /* absolute, and short enough for all paths below it */
    unsigned n;
    struct cmd_dev_node nodes[CMD_DEV_MAX];
    unsigned next_port; /* for the first pageserver that is added; 0: any */
    unsigned n_pageservers;
    bool has_many; /* the pageservers serve the volumes below DIR/volumes, or in `store` */
    struct cmd_store store;
    struct cmd_dev_node pageservers[CMD_DEV_PAGESERVERS_MAX];
};

/* Whether the pageservers serve DIR/store or many volumes. Each then has a lock file of its own. */
static inline bool cmd_dev_has_store(const struct cmd_dev *dev)
{
    return dev->has_many || dev->n_pageservers > 1;
}

/* Find the safekeepers and pageservers in DIR, and which of them are running. Errors: PFS_ENOENT
 * there is no cluster. */
int cmd_dev_open(const char *dir, struct cmd_dev *out) PFS_MUST_USE;

/* Create n safekeepers with certificates, on ports from `port` on (0: free ones), without starting
 * them. They are assigned round-robin to `zones` zones, named a, b and so on. Errors: PFS_ENOTEMPTY
 * DIR contains something else; PFS_EBUSY a port is taken. */
int cmd_dev_make(const char *dir, unsigned n, unsigned port, unsigned zones,
                 struct cmd_dev *out) PFS_MUST_USE;

/* Check whether cmd_dev_add_pageservers() can bring the number of pageservers to `n`. Errors:
 * PFS_EEXIST. */
int cmd_dev_check_pageservers(const struct cmd_dev *dev, unsigned n) PFS_MUST_USE;
/* Configure the pageservers to serve many volumes. Errors: PFS_EEXIST they already serve a single
 * volume. */
int cmd_dev_use_many(struct cmd_dev *dev) PFS_MUST_USE;
/* Configure the pageservers to serve the volumes below `url`, with extra `options`. NULL leaves
 * either as it is. Both are remembered only if the store answers. Errors: PFS_EEXIST the cluster
 * keeps volumes in DIR; PFS_EINVAL; those of pfs_registry_open(). */
int cmd_dev_use_store(struct cmd_dev *dev, const char *url, const char *options) PFS_MUST_USE;
/* Create a volume, unless it exists. */
int cmd_dev_add_volume(const struct cmd_dev *dev, const char *name) PFS_MUST_USE;
/* Add pageservers on free ports until there are n, and a volume if there is none, without starting
 * them. */
int cmd_dev_add_pageservers(struct cmd_dev *dev, unsigned n) PFS_MUST_USE;

/* Start a safekeeper or a pageserver without waiting for it. Errors: PFS_ENOENT the program wasn't
 * found. */
int cmd_dev_start(struct cmd_dev *dev, struct cmd_dev_node *node) PFS_MUST_USE;
/* Wait until the node answers. A pageserver is also ready if it is a standby and another pageserver
 * answers. Errors: PFS_EIO it has exited or doesn't answer; the message has the last line of its
 * log. */
int cmd_dev_wait(struct cmd_dev *dev, struct cmd_dev_node *node) PFS_MUST_USE;
/* Stop a node, and wait until it exits. It is killed after a timeout. */
int cmd_dev_stop(struct cmd_dev *dev, struct cmd_dev_node *node) PFS_MUST_USE;
/* The pid of the process that holds the node's lock; 0: none. */
pid_t cmd_dev_holder(const struct cmd_dev *dev, const struct cmd_dev_node *node);

/* The -o options for `pageserver` or, if that is NULL, for a mount. safekeepers: include the
 * safekeepers' addresses. The caller frees the result; NULL: out of memory. */
char *cmd_dev_options(const struct cmd_dev *dev, const struct cmd_dev_node *pageserver,
                      bool safekeepers);
/* The volume that the pageservers serve: a directory, or file://DIR/store; or their prefix. */
struct pfs_path cmd_dev_volume(const struct cmd_dev *dev);

/* The addresses of all pageservers, "host:port+host:port". */
struct pfs_path cmd_dev_addresses(const struct cmd_dev *dev);
/* Check that a pageserver at one of these addresses serves the volume, or the prefix. Errors: those
 * of pfs_pageservers_open(). */
int cmd_dev_ask_pageserver(const char *addresses, struct pfs_tls *tls) PFS_MUST_USE;

/* The path of a file in the node's directory; of the directory itself if name is "". */
struct pfs_path cmd_dev_path(const struct cmd_dev *dev, const struct cmd_dev_node *node,
                             const char *name);
/* Open a file by a path from cmd_dev_path(). The cluster's directory may be another user's: see
 * base/beneath.h, also for errno. */
int cmd_dev_open_file(const struct cmd_dev *dev, const char *path, int flags);
/* Replace the content of the node's file "config"; of the cluster's own if node is NULL. */
int cmd_dev_write_config(const struct cmd_dev *dev, const struct cmd_dev_node *node,
                         const char *fmt, ...) __attribute__((format(printf, 3, 4))) PFS_MUST_USE;

/* Load the certificates for mounts. The caller frees them with pfs_tls_free(). */
int cmd_dev_tls(const struct cmd_dev *dev, struct pfs_tls **out) PFS_MUST_USE;
/* The path DIR/certs/NAME, with a suffix. */
struct pfs_path cmd_dev_cert(const struct cmd_dev *dev, const char *name, const char *suffix);

#endif
