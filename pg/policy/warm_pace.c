#include "pg/policy/warm_pace.h"

#include <string.h>

#include "base/checksum.h"

/* Returns whether the page had an image in this cycle before. */
static bool note_image(struct pfs_pg_pace *p, const struct pfs_pg_block_ref *page)
{
    const uint64_t hash =
        pfs_hash(&page->file, sizeof(page->file), (uint64_t)page->fork << 32 | page->block);
    uint8_t *byte = &p->imaged[hash / 8 % sizeof(p->imaged)];
    const uint8_t before = *byte;

    *byte |= (uint8_t)(1u << hash % 8);
    return *byte == before;
}

void pfs_pg_pace_count(struct pfs_pg_pace *p, uint32_t len_bytes,
                       const struct pfs_pg_block_ref *pages, unsigned n, uint64_t now_ms)
{
    uint32_t extra_bytes = 0;

    if (!p->cycle_began_ms || now_ms - p->cycle_began_ms >= p->cycle_ms ||
        p->cycle_own_bytes >= p->cycle_bytes) {
        memset(p->imaged, 0, sizeof(p->imaged));
        p->cycle_began_ms = now_ms;
        p->cycle_own_bytes = 0;
    }
    for (unsigned i = 0; i < n; i++)
        if (pages[i].image_bytes && note_image(p, &pages[i]))
            extra_bytes += pages[i].image_bytes;
    p->extra_bytes += extra_bytes;
    p->own_bytes += len_bytes - extra_bytes;
    p->cycle_own_bytes += len_bytes - extra_bytes;
}

bool pfs_pg_pace_take_due(struct pfs_pg_pace *p)
{
    if (p->own_bytes + p->extra_bytes < p->limit_bytes || p->extra_bytes > p->own_bytes)
        return false;
    p->own_bytes = p->extra_bytes = 0;
    return true;
}

pfs_lsn pfs_pg_pace_release(struct pfs_pg_pace *p, pfs_lsn end, uint64_t now_ms)
{
    const pfs_lsn before = p->step_lsn;

    if (before && now_ms - p->step_began_ms < p->cycle_ms && end - before < p->step_bytes)
        return 0;
    p->step_lsn = end;
    p->step_began_ms = now_ms;
    return before;
}
