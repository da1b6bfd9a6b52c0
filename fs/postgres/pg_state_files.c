#include "fs/postgres/pg_state_files.h"

#include <stdlib.h>
#include <string.h>

#include "base/buf.h"
#include "base/cancel.h"
#include "fs/postgres/pg_data_dir.h"
#include "fs/postgres/pgfiles.h"
#include "fs/postgres/wal/pg_record_parts.h"
#include "fs/postgres/wal/pg_xact_record.h"

#define FOUND          1           /* ends a walk */
#define REDO_BYTES_MAX (256 << 20) /* takes about half a second */

/* The files belong to a user, and may be anything. */
static int unless_strange(int err)
{
    return pfs_target_is_unreadable(err) || err == PFS_ENOTDIR || err == PFS_ENAMETOOLONG ||
                   err == PFS_EISDIR || err == PFS_EINVAL
               ? 0
               : err;
}

static int add_cluster(void *ctx, uint64_t dir)
{
    struct pfs_pg_state_files *files = ctx;
    struct pfs_pg_state_cluster *cluster;
    unsigned version;
    int err = pfs_pg_data_dir_version(files->tree, dir, &version);

    if (err || !version || pfs_oid_map_get(&files->clusters, dir))
        return unless_strange(err);
    err = pfs_oid_map_put(&files->clusters, dir, sizeof(*cluster), &cluster);
    if (!err)
        err = pfs_pg_wal_history_open(&files->history, dir, files->history.last, &cluster->wal);
    return unless_strange(err);
}

int pfs_pg_state_files_create(const struct pfs_history *h, struct pfs_pg_state_files **out)
{
    struct pfs_pg_state_files *files = *out = calloc(1, sizeof(*files));
    int err;

    if (!files)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    files->history = *h;
    err = pfs_history_open(h, h->last, &files->tree);
    if (err)
        files->tree = NULL;
    return unless_strange(err ? err : pfs_pgfiles_each_dir(files->tree, add_cluster, files));
}

static void destroy_cluster(void *value)
{
    struct pfs_pg_state_cluster *cluster = value;

    pfs_pg_names_destroy(cluster->names);
    pfs_pg_wal_history_close(&cluster->wal);
    free(cluster);
}

void pfs_pg_state_files_destroy(struct pfs_pg_state_files *files)
{
    if (!files)
        return;
    pfs_oid_map_release(&files->dirs, free);
    pfs_oid_map_release(&files->clusters, destroy_cluster);
    pfs_history_close(&files->history, files->tree);
    free(files);
}

/* Of a change to an unlogged table, the WAL has only the commit. */
static int stop_at_change(void *ctx, const struct pfs_pg_record *record)
{
    struct pfs_pg_record_parts parts;

    (void)ctx;
    if (pfs_pg_xact_is_end(record) || pfs_pg_record_parts_decode(record, &parts) || parts.n_blocks)
        return FOUND;
    return pfs_canceled();
}

int pfs_pg_state_files_lag(struct pfs_pg_state_files *files, bool *out)
{
    int err = 0;

    *out = false;
    for (size_t i = 0; i < files->clusters.n_slots && !err && !*out; i++) {
        struct pfs_pg_state_cluster *cluster = files->clusters.slots[i].value;
        struct pfs_pg_cluster_state *s = cluster ? &cluster->wal.last : NULL;

        if (s && s->exists)
            err = unless_strange(pfs_pg_wal_read(&s->wal, s->control.redo, stop_at_change, NULL));
        *out = err == FOUND || (s && s->lacks_wal);
    }
    return err == FOUND ? 0 : err;
}

struct adding {
    struct pfs_pg_state_files *files;
    struct pfs_pg_state_cluster *cluster;
};

static int add_dir(void *ctx, const struct pfs_pg_database_dir *found)
{
    const struct adding *a = ctx;
    struct pfs_pg_state_dir *dir;
    const int err = pfs_oid_map_put(&a->files->dirs, found->ino, sizeof(*dir), &dir);

    if (err)
        return err;
    if (!dir->database && !dir->tablespace)
        *dir = (struct pfs_pg_state_dir){a->cluster, found->tablespace, found->database};
    /* The copy of a cluster has links to the same tablespaces. Whose they are isn't known. */
    if (dir->cluster != a->cluster)
        dir->cluster = NULL;
    return 0;
}

int pfs_pg_state_files_add_dirs(struct pfs_pg_state_files *files, struct pfs_tree *tree)
{
    int err = 0;

    for (size_t i = 0; i < files->clusters.n_slots && !err; i++) {
        struct adding a = {files, files->clusters.slots[i].value};

        if (a.cluster)
            err = unless_strange(
                pfs_pg_data_dir_databases(tree, files->clusters.slots[i].key, add_dir, &a));
    }
    return err;
}

int pfs_pg_state_files_dir(struct pfs_pg_state_files *files, uint64_t ino,
                           const struct pfs_pg_state_dir **out)
{
    const int err = files->has_dirs ? 0 : pfs_pg_state_files_add_dirs(files, files->tree);

    files->has_dirs = true;
    *out = pfs_oid_map_get(&files->dirs, ino);
    if (*out && !(*out)->cluster)
        *out = NULL;
    return err;
}

int pfs_pg_state_files_find(const struct pfs_pg_state_dir *dir, uint32_t file_number,
                            struct pfs_pg_relation *out)
{
    struct pfs_pg_state_cluster *c = dir->cluster;
    const int err =
        c->has_read_names ? 0 : pfs_pg_names_create(&c->wal, c->wal.life.history.last, &c->names);

    c->has_read_names = true;
    (void)pfs_pg_names_find(c->names, dir->tablespace, dir->database, file_number, out);
    return err == PFS_ENOMEM ? 0 : unless_strange(err); /* too many to know their names */
}

/* Do without a cluster's names if finding them would take long. */
static int limit_effort(struct pfs_pg_state_cluster *c)
{
    struct pfs_pg_cluster_state *s = &c->wal.last;
    pfs_lsn end = 0;
    int err;

    if (c->has_read_names || !s->exists)
        return 0;
    err = pfs_pg_wal_end(&s->wal, s->control.redo, &end);
    c->has_read_names = err || end > s->control.redo + REDO_BYTES_MAX;
    return err;
}

int pfs_pg_state_files_name(struct pfs_pg_state_files *files, const char *path,
                            struct pfs_pg_relation *out)
{
    const char *slash = strrchr(path, '/');
    const uint32_t number = slash ? pfs_pg_data_dir_file_number(slash + 1) : 0;
    const struct pfs_pg_state_dir *dir = NULL;
    char *parent;
    uint64_t ino;
    int err;

    *out = (struct pfs_pg_relation){0};
    if (!number || !files->clusters.n)
        return 0;
    parent = pfs_text_of(path, (size_t)(slash - path));
    if (!parent)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    err = pfs_pg_find_path(files->tree, PFS_ROOT_INO, parent, &ino);
    free(parent);
    if (!err)
        err = pfs_pg_state_files_dir(files, ino, &dir);
    if (!err && dir)
        err = limit_effort(dir->cluster);
    return err || !dir ? unless_strange(err) : pfs_pg_state_files_find(dir, number, out);
}
