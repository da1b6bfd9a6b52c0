/* The Postgres session of one proxied connection of the migration. Both the client (the migration
 * tool) and the rehearsal's observer, which reads the locks, send requests in this session, so each
 * response must be routed to the sender of its request. Threads: the connection's. */
#ifndef PFS_APPS_REHEARSE_MIGRATION_SESSION_H
#define PFS_APPS_REHEARSE_MIGRATION_SESSION_H

#include "apps/rehearse/rehearsal_impl.h"

/* Whose request the server is answering. */
enum pfs_request_origin {
    PFS_FROM_CLIENT, /* the client's, as it was sent */
    /* One statement of the client's Query, sent separately or by the extended protocol. */
    PFS_FROM_SPLIT_QUERY,
    PFS_FROM_REHEARSAL,    /* the rehearsal's own request */
    PFS_FROM_SYNTAX_CHECK, /* the rehearsal's own request, which is expected to fail */
};

struct pfs_migration_session {
    struct pfs_rehearsal *r;
    struct pfs_pg_link *link;
    struct pfs_link_observer *observer;
    struct pfs_migration_clock clock;

    /* The statement that was last parsed or bound, unless it has been executed since; or NULLs. */
    struct pfs_statement_texts unexecuted;
    bool drops_notices;

    enum pfs_pg_transaction_status status; /* of the last ReadyForQuery */
    bool is_synced;                        /* nothing was sent since the last ReadyForQuery */
    bool has_failed;                       /* after an error, the server skips all up to Sync */
    bool is_copying;                       /* the server waits for CopyData */
    bool escapes;                          /* standard_conforming_strings is off */
    bool is_over; /* the client or the server has disconnected, or the rehearsal is ending */
    unsigned n_unanswered;                /* of the client's Parse, Bind, Describe and Close */
    enum pfs_statement_encoding encoding; /* the client's */
    char tag[80];                         /* of the last CommandComplete for the client */

    /* The observer's query or a syntax check is running; it isn't timed as the migration's work. */
    bool is_asking;
    bool is_malformed; /* the result of a syntax check */
    char *answer;      /* the value that the query of pfs_migration_ask() has returned */
};

static inline bool pfs_migration_is_ok(const struct pfs_migration_session *s)
{
    return !s->has_failed && !s->is_over;
}

/* Wait for the client's next message, and pass on the server's messages meanwhile. False: the
 * session is over. */
bool pfs_migration_next_request(struct pfs_migration_session *s, struct pfs_pg_message *m);

/* pfs_migration_await_ready() handles the server's responses up to ReadyForQuery, and
 * pfs_migration_await_executed() up to the response that completes an Execute. The observer samples
 * locks meanwhile. Both functions invalidate the last message read from the client, since a COPY
 * reads further messages. */
void pfs_migration_await_ready(struct pfs_migration_session *s, enum pfs_request_origin origin);
void pfs_migration_await_executed(struct pfs_migration_session *s, enum pfs_request_origin origin);

/* Handle the answers to all that the client has sent so far, of which any may be an error. */
void pfs_migration_catch_up(struct pfs_migration_session *s);

/* Whether the server can parse a text of several statements. Runs none of them, and leaves an open
 * transaction as it is. The session must be synced. */
bool pfs_migration_can_parse(struct pfs_migration_session *s, const char *sql);

/* Attribute the time from now on to the client, the server or the rehearsal (migration_clock.h).
 * The functions above call this themselves. Takes s->r->mu. */
void pfs_migration_turn(struct pfs_migration_session *s, enum pfs_migration_turn turn);

/* Run a query that gives one value, unnoticed by the client. With `syncs`, no transaction is open,
 * and none will be afterwards.
 * Ownership: the caller frees the value. NULL: the query has failed. */
char *pfs_migration_ask(struct pfs_migration_session *s, const char *sql, bool syncs);

#endif
