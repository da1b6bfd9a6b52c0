/* Lets the copy of a developer's database keep the rows of its unlogged tables.
 *
 * Postgres writes those out only when it shuts down, and empties them in any recovery. So if a
 * database has unlogged relations, its server is stopped while it is copied. An address moves its
 * idle sessions along (dev_evict.h). Any other database is copied while its server runs. */
#ifndef PFS_APPS_DEV_DEV_UNLOGGED_H
#define PFS_APPS_DEV_DEV_UNLOGGED_H

#include "apps/dev/dev_project.h"
#include "base/consent.h"

/* The database that is being copied. */
struct dev_source {
    struct pfs_path branch; /* "": no server has to be started again */
    struct pfs_dev_on_demand on_demand;
    bool was_pinned;
};

/* Call this before a copy of `point` is made. If the point is the present state of a database with
 * unlogged relations, its server is stopped. An open transaction is the obstacle "unlogged"; with
 * consent, which may be NULL, the server keeps running.
 * Errors: PFS_EPERM that obstacle; those of stopping a server. */
int dev_source_stop(struct dev_project *p, const char *point, const struct pfs_consent *consent,
                    struct dev_source *out) PFS_MUST_USE;
/* Start that server again, also after an error. Returns err, the result so far, with its
 * message. */
int dev_source_restart(struct dev_project *p, const struct dev_source *source,
                       int err) PFS_MUST_USE;

#endif
