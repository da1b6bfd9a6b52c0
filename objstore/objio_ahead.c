/* Read-ahead for objects: detects sequential reads (*streams*), and fetches the following chunks in
 * background tasks. */
#include "base/bytes.h"
#include "base/clock.h"
#include "objstore/objio_impl.h"

#define RUN_MIN       4 /* a few adjacent chunks may be chance */
#define LEFT_OUT_COST 4 /* a skipped chunk costs as much as this many that were read earn */
#define IDLE_NS       (2 * PFS_NS_PER_S)

/* --- tasks ------------------------------------------------------------------------------------ */

static uint32_t cached(struct pfs_obj_io *io, const struct pfs_objio_part *part, uint64_t chunk)
{
    const struct pfs_obj_key key = pfs_obj_chunk_key(&part->object, chunk);

    return io->cache ? pfs_obj_cache_expect(io->cache, &key) : 0;
}

/* Remove chunks that are cached already from both ends. Returns whether any are left. */
static bool trim(struct pfs_obj_io *io, struct pfs_objio_part *part)
{
    uint64_t first = part->first, end = first + part->n; /* only this thread changes them */
    uint32_t len;

    for (; first < end && (len = cached(io, part, first)) > 0; first++) {
        if (len == PFS_OBJ_CHUNK)
            continue;
        pthread_mutex_lock(&io->mu); /* end of the object's last chunk */
        pfs_ahead_ends(io, &part->object, first * PFS_OBJ_CHUNK + len);
        pthread_mutex_unlock(&io->mu);
        return false;
    }
    while (first < end && cached(io, part, end - 1) > 0)
        end--;
    if (first < end)
        pfs_objio_part_shrink(io, part, first, (uint32_t)(end - first));
    return first < end;
}

static uint64_t fetch(void *arg)
{
    struct pfs_objio_fetcher *f = arg;
    struct pfs_obj_io *io = f->io;
    struct pfs_objio_part *part;

    pthread_mutex_lock(&io->mu);
    part = f->part;
    pthread_mutex_unlock(&io->mu);
    if (!part)
        return PFS_NEVER;
    if (!f->task.stopping && trim(io, part))
        pfs_objio_part_fetch(io, part);
    else
        pfs_objio_part_give_up(io, part);
    pfs_objio_part_put(io, part, false);
    pthread_mutex_lock(&io->mu);
    f->part = NULL;
    pthread_mutex_unlock(&io->mu);
    return PFS_NEVER;
}

/* Find a task for one more part, or NULL. Tasks are started when first needed: a process without
 * sequential reads needs no threads for them, and one that becomes a daemon would lose these. */
static struct pfs_objio_fetcher *free_fetcher(struct pfs_obj_io *io)
{
    for (struct pfs_objio_fetcher *f = io->fetchers; f < io->fetchers + PFS_OBJIO_FETCHERS; f++) {
        const struct pfs_task_config config = {io->workers, PFS_LANE_AHEAD, fetch, f, 0};

        if (f->task.started && !f->part)
            return f;
        if (!f->task.started) {
            f->io = io;
            return pfs_task_start(&f->task, &config, PFS_NEVER) ? NULL : f;
        }
    }
    return NULL;
}

void pfs_ahead_stop(struct pfs_obj_io *io)
{
    io->canceled = true;
    for (struct pfs_objio_fetcher *f = io->fetchers; f < io->fetchers + PFS_OBJIO_FETCHERS; f++) {
        pfs_task_stop(&f->task);
        if (f->part) /* it never had its turn */
            (void)fetch(f);
    }
}

/* --- streams ---------------------------------------------------------------------------------- */

static bool is_of(const struct pfs_stream *s, const struct pfs_obj_key *object)
{
    return s->object.a == object->a && s->object.b == object->b;
}

static bool goes_on(const struct pfs_stream *s, uint64_t now)
{
    return s->run >= RUN_MIN && now - s->at_ns < IDLE_NS;
}

/* Whether a read belongs to a stream. Several threads may read one file, each a part of it, so a
 * long stream accepts reads a bit before and after its position. */
static bool belongs(const struct pfs_stream *s, const struct pfs_obj_key *object, uint64_t chunk)
{
    const uint64_t back = s->run >= RUN_MIN ? PFS_STREAM_WINDOW : 1,
                   on = s->run >= RUN_MIN ? PFS_STREAM_WINDOW : 0;

    return s->at_ns && is_of(s, object) && chunk + back >= s->next && chunk <= s->next + on;
}

/* Find the stream that a read belongs to, or one to be replaced: the oldest of those that are no
 * real streams, if there are any. */
static struct pfs_stream *find(struct pfs_obj_io *io, const struct pfs_obj_key *object,
                               uint64_t chunk, uint64_t now, bool *found)
{
    struct pfs_stream *out = &io->streams[0];

    for (unsigned i = 0; i < PFS_OBJIO_STREAMS; i++) {
        struct pfs_stream *s = &io->streams[i];

        *found = belongs(s, object, chunk);
        if (*found)
            return s;
        if (goes_on(s, now) != goes_on(out, now) ? goes_on(out, now) : s->at_ns < out->at_ns)
            out = s;
    }
    return out;
}

/* How many chunks may be fetched ahead of a stream: active streams share the memory. */
static uint64_t share(const struct pfs_obj_io *io, uint64_t now)
{
    unsigned n = 0;

    for (unsigned i = 0; i < PFS_OBJIO_STREAMS; i++)
        n += goes_on(&io->streams[i], now);
    return PFS_OBJIO_CHUNKS * 3 / 4 / (n ? n : 1);
}

/* Fetch ahead at most twice as much as was read, so that little is fetched in vain. */
static void fetch_ahead(struct pfs_obj_file *file, struct pfs_stream *s, uint64_t now)
{
    struct pfs_obj_io *io = file->io;
    const uint64_t may = share(io, now), until = s->next + pfs_min64(2 * s->run, may);
    const uint64_t size = pfs_min64(pfs_min64(s->run, may / 4), PFS_PART_CHUNKS_MAX);

    if (s->ahead < s->next) /* the chunk read last may be the object's last: trim() checks that */
        s->ahead = s->end == UINT64_MAX ? s->next - 1 : s->next;
    for (;;) {
        struct pfs_objio_fetcher *f;
        struct pfs_objio_part *part;
        uint64_t n;

        /* While the object's length is unknown, wait for the last part: the object may end
         * there. */
        if (s->end == UINT64_MAX && s->ahead > 0 &&
            pfs_objio_part_is_coming(io, &s->object, s->ahead - 1))
            return;
        s->ahead = pfs_objio_first_missing_chunk(io, &s->object, s->ahead);
        if (s->ahead >= s->end)
            return;
        n = pfs_min64(size, s->end - s->ahead);
        if (s->ahead + n > until || !(f = free_fetcher(io)))
            return;
        part = pfs_objio_part_begin_ahead(file, s->ahead, (uint32_t)n);
        if (!part)
            return;
        s->ahead = part->first + part->n;
        f->part = part;
        part->task = &f->task;
        pfs_task_wake(&f->task);
    }
}

/* Record that a chunk is read. Returns whether for the first time. Skipped chunks that aren't read
 * soon after are a sign that this is no stream, or that the reader has them from elsewhere. */
static bool advance(struct pfs_stream *s, uint64_t chunk)
{
    const uint64_t on = chunk < s->next ? 0 : chunk + 1 - s->next;
    uint64_t bit = 1, left_out = 0;
    bool first;

    if (on == 0) {
        bit <<= s->next - 1 - chunk;
    } else if (on < PFS_STREAM_WINDOW) {
        left_out = on - (uint64_t)__builtin_popcountll(s->seen >> (PFS_STREAM_WINDOW - on));
        s->seen <<= on;
    } else {
        left_out = on;
        s->seen = ~UINT64_C(0) << 1;
    }
    s->run -= pfs_min64(s->run, LEFT_OUT_COST * left_out);
    first = !(s->seen & bit);
    s->run += first;
    s->seen |= bit;
    s->next += on;
    return first;
}

void pfs_ahead(struct pfs_obj_file *file, uint64_t first, uint64_t end)
{
    const uint64_t now = pfs_mono_coarse_ns(), size = file->size;
    struct pfs_obj_io *io = file->io;
    struct pfs_stream *s;
    uint64_t most;
    bool found, news = false;

    pthread_mutex_lock(&io->mu);
    s = find(io, &file->object, first, now, &found);
    if (!found) {
        *s = (struct pfs_stream){.object = file->object, .next = end, .seen = ~UINT64_C(0)};
        s->end = size == UINT64_MAX ? size : (size + PFS_OBJ_CHUNK - 1) / PFS_OBJ_CHUNK;
    }
    s->at_ns = now;
    most = 2 * s->run + 1; /* a single long read isn't a stream */
    for (uint64_t chunk = first; chunk < end; chunk++)
        if (chunk + PFS_STREAM_WINDOW >= s->next)
            news |= advance(s, chunk);
    s->run = pfs_min64(s->run, most);
    if (news && goes_on(s, now))
        fetch_ahead(file, s, now);
    pthread_mutex_unlock(&io->mu);
}

void pfs_ahead_ends(struct pfs_obj_io *io, const struct pfs_obj_key *object, uint64_t size_bytes)
{
    for (unsigned i = 0; i < PFS_OBJIO_STREAMS; i++)
        if (is_of(&io->streams[i], object))
            io->streams[i].end = (size_bytes + PFS_OBJ_CHUNK - 1) / PFS_OBJ_CHUNK;
}
