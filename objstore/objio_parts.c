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

/* After that, read-ahead that nobody has read may be dropped. */
#define STALE_NS       (5 * PFS_NS_PER_S)
#define PART_BYTES_MAX ((size_t)PFS_PART_CHUNKS_MAX * PFS_OBJ_CHUNK)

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
    io->n_chunks += part->n;
    part->listed = true;
    count(io);
}

static void list_remove(struct pfs_obj_io *io, struct pfs_objio_part *part)
{
    assert(part->listed && io->n_parts > 0 && io->n_chunks >= part->n);
    part->older->newer = part->newer;
    part->newer->older = part->older;
    io->n_parts--;
    io->n_chunks -= part->n;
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

static bool is_of(const struct pfs_objio_part *part, const struct pfs_obj_key *object)
{
    return part->object.a == object->a && part->object.b == object->b;
}

static struct pfs_objio_part *find(struct pfs_obj_io *io, const struct pfs_obj_key *object,
                                   uint64_t chunk)
{
    for (struct pfs_objio_part *p = io->list.older; p != &io->list; p = p->older)
        if (is_of(p, object) && chunk >= p->first && chunk < p->first + p->n)
            return p;
    return NULL;
}

static bool fits(const struct pfs_obj_io *io, uint32_t n)
{
    return io->n_chunks + n <= PFS_OBJIO_CHUNKS && io->n_parts < PFS_OBJIO_PARTS &&
           fits_with_others(io, n);
}

/* Drop the oldest parts until n more chunks fit; for read-ahead, only parts that nobody is expected
 * to need. Stale parts that are also in the cache are always dropped. Returns whether the chunks
 * fit. */
static bool evict_parts(struct pfs_obj_io *io, uint32_t n, bool ahead)
{
    const uint64_t now = pfs_mono_coarse_ns();
    struct pfs_objio_part *next;

    for (struct pfs_objio_part *p = io->list.newer; p != &io->list; p = next) {
        const bool stale = now - p->at_ns > STALE_NS;
        const bool awaited = p->ahead && !p->used_up && !stale;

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
        if (p->users == 0 && pfs_mono_coarse_ns() - p->at_ns > STALE_NS) {
            list_remove(io, p);
            part_free(io, p);
        }
    }
    more = io->n_parts > 0;
    if (!more)
        free_spares(io);
    pthread_mutex_unlock(&io->mu);
    return more ? pfs_mono_ns() + STALE_NS : PFS_NEVER;
}

static void plan_sweep(struct pfs_obj_io *io)
{
    const struct pfs_task_config config = {io->workers, PFS_LANE_VOLUME, sweep, io, STALE_NS};

    if (io->memory && (io->sweeper.started || !pfs_task_start(&io->sweeper, &config, PFS_NEVER)))
        pfs_task_nudge(&io->sweeper);
}

/* Create a part. Its first chunk must be in no part; it ends where the next part begins. */
static struct pfs_objio_part *begin(struct pfs_obj_file *file, uint64_t first, uint32_t n,
                                    bool ahead)
{
    struct pfs_obj_io *io = file->io;
    struct pfs_objio_part *part;

    for (struct pfs_objio_part *p = io->list.newer; p != &io->list; p = p->newer)
        if (is_of(p, &file->object) && p->first >= first)
            n = (uint32_t)pfs_min64(n, p->first - first);
    assert(n > 0 && n <= PFS_PART_CHUNKS_MAX);
    if (!evict_parts(io, n, ahead) && ahead)
        return NULL;
    part = calloc(1, sizeof(*part));
    if (!part)
        return NULL;
    part->object = file->object;
    part->first = first;
    part->n = n;
    part->ahead = ahead;
    part->users = 1;
    part->at_ns = pfs_mono_coarse_ns();
    pfs_buf_init(&part->data, (size_t)n * PFS_OBJ_CHUNK);
    strcpy(part->name, file->name);
    list_add(io, part);
    plan_sweep(io);
    return part;
}

uint64_t pfs_objio_first_missing_chunk(struct pfs_obj_io *io, const struct pfs_obj_key *object,
                                       uint64_t chunk)
{
    const struct pfs_objio_part *part;

    while ((part = find(io, object, chunk)))
        chunk = part->first + part->n;
    return chunk;
}

bool pfs_objio_part_is_coming(struct pfs_obj_io *io, const struct pfs_obj_key *object,
                              uint64_t chunk)
{
    const struct pfs_objio_part *part = find(io, object, chunk);

    return part && part->state == PFS_PART_COMING;
}

struct pfs_objio_part *pfs_objio_part_begin_ahead(struct pfs_obj_file *file, uint64_t first,
                                                  uint32_t n)
{
    return begin(file, first, n, true);
}

void pfs_objio_part_shrink(struct pfs_obj_io *io, struct pfs_objio_part *part, uint64_t first,
                           uint32_t n)
{
    pthread_mutex_lock(&io->mu);
    assert(part->state == PFS_PART_COMING && first >= part->first && n > 0);
    assert(first + n <= part->first + part->n);
    io->n_chunks -= part->n - n;
    part->first = first;
    part->n = n;
    count(io);
    pthread_mutex_unlock(&io->mu);
}

/* The caller holds io->mu. */
static void wait_for(struct pfs_obj_io *io, struct pfs_objio_part *part)
{
    part->users++;
    if (part->state == PFS_PART_COMING) {
        if (part->task)
            pfs_task_hurry(part->task);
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
    if (part)
        wait_for(io, part);
    pthread_mutex_unlock(&io->mu);
    return part;
}

struct pfs_objio_part *pfs_objio_part_get_or_begin(struct pfs_obj_file *file, uint64_t chunk,
                                                   uint32_t n, bool *mine)
{
    struct pfs_obj_io *io = file->io;
    struct pfs_objio_part *part;

    pthread_mutex_lock(&io->mu);
    part = find(io, &file->object, chunk);
    *mine = !part;
    if (part)
        wait_for(io, part);
    else
        part = begin(file, chunk, n, false);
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
        /* Keep read-ahead for its reader; anything else can be read from the cache. */
        if (part->listed && part->stored && (!part->ahead || part->used_up))
            list_remove(io, part);
        if (!part->listed)
            part_free(io, part);
    }
    pthread_mutex_unlock(&io->mu);
}

void pfs_objio_parts_drop(struct pfs_obj_io *io, const struct pfs_obj_key *object, uint64_t first,
                          uint64_t end)
{
    struct pfs_objio_part *next;

    pthread_mutex_lock(&io->mu);
    for (struct pfs_objio_part *p = io->list.newer; p != &io->list; p = next) {
        next = p->newer;
        if (!is_of(p, object) || p->state != PFS_PART_HERE || p->first >= end ||
            p->first + p->n <= first)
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

static int get(struct pfs_obj_io *io, struct pfs_objio_part *part, struct pfs_obj_info *info)
{
    const struct pfs_obj_call call = {.cancel = &io->canceled};
    const uint64_t len = (uint64_t)part->n * PFS_OBJ_CHUNK;
    int err;

    if (len == PART_BYTES_MAX)
        take_spare(io, part);
    err = pfs_buf_reserve(&part->data, (size_t)len);
    if (err)
        return err;
    io->requests++;
    err = pfs_obj_get(io->store, &call, part->name, part->first * PFS_OBJ_CHUNK, len, &part->data,
                      info);
    if (err)
        return err;
    io->fetched_bytes += part->data.len;
    if (part->ahead)
        io->ahead_bytes += part->data.len;
    return 0;
}

/* Store a part in the cache. Returns whether all of it is there now. */
static bool store(struct pfs_obj_io *io, const struct pfs_objio_part *part)
{
    bool all = io->cache != NULL;

    for (size_t off = 0; io->cache && off < part->data.len; off += PFS_OBJ_CHUNK) {
        const struct pfs_obj_key key =
            pfs_obj_chunk_key(&part->object, part->first + off / PFS_OBJ_CHUNK);
        const uint32_t len = (uint32_t)pfs_min64(PFS_OBJ_CHUNK, part->data.len - off);

        all = pfs_obj_cache_put(io->cache, &key, part->data.data + off, len) && all;
    }
    return all;
}

/* The part is stored in the cache before it becomes visible, so a thread that no longer finds it in
 * the list finds it in the cache. */
void pfs_objio_part_fetch(struct pfs_obj_io *io, struct pfs_objio_part *part)
{
    struct pfs_obj_info info;
    int err = get(io, part, &info);
    const bool stored = !err && store(io, part);

    pthread_mutex_lock(&io->mu);
    assert(part->state == PFS_PART_COMING && part->listed);
    part->state = err ? PFS_PART_FAILED : PFS_PART_HERE;
    part->stored = stored;
    if (err) {
        part->err = err;
        snprintf(part->why, sizeof(part->why), "%s", pfs_err_message());
        list_remove(io, part);
    } else {
        pfs_ahead_ends(io, &part->object, info.size_bytes);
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
