/* Collects the statements that apply changes, and sends many of them at once. If a statement fails,
 * the batch reports its table. Threads: one. */
#ifndef PFS_PG_LOGICAL_STATEMENT_BATCH_H
#define PFS_PG_LOGICAL_STATEMENT_BATCH_H

#include <stdio.h>

#include "pg/sql/sql_bulk.h"

#define PFS_BATCH_STATEMENTS 500
/* The maximum number of statements that one replicated change adds. */
#define PFS_BATCH_SPARE 5

/* A reusable in-memory text buffer that is written through `f`. The struct must not move while it
 * is open. */
struct pfs_draft {
    FILE *f;
    char *s;
    size_t len;
};

/* Open a draft, which must be zeroed. Close it even after an error. */
int pfs_draft_open(struct pfs_draft *d) PFS_MUST_USE;
void pfs_draft_close(struct pfs_draft *d);
/* Return the text written so far, or NULL if memory ran out. The next write begins a new text. */
const char *pfs_draft_take(struct pfs_draft *d);
/* Whether the text so far has this part. */
bool pfs_draft_has(struct pfs_draft *d, const char *part);

/* Zeros at first. */
struct pfs_statement_batch {
    struct pfs_pg_session *sql;
    struct pfs_draft text;
    struct pfs_draft rows; /* for its last statement, if that is a COPY */
    size_t n;
    uint32_t tables[PFS_BATCH_STATEMENTS + PFS_BATCH_SPARE]; /* each statement's table, or 0 */
    bool ends_with_copy, ends_with_commit;
};

/* Open an empty batch for a session. Close it even after an error. */
int pfs_batch_open(struct pfs_statement_batch *b, struct pfs_pg_session *sql) PFS_MUST_USE;
void pfs_batch_close(struct pfs_statement_batch *b);

/* Add a statement, which the caller writes to the returned stream. After a COPY FROM STDIN, the
 * caller can only write that statement's rows to b->rows, and run the batch. */
FILE *pfs_batch_add(struct pfs_statement_batch *b, uint32_t table);
FILE *pfs_batch_add_copy(struct pfs_statement_batch *b, uint32_t table);
/* Add a BEGIN or a COMMIT. A BEGIN directly after a COMMIT is merged with it into COMMIT AND
 * CHAIN. */
void pfs_batch_begin(struct pfs_statement_batch *b);
void pfs_batch_commit(struct pfs_statement_batch *b);
bool pfs_batch_is_full(const struct pfs_statement_batch *b);

/* Run the statements, and empty the batch. If the server refuses a statement because of its
 * content, *refused is its table; otherwise 0. */
int pfs_batch_run(struct pfs_statement_batch *b, uint32_t *refused) PFS_MUST_USE;

/* Whether a server has refused its last statement because of the statement's content, and not for
 * lack of resources. err: that statement's result. */
bool pfs_batch_was_refused(const struct pfs_pg_session *sql, int err);

#endif
