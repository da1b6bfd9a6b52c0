/* Works out what a migration has destroyed. What is missing is determined from the final state of
 * the tables; the statements serve only to name the cause. A pure function of the rehearsal's facts
 * (facts.h). */
#ifndef PFS_APPS_REHEARSE_LOSSES_H
#define PFS_APPS_REHEARSE_LOSSES_H

#include "apps/rehearse/facts.h"
#include "fs/postgres/names/oid_map.h"

#define PFS_LOSS_UNCOUNTED INT64_MAX /* an unknown count; it exceeds any limit that is set */

enum pfs_loss_kind { PFS_LOSS_DROP, PFS_LOSS_TRUNCATE, PFS_LOSS_DELETE, PFS_LOSS_COLUMN };

/* The losses of one kind, in a table and all its partitions. */
struct pfs_loss {
    struct pfs_loss *next;
    /* The next loss with the same `whole` (the table, or its topmost partitioned parent). */
    struct pfs_loss *next_in_table;
    enum pfs_loss_kind kind;
    const struct pfs_table_facts *whole;
    /* The affected table if there is only one, or else `whole`. */
    const struct pfs_table_facts *table;
    uint64_t n_tables;
    const char *column; /* "" unless the kind is PFS_LOSS_COLUMN */
    uint64_t count;     /* of rows or values */
    /* The count that is compared with the limit: for rows, the sum of DROP, TRUNCATE and DELETE. */
    uint64_t total;
    /* The last statement that caused the loss; or NULL. */
    const struct pfs_statement_facts *statement;
};

struct pfs_losses {
    struct pfs_loss *first;
    const char *incomplete;       /* why a loss may be missing; or NULL */
    struct pfs_oid_map histories; /* private */
    struct pfs_memory_pool pool;
};

/* Find the losses.
 * Ownership: the result points into the facts; release it also after an error.
 * Errors:    PFS_ENOMEM. */
int pfs_losses_find(const struct pfs_rehearsal_facts *facts, struct pfs_losses *out) PFS_MUST_USE;
void pfs_losses_release(struct pfs_losses *losses);

/* Return e->storage, corrected by the table's final state. If a routine gives a table a new file,
 * that is first recorded as a rewrite, but may turn out to be a truncation. */
enum pfs_storage_change pfs_losses_storage_change(const struct pfs_losses *losses,
                                                  const struct pfs_effect *e);

#endif
