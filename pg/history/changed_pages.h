/* Finds the pages on which two states of a cluster may have different rows. Each state is a *side*:
 * a temporary server at a point in history (side.h). There are two kinds of such pages:
 *
 * 1. Pages whose bytes differ. The volume knows them, once both servers have made a checkpoint.
 * 2. Pages that are the same, but have rows of a transaction that is committed on one side only.
 *    Comparing pg_xact gives those transactions. Only one that had begun on both sides can have
 *    such a page, and its WAL says which pages it has touched.
 *
 * If these pages can't be determined, all pages count as changed. */
#ifndef PFS_PG_HISTORY_CHANGED_PAGES_H
#define PFS_PG_HISTORY_CHANGED_PAGES_H

#include "pg/history/changed_rows.h"

struct pfs_pg_changed_pages {
    void *files; /* a tree of tsearch() */
    size_t n_runs;
    struct pfs_pg_pages none, all;
    bool everything;
    char why[512]; /* the reason why `everything` is set */
};

/* Find the changed pages. Both sides must have a session. Release *out in any case. */
int pfs_pg_changed_pages_find(struct pfs_pg_side sides[2],
                              struct pfs_pg_changed_pages *out) PFS_MUST_USE;
/* The changed pages of one table; the result is borrowed. file: as in struct pfs_pg_table. */
struct pfs_pg_pages *pfs_pg_changed_pages_of(struct pfs_pg_changed_pages *c, const char *file);
void pfs_pg_changed_pages_release(struct pfs_pg_changed_pages *c);

#endif
