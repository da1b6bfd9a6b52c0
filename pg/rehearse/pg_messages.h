/* One end of a connection in Postgres' protocol, after the startup packet. Each message is a
 * letter, a u32 in network byte order with the length of that number and of the body, and the body.
 * Threads: one for each. */
#ifndef PFS_PG_REHEARSE_PG_MESSAGES_H
#define PFS_PG_REHEARSE_PG_MESSAGES_H

#include <stdint.h>

#include "base/buf.h"
#include "pg/cluster/sql.h"

struct pfs_pg_message {
    char type;
    const char *body; /* valid until its end receives again */
    size_t len;
};

struct pfs_pg_peer {
    int fd;                         /* nonblocking; borrowed */
    struct pfs_pg_session *session; /* if libpq has made the connection; borrowed */
    struct pfs_buf in, out;
    size_t taken, sent; /* of those */
    bool has_ended;     /* nothing more will be received */
};

/* Begin with empty queues; free them. session may be NULL. */
void pfs_pg_peer_init(struct pfs_pg_peer *p, int fd, struct pfs_pg_session *session);
void pfs_pg_peer_release(struct pfs_pg_peer *p);

/* Read what has arrived, without waiting. False: nothing has. */
bool pfs_pg_peer_receive(struct pfs_pg_peer *p);
/* Take the next message, if all of it was received. */
bool pfs_pg_peer_take(struct pfs_pg_peer *p, struct pfs_pg_message *out);

/* Queue a message. */
void pfs_pg_peer_put(struct pfs_pg_peer *p, char type, const void *body, size_t len);
/* The same with a body of fields, one for each letter: s a string, c a byte, h a u16, i a u32. */
void pfs_pg_peer_say(struct pfs_pg_peer *p, char type, const char *fields, ...);
/* Send what can be sent without waiting. True: nothing is left. What a closed end can't take is
 * dropped. */
bool pfs_pg_peer_send(struct pfs_pg_peer *p);

/* The number at this place, in network byte order. */
uint32_t pfs_pg_number_at(const void *bytes);
/* The string with this number, from 0, of those with which a body begins; "" if there is none. */
const char *pfs_pg_message_string(const struct pfs_pg_message *m, unsigned number);
/* A field of an ErrorResponse, or "". */
const char *pfs_pg_message_field(const struct pfs_pg_message *m, char code);

#endif
