/* One database of a developer: its server, and a role that can log in. */
#ifndef PFS_APPS_DEV_DEV_DATABASE_H
#define PFS_APPS_DEV_DEV_DATABASE_H

#include "apps/dev/config/dev_apply.h"
#include "apps/dev/config/dev_spec_sources.h"
#include "apps/dev/dev_branch.h"
#include "pg/cluster/passwords.h"
#include "pg/instance/branch_start.h"

/* Read the choices of a branch that must have some. Release them in any case.
 * Errors: PFS_EINVAL they are missing or damaged. */
int dev_metadata_require(const struct dev_project *p, const char *branch,
                         struct pfs_dev_metadata *out) PFS_MUST_USE;

/* A directory for sockets, with a short path. */
const char *dev_socket_dir(void);
/* Remove the variables by which a developer's shell names a role, or another server. */
void dev_forget_environment(void);

/* Find a branch's cluster, with its programs: in bindir if they are there, and else anywhere. */
int dev_cluster_find(const struct dev_project *p, const char *branch, const char *bindir,
                     struct pfs_pg_cluster *c) PFS_MUST_USE;
/* Find out whether a branch has a server, and in which state. */
void dev_server_status(const struct dev_project *p, const char *branch, struct pfs_pg_server *out);
/* Start a branch's server, unless it is running. */
int dev_server_start(const struct dev_project *p, const char *branch, const char *bindir,
                     struct pfs_pg_started *out) PFS_MUST_USE;
/* The same for a cluster that has been found. setting: NAME=VALUE for this start only; or NULL. */
int dev_server_start_with(const struct dev_project *p, const char *branch,
                          const struct pfs_pg_cluster *c, const char *setting,
                          struct pfs_pg_started *out) PFS_MUST_USE;
/* Stop a branch's server, if it has one. */
int dev_server_stop(const struct dev_project *p, const char *branch) PFS_MUST_USE;
/* Whether a branch has a server that runs until the user stops it. */
bool dev_server_is_pinned(const struct dev_project *p, const char *branch);

struct dev_database {
    struct pfs_path branch;
    struct pfs_path database, role; /* "": the described or recorded ones, or else guessed */
    bool pins;           /* its own URL is given out, so no address may stop its idle server */
    bool needs_password; /* its own URL must work, even if that replaces the user's password */
    bool applies; /* the user has asked for pagefs.conf to be applied, also to a running server */
    const char *setting; /* NAME=VALUE for its server, if that has to be started; or NULL */

    /* Results. */
    struct pfs_path first_name; /* its branch's original name, on which the password depends */
    struct pfs_pg_started at;   /* also if only the login has failed */
    struct pfs_path url;
    struct pfs_path password; /* "": the user has set one that we don't know */
    bool has_described_password;
};

/* Start the database's server as its description says, unless it is running, and ensure that the
 * role can log in. With db->applies, the catalog may change. */
int dev_database_start(struct dev_project *p, struct dev_database *db) PFS_MUST_USE;
/* The names in a branch's URL, without starting its server. *database stays if none is known.
 * role may be NULL. */
int dev_database_names(const struct dev_project *p, const char *branch,
                       const struct pfs_dev_metadata *metadata, struct pfs_path *database,
                       struct pfs_path *role) PFS_MUST_USE;

/* --- dev_reconcile.c -------------------------------------------------------------------------- */

/* Apply a description to the cluster in db->at, whose server may be running. The server is running
 * afterwards. */
int dev_server_conform(struct dev_project *p, struct dev_database *db,
                       const struct dev_gathered_spec *described) PFS_MUST_USE;
/* A server as apps/dev/config/dev_apply.h takes it. Ownership: borrows from *at. */
struct pfs_dev_server dev_server_of(const struct pfs_pg_started *at);

/* --- dev_login.c ------------------------------------------------------------------------------ */

/* Ensure that the role can log in, and build the URL. A name that db lacks is taken from the
 * choices, or else guessed from the data. */
int dev_login(const struct pfs_pg_started *at, const struct pfs_dev_metadata *metadata,
              const struct pfs_dev_spec *d, struct dev_database *db) PFS_MUST_USE;
/* Let this user log in as a role by the server's socket, without a password. */
int dev_login_by_socket(const struct pfs_pg_started *at, const char *role) PFS_MUST_USE;
/* The URL for its database and role at HOST:PORT. */
struct pfs_path dev_url(const struct dev_database *db, const char *password, const char *address);

#endif
