/* Determines a command's *target*: the branch that it works on if its command line names none.
 * Usually that is the volume's default branch. In a project of `pagefs dev` it is the database of
 * the checked-out git branch, since a project's default branch only holds the imported data. */
#ifndef PFS_APPS_CLI_TARGET_H
#define PFS_APPS_CLI_TARGET_H

#include <stdbool.h>

#include "base/path.h"

/* Pointers to the variables that hold a command's option values. Each is NULL if the command has no
 * such option. */
struct cmd_target {
    const char **point; /* a branch, or any point in history as it was typed; required */
    const char **database, **role, **bindir;
    const char **branch;  /* the branch that the point is on */
    const char **address; /* HOST:PORT, at which the project's application finds its database */
    bool needs_server;    /* the command needs the branch's own server, which may be asleep */
};

/* If the volume belongs to a project, fill in the variables that are NULL, and translate a git
 * branch's name to the name of its branch in the volume. For any other volume, do nothing.
 * Ownership: the new texts are valid until the next call.
 * Errors:    PFS_EINVAL, PFS_EIO: it isn't known what is checked out; those of `pagefs dev`.
 * Threads:   one at a time. */
int cmd_target_complete(const char *volume, struct cmd_target target) PFS_MUST_USE;

/* A branch's name as the volume has it. In a project, fix/login becomes fix%2Flogin if that
 * exists. Threads: one at a time. */
struct pfs_path cmd_stored_name(const char *volume, const char *name);
/* A message or a name for people. If the command works on a project, the branches in it are spelled
 * as git spells them. Paths and URLs stay as they are. */
struct pfs_path cmd_spelled(const char *text);
/* Like cmd_spelled(), but only if standard output is a terminal. A script that reads it gets the
 * volume's names, which are also those in `branches/`. */
struct pfs_path cmd_spelled_on_terminal(const char *text);

/* Callbacks into apps/dev. That module depends on this one, so main() registers them with
 * cmd_target_use(). */
struct cmd_projects {
    bool (*has_volume)(const char *volume);
    /* For a volume that has_volume() accepts, these do the work of cmd_target_complete() and
     * cmd_point(). */
    int (*complete)(const char *volume, struct cmd_target target);
    int (*point)(const char *volume, const char *text, const char *branch, bool changes,
                 struct pfs_path *out);
    struct pfs_path (*stored_name)(const char *volume, const char *name);
    /* Call `copy`, which makes a branch at `point`, so that the branch has the rows of unlogged
     * tables if possible (apps/dev/dev_unlogged.h). */
    int (*with_unlogged)(const char *volume, const char *point, int (*copy)(void *ctx), void *ctx);
    /* Does the work of cmd_spelled(), for any volume. */
    struct pfs_path (*spelled)(const char *text);
};
void cmd_target_use(const struct cmd_projects *projects);
/* The functions from cmd_target_use() if the volume belongs to a project; or NULL. */
const struct cmd_projects *cmd_project_of(const char *volume);

#endif
