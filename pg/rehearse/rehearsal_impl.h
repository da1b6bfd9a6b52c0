/* What the parts of rehearsal.h share. Each connection of the migration has a thread, a link, and
 * an observer. */
#ifndef PFS_PG_REHEARSE_REHEARSAL_IMPL_H
#define PFS_PG_REHEARSE_REHEARSAL_IMPL_H

#include <pthread.h>
#include <stdatomic.h>
#include <sys/queue.h>

#include "pg/cluster/passwords.h"
#include "pg/cluster/sql.h"
#include "pg/rehearse/lock_spans.h"
#include "pg/rehearse/rehearsal.h"
#include "pg/rehearse/statement_text.h"
#include "pg/wire/relay_link.h"

#define PFS_REHEARSAL_SAMPLE_MS 10 /* between two samples of a running statement's locks */
#define PFS_REHEARSAL_WAIT_MS   20 /* after this, a thread that waits checks is_ending */

/* A table or view that production's queries can meet: the copy had it at the start, or it has since
 * taken the name of such a one, or become its partition. Guarded by mu. */
struct pfs_existing_table {
    uint32_t oid, parent;
    size_t place;    /* in the rehearsal's list */
    bool is_view;    /* also a materialized one: it has no data of its own */
    json_t *facts;   /* its element of "tables" */
    json_t *columns; /* each with number, name and values */

    /* Its "file" and its "dropped" columns, as first, last and last committed; NULL: it is gone. */
    json_t *first_state, *state, *committed_state;
    uint64_t changed_by; /* the connection whose open transaction has changed its state; or 0 */

    bool has_successor, is_retired; /* another has taken its name; and no query finds it any more */

    /* Also by transactions that were rolled back. */
    bool was_written;
    uint64_t inserted;
};

struct pfs_rehearsal {
    const struct pfs_rehearsal_config *config;
    struct pfs_path conninfo, user, database;
    struct pfs_pg_password password;
    int version;
    json_t *databases; /* the names of those that the cluster had at the start, as keys */

    int listener;
    pthread_t acceptor;
    bool is_started;
    atomic_bool is_ending;

    /* A leaf. It guards what follows, and all that is part of the facts. */
    pthread_mutex_t mu;
    LIST_HEAD(pfs_migration_clients, pfs_migration_client) clients;
    uint64_t n_clients;
    struct pfs_existing_table **tables;
    size_t n_tables;
    json_t *places_by_oid, *places_by_name; /* of the tables; a name is in hex */
    json_t *facts;
    json_t *sizes;    /* by oid: each table's bytes, as last seen */
    uint64_t wal_lsn; /* up to here, WAL is accounted for */
    uint64_t n_statements;
};

/* Add to a number in an object. */
static inline void pfs_rehearsal_add(json_t *object, const char *field, int64_t amount)
{
    const json_int_t old = json_integer_value(json_object_get(object, field));

    json_object_set_new(object, field, json_integer(old + amount));
}

/* Note that something couldn't be observed. Such a rehearsal doesn't pass. */
void pfs_rehearsal_give_up(struct pfs_rehearsal *r, const char *why);

/* --- existing_tables.c ------------------------------------------------------------------------ */

/* List and read the tables, and note what is known of the server and of production. */
int pfs_existing_survey(struct pfs_rehearsal *r, struct pfs_pg_session *s) PFS_MUST_USE;
/* After a commit: do the same for new tables that have taken the place of others. */
int pfs_existing_adopt(struct pfs_rehearsal *r, struct pfs_pg_session *s) PFS_MUST_USE;
void pfs_existing_release(struct pfs_rehearsal *r);

/* The table with this oid, or NULL; its name, for the report, which then describes it. Under mu. */
struct pfs_existing_table *pfs_existing_table(const struct pfs_rehearsal *r, uint64_t oid);
const char *pfs_existing_mention(struct pfs_rehearsal *r, const struct pfs_existing_table *t);
/* Whether one of a table's columns is dropped in this state. */
bool pfs_existing_lacks(const json_t *state, const json_t *column);
/* An object's keys, which need no quotes, as an array for Postgres. The caller frees it. */
char *pfs_rehearsal_key_list(const json_t *object);

/* --- remaining_tables.c ----------------------------------------------------------------------- */

/* Add to the tables' facts what is left of them. */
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

    /* Once it has logged in. */
    uint64_t number;               /* from 1 */
    struct pfs_pg_session *server; /* changed under mu */
};

/* Check a new client's password, and connect it to the copy. False: close its connection. */
bool pfs_migration_log_in(struct pfs_migration_client *c);
/* Then pass on its messages until the client, its server or the rehearsal ends. watcher_conninfo:
 * for the same database. */
void pfs_migration_link_run(struct pfs_migration_client *c, const char *watcher_conninfo);

/* --- table_changes.c -------------------------------------------------------------------------- */

/* What one connection has done to tables. The caller sets the first three. */
struct pfs_table_changes {
    struct pfs_rehearsal *r;
    struct pfs_migration_session *session;
    uint64_t connection;

    json_t *counters;  /* by oid: the last look at each table that it has touched */
    uint64_t xact;     /* the local id of the transaction of the last query */
    bool is_impatient; /* its lock_timeout is short */
};

/* A statement that has just succeeded. */
struct pfs_table_step {
    json_t *statement;
    const json_t *locked; /* the oids of the tables, as keys; true: just locked. NULL: any table */
    bool truncates;
    bool has_committed;
};

/* Add the changes since the last look to a statement. */
void pfs_table_changes_collect(struct pfs_table_changes *c, const struct pfs_table_step *step);
/* Look again at what may have been rolled back. is_over: no transaction is open. is_undone:
 * something was, so sizes have changed back. */
void pfs_table_changes_settle(struct pfs_table_changes *c, bool is_over, bool is_undone);
/* The connection has ended. is_undone: with a transaction that wasn't committed. */
void pfs_table_changes_release(struct pfs_table_changes *c, bool is_undone);
/* A statement's element of "tables" for a table; t is NULL for all new ones. Under mu. */
json_t *pfs_table_changes_entry(struct pfs_rehearsal *r, json_t *statement,
                                const struct pfs_existing_table *t);

/* --- link_observer.c: the link reports each step; all accept NULL ----------------------------- */

struct pfs_link_observer;

/* NULL if that fails, which the facts then say. */
struct pfs_link_observer *pfs_link_observer_create(const struct pfs_migration_client *c,
                                                   struct pfs_migration_session *session,
                                                   const char *conninfo);
/* The connection has ended. */
void pfs_link_observer_destroy(struct pfs_link_observer *o);

/* A statement is about to be sent. */
void pfs_link_observer_begin(struct pfs_link_observer *o, const char *shown,
                             enum pfs_statement_kind kind);
/* The server is still at work. */
void pfs_link_observer_tick(struct pfs_link_observer *o);
/* It has succeeded, with this command tag. Unless it has committed, its locks are still held. */
void pfs_link_observer_end(struct pfs_link_observer *o, const char *tag);
/* The server has sent an error: for the last statement, or for committing it. */
void pfs_link_observer_fail(struct pfs_link_observer *o, const char *sqlstate, const char *message);
/* The server has sent ReadyForQuery. */
void pfs_link_observer_ready(struct pfs_link_observer *o, enum pfs_pg_transaction_status status);

#endif
