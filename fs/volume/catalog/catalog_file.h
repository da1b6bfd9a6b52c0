/* How a catalog is stored: as a chain, which is a whole catalog and the changes after it
 * (catalog_change.h). When the changes are as long as the catalog, a new chain begins. So a change
 * costs the same however large the catalog is, and reading takes at most twice as long.
 *
 * A small catalog is always stored whole, which is simpler to recover. VOLUME/refs is
 * then just that text, and is replaced by rename(2). For a large one the file is:
 *
 *     pagefs-refs 3 chain <length> <XXH3-64 of length>\n       16 hex digits each
 *     <the chain, of that length>
 *
 * A change is appended and synced. Then the first line is overwritten and synced, which commits it.
 * So a torn append lies past the length and is ignored, while a change that is damaged or cut off
 * is an error. The first line is only written while the chain ends where the file does; if that
 * line is torn, the file's length is used instead. */
#ifndef PFS_FS_VOLUME_CATALOG_CATALOG_FILE_H
#define PFS_FS_VOLUME_CATALOG_CATALOG_FILE_H

#include "fs/volume/catalog/catalog_change.h"

/* A catalog is large if it has more branches and snapshots than this, or than a test says in the
 * environment. */
#define PFS_CATALOG_SMALL          256
#define PFS_CATALOG_SMALL_VARIABLE "PAGEFS_TEST_SMALL_CATALOG"
bool pfs_catalog_is_large(const struct pfs_catalog *c);

/* The writer's record of the stored chain. All zeros: a whole catalog must be stored next. */
struct pfs_catalog_chain {
    uint64_t generation; /* the catalog's generation at the end of the chain */
    size_t len;          /* bytes */
    size_t space_left;   /* bytes of changes that may follow */
};

/* Whether c may be stored as a change appended to the chain, provided that the change takes at most
 * chain->space_left bytes. */
bool pfs_catalog_chain_goes_on(const struct pfs_catalog_chain *chain, const struct pfs_catalog *c);
/* Record that a text (a whole catalog or a change) was stored, so that the chain now yields c. */
void pfs_catalog_chain_add(struct pfs_catalog_chain *chain, const struct pfs_catalog *c,
                           const char *text, size_t len);

/* Store a whole catalog or a change in VOLUME/refs, whose current contents `chain` describes.
 * Durable on return. After an error it isn't known which catalog is on disk, and the next text must
 * be a whole one. */
int pfs_catalog_store(struct pfs_io *io, const struct pfs_catalog_chain *chain,
                      const struct pfs_catalog *c, const char *text, size_t len) PFS_MUST_USE;
/* Sync a change that the previous writer has committed, but may not have synced. A new writer calls
 * this before it relies on the catalog. Damage is left for pfs_catalog_read() to report. */
int pfs_catalog_sync(struct pfs_io *io) PFS_MUST_USE;

#endif
