/* Checks whether this machine sorts text in the same order as a source server. If it doesn't,
 * lookups in indexes copied from that server miss rows here. Equal locale names prove nothing, and
 * not every C library reports a collation version, so both machines sort the same sample of words.
 * ICU collations have versions, which Postgres compares by itself. */
#ifndef PFS_PG_SQL_COLLATIONS_H
#define PFS_PG_SQL_COLLATIONS_H

#include "pg/sql/sql.h"

#define PFS_PG_COLLATION_ADVICE                                                                    \
    ", so indexes on text miss rows here until REINDEX. Use a machine with the source's C "        \
    "library, or --logical, which builds the indexes here"

/* Describe the order of each locale of a server's databases, and of the columns and indexes in the
 * session's database. The text can be stored: it has a line "HASH IS_UTF8 LOCALE" for each. */
int pfs_pg_collations_sample(struct pfs_pg_session *source, struct pfs_path *out) PFS_MUST_USE;
/* Compare a sample from pfs_pg_collations_sample() with this machine's locales.
 * Errors: PFS_ECHANGED a locale sorts differently here, or is missing. */
int pfs_pg_collations_check(const char *sample) PFS_MUST_USE;

#endif
