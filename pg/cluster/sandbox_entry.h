/* Lets a cluster's programs enter the namespaces that pg/sandbox has made for a copy. */
#ifndef PFS_PG_CLUSTER_SANDBOX_ENTRY_H
#define PFS_PG_CLUSTER_SANDBOX_ENTRY_H

#include <stdbool.h>

/* Descriptors; all are 0 if there is no sandbox. */
struct pfs_pg_sandbox {
    int mounts, root;
    /* A file that was opened outside the sandbox. The server inherits it, which keeps the real
     * mount busy. */
    int pin;
    /* Whether `pin` is the *token*, the open file to whose lifetime a lazy recovery is tied
     * (pg/policy/lazy_start.h), with or without a sandbox. If so, the mount has read the WAL, and
     * found that it creates no tablespace and fills no empty shared catalog. */
    bool is_token;
    /* The network namespace of an isolated copy (pg/sandbox/isolation.h). Independent of the other
     * descriptors. */
    int network;
    bool confined;
};

/* Close the sandbox's descriptors. The namespace lives on as long as a process is in it. */
void pfs_pg_sandbox_release(struct pfs_pg_sandbox *s);

static inline bool pfs_pg_sandbox_exists(const struct pfs_pg_sandbox *s)
{
    return s->mounts > 0;
}

/* Move the calling child process, which runs as root, into the sandbox, if there is one. Returns
 * false and sets errno on failure. */
bool pfs_pg_sandbox_enter(const struct pfs_pg_sandbox *s);

/* Whether a path that exists leads to another file in the sandbox, or to none. */
bool pfs_pg_sandbox_hides(const struct pfs_pg_sandbox *s, const char *path);

#endif
