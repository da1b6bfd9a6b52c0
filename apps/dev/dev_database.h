/* Starts and stops the server of a `pagefs dev` database, and ensures that a role can log in. A
 * branch's *metadata* is described in dev_metadata.h. A *description* is the configuration
 * from pagefs.conf and the options of `dev init` (dev_spec.h). */
#ifndef PFS_APPS_DEV_DEV_DATABASE_H
#define PFS_APPS_DEV_DEV_DATABASE_H

#include "apps/dev/config/dev_apply.h"
#include "apps/dev/config/dev_spec_sources.h"
#include "apps/dev/dev_branch.h"
#include "pg/instance/branch_start.h"
#include "pg/sql/passwords.h"

/* Read a branch's metadata, which must exist. Release *out even after an error.
 * Errors: PFS_EINVAL it is missing or damaged. */
int dev_metadata_require(const struct dev_project *p, const char *branch,
                         struct pfs_dev_metadata *out) PFS_MUST_USE;

/* A directory for sockets, with a short path. */
const char *dev_socket_dir(void);
/* Unset the libpq environment variables, such as PGUSER and PGHOST, that could select another role
 * or server. */
void dev_forget_environment(void);

/* Find a branch's cluster and its Postgres programs. Programs in `bindir` are preferred; otherwise
 * they are searched for. */
int dev_cluster_find(const struct dev_project *p, const char *branch, const char *bindir,
                     struct pfs_pg_cluster *c) PFS_MUST_USE;
/* Find out whether a branch has a server, and in which state. */
void dev_server_status(const struct dev_project *p, const char *branch, struct pfs_pg_server *out);
/* Start a branch's server, unless it is running. The server runs no jobs, and inherits no slots or
 * subscriptions. */
int dev_server_start(const struct dev_project *p, const char *branch, const char *bindir,
                     struct pfs_pg_started *out) PFS_MUST_USE;
/* How a server is started. */
struct dev_start {
    const char *const *settings; /* NAME=VALUE for this start only, NULL-terminated; or NULL */
    unsigned keeps;              /* flags of enum pfs_pg_kept */
    /* A line in pagefs.conf may turn scheduled jobs on, even if `keeps` doesn't include them. */
    bool may_run_jobs;
    bool is_copied; /* runs and other databases are made from it: see dev_rest_watch.h */
};
/* Like dev_server_start(), for a cluster from dev_cluster_find(). */
int dev_server_start_with(const struct dev_project *p, const char *branch,
                          const struct pfs_pg_cluster *c, const struct dev_start *how,
                          struct pfs_pg_started *out) PFS_MUST_USE;
/* Stop a branch's server, if it has one. */
int dev_server_stop(const struct dev_project *p, const char *branch) PFS_MUST_USE;
/* Whether a branch has a server that runs until the user stops it. */
bool dev_server_is_pinned(const struct dev_project *p, const char *branch);

struct dev_database {
    struct pfs_path branch;
    /* "": taken from the description or the metadata, or else guessed. */
    struct pfs_path database, role;
    /* The server's direct URL is given out, so no worktree's proxy (dev_address.h) may stop the
     * server when it is idle. */
    bool pins;
    bool needs_password; /* the direct URL must work, even if that replaces the user's password */
    bool applies; /* the user has asked for pagefs.conf to be applied, also to a running server */

    /* Results. */
    struct pfs_path first_name; /* its branch's original name, on which the password depends */
    struct pfs_pg_started at;   /* the running server; also set if only the login has failed */
    struct pfs_path url;
    struct pfs_path password; /* "": the user has set one that we don't know */
    bool has_described_password;
};

/* Start the database's server as its description says, unless it is running, and ensure that the
 * role can log in. With db->applies, the catalog may change. */
int dev_database_start(struct dev_project *p, struct dev_database *db) PFS_MUST_USE;
/* Get the database name and the role for a branch's URL, without starting its server. *database is
 * left unchanged if no name is known. role may be NULL. */
int dev_database_names(const struct dev_project *p, const char *branch,
                       const struct pfs_dev_metadata *metadata, struct pfs_path *database,
                       struct pfs_path *role) PFS_MUST_USE;

/* --- dev_reconcile.c -------------------------------------------------------------------------- */

/* Apply a description to the cluster in db->at, whose server may be running. The server is running
 * afterwards. */
int dev_server_conform(struct dev_project *p, struct dev_database *db, const struct dev_start *how,
                       const struct dev_gathered_spec *described) PFS_MUST_USE;
/* Convert *at to the struct that apps/dev/config/dev_apply.h uses. Ownership: the result borrows
 * from *at. */
struct pfs_dev_server dev_server_of(const struct pfs_pg_started *at);

/* --- dev_login.c ------------------------------------------------------------------------------ */

/* Ensure that the role can log in, and build the URL. A name that db lacks is taken from the
 * metadata, or else guessed from the data. */
int dev_login(const struct pfs_pg_started *at, const struct pfs_dev_metadata *metadata,
              const struct pfs_dev_spec *d, struct dev_database *db) PFS_MUST_USE;
/* Let this user log in as a role by the server's socket, without a password. */
int dev_login_by_socket(const struct pfs_pg_started *at, const char *role) PFS_MUST_USE;
/* Let anybody who can open the socket, which only the cluster's owner can, log in as any role, also
 * as one that is created later. */
int dev_login_all_by_socket(const struct pfs_pg_started *at) PFS_MUST_USE;
/* Build the URL for db->database and db->role at `address`, which is HOST:PORT. */
struct pfs_path dev_url(const struct dev_database *db, const char *password, const char *address);

#endif
