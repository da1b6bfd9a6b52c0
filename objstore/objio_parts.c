/* Manages *parts*: ranges of an object's chunks that are fetched by one request and shared by
 * concurrent readers. Parts are copied to the cache, and evicted from memory when they are stale or
 * exceed the budget. */
#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/blocking.h"
#include "base/bytes.h"
#include "base/clock.h"
#include "objstore/objio_impl.h"

#define PART_BYTES_MAX ((size_t)PFS_PART_CHUNKS_MAX * PFS_OBJ_CHUNK)
#define SHORT_CHUNKS   2 /* a lookup's block spans at most so many */

static uint32_t chunks_of(const struct pfs_objio_range *range)
{
    return (uint32_t)(range->end - range->first);
}

/* --- the list --------------------------------------------------------------------------------- */

/* Tell the shared memory what this io has now. */
static void count(struct pfs_obj_io *io)
{
    const uint64_t n = io->n_chunks + (uint64_t)io->n_spare * PFS_PART_CHUNKS_MAX;

    if (!io->memory)
        return;
    io->memory->chunks += n - io->n_counted;
    io->memory->holders += (unsigned)((n > 0) - (io->n_counted > 0));
    io->n_counted = n;
}

/* Whether the shared memory budget allows `io` to hold n more chunks. */
static bool fits_with_others(const struct pfs_obj_io *io, uint32_t n)
{
    return !io->memory || io->memory->chunks + n <= PFS_OBJIO_ALL_CHUNKS ||
           io->n_counted + n <= PFS_OBJIO_ALL_CHUNKS / (io->memory->holders + 1);
}

static void list_add(struct pfs_obj_io *io, struct pfs_objio_part *part)
{
    part->older = io->list.older;
    part->newer = &io->list;
    part->older->newer = part;
    io->list.older = part;
    io->n_parts++;
    io->n_chunks += chunks_of(&part->range);
    part->listed = true;
    count(io);
}

static void list_remove(struct pfs_obj_io *io, struct pfs_objio_part *part)
{
    assert(part->listed && io->n_parts > 0 && io->n_chunks >= chunks_of(&part->range));
    part->older->newer = part->newer;
    part->newer->older = part->older;
    io->n_parts--;
    io->n_chunks -= chunks_of(&part->range);
    part->listed = false;
    count(io);
}

/* Free a part, but keep buffers of long parts for reuse, because the kernel must clear each page of
 * a new one. */
static void part_free(struct pfs_obj_io *io, struct pfs_objio_part *part)
{
    assert(!part->listed && part->users == 0);
    if (part->data.cap == PART_BYTES_MAX && io->n_spare < PFS_OBJIO_SPARE &&
        fits_with_others(io, PFS_PART_CHUNKS_MAX))
        io->spare[io->n_spare++] = part->data.data;
    else
        pfs_buf_release(&part->data);
    free(part);
    count(io);
}

static void take_spare(struct pfs_obj_io *io, struct pfs_objio_part *part)
{
    pthread_mutex_lock(&io->mu);
    if (io->n_spare > 0) {
        part->data.data = io->spare[--io->n_spare];
        part->data.cap = PART_BYTES_MAX;
        count(io);
    }
    pthread_mutex_unlock(&io->mu);
}

/* Of the parts that have a chunk, the one that has it first. */
static struct pfs_objio_part *find(struct pfs_obj_io *io, const struct pfs_obj_key *object,
                                   uint64_t chunk)
{
    struct pfs_objio_part *best = NULL;

    for (struct pfs_objio_part *p = io->list.older; p != &io->list; p = p->older) {
        if (!pfs_objio_range_has(&p->range, object, chunk))
            continue;
        if (p->state == PFS_PART_HERE)
            return p;
        if (!best || p->due_ns < best->due_ns)
            best = p;
    }
    return best;
}

static bool fits(const struct pfs_obj_io *io, uint32_t n)
{
    return io->n_chunks + n <= PFS_OBJIO_CHUNKS && io->n_parts < PFS_OBJIO_PARTS &&
           fits_with_others(io, n);
}

/* Drop the oldest parts until n more chunks fit; for a prefetch, not those that a reader is
 * expected to need and that the disk cache lacks. Stale parts that are also in the cache are always
 * dropped. Returns whether the chunks fit. */
static bool evict_parts(struct pfs_obj_io *io, uint32_t n, bool ahead)
{
    const uint64_t now = pfs_mono_coarse_ns();
    struct pfs_objio_part *next;

    for (struct pfs_objio_part *p = io->list.newer; p != &io->list; p = next) {
        const bool stale = now - p->at_ns > PFS_OBJIO_STALE_NS;
        const bool awaited = p->ahead && !p->used_up && !p->stored && !stale;

        next = p->newer;
        if (p->users > 0 || (!(stale && p->stored) && (fits(io, n) || (ahead && awaited))))
            continue;
        list_remove(io, p);
        part_free(io, p);
    }
    return fits(io, n);
}

static void free_spares(struct pfs_obj_io *io)
{
    while (io->n_spare > 0)
        free(io->spare[--io->n_spare]);
    count(io);
}

/* Leave the memory to others when it is no longer used here. */
static uint64_t sweep(void *arg)
{
    struct pfs_obj_io *io = arg;
    struct pfs_objio_part *next;
    bool more;

    pthread_mutex_lock(&io->mu);
    for (struct pfs_objio_part *p = io->list.newer; p != &io->list; p = next) {
        next = p->newer;
        if (p->users == 0 && pfs_mono_coarse_ns() - p->at_ns > PFS_OBJIO_STALE_NS) {
            list_remove(io, p);
            part_free(io, p);
        }
    }
    more = io->n_parts > 0;
    if (!more)
        free_spares(io);
    pthread_mutex_unlock(&io->mu);
    return more ? pfs_mono_ns() + PFS_OBJIO_STALE_NS : PFS_NEVER;
}

static void plan_sweep(struct pfs_obj_io *io)
{
    const struct pfs_task_config config = {io->workers, PFS_LANE_VOLUME, sweep, io,
                                           PFS_OBJIO_STALE_NS};

    if (io->memory && (io->sweeper.started || !pfs_task_start(&io->sweeper, &config, PFS_NEVER)))
        pfs_task_nudge(&io->sweeper);
}

/* Create a part that is COMING, and has one reference. */
static struct pfs_objio_part *begin(struct pfs_obj_io *io, const char *name,
                                    const struct pfs_objio_range *range, bool ahead)
{
    const uint32_t n = chunks_of(range);
    struct pfs_objio_part *part;

    assert(n > 0 && n <= PFS_PART_CHUNKS_MAX);
    if (!evict_parts(io, n, ahead) && ahead)
        return NULL;
    part = calloc(1, sizeof(*part));
    if (!part)
        return NULL;
    part->range = *range;
    part->ahead = ahead;
    part->users = 1;
    part->at_ns = pfs_mono_coarse_ns();
    part->due_ns = pfs_mono_ns() +
                   pfs_fetch_cost_ns(&io->cost, (uint64_t)n * PFS_OBJ_CHUNK, io->long_requests);
    pfs_buf_init(&part->data, (size_t)n * PFS_OBJ_CHUNK);
    snprintf(part->name, sizeof(part->name), "%s", name);
    list_add(io, part);
    plan_sweep(io);
    return part;
}

void pfs_objio_parts_trim(struct pfs_obj_io *io, struct pfs_objio_range *range)
{
    const struct pfs_objio_part *part;

    while (range->first < range->end && (part = find(io, &range->object, range->first)))
        range->first = pfs_min64(part->range.end, range->end);
    while (range->first < range->end && (part = find(io, &range->object, range->end - 1)))
        range->end = pfs_max64(part->range.first, range->first);
}

struct pfs_objio_part *pfs_objio_part_begin_ahead(struct pfs_obj_io *io, const char *name,
                                                  const struct pfs_objio_range *range,
                                                  enum pfs_prefetch need)
{
    struct pfs_objio_part *part = begin(io, name, range, true);

    if (part)
        part->is_guess = need == PFS_PREFETCH_GUESS;
    return part;
}

void pfs_objio_part_shrink(struct pfs_obj_io *io, struct pfs_objio_part *part, uint64_t first,
                           uint64_t end)
{
    pthread_mutex_lock(&io->mu);
    assert(part->state == PFS_PART_COMING);
    assert(first >= part->range.first && first < end && end <= part->range.end);
    io->n_chunks -= chunks_of(&part->range) - (end - first);
    part->range.first = first;
    part->range.end = end;
    count(io);
    pthread_mutex_unlock(&io->mu);
}

/* The caller holds io->mu. */
static void wait_for(struct pfs_obj_io *io, struct pfs_objio_part *part)
{
    part->users++;
    if (part->state == PFS_PART_COMING) {
        pthread_mutex_unlock(&io->mu);
        pfs_blocking();
        pthread_mutex_lock(&io->mu);
    }
    while (part->state == PFS_PART_COMING)
        pthread_cond_wait(&io->fetched, &io->mu);
}

struct pfs_objio_part *pfs_objio_part_get(struct pfs_obj_io *io, const struct pfs_obj_key *object,
                                          uint64_t chunk)
{
    struct pfs_objio_part *part;

    pthread_mutex_lock(&io->mu);
    part = find(io, object, chunk);
    if (part && part->state != PFS_PART_HERE)
        part = NULL;
    if (part)
        part->users++;
    pthread_mutex_unlock(&io->mu);
    return part;
}

/* Whether a guess will probably arrive before a small request would. One that is long overdue may
 * take any time. */
static bool is_imminent(const struct pfs_obj_io *io, const struct pfs_objio_part *part)
{
    const uint64_t now_ns = pfs_mono_ns(), latency_ns = io->cost.latency_ns;

    return part->due_ns <= now_ns + latency_ns && now_ns <= part->due_ns + latency_ns;
}

/* Begin the part for a reader that has found none to wait for. The caller holds io->mu. */
static struct pfs_objio_part *begin_for_reader(struct pfs_obj_file *file,
                                               struct pfs_objio_range *range, bool is_short)
{
    struct pfs_obj_io *io = file->io;
    struct pfs_objio_part *part =
        pfs_ahead_take(io, &file->object, range->first, PFS_PREFETCH_SURE);

    if (!part && !is_short)
        part = pfs_ahead_take(io, &file->object, range->first, PFS_PREFETCH_GUESS);
    if (part)
        return part;
    for (struct pfs_objio_part *p = io->list.newer; p != &io->list; p = p->newer)
        if (pfs_obj_key_equal(&p->range.object, &file->object) && p->range.first > range->first)
            range->end = pfs_min64(range->end, p->range.first);
    return begin(io, file->name, range, false);
}

struct pfs_objio_part *pfs_objio_part_get_or_begin(struct pfs_obj_file *file, uint64_t chunk,
                                                   uint64_t end, bool *mine)
{
    struct pfs_objio_range range = {file->object, chunk, end};
    const bool is_short = chunks_of(&range) <= SHORT_CHUNKS;
    struct pfs_obj_io *io = file->io;
    struct pfs_objio_part *part;

    pthread_mutex_lock(&io->mu);
    part = find(io, &file->object, chunk);
    *mine = !part || (part->state == PFS_PART_COMING && part->is_guess && is_short &&
                      !is_imminent(io, part));
    if (*mine)
        part = begin_for_reader(file, &range, is_short);
    else
        wait_for(io, part);
    pthread_mutex_unlock(&io->mu);
    return part;
}

void pfs_objio_part_put(struct pfs_obj_io *io, struct pfs_objio_part *part, bool used_up)
{
    pthread_mutex_lock(&io->mu);
    assert(part->users > 0);
    part->used_up |= used_up;
    part->at_ns = pfs_mono_coarse_ns();
    if (--part->users == 0) {
        /* Keep a prefetched part for its reader; anything else can be read from the cache. */
        const bool is_awaited = part->ahead && !part->is_guess && !part->used_up;

        if (part->listed && part->stored && !is_awaited)
            list_remove(io, part);
        if (!part->listed)
            part_free(io, part);
    }
    if (used_up) /* wishes may be waiting for this memory */
        pfs_ahead_wake(io);
    pthread_mutex_unlock(&io->mu);
}

void pfs_objio_parts_drop(struct pfs_obj_io *io, const struct pfs_obj_key *object, uint64_t first,
                          uint64_t end)
{
    struct pfs_objio_part *next;

    pthread_mutex_lock(&io->mu);
    for (struct pfs_objio_part *p = io->list.newer; p != &io->list; p = next) {
        next = p->newer;
        if (!pfs_obj_key_equal(&p->range.object, object) || p->state != PFS_PART_HERE ||
            p->range.first >= end || p->range.end <= first)
            continue;
        list_remove(io, p);
        if (p->users == 0)
            part_free(io, p);
    }
    pthread_mutex_unlock(&io->mu);
}

void pfs_objio_parts_release(struct pfs_obj_io *io)
{
    pfs_task_stop(&io->sweeper);
    while (io->list.newer != &io->list) {
        struct pfs_objio_part *part = io->list.newer;

        list_remove(io, part);
        part_free(io, part);
    }
    assert(io->n_parts == 0 && io->n_chunks == 0);
    free_spares(io);
}

/* --- fetching --------------------------------------------------------------------------------- */

static int get(struct pfs_obj_io *io, struct pfs_objio_part *part)
{
    const struct pfs_obj_call call = {.cancel = &io->canceled};
    const uint64_t len = (uint64_t)chunks_of(&part->range) * PFS_OBJ_CHUNK;
    const uint64_t began_ns = pfs_mono_ns();
    const unsigned is_long = chunks_of(&part->range) > SHORT_CHUNKS;
    unsigned others; /* the sum of two counts: at the beginning and at the end */
    int err;

    if (len == PART_BYTES_MAX)
        take_spare(io, part);
    err = pfs_buf_reserve(&part->data, (size_t)len);
    if (err)
        return err;
    io->requests++;
    others = atomic_fetch_add(&io->long_requests, is_long);
    err = pfs_obj_get(io->store, &call, part->name, part->range.first * PFS_OBJ_CHUNK, len,
                      &part->data, NULL);
    others += atomic_fetch_sub(&io->long_requests, is_long) - is_long;
    if (err)
        return err;
    if (!is_long)
        pfs_fetch_cost_note_miss(&io->cost, pfs_mono_ns() - began_ns);
    else if (part->is_guess)
        pfs_fetch_cost_note_guess(&io->cost, part->data.len, pfs_mono_ns() - began_ns, others / 2);
    io->fetched_bytes += part->data.len;
    if (part->ahead)
        io->ahead_bytes += part->data.len;
    if (part->is_guess)
        pfs_fetch_account_spend(io->account, part->data.len);
    return 0;
}

/* Store a part in the cache. Returns whether all of it is there now. */
static bool store(struct pfs_obj_io *io, const struct pfs_objio_part *part)
{
    bool all = io->cache != NULL;

    for (size_t off = 0; io->cache && off < part->data.len; off += PFS_OBJ_CHUNK) {
        const struct pfs_obj_key key =
            pfs_obj_chunk_key(&part->range.object, part->range.first + off / PFS_OBJ_CHUNK);
        const uint32_t len = (uint32_t)pfs_min64(PFS_OBJ_CHUNK, part->data.len - off);

        all = pfs_obj_cache_put(io->cache, &key, part->data.data + off, len) && all;
    }
    return all;
}

/* The part is stored in the cache before it becomes visible, so a thread that no longer finds it in
 * the list finds it in the cache. */
void pfs_objio_part_fetch(struct pfs_obj_io *io, struct pfs_objio_part *part)
{
    const int err = get(io, part);
    const bool stored = !err && store(io, part);

    if (part->is_guess && !err && !stored)
        pfs_fetch_account_forfeit(io->account);
    pthread_mutex_lock(&io->mu);
    assert(part->state == PFS_PART_COMING && part->listed);
    part->state = err ? PFS_PART_FAILED : PFS_PART_HERE;
    part->stored = stored;
    if (err) {
        part->err = err;
        snprintf(part->why, sizeof(part->why), "%s", pfs_err_message());
        list_remove(io, part);
    }
    pthread_cond_broadcast(&io->fetched);
    pthread_mutex_unlock(&io->mu);
}

void pfs_objio_part_give_up(struct pfs_obj_io *io, struct pfs_objio_part *part)
{
    pthread_mutex_lock(&io->mu);
    assert(part->state == PFS_PART_COMING);
    part->state = PFS_PART_FAILED;
    list_remove(io, part);
    pthread_cond_broadcast(&io->fetched);
    pthread_mutex_unlock(&io->mu);
}
