/* Records which git commit a database was used with at each time. With this, a git branch can begin
 * with the data that fits its code. Nothing here does I/O. */
#ifndef PFS_APPS_DEV_GIT_COMMIT_LOG_H
#define PFS_APPS_DEV_GIT_COMMIT_LOG_H

#include "apps/dev/git/git_origin.h"

#define PFS_COMMIT_LOG_MAX 200 /* older entries are dropped */

/* An entry lasts until the next one begins. A zeroed log is empty. */
struct pfs_commit_log {
    struct pfs_git_move *entries; /* the oldest first; times never decrease */
    size_t n;
};

/* Append an entry. Errors: PFS_ENOMEM. */
int pfs_commit_log_add(struct pfs_commit_log *log, struct pfs_git_move move) PFS_MUST_USE;
/* Append the entries of a ref's reflog (`moves`) that the log doesn't have yet. begin_ns: when the
 * database was created; an empty log begins with the commit of that time. Errors: PFS_ENOMEM. */
int pfs_commit_log_catch_up(struct pfs_commit_log *log, const struct pfs_git_moves *moves,
                            uint64_t begin_ns) PFS_MUST_USE;
/* The commit of the newest entry; "" if the log is empty. */
const char *pfs_commit_log_last(const struct pfs_commit_log *log);

/* How far back a commit is among these ancestors (pfs_git_ancestors()); SIZE_MAX: it isn't one. */
size_t pfs_commit_distance(const struct pfs_text_list *ancestors, const char *commit);
/* Find the nearest of `ancestors` that is in the log, and return its latest entry; or NULL. If main
 * has gone from A over B and C to D, and the log has A, B and D:
 *
 *     for a branch from D   D, which is the present
 *     from B                B
 *     from C                B, from which migrations lead forward
 *     from before A         none */
const struct pfs_git_move *pfs_commit_log_fit(const struct pfs_commit_log *log,
                                              const struct pfs_text_list *ancestors);

#endif
