/* An in-memory list of the branches and snapshots in the volume of a `pagefs dev` project, as the
 * mount has reported them.
 *
 * The default branch has the *import*, the data that `dev init` loaded. Each other branch is one of
 * these:
 *
 *     a database   its present state
 *     kept         an earlier state, which a reset has replaced. It has the database's line_id
 *     retired      deleted, but other branches were made from it and still need its pages
 *     temporary    a command such as `dev diff` works on it */
#ifndef PFS_APPS_DEV_DEV_CATALOG_H
#define PFS_APPS_DEV_DEV_CATALOG_H

#include "apps/dev/dev_state.h"
#include "fs/volume/catalog/catalog.h"

/* A plain value, which may be copied. Times are in ns since 1970. */
struct pfs_dev_branch {
    char name[PFS_REF_NAME_MAX + 1]; /* "": it was deleted while a temporary branch needs it */
    uint64_t id;
    uint64_t line_id; /* identifies the database across resets: the id of its first branch */
    char parent[PFS_REF_NAME_MAX + 1]; /* "": it has none, or one without a name */
    uint64_t parent_id;
    char fork[24]; /* the parent's LSN at which it begins, such as "0/16B3748" */
    uint64_t created_ns;
    uint64_t expires_ns; /* 0: never */
    uint64_t port;       /* reserved for its server; or 0 */
    bool is_default, is_protected;
    enum pfs_purpose purpose; /* PFS_PURPOSES: a purpose that this release doesn't know */
};

struct pfs_dev_snapshot {
    char name[PFS_REF_NAME_MAX + 1];
    uint64_t branch_id;
};

/* A zeroed catalog is empty. */
struct pfs_dev_catalog {
    struct pfs_dev_branch *branches; /* the oldest first, so parents come before their children */
    size_t n_branches;
    struct pfs_dev_snapshot *snapshots;
    size_t n_snapshots;
};

/* Decode the reply to branch.list. After an error, *out is empty.
 * Errors: PFS_EINVAL a field is missing; PFS_ENOMEM. */
int pfs_dev_catalog_decode(const struct json_t *reply, struct pfs_dev_catalog *out) PFS_MUST_USE;
/* Make a copy, to walk it while the volume changes. Errors: PFS_ENOMEM; *out is empty. */
int pfs_dev_catalog_copy(const struct pfs_dev_catalog *c, struct pfs_dev_catalog *out) PFS_MUST_USE;
/* Free the catalog's memory, and leave the catalog empty. */
void pfs_dev_catalog_release(struct pfs_dev_catalog *c);

/* Find a branch; NULL if there is none. This thread's error stays as it is. */
const struct pfs_dev_branch *pfs_dev_branch_named(const struct pfs_dev_catalog *c,
                                                  const char *name);
const struct pfs_dev_branch *pfs_dev_branch_by_id(const struct pfs_dev_catalog *c, uint64_t id);

/* Whether a branch, which may be NULL, is the present state of a database. */
bool pfs_dev_is_database(const struct pfs_dev_branch *b);
/* Whether the branch was deleted, and remains only because other branches were created from it. */
bool pfs_dev_is_retired(const struct pfs_dev_branch *b, uint64_t now_ns);

/* The point that has the last complete import: a branch's or a snapshot's name. */
const char *pfs_dev_import_point(const struct pfs_dev_catalog *c);

/* Find the branch whose history has the data of the database `line_id` at `time_ns`; NULL if that
 * data is no longer retained. Say that main was made at 9:00 and reset at 11:00, and fix was made
 * from it at 12:00:
 *
 *     main at 11:30   main
 *     main at 10:00   the branch that the reset has kept
 *     fix at 11:30    fix, whose history continues into its parent's
 *     fix at 10:00    that kept branch, since today's main didn't exist yet */
const struct pfs_dev_branch *pfs_dev_branch_at(const struct pfs_dev_catalog *c,
                                               const struct pfs_dev_state *state, uint64_t line_id,
                                               uint64_t time_ns);

#endif
