/* Takes transactions back, and keeps all other work. docs/design/mistakes.md explains the steps.
 *
 * Temporary servers run before the first commit, after the last, and on the branch as it is now.
 * The first two give one SQL script: the plan in plan_*.sql, followed by the data. It is printed,
 * or rehearsed on the third and then sent to the branch's server.
 * Call pfs_cancel_on_signals() first. Threads: only the main one. */
#ifndef PFS_APPS_UNDO_UNDO_H
#define PFS_APPS_UNDO_UNDO_H

#include <jansson.h>
#include <stdio.h>

#include "base/progress.h"
#include "fs/postgres/wal/xid_set.h"
#include "pg/process/server.h"

#define PFS_PG_UNDO_TABLES_MAX    256
#define PFS_PG_UNDO_CONFLICTS_MAX 1000 /* the most conflicts that a result lists */

struct pfs_pg_undo_turn {
    /* The sort key for --one-by-one: the position of the commit if it is known, or else the XID. */
    uint64_t order;
    uint64_t xid;
};

struct pfs_pg_undo {
    const char *volume;      /* from pfs_find_volume() */
    const char *branch;      /* NULL: the default one */
    const char *on;          /* the URL of a follower's source; or NULL */
    struct pfs_xid_set xids; /* the transactions to undo; sorted, and not empty */
    const char *where;       /* an SQL condition that selects the rows to restore; or NULL */
    uint64_t batch_rows;     /* rows per commit; 0: commit only at the end */
    bool dry_run;            /* only rehearse */
    /* Stop the rehearsal once the undeclared references and keys are inferred (data_model.sql). */
    bool only_model;
    /* The tables to restore; empty: all tables. NULL-terminated, as are the lists below. */
    const char *tables[PFS_PG_UNDO_TABLES_MAX + 1];
    bool overwrite, merge, skip, keep, renumber;        /* how conflicts are settled */
    const char *counters[PFS_PG_UNDO_TABLES_MAX + 1];   /* each is TABLE.COLUMN */
    const char *absolute[PFS_PG_UNDO_TABLES_MAX + 1];   /* TABLE.COLUMN that isn't a counter */
    const char *unrelated[PFS_PG_UNDO_TABLES_MAX + 1];  /* TABLE.COLUMN that isn't a reference */
    const char *unique[PFS_PG_UNDO_TABLES_MAX + 1];     /* each is TABLE.COLUMN[,COLUMN...] */
    const char *references[PFS_PG_UNDO_TABLES_MAX + 1]; /* each is TABLE.COLUMN=TABLE */
    const char *fills[PFS_PG_UNDO_TABLES_MAX + 1];      /* each is TABLE.COLUMN=VALUE */
    /* The names of the *doubts* to override: reasons, other than row conflicts, that stop an undo
     * (plan_doubts.sql). */
    const char *ignored[PFS_PG_UNDO_TABLES_MAX + 1];
    const char *checks[PFS_PG_UNDO_TABLES_MAX + 1]; /* queries that must return true */
    const char *check_command;                      /* must succeed on the rehearsal; or NULL */
    struct pfs_xid_set excepted;                    /* what --except has taken out of `xids` */
    /* This is one of a series of undos, so advice must not name other transactions. */
    bool is_one_turn;
    bool is_throwaway; /* the branch is temporary, so it gets no snapshot */
    /* `xids`, in the order in which --one-by-one would undo them. */
    const struct pfs_pg_undo_turn *turns;
    size_t n_turns;         /* 0: the advice must not suggest --one-by-one */
    const char *side_table; /* a table that saves the values which the undo can't keep; or NULL */
    struct pfs_pg_options pg;
    FILE *script; /* where to print the script; NULL: run the script */
    struct pfs_progress *progress;
};

/* Return the flag in *u that a value of --on-conflict selects; NULL if the value is unknown. */
bool *pfs_pg_undo_conflict_flag(struct pfs_pg_undo *u, const char *word);

/* Print or apply the script, and fill in the object `result`, as pagefs(5) describes it; also after
 * an error. If the undo is refused, options that may help are rehearsed before they are
 * recommended; each try takes as long as the first attempt.
 * Errors: PFS_ENOTSUP the transactions can't be undone, and the message says why; PFS_ECHANGED
 * there are conflicts; PFS_EUNKNOWN the server didn't answer the commit; PFS_ECANCELED; PFS_EIO. */
int pfs_pg_undo(const struct pfs_pg_undo *u, json_t *result) PFS_MUST_USE;

/* Fill the empty set *out with the transactions in u->xids that made `condition` true for a row of
 * `table`: the condition holds for the row after a write, and didn't hold before the write. In the
 * condition, `old` refers to the row before the write.
 * Errors: PFS_ENOENT there is no such table; those of pfs_pg_undo(). */
int pfs_pg_undo_choose(const struct pfs_pg_undo *u, const char *table, const char *condition,
                       struct pfs_xid_set *out) PFS_MUST_USE;

/* Find out whether an undo would work on a follower's source, without changing anything there.
 * `volume`, `branch` and `on` are as in struct pfs_pg_undo. For each kind of repair that the role
 * can't make, {"repair", "grant"} is appended to the array `limits`: a description of the repair,
 * and the statement that would allow it.
 * Errors (each means that no undo would work): PFS_EINVAL the server isn't the source; PFS_EROFS it
 * is a standby; PFS_EACCES the message has the missing GRANT; PFS_EAGAIN the server's commits don't
 * reach the follower; PFS_EIO. */
int pfs_pg_undo_rehearse(const char *volume, const char *branch, const char *on,
                         const struct pfs_pg_options *o, json_t *limits) PFS_MUST_USE;

#endif
