/* Where a cluster's pageservers keep their volumes, and their extra options. `pagefs cluster init`
 * and `pagefs dev-cluster` both take these as --store and --options, and remember them in a file
 * of settings (base/settings.h):
 *
 *     store = s3://BUCKET/PREFIX
 *     pageserver-options = OPTION,...
 *
 * Neither may have a character that needs quotes there, in a script or in a unit's file. */
#ifndef PFS_TOOLS_CLUSTER_INIT_PLAN_STORE_H
#define PFS_TOOLS_CLUSTER_INIT_PLAN_STORE_H

#include <stdbool.h>

#include "base/err.h"
#include "base/path.h"

struct cmd_store {
    struct pfs_path url;     /* without a slash at its end; "": none */
    struct pfs_path options; /* the store's options, spelled as mount options */
};

/* Set the URL and the options; NULL leaves either as it is. Errors: PFS_EINVAL one is malformed, or
 * the store already has another URL. */
int cmd_store_set(struct cmd_store *store, const char *url, const char *options) PFS_MUST_USE;

/* Whether a setting is one of the two above. */
bool cmd_store_has_setting(const char *name);
/* Apply a setting for which cmd_store_has_setting() is true. Errors: those of cmd_store_set(). */
int cmd_store_take_setting(struct cmd_store *store, const char *name,
                           const char *value) PFS_MUST_USE;
/* The lines for the file. */
struct pfs_path cmd_store_settings(const struct cmd_store *store);

#endif
