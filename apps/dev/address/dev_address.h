/* Manages a worktree's *address*: a fixed port, with one password for each role, that leads to the
 * database of whatever git has checked out there. A proxy process serves each address
 * (dev_serve.c). */
#ifndef PFS_APPS_DEV_ADDRESS_DEV_ADDRESS_H
#define PFS_APPS_DEV_ADDRESS_DEV_ADDRESS_H

#include "apps/dev/dev_database.h"

#define DEV_LISTENER_FD 3 /* the listening socket in the address's process */

/* This worktree's address; or NULL. */
struct pfs_dev_address *dev_address(const struct dev_project *p);
/* Format the address as HOST:PORT. */
struct pfs_path dev_address_text(const struct pfs_dev_address *address);
/* Whether the address listens on all network interfaces of this machine. */
bool dev_address_is_wildcard(const struct pfs_dev_address *address);
/* The host for clients on this machine. */
const char *dev_address_host(const struct pfs_dev_address *address);
/* HOST:PORT of this worktree's address, for clients on this machine; "" if it has none. */
struct pfs_path dev_address_for_clients(const struct dev_project *p);
/* Get the password that the address generates for a role. */
int dev_address_password(const struct pfs_dev_address *address, const char *role,
                         struct pfs_pg_password *out) PFS_MUST_USE;
/* The other worktrees, of any project, whose address has the same port. The caller releases
 * them. */
struct pfs_text_list dev_address_rivals(const struct pfs_dev_address *address) PFS_MUST_USE;
/* The name of the lock that the process of a worktree's address holds. */
struct pfs_path dev_address_lock(const char *worktree);

/* Give this worktree an address, unless it has one, and apply the given values to it. listen: HOST,
 * PORT or HOST:PORT; or NULL. idle_ns may be 0. port: the configuration's entry for the port
 * (dev_spec.h), or NULL; it applies when it is new or has changed, unless `listen` has a port.
 * `insecure` is kept until `listen` is given without it.
 * After an error the address is as before. */
int dev_address_set(struct dev_project *p, const struct pfs_dev_entry *port, const char *listen,
                    bool insecure, uint64_t idle_ns) PFS_MUST_USE;
/* Start the address's process unless it is running, let db's role log in, and replace db->url by a
 * URL with the address. */
int dev_address_url(struct dev_project *p, struct dev_database *db) PFS_MUST_USE;

/* Start the process of any project's address, unless it runs. */
int dev_address_start(const char *project_dir, const struct pfs_dev_address *address) PFS_MUST_USE;
/* Start the address processes of all projects, without mounting their volumes. */
int dev_address_start_all(void) PFS_MUST_USE;
/* Stop the process of a worktree's address. */
int dev_address_stop(const struct dev_project *p, const char *worktree) PFS_MUST_USE;
/* Stop the address processes of all worktrees, stop all servers, and unmount the volume. */
int dev_stop_all(const struct dev_project *p) PFS_MUST_USE;

/* --- dev_serve.c ------------------------------------------------------------------------------ */

/* Serve the working directory's address, until a signal arrives or the worktree is gone. */
int dev_serve(void) PFS_MUST_USE;
/* In a child of the address's process: find the server of the checked-out database, and print it in
 * the format that dev_serve.c describes. wakes: create the database and start its server if
 * necessary. */
int dev_resolve(bool wakes) PFS_MUST_USE;

#endif
