#include "fs/mount/synthetic.h"

#include <assert.h>
#include <string.h>
#include <sys/stat.h>

#include "base/cancel.h"
#include "base/clock.h"
#include "base/epoch.h"
#include "base/log.h"
#include "base/proc_files.h"
#include "fs/mount/caller.h"
#include "fs/mount/snapshot_rmdir.h"
#include "fs/node/mountpoint.h"
#include "fs/volume/branch/branch_names.h"

/* A branch that was never opened is shown as its parent was at the fork. Its first opening may
 * change that, which must be seen soon after. */
#define NEW_ROOT_S 1.0
/* A point keeps its meaning as long as its branch keeps its name. */
#define POINT_S 1.0

#define UNKNOWN_INO UINT64_C(0xffffffff) /* FUSE's value for an unknown inode */

/* --- attributes ------------------------------------------------------------------------------ */

static unsigned n_below(struct pfs_mount *m, enum pfs_synthetic dir)
{
    const struct pfs_catalog *c;
    unsigned n = m->node->opt->isolate ? 0 : 2;

    if (dir == PFS_SYNTHETIC_BRANCHES || dir == PFS_SYNTHETIC_SNAPSHOTS) {
        c = pfs_volume_catalog(m->node->volume);
        n = dir == PFS_SYNTHETIC_BRANCHES ? pfs_catalog_counts(c).named : c->n_snapshots;
        pfs_volume_catalog_put(m->node->volume, c);
    }
    return n;
}

const char *pfs_synthetic_link(const struct pfs_mount *m, enum pfs_synthetic link)
{
    return link == PFS_SYNTHETIC_SELF ? "../.." : m->node->opt->volume;
}

void pfs_synthetic_stat(struct pfs_mount *m, enum pfs_synthetic dir, struct stat *st)
{
    const bool changes = dir == PFS_SYNTHETIC_BRANCHES || dir == PFS_SYNTHETIC_SNAPSHOTS;

    memset(st, 0, sizeof(*st));
    st->st_ino = dir;
    st->st_uid = m->owner_uid;
    st->st_gid = m->owner_gid;
    st->st_blksize = (blksize_t)m->node->page_size;
    st->st_mtim = pfs_timespec_of_ns(
        changes ? m->changed_ns : pfs_volume_dir_info(m->node->volume_dir)->created_ns);
    st->st_atim = st->st_ctim = st->st_mtim;
    if (dir == PFS_SYNTHETIC_SELF || dir == PFS_SYNTHETIC_LOCAL) {
        st->st_mode = S_IFLNK | 0777;
        st->st_nlink = 1;
        st->st_size = (off_t)strlen(pfs_synthetic_link(m, dir));
    } else {
        st->st_mode = S_IFDIR | (changes ? 0755 : 0555);
        st->st_nlink = 2 + n_below(m, dir);
    }
}

void pfs_synthetic_entry(struct pfs_mount *m, enum pfs_synthetic dir, struct fuse_entry_param *e)
{
    memset(e, 0, sizeof(*e));
    pfs_synthetic_stat(m, dir, &e->attr);
    e->ino = dir;
    e->attr_timeout = e->entry_timeout = PFS_CACHE_FOREVER_S;
}

/* Was the branch ever opened? */
static bool is_made(struct pfs_mount *m, uint32_t id)
{
    const struct pfs_catalog *c = pfs_volume_catalog(m->node->volume);
    const struct pfs_branch_ref *ref = pfs_catalog_branch(c, id);
    const bool made = ref && ref->made;

    pfs_volume_catalog_put(m->node->volume, c);
    return made;
}

void pfs_synthetic_root_to_entry(struct pfs_mount *m, uint32_t id, const struct pfs_attr *attr,
                                 struct fuse_entry_param *e)
{
    pfs_attr_to_entry(m, id, attr, e);
    if (!pfs_id_is_view(id) && !is_made(m, id))
        e->attr_timeout = NEW_ROOT_S;
}

static int root_entry(struct pfs_mount *m, uint32_t id, struct fuse_entry_param *e)
{
    struct pfs_attr attr;
    const int err = pfs_branches_root_attr(m->node->volume, id, &attr);

    if (!err)
        pfs_synthetic_root_to_entry(m, id, &attr, e);
    return err;
}

enum pfs_synthetic pfs_synthetic_above(uint32_t id)
{
    return pfs_id_is_view(id) ? PFS_SYNTHETIC_SNAPSHOTS : PFS_SYNTHETIC_BRANCHES;
}

/* --- finding --------------------------------------------------------------------------------- */

static int branch_entry(struct pfs_mount *m, const struct pfs_catalog *c, const char *name,
                        pid_t thread, struct fuse_entry_param *e)
{
    const struct pfs_branch_ref *ref = pfs_catalog_find_branch(c, name);
    int err;

    if (!ref)
        return PFS_ENOENT;
    if (ref->id == m->root) {
        pfs_synthetic_entry(m, PFS_SYNTHETIC_SELF, e);
        return 0;
    }
    err = root_entry(m, ref->id, e);
    if (!err)
        pfs_branch_note_lookup(m->node->volume, ref->id, name, (uint32_t)thread);
    return err;
}

static int state_entry(struct pfs_mount *m, const struct pfs_point *point,
                       struct pfs_view_name name, double timeout_s, struct fuse_entry_param *e)
{
    uint32_t id, generation;
    int err = pfs_branches_view(m->node->volume, point, name, &id, &generation);

    if (err)
        return err;
    err = root_entry(m, id, e);
    if (err) {
        pfs_branches_forget(m->node->volume, id, 1);
        return err;
    }
    e->generation = generation;
    e->entry_timeout = timeout_s;
    return 0;
}

/* Look up a name with an '@'. No errno can tell what is wrong with it, so that is logged. */
static int point_entry(struct pfs_mount *m, const char *name, pid_t thread,
                       struct fuse_entry_param *e)
{
    static struct pfs_log_limit limit = {.lines_a_second = 20};
    const pid_t process = pfs_proc_of_thread(thread);
    struct pfs_point point = {.forever = false};
    int err = 0;

    if (!pfs_relative_recall(&m->relative, m->node->volume, name, process, &point)) {
        pfs_caller_may_cancel(true);
        err = pfs_point_resolve(m->node->volume, name, &point);
        pfs_caller_may_cancel(false);
        if (!err && point.lsn == PFS_LSN_MAX)
            err = pfs_fail(PFS_ENOENT, "that is a branch, not a past state: see branches/");
        if (!err && !point.forever)
            pfs_relative_remember(&m->relative, name, process, &point);
    }
    if (!err)
        err = state_entry(m, &point, pfs_view_name_of_point(name), point.forever ? POINT_S : 0, e);
    if (err != PFS_ENOENT && err != PFS_EINVAL && err != PFS_ERANGE && err != PFS_ENAMETOOLONG)
        return err;
    if (pfs_log_limit_pass(&limit))
        pfs_log_info("mount", "snapshots/%s: %s", name, pfs_err_message());
    return PFS_ENOENT;
}

static int snapshot_entry(struct pfs_mount *m, const struct pfs_catalog *c, const char *name,
                          pid_t thread, struct fuse_entry_param *e)
{
    const struct pfs_snapshot_ref *ref;
    struct pfs_point point;

    if (strchr(name, '@'))
        return point_entry(m, name, thread, e);
    ref = pfs_catalog_find_snapshot(c, name);
    if (!ref)
        return PFS_ENOENT;
    if (pfs_snapshot_rmdir_stand_in(m, ref, thread, e))
        return 0;
    point = pfs_point_of_snapshot(ref);
    return state_entry(m, &point, pfs_view_name_of_snapshot(ref), PFS_CACHE_FOREVER_S, e);
}

/* The parent of a synthetic directory. */
static enum pfs_synthetic above(struct pfs_mount *m, enum pfs_synthetic dir)
{
    const bool in_hidden = dir == PFS_SYNTHETIC_BRANCHES || dir == PFS_SYNTHETIC_SNAPSHOTS;

    return m->root && in_hidden ? PFS_SYNTHETIC_HIDDEN : PFS_SYNTHETIC_ROOT;
}

/* Look up the fixed entries of the root or of .pagefs/. An NFS server that only has a handle also
 * asks for "." and "..". */
static int fixed_entry(struct pfs_mount *m, enum pfs_synthetic dir, const char *name,
                       struct fuse_entry_param *e)
{
    enum pfs_synthetic found;

    if (strcmp(name, ".") == 0)
        found = dir;
    else if (strcmp(name, "..") == 0)
        found = above(m, dir);
    else if (dir != PFS_SYNTHETIC_ROOT && dir != PFS_SYNTHETIC_HIDDEN)
        return PFS_ENOENT;
    else if (strcmp(name, PFS_LOCAL_NAME) == 0)
        found = PFS_SYNTHETIC_LOCAL;
    else if (strcmp(name, "branches") == 0 && !m->node->opt->isolate)
        found = PFS_SYNTHETIC_BRANCHES;
    else if (strcmp(name, "snapshots") == 0 && !m->node->opt->isolate)
        found = PFS_SYNTHETIC_SNAPSHOTS;
    else
        return PFS_ENOENT;
    if (found == PFS_SYNTHETIC_ROOT && m->root)
        return root_entry(m, m->root, e);
    pfs_synthetic_entry(m, found, e);
    return 0;
}

static int catalog_entry(struct pfs_mount *m, enum pfs_synthetic dir, const char *name,
                         pid_t thread, struct fuse_entry_param *e)
{
    const struct pfs_catalog *c = pfs_volume_catalog(m->node->volume);
    int err;

    if (dir == PFS_SYNTHETIC_BRANCHES)
        err = branch_entry(m, c, name, thread, e);
    else
        err = snapshot_entry(m, c, name, thread, e);
    pfs_volume_catalog_put(m->node->volume, c);
    return err;
}

/* Whether another machine may have changed what the name means. It can't take away a branch that is
 * written here, whose users so don't depend on a pageserver. */
static bool may_have_changed(struct pfs_mount *m, enum pfs_synthetic dir, const char *name)
{
    const struct pfs_branch_ref *ref;
    const struct pfs_catalog *c;
    bool is_ours;

    if (!m->node->served)
        return false;
    c = pfs_volume_catalog(m->node->volume);
    ref = dir == PFS_SYNTHETIC_BRANCHES ? pfs_catalog_find_branch(c, name) : NULL;
    is_ours = ref && pfs_branch_is_written_here(m->node->volume, ref->id);
    pfs_volume_catalog_put(m->node->volume, c);
    return !is_ours;
}

struct asking {
    struct pfs_mount *m;
    bool is_spare; /* half of the threads were asking already */
    bool gave_up;
};

static bool gives_up(void *ctx)
{
    struct asking *a = ctx;

    a->gave_up =
        (a->is_spare && a->m->asking > a->m->node->opt->threads / 2) || pfs_caller_is_killed();
    return a->gave_up;
}

int pfs_synthetic_refresh(struct pfs_mount *m)
{
    static struct pfs_log_limit limit = {.lines_a_second = 1};
    struct asking a = {.m = m};
    int err;

    if (!m->node->served)
        return 0;
    a.is_spare = ++m->asking > m->node->opt->threads / 2;
    pfs_epoch_pause();
    pfs_cancel_if(gives_up, &a);
    err = pfs_served_volume_refresh(m->node->served, m->node->volume);
    pfs_cancel_if(NULL, NULL);
    pfs_epoch_resume();
    m->asking--;
    if (a.gave_up && a.is_spare && pfs_log_limit_pass(&limit))
        pfs_log_warn("mount", "too many lookups of branches and snapshots are waiting for a "
                              "pageserver; further ones fail");
    return err && a.gave_up ? PFS_EAGAIN : err;
}

int pfs_synthetic_lookup(struct pfs_mount *m, enum pfs_synthetic dir, const char *name,
                         pid_t thread, struct fuse_entry_param *e)
{
    int err = fixed_entry(m, dir, name, e);

    if (err != PFS_ENOENT || (dir != PFS_SYNTHETIC_BRANCHES && dir != PFS_SYNTHETIC_SNAPSHOTS))
        return err;
    if (!may_have_changed(m, dir, name))
        return catalog_entry(m, dir, name, thread, e);
    err = pfs_synthetic_refresh(m);
    if (!err)
        err = catalog_entry(m, dir, name, thread, e);
    e->entry_timeout = 0;
    return err;
}

/* --- listing --------------------------------------------------------------------------------- */

struct entry {
    const char *name;
    uint64_t ino;
    mode_t type;
};

static bool branch_at(struct pfs_mount *m, const struct pfs_branch_ref *ref, struct entry *out)
{
    const bool self = ref->id == m->root;

    *out = (struct entry){.name = ref->name,
                          .ino = self ? PFS_SYNTHETIC_SELF : pfs_tree_st_ino(ref->id, PFS_ROOT_INO),
                          .type = self ? S_IFLNK : S_IFDIR};
    return *ref->name != '\0';
}

/* Get the entry at a position. Its name is NULL if there is none. False past the end. */
static bool entry_at(struct pfs_mount *m, enum pfs_synthetic dir, const struct pfs_catalog *c,
                     off_t at, struct entry *out)
{
    static const char *const fixed[] = {"branches", "snapshots"};

    assert(at >= 0);
    *out = (struct entry){.type = S_IFDIR, .ino = at == 0 ? dir : above(m, dir)};
    if (at < 2) {
        out->name = at == 0 ? "." : "..";
        return true;
    }
    at -= 2;
    if (dir == PFS_SYNTHETIC_BRANCHES) {
        if (at < (off_t)c->n_branches && !branch_at(m, &c->branches[at], out))
            out->name = NULL;
        return at < (off_t)c->n_branches;
    }
    if (dir == PFS_SYNTHETIC_SNAPSHOTS) {
        if (at >= (off_t)c->n_snapshots)
            return false;
        out->name = c->snapshots[at].name;
        out->ino = UNKNOWN_INO; /* it gets one when it is looked up */
        return true;
    }
    if (at >= 2 || m->node->opt->isolate)
        return false;
    out->name = fixed[at];
    out->ino = PFS_SYNTHETIC_BRANCHES + (uint64_t)at;
    return true;
}

size_t pfs_synthetic_readdir(fuse_req_t req, enum pfs_synthetic dir, struct pfs_open_handle *open,
                             bool plus, off_t off, char *buf, size_t size)
{
    struct pfs_mount *m = pfs_mount_of(req);
    struct fuse_entry_param e;
    size_t used = 0, len;
    struct entry entry;

    if (off <= 0) {
        pfs_handles_relist(&m->handles, open);
        off = 0;
    }
    for (off_t at = off; entry_at(m, dir, open->listed, at, &entry); at++) {
        if (!entry.name)
            continue;
        memset(&e, 0, sizeof(e));
        e.attr.st_ino = entry.ino;
        e.attr.st_mode = entry.type;
        if (plus)
            len = fuse_add_direntry_plus(req, buf + used, size - used, entry.name, &e, at + 1);
        else
            len = fuse_add_direntry(req, buf + used, size - used, entry.name, &e.attr, at + 1);
        if (len > size - used)
            break;
        used += len;
    }
    return used;
}
