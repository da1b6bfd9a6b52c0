/* Tracks the progress of a client's login by observing the server's messages. It is for a relay
 * that takes no part in the authentication. */
#ifndef PFS_PG_WIRE_LOGIN_PROGRESS_H
#define PFS_PG_WIRE_LOGIN_PROGRESS_H

#include "pg/wire/framer.h"

enum pfs_login_stage {
    PFS_LOGIN_BEGUN,
    PFS_LOGIN_ASKED,    /* the server has asked for a password */
    PFS_LOGIN_ADMITTED, /* the server asked, and then admitted the client; final */
    PFS_LOGIN_UNASKED,  /* the server admitted the client without a password; final */
};

/* Zeroed at first. */
struct pfs_login {
    enum pfs_login_stage stage;
    struct pfs_pg_framer framer;
};

/* Process the server's next bytes, which may arrive in pieces of any size. */
void pfs_login_follow(struct pfs_login *login, const unsigned char *bytes, size_t len);

#endif
