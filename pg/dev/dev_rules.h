/* The decisions of `pagefs dev`, as functions of plain values. */
#ifndef PFS_PG_DEV_DEV_RULES_H
#define PFS_PG_DEV_DEV_RULES_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* --- databases and git branches --------------------------------------------------------------- */

enum pfs_dev_tie {
    PFS_DEV_UNTIED,   /* no git branch is known to have had it */
    PFS_DEV_TIED,     /* one has a record of it (git_repo.h) */
    PFS_DEV_ORPHANED, /* that branch was deleted */
};

struct pfs_dev_facts {
    enum pfs_dev_tie tie;
    bool has_namesake;     /* a git branch has the database's name */
    bool namesake_has_it;  /* and a record of this database */
    bool another_has_it;   /* a git branch of another name has one */
    bool goes_by_identity; /* in this project, the same name doesn't make the same branch */
};

enum pfs_dev_fate {
    PFS_DEV_STAYS,
    PFS_DEV_IS_CLAIMED,   /* note that it is tied */
    PFS_DEV_GETS_RECORD,  /* tie it to its namesake */
    PFS_DEV_IS_RENAMED,   /* to the other branch's name */
    PFS_DEV_IS_ORPHANED,  /* stop it */
    PFS_DEV_IS_SET_ASIDE, /* the same, and free its name */
};

/* What has to be done about a database. */
enum pfs_dev_fate pfs_dev_fate_of(const struct pfs_dev_facts *facts);

/* --- the past --------------------------------------------------------------------------------- */

/* Each reset gives a database another branch of the volume. */
struct pfs_dev_era {
    uint64_t begin_ns;
    uint64_t end_ns; /* 0: it hasn't ended, or that wasn't recorded */
    bool is_first;   /* the database was created with it */
};

enum { PFS_DEV_BEFORE_ALL = -1, PFS_DEV_NOT_KEPT = -2 };

/* Of the eras that are kept, in any order: the index of the one that a moment is in. */
int pfs_dev_era_at(const struct pfs_dev_era *eras, size_t n, uint64_t ns);

#endif
