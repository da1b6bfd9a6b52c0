/* Stops the Postgres servers on a branch that another machine has taken over.
 *
 * Such a server can't commit any more, but would go on answering queries from its buffers, with
 * data that is no longer current. Its processes are recognized by their name, and by their working
 * directory, which is the data directory. No file is trusted for that: whoever can write a
 * postmaster.pid could have any process killed. The processes get SIGQUIT, as from `pg_ctl stop -m
 * immediate`. Servers in a PID namespace that the mount can't see aren't found.
 *
 * A process has only one mount, so the state is global. Threads: any. */
#ifndef PFS_FS_POSTGRES_FENCED_SERVERS_H
#define PFS_FS_POSTGRES_FENCED_SERVERS_H

#include <stdbool.h>
#include <stdint.h>

/* Register the mount, once it is ready. fuse_fd: its FUSE connection, borrowed until this is called
 * with -1. device: its device number, as "0:52". */
void pfs_fenced_servers_watch(int fuse_fd, const char *device);

/* Stop the servers on this branch; 0: on all branches. Makes no request to the mount. */
void pfs_fenced_servers_stop(uint32_t branch);
/* For other processes: stop all servers on a mount that has died, but is still mounted. Returns how
 * many processes there were. */
unsigned pfs_fenced_servers_stop_dead(const char *device);

/* Whether a process is a Postgres process whose working directory is in this branch of the
 * registered mount. process: a descriptor of its directory in /proc. */
bool pfs_postgres_works_in(int process, uint32_t branch);

#endif
