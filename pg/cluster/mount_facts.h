/* A mount on this machine, as its status describes it. Nothing here touches the mount's files: that
 * would keep branches open, could hang, and could make an unmount fail as busy. */
#ifndef PFS_PG_CLUSTER_MOUNT_FACTS_H
#define PFS_PG_CLUSTER_MOUNT_FACTS_H

#include <jansson.h>
#include <sys/types.h>

#include "base/path.h"

struct pfs_mount_facts {
    struct pfs_path mountpoint, production_file;
    struct pfs_path default_root; /* the directory of the default branch */
    dev_t device;
    uint64_t root_id; /* the branch at the mount point; 0: the whole volume is mounted */
    uint64_t default_id;
    bool is_served, is_follower;
};

/* Get the status of a volume's mount, without ever opening the volume. Ownership: the caller
 * releases *status.
 * Errors: PFS_ENOENT it isn't mounted here; those of the control socket. */
int pfs_mount_facts_ask(const char *given, json_t **status) PFS_MUST_USE;
/* Fill *out from a mount's status.
 * Errors: PFS_ENOENT the status isn't that of a mount on this machine. */
int pfs_mount_facts_read(const json_t *status, struct pfs_mount_facts *out) PFS_MUST_USE;

/* The directory of a branch. */
struct pfs_path pfs_mount_facts_root(const struct pfs_mount_facts *m, uint64_t id,
                                     const char *name);
/* Whether a Postgres process has its working directory in the branch `id`. Such a branch is in use
 * already, so accessing its files doesn't make it busy. */
bool pfs_mount_facts_has_postgres(const struct pfs_mount_facts *m, uint64_t id);
/* Call cb for each Postgres process whose working directory, `dir`, is on the mount, until cb
 * returns true. Returns whether it has. */
typedef bool pfs_mount_postgres_cb(void *ctx, pid_t pid, uint64_t branch, const char *dir);
bool pfs_mount_facts_each_postgres(const struct pfs_mount_facts *m, pfs_mount_postgres_cb *cb,
                                   void *ctx);

#endif
