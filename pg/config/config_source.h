/* Reads the configuration files of a cluster: as its owner on this machine, or through its server
 * on another. */
#ifndef PFS_PG_CONFIG_CONFIG_SOURCE_H
#define PFS_PG_CONFIG_CONFIG_SOURCE_H

#include "base/buf.h"
#include "pg/sql/sql.h"

struct pfs_pg_config_source {
    const struct pfs_pg_cluster *cluster; /* its `data` is "" if it is on another machine */
    struct pfs_pg_session *conn; /* NULL: no server runs, or it won't reveal its configuration */
    const char *overrides;       /* lines that come after all files; or NULL */
    bool warns;                  /* warn of settings that a copy can't keep */
};

/* Get the value of a setting from the server, or else from the configuration files. */
int pfs_pg_config_setting(const struct pfs_pg_config_source *from, const char *name,
                          struct pfs_path *out) PFS_MUST_USE;

/* Read a file. *text ends with a '\0' that isn't counted; release it in any case.
 * Errors: PFS_ENOENT; PFS_EACCES; PFS_EINVAL it isn't a regular file; those of reading. */
int pfs_pg_config_read(const struct pfs_pg_config_source *from, const char *path,
                       struct pfs_buf *text) PFS_MUST_USE;

/* List the file names that include_dir would read from a directory, in Postgres' order, each
 * terminated by '\0'. Release `names` even after an error. Errors: those of
 * pfs_pg_config_read(). */
int pfs_pg_config_list(const struct pfs_pg_config_source *from, const char *dir,
                       struct pfs_buf *names) PFS_MUST_USE;

#endif
