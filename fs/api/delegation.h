/* Requests of users who don't own the volume. They arrive on a socket that is open to everybody on
 * the machine, and the kernel says who has sent them. */
#ifndef PFS_API_DELEGATION_H
#define PFS_API_DELEGATION_H

#include "fs/api/principal.h"

/* This directory has a socket for each mount that root runs, named after its device: "0:52". */
#define PFS_DELEGATION_DIR "/run/pagefs"

/* Find out who is at the other end of the connection fd, and what is granted to that user. The
 * caller releases out->identity. On a served volume, this waits for the pageserver that owns the
 * volume. Errors: PFS_ENOMEM; PFS_ECANCELED; those of sockets. Threads: any. */
int pfs_delegation_identify(struct pfs_node *node, int fd, struct pfs_user *out) PFS_MUST_USE;

/* What the catalog, as this node last saw it, grants to a user of this machine who is in these
 * groups: a mask of enum pfs_granted, or 0 without memory. Threads: any. */
unsigned pfs_delegation_rights(struct pfs_node *node, uid_t uid, const gid_t *groups,
                               unsigned n_groups);

#endif
