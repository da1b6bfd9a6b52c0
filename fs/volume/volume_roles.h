/* A table of the behaviour that depends on the role in which a volume is open (enum
 * pfs_volume_role). Private to fs/volume. */
#ifndef PFS_VOLUME_VOLUME_ROLES_H
#define PFS_VOLUME_VOLUME_ROLES_H

#include "fs/volume/branch/branch_entry.h"
#include "fs/volume/volume.h"

struct pfs_role_ops {
    bool writes;  /* this role may change branches or the catalog */
    bool manages; /* this role changes the catalog, applies retention and removes directories */
    bool follows; /* others write the branches, and their journals become layers here */
    /* A pageserver (config.server) has the layers, and another machine may take a branch over at
     * any time. */
    bool served;

    /* The role in which the store of a branch is opened. */
    enum pfs_store_role (*store_role)(const struct pfs_volume *vol,
                                      const struct pfs_branch_ref *ref);
    /* Open a branch's store. `config` is filled in, except for the parent store. */
    int (*open_store)(struct pfs_volume *vol, const struct pfs_catalog *c,
                      struct pfs_branch_entry *entry, struct pfs_store_config *config,
                      struct pfs_store **out);
    /* Bring an open branch up to date; implements pfs_entry_catch_up(). `lsn`: the minimum LSN to
     * reach; 0: everything that is committed by now. */
    int (*catch_up)(struct pfs_volume *vol, struct pfs_branch_entry *entry, enum pfs_catch_up what,
                    pfs_lsn lsn);
    /* Get a store that has the newest timestamps (fs/store/marks/marks.h) of a branch; release it
     * with pfs_volume_put(). */
    int (*open_marks)(struct pfs_volume *vol, const struct pfs_branch_ref *ref,
                      struct pfs_store **out);
};

extern const struct pfs_role_ops pfs_role_ops[]; /* by enum pfs_volume_role */

/* Check that the volume's role may change the catalog. Errors: PFS_EROFS; the message says why. */
int pfs_role_check_manages(const struct pfs_volume *vol) PFS_MUST_USE;

/* Implements `open_store` from this machine's directory (volume_open.c). */
int pfs_entry_open_local(struct pfs_volume *vol, const struct pfs_catalog *c,
                         struct pfs_branch_entry *entry, struct pfs_store_config *config,
                         struct pfs_store **out) PFS_MUST_USE;
/* Implements `open_store` through a pageserver, without local layers or ancestors. */
int pfs_entry_open_served(struct pfs_volume *vol, const struct pfs_catalog *c,
                          struct pfs_branch_entry *entry, struct pfs_store_config *config,
                          struct pfs_store **out) PFS_MUST_USE;
/* Open a second, writable store for a branch that is read through a pageserver. The caller holds no
 * locks. */
int pfs_entry_open_writer(struct pfs_volume *vol, struct pfs_branch_entry *entry,
                          enum pfs_acquire_mode mode, struct pfs_store **out) PFS_MUST_USE;
/* Implements `catch_up` for branches that other machines write (volume_follow.c). */
int pfs_entry_follow(struct pfs_volume *vol, struct pfs_branch_entry *entry, enum pfs_catch_up what,
                     pfs_lsn lsn) PFS_MUST_USE;

#endif
