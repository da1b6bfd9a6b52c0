/* A running gateway: its state directory, which it uses exclusively, its certificate, its
 * databases, and its three ports, for the HTTP API, Postgres and metrics. Threads: one calls
 * these. */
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
    const char *cert, *key;                /* NULL: the gateway creates its own certificate */
    bool hides_traffic;                    /* see gateway.h */
    unsigned rate;                         /* see http_api.h */
    struct pfs_gateway_volumes volumes;    /* leave its field `mounts` unset */
    struct pfs_databases_config databases; /* set only the fields that concern the servers */
    const struct pfs_http_file *files;
};

/* What users need to know to connect to the gateway. */
struct pfs_gateway_facts {
    struct pfs_path url;         /* https://HOST:PORT */
    struct pfs_path volume;      /* the only volume's name; or "" */
    struct pfs_path ca;          /* a file; "" if the certificate isn't its own */
    struct pfs_path first_token; /* a file; "" if it was removed, or its token is invalid */
    unsigned pg_port;
};

struct pfs_gateway_server;

/* Start the gateway, on threads with the caller's signal mask. The first start creates a token with
 * all rights. Errors: PFS_EBUSY another gateway has the directory, or a port is taken; any
 * other. */
int pfs_gateway_start(const struct pfs_gateway_config *config, struct pfs_gateway_facts *facts,
                      struct pfs_gateway_server **out) PFS_MUST_USE;
/* Renew its own certificate if that is due, and load the certificate again. Failures are logged,
 * and the old one stays in use. Returns whether it has worked. */
bool pfs_gateway_reload(struct pfs_gateway_server *s);
/* End the calls and connections, and stop the databases' servers. Mounts stay. s may be NULL. */
void pfs_gateway_stop(struct pfs_gateway_server *s);

#endif
