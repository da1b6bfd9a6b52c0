/* A project's state: what `pagefs dev` knows about its databases and its worktrees' addresses.
 * Resetting a database must not change this state, so it is stored outside the volume.
 * dev_state_file.c has the format.
 *
 * Threads: one. Processes lock the project before they change it. */
#ifndef PFS_APPS_DEV_DEV_STATE_H
#define PFS_APPS_DEV_DEV_STATE_H

#include "apps/dev/dev_rules.h"
#include "apps/dev/git/commit_log.h"
#include "apps/dev/text_list.h"
#include "base/path.h"
#include "fs/volume/catalog/catalog.h"
#include "net/address.h"
#include "pg/sql/passwords.h"

#define PFS_DEV_STATE_FILE "project.json"

/* A worktree's key is this text for the repository's main worktree, and a hash of the worktree's
 * name for any other. */
#define PFS_DEV_FIRST_WORKTREE "first"
#define PFS_DEV_WORKTREE_BYTES 16

/* A server that was started on demand, and that the proxy at a worktree's address (see below) stops
 * when it is idle. Any other server is *pinned*: it runs until the user stops it. */
struct pfs_dev_on_demand {
    char worktree[PFS_DEV_WORKTREE_BYTES]; /* the key of that address's worktree */
    char branch[PFS_REF_NAME_MAX + 1];
    uint64_t pid; /* 0: there is no such server */
};

/* A reset has replaced this branch at this time. */
struct pfs_dev_reset {
    uint64_t branch_id;
    uint64_t time_ns;
};

/* What is known about one database. */
struct pfs_dev_record {
    uint64_t line_id; /* identifies the database, across resets and renames */
    enum pfs_dev_tie tie;
    /* The database isn't tied to its git branch (dev_rules.h), because git's configuration couldn't
     * be written. */
    bool tie_failed;
    bool run; /* it is the temporary copy of a `dev run` */
    /* If it was renamed: its branch's original name, from which its passwords are derived. */
    char first_name[PFS_REF_NAME_MAX + 1];
    /* For the database of a detached HEAD: the identifier of that checkout (a *visit*; see
     * git_origin.h), and the worktree's git directory. */
    char visit[128];
    char git_dir[PATH_MAX];
    /* Identifies the oldest reflog entry of its git branch (git_origin.h); or "". */
    char birth[128];
    uint64_t begun_id; /* the branch with which its data began, if a load has replaced that; or 0 */
    struct pfs_commit_log commits;
    /* If the database began with older data than its parent had: a description of that data, for
     * the user. */
    char origin[512];
    struct pfs_dev_on_demand on_demand;
    struct pfs_dev_reset *resets;
    size_t n_resets;
    struct pfs_dev_record *next;
};

/* A worktree's *address*: the fixed host and port at which clients reach the database of whatever
 * is checked out there. */
struct pfs_dev_address {
    char worktree[PFS_DEV_WORKTREE_BYTES];
    char dir[PATH_MAX];     /* the worktree's top directory */
    char git_dir[PATH_MAX]; /* the worktree's own directory in the repository */
    char host[PFS_HOST_MAX];
    bool insecure; /* clients from beyond loopback need no TLS */
    uint64_t port;
    uint64_t described_port; /* the port that `dev up` last saw in pagefs.conf; or 0 */
    char secret[sizeof(struct pfs_pg_password)]; /* the roles' passwords are derived from it */
    uint64_t idle_ns;                            /* an unused server stops after this long */
    struct pfs_text_list roles;                  /* the roles for which a URL was printed */
};

/* How much history the volume keeps. */
struct pfs_dev_retention {
    uint64_t keep_ns, keep_bytes;
    bool keep_strict; /* the user has set it */
};

/* A zeroed state is that of a new project. */
struct pfs_dev_state {
    char token[64]; /* names this project's records in git (git_repo.h); "" until it is needed */
    struct pfs_dev_record *records;
    struct pfs_dev_address *addresses;
    size_t n_addresses;
    /* `dev up` was run, though its address may be gone. From then on, a new git branch begins with
     * its parent's data, and never with the data of a deleted branch of the same name. */
    bool goes_by_identity;
    /* `dev prune --history` has turned history off, and this retention has to be restored. */
    bool history_is_off;
    struct pfs_dev_retention retention;
    /* The repository's path, if the project's directory isn't named after it; or "". */
    char repository[PATH_MAX];
    uint64_t history_bytes; /* the bound that we have given the volume's history; 0: none */
    struct json_t *stored;  /* private: the file's content */
};

/* Free the state's memory, and zero *s. */
void pfs_dev_state_release(struct pfs_dev_state *s);

/* A database's record; or NULL. It stays valid until it is removed. */
struct pfs_dev_record *pfs_dev_record_find(const struct pfs_dev_state *s, uint64_t line_id);
/* Add an empty record, unless the database has one. Errors: PFS_ENOMEM. */
int pfs_dev_record_add(struct pfs_dev_state *s, uint64_t line_id) PFS_MUST_USE;
/* Remove one of the state's records, and free it. */
void pfs_dev_record_remove(struct pfs_dev_state *s, struct pfs_dev_record *record);
/* Note that a reset has replaced one of the database's branches. Errors: PFS_ENOMEM. */
int pfs_dev_record_add_reset(struct pfs_dev_record *record,
                             struct pfs_dev_reset reset) PFS_MUST_USE;
/* The time at which a reset replaced this branch; 0 if none is recorded. */
uint64_t pfs_dev_record_reset_ns(const struct pfs_dev_record *record, uint64_t branch_id);

/* A worktree's address; or NULL. It stays valid until any address is added or removed. */
struct pfs_dev_address *pfs_dev_address_find(const struct pfs_dev_state *s, const char *worktree);
/* Add or replace the address of address->worktree. address->roles is ignored: a new address has
 * none, and an existing one keeps its own. Errors: PFS_ENOMEM. */
int pfs_dev_address_put(struct pfs_dev_state *s,
                        const struct pfs_dev_address *address) PFS_MUST_USE;
/* Remove address i. The later ones move up. */
void pfs_dev_address_remove(struct pfs_dev_state *s, size_t i);

/* --- dev_state_file.c ------------------------------------------------------------------------- */

/* Read the state in a project's directory. Without a file, and after an error, *out is zeroed.
 * Errors: PFS_ECORRUPT the file isn't JSON; PFS_ENOMEM; those of the filesystem. */
int pfs_dev_state_read(const char *dir, struct pfs_dev_state *out) PFS_MUST_USE;
/* Whether a text would be read back as it is. One that isn't UTF-8 is stored with escapes. */
bool pfs_dev_state_can_store(const char *text);
/* Store the state durably. If nothing has changed, nothing is written, so this works on a full
 * disk. */
int pfs_dev_state_save(const char *dir, struct pfs_dev_state *s) PFS_MUST_USE;

#endif
