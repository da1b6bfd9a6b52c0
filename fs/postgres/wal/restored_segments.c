#include "fs/postgres/wal/restored_segments.h"

#include <fcntl.h>
#include <sys/stat.h>

#include "fs/postgres/wal/pg_segments.h"

struct restore {
    const struct pfs_pg_lifetime *life;
    uint64_t ino;        /* of the file into which Postgres restores a segment; 0: there is none */
    pfs_lsn segment_lsn; /* Postgres' LSN at which that segment begins; 0: not written yet */
};

static int read_segment_lsn(struct pfs_tree *tree, uint64_t ino, pfs_lsn *out)
{
    struct pfs_pg_segment_header header = {0};
    struct pfs_handle *file;
    struct pfs_attr attr;
    size_t got;
    int err = pfs_tree_getattr(tree, ino, &attr);

    if (err || !S_ISREG(attr.mode))
        return err;
    err = pfs_tree_open_file(tree, ino, O_RDONLY | O_NOATIME, &file);
    if (err)
        return err;
    err = pfs_file_read(tree, file, &header, sizeof(header), 0, &got);
    pfs_tree_release(tree, file);
    *out = header.page.lsn;
    return err;
}

static int find_restore(const struct pfs_pg_lifetime *life, pfs_lsn state, struct restore *out)
{
    struct pfs_tree *tree;
    uint64_t wal;
    int err = pfs_history_open(&life->history, state, &tree);

    *out = (struct restore){.life = life};
    if (!err) {
        err = pfs_pg_find_wal(tree, life->data, &wal);
        if (!err && wal)
            err = pfs_pg_find_path(tree, wal, "RECOVERYXLOG", &out->ino);
        if (!err && out->ino)
            err = read_segment_lsn(tree, out->ino, &out->segment_lsn);
        pfs_history_close(&life->history, tree);
    }
    /* As in pfs_pg_cluster_state_open(), the state may be gone, or have no cluster. */
    return err == PFS_ENOENT || err == PFS_ERANGE || err == PFS_ENAMETOOLONG ? 0 : err;
}

static int is_under_way(void *ctx, pfs_lsn state, bool *out)
{
    const struct restore *restore = ctx;
    struct restore then;
    const int err = find_restore(restore->life, state, &then);

    *out = then.ino == restore->ino;
    return err;
}

/* Go back from a state in which the restore is under way to the last one before it, or the first
 * of the history. */
static int go_before(struct restore *restore, pfs_lsn *state)
{
    const int err = pfs_history_bisect(restore->life->history.first, state, is_under_way, restore);

    --*state;
    return err;
}

int pfs_pg_state_before(const struct pfs_pg_lifetime *life, pfs_lsn state, pfs_lsn *out)
{
    const pfs_lsn first = life->history.first;
    struct restore restore;
    bool goes_on;
    int err;

    *out = state - (state > first);
    if (*out <= first)
        return 0;
    err = find_restore(life, *out, &restore);
    if (err || !restore.ino)
        return err;
    err = is_under_way(&restore, state, &goes_on);
    return err || goes_on ? err : go_before(&restore, out);
}

static int lacks_segment(void *ctx, pfs_lsn state, bool *out)
{
    const struct restore *restore = ctx;
    struct pfs_pg_cluster_state s;
    uint64_t ino;
    int err = pfs_pg_cluster_state_open(restore->life, state, &s);

    if (!err && s.exists)
        err = pfs_pg_cluster_state_segment(&s, restore->segment_lsn, &ino);
    *out = !s.exists || err == PFS_ENOENT;
    pfs_pg_cluster_state_close(&s);
    return err == PFS_ENOENT ? 0 : err;
}

int pfs_pg_state_before_removal(const struct pfs_pg_lifetime *life, pfs_lsn *state)
{
    struct restore restore;
    pfs_lsn before = *state;
    bool lacks;
    int err;

    if (*state <= life->history.first)
        return 0;
    err = find_restore(life, *state, &restore);
    if (err || !restore.segment_lsn)
        return err;
    err = lacks_segment(&restore, *state, &lacks);
    if (err || !lacks)
        return err;
    err = go_before(&restore, &before);
    if (!err)
        err = lacks_segment(&restore, before, &lacks);
    if (err || lacks) /* the segment is new here, so nothing was removed */
        return err;
    err = pfs_history_bisect(before, state, lacks_segment, &restore);
    --*state;
    return err;
}
