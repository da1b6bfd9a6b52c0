/* Lets users with a grant log in to the servers that they start with a role's password.
 *
 * Such a server only has its sockets, and pg_hba.conf often asks for passwords only on the network.
 * Then the server gets those rules for its sockets, too (hba_rules.h). That must give nothing to
 * other users, so it makes its sockets for its owner alone, and an ACL then admits the branch's
 * owner and whoever may start servers. On a copy of the present it also admits users who have a
 * role of their name without a password, as they log in by "peer"; if there are any, only the rules
 * for loopback are used, which apply to those users on the original, too. */
#ifndef PFS_PG_SERVER_GRANT_LOGIN_H
#define PFS_PG_SERVER_GRANT_LOGIN_H

#include <stdint.h>

#include "pg/server/pg_place.h"

#define PFS_PG_GUESTS_MAX 256

/* Who is to be admitted to the sockets. */
struct pfs_pg_guests {
    struct pfs_path socket_dirs; /* as in unix_socket_directories; "": there is nothing to do */
    unsigned n;
    struct {
        bool is_group;
        uint32_t id;
    } all[PFS_PG_GUESTS_MAX];
};

/* Before a start: write the rules, and add settings to *o. That is done if the start is by a grant
 * and the rules are of use, or if *o has these settings from an earlier start. */
int pfs_pg_grant_prepare(const struct pfs_pg_place *p, const char *branch, bool by_grant,
                         struct pfs_pg_options *o, struct pfs_pg_guests *out) PFS_MUST_USE;

/* After the start: open the sockets to the guests. */
int pfs_pg_grant_admit(const struct pfs_pg_guests *guests, const struct pfs_pg_cluster *c,
                       const struct pfs_pg_server *server) PFS_MUST_USE;

#endif
