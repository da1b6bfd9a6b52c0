/* Tells from a server's messages how a client's login is going, for a relay that takes no part. */
#ifndef PFS_PG_WIRE_LOGIN_PROGRESS_H
#define PFS_PG_WIRE_LOGIN_PROGRESS_H

#include "pg/wire/framer.h"

enum pfs_login_stage {
    PFS_LOGIN_BEGUN,
    PFS_LOGIN_ASKED,    /* the server has asked for a password */
    PFS_LOGIN_ADMITTED, /* and has then admitted the client; final */
    PFS_LOGIN_UNASKED,  /* it has admitted the client without asking for one; final */
};

/* Zeroed at first. */
struct pfs_login {
    enum pfs_login_stage stage;
    struct pfs_pg_framer framer;
};

/* Take the server's next bytes, in pieces of any size. */
void pfs_login_follow(struct pfs_login *login, const unsigned char *bytes, size_t len);

#endif
