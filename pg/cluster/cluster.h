/* A Postgres cluster in a branch: its data directory, owner, programs and configuration, and what
 * separates a copy from the original cluster. */
#ifndef PFS_PG_CLUSTER_CLUSTER_H
#define PFS_PG_CLUSTER_CLUSTER_H

#include <limits.h>
#include <stdbool.h>
#include <stddef.h>
#include <sys/types.h>

#include "base/err.h"
#include "base/path.h"
#include "fs/postgres/pg_control.h"
#include "pg/cluster/sandbox_entry.h"

/* After a major upgrade, the new name of postgresql.conf in Debian's old cluster. Debian's tools no
 * longer see that cluster, but copies of earlier states still use its configuration. */
#define PFS_PG_RETIRED_CONFIG "postgresql.conf.retired"

/* An import makes its cluster in this directory, and moves it up when it is complete. */
#define PFS_PG_IMPORT_DIR ".incomplete"

struct pfs_pg_cluster {
    char data[PATH_MAX];
    char version[16]; /* the major version, such as "15" */
    char bindir[PATH_MAX];
    char config[PATH_MAX + 320];   /* path of its postgresql.conf */
    uid_t uid;                     /* owner of the data directory, who also runs the server */
    gid_t gid;                     /* that user's own group, which needn't be the directory's */
    char user[64];                 /* name of that user; "" if it has none */
    struct pfs_pg_sandbox sandbox; /* a copy's mount namespace (pg/sandbox) */
    /* Its server runs in a container, where a link may lead to a path that doesn't exist here. */
    bool has_unknown_paths;
    /* It is in a past state, whose files of other users its owner must be able to read. */
    bool is_in_past;
};

/* Find the data directory in the branch with this root: the root itself, or a directory up to two
 * levels below. pgdata (relative to the root) selects one of several. A data directory has
 * PG_VERSION and global/pg_control. Errors: PFS_ENOENT there is none; PFS_EINVAL there are several
 * (the message names them); PFS_EPERM root owns it. */
int pfs_pg_cluster_find(const char *root, const char *pgdata,
                        struct pfs_pg_cluster *out) PFS_MUST_USE;

/* Call cb for each data directory that pfs_pg_cluster_find() would find, or only for pgdata, with
 * its path relative to the root ("" is the root itself). A nonzero result ends the loop and is
 * returned. Errors: PFS_ENOENT pgdata isn't a data directory; those of reading. */
typedef int pfs_pg_data_cb(void *ctx, const char *relative);
int pfs_pg_cluster_each(const char *root, const char *pgdata, pfs_pg_data_cb *cb,
                        void *ctx) PFS_MUST_USE;

/* Find the Postgres programs of the cluster's version, or of any version if c->version is ""
 * (programs.c). Searches `bindir` or, if that is NULL, the places that pagefs-pg(8) lists for
 * --pg-bindir, in that order. The cluster's owner must be known.
 * Errors: PFS_ENOENT, and the message lists the installed versions; PFS_EINVAL the programs in
 * `bindir` are of another version. */
int pfs_pg_cluster_programs(struct pfs_pg_cluster *c, const char *bindir) PFS_MUST_USE;
/* Set the cluster's version to that of its programs. Errors: PFS_EINVAL they don't run. */
int pfs_pg_cluster_ask_version(struct pfs_pg_cluster *c) PFS_MUST_USE;
/* The major versions that Debian's or PGDG's packages have installed: "15, 18". Runs nothing. */
struct pfs_path pfs_pg_packaged_versions(void);

/* Find the length of a path's first part that leads to the root of its branch; the rest is the same
 * in every branch. 0: the path isn't on a mount of that device. The path has no links. */
int pfs_pg_root_length(const char *path, dev_t device, size_t *out) PFS_MUST_USE;
/* The data directory's path from the root of its branch, as "/data" or "/". */
int pfs_pg_cluster_pgdata(const struct pfs_pg_cluster *c, struct pfs_path *out) PFS_MUST_USE;

/* Call pfs_pg_cluster_find(), and then pfs_pg_cluster_programs(). */
int pfs_pg_cluster_open(const char *root, const char *pgdata, const char *bindir,
                        struct pfs_pg_cluster *out) PFS_MUST_USE;

/* Read the cluster's control file as its owner. Errors: those of pfs_pg_control_read(). */
int pfs_pg_cluster_control(const struct pfs_pg_cluster *c, enum pfs_pg_control_part need,
                           struct pfs_pg_control *out) PFS_MUST_USE;
/* Likewise of another data directory, as the owner of this cluster. */
int pfs_pg_cluster_control_of(const struct pfs_pg_cluster *c, const char *data,
                              enum pfs_pg_control_part need,
                              struct pfs_pg_control *out) PFS_MUST_USE;
/* Read the control file, and find the end of the WAL that is in the files. The server may run.
 * Errors: those of pfs_pg_cluster_control() and pfs_pg_wal_walk(). */
int pfs_pg_cluster_wal_end(const struct pfs_pg_cluster *c, struct pfs_pg_control *control,
                           pfs_lsn *end) PFS_MUST_USE;
/* Whether pagefs doesn't know the version of a cluster, which is found as by pfs_pg_cluster_find().
 * The error message then says what doesn't work. False if the cluster can't be read. */
bool pfs_pg_version_is_unknown(const char *root, const char *pgdata);

/* Get the output of one of the cluster's programs, run as the cluster's owner. The arguments end
 * with NULL. Errors: PFS_EIO it failed, and the message has its reason; PFS_ERANGE its output
 * doesn't fit. text is then "". */
int pfs_pg_cluster_ask(const struct pfs_pg_cluster *c, char *text, size_t size, const char *program,
                       ...) __attribute__((sentinel)) PFS_MUST_USE;
/* Call cb for each directory of a cluster that may be a link, with its name below `data`: pg_wal,
 * each database, each tablespace, and so on. A nonzero result ends the loop and is returned. */
typedef int pfs_pg_part_cb(void *ctx, const char *data, const char *name);
int pfs_pg_cluster_each_part(const char *data, pfs_pg_part_cb *cb, void *ctx) PFS_MUST_USE;

#endif
