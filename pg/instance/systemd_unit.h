/* Stops and starts a Postgres server through its systemd unit, if it has one. Started outside its
 * unit, the server would lack the unit's limits, stay down after a crash, and keep the mount busy
 * at shutdown. Debian's own units are left to pg_ctlcluster (pg/process/debian.c). */
#ifndef PFS_PG_INSTANCE_SYSTEMD_UNIT_H
#define PFS_PG_INSTANCE_SYSTEMD_UNIT_H

#include "pg/policy/outage.h"

/* Set o->unit for a running server; it stays "" if there is none, or we aren't root. The unit is an
 * instance of pagefs-postgres@ or, on the default branch, any service whose main process the server
 * is. On another branch, such a service wouldn't keep a copy apart from its original. */
void pfs_pg_unit_find(struct pfs_pg_outage *o, bool is_default);
/* Whether a process is the main one of any service, even of a transient one or a user's. */
bool pfs_pg_unit_depends_on(pid_t pid);
/* Move this process to a server's control group, so that the next server that it starts isn't
 * killed when this process's own service, such as a timer's, stops. Errors: PFS_EBUSY that is
 * necessary, but not allowed. */
int pfs_pg_unit_join(pid_t server) PFS_MUST_USE;

/* If $PAGEFS_PID_FILE names a file, write a new server's pid to it, for the unit's PIDFile. The
 * server is stopped if that fails, since nobody would watch it. MAINPID= on systemd's socket
 * wouldn't do: the server is still our child then, and systemd doesn't wait for such a process to
 * shut down before it kills it. */
int pfs_pg_unit_write_pid(pid_t server) PFS_MUST_USE;

/* Stop the unit. Errors: those of pfs_pg_run_tool(). */
int pfs_pg_unit_stop(const char *unit) PFS_MUST_USE;
/* Start the unit, and wait until a server in this data directory is ready. Errors: PFS_EIO. */
int pfs_pg_unit_start(const char *unit, const char *data, struct pfs_pg_server *out) PFS_MUST_USE;

#endif
