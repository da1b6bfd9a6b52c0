/* Relays a primary's WAL stream to a standby that runs in a sandbox without network access.
 *
 * A *feed* listens on the loopback of the standby's own network namespace, and logs in to the
 * primary from outside. So the sandbox has no password, and no other way to production:
 *
 * 1. Only the three commands that a standby needs are passed on. None of them creates a slot.
 * 2. Status updates lose their flushed and applied positions. Postgres never takes such a standby
 *    for a synchronous one, even with synchronous_standby_names = '*'. */
#ifndef PFS_APPS_GATEWAY_REPLICA_REPLICA_FEED_H
#define PFS_APPS_GATEWAY_REPLICA_REPLICA_FEED_H

#include "pg/sql/sql.h"

#define PFS_FEED_PORT "5431"
/* The standby's primary_conninfo. */
#define PFS_FEED_CONNINFO                                                                          \
    "hostaddr=127.0.0.1 port=" PFS_FEED_PORT " user=pagefs sslmode=disable gssencmode=disable"

struct pfs_db_replica_feed;

/* Open a physical replication connection. The feed's thread calls this whenever the standby
 * connects, and closes *out. */
typedef int pfs_feed_connect_fn(void *ctx, struct pfs_pg_session **out);

/* Start a feed in a thread of its own. Ownership: borrows network_fd, the standby's network
 * namespace, for the call. */
int pfs_db_replica_feed_start(int network_fd, pfs_feed_connect_fn *connect, void *ctx,
                              struct pfs_db_replica_feed **out) PFS_MUST_USE;
/* Have the feed close its connection to the primary, and pass on no more WAL. Doesn't wait. */
void pfs_db_replica_feed_cut(struct pfs_db_replica_feed *feed);
/* Stop the feed, and wait for its thread. feed may be NULL. */
void pfs_db_replica_feed_stop(struct pfs_db_replica_feed *feed);

#endif
