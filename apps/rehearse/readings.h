/* Decodes the results of a rehearsal's queries. Each query returns one JSON value; the rest of the
 * code sees only the decoded structs.
 * Errors: PFS_EIO a field is missing or has another type; PFS_ENOMEM. */
#ifndef PFS_APPS_REHEARSE_READINGS_H
#define PFS_APPS_REHEARSE_READINGS_H

#include "apps/rehearse/facts.h"
#include "fs/postgres/names/oid_map.h"

#define PFS_TABLE_COLUMNS_MAX 1600 /* as in Postgres, including the dropped ones */

/* What the catalog says about a table's data. A zeroed struct means that the table is gone. */
struct pfs_table_state {
    bool exists;
    uint32_t file; /* relfilenode: a rewrite and a truncation both make a new one */
    uint8_t dropped[PFS_TABLE_COLUMNS_MAX / 8 + 1]; /* a bit for each column's number */
};

/* Whether a column is dropped; whether two states are the same. */
bool pfs_table_state_lacks(const struct pfs_table_state *s, const struct pfs_column_facts *column);
bool pfs_table_state_equals(const struct pfs_table_state *a, const struct pfs_table_state *b);

/* A map's keys as an array for Postgres. The caller frees it. NULL: there is no memory. */
char *pfs_oid_array_text(const struct pfs_oid_map *map);

/* Parse a duration as SHOW prints it, such as "0", "500ms" or "2min", into milliseconds. */
uint64_t pfs_setting_ms(const char *shown);

/* --- existing_tables.sql and remaining_tables.sql --------------------------------------------- */

struct pfs_survey_reading {
    struct pfs_table_state state;
    uint64_t updated, deleted; /* rows, by all sessions so far */
};

/* Decode one table's state. */
int pfs_survey_reading_decode(const char *json, struct pfs_survey_reading *out) PFS_MUST_USE;
/* Decode the counts of a table's rows and values. Those that are missing stay unknown. */
void pfs_table_counts_decode(const char *json, struct pfs_table_facts *table);

/* --- table_changes.sql ------------------------------------------------------------------------ */

struct pfs_table_reading {
    struct pfs_table_reading *next;
    uint32_t oid;
    struct pfs_table_state state;
    uint64_t counts[PFS_EFFECT_COUNTERS]; /* since the session last flushed its statistics */
    struct pfs_count bytes;
};

struct pfs_session_reading {
    uint64_t xact; /* the local id of the query's transaction */
    bool has_short_lock_timeout;
    struct pfs_table_reading *tables;
    struct pfs_oid_map by_oid; /* the same tables, by oid */
};

/* Decode the result of table_changes.sql. Ownership: the caller releases *out, which is empty after
 * an error. */
int pfs_session_reading_decode(const char *json, struct pfs_session_reading *out) PFS_MUST_USE;
void pfs_session_reading_release(struct pfs_session_reading *reading);

/* --- session_locks.sql ------------------------------------------------------------------------ */

struct pfs_lock_reading {
    uint32_t oid;
    uint32_t indexed; /* the table, if this is an index that has been committed; or 0 */
    enum pfs_lock_level level;
};

struct pfs_lock_sample {
    uint64_t wal_lsn;
    uint64_t xact;   /* the local id of the session's transaction; 0: none is open */
    bool is_waiting; /* the session is waiting for a lock */
    struct pfs_lock_reading *locks;
    size_t n_locks;
};

/* Decode the result of session_locks.sql. Ownership: the caller frees out->locks, also after an
 * error. */
int pfs_lock_sample_decode(const char *json, struct pfs_lock_sample *out) PFS_MUST_USE;

#endif
