/* The purposes of branches, and the rules that apply to each purpose. The catalog records a
 * branch's purpose, so it isn't derived from the name, and a restore doesn't revert it. Older
 * programs drop the field; the branch then has PFS_FOR_USER. */
#ifndef PFS_FS_VOLUME_CATALOG_PURPOSE_H
#define PFS_FS_VOLUME_CATALOG_PURPOSE_H

#include <stdbool.h>
#include <stdint.h>

#include "base/err.h"

struct pfs_branch_ref;
struct pfs_catalog;

enum pfs_purpose {
    PFS_FOR_USER,
    PFS_FOR_FOLLOWER, /* replicates a server outside the volume */
    PFS_FOR_STANDBY,  /* replicates its upstream branch, whose commits may wait for it */
    PFS_FOR_KEPT,     /* preserves an earlier state of a name that has passed to another branch */
    PFS_FOR_SCRATCH,  /* a command of the volume's owner works on it: psql, diff, undo */
    PFS_FOR_STAGING,  /* a gateway works on it for a caller */
    PFS_FOR_CACHE,    /* a recovered state, from which copies start faster */
    PFS_FOR_MASKED,   /* a gateway's database that has a mask, or descends from a masked state */
    PFS_FOR_UNSENT,   /* writes that a machine hadn't uploaded when it was replaced (unsent.h) */
    PFS_FOR_DATABASE, /* a gateway's database that isn't masked */
    PFS_PURPOSES,
};

/* Groups of branches whose sizes are added up for the volume's quota. In each class except
 * PFS_CLASS_COPY, writes are refused only when that class alone reaches the quota, and branches are
 * exempt from branch_quota_bytes. */
enum pfs_quota_class {
    PFS_CLASS_COPY,
    PFS_CLASS_REPAIR,
    PFS_CLASS_STANDBY,    /* only if its primary is production */
    PFS_CLASS_PRODUCTION, /* the default branch and protected ones, whatever their purpose */
    PFS_CLASSES,
};

struct pfs_purpose_rules {
    const char *name;
    enum pfs_quota_class quota_class;
    bool is_counted; /* counts towards max_branches */
    bool is_listed;  /* is shown on a gateway's page */
    /* Prevents its parent's deletion; otherwise a deleted parent stays without a name. */
    bool blocks_parent;
    bool needs_owner;   /* the role compute can't create it */
    const char *pinned; /* why the branch must keep its name; NULL: it needn't */
};

/* The rules for a purpose. */
const struct pfs_purpose_rules *pfs_purpose_rules(enum pfs_purpose purpose);
/* The rules for a branch. A branch created under a grant (grants.h) has the rules of
 * PFS_FOR_USER. */
const struct pfs_purpose_rules *pfs_purpose_of(const struct pfs_branch_ref *ref);
/* Find a purpose by its name. Returns PFS_FOR_USER for NULL, and for a name that only a later
 * version knows. */
enum pfs_purpose pfs_purpose_named(const char *name);
/* The new purpose of a branch with the purpose `taker`, after it has taken over the name of a
 * branch with the purpose `giver`. */
enum pfs_purpose pfs_purpose_with_name(enum pfs_purpose giver, enum pfs_purpose taker);
/* Check that a branch may be renamed, restored, reset or replaced. Errors: PFS_EBUSY. */
int pfs_purpose_check_unpinned(const struct pfs_branch_ref *ref) PFS_MUST_USE;
/* Check that a branch isn't a masked database, since only its gateway may reassign or remove the
 * name of such a branch. Errors: PFS_EBUSY. */
int pfs_purpose_check_not_masked(const struct pfs_branch_ref *ref) PFS_MUST_USE;
/* Check that a branch's data may become production's. That of a gateway's database may not, nor
 * that of a branch which descends from one. Errors: PFS_EBUSY. */
int pfs_purpose_check_for_production(const struct pfs_catalog *c, uint32_t id) PFS_MUST_USE;
/* Fail with that check's error. database: the name of the gateway's branch. */
int pfs_purpose_fail_for_production(const char *database) PFS_MUST_USE;
/* Make that check for `source`, if `replaced` is the default branch or holds an original. */
int pfs_purpose_check_replacement(const struct pfs_catalog *c, uint32_t replaced,
                                  uint32_t source) PFS_MUST_USE;
/* Check that a branch may get this purpose without force. Errors: PFS_EBUSY. */
int pfs_purpose_check_change(const struct pfs_branch_ref *ref, enum pfs_purpose to) PFS_MUST_USE;

#endif
