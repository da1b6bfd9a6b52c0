/* The observations (*facts*) of a rehearsal, a trial run of a migration on a copy of production:
 *
 *     facts ─┬─ tables ─── columns
 *            ├─ overwrites, missing objects, index gaps, failed trials, changed writes
 *            └─ transactions ─┬─ locks                   each on one table
 *                             └─ statements ─── effects  each on one table
 *
 * "At the start" and "at the end" mean before and after the migration. The *baseline* is a second
 * copy, which isn't migrated. All lists are linked by `next`, in the order of observation. All
 * texts are UTF-8. */
#ifndef PFS_APPS_REHEARSE_FACTS_H
#define PFS_APPS_REHEARSE_FACTS_H

#include "apps/rehearse/intentions.h"
#include "apps/rehearse/lock_spans.h"
#include "apps/rehearse/memory_pool.h"

/* A number that may be unknown. A zeroed struct means unknown. */
struct pfs_count {
    bool is_known;
    uint64_t n;
};

static inline struct pfs_count pfs_counted(uint64_t n)
{
    return (struct pfs_count){true, n};
}

struct pfs_costs {
    uint64_t time_ns, wal_bytes;
    int64_t growth_bytes; /* of tables and their indexes */
};

/* --- tables ----------------------------------------------------------------------------------- */

struct pfs_column_facts {
    struct pfs_column_facts *next;
    unsigned number;
    const char *name;
    struct pfs_count values; /* the number of non-null values at the start */
    bool is_dropped;         /* the migration has dropped the column, but not its table */
    /* At the end, the column of this name still has all of the original values. */
    bool is_preserved;
};

struct pfs_table_link {
    struct pfs_table_link *next;
    const struct pfs_table_facts *table;
};

struct pfs_table_facts {
    struct pfs_table_facts *next;
    uint32_t oid;

    /* The table's properties when it was first surveyed. */
    const char *name, *owner;
    /* The name that production uses: `name` without the " (new)" that is appended if
     * `is_successor`. */
    const char *known_as;
    const char *bare_name; /* without its schema and quotes */
    uint64_t bytes;
    bool is_materialized, is_unlogged, is_partitioned, has_default_partition, has_exclusion;
    bool is_cold;      /* it has storage, but wasn't read, so nothing in it is counted */
    bool is_successor; /* it is a new table that has taken another table's name */
    struct pfs_count rows;
    /* The number of transactions that wrote to the table within production.span_ns. */
    struct pfs_count production_writes;
    struct pfs_column_facts *columns;

    /* Its topmost parent, or NULL. A partition that is detached still counts for that table. */
    const struct pfs_table_facts *partition_of;
    bool is_attached_later; /* it had no parent when it was first surveyed */

    /* Links between whole tables (see pfs_whole_table()), at the start. */
    struct pfs_table_link *referenced; /* the tables that its foreign keys reference */
    /* Tables that production writes after it in one transaction. */
    struct pfs_table_link *written_next;

    /* At the end. */
    bool is_dropped, has_new_file;
    bool is_preserved;  /* all of its columns are preserved */
    bool is_unreadable; /* counting its rows has failed */
    struct pfs_count rows_left;
    /* A logical replication publication, and a new column of this table that it publishes; or
     * NULL. */
    const char *publication, *published_column;
    const char *untried;   /* why not all of the application's statements were tried; or NULL */
    bool has_untried_rows; /* no write could be tried, since the table's rows can't be read */
    /* What a statement did that was quick on the baseline, and ran out of time afterwards; or
     * NULL. */
    const char *slowed_action;
};

/* Return the *whole table*, to which limits apply: t's topmost parent if t is a partition, or else
 * t. t may be NULL. */
static inline const struct pfs_table_facts *pfs_whole_table(const struct pfs_table_facts *t)
{
    return t && t->partition_of ? t->partition_of : t;
}

/* A table with at least this many rows counts as large. If this many rows are locked, production's
 * writers are bound to need one of them. */
#define PFS_MANY_ROWS 10000

/* The work of reading a table, in rows. Wide rows count several times. */
uint64_t pfs_table_weight(const struct pfs_table_facts *t);
/* Whether history shows that production hasn't written to the table recently. */
bool pfs_table_is_unwritten(const struct pfs_table_facts *t);
/* Whether a migration tool records its progress in this table; whether a statement changes such a
 * table. */
bool pfs_table_is_bookkeeping(const struct pfs_table_facts *t);
bool pfs_statement_is_bookkeeping(const char *sql);

/* Return the weakest lock level that blocks any user of the table. The second function says in
 * words what a lock of `level` on the table blocks. */
enum pfs_lock_level pfs_table_first_blocking(const struct pfs_table_facts *t);
const char *pfs_table_lock_blocks(const struct pfs_table_facts *t, enum pfs_lock_level level);

/* --- statements ------------------------------------------------------------------------------- */

enum pfs_storage_change {
    PFS_STORAGE_KEPT,
    PFS_STORAGE_REWRITTEN, /* it has a new file; see pfs_losses_storage_change() */
    PFS_STORAGE_TRUNCATED,
    PFS_STORAGE_DROPPED,
};

/* The parts of a statement's effect on a table (struct pfs_effect). The first six are Postgres'
 * counters for a table. */
enum pfs_effect_part {
    PFS_EFFECT_SCANS,
    PFS_EFFECT_ROWS_SCANNED,
    PFS_EFFECT_INDEX_ROWS, /* entries that were read from its indexes */
    PFS_EFFECT_INSERTED,
    PFS_EFFECT_UPDATED,
    PFS_EFFECT_DELETED,
    PFS_EFFECT_COUNTERS,
    PFS_EFFECT_LOCK = PFS_EFFECT_COUNTERS,
    PFS_EFFECT_STORAGE,
    PFS_EFFECT_DROPPED_COLUMNS,
    PFS_EFFECT_PARTS,
};

struct pfs_dropped_column {
    struct pfs_dropped_column *next;
    const struct pfs_column_facts *column;
};

/* What one statement has done to one table. */
struct pfs_effect {
    struct pfs_effect *next;
    const struct pfs_table_facts *table; /* NULL: the total for all new and ignored tables */
    /* The lock that the statement took, if stronger than what the transaction already held. */
    enum pfs_lock_level lock;
    enum pfs_storage_change storage;
    uint64_t counts[PFS_EFFECT_COUNTERS];
    struct pfs_dropped_column *dropped_columns;

    /* The parts that were observed, in that order, which is also the report's. */
    enum pfs_effect_part parts[PFS_EFFECT_PARTS];
    unsigned n_parts;
};

struct pfs_statement_facts {
    struct pfs_statement_facts *next;
    uint64_t number;       /* from 1, across all connections */
    const char *sql;       /* for the verdict; it has values, so no report may print it */
    const char *shown_sql; /* for the report */
    const char *command;   /* its command tag without numbers; NULL: it hasn't succeeded */
    uint64_t start_ns;     /* relative to the start of the transaction */
    struct pfs_costs costs;
    bool is_sampled;         /* the statement may have released locks before they were read */
    bool may_have_committed; /* the statement may also have ended transactions */
    /* The number of commits, if the statement is a routine (such as DO or CALL) that succeeded. */
    uint64_t commits;
    const char *sqlstate;       /* NULL: neither it nor its commit has failed */
    const char *message;        /* the error's message; NULL if it is hidden (`hides_values`) */
    bool has_failed_in_routine; /* the error arose in a function, procedure or trigger */
    struct pfs_effect *effects;
    /* 0: no timeout. Known if the statement has taken a blocking lock. */
    struct pfs_count lock_timeout_ms;
};

/* Add a part to an effect's list, unless it is there. */
void pfs_effect_note(struct pfs_effect *e, enum pfs_effect_part part);
/* A statement's effect on a table, which is empty if it had none. */
const struct pfs_effect *pfs_effect_on(const struct pfs_statement_facts *s,
                                       const struct pfs_table_facts *table);

/* --- transactions ----------------------------------------------------------------------------- */

/* The strongest lock of a transaction on a table. Each duration is the longest uninterrupted
 * period. */
struct pfs_lock_facts {
    struct pfs_lock_facts *next;
    const struct pfs_table_facts *table;
    enum pfs_lock_level level;
    /* The number of the first statement that blocked others, or else of the statement that took the
     * lock. */
    uint64_t statement;
    uint64_t held_ns, blocks_writes_ns, blocks_reads_ns;
};

enum pfs_transaction_outcome {
    PFS_TRANSACTION_COMMITTED,
    PFS_TRANSACTION_ROLLED_BACK,
    PFS_TRANSACTION_PREPARED,
    PFS_TRANSACTION_UNFINISHED, /* the connection closed while it was open */
};

struct pfs_transaction_facts {
    struct pfs_transaction_facts *next;
    uint64_t connection;
    bool is_elsewhere; /* it ran in another database */
    enum pfs_transaction_outcome outcome;
    struct pfs_costs costs; /* its time includes the pauses between statements */
    struct pfs_lock_facts *locks;
    struct pfs_statement_facts *statements; /* at least one */
};

/* --- differences from the baseline ------------------------------------------------------------ */

/* Values of one column that weren't null at the start, and aren't the same at the end. */
struct pfs_overwrite {
    struct pfs_overwrite *next;
    const struct pfs_table_facts *table;
    /* Why the table wasn't compared (the fields below are then unset); or NULL. */
    const char *unknown;
    const char *column;
    const char *type_change;  /* "from integer to text", or "" */
    uint64_t changed, nulled; /* in rows that have kept their key; `changed` includes `nulled` */
    /* If rows can't be matched by key: the number of missing values, including the values of lost
     * rows. */
    uint64_t unmatched;
    bool has_key; /* the table has a primary key */
};

/* An object that the migration has removed, though no DROP statement named it. */
struct pfs_missing_object {
    struct pfs_missing_object *next;
    const struct pfs_table_facts *table; /* NULL: it is about a function */
    const char *kind, *name;             /* see catalog.sql */
    bool is_indexed;                     /* for statistics: their column is in an index */
};

enum pfs_index_gap_kind {
    PFS_INDEX_INVALID, /* an index that the migration created, or tried to create, is invalid */
    PFS_INDEX_LAST_DROPPED, /* no other index of a large table begins with the same key */
    PFS_INDEX_UNANALYZED,   /* it begins with a large table's new column, which has no statistics */
    PFS_INDEX_FOREIGN_KEY,  /* a large table has a new foreign key, but no index for it */
};

struct pfs_index_gap {
    struct pfs_index_gap *next;
    enum pfs_index_gap_kind kind;
    const struct pfs_table_facts *table;
    const char *index, *first_key; /* for PFS_INDEX_FOREIGN_KEY: its name, and its columns */
    const char *referenced;        /* the foreign key's other table; or "" */
};

/* A statement of the running application that worked before, and fails now. */
struct pfs_failed_trial {
    struct pfs_failed_trial *next;
    const struct pfs_table_facts *table; /* NULL: it is about a new table, a function or a login */
    const char *object;
    const char *role; /* NULL: it is known without a trial to fail for all roles */
    const char *action, *sqlstate;
    const char *message;   /* the error's message; NULL if it is hidden (`hides_values`) */
    uint64_t message_hash; /* a hash of the message, which tells hidden errors apart */
    const char *key;       /* the unique key that the statement names in ON CONFLICT; or NULL */
    /* If code that is written for the new schema fails, too: one word for what is broken, such as
     * "sequence". Otherwise NULL. */
    const char *broken_part;
};

enum pfs_write_change {
    PFS_WRITE_DISCARDED,     /* no row is stored */
    PFS_WRITE_ALTERED,       /* a value that an insertion gives is stored differently */
    PFS_WRITE_NULLED,        /* a column that used to get a value gets NULL */
    PFS_WRITE_FROZEN_TIME,   /* a column's default is the time of the migration, for ever */
    PFS_WRITE_ANOTHER_VALUE, /* a column gets another value, as from a new default */
};

/* A write that succeeds, but stores something else than before, or than it should. */
struct pfs_changed_write {
    struct pfs_changed_write *next;
    const struct pfs_table_facts *table; /* NULL: it is new */
    const char *table_name;
    enum pfs_write_change change;
    const char *action;
    const char *column; /* "" for PFS_WRITE_DISCARDED */
};

/* --- the whole -------------------------------------------------------------------------------- */

/* Properties of a copy that only its creator knows. */
struct pfs_copy_traits {
    /* A superuser's name, if every role may log in without a password; or NULL. */
    const char *superuser;
    bool is_isolated; /* its server can't connect to anything */
    bool is_masked;
    bool is_logical;              /* it has production's rows, but not its files */
    bool production_skips_images; /* production is known to run without full_page_writes */
};

/* The stretch of production's history in which its writes were counted. */
struct pfs_production_span {
    const char *unknown; /* why no history is available; or NULL */
    uint64_t span_ns, until_ns;
    /* It is known which rows were written, and in which order. */
    bool has_details;
};

/* An address, other than the copy's, that the command has tried to reach. */
struct pfs_blocked_connection {
    struct pfs_blocked_connection *next;
    const char *program, *address;
    const char *advice; /* has the option that would allow the address */
    bool is_fatal;      /* the connection was certainly part of the migration */
};

struct pfs_rehearsal_facts {
    const char *database, *postgres, *shared_buffers;
    int version;
    const char *role;
    bool is_superuser, writes_images, has_publications, has_subscriptions;
    uint64_t deadlock_timeout_ms;
    struct pfs_copy_traits copy;
    bool hides_values;
    bool has_exact_counts; /* the counts of rows and scans are exact */
    struct pfs_production_span production;

    uint64_t connections, other_connections; /* to this database, and to others */
    struct pfs_table_facts *tables; /* the tables that the migration touched, and their parents */
    struct pfs_transaction_facts *transactions;
    struct pfs_intentions intentions;
    const char *incomplete; /* why something couldn't be observed; or NULL */

    struct pfs_overwrite *overwrites;
    struct pfs_missing_object *missing_objects;
    struct pfs_index_gap *index_gaps;
    struct pfs_failed_trial *failed_trials;
    struct pfs_changed_write *changed_writes;
    const char *uncompared;   /* why the five lists above may be incomplete; or NULL */
    bool has_compared_values; /* `overwrites` is complete, whatever `uncompared` says */
    bool tries_only_reads;    /* writes weren't tried, since a trigger could reach another system */

    /* Set by whoever has run the migration's command. */
    const char *machine;
    /* The command's exit status (0: success), and the signal that killed it (0: none). */
    int exit_status, signal;
    struct pfs_blocked_connection *blocked;
    bool is_unguarded; /* the user has allowed the command to connect anywhere */

    struct pfs_memory_pool pool; /* owns the memory of all of the above */
};

/* Free all that the facts point to. */
void pfs_rehearsal_facts_release(struct pfs_rehearsal_facts *facts);

/* Return the names by which reports show these values. */
const char *pfs_transaction_outcome_name(enum pfs_transaction_outcome outcome);
const char *pfs_storage_change_name(enum pfs_storage_change change);
const char *pfs_effect_counter_name(enum pfs_effect_part counter);

#endif
