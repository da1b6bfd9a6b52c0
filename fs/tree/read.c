/* Reads files, and finds data and holes. */
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/blocking.h"
#include "base/bytes.h"
#include "fs/tree/pageio.h"
#include "fs/tree/stand_ins.h"

/* Decompressing so much takes as long as a read from a disk. Meanwhile another thread should answer
 * requests: the next part of the same read-ahead, or somebody's commit. */
#define SLOW_BYTES (128 * 1024)
/* A read this long is part of a scan, whose pages the kernel caches. */
#define SWEEP_BYTES (512 * 1024)

/* Whether a read must be repeated. Nothing pins the LSN of a read state: if the horizon has passed
 * it meanwhile, merges may have dropped versions that the read needed. */
static bool is_stale(const struct pfs_tree *tree, const struct pfs_read_state *state)
{
    return state->lsn < pfs_store_horizon(tree->store);
}

/* Read a part of one page; whole pages go directly into the caller's buffer. */
static int read_part(struct pfs_tree *tree, const struct pfs_read_state *state, uint64_t off,
                     size_t len, unsigned char *buf, unsigned char **bounce)
{
    struct pfs_page_version version;
    uint32_t page_size = tree->page_size, cut;
    size_t in_page = off % page_size;
    int err;

    if (len == page_size)
        return pfs_pageio_read(tree, state, off / page_size, buf, &version, &cut);
    if (!*bounce) {
        *bounce = malloc(page_size);
        if (!*bounce)
            return pfs_fail(PFS_ENOMEM, "out of memory");
    }
    err = pfs_pageio_read(tree, state, off / page_size, *bounce, &version, &cut);
    if (!err)
        memcpy(buf, *bounce + in_page, len);
    return err;
}

static int read_state(struct pfs_tree *tree, const struct pfs_read_state *state, uint64_t off,
                      size_t len, unsigned char *buf)
{
    const bool sweeps = len >= SWEEP_BYTES;
    const uint64_t first = off / tree->page_size;
    unsigned char *bounce = NULL;
    int err = 0;

    if (len >= SLOW_BYTES)
        pfs_blocking();
    if (len > 0)
        pfs_store_expect_pages(tree->store, state->ino, first,
                               (off + len - 1) / tree->page_size + 1 - first,
                               (state->size - 1) / tree->page_size + 1, state->lsn);
    while (len > 0 && !err) {
        size_t part = (size_t)pfs_min64(len, tree->page_size - off % tree->page_size);

        if (sweeps && part == tree->page_size)
            err = pfs_pageio_sweep(tree, state, first, off / tree->page_size, buf);
        else
            err = read_part(tree, state, off, part, buf, &bounce);
        off += part;
        buf += part;
        len -= part;
    }
    free(bounce);
    return err;
}

/* *lsn_out: the state whose stored pages were returned; 0 if the bytes may be different ones. */
static int read_inode(struct pfs_tree *tree, struct pfs_inode *inode, void *buf, size_t size,
                      uint64_t off, size_t *len_out, pfs_lsn *lsn_out)
{
    const char *data = pfs_stand_in_data(tree, inode);
    struct pfs_read_state state;
    int err;

    *lsn_out = 0;
    if (data) {
        off = pfs_min64(off, inode->v.size);
        *len_out = (size_t)pfs_min64(size, inode->v.size - off);
        memcpy(buf, data + off, *len_out);
        return 0;
    }
    do {
        pfs_read_state_take(tree, inode, &state);
        *len_out = off < state.size ? (size_t)pfs_min64(size, state.size - off) : 0;
        err = read_state(tree, &state, off, *len_out, buf);
    } while (is_stale(tree, &state) ||
             (err == PFS_ERANGE && pfs_store_has_moved_on(tree->store, state.lsn)));
    if (err)
        *len_out = 0;
    else if (tree->config.cut.ino != inode->ino)
        *lsn_out = state.lsn;
    pfs_cut_hide(tree, inode->ino, buf, *len_out, off);
    return err;
}

size_t pfs_file_same(struct pfs_tree *tree, struct pfs_handle *handle, const void *data,
                     size_t size, uint64_t off)
{
    const char *bytes = data;
    char buf[4096];
    size_t same = 0;

    while (same < size) {
        const size_t n = pfs_min64(size - same, sizeof(buf));
        size_t len;

        if (read_inode(tree, handle->inode, buf, n, off + same, &len, &(pfs_lsn){0}) || len < n ||
            memcmp(buf, bytes + same, n) != 0)
            break;
        same += n;
    }
    return same;
}

int pfs_file_read(struct pfs_tree *tree, struct pfs_handle *handle, void *buf, size_t size,
                  uint64_t off, size_t *len_out)
{
    struct pfs_inode *const inode = handle->inode;
    const bool noatime = handle->noatime;
    int err;

    *len_out = 0;
    if (size > PFS_IO_MAX)
        return PFS_EINVAL;
    if (pfs_handle_has_scratch(handle)) {
        err = pfs_scratch_file_read(handle->scratch, buf, size, off, len_out);
        if (pfs_handle_has_scratch(handle)) /* it hasn't moved meanwhile */
            return err;
    }
    err = read_inode(tree, inode, buf, size, off, len_out, &(pfs_lsn){0});
    if (!err && size > 0 && !noatime)
        pfs_inode_accessed(tree, inode);
    return err;
}

int pfs_file_read_old(struct pfs_tree *tree, struct pfs_handle *handle, void *buf, size_t size,
                      uint64_t off, size_t *len_out, pfs_lsn *lsn_out)
{
    *lsn_out = 0;
    if (size > PFS_IO_MAX || pfs_handle_has_scratch(handle))
        return pfs_file_read(tree, handle, buf, size, off, len_out);
    return read_inode(tree, handle->inode, buf, size, off, len_out, lsn_out);
}

/* Find the first block at or after `block` that holds data; UINT64_MAX if none does. */
static int next_present(struct pfs_tree *tree, const struct pfs_read_state *state,
                        struct pfs_scan *scan, uint64_t *block)
{
    struct pfs_version v;
    int err;

    while ((err = pfs_scan_next(scan, &v)) == 0) {
        uint64_t cut = pfs_truncations_cut(state->truncations, state->n_truncations, v.lsn);

        if (cut > v.key.b * tree->page_size) {
            *block = v.key.b;
            return 0;
        }
    }
    *block = UINT64_MAX;
    return err == PFS_ENOENT ? 0 : err;
}

static int seek_data(struct pfs_tree *tree, const struct pfs_read_state *state,
                     struct pfs_scan *scan, uint64_t off, uint64_t *off_out)
{
    uint64_t block;
    int err = next_present(tree, state, scan, &block);

    if (err)
        return err;
    if (block == UINT64_MAX)
        return PFS_ENXIO;
    *off_out = pfs_max64(off, block * tree->page_size);
    return *off_out < state->size ? 0 : PFS_ENXIO;
}

static int seek_hole(struct pfs_tree *tree, const struct pfs_read_state *state,
                     struct pfs_scan *scan, uint64_t off, uint64_t *off_out)
{
    uint64_t expect = off / tree->page_size, block;

    for (;; expect++) {
        int err = next_present(tree, state, scan, &block);

        if (err)
            return err;
        if (block != expect)
            break;
    }
    *off_out = pfs_min64(state->size, pfs_max64(off, expect * tree->page_size));
    return 0;
}

static int seek_state(struct pfs_tree *tree, const struct pfs_read_state *state, uint64_t off,
                      int whence, uint64_t *off_out)
{
    struct pfs_key from = pfs_key(PFS_KEY_PAGE, state->ino, off / tree->page_size), to;
    struct pfs_scan *scan;
    int err;

    if (off >= state->size)
        return PFS_ENXIO;
    to = pfs_key(PFS_KEY_PAGE, state->ino, (state->size - 1) / tree->page_size);
    err = pfs_scan_begin(tree->store, &from, &to, state->lsn, &scan);
    if (err)
        return err;
    if (whence == SEEK_DATA)
        err = seek_data(tree, state, scan, off, off_out);
    else
        err = seek_hole(tree, state, scan, off, off_out);
    pfs_scan_end(scan);
    return err;
}

int pfs_file_seek(struct pfs_tree *tree, struct pfs_handle *handle, uint64_t off, int whence,
                  uint64_t *off_out)
{
    struct pfs_read_state state;
    int err;

    if (whence != SEEK_DATA && whence != SEEK_HOLE)
        return PFS_EINVAL;
    if (pfs_handle_has_scratch(handle)) {
        err = pfs_scratch_file_seek(handle->scratch, off, whence, off_out);
        if (pfs_handle_has_scratch(handle)) /* it hasn't moved meanwhile */
            return err;
    }
    if (pfs_stand_in_data(tree, handle->inode)) { /* it has no holes */
        *off_out = whence == SEEK_DATA ? off : handle->inode->v.size;
        return off < handle->inode->v.size ? 0 : PFS_ENXIO;
    }
    do {
        pfs_read_state_take(tree, handle->inode, &state);
        err = seek_state(tree, &state, off, whence, off_out);
    } while (is_stale(tree, &state));
    return err;
}
