/* Reads a source's schema and rows at one snapshot. If another session waits for one of the
 * reader's locks, the reader *gives way*: its sessions are terminated.
 * Threads: one. */
#ifndef PFS_PG_LOGICAL_SOURCE_READER_H
#define PFS_PG_LOGICAL_SOURCE_READER_H

#include "base/consent.h"
#include "pg/sql/sql_bulk.h"

/* What is followed. All pointers are borrowed. */
struct pfs_logical_scope {
    const struct pfs_pg_cluster *cluster; /* the follower's */
    const char *source;                   /* a connection string */
    const char *name; /* the name of the slot and of all else that pagefs creates on the source */
    const char *excluded_schemas, *excluded_extensions; /* comma-separated */
    void (*tick)(void *ctx);                            /* called during long work; may be NULL */
    void *ctx;
    bool is_impatient; /* a reader also gives up after waiting a second for a table's lock */
    const struct pfs_consent *consent; /* for the obstacle "publication"; may be NULL */
};

/* The texts of this directory's SQL files: pfs_NAME_sql holds NAME.sql. */
extern const char *const pfs_scope_sql, *const pfs_shapes_sql, *const pfs_ledger_sql;
extern const char *const pfs_schema_compare_sql, *const pfs_table_parts_sql;

/* Set the parameters that these SQL files need, in a session with the source or the follower. */
int pfs_logical_prepare(const struct pfs_logical_scope *scope,
                        struct pfs_pg_session *s) PFS_MUST_USE;

/* Check that the source's lock table has the capacity for a dump of the whole schema.
 * Errors: PFS_ERANGE it is too small. */
int pfs_logical_check_lock_capacity(const struct pfs_logical_scope *scope,
                                    struct pfs_pg_session *source) PFS_MUST_USE;

/* A database, for queries and for pg_dump. */
struct pfs_logical_database {
    struct pfs_pg_session *sql;
    struct pfs_path conninfo;
    char snapshot[64]; /* the name under which the session has exported its snapshot; or "" */
};

/* A reader's two sessions with the source. Zero the struct before its first use. */
struct pfs_source_reader {
    struct pfs_logical_database db; /* in a read-only transaction */
    struct pfs_pg_session *guard;   /* runs give_way.sql */
    const struct pfs_logical_scope *scope;
    char wanted[256]; /* after giving way: the contended relations' OIDs, separated by blanks */
};

/* Connect, and import `snapshot`, or take a new snapshot if it is NULL. Close the reader even after
 * an error. */
int pfs_source_reader_open(const struct pfs_logical_scope *scope, const char *snapshot,
                           struct pfs_source_reader *r) PFS_MUST_USE;
/* Close the reader. Returns `err`, the result of the caller's work, or PFS_EAGAIN if the reader has
 * given way. May be repeated. */
int pfs_source_reader_close(struct pfs_source_reader *r, int err);

/* Run `query`, appended to scope.sql, in the database `from`. Its result replaces the rows of
 * `table` in the session `to`. */
int pfs_logical_read_rows(const struct pfs_logical_database *from, const char *query,
                          struct pfs_pg_session *to, const char *table) PFS_MUST_USE;
/* Fill the tables of schema_compare.sql in the session `to`. whose: "our" if `from` is the
 * follower, or "their" if it is the source. The first function reads the tables' shapes
 * (shapes.sql); the second reads all objects, with pg_dump, apart from the tables in
 * pg_temp.left_out. Errors: PFS_ERANGE the source's lock table is too small for the dump. */
int pfs_logical_read_tables(const struct pfs_logical_database *from, const char *whose,
                            struct pfs_pg_session *to) PFS_MUST_USE;
int pfs_logical_read_objects(const struct pfs_logical_scope *scope,
                             const struct pfs_logical_database *from, const char *whose,
                             struct pfs_pg_session *to) PFS_MUST_USE;

#endif
