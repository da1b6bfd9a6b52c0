/* The state of a client (client.h). Private to fs/client. */
#ifndef PFS_CLIENT_CLIENT_IMPL_H
#define PFS_CLIENT_CLIENT_IMPL_H

#include "fs/api/operation.h"
#include "fs/client/client.h"

struct pfs_client {
    char *volume;
    char device[32];                  /* of the mount, if the volume is another user's; or "" */
    struct pfs_served_volume *served; /* if the volume is a URL */
    struct pfs_node *node;            /* after pfs_client_node() */
    struct pfs_mount_options opt;     /* for a URL: the certificate, and the node's directory */
    const struct pfs_api_list *list;  /* during pfs_client_stream() */
};

/* Open a client for `found`, a result of pfs_find_volume(), and take ownership of that string.
 * found NULL means out of memory. */
int pfs_client_open_found(char *found, struct pfs_client **out) PFS_MUST_USE;

/* Send a request to the process that holds the volume on this machine. If there is no such process,
 * this succeeds and sets *held to false. */
int pfs_client_ask_holder(struct pfs_client *c, const json_t *request, unsigned timeout_s,
                          bool *held, json_t **reply) PFS_MUST_USE;

/* client_served.c: the implementations of pfs_client_open(), pfs_client_call() and
 * pfs_client_node() for a pagefs:// URL. */
int pfs_client_connect(struct pfs_client *c) PFS_MUST_USE;
int pfs_client_ask_served(struct pfs_client *c, const json_t *request, unsigned timeout_s,
                          json_t **reply) PFS_MUST_USE;
int pfs_client_open_served_node(struct pfs_client *c) PFS_MUST_USE;

#endif
