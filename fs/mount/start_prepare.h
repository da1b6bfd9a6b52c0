/* The two steps with which the start gate (start_gate.h) prepares a cluster for its server. */
#ifndef PFS_MOUNT_START_PREPARE_H
#define PFS_MOUNT_START_PREPARE_H

#include "fs/mount/fuse_node.h"
#include "fs/mount/start_rules.h"

/* Edit the postgresql.auto.conf of the cluster in the directory `data` in place. `plan` gets the
 * file's text, and fills in the edit, or leaves it empty. */
typedef int pfs_settings_plan(void *ctx, const char *old, struct pfs_role_edit *out);
int pfs_start_edit_settings(struct pfs_mount *m, const struct pfs_fuse_node *data,
                            pfs_settings_plan *plan, void *ctx) PFS_MUST_USE;

/* Step 1: give the cluster in the directory `data` a pending block. An original that isn't rewound
 * loses its block instead. The file keeps its inode, since a server is just opening it. */
int pfs_start_write_block(struct pfs_mount *m, const struct pfs_fuse_node *data,
                          const struct pfs_start_facts *f) PFS_MUST_USE;

/* Step 2: run `pagefs pg prepare` on that cluster, and wait for it. server: the starting process,
 * if its programs may be run; or 0. A failure is only logged, since the block deals with it. The
 * caller must look up its nodes again afterwards (pfs_epoch_pause()). */
void pfs_start_prepare(struct pfs_mount *m, const struct pfs_fuse_node *data, pid_t server);

#endif
