/* Determines a command's *target*: the branch that it works on if its command line names none.
 * Usually that is the volume's default branch. In a project of `pagefs dev` it is the database that
 * git has checked out, since there the default branch only holds the import. */
#ifndef PFS_APPS_CLI_TARGET_H
#define PFS_APPS_CLI_TARGET_H

#include <stdbool.h>

#include "base/path.h"

/* A command's variables, each NULL if it has no such option. */
struct cmd_target {
    const char **point; /* a branch, or any point in history as it was typed; required */
    const char **database, **role, **bindir;
    const char **branch; /* the branch that the point is on */
    bool needs_server;   /* the command needs the branch's own server, which may be asleep */
};

/* In a project, fill in the variables that are NULL, and spell a git branch's name as the volume
 * does. For any other volume, do nothing.
 * Ownership: the new texts are valid until the next call.
 * Errors:    PFS_EINVAL, PFS_EIO: it isn't known what is checked out; those of `pagefs dev`.
 * Threads:   one at a time. */
int cmd_target_complete(const char *volume, struct cmd_target target) PFS_MUST_USE;

/* apps/dev builds on this module, so main() passes its functions in. */
struct cmd_projects {
    bool (*has_volume)(const char *volume);
    /* For such a volume, these do the work of cmd_target_complete() and cmd_point(). */
    int (*complete)(const char *volume, struct cmd_target target);
    int (*point)(const char *volume, const char *text, const char *branch, bool changes,
                 struct pfs_path *out);
};
void cmd_target_use(const struct cmd_projects *projects);
/* The functions from cmd_target_use() if the volume belongs to a project; or NULL. */
const struct cmd_projects *cmd_project_of(const char *volume);

#endif
