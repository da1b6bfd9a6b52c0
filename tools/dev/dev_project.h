/* A developer's databases for one git repository, or for one directory outside git:
 *
 *     DATA/pagefs/dev/NAME-HASH/volume         the hash is that of the repository's path
 *                              /mount          where it is mounted while it is needed
 *                              /log            of that mount
 *                              /project.json   the state, below
 *                              /NAME.lock      locked by a process for as long as it does NAME
 *
 * The default branch has the import, and never runs a server, so it can always be replaced. Each
 * other branch is one database, or an earlier state of one. A database is known by its line_id,
 * which neither a reset nor a new name changes. In the root of every branch, dev.json has the
 * choices that suit its data, and the secret of the passwords.
 *
 * The state has what a reset must not change. A project may have none yet.
 *
 *     token                of the records in git (pg/dev/git_repo.h)
 *     retention            keep_ns and keep_bytes, while `dev prune --history` has turned them off
 *     databases.LINE_ID    tie      an enum pfs_dev_tie
 *                          ended    for each branch that a reset has replaced, by its id: when
 *                          sleeper  worktree, branch and pid of a server that may be stopped
 *                          first_name   of its branch, if that was renamed
 *                          visit, git_dir   of a detached HEAD
 *                          run      it is that of a `dev run`
 *     addresses.WORKTREE   dir, git_dir, host, port, secret, idle_ns, roles */
#ifndef PFS_TOOLS_DEV_DEV_PROJECT_H
#define PFS_TOOLS_DEV_DEV_PROJECT_H

#include "base/json.h"
#include "pg/cluster/pg_place.h"
#include "pg/dev/dev_names.h"
#include "pg/dev/git_repo.h"

#define DEV_HOST "127.0.0.1"

struct dev_project {
    struct pfs_path dir, volume, mount;
    struct pfs_git git;
    char worktree[16]; /* this one's key in the state */

    /* While it is open. */
    int lock_fd;
    struct pfs_pg_place place;
    json_t *state, *saved;
    struct pfs_git_branches branches; /* after dev_follow_git() */
};

/* The directory of all projects. */
struct pfs_path dev_projects_dir(void);

/* Only find the working directory's project, which needn't exist. */
int dev_project_find(struct dev_project *p) PFS_MUST_USE;
/* Find it, wait for other commands on it, and mount it. Close it in any case.
 * Errors: PFS_ENOENT there is none, and `creates` is false. */
int dev_project_open(struct dev_project *p, bool creates) PFS_MUST_USE;
/* Store its state, if that has changed. */
int dev_project_save(struct dev_project *p) PFS_MUST_USE;
/* Save it, and let other commands in. Returns err, and says what to do if the disk is full. May be
 * called again. */
int dev_project_close(struct dev_project *p, int err);

/* Read the state in a project's directory. The caller releases it. */
int dev_state_read(const char *dir, json_t **out) PFS_MUST_USE;
/* Replace a file of JSON, durably. */
int dev_json_write(const char *dir, const char *name, const json_t *json) PFS_MUST_USE;
/* The object in a field, which is added if it is missing. */
json_t *dev_section(json_t *object, const char *field);

/* Whether `dev up` was ever run on it. Then a new git branch begins with its parent's data. */
bool dev_goes_by_identity(const struct dev_project *p);
/* Whether the disk has too little room for a server to work. */
bool dev_disk_is_full(const struct dev_project *p);
#define DEV_FULL_DISK                                                                              \
    "the disk is full, and history takes space: `pagefs dev prune --history` frees it"

/* Hold a lock until *fd is closed or this process ends. Errors: PFS_EBUSY another one has it. */
int dev_lock_take(const char *dir, const char *name, int *fd) PFS_MUST_USE;
/* The process that holds one: 0 if none does, and -1 if it is unknown. Asking gives up a lock that
 * this process has itself. */
pid_t dev_lock_holder(const char *dir, const char *name);

#endif
