/* The disk cache of a served volume's pages. Neighbouring pages share a chunk of the cache, so that
 * a scan reads and writes a whole chunk at once. */
#include "fs/serve/disk_pages.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "base/checksum.h"
#include "fs/serve/calls.h"
#include "fs/serve/copy_queue.h"
#include "fs/store/stats_json.h"

/* Successive pages in one chunk. */
struct run {
    struct pfs_obj_key chunk;
    unsigned i, n;    /* index of the first one among the caller's pages; their number */
    uint32_t at, len; /* bytes in the chunk */
};

/* Move to the next run of pages that have a bit in `which`. *r is all zeros at first. */
static bool next_run(const struct pfs_disk_pages *disk, uint32_t branch,
                     const struct pfs_key *first, uint64_t which, struct run *r)
{
    const uint32_t page_size = disk->config.page_size, per_chunk = PFS_OBJ_CHUNK / page_size;
    uint64_t name[5] = {[2] = branch, [3] = first->a}, block;

    for (r->i += r->n; r->i < 64 && !(which >> r->i & 1);)
        r->i++;
    if (r->i == 64)
        return false;
    block = first->b + r->i;
    for (r->n = 1; r->i + r->n < 64 && which >> (r->i + r->n) & 1 && (block + r->n) % per_chunk;)
        r->n++;
    memcpy(name, disk->config.uuid, sizeof(disk->config.uuid));
    name[4] = block / per_chunk;
    r->chunk.a = pfs_hash(name, sizeof(name), 1);
    r->chunk.b = pfs_hash(name, sizeof(name), 2);
    r->at = (uint32_t)(block % per_chunk) * page_size;
    r->len = r->n * page_size;
    return true;
}

static struct pfs_copy_job *begin_job(struct pfs_disk_pages *disk, enum pfs_copy_action action,
                                      const struct run *r, uint32_t len)
{
    return pfs_copy_queue_begin(disk->queue, action, &r->chunk, r->at, len);
}

/* Queue a job, if it fits. */
static void add_job(struct pfs_disk_pages *disk, enum pfs_copy_action action, const struct run *r,
                    const void *bytes, uint32_t len)
{
    struct pfs_copy_job *job = begin_job(disk, action, r, len);

    if (job && len > 0)
        memcpy(job->bytes, bytes, len);
    pfs_copy_queue_submit(disk->queue, job);
}

uint64_t pfs_disk_pages_present(struct pfs_disk_pages *disk, uint32_t branch,
                                const struct pfs_key *first, unsigned n, bool soon)
{
    const uint32_t page_size = disk->config.page_size;
    uint64_t present = 0;

    for (struct run r = {0}; next_run(disk, branch, first, pfs_low_bits(n), &r);) {
        const uint32_t parts = pfs_obj_cache_parts(disk->cache, &r.chunk, soon);

        for (unsigned i = 0; i < r.n; i++)
            present |= (uint64_t)(parts >> (r.at + i * page_size) / PFS_OBJ_PART & 1) << (r.i + i);
    }
    return present;
}

uint64_t pfs_disk_pages_read(struct pfs_disk_pages *disk, uint32_t branch,
                             const struct pfs_key *first, uint64_t which, void *pages)
{
    uint64_t read = 0;

    for (struct run r = {0}; next_run(disk, branch, first, which, &r);) {
        bool due = false;

        if (pfs_obj_cache_peek(disk->cache, &r.chunk, r.at, r.len,
                               (char *)pages + (size_t)r.i * disk->config.page_size, &due))
            read |= pfs_low_bits(r.n) << r.i;
        if (due)
            add_job(disk, PFS_COPY_CREDIT, &r, NULL, 0);
    }
    return read;
}

void pfs_disk_pages_write(struct pfs_disk_pages *disk, uint32_t branch, const struct pfs_key *first,
                          uint64_t which, const struct pfs_version *versions)
{
    const uint32_t page_size = disk->config.page_size;

    for (struct run r = {0}; next_run(disk, branch, first, which, &r);) {
        struct pfs_copy_job *job = begin_job(disk, PFS_COPY_PUT, &r, r.len);

        for (size_t i = 0; job && i < r.n; i++) {
            const struct pfs_version *v = &versions[r.i + i];

            assert(v->len > 0 && v->len <= page_size);
            memcpy(job->bytes + i * page_size, v->data, v->len);
            memset(job->bytes + i * page_size + v->len, 0, page_size - v->len);
        }
        pfs_copy_queue_submit(disk->queue, job);
    }
}

/* --- for stores ------------------------------------------------------------------------------- */

static void put_copies(struct pfs_page_copies *copies, uint32_t branch, const struct pfs_key *first,
                       unsigned n, const void *pages)
{
    struct pfs_disk_pages *disk = (struct pfs_disk_pages *)copies;

    for (struct run r = {0}; next_run(disk, branch, first, pfs_low_bits(n), &r);)
        add_job(disk, PFS_COPY_PUT, &r, (const char *)pages + (size_t)r.i * disk->config.page_size,
                r.len);
}

static void patch_copy(struct pfs_page_copies *copies, uint32_t branch, const struct pfs_key *key,
                       const void *deltas, uint32_t len)
{
    struct pfs_disk_pages *disk = (struct pfs_disk_pages *)copies;
    struct run r = {0};

    if (next_run(disk, branch, key, 1, &r))
        add_job(disk, PFS_COPY_PATCH, &r, deltas, len);
}

static bool is_busy(struct pfs_page_copies *copies)
{
    return pfs_copy_queue_is_busy(((struct pfs_disk_pages *)copies)->queue);
}

/* --- the object ------------------------------------------------------------------------------- */

int pfs_disk_pages_open(const struct pfs_disk_pages_config *config, struct pfs_disk_pages **out)
{
    struct pfs_disk_pages *disk = calloc(1, sizeof(*disk));
    int err;

    assert(config->page_size % PFS_OBJ_PART == 0 && PFS_OBJ_CHUNK % config->page_size == 0);
    if (!disk)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    err = pfs_obj_cache_open_private(config->dir, "served", config->bytes, &disk->cache);
    if (!err && !(disk->queue = pfs_copy_queue_create(disk->cache, config->page_size)))
        err = pfs_fail(PFS_ENOMEM, "out of memory");
    if (err) {
        pfs_disk_pages_close(disk);
        return err;
    }
    pfs_obj_cache_clear_if_disk_full(disk->cache);
    disk->base.put = put_copies;
    disk->base.patch = patch_copy;
    disk->base.is_busy = is_busy;
    disk->config = *config;
    disk->config.dir = NULL;
    *out = disk;
    return 0;
}

void pfs_disk_pages_close(struct pfs_disk_pages *disk)
{
    if (!disk)
        return;
    pfs_copy_queue_destroy(disk->queue);
    pfs_obj_cache_close(disk->cache);
    free(disk);
}

void pfs_disk_pages_review(struct pfs_disk_pages *disk, uint64_t traits)
{
    if (!disk)
        return;
    disk->base.in_use = !(traits & PFS_SERVED_ENCRYPTED) || disk->config.even_encrypted;
    if (disk->base.in_use)
        add_job(disk, PFS_COPY_GIVE_WAY, &(struct run){0}, NULL, 0);
}

#define STAT(field) PFS_METRIC_AT(struct pfs_disk_pages_stats, field)

const struct pfs_metric pfs_disk_pages_metrics[] = {
    {"hits", PFS_COUNTER, PFS_UNIT_NONE, "pages that were read from this machine's disk",
     STAT(hits)},
    {"misses", PFS_COUNTER, PFS_UNIT_NONE, "pages whose data a pageserver had to send",
     STAT(misses)},
    {"used_bytes", PFS_GAUGE, PFS_UNIT_BYTES, "disk space that it takes, for all mounts",
     STAT(used_bytes)},
    {"size_bytes", PFS_GAUGE, PFS_UNIT_BYTES, "the most that it may take", STAT(size_bytes)},
    {"in_use", PFS_GAUGE, PFS_UNIT_SWITCH, "false: the volume is encrypted", STAT(in_use)},
    {0},
};

json_t *pfs_disk_pages_status(struct pfs_disk_pages *disk)
{
    struct pfs_disk_pages_stats stats = {
        .hits = disk->hits, .misses = disk->misses, .in_use = disk->base.in_use};
    struct pfs_obj_cache_stats file;
    json_t *j = json_object();

    pfs_obj_cache_stats(disk->cache, &file);
    stats.used_bytes = file.used_bytes;
    stats.size_bytes = file.size_bytes;
    pfs_json_set_metrics(j, pfs_disk_pages_metrics, &stats);
    return j;
}
