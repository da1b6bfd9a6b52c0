/* Stops all processes of a Postgres server for a while, so that it answers nothing, and loses
 * nothing. If this process dies meanwhile, they go on, and so notice that. Threads: one. */
#ifndef PFS_PG_HA_SERVER_PAUSE_H
#define PFS_PG_HA_SERVER_PAUSE_H

#include <sys/types.h>

#include "base/err.h"

/* Begins as zeros. */
struct pfs_server_pause {
    pid_t server; /* the postmaster; 0: nothing is paused */
    pid_t *pids;  /* the processes that were stopped */
    unsigned n;
    pid_t guard; /* continues them when the pipe `fd` is closed; 0: there is none */
    int fd;
};

/* Call pfs_server_resume() also after an error. Errors: those of /proc, pipe and fork. */
int pfs_server_pause(struct pfs_server_pause *p, pid_t server) PFS_MUST_USE;
/* Let the processes go on, if any are paused. Unless `signal` is 0, they get that first. */
void pfs_server_resume(struct pfs_server_pause *p, int signal);

#endif
