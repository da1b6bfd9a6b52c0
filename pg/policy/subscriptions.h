/* Disconnects the subscriptions that a copy has inherited, and reconnects them when it becomes the
 * original. Their slots on the publishers are the original's: a copy must neither read nor drop
 * them.
 *
 * Both are done by Postgres in single-user mode, so no client and no worker can use a subscription
 * first. The connection string is replaced by one that reaches nothing, and that has the old values
 * in it. So the old values are saved in the same transaction, are inherited by further branches,
 * and disappear when the user drops the subscription or gives it another connection. The same holds
 * for pglogical's nodes. */
#ifndef PFS_PG_POLICY_SUBSCRIPTIONS_H
#define PFS_PG_POLICY_SUBSCRIPTIONS_H

#include "fs/postgres/markers.h"
#include "pg/process/server.h"

enum pfs_pg_subscription_kind { PFS_PG_BUILT_IN = 1, PFS_PG_PGLOGICAL = 2 };

/* The kinds of subscription that a server with these settings (copy_settings.h) can use, as a bit
 * mask. */
unsigned pfs_pg_subscription_kinds(const struct pfs_pg_settings *s);

/* Disconnect all subscriptions of these kinds in a detached cluster, on which no server runs. No
 * program is run for a cluster that has never had one. May be repeated after a crash.
 * s: the settings of its server.
 * Errors: PFS_EIO, with Postgres's message; PFS_ECANCELED. */
int pfs_pg_subscriptions_disconnect(const struct pfs_pg_cluster *c, const struct pfs_pg_settings *s,
                                    unsigned kinds) PFS_MUST_USE;

/* Whether the cluster may have subscriptions that were disconnected. */
bool pfs_pg_subscriptions_are_disconnected(const char *data);

/* Reconnect the subscriptions that are still disconnected, as they were.
 * Errors: those of pfs_pg_subscriptions_disconnect(). */
int pfs_pg_subscriptions_reconnect(const struct pfs_pg_cluster *c,
                                   const struct pfs_pg_settings *s) PFS_MUST_USE;

/* Disable all subscriptions, in a cluster on which no server runs. Unlike disconnected ones, they
 * stay so until the user enables them. A notice names each built-in one. *disabled: the kinds of
 * which any may have been enabled. Errors: those of pfs_pg_subscriptions_disconnect(). */
int pfs_pg_subscriptions_disable(const struct pfs_pg_cluster *c, const struct pfs_pg_settings *s,
                                 unsigned *disabled) PFS_MUST_USE;

/* Whether the stored file of pg_subscription may have rows. */
bool pfs_pg_subscriptions_are_stored(const struct pfs_pg_cluster *c);
/* Whether it may, or a database may have pglogical. Runs no program. */
bool pfs_pg_subscriptions_may_exist(const struct pfs_pg_cluster *c);

#endif
