/* The server's side of one of the migration's connections. The client and the observer share this
 * session, so each answer has to go to the one who asked. Threads: the connection's. */
#ifndef PFS_APPS_REHEARSE_MIGRATION_SESSION_H
#define PFS_APPS_REHEARSE_MIGRATION_SESSION_H

#include "apps/rehearse/rehearsal_impl.h"

/* Whose request the server is answering. */
enum pfs_request_origin {
    PFS_FROM_CLIENT,       /* the client's, as it was sent */
    PFS_FROM_SPLIT_QUERY,  /* one statement of the client's Query, which we have sent in our way */
    PFS_FROM_REHEARSAL,    /* the rehearsal's own request */
    PFS_FROM_SYNTAX_CHECK, /* the rehearsal's own request, which is expected to fail */
};

struct pfs_migration_session {
    struct pfs_rehearsal *r;
    struct pfs_pg_link *link;
    struct pfs_link_observer *observer;
    struct pfs_migration_clock clock;

    /* The statement that was last parsed or bound, unless it has been executed since; or NULL. */
    const char *unexecuted_sql;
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

    bool is_asking;    /* a query is running that the migration doesn't need */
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

/* Handle answers up to ReadyForQuery; or up to the last one to an Execute. The observer samples
 * locks meanwhile. Both invalidate the client's last message, since a COPY reads further ones. */
void pfs_migration_await_ready(struct pfs_migration_session *s, enum pfs_request_origin origin);
void pfs_migration_await_executed(struct pfs_migration_session *s, enum pfs_request_origin origin);

/* Handle the answers to all that the client has sent so far, of which any may be an error. */
void pfs_migration_catch_up(struct pfs_migration_session *s);

/* Whether the server can parse a text of several statements. Runs none of them, and leaves an open
 * transaction as it is. The session must be synced. */
bool pfs_migration_can_parse(struct pfs_migration_session *s, const char *sql);

/* Tell the clock whose turn it is. The functions above do so themselves. Takes mu. */
void pfs_migration_turn(struct pfs_migration_session *s, enum pfs_migration_turn turn);

/* Run a query that gives one value, unnoticed by the client. With `syncs`, no transaction is open,
 * and none will be afterwards.
 * Ownership: the caller frees the value. NULL: the query has failed. */
char *pfs_migration_ask(struct pfs_migration_session *s, const char *sql, bool syncs);

#endif
