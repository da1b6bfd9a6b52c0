/* Finds the *late* pages of a cluster's tables: those that may have rows which a rehearsal's copy
 * didn't show. They are the pages that the volume has seen written since a *baseline*, a state
 * from before the copy. A row on any other page is visible in the copy or never, provided that each
 * transaction that was open at the baseline had ended when the copy was made. */
#ifndef PFS_APPS_UPGRADE_LATE_PAGES_H
#define PFS_APPS_UPGRADE_LATE_PAGES_H

#include "apps/upgrade/deployment.h"

/* Take a baseline, and wait a few seconds for the open transactions. Make the copy afterwards.
 * *point is "" if one of them still runs. Errors: those of the server and the volume. */
int pfs_pg_late_pages_baseline(const struct pfs_pg_deployment *d,
                               struct pfs_path *point) PFS_MUST_USE;

/* Find the late pages, once the server has stopped. *out maps a table's file, as
 * "DATABASE/FILENODE", to an array of ranges [first, last] of its block numbers.
 * Ownership: the caller releases *out, which is NULL after an error. */
int pfs_pg_late_pages_find(const struct pfs_pg_deployment *d, const char *baseline,
                           json_t **out) PFS_MUST_USE;

#endif
