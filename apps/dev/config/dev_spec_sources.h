/* Gathers the desired configuration of a project's servers (a *description*;
 * see dev_spec.h) from its sources. Later ones win:
 *
 *     1. the options that `dev init` has remembered
 *     2. pagefs.conf at the top of the worktree
 *     3. the user's own file, if $PAGEFS_DEV_CONF names one, as it does in the container
 *
 * The worktree's file applies to the database that is checked out. Each branch's metadata
 * (dev_metadata.h) stores the text that was last applied to the branch, which is used as source 2
 * while something else is checked out. */
#ifndef PFS_APPS_DEV_CONFIG_DEV_SPEC_SOURCES_H
#define PFS_APPS_DEV_CONFIG_DEV_SPEC_SOURCES_H

#include "apps/dev/config/dev_spec.h"
#include "apps/dev/dev_project.h"

struct dev_gathered_spec {
    struct pfs_dev_spec all;
    char *text;      /* of source 2; NULL: there is no such file */
    bool has_file;   /* source 3 exists, or source 2 with more than a policy for rehearsals */
    bool is_trusted; /* the user has asked for all of it to be applied */
};

/* Gather only sources 2 and 3. dev_project_find() must have filled in `p`, but the project needn't
 * exist. Release *out in any case. Errors: PFS_EINVAL a file has a mistake; those of reading it. */
int dev_spec_of_worktree(const struct dev_project *p, struct dev_gathered_spec *out) PFS_MUST_USE;
/* Like dev_spec_of_worktree(), but gathers all three sources for a branch of the open project.
 * `metadata` is that branch's.
 * trusts: the user has asked for the worktree's file to be applied. */
int dev_spec_of_branch(struct dev_project *p, const char *branch,
                       const struct pfs_dev_metadata *metadata, bool trusts,
                       struct dev_gathered_spec *out) PFS_MUST_USE;
/* Like dev_spec_of_branch(), but always uses the text that was last applied to the branch, even if
 * the branch is checked out. */
int dev_spec_last_applied(const struct dev_project *p, const char *branch,
                          const struct pfs_dev_metadata *metadata,
                          struct dev_gathered_spec *out) PFS_MUST_USE;
void dev_gathered_spec_release(struct dev_gathered_spec *d);

/* Find the owning user and the Postgres programs for a new cluster. The programs come from `bindir`
 * unless it is NULL, and must have the version that the description names, if any. Errors:
 * PFS_ENOENT. */
int dev_gathered_spec_programs(const struct dev_gathered_spec *d, const char *bindir,
                               struct pfs_pg_cluster *out) PFS_MUST_USE;

/* The worktree's top directory; outside git, the project's. "" in a bare repository. */
struct pfs_path dev_worktree_top(const struct dev_project *p);

#endif
