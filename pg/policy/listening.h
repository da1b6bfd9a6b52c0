/* Where a server that pagefs starts listens: its port, its addresses and its sockets. */
#ifndef PFS_PG_POLICY_LISTENING_H
#define PFS_PG_POLICY_LISTENING_H

#include "pg/cluster/server.h"

/* Whether a server could not listen on this TCP port. */
bool pfs_pg_port_is_bound(unsigned port);

/* Choose a free port, unless *port has one. The configured port belongs to the original, so a copy
 * doesn't use it. For an original *port stays 0, and the free one is put into PGPORT, which counts
 * only if no port is configured. Errors: PFS_EBUSY none is free; those of its configuration. */
int pfs_pg_choose_port(const struct pfs_pg_cluster *c, bool copy, unsigned *port) PFS_MUST_USE;

/* Postgres takes a dash for an underscore. On a server's command line, this spelling tells the
 * addresses that pagefs has chosen from those that the user has set. */
#define PFS_PG_CHOSEN_ADDRESSES "listen-addresses="

/* Add listen_addresses for a copy, which never listens on the network by itself. With `loopback` it
 * keeps the loopback addresses that its configuration names or includes. Without, it only has its
 * sockets, or localhost if it has none. */
int pfs_pg_copy_listening(struct pfs_pg_settings *s, const struct pfs_pg_cluster *c,
                          bool loopback) PFS_MUST_USE;

/* Whether clients couldn't find one of the server's sockets, because its sandbox leads that
 * directory elsewhere. given: settings that override the configuration. */
int pfs_pg_sockets_are_hidden(const struct pfs_pg_cluster *c, const struct pfs_pg_settings *given,
                              bool *out) PFS_MUST_USE;

#endif
