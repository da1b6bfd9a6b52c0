/* Finds, opens and locks a *project*: a developer's databases for one git repository, or for one
 * directory outside git. A project has these files:
 *
 *     DATA/pagefs/dev/NAME-HASH/volume         the hash is that of the repository's path
 *                              /mount          where it is mounted while it is needed
 *                              /log            of that mount
 *                              /project.json   its state (apps/dev/dev_state.h)
 *                              /NAME.lock      locked by a process for as long as it does NAME
 *
 * The default branch has the *import* (the data that `dev init` loaded), and never runs a server,
 * so it can always be replaced. The other branches are described in apps/dev/dev_catalog.h. */
#ifndef PFS_APPS_DEV_DEV_PROJECT_H
#define PFS_APPS_DEV_DEV_PROJECT_H

#include "apps/dev/dev_catalog.h"
#include "apps/dev/dev_names.h"
#include "apps/dev/git/git_repo.h"
#include "pg/process/pg_place.h"

#define DEV_HOST         "127.0.0.1"
#define DEV_DIR_VARIABLE "PAGEFS_DEV_DIR" /* names the project's directory, in place of the hash */

struct dev_project {
    struct pfs_path dir, volume, mount;
    struct pfs_git git;
    char worktree[PFS_DEV_WORKTREE_BYTES]; /* the current worktree's key in the state */

    /* These fields are valid while the project is open. */
    int lock_fd;
    struct pfs_pg_place place;
    struct pfs_dev_catalog catalog;
    struct pfs_dev_state state;
    struct pfs_git_branches git_branches; /* after dev_follow_git() */
};

/* The directory of all projects. */
struct pfs_path dev_projects_dir(void);

/* Determine the paths of the working directory's project, without opening it. The project needn't
 * exist. */
int dev_project_find(struct dev_project *p) PFS_MUST_USE;
/* Find the project, wait for its lock, and mount its volume. The caller closes the project even
 * after an error.
 * Errors: PFS_ENOENT there is none, and `creates` is false. */
int dev_project_open(struct dev_project *p, bool creates) PFS_MUST_USE;
/* Only read the state and the catalog of the project in `dir`, without locking or mounting it.
 * Close it in any case. */
int dev_project_peek(struct dev_project *p, const char *dir) PFS_MUST_USE;
/* Whether this process holds the project's lock. */
bool dev_project_is_open(const struct dev_project *p);
/* Whether this process has called dev_project_open(). Its error messages then spell branches as git
 * does. */
bool dev_project_was_opened(void);
/* Save p->state, if it has changed. */
int dev_project_save(struct dev_project *p) PFS_MUST_USE;
/* Save the project's state, and release its lock. Returns err, with advice if the disk is full. May
 * be called more than once. */
int dev_project_close(struct dev_project *p, int err);

/* Give each database in the catalog a record in p->state, unless it has one. dev_follow_git() and
 * each change of the volume do this, and the two functions below rely on it. Errors: PFS_ENOMEM. */
int dev_project_add_records(struct dev_project *p) PFS_MUST_USE;
/* A database's record. NULL if there is no such branch, or it isn't a database. */
struct pfs_dev_record *dev_record_of(const struct dev_project *p,
                                     const struct pfs_dev_branch *branch);
struct pfs_dev_record *dev_record_named(const struct dev_project *p, const char *branch);

/* Whether the disk has too little free space for a server to work. */
bool dev_disk_is_full(const struct dev_project *p);
#define DEV_FULL_DISK                                                                              \
    "the disk is full, and history takes space: `pagefs dev prune --history` frees it"

/* Take a lock, which is held until *fd is closed or this process exits.
 * Errors: PFS_EBUSY another process holds it. */
int dev_lock_take(const char *dir, const char *name, int *fd) PFS_MUST_USE;
/* The process that holds a lock: 0 if none does, and -1 if it is unknown. If this process holds the
 * lock itself, the call releases it. */
pid_t dev_lock_holder(const char *dir, const char *name);

/* Whether a `dev init` is loading a dump. During the load it holds DEV_LOAD_LOCK, but not the
 * project's lock. */
#define DEV_LOAD_LOCK "load"
bool dev_is_loading(const struct dev_project *p);

/* Held together with the project's lock while a user's scripts run. The scripts may call pagefs, so
 * no command waits for the project's lock during that time. */
#define DEV_SCRIPTS_LOCK "scripts"

#endif
