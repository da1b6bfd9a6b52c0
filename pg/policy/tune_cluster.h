/* Finds the settings in tuning_rules.h that suit a cluster, running or stopped, and applies
 * them. */
#ifndef PFS_PG_POLICY_TUNE_CLUSTER_H
#define PFS_PG_POLICY_TUNE_CLUSTER_H

#include "base/consent.h"
#include "pg/process/pg_place.h"

#define PFS_PG_VOLUME_SOURCE "the volume" /* source of a setting that isn't Postgres' */

struct pfs_pg_tune {
    const char *volume; /* borrowed from the struct pfs_pg_place */
    struct pfs_pg_cluster cluster;
    struct pfs_pg_server server; /* pid 0: none runs here */
    json_t *values;              /* of its configuration (config_values.h) */
    json_t *settings;            /* as from pfs_pg_tuning_advise() */
};

/* Inspect the cluster on a branch, and change nothing. status: that of the mount. o: pgdata, bindir
 * and config_file are used. The caller releases *out, which is optional after an error.
 * Errors: those of finding the cluster and of reading its configuration. */
int pfs_pg_tune_inspect(const struct pfs_pg_place *p, const json_t *status, const char *branch,
                        const struct pfs_pg_options *o, const struct pfs_consent *consent,
                        struct pfs_pg_tune *out) PFS_MUST_USE;
void pfs_pg_tune_release(struct pfs_pg_tune *t);

/* Apply each advised setting that nothing prevents, and mark it as "applied" in t->settings. A
 * running server has the values when this returns, except those that need a restart.
 * Errors: PFS_EIO the server refuses; PFS_EAGAIN a server has just started; those of writing. */
int pfs_pg_tune_apply(struct pfs_pg_tune *t) PFS_MUST_USE;

/* Count the entries of t->settings whose field "state" equals `state`, and that haven't been
 * applied. */
unsigned pfs_pg_tune_count(const struct pfs_pg_tune *t, const char *state);

#endif
