/* Writes the one file that a host of a cluster gets: a shell script with its certificates and its
 * configuration, which installs and starts all of that. Its functions are in installer.sh. */
#ifndef PFS_TOOLS_CLUSTER_INIT_HOST_SCRIPT_H
#define PFS_TOOLS_CLUSTER_INIT_HOST_SCRIPT_H

#include "pg/sql/passwords.h"
#include "tools/cluster_init/cluster_plan.h"

#define CMD_SECRET_FILE "replication.secret"

/* Ports, the same on all hosts. The health and mount metrics ports increase by one for each further
 * Postgres, as its own port does. */
enum {
    CMD_PORT_SAFEKEEPER = 5454,
    CMD_PORT_PAGESERVER = 5455,
    CMD_PORT_HEALTH = 8008,
    CMD_PORT_GATEWAY = 8433,
    CMD_PORT_SAFEKEEPER_METRICS = 9454,
    CMD_PORT_PAGESERVER_METRICS = 9455,
    CMD_PORT_GATEWAY_METRICS = 9456,
    CMD_PORT_MOUNT_METRICS = 9460,
};

/* The input from which the scripts are generated. */
struct cmd_cluster {
    const char *dir; /* the directory with the CA's files */
    struct cmd_plan plan;
    char name[64];                   /* the CA's name, by which a host recognizes its cluster */
    struct pfs_path authority;       /* the CA's certificate, as PEM */
    struct pfs_path store_variables; /* lines NAME='VALUE' */
    /* The replication secret of the hosts that run Postgres (pg/replica/replication_access.h). */
    struct pfs_path secret;
    struct pfs_pg_verifier superusers[CMD_PLAN_POSTGRES]; /* indexed like plan.postgres */
};

/* Print the script, with new keys that exist nowhere else. Errors: those of pfs_cert_make(). */
int cmd_host_script_print(FILE *f, const struct cmd_cluster *c,
                          const struct cmd_host *host) PFS_MUST_USE;

/* Print a client.conf (fs/node/client_conf.h) for the certificate DIR/NAME.pem. */
void cmd_client_conf_print(FILE *f, const struct cmd_plan *plan, const char *dir, const char *name);

#endif
