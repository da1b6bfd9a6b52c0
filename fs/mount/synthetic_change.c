/* mkdir, rmdir and mv in branches/ and snapshots/. */
#include <stdio.h> /* RENAME_NOREPLACE */
#include <string.h>

#include "base/log.h"
#include "base/path.h"
#include "base/proc_files.h"
#include "fs/api/api.h"
#include "fs/api/follower_report.h"
#include "fs/mount/request_slot.h"
#include "fs/mount/snapshot_rmdir.h"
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

/* `field` is sent unless its `value` is NULL. Takes ownership of the value. */
static int request(struct pfs_mount *m, enum pfs_synthetic dir, const char *verb, const char *name,
                   const char *field, json_t *value)
{
    char op[32];

    snprintf(op, sizeof(op), "%s.%s", dir == PFS_SYNTHETIC_BRANCHES ? "branch" : "snapshot", verb);
    return pfs_api_change(m->node,
                          json_pack("{s:s, s:s, s:o*}", "op", op, "name", name, field, value));
}

/* Like request(), with a text. One that isn't UTF-8 must not be taken for none. */
static int request_with_text(struct pfs_mount *m, enum pfs_synthetic dir, const char *verb,
                             const char *name, const char *field, const char *text)
{
    json_t *value = text ? json_string(text) : NULL;

    if (text && !value)
        return pfs_fail(PFS_EINVAL, "the name is not UTF-8");
    return request(m, dir, verb, name, field, value);
}

/* What this machine sees in a branch's root directory. NULL is the default branch. */
enum contents { CONTENTS_UNKNOWN, CONTENTS_EMPTY, CONTENTS_FILES };

static enum contents contents_of(struct pfs_volume *vol, const char *name)
{
    const struct pfs_catalog *c = pfs_volume_catalog(vol);
    const struct pfs_branch_ref *ref =
        name ? pfs_catalog_find_branch(c, name) : pfs_catalog_branch(c, c->default_branch);
    const uint32_t id = ref ? ref->id : 0;
    struct pfs_attr root;

    pfs_volume_catalog_put(vol, c);
    if (!id || pfs_branches_root_attr(vol, id, &root))
        return CONTENTS_UNKNOWN;
    return pfs_dir_is_empty(&root) ? CONTENTS_EMPTY : CONTENTS_FILES;
}

/* --- mkdir ----------------------------------------------------------------------------------- */

/* These programs take a directory that they have just made for empty, and would mix their copy with
 * a branch's files. Their requests are the same as those of a script that makes a branch and then
 * changes it, so only their names tell them apart. */
static int refuse_copier(fuse_req_t req)
{
    static const char *const copiers[] = {"cp",  "mv",     "rsync",        "scp",
                                          "tar", "rclone", "pg_basebackup"};
    const struct pfs_proc_name caller = pfs_proc_name(fuse_req_ctx(req)->pid);

    for (size_t i = 0; i < sizeof(copiers) / sizeof(copiers[0]); i++)
        if (strcmp(caller.s, copiers[i]) == 0)
            return pfs_fail(PFS_EPERM,
                            "%s expects an empty directory, but this one would begin with a "
                            "branch's files. For an exact copy of a snapshot, a branch or a past "
                            "state: mkdir branches/NAME@POINT",
                            caller.s);
    return 0;
}

/* The point in NAME@POINT, where `at` is the first '@'. As in commands, a moment of the default
 * branch needs no '@' of its own, unless a branch or snapshot has that name. */
static const char *point_after(struct pfs_volume *vol, const char *at)
{
    const struct pfs_catalog *c = pfs_volume_catalog(vol);
    const char *rest = at + 1;
    const bool is_name = pfs_catalog_find_branch(c, rest) || pfs_catalog_find_snapshot(c, rest);
    const bool is_moment = strchr(rest, ':') || *rest == '-' || (*rest >= '0' && *rest <= '9');

    pfs_volume_catalog_put(vol, c);
    return is_moment && !is_name && !strchr(rest, '@') ? at : rest;
}

static int create(struct pfs_mount *m, enum pfs_synthetic dir, const char *name, const char *point)
{
    int err;

    if (point && !*point)
        return pfs_fail(PFS_EINVAL, "the '@' must be followed by a snapshot, a branch or a moment");
    err = pfs_follow_check_head(m->node->opt->volume, point ? point : "");
    if (!err)
        err = request_with_text(m, dir, "create", name,
                                dir == PFS_SYNTHETIC_BRANCHES ? "from" : "of", point);
    if (err == PFS_EEXIST && pfs_request_is_repeated())
        return 0;
    return err == PFS_ERANGE ? PFS_ENOENT : err;
}

int pfs_synthetic_mkdir(fuse_req_t req, enum pfs_synthetic dir, const char *text,
                        struct fuse_entry_param *e)
{
    struct pfs_mount *m = pfs_mount_of(req);
    const char *at = strchr(text, '@');
    const struct pfs_path name = pfs_path("%.*s", (int)strcspn(text, "@"), text);
    int err = check_dir(dir);

    if (err)
        return err;
    err = refuse_copier(req);
    if (err && !at && dir == PFS_SYNTHETIC_BRANCHES) { /* an empty branch does get an exact copy */
        const struct pfs_error why = pfs_err_save();

        err = contents_of(m->node->volume, NULL) == CONTENTS_EMPTY ? 0 : pfs_err_restore(err, &why);
    }
    if (!err)
        err = create(m, dir, name.s, at ? point_after(m->node->volume, at) : NULL);
    if (!err)
        err = pfs_synthetic_lookup(m, dir, name.s, 0, e);
    if (!err && at) /* the kernel files the directory under the whole text, which isn't its name */
        e->entry_timeout = 0;
    return log_refusal(dir, "mkdir", text, err);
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

/* The volume's owner decides whether the branch is empty. But asking it would first take the branch
 * from its users here, so a branch in which this machine sees files is refused at once. */
static int remove_branch(struct pfs_mount *m, const char *name)
{
    struct pfs_volume *vol = m->node->volume;
    const int err =
        contents_of(vol, name) == CONTENTS_FILES
            ? pfs_branch_fail_not_empty(name)
            : request(m, PFS_SYNTHETIC_BRANCHES, "delete", name, "if_empty", json_true());

    log_refusal(PFS_SYNTHETIC_BRANCHES, "rmdir", name, err);
    return err == PFS_EBUSY ? why_not(vol, name) : err;
}

static int remove_snapshot(fuse_req_t req, const char *name)
{
    int err = strchr(name, '@')
                  ? pfs_fail(PFS_EPERM,
                             "it is a past state of a branch, not a snapshot that can be deleted")
                  : pfs_snapshot_rmdir_prepare(req, name);

    if (err == PFS_ESTALE)
        return err;
    if (!err)
        err = request(pfs_mount_of(req), PFS_SYNTHETIC_SNAPSHOTS, "delete", name, "", NULL);
    return log_refusal(PFS_SYNTHETIC_SNAPSHOTS, "rmdir", name, err);
}

int pfs_synthetic_rmdir(fuse_req_t req, enum pfs_synthetic dir, const char *name)
{
    const int err = check_dir(dir);

    if (err)
        return err;
    return dir == PFS_SYNTHETIC_BRANCHES ? remove_branch(pfs_mount_of(req), name)
                                         : remove_snapshot(req, name);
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
        err = request_with_text(m, dir, "rename", name, "to", to);
    return log_refusal(dir, "rename", name, err);
}
