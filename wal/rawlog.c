/* Stores a journal as raw bytes (rawlog.h). Everything after the log's end is erased, for this
 * reason: a complete record there may follow on from a record that is yet to be written, because
 * another leader may send the same bytes again. After a crash it would be taken for a part of the
 * journal, although the leader's journal continues differently. The writer's own journal breaks
 * that chain with an empty record (begin_life() in journal.c), but nothing may be added here. So no
 * record after the end may carry an LSN that matches its position. pfs_rawlog_open() and
 * pfs_rawlog_truncate() erase such records before anything else is written, and delete the segments
 * after the end instead of reusing them. */
#include "wal/rawlog.h"

#include <assert.h>
#include <inttypes.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "wal/reader.h"
#include "wal/record.h"
#include "wal/segment_pool.h"

#define CHUNK       (UINT64_C(1) << 20)
#define SHRUNK_NAME "shrink.tmp"

struct pfs_rawlog {
    struct pfs_io *io;
    char *dir;
    struct pfs_segment_id id;
    pthread_mutex_t cut_mu;        /* held while segments are removed or prepared */
    struct pfs_segment_pool *pool; /* NULL: the log has no position yet; set under cut_mu */
    pfs_lsn first;
    _Atomic pfs_lsn end;
    pfs_lsn reserved;       /* space is reserved up to here; the writer's */
    _Atomic pfs_lsn synced; /* everything below is on disk */
    atomic_bool poisoned;
    bool has_slack; /* the segment of `first` may take space for journal that was trimmed */
};

static unsigned char zeros[CHUNK]; /* never written, so it takes no memory */

static int poisoned(void)
{
    return pfs_fail(PFS_EIO, "the journal failed earlier and accepts nothing more");
}

static int poison(struct pfs_rawlog *log, const char *what)
{
    log->poisoned = true;
    return pfs_context(PFS_EIO, "%s: %s", log->dir, what);
}

static int segment_of(struct pfs_rawlog *log, pfs_lsn lsn, struct pfs_file **file, uint64_t *off)
{
    pfs_lsn start = pfs_segment_start(&log->id, lsn);

    *off = PFS_SEGMENT_HEADER + (lsn - start);
    return pfs_segment_pool_get(log->pool, start, false, file);
}

/* --- open ------------------------------------------------------------------------------------- */

static int alloc(struct pfs_io *io, const char *dir, const struct pfs_segment_id *id,
                 struct pfs_rawlog **out)
{
    struct pfs_rawlog *log = calloc(1, sizeof(*log));

    if (!log)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    pthread_mutex_init(&log->cut_mu, NULL);
    log->io = io;
    log->id = *id;
    log->dir = strdup(dir);
    *out = log;
    if (!log->dir) {
        pfs_rawlog_close(log);
        return pfs_fail(PFS_ENOMEM, "out of memory");
    }
    return 0;
}

void pfs_rawlog_close(struct pfs_rawlog *log)
{
    if (log->pool)
        pfs_segment_pool_close(log->pool);
    pthread_mutex_destroy(&log->cut_mu);
    free(log->dir);
    free(log);
}

static int has_segment(struct pfs_rawlog *log, pfs_lsn start, bool *has_out)
{
    struct pfs_file *file;
    int err = pfs_segment_open(log->io, log->dir, &log->id, start, PFS_IO_RDONLY, &file);

    *has_out = !err;
    if (!err)
        log->io->ops->close(file);
    return err == PFS_ENOENT ? 0 : err;
}

/* Find the end of the valid records; 0: neither the segment of `from` nor one that ends there
 * exists. */
static int find_end(struct pfs_rawlog *log, pfs_lsn first, pfs_lsn from, pfs_lsn *end_out)
{
    pfs_lsn start = pfs_segment_start(&log->id, from);
    struct pfs_reader *reader;
    struct pfs_entry *entries;
    struct pfs_record rec;
    bool there;
    int err = has_segment(log, start, &there);

    *end_out = 0;
    if (!err && !there && from == start && from > first) { /* the next segment may not exist yet */
        err = has_segment(log, from - pfs_segment_size(&log->id), &there);
        *end_out = there ? from : 0;
        return err;
    }
    if (err || !there)
        return err;
    err = pfs_reader_create(log->io, log->dir, &log->id, from, 0, &reader);
    if (err)
        return err;
    while ((err = pfs_reader_next(reader, &rec, &entries)) == 0)
        continue;
    *end_out = pfs_reader_position(reader);
    pfs_reader_destroy(reader);
    return err == PFS_ETORN ? 0 : err;
}

/* Overwrite a range with zeros. */
static int put_zeros(struct pfs_file *file, uint64_t off, uint64_t len)
{
    while (len > 0) {
        struct iovec iov = {.iov_base = zeros, .iov_len = (size_t)pfs_min64(len, CHUNK)};
        int err = file->ops->pwritev(file, &iov, 1, off);

        if (err)
            return err;
        off += iov.iov_len;
        len -= iov.iov_len;
    }
    return 0;
}

/* Erase each header in [lsn, lsn + len), a piece of a segment, that names its own place. */
static int wipe_piece(struct pfs_file *file, uint64_t off, pfs_lsn lsn, unsigned char *buf,
                      size_t len)
{
    int err = file->ops->pread(file, buf, len, off);

    for (size_t at = 0; at + 16 <= len && !err; at += 8)
        if (pfs_get64(buf + at + 8) == lsn + at)
            err = put_zeros(file, off + at, 16);
    return err;
}

/* Make sure that nothing from lsn on can be taken for a record. Durable on return. */
static int wipe_from(struct pfs_rawlog *log, pfs_lsn lsn)
{
    const uint64_t used = pfs_segment_offset(&log->id, lsn);
    pfs_lsn next = pfs_segment_start(&log->id, lsn + pfs_segment_size(&log->id) - 1);
    unsigned char *buf;
    struct pfs_file *file;
    uint64_t off, left;
    int err = pfs_segment_pool_cut(log->pool, next);

    if (err || next == lsn)
        return err;
    err = segment_of(log, lsn, &file, &off);
    if (err)
        return err;
    left = pfs_max64(pfs_segment_filled(&log->id, file), used) - used;
    buf = malloc(pfs_min64(left, CHUNK) + 16);
    if (!buf)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    /* The pieces overlap, so that each header is whole in one of them. */
    for (uint64_t done = 0; done < left && !err; done += CHUNK)
        err = wipe_piece(file, off + done, lsn + done, buf,
                         (size_t)pfs_min64(left - done, CHUNK + 16));
    free(buf);
    return err ? err : file->ops->sync(file);
}

/* Write [from, to) again and sync it. After a failed sync in an earlier process, the kernel still
 * shows bytes that it will never write to disk (see rewrite() in journal.c). */
static int make_durable(struct pfs_rawlog *log, pfs_lsn from, pfs_lsn to)
{
    unsigned char *buf = from < to ? malloc(pfs_min64(to - from, CHUNK)) : NULL;
    struct pfs_file *file = NULL, *last = NULL;
    int err = from < to && !buf ? pfs_fail(PFS_ENOMEM, "out of memory") : 0;

    while (from < to && !err) {
        uint64_t off, left = pfs_segment_size(&log->id) - pfs_segment_offset(&log->id, from);
        struct iovec iov = {.iov_base = buf,
                            .iov_len = (size_t)pfs_min64(pfs_min64(to - from, left), CHUNK)};

        err = segment_of(log, from, &file, &off);
        if (!err && last && last != file)
            err = last->ops->sync(last);
        if (!err)
            err = file->ops->pread(file, buf, iov.iov_len, off);
        if (!err)
            err = file->ops->pwritev(file, &iov, 1, off);
        last = file;
        from += iov.iov_len;
    }
    if (!err && last)
        err = last->ops->sync(last);
    free(buf);
    return err;
}

int pfs_rawlog_open(struct pfs_io *io, const char *dir, const struct pfs_segment_id *id,
                    pfs_lsn first, pfs_lsn from, struct pfs_rawlog **out)
{
    struct pfs_rawlog *log = NULL;
    pfs_lsn end = 0;
    int err = alloc(io, dir, id, &log);

    if (!err && first != 0 && (first > from || first < PFS_LSN_FIRST))
        err =
            pfs_fail(PFS_ECORRUPT, "%s: no journal begins at LSN %s", dir, pfs_lsn_print(first).s);
    if (!err && first != 0)
        err = find_end(log, first, from, &end);
    if (!err && end == 0 && from != first)
        err = pfs_fail(PFS_ECORRUPT, "%s: the segment with LSN %s is missing", dir,
                       pfs_lsn_print(from).s);
    if (!err && end != 0) {
        log->first = first;
        log->end = end;
        err = pfs_segment_pool_open(io, dir, id, first, end, false, &log->pool);
        if (!err)
            err = make_durable(log, from, end);
        if (!err)
            err = wipe_from(log, end);
        log->synced = end;
    }
    if (err) {
        if (log)
            pfs_rawlog_close(log);
        return err;
    }
    *out = log;
    return 0;
}

pfs_lsn pfs_rawlog_end(const struct pfs_rawlog *log)
{
    return log->end;
}

/* --- write ------------------------------------------------------------------------------------ */

static int write_bytes(struct pfs_file *file, uint64_t off, const void *data, uint32_t data_len,
                       uint64_t n_zeros)
{
    struct iovec iov[2] = {
        {.iov_base = (void *)(uintptr_t)data, .iov_len = data_len},
        {.iov_base = zeros, .iov_len = (size_t)pfs_min64(n_zeros, CHUNK)},
    };
    int from = data_len ? 0 : 1, to = n_zeros ? 2 : 1;
    int err = from < to ? file->ops->pwritev(file, iov + from, to - from, off) : 0;

    if (!err && n_zeros > CHUNK)
        err = put_zeros(file, off + data_len + CHUNK, n_zeros - CHUNK);
    return err;
}

int pfs_rawlog_check(struct pfs_rawlog *log, const void *data, uint32_t data_len, pfs_lsn end)
{
    pfs_lsn begin = log->end, at = begin;
    struct pfs_span span;
    struct pfs_file *file;

    if (log->poisoned)
        return poisoned();
    if (!log->pool || end <= begin || data_len > end - begin ||
        pfs_segment_start(&log->id, begin) != pfs_segment_start(&log->id, end - 1))
        return pfs_fail(PFS_ECORRUPT,
                        "%s: %s to %s isn't within one segment, after the journal's end", log->dir,
                        pfs_lsn_print(begin).s, pfs_lsn_print(end).s);
    while (at < end) { /* a span ends with a pad, and more may follow */
        uint64_t off = pfs_min64(at - begin, data_len);

        if (pfs_span_find(&log->id, (const unsigned char *)data + off, data_len - off, true, at,
                          end, &span))
            return pfs_context(PFS_ECORRUPT, "%s", log->dir);
        at = span.end;
    }
    return pfs_segment_pool_get(log->pool, pfs_segment_start(&log->id, begin), true, &file);
}

int pfs_rawlog_write(struct pfs_rawlog *log, const void *data, uint32_t data_len, pfs_lsn end)
{
    pfs_lsn begin = log->end;
    struct pfs_file *file;
    uint64_t off;
    int err = pfs_rawlog_check(log, data, data_len, end);

    if (!err)
        err = segment_of(log, begin, &file, &off);
    if (err)
        return err;
    if (end > log->reserved)
        err = pfs_segment_pool_reserve(log->pool, file, end, &log->reserved);
    if (err)
        return err == PFS_ENOSPC ? err : poison(log, "reserving space failed");
    err =
        write_bytes(file, off, data, data_len,
                    end - begin - data_len + pfs_segment_fill_bytes(&log->id, begin, end - begin));
    if (err == PFS_ENOSPC && !wipe_from(log, begin))
        return pfs_fail(PFS_ENOSPC, "%s: no space for more journal", log->dir);
    if (err)
        return poison(log, "write failed");
    log->end = end;
    log->has_slack |= pfs_segment_offset(&log->id, log->first) > 0; /* that is reserved, too */
    return 0;
}

/* Find the end of the last record up to which the log and `data`, which is [begin, end), are
 * equal. */
static int find_difference(struct pfs_rawlog *log, const unsigned char *data, uint32_t data_len,
                           pfs_lsn begin, pfs_lsn end, pfs_lsn *same_out)
{
    const size_t len = (size_t)(end - begin), with_data = (size_t)pfs_min64(len, data_len);
    unsigned char *here = malloc(len);
    struct pfs_file *file;
    struct pfs_span span;
    uint64_t off = 0;
    size_t at = 0;
    int err = here ? segment_of(log, begin, &file, &off) : pfs_fail(PFS_ENOMEM, "out of memory");

    *same_out = begin;
    if (!err)
        err = file->ops->pread(file, here, len, off);
    while (!err && at < len && here[at] == (at < with_data ? data[at] : 0))
        at++;
    free(here);
    if (err || at == len) {
        *same_out = begin + at;
        return err;
    }
    /* A span ends with a pad, and more may follow. */
    while (pfs_span_find(&log->id, data + pfs_min64(*same_out - begin, data_len),
                         data_len - pfs_min64(*same_out - begin, data_len), true, *same_out,
                         begin + at, &span) == 0)
        *same_out = span.end;
    return 0;
}

int pfs_rawlog_put(struct pfs_rawlog *log, const void *data, uint32_t data_len, pfs_lsn begin,
                   pfs_lsn end)
{
    const pfs_lsn both = pfs_min64(log->end, end);
    pfs_lsn same = begin;
    uint64_t skip;
    int err = 0;

    assert(log->pool && begin >= log->first && begin <= log->end);
    if (end <= begin || pfs_segment_start(&log->id, begin) != pfs_segment_start(&log->id, end - 1))
        return pfs_fail(PFS_ECORRUPT, "%s: %s to %s isn't within one segment", log->dir,
                        pfs_lsn_print(begin).s, pfs_lsn_print(end).s);
    if (both > begin)
        err = find_difference(log, data, data_len, begin, both, &same);
    if (!err && same < both)
        err = pfs_rawlog_truncate(log, same);
    if (err || same == end)
        return err;
    skip = pfs_min64(same - begin, data_len);
    return pfs_rawlog_write(log, (const unsigned char *)data + skip, data_len - (uint32_t)skip,
                            end);
}

int pfs_rawlog_sync(struct pfs_rawlog *log, pfs_lsn lsn)
{
    pfs_lsn from = log->synced, end = log->end;

    assert(lsn <= end);
    if (lsn <= from)
        return 0;
    if (log->poisoned)
        return poisoned();
    if (pfs_segment_pool_sync_range(log->pool, from, end))
        return poison(log, "sync failed");
    log->synced = end;
    return 0;
}

/* --- read ------------------------------------------------------------------------------------- */

int pfs_rawlog_read(struct pfs_rawlog *log, pfs_lsn begin, pfs_lsn limit, void *buf, size_t cap,
                    struct pfs_span *out)
{
    uint64_t off, left = pfs_segment_size(&log->id) - pfs_segment_offset(&log->id, begin);
    struct pfs_file *file;
    size_t len;
    int err;

    limit = pfs_min64(limit, log->end);
    if (!log->pool || begin < log->first || begin >= limit)
        return pfs_fail(PFS_ENOENT, "%s: no journal in [%s, %s)", log->dir, pfs_lsn_print(begin).s,
                        pfs_lsn_print(limit).s);
    len = (size_t)pfs_min64(pfs_min64(limit - begin, left), cap);
    err = segment_of(log, begin, &file, &off);
    if (!err)
        err = file->ops->pread(file, buf, len, off);
    if (err)
        return err;
    err = pfs_span_find(&log->id, buf, len, false, begin, limit, out);
    return err ? pfs_context(PFS_ECORRUPT, "%s: damaged at LSN %s", log->dir,
                             pfs_lsn_print(begin).s)
               : 0;
}

/* --- cut -------------------------------------------------------------------------------------- */

int pfs_rawlog_truncate(struct pfs_rawlog *log, pfs_lsn lsn)
{
    int err;

    if (log->poisoned)
        return poisoned();
    assert(log->pool && lsn >= log->first && lsn <= log->end);
    err = pfs_rawlog_sync(log, lsn);
    pthread_mutex_lock(&log->cut_mu);
    if (!err)
        err = wipe_from(log, lsn);
    if (!err)
        log->end = lsn;
    pthread_mutex_unlock(&log->cut_mu);
    if (err)
        return poison(log, "truncating failed");
    log->synced = pfs_min64(log->synced, lsn);
    return 0;
}

int pfs_rawlog_reset(struct pfs_rawlog *log, pfs_lsn lsn)
{
    struct pfs_file *file;
    int err = 0;

    if (log->poisoned)
        return poisoned();
    assert(lsn >= PFS_LSN_FIRST && lsn % 8 == 0);
    pthread_mutex_lock(&log->cut_mu);
    if (!log->pool)
        err = pfs_segment_pool_open(log->io, log->dir, &log->id, lsn,
                                    pfs_segment_start(&log->id, lsn), false, &log->pool);
    if (!err)
        err = pfs_segment_pool_cut(log->pool, 0);
    if (!err)
        err = pfs_segment_pool_get(log->pool, pfs_segment_start(&log->id, lsn), true, &file);
    if (!err) {
        log->first = lsn;
        log->end = lsn;
        log->synced = lsn;
        log->reserved = 0;
    }
    pthread_mutex_unlock(&log->cut_mu);
    return err ? poison(log, "restarting the journal at another LSN failed") : 0;
}

int pfs_rawlog_trim(struct pfs_rawlog *log, pfs_lsn lsn)
{
    int err;

    if (log->poisoned)
        return poisoned();
    assert(log->pool && lsn <= log->end);
    if (lsn <= log->first)
        return 0;
    log->first = lsn;
    log->has_slack = true;
    err = pfs_segment_pool_trim(log->pool, pfs_segment_start(&log->id, lsn));
    return err ? poison(log, "trimming failed") : 0;
}

int pfs_rawlog_prepare(struct pfs_rawlog *log, bool *wanted_out)
{
    int err = 0;

    *wanted_out = false;
    pthread_mutex_lock(&log->cut_mu);
    if (log->pool && !log->poisoned)
        err =
            pfs_segment_pool_prepare(log->pool, pfs_segment_start(&log->id, log->end), wanted_out);
    pthread_mutex_unlock(&log->cut_mu);
    return err;
}

/* --- shrink ----------------------------------------------------------------------------------- */

/* Make `copy` a durable, sparse segment with the whole log, which lies in one segment. */
static int copy_tail(struct pfs_rawlog *log, struct pfs_file *copy)
{
    const size_t len = (size_t)(log->end - log->first);
    unsigned char *buf = malloc(PFS_SEGMENT_HEADER + len);
    struct pfs_file *file;
    uint64_t off;
    int err;

    if (!buf)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    pfs_segment_encode_header(buf, &log->id, pfs_segment_start(&log->id, log->first));
    err = (copy->ops->truncate ? copy->ops->truncate : copy->ops->allocate)(
        copy, PFS_SEGMENT_HEADER + pfs_segment_size(&log->id));
    if (!err)
        err = write_bytes(copy, 0, buf, PFS_SEGMENT_HEADER, 0);
    if (!err && len > 0 && !(err = segment_of(log, log->first, &file, &off)) &&
        !(err = file->ops->pread(file, buf, len, off)))
        err = write_bytes(copy, off, buf, (uint32_t)len, 0);
    free(buf);
    return err ? err : copy->ops->sync(copy);
}

/* Replace the only segment by such a copy. A crash leaves either file under the name, and both have
 * the whole log. Nothing is appended before the new name is durable. */
static int replace_segment(struct pfs_rawlog *log)
{
    char from[PFS_SEGMENT_NAME], to[PFS_SEGMENT_NAME];
    struct pfs_io *io = log->io;
    struct pfs_segment_pool *pool;
    struct pfs_file *copy;
    int err;

    snprintf(from, sizeof(from), "%s/" SHRUNK_NAME, log->dir);
    pfs_segment_name(to, log->dir, pfs_segment_start(&log->id, log->first));
    (void)!io->ops->unlink(io, from);
    err = io->ops->open(io, from, PFS_IO_RDWR | PFS_IO_CREATE, &copy);
    if (err)
        return err;
    err = copy_tail(log, copy);
    io->ops->close(copy);
    if (err) {
        (void)!io->ops->unlink(io, from);
        return err;
    }
    if (io->ops->rename(io, from, to) || /* opening the pool syncs the directory */
        pfs_segment_pool_open(io, log->dir, &log->id, log->first, log->end, false, &pool))
        return poison(log, "replacing a segment failed");
    pfs_segment_pool_close(log->pool);
    log->pool = pool;
    log->reserved = 0;
    log->has_slack = false;
    return 0;
}

int pfs_rawlog_shrink(struct pfs_rawlog *log)
{
    const pfs_lsn last = pfs_segment_start(&log->id, log->end);

    if (log->poisoned)
        return poisoned();
    if (!log->pool)
        return 0;
    log->has_slack |= pfs_segment_pool_drop_spares(log->pool);
    if (pfs_segment_pool_drop(log->pool, last + pfs_segment_size(&log->id)))
        return poison(log, "removing prepared segments failed");
    if (!log->has_slack || log->first < last || log->end - log->first > CHUNK)
        return 0;
    return replace_segment(log);
}
