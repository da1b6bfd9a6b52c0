/* Finds the directories with a Postgres cluster's relation files in a branch's tree: global/,
 * base/DATABASE/ and pg_tblspc/TABLESPACE/PG_VERSION_DATE/DATABASE/. Threads: any. */
#ifndef PFS_FS_POSTGRES_PG_DATA_DIR_H
#define PFS_FS_POSTGRES_PG_DATA_DIR_H

#include "fs/tree/tree.h"

struct pfs_pg_database_dir {
    uint32_t tablespace, database; /* database 0 holds the shared catalogs */
    uint64_t ino;
};

/* Get the major version of the cluster whose data directory has the inode `data`, or 0. */
int pfs_pg_data_dir_version(struct pfs_tree *tree, uint64_t data, unsigned *out) PFS_MUST_USE;

/* Find the directory that the entry `name` of the directory `dir` is, or is a link to. *out is 0 if
 * the branch has no such directory. */
int pfs_pg_data_dir_follow(struct pfs_tree *tree, uint64_t dir, const char *name,
                           uint64_t *out) PFS_MUST_USE;

/* Call cb for each database directory that is in the tree. An error stops the loop. */
typedef int pfs_pg_database_dir_cb(void *ctx, const struct pfs_pg_database_dir *dir);
int pfs_pg_data_dir_databases(struct pfs_tree *tree, uint64_t data, pfs_pg_database_dir_cb *cb,
                              void *ctx) PFS_MUST_USE;

/* The number in the name of a relation's file, such as 16384, 16384.1 or 16384_fsm; or 0. */
uint32_t pfs_pg_data_dir_file_number(const char *name);

#endif
