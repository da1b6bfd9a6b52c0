#include "fs/tree/recent_pages.h"

#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>

#include "fs/store/delta.h"

#define STRIPES 64

struct slot {
    uint64_t epoch, block; /* epoch 0: empty */
    uint8_t depth;
    _Atomic uint64_t writes; /* of all pages that belong into this slot */
};

struct pfs_recent_pages {
    uint32_t page_size;
    size_t n; /* a power of two */
    _Atomic uint64_t last_epoch;
    struct slot *slots;
    unsigned char *pages;
    pthread_mutex_t stripes[STRIPES];
};

int pfs_recent_create(size_t bytes, uint32_t page_size, struct pfs_recent_pages **out)
{
    struct pfs_recent_pages *r = calloc(1, sizeof(*r));

    if (!r)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    r->page_size = page_size;
    r->n = STRIPES;
    while (r->n * 2 * page_size <= bytes)
        r->n *= 2;
    r->slots = calloc(r->n, sizeof(*r->slots));
    r->pages = malloc(r->n * page_size);
    for (unsigned i = 0; i < STRIPES; i++)
        pthread_mutex_init(&r->stripes[i], NULL);
    if (!r->slots || !r->pages) {
        pfs_recent_destroy(r);
        return pfs_fail(PFS_ENOMEM, "out of memory");
    }
    *out = r;
    return 0;
}

void pfs_recent_destroy(struct pfs_recent_pages *r)
{
    for (unsigned i = 0; i < STRIPES; i++)
        pthread_mutex_destroy(&r->stripes[i]);
    free(r->slots);
    free(r->pages);
    free(r);
}

uint64_t pfs_recent_epoch(struct pfs_recent_pages *r)
{
    return ++r->last_epoch;
}

static size_t slot_of(const struct pfs_recent_pages *r, uint64_t epoch, uint64_t block)
{
    uint64_t h = (epoch * UINT64_C(0x9E3779B97F4A7C15)) ^ (block * UINT64_C(0xC2B2AE3D27D4EB4F));

    return (h ^ h >> 32) & (r->n - 1);
}

/* Lock the slot's stripe, and return the slot's number. */
static size_t lock_slot(struct pfs_recent_pages *r, uint64_t epoch, uint64_t block)
{
    const size_t i = slot_of(r, epoch, block);

    pthread_mutex_lock(&r->stripes[i % STRIPES]);
    return i;
}

static void unlock_slot(struct pfs_recent_pages *r, size_t i)
{
    pthread_mutex_unlock(&r->stripes[i % STRIPES]);
}

static bool holds(const struct slot *slot, uint64_t epoch, uint64_t block)
{
    return slot->epoch == epoch && slot->block == block;
}

static void fill_slot(struct pfs_recent_pages *r, size_t i, uint64_t epoch, uint64_t block,
                      const void *page, uint8_t depth)
{
    memcpy(r->pages + i * r->page_size, page, r->page_size);
    r->slots[i].epoch = epoch;
    r->slots[i].block = block;
    r->slots[i].depth = depth;
}

bool pfs_recent_delta(struct pfs_recent_pages *r, uint64_t epoch, uint64_t block,
                      const void *new_page, struct pfs_recent_delta *delta)
{
    const size_t i = lock_slot(r, epoch, block);
    const struct slot *slot = &r->slots[i];
    const bool here = holds(slot, epoch, block);

    delta->len = 0;
    if (here && slot->depth < PFS_DELTA_DEPTH_MAX)
        delta->len = pfs_delta_encode(r->pages + i * r->page_size, new_page, r->page_size,
                                      delta->out, delta->cap);
    delta->depth = delta->len > 0 ? (uint8_t)(slot->depth + 1) : 0;
    unlock_slot(r, i);
    return here;
}

void pfs_recent_written(struct pfs_recent_pages *r, uint64_t epoch, uint64_t block,
                        const void *page, uint8_t depth, bool keep)
{
    const size_t i = lock_slot(r, epoch, block);

    if (keep || holds(&r->slots[i], epoch, block))
        fill_slot(r, i, epoch, block, page, depth);
    r->slots[i].writes++;
    unlock_slot(r, i);
}

uint64_t pfs_recent_writes(const struct pfs_recent_pages *r, uint64_t epoch, uint64_t block)
{
    return r->slots[slot_of(r, epoch, block)].writes;
}

bool pfs_recent_get(struct pfs_recent_pages *r, uint64_t epoch, uint64_t block, void *page,
                    uint8_t *depth)
{
    size_t i = lock_slot(r, epoch, block);
    const struct slot *slot = &r->slots[i];
    bool here = holds(slot, epoch, block);

    if (here) {
        memcpy(page, r->pages + i * r->page_size, r->page_size);
        *depth = slot->depth;
    }
    unlock_slot(r, i);
    return here;
}

void pfs_recent_put(struct pfs_recent_pages *r, uint64_t epoch, uint64_t block, const void *page,
                    uint8_t depth)
{
    size_t i = lock_slot(r, epoch, block);

    fill_slot(r, i, epoch, block, page, depth);
    unlock_slot(r, i);
}
