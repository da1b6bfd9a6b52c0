/* Brings pending pages up to date, as a recovery would, and stores them. It uses shared versions
 * (page_versions.h), and adds to them. Threads: one at a time. */
#ifndef PFS_FS_POSTGRES_REDO_PAGE_REDO_H
#define PFS_FS_POSTGRES_REDO_PAGE_REDO_H

#include "fs/postgres/redo/lazy_files.h"
#include "fs/postgres/redo/row_hints.h"

struct pfs_page_redo;

/* Borrows the index, and the connection to a worker. program: the id of the Postgres program, as
 * the worker reports it. An older worker reports 0, and the `pg check-redo` of its version expects
 * exactly Postgres' bytes: then no page version is shared, and no hint bit is set. NULL: out of
 * memory. */
struct pfs_page_redo *pfs_page_redo_create(struct pfs_redo_index *x, int worker_fd,
                                           uint64_t program);
/* Accepts NULL. */
void pfs_page_redo_destroy(struct pfs_page_redo *p);

/* Redo the pages of pfs_lazy_file_pending(f, from, to). A page stays pending until it is stored.
 * hints may be NULL. If `copy` isn't NULL, it holds the stored blocks from `from` on, and the
 * redone pages are updated in it. Errors: PFS_EIO the worker has failed; PFS_ECORRUPT;
 * PFS_ECANCELED; those of reading and writing. */
int pfs_page_redo_run(struct pfs_page_redo *p, const struct pfs_lazy_file *f, uint64_t from,
                      uint64_t to, struct pfs_row_hints *hints, unsigned char *copy) PFS_MUST_USE;
/* Create the shared version of a pending page of a table, an index or a visibility map, without
 * storing the page. If this is canceled, part of the work is kept. Errors: those of
 * pfs_page_redo_run(). */
int pfs_page_redo_share(struct pfs_page_redo *p, const struct pfs_lazy_file *f,
                        uint32_t block) PFS_MUST_USE;

/* How many records all workers of this process have replayed. Threads: any. */
uint64_t pfs_page_redo_replayed(void);

#endif
