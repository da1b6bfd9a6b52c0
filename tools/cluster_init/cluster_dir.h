/* Writes the output directory of `pagefs cluster init`. The *plan* is the cluster's configuration:
 * its store, hosts and roles. Only the files in the first five rows below can't be regenerated. So
 * they are never replaced, except to add to the plan and to extend the CA's validity:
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

/* Add the command line's options to the plan in c->dir, and write all files. The directory is
 * created if necessary. *c must be zeroed except for `dir`. The call can be repeated after an
 * error.
 * Errors: PFS_EINVAL the plan can't work, and nothing was changed; PFS_EBUSY another such command
 * runs; those of files. */
int cmd_cluster_dir_write(struct cmd_cluster *c,
                          const struct cmd_plan_options *options) PFS_MUST_USE;

#endif
