/* Neighbouring pages share a chunk of the cache, so that a scan reads and writes it at once. */
#include "fs/serve/disk_pages.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "base/checksum.h"
#include "fs/serve/calls.h"
#include "fs/store/stats_json.h"
#include "objstore/cache.h"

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

    for (struct run r = {0}; next_run(disk, branch, first, which, &r);)
        if (pfs_obj_cache_get(disk->cache, &r.chunk, r.at, r.len,
                              (char *)pages + (size_t)r.i * disk->config.page_size))
            read |= pfs_low_bits(r.n) << r.i;
    return read;
}

void pfs_disk_pages_write(struct pfs_disk_pages *disk, uint32_t branch, const struct pfs_key *first,
                          uint64_t which, const struct pfs_version *versions)
{
    const uint32_t page_size = disk->config.page_size;
    unsigned char chunk[PFS_OBJ_CHUNK];

    for (struct run r = {0}; next_run(disk, branch, first, which, &r);) {
        for (size_t i = 0; i < r.n; i++) {
            const struct pfs_version *v = &versions[r.i + i];

            assert(v->len > 0 && v->len <= page_size);
            memcpy(chunk + i * page_size, v->data, v->len);
            memset(chunk + i * page_size + v->len, 0, page_size - v->len);
        }
        pfs_obj_cache_put_parts(disk->cache, &r.chunk, r.at, chunk, r.len);
    }
}

/* --- for stores ------------------------------------------------------------------------------- */

static bool get_copy(struct pfs_page_copies *copies, uint32_t branch, const struct pfs_key *key,
                     void *page)
{
    return pfs_disk_pages_read((struct pfs_disk_pages *)copies, branch, key, 1, page) != 0;
}

static void put_copies(struct pfs_page_copies *copies, uint32_t branch, const struct pfs_key *first,
                       unsigned n, const void *pages)
{
    struct pfs_disk_pages *disk = (struct pfs_disk_pages *)copies;

    for (struct run r = {0}; next_run(disk, branch, first, pfs_low_bits(n), &r);)
        pfs_obj_cache_put_parts(disk->cache, &r.chunk, r.at,
                                (const char *)pages + (size_t)r.i * disk->config.page_size, r.len);
}

/* --- the object ------------------------------------------------------------------------------- */

int pfs_disk_pages_open(const struct pfs_disk_pages_config *config, struct pfs_disk_pages **out)
{
    struct pfs_disk_pages *disk = calloc(1, sizeof(*disk));
    const int err = disk ? pfs_obj_cache_open(config->dir, config->bytes, &disk->cache)
                         : pfs_fail(PFS_ENOMEM, "out of memory");

    assert(config->page_size % PFS_OBJ_PART == 0 && PFS_OBJ_CHUNK % config->page_size == 0);
    if (err || !disk) {
        free(disk);
        return err;
    }
    disk->base.get = get_copy;
    disk->base.put = put_copies;
    disk->config = *config;
    disk->config.dir = NULL;
    *out = disk;
    return 0;
}

void pfs_disk_pages_close(struct pfs_disk_pages *disk)
{
    if (disk)
        pfs_obj_cache_close(disk->cache);
    free(disk);
}

void pfs_disk_pages_review(struct pfs_disk_pages *disk, uint64_t traits)
{
    if (!disk)
        return;
    disk->base.in_use = (traits & PFS_SERVED_DIGESTS) &&
                        (!(traits & PFS_SERVED_ENCRYPTED) || disk->config.even_encrypted);
    pfs_obj_cache_give_way(disk->cache);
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
    {"in_use", PFS_GAUGE, PFS_UNIT_SWITCH,
     "false: the pageserver is too old for it, or the volume is encrypted", STAT(in_use)},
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
