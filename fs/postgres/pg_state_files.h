/* Maps the files in the last state of a branch's history (fs/volume/history.h) to the relations of
 * the Postgres clusters there. Catalogs are read when the first name is requested. A file that
 * can't be identified isn't an error: it just has no name. Threads: one at a time. */
#ifndef PFS_FS_POSTGRES_PG_STATE_FILES_H
#define PFS_FS_POSTGRES_PG_STATE_FILES_H

#include "fs/postgres/names/oid_map.h"
#include "fs/postgres/names/pg_names.h"

struct pfs_pg_state_cluster {
    struct pfs_pg_wal_history wal; /* last.exists is false if its WAL isn't there */
    struct pfs_pg_names *names;
    bool has_read_names;
};

/* A directory with the files of relations. */
struct pfs_pg_state_dir {
    struct pfs_pg_state_cluster *cluster;
    uint32_t tablespace, database;
};

struct pfs_pg_state_files {
    struct pfs_history history;
    struct pfs_tree *tree;       /* NULL: the branch is empty */
    struct pfs_oid_map clusters; /* by the inode of the data directory */
    struct pfs_oid_map dirs;     /* by inode */
    bool has_dirs;
};

/* Create the map for the last state of `h`. Call pfs_pg_state_files_destroy() even after an error.
 * Errors: PFS_ECANCELED, PFS_ENOMEM; those of reading. */
int pfs_pg_state_files_create(const struct pfs_history *h,
                              struct pfs_pg_state_files **out) PFS_MUST_USE;
/* files may be NULL. */
void pfs_pg_state_files_destroy(struct pfs_pg_state_files *files);

/* Whether a server may have changed pages in its memory that it hasn't written yet. */
int pfs_pg_state_files_lag(struct pfs_pg_state_files *files, bool *out) PFS_MUST_USE;

/* Add the directories that the clusters have in a tree, which may be an older state's. Those of the
 * last state are added by the first call of any function below. */
int pfs_pg_state_files_add_dirs(struct pfs_pg_state_files *files,
                                struct pfs_tree *tree) PFS_MUST_USE;
/* Find a directory of relation files by its inode. *out is NULL if the inode isn't such a
 * directory. */
int pfs_pg_state_files_dir(struct pfs_pg_state_files *files, uint64_t ino,
                           const struct pfs_pg_state_dir **out) PFS_MUST_USE;

/* Find the relation of a file, by its directory and file number, or by its path from the root.
 * out->oid is 0 if the file belongs to no known relation. The lookup by path also gives 0 if much
 * WAL has been written since the last checkpoint. */
int pfs_pg_state_files_find(const struct pfs_pg_state_dir *dir, uint32_t file_number,
                            struct pfs_pg_relation *out) PFS_MUST_USE;
int pfs_pg_state_files_name(struct pfs_pg_state_files *files, const char *path,
                            struct pfs_pg_relation *out) PFS_MUST_USE;

#endif
