/* Accesses files in a Postgres data directory as its owner. The owner may have put links, pipes or
 * other users' files there, so root must not access them with its own rights. */
#ifndef PFS_PG_CLUSTER_OWNER_H
#define PFS_PG_CLUSTER_OWNER_H

#include <stdio.h>
#include <sys/stat.h>

#include "base/child.h"
#include "base/err.h"
#include "pg/cluster/cluster.h"

/* Fill in the uid, gid and user of a cluster from the status of its directory. The group is the
 * user's own. A user without a name has the directory's group only if that group has no name
 * either, as in a container's files. Errors: the list of users can't be read. */
int pfs_pg_owner_look_up(const struct stat *dir, struct pfs_pg_cluster *c) PFS_MUST_USE;

/* Like pfs_child_start(). If this process is root, the child also enters the cluster's sandbox,
 * permanently becomes the cluster's owner, and keeps only the environment variables that a server
 * needs, since others may contain keys. child->prepare is called after these steps. variable: an
 * additional environment variable as "NAME=VALUE", or NULL. */
int pfs_pg_owner_start(const struct pfs_pg_cluster *c, const char *variable,
                       struct pfs_child *child) PFS_MUST_USE;

/* Call `work` in a child process that is set up as by pfs_pg_owner_start(), and return its result,
 * with its error message.
 * Threads: the child inherits the locks that other threads hold, so `work` must neither look up
 * users and groups, nor log. */
int pfs_pg_owner_run(const struct pfs_pg_cluster *c,
                     int (*work)(const struct pfs_pg_cluster *c)) PFS_MUST_USE;

/* Until pfs_pg_owner_end(), this thread has the rights of the cluster's owner. Calls may be nested;
 * the outermost one counts. The thread can regain root's rights, so this is only for opening and
 * changing files: never start a program meanwhile. */
void pfs_pg_owner_begin(const struct pfs_pg_cluster *c);
void pfs_pg_owner_end(void);

/* Open the working directory of a process with O_PATH, or return -1 and set errno. Root without
 * CAP_SYS_PTRACE, as in most containers, may only do so as that process's user. */
int pfs_pg_open_cwd(pid_t pid);

/* Open a file in `dir` as the owner of that directory. Only regular files are opened, and for
 * writing only those with a single hard link. Errors: PFS_EINVAL it is something else; those of
 * open(). A cluster's owner may be able to replace its directory by a link to a directory of
 * root's, so write there only between pfs_pg_owner_begin() and pfs_pg_owner_end(). */
int pfs_pg_open_as_owner(const char *dir, const char *name, int flags, int *fd_out) PFS_MUST_USE;
/* Like pfs_pg_open_as_owner(), but open the file as a stream for reading. */
int pfs_pg_read_as_owner(const char *dir, const char *name, FILE **out) PFS_MUST_USE;
/* Append text to a file, which is opened as by pfs_pg_open_as_owner(), and created if it doesn't
 * exist. */
int pfs_pg_append_in(const char *dir, const char *name, const char *text) PFS_MUST_USE;

/* Append to, atomically replace, or remove a file in the data directory, as the cluster's owner.
 * Removing a missing file succeeds. */
int pfs_pg_append_as_owner(const struct pfs_pg_cluster *c, const char *name,
                           const char *text) PFS_MUST_USE;
int pfs_pg_replace_as_owner(const struct pfs_pg_cluster *c, const char *name,
                            const char *text) PFS_MUST_USE;
int pfs_pg_remove_as_owner(const struct pfs_pg_cluster *c, const char *name) PFS_MUST_USE;
/* Those three sync nothing. This replaces a file at the top of the data directory durably. */
int pfs_pg_replace_durably_as_owner(const struct pfs_pg_cluster *c, const char *name,
                                    const char *text) PFS_MUST_USE;

/* pfs_remove_tree() and pfs_remove_contents() (base/remove_tree.h), by pfs_pg_owner_run(). */
int pfs_pg_remove_tree_as_owner(const struct pfs_pg_cluster *c, const char *path) PFS_MUST_USE;
int pfs_pg_remove_contents_as_owner(const struct pfs_pg_cluster *c, const char *path) PFS_MUST_USE;

#endif
