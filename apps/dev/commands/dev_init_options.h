/* Saves and restores the options of `dev init`. They are stored with the imported data
 * (dev_metadata.h), so that later imports reuse them. */
#ifndef PFS_APPS_DEV_COMMANDS_DEV_INIT_OPTIONS_H
#define PFS_APPS_DEV_COMMANDS_DEV_INIT_OPTIONS_H

#include "apps/cli/server_options.h"
#include "apps/dev/commands/cmd_dev.h"

/* Merge the command line's options `o` into the remembered options. */
int dev_options_remember(struct pfs_dev_options *options,
                         const struct cmd_pg_options *o) PFS_MUST_USE;
/* Fill in *o from the remembered options. *o then borrows from them. */
int dev_options_recall(const struct pfs_dev_options *options,
                       struct cmd_pg_options *o) PFS_MUST_USE;
/* Whether all options are about servers, and none about how a dump is loaded. */
bool dev_options_need_no_load(const struct cmd_pg_options *o);
/* Remember the options, and apply them to the current database. The other databases get them at
 * their next start. Options with which the server fails are forgotten again. */
int dev_options_change(struct dev_call *c, const struct cmd_pg_options *o,
                       const struct pfs_dev_metadata *before) PFS_MUST_USE;

#endif
