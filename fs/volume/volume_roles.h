/* What differs between the roles in which a volume can be open. Private to fs/volume. */
#ifndef PFS_VOLUME_VOLUME_ROLES_H
#define PFS_VOLUME_VOLUME_ROLES_H

#include "fs/volume/branch/branch_entry.h"
#include "fs/volume/volume.h"

struct pfs_role_ops {
    bool writes;  /* it may change something: branches, or the catalog */
    bool manages; /* it changes the catalog, applies retention and removes directories */
    bool follows; /* others write the branches, and their journals become layers here */
    bool served;  /* config.server has the layers, and another machine may take a branch at will */

    /* The role in which the store of a branch is opened. */
    enum pfs_store_role (*store_role)(const struct pfs_volume *vol,
                                      const struct pfs_branch_ref *ref);
    /* Open that store; config is filled in, but for the parent. */
    int (*open_store)(struct pfs_volume *vol, const struct pfs_catalog *c,
                      struct pfs_branch_entry *entry, struct pfs_store_config *config,
                      struct pfs_store **out);
    /* pfs_entry_catch_up(). lsn: what is needed at least; 0: all that is committed by now. */
    int (*catch_up)(struct pfs_volume *vol, struct pfs_branch_entry *entry, enum pfs_catch_up what,
                    pfs_lsn lsn);
    /* Get a store that has the newest time marks of a branch; release it with pfs_volume_put(). */
    int (*open_marks)(struct pfs_volume *vol, const struct pfs_branch_ref *ref,
                      struct pfs_store **out);
};

extern const struct pfs_role_ops pfs_role_ops[]; /* by enum pfs_volume_role */

/* Errors: PFS_EROFS the catalog can't be changed in this role; the message says why. */
int pfs_role_check_manages(const struct pfs_volume *vol) PFS_MUST_USE;

/* Implements `open_store` from this machine's directory (volume_open.c). */
int pfs_entry_open_local(struct pfs_volume *vol, const struct pfs_catalog *c,
                         struct pfs_branch_entry *entry, struct pfs_store_config *config,
                         struct pfs_store **out) PFS_MUST_USE;
/* Implements `open_store` through a pageserver, without local layers or ancestors. */
int pfs_entry_open_served(struct pfs_volume *vol, const struct pfs_catalog *c,
                          struct pfs_branch_entry *entry, struct pfs_store_config *config,
                          struct pfs_store **out) PFS_MUST_USE;
/* Open another store, which writes a served branch. The caller holds no locks. */
int pfs_entry_open_writer(struct pfs_volume *vol, struct pfs_branch_entry *entry,
                          enum pfs_acquire_mode mode, struct pfs_store **out) PFS_MUST_USE;
/* catch_up for branches that others write (volume_follow.c). */
int pfs_entry_follow(struct pfs_volume *vol, struct pfs_branch_entry *entry, enum pfs_catch_up what,
                     pfs_lsn lsn) PFS_MUST_USE;

#endif
