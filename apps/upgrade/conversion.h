/* Converts a cluster to a newer major version of Postgres, on a branch that was made for this.
 *
 * pg_upgrade links the tables' files into a new cluster, whose files then replace those of Postgres
 * in the old data directory. So no rows are copied, and the directory keeps its path, its
 * configuration and whatever else the user has put there. Indexes whose entries the new version
 * would compute differently are rebuilt. No server that runs meanwhile has clients, an archive,
 * jobs or workers for subscriptions. After an error the branch is of no use. */
#ifndef PFS_APPS_UPGRADE_CONVERSION_H
#define PFS_APPS_UPGRADE_CONVERSION_H

#include "apps/upgrade/each_database.h"
#include "apps/upgrade/stale_indexes.h"

struct pfs_pg_conversion {
    const char *root;                      /* the root directory of the branch */
    struct pfs_pg_cluster *cluster;        /* with its configuration; it gets the new programs */
    const struct pfs_pg_cluster *programs; /* the new version and bindir */
    const struct pfs_pg_settings *given;   /* on its server's command line; or NULL */
    /* A directory of the cluster's owner with a short path, for sockets. Only configuration
     * files in there and on the branch are ever edited. */
    const char *private_dir;

    const char *hba_file; /* check that the new version accepts this file; or NULL */
    bool keeps_slots;     /* pg_upgrade carries logical slots over, from Postgres 17 on */
    bool analyzes_fully;  /* analyze all tables fully, and not just enough for the first queries */
    bool may_dump;        /* if pg_upgrade fails, dump the cluster and load it */
    bool is_quiet;        /* don't report the removed settings and the stored lexemes */
    struct pfs_stale_indexes *indexes; /* what a rehearsal has found, and gets more; or NULL */

    /* Is called with a session on the old cluster, before it is changed; or NULL. */
    int (*examine)(void *ctx, struct pfs_pg_session *s);
    pfs_pg_database_fn *visit_new; /* is called for each database of the new cluster; or NULL */
    void *ctx;

    uint64_t took_ns; /* the result: how long it took, from the first use of the new version */
};

/* Run the conversion.
 * Errors: PFS_EIO, after notices with pg_upgrade's findings; PFS_EINVAL a part of the cluster is
 * outside the branch; PFS_ECANCELED; those of the callbacks. */
int pfs_pg_convert(struct pfs_pg_conversion *how) PFS_MUST_USE;

#endif
