/* The load of one source. Statements run in order in the main session, but two kinds become jobs
 * for other sessions (dump_jobs.h): the rows of large tables, and indexes. Jobs of one kind run at
 * the same time. Any other statement waits until they are done, except for the rows of a small
 * table. Private to dump_load.c and dump_rows.c. */
#ifndef PFS_PG_IMPORT_DUMP_LOAD_H
#define PFS_PG_IMPORT_DUMP_LOAD_H

#include "pg/import/dump.h"
#include "pg/import/dump_jobs.h"

#define PFS_LOAD_BUFFER_MAX    ((size_t)INT_MAX)
#define PFS_LOAD_STATE_ABORTED "25P02" /* an earlier statement of the transaction has failed */

enum pfs_load_jobs { PFS_LOAD_NO_JOBS, PFS_LOAD_ROW_JOBS, PFS_LOAD_INDEX_JOBS };

struct pfs_load {
    struct pfs_dump *dump;
    struct pfs_pg_session *session; /* the main one */
    bool lacks_conversion;          /* from the dump's encoding to that of the session's database */
    size_t ahead_bytes;             /* the most rows that may wait for their sessions */
    struct pfs_dump_jobs *jobs;     /* NULL until there is one */
    enum pfs_load_jobs pending;
    /* These change only while no job is pending; a worker then opens its own session. */
    struct pfs_path database;
    struct pfs_buf settings; /* the statements that make another session like the main one */
    struct pfs_pg_session *workers[PFS_DUMP_WORKERS_MAX];
};

/* --- dump_load.c. The first three may be called by a worker, for its own session -------------- */

/* Open a session like the main one. */
int pfs_load_open_session(const struct pfs_load *l, struct pfs_pg_session **out) PFS_MUST_USE;
/* Run a statement. Returns 1 if it has failed, and the load goes on without it. */
int pfs_load_run(const struct pfs_load *l, struct pfs_pg_session *session, const char *sql,
                 const char *title) PFS_MUST_USE;
/* Decide what follows from a statement's error. Returns 1 if the load goes on without it. */
int pfs_load_failed(const struct pfs_load *l, const struct pfs_pg_session *session, int err,
                    const char *title) PFS_MUST_USE;
/* The current statement's name in messages. */
struct pfs_path pfs_load_title(const struct pfs_load *l, const struct pfs_dump_script *s);
void pfs_load_show_progress(struct pfs_load *l, const struct pfs_dump_script *s);

/* --- dump_rows.c. Errors: also that of an earlier job ----------------------------------------- */

/* Run the current statement, a COPY, or make it a job. Returns 1 if it is left out. */
int pfs_load_copy(struct pfs_load *l, struct pfs_dump_script *s) PFS_MUST_USE;
/* Make the current statement a job, if other sessions can run it. It builds an index. */
int pfs_load_share_index(struct pfs_load *l, const struct pfs_dump_script *s,
                         bool *is_shared) PFS_MUST_USE;
/* Wait until no job is pending. */
int pfs_load_await_jobs(struct pfs_load *l) PFS_MUST_USE;

#endif
