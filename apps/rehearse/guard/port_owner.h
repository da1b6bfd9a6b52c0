/* Who listens on a TCP port of this machine, as far as /proc tells this user. Threads: any. */
#ifndef PFS_APPS_REHEARSE_GUARD_PORT_OWNER_H
#define PFS_APPS_REHEARSE_GUARD_PORT_OWNER_H

#include <sys/types.h>

enum pfs_port_owner {
    PFS_PORT_OF_OTHER,    /* or of nobody */
    PFS_PORT_OF_COMMAND,  /* or of one of its descendants */
    PFS_PORT_OF_POSTGRES, /* or of a pooler */
    PFS_PORT_OF_PAGEFS,   /* a gateway, a developer's address, or a relay to a server */
};

/* Find that out, without connecting. */
enum pfs_port_owner pfs_port_owner_find(unsigned port, pid_t command);

#endif
