/* Reads client.conf, which names this machine's pagefs cluster and its certificate. `pagefs cluster
 * init` writes the file; $PAGEFS_CLIENT_CONF names another:
 *
 *     cluster = pagefs://db1:5455+db2:5455
 *     ca = /etc/pagefs/cluster/ca.pem
 *     cert = /etc/pagefs/cluster/compute.pem
 *     key = /etc/pagefs/cluster/compute.key
 *     secret = /etc/pagefs/cluster/replication.secret      see pg/replica/replication_access.h
 *     zone = a                                             see net/zones.h
 *
 * Options and environment variables take precedence over the file. */
#ifndef PFS_NODE_CLIENT_CONF_H
#define PFS_NODE_CLIENT_CONF_H

#include "base/path.h"

#define PFS_CLIENT_CONF "/etc/pagefs/client.conf"

struct pfs_client_conf {
    struct pfs_path cluster, ca, cert, key, secret, zone; /* all "" if there is no such file */
};

/* Read the configuration. The default file is ignored if it is missing or this user can't see it.
 * Errors: PFS_EINVAL, the message names the line; those of reading. */
int pfs_client_conf_read(struct pfs_client_conf *out) PFS_MUST_USE;

/* Set *ca, *cert and *key from the configuration, if none of them is set yet and this pagefs:// URL
 * names a pageserver of the configured cluster.
 * Ownership: the caller frees the strings, also after an error.
 * Errors: those of pfs_client_conf_read(); PFS_ENOMEM. */
int pfs_client_conf_complete(const char *url, char **ca, char **cert, char **key) PFS_MUST_USE;
/* The zone that client.conf names; NULL if it names none or can't be read. The caller frees the
 * result. */
char *pfs_client_conf_zone(void);

#endif
