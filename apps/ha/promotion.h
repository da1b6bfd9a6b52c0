/* A manual fail-over: check what can be checked while the primary runs, stop the primary, and start
 * a replica in its place (pg/policy/outage.h). */
#ifndef PFS_APPS_HA_PROMOTION_H
#define PFS_APPS_HA_PROMOTION_H

#include "base/consent.h"
#include "pg/instance/branch_start.h"

/* Let the replica on a branch take its primary's place, and start it as the primary. If that fails
 * before the replica has got the name of the primary's branch, the old primary is started again.
 * *out is set if the new primary runs. If an error is returned all the same, that server lacks the
 * port and settings given in `o`, or accepts no commits. consent: for the obstacles `files` and
 * `unlogged`. *lacks_files: a file that was written meanwhile is only on the old branch, which a
 * notice has explained. */
int pfs_pg_promote(struct pfs_pg_place *p, const char *name, const struct pfs_pg_options *o,
                   struct pfs_consent *consent, struct pfs_pg_started *out,
                   bool *lacks_files) PFS_MUST_USE;

#endif
