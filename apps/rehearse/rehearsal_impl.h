/* Internals of rehearsal.h. Each connection of the migration has a thread, a *link* that relays its
 * messages to the server, and an *observer* that records its statements and locks in the
 * rehearsal's facts (facts.h). */
#ifndef PFS_APPS_REHEARSE_REHEARSAL_IMPL_H
#define PFS_APPS_REHEARSE_REHEARSAL_IMPL_H

#include <pthread.h>
#include <stdatomic.h>
#include <sys/queue.h>

#include "apps/rehearse/migration_clock.h"
#include "apps/rehearse/name_map.h"
#include "apps/rehearse/readings.h"
#include "apps/rehearse/rehearsal.h"
#include "apps/rehearse/statement_text.h"
#include "pg/sql/passwords.h"
#include "pg/sql/sql.h"
#include "pg/wire/relay_link.h"

#define PFS_REHEARSAL_SAMPLE_MS 10 /* between two samples of a running statement's locks */
#define PFS_REHEARSAL_WAIT_MS   20 /* after this, a thread that waits checks is_ending */

/* A table or view that production's queries can access. Either it existed at the start, or it has
 * since taken the name of such a table or become a partition of one. Guarded by `mu`. */
struct pfs_existing_table {
    struct pfs_table_facts facts;
    bool is_listed;       /* the table is in the list r->facts.tables */
    size_t index;         /* the table's index in r->tables */
    const char *name_key; /* its first name in hex, which needs no quoting in any encoding */
    bool is_view;         /* a view or materialized view, which has no data of its own */
    struct pfs_existing_table *parent;

    struct pfs_survey_reading first;
    struct pfs_table_state state, committed_state;
    uint64_t changed_by; /* the connection whose open transaction has changed its state; or 0 */

    /* has_successor: another table has taken its name. is_retired: in addition, no query of
     * production reaches it any more. */
    bool has_successor, is_retired;

    /* These include writes by transactions that were rolled back. */
    bool was_written;
    uint64_t inserted;
    bool may_have_new_values; /* set only after the migration has finished */

    /* production's recent writes to the table; or NULL. */
    const struct pfs_production_writes *traffic;
};

struct pfs_database_list {
    struct pfs_database_list *next;
    const char *name;
};

static inline bool pfs_database_list_has(const struct pfs_database_list *list, const char *name)
{
    while (list && strcmp(list->name, name) != 0)
        list = list->next;
    return list != NULL;
}

struct pfs_rehearsal {
    const struct pfs_rehearsal_config *config;
    struct pfs_path conninfo, baseline_conninfo, user, database;
    struct pfs_pg_password password;
    int version;
    struct pfs_database_list *databases; /* those that the cluster had at the start */

    int listener;
    struct pfs_tls *tls;
    pthread_t acceptor;
    bool is_started;
    atomic_bool is_ending;
    atomic_bool is_admitted[UINT16_MAX + 1]; /* by a client's port; see pfs_rehearsal_admit() */

    /* A leaf lock, which guards the fields below. Only the contents of a transaction need no lock:
     * they belong to its connection's thread. */
    pthread_mutex_t mu;
    LIST_HEAD(pfs_migration_clients, pfs_migration_client) clients;
    uint64_t n_clients;
    struct pfs_migration_clocks clocks;
    struct pfs_existing_table **tables;
    size_t n_tables;
    struct pfs_oid_map index_by_oid;
    struct pfs_name_map index_by_name; /* by name_key: the last table that has taken it */
    /* By oid, each table's last read size in bytes, as uint64_t; includes new tables. */
    struct pfs_oid_map sizes;

    struct pfs_rehearsal_facts facts;
    struct pfs_table_facts **tables_tail; /* the tails of the two lists in `facts` */
    struct pfs_transaction_facts **transactions_tail;
    uint64_t wal_lsn; /* up to here, WAL is accounted for */
    uint64_t n_statements;
};

/* --- rehearsal.c ------------------------------------------------------------------------------ */

/* A connection string for one of the rehearsal's own sessions, which must not be terminated by
 * limits that are meant for applications. options: further options for the server. */
struct pfs_path pfs_rehearsal_own_conninfo(const struct pfs_rehearsal *r, struct pfs_path conninfo,
                                           const char *options);

/* --- recording.c ------------------------------------------------------------------------------ */

/* Note that something couldn't be observed. Such a rehearsal doesn't pass. Takes mu. */
void pfs_rehearsal_give_up(struct pfs_rehearsal *r, const char *why);

/* For the other functions in this section, the caller holds `mu`. If memory runs out, they return
 * NULL or "", and the rehearsal doesn't pass. */

/* Allocate zeroed memory, or copy a string. The results live as long as the facts. */
void *pfs_rehearsal_alloc(struct pfs_rehearsal *r, size_t size);
const char *pfs_rehearsal_text(struct pfs_rehearsal *r, const char *text);
/* A map's value for an oid, which is added as zeros if it is missing. */
void *pfs_rehearsal_map_entry(struct pfs_rehearsal *r, struct pfs_oid_map *map, uint32_t oid,
                              size_t size);
/* Note a table's size, and return by how much it has grown. */
int64_t pfs_rehearsal_set_size(struct pfs_rehearsal *r, uint32_t oid, uint64_t bytes);
/* Have the report describe a table and its parents. */
void pfs_rehearsal_list_table(struct pfs_rehearsal *r, struct pfs_existing_table *t);
/* Find or add a statement's effect on a table, and list the table in the report. t is NULL for all
 * new tables. */
struct pfs_effect *pfs_rehearsal_effect(struct pfs_rehearsal *r, struct pfs_statement_facts *s,
                                        struct pfs_existing_table *t);

/* --- existing_tables.c ------------------------------------------------------------------------ */

/* List and read the tables. */
int pfs_existing_survey(struct pfs_rehearsal *r, struct pfs_pg_session *s) PFS_MUST_USE;
/* Like pfs_existing_survey(), but for new tables that have replaced existing tables. Call this
 * after a commit. */
int pfs_existing_adopt(struct pfs_rehearsal *r, struct pfs_pg_session *s) PFS_MUST_USE;
/* The table with this oid, or NULL. Under mu. */
struct pfs_existing_table *pfs_existing_table(const struct pfs_rehearsal *r, uint32_t oid);

/* --- server_facts.c --------------------------------------------------------------------------- */

/* Record the server's configuration in the facts. Call this after the first survey. Errors:
 * PFS_EIO; PFS_EPERM the database has a foreign server. */
int pfs_rehearsal_describe_server(struct pfs_rehearsal *r, struct pfs_pg_session *s) PFS_MUST_USE;

/* --- remaining_tables.c ----------------------------------------------------------------------- */

/* Survey the tables after the migration, and record their final state in the facts. */
int pfs_remaining_survey(struct pfs_rehearsal *r, struct pfs_pg_session *s) PFS_MUST_USE;

/* --- migration_login.c and migration_link.c --------------------------------------------------- */

struct pfs_migration_session;

/* One connection of the migration. */
struct pfs_migration_client {
    LIST_ENTRY(pfs_migration_client) entry;
    struct pfs_rehearsal *r;
    pthread_t thread;
    atomic_bool is_done;
    struct pfs_pg_link link;

    /* Set once the client has logged in. */
    uint64_t number;               /* from 1 */
    struct pfs_pg_session *server; /* changed under mu */
};

/* Check a new client's password, and connect it to the copy. False: close its connection. */
bool pfs_migration_log_in(struct pfs_migration_client *c);
/* After the login, relay the client's messages until the client or its server disconnects, or the
 * rehearsal ends. watcher_conninfo: for the session that samples locks, in the same database. */
void pfs_migration_link_run(struct pfs_migration_client *c, const char *watcher_conninfo);

/* --- link_observer.c: the link reports each step; all accept NULL ----------------------------- */

struct pfs_link_observer;

/* Create an observer. On failure, returns NULL and records the reason in the facts. */
struct pfs_link_observer *pfs_link_observer_create(const struct pfs_migration_client *c,
                                                   struct pfs_migration_session *session,
                                                   const char *conninfo);
/* Destroy the observer, once its connection has closed. */
void pfs_link_observer_destroy(struct pfs_link_observer *o);

/* The client has sent this statement, to be run now or later. */
void pfs_link_observer_read(struct pfs_link_observer *o, const char *sql, bool escapes);
/* A statement's texts, as in struct pfs_statement_facts. Both come from pfs_statement_shown(). */
struct pfs_statement_texts {
    const char *sql, *shown;
};
/* A statement is about to be sent. */
void pfs_link_observer_begin(struct pfs_link_observer *o, struct pfs_statement_texts texts,
                             enum pfs_statement_kind kind);
/* Called periodically while the server runs the statement, to sample its locks. */
void pfs_link_observer_tick(struct pfs_link_observer *o);
/* The statement has succeeded, with this command tag. Unless it has committed, its locks are still
 * held. */
void pfs_link_observer_end(struct pfs_link_observer *o, const char *tag);
/* The server has sent an error: for the last statement, or for committing it. */
void pfs_link_observer_fail(struct pfs_link_observer *o, const char *sqlstate, const char *message,
                            bool is_in_routine);
/* The server has sent ReadyForQuery. */
void pfs_link_observer_ready(struct pfs_link_observer *o, enum pfs_pg_transaction_status status);

#endif
