/* A running gateway: its state directory, which it uses exclusively, its certificate, its
 * databases, and its three ports, for the HTTP API, Postgres and metrics. Threads: only one thread
 * calls these functions. */
#ifndef PFS_APPS_GATEWAY_GATEWAY_SERVER_H
#define PFS_APPS_GATEWAY_GATEWAY_SERVER_H

#include "apps/gateway/database/databases.h"
#include "apps/gateway/http_api.h"

#define PFS_GATEWAY_HOSTS_MAX   16
#define PFS_GATEWAY_FIRST_TOKEN "first-token" /* files in the state directory */
#define PFS_GATEWAY_ADDRESS     "address"

/* All pointers are borrowed. */
struct pfs_gateway_config {
    const char *state_dir, *run_dir;
    const char *listen, *pg_listen, *metrics;     /* metrics may be NULL */
    const char *hosts[PFS_GATEWAY_HOSTS_MAX + 1]; /* its public names; the first is for URLs */
    const char *cert, *key; /* NULL: the gateway creates its own certificate */
    bool hides_traffic; /* refuse pg.traffic to tokens that are confined to a subtree (gateway.h) */
    unsigned rate;      /* calls per second for each token (http_api.h) */
    struct pfs_gateway_volumes volumes;    /* leave its field `mounts` unset */
    struct pfs_databases_config databases; /* set only the fields that concern the servers */
    const struct pfs_http_file *files;
};

/* What users need to know to connect to the gateway. */
struct pfs_gateway_facts {
    struct pfs_path url;    /* https://HOST:PORT */
    struct pfs_path volume; /* the only volume's name; or "" */
    /* The path of the CA's certificate; "" unless the gateway created its own certificate. */
    struct pfs_path ca;
    /* The path of the initial token's file; "" if the file was removed, or the token is invalid. */
    struct pfs_path first_token;
    unsigned pg_port;
};

struct pfs_gateway_server;

/* Start the gateway, on threads with the caller's signal mask. The first start creates a token with
 * all rights. Errors: PFS_EBUSY another gateway has the directory, or a port is taken; any
 * other. */
int pfs_gateway_start(const struct pfs_gateway_config *config, struct pfs_gateway_facts *facts,
                      struct pfs_gateway_server **out) PFS_MUST_USE;
/* Renew the gateway's self-created certificate if that is due, and reload the certificate. A
 * failure is logged, and the old certificate stays in use. Returns true on success. */
bool pfs_gateway_reload(struct pfs_gateway_server *s);
/* End the calls and connections, and stop the databases' servers. Mounts stay. s may be NULL. */
void pfs_gateway_stop(struct pfs_gateway_server *s);

#endif
