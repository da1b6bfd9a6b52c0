/* A queue of a dump's statements that may run at the same time, and the threads that run them.
 *
 * One thread, the *reader*, adds jobs in the dump's order. A job that is a COPY gets its rows while
 * it already runs. The reader is usually faster than a session, so it gets ahead, and the next
 * table begins while the previous one is still being loaded.
 *
 * Invariants:
 * 1. Only the newest job can be incomplete.
 * 2. The rows that wait take at most `max_bytes`, apart from one piece of the newest job. That job
 *    may hold a lock for which the others wait, so it must never starve.
 * 3. After a job has failed, no other one starts, and the reader's next call returns the error. */
#ifndef PFS_PG_IMPORT_DUMP_JOBS_H
#define PFS_PG_IMPORT_DUMP_JOBS_H

#include <stdbool.h>

#include "base/buf.h"
#include "base/path.h"

#define PFS_DUMP_WORKERS_MAX 8

struct pfs_dump_jobs;

struct pfs_dump_job {
    const char *sql;
    const char *title;       /* for messages */
    const char *empty_table; /* of a COPY whose rows are probably the table's first; or "" */
    bool has_rows;
};

/* Run a job in the thread with the number `worker`, counted from 0. Before it returns 0, this
 * function must have taken all of the job's rows with pfs_dump_jobs_take_rows(). */
typedef int pfs_dump_job_fn(void *ctx, unsigned worker, const struct pfs_dump_job *job);

/* The number of threads: one for each CPU, but at least two, since sessions also wait. */
unsigned pfs_dump_workers(void);

/* Start the threads. Canceling the caller cancels their work, too. Errors: PFS_ENOMEM. */
int pfs_dump_jobs_create(size_t max_bytes, pfs_dump_job_fn *run, void *ctx,
                         struct pfs_dump_jobs **out) PFS_MUST_USE;
/* Wait for the jobs that run, and drop the others. Accepts NULL. */
void pfs_dump_jobs_destroy(struct pfs_dump_jobs *q);

/* --- for the reader. Each may wait. Errors: PFS_ENOMEM; that of a job ------------------------- */

/* Ownership: copies the job's texts. */
int pfs_dump_jobs_add(struct pfs_dump_jobs *q, const struct pfs_dump_job *job) PFS_MUST_USE;
/* Add rows to the newest job. Ownership: takes the buffer's memory, and leaves it empty. */
int pfs_dump_jobs_add_rows(struct pfs_dump_jobs *q, struct pfs_buf *rows,
                           bool are_last) PFS_MUST_USE;
/* Wait until all jobs are done. */
int pfs_dump_jobs_await(struct pfs_dump_jobs *q) PFS_MUST_USE;

/* --- for a job -------------------------------------------------------------------------------- */

/* Wait for the job's next rows. Returns 1, or 0 at their end. Ownership: the caller releases *out.
 * Errors: PFS_ECANCELED the load has failed elsewhere. */
int pfs_dump_jobs_take_rows(struct pfs_dump_jobs *q, const struct pfs_dump_job *job,
                            struct pfs_buf *out) PFS_MUST_USE;

#endif
