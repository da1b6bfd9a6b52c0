/* Where a server that pagefs starts listens: its port, its addresses and its sockets. */
#ifndef PFS_PG_POLICY_LISTENING_H
#define PFS_PG_POLICY_LISTENING_H

#include "pg/process/server.h"

#include <jansson.h>

/* Whether this TCP port is taken, so that a server couldn't listen on it. */
bool pfs_pg_port_is_bound(unsigned port);

/* Choose a free port: `usual` if possible, or else one that isn't assigned to any of the `branches`
 * (from the operation branch.list). The configured port belongs to the original, so a copy doesn't
 * use it. For an original the choice is put into PGPORT, which counts only if no port is
 * configured. Errors: PFS_EBUSY none is free; those of reading the cluster's configuration. */
int pfs_pg_choose_port(const struct pfs_pg_cluster *c, bool copy, const json_t *branches,
                       unsigned usual, unsigned *out) PFS_MUST_USE;
/* A chosen port stays reserved until this process exits. Release the port that this thread chose
 * last, once its server has started or failed. */
void pfs_pg_release_port(void);

/* Find a configured directory in which the cluster's owner can't create a socket; "": none. */
int pfs_pg_find_closed_sockets(const struct pfs_pg_cluster *c, struct pfs_path *out) PFS_MUST_USE;

/* Postgres treats a dash in a setting's name as an underscore. On a server's command line, this
 * spelling distinguishes the addresses that pagefs has chosen from those that the user has set. */
#define PFS_PG_CHOSEN_ADDRESSES "listen-addresses="

/* Add listen_addresses for a copy, which never listens on the network by itself. With `loopback` it
 * keeps the loopback addresses that its configuration names or includes. Without, it only has its
 * sockets, or localhost if it has none. */
int pfs_pg_copy_listening(struct pfs_pg_settings *s, const struct pfs_pg_cluster *c,
                          bool loopback) PFS_MUST_USE;

/* Whether clients couldn't find one of the server's sockets, because its sandbox redirects the
 * socket's directory. given: settings that override the configuration. */
int pfs_pg_sockets_are_hidden(const struct pfs_pg_cluster *c, const struct pfs_pg_settings *given,
                              bool *out) PFS_MUST_USE;

#endif
