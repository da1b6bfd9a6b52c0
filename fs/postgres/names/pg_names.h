/* The names of a cluster's relations, without a server: read from the catalogs in one state of a
 * branch, and kept up to date from the WAL. Only what has been committed counts. A dropped object
 * keeps its last name. Temporary tables aren't known. Names are bytes, in the encoding of their
 * database.
 *
 * All functions except pfs_pg_names_create() accept NULL for `names`, and then know no names.
 * Threads: one at a time. */
#ifndef PFS_FS_POSTGRES_NAMES_PG_NAMES_H
#define PFS_FS_POSTGRES_NAMES_PG_NAMES_H

#include "fs/postgres/wal/wal_history.h"

#define PFS_PG_NAME_BYTES 64 /* with the '\0' */

struct pfs_pg_names;

/* Kinds are those of pg_class.relkind, and these two. */
#define PFS_PG_KIND_DATABASE 'D'
#define PFS_PG_KIND_SCHEMA   'N'

struct pfs_pg_relation {
    uint32_t database_oid; /* 0: all databases share it */
    uint32_t oid;
    uint32_t table_oid; /* of the table that an index or a TOAST relation is part of; or `oid` */
    char kind, table_kind;
    bool is_toast;  /* a TOAST relation, or its index */
    bool is_system; /* the table is a system table */
    bool is_unlogged, is_gone, is_table_gone;
    char name[PFS_PG_NAME_BYTES];
    /* The table's database, schema and name. Each is "" if it isn't known, or there is none. */
    char database[PFS_PG_NAME_BYTES], schema[PFS_PG_NAME_BYTES], table[PFS_PG_NAME_BYTES];
};

enum pfs_pg_ddl_kind {
    PFS_PG_DDL_CREATED = 1 << 0, /* with DROPPED: it existed only within the transaction */
    PFS_PG_DDL_DROPPED = 1 << 1,
    PFS_PG_DDL_TRUNCATED = 1 << 2,
    PFS_PG_DDL_REWRITTEN = 1 << 3, /* its rows were copied to a new file */
    PFS_PG_DDL_RENAMED = 1 << 4,   /* or moved to another schema */
    /* Columns, defaults, constraints, triggers, policies, parents, owner or persistence. */
    PFS_PG_DDL_ALTERED = 1 << 5,
};

/* What a transaction did to a relation, a schema or a database. TOAST relations are left out, and
 * so are the new files of indexes. */
struct pfs_pg_ddl {
    unsigned what; /* enum pfs_pg_ddl_kind */
    struct pfs_pg_relation relation;
    char old_schema[PFS_PG_NAME_BYTES], old_name[PFS_PG_NAME_BYTES]; /* before the transaction */
};

/* Read the names as a recovery of this state would leave them.
 * Ownership: borrows w until pfs_pg_names_destroy(), and doesn't disturb a walk of its WAL.
 * Errors:    PFS_ENOTSUP the state has no cluster, a base backup, or a version other than 13 to 19;
 *            PFS_ECANCELED; PFS_ENOMEM; those of reading. *out is NULL then. */
int pfs_pg_names_create(struct pfs_pg_wal_history *w, pfs_lsn state,
                        struct pfs_pg_names **out) PFS_MUST_USE;
void pfs_pg_names_destroy(struct pfs_pg_names *names);

/* The WAL position just after the last record that the names reflect (that record's `next`). */
pfs_lsn pfs_pg_names_position(const struct pfs_pg_names *names);

/* Apply a WAL record. All records from pfs_pg_names_position() on must be passed, in order; earlier
 * ones are ignored.
 * Errors: those of pfs_pg_names_create(), and PFS_ECORRUPT. After an error, only
 * pfs_pg_names_destroy() may be called. */
int pfs_pg_names_apply(struct pfs_pg_names *names, const struct pfs_pg_record *record) PFS_MUST_USE;

/* Whether a file may belong to a catalog. Records that change rows in other files needn't be passed
 * to pfs_pg_names_apply(). */
bool pfs_pg_names_watches(const struct pfs_pg_names *names, uint32_t database,
                          uint32_t file_number);

/* If the last record was a commit, get the i-th DDL change of its transaction, counted from 0.
 * False: there are no more. */
bool pfs_pg_names_ddl(const struct pfs_pg_names *names, size_t i, struct pfs_pg_ddl *out);

/* Find the relation that has, or had, a file. False: the file isn't known, and *out has at most the
 * database. The files of a transaction are known once its commit has been passed to
 * pfs_pg_names_apply(). */
bool pfs_pg_names_find(const struct pfs_pg_names *names, uint32_t tablespace, uint32_t database,
                       uint32_t file_number, struct pfs_pg_relation *out);

/* Whether a tablespace may hold a relation that isn't temporary. True also if the catalogs of some
 * database couldn't be read, as happens when they are in that tablespace. */
bool pfs_pg_names_may_use(const struct pfs_pg_names *names, uint32_t tablespace);

/* Replace *relation by the partitioned table of which its table is a partition, or was until the
 * last record. False: there is no such parent. */
bool pfs_pg_names_parent(const struct pfs_pg_names *names, struct pfs_pg_relation *relation);

#endif
