/* Decodes a client's first packet, which has no type byte:
 *
 *     0   u32   its length
 *     4   u16   the protocol's major version in a StartupMessage, or 1234 in a request
 *     6   u16   the minor version; or 5678 CancelRequest, 5679 SSLRequest, 5680 GSSENCRequest
 *     8         StartupMessage: names and values as strings, and a zero byte
 *               CancelRequest: the backend's pid as u32, and a key of 4 bytes; up to 256 since 3.2
 *
 * After the answer to SSLRequest or GSSENCRequest, the client sends another such packet. Since
 * Postgres 17 it may also begin directly with a TLS handshake. */
#ifndef PFS_PG_WIRE_STARTUP_H
#define PFS_PG_WIRE_STARTUP_H

#include <stdbool.h>

#include "pg/wire/protocol.h"

#define PFS_STARTUP_MAX 10004        /* bytes, as in Postgres */
#define PFS_PG_ALPN     "postgresql" /* the protocol's name in a TLS handshake */

/* --- for a relay that leaves the answer to the server ----------------------------------------- */

enum pfs_pg_caller {
    PFS_PG_CALLER_UNKNOWN,  /* more bytes are needed */
    PFS_PG_CALLER_STRANGER, /* it speaks another protocol */
    PFS_PG_CALLER_CANCEL,   /* it wants a statement to be cancelled */
    PFS_PG_CALLER_CLIENT,   /* it wants to log in; so does pg_isready */
};

/* Classify the peer by the header of its first packet. The rest of the packet needn't be valid, or
 * have arrived. */
enum pfs_pg_caller pfs_pg_caller_of(const unsigned char *bytes, size_t len);

/* --- for a relay that answers ----------------------------------------------------------------- */

enum pfs_startup_kind {
    PFS_STARTUP_PARTIAL, /* more bytes are needed */
    PFS_STARTUP_INVALID,
    PFS_STARTUP_DIRECT_TLS, /* no packet, but the beginning of a TLS handshake */
    PFS_STARTUP_SSL_REQUEST,
    PFS_STARTUP_GSSENC_REQUEST,
    PFS_STARTUP_CANCEL_REQUEST,
    PFS_STARTUP_MESSAGE,
};

struct pfs_startup {
    enum pfs_startup_kind kind;

    /* StartupMessage. The strings point into the packet. */
    uint32_t version;
    const char *user, *parameters;

    /* CancelRequest. */
    int32_t pid;
    uint32_t key; /* the first four bytes of the cancel key */

    /* The error to send if the packet is invalid. */
    const char *sqlstate, *why;
};

/* Decode all that a client has sent. A client has to wait for the answer to a packet, so bytes
 * after the packet are invalid: a man in the middle may have injected them, so that they would be
 * treated as if they had arrived encrypted. */
struct pfs_startup pfs_startup_decode(const unsigned char *bytes, size_t len);

/* Take the next parameter of a StartupMessage, skipping options for extensions of the protocol.
 * False: none is left. */
bool pfs_startup_next_parameter(struct pfs_startup *s, const char **name, const char **value);
/* Take the name of the next protocol extension option. These names begin with "_pq_.". */
bool pfs_startup_next_extension(struct pfs_startup *s, const char **name);

/* Remove all up to the first dot, if there is one, from the user name of a packet that was decoded:
 * "db.a.b" becomes "a.b". Returns the packet's new length. */
size_t pfs_startup_strip_user(unsigned char *packet, const char *user);

#endif
