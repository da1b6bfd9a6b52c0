/* The queue of ranges to prefetch, and the tasks that fetch them. Everything that is fetched before
 * it is read goes through this queue: what scans announce, regions with many misses, a server's
 * start, and the warm-up. A reader's own request never waits in it. */
#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "base/clock.h"
#include "objstore/objio_impl.h"

#define WISHES_MAX 256

_Static_assert(PFS_FETCH_REGION_BYTES == (uint64_t)PFS_PART_CHUNKS_MAX * PFS_OBJ_CHUNK,
               "one request fetches a region");

/* --- the queue; the caller holds io->mu ------------------------------------------------------- */

static void unqueue(struct pfs_obj_io *io, struct pfs_objio_wish **link)
{
    struct pfs_objio_wish *wish = *link;

    assert(io->n_wishes > 0);
    *link = wish->next;
    io->n_wishes--;
    free(wish);
}

/* Extend a wish to chunks that overlap or adjoin it, if one request can fetch both. */
static bool merge(struct pfs_objio_wish *wish, const struct pfs_objio_range *range)
{
    struct pfs_objio_range *old = &wish->range;
    const uint64_t first = pfs_min64(old->first, range->first);
    const uint64_t end = pfs_max64(old->end, range->end);

    if (!pfs_obj_key_equal(&old->object, &range->object) || range->first > old->end ||
        old->first > range->end || end - first > PFS_PART_CHUNKS_MAX)
        return false;
    old->first = first;
    old->end = end;
    return true;
}

/* Queue a range. If the queue is full, it isn't prefetched, and readers fetch it themselves. */
static void enqueue(struct pfs_obj_file *file, const struct pfs_objio_range *range,
                    enum pfs_prefetch need)
{
    struct pfs_obj_io *io = file->io;
    struct pfs_objio_wish **link = &io->wishes[need], *wish;
    const size_t name_bytes = strlen(file->name) + 1;

    for (; *link; link = &(*link)->next)
        if (merge(*link, range))
            return;
    if (io->n_wishes >= WISHES_MAX && need == PFS_PREFETCH_SURE && io->wishes[PFS_PREFETCH_GUESS])
        unqueue(io, &io->wishes[PFS_PREFETCH_GUESS]);
    wish = io->n_wishes < WISHES_MAX ? malloc(sizeof(*wish) + name_bytes) : NULL;
    if (!wish)
        return;
    wish->next = NULL;
    wish->range = *range;
    wish->at_ns = pfs_mono_coarse_ns();
    memcpy(wish->name, file->name, name_bytes);
    *link = wish;
    io->n_wishes++;
}

static bool may_guess(struct pfs_obj_io *io)
{
    return io->account && pfs_fetch_account_may_guess(io->account);
}

/* A range that has been queued for long is probably no longer wanted. If it is, dropping it only
 * makes its reader send a request. */
static bool is_obsolete(struct pfs_obj_io *io, const struct pfs_objio_wish *wish,
                        enum pfs_prefetch need)
{
    if (need == PFS_PREFETCH_GUESS)
        return !may_guess(io);
    return pfs_mono_coarse_ns() - wish->at_ns > PFS_OBJIO_STALE_NS;
}

/* Turn a wish into a part. Returns false if it has to wait for memory. *out is NULL if nothing is
 * left to fetch. */
static bool begin_wish(struct pfs_obj_io *io, struct pfs_objio_wish **link, enum pfs_prefetch need,
                       struct pfs_objio_part **out)
{
    struct pfs_objio_wish *wish = *link;

    *out = NULL;
    pfs_objio_parts_trim(io, &wish->range);
    if (wish->range.first < wish->range.end && !is_obsolete(io, wish, need)) {
        *out = pfs_objio_part_begin_ahead(io, wish->name, &wish->range, need);
        if (!*out)
            return false;
    }
    unqueue(io, link);
    return true;
}

/* Begin the most urgent part. Returns NULL if there is none, or no memory for it. */
static struct pfs_objio_part *next_part(struct pfs_obj_io *io)
{
    struct pfs_objio_part *part = NULL;

    for (enum pfs_prefetch need = 0; need < PFS_PREFETCH_NEEDS; need++)
        while (!part && io->wishes[need])
            if (!begin_wish(io, &io->wishes[need], need, &part))
                return NULL;
    return part;
}

struct pfs_objio_part *pfs_ahead_take(struct pfs_obj_io *io, const struct pfs_obj_key *object,
                                      uint64_t chunk, enum pfs_prefetch need)
{
    struct pfs_objio_part *part = NULL;

    for (struct pfs_objio_wish **link = &io->wishes[need]; *link; link = &(*link)->next) {
        if (!pfs_objio_range_has(&(*link)->range, object, chunk))
            continue;
        if (!begin_wish(io, link, need, &part))
            unqueue(io, link);
        break;
    }
    return part;
}

/* --- tasks ------------------------------------------------------------------------------------ */

/* Remove chunks that are cached already from both ends. Returns whether any are left. The kernel
 * starts to read the cached ones if they are sure to be needed. */
static bool trim(struct pfs_obj_io *io, struct pfs_objio_part *part)
{
    const bool soon = !part->is_guess;
    uint64_t first = part->range.first, end = part->range.end; /* only this thread changes them */

    while (first < end && pfs_objio_is_cached(io, &part->range.object, first, soon))
        first++;
    while (first < end && pfs_objio_is_cached(io, &part->range.object, end - 1, soon))
        end--;
    if (first < end)
        pfs_objio_part_shrink(io, part, first, end);
    return first < end;
}

void pfs_ahead_fetch(struct pfs_obj_io *io, struct pfs_objio_part *part)
{
    if (!io->canceled && trim(io, part))
        pfs_objio_part_fetch(io, part);
    else
        pfs_objio_part_give_up(io, part);
}

/* A run fetches one part, so that the volumes of a pageserver take turns. */
static uint64_t run_fetcher(void *arg)
{
    struct pfs_objio_fetcher *f = arg;
    struct pfs_obj_io *io = f->io;
    struct pfs_objio_part *part;

    pthread_mutex_lock(&io->mu);
    part = next_part(io);
    f->is_busy = part != NULL;
    pthread_mutex_unlock(&io->mu);
    if (!part)
        return PFS_NEVER;
    pfs_ahead_fetch(io, part);
    pfs_objio_part_put(io, part, false);
    return 0;
}

static bool start_fetcher(struct pfs_obj_io *io, struct pfs_objio_fetcher *f)
{
    const struct pfs_task_config config = {io->workers, PFS_LANE_AHEAD, run_fetcher, f, 0};

    if (f->task.started)
        return true;
    f->io = io;
    return pfs_task_start(&f->task, &config, PFS_NEVER) == 0;
}

void pfs_ahead_start(struct pfs_obj_io *io)
{
    (void)start_fetcher(io, &io->fetchers[0]);
}

void pfs_ahead_wake(struct pfs_obj_io *io)
{
    const unsigned n = io->canceled ? 0 : (unsigned)pfs_min64(io->n_wishes, PFS_OBJIO_FETCHERS);

    for (unsigned i = 0, woken = 0; i < PFS_OBJIO_FETCHERS && woken < n; i++) {
        struct pfs_objio_fetcher *f = &io->fetchers[i];

        if (f->is_busy)
            continue;
        if (!start_fetcher(io, f))
            return;
        f->is_busy = true;
        pfs_task_wake(&f->task);
        woken++;
    }
}

void pfs_ahead_stop(struct pfs_obj_io *io)
{
    pthread_mutex_lock(&io->mu);
    io->canceled = true;
    for (enum pfs_prefetch need = 0; need < PFS_PREFETCH_NEEDS; need++)
        while (io->wishes[need])
            unqueue(io, &io->wishes[need]);
    pthread_mutex_unlock(&io->mu);
    for (unsigned i = 0; i < PFS_OBJIO_FETCHERS; i++)
        pfs_task_stop(&io->fetchers[i].task);
}

/* --- what is wanted --------------------------------------------------------------------------- */

void pfs_ahead_add(struct pfs_obj_file *file, uint64_t first, uint64_t end, enum pfs_prefetch need)
{
    struct pfs_obj_io *io = file->io;

    if (need == PFS_PREFETCH_GUESS && !may_guess(io))
        return;
    pthread_mutex_lock(&io->mu);
    for (; first < end && !io->canceled; first += PFS_PART_CHUNKS_MAX) {
        struct pfs_objio_range range = {file->object, first,
                                        pfs_min64(first + PFS_PART_CHUNKS_MAX, end)};

        pfs_objio_parts_trim(io, &range);
        if (range.first < range.end)
            enqueue(file, &range, need);
    }
    pfs_ahead_wake(io);
    pthread_mutex_unlock(&io->mu);
}

void pfs_ahead_note_miss(struct pfs_obj_file *file, uint64_t chunk)
{
    struct pfs_obj_io *io = file->io;
    const uint64_t first = chunk - chunk % PFS_PART_CHUNKS_MAX;
    const uint64_t hash = pfs_obj_chunk_key(&file->object, first).a;

    if (io->account && pfs_fetch_account_miss(io->account, &io->cost, hash))
        pfs_ahead_add(file, first, first + PFS_PART_CHUNKS_MAX, PFS_PREFETCH_GUESS);
}
