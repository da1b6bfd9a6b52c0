/* Decides whether a rehearsal's command may make a connection. Pure functions. */
#ifndef PFS_APPS_REHEARSE_GUARD_GUARD_RULES_H
#define PFS_APPS_REHEARSE_GUARD_GUARD_RULES_H

#include <stdbool.h>

#include "apps/rehearse/guard/port_owner.h"

struct pfs_connect_facts {
    bool is_strict;
    bool is_unreadable; /* the destination couldn't be read from the calling process */
    bool is_datagram;
    bool is_allowed; /* the destination is the copy, or the user has allowed it */
    /* The destination may be a server that the user's configuration names (known_servers.h). */
    bool is_known;
    bool is_remote_shell; /* the caller runs commands on other machines */
    unsigned port;        /* 0: it isn't IP */
    const char *path;     /* of a Unix socket; or NULL */
    enum pfs_port_owner owner;
};

/* Every ruling except PFS_CONNECT_PASSES refuses the connection. */
enum pfs_connect_ruling {
    PFS_CONNECT_PASSES,
    PFS_CONNECT_KNOWN_SERVER,
    PFS_CONNECT_LOCAL_SERVER,
    PFS_CONNECT_PAGEFS,
    PFS_CONNECT_USUAL_PORT,
    PFS_CONNECT_PROTOCOL, /* only an inspection has found it to be Postgres */
    PFS_CONNECT_HANDOFF,  /* to something that would run commands outside the guard */
    PFS_CONNECT_NETWORK,  /* anything else, under --strict */
    PFS_CONNECT_UNREADABLE,
};

/* Whether the protocol that the command speaks should decide on a connection (inspection.h). */
bool pfs_guard_inspects(const struct pfs_connect_facts *f);
/* Decide by the address alone; the first rule that applies wins. For a connection that is
 * inspected, the ruling only says what is known about the address. */
enum pfs_connect_ruling pfs_guard_rule(const struct pfs_connect_facts *f);
/* Whether a connection attempt with this ruling fails the rehearsal, even if the command succeeds
 * without that connection. */
bool pfs_guard_is_fatal(enum pfs_connect_ruling ruling);

#endif
