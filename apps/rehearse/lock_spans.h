/* Turns samples of a session's locks into how long it held them. A lock counts from the last moment
 * at which it is known to be absent, so durations are never underestimated. */
#ifndef PFS_APPS_REHEARSE_LOCK_SPANS_H
#define PFS_APPS_REHEARSE_LOCK_SPANS_H

#include <stdint.h>

/* Postgres' table lock modes, ordered by what they block. The planner locks all indexes of a table,
 * so an exclusive lock on an index blocks the table's readers, too. */
enum pfs_lock_level {
    PFS_LEVEL_NONE,
    PFS_LEVEL_ACCESS_SHARE,
    PFS_LEVEL_ROW_SHARE,
    PFS_LEVEL_ROW_EXCLUSIVE,
    PFS_LEVEL_SHARE_UPDATE_EXCLUSIVE,
    PFS_LEVEL_SHARE, /* from here on, writers wait */
    PFS_LEVEL_SHARE_ROW_EXCLUSIVE,
    PFS_LEVEL_EXCLUSIVE,
    PFS_LEVEL_INDEX_EXCLUSIVE, /* from here on, readers wait, too */
    PFS_LEVEL_ACCESS_EXCLUSIVE,
    PFS_LEVELS,
};

/* Convert a mode in pg_locks to a level; return a level's name in SQL; describe in words what a
 * level blocks. */
enum pfs_lock_level pfs_lock_level_of(const char *mode);
const char *pfs_lock_level_name(enum pfs_lock_level level);
const char *pfs_lock_level_blocks(enum pfs_lock_level level);

/* How long one transaction has held locks on one table. Initially zeroed. */
struct pfs_lock_spans {
    enum pfs_lock_level held, strongest;
    struct pfs_lock_span { /* of[level] covers the locks of at least that level */
        uint64_t since_ns, since_statement;
        /* The longest uninterrupted period, and the statement that began it. */
        uint64_t longest_ns, statement;
    } of[PFS_LEVELS];
};

/* Add a sample taken at `now_ns`. If `level` is stronger than in the previous sample, `absent_ns`
 * is the last time at which the stronger lock is known to have been absent. For example, a lock
 * that is absent at 10, present at 20 and absent again at 30 was held for 20. */
void pfs_lock_spans_see(struct pfs_lock_spans *s, enum pfs_lock_level level, uint64_t absent_ns,
                        uint64_t now_ns, uint64_t statement);

#endif
