/* Dumps the schemas of *sides* (temporary servers at points in history, side.h) with pg_dump, and
 * finds objects in the dumps. */
#ifndef PFS_PG_HISTORY_SCHEMA_DUMP_H
#define PFS_PG_HISTORY_SCHEMA_DUMP_H

#include "pg/history/side.h"
#include "pg/sql/dump_archive.h"

/* Dump the databases of n sides (1 or 2) at the same time, in the encoding of their sessions.
 * Release the results in any case. */
int pfs_pg_schema_dump(struct pfs_pg_side *sides, unsigned n,
                       struct pfs_pg_schema *out) PFS_MUST_USE;

/* Find the object with the kind and name of `like`; NULL if there is none. Among several, prefer
 * one with the same definition and owner. */
const struct pfs_pg_object *pfs_pg_schema_find(const struct pfs_pg_schema *s,
                                               const struct pfs_pg_object *like);
/* Whether two objects have the same definition and owner. b may be NULL. */
bool pfs_pg_object_is_same(const struct pfs_pg_object *a, const struct pfs_pg_object *b);
/* An object's schema-qualified name, for messages. */
struct pfs_path pfs_pg_object_name(const struct pfs_pg_object *o);
/* The object's kind, followed by its schema-qualified name. */
struct pfs_path pfs_pg_object_label(const struct pfs_pg_object *o);

#endif
