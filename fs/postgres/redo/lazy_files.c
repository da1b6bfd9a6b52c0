#include "fs/postgres/redo/lazy_files.h"

#include <stdlib.h>

#include "base/array.h"
#include "base/bytes.h"

/* How many of a fork's blocks are in the file that begins with `first`. */
static uint32_t blocks_in_file(uint32_t blocks, uint64_t first)
{
    return blocks > first ? (uint32_t)pfs_min64(blocks - first, PFS_FILE_BLOCKS) : 0;
}

static void close_from(struct pfs_lazy_files *files, size_t n)
{
    while (files->n > n)
        pfs_crashed_close_file(files->cluster, &files->all[--files->n].stored);
}

/* Versions differ in how they extend the visibility map, so that is left to the server. */
static bool suits_lazy_redo(const struct pfs_lazy_file *f)
{
    if (!f->stored.handle)
        return f->blocks == 0;
    return f->stored.size_bytes % PFS_REDO_PAGE == 0 &&
           (f->fork == PFS_FORK_MAIN || f->blocks == f->kept_blocks);
}

static int open_fork(struct pfs_lazy_files *files, struct pfs_redo_relation *r, unsigned number)
{
    const struct pfs_redo_fork *fork = &r->forks[number];
    const bool is_truncated = fork->kept_blocks != UINT32_MAX;
    const uint64_t end = is_truncated ? UINT32_MAX : fork->n_groups * PFS_GROUP_BLOCKS;

    for (uint64_t first = 0; first < end; first += PFS_FILE_BLOCKS) {
        const struct pfs_fork_name name = pfs_fork_name(r->file.database, r->file.number, number,
                                                        (uint32_t)(first / PFS_FILE_BLOCKS));
        struct pfs_lazy_file f = {.relation = r, .fork = number, .first = (uint32_t)first};
        int err = pfs_array_grow(&files->all, files->n, 1, sizeof(f));

        if (err || (err = pfs_crashed_open_file(files->cluster, name.s, &f.stored)))
            return err;
        f.kept_blocks = (uint32_t)pfs_min64(f.stored.size_bytes / PFS_REDO_PAGE,
                                            blocks_in_file(fork->kept_blocks, first));
        f.blocks = (uint32_t)pfs_max64(f.kept_blocks, blocks_in_file(fork->blocks, first));
        r->is_eager |= !suits_lazy_redo(&f);
        if (!f.stored.handle) {
            r->is_eager |= number == PFS_FORK_MAIN && first == 0; /* it may be behind a link */
            break;
        }
        files->all[files->n++] = f;
    }
    return 0;
}

static int open_relation(struct pfs_lazy_files *files, struct pfs_redo_relation *r)
{
    const size_t had = files->n;
    int err = 0;

    for (unsigned fork = 0; fork < PFS_FORKS && !err && !r->is_eager && !r->is_dropped; fork++)
        err = open_fork(files, r, fork);
    if (r->is_eager)
        close_from(files, had);
    /* A start learns from the size of a shared catalog whether there are subscriptions. */
    if (!err && r->file.database == 0 &&
        (r->is_eager || (files->n > had && files->all[had].stored.size_bytes == 0)))
        return pfs_fail(PFS_ENOTSUP, "a shared catalog can't be recovered lazily");
    return err;
}

static int compare_inodes(const void *a, const void *b)
{
    const struct pfs_lazy_file *x = a, *y = b;

    return (x->stored.ino > y->stored.ino) - (x->stored.ino < y->stored.ino);
}

int pfs_lazy_files_open(struct pfs_redo_index *x, struct pfs_lazy_files *out)
{
    int err = 0;

    *out = (struct pfs_lazy_files){.cluster = x->cluster};
    for (struct pfs_redo_relation *r = x->relations; r && !err; r = r->next)
        err = open_relation(out, r);
    if (out->n > 0)
        qsort(out->all, out->n, sizeof(*out->all), compare_inodes);
    return err;
}

void pfs_lazy_files_close(struct pfs_lazy_files *files)
{
    close_from(files, 0);
    free(files->all);
    files->all = NULL;
}

static int set_blocks(struct pfs_tree *tree, const struct pfs_lazy_file *f, uint32_t blocks)
{
    struct pfs_attr attr = {.size = blocks * PFS_REDO_PAGE};

    return pfs_tree_setattr(tree, f->stored.ino, PFS_SET_SIZE | PFS_SET_MTIME_NOW, &attr, &attr);
}

static int compare_first_blocks(const void *a, const void *b)
{
    const struct pfs_lazy_file *x = a, *y = b;

    return (x->first > y->first) - (x->first < y->first);
}

/* Postgres doesn't look beyond a short file, so the later files of a fork are emptied first. */
int pfs_lazy_files_resize(const struct pfs_lazy_files *files)
{
    struct pfs_lazy_file *sorted = calloc(files->n + 1, sizeof(*sorted));
    struct pfs_tree *tree = files->cluster->tree;
    int err = 0;

    if (!sorted)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    for (size_t i = 0; i < files->n; i++)
        sorted[i] = files->all[i];
    qsort(sorted, files->n, sizeof(*sorted), compare_first_blocks);
    for (size_t i = files->n; i-- > 0 && !err;)
        if (sorted[i].kept_blocks * PFS_REDO_PAGE < sorted[i].stored.size_bytes)
            err = set_blocks(tree, &sorted[i], sorted[i].kept_blocks);
    for (size_t i = 0; i < files->n && !err; i++)
        if (sorted[i].blocks > sorted[i].kept_blocks)
            err = set_blocks(tree, &sorted[i], sorted[i].blocks);
    free(sorted);
    return err;
}

const struct pfs_lazy_file *pfs_lazy_files_find(const struct pfs_lazy_files *files, uint64_t ino)
{
    const struct pfs_lazy_file key = {.stored.ino = ino};

    return files->n ? bsearch(&key, files->all, files->n, sizeof(key), compare_inodes) : NULL;
}

uint64_t pfs_lazy_file_pending(const struct pfs_lazy_file *f, uint64_t from, uint64_t to)
{
    const struct pfs_redo_group *g =
        pfs_redo_index_group(&f->relation->forks[f->fork], f->first + (uint32_t)from);
    uint64_t bits;

    to = pfs_min64(to, f->blocks);
    if (!g || from >= to)
        return 0;
    bits = to - from >= PFS_GROUP_BLOCKS ? UINT64_MAX : (UINT64_C(1) << (to - from)) - 1;
    return g->pending & bits << from % PFS_GROUP_BLOCKS;
}

uint64_t pfs_lazy_files_count(const struct pfs_lazy_files *files)
{
    uint64_t n = 0;

    for (size_t i = 0; i < files->n; i++)
        for (uint32_t at = 0; at < files->all[i].blocks; at += PFS_GROUP_BLOCKS)
            n += (unsigned)__builtin_popcountll(
                pfs_lazy_file_pending(&files->all[i], at, UINT32_MAX));
    return n;
}
