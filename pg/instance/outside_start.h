/* Prepares a cluster for a server that pg_ctl or another outside program is starting. The mount's
 * start gate (fs/mount/start_gate.h) holds that server meanwhile. */
#ifndef PFS_PG_INSTANCE_OUTSIDE_START_H
#define PFS_PG_INSTANCE_OUTSIDE_START_H

#include <sys/types.h>

#include "base/err.h"

/* Disarm or rearm the cluster in `data` (disarm.h). server: the starting process, whose programs
 * and settings are used; 0 if it is in a container. If a copy can't be disarmed, its role block
 * gets the reason, which Postgres then prints. Nothing is done while a server runs there, or a
 * command of pagefs is starting one. This process may get another mount namespace
 * (pg/cluster/owner_path.h). */
int pfs_pg_outside_start_prepare(const char *data, pid_t server) PFS_MUST_USE;

#endif
