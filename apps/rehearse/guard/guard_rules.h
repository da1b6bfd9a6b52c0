/* Decides whether a rehearsal's command may make a connection. Pure functions. */
#ifndef PFS_APPS_REHEARSE_GUARD_GUARD_RULES_H
#define PFS_APPS_REHEARSE_GUARD_GUARD_RULES_H

#include <stdbool.h>

struct pfs_connect_facts {
    bool is_unreadable; /* the destination couldn't be read from the calling process */
    bool is_udp;
    bool is_allowed;  /* the destination is the copy, or the user has allowed it */
    bool is_own;      /* the command itself listens there */
    bool is_missing;  /* there is no file at the socket's path */
    unsigned port;    /* 0: it isn't IP */
    const char *path; /* of a Unix socket; or NULL */
};

/* Every ruling except PFS_CONNECT_PASSES refuses the connection. */
enum pfs_connect_ruling {
    PFS_CONNECT_PASSES,
    PFS_CONNECT_MISSING, /* the call would fail anyway, so the user isn't told */
    PFS_CONNECT_REFUSED,
    /* The address is Postgres' default port, or a socket of Postgres. Unlike a check for updates,
     * such a connection is part of the migration, so the attempt fails the rehearsal. */
    PFS_CONNECT_POSTGRES,
    PFS_CONNECT_UNREADABLE,
};

/* Decide by the address alone. Whatever isn't known to be harmless is refused. */
enum pfs_connect_ruling pfs_guard_rule(const struct pfs_connect_facts *f);

#endif
