/* Reads and writes a file's pages as users see them: pages of the store with truncations applied.
 * Private to fs/tree. */
#ifndef PFS_TREE_PAGEIO_H
#define PFS_TREE_PAGEIO_H

#include "fs/tree/inode.h"

/* A consistent snapshot of an inode and the store's head. A reader that uses it sees the file as it
 * was between two records, however long the read takes. */
struct pfs_read_state {
    uint64_t ino, size, epoch;
    pfs_lsn lsn;
    unsigned n_truncations;
    struct pfs_truncation truncations[PFS_TRUNCATIONS_MAX];
};

/* A write holds inode->mu, perhaps for long if it is throttled. So that readers don't wait, the
 * writer lends them the file's state from before the write. pfs_read_state_lend() fills in *state,
 * which must stay valid until pfs_read_state_take_back(). */
void pfs_read_state_lend(struct pfs_tree *tree, struct pfs_inode *inode,
                         struct pfs_read_state *state);
void pfs_read_state_take_back(struct pfs_inode *inode);

/* Copy the state that a writer has lent. If there is none, lock inode->mu briefly to get the
 * current state. */
void pfs_read_state_take(struct pfs_tree *tree, struct pfs_inode *inode,
                         struct pfs_read_state *state);

/* Read one page into `page` (NULL: only its version). *version_out describes the version in the
 * store. *cut_out is the offset from which a truncation makes the page read as zeros (page size:
 * none does). */
int pfs_pageio_read(struct pfs_tree *tree, const struct pfs_read_state *state, uint64_t block,
                    void *page, struct pfs_page_version *version_out,
                    uint32_t *cut_out) PFS_MUST_USE;
/* Read one page of a long read that began at the page `first`; see pfs_store_sweep_page(). */
int pfs_pageio_sweep(struct pfs_tree *tree, const struct pfs_read_state *state, uint64_t first,
                     uint64_t block, void *page) PFS_MUST_USE;

/* Whether the page holds any data; written zeros count. */
static inline bool pfs_pageio_present(const struct pfs_page_version *version, uint32_t cut)
{
    return version->lsn != 0 && version->kind != PFS_KIND_DELETE && cut > 0;
}

/* The journal entry for a page with these bytes. Trailing zeros aren't stored. */
struct pfs_entry pfs_pageio_entry(const struct pfs_tree *tree, uint64_t ino, uint64_t block,
                                  const void *page);

/* Write a page again, unchanged, in a record of its own. `page` is a work buffer of one page. The
 * caller holds inode->mu. */
int pfs_pageio_rewrite(struct pfs_tree *tree, struct pfs_inode *inode, uint64_t block,
                       void *page) PFS_MUST_USE;

/* Fail with PFS_ECORRUPT if a version from a scan is a lost version, a placeholder for damaged data
 * (fs/store/version.h). Its LSN is only an upper bound: a repair may restore a version with an
 * earlier LSN, which a truncation must still hide. */
int pfs_pageio_check_dated(const struct pfs_version *v) PFS_MUST_USE;

/* Zero the range [from, to) of a file: whole pages become holes, pages at the edges are rewritten.
 * Affects only versions older than `older` (PFS_LSN_MAX: all). Writes one record for up to
 * PFS_ZERO_BATCH pages, else several. The inode change `last` (may be NULL) is added to the last
 * record and applied. The caller holds inode->mu. */
#define PFS_ZERO_BATCH 16384
int pfs_pageio_zero(struct pfs_tree *tree, struct pfs_inode *inode, uint64_t from, uint64_t to,
                    pfs_lsn older, struct pfs_inode_change *last) PFS_MUST_USE;

/* Like pfs_pageio_zero() for versions older than `older`, including versions that a merge has
 * dropped from this store: each page of the range that has no version becomes a hole. */
static inline int pfs_pageio_zero_older(struct pfs_tree *tree, struct pfs_inode *inode,
                                        uint64_t from, uint64_t to, pfs_lsn older)
{
    return pfs_pageio_zero(tree, inode, from, to, older, NULL);
}

#endif
