/* A *plan* is the configuration of a pagefs cluster: its store, hosts and roles. `pagefs cluster
 * init` saves the plan in DIR/cluster.conf:
 *
 *     store = s3://bucket/prefix
 *     pageserver-options = …                    more for their -o; optional
 *     host = db1 1 safekeeper pageserver        its name, its number, and its roles
 *     zone = a db1                              the zone of a host above; optional
 *     last-host = 3                             numbers are the ids of safekeepers: none is reused
 *     postgres = shop 5440                      a volume that runs with fail-over, and its port
 *
 * The command line only adds to a plan. Every word in a plan is safe to use in a shell script and
 * in a systemd unit. */
#ifndef PFS_TOOLS_CLUSTER_INIT_CLUSTER_PLAN_H
#define PFS_TOOLS_CLUSTER_INIT_CLUSTER_PLAN_H

#include <stdint.h>
#include <stdio.h>

#include "base/path.h"
#include "net/address.h"
#include "net/zones.h"
#include "tools/cluster_init/plan_store.h"

#define CMD_PLAN_FILE     "cluster.conf"
#define CMD_PLAN_HOSTS    256
#define CMD_PLAN_ZONES    32
#define CMD_PLAN_POSTGRES 14 /* keeps the Postgres ports below the safekeeper's port */
#define CMD_PLAN_NAME_MAX 48
#define CMD_PLAN_PG_PORT  5440 /* Debian's own cluster has 5432 */

enum cmd_role {
    CMD_SAFEKEEPER,
    CMD_SPARE_SAFEKEEPER, /* added later: it gets volumes only by `pagefs safekeeper add` */
    CMD_PAGESERVER,
    CMD_COMPUTE,
    CMD_GATEWAY,
    CMD_ROLES,
};
extern const char *const cmd_role_names[CMD_ROLES];

struct cmd_host {
    char name[PFS_HOST_MAX];
    char zone[PFS_ZONE_MAX];
    unsigned id;
    bool is[CMD_ROLES];
};

struct cmd_postgres {
    char volume[CMD_PLAN_NAME_MAX + 1];
    char dir[CMD_PLAN_NAME_MAX + 1]; /* below /srv; without dashes, which units must escape */
    unsigned port;
};

struct cmd_plan {
    struct cmd_store store;
    unsigned n_hosts, last_id, n_postgres;
    struct cmd_host hosts[CMD_PLAN_HOSTS];
    struct cmd_postgres postgres[CMD_PLAN_POSTGRES];
};

/* The options from the command line. Strings may be NULL; lists are NULL-terminated. */
struct cmd_plan_options {
    const char *store, *pageserver_options;
    const char *const *hosts;
    const char *roles[CMD_ROLES];          /* hosts, separated by commas */
    const char *zones[CMD_PLAN_ZONES + 1]; /* NAME=HOST,... */
    const char *postgres[CMD_PLAN_POSTGRES + 1];
};

/* Read a file into a plan that is zeroed. Errors: PFS_ENOENT; PFS_EINVAL, with the line. */
int cmd_plan_read(const char *file, struct cmd_plan *plan) PFS_MUST_USE;
/* Add the options to a plan, which may be zeroed, and validate the result. Errors: PFS_EINVAL. */
int cmd_plan_extend(struct cmd_plan *plan, const struct cmd_plan_options *options) PFS_MUST_USE;
/* The hosts that have a role. The result borrows from the plan, and assumes that all hosts are
 * up. */
struct pfs_zoned_servers cmd_plan_servers(const struct cmd_plan *plan, enum cmd_role role);
/* Print a plan in the format of cluster.conf. */
void cmd_plan_print(FILE *f, const struct cmd_plan *plan);

/* HOST:PORT, with brackets around an IPv6 address. */
struct pfs_path cmd_host_address(const struct cmd_host *host, unsigned port);
/* The addresses of all hosts that have a role, with `between` between them. */
struct pfs_path cmd_plan_addresses(const struct cmd_plan *plan, enum cmd_role role, unsigned port,
                                   const char *between);

#endif
