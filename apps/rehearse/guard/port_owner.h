/* Finds out which kind of process listens on a local TCP port, as far as this user can see in
 * /proc. Threads: any. */
#ifndef PFS_APPS_REHEARSE_GUARD_PORT_OWNER_H
#define PFS_APPS_REHEARSE_GUARD_PORT_OWNER_H

#include <sys/types.h>

enum pfs_port_owner {
    PFS_PORT_OF_OTHER,      /* any other process, or none */
    PFS_PORT_OF_COMMAND,    /* the guarded command or a descendant, unless it is the next kind */
    PFS_PORT_OF_OWN_SERVER, /* a Postgres or a connection pooler that the command has started */
    PFS_PORT_OF_POSTGRES,   /* any other Postgres or connection pooler */
    PFS_PORT_OF_PAGEFS,     /* a gateway, the proxy of `pagefs dev`, or a relay to a server */
};

/* Classify the process that listens on `port`, without connecting to it. */
enum pfs_port_owner pfs_port_owner_find(unsigned port, pid_t command);

#endif
