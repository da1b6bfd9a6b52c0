/* The beginning of Postgres' protocol. Numbers are in network byte order. A client's first packet:
 *
 *     0   u32   its length
 *     4   u16   the protocol's major version, or 1234 for a request
 *     6   u16   the minor version; or 5678 cancel, 5679 TLS, 5680 GSSAPI
 *     8         to log in: names and values, each with a zero byte behind it, and another zero byte
 *               to cancel: the backend's pid as u32, and a key of 4 bytes, or up to 256 since 3.2
 *
 * Each message of a server is a letter, then a u32 with the length of that number and of the rest.
 * 'R' is about authentication; its rest begins with a u32, which is 0 if the client is admitted. */
#ifndef PFS_PG_WIRE_STARTUP_H
#define PFS_PG_WIRE_STARTUP_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define PFS_STARTUP_MAX       10004 /* bytes, as in Postgres */
#define PFS_STARTUP_ERROR_MAX 640

enum pfs_startup_kind {
    PFS_STARTUP_PARTIAL, /* more bytes are needed */
    PFS_STARTUP_INVALID,
    PFS_STARTUP_HELLO,  /* no packet, but the beginning of a TLS handshake */
    PFS_STARTUP_TLS,    /* SSLRequest */
    PFS_STARTUP_GSSAPI, /* GSSENCRequest */
    PFS_STARTUP_CANCEL,
    PFS_STARTUP_LOGIN,
};

struct pfs_startup {
    enum pfs_startup_kind kind;
    const char *user;           /* LOGIN: points into the packet */
    int32_t pid;                /* CANCEL */
    const char *sqlstate, *why; /* INVALID */
};

/* Decode all that a client has sent. It has to wait for the answer to a packet, so bytes behind one
 * are invalid: somebody on the way may have added them, to have them taken for encrypted ones. */
struct pfs_startup pfs_startup_decode(const unsigned char *bytes, size_t len);

/* Remove all up to the first dot, if there is one, from the user name of a packet that was decoded.
 * Returns the packet's new length. */
size_t pfs_startup_strip_user(unsigned char *packet, const char *user);

/* Encode an ErrorResponse that ends the session, and return its length. A long text is cut. */
size_t pfs_startup_error(unsigned char out[PFS_STARTUP_ERROR_MAX], const char *sqlstate,
                         const char *text);

enum pfs_login_stage {
    PFS_LOGIN_BEGUN,
    PFS_LOGIN_ASKED,    /* the server has asked for a password */
    PFS_LOGIN_ADMITTED, /* and has then admitted the client; final */
    PFS_LOGIN_UNASKED,  /* it has admitted the client without asking for one; final */
};

/* Follows a server's messages until the login is over. Zeroed at first. */
struct pfs_login {
    enum pfs_login_stage stage;
    unsigned char head[9]; /* of the current message */
    uint64_t seen;         /* bytes of it */
};

/* Take the server's next bytes, in pieces of any size. */
void pfs_login_follow(struct pfs_login *login, const unsigned char *bytes, size_t len);

#endif
