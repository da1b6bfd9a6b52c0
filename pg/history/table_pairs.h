/* Pairs the tables, materialized views and sequences of a database on two *sides*: temporary
 * servers at two points in history (side.h). Relations are matched first by name, and then by oid
 * to find those that were renamed. The relation on one side is a *half* of its pair. Large objects
 * are treated as two tables of the catalog. */
#ifndef PFS_PG_HISTORY_TABLE_PAIRS_H
#define PFS_PG_HISTORY_TABLE_PAIRS_H

#include "pg/history/changed_pages.h"

#define PFS_PG_LARGE_OBJECTS 2995 /* the oid of pg_largeobject_metadata */

struct pfs_pg_listed {
    uint32_t oid;
    char kind; /* relkind */
    bool unlogged, named, wanted;
    char *name;           /* quoted, with its schema */
    char *schema, *alone; /* the schema, and the name without it */
    char *file, *shape;   /* `shape` is a hash of its columns */
    struct pfs_pg_listed *other;
};

struct pfs_pg_pairs {
    struct pfs_pg_listed *of[2];
    size_t n_of[2];
    /* Sorted by name; relations that only the first side has come last. One half may be NULL. */
    struct pfs_pg_pair {
        struct pfs_pg_listed *is[2];
    } * pairs;
    size_t n;
};

/* List the pairs. names: a NULL-terminated list of the relations to include, with their partitions
 * and children; all relations if there are no names. A partition or child that was attached or
 * detached is listed only on the side where it belongs to a named table. found[i] is set if
 * names[i] exists. Release *out even after an error. */
int pfs_pg_pairs_list(struct pfs_pg_side sides[2], const char *const *names, bool *found,
                      struct pfs_pg_pairs *out) PFS_MUST_USE;
void pfs_pg_pairs_release(struct pfs_pg_pairs *p);

/* Whether both halves are known to have the same rows, without reading the rows. */
bool pfs_pg_pair_is_untouched(const struct pfs_pg_pair *p, struct pfs_pg_changed_pages *pages);

/* The descriptions of both halves. at[i] is NULL for one that is missing. */
struct pfs_pg_loaded_pair {
    struct pfs_pg_table tables[2];
    const struct pfs_pg_table *at[2], *shape; /* `shape` is at[1], or else at[0] */
};
int pfs_pg_pair_load(struct pfs_pg_side sides[2], const struct pfs_pg_pair *p,
                     struct pfs_pg_loaded_pair *out) PFS_MUST_USE;
void pfs_pg_pair_unload(struct pfs_pg_loaded_pair *l);
/* Whether the table exists on both sides, with the same columns. */
bool pfs_pg_pair_has_same_columns(const struct pfs_pg_loaded_pair *l);

/* A sequence's state as the arguments of setval(), "42, true"; "" for a half that is missing. */
int pfs_pg_pair_sequence(struct pfs_pg_side sides[2], const struct pfs_pg_pair *p,
                         char states[2][32]) PFS_MUST_USE;

#endif
