/* Copies one of Postgres' configuration files into another data directory, with all the files that
 * it refers to, so that it means the same there.
 *
 * A file that is referred to
 *  - stays where it is, if it has an absolute path on this machine outside the data directory;
 *  - is copied to the same relative path, if that is conf.d or something that the copy has;
 *  - otherwise becomes part of the file that includes it, or for an @file, is put beside that.
 *
 * Settings that say where the original and its main files are become comments. Paths of
 * certificates and logs in the original's data directory become relative. */
#ifndef PFS_PG_CONFIG_CONFIG_TEXT_H
#define PFS_PG_CONFIG_CONFIG_TEXT_H

#include "pg/config/config_source.h"

enum pfs_pg_syntax { PFS_PG_SETTINGS_FILE, PFS_PG_RULES_FILE /* pg_hba.conf, pg_ident.conf */ };

struct pfs_pg_config_copy {
    const struct pfs_pg_config_source *from;
    const char *from_data; /* the data directory, as the original's configuration spells it */
    const struct pfs_pg_cluster *to;
    enum pfs_pg_syntax syntax;
    const char *more; /* lines to treat as appended to the file, or NULL */
};

/* Copy the original's file at `path` to `name` in the copy's data directory. With `more`, the file
 * may be missing. Errors: those of pfs_pg_config_read() and of writing. */
int pfs_pg_config_copy(const struct pfs_pg_config_copy *how, const char *path,
                       const char *name) PFS_MUST_USE;

/* Resolve `name`, which appears in the configuration file `file`, to a path. */
struct pfs_path pfs_pg_config_beside(const char *file, const char *name);

/* Split a line of postgresql.conf, given without its newline, into a name and *value. Returns the
 * name, which is "" for a comment. */
struct pfs_path pfs_pg_config_split(const char *line, struct pfs_path *value);

/* Return the token at *at in a line of pg_hba.conf or pg_ident.conf, without its quotes, and
 * advance *at. */
struct pfs_path pfs_pg_config_token(const char **at);

/* Create a subdirectory in the copy's data directory, with the data directory's permissions, unless
 * it exists. */
void pfs_pg_config_make_dir(const struct pfs_pg_cluster *to, const char *name);

#endif
