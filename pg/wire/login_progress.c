#include "pg/wire/login_progress.h"

void pfs_login_follow(struct pfs_login *login, const unsigned char *bytes, size_t len)
{
    struct pfs_pg_framer *f = &login->framer;

    for (size_t at = 0; at < len && login->stage < PFS_LOGIN_ADMITTED;) {
        at += pfs_pg_framer_advance(f, bytes + at, len - at);
        if (f->prefix_len < sizeof(f->prefix) || f->prefix[0] != PFS_BE_AUTHENTICATION)
            continue;
        /* All but AuthenticationOk are steps in checking the client's credentials. */
        if (pfs_pg_get32(f->prefix + PFS_PG_HEADER_BYTES) != PFS_AUTHENTICATION_OK)
            login->stage = PFS_LOGIN_ASKED;
        else if (login->stage == PFS_LOGIN_ASKED)
            login->stage = PFS_LOGIN_ADMITTED;
        else
            login->stage = PFS_LOGIN_UNASKED;
    }
}
