/* Decides what happens to a `pagefs dev` database when its git branch is renamed, deleted or
 * created again. Nothing here does I/O.
 *
 * A database is *tied* to the git branch that has a *record* of it: a variable in git's
 * configuration of that branch (git_repo.h). git moves the record with a rename and removes it with
 * the branch, so the record takes precedence over the branch's name. */
#ifndef PFS_APPS_DEV_DEV_RULES_H
#define PFS_APPS_DEV_DEV_RULES_H

#include <stdbool.h>

/* These values are stored on disk, and must not change. */
enum pfs_dev_tie {
    PFS_DEV_UNTIED = 0,   /* the database isn't known to have belonged to a git branch */
    PFS_DEV_TIED = 1,     /* a git branch has a record of the database */
    PFS_DEV_ORPHANED = 2, /* the database's git branch was deleted */
};

struct pfs_dev_facts {
    enum pfs_dev_tie tie;      /* as the last command has left it */
    bool same_name_exists;     /* a git branch has the database's name */
    bool same_name_has_record; /* that git branch has a record of this database */
    bool other_has_record;     /* a git branch of another name has such a record */
    bool goes_by_identity;     /* a git branch that reuses a name counts as a different branch */
    bool tie_failed;           /* the record couldn't be written: the repository is read-only */
};

enum pfs_dev_action {
    PFS_DEV_LEAVE,
    PFS_DEV_MARK_TIED, /* git has the record already */
    PFS_DEV_TIE,       /* give the git branch of the same name a record */
    PFS_DEV_RENAME,    /* to the name of the other git branch */
    PFS_DEV_ORPHAN,    /* stop its server, and mark it as orphaned */
    PFS_DEV_SET_ASIDE, /* as PFS_DEV_ORPHAN, and also free its name */
};

/* Decide what to do with a database. For example, for the database of the git branch fix:
 *
 *     after                                   the record is with   action
 *     git branch -c fix copy                  fix and copy         LEAVE
 *     git branch -m fix login                 login                RENAME
 *     git branch -D fix                       no branch            ORPHAN
 *     git branch -D fix; git switch -c fix    no branch            SET_ASIDE
 *     the same, without `dev up`              no branch            TIE */
enum pfs_dev_action pfs_dev_action_for(const struct pfs_dev_facts *facts);

#endif
