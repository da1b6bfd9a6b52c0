/* A database's schema as pg_dump sees it: each object with the SQL that creates and drops it.
 *
 * It is read from the table of contents of pg_dump's custom format, versions 1.14 to 1.16. There a
 * number is a byte for its sign and then its bytes, the lowest first. A text is its length, which
 * is -1 for none, and then its bytes. The file has:
 *
 *     "PGDMP", three bytes of version, the sizes of numbers and of offsets, a byte for the format
 *     compression (a number; a byte since 1.15), seven numbers for the time, three texts
 *     the number of entries, and the entries, whose fields are listed in read_entry() */
#ifndef PFS_PG_SQL_DUMP_ARCHIVE_H
#define PFS_PG_SQL_DUMP_ARCHIVE_H

#include <stdbool.h>
#include <stdio.h>

#include "base/err.h"

/* One object of the schema. Strings that the archive lacks are "". */
struct pfs_pg_object {
    char *kind;          /* "TABLE", "FK CONSTRAINT" */
    char *schema, *name; /* not quoted; a constraint's name follows that of its table */
    char *create, *drop;
    /* Set only for an object with an owner of its own, whose `drop` then begins with DROP, and for
     * default privileges. */
    char *owner;
    char *tablespace, *method, *oid;
    bool before_data; /* it must exist before rows are loaded */
};

struct pfs_pg_schema {
    size_t n;
    struct pfs_pg_object *objects; /* in dependency order */
    size_t *sorted;                /* indexes into `objects`, sorted by kind and name */
};

/* Decode an archive. Errors: PFS_ECORRUPT; PFS_EVERSION; PFS_ENOMEM. */
int pfs_pg_schema_decode(FILE *archive, struct pfs_pg_schema *out) PFS_MUST_USE;
void pfs_pg_schema_release(struct pfs_pg_schema *s);
void pfs_pg_object_release(struct pfs_pg_object *o);

/* Whether the object is the schema public, which decoding leaves out. */
bool pfs_pg_object_is_public(const struct pfs_pg_object *o);
/* Whether the owner is needed to identify the object: the default privileges of all roles have the
 * same name. */
bool pfs_pg_object_is_known_by_owner(const struct pfs_pg_object *o);

#endif
