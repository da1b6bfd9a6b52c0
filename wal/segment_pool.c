#include "wal/segment_pool.h"

#include <assert.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/blocking.h"
#include "base/bytes.h"
#include "base/clock.h"

#define READY_GOAL 2
#define SPARE_MAX  16
#define ZERO_CHUNK (UINT64_C(64) << 10) /* may be cached as one page, all of which a sync visits */
#define TMP_NAME   "prepare.tmp"

/* While the journal fills a segment faster than this, it is in a bulk load. Filling new segments
 * with zeros ahead of time would then cost more than it saves, unless a segment gets many syncs: in
 * space that was never written, each of them has to change the filesystem's own records, too. */
#define CALM_NS    (2 * PFS_NS_PER_S)
#define MANY_SYNCS 256

/* With less free space than this, no segment is prepared ahead of time. Spare segments take at most
 * 1/SPARE_PART of the free space: others need it more (fs/store/space/reserve.h). */
#define AHEAD_FROM ((uint64_t)128 << 20)
#define SPARE_PART 16

struct segment {
    pfs_lsn start;
    struct pfs_file *file;
    int pins; /* guarded by seg_mu: users that neither a view nor `durable` protects from a trim */
};

/* A segment without reserved space gets FIRST_BYTES at first, then grows in steps, since a nearly
 * full disk has no room for a whole segment. */
#define FIRST_BYTES (UINT64_C(64) << 10)
#define STEP_BYTES  (UINT64_C(1) << 20)

enum space { SPACE_LATER, SPACE_RESERVED, SPACE_WRITTEN };

struct pfs_segment_pool {
    struct pfs_io *io;
    char *dir;
    struct pfs_segment_id id;
    bool readonly;

    pthread_mutex_t make_mu; /* held while a segment is made; taken before seg_mu */
    uint64_t made_ns;        /* guarded by make_mu: when the last segment was made */
    _Atomic uint64_t syncs;  /* since the last one was prepared */

    pthread_mutex_t seg_mu;
    struct segment *segs; /* guarded by seg_mu: used and prepared ones, ascending, no gaps */
    unsigned n_segs, cap_segs;
    pfs_lsn spares[SPARE_MAX]; /* guarded by seg_mu: names of the closed spare files */
    unsigned n_spares;
};

static uint64_t size_of(const struct pfs_segment_pool *p)
{
    return pfs_segment_size(&p->id);
}

static struct pfs_file *find(struct pfs_segment_pool *p, pfs_lsn start)
{
    pfs_lsn first;

    if (p->n_segs == 0)
        return NULL;
    first = p->segs[0].start;
    if (start < first || (start - first) / size_of(p) >= p->n_segs)
        return NULL;
    return p->segs[(start - first) / size_of(p)].file;
}

static int add_locked(struct pfs_segment_pool *p, pfs_lsn start, struct pfs_file *file)
{
    assert(p->n_segs == 0 || p->segs[p->n_segs - 1].start + size_of(p) == start);
    if (p->n_segs == p->cap_segs) {
        unsigned cap = p->cap_segs ? p->cap_segs * 2 : 64;
        struct segment *grown = realloc(p->segs, cap * sizeof(*grown));

        if (!grown)
            return pfs_fail(PFS_ENOMEM, "out of memory");
        p->segs = grown;
        p->cap_segs = cap;
    }
    p->segs[p->n_segs++] = (struct segment){.start = start, .file = file};
    return 0;
}

static int add(struct pfs_segment_pool *p, pfs_lsn start, struct pfs_file *file)
{
    int err;

    pthread_mutex_lock(&p->seg_mu);
    err = add_locked(p, start, file);
    pthread_mutex_unlock(&p->seg_mu);
    return err;
}

static int remove_segment(struct pfs_segment_pool *p, pfs_lsn start)
{
    char name[PFS_SEGMENT_NAME];
    int err;

    pfs_segment_name(name, p->dir, start);
    err = p->io->ops->unlink(p->io, name);
    return err == PFS_ENOENT ? 0 : err;
}

static int missing(const char *dir, pfs_lsn start)
{
    char name[PFS_SEGMENT_NAME];

    pfs_segment_name(name, dir, start);
    return pfs_fail(PFS_ECORRUPT, "%s: missing, but the journal continues after it", name);
}

/* Open an existing segment at or past `start`; called in order. Segments after `end` are kept only
 * if there is no gap. */
static int adopt(struct pfs_segment_pool *p, pfs_lsn start, pfs_lsn end)
{
    int flags = p->readonly ? PFS_IO_RDONLY : PFS_IO_RDWR;
    bool follows = p->n_segs == 0 || p->segs[p->n_segs - 1].start + size_of(p) == start;
    struct pfs_file *file;
    int err;

    if (start >= end && !follows)
        return p->readonly ? 0 : remove_segment(p, start);
    if (!follows)
        return missing(p->dir, start - size_of(p));
    err = pfs_segment_open(p->io, p->dir, &p->id, start, flags, &file);
    if (err)
        return err;
    err = add(p, start, file);
    if (err)
        p->io->ops->close(file);
    return err;
}

int pfs_segment_pool_open(struct pfs_io *io, const char *dir, const struct pfs_segment_id *id,
                          pfs_lsn start, pfs_lsn end, bool readonly, struct pfs_segment_pool **out)
{
    struct pfs_segment_pool *p = calloc(1, sizeof(*p));
    pfs_lsn *starts = NULL;
    unsigned n = 0;
    int err;

    if (!p)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    p->io = io;
    p->id = *id;
    p->readonly = readonly;
    pthread_mutex_init(&p->make_mu, NULL);
    pthread_mutex_init(&p->seg_mu, NULL);
    p->dir = strdup(dir);
    err =
        p->dir ? pfs_segment_list(io, dir, id, &starts, &n) : pfs_fail(PFS_ENOMEM, "out of memory");
    for (unsigned i = 0; i < n && !err; i++) {
        if (starts[i] >= pfs_segment_start(id, start))
            err = adopt(p, starts[i], end);
        else if (readonly)
            continue;
        else if (p->n_spares < SPARE_MAX)
            p->spares[p->n_spares++] = starts[i];
        else
            err = remove_segment(p, starts[i]);
    }
    free(starts);
    if (!err && pfs_segment_offset(id, end) != 0 && !find(p, pfs_segment_start(id, end)))
        err = missing(dir, pfs_segment_start(id, end));
    if (!err && !readonly) /* the process may have been killed before make() had synced the name */
        err = io->ops->sync_dir(io, dir);
    if (err) {
        pfs_segment_pool_close(p);
        return err;
    }
    *out = p;
    return 0;
}

int pfs_segment_pool_extend(struct pfs_segment_pool *p, pfs_lsn from, pfs_lsn end)
{
    const uint64_t size = size_of(p);
    pfs_lsn next = pfs_segment_start(&p->id, from);
    int err = 0;

    assert(p->readonly && from < end);
    pthread_mutex_lock(&p->seg_mu);
    while (p->n_segs > 0 && p->segs[p->n_segs - 1].start >= from)
        p->io->ops->close(p->segs[--p->n_segs].file);
    if (p->n_segs > 0)
        next = p->segs[p->n_segs - 1].start + size;
    pthread_mutex_unlock(&p->seg_mu);
    for (; next < end && !err; next += size) {
        err = adopt(p, next, end);
        if (err == PFS_ENOENT)
            err = missing(p->dir, next);
    }
    return err;
}

void pfs_segment_pool_close(struct pfs_segment_pool *p)
{
    for (unsigned i = 0; i < p->n_segs; i++)
        p->io->ops->close(p->segs[i].file);
    pthread_mutex_destroy(&p->make_mu);
    pthread_mutex_destroy(&p->seg_mu);
    free(p->segs);
    free(p->dir);
    free(p);
}

static int write_header(struct pfs_segment_pool *p, struct pfs_file *file, pfs_lsn start)
{
    unsigned char header[PFS_SEGMENT_HEADER];
    struct iovec iov = {.iov_base = header, .iov_len = sizeof(header)};

    pfs_segment_encode_header(header, &p->id, start);
    return p->io->ops->pwritev(file, &iov, 1, 0);
}

/* Sync each MiB, so that a commit never finds a whole segment in the disk's queue. */
static int write_zeros(struct pfs_segment_pool *p, struct pfs_file *file)
{
    void *chunk = calloc(1, ZERO_CHUNK);
    struct iovec iov = {.iov_base = chunk, .iov_len = ZERO_CHUNK};
    int err = chunk ? 0 : pfs_fail(PFS_ENOMEM, "out of memory");

    for (uint64_t off = 0; off < size_of(p) && !err; off += iov.iov_len) {
        iov.iov_len = (size_t)pfs_min64(ZERO_CHUNK, size_of(p) - off);
        err = p->io->ops->pwritev(file, &iov, 1, PFS_SEGMENT_HEADER + off);
        if (!err && (off + ZERO_CHUNK) % (1 << 20) == 0 && off + ZERO_CHUNK < size_of(p))
            err = p->io->ops->sync(file); /* make() syncs the rest */
    }
    free(chunk);
    return err;
}

/* Create a new file of full size under the temporary name. */
static int make_fresh(struct pfs_segment_pool *p, const char *tmp, enum space space,
                      struct pfs_file **out)
{
    const bool later = space == SPACE_LATER && p->io->ops->truncate;
    int err = p->io->ops->unlink(p->io, tmp);

    if (err && err != PFS_ENOENT)
        return err;
    err = p->io->ops->open(p->io, tmp, PFS_IO_RDWR | PFS_IO_CREATE, out);
    if (err)
        return err;
    err = (later ? p->io->ops->truncate : p->io->ops->allocate)(*out,
                                                                PFS_SEGMENT_HEADER + size_of(p));
    if (!err && space == SPACE_WRITTEN)
        err = write_zeros(p, *out);
    if (err) {
        p->io->ops->close(*out);
        (void)!p->io->ops->unlink(p->io, tmp);
    }
    return err;
}

static bool take_spare(struct pfs_segment_pool *p, pfs_lsn *spare)
{
    bool found;

    pthread_mutex_lock(&p->seg_mu);
    found = p->n_spares > 0;
    if (found)
        *spare = p->spares[--p->n_spares];
    pthread_mutex_unlock(&p->seg_mu);
    return found;
}

/* Reuse a spare file, still under its old name. One that is unsuitable is deleted. */
static int reuse_spare(struct pfs_segment_pool *p, pfs_lsn spare, char *name, struct pfs_file **out)
{
    uint64_t size;
    int err;

    pfs_segment_name(name, p->dir, spare);
    err = p->io->ops->open(p->io, name, PFS_IO_RDWR, out);
    if (err)
        return err;
    err = p->io->ops->size(*out, &size);
    if (!err && size == PFS_SEGMENT_HEADER + size_of(p))
        return 0;
    p->io->ops->close(*out);
    (void)!p->io->ops->unlink(p->io, name);
    return PFS_ENOENT;
}

/* Create the segment that begins at `start`, durable including its name. The caller holds
 * make_mu. */
static int make(struct pfs_segment_pool *p, pfs_lsn start, enum space space)
{
    char from[PFS_SEGMENT_NAME], to[PFS_SEGMENT_NAME];
    struct pfs_file *file = NULL;
    pfs_lsn spare;
    int err = PFS_ENOENT;

    if (take_spare(p, &spare))
        err = reuse_spare(p, spare, from, &file);
    if (err) {
        snprintf(from, sizeof(from), "%s/" TMP_NAME, p->dir);
        err = make_fresh(p, from, space, &file);
    }
    if (err)
        return err;
    pfs_segment_name(to, p->dir, start);
    err = write_header(p, file, start);
    if (!err)
        err = p->io->ops->sync(file);
    if (!err)
        err = p->io->ops->rename(p->io, from, to);
    if (!err)
        err = p->io->ops->sync_dir(p->io, p->dir);
    if (!err)
        err = add(p, start, file);
    if (err) {
        p->io->ops->close(file);
        (void)!p->io->ops->unlink(p->io, from);
        return pfs_context(err, "cannot create the journal segment for LSN %s",
                           pfs_lsn_print(start).s);
    }
    p->made_ns = pfs_mono_ns();
    return 0;
}

/* Whether there is a spare file, or enough space for a new one. */
static bool has_space(struct pfs_segment_pool *p)
{
    uint64_t have, total;
    bool spare;

    pthread_mutex_lock(&p->seg_mu);
    spare = p->n_spares > 0;
    pthread_mutex_unlock(&p->seg_mu);
    return spare || p->io->ops->space(p->io, &have, &total) || have >= AHEAD_FROM;
}

/* Where the next segment begins: after the last one, or at `first` if there is none. */
static pfs_lsn next_start(struct pfs_segment_pool *p, pfs_lsn first, bool *none)
{
    pfs_lsn next;

    pthread_mutex_lock(&p->seg_mu);
    *none = p->n_segs == 0;
    next = *none ? first : p->segs[p->n_segs - 1].start + size_of(p);
    pthread_mutex_unlock(&p->seg_mu);
    return next;
}

int pfs_segment_pool_make(struct pfs_segment_pool *p, pfs_lsn start)
{
    pfs_lsn next;
    bool only; /* most branches are written only a few bytes */
    int err = 0;

    pfs_blocking();
    pthread_mutex_lock(&p->make_mu);
    next = next_start(p, start, &only);
    if (next <= start) /* otherwise another thread has just created it */
        err = make(p, next, !only && has_space(p) ? SPACE_RESERVED : SPACE_LATER);
    pthread_mutex_unlock(&p->make_mu);
    return err;
}

static struct pfs_file *find_locking(struct pfs_segment_pool *p, pfs_lsn start)
{
    struct pfs_file *file;

    pthread_mutex_lock(&p->seg_mu);
    file = find(p, start);
    pthread_mutex_unlock(&p->seg_mu);
    return file;
}

int pfs_segment_pool_get(struct pfs_segment_pool *p, pfs_lsn start, bool create,
                         struct pfs_file **out)
{
    struct pfs_file *file = find_locking(p, start);

    if (!file && create) {
        int err = pfs_segment_pool_make(p, start);

        if (err)
            return err;
        file = find_locking(p, start);
    }
    if (!file)
        return pfs_fail(PFS_ENOENT, "%s: no segment with LSN %s", p->dir, pfs_lsn_print(start).s);
    *out = file;
    return 0;
}

int pfs_segment_pool_reserve(struct pfs_segment_pool *p, struct pfs_file *file, pfs_lsn end,
                             pfs_lsn *reserved)
{
    const pfs_lsn start = pfs_segment_start(&p->id, end - 1);
    const uint64_t needs = end - start, step = needs <= FIRST_BYTES ? FIRST_BYTES : STEP_BYTES;
    const uint64_t len = pfs_min64((needs + step - 1) / step * step, size_of(p));
    int err = file->ops->allocate(file, PFS_SEGMENT_HEADER + len);

    if (!err)
        *reserved = start + len;
    return err;
}

_Static_assert(PFS_SEGMENT_HEADER % PFS_BLOCK_BYTES == 0, "offsets align as in the segment's file");

size_t pfs_segment_fill_bytes(const struct pfs_segment_id *id, pfs_lsn lsn, uint64_t len)
{
    const uint64_t from = pfs_segment_offset(id, lsn), to = from + len;
    const uint64_t end = pfs_min64(pfs_round_up(to, PFS_BLOCK_BYTES), pfs_segment_size(id));

    return pfs_round_up(from, PFS_BLOCK_BYTES) < to ? (size_t)(end - to) : 0;
}

/* The number of spare segments that the free disk space allows. */
static unsigned spares_wanted(struct pfs_segment_pool *p)
{
    uint64_t have, total;

    if (p->io->ops->space(p->io, &have, &total))
        return SPARE_MAX;
    return (unsigned)pfs_min64(have / SPARE_PART / size_of(p), SPARE_MAX);
}

/* Remove the oldest segment from the table if it is wholly below lsn and unused. Also decides
 * whether to keep it as a spare, so that two concurrent trims don't keep too many. */
static bool take_oldest(struct pfs_segment_pool *p, pfs_lsn lsn, unsigned spares_max,
                        struct segment *old, bool *keep)
{
    bool found;

    pthread_mutex_lock(&p->seg_mu);
    found = p->n_segs > 0 && p->segs[0].start + size_of(p) <= lsn && p->segs[0].pins == 0;
    if (found) {
        *old = p->segs[0];
        memmove(p->segs, p->segs + 1, --p->n_segs * sizeof(*p->segs));
        *keep = p->n_spares < spares_max;
        if (*keep)
            p->spares[p->n_spares++] = old->start;
    }
    pthread_mutex_unlock(&p->seg_mu);
    return found;
}

int pfs_segment_pool_trim(struct pfs_segment_pool *p, pfs_lsn lsn)
{
    /* A read-only journal creates no segments, so it keeps no spare ones. */
    const unsigned spares_max = p->readonly ? 0 : spares_wanted(p);
    struct segment old;
    bool keep;

    while (take_oldest(p, lsn, spares_max, &old, &keep)) {
        p->io->ops->close(old.file);
        if (!keep) {
            int err = remove_segment(p, old.start);

            if (err)
                return err;
        }
    }
    return 0;
}

bool pfs_segment_pool_drop_spares(struct pfs_segment_pool *p)
{
    bool any = false;
    pfs_lsn spare;

    while (take_spare(p, &spare))
        any = remove_segment(p, spare) == 0 || any;
    return any;
}

/* The caller holds make_mu. */
static int drop(struct pfs_segment_pool *p, pfs_lsn lsn)
{
    for (;;) {
        struct segment last = {0};
        int err;

        pthread_mutex_lock(&p->seg_mu);
        if (p->n_segs > 0 && p->segs[p->n_segs - 1].start >= lsn)
            last = p->segs[--p->n_segs];
        pthread_mutex_unlock(&p->seg_mu);
        if (!last.file)
            return 0;
        p->io->ops->close(last.file);
        err = remove_segment(p, last.start);
        if (err)
            return err;
    }
}

int pfs_segment_pool_drop(struct pfs_segment_pool *p, pfs_lsn lsn)
{
    int err;

    if (pthread_mutex_trylock(&p->make_mu))
        return 0;
    err = drop(p, lsn);
    pthread_mutex_unlock(&p->make_mu);
    return err;
}

int pfs_segment_pool_cut(struct pfs_segment_pool *p, pfs_lsn lsn)
{
    int err;

    pthread_mutex_lock(&p->make_mu);
    err = drop(p, lsn);
    pthread_mutex_unlock(&p->make_mu);
    return err ? err : p->io->ops->sync_dir(p->io, p->dir);
}

/* Pin the segment that begins at `start` (by 1) or unpin it (by -1). Returns NULL if it doesn't
 * exist. */
static struct pfs_file *pin(struct pfs_segment_pool *p, pfs_lsn start, int by)
{
    struct pfs_file *file;

    pthread_mutex_lock(&p->seg_mu);
    file = find(p, start);
    if (file)
        p->segs[(start - p->segs[0].start) / size_of(p)].pins += by;
    pthread_mutex_unlock(&p->seg_mu);
    return file;
}

void pfs_segment_pool_writeback(struct pfs_segment_pool *p, pfs_lsn start, uint64_t off,
                                uint64_t len)
{
    struct pfs_file *file = pin(p, start, 1);

    if (!file)
        return;
    file->ops->writeback(file, off, len);
    (void)pin(p, start, -1);
}

int pfs_segment_pool_sync(struct pfs_segment_pool *p, pfs_lsn start)
{
    struct pfs_file *file = pin(p, start, 1);
    int err;

    if (!file)
        return 0;
    err = file->ops->sync(file);
    (void)pin(p, start, -1);
    return err;
}

int pfs_segment_pool_sync_range(struct pfs_segment_pool *p, pfs_lsn from, pfs_lsn to)
{
    int err = 0;

    p->syncs++;
    for (pfs_lsn start = pfs_segment_start(&p->id, from); start < to && !err; start += size_of(p)) {
        struct pfs_file *file;

        err = pfs_segment_pool_get(p, start, false, &file);
        if (!err)
            err = file->ops->sync(file);
    }
    return err;
}

int pfs_segment_pool_prepare(struct pfs_segment_pool *p, pfs_lsn active, bool *wanted_out)
{
    pfs_lsn next;
    bool none;
    int err = 0;

    *wanted_out = false;
    pthread_mutex_lock(&p->make_mu);
    next = next_start(p, active, &none);
    if (next <= active + READY_GOAL * size_of(p) && has_space(p)) {
        bool calm = p->made_ns == 0 || pfs_mono_ns() - p->made_ns > CALM_NS;

        calm |= atomic_exchange(&p->syncs, 0) >= MANY_SYNCS;
        err = make(p, next, calm ? SPACE_WRITTEN : SPACE_RESERVED);
        *wanted_out = !err && next < active + READY_GOAL * size_of(p);
    }
    pthread_mutex_unlock(&p->make_mu);
    return err;
}

void pfs_segment_pool_stats(struct pfs_segment_pool *p, pfs_lsn *start_out, uint64_t *bytes_out)
{
    pthread_mutex_lock(&p->seg_mu);
    *start_out = p->n_segs ? p->segs[0].start : 0;
    *bytes_out = (p->n_segs + p->n_spares) * (PFS_SEGMENT_HEADER + size_of(p));
    pthread_mutex_unlock(&p->seg_mu);
}
