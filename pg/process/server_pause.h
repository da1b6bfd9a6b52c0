/* Suspends all processes of a Postgres server for a while, so that it answers nothing, and loses
 * nothing. If this process dies or is stopped meanwhile, a guard process resumes them, so they are
 * never left paused with nobody to continue or terminate them. Threads: one. */
#ifndef PFS_PG_PROCESS_SERVER_PAUSE_H
#define PFS_PG_PROCESS_SERVER_PAUSE_H

#include <stdbool.h>
#include <sys/types.h>

#include "base/err.h"

/* Begins as zeros. */
struct pfs_server_pause {
    pid_t server; /* the postmaster; 0: nothing is paused */
    pid_t *pids;  /* the processes that were stopped */
    unsigned n;
    pid_t guard; /* 0: there is none */
    int fds[2];  /* a pipe that holds the pids for the guard */
};

/* Pause the server. Call pfs_server_resume() also after an error. Errors: those of /proc, pipe and
 * fork. */
int pfs_server_pause(struct pfs_server_pause *p, pid_t server) PFS_MUST_USE;
/* The same, and wait until no process of the server is in a system call, so that its files stay as
 * they are. Errors: also PFS_ECANCELED; PFS_EAGAIN the pause has lapsed. */
int pfs_server_pause_and_wait(struct pfs_server_pause *p, pid_t server) PFS_MUST_USE;
/* Whether the guard has exited, and may have resumed the processes. If so, the caller should
 * resume, and pause again. */
bool pfs_server_pause_has_lapsed(const struct pfs_server_pause *p);
/* Resume the processes, if any are paused. Unless `signal` is 0, it is sent to them first. */
void pfs_server_resume(struct pfs_server_pause *p, int signal);

#endif
