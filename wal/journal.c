#include "wal/journal_impl.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "base/clock.h"

#define REWRITE_CHUNK (UINT64_C(1) << 20)
#define CAPACITY_MIN  32

static struct iovec some_zeros(size_t len)
{
    static const unsigned char zeros[PFS_BLOCK_BYTES];

    return (struct iovec){.iov_base = (void *)(uintptr_t)zeros, .iov_len = len};
}

int pfs_journal_create(struct pfs_io *io, const char *dir, const struct pfs_segment_id *id,
                       pfs_lsn first)
{
    struct pfs_segment_pool *pool;
    struct pfs_file *file;
    int err = pfs_segment_pool_open(io, dir, id, first, first, false, &pool);

    if (err)
        return err;
    err = pfs_segment_pool_get(pool, first, true, &file);
    pfs_segment_pool_close(pool);
    return err;
}

static void release(struct pfs_journal *j)
{
    if (j->pool)
        pfs_segment_pool_close(j->pool);
    pthread_mutex_destroy(&j->sync_mu);
    pthread_cond_destroy(&j->sync_done);
    free(j->scratch);
    free(j->iov);
    free(j);
}

/* Grow the append buffers to hold a record with `n_entries` entries. The buffers start small, since
 * few records have many entries, and a mount may have many journals. */
static int ensure_capacity(struct pfs_journal *j, unsigned n_entries)
{
    unsigned capacity = j->capacity ? j->capacity : CAPACITY_MIN;
    unsigned char *scratch;
    struct iovec *iov;

    if (n_entries <= j->capacity)
        return 0;
    while (capacity < n_entries)
        capacity *= 2;
    scratch = malloc(PFS_RECORD_HEADER + (size_t)capacity * PFS_RECORD_ENTRY);
    iov = malloc((2 * (size_t)capacity + 2) * sizeof(*iov)); /* see gather() */
    if (!scratch || !iov) {
        free(scratch);
        free(iov);
        return pfs_fail(PFS_ENOMEM, "out of memory");
    }
    free(j->scratch);
    free(j->iov);
    j->scratch = scratch;
    j->iov = iov;
    j->capacity = capacity;
    return 0;
}

/* Write [from, to) again, so that the next sync covers it. After a failed sync, in an earlier
 * process or during recovery, the kernel still shows pages that it will never write to disk, and
 * the next sync succeeds: only rewriting makes them dirty again. */
static int rewrite(struct pfs_journal *j, pfs_lsn from, pfs_lsn to)
{
    unsigned char *chunk = from < to ? malloc(REWRITE_CHUNK) : NULL;
    int err = from < to && !chunk ? pfs_fail(PFS_ENOMEM, "out of memory") : 0;

    while (from < to && !err) {
        uint64_t off = pfs_segment_offset(&j->id, from);
        size_t len =
            (size_t)pfs_min64(pfs_min64(to - from, REWRITE_CHUNK), pfs_segment_size(&j->id) - off);
        struct iovec iov = {.iov_base = chunk, .iov_len = len};
        struct pfs_file *file;

        err = pfs_segment_pool_get(j->pool, from - off, false, &file);
        if (!err)
            err = file->ops->pread(file, chunk, len, PFS_SEGMENT_HEADER + off);
        if (!err)
            err = file->ops->pwritev(file, &iov, 1, PFS_SEGMENT_HEADER + off);
        from += len;
    }
    free(chunk);
    return err;
}

/* Where the next record goes. The journal's own position advances only once the record is written:
 * what a failed append leaves behind is overwritten by the next one, or found invalid by
 * recovery. */
struct place {
    pfs_lsn end;
    uint64_t prev;
};

/* Write an empty record there, and advance past it. */
static int write_empty(struct pfs_journal *j, struct pfs_file *file, const struct place *at,
                       pfs_lsn durable)
{
    struct pfs_record pad = {.lsn = at->end,
                             .durable = durable,
                             .time_ns = pfs_wall_ns(),
                             .prev = at->prev,
                             .op = PFS_OP_PAD,
                             .len = PFS_RECORD_HEADER};
    struct iovec iov = {.iov_base = j->scratch, .iov_len = PFS_RECORD_HEADER};
    int err;

    pfs_record_encode(&pad, NULL, 0, j->scratch);
    err =
        file->ops->pwritev(file, &iov, 1, PFS_SEGMENT_HEADER + pfs_segment_offset(&j->id, pad.lsn));
    if (err)
        return err;
    j->prev = pad.checksum;
    j->end = pad.lsn + pad.len;
    return 0;
}

/* Begin with an empty record. After the journal's end there may be a record of the previous run of
 * which only a part reached the disk. If the new run wrote the same bytes as the missing part, it
 * would become valid; the empty record overwrites it first. */
static int begin_life(struct pfs_journal *j, pfs_lsn durable)
{
    uint64_t left = pfs_segment_size(&j->id) - pfs_segment_offset(&j->id, j->end);
    struct place at = {.end = j->end + (left < PFS_RECORD_HEADER ? left : 0), .prev = j->prev};
    struct pfs_file *file;
    int err = pfs_segment_pool_get(j->pool, pfs_segment_start(&j->id, at.end), false, &file);

    if (err == PFS_ENOENT)
        return 0; /* the segment doesn't exist, so it holds no old record */
    return err ? err : write_empty(j, file, &at, durable);
}

static int check_first(struct pfs_journal *j, const char *dir, pfs_lsn first)
{
    char name[PFS_SEGMENT_NAME];
    struct pfs_file *file;
    int err = pfs_segment_pool_get(j->pool, first, false, &file);

    if (err != PFS_ENOENT)
        return err;
    pfs_segment_name(name, dir, first);
    return pfs_fail(PFS_ECORRUPT, "%s: missing, so the whole journal is lost", name);
}

int pfs_journal_open(const struct pfs_journal_open *how, struct pfs_journal **out)
{
    struct pfs_journal *j = calloc(1, sizeof(*j));
    int err;

    assert(how->end >= how->start && how->start >= how->first && how->first >= PFS_LSN_FIRST &&
           how->end % 8 == 0);
    if (!j)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    pthread_mutex_init(&j->sync_mu, NULL);
    pthread_cond_init(&j->sync_done, NULL);
    j->id = how->id;
    j->readonly = how->readonly;
    j->problems = how->io->problems;
    j->replica = how->replica;
    j->prev = how->prev;
    j->end = j->durable = j->written_back = j->opened_at = how->end;
    j->rested_at = how->end;
    err = ensure_capacity(j, CAPACITY_MIN);
    if (!err)
        err = pfs_segment_pool_open(how->io, how->dir, &how->id, how->start, how->end,
                                    how->readonly, &j->pool);
    if (!err && !how->replica && !how->follows &&
        how->end == how->first) /* empty, but created with a first segment */
        err = check_first(j, how->dir, how->first);
    if (!err && how->replica) {
        err = begin_life(j, pfs_min64(how->durable, how->end));
    } else if (!err && !how->readonly) {
        err = rewrite(j, pfs_max64(how->start, how->durable), how->end);
        if (!err)
            err = begin_life(j, how->durable);
        if (!err)
            err = pfs_segment_pool_sync_range(j->pool, how->start, j->end);
        j->durable = j->written_back = j->end;
    }
    if (err) {
        release(j);
        return err;
    }
    *out = j;
    return 0;
}

void pfs_journal_attach(struct pfs_journal *j)
{
    j->replica->ops->attach(j->replica, j);
    if (j->end > j->opened_at)
        j->replica->ops->written(j->replica, j->end);
}

int pfs_journal_extend(struct pfs_journal *j, pfs_lsn end, uint64_t prev)
{
    int err = j->end < end ? pfs_segment_pool_extend(j->pool, j->end, end) : 0;

    assert(j->readonly && end >= j->end);
    if (err)
        return err;
    j->prev = prev;
    j->end = end;
    j->durable = end;
    return 0;
}

void pfs_journal_close(struct pfs_journal *j)
{
    release(j);
}

static void tell_replica(struct pfs_journal *j)
{
    if (j->replica)
        j->replica->ops->written(j->replica, j->end);
}

/* Replace a record that could not be written for lack of space. Everything except zeros at its end
 * may be on disk, and would be valid: overwrite it with an empty record, which settle() makes
 * durable before the failure is reported. (Segments have their space reserved, but a copy-on-write
 * disk needs more.) */
static int take_back(struct pfs_journal *j, struct pfs_file *file, const struct place *at)
{
    assert(pfs_segment_offset(&j->id, at->end) + PFS_RECORD_HEADER <= pfs_segment_size(&j->id));
    if (write_empty(j, file, at, pfs_journal_durable(j)))
        return pfs_journal_poison(j, "no space, and the incomplete write can't be undone");
    j->taken_back = j->end;
    tell_replica(j);
    return PFS_ENOSPC;
}

/* The appender's segment that begins at `start`. */
static int segment(struct pfs_journal *j, pfs_lsn start, struct pfs_file **out)
{
    int err = pfs_segment_pool_get(j->pool, start, false, out);

    return err == PFS_ENOENT ? PFS_EAGAIN : err;
}

static int write_at(struct pfs_journal *j, const struct place *at, const struct iovec *iov,
                    int iovcnt, uint64_t len)
{
    struct pfs_file *file;
    int err = segment(j, pfs_segment_start(&j->id, at->end), &file);

    if (err)
        return err;
    if (at->end + len > j->reserved)
        err = pfs_segment_pool_reserve(j->pool, file, at->end + len, &j->reserved);
    if (err == PFS_ENOSPC)
        return err;
    if (!err)
        err = file->ops->pwritev(file, iov, iovcnt,
                                 PFS_SEGMENT_HEADER + pfs_segment_offset(&j->id, at->end));
    if (err == PFS_ENOSPC)
        err = take_back(j, file, at);
    else if (err)
        err = pfs_journal_poison(j, "write failed");
    return err;
}

/* Fill the rest of the segment, `left` bytes, and move on to the next one. */
static int roll(struct pfs_journal *j, struct place *at, uint64_t left)
{
    struct pfs_record pad = {.lsn = at->end,
                             .durable = pfs_journal_durable(j),
                             .time_ns = pfs_wall_ns(),
                             .prev = at->prev,
                             .op = PFS_OP_PAD,
                             .len = (uint32_t)left};
    struct iovec iov = {.iov_base = j->scratch, .iov_len = PFS_RECORD_HEADER};
    struct pfs_file *next;
    int err = segment(j, at->end + left, &next);

    if (err)
        return err;
    if (left >= PFS_RECORD_HEADER) {
        pfs_record_encode(&pad, NULL, 0, j->scratch);
        err = write_at(j, at, &iov, 1, iov.iov_len);
        if (err)
            return err;
        at->prev = pad.checksum;
    }
    at->end += left;
    return 0;
}

/* Append a record's header and entry table, and its payloads with their padding, to the `n`
 * elements of j->iov. Payloads adjacent in memory become one element. Returns the new number. */
static int gather(struct pfs_journal *j, int n, struct iovec header, const struct pfs_append *r)
{
    j->iov[n++] = header;
    for (const struct pfs_entry *e = r->entries; e < r->entries + r->n_entries; e++) {
        unsigned char *data = (unsigned char *)(uintptr_t)e->data;

        if (e->len == 0)
            continue;
        if ((unsigned char *)j->iov[n - 1].iov_base + j->iov[n - 1].iov_len == data)
            j->iov[n - 1].iov_len += e->len;
        else
            j->iov[n++] = (struct iovec){.iov_base = data, .iov_len = e->len};
        if (e->len % 8 != 0)
            j->iov[n++] = some_zeros(8 - e->len % 8);
    }
    return n;
}

/* How many of `n` records, of which the first ends at `end`, can be written together. The others
 * must fit into the space that is already reserved, so that they can't make the first one fail.
 * *entries_out is the capacity that the group needs, in which a header counts as two entries. */
static unsigned count_fitting(const struct pfs_journal *j, pfs_lsn end,
                              const struct pfs_append *records, unsigned n, unsigned *entries_out)
{
    unsigned i = 1;

    *entries_out = records[0].n_entries;
    for (; i < n; i++) {
        const uint32_t len = pfs_record_len(records[i].entries, records[i].n_entries);

        end += len;
        if (len == 0 || end > j->reserved)
            break;
        *entries_out += records[i].n_entries + 2;
    }
    return i;
}

/* Write records one after the other with one system call, and advance past them. */
static int write_group(struct pfs_journal *j, const struct place *at, struct pfs_append *records,
                       unsigned n)
{
    struct pfs_record rec = {.durable = pfs_journal_durable(j), .time_ns = pfs_wall_ns()};
    struct place next = *at;
    unsigned char *header = j->scratch;
    size_t fill;
    int err, n_iov = 0;

    assert(rec.durable <= at->end);
    for (struct pfs_append *r = records; r < records + n; r++) {
        const size_t header_len = PFS_RECORD_HEADER + (size_t)r->n_entries * PFS_RECORD_ENTRY;

        rec.op = (uint8_t)r->op;
        rec.lsn = next.end;
        rec.prev = next.prev;
        pfs_record_encode(&rec, r->entries, r->n_entries, header);
        n_iov = gather(j, n_iov, (struct iovec){.iov_base = header, .iov_len = header_len}, r);
        header += header_len;
        next = (struct place){.end = rec.lsn + rec.len, .prev = rec.checksum};
        r->end = next.end;
    }
    fill = pfs_segment_fill_bytes(&j->id, at->end, next.end - at->end);
    if (fill > 0)
        j->iov[n_iov++] = some_zeros(fill);
    err = write_at(j, at, j->iov, n_iov, next.end - at->end);
    if (err)
        return err;
    j->prev = next.prev;
    j->end = next.end;
    tell_replica(j);
    return 0;
}

int pfs_journal_append_group(struct pfs_journal *j, struct pfs_append *records, unsigned *n)
{
    const uint32_t len = pfs_record_len(records[0].entries, records[0].n_entries);
    const uint64_t left = pfs_segment_size(&j->id) - pfs_segment_offset(&j->id, j->end);
    struct place at = {.end = j->end, .prev = j->prev};
    unsigned n_entries;
    int err;

    if (j->poisoned)
        return pfs_journal_refuse(j);
    if (j->readonly)
        return pfs_fail(PFS_EROFS, "the journal is open read-only");
    if (len == 0 || len > pfs_segment_size(&j->id))
        return pfs_fail(PFS_EINVAL, "a journal record would exceed %u bytes", PFS_RECORD_MAX);
    *n = count_fitting(j, at.end + (len > left ? left : 0) + len, records, *n, &n_entries);
    err = ensure_capacity(j, n_entries);
    if (!err && len > left)
        err = roll(j, &at, left);
    return err ? err : write_group(j, &at, records, *n);
}

int pfs_journal_append(struct pfs_journal *j, enum pfs_op op, struct pfs_entry *entries,
                       unsigned n_entries, pfs_lsn *end_out)
{
    struct pfs_append record = {.op = op, .entries = entries, .n_entries = n_entries};
    unsigned n = 1;
    const int err = pfs_journal_append_group(j, &record, &n);

    if (!err)
        *end_out = record.end;
    return err;
}

pfs_lsn pfs_journal_end(const struct pfs_journal *j)
{
    return j->end;
}

pfs_lsn pfs_journal_durable(const struct pfs_journal *j)
{
    return j->replica ? j->replica->ops->committed(j->replica) : j->durable;
}

uint64_t pfs_journal_prev(const struct pfs_journal *j)
{
    return j->prev;
}

bool pfs_journal_poisoned(const struct pfs_journal *j)
{
    return j->poisoned;
}

bool pfs_journal_fenced(const struct pfs_journal *j)
{
    return j->lost == PFS_EFENCED || (j->replica && j->replica->fenced);
}

int pfs_journal_pread(struct pfs_journal *j, void *buf, size_t len, pfs_lsn pos)
{
    pfs_lsn start = pfs_segment_start(&j->id, pos);
    struct pfs_file *file;
    int err = pfs_segment_pool_get(j->pool, start, false, &file);

    if (err)
        return err;
    return file->ops->pread(file, buf, len, PFS_SEGMENT_HEADER + (pos - start));
}

int pfs_journal_trim(struct pfs_journal *j, pfs_lsn lsn)
{
    assert(lsn <= pfs_journal_durable(j));
    if (j->replica)
        j->replica->ops->trim(j->replica, pfs_segment_start(&j->id, lsn));
    return pfs_segment_pool_trim(j->pool, lsn);
}

void pfs_journal_drop_ready(struct pfs_journal *j)
{
    /* If removing one fails, a later call tries again or the journal uses it. */
    (void)!pfs_segment_pool_drop(j->pool,
                                 pfs_segment_start(&j->id, j->end) + pfs_segment_size(&j->id));
}

void pfs_journal_rest(struct pfs_journal *j)
{
    j->rested_at = j->end;
    pfs_journal_drop_ready(j);
}

void pfs_journal_shrink(struct pfs_journal *j, pfs_lsn lsn)
{
    const pfs_lsn start = pfs_segment_start(&j->id, j->end);
    const uint64_t size = pfs_segment_size(&j->id);
    const uint64_t from = (pfs_max64(lsn, start) - start) / PFS_BLOCK_BYTES * PFS_BLOCK_BYTES;
    const uint64_t to = pfs_round_up(j->end - start, PFS_BLOCK_BYTES);
    struct pfs_file *file;

    assert(lsn <= pfs_journal_durable(j) && !j->replica);
    pfs_journal_rest(j);
    if (pfs_segment_pool_get(j->pool, start, false, &file) || !file->ops->discard)
        return;
    if (from > 0)
        file->ops->discard(file, PFS_SEGMENT_HEADER, from);
    if (to < size)
        file->ops->discard(file, PFS_SEGMENT_HEADER + to, size - to);
    j->reserved = 0;
}

bool pfs_journal_drop_spares(struct pfs_journal *j)
{
    return pfs_segment_pool_drop_spares(j->pool);
}

int pfs_journal_prepare(struct pfs_journal *j, bool *wanted_out)
{
    *wanted_out = false;
    if (j->end - j->rested_at < pfs_segment_size(&j->id) / PFS_JOURNAL_AHEAD)
        return 0;
    return pfs_segment_pool_prepare(j->pool, pfs_segment_start(&j->id, j->end), wanted_out);
}

void pfs_journal_stats(struct pfs_journal *j, struct pfs_journal_stats *out)
{
    pthread_mutex_lock(&j->sync_mu);
    out->syncs = j->syncs;
    out->syncs_shared = j->syncs_shared;
    pthread_mutex_unlock(&j->sync_mu);
    out->end = j->end;
    out->durable = pfs_journal_durable(j);
    pfs_segment_pool_stats(j->pool, &out->start, &out->bytes);
}
