/* Replays WAL on *pending* pages, which aren't yet known to be up to date (lazy_files.h), and
 * stores the results. It reads and fills the cache of redone pages that a mount's recoveries share:
 * the *shared versions* (page_versions.h). Threads: one at a time. */
#ifndef PFS_FS_POSTGRES_REDO_PAGE_REDO_H
#define PFS_FS_POSTGRES_REDO_PAGE_REDO_H

#include "fs/postgres/redo/lazy_files.h"
#include "fs/postgres/redo/row_hints.h"

struct pfs_page_redo;

/* Create a redo context; returns NULL if out of memory. Borrows the index x, and worker_fd, the
 * connection to the worker that replays records. `program` identifies the Postgres binary, as the
 * worker reports it. If it is 0, which means unknown, no page version is shared. */
struct pfs_page_redo *pfs_page_redo_create(struct pfs_redo_index *x, int worker_fd,
                                           uint64_t program);
/* Accepts NULL. */
void pfs_page_redo_destroy(struct pfs_page_redo *p);

/* Which pages of a file to redo, and how. */
struct pfs_redo_order {
    uint64_t from, to; /* as for pfs_lazy_file_pending() */
    /* No request waits for these pages. So a page that already has all its WAL records isn't
     * rewritten just to set its hint bits. */
    bool is_background;
    /* NULL, or the stored blocks from `from` on, as pfs_crashed_read_old() has returned them with
     * `copy_lsn`. The redone pages are updated in it. */
    unsigned char *copy;
    pfs_lsn copy_lsn;
};

/* Redo pending pages. A page stays pending until it is stored. hints may be NULL.
 * Errors: PFS_EIO the worker has failed; PFS_ECORRUPT; PFS_ECANCELED; those of reading and
 * writing. */
int pfs_page_redo_run(struct pfs_page_redo *p, const struct pfs_lazy_file *f,
                      const struct pfs_redo_order *order, struct pfs_row_hints *hints) PFS_MUST_USE;
/* Create the shared version of a pending page of a table, an index or a visibility map, without
 * storing the page. If this is canceled, part of the work is kept. Errors: those of
 * pfs_page_redo_run(). */
int pfs_page_redo_share(struct pfs_page_redo *p, const struct pfs_lazy_file *f,
                        uint32_t block) PFS_MUST_USE;

/* How many records all workers of this process have replayed. Threads: any. */
uint64_t pfs_page_redo_replayed(void);

#endif
