#include "fs/store/last_written.h"

#include <stdatomic.h>
#include <stdlib.h>

#include "base/bytes.h"
#include "base/checksum.h"

#define SLOTS (1U << 19) /* 4 MiB of memory, for 4 GiB in pages of 8 KiB */

struct pfs_last_written {
    pfs_lsn since;
    _Atomic pfs_lsn slots[SLOTS]; /* pages that share one have the latest of their LSNs */
};

/* The pages of a file have successive slots, so a small branch touches little memory. */
static size_t slot_of(const struct pfs_key *page)
{
    return (pfs_hash(&page->a, sizeof(page->a), 0) + page->b) % SLOTS;
}

struct pfs_last_written *pfs_last_written_create(pfs_lsn since)
{
    struct pfs_last_written *table = calloc(1, sizeof(*table));

    if (table)
        table->since = since;
    return table;
}

void pfs_last_written_note(struct pfs_last_written *table, const struct pfs_memtable *mt)
{
    const struct pfs_key first = pfs_key(PFS_KEY_PAGE, 0, 0);

    for (const struct pfs_mem_version *v = pfs_memtable_seek(mt, &first, PFS_LSN_MAX);
         v && v->key.type == PFS_KEY_PAGE; v = pfs_memtable_next(v)) {
        _Atomic pfs_lsn *slot = &table->slots[slot_of(&v->key)];

        if (v->lsn > *slot)
            *slot = v->lsn;
    }
}

pfs_lsn pfs_last_written_of(const struct pfs_last_written *table, const struct pfs_key *page)
{
    return pfs_max64(table->since, table->slots[slot_of(page)]);
}
