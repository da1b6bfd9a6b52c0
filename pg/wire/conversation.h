/* Tracks the types of the messages in a Postgres session, to determine whether the session is idle,
 * waiting for the server, or waiting for the client. It does no I/O. */
#ifndef PFS_PG_WIRE_CONVERSATION_H
#define PFS_PG_WIRE_CONVERSATION_H

#include "pg/wire/framer.h"

/* Zeroed after the login's ReadyForQuery. */
struct pfs_conversation {
    struct pfs_pg_framer client, server;
    unsigned unanswered; /* requests whose ReadyForQuery is still to come */
    bool is_unsynced;    /* the client has begun an extended query, and sent no Sync */
    bool is_extended;    /* the client's last statement was run by Execute */
    bool is_copying;     /* the server waits for CopyData */
    bool needs_unnamed;  /* the unnamed statement was parsed, and nothing has run since */
    bool in_transaction; /* as of the last ReadyForQuery */
};

/* Consume the next bytes from the client or the server, as pfs_pg_framer_advance() does. */
size_t pfs_conversation_client(struct pfs_conversation *c, const unsigned char *bytes, size_t len);
size_t pfs_conversation_server(struct pfs_conversation *c, const unsigned char *bytes, size_t len);

enum pfs_turn {
    PFS_TURN_IDLE,   /* every request is answered */
    PFS_TURN_SERVER, /* the session will become idle without more client input */
    PFS_TURN_CLIENT, /* the client is in the middle of a request */
};
/* Return which side has to send next. */
enum pfs_turn pfs_conversation_turn(const struct pfs_conversation *c);

/* Whether a server answers this type of message with ReadyForQuery. */
bool pfs_pg_ends_request(unsigned char type);

#endif
