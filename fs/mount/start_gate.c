#include "fs/mount/start_gate.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>

#include "base/log.h"
#include "fs/mount/caller.h"
#include "fs/mount/fuse_wire.h"
#include "fs/mount/page_image_guard.h"
#include "fs/mount/start_prepare.h"
#include "fs/postgres/cluster_role.h"
#include "fs/postgres/cluster_state.h"
#include "fs/postgres/markers.h"
#include "fs/postgres/pgfiles.h"
#include "fs/tree/named_files.h"
#include "fs/tree/provisional.h"

#define COMMAND_LINE_FILE "postmaster.opts"
#define OUR_SERVER        "pagefs.instance=" /* an argument of each server that pagefs starts */
#define OUR_COPY          OUR_SERVER "copy"
#define READY_SUFFIX      ".ready"

/* --- the cluster ------------------------------------------------------------------------------ */

/* Only pagefs runs programs on its temporary branches, such as pg_upgrade on a cluster that is
 * about to become the original. */
static bool is_gated(const struct pfs_mount *m, uint32_t branch)
{
    const struct pfs_catalog *c = pfs_volume_catalog(m->node->volume);
    const struct pfs_branch_ref *ref =
        pfs_id_is_view(branch) ? NULL : pfs_catalog_branch(c, branch);
    const bool gated = ref && (*ref->owner || ref->purpose != PFS_FOR_SCRATCH);

    pfs_volume_catalog_put(m->node->volume, c);
    return gated && !m->node->opt->readonly;
}

static int find_role(const struct pfs_mount *m, const struct pfs_fuse_node *data, unsigned *flags)
{
    const struct pfs_catalog *c = pfs_volume_catalog(m->node->volume);
    struct pfs_branch_role role = pfs_catalog_role(c, data->branch);

    pfs_volume_catalog_put(m->node->volume, c);
    role.is_claim = m->node->opt->isolate;
    return pfs_cluster_role(data->tree, data->ino, &role, flags);
}

/* A search among the data directories for the one to which `ino` belongs. */
struct search {
    struct pfs_fuse_node data;
    uint64_t ino;
    /* The name that `ino` has in its data directory. NULL: `ino` is pg_wal/archive_status. */
    const char *name;
};

static int check_dir(void *search, uint64_t dir)
{
    struct search *s = search;
    struct pfs_attr attr = {0};
    uint64_t in = dir;
    int err = s->name ? 0 : pfs_pg_find_wal(s->data.tree, dir, &in);

    if (!err && in)
        err = pfs_named_find(s->data.tree, in, s->name ? s->name : "archive_status", &attr);
    if (err || attr.ino != s->ino)
        return err == PFS_ENOENT || err == PFS_ENOTDIR ? 0 : err;
    s->data.ino = dir;
    return PFS_EEXIST;
}

/* Find the data directory in which `file` has this name. data->ino is 0 if there is none. */
static int find_data(const struct pfs_fuse_node *file, const char *name, struct pfs_fuse_node *data)
{
    struct search s = {{file->tree, file->branch, 0, NULL}, file->ino, name};
    const int err = pfs_pgfiles_each_dir(file->tree, check_dir, &s);

    *data = s.data;
    return err == PFS_EEXIST ? 0 : err;
}

static int file_has_text(const struct pfs_fuse_node *data, const char *name, const char *wanted,
                         bool *out)
{
    char *text;
    const int err = pfs_cluster_read_text(data->tree, data->ino, name, &text);

    *out = !err && strstr(text, wanted);
    free(text);
    return err;
}

/* The number with which a file begins; 0 if it has none, or can't be read. */
static unsigned long first_number(const struct pfs_fuse_node *data, const char *name)
{
    char *text;
    const int err = pfs_cluster_read_text(data->tree, data->ino, name, &text);
    const unsigned long number = err ? 0 : strtoul(text, NULL, 10);

    free(text);
    return number;
}

/* --- the caller ------------------------------------------------------------------------------- */

/* `pagefs pg prepare` runs the server's programs as the cluster's owner, in the mount's namespaces.
 * That must give the caller nothing that it doesn't have. */
static bool may_run_programs(const struct pfs_fuse_node *data)
{
    struct pfs_attr dir;

    return pfs_tree_getattr(data->tree, data->ino, &dir) == 0 &&
           dir.uid == pfs_wire_request()->uid && pfs_caller_shares_namespaces();
}

/* `pg_ctl restart` repeats the last command line, which in a copy may be its original's. So only a
 * server that calls itself a copy passes for one that pagefs has prepared as a copy. */
static enum pfs_opener classify_caller(const struct pfs_fuse_node *data, bool is_copy)
{
    const pid_t pid = (pid_t)pfs_wire_request()->pid;

    if (pid == 0)
        return PFS_OPENER_APART;
    if (!pfs_caller_is_postgres())
        return PFS_OPENER_OTHER;
    if (pfs_caller_has_argument("postgres: ") ||
        first_number(data, "postmaster.pid") == (unsigned long)pid)
        return PFS_OPENER_RUNNING;
    if (pfs_caller_has_argument("-C") || pfs_caller_has_argument(is_copy ? OUR_COPY : OUR_SERVER))
        return PFS_OPENER_QUERY;
    return may_run_programs(data) ? PFS_OPENER_STARTS : PFS_OPENER_APART;
}

/* --- the facts -------------------------------------------------------------------------------- */

static int read_marks(const struct pfs_fuse_node *data, struct pfs_start_facts *f)
{
    const struct {
        const char *name;
        bool *exists;
    } marks[] = {{PFS_PG_REWOUND_MARK, &f->is_rewound},
                 {PFS_PG_MARK_COPY, &f->has_copy_mark},
                 {PFS_PG_DISCONNECTED, &f->is_disconnected},
                 {PFS_PG_DISCONNECTED_PGLOGICAL, &f->is_disconnected},
                 {PFS_PG_DISCONNECTED_FOREIGN, &f->is_disconnected}};
    int err = 0;

    for (size_t i = 0; i < sizeof(marks) / sizeof(*marks) && !err; i++)
        err = pfs_named_has(data->tree, data->ino, marks[i].name, marks[i].exists);
    f->has_own_mark = f->has_copy_mark && first_number(data, PFS_PG_MARK_COPY) == data->branch;
    return err;
}

/* If the directory has no cluster, the facts are those of an original that needs nothing. */
static int gather(const struct pfs_mount *m, const struct pfs_fuse_node *data,
                  struct pfs_start_facts *f)
{
    unsigned flags = 0;
    char *settings;
    int err = data->ino ? find_role(m, data, &flags) : 0;

    *f = (struct pfs_start_facts){.is_copy = flags & PFS_CLUSTER_IS_COPY, .branch = data->branch};
    if (err || !flags)
        return err;
    f->opener = classify_caller(data, f->is_copy);
    if (f->opener == PFS_OPENER_OTHER && !f->is_copy)
        return 0;
    err = pfs_cluster_read_text(data->tree, data->ino, PFS_PG_AUTO_CONF, &settings);
    if (!err)
        f->block = pfs_role_block_read(settings);
    free(settings);
    return err ? err : read_marks(data, f);
}

/* --- postgresql.auto.conf --------------------------------------------------------------------- */

/* The preparation may have replaced the file, or taken so long that the tree was closed. */
static int find_again(struct pfs_mount *m, uint64_t nodeid, struct pfs_fuse_node *file)
{
    struct pfs_attr attr;
    int err = pfs_fuse_node_find(m, nodeid, file);

    if (!err)
        err = pfs_tree_getattr(file->tree, file->ino, &attr);
    return err == PFS_ENOENT || (!err && attr.nlink == 0) ? PFS_ESTALE : err;
}

static int open_settings(struct pfs_mount *m, uint64_t nodeid, struct pfs_fuse_node *file)
{
    struct pfs_start_facts f;
    struct pfs_fuse_node data;
    enum pfs_start_action action;
    int err;

    if ((err = find_data(file, PFS_PG_AUTO_CONF, &data)) || (err = gather(m, &data, &f)))
        return err;
    if ((action = pfs_start_action(&f)) == PFS_START_PASS)
        return 0;
    /* Until this machine writes the branch, it may see an older state. */
    if (pfs_tree_is_provisional(file->tree)) {
        err = pfs_fuse_node_acquire(m, file);
        return err ? err : open_settings(m, nodeid, file);
    }
    if ((err = pfs_start_write_block(m, &data, &f)) || action != PFS_START_PREPARE)
        return err;
    pfs_start_prepare(m, &data, f.opener == PFS_OPENER_STARTS ? (pid_t)pfs_wire_request()->pid : 0);
    return find_again(m, nodeid, file);
}

/* --- postmaster.opts -------------------------------------------------------------------------- */

/* The block that is written here creates the file if it was missing, so the next start passes the
 * gate. */
static int admit_postmaster(struct pfs_mount *m, const struct pfs_fuse_node *data)
{
    struct pfs_start_facts f;
    int err = gather(m, data, &f);

    /* Only the program's name counts here: by now a starting server has written its pid file. */
    if (err || !f.is_copy || f.opener == PFS_OPENER_OTHER || pfs_start_is_allowed(&f) ||
        pfs_caller_has_argument(OUR_COPY))
        return err;
    f.opener = PFS_OPENER_STARTS;
    if (f.block.state == PFS_BLOCK_NONE && (err = pfs_start_write_block(m, data, &f)))
        return err;
    pfs_log_warn("mount", "refused a server on branch %u, whose copy isn't prepared yet", f.branch);
    return PFS_EPERM;
}

static bool may_be_start_file(const struct pfs_fuse_node *file)
{
    const enum pfs_pgfile kind = pfs_pgfiles_kind(file->tree, file->ino);

    return kind == PFS_PGFILE_START || kind == PFS_PGFILE_UNKNOWN;
}

int pfs_start_gate_open(struct pfs_mount *m, uint64_t nodeid, struct pfs_fuse_node *node, int flags)
{
    struct pfs_fuse_node data;
    int err;

    /* Postgres opens its tables and WAL, and pagefs the settings that it changes, with O_RDWR. */
    if ((flags & O_ACCMODE) == O_RDWR || !may_be_start_file(node) || !is_gated(m, node->branch))
        return 0;
    if ((flags & O_ACCMODE) == O_RDONLY)
        return open_settings(m, nodeid, node);
    err = find_data(node, COMMAND_LINE_FILE, &data);
    return err ? err : admit_postmaster(m, &data);
}

/* --- the archive ------------------------------------------------------------------------------ */

/* Whether the cluster is a prepared copy whose server has no archive of its own, neither from
 * ALTER SYSTEM nor from `pagefs pg start --set`. */
static int lacks_own_archive(struct pfs_mount *m, const struct pfs_fuse_node *data, bool *out)
{
    struct pfs_start_facts f;
    bool is_ours;
    char *settings;
    int err = gather(m, data, &f);

    *out = false;
    if (err || !f.is_copy || !pfs_start_is_allowed(&f) || f.opener == PFS_OPENER_OTHER ||
        f.opener == PFS_OPENER_QUERY)
        return err;
    if ((err = file_has_text(data, COMMAND_LINE_FILE, OUR_COPY, &is_ours)) || is_ours)
        return err;
    err = pfs_cluster_read_text(data->tree, data->ino, PFS_PG_AUTO_CONF, &settings);
    *out = !err && !pfs_role_block_is_overridden(settings, "archive_mode");
    free(settings);
    return err;
}

int pfs_start_gate_create(struct pfs_mount *m, const struct pfs_fuse_node *dir, const char *name,
                          struct pfs_path *name_out)
{
    const char *suffix = strrchr(name, '.');
    const bool is_ready_file = suffix && strcmp(suffix, READY_SUFFIX) == 0;
    struct pfs_fuse_node data;
    bool skips_archive;
    int err;

    name_out->s[0] = '\0';
    if ((!is_ready_file && strcmp(name, COMMAND_LINE_FILE) != 0) || !is_gated(m, dir->branch))
        return 0;
    if (!is_ready_file)
        return admit_postmaster(m, dir);
    if ((err = find_data(dir, NULL, &data)) || (err = lacks_own_archive(m, &data, &skips_archive)))
        return err;
    if (skips_archive) {
        *name_out = pfs_path("%.*s.done", (int)(suffix - name), name);
        pfs_notifier_forget_name(&m->notifier, dir->branch, dir->ino, name_out->s);
    } else if (data.ino) {
        pfs_page_image_guard_archives(m, &data);
    }
    return 0;
}

/* --- telling the role ------------------------------------------------------------------------- */

void pfs_start_gate_ioctl(fuse_req_t req, uint64_t nodeid)
{
    struct pfs_fuse_node data;
    unsigned flags;
    int err;

    if (!pfs_fuse_node_in_tree(req, nodeid, ENOTTY, &data))
        return;
    if ((err = find_role(pfs_mount_of(req), &data, &flags)))
        pfs_reply_result(req, "finding a cluster's role", err);
    else
        fuse_reply_ioctl(req, (int)flags, NULL, 0);
}
