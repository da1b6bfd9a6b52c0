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
#include "pg/cluster/server.h"

#define PFS_PG_UNDO_TABLES_MAX    256
#define PFS_PG_UNDO_CONFLICTS_MAX 1000 /* in a result */

struct pfs_pg_undo_turn {
    uint64_t order; /* the position of its commit if that is known, or else the XID */
    uint64_t xid;
};

struct pfs_pg_undo {
    const char *volume;                                /* from pfs_find_volume() */
    const char *branch;                                /* NULL: the default one */
    const char *on;                                    /* the URL of a follower's source; or NULL */
    struct pfs_xid_set xids;                           /* sorted, and not empty */
    const char *where;                                 /* a condition for the rows; or NULL */
    uint64_t batch_rows;                               /* commit after so many; 0: at the end */
    bool dry_run;                                      /* only rehearse */
    bool only_model;                                   /* and only until the model is known */
    const char *tables[PFS_PG_UNDO_TABLES_MAX + 1];    /* up to NULL; none: all */
    bool overwrite, merge, skip, keep, renumber;       /* how conflicts are settled */
    const char *counters[PFS_PG_UNDO_TABLES_MAX + 1];  /* up to NULL: TABLE.COLUMN */
    const char *absolute[PFS_PG_UNDO_TABLES_MAX + 1];  /* likewise: no counters */
    const char *unrelated[PFS_PG_UNDO_TABLES_MAX + 1]; /* likewise: no references */
    const char *unique[PFS_PG_UNDO_TABLES_MAX + 1];    /* up to NULL: TABLE.COLUMN[,COLUMN...] */
    const char *references[PFS_PG_UNDO_TABLES_MAX + 1]; /* up to NULL: TABLE.COLUMN=TABLE */
    const char *fills[PFS_PG_UNDO_TABLES_MAX + 1];      /* up to NULL: TABLE.COLUMN=VALUE */
    const char *ignored[PFS_PG_UNDO_TABLES_MAX + 1];    /* up to NULL: the names of doubts */
    const char *checks[PFS_PG_UNDO_TABLES_MAX + 1];     /* up to NULL: queries that must be true */
    const char *check_command;                          /* must succeed on the rehearsal; or NULL */
    struct pfs_xid_set excepted;                        /* sorted: no advice takes these back */
    bool is_one_turn;  /* of several, so advice must not name other transactions */
    bool is_throwaway; /* the branch is temporary, so it gets no snapshot */
    const struct pfs_pg_undo_turn *turns; /* xids, as --one-by-one would take them */
    size_t n_turns;                       /* 0: that option can't be added */
    const char *side_table;               /* for values that can't stay; or NULL */
    struct pfs_pg_options pg;
    FILE *script; /* where to print it; NULL: run it */
    struct pfs_progress *progress;
};

/* The field for a word of --on-conflict; NULL if there is no such word. */
bool *pfs_pg_undo_way(struct pfs_pg_undo *u, const char *word);

/* Print or apply the script, and fill in the object `result`, as pagefs(5) describes it; also after
 * an error. A refusal's remedies are rehearsed first, which takes as long again for each try.
 * Errors: PFS_ENOTSUP it can't be taken back, and the message names why; PFS_ECHANGED
 * there are conflicts; PFS_EUNKNOWN the server didn't answer the commit; PFS_ECANCELED; PFS_EIO. */
int pfs_pg_undo(const struct pfs_pg_undo *u, json_t *result) PFS_MUST_USE;

/* Add to an empty set those of u->xids that have made a condition true for a row of a table: it
 * holds for the row that a write has left, in which `old` is the row before, and didn't hold for
 * that. Errors: PFS_ENOENT there is no such table; those of pfs_pg_undo(). */
int pfs_pg_undo_choose(const struct pfs_pg_undo *u, const char *table, const char *condition,
                       struct pfs_xid_set *out) PFS_MUST_USE;

/* Find out whether an undo would work on a follower's source, without changing anything there.
 * volume, branch and on are as above. To the array `limits` it adds {"repair", "grant"} for each
 * kind of repair that the role can't make: what that is, and the statement that would allow it.
 * Errors: no undo would work. PFS_EINVAL it is another server; PFS_EROFS a standby; PFS_EACCES the
 * message has the missing GRANT; PFS_EAGAIN its commits don't reach the follower; PFS_EIO. */
int pfs_pg_undo_rehearse(const char *volume, const char *branch, const char *on,
                         const struct pfs_pg_options *o, json_t *limits) PFS_MUST_USE;

#endif
