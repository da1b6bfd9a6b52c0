/* Settings for a server on a copy of a cluster. Those that keep it from running its original's jobs
 * belong in its role block (disarm.h). The others are for the command line of a server that pagefs
 * starts: they let it recover, and share a machine with its original. */
#ifndef PFS_PG_POLICY_COPY_SETTINGS_H
#define PFS_PG_POLICY_COPY_SETTINGS_H

#include "base/err.h"
#include "pg/cluster/cluster.h"
#include "pg/process/server.h"

/* Add the settings for a copy's command line to `s`. Later settings win, so the caller must append
 * the user's settings, `given`, afterwards. Errors: those of pfs_pg_settings_add(). */
int pfs_pg_copy_settings(struct pfs_pg_settings *s, const struct pfs_pg_cluster *c,
                         const struct pfs_pg_settings *given) PFS_MUST_USE;

/* Add the settings that stop scheduled jobs, unless `runs_jobs` is set. given: the user's settings;
 * NULL for a server that may be a standby. */
int pfs_pg_job_settings(struct pfs_pg_settings *s, const struct pfs_pg_cluster *c,
                        const struct pfs_pg_settings *given, bool runs_jobs) PFS_MUST_USE;
/* The same, if the server's libraries can't be found out or changed. A cluster that has an
 * extension with workers of its own gets no workers at all. */
int pfs_pg_job_settings_from_files(struct pfs_pg_settings *s,
                                   const struct pfs_pg_cluster *c) PFS_MUST_USE;

/* Add a smaller shared_buffers if the machine lacks the memory for the configured size in addition
 * to the original's buffers. */
int pfs_pg_copy_memory(struct pfs_pg_settings *s, const struct pfs_pg_cluster *c) PFS_MUST_USE;
/* The size that pfs_pg_copy_memory() chooses, given the configured size and the machine's
 * memory. */
uint64_t pfs_pg_copy_buffers_kb(uint64_t configured_kb, uint64_t total_kb, uint64_t available_kb);

/* Add the settings for a server that is a standby, or may be one. of_copy: its primary is a
 * copy. */
int pfs_pg_standby_settings(struct pfs_pg_settings *s, const struct pfs_pg_cluster *c,
                            bool of_copy) PFS_MUST_USE;
/* Remove the setting that disables restore_command, since a follower fetches WAL as its own
 * configuration says. */
void pfs_pg_allow_restore(struct pfs_pg_settings *s);

/* How much memory the machine can still give to a server. */
uint64_t pfs_pg_available_kb(void);

/* Add the settings for an original. There are none, except that a standby gets its primary's
 * limits, such as max_connections. */
int pfs_pg_original_settings(struct pfs_pg_settings *s,
                             const struct pfs_pg_cluster *c) PFS_MUST_USE;

#endif
