/* The *start gate* sees to it that a Postgres server has its cluster's role, whoever starts it.
 *
 * Every server opens postgresql.auto.conf before it does anything else in its data directory. If
 * the role block there (fs/postgres/role_block.h) doesn't agree with the cluster's role
 * (fs/postgres/cluster_role.h), that open waits for two steps:
 *
 * 1. The mount writes a pending block. For a copy, that block fails the start.
 * 2. The mount runs `pagefs pg prepare`, which does what `pagefs pg start` does to the files, and
 *    replaces the block. It is a separate process, since it uses the mount's files.
 *
 * So a copy's server starts disarmed or not at all, wherever these steps are interrupted. Nothing
 * is written before a server is started: a new branch costs nothing, and equals its parent.
 *
 * Two checks cover what a configuration file can't:
 * - Postgres skips a postgresql.auto.conf that is missing or can't be opened. So a copy's server
 *   may write postmaster.opts, without which it exits, only if its block allows the start.
 * - A command line overrides the block, and a pod may have its original's. So a copy's WAL is
 *   marked as archived at once, unless the copy was given an archive of its own.
 *
 * Servers that pagefs starts pass, since their files are prepared. Threads: those of requests. */
#ifndef PFS_MOUNT_START_GATE_H
#define PFS_MOUNT_START_GATE_H

#include "fs/mount/fuse_node.h"

/* Call this before a file is opened. May block for as long as Postgres needs to recover, and
 * replace *node. Errors: PFS_ESTALE the name now leads to another file; PFS_EPERM the server may
 * not start; those of changing the file. */
int pfs_start_gate_open(struct pfs_mount *m, uint64_t nodeid, struct pfs_fuse_node *node,
                        int flags) PFS_MUST_USE;

/* Call this before a file is created. *name_out is the name to create instead, or "".
 * The kernel must not cache the entry of such a file. Errors: PFS_EPERM the server may not
 * start. */
int pfs_start_gate_create(struct pfs_mount *m, const struct pfs_fuse_node *dir, const char *name,
                          struct pfs_path *name_out) PFS_MUST_USE;

/* Answer PFS_IOCTL_CLUSTER_ROLE for a directory. */
void pfs_start_gate_ioctl(fuse_req_t req, uint64_t nodeid);

#endif
