/* Records which cluster is production on this machine, and checks its health.
 *
 * The record names a data directory of the default branch, and neither a branch's id nor a version
 * or system identifier. So it stays true across a restore, a fail-over and a major upgrade. */
#ifndef PFS_PG_POLICY_PRODUCTION_H
#define PFS_PG_POLICY_PRODUCTION_H

#include "fs/api/production_state.h"
#include "pg/cluster/mount_facts.h"

/* --- production_record.c ---------------------------------------------------------------------- */

struct pfs_production_record {
    bool exists, retired;
    char pgdata[PATH_MAX]; /* relative to the branch's root; "" for the root itself */
    uint64_t port;         /* the port on which production last listened */
};

/* Read the record; *out is zeroed if there is none. Errors: PFS_ECORRUPT; those of reading. */
int pfs_production_read(const struct pfs_mount_facts *m,
                        struct pfs_production_record *out) PFS_MUST_USE;
/* Replace the record durably, or remove it if record->exists is false. */
int pfs_production_write(const struct pfs_mount_facts *m,
                         const struct pfs_production_record *record) PFS_MUST_USE;

/* --- production.c ----------------------------------------------------------------------------- */

/* What runs in the recorded data directory; without a record, anywhere on the default branch. */
enum pfs_production_server {
    PFS_RUNS_NOTHING,
    PFS_RUNS_ORIGINAL,   /* an original that is meant to keep running */
    PFS_RUNS_SEVERAL,    /* more than one such original */
    PFS_RUNS_STANDBY,    /* an original in recovery */
    PFS_RUNS_COPY,       /* a copy, or a command's own server */
    PFS_RUNS_ON_REQUEST, /* a server that is stopped while it has no clients */
};

struct pfs_production_facts {
    bool is_recorded;
    enum pfs_production_server runs;
    bool has_its_port; /* that server listens on the recorded port */
    /* pg_upgradecluster has moved the database off the volume (pg/config/debian_successor.h). */
    bool has_successor;
};

struct pfs_production_verdict {
    enum pfs_production_state state; /* if OK, the server is then queried for the final state */
    enum { PFS_RECORD_KEEP, PFS_RECORD_WRITE, PFS_RECORD_REMOVE } record;
};

/* Decide the state of production, and whether to change the record. */
struct pfs_production_verdict pfs_production_judge(const struct pfs_production_facts *facts);

/* Find out how production is doing. The mount's files are only used while a server runs on them.
 * may_record: also bring the record up to date. Errors: those of the record and of those files. */
int pfs_production_check(const struct pfs_mount_facts *m, bool may_record,
                         struct pfs_production_health *out) PFS_MUST_USE;
/* For a mount without a record: only find out whether its database has moved elsewhere. */
struct pfs_production_health pfs_production_check_unrecorded(const struct pfs_mount_facts *m);

/* Record the original that runs on the default branch as production. pgdata: consider only this
 * data directory; or NULL. Errors: PFS_EINVAL there isn't exactly one such server. */
int pfs_production_set(const struct pfs_mount_facts *m, const char *pgdata) PFS_MUST_USE;

#endif
