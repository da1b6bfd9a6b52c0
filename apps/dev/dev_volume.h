/* The requests that `pagefs dev` sends to the mount of an open project.
 *
 * Each function that changes the volume then reads p->catalog again. Pointers into the old catalog
 * become invalid, so don't pass a name that is borrowed from it. Errors are those of the mount. */
#ifndef PFS_APPS_DEV_DEV_VOLUME_H
#define PFS_APPS_DEV_DEV_VOLUME_H

#include "apps/dev/dev_project.h"
#include "apps/dev/early_migration.h"

/* Find the mount, and read p->catalog for the first time. */
int dev_volume_connect(struct dev_project *p) PFS_MUST_USE;
/* Only read the catalog. The project needn't be open, nor its volume mounted. */
int dev_volume_read_catalog(struct dev_project *p) PFS_MUST_USE;

/* Check that a point in history exists. */
int dev_volume_resolve(const struct dev_project *p, const char *point) PFS_MUST_USE;
/* The same, and get its LSN as text. */
int dev_volume_lsn(const struct dev_project *p, const char *point,
                   struct pfs_path *lsn) PFS_MUST_USE;
/* Whether other branches depend on this one, so that it can't be deleted. */
int dev_volume_is_needed(const struct dev_project *p, const char *branch,
                         bool *is_needed) PFS_MUST_USE;

/* Create a branch at a point. expires_ns: when the volume deletes it; 0: never. */
int dev_volume_create(struct dev_project *p, const char *branch, const char *from,
                      uint64_t expires_ns) PFS_MUST_USE;
/* Replace `branch` by a new branch at the point `to`. With `adopts`, `to` is an existing branch,
 * which itself takes over the name. *kept receives the old branch's new name. */
int dev_volume_reset(struct dev_project *p, const char *branch, const char *to, bool adopts,
                     struct pfs_path *kept) PFS_MUST_USE;
/* Rename or delete a branch on which no server runs. */
int dev_volume_rename(struct dev_project *p, const char *branch, const char *to) PFS_MUST_USE;
int dev_volume_delete(struct dev_project *p, const char *branch) PFS_MUST_USE;

/* Reserve a port for a branch's server; 0: none. */
int dev_volume_set_port(struct dev_project *p, const char *branch, unsigned port) PFS_MUST_USE;
/* Keep only a branch's present state, and no history. */
int dev_volume_keep_no_history(struct dev_project *p, const char *branch) PFS_MUST_USE;
/* Have the volume delete a branch after this time, once nothing depends on it. */
int dev_volume_expire(struct dev_project *p, const char *branch, uint64_t time_ns) PFS_MUST_USE;
/* Like dev_volume_expire(), and also give up the branch's history and port now. */
int dev_volume_retire(struct dev_project *p, const char *branch, uint64_t time_ns) PFS_MUST_USE;

/* Create a snapshot of a branch; delete a snapshot. */
int dev_volume_snapshot(struct dev_project *p, const char *name, const char *of) PFS_MUST_USE;
int dev_volume_delete_snapshot(struct dev_project *p, const char *name) PFS_MUST_USE;

/* List the schema changes between since_ns and until_ns in one of a branch's Postgres databases
 * ("": in any of them). The caller frees out->items even after an error. */
int dev_volume_schema_changes(const struct dev_project *p, const char *branch, const char *database,
                              uint64_t since_ns, uint64_t until_ns,
                              struct pfs_schema_changes *out) PFS_MUST_USE;

/* Get and set how much history the volume keeps. */
int dev_volume_retention(const struct dev_project *p, struct pfs_dev_retention *out) PFS_MUST_USE;
int dev_volume_set_retention(struct dev_project *p, struct pfs_dev_retention r) PFS_MUST_USE;
/* Free what the retention no longer covers. Blocks until that is done. */
int dev_volume_collect(struct dev_project *p) PFS_MUST_USE;

#endif
