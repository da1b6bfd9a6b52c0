/* The FUSE operation WRITE, in four steps:
 *
 *     decode    what kind of write it is, and how much of it fits into a file
 *     place     where it belongs: the kernel may be wrong about the end of a shared file
 *     store     lazy redo first, then the journal; a write that arrives in parts is completed
 *     answer    now, or later if the request waits for a redone page or for disk space */
#include <fcntl.h>
#include <unistd.h>

#include "base/bytes.h"
#include "base/clock.h"
#include "fs/mount/fuse_node.h"
#include "fs/mount/fuse_wire.h"
#include "fs/mount/ops.h"
#include "fs/mount/parking.h"
#include "fs/mount/redo_tokens.h"
#include "fs/mount/request_slot.h"
#include "fs/mount/server_maintenance.h"
#include "fs/mount/space_wait.h"
#include "fs/mount/whole_write.h"
#include "fs/tree/provisional.h"
#include "fs/tree/scratch_file.h"

enum write_kind {
    WRITE_BUFFERED, /* an ordinary write(2); only this kind is completed if it arrives in parts */
    WRITE_DIRECT,   /* O_DIRECT; the caller may not be waiting for it */
    WRITE_APPEND,   /* O_APPEND; its offset is the file's size as the kernel knows it */
    WRITE_BACK,     /* dirty pages of a mapping; there is no caller */
};

struct write_request {
    fuse_req_t req;
    fuse_ino_t nodeid;
    struct pfs_open_handle *open;
    enum write_kind kind;
    int open_flags;
    unsigned how; /* enum pfs_write_how */
    const char *data;
    size_t size;
    uint64_t sent_off; /* where the kernel believes that the data goes */
    uint64_t off;      /* where it goes */
    size_t done;       /* the first bytes of it that were stored with an earlier part */
};

/* --- decode ----------------------------------------------------------------------------------- */

static enum write_kind kind_of(const struct fuse_file_info *fi)
{
    if (fi->writepage)
        return WRITE_BACK;
    if (fi->flags & O_APPEND)
        return WRITE_APPEND;
    return fi->flags & O_DIRECT ? WRITE_DIRECT : WRITE_BUFFERED;
}

/* The kernel sets O_DSYNC, which is also one of the bits of O_SYNC, in each WRITE that must be
 * durable, also for RWF_DSYNC and on a mount with `sync`. */
static unsigned how_of(const struct fuse_file_info *fi)
{
    return (pfs_wire_request()->kill_priv ? PFS_WRITE_KILL_PRIV : 0) |
           (fi->flags & O_DSYNC ? PFS_WRITE_SYNC : 0);
}

/* What doesn't fit below the largest file size is cut off: a short write. The next one fails. */
static size_t size_that_fits(size_t size, uint64_t off)
{
    return off < PFS_FILE_MAX ? pfs_min64(size, PFS_FILE_MAX - off) : size;
}

/* --- place ------------------------------------------------------------------------------------ */

/* The kernel appends at the size that it knows. Opening has checked that the caller was told the
 * present one, but can't tell all threads apart, and none in another pid namespace. So appends are
 * checked, too, until one is right. */
static int place(struct write_request *w)
{
    const struct pfs_mount *m = pfs_mount_of(w->req);
    struct pfs_open_handle *open = w->open;
    int err;

    if (w->kind != WRITE_APPEND || open->has_appended || pfs_request_is_repeated() ||
        !pfs_fuse_node_is_shared(m, pfs_st_ino_branch(open->nodeid)))
        return 0;
    err = pfs_file_place_append(open->tree, open->handle, w->sent_off, &w->off);
    open->has_appended = !err && w->off == w->sent_off;
    return err;
}

/* --- store ------------------------------------------------------------------------------------ */

/* Returns how many of the request's bytes were stored with the part before them. What somebody has
 * changed since, in the file or in the caller's memory, is to be written. */
static size_t take_written_ahead(const struct write_request *w)
{
    struct pfs_open_handle *open = w->open;
    const uint64_t from = open->ahead.from, to = open->ahead.to;

    /* Only the very next request belongs to the same write, and perhaps the one after it. */
    open->ahead.from = w->off == from ? pfs_min64(w->off + w->size, to) : to;
    if (w->off != from || from == to || w->how & ~open->ahead.how)
        return 0;
    return pfs_file_same(open->tree, open->handle, w->data, pfs_min64(w->size, to - from), w->off);
}

static bool is_ending(void *mount)
{
    const struct pfs_mount *m = mount;

    return fuse_session_exited(m->se);
}

/* Store the bytes after w->done and, if the kernel has yet to send more of the same write(2), that
 * rest in the same record (whole_write.h). */
static int store_with_rest(const struct write_request *w)
{
    struct pfs_mount *m = pfs_mount_of(w->req);
    struct pfs_open_handle *open = w->open;
    const char *data = w->data + w->done;
    const size_t size = w->size - w->done;
    const uint64_t off = w->off + w->done;
    const struct pfs_write_part part = {.pid = pfs_wire_request()->pid,
                                        .off = off,
                                        .size = size,
                                        .max = pfs_min64(pfs_min64(PFS_IO_MAX, PFS_FILE_MAX - off),
                                                         size + pfs_wire_storage(data + size)),
                                        .data = (char *)(uintptr_t)data,
                                        .problems = m->node->problems,
                                        .is_ending = is_ending,
                                        .ctx = m};
    const size_t whole = pfs_whole_write(&part, m->node->page_size);
    int err = whole ? 0 : pfs_fail(PFS_EIO, "the mount is shutting down");

    if (whole > size) /* lazy redo has only seen the request's own range */
        err = pfs_redo_before_access(open->tree, pfs_st_ino_inode(open->nodeid), off, whole);
    if (!err)
        err = pfs_file_write(open->tree, open->handle, data, whole, off, w->how);
    if (!err) {
        open->ahead.from = off + size;
        open->ahead.to = off + whole;
        open->ahead.how = w->how;
    }
    return err;
}

static int store(struct write_request *w)
{
    const struct pfs_open_handle *open = w->open;
    const int redo = pfs_redo_before_write(open, w->data, w->size, w->off);

    if (redo != 0) /* positive: lazy redo has done the write itself */
        return redo > 0 ? 0 : redo;
    /* A scratch file isn't journaled, so nothing is promised about its pages. */
    if (w->kind != WRITE_BUFFERED || pfs_file_scratch(open->handle))
        return pfs_file_write(open->tree, open->handle, w->data, w->size, w->off, w->how);
    w->done = take_written_ahead(w);
    return w->done < w->size ? store_with_rest(w) : 0;
}

/* --- answer ----------------------------------------------------------------------------------- */

/* The request is repeated when its page is redone, or when there is disk space. */
static void answer_later(const struct write_request *w)
{
    if (w->done > 0) /* the next attempt must find these bytes written, too */
        w->open->ahead.from = w->off;
    fuse_reply_none(w->req);
}

/* The kernel copies data into its cache before it sends it, and newer ones keep it there if the
 * write fails or goes elsewhere. Whole pages are dropped before the caller gets the answer. A
 * last, partial page may be locked until the answer, and is dropped right after it. */
static void answer_and_forget(const struct write_request *w, size_t written, int err)
{
    struct pfs_notifier *n = &pfs_mount_of(w->req)->notifier;
    const size_t page = (size_t)getpagesize();
    const size_t cached = w->kind == WRITE_BACK ? 0 : w->size;
    const size_t unlocked = cached < page ? 0 : cached - (w->sent_off + cached) % page;

    pfs_notifier_forget_range(n, w->nodeid, w->sent_off, unlocked, PFS_NS_PER_S);
    if (written == 0)
        pfs_reply_result(w->req, "write", err);
    else
        fuse_reply_write(w->req, written); /* if it is short, the caller's next write fails */
    pfs_notifier_forget_range(n, w->nodeid, w->sent_off + unlocked, cached - unlocked, 0);
}

static void answer_written(const struct write_request *w)
{
    pfs_server_maintenance_written(w->open_flags, w->off, w->size);
    /* The kernel's cache is wrong if the data went elsewhere, or if lazy redo shows other
     * content. */
    if (w->off != w->sent_off || w->open->content) {
        answer_and_forget(w, w->size, 0);
        return;
    }
    if (w->kind != WRITE_BACK)
        pfs_known_size_written(&w->open->known_size, w->off + w->size);
    fuse_reply_write(w->req, w->size);
}

void pfs_op_write(fuse_req_t req, fuse_ino_t nodeid, const char *data, size_t size, off_t off,
                  struct fuse_file_info *fi)
{
    struct write_request w = {.req = req,
                              .nodeid = nodeid,
                              .open = pfs_handles_get(req, fi->fh),
                              .kind = kind_of(fi),
                              .open_flags = fi->flags,
                              .how = how_of(fi),
                              .data = data,
                              .size = size_that_fits(size, (uint64_t)off),
                              .sent_off = (uint64_t)off,
                              .off = (uint64_t)off};
    int err;

    if (!w.open) /* it was answered */
        return;
    err = pfs_handle_is_lost(pfs_mount_of(req), w.open) ? PFS_ESTALE : place(&w);
    pfs_op_may_await_store(req, w.how & PFS_WRITE_SYNC);
    if (!err)
        err = store(&w);
    pfs_op_may_await_store(req, false);
    if (!err)
        answer_written(&w);
    else if (pfs_request_is_parked() || pfs_request_defer(req, err))
        answer_later(&w);
    else
        answer_and_forget(&w, w.done, err);
}
