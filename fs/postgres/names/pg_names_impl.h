/* The internals of pg_names.h, which reads the names of relations from Postgres' catalogs and WAL.
 * Private to these files:
 *
 *   pg_catalog_rows.c   turns the leading columns of a catalog's row into a fact
 *   pg_catalog_pages.c  keeps the pages of catalogs: from the files, with the WAL redone on them
 *   pg_names_load.c     reads what a state knows
 *   pg_names_commit.c   holds a transaction's facts back until it commits
 *   pg_names.c          follows the WAL, and answers
 *
 * A *fact* is the decoded content of one catalog row. A row that is added counts +1 for its fact,
 * and one that is removed -1. At a commit the sums leave one fact for each object, or none, in
 * whichever order they came. If they don't, or a row can't be read, its database is lost: nothing
 * in it has a name from then on. */
#ifndef PFS_FS_POSTGRES_NAMES_PG_NAMES_IMPL_H
#define PFS_FS_POSTGRES_NAMES_PG_NAMES_IMPL_H

#include "fs/postgres/names/oid_map.h"
#include "fs/postgres/names/pg_names.h"
#include "fs/postgres/pg_heap_page.h"
#include "fs/postgres/wal/pg_xact_record.h"

enum names_catalog {
    NAMES_DATABASE,
    NAMES_SCHEMA,
    NAMES_CLASS,
    NAMES_INDEX,
    NAMES_ATTRIBUTE, /* From here on, a row only tells which relation was altered. */
    NAMES_DEFAULT,
    NAMES_CONSTRAINT,
    NAMES_INHERITS,
    NAMES_POLICY,
    NAMES_RULE,
    NAMES_TRIGGER,
    NAMES_CATALOGS,
    NAMES_UNREADABLE = NAMES_CATALOGS, /* as a fact's `catalog`: the row couldn't be decoded */
};

/* Has no padding, and is compared as bytes. */
struct names_fact {
    uint32_t database, catalog, oid;
    uint32_t schema, owner, tablespace, file, toast;
    /* An index's table, a table's parent, or the table that this relation is a rewrite of. */
    uint32_t table;
    char kind, persistence, has_row_security, replica_identity;
    char name[PFS_PG_NAME_BYTES];
};

struct names_facts {
    struct names_counted {
        struct names_fact fact;
        int sign;
    } * list;
    size_t n;
    pfs_lsn since; /* of a transaction: its first record with a fact; 0: not known */
};

/* A database, a schema or a relation. */
struct names_object {
    struct names_fact fact; /* the object's latest fact */
    uint32_t part_of;       /* the relation of an index, or the table of a TOAST relation */
    uint32_t parent;
    pfs_lsn detached_at; /* WAL position of the commit that detached it from `parent`; or 0 */
    bool is_gone;
    /* The number of the last commit that changed the object, and what that commit did. */
    uint64_t commit;
    unsigned what;
    int new_files; /* number of new files that no rewrite or move explains */
};

/* A file that holds a catalog, used to hold one, or is about to. */
struct names_file {
    enum names_catalog catalog;
    uint32_t number, n_blocks; /* n_blocks: the highest block in `pages`, plus 1 */
    struct pfs_oid_map pages;  /* the pages that the WAL has changed, by block */
};

struct names_database {
    uint32_t oid;  /* 0: the shared catalogs */
    pfs_lsn state; /* pages that the WAL hasn't changed are read from this state of the branch */
    uint64_t dir;  /* inode of the database's directory in that state */
    bool is_lost;
    bool is_loading, has_new_file;
    uint32_t file_of[NAMES_CATALOGS];
    struct pfs_oid_map catalog_files; /* by number */
    struct pfs_oid_map objects;       /* by catalog and oid */
    /* Maps a tablespace (0: the database's default) and a file number to a relation's oid. */
    struct pfs_oid_map owners;
};

struct pfs_pg_names {
    struct pfs_pg_wal_history *history;
    struct pfs_pg_cluster_state first; /* the state from which the names were first loaded */
    struct pfs_tree *later;            /* the state later_lsn, for a newer database; or NULL */
    pfs_lsn first_lsn, later_lsn, position;
    unsigned version; /* of Postgres */
    struct pfs_oid_map databases, running, xid_pages;
    uint64_t n_commits;
    size_t n_rows; /* rows that the WAL has added to the pages in memory */
    struct names_ddl {
        const struct names_object *object;
        struct names_fact old;
        char old_schema[PFS_PG_NAME_BYTES];
    } * ddl; /* of the last record */
    size_t n_ddl;
};

static inline uint64_t names_key(uint32_t high, uint32_t low)
{
    return (uint64_t)high << 32 | low;
}

/* --- pg_catalog_rows.c ------------------------------------------------------------------------ */

/* Convert a catalog to its oid, and back. An oid of no catalog in the enum gives NAMES_CATALOGS. */
uint32_t names_catalog_oid(enum names_catalog catalog);
enum names_catalog names_catalog_of(uint32_t oid);
/* Decode a catalog's row into a fact. False if the row is of no interest. */
bool names_fact_of(const struct pfs_pg_heap_row *row, unsigned version, uint32_t database,
                   enum names_catalog catalog, struct names_fact *out);

/* --- pg_catalog_pages.c ----------------------------------------------------------------------- */

/* *Watch* a catalog's file: replay the WAL's changes to it from now on. is_current: the file holds
 * the catalog now. */
int names_watch(struct names_database *db, enum names_catalog catalog, uint32_t number,
                bool is_current) PFS_MUST_USE;
/* Watch the file that a row of pg_class names, if the file holds a catalog, or a catalog is being
 * rewritten into it. */
int names_watch_fact(struct pfs_pg_names *n, const struct names_fact *fact) PFS_MUST_USE;
/* Apply the contents of a pg_filenode.map, which maps catalogs to their files. */
int names_map(struct names_database *db, const unsigned char *map, size_t len_bytes) PFS_MUST_USE;
/* Record that the file `number` belongs to the relation `oid`. */
int names_own(struct names_database *db, uint32_t tablespace, uint32_t number,
              uint32_t oid) PFS_MUST_USE;
/* Replay a record on the catalogs' pages. is_loading: only on the catalogs that are being loaded,
 * and without collecting facts. */
int names_redo(struct pfs_pg_names *n, const struct pfs_pg_record *record,
               bool is_loading) PFS_MUST_USE;
/* Call cb for each row of a catalog, whether or not it is alive. */
typedef int names_row_cb(void *ctx, const struct pfs_pg_heap_row *row);
int names_scan(struct pfs_pg_names *n, struct names_database *db, enum names_catalog catalog,
               names_row_cb *cb, void *ctx) PFS_MUST_USE;
/* Forget all changes to a database's pages. */
void names_drop_pages(struct names_database *db);
/* For pfs_oid_map_release(); database may be NULL. */
void names_database_destroy(void *database);

/* --- pg_names_load.c -------------------------------------------------------------------------- */

/* Load the catalogs of all databases in the state n->first, and set n->position. */
int names_load_all(struct pfs_pg_names *n) PFS_MUST_USE;
/* Load the catalogs of the database `oid`, which the WAL between `since` and n->position has
 * created. */
int names_load_new(struct pfs_pg_names *n, uint32_t oid, pfs_lsn since) PFS_MUST_USE;
/* Note how a transaction and its subtransactions have ended. */
int names_note_end(struct pfs_pg_names *n, const struct pfs_pg_xact *xact) PFS_MUST_USE;

/* --- pg_names_commit.c ------------------------------------------------------------------------ */

/* Append a fact. */
int names_add(struct names_facts *facts, const struct names_fact *fact, int sign) PFS_MUST_USE;
/* Add a fact to the uncommitted facts of a running transaction. lsn: of the fact's record, or 0. */
int names_hold(struct pfs_pg_names *n, uint32_t xid, pfs_lsn lsn, const struct names_fact *fact,
               int sign) PFS_MUST_USE;
/* Apply facts to the objects that they describe. with_ddl: also list the changes in n->ddl. */
int names_settle(struct pfs_pg_names *n, struct names_facts *facts, bool with_ddl) PFS_MUST_USE;
/* Apply the facts of a transaction that has committed, or drop them if it has aborted. */
int names_end(struct pfs_pg_names *n, const struct pfs_pg_xact *xact) PFS_MUST_USE;
/* For pfs_oid_map_release(); facts may be NULL. */
void names_facts_destroy(void *facts);
/* Find a database, schema or relation. NULL if it isn't known. */
struct names_object *names_object(const struct pfs_pg_names *n, uint32_t database,
                                  enum names_catalog catalog, uint32_t oid);

#endif
