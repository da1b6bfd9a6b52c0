/* mkdir, rmdir and mv in branches/ and snapshots/. */
#include <stdio.h> /* RENAME_NOREPLACE */
#include <string.h>

#include "base/log.h"
#include "fs/api/api.h"
#include "fs/api/follower_report.h"
#include "fs/mount/synthetic.h"

static const char *word(enum pfs_synthetic dir)
{
    return dir == PFS_SYNTHETIC_BRANCHES ? "branches" : "snapshots";
}

/* An errno says little, so the details are logged. */
static int log_refusal(enum pfs_synthetic dir, const char *call, const char *name, int err)
{
    static struct pfs_log_limit limit = {.lines_a_second = 20};

    if (err && pfs_log_limit_pass(&limit))
        pfs_log_warn("mount", "%s %s/%s: %s", call, word(dir), name, pfs_err_message());
    return err;
}

static int check_dir(enum pfs_synthetic dir)
{
    if (dir == PFS_SYNTHETIC_BRANCHES || dir == PFS_SYNTHETIC_SNAPSHOTS)
        return 0;
    return pfs_fail(PFS_EPERM, "nothing can be changed here");
}

static int request(struct pfs_mount *m, enum pfs_synthetic dir, const char *verb, const char *name,
                   const char *to)
{
    char op[32];

    snprintf(op, sizeof(op), "%s.%s", dir == PFS_SYNTHETIC_BRANCHES ? "branch" : "snapshot", verb);
    return pfs_api_change(m->node, json_pack("{s:s, s:s, s:s*}", "op", op, "name", name, "to", to));
}

/* --- mkdir ----------------------------------------------------------------------------------- */

int pfs_synthetic_mkdir(struct pfs_mount *m, enum pfs_synthetic dir, const char *name,
                        struct fuse_entry_param *e)
{
    int err = check_dir(dir);

    if (err)
        return err;
    err = pfs_follow_check_head(m->node->opt->volume, "");
    if (!err)
        err = request(m, dir, "create", name, NULL);
    if (!err)
        err = pfs_synthetic_lookup(m, dir, name, 0, e);
    return log_refusal(dir, "mkdir", name, err);
}

/* --- rmdir ----------------------------------------------------------------------------------- */

/* The removal was refused: find the errno that explains it best. */
static int why_not(struct pfs_volume *vol, const char *name)
{
    const struct pfs_catalog *c = pfs_volume_catalog(vol);
    const struct pfs_branch_ref *ref = pfs_catalog_find_branch(c, name);
    int err = PFS_EBUSY;

    if (ref && (ref->protect || ref->id == c->default_branch))
        err = PFS_EPERM;
    for (unsigned i = 0; ref && err == PFS_EBUSY && i < c->n_branches; i++)
        if (c->branches[i].parent == ref->id && !c->branches[i].succeeds)
            err = PFS_ENOTEMPTY;
    for (unsigned i = 0; ref && err == PFS_EBUSY && i < c->n_snapshots; i++)
        if (c->snapshots[i].branch == ref->id)
            err = PFS_ENOTEMPTY;
    pfs_volume_catalog_put(vol, c);
    return err;
}

int pfs_synthetic_rmdir(struct pfs_mount *m, enum pfs_synthetic dir, const char *name)
{
    struct pfs_volume *vol = m->node->volume;
    int err = check_dir(dir);

    if (err)
        return err;
    if (dir == PFS_SYNTHETIC_SNAPSHOTS && strchr(name, '@'))
        err = pfs_fail(PFS_EPERM,
                       "it is a past state of a branch, not a snapshot that can be deleted");
    else
        err = request(m, dir, "delete", name, NULL);
    log_refusal(dir, "rmdir", name, err);
    return err == PFS_EBUSY && dir == PFS_SYNTHETIC_BRANCHES ? why_not(vol, name) : err;
}

/* --- rename ---------------------------------------------------------------------------------- */

int pfs_synthetic_rename(struct pfs_mount *m, enum pfs_synthetic dir, const char *name,
                         const char *to, unsigned flags)
{
    int err = check_dir(dir);

    if (err)
        return err;
    if (flags & ~(unsigned)RENAME_NOREPLACE)
        err = pfs_fail(PFS_EINVAL, "names of branches and snapshots can't be exchanged");
    else if (dir == PFS_SYNTHETIC_SNAPSHOTS && strchr(name, '@'))
        err =
            pfs_fail(PFS_EPERM, "it is a past state of a branch: make a snapshot of it to name it");
    else
        err = request(m, dir, "rename", name, to);
    return log_refusal(dir, "rename", name, err);
}
