/* The directory of `pagefs cluster init`. Of its files, only the first five can't be made again, so
 * they are never replaced, but for the plan's additions and the end of the CA:
 *
 *     ca.pem, ca.key     the CA
 *     cluster.conf       the plan (cluster_plan.h)
 *     store.env          the store's keys, as they were in the environment of the first run
 *     VOLUME.password    of the role postgres
 *     replication.secret of the hosts that run Postgres
 *     HOST.sh            all that a host gets (host_script.h)
 *     client.conf, admin.pem, admin.key; pg_service.conf; prometheus.yml      for other machines */
#ifndef PFS_TOOLS_CLUSTER_INIT_CLUSTER_DIR_H
#define PFS_TOOLS_CLUSTER_INIT_CLUSTER_DIR_H

#include "tools/cluster_init/host_script.h"

/* Add the wishes to the plan in c->dir, which is made if need be, and write all files. c is zeroed
 * but for that. After an error it can be repeated. Errors: PFS_EINVAL the plan can't work, and
 * nothing was changed; PFS_EBUSY another such command runs; those of files. */
int cmd_cluster_dir_write(struct cmd_cluster *c, const struct cmd_plan_wishes *wishes) PFS_MUST_USE;

#endif
