/* Recognizes the files that Postgres removes whenever it starts, so that no snapshot or other
 * branch needs their data.
 *
 *   TOP/pgsql_tmp/pgsql_tmpX        what a sort, a join or a cursor spills
 *   TOP/pgsql_tmp/pgsql_tmpX/ANY    the same, shared by parallel workers; no hidden names
 *   TOP/OID/tN_N[_FORK][.N]         a temporary table or index, with its forks and segments
 *
 * TOP is `base` in a data directory that has global/pg_control and a postmaster.pid. Or it is a
 * tablespace's PG_VERSION_CATALOG, while a data directory of the same tree has a postmaster.pid.
 * Anything else is an ordinary file, such as an unlogged table, which must survive a clean stop.
 * The mount also checks which program creates the file; if it can't determine that, these rules
 * alone decide. */
#ifndef PFS_FS_POSTGRES_TEMP_FILES_H
#define PFS_FS_POSTGRES_TEMP_FILES_H

#include "fs/tree/observer.h"

/* Postgres continues in another file when one has this size. */
#define PFS_PG_TEMP_FILE_MAX (UINT64_C(1) << 30)

/* Whether `name` in `dir` is a temporary file; false if that can't be determined. This is the tree
 * observer's `is_temporary`. */
bool pfs_pg_is_temporary(struct pfs_tree *tree, uint64_t dir, const char *name);
/* Classify a directory by its name, for the rules above, and store the result in the last element
 * of dir->observed. The caller holds dir->mu. */
void pfs_pg_temp_note_dir(struct pfs_inode *dir, const char *name);

#endif
