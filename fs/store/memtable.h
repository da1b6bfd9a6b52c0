/* A memtable: the in-memory index of a part of the journal, sorted by key, with newer versions
 * first.
 *
 * It is a skip list in an arena, with one writer (under the store's commit lock) and any number of
 * lock-free readers. Nodes never change once linked, and are freed together. Small values are
 * stored in it; the contents of pages stay in the journal, at `pos`.
 * Source: W. Pugh, "Skip Lists", 1990; LevelDB's single writer with release stores. */
#ifndef PFS_STORE_MEMTABLE_H
#define PFS_STORE_MEMTABLE_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/err.h"
#include "wal/record.h"

struct pfs_memtable;

/* A version in the memtable. */
struct pfs_mem_version {
    struct pfs_key key;
    pfs_lsn lsn; /* end of its record */
    uint64_t checksum;
    pfs_lsn pos;      /* of the payload in the journal */
    const void *data; /* the payload, if it is stored in the memtable; else NULL */
    uint32_t len;
    uint8_t kind;
    uint8_t depth;
};

/* The combined size of the memtables of many stores. */
struct pfs_index_memory {
    size_t max; /* if `bytes` exceeds this, the larger memtables should be flushed */
    _Atomic size_t bytes;
    atomic_uint n_memtables;
};

/* Create an empty memtable for records that end after `start`. Its size is added to `together`,
 * which is borrowed, or NULL. Errors: PFS_ENOMEM. */
int pfs_memtable_create(pfs_lsn start, struct pfs_index_memory *together,
                        struct pfs_memtable **out) PFS_MUST_USE;
void pfs_memtable_destroy(struct pfs_memtable *mt);

/* The memory that inserting these entries may take. Reserve it first, so that inserting can't fail.
 * A reservation replaces the previous one. Errors: PFS_ENOMEM. */
size_t pfs_memtable_space_for(const struct pfs_entry *entries, unsigned n_entries);
int pfs_memtable_reserve(struct pfs_memtable *mt, size_t size) PFS_MUST_USE;
/* Add a version; (key, lsn) must be new, and memory reserved. Threads: one writer. */
void pfs_memtable_insert(struct pfs_memtable *mt, const struct pfs_entry *entry, pfs_lsn lsn);

/* Find the first version at or after (key, lsn), or NULL. Valid as long as the memtable. */
const struct pfs_mem_version *pfs_memtable_seek(const struct pfs_memtable *mt,
                                                const struct pfs_key *key, pfs_lsn lsn);
const struct pfs_mem_version *pfs_memtable_first(const struct pfs_memtable *mt);
const struct pfs_mem_version *pfs_memtable_next(const struct pfs_mem_version *v);

pfs_lsn pfs_memtable_start(const struct pfs_memtable *mt); /* all versions are after this */
size_t pfs_memtable_bytes(const struct pfs_memtable *mt);
uint64_t pfs_memtable_count(const struct pfs_memtable *mt);
/* Whether all memtables together take too much memory, and this one has at least their average
 * size. */
bool pfs_memtable_is_surplus(const struct pfs_memtable *mt);

#endif
